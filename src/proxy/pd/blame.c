/* blame.c - see blame.h. */
#include "proxy/pd/blame.h"

#include "grapevine/base/log.h"
#include "proxy/pd/handover.h"
#include "proxy/place/legs.h"
#include "proxy/read/body.h"
#include "proxy/retry/exclusion.h"
#include "proxy/retry/retry_rules.h"

/* Report `outcome` to the circuit breaker of leg `i`, even if gv_blame_defer() has postponed that
 * leg's report. */
static void report(struct gv_request *request, uint32_t i, enum gv_breaker_outcome outcome)
{
    struct gv_blame *blame = &request->handover->blame;
    if (i == GV_LEG_PREFILL && blame->is_deferred) {
        blame->is_deferred = false;
        gv_leg_defer_report(&request->legs[i], false);
    }
    gv_leg_report(request, &request->legs[i], outcome);
}

static void report_deferred(struct gv_request *request, enum gv_breaker_outcome outcome)
{
    if (request->handover->blame.is_deferred) {
        report(request, GV_LEG_PREFILL, outcome);
    }
}

/* Count `weight` failures at the circuit breaker of the worker of `leg`, in addition to the leg's
 * own report, and log that this worker is blamed. */
static void count_failures(struct gv_request *request, const struct gv_blame_failure *failure,
                           uint32_t leg, uint32_t weight)
{
    struct gv_breakers *breakers = request->proxy->shared->breakers;
    uint32_t index = failure->workers[leg].index;
    const struct gv_endpoint *cause = gv_endpoint_find(request->proxy->endpoints, index);
    const struct gv_endpoint *partner =
        gv_endpoint_find(request->proxy->endpoints, failure->workers[1 - leg].index);
    if (cause == NULL) {
        return;
    }
    for (uint32_t i = 0; i < weight && gv_breakers_state(breakers, index) != GV_BREAKER_OPEN; i++) {
        (void)gv_breakers_note_host_failure(breakers, index, gv_request_now_ms(request));
    }
    /* Event: A request with PD disaggregation has failed, and the failure counts against
     * `worker`. */
    gv_log(GV_LOG_WARN, "pair.blamed", GV_STR("worker", cause->url),
           GV_STR("partner", partner != NULL ? partner->url : ""),
           GV_STR("reported_by", failure->reporter == GV_LEG_PREFILL ? "prefill" : "decode"),
           GV_STR("breaker", gv_breaker_state_name(gv_breakers_state(breakers, index))),
           GV_STR("advice", "no KV cache is transferred with this worker; can decode reach the "
                            "bootstrap and transfer ports of prefill?"),
           GV_STR("request_id", request->client->request_id));
}

/* ---- a failure ---- */

/* Can the other worker of the pair have caused the failure of leg `i`? With SGLang, each worker
 * waits for the other. With vLLM, only decode depends on its partner, from which it fetches the KV
 * cache. */
static bool may_be_caused_by_partner(const struct gv_request *request, uint32_t i,
                                     enum gv_cause cause)
{
    const struct gv_handover *handover = request->handover;
    const struct gv_leg *leg = &request->legs[i];
    if (gv_retry_state(&request->retry) != GV_RETRY_WAITING || request->retry.is_buffering ||
        gv_retry_is_answering(&request->retry) ||
        (handover->is_sequential && (i == GV_LEG_PREFILL || !handover->has_cache))) {
        return false;
    }
    struct gv_verdict verdict = leg->reader.verdict;
    return (cause == GV_CAUSE_STATUS && verdict.kind == GV_VERDICT_FAILED &&
            verdict.status == 500) ||
           (cause == GV_CAUSE_TIMEOUT && leg->upstream.sent_us > 0);
}

static struct gv_blame_failure *add_failure(struct gv_request *request, uint32_t reporter)
{
    struct gv_blame_history *history = &request->handover->blame.history;
    struct gv_blame_failure *failure = &history->failures[history->count++];
    failure->reporter = reporter;
    failure->weight =
        gv_blame_weight((gv_clock_us() - request->legs[reporter].upstream.sent_us) / 1000);
    for (uint32_t i = 0; i < GV_PLAN_LEGS_MAX; i++) {
        const struct gv_leg *leg = &request->legs[i];
        failure->workers[i] = (struct gv_blame_worker){
            .index = leg->worker,
            .engine = leg->endpoint->engine,
            .handovers = gv_breakers_note_handover(request->proxy->shared->breakers, leg->worker,
                                                   GV_BREAKER_FAILED)};
    }
    return failure;
}

/* Is there an eligible worker for `leg` that took part in no failed handover of this request? */
static bool has_new_worker(struct gv_request *request, uint32_t leg)
{
    const struct gv_blame_history *history = &request->handover->blame.history;
    struct gv_placement_query query = gv_legs_query(request, leg);
    uint32_t excluded[GV_REQUEST_EXCLUDED_MAX + GV_BLAME_FAILURES_MAX];
    for (uint32_t i = 0; i < query.excluded_count; i++) {
        excluded[i] = query.excluded[i];
    }
    for (uint32_t i = 0; i < history->count; i++) {
        excluded[query.excluded_count++] = history->failures[i].workers[leg].index;
    }
    query.excluded = excluded;
    return gv_placement_has_another(&request->proxy->placement, gv_proxy_view(request->proxy),
                                    &query);
}

/* The leg whose worker may have caused `failure` and has a half-open circuit breaker, or
 * GV_BLAME_NEITHER. Such a worker is blamed at once: if its breaker waited for the result of the
 * retry, it would admit another trial request in the meantime. */
static uint32_t find_suspect_on_trial(const struct gv_request *request,
                                      const struct gv_blame_failure *failure)
{
    for (uint32_t i = 0; i < GV_PLAN_LEGS_MAX; i++) {
        if (gv_blame_suspect(failure) != 1 - i &&
            gv_breakers_state(request->proxy->shared->breakers, failure->workers[i].index) ==
                GV_BREAKER_TRIAL) {
            return i;
        }
    }
    return GV_BLAME_NEITHER;
}

/* Choose the pair for the retry. If no retry is left that could show which worker is at fault,
 * return the leg whose worker is blamed now. Return GV_BLAME_NEITHER otherwise, and also if the
 * same request has failed at that worker before, which says nothing new about the worker. */
static uint32_t plan_retry(struct gv_request *request)
{
    struct gv_blame *blame = &request->handover->blame;
    const struct gv_retry *retry = &request->retry;
    uint64_t now_ms = gv_request_now_ms(request);
    const bool has_new[GV_PLAN_LEGS_MAX] = {has_new_worker(request, GV_LEG_PREFILL),
                                            has_new_worker(request, GV_LEG_DECODE)};
    uint32_t attempts_left = retry->limits.max_attempts - gv_retry_attempts(retry);
    blame->is_retried = gv_blame_choose_next(&blame->history, has_new, attempts_left == 1);
    if (blame->is_retried && attempts_left > 0) {
        return GV_BLAME_NEITHER;
    }
    uint32_t leg = gv_blame_without_retry(&blame->history, has_new);
    gv_body_remember(request);
    bool is_known =
        leg != GV_BLAME_NEITHER &&
        gv_breakers_know_failure(request->proxy->shared->breakers, request->legs[leg].worker,
                                 request->body_fingerprint, now_ms);
    return is_known ? GV_BLAME_NEITHER : leg;
}

bool gv_blame_take_failure(struct gv_request *request, uint32_t i, enum gv_cause cause)
{
    if (request->plan.leg_count < 2) {
        return false;
    }
    struct gv_blame *blame = &request->handover->blame;
    const struct gv_blame_history *history = &blame->history;
    if (blame->is_judged) {
        return history->failures[history->count - 1].reporter == i;
    }
    if (history->count == GV_BLAME_FAILURES_MAX || !may_be_caused_by_partner(request, i, cause)) {
        report_deferred(request, i == GV_LEG_PREFILL ? GV_BREAKER_FAILED : GV_BREAKER_NEUTRAL);
        return false;
    }
    struct gv_blame_failure *failure = add_failure(request, i);
    uint32_t blamed = plan_retry(request);
    blamed = blamed != GV_BLAME_NEITHER ? blamed : find_suspect_on_trial(request, failure);
    blame->is_judged = true;
    gv_leg_set_cause(&request->legs[i], cause);
    for (uint32_t leg = 0; leg < GV_PLAN_LEGS_MAX; leg++) {
        report(request, leg, leg == blamed ? GV_BREAKER_FAILED : GV_BREAKER_NEUTRAL);
    }
    if (blamed != GV_BLAME_NEITHER) {
        count_failures(request, failure, blamed, failure->weight - 1);
        failure->weight = 0;
    }
    for (uint32_t at = 0; at < history->count && !blame->is_retried; at++) {
        gv_exclusion_add(request, history->failures[at].workers[i].index);
    }
    return true;
}

/* ---- a success ---- */

void gv_blame_defer(struct gv_request *request)
{
    struct gv_blame *blame = &request->handover->blame;
    struct gv_leg *prefill = &request->legs[GV_LEG_PREFILL];
    if (!blame->has_succeeded && prefill->reservation.is_admitted) {
        gv_leg_defer_report(prefill, true);
        blame->is_deferred = true;
    }
}

/* A search for a partner of the engine `engine`. */
struct partner_search {
    struct gv_pairings *pairings;
    uint32_t engine;
    uint32_t failed_engine; /* the partner with which it has failed */
    uint64_t now_ms;
};

static bool may_be_compatible(void *owner, const struct gv_worker *worker)
{
    const struct partner_search *search = owner;
    enum gv_pairing own =
        gv_pairings_judge(search->pairings, worker->engine, search->engine, search->now_ms);
    return own <= GV_PAIRING_UNKNOWN &&
           gv_pairings_judge(search->pairings, worker->engine, search->failed_engine,
                             search->now_ms) != GV_PAIRING_PROVEN;
}

/* May the worker of `leg` be healthy, and only of another version than its partner in `failure`?
 * It may while the other pool has a worker that is not known to be like that partner, and with
 * which it has not failed. */
static bool may_be_incompatible(struct gv_request *request, const struct gv_blame_failure *failure,
                                uint32_t leg)
{
    struct partner_search search = {gv_breakers_pairings(request->proxy->shared->breakers),
                                    failure->workers[leg].engine, failure->workers[1 - leg].engine,
                                    gv_request_now_ms(request)};
    struct gv_placement_query query = {.plan = &request->plan,
                                       .leg = 1 - leg,
                                       .now_ms = search.now_ms,
                                       .allows = may_be_compatible,
                                       .owner = &search};
    return gv_blame_may_excuse(failure, leg) &&
           gv_placement_has_another(&request->proxy->placement, gv_proxy_view(request->proxy),
                                    &query);
}

/* The request has succeeded at another pair, so it has not caused `failure`. */
static void note_pairing(struct gv_request *request, const struct gv_blame_failure *failure)
{
    const struct gv_blame_worker *workers = failure->workers;
    uint32_t avoid_ms = gv_pairings_note_failure(
        gv_breakers_pairings(request->proxy->shared->breakers), workers[GV_LEG_PREFILL].engine,
        workers[GV_LEG_DECODE].engine, gv_request_now_ms(request));
    const struct gv_endpoint *prefill =
        gv_endpoint_find(request->proxy->endpoints, workers[GV_LEG_PREFILL].index);
    const struct gv_endpoint *decode =
        gv_endpoint_find(request->proxy->endpoints, workers[GV_LEG_DECODE].index);
    if (avoid_ms > 0 && prefill != NULL && decode != NULL) {
        /* Event: KV transfers between these two workers, and between those that work with each of
         * them, keep failing. The node avoids such pairs for `avoided_s` seconds. */
        gv_log(GV_LOG_WARN, "pair.incompatible", GV_STR("prefill", prefill->url),
               GV_STR("decode", decode->url), GV_UINT("avoided_s", avoid_ms / 1000),
               GV_STR("advice", "this is usual during a rolling upgrade; otherwise compare the "
                                "versions and KV cache settings of the engines"));
    }
}

void gv_blame_on_answer(struct gv_request *request)
{
    const struct gv_leg *leg = gv_request_answer_leg(request);
    if (request->plan.leg_count < 2 || request->retry.answer_leg != GV_LEG_DECODE ||
        !leg->reader.has_output || leg->cause != GV_CAUSE_NONE) {
        return;
    }
    struct gv_blame *blame = &request->handover->blame;
    struct gv_breakers *breakers = request->proxy->shared->breakers;
    blame->has_succeeded = true;
    report_deferred(request, GV_BREAKER_GOOD);
    for (uint32_t i = 0; i < GV_PLAN_LEGS_MAX; i++) {
        (void)gv_breakers_note_handover(breakers, request->legs[i].worker, GV_BREAKER_GOOD);
    }
    for (uint32_t at = 0; at < blame->history.count; at++) {
        note_pairing(request, &blame->history.failures[at]);
    }
    gv_pairings_note_success(gv_breakers_pairings(breakers),
                             request->legs[GV_LEG_PREFILL].endpoint->engine, leg->endpoint->engine);
    for (uint32_t at = 0; at < blame->history.count; at++) {
        const struct gv_blame_failure *failure = &blame->history.failures[at];
        const struct gv_handovers now[GV_PLAN_LEGS_MAX] = {
            gv_breakers_note_handover(breakers, failure->workers[0].index, GV_BREAKER_NEUTRAL),
            gv_breakers_note_handover(breakers, failure->workers[1].index, GV_BREAKER_NEUTRAL)};
        uint32_t blamed = gv_blame_after_success(failure, now);
        if (blamed != GV_BLAME_NEITHER && failure->weight > 0 &&
            !may_be_incompatible(request, failure, blamed)) {
            count_failures(request, failure, blamed, failure->weight);
        }
    }
    blame->history.count = 0;
}

void gv_blame_end_attempt(struct gv_request *request)
{
    if (request->handover != NULL) {
        struct gv_blame *blame = &request->handover->blame;
        report_deferred(request, GV_BREAKER_NEUTRAL);
        blame->is_judged = false;
        blame->is_retried = false;
        blame->has_succeeded = false;
    }
}
