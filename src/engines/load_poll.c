/*
 * load_poll.c - asks ready engines for their load, for the load table. See health_check.h.
 *
 * Each engine is asked every --load-monitor-interval by one node of the cluster. A report that
 * another node received comes through the mesh and postpones this node's next poll. So the node
 * that is due first polls, and another one takes over when it is gone. An engine with ranks is
 * polled once for all of them, by the check of its first ready rank.
 * In a large cluster many nodes would be due before the first report reached them, so only those
 * whose turn it is may poll.
 * Ollama and llama.cpp's router mode report no load, so each node asks them for their loaded models
 * instead.
 *
 * Requests that an engine has beyond those of the cluster came from elsewhere: they are "foreign".
 * Since requests begin and end during a poll, the larger of the cluster's counts before and after
 * it is subtracted.
 *
 * A poll would keep an engine awake that sleeps when it is idle. Such an engine is asked only while
 * it is known to have requests.
 */
#include "engines/health_check.h"

#include "grapevine/base/map.h"
#include "grapevine/base/metric.h"
#include "grapevine/routing/estimation/batch_limit.h"
#include <string.h>

#define SPREAD_DIVISOR 8u /* polls are spread over this fraction of the interval */

GV_METRIC(
    polls, COUNTER, "gv_engine_polls_total", "Polls of the engines' load, by their outcome.",
    .labels = {"outcome"}, .shown = GV_SHOWN_ONCE_USED,
    .remark =
        "`outcome` is `good`, `not_understood`, or a cause as in `gv_upstream_errors_total`.");

static void count(const char *outcome)
{
    gv_metric_add(GV_CELL(polls, outcome), 1);
}

static uint32_t in_flight(const struct gv_health_check *check, uint32_t index)
{
    struct gv_load load = gv_load_get(check->probe->shared->load, index);
    uint64_t sum = gv_load_sequences(load);
    return sum < UINT32_MAX ? (uint32_t)sum : UINT32_MAX;
}

/* ---- reports ---- */

/* During a chunked prefill only the KV cache's usage moves. Waiting requests are left out, because
 * their arrival is no progress. All nodes must compute the same hash. */
static uint32_t hash_progress(const struct gv_engine_load *load)
{
    const uint64_t key[2] = {0, 0};
    /* An embedding model generates nothing, and often has no KV cache. */
    uint64_t tokens = load->generated_tokens > 0 ? load->generated_tokens : load->prompt_tokens;
    const uint64_t figures[] = {tokens, load->queried_tokens - load->cached_tokens,
                                load->used_tokens, (uint64_t)(load->usage * UINT32_MAX),
                                load->running};
    return (uint32_t)gv_siphash(key, gv_slice_of(figures, sizeof figures)) | 1;
}

static void report(struct gv_health_check *check, uint32_t index, uint32_t in_flight_before,
                   const struct gv_engine_load *load)
{
    uint32_t now = in_flight(check, index);
    uint64_t ours = now > in_flight_before ? now : in_flight_before;
    uint64_t all = (uint64_t)load->running + load->waiting;
    const struct gv_worker *worker = gv_health_check_worker(check);
    struct gv_load_report result = {
        .at_ms = gv_health_check_now_ms(check),
        .running = load->running,
        .waiting = load->waiting,
        .deferred = load->deferred,
        .foreign = all > ours ? (uint32_t)(all - ours) : 0,
        .usage_permille =
            load->has_usage ? (uint32_t)(load->usage * 1000 + 0.5) : GV_LOAD_USAGE_UNKNOWN,
        .used_tokens = load->used_tokens,
        .progress = hash_progress(load),
        .is_own = true,
        /* The connector of a decode worker only receives from the prefill worker. */
        .has_store = load->has_store && worker != NULL && worker->pool != GV_POOL_DECODE,
        .prefilled_tokens = (uint32_t)(load->queried_tokens - load->cached_tokens),
        .generated_tokens = (uint32_t)load->generated_tokens,
        .queried_tokens = (uint32_t)load->queried_tokens,
    };
    gv_load_hear(check->probe->shared->load, index, &result);
}

/* For a worker that stands for all ranks of its engine. */
static void report_sum(struct gv_health_check *check, const struct gv_engine_load *loads,
                       uint32_t rank_count, bool names_ranks)
{
    struct gv_engine_load sum = {.rank = 0};
    uint32_t usage_count = 0;
    struct gv_engine_ranks own = gv_engine_ranks_of(&check->info);
    for (uint32_t i = 0; i < rank_count; i++) {
        if (own.is_exact && !gv_rank_numbers_have(own.numbers, loads[i].rank - own.report_offset)) {
            continue;
        }
        sum.running += loads[i].running;
        sum.waiting += loads[i].waiting;
        sum.deferred += loads[i].deferred;
        sum.has_store |= loads[i].has_store;
        sum.used_tokens += loads[i].used_tokens;
        sum.prompt_tokens += loads[i].prompt_tokens;
        sum.generated_tokens += loads[i].generated_tokens;
        /* Counters that omit the requests which name no rank are useless if all are such. */
        if (!loads[i].counts_only_named || names_ranks) {
            sum.queried_tokens += loads[i].queried_tokens;
            sum.cached_tokens += loads[i].cached_tokens;
        }
        if (loads[i].has_usage) {
            sum.usage += loads[i].usage;
            usage_count += 1;
        }
    }
    sum.has_usage = usage_count > 0;
    sum.usage = usage_count > 0 ? sum.usage / usage_count : 0;
    report(check, check->index, check->load_poll.in_flight, &sum);
}

/* The ranks that the check polls for, from `own` on: the `ranks` of its worker, or else the workers
 * that are ranks, this one and those behind it. */
static struct gv_rank_range polled_ranks(struct gv_health_check *check)
{
    if (check->endpoint->uri.dp_rank >= 0) {
        return gv_health_check_ranks(check);
    }
    const struct gv_worker *worker = gv_health_check_worker(check);
    return worker != NULL && worker->rank_count > 0
               ? (struct gv_rank_range){worker->ranks, worker->ranks,
                                        worker->ranks + worker->rank_count}
               : (struct gv_rank_range){.own = NULL};
}

static void report_ranks(struct gv_health_check *check, struct gv_rank_range ranks,
                         const struct gv_engine_load *loads, uint32_t rank_count)
{
    uint32_t offset = gv_engine_ranks_of(&check->info).report_offset;
    for (const struct gv_worker *at = ranks.own; at != ranks.end; at++) {
        uint32_t rank = (uint32_t)gv_worker_url_rank(at->url);
        ptrdiff_t place = at - ranks.own;
        for (uint32_t i = 0; i < rank_count; i++) {
            if (loads[i].rank == (uint64_t)offset + rank) {
                uint32_t before =
                    place < GV_ENGINE_RANKS_MAX ? check->load_poll.in_flight_by_rank[place] : 0;
                report(check, at->index, before, &loads[i]);
            }
        }
    }
}

/* Ranks have equally many slots, but the engine does not say which rank has an adapter. */
static void on_residency(void *owner, const struct gv_http_call_response *response)
{
    struct gv_health_check *check = owner;
    const struct gv_engine *engine = check->load_poll.engine;
    const struct gv_worker *worker = gv_health_check_worker(check);
    struct gv_residency_report result = {.at_ms = check->load_poll.asked_at_ms};
    if (worker == NULL || response->cause != GV_CAUSE_NONE || response->status != 200 ||
        engine->read_residency == NULL || !engine->read_residency(response->body, &result)) {
        return;
    }
    result.loaded.count = check->ranks.offered.count > 1 ? 0 : result.loaded.count;
    const struct gv_worker *end = check->probe->view->workers + check->probe->view->count;
    for (const struct gv_worker *at = worker; at < end && at->engine == worker->engine; at++) {
        GV_EACH_WITH_RANKS(at, each)
        {
            gv_residency_report(check->probe->shared->load, each->index, &result);
        }
    }
}

/* ---- polls ---- */

static void ask(struct gv_health_check *check, const struct gv_worker *worker);

/* NULL: the kind of engine has no such question. */
static const struct gv_engine_load_question *get_question(const struct gv_load_poll *poll)
{
    uint32_t number = poll->question;
    if (number >= GV_ENGINE_LOADS_MAX || poll->engine->loads[number].path == NULL) {
        return NULL;
    }
    return &poll->engine->loads[number];
}

/* After all questions were asked without success, the next round starts from the first. */
static void ask_next(struct gv_health_check *check)
{
    struct gv_load_poll *poll = &check->load_poll;
    const struct gv_worker *worker = gv_health_check_worker(check);
    poll->attempt_count += 1;
    poll->question += 1;
    if (get_question(poll) == NULL) {
        poll->question = 0;
    }
    if (poll->attempt_count >= GV_ENGINE_LOADS_MAX || worker == NULL) {
        count("not_understood");
        return;
    }
    ask(check, worker);
}

static void on_answer(void *owner, const struct gv_http_call_response *response)
{
    struct gv_health_check *check = owner;
    if (response->cause != GV_CAUSE_NONE) {
        count(gv_cause_name(response->cause));
        if (response->cause == GV_CAUSE_CONNECT) { /* another engine may come up on this port */
            gv_load_suspect(check->probe->shared->load, check->index);
        }
        return;
    }
    struct gv_engine_load loads[GV_ENGINE_RANKS_MAX];
    bool is_whole = response->status == 200 && !response->is_truncated;
    uint32_t rank_count =
        is_whole ? get_question(&check->load_poll)->read(response->body, loads) : 0;
    if (rank_count == 0) {
        ask_next(check);
        return;
    }
    count("good");
    on_residency(check, response);
    bool has_other_ranks =
        check->load_poll.rank_count > 0 && check->load_poll.rank_count != rank_count;
    check->load_poll.rank_count = rank_count;
    if (loads[0].seems_asleep || has_other_ranks) {
        gv_load_suspect(check->probe->shared->load, check->index);
    }
    if (rank_count == 1 && check->info.takes_reported_ranks) {
        loads[0].rank = check->info.first_rank; /* each port of SGLang may call its own rank 0 */
    }
    struct gv_rank_range ranks = polled_ranks(check);
    if (check->endpoint->uri.dp_rank < 0) {
        report_sum(check, loads, rank_count, ranks.own != NULL);
    }
    report_ranks(check, ranks, loads, rank_count);
}

/* Note what the cluster has in flight there before the poll. */
static void note_in_flight(struct gv_health_check *check)
{
    struct gv_load_poll *poll = &check->load_poll;
    memset(poll->in_flight_by_rank, 0, sizeof poll->in_flight_by_rank);
    poll->in_flight = in_flight(check, check->index);
    struct gv_rank_range ranks = polled_ranks(check);
    for (const struct gv_worker *at = ranks.own;
         at != ranks.end && at - ranks.own < GV_ENGINE_RANKS_MAX; at++) {
        poll->in_flight_by_rank[at - ranks.own] = in_flight(check, at->index);
    }
}

static uint64_t timeout_ms(const struct gv_health_check *check, const struct gv_worker *worker)
{
    return gv_worker_metrics_timeout_ms(worker, check->probe->shared->config->health_timeout_ms);
}

static void ask(struct gv_health_check *check, const struct gv_worker *worker)
{
    struct gv_load_poll *poll = &check->load_poll;
    struct gv_http_call_request request = gv_health_check_get(
        check, worker, get_question(poll)->path, timeout_ms(check, worker), on_answer);
    note_in_flight(check);
    /* The next round tries again. */
    (void)gv_http_call_start(&check->probe->calls, check->endpoint, &request, &poll->call);
}

/* ---- when to poll ---- */

static uint64_t interval_ms(const struct gv_health_check *check)
{
    return check->probe->shared->config->load_monitor_interval_ms;
}

/* A random delay, so that the nodes are not all due at the same moment. */
static uint64_t spread_ms(uint64_t period_ms)
{
    uint64_t random;
    gv_random_bytes(&random, sizeof random);
    return random % (period_ms / SPREAD_DIVISOR + 1);
}

/* An ejected worker is polled too, because its counters show when it computes again. */
static bool is_polled(const struct gv_health_check *check, const struct gv_worker *worker)
{
    return worker->state == GV_WORKER_READY ||
           gv_outlier_get(check->probe->shared->load, worker->index).is_ejected;
}

/* The first polled rank of an engine polls for all of them. NULL: that rank has no check yet. */
static struct gv_health_check *find_poller(struct gv_health_check *check)
{
    struct gv_rank_range ranks = gv_health_check_ranks(check);
    for (const struct gv_worker *at = ranks.first; at != ranks.own; at++) {
        if (is_polled(check, at)) {
            return check->probe->by_index[at->index];
        }
    }
    return check;
}

void gv_load_poll_hurry(struct gv_health_check *check, uint64_t at_ms, uint64_t period_ms)
{
    struct gv_health_check *poller = find_poller(check);
    if (poller == NULL) {
        return;
    }
    struct gv_load_poll *poll = &poller->load_poll;
    if (poll->delay_ms == 0) {
        poll->delay_ms = 1 + spread_ms(period_ms);
    }
    /* A poll that has brought no report is not repeated at once. */
    uint64_t due_at_ms = poll->asked_at_ms >= at_ms ? poll->asked_at_ms + period_ms : at_ms;
    if (poll->call == NULL && gv_health_check_now_ms(check) >= due_at_ms + poll->delay_ms) {
        poll->is_hurried = true;
    }
}

/* Also postpones the poll when another node has polled in time. */
static bool is_due(struct gv_health_check *check, const struct gv_worker *worker, uint64_t now_ms)
{
    struct gv_load_poll *poll = &check->load_poll;
    struct gv_load_report last;
    if (now_ms < poll->due_at_ms) {
        return false;
    }
    if (gv_load_heard(check->probe->shared->load, check->index, &last) && !last.is_own &&
        now_ms < last.at_ms + interval_ms(check)) {
        poll->due_at_ms = last.at_ms + interval_ms(check) + spread_ms(interval_ms(check));
        return false;
    }
    return gv_health_check_has_turn(check, worker, interval_ms(check));
}

/* Would a poll keep an engine awake that has no requests from this cluster or from elsewhere? */
static bool is_left_to_sleep(const struct gv_health_check *check, uint64_t now_ms)
{
    struct gv_load_report last;
    if (!check->info.sleeps_when_idle || in_flight(check, check->index) > 0) {
        return false;
    }
    return !gv_load_heard(check->probe->shared->load, check->index, &last) || last.foreign == 0 ||
           now_ms > last.at_ms + 2 * interval_ms(check);
}

/* An engine that reports no load must still be able to outgrow the prior of its batch limit. When
 * all its requests have output, they all run. */
static void count_streams(const struct gv_health_check *check)
{
    struct gv_load_table *table = check->probe->shared->load;
    struct gv_load load = gv_load_get(table, check->index);
    struct gv_load_report seen = {.running = in_flight(check, check->index)};
    struct gv_batch_limit limit = gv_batch_limit_of(table, check->index);
    if (seen.running > limit.requests && limit.source != GV_SOURCE_ENGINE &&
        load.own_bytes + load.remote_bytes == 0 && !gv_load_heard(table, check->index, &seen)) {
        gv_batch_limit_observe(table, check->index, seen.running, 0, false);
    }
}

void gv_load_poll_tick(struct gv_health_check *check, const struct gv_worker *worker)
{
    struct gv_load_poll *poll = &check->load_poll;
    uint64_t now_ms = gv_health_check_now_ms(check);
    count_streams(check);
    if (interval_ms(check) == 0 || poll->call != NULL || !is_polled(check, worker) ||
        check->endpoint == NULL || check->probe->calls.count >= GV_HEALTH_CHECK_ACTIVE_MAX ||
        !(poll->is_hurried || is_due(check, worker, now_ms)) || find_poller(check) != check ||
        is_left_to_sleep(check, now_ms)) {
        return;
    }
    gv_sleep_watch_ask(check, worker);
    poll->is_hurried = false;
    poll->asked_at_ms = now_ms;
    poll->due_at_ms = now_ms + interval_ms(check) + spread_ms(interval_ms(check));
    poll->attempt_count = 0;
    poll->engine = gv_engine_find(worker->runtime);
    if (get_question(poll) == NULL) {
        poll->question = 0;
    }
    bool swaps_models = gv_engine_swaps_models(poll->engine, &check->info);
    if (get_question(poll) != NULL && !swaps_models) {
        ask(check, worker);
    } else if (swaps_models && (worker->model_count > 1 || check->info.model_count > 1)) {
        struct gv_http_call_request request = gv_health_check_get(
            check, worker, poll->engine->residency_path, timeout_ms(check, worker), on_residency);
        /* The next round tries again. */
        (void)gv_http_call_start(&check->probe->calls, check->endpoint, &request, &poll->call);
    }
}
