/* leg_events.c - see leg_events.h. */
#include "proxy/request/leg_events.h"

#include "grapevine/http/date.h"
#include "proxy/pd/blame.h"
#include "proxy/request/abort.h"
#include "proxy/request/broken_answer.h"
#include "proxy/request/leg_failure.h"
#include "proxy/request/upload.h"

#define RETRY_AFTER_MAX_S UINT64_C(86400)

/* ---- failures ---- */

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
    event.was_sent = leg->upstream.sent_us > 0 && leg->upstream.body_sent == leg->body.len;
    if (cause == GV_CAUSE_TIMEOUT && leg->upstream.body_sent > 0) {
        /* The engine may still be computing. */
        gv_abort_send(request->proxy, leg->endpoint, leg->worker, leg->rid);
    }
    gv_leg_failure_report(request, i, cause); /* before gv_leg_release() reports by the status */
    gv_leg_release(request, leg);
    if (gv_broken_answer_judge(request, i, &event)) {
        return (struct gv_retry_event){.kind = GV_RETRY_END, .leg = i};
    }
    gv_broken_answer_find_worker(request, gv_leg_exclusion(request, leg, cause), &event);
    return event;
}

/* ---- the head ---- */

static void read_retry_after(const struct gv_head *head, struct gv_retry_event *event)
{
    uint64_t seconds = 0;
    bool has_retry_after =
        gv_date_retry_after(gv_head_find(head, "retry-after"), gv_clock_wall_ms() / 1000, &seconds);
    event->is_throttled = gv_retry_is_throttled(head->status, has_retry_after);
    event->retry_after_ms = (seconds < RETRY_AFTER_MAX_S ? seconds : RETRY_AFTER_MAX_S) * 1000;
}

/* A head of success from the worker whose answer is the client's. false: it does not fit to what
 * the client has. */
static bool begin_answer(struct gv_request *request, const struct gv_head *head)
{
    if (request->retry.has_begun) {
        return gv_continuation_accepts(request, head);
    }
    gv_continuation_begin(request, head);
    return true;
}

struct gv_retry_event gv_leg_events_head(struct gv_request *request, uint32_t i,
                                         const struct gv_head *head)
{
    struct gv_leg *leg = &request->legs[i];
    leg->answer = *head;
    leg->has_head = true;
    struct gv_retry_event event = {
        .kind = GV_RETRY_HEAD,
        .leg = i,
        .status = head->status,
    };
    if (gv_leg_outcome(head->status) == GV_BREAKER_GOOD) {
        gv_leg_failure_revise(request, i);
    }
    bool is_success = head->status / 100 == 2;
    if (is_success) {
        gv_leg_on_success(request, i);
    }
    if (is_success && i == request->retry.answer_leg && !begin_answer(request, head)) {
        request->continuation.doubt = GV_CUT_REFUSED;
        return gv_leg_events_broke(request, i, GV_CAUSE_BAD);
    }
    if (!is_success) {
        request->continuation.doubt = GV_CUT_REFUSED;
    }
    if (head->status == 404 && !gv_api_get(request->client->api)->is_opaque &&
        request->plan.model.len > 0) {
        /* The engine may have unloaded an adapter. */
        gv_activity_miss_model(request->proxy->shared->activity, gv_request_now_ms(request));
    }
    if (gv_retry_is_retryable(head->status)) {
        read_retry_after(head, &event);
        (void)gv_blame_take_failure(request, i, GV_CAUSE_STATUS);
        gv_legs_find_alternatives(request, leg->worker, &event);
    }
    return event;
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
           gv_activity_heard_at(shared->activity, leg->endpoint->engine) <= leg->upstream.since_ms;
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
        if (leg->upstream.phase != GV_UPSTREAM_CONNECTING &&
            leg->upstream.phase != GV_UPSTREAM_WAITING) {
            continue;
        }
        gv_activity_await(activity, leg->endpoint->engine, now_ms);
        if (is_tried_in_vain(request, leg, now_ms)) {
            gv_upstream_cancel(&leg->upstream);
            *event = gv_leg_events_broke(request, i, GV_CAUSE_TIMEOUT);
            return true;
        }
        if (gv_activity_is_silent(activity, leg->endpoint->engine) ||
            gv_activity_is_withheld(activity, leg->endpoint->engine)) {
            *event = (struct gv_retry_event){.kind = GV_RETRY_SILENT, .leg = i};
            gv_legs_find_alternatives(request, leg->endpoint->engine, event);
            return true;
        }
    }
    return false;
}
