/*
 * rank_routing.c - gives a worker the `ranks` of its engine (routing/workers/worker.h), as long as
 * choosing among them works. See health_check.h.
 *
 * Some versions of engines ignore the choice in some APIs, and a proxy may drop it. Nothing in a
 * response shows that. So the node sends requests with an impossible rank: an engine that gets the
 * choice rejects them at once, and one that does not computes a token. Until the first result, the
 * choice is assumed to work.
 *
 * The test is repeated after a restart, while some API fails it, and while the engine reports
 * requests at other ranks than they were sent to. Reports can do that by chance, so the pause
 * between two tests grows.
 */
#include "engines/health_check.h"

#include "grapevine/api/sample.h"
#include "grapevine/base/log.h"
#include "grapevine/base/mem.h"
#include "grapevine/http/escape.h"
#include <stdio.h>
#include <stdlib.h>

#define FIRST_PAUSE_MS 15000u
/* Limit of workers, in ms: The longest pause between two tests whether an engine takes the choice
 * of a data-parallel rank. Beyond: The pause grows no further. */
#define RANK_TEST_PAUSE_MAX_MS 600000u
/* An engine that ignores the rank queues the test like any request. */
#define TIMEOUT_MS 300000u

/* ---- the ranks in the registry ---- */

static uint32_t obeyed_apis(const struct gv_rank_check *own, const struct gv_engine_rank_test *test)
{
    uint32_t apis = 0;
    for (; test->sample != NULL; test++) {
        apis |= test->apis;
    }
    return apis & ~own->ignored_apis;
}

/* As far as the engine's number of ranks, the options and the other nodes decide it. */
static enum gv_rank_routing find_routing(const struct gv_health_check *check,
                                         const struct gv_worker *worker)
{
    const struct gv_probe *probe = check->probe;
    if (check->ranks.offered_count < 2 || worker->engine != worker->index ||
        gv_engine_find(worker->runtime)->rank_tests == NULL ||
        probe->events->get_rank_routing == NULL) {
        return GV_RANK_ROUTING_NONE;
    }
    return probe->events->get_rank_routing(probe->owner, worker);
}

static void free_outliers(struct gv_rank_check *own)
{
    for (uint32_t i = 0; i < own->outlier_count; i++) {
        gv_http_call_cancel(own->outliers[i].canary);
    }
    gv_mem_free(GV_MEM_REGISTRY, own->outliers);
    own->outliers = NULL;
    own->outlier_count = 0;
}

/* Without memory, no rank is found frozen until a later tick has some. */
static void fit_outliers(struct gv_health_check *check, uint32_t count)
{
    struct gv_rank_check *own = &check->ranks;
    if (count == own->outlier_count) {
        return;
    }
    free_outliers(own);
    own->outliers = count > 0 ? gv_mem_new(GV_MEM_REGISTRY, count * sizeof *own->outliers) : NULL;
    own->outlier_count = own->outliers != NULL ? count : 0;
    for (uint32_t i = 0; i < own->outlier_count; i++) {
        own->outliers[i].check = check;
    }
}

static void log_change(const struct gv_health_check *check, enum gv_rank_routing routing)
{
    static const char *const advice[GV_RANK_ROUTING_COUNT] = {
        [GV_RANK_ROUTING_CLUSTER] = "another node is of version 0.6.0 or older, or has "
                                    "--rank-routing off or --dp-aware",
        [GV_RANK_ROUTING_IGNORED] = "let the header X-Data-Parallel-Rank and the body's field "
                                    "routed_dp_rank reach the engine, or upgrade it"};
    /* Event: The node has begun (`routing` is `on`) or ceased to choose among the data-parallel
     * ranks of an engine. The reason is `off`, `policy`, `cluster`, `ignored`, or `none` if the
     * engine has no ranks any more. */
    gv_log(routing == GV_RANK_ROUTING_IGNORED ? GV_LOG_WARN : GV_LOG_INFO, "worker.rank_routing",
           GV_STR("worker", check->url), GV_STR("routing", gv_rank_routing_name(routing)),
           GV_UINT("ranks", check->ranks.offered_count),
           GV_STR("advice", advice[routing] != NULL ? advice[routing] : ""));
}

/* Returns whether the worker has got other ranks. */
static bool update_registry(struct gv_health_check *check, const struct gv_worker *worker)
{
    struct gv_rank_check *own = &check->ranks;
    enum gv_rank_routing routing = find_routing(check, worker);
    uint32_t apis = routing == GV_RANK_ROUTING_ON
                        ? obeyed_apis(own, gv_engine_find(worker->runtime)->rank_tests)
                        : 0;
    routing = routing == GV_RANK_ROUTING_ON && apis == 0 ? GV_RANK_ROUTING_IGNORED : routing;
    uint32_t count = routing == GV_RANK_ROUTING_ON ? own->offered_count : 0;
    bool is_change = routing != worker->rank_routing || count != worker->rank_count;
    if ((!is_change && apis == worker->rank_apis) || (count > 0 && count == own->failed_count)) {
        return false;
    }
    enum gv_err err = gv_registry_set_ranks(check->probe->shared->registry,
                                            gv_slice_text(check->url), routing, count, apis);
    if (err != GV_OK && err != GV_ENOTFOUND) {
        own->failed_count = count;
        /* Event: The data-parallel ranks of an engine exceed the number of workers that a node can
         * know, or their names the length of a URL. The engine chooses among them itself. */
        gv_log(GV_LOG_WARN, "worker.ranks_unused", GV_STR("worker", check->url),
               GV_UINT("ranks", count), GV_ERR(err));
    } else if (err == GV_OK && is_change) {
        log_change(check, routing);
    }
    return err == GV_OK && is_change;
}

void gv_rank_routing_apply(struct gv_health_check *check)
{
    const struct gv_worker *worker = gv_health_check_worker(check);
    check->ranks.offered_count = check->info.dp_size;
    check->ranks.failed_count = 0;
    if (worker != NULL) {
        (void)update_registry(check, worker);
    }
}

/* ---- the test ---- */

static void on_answer(void *owner, const struct gv_http_call_response *response);

static void send_test(struct gv_health_check *check, const struct gv_worker *worker,
                      const struct gv_engine_rank_test *test)
{
    char id_header[] = "X-Request-Id=grapevine-rank-test";
    char rank_header[64];
    (void)snprintf(rank_header, sizeof rank_header, "X-Data-Parallel-Rank=%s",
                   test->header != NULL ? test->header : "");
    char *items[] = {id_header, rank_header};
    struct gv_config_list headers = {items, test->header != NULL ? 2 : 1};
    char *body = gv_canary_write_body(test->sample, worker, json_string(test->field));
    struct gv_http_call_request request =
        gv_health_check_get(check, worker, test->sample->path, TIMEOUT_MS, on_answer);
    request.method = "POST";
    request.headers = &headers;
    request.json = gv_slice_text(body != NULL ? body : "");
    check->ranks.test = test;
    enum gv_err ignored = body == NULL
                              ? GV_ENOMEM
                              : gv_http_call_start(&check->probe->slow_calls, check->endpoint,
                                                   &request, &check->ranks.call);
    (void)ignored; /* it is sent again after the pause */
    free(body);
}

/* Engines name the field or the header, in either case. */
static bool is_about_rank(struct gv_slice body)
{
    static const char *const names[] = {"_rank", "-Rank", "-rank"};
    bool is_found = false;
    for (size_t i = 0; i < sizeof names / sizeof names[0] && !is_found; i++) {
        is_found = gv_escape_find(body, names[i]) != NULL;
    }
    return is_found;
}

/* Other errors say nothing: the engine may be full or restarting, or want a key that only clients
 * have. But one that lacks the path takes no rank there. */
static void on_answer(void *owner, const struct gv_http_call_response *response)
{
    struct gv_health_check *check = owner;
    struct gv_rank_check *own = &check->ranks;
    const struct gv_worker *worker = gv_health_check_worker(check);
    uint16_t status = response->cause == GV_CAUSE_NONE ? response->status : 0;
    bool is_obeyed = status >= 400 && is_about_rank(response->body);
    bool is_ignored = status / 100 == 2 || status == 400 || status == 404 || status == 501;
    if (worker == NULL || !(is_obeyed || is_ignored)) {
        return;
    }
    own->ignored_apis =
        is_obeyed ? own->ignored_apis & ~own->test->apis : own->ignored_apis | own->test->apis;
    own->has_result = own->test[1].sample == NULL;
    if (!own->has_result) {
        send_test(check, worker, own->test + 1);
    }
}

/* Does the engine report requests at some rank that the cluster has at another one? */
static bool has_strays(const struct gv_load_table *load, const struct gv_worker *worker)
{
    struct gv_load_report report;
    uint64_t foreign = 0;
    for (uint32_t i = 0; i < worker->rank_count; i++) {
        foreign += gv_load_heard(load, worker->ranks[i].index, &report) ? report.foreign : 0;
    }
    return gv_load_heard(load, worker->index, &report) && foreign > report.foreign;
}

static void test_if_due(struct gv_health_check *check, const struct gv_worker *worker)
{
    struct gv_rank_check *own = &check->ranks;
    uint64_t now_ms = gv_health_check_now_ms(check);
    if (own->call != NULL || now_ms < own->due_at_ms || worker->state != GV_WORKER_READY ||
        check->endpoint == NULL || find_routing(check, worker) != GV_RANK_ROUTING_ON ||
        check->probe->slow_calls.count >= GV_HEALTH_CHECK_ACTIVE_MAX) {
        return;
    }
    if (own->has_result && own->ignored_apis == 0 &&
        !has_strays(check->probe->shared->load, worker)) {
        return;
    }
    own->pause_ms = own->pause_ms == 0 ? FIRST_PAUSE_MS : 2 * own->pause_ms;
    own->pause_ms = own->pause_ms < RANK_TEST_PAUSE_MAX_MS ? own->pause_ms : RANK_TEST_PAUSE_MAX_MS;
    own->due_at_ms = now_ms + own->pause_ms;
    send_test(check, worker, gv_engine_find(worker->runtime)->rank_tests);
}

void gv_rank_routing_tick(struct gv_health_check *check)
{
    const struct gv_worker *worker = gv_health_check_worker(check);
    if (worker == NULL || !check->is_described) {
        return;
    }
    /* New ranks need what the engine says of each, which the next round of the check brings. */
    if (update_registry(check, worker)) {
        gv_load_suspect(check->probe->shared->load, check->index);
    }
    worker = gv_health_check_worker(check);
    if (worker != NULL) {
        fit_outliers(check, worker->rank_count);
        test_if_due(check, worker);
    }
}

void gv_rank_routing_note_restart(struct gv_health_check *check)
{
    struct gv_rank_check *own = &check->ranks;
    gv_http_call_cancel(own->call);
    free_outliers(own);
    own->has_result = false;
    own->due_at_ms = own->pause_ms = 0;
}

void gv_rank_routing_end(struct gv_health_check *check)
{
    gv_http_call_cancel(check->ranks.call);
    free_outliers(&check->ranks);
}
