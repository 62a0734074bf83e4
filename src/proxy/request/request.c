/*
 * request.c - the phases of a request that is for a worker, in their order.
 *
 *     read ----> place ----> send ----> relay ----> finish
 *                ^  |         |          |            ^
 *                |  +- waits  |          |            |
 *                +------------+----------+------------+
 *                 a retry or a continuation      every path ends here
 *
 * This file says what happens when; the files that it calls say how, and none calls back except
 * through a function that it was given. Whether a failure leads to another attempt is decided by
 * the retry state machine (retry.h): run(), at the end, passes it an event and enters the phase
 * that it names.
 *
 * One thread: the loop of the proxy. The memory of a request that has finished is reused only at
 * the end of the loop's turn, and until then the state machine ignores its events.
 */
#include "proxy/continuation/broken_answer.h"
#include "proxy/continuation/inquiry_calls.h"
#include "proxy/continuation/stall.h"
#include "proxy/finish/completion.h"
#include "proxy/finish/ending.h"
#include "proxy/pd/blame.h"
#include "proxy/pd/handover.h"
#include "proxy/pd/mooncake.h"
#include "proxy/place/model_choice.h"
#include "proxy/place/stored_response.h"
#include "proxy/place/waiting.h"
#include "proxy/read/gate.h"
#include "proxy/read/planning.h"
#include "proxy/read/tenant_limits.h"
#include "proxy/relay/abort_check.h"
#include "proxy/relay/body_memory.h"
#include "proxy/relay/keep_alive.h"
#include "proxy/request/lifetime.h"
#include "proxy/retry/leg_events.h"
#include "proxy/retry/leg_failure.h"
#include "proxy/send/sending.h"

static void wake(struct gv_request *request);
static void place_first(struct gv_request *request);
static void place_or_fail(struct gv_request *request);
static bool send_legs(struct gv_request *request, struct gv_retry_event *failure);
static void run_with(struct gv_request *request, struct gv_retry_event event,
                     struct gv_slice first);

static void on_head(void *owner, uint32_t i, const struct gv_head *head);
static void on_body(void *owner, uint32_t i, struct gv_slice bytes);
static void on_end(void *owner, uint32_t i);
static void on_broke(void *owner, uint32_t i, enum gv_cause cause);
static const struct gv_upstream_events relay_events = {on_head, on_body, on_end, on_broke};

static void run(struct gv_request *request, struct gv_retry_event event)
{
    run_with(request, event, gv_slice_of(NULL, 0));
}

/* End a request that has no worker with an error; request->detail explains it. */
static void refuse(struct gv_request *request, enum gv_problem problem)
{
    run(request, (struct gv_retry_event){.kind = GV_RETRY_NOT_PICKED, .problem = problem});
}

/* ---- read: the limits of the node judge the head, then the body becomes a plan ---- */

/* false: the request was refused. Otherwise the gate is open, or wake() follows. */
static bool ask_gate(struct gv_request *request)
{
    enum gv_problem problem = gv_gate_ask(request);
    if (problem != GV_PROBLEM_NONE) {
        refuse(request, problem);
    }
    return problem == GV_PROBLEM_NONE;
}

/* The body is read, or the gate has opened. The request goes on when both have happened. */
static void on_read(struct gv_request *request)
{
    if (!gv_gate_is_open(request) || gv_planning_is_running(request)) {
        return;
    }
    if (gv_planning_is_outdated(request)) {
        gv_planning_start(request, on_read);
        return;
    }
    enum gv_problem problem = request->reading.problem;
    if (problem == GV_PROBLEM_NONE && gv_stored_response_is_foreign(request)) {
        problem = GV_PROBLEM_NOT_STORED;
    }
    problem = problem == GV_PROBLEM_NONE ? gv_tenant_limits_ask(request) : problem;
    if (problem != GV_PROBLEM_NONE) {
        refuse(request, problem);
    } else if (!gv_stored_response_find(request, place_first)) {
        place_first(request);
    }
}

void gv_request_start(struct gv_client *client)
{
    struct gv_request *request = gv_request_new(client, wake);
    if (request == NULL) {
        gv_client_answer(client, GV_PROBLEM_OVERLOADED, NULL);
        gv_client_done(client, gv_client_must_close(client));
    } else if (ask_gate(request)) {
        gv_planning_start(request, on_read);
    }
}

/* ---- place: a worker for each leg ---- */

/* Time has passed, or something has happened that the request may wait for; see waiting.h. */
static void wake(struct gv_request *request)
{
    if (gv_queueing_is_waiting(&request->queueing)) {
        if (request->client->state == GV_CLIENT_BUSY) { /* else the end of its connection is next */
            place_or_fail(request);
        }
    } else if (gv_gate_is_open(request)) {
        run(request, gv_leg_events_tick(request));
    } else if (ask_gate(request)) {
        on_read(request);
    }
}

/* Begin an attempt, or wait for room (queueing.h). false: `*failure` says why it does neither. */
static bool place(struct gv_request *request, struct gv_retry_event *failure)
{
    gv_filters_reset(&request->filters);
    gv_blame_end_attempt(request);
    gv_handover_reset(request);
    gv_continuation_begin_attempt(request);
    enum gv_problem problem =
        request->model_plans != NULL ? gv_model_choice_choose(request) : GV_PROBLEM_NONE;
    problem = problem == GV_PROBLEM_NONE ? gv_queueing_choose(request) : problem;
    if (request->times.decided_us == 0) {
        request->times.decided_us = gv_clock_us();
    }
    if (problem != GV_PROBLEM_NONE) {
        /* whatever has failed before */
        bool is_final = problem == GV_PROBLEM_WAIT_LIMIT || problem == GV_PROBLEM_TENANT_LIMIT;
        *failure = (struct gv_retry_event){
            .kind = is_final ? GV_RETRY_REFUSED : GV_RETRY_NOT_PICKED, .problem = problem};
        return false;
    }
    if (gv_queueing_is_waiting(&request->queueing)) {
        return true;
    }
    struct gv_retry_event picked = {.kind = GV_RETRY_PICKED, .leg_count = request->plan.leg_count};
    struct gv_retry_effects none;
    gv_retry_step(&request->retry, &picked, gv_request_now_ms(request), &none);
    return send_legs(request, failure);
}

static void place_or_fail(struct gv_request *request)
{
    struct gv_retry_event failure;
    if (!place(request, &failure)) {
        run(request, failure);
    }
}

static void place_first(struct gv_request *request)
{
    if (request->plan.is_unlisted) { /* an engine may have just loaded it */
        gv_activity_miss_model(request->proxy->shared->activity, gv_request_now_ms(request));
    }
    place_or_fail(request);
}

/* ---- send: the request, as its workers need it ---- */

static bool start_legs(struct gv_request *request, struct gv_retry_event *failure)
{
    uint32_t broken = 0;
    if (gv_sending_start(request, &relay_events, &broken)) {
        return true;
    }
    *failure = gv_leg_events_not_sent(request, broken);
    return false;
}

/* The worker that continues an answer has been asked how. */
static void on_asked(struct gv_request *request, const struct gv_retry_event *failure)
{
    struct gv_retry_event not_sent;
    if (failure != NULL) {
        run(request, *failure);
    } else if (!start_legs(request, &not_sent)) {
        run(request, not_sent);
    }
}

static bool send_legs(struct gv_request *request, struct gv_retry_event *failure)
{
    enum gv_inquiry_calls_result result = gv_inquiry_calls_start(request, on_asked, failure);
    return result == GV_INQUIRY_CALLS_READY ? start_legs(request, failure)
                                            : result == GV_INQUIRY_CALLS_UNDER_WAY;
}

/* vLLM: prefill's `answer` says where decode finds the KV cache. */
static void send_decode(struct gv_request *request, struct gv_slice answer)
{
    run(request, (struct gv_retry_event){.kind = GV_RETRY_END, .leg = GV_LEG_PREFILL});
    if (!gv_sending_start_decode(request, answer, &relay_events)) {
        run(request, gv_leg_events_not_sent(request, GV_LEG_DECODE));
    } else {
        gv_legs_record_decode(request);
    }
}

/* The same with Mooncake. Without an `answer`, prefill has failed after all. */
static void on_mooncake(struct gv_request *request, struct gv_slice answer)
{
    if (answer.len > 0) {
        send_decode(request, answer);
    } else {
        run(request, gv_leg_events_broke(request, GV_LEG_PREFILL, GV_CAUSE_BAD));
    }
}

/* ---- relay, the second half: what has its verdict goes through the filters to the client ---- */

static bool is_relaying(const struct gv_request *request)
{
    return gv_retry_state(&request->retry) == GV_RETRY_RELAYING;
}

static void fail_leg(struct gv_request *request, uint32_t i, enum gv_cause cause)
{
    run(request, gv_leg_events_broke(request, i, cause));
}

static void fail_for_memory(struct gv_request *request)
{
    request->continuation.reason = GV_CUT_MEMORY;
    run(request,
        (struct gv_retry_event){.kind = GV_RETRY_REFUSED, .problem = GV_PROBLEM_OVERLOADED});
}

/* The worker still answers, but it should not: let another one continue, if that is possible now.
 * true: it does, or the request has finished. */
static bool move_answer(struct gv_request *request, enum gv_cause cause)
{
    if (!gv_retry_is_answering(&request->retry)) {
        return false;
    }
    request->failures.avoids_stalls = cause == GV_CAUSE_TIMEOUT;
    run(request, gv_broken_answer_move(request, cause));
    if (gv_retry_is_answering(&request->retry)) {
        gv_inquiry_calls_start_trial(request);
    }
    request->failures.avoids_stalls = false;
    return !gv_retry_is_answering(&request->retry);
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
        fail_leg(request, i, GV_CAUSE_BAD);
        return;
    case GV_FLOW_NO_MEMORY:
        fail_for_memory(request);
        return;
    }
    if (is_relaying(request)) {
        gv_relay_body(request, bytes);
    } else if (request->retry.has_begun && gv_answer_is_keep_alive(request->client->api, bytes)) {
        gv_relay_body(request, bytes); /* that is no progress */
        run(request, (struct gv_retry_event){.kind = GV_RETRY_HELD, .leg = i});
    } else if (bytes.len > 0) {
        run_with(request, (struct gv_retry_event){.kind = GV_RETRY_BODY, .leg = i}, bytes);
    } else if (request->continuation.state != GV_CONTINUATION_OFF) {
        run(request, (struct gv_retry_event){.kind = GV_RETRY_HELD, .leg = i});
    }
    if (request->filters.has_end) {
        run(request, (struct gv_retry_event){.kind = GV_RETRY_END, .leg = i});
    } else if (is_relaying(request)) {
        gv_relay_note_last_event(request);
    }
}

static void take_head(struct gv_request *request, uint32_t i)
{
    const struct gv_leg *leg = &request->legs[i];
    run(request, gv_leg_events_head(request, i));
    if (gv_retry_state(&request->retry) != GV_RETRY_WAITING || !leg->has_head ||
        i != request->retry.answer_leg || request->retry.is_buffering) {
        return;
    }
    if (request->retry.legs[i].status != leg->answer.status) {
        gv_filters_bypass(&request->filters, &leg->answer);
    } else if (gv_filters_open(&request->filters, request, &leg->answer) != GV_OK) {
        fail_for_memory(request);
    }
}

static void take_body(struct gv_request *request, uint32_t i, struct gv_slice bytes)
{
    gv_leg_on_output(request, &request->legs[i]);
    if (request->retry.is_buffering) {
        if (!gv_buffered_response_add(&request->failures.buffered, bytes)) {
            run(request, gv_leg_events_buffered(request, i, false));
        }
    } else if (i == request->retry.answer_leg) {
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
        gv_transcript_rest(&request->continuation.transcript).len == 0) { /* it continued nothing */
        request->continuation.doubt = GV_CUT_REFUSED;
        fail_leg(request, i, GV_CAUSE_CLOSED);
        return;
    }
    enum gv_flow flow = gv_filters_end(&request->filters, request, &bytes);
    if (flow != GV_FLOW_BAD) {
        gv_leg_release(request, &request->legs[i]);
    }
    pass_on(request, flow, bytes);
}

/* The response of prefill is complete: the answer of decode may go on, or decode is asked. */
static void end_prefill(struct gv_request *request)
{
    struct gv_slice bytes = gv_slice_of(NULL, 0);
    request->handover->is_complete = true;
    if (!request->handover->is_sequential) {
        run(request, (struct gv_retry_event){.kind = GV_RETRY_END, .leg = GV_LEG_PREFILL});
    }
    if (request->filters.is_waiting) {
        gv_upstream_resume(&request->legs[GV_LEG_DECODE].upstream, gv_request_now_ms(request));
        enum gv_flow flow = gv_filters_resume(&request->filters, request, &bytes);
        pass_on(request, flow, bytes);
    } else if (!request->handover->is_sequential) {
        return;
    } else if (gv_handover_is_ready(request)) {
        send_decode(request, gv_handover_answer(request->handover));
    } else if (!gv_mooncake_ask(request, &request->handover->query, on_mooncake)) {
        on_mooncake(request, bytes);
    }
}

static void take_end(struct gv_request *request, uint32_t i)
{
    struct gv_leg *leg = &request->legs[i];
    gv_leg_on_output(request, leg);
    if (request->retry.is_buffering) {
        gv_leg_release(request, leg);
        run(request, gv_leg_events_buffered(request, i, true));
    } else if (i == request->retry.answer_leg) {
        end_answer(request, i);
    } else {
        gv_blame_defer(request);
        gv_leg_release(request, leg);
        end_prefill(request);
    }
}

/* ---- relay, the first half: a response is held until there is a verdict on it ---- */

/* Is leg `i` still the one whose response is being read? Any event may have ended it. */
static bool is_read(const struct gv_request *request, uint32_t i)
{
    return request->retry.legs[i].is_active && request->legs[i].head_at_ms > 0;
}

/* The answer that is being relayed has failed by `cause`, and cannot move. The client gets the
 * engine's error if there is one that fits to its stream, and otherwise the router's. */
static void give_up_answer(struct gv_request *request, uint32_t i, enum gv_cause cause)
{
    if (request->legs[i].reader.lacks_error ||
        request->continuation.state == GV_CONTINUATION_RESUMING) {
        run(request, (struct gv_retry_event){.kind = GV_RETRY_FAILED, .leg = i, .cause = cause});
        return;
    }
    gv_leg_failure_apply(request,
                         &(struct gv_retry_effects){.failed_leg = (int32_t)i, .cause = cause});
    (void)gv_continuation_cut(request);
}

/* The reader holds an error or an abort. The client gets it only if no other worker takes over.
 * An end that was in doubt, and is a real one, has no cause and so passes. */
static void take_trouble(struct gv_request *request, uint32_t i)
{
    struct gv_leg *leg = &request->legs[i];
    enum gv_cause cause = gv_leg_events_cause(leg);
    bool is_answer = i == request->retry.answer_leg;
    if (!leg->has_head && !(is_answer && cause != GV_CAUSE_NONE && leg->reader.lacks_error)) {
        take_head(request, i);
    } else if (cause != GV_CAUSE_NONE &&
               (!is_answer || !is_relaying(request) || gv_broken_answer_is_complete(request))) {
        fail_leg(request, i, cause);
    } else if (cause != GV_CAUSE_NONE && !move_answer(request, cause)) {
        give_up_answer(request, i, cause);
    }
    struct gv_slice held =
        is_read(request, i) ? gv_answer_reader_release(&leg->reader) : gv_slice_of(NULL, 0);
    if (held.len > 0) {
        take_body(request, i, held);
    }
    if (is_read(request, i) && leg->reader.has_end) {
        take_end(request, i);
    }
}

/* The reader of leg `i` has returned `bytes`. */
static void follow_reader(struct gv_request *request, uint32_t i, struct gv_slice bytes)
{
    struct gv_leg *leg = &request->legs[i];
    const struct gv_answer_reader *reader = &leg->reader;
    if (reader->has_output && !leg->has_head) {
        take_head(request, i);
    }
    if (bytes.len > 0 && is_read(request, i)) {
        if (reader->has_output || leg->has_head) {
            take_body(request, i, bytes);
        } else if (i == request->retry.answer_leg) {
            gv_relay_keep_alive(request, bytes);
        }
    }
    if (!(reader->is_holding || reader->has_end) || !is_read(request, i) ||
        gv_abort_check_is_running(leg)) {
        return;
    }
    if (!reader->is_holding) {
        take_end(request, i);
    } else if (!gv_abort_check_start(request, i, take_trouble)) {
        take_trouble(request, i);
    }
}

static void flush_reader(struct gv_request *request, uint32_t i)
{
    gv_answer_reader_flush(&request->legs[i].reader);
    follow_reader(request, i, gv_slice_of(NULL, 0));
}

static void on_head(void *owner, uint32_t i, const struct gv_head *head)
{
    struct gv_request *request = owner;
    struct gv_leg *leg = &request->legs[i];
    if (gv_leg_events_is_key_refused(request, i, head->status)) {
        fail_leg(request, i, GV_CAUSE_KEY);
        return;
    }
    gv_leg_begin_answer(request, i, head);
    if (leg->reader.form == GV_ANSWER_STREAM) {
        gv_upstream_await_output(&leg->upstream);
    } else if (leg->reader.has_output) {
        take_head(request, i);
    }
}

static void on_body(void *owner, uint32_t i, struct gv_slice bytes)
{
    struct gv_request *request = owner;
    if (request->legs[i].reservation.watched_bytes > 0) {
        gv_placement_first_event(&request->proxy->placement, &request->legs[i].reservation);
    }
    enum gv_err err = gv_answer_reader_feed(&request->legs[i].reader, &bytes);
    if (err == GV_OK) {
        follow_reader(request, i, bytes);
    } else if (err == GV_ENOMEM) {
        fail_for_memory(request);
    } else {
        fail_leg(request, i, GV_CAUSE_BAD);
    }
}

static void on_end(void *owner, uint32_t i)
{
    struct gv_request *request = owner;
    follow_reader(request, i, gv_answer_reader_end(&request->legs[i].reader));
}

static void on_broke(void *owner, uint32_t i, enum gv_cause cause)
{
    struct gv_request *request = owner;
    if (is_read(request, i) && request->legs[i].reader.has_last_event) {
        on_end(request, i); /* no error may follow that event */
        return;
    }
    if (is_read(request, i)) {
        flush_reader(request, i);
        if (!is_read(request, i)) {
            return;
        }
    }
    fail_leg(request, i, cause);
}

/* ---- finish: the rest of the response, the log, and all that the request holds ---- */

static void finish(struct gv_request *request, const struct gv_retry_effects *effects)
{
    struct gv_client *client = request->client;
    struct gv_ending ending = gv_ending_send(request, effects);
    client->request = NULL;
    gv_queueing_finish(request,
                       !request->retry.has_begun && (ending.outcome == GV_OUTCOME_CLIENT_GONE ||
                                                     ending.outcome == GV_OUTCOME_PROBLEM));
    gv_completion_record(request, ending.outcome);
    gv_request_end(request);
    gv_ending_leave(client, ending);
}

/* ---- from phase to phase ---- */

/* Pass `event` to the retry state machine, and do what it says. `first` are the body bytes that
 * came with the event. An attempt that fails at once is the next event, so there is no recursion.
 */
static void run_with(struct gv_request *request, struct gv_retry_event event, struct gv_slice first)
{
    struct gv_retry_effects effects;
    do {
        gv_retry_step(&request->retry, &event, gv_request_now_ms(request), &effects);
        gv_leg_failure_apply(request, &effects);
        if (effects.back_off) {
            gv_wait_for_worker(request, request->retry.wake_at_ms);
        } else if (effects.pick) {
            gv_wait_end(request);
        }
        if (effects.has_answer) {
            gv_blame_on_answer(request);
        }
        if (effects.relay) {
            gv_relay_start(request, first);
        } else if (effects.resume) {
            gv_continuation_resumed(request);
            gv_relay_body(request, first);
        }
        if (effects.ended) {
            finish(request, &effects);
        }
    } while (effects.pick && !place(request, &event));
}

void gv_request_client_gone(struct gv_request *request)
{
    run(request, (struct gv_retry_event){.kind = GV_RETRY_CLIENT_GONE});
}

/* Let the timeouts of leg `i` run. The text of an error is not waited for long. */
static void tick_leg(struct gv_request *request, uint32_t i, uint64_t now_ms)
{
    struct gv_leg *leg = &request->legs[i];
    if (leg->reader.form == GV_ANSWER_ERROR && is_read(request, i) &&
        now_ms >= leg->head_at_ms + GV_RETRY_BUFFER_MS) {
        flush_reader(request, i);
    }
    gv_abort_check_tick(leg);
    gv_upstream_tick(&leg->upstream, now_ms);
}

void gv_request_tick(struct gv_request *request, uint64_t now_ms)
{
    struct gv_retry_event silence;
    if (gv_relay_is_stalled(request, now_ms)) {
        gv_client_close(request->client);
        return;
    }
    if (request->relay.last_event_at_ms > 0) { /* only the end of the response may follow */
        if (now_ms >= request->relay.last_event_at_ms + GV_RELAY_LINGER_MS) {
            on_end(request, request->retry.answer_leg);
        }
        return;
    }
    gv_keep_alive_tick(request, now_ms);
    if (gv_queueing_is_waiting(&request->queueing)) {
        if (now_ms >= request->queueing.tick_at_ms) {
            wake(request);
        }
        return;
    }
    bool awaits_ping = gv_stall_awaits_ping(request, now_ms);
    enum gv_cause cause = gv_stall_judge(request, now_ms);
    for (uint32_t i = 0; i < request->retry.leg_count; i++) {
        if (!(awaits_ping || cause == GV_CAUSE_TIMEOUT) || i != request->retry.answer_leg) {
            tick_leg(request, i, now_ms);
        }
    }
    if (gv_leg_events_find_silence(request, now_ms, &silence)) {
        run(request, silence);
    }
    gv_inquiry_calls_tick(request, now_ms);
    gv_continuation_tick(request, now_ms);
    gv_body_memory_tick(request);
    if (gv_continuation_is_drained(request, now_ms)) {
        cause = GV_CAUSE_DRAINED;
    }
    if (cause != GV_CAUSE_NONE && gv_continuation_may_move(request, now_ms) &&
        !move_answer(request, cause)) {
        gv_continuation_stay(request, now_ms);
    }
    wake(request);
}
