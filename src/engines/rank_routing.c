/*
 * rank_routing.c - gives a worker the `ranks` of its engine (routing/workers/worker.h), as long as
 * choosing among them works. With --dp-aware, it has a worker made of each rank instead. Both
 * follow gv_engine_ranks_of(). See health_check.h.
 *
 * Some versions of engines ignore the choice in some APIs, and a proxy may drop it. Nothing in a
 * response shows that. So the node sends requests with an impossible rank: an engine that gets the
 * choice rejects them at once, and one that does not computes a token. Until the first result, the
 * choice is assumed to work. vLLM's refusal also states the ranks that it has.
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
    if (check->ranks.offered.count < 2 || worker->engine != worker->index ||
        gv_engine_find(worker->runtime)->rank_tests == NULL ||
        probe->events->get_rank_routing == NULL) {
        return GV_RANK_ROUTING_NONE;
    }
    enum gv_rank_routing routing = probe->events->get_rank_routing(probe->owner, worker);
    return routing == GV_RANK_ROUTING_ON && check->ranks.offered.count > GV_ENGINE_RANKS_MAX
               ? GV_RANK_ROUTING_LIMIT
               : routing;
}

static void free_outliers(struct gv_rank_check *own)
{
    for (uint32_t i = 0; i < own->outlier_count; i++) {
        gv_http_call_cancel(own->outliers[i].canary);
        gv_http_call_cancel(own->outliers[i].probe.call);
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
    /* Event: The node has begun (`routing` is `on`) or ceased to choose among the data-parallel
     * ranks of an engine, or their number has changed. The reason is `off`, `policy`, `cluster`,
     * `ignored`, `limit`, or `none` if the engine has no ranks any more. */
    gv_log(routing == GV_RANK_ROUTING_IGNORED ? GV_LOG_WARN : GV_LOG_INFO, "worker.rank_routing",
           GV_STR("worker", check->url), GV_STR("routing", gv_rank_routing_name(routing)),
           GV_UINT("ranks", check->ranks.offered.count),
           GV_STR("advice", gv_rank_routing_reason(routing)));
}

void gv_rank_routing_forget(struct gv_health_check *check, uint32_t index)
{
    const struct gv_probe *probe = check->probe;
    struct gv_operation operation = {.reason = GV_WATERMARK_RESTARTED};
    gv_tries_forget(probe->shared->tries, "*", index, GV_WATERMARK_RESTARTED, gv_clock_wall_ms(),
                    &operation);
    probe->events->publish(probe->owner, &operation);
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
    struct gv_rank_numbers numbers =
        routing == GV_RANK_ROUTING_ON ? own->offered : (struct gv_rank_numbers){};
    uint32_t count = numbers.count;
    bool is_change = routing != worker->rank_routing || count != worker->rank_count ||
                     (count > 0 && numbers.first != worker->rank);
    bool had_ranks = worker->rank_count > 0;
    if ((!is_change && apis == worker->rank_apis) || (count > 0 && count == own->failed_count)) {
        return false;
    }
    for (uint32_t i = 0; i < worker->rank_count; i++) {
        if (!gv_rank_numbers_have(own->offered, worker->ranks[i].rank)) {
            gv_rank_routing_forget(check, worker->ranks[i].index);
        }
    }
    enum gv_err err = gv_registry_set_ranks(check->probe->shared->registry,
                                            gv_slice_text(check->url), routing, numbers, apis);
    if (err != GV_OK && err != GV_ENOTFOUND) {
        own->failed_count = count;
        /* Event: The data-parallel ranks of an engine exceed the number of workers that a node can
         * know, or their names the length of a URL. The engine chooses among them itself. */
        gv_log(GV_LOG_WARN, "worker.ranks_unused", GV_STR("worker", check->url),
               GV_UINT("ranks", count), GV_ERR(err));
    } else if (err == GV_OK && is_change) {
        own->is_news = own->is_news || had_ranks;
        log_change(check, routing);
    }
    return err == GV_OK && is_change;
}

void gv_rank_routing_apply(struct gv_health_check *check)
{
    const struct gv_worker *worker = gv_health_check_worker(check);
    check->ranks.failed_count = 0;
    if (worker != NULL) {
        (void)update_registry(check, worker);
    }
    check->ranks.is_beyond_due = true;
}

/* ---- ranks as workers ---- */

/* A whole engine is split at once. Its workers then follow only changes that this node has seen,
 * and only once the engine had the chance to state its ranks. So nodes do not undo what another
 * one has learned from a refusal. */
bool gv_rank_routing_split(struct gv_health_check *check, const struct gv_worker *worker)
{
    const struct gv_probe *probe = check->probe;
    struct gv_rank_check *own = &check->ranks;
    bool is_whole = worker->engine == worker->index;
    if (!probe->shared->config->dp_aware || probe->events->on_ranks == NULL ||
        own->offered.count < (is_whole ? 2 : 1) || own->offered.count > GV_ENGINE_RANKS_MAX) {
        return false;
    }
    if (is_whole) {
        /* Event: With --dp-aware, an engine has several data-parallel ranks. Each becomes a worker.
         */
        gv_log(GV_LOG_INFO, "worker.ranks", GV_STR("worker", check->url),
               GV_UINT("count", own->offered.count));
        (void)probe->events->on_ranks(probe->owner, worker, own->offered);
        return true;
    }
    bool awaits_test = gv_engine_find(check->info.runtime)->states_ranks &&
                       !check->is_contradicted && (own->due_at_ms == 0 || own->call != NULL);
    if (!gv_rank_numbers_are_equal(own->split, own->offered) && !awaits_test &&
        gv_ranks_leader(check) == check &&
        probe->events->on_ranks(probe->owner, worker, own->offered)) {
        own->split = own->offered;
    }
    return false;
}

/* ---- what the engine says ---- */

static void test_anew(struct gv_rank_check *own)
{
    gv_http_call_cancel(own->call);
    own->has_result = false;
    own->due_at_ms = own->pause_ms = 0;
}

void gv_rank_routing_read_info(struct gv_health_check *check)
{
    struct gv_engine_info *info = &check->info;
    struct gv_rank_check *own = &check->ranks;
    const struct gv_rank_numbers reported = {.first = info->first_rank, .count = info->dp_size};
    if (!gv_rank_numbers_are_equal(reported, own->reported) && own->reported.count > 0) {
        info->stated_ranks = (struct gv_rank_numbers){};
        test_anew(own);
    }
    own->reported = reported;
    own->offered = gv_engine_ranks_of(info).numbers;
}

/* The ranks change at once. Their capacity and ports follow with the health check. */
static void set_statement(struct gv_health_check *check, struct gv_rank_numbers stated)
{
    struct gv_rank_numbers before = check->ranks.offered;
    check->info.stated_ranks = stated;
    check->ranks.offered = gv_engine_ranks_of(&check->info).numbers;
    if (!gv_rank_numbers_are_equal(before, check->ranks.offered)) {
        gv_load_suspect(check->probe->shared->load, check->index);
    }
}

void gv_rank_routing_read_refusal(struct gv_health_check *check, struct gv_slice text)
{
    struct gv_rank_numbers stated;
    if (gv_engine_ranks_read_refusal(text, &stated)) {
        set_statement(gv_ranks_leader(check), stated);
    }
}

void gv_rank_routing_drop_statement(struct gv_health_check *check)
{
    set_statement(check, (struct gv_rank_numbers){});
    test_anew(&check->ranks);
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

/* Engines name the field or the header, in either case, or spell the words out. */
static bool is_about_rank(struct gv_slice body)
{
    static const char *const names[] = {"_rank", "-Rank", "-rank", "parallel rank"};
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
    gv_rank_routing_read_refusal(check, response->body);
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

/* A rank that is a worker of its own is not ready while it is lost, though its engine responds. */
static bool is_up(const struct gv_health_check *check, const struct gv_worker *worker)
{
    return worker->state == GV_WORKER_READY ||
           gv_outlier_get(check->probe->shared->load, worker->index).is_lost;
}

/* Where ranks are workers of their own, only the engine's statement is of use. */
static bool needs_test(struct gv_health_check *check, const struct gv_worker *worker)
{
    return worker->engine == worker->index ? find_routing(check, worker) == GV_RANK_ROUTING_ON
                                           : gv_engine_find(check->info.runtime)->states_ranks &&
                                                 gv_ranks_leader(check) == check;
}

static void test_if_due(struct gv_health_check *check, const struct gv_worker *worker)
{
    struct gv_rank_check *own = &check->ranks;
    uint64_t now_ms = gv_health_check_now_ms(check);
    if (own->call != NULL || now_ms < own->due_at_ms || !is_up(check, worker) ||
        check->endpoint == NULL || !needs_test(check, worker) ||
        check->probe->slow_calls.count >= GV_HEALTH_CHECK_ACTIVE_MAX) {
        return;
    }
    bool is_rank = worker->engine != worker->index;
    if (own->has_result &&
        (is_rank || (own->ignored_apis == 0 && !has_strays(check->probe->shared->load, worker)))) {
        return;
    }
    own->pause_ms = own->pause_ms == 0 ? FIRST_PAUSE_MS : 2 * own->pause_ms;
    own->pause_ms = own->pause_ms < RANK_TEST_PAUSE_MAX_MS ? own->pause_ms : RANK_TEST_PAUSE_MAX_MS;
    own->due_at_ms = now_ms + own->pause_ms;
    send_test(check, worker, gv_engine_find(worker->runtime)->rank_tests);
}

void gv_rank_routing_tick(struct gv_health_check *check)
{
    const struct gv_probe *probe = check->probe;
    const struct gv_worker *worker = gv_health_check_worker(check);
    /* All ranks that are workers may be refused, if their engine has restarted with other ones. */
    if (worker != NULL && worker->engine != worker->index) {
        (void)gv_rank_routing_split(check, worker);
    }
    if (worker == NULL || !check->is_described) {
        return;
    }
    /* New ranks need what the engine says of each, which the next round of the check brings. */
    if (update_registry(check, worker)) {
        gv_load_suspect(probe->shared->load, check->index);
    }
    worker = gv_health_check_worker(check);
    if (worker == NULL) {
        return;
    }
    fit_outliers(check, worker->rank_count);
    test_if_due(check, worker);
    if (check->ranks.is_news && probe->events->on_digest != NULL) {
        probe->events->on_digest(probe->owner, worker);
    }
    check->ranks.is_news = false;
}

void gv_rank_routing_note_restart(struct gv_health_check *check)
{
    free_outliers(&check->ranks);
    check->info.stated_ranks = (struct gv_rank_numbers){};
    test_anew(&check->ranks);
}

void gv_rank_routing_end(struct gv_health_check *check)
{
    gv_http_call_cancel(check->ranks.call);
    gv_http_call_cancel(check->ranks.beyond.call);
    gv_http_call_cancel(check->outlier_check.probe.call);
    free_outliers(&check->ranks);
}
