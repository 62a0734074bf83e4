/*
 * capacity.c - connects the estimator of workers' caches and speeds
 * (routing/estimation/estimator.h) with the sums of other nodes and with the log.
 */
#include "grapevine/routing/estimation/worker_totals.h"
#include "grapevine/routing/workers/labels.h"
#include "mesh/mesh_internal.h"

#define LOGGED_CHANGE 4 /* a change by more than this part is logged */

enum store_state {
    STORE_UNMEASURED = 0,
    STORE_WORKS,
    STORE_FAILS
};

static void log_store(struct gv_mesh *mesh, const struct gv_worker *worker)
{
    uint32_t index = gv_worker_store_index(worker);
    struct gv_store store = gv_store_of(mesh->options.load, index);
    uint8_t *state = &mesh->store_states[gv_store_number(mesh->options.load, index)];
    uint8_t before = *state;
    bool works = gv_store_works(store);
    *state = !store.is_measured ? STORE_UNMEASURED : works ? STORE_WORKS : STORE_FAILS;
    /* A KV connector that has never been shared is no fault. */
    bool is_private = store.kind == GV_STORE_PRESUMED && before == STORE_UNMEASURED && !works;
    if (*state == before || !store.is_measured || is_private) {
        return;
    }
    char name[sizeof worker->labels];
    (void)gv_slice_copy_text(gv_worker_label(worker, GV_LABEL_KV_STORE), name, sizeof name);
    /* Event: The workers of a shared KV store load each other's prefixes, or (`on` is false) the
     * store misses or is slow, so routing has returned to cache affinity. `percent` is the time to
     * load a prefix in relation to a prefill. */
    gv_log(works ? GV_LOG_INFO : GV_LOG_WARN, "store.working", GV_STR("store", name),
           GV_STR("kind", gv_store_kind_name(store.kind)),
           GV_STR("model", gv_worker_first_model(worker)),
           GV_STR("pool", gv_pool_name(worker->pool)), GV_FLAG("on", works),
           GV_UINT("percent", (uint64_t)(100 * store.cost)));
}

static void on_estimate(void *owner, const struct gv_estimate *estimate)
{
    log_store(owner, estimate->worker);
    const struct gv_worker *worker = estimate->worker;
    bool was_off = estimate->before.is_uncached;
    if (estimate->after.is_uncached != was_off) {
        /* Event: An engine reports no cached tokens for prompts that it has had before, or (`on` is
         * true) reports them again. */
        gv_log(GV_LOG_WARN, "worker.caching", GV_STR("worker", worker->url), GV_FLAG("on", was_off),
               GV_STR("advice", was_off ? ""
                                        : "it reports no cached token of prompts that it was given "
                                          "before; is its prefix caching off?"));
    }
    uint32_t permille = estimate->after.trust_permille;
    uint32_t last = estimate->before.trust_permille;
    /* The mean of ranks moves in small steps, one rank at a time, so these are added up. */
    uint16_t *logged = &((struct gv_mesh *)owner)->logged_trust[worker->index];
    last = worker->rank_count > 0 && last != GV_TRUST_FULL && *logged > 0 ? *logged : last;
    uint32_t change = permille > last ? permille - last : last - permille;
    *logged = (uint16_t)(change > last / LOGGED_CHANGE ? permille : last);
    if (change > last / LOGGED_CHANGE) {
        /* Event: The estimate of what a worker's cache really holds has changed. `permille` is its
         * share of the size that the engine has reported. */
        gv_log(GV_LOG_INFO, "worker.trust", GV_STR("worker", worker->url),
               GV_UINT("permille", permille), GV_UINT("before", last),
               GV_UINT("capacity_blocks", estimate->reported_blocks));
    }
}

void gv_capacity_open(struct gv_mesh *mesh)
{
    struct gv_estimator_options options = {.registry = mesh->options.registry,
                                           .tries = mesh->options.tries,
                                           .load = mesh->options.load,
                                           .remote = mesh->remote_state.prompts,
                                           .max_tree_bytes = mesh->options.config->max_tree_bytes,
                                           .block_bytes = mesh->options.config->block_bytes,
                                           .on_estimate = on_estimate,
                                           .owner = mesh};
    mesh->estimator = (struct gv_estimator){.options = options};
}
