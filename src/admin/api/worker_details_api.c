/* worker_details_api.c - the workers, with what routing believes about their load and caches. */
#include "admin/admin_internal.h"
#include "admin/api/cache_state.h"
#include "admin/api/queue_state.h"
#include "admin/api/rank_state.h"
#include "grapevine/net/wall_clock.h"
#include "grapevine/routing/estimation/worker_totals.h"
#include "grapevine/routing/health/outlier.h"
#include "grapevine/routing/health/panic.h"
#include "grapevine/routing/workers/labels.h"

#define TREES_MAX 1024u

static json_t *number(uint64_t value)
{
    return json_integer((json_int_t)value);
}

/* Live blocks of a worker over all tries of its pool. */
static uint64_t blocks_of(struct gv_tries *tries, const struct gv_tries_tree *trees,
                          uint32_t tree_count, const struct gv_worker *worker)
{
    uint64_t blocks = 0;
    for (uint32_t i = 0; i < tree_count; i++) {
        blocks += gv_worker_total_blocks(tries, trees[i].key, worker);
    }
    return blocks;
}

/* The figures that a worker and a rank both have. */
static void add_use(json_t *json, const struct gv_admin_parts *parts,
                    const struct gv_worker *worker, uint64_t blocks)
{
    const struct gv_proxy_shared *shared = parts->shared;
    struct gv_load load = gv_load_get(shared->load, worker->index);
    json_object_set_new(json, "in_flight", number(load.own_count + load.remote_count));
    json_object_set_new(json, "in_flight_here", number(load.own_count));
    json_object_set_new(json, "sequences", number(gv_load_sequences(load)));
    json_object_set_new(json, "queued_bytes", number(load.own_bytes + load.remote_bytes));
    json_object_set_new(json, "kv_bytes", number(load.own_kv_bytes + load.remote_kv_bytes));
    json_object_set_new(json, "frozen",
                        json_boolean(gv_outlier_get(shared->load, worker->index).is_frozen));
    json_object_set_new(json, "capacity_tokens", number(worker->capacity_tokens));
    json_object_set_new(json, "capacity_blocks",
                        number(gv_tries_worker_capacity(shared->tries, worker->index)));
    struct gv_report_working_set working_set = gv_queue_state_working_set(shared, worker);
    json_object_update_new(json, GV_REPORT_ENCODE(nullptr, working_set, &working_set));
    struct gv_report_engine_load engine;
    if (gv_engine_report_find(parts, worker, &engine)) {
        json_object_set_new(json, "engine", GV_REPORT_ENCODE(nullptr, engine_load, &engine));
    }
    json_object_set_new(json, "blocks", number(blocks));
}

static void add_ranks(json_t *json, const struct gv_admin_parts *parts,
                      const struct gv_tries_tree *trees, uint32_t tree_count,
                      const struct gv_worker *worker)
{
    if (worker->rank_routing == GV_RANK_ROUTING_NONE) {
        return;
    }
    json_t *ranks = json_array();
    for (uint32_t i = 0; i < worker->rank_count; i++) {
        const struct gv_worker *rank = &worker->ranks[i];
        json_t *one = json_pack("{s:I, s:b}", "dp_rank", (json_int_t)rank->rank, "lost",
                                (int)gv_outlier_get(parts->shared->load, rank->index).is_lost);
        add_use(one, parts, rank, blocks_of(parts->shared->tries, trees, tree_count, rank));
        gv_cache_state_add_rank(one, parts->shared, rank);
        json_array_append_new(ranks, one);
    }
    json_object_set_new(json, "data_parallel",
                        json_pack("{s:I, s:s, s:s, s:o, s:o}", "size",
                                  (json_int_t)gv_rank_state_count(parts->shared, worker), "routing",
                                  gv_rank_routing_name(worker->rank_routing), "reason",
                                  gv_rank_routing_reason(worker->rank_routing), "ignored_apis",
                                  gv_rank_state_ignored_apis(worker), "ranks", ranks));
}

/* Are requests sent to unfit workers, because there are no others? See routing/health/panic.h. */
static json_t *panic_json(const struct gv_proxy_shared *shared)
{
    struct gv_panic_stats stats = gv_panic_stats(shared->panic, gv_clock_us() / 1000);
    json_t *json = json_pack("{s:b}", "active", (int)stats.is_on);
    json_object_set_new(json, "per_second", number(shared->config->panic_per_second));
    json_object_set_new(json, "tried", number(stats.tried));
    json_object_set_new(json, "refused", number(stats.refused));
    return json;
}

void gv_cluster_api_workers(const struct gv_admin_parts *parts,
                            const struct gv_admin_request *request, struct gv_response *response)
{
    (void)request;
    const struct gv_proxy_shared *shared = parts->shared;
    struct gv_tries_tree *trees = gv_mem_new(GV_MEM_GENERAL, TREES_MAX * sizeof *trees);
    if (trees == NULL) {
        gv_response_problem(response, GV_PROBLEM_INTERNAL, "out of memory");
        return;
    }
    uint32_t tree_count = gv_tries_trees(shared->tries, trees, TREES_MAX);
    const struct gv_registry_view *view = gv_registry_acquire(shared->registry);
    json_t *workers = json_array();
    for (uint32_t i = 0; i < view->count; i++) {
        const struct gv_worker *worker = &view->workers[i];
        json_t *json = gv_workers_api_json(parts, worker);
        if (json != NULL) {
            json_object_set_new(json, "source", json_string(gv_worker_origin_name(worker)));
            add_use(json, parts, worker, blocks_of(shared->tries, trees, tree_count, worker));
            json_object_set_new(json, "slowness",
                                json_real(gv_load_belief(shared->load, worker->index).slowness));
            struct gv_outlier outlier = gv_outlier_get(shared->load, worker->index);
            json_object_set_new(json, "stalled_s", number(outlier.stalled_s));
            json_object_set_new(json, "slow_ratio", json_real(outlier.slow_ratio));
            json_object_set_new(json, "breaker",
                                json_string(gv_breaker_state_name(
                                    gv_breakers_state(shared->breakers, worker->index))));
            gv_cache_state_add(json, shared, worker);
            add_ranks(json, parts, trees, tree_count, worker);
        }
        json_array_append_new(workers, json);
    }
    gv_registry_release(shared->registry, view);
    gv_mem_free(GV_MEM_GENERAL, trees);
    const char *state_dir = shared->config->state_dir;
    json_t *json = json_pack("{s:s, s:o, s:b}", "node", shared->node_name, "workers", workers,
                             "saves_workers", state_dir != NULL && state_dir[0] != '\0');
    if (json != NULL && shared->panic != NULL) {
        json_object_set_new(json, "panic", panic_json(shared));
    }
    gv_response_json(response, 200, json);
}
