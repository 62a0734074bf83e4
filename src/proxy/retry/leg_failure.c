/* leg_failure.c - see leg_failure.h. */
#include "proxy/retry/leg_failure.h"

#include "grapevine/base/log.h"
#include "proxy/pd/blame.h"
#include "proxy/read/body.h"
#include "proxy/retry/exclusion.h"

#define KIND_CAUSE 1000u /* added to a cause; above every status */

/* How the leg failed, to compare it with other failures. 0: the request did not reach the worker,
 * so it cannot be the cause. */
static uint32_t kind_of(const struct gv_leg *leg, enum gv_cause cause)
{
    switch (cause) {
    case GV_CAUSE_STATUS:
        return leg->reader.verdict.status;
    case GV_CAUSE_TIMEOUT:
    case GV_CAUSE_CLOSED:
    case GV_CAUSE_BAD:
        return leg->upstream.sent_us > 0 ? KIND_CAUSE + (uint32_t)cause : 0;
    case GV_CAUSE_NONE:
    case GV_CAUSE_CONNECT:
    case GV_CAUSE_TLS:
    case GV_CAUSE_SILENT:
    case GV_CAUSE_DRAINED:
    case GV_CAUSE_KEY:
    case GV_CAUSE_COUNT:
        break;
    }
    return 0;
}

/* Log the new state of a breaker, if a revised failure has changed it. */
static void log_turn(const char *url, struct gv_breaker_turn turn, const char *why)
{
    if (turn.from != turn.to) {
        /* Event: A failure turned out to have another cause, which has changed the state of the
         * worker's circuit breaker. */
        gv_log(GV_LOG_WARN, "worker.judged_anew", GV_STR("worker", url),
               GV_STR("from", gv_breaker_state_name(turn.from)),
               GV_STR("to", gv_breaker_state_name(turn.to)), GV_STR("why", why));
    }
}

/* The breaker of the worker no longer counts this failure. */
static void discount(struct gv_request *request, struct gv_leg_failure *failure)
{
    const struct gv_proxy *proxy = request->proxy;
    const struct gv_endpoint *endpoint = gv_endpoint_find(proxy->endpoints, failure->worker);
    if (failure->is_counted && endpoint != NULL) {
        failure->is_counted = false;
        log_turn(endpoint->url,
                 gv_breakers_excuse(proxy->shared->breakers, failure->worker, failure->epoch),
                 "the request fails elsewhere, too");
    }
}

/* Discount the failures at other workers that are like `latest`. false: there are none. */
static bool discount_alike(struct gv_request *request, const struct gv_leg_failure *latest)
{
    bool found = false;
    for (uint32_t i = 0; i < request->failures.count; i++) {
        struct gv_leg_failure *earlier = &request->failures.list[i];
        if (earlier->leg == latest->leg && earlier->kind == latest->kind &&
            earlier->worker != latest->worker) {
            discount(request, earlier);
            found = true;
        }
    }
    return found;
}

/* Could a retry show whose fault the failure is? Engines respond with 500 to many inputs that they
 * cannot handle. Without another worker, an open breaker would only shut out the other clients. */
static bool can_compare(struct gv_request *request, const struct gv_leg *leg, enum gv_cause cause)
{
    if (gv_retry_is_charged(&request->retry, cause) && gv_legs_budget(request) == 0) {
        return false;
    }
    if (cause != GV_CAUSE_STATUS || leg->reader.verdict.status != 500 ||
        leg->endpoint->provider != NULL) {
        return true;
    }
    struct gv_placement_query query = gv_legs_query(request, leg->reservation.leg);
    query.excluded = &leg->worker;
    query.excluded_count = 1;
    query.has_panicked = false;
    /* The second search finds other sides and models, but only for a request that may be repeated.
     */
    struct gv_retry_event others = {
        .has_another = gv_placement_has_another(&request->proxy->placement,
                                                gv_proxy_view(request->proxy), &query)};
    if (!others.has_another) {
        gv_legs_find_alternatives(request, leg->worker, &others);
    }
    return others.has_another;
}

void gv_leg_failure_report(struct gv_request *request, uint32_t i, enum gv_cause cause)
{
    struct gv_leg *leg = &request->legs[i];
    struct gv_breakers *breakers = request->proxy->shared->breakers;
    bool is_neutral =
        cause ==
            GV_CAUSE_SILENT || /* handled by health checks: ready again when the engine sends */
        (cause == GV_CAUSE_KEY && request->retry.is_at_provider) || /* handled by a pause */
        (cause == GV_CAUSE_STATUS && gv_leg_outcome(leg->reader.verdict) != GV_BREAKER_FAILED);
    gv_leg_set_cause(leg, cause);
    if (gv_blame_take_failure(request, i, cause)) {
        return;
    }
    if (!leg->reservation.is_admitted || is_neutral) {
        gv_leg_report(request, leg, GV_BREAKER_NEUTRAL);
        return;
    }
    struct gv_leg_failure latest = {.worker = leg->worker,
                                    .epoch = leg->reservation.epoch,
                                    .leg = i,
                                    .kind = kind_of(leg, cause)};
    if (latest.kind == 0) {
        gv_leg_report(request, leg, GV_BREAKER_FAILED);
        return;
    }
    /* A failure is not counted when the same request has failed at this worker before, or when no
     * retry is left that could show whose fault it is. */
    gv_body_remember(request);
    bool is_known = gv_breakers_know_failure(breakers, leg->worker, request->body_fingerprint,
                                             gv_request_now_ms(request));
    latest.is_counted =
        !discount_alike(request, &latest) && !is_known && can_compare(request, leg, cause);
    gv_leg_report(request, leg, latest.is_counted ? GV_BREAKER_FAILED : GV_BREAKER_NEUTRAL);
    if (request->failures.count < GV_REQUEST_FAILURES_MAX) {
        request->failures.list[request->failures.count++] = latest;
    }
}

void gv_leg_failure_revise(struct gv_request *request, uint32_t i)
{
    struct gv_breakers *breakers = request->proxy->shared->breakers;
    for (uint32_t at = 0; at < request->failures.count; at++) {
        struct gv_leg_failure *failure = &request->failures.list[at];
        const struct gv_endpoint *endpoint =
            gv_endpoint_find(request->proxy->endpoints, failure->worker);
        if (failure->leg == i && !failure->is_counted &&
            failure->worker != request->legs[i].worker && endpoint != NULL &&
            gv_breakers_state(breakers, failure->worker) != GV_BREAKER_OPEN) {
            failure->is_counted = true;
            log_turn(endpoint->url,
                     gv_breakers_note_host_failure(breakers, failure->worker,
                                                   gv_request_now_ms(request)),
                     "another worker serves the request");
        }
    }
}

/* Report effects->failed_leg to the breakers (also of the other ranks, when the engine failed), to
 * health checks and to the log, and exclude its worker from further attempts. */
static void note_failure(struct gv_request *request, const struct gv_retry_effects *effects)
{
    struct gv_leg *leg = &request->legs[effects->failed_leg];
    gv_leg_failure_report(request, (uint32_t)effects->failed_leg, effects->cause);
    if (leg->endpoint->provider != NULL) {
        gv_exclusion_add_provider(request, leg);
    } else {
        gv_exclusion_add(request, effects->cause == GV_CAUSE_SILENT
                                      ? leg->endpoint->engine /* all its ranks */
                                      : gv_leg_exclusion(request, leg, effects->cause));
    }
    if (effects->is_throttled) {
        request->failures.throttled_worker = leg->worker;
    }
    if (effects->cause == GV_CAUSE_CONNECT || effects->cause == GV_CAUSE_TLS) {
        gv_leg_report_ranks(request, leg);
    }
    if (effects->cause == GV_CAUSE_CONNECT || effects->cause == GV_CAUSE_CLOSED ||
        effects->cause == GV_CAUSE_KEY) {
        gv_load_suspect(request->proxy->shared->load, leg->worker);
    }
    gv_access_upstream_error(leg->endpoint->url, effects->cause);
    bool is_explained = effects->cause == GV_CAUSE_TLS || effects->cause == GV_CAUSE_BAD ||
                        effects->cause == GV_CAUSE_CONNECT || effects->cause == GV_CAUSE_TIMEOUT;
    const char *why = is_explained ? leg->endpoint->trouble : "";
    if (!request->placing.has_panicked) {
        bool is_known = effects->cause == GV_CAUSE_BAD && why[0] != '\0';
        const struct gv_provider_model *model = leg->endpoint->provider;
        gv_request_set_detail(request, "%s %s: %s", model != NULL ? "provider" : "worker",
                              model != NULL ? model->provider->name : leg->endpoint->id,
                              is_known ? why : gv_cause_name(effects->cause));
    }
    /* Event: An attempt at a worker has failed. `retry` tells whether the request is retried;
     * `gv_upstream_errors_total` explains `cause`. */
    gv_log(GV_LOG_WARN, "exchange.leg_failed", GV_STR("worker", leg->endpoint->url),
           GV_STR("cause", gv_cause_name(effects->cause)), GV_STR("why", why),
           GV_UINT("status", leg->reader.verdict.status),
           GV_UINT("attempt", request->retry.attempt),
           GV_FLAG("retry", effects->retry || effects->buffer || effects->back_off),
           GV_STR("request_id", request->client->request_id));
}

void gv_leg_failure_note_replaced(struct gv_request *request, uint32_t i, enum gv_cause cause)
{
    note_failure(request, &(struct gv_retry_effects){
                              .failed_leg = (int32_t)i, .cause = cause, .retry = true});
}

void gv_leg_failure_apply(struct gv_request *request, const struct gv_retry_effects *effects)
{
    struct gv_buffered_response *buffered = &request->failures.buffered;
    if (effects->failed_leg >= 0) {
        note_failure(request, effects);
    }
    if (effects->retry) {
        if (effects->is_charged) {
            gv_retry_budget_spend(&request->proxy->budget);
            request->failures.charged_count += 1;
        }
        gv_access_retry(effects->cause);
    }
    if (effects->readmit) {
        gv_exclusion_remove(request, request->failures.throttled_worker);
    }
    if (effects->buffer) {
        const struct gv_leg *leg = &request->legs[request->retry.buffer_leg];
        request->failures.buffered_kind = leg->reader.verdict.kind;
        if (gv_buffered_response_head(buffered, &leg->answer) != GV_OK) {
            gv_buffered_response_drop(buffered); /* handled like a response that is too large */
        }
    }
    for (uint32_t i = 0; i < request->leg_room; i++) {
        if (!effects->cancel[i]) {
            continue;
        }
        if (effects->failed_leg >= 0 && effects->failed_leg != (int32_t)i) {
            /* It is cancelled because the other leg has failed. */
            gv_leg_report(request, &request->legs[i], GV_BREAKER_NEUTRAL);
        }
        gv_leg_release(request, &request->legs[i]);
    }
}

enum gv_problem gv_leg_failure_problem(const struct gv_request *request, enum gv_problem problem)
{
    bool is_upstream =
        problem == GV_PROBLEM_UPSTREAM_CONNECT || problem == GV_PROBLEM_UPSTREAM_CLOSED ||
        problem == GV_PROBLEM_UPSTREAM_TIMEOUT || problem == GV_PROBLEM_PREFILL_FAILED;
    return request->placing.has_panicked && is_upstream
               ? gv_plan_problem(&request->plan, GV_PICK_NO_WORKER)
               : problem;
}
