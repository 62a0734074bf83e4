/* leg_events.c - see leg_events.h. */
#include "proxy/retry/leg_events.h"

#include "grapevine/http/date.h"
#include "proxy/continuation/broken_answer.h"
#include "proxy/migration/stall.h"
#include "proxy/names/model_choice.h"
#include "proxy/pd/blame.h"
#include "proxy/place/leg_ranks.h"
#include "proxy/read/upload.h"
#include "proxy/relay/leg_answer.h"
#include "proxy/retry/blast_radius.h"
#include "proxy/retry/exclusion.h"
#include "proxy/retry/leg_failure.h"
#include "proxy/send/abort.h"

#define RETRY_AFTER_MAX_S UINT64_C(86400)

/* ---- failures ---- */

bool gv_leg_events_may_have_crashed(const struct gv_request *request, const struct gv_leg *leg)
{
    struct gv_verdict verdict = leg->reader.verdict;
    bool is_shutdown = verdict.kind == GV_VERDICT_STOPPED && verdict.status == 503;
    const struct gv_worker *worker =
        gv_registry_find_index(gv_proxy_view(request->proxy), leg->worker);
    return !is_shutdown && (worker == NULL || worker->state != GV_WORKER_DRAINING);
}

struct gv_retry_event gv_leg_events_not_sent(struct gv_request *request, uint32_t i)
{
    struct gv_leg *leg = &request->legs[i];
    struct gv_retry_event event = {.kind = GV_RETRY_FAILED, .leg = i, .cause = GV_CAUSE_CONNECT};
    gv_leg_report(request, leg, GV_BREAKER_FAILED);
    gv_leg_release(request, leg);
    gv_legs_find_alternatives(request, gv_leg_exclusion(request, leg, GV_CAUSE_CONNECT), &event);
    return event;
}

struct gv_retry_event gv_leg_events_broke(struct gv_request *request, uint32_t i,
                                          enum gv_cause cause)
{
    struct gv_leg *leg = &request->legs[i];
    struct gv_retry_event event = {.kind = GV_RETRY_FAILED, .leg = i, .cause = cause};
    event.was_sent = leg->upstream.sent_us > 0 && leg->upstream.body_sent == leg->body.len &&
                     gv_leg_events_may_have_crashed(request, leg) &&
                     leg->endpoint->provider == NULL;
    if (cause == GV_CAUSE_TIMEOUT && leg->upstream.body_sent > 0) {
        /* The engine may still be computing. */
        gv_abort_send(request->proxy, leg->endpoint, leg->worker, leg->rid);
    }
    bool may_lack_rank = gv_leg_may_lack_rank(request, leg, cause);
    if (may_lack_rank || gv_leg_lacks_rank(request, leg)) {
        gv_leg_ranks_give_up(request, leg);
        gv_leg_report(request, leg, GV_BREAKER_NEUTRAL);
        event.is_free = true;
    }
    gv_leg_failure_report(request, i, cause); /* before gv_leg_release() reports by the status */
    if (cause == GV_CAUSE_TIMEOUT) {
        gv_blast_radius_note_timeout(request, i);
    }
    gv_leg_release(request, leg);
    if (gv_broken_answer_judge(request, i, &event)) {
        return (struct gv_retry_event){.kind = GV_RETRY_END, .leg = i};
    }
    /* The worker stays eligible. If its engine has crashed instead, it refuses the connection. */
    if (may_lack_rank) {
        gv_leg_assume_missing_rank(leg);
    }
    gv_broken_answer_find_worker(request, gv_leg_exclusion(request, leg, cause), &event);
    return event;
}

/* Does the node's configuration, and not the client, determine the API key that `worker` gets? It
 * does if the worker has its own key, and if the node checks keys, which it never forwards. */
static bool has_node_chosen_key(const struct gv_request *request, const struct gv_worker *worker)
{
    return gv_worker_key(worker)[0] != '\0' || !request->client->principal.needs_no_key;
}

bool gv_leg_events_is_key_refused(const struct gv_request *request, uint32_t i, uint16_t status)
{
    /* A path that the router does not know may need another key than inference does, such as
     * SGLang's --admin-api-key. */
    if ((status != 401 && status != 403) || gv_api_get(request->client->api)->is_opaque) {
        return false;
    }
    const struct gv_worker *worker =
        gv_registry_find_index(gv_proxy_view(request->proxy), request->legs[i].worker);
    return worker != NULL && (status == 401 ? has_node_chosen_key(request, worker)
                                            : gv_worker_key(worker)[0] != '\0');
}

/* ---- the verdict ---- */

uint64_t gv_leg_events_retry_after_ms(uint64_t seconds)
{
    return (seconds < RETRY_AFTER_MAX_S ? seconds : RETRY_AFTER_MAX_S) * 1000;
}

static uint64_t retry_after_ms(const struct gv_head *head)
{
    uint64_t seconds = 0;
    (void)gv_date_retry_after(gv_head_find(head, "retry-after"), gv_clock_wall_ms() / 1000,
                              &seconds);
    return gv_leg_events_retry_after_ms(seconds);
}

/* A head of success from the worker whose answer is the client's. false: it does not fit to what
 * the client has. */
static bool begin_answer(struct gv_request *request, const struct gv_head *head)
{
    if (request->retry.has_begun) {
        return gv_continuation_accepts(request, head);
    }
    gv_continuation_begin(request, head);
    return !request->relay.started || gv_answer_is_stream(head);
}

/* Fill in `event` from the error that the worker of `leg` has returned, and record in the activity
 * table if the worker may be broken, is full or may have lost a model. */
static void read_error(struct gv_request *request, const struct gv_leg *leg,
                       struct gv_retry_event *event)
{
    struct gv_activity *activity = request->proxy->shared->activity;
    struct gv_verdict verdict = leg->reader.verdict;
    bool is_for_model = !gv_api_get(request->client->api)->is_opaque;
    const struct gv_worker *worker =
        gv_registry_find_index(gv_proxy_view(request->proxy), leg->worker);
    if (verdict.kind == GV_VERDICT_FAILED || verdict.kind == GV_VERDICT_REJECTED) {
        gv_activity_note(activity, GV_ACTIVITY_SENT_ERROR, leg->endpoint->engine,
                         gv_request_now_ms(request));
    }
    bool needs_other_model = gv_model_choice_take_error(request, leg);
    if ((needs_other_model || leg->endpoint->provider != NULL) &&
        verdict.kind != GV_VERDICT_TOO_LONG) {
        /* Engines take much that a provider rejects, so no error of a provider is final. */
        event->is_unfit = true;
    } else if (verdict.kind == GV_VERDICT_REFUSED) {
        event->is_throttled = true;
        event->retry_after_ms = retry_after_ms(&leg->answer);
        if (verdict.status != 429) { /* a 429 may be a rate limit for this client only */
            gv_activity_refuse(activity, leg->worker, gv_request_now_ms(request));
        }
    } else if (verdict.kind == GV_VERDICT_STOPPED) {
        event->cause = GV_CAUSE_CLOSED;
        event->was_sent = gv_leg_events_may_have_crashed(request, leg);
    } else if (verdict.kind == GV_VERDICT_NOT_FOUND && is_for_model) {
        event->is_unfit = !request->plan.is_unlisted;
        if (request->plan.model.len > 0) { /* the engine may have unloaded an adapter */
            gv_activity_note(activity, GV_ACTIVITY_REFUSED_MODEL, leg->endpoint->engine,
                             gv_request_now_ms(request));
        }
    } else if (verdict.kind == GV_VERDICT_TOO_LONG && is_for_model && worker != NULL) {
        event->is_unfit = true;
        gv_plan_need_longer_context(&request->plan, worker);
    }
    if (event->is_unfit || gv_retry_is_retryable(verdict.status)) {
        (void)gv_blame_take_failure(request, event->leg, GV_CAUSE_STATUS);
        gv_legs_find_alternatives(request, leg->worker, event);
    }
}

struct gv_retry_event gv_leg_events_head(struct gv_request *request, uint32_t i)
{
    struct gv_leg *leg = &request->legs[i];
    struct gv_retry_event event = {
        .kind = GV_RETRY_HEAD, .leg = i, .status = gv_leg_settle_status(leg)};
    if (leg->reader.has_output) {
        gv_leg_failure_revise(request, i);
    }
    if (event.status / 100 != 2) {
        gv_continuation_note_refusal(&request->continuation);
        event.is_unfit =
            leg->reader.verdict.kind == GV_VERDICT_REJECTED && gv_continuation_fall_back(request);
        read_error(request, leg, &event);
        return event;
    }
    gv_leg_on_success(request, i);
    if (i != request->retry.answer_leg) {
        return event;
    }
    if (!begin_answer(request, &leg->answer)) {
        gv_continuation_note_refusal(&request->continuation);
        return gv_leg_events_broke(request, i, GV_CAUSE_BAD);
    }
    gv_retry_budget_refund(&request->proxy->budget, request->failures.charged_count);
    request->failures.charged_count = 0;
    return event;
}

enum gv_cause gv_leg_events_cause(const struct gv_leg *leg)
{
    enum gv_verdict_kind kind = leg->reader.verdict.kind;
    return kind == GV_VERDICT_REFUSED                                ? GV_CAUSE_STATUS
           : kind == GV_VERDICT_FAILED || kind == GV_VERDICT_STOPPED ? GV_CAUSE_CLOSED
                                                                     : GV_CAUSE_NONE;
}

struct gv_retry_event gv_leg_events_buffered(struct gv_request *request, uint32_t i, bool has_ended)
{
    bool is_whole = has_ended && request->failures.buffered.headers != NULL;
    struct gv_retry_event event = {.kind = is_whole ? GV_RETRY_END : GV_RETRY_BUFFER_FULL,
                                   .leg = i};
    gv_legs_find_alternatives(request, request->legs[i].worker, &event);
    return event;
}

/* ---- time ---- */

struct gv_retry_event gv_leg_events_tick(struct gv_request *request)
{
    struct gv_retry_event event = {.kind = GV_RETRY_TICK};
    if (request->retry.is_buffering) {
        gv_legs_find_alternatives(request, request->legs[request->retry.buffer_leg].worker, &event);
    } else if (gv_retry_state(&request->retry) == GV_RETRY_BACKOFF) {
        gv_exclusion_remove_returned(request);
        gv_legs_find_alternatives(request, GV_LEGS_NO_WORKER, &event);
    }
    return event;
}

/* Was the leg sent to an unhealthy worker whose engine has sent nothing at all since? */
static bool is_tried_in_vain(const struct gv_request *request, const struct gv_leg *leg,
                             uint64_t now_ms)
{
    const struct gv_proxy_shared *shared = request->proxy->shared;
    uint64_t limit_ms = shared->config->worker_silence_ms;
    return leg->reservation.panics && limit_ms > 0 && leg->upstream.phase == GV_UPSTREAM_WAITING &&
           now_ms >= leg->upstream.since_ms + limit_ms &&
           gv_activity_last(shared->activity, GV_ACTIVITY_HEARD, leg->endpoint->engine) <=
               leg->upstream.since_ms;
}

bool gv_leg_events_find_silence(struct gv_request *request, uint64_t now_ms,
                                struct gv_retry_event *event)
{
    struct gv_activity *activity = request->proxy->shared->activity;
    if (request->upload.is_open) {
        gv_upload_drained(request);
        return false; /* the engine waits for the client */
    }
    for (uint32_t i = 0; i < request->retry.leg_count; i++) {
        struct gv_leg *leg = &request->legs[i];
        if (!gv_stall_is_awaited(request, i, now_ms)) {
            continue;
        }
        gv_activity_await(activity, leg->endpoint->engine, now_ms);
        if (is_tried_in_vain(request, leg, now_ms)) {
            gv_upstream_cancel(&leg->upstream);
            *event = gv_leg_events_broke(request, i, GV_CAUSE_TIMEOUT);
            return true;
        }
    }
    return false;
}
