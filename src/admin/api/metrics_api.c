/*
 * metrics_api.c - GET /metrics.
 *
 * Tries, loads, registry and memory count in their own structs; each scrape copies these numbers
 * into the metrics. Mesh and proxy register and set their own families.
 *
 * Workers, models and tries that are gone are not exported any more. Their counters and histograms
 * are exported once more, with their last values. A model keeps its gauge of ready workers for as
 * long as routing remembers it, so that an alert can see the 0.
 */
#include "admin/admin_internal.h"
#include "admin/api/process_metrics.h"
#include "admin/api/queue_state.h"
#include "admin/api/scaling.h"
#include "admin/dashboard/pressures.h"
#include "admin/sessions/session_gauge.h"
#include "grapevine/base/access_output.h"
#include "grapevine/base/assert.h"
#include "grapevine/base/map.h"
#include "grapevine/base/metric.h"
#include "grapevine/http/coding.h"
#include "grapevine/proxy/worker_metrics.h"
#include "grapevine/routing/health/panic.h"
#include "grapevine/routing/workers/departed_models.h"

#include <string.h>

GV_METRIC(info, GAUGE, "gv_info", "Always 1; its labels give the version.",
          .labels = {"version", "node", "cluster"});
GV_METRIC(worker_wait, GAUGE, "gv_worker_wait_limit_seconds", "The value of --worker-wait-secs.",
          .remark = "Above 0, models may idle without a worker, and the alerts allow for that.");
GV_METRIC(memory, GAUGE, "gv_memory_bytes", "Allocated memory by kind.", .labels = {"kind"});
GV_METRIC(worker_state, GAUGE, "gv_workers", "Workers by pool and state.",
          .labels = {"pool", "state"});
GV_METRIC(worker_ready, GAUGE, "gv_worker_ready",
          "1: the worker gets requests; 0: it is pending, unhealthy or refused; -1: it drains.",
          .labels = {"worker"});
GV_METRIC(model_workers, GAUGE, "gv_model_workers_ready",
          "Ready workers of a pool that list a model.", .labels = {"pool", "model"},
          .remark = "It stays 0 for --model-memory-secs after the last worker has gone, also for a "
                    "model that you have retired.");
GV_METRIC(worker_queued, GAUGE, "gv_worker_queued_prompt_bytes",
          "Uncached bytes of the cluster's prompts that wait for their first token at a worker.",
          .labels = {"worker"});
GV_METRIC(worker_requests, GAUGE, "gv_worker_requests_active",
          "Requests in flight at a worker, from this node or from the whole cluster.",
          .labels = {"worker", "scope"}, .remark = "`scope` is `node` or `cluster`.");
GV_METRIC(engine_requests, GAUGE, "gv_engine_requests",
          "Requests that an engine reported in the last poll: running, waiting, foreign (no node "
          "of this cluster had sent them).",
          .labels = {"worker", "what"});
GV_METRIC(engine_usage, GAUGE, "gv_engine_token_usage",
          "KV cache utilization that an engine reported in the last poll, from 0 to 1.",
          .labels = {"worker"});
GV_METRIC(engine_age, GAUGE, "gv_engine_report_age_seconds",
          "Time since the last poll of an engine's load.", .labels = {"worker"});
GV_METRIC(worker_breaker, GAUGE, "gv_worker_breaker_state",
          "This node's circuit breaker of the worker: 0 closed, 1 half-open (trial), 2 open.",
          .labels = {"worker"});
GV_METRIC(worker_trust, GAUGE, "gv_worker_capacity_trust",
          "Share of its capacity that a worker's engine is estimated to hold, as its reports of "
          "cached tokens suggest.",
          .labels = {"worker"});
GV_METRIC(worker_caching, GAUGE, "gv_worker_prefix_caching",
          "0: a worker's engine reports no cached token, whatever it was given before.",
          .labels = {"worker"});
GV_METRIC(worker_slowness, GAUGE, "gv_worker_slowness_ratio",
          "A worker's time per token over that of its model's workers; 1: no clear difference.",
          .labels = {"worker"}, .remark = "Above 1, the worker gets fewer requests.");
GV_METRIC(worker_prefill, GAUGE, "gv_worker_prefill_bytes_per_second",
          "Prefill throughput of a worker's engine in prompt bytes per second, for a prompt of the "
          "usual length, as all nodes measured it.",
          .labels = {"worker"});
GV_METRIC(
    worker_assumed, GAUGE, "gv_worker_prefill_speed_assumed",
    "1: no response has shown the prefill speed of a worker's model yet, so a default is used.",
    .labels = {"worker"});
GV_METRIC(tree_blocks, GAUGE, "gv_trie_blocks", "Prompt blocks held, by key.", .labels = {"key"});
GV_METRIC(tree_entries, GAUGE, "gv_trie_entries", "Live pairs of block and worker, by key.",
          .labels = {"key"});
GV_METRIC(
    tries_bytes, GAUGE, "gv_trie_memory_bytes", "Memory of all tries.",
    .remark = "The tries are the node's index of cached prefixes; --trie-memory-bytes caps them.");
GV_METRIC(tries_evictions, COUNTER, "gv_trie_evictions_total",
          "Times that the oldest prefixes of a worker were evicted from the tries.",
          .remark = "That happens when its cache is full, or the tries reach --trie-memory-bytes.");
GV_METRIC(tries_refused, COUNTER, "gv_trie_refused_total",
          "Operations refused by a limit or for their stamp.",
          .remark = "An operation is a change to the index of cached prefixes, and its stamp is "
                    "its time. Look at --trie-memory-bytes and at the nodes' clocks.");
GV_METRIC(proxy_now, GAUGE, "gv_proxy_active",
          "Clients, exchanges and idle worker connections now.", .labels = {"what"},
          .remark = "An exchange is a request in flight.");
GV_METRIC(panic_on, GAUGE, "gv_panic_active",
          "1 in panic mode: circuit breakers and health checks leave no worker for some requests, "
          "which are sent anyway, at a bounded rate.",
          .remark = "Panic means that every worker of a model looks broken.");
GV_METRIC(panic_requests, COUNTER, "gv_panic_requests_total",
          "Requests that found no healthy worker: sent to an unhealthy one, or refused.",
          .labels = {"result"}, .remark = "`result` is `tried` or `refused`.");
GV_METRIC(lines_lost, COUNTER, "gv_log_lines_lost_total",
          "Lines that were dropped because their file took them too slowly or not at all: of the "
          "main log, or of an access log that has a file of its own.",
          .labels = {"log"}, .remark = "Requests never wait for a log.");
GV_METRIC(never, COUNTER, "gv_impossible_total",
          "Failed internal checks. Each is a bug in Grapevine; please report it.");

static void set(const struct gv_metric_family *family, const char *a, const char *b, double value)
{
    const char *const values[] = {a, b};
    gv_metric_set(gv_metric_get(family, a == NULL ? NULL : values), value);
}

static void copy_report(const struct gv_admin_parts *parts, const struct gv_worker *worker)
{
    struct gv_load_report report;
    if (!gv_load_heard(parts->shared->load, worker->index, &report)) {
        return;
    }
    uint64_t now_ms = gv_clock_us() / 1000;
    set(&engine_requests, worker->url, "running", report.running);
    set(&engine_requests, worker->url, "waiting", report.waiting);
    set(&engine_requests, worker->url, "foreign", report.foreign);
    set(&engine_age, worker->url, NULL,
        now_ms > report.at_ms ? (double)(now_ms - report.at_ms) / 1000 : 0);
    if (report.usage_permille != GV_LOAD_USAGE_UNKNOWN) {
        set(&engine_usage, worker->url, NULL, report.usage_permille / 1000.0);
    }
}

/* For gv_metric_drop(). */
static bool is_known_worker(const void *owner, const char *url)
{
    const struct gv_registry_view *view = owner;
    return gv_registry_find(view, gv_slice_text(url)) != NULL ||
           gv_providers_find_worker(view->providers, url) != NULL ||
           strcmp(url, GV_WORKER_METRICS_OTHER) == 0;
}

static uint64_t dropped_at_ms; /* of the process, as the metrics are */

static void drop_workers(const struct gv_admin_parts *parts, enum gv_metric_type type)
{
    const struct gv_registry_view *view = gv_registry_acquire(parts->shared->registry);
    gv_metric_drop("worker", type, is_known_worker, view);
    if (type == GV_METRIC_COUNTER) {
        gv_worker_metrics_prune(view);
        dropped_at_ms = gv_clock_us() / 1000;
    }
    gv_registry_release(parts->shared->registry, view);
}

/* For gv_metric_retain(): does a worker of the pool list the model? */
static bool is_listed_model(const void *owner, const char *const *values)
{
    const struct gv_registry_view *view = owner;
    for (uint32_t i = 0; i < view->count; i++) {
        const struct gv_worker *worker = &view->workers[i];
        if (worker->model_count > 0 && strcmp(gv_pool_name(worker->pool), values[0]) == 0 &&
            gv_worker_serves(worker, gv_slice_text(values[1]))) {
            return true;
        }
    }
    return false;
}

static void reset_model(void *owner, const char *const *values, const struct gv_metric *cell)
{
    (void)owner;
    (void)cell;
    set(&model_workers, values[0], values[1], 0);
}

static void copy_models(const struct gv_registry_view *view, struct gv_departed_models *departed)
{
    gv_metric_retain(&model_workers, is_listed_model, view);
    gv_metric_each(model_workers.name, reset_model, NULL);
    enum gv_pool pool;
    char model[GV_WORKER_MODEL_MAX];
    for (size_t at = 0; gv_departed_models_next(departed, &at, &pool, model);) {
        set(&model_workers, gv_pool_name(pool), model, 0);
    }
    for (uint32_t i = 0; i < view->count; i++) {
        const struct gv_worker *worker = &view->workers[i];
        for (uint32_t m = 0; m < worker->model_count; m++) {
            const char *const values[] = {gv_pool_name(worker->pool), worker->models[m]};
            struct gv_metric *cell = gv_metric_get(&model_workers, values);
            gv_metric_set(cell, gv_metric_value(cell) + (worker->state == GV_WORKER_READY ? 1 : 0));
        }
    }
}

static void copy_workers(const struct gv_admin_parts *parts)
{
    const struct gv_registry_view *view = gv_registry_acquire(parts->shared->registry);
    uint32_t counts[GV_POOL_COUNT][GV_WORKER_STATE_COUNT] = {{0}};
    for (uint32_t i = 0; i < view->count; i++) {
        const struct gv_worker *worker = &view->workers[i];
        struct gv_load load = gv_load_get(parts->shared->load, worker->index);
        counts[worker->pool][worker->state]++;
        copy_report(parts, worker);
        enum gv_breaker_state breaker = gv_breakers_state(parts->shared->breakers, worker->index);
        set(&worker_breaker, worker->url, NULL,
            breaker == GV_BREAKER_OPEN ? 2 : (breaker == GV_BREAKER_TRIAL ? 1 : 0));
        struct gv_load_belief belief = gv_load_belief(parts->shared->load, worker->index);
        set(&worker_trust, worker->url, NULL, (double)belief.trust_permille / GV_TRUST_FULL);
        bool is_off = gv_load_is_cache_off(parts->shared->load, worker->index);
        set(&worker_caching, worker->url, NULL, belief.is_uncached || is_off ? 0 : 1);
        set(&worker_slowness, worker->url, NULL, belief.slowness);
        set(&worker_assumed, worker->url, NULL, !belief.has_prefill_speed);
        set(&worker_prefill, worker->url, NULL, belief.service.prefill_bytes_per_ms * 1000);
        set(&worker_requests, worker->url, "node", load.own_count);
        set(&worker_requests, worker->url, "cluster", (double)load.own_count + load.remote_count);
        set(&worker_queued, worker->url, NULL, (double)(load.own_bytes + load.remote_bytes));
        set(&worker_ready, worker->url, NULL,
            worker->state == GV_WORKER_READY ? 1 : (worker->state == GV_WORKER_DRAINING ? -1 : 0));
    }
    copy_models(view, gv_registry_departed_models(parts->shared->registry));
    gv_registry_release(parts->shared->registry, view);
    for (int pool = 0; pool < GV_POOL_COUNT; pool++) {
        for (int state = 0; state < GV_WORKER_STATE_COUNT; state++) {
            set(&worker_state, gv_pool_name((enum gv_pool)pool),
                gv_worker_state_name((enum gv_worker_state)state), counts[pool][state]);
        }
    }
}

static void copy_panic(const struct gv_proxy_shared *shared)
{
    if (shared->panic != NULL) {
        struct gv_panic_stats stats = gv_panic_stats(shared->panic, gv_clock_us() / 1000);
        set(&panic_on, NULL, NULL, stats.is_on ? 1 : 0);
        set(&panic_requests, "tried", NULL, (double)stats.tried);
        set(&panic_requests, "refused", NULL, (double)stats.refused);
    }
}

/* For gv_metric_drop(): `owner` is a map with the keys of all tries. */
static bool is_known_key(const void *owner, const char *key)
{
    return gv_map_find(owner, gv_slice_text(key)) != NULL;
}

static void drop_keys(const struct gv_tries_tree *trees, uint32_t count)
{
    struct gv_map keys;
    enum gv_err err = GV_OK;
    gv_map_init(&keys, GV_MEM_GENERAL, count, NULL);
    for (uint32_t i = 0; i < count && err == GV_OK; i++) {
        err = gv_map_put(&keys, gv_slice_text(trees[i].key), (void *)(uintptr_t)trees);
    }
    if (err == GV_OK) {
        gv_metric_drop("key", GV_METRIC_GAUGE, is_known_key, &keys);
    }
    gv_map_deinit(&keys);
}

static void copy_tries(const struct gv_admin_parts *parts)
{
    struct gv_tries *tries = parts->shared->tries;
    struct gv_tries_stats stats;
    gv_tries_stats(tries, &stats);
    set(&tries_bytes, NULL, NULL, (double)stats.bytes);
    set(&tries_evictions, NULL, NULL, (double)stats.evictions);
    set(&tries_refused, NULL, NULL, (double)stats.refused);
    uint32_t room = stats.keys;
    struct gv_tries_tree *trees = gv_mem_new(GV_MEM_GENERAL, (room + 1) * sizeof *trees);
    if (trees == NULL) {
        return;
    }
    uint32_t count = gv_tries_trees(tries, trees, room);
    drop_keys(trees, count);
    for (uint32_t i = 0; i < count; i++) {
        set(&tree_blocks, trees[i].key, NULL, (double)trees[i].blocks);
        set(&tree_entries, trees[i].key, NULL, (double)trees[i].entries);
    }
    gv_mem_free(GV_MEM_GENERAL, trees);
}

static void copy_proxies(const struct gv_admin_parts *parts)
{
    struct gv_proxy_stats sum = {0};
    for (uint32_t i = 0; parts->proxies != NULL && i < parts->shared->loop_count; i++) {
        struct gv_proxy_stats one;
        gv_proxy_stats(parts->proxies[i], &one);
        sum.connections += one.connections;
        sum.exchanges += one.exchanges;
        sum.idle_upstreams += one.idle_upstreams;
    }
    set(&proxy_now, "connections", NULL, (double)sum.connections);
    set(&proxy_now, "exchanges", NULL, (double)sum.exchanges);
    set(&proxy_now, "idle_worker_connections", NULL, (double)sum.idle_upstreams);
}

void gv_metrics_api_sweep(const struct gv_admin_parts *parts, uint64_t now_ms)
{
    uint64_t since_ms = dropped_at_ms > 0 ? dropped_at_ms : parts->started_at_ms;
    if (now_ms >= since_ms + GV_METRICS_UNSCRAPED_MS) {
        drop_workers(parts, GV_METRIC_COUNTER);
    }
}

void gv_metrics_api_get(const struct gv_admin_parts *parts, const struct gv_admin_request *request,
                        struct gv_response *response)
{
    const char *const labels[] = {GV_VERSION, parts->shared->node_name,
                                  parts->shared->config->cluster_id};
    gv_metric_set(gv_metric_get(&info, labels), 1);
    set(&worker_wait, NULL, NULL, (double)parts->shared->config->worker_wait_ms / 1000);
    gv_process_metrics_update(parts->started_wall_ms);
    set(&lines_lost, "main", NULL, (double)gv_log_lost_count());
    set(&lines_lost, "access", NULL, (double)gv_access_output_lost_count());
    set(&never, NULL, NULL, (double)gv_never_count());
    for (int kind = 0; kind < GV_MEM_KIND_COUNT; kind++) {
        set(&memory, gv_mem_kind_name((enum gv_mem_kind)kind), NULL,
            (double)gv_mem_used((enum gv_mem_kind)kind));
    }
    drop_workers(parts, GV_METRIC_GAUGE);
    copy_workers(parts);
    copy_panic(parts->shared);
    copy_tries(parts);
    gv_queue_state_copy_metrics(parts->shared);
    gv_scaling_copy_metrics(parts->demand);
    gv_session_gauge_update(parts->shared);
    copy_proxies(parts);
    response->content_type = "text/plain; version=0.0.4; charset=utf-8";
    if (gv_metric_render(&response->body) != GV_OK) {
        gv_response_problem(response, GV_PROBLEM_INTERNAL, "the metrics do not fit");
    } else if (request->accepts_gzip) {
        response->is_gzip = gv_coding_pack_gzip(&response->body) == GV_OK;
    }
    drop_workers(parts, GV_METRIC_COUNTER);
}
