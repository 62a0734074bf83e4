/*
 * capacity.c - connects the estimator of workers' caches and speeds
 * (routing/estimation/estimator.h) with the sums of other nodes and with the log.
 */
#include "mesh/mesh_internal.h"

#define LOGGED_CHANGE 4 /* a change by more than this part is logged */

static void on_estimate(void *owner, const struct gv_estimate *estimate)
{
    (void)owner;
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
    uint32_t change = permille > last ? permille - last : last - permille;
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
                                           .on_estimate = on_estimate};
    mesh->estimator = (struct gv_estimator){.options = options};
}
