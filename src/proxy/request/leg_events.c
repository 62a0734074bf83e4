/* leg_events.c - see leg_events.h. */
#include "proxy/request/leg_events.h"

#include "grapevine/http/date.h"
#include "proxy/pd/merged_response.h"
#include "proxy/pd/mooncake.h"
#include "proxy/pd/pair_check.h"
#include "proxy/request/abort.h"
#include "proxy/request/broken_answer.h"
#include "proxy/request/leg_failure.h"
#include "proxy/request/stored_response.h"
#include "proxy/response/collected_response.h"
#include "proxy/response/reply.h"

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
    gv_held_response_begin(&request->held, head);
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
    if (gv_merged_response_is_wanted(request) && i == GV_LEG_DECODE && head->status / 100 == 2) {
        gv_merged_response_begin(request, head);
    } else if (i == request->retry.answer_leg) {
        gv_collected_response_begin(request, head);
    }
    run(request, event);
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

/* Bytes for the client: the first ones begin the response, or continue it after a break. */
static void pass_on(struct gv_request *request, uint32_t i, struct gv_slice bytes)
{
    if (gv_retry_state(&request->retry) == GV_RETRY_RELAYING) {
        gv_reply_sent(request, gv_relay_body(&request->relay, bytes));
    } else {
        gv_request_run(request, (struct gv_retry_event){.kind = GV_RETRY_BODY, .leg = i}, bytes);
    }
}

/* The same of an answer that may have to be asked for again: only whole events, or a whole body. */
static void pass_whole(struct gv_request *request, uint32_t i, struct gv_slice bytes)
{
    size_t error_at = gv_broken_answer_find_error(request, bytes);
    if (error_at != SIZE_MAX && error_at > 0) {
        pass_whole(request, i, gv_slice_of(bytes.data, error_at));
        bytes = gv_slice_of(bytes.data + error_at, bytes.len - error_at);
    }
    if (error_at != SIZE_MAX && gv_broken_answer_move(request, GV_CAUSE_CLOSED)) {
        return;
    }
    enum gv_err err = gv_continuation_pass(request, &bytes);
    if (err == GV_EINVAL) {
        request->continuation.doubt = GV_CUT_REFUSED;
        gv_leg_events_broke(request, i, GV_CAUSE_BAD);
        return;
    }
    if (err != GV_OK) {
        gv_client_close(request->client); /* no memory; its on_closed ends the request */
        return;
    }
    bytes = gv_held_response_add(&request->held, bytes);
    if (bytes.len > 0) {
        gv_usage_feed(&request->usage, request->client->api, bytes);
        pass_on(request, i, bytes);
    }
}

/* Bytes of the response that the client gets. */
static void relay_body(struct gv_request *request, uint32_t i, struct gv_slice bytes)
{
    if (!request->new_id.is_read && gv_stored_response_is_made(request)) {
        gv_stored_response_feed(request, bytes);
    }
    bytes = gv_cached_tokens_correct(&request->cached_tokens, bytes, &request->proxy->corrected);
    if (request->is_merging && i == GV_LEG_DECODE) {
        gv_usage_feed(&request->usage, request->client->api, bytes);
        gv_merged_response_body(request, bytes);
    } else if (request->is_collecting) {
        gv_usage_feed(&request->usage, request->client->api, bytes);
        if (gv_collected_response_body(request, bytes) != GV_OK) {
            gv_leg_events_broke(request, i, GV_CAUSE_BAD); /* larger than any engine's response */
        }
    } else {
        pass_whole(request, i, bytes);
    }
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
        relay_body(request, i, bytes);
    } else if (gv_merged_response_is_wanted(request) || gv_legs_are_sequential(request)) {
        gv_merge_prefill(&request->merge, bytes);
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

/* vLLM: prefill has answered, and decode is asked next. */
static void hand_over(struct gv_request *request)
{
    struct gv_slice answer = gv_slice_trim(gv_buf_slice(&request->merge.prefill));
    switch (gv_pair_check_handover(request, answer)) {
    case GV_HANDOVER_READY:
        start_decode(request, answer);
        return;
    case GV_HANDOVER_ASK:
        if (!gv_mooncake_ask(request, on_mooncake_answer)) {
            refuse_handover(request);
        }
        return;
    }
}

/* The response of prefill is complete. */
static void end_prefill(struct gv_request *request)
{
    if (gv_merged_response_is_wanted(request)) {
        gv_merged_response_prefill_end(request);
    } else if (gv_legs_are_sequential(request)) {
        hand_over(request);
    }
}

/* The engine's response is complete: send the client the one that is made of it. */
static void end_collecting(struct gv_request *request, uint32_t i)
{
    struct gv_buf out;
    gv_buf_init(&out, GV_MEM_BUFFER, SIZE_MAX / 2);
    if (gv_collected_response_end(request, &out) != GV_OK) {
        gv_leg_events_broke(request, i, GV_CAUSE_BAD);
    } else {
        gv_leg_release(request, &request->legs[i]);
        gv_request_run(request, (struct gv_retry_event){.kind = GV_RETRY_BODY, .leg = i},
                       gv_buf_slice(&out));
        run(request, (struct gv_retry_event){.kind = GV_RETRY_END, .leg = i});
    }
    gv_buf_deinit(&out);
}

/* The response is complete. false: the answer is not, and that is dealt with. */
static bool end_answer(struct gv_request *request, uint32_t i)
{
    bool is_waiting = gv_retry_state(&request->retry) == GV_RETRY_WAITING;
    if (is_waiting && request->retry.has_begun) {
        request->continuation.doubt = GV_CUT_REFUSED;
        gv_leg_events_broke(request, i,
                            GV_CAUSE_CLOSED); /* it ended without continuing the answer */
        return false;
    }
    if (!is_waiting && !gv_continuation_has_end(request) &&
        gv_broken_answer_move(request, GV_CAUSE_CLOSED)) {
        return false;
    }
    struct gv_slice rest = gv_continuation_rest(request);
    if (rest.len > 0) {
        pass_on(request, i, rest); /* the last event has no blank line behind it */
    }
    return true;
}

static void on_end(void *owner, uint32_t i)
{
    struct gv_request *request = owner;
    struct gv_leg *leg = &request->legs[i];
    gv_activity_serve(request->proxy->shared->activity, leg->endpoint->engine,
                      gv_request_now_ms(request));
    gv_leg_first_byte(request, leg);
    if (request->is_collecting && !request->retry.is_buffering && i == request->retry.answer_leg) {
        end_collecting(request, i);
        return;
    }
    if (i == request->retry.answer_leg && !end_answer(request, i)) {
        return;
    }
    gv_leg_release(request, leg);
    struct gv_retry_event event = {.kind = GV_RETRY_END, .leg = i};
    if (request->retry.is_buffering) {
        event.kind = request->buffered.headers != NULL ? GV_RETRY_END : GV_RETRY_BUFFER_FULL;
        gv_legs_find_alternatives(request, leg->worker, &event);
        run(request, event);
    } else if (request->is_merging && i == GV_LEG_DECODE) {
        request->decode_done = true;
        if (request->prefill_done) {
            gv_merged_response_forward(request, (struct gv_slice){.data = NULL, .len = 0}, true);
        }
    } else {
        bool is_prefill = i != request->retry.answer_leg;
        run(request, event);
        if (is_prefill) {
            end_prefill(request);
        }
    }
}

const struct gv_upstream_events gv_leg_events = {on_head, on_body, on_end, on_broke};
