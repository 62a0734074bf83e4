/* receiving.c - see receiving.h. */
#include "proxy/relay/receiving.h"

#include "grapevine/api/model_fields.h"
#include "grapevine/http/mask.h"
#include "proxy/continuation/broken_answer.h"
#include "proxy/migration/stall.h"
#include "proxy/pd/blame.h"
#include "proxy/pd/handover.h"
#include "proxy/place/deferral.h"
#include "proxy/place/leg_ranks.h"
#include "proxy/relay/abort_check.h"
#include "proxy/relay/leg_answer.h"
#include "proxy/relay/provider_answer.h"
#include "proxy/retry/blast_radius.h"
#include "proxy/retry/leg_events.h"
#include "proxy/retry/leg_failure.h"
#include <stdio.h>

/* ---- the second step: bytes that the reader has released go through the filters ---- */

static bool is_relaying(const struct gv_request *request)
{
    return gv_retry_state(&request->retry) == GV_RETRY_RELAYING;
}

static void fail_leg(struct gv_request *request, uint32_t i, enum gv_cause cause)
{
    gv_request_report(request, gv_leg_events_broke(request, i, cause));
}

static void fail_for_memory(struct gv_request *request)
{
    gv_continuation_note_no_memory(&request->continuation);
    gv_request_report(request, (struct gv_retry_event){.kind = GV_RETRY_REFUSED,
                                                       .problem = GV_PROBLEM_OVERLOADED});
}

/* Act on `flow`, the result of the filters, and send their output `bytes` to the client. A worker's
 * first output goes through the retry state machine, which starts the response or resumes it after
 * a break. */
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
        fail_leg(request, i, GV_CAUSE_BAD);
        return;
    case GV_FLOW_NO_MEMORY:
        fail_for_memory(request);
        return;
    }
    if (is_relaying(request)) {
        gv_relay_body(request, bytes);
    } else if (request->retry.has_begun && gv_answer_is_keep_alive(request->client->api, bytes)) {
        gv_relay_body(request, bytes); /* a keep-alive does not count as resuming the answer */
        gv_request_report(request, (struct gv_retry_event){.kind = GV_RETRY_HELD, .leg = i});
    } else if (bytes.len > 0) {
        request->events->on_retry_event(
            request, (struct gv_retry_event){.kind = GV_RETRY_BODY, .leg = i}, bytes);
    } else if (request->continuation.state != GV_CONTINUATION_OFF) {
        gv_request_report(request, (struct gv_retry_event){.kind = GV_RETRY_HELD, .leg = i});
    }
    if (request->filters.has_end) {
        gv_request_report(request, (struct gv_retry_event){.kind = GV_RETRY_END, .leg = i});
    } else if (is_relaying(request)) {
        gv_relay_note_last_event(request);
    }
}

/* Report the first verdict of leg `i`, and set up the filters if its response is for the client. */
static void take_head(struct gv_request *request, uint32_t i)
{
    const struct gv_leg *leg = &request->legs[i];
    struct gv_retry_event head = gv_leg_events_head(request, i);
    gv_deferral_judge(request, &head);
    gv_request_report(request, head);
    if (gv_retry_state(&request->retry) != GV_RETRY_WAITING || !leg->has_head ||
        i != request->retry.answer_leg || request->retry.is_buffering) {
        return;
    }
    bool is_error = request->retry.legs[i].status != leg->answer.status;
    if (gv_filters_open(&request->filters, request, &leg->answer, is_error) != GV_OK) {
        fail_for_memory(request);
    }
}

/* Pass body bytes of leg `i` to the copy of an error that is buffered before a retry, to the
 * client, or, if they are prefill's, to the handover. */
static void take_body(struct gv_request *request, uint32_t i, struct gv_slice bytes)
{
    gv_leg_on_output(request, &request->legs[i]);
    if (request->retry.is_buffering) {
        if (!gv_buffered_response_add(&request->failures.buffered, bytes)) {
            gv_request_report(request, gv_leg_events_buffered(request, i, false));
        }
    } else if (i == request->retry.answer_leg) {
        if (request->blast_radius.is_stalled &&
            !(request->legs[i].reader.form == GV_ANSWER_STREAM &&
              gv_answer_is_keep_alive(request->client->api, bytes))) {
            gv_blast_radius_note_output(request);
        }
        enum gv_flow flow = gv_filters_data(&request->filters, request, &bytes);
        pass_on(request, flow, bytes);
    } else {
        gv_handover_add(request->handover, bytes);
    }
}

/* The response for the client is complete. */
static void end_answer(struct gv_request *request, uint32_t i)
{
    struct gv_slice bytes = gv_slice_of(NULL, 0);
    if (!is_relaying(request) && request->retry.has_begun &&
        /* A worker that was to continue the answer, and ends without adding to it, has failed. */
        gv_transcript_rest(&request->continuation.transcript).len == 0) {
        gv_continuation_note_refusal(&request->continuation);
        fail_leg(request, i, GV_CAUSE_CLOSED);
        return;
    }
    enum gv_flow flow = gv_filters_end(&request->filters, request, &bytes);
    if (flow != GV_FLOW_BAD) {
        gv_leg_release(request, &request->legs[i]);
    }
    pass_on(request, flow, bytes);
}

/* The response of prefill is complete. Resume the filter that has waited for it, or, in a
 * sequential pair, have the request sent to decode. */
static void end_prefill(struct gv_request *request)
{
    struct gv_slice bytes = gv_slice_of(NULL, 0);
    gv_handover_complete(request->handover);
    if (!request->handover->is_sequential) {
        gv_request_report(request,
                          (struct gv_retry_event){.kind = GV_RETRY_END, .leg = GV_LEG_PREFILL});
    }
    if (request->filters.is_waiting) {
        gv_upstream_resume(&request->legs[GV_LEG_DECODE].upstream, gv_request_now_ms(request));
        enum gv_flow flow = gv_filters_resume(&request->filters, request, &bytes);
        pass_on(request, flow, bytes);
    } else if (request->handover->is_sequential) {
        request->events->on_prefilled(request);
    }
}

static void take_end(struct gv_request *request, uint32_t i)
{
    struct gv_leg *leg = &request->legs[i];
    gv_leg_on_output(request, leg);
    if (request->retry.is_buffering) {
        gv_mask(&request->failures.buffered.body, gv_slice_text(gv_leg_key(request, leg)));
        gv_leg_release(request, leg);
        gv_request_report(request, gv_leg_events_buffered(request, i, true));
    } else if (i == request->retry.answer_leg) {
        end_answer(request, i);
    } else {
        gv_blame_defer(request);
        gv_leg_release(request, leg);
        end_prefill(request);
    }
}

/* ---- the first step: a response is held until there is a verdict on it ---- */

/* Is the response of leg `i` still being read? Every event that is reported to the retry state
 * machine may end the leg, or replace it with the leg of a new attempt. */
static bool is_being_read(const struct gv_request *request, uint32_t i)
{
    return request->retry.legs[i].is_active && request->legs[i].head_at_ms > 0;
}

/* The answer that is being relayed has failed by `cause`, and no other worker can continue it. The
 * caller passes the engine's error on to the client. If the engine has sent no error, or is not the
 * one that began the stream, the leg fails here, and a cut is reported with the router's own
 * error. */
static void give_up_answer(struct gv_request *request, uint32_t i, enum gv_cause cause)
{
    if (request->legs[i].reader.lacks_error ||
        request->continuation.state == GV_CONTINUATION_RESUMING) {
        gv_request_report(
            request, (struct gv_retry_event){.kind = GV_RETRY_FAILED, .leg = i, .cause = cause});
        return;
    }
    gv_leg_failure_apply(request,
                         &(struct gv_retry_effects){.failed_leg = (int32_t)i, .cause = cause});
    (void)gv_continuation_cut(request);
}

/* Handle the error, abort or end that the reader of leg `i` holds back, now that its verdict is
 * final. The client gets an error or abort only if no other worker takes over. If the abort check
 * has found that the answer ended normally, `cause` is GV_CAUSE_NONE and the end goes to the
 * client. */
static void take_held(struct gv_request *request, uint32_t i)
{
    struct gv_leg *leg = &request->legs[i];
    gv_mask(&leg->reader.held, gv_slice_text(gv_leg_key(request, leg)));
    if (leg->answer.is_of_provider && gv_provider_answer_judge(request, leg)) {
        fail_leg(request, i, GV_CAUSE_KEY);
        return;
    }
    if (!leg->has_head && gv_leg_lacks_rank(request, leg)) {
        fail_leg(request, i, GV_CAUSE_STATUS); /* this error is never the client's */
        return;
    }
    if (leg->reader.verdict.kind == GV_VERDICT_NOT_FOUND &&
        gv_request_head_has_model_list(request->client)) {
        gv_model_fields_blank_in_error(&leg->reader.held);
    }
    enum gv_cause cause = gv_leg_events_cause(leg);
    bool is_answer = i == request->retry.answer_leg;
    if (!leg->has_head && !(is_answer && cause != GV_CAUSE_NONE && leg->reader.lacks_error)) {
        take_head(request, i);
    } else if (cause != GV_CAUSE_NONE &&
               (!is_answer || !is_relaying(request) || gv_broken_answer_is_complete(request))) {
        fail_leg(request, i, cause);
    } else if (cause != GV_CAUSE_NONE) {
        struct gv_retry_event move = gv_broken_answer_move(request, i, cause, leg->worker);
        move.was_sent = gv_leg_events_may_have_crashed(request, leg);
        gv_request_report(request, move);
        if (is_relaying(request)) {
            give_up_answer(request, i, cause);
        }
    } else if (request->retry.has_standby && leg->reader.verdict.status >= 400) {
        fail_leg(request, i, GV_CAUSE_BAD); /* an error must not win against the standby */
    }
    struct gv_slice held =
        is_being_read(request, i) ? gv_answer_reader_release(&leg->reader) : gv_slice_of(NULL, 0);
    if (held.len > 0) {
        take_body(request, i, held);
    }
    if (is_being_read(request, i) && leg->reader.has_end) {
        take_end(request, i);
    }
}

void gv_receiving_follow_reader(struct gv_request *request, uint32_t i, struct gv_slice bytes)
{
    struct gv_leg *leg = &request->legs[i];
    const struct gv_answer_reader *reader = &leg->reader;
    if (reader->has_output && !leg->has_head) {
        take_head(request, i);
    } else if (reader->form == GV_ANSWER_PROVIDED && reader->held.len > 0) {
        gv_upstream_note_output(&leg->upstream); /* from now on, the idle timeout applies */
    }
    if (bytes.len > 0 && is_being_read(request, i)) {
        if (reader->has_output || leg->has_head) {
            take_body(request, i, bytes);
        } else if (i == request->retry.answer_leg) {
            gv_relay_keep_alive(request, bytes);
        }
    }
    if (!(reader->is_holding || reader->has_end) || !is_being_read(request, i) ||
        gv_abort_check_is_running(leg)) {
        return;
    }
    if (!reader->is_holding) {
        take_end(request, i);
    } else if (gv_aborting_is_known(request, i) || !gv_abort_check_start(request, i, take_held)) {
        take_held(request, i);
    }
}

static void flush_reader(struct gv_request *request, uint32_t i)
{
    gv_answer_reader_flush(&request->legs[i].reader);
    gv_receiving_follow_reader(request, i, gv_slice_of(NULL, 0));
}

static void on_head(void *owner, uint32_t i, const struct gv_head *head)
{
    struct gv_request *request = owner;
    struct gv_leg *leg = &request->legs[i];
    bool is_provider = leg->endpoint->provider != NULL;
    if (is_provider && head->status / 100 == 3) { /* neither the key nor the client may follow it */
        (void)snprintf(leg->endpoint->trouble, sizeof leg->endpoint->trouble,
                       "it redirects; correct the URL in --provider");
        fail_leg(request, i, GV_CAUSE_BAD);
        return;
    }
    if (!is_provider && gv_leg_events_is_key_refused(request, i, head->status)) {
        fail_leg(request, i, GV_CAUSE_KEY);
        return;
    }
    gv_leg_begin_answer(request, leg, head, i == request->retry.answer_leg);
    if (leg->reader.has_output) {
        take_head(request, i);
    }
}

static void on_body(void *owner, uint32_t i, struct gv_slice bytes)
{
    struct gv_request *request = owner;
    enum gv_err err = gv_leg_read(request, &request->legs[i], &bytes);
    if (err == GV_OK) {
        gv_receiving_follow_reader(request, i, bytes);
    } else if (err == GV_ENOMEM) {
        fail_for_memory(request);
    } else {
        fail_leg(request, i, GV_CAUSE_BAD);
    }
}

static void on_end(void *owner, uint32_t i)
{
    struct gv_request *request = owner;
    gv_receiving_follow_reader(request, i, gv_answer_reader_end(&request->legs[i].reader));
}

static void on_broke(void *owner, uint32_t i, enum gv_cause cause)
{
    struct gv_request *request = owner;
    if (is_being_read(request, i) && request->legs[i].reader.has_last_event) {
        on_end(request, i); /* the stream has had its last event, so the break is no error */
        return;
    }
    if (is_being_read(request, i)) {
        flush_reader(request, i);
        if (!is_being_read(request, i)) {
            return;
        }
    }
    fail_leg(request, i, cause);
}

const struct gv_upstream_events gv_receiving_events = {on_head, on_body, on_end, on_broke};

/* ---- timeouts ---- */

/* Check the timeouts of leg `i`. If the body of an error is still incomplete after
 * GV_RETRY_BUFFER_MS, the error is classified by the part that has arrived. */
static void tick_leg(struct gv_request *request, uint32_t i, uint64_t now_ms)
{
    struct gv_leg *leg = &request->legs[i];
    if (leg->reader.form == GV_ANSWER_ERROR && is_being_read(request, i) &&
        now_ms >= leg->head_at_ms + GV_RETRY_BUFFER_MS) {
        flush_reader(request, i);
    }
    gv_abort_check_tick(leg);
    gv_upstream_tick(&leg->upstream, now_ms);
}

bool gv_receiving_linger(struct gv_request *request, uint64_t now_ms)
{
    uint64_t since_ms = request->relay.last_event_at_ms;
    if (since_ms > 0 && now_ms >= since_ms + GV_RELAY_LINGER_MS) {
        on_end(request, request->retry.answer_leg);
    }
    return since_ms > 0;
}

void gv_receiving_tick(struct gv_request *request, uint64_t now_ms)
{
    struct gv_retry_event silence;
    bool is_patient = gv_stall_suspends_idle_timeout(request, now_ms);
    for (uint32_t i = 0; i < request->retry.leg_count; i++) {
        if (!is_patient || i != request->retry.answer_leg) {
            tick_leg(request, i, now_ms);
        }
    }
    if (gv_leg_events_find_silence(request, now_ms, &silence)) {
        gv_request_report(request, silence);
    }
}
