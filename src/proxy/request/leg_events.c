/* leg_events.c - see leg_events.h. */
#include "proxy/request/leg_events.h"

#include "grapevine/http/date.h"
#include "proxy/pd/handover.h"
#include "proxy/pd/mooncake.h"
#include "proxy/request/abort.h"
#include "proxy/request/broken_answer.h"
#include "proxy/request/leg_failure.h"
#include "proxy/request/stored_response.h"

#define RETRY_AFTER_MAX_S UINT64_C(86400)

static void run(struct gv_request *request, struct gv_retry_event event)
{
    gv_request_run(request, event, gv_slice_of(NULL, 0));
}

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

void gv_leg_events_broke(struct gv_request *request, uint32_t i, enum gv_cause cause)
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
        return;
    }
    gv_broken_answer_find_worker(request, gv_leg_exclusion(request, leg, cause), &event);
    run(request, event);
}

static void on_broke(void *owner, uint32_t i, enum gv_cause cause)
{
    gv_leg_events_broke(owner, i, cause);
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

static void on_head(void *owner, uint32_t i, const struct gv_head *head)
{
    struct gv_request *request = owner;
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
        gv_leg_events_broke(request, i, GV_CAUSE_BAD);
        return;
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
        gv_legs_find_alternatives(request, leg->worker, &event);
    }
    run(request, event);
    bool is_answer = gv_retry_state(&request->retry) == GV_RETRY_WAITING && leg->has_head &&
                     i == request->retry.answer_leg && !request->retry.is_buffering;
    if (is_answer && gv_filters_open(&request->filters, request, &leg->answer) != GV_OK) {
        gv_client_close(request->client);
    }
}

/* ---- the body ---- */

/* Bytes of a response with a retryable status. */
static void buffer_body(struct gv_request *request, uint32_t i, struct gv_slice bytes)
{
    struct gv_buffered_response *buffered = &request->buffered;
    if (buffered->headers == NULL || gv_buf_append(&buffered->body, bytes) != GV_OK) {
        struct gv_retry_event event = {.kind = GV_RETRY_BUFFER_FULL, .leg = i};
        gv_legs_find_alternatives(request, request->legs[i].worker, &event);
        run(request, event);
    }
}

/* Do what the filters ask for. The first bytes begin the response, or continue it after a break. */
static void pass_on(struct gv_request *request, enum gv_flow flow, struct gv_slice bytes)
{
    uint32_t i = request->retry.answer_leg;
    switch (flow) {
    case GV_FLOW_PASS:
        break;
    case GV_FLOW_WAIT:
        gv_upstream_pause(&request->legs[i].upstream);
        return;
    case GV_FLOW_BAD:
        gv_leg_events_broke(request, i, GV_CAUSE_BAD);
        return;
    case GV_FLOW_NO_MEMORY:
        gv_client_close(request->client); /* which ends the request */
        return;
    }
    if (gv_retry_state(&request->retry) == GV_RETRY_RELAYING) {
        gv_relay_body(request, bytes);
    } else if (bytes.len > 0) {
        gv_request_run(request, (struct gv_retry_event){.kind = GV_RETRY_BODY, .leg = i}, bytes);
    }
    if (request->filters.has_end) {
        run(request, (struct gv_retry_event){.kind = GV_RETRY_END, .leg = i});
    }
}

static void relay(struct gv_request *request, struct gv_slice bytes)
{
    enum gv_flow flow = gv_filters_data(&request->filters, request, &bytes);
    pass_on(request, flow, bytes);
}

/* An engine may say in its stream that it has failed. The client gets that only if no other worker
 * continues the answer. */
static void relay_body(struct gv_request *request, struct gv_slice bytes)
{
    size_t error_at = gv_broken_answer_find_error(request, bytes);
    if (error_at != SIZE_MAX) {
        if (error_at > 0) {
            relay(request, gv_slice_of(bytes.data, error_at));
            bytes = gv_slice_of(bytes.data + error_at, bytes.len - error_at);
        }
        bool has_failed = gv_request_answer_leg(request)->upstream.phase != GV_UPSTREAM_ANSWERING;
        if (has_failed || gv_broken_answer_move(request, GV_CAUSE_CLOSED)) {
            return;
        }
    }
    relay(request, bytes);
}

static void on_body(void *owner, uint32_t i, struct gv_slice bytes)
{
    struct gv_request *request = owner;
    struct gv_leg *leg = &request->legs[i];
    gv_activity_serve(request->proxy->shared->activity, leg->endpoint->engine,
                      gv_request_now_ms(request));
    gv_leg_first_byte(request, leg);
    if (request->retry.is_buffering) {
        buffer_body(request, i, bytes);
    } else if (i == request->retry.answer_leg) {
        relay_body(request, bytes);
    } else {
        gv_handover_add(request->handover, bytes);
    }
}

/* ---- the end ---- */

/* vLLM: decode cannot get the KV cache; request->detail says why. */
static void refuse_handover(struct gv_request *request)
{
    run(request,
        (struct gv_retry_event){.kind = GV_RETRY_REFUSED, .problem = GV_PROBLEM_PREFILL_FAILED});
}

/* vLLM: `answer` says where decode finds the KV cache. */
static void start_decode(struct gv_request *request, struct gv_slice answer)
{
    if (!gv_legs_start_decode(request, answer, &gv_leg_events)) {
        run(request, gv_leg_events_not_sent(request, GV_LEG_DECODE));
    }
}

static void on_mooncake_answer(struct gv_request *request, struct gv_slice answer)
{
    if (answer.len > 0) {
        start_decode(request, answer);
    } else {
        refuse_handover(request);
    }
}

/* The response of prefill is complete: decode is asked, or its answer may go on. */
static void end_prefill(struct gv_request *request)
{
    struct gv_slice bytes;
    request->handover->is_complete = true;
    if (request->filters.is_waiting) {
        gv_upstream_resume(&request->legs[GV_LEG_DECODE].upstream, gv_request_now_ms(request));
        enum gv_flow flow = gv_filters_resume(&request->filters, request, &bytes);
        pass_on(request, flow, bytes);
    } else if (!request->handover->is_sequential) {
        return;
    } else if (gv_handover_is_ready(request)) {
        start_decode(request, gv_handover_answer(request->handover));
    } else if (!gv_mooncake_ask(request, &request->handover->query, on_mooncake_answer)) {
        refuse_handover(request);
    }
}

/* The response for the client is complete, but the answer in it may not be. */
static void end_answer(struct gv_request *request, uint32_t i)
{
    struct gv_slice bytes = gv_slice_of(NULL, 0);
    bool is_waiting = gv_retry_state(&request->retry) == GV_RETRY_WAITING;
    if (is_waiting && request->retry.has_begun) { /* it ended without continuing the answer */
        request->continuation.doubt = GV_CUT_REFUSED;
        gv_leg_events_broke(request, i, GV_CAUSE_CLOSED);
        return;
    }
    if (!is_waiting && !gv_continuation_has_end(request) &&
        gv_broken_answer_move(request, GV_CAUSE_CLOSED)) {
        return;
    }
    enum gv_flow flow = gv_filters_end(&request->filters, request, &bytes);
    if (flow != GV_FLOW_BAD) {
        gv_leg_release(request, &request->legs[i]);
    }
    pass_on(request, flow, bytes);
}

static void on_end(void *owner, uint32_t i)
{
    struct gv_request *request = owner;
    struct gv_leg *leg = &request->legs[i];
    struct gv_retry_event event = {.kind = GV_RETRY_END, .leg = i};
    gv_activity_serve(request->proxy->shared->activity, leg->endpoint->engine,
                      gv_request_now_ms(request));
    gv_leg_first_byte(request, leg);
    if (request->retry.is_buffering) {
        gv_leg_release(request, leg);
        event.kind = request->buffered.headers != NULL ? GV_RETRY_END : GV_RETRY_BUFFER_FULL;
        gv_legs_find_alternatives(request, leg->worker, &event);
        run(request, event);
    } else if (i == request->retry.answer_leg) {
        end_answer(request, i);
    } else {
        gv_leg_release(request, leg);
        run(request, event);
        end_prefill(request);
    }
}

const struct gv_upstream_events gv_leg_events = {on_head, on_body, on_end, on_broke};
