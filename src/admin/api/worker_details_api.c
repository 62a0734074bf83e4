/* worker_details_api.c - the workers, with what routing believes about their load and caches. */
#include "admin/admin_internal.h"
#include "admin/api/cache_state.h"
#include "admin/api/queue_state.h"
#include "admin/api/rank_state.h"
#include "admin/api/worker_info.h"
#include "grapevine/net/wall_clock.h"
#include "grapevine/routing/estimation/worker_totals.h"
#include "grapevine/routing/health/outlier.h"
#include "grapevine/routing/health/panic.h"
#include "grapevine/routing/workers/labels.h"

#define TREES_MAX 1024u

/* What the descriptions of all workers have in common. */
struct survey {
    struct gv_report_memory *memory;
    const struct gv_admin_parts *parts;
    struct gv_tries_tree *trees; /* owned */
    uint32_t tree_count;
};

static struct gv_report_worker_use describe_use(const struct survey *survey,
                                                const struct gv_worker *worker)
{
    const struct gv_proxy_shared *shared = survey->parts->shared;
    struct gv_load load = gv_load_get(shared->load, worker->index);
    struct gv_report_worker_use use = {
        .in_flight = load.own_count + load.remote_count,
        .in_flight_here = load.own_count,
        .sequences = gv_load_sequences(load),
        .queued_bytes = load.own_bytes + load.remote_bytes,
        .kv_bytes = load.own_kv_bytes + load.remote_kv_bytes,
        .frozen = gv_outlier_get(shared->load, worker->index).is_frozen,
        .capacity_tokens = worker->capacity_tokens,
        .capacity_blocks = gv_tries_worker_capacity(shared->tries, worker->index),
        .working_set = gv_queue_state_working_set(shared, worker)};
    struct gv_report_engine_load engine;
    if (gv_engine_report_find(survey->parts, worker, &engine)) {
        use.engine = GV_REPORT_COPY(survey->memory, &engine);
    }
    for (uint32_t i = 0; i < survey->tree_count; i++) {
        use.blocks += gv_worker_total_blocks(shared->tries, survey->trees[i].key, worker);
    }
    return use;
}

static const struct gv_report_data_parallel *describe_ranks(const struct survey *survey,
                                                            const struct gv_worker *worker)
{
    if (worker->rank_routing == GV_RANK_ROUTING_NONE) {
        return nullptr;
    }
    const struct gv_proxy_shared *shared = survey->parts->shared;
    struct gv_report_data_parallel report = {
        .size = gv_rank_state_count(shared, worker),
        .routing = gv_rank_routing_name(worker->rank_routing),
        .reason = gv_rank_routing_reason(worker->rank_routing),
        .ignored_apis = gv_rank_state_ignored_apis(survey->memory, worker)};
    for (uint32_t i = 0; i < worker->rank_count; i++) {
        const struct gv_worker *rank = &worker->ranks[i];
        struct gv_report_worker_rank one = {
            .dp_rank = rank->rank,
            .lost = gv_outlier_get(shared->load, rank->index).is_lost,
            .use = describe_use(survey, rank),
            .evidence = gv_cache_state_evidence(survey->memory, shared, rank)};
        GV_REPORT_APPEND(survey->memory, &report.ranks, &one);
    }
    return GV_REPORT_COPY(survey->memory, &report);
}

static struct gv_report_worker_details describe(const struct survey *survey,
                                                const struct gv_worker *worker)
{
    const struct gv_proxy_shared *shared = survey->parts->shared;
    struct gv_outlier outlier = gv_outlier_get(shared->load, worker->index);
    return (struct gv_report_worker_details){
        .info = gv_worker_info_describe(survey->memory, survey->parts, worker),
        .source = gv_worker_origin_name(worker),
        .use = describe_use(survey, worker),
        .slowness = gv_load_belief(shared->load, worker->index).slowness,
        .stalled_s = outlier.stalled_s,
        .slow_ratio = outlier.slow_ratio,
        .breaker = gv_breaker_state_name(gv_breakers_state(shared->breakers, worker->index)),
        .cache = gv_cache_state_describe(survey->memory, shared, worker),
        .data_parallel = describe_ranks(survey, worker)};
}

/* Are requests sent to unfit workers, because there are no others? See routing/health/panic.h. */
static const struct gv_report_panic *describe_panic(struct gv_report_memory *memory,
                                                    const struct gv_proxy_shared *shared)
{
    struct gv_panic_stats stats = gv_panic_stats(shared->panic, gv_clock_us() / 1000);
    struct gv_report_panic panic = {.active = stats.is_on,
                                    .per_second = shared->config->panic_per_second,
                                    .tried = stats.tried,
                                    .refused = stats.refused};
    return GV_REPORT_COPY(memory, &panic);
}

void gv_cluster_api_workers(const struct gv_admin_parts *parts,
                            const struct gv_admin_request *request, struct gv_response *response)
{
    (void)request;
    const struct gv_proxy_shared *shared = parts->shared;
    struct survey survey = {.memory = &response->memory,
                            .parts = parts,
                            .trees = gv_mem_new(GV_MEM_GENERAL, TREES_MAX * sizeof *survey.trees)};
    if (survey.trees == nullptr) {
        gv_response_problem(response, GV_PROBLEM_INTERNAL, "out of memory");
        return;
    }
    survey.tree_count = gv_tries_trees(shared->tries, survey.trees, TREES_MAX);
    struct gv_report_worker_listing listing = {
        .node = shared->node_name,
        .saves_workers = !gv_text_is(shared->config->state_dir, ""),
        .panic = shared->panic != nullptr ? describe_panic(survey.memory, shared) : nullptr};
    const struct gv_registry_view *view = gv_registry_acquire(shared->registry);
    for (uint32_t i = 0; i < view->count; i++) {
        struct gv_report_worker_details worker = describe(&survey, &view->workers[i]);
        GV_REPORT_APPEND(survey.memory, &listing.workers, &worker);
    }
    GV_RESPOND(response, 200, worker_listing, &listing);
    gv_registry_release(shared->registry, view);
    gv_mem_free(GV_MEM_GENERAL, survey.trees);
}
