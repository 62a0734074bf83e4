/*
 * request.c - the phases of a request that is for a worker, in their order.
 *
 *     read ----> place ----> send ----> relay ----> finish
 *                ^  |         |          |            ^
 *                |  +- waits  |          |            |
 *                +------------+----------+------------+
 *                 a retry or a continuation      every path ends here
 *
 * Each phase is a folder, and only this file knows their order. A phase returns whether it is done,
 * waits or has failed, and tells of what happens later through struct gv_request_events. The retry
 * state machine (retry.h) decides whether a failure leads to another attempt: run(), at the end,
 * passes it an event and enters the phase that it names.
 *
 * One thread: the loop of the proxy. The memory of a request that has finished is reused only at
 * the end of the loop's turn, and until then the state machine ignores its events.
 */
#include "grapevine/api/pair.h"
#include "grapevine/proxy/telemetry/wait_census.h"
#include "proxy/continuation/body_memory.h"
#include "proxy/continuation/inquiry_calls.h"
#include "proxy/finish/completion.h"
#include "proxy/finish/ending.h"
#include "proxy/migration/migration.h"
#include "proxy/migration/standby.h"
#include "proxy/names/model_wait.h"
#include "proxy/pd/blame.h"
#include "proxy/pd/handover.h"
#include "proxy/pd/mooncake.h"
#include "proxy/place/placing.h"
#include "proxy/place/waiting.h"
#include "proxy/read/limits/gate.h"
#include "proxy/read/owners/ownership.h"
#include "proxy/read/planning.h"
#include "proxy/read/reading.h"
#include "proxy/read/stored_response.h"
#include "proxy/relay/keep_alive.h"
#include "proxy/relay/receiving.h"
#include "proxy/request/lifetime.h"
#include "proxy/retry/leg_events.h"
#include "proxy/retry/leg_failure.h"
#include "proxy/send/sending.h"

static void on_wake(struct gv_request *request);
static void on_body_read(struct gv_request *request);
static void on_prefilled(struct gv_request *request);
static void run(struct gv_request *request, struct gv_retry_event event, struct gv_slice first);
static const struct gv_request_events events = {on_wake, on_body_read, on_prefilled, run};

static void place(struct gv_request *request);
static enum gv_phase_result send_legs(struct gv_request *request, struct gv_retry_event *failure);

static const struct gv_retry_event aborted = {.kind = GV_RETRY_REFUSED,
                                              .problem = GV_PROBLEM_ABORTED};

/* ---- read: the request is checked against the limits, and its body becomes a plan ---- */

static void after_reading(struct gv_request *request, enum gv_phase_result result,
                          const struct gv_retry_event *failure)
{
    if (result == GV_PHASE_FAILED) {
        gv_request_report(request, *failure);
    } else if (result == GV_PHASE_DONE && !gv_stored_response_find(request, place)) {
        place(request);
    }
}

void gv_request_start(struct gv_client *client)
{
    struct gv_retry_event failure;
    struct gv_request *request = gv_request_new(client, &events);
    if (request == NULL) {
        gv_client_end_with(client, GV_PROBLEM_OVERLOADED, NULL);
    } else {
        after_reading(request, gv_reading_start(request, &failure), &failure);
    }
}

static void on_body_read(struct gv_request *request)
{
    struct gv_retry_event failure;
    after_reading(request, gv_reading_resume(request, &failure), &failure);
}

/* ---- place: a worker for each leg ---- */

/* Forget the last attempt, then place the request and send it. */
static enum gv_phase_result begin_attempt(struct gv_request *request,
                                          struct gv_retry_event *failure)
{
    gv_filters_reset(&request->filters);
    gv_blame_end_attempt(request);
    gv_handover_reset(request);
    gv_continuation_begin_attempt(request);
    if (gv_aborting_is_due(request)) {
        *failure = aborted;
        return GV_PHASE_FAILED;
    }
    enum gv_phase_result result = gv_placing_try(request, failure);
    if (result != GV_PHASE_DONE) {
        return result;
    }
    struct gv_retry_event picked = {.kind = GV_RETRY_PICKED,
                                    .leg_count = request->plan.leg_count,
                                    .is_provider = request->plan.provider != NULL,
                                    .is_free = gv_placing_is_free(request)};
    struct gv_retry_effects none;
    gv_retry_step(&request->retry, &picked, gv_request_now_ms(request), &none);
    return send_legs(request, failure);
}

static void place(struct gv_request *request)
{
    struct gv_retry_event failure;
    if (begin_attempt(request, &failure) == GV_PHASE_FAILED) {
        gv_request_report(request, failure);
    }
}

/* ---- send: the request goes to its workers, and the relay phase gets their responses ---- */

static enum gv_phase_result start_legs(struct gv_request *request, struct gv_retry_event *failure)
{
    uint32_t broken = 0;
    if (gv_sending_start(request, &gv_receiving_events, &broken)) {
        return GV_PHASE_DONE;
    }
    *failure = gv_leg_events_not_sent(request, broken);
    return GV_PHASE_FAILED;
}

/* The worker that is to continue a broken answer has been asked how it can do that. */
static void on_inquiry_done(struct gv_request *request, const struct gv_retry_event *failure)
{
    struct gv_retry_event not_sent;
    if (failure != NULL) {
        gv_request_report(request, *failure);
    } else if (start_legs(request, &not_sent) == GV_PHASE_FAILED) {
        gv_request_report(request, not_sent);
    }
}

static enum gv_phase_result send_legs(struct gv_request *request, struct gv_retry_event *failure)
{
    enum gv_phase_result result = gv_inquiry_calls_start(request, on_inquiry_done, failure);
    return result == GV_PHASE_DONE ? start_legs(request, failure) : result;
}

/* Send the decode leg of a vLLM pair. Prefill's `answer` says where decode finds the KV cache. */
static void send_decode(struct gv_request *request, struct gv_slice answer)
{
    gv_request_report(request,
                      (struct gv_retry_event){.kind = GV_RETRY_END, .leg = GV_LEG_PREFILL});
    if (!gv_sending_start_decode(request, answer, &gv_receiving_events)) {
        gv_request_report(request, gv_leg_events_not_sent(request, GV_LEG_DECODE));
    } else {
        gv_legs_record_decode(request);
    }
}

/* The Mooncake bootstrap service has been asked which engine has the KV cache. An empty `answer`
 * means that the query has failed, which counts as a failure of the prefill leg. */
static void on_mooncake(struct gv_request *request, struct gv_slice answer)
{
    if (answer.len > 0) {
        if (!gv_pair_hands_over(answer)) {
            gv_handover_lose_rank(request);
        }
        send_decode(request, answer);
    } else {
        gv_request_report(request, gv_leg_events_broke(request, GV_LEG_PREFILL, GV_CAUSE_BAD));
    }
}

static void on_prefilled(struct gv_request *request)
{
    if (gv_handover_is_ready(request)) {
        send_decode(request, gv_handover_answer(request->handover));
    } else if (!gv_mooncake_ask(request, gv_transfer_id_of(request), &request->handover->query,
                                on_mooncake)) {
        on_mooncake(request, gv_slice_of(NULL, 0));
    }
}

/* ---- finish: end the response, write the log, and release what the request holds ---- */

static void finish(struct gv_request *request, const struct gv_retry_effects *effects)
{
    struct gv_client *client = request->client;
    struct gv_ending ending = gv_ending_send(request, effects);
    client->request = NULL;
    if (ending.outcome == GV_OUTCOME_ABORTED) {
        gv_aborting_note_engine_abort(request);
    }
    gv_queueing_finish(request,
                       !request->retry.has_begun && (ending.outcome == GV_OUTCOME_CLIENT_GONE ||
                                                     ending.outcome == GV_OUTCOME_PROBLEM));
    gv_completion_record(request, ending.outcome);
    gv_request_end(request);
    gv_ending_leave(client, ending);
}

/* ---- from phase to phase ---- */

/* Pass `event` to the retry state machine, and carry out its effects. `first` are the body bytes
 * that came with the event. If a new attempt fails at once, its failure is the next event of the
 * loop below, so that retries do not recurse. */
static void run(struct gv_request *request, struct gv_retry_event event, struct gv_slice first)
{
    struct gv_retry_effects effects;
    do {
        gv_retry_step(&request->retry, &event, gv_request_now_ms(request), &effects);
        gv_leg_failure_apply(request, &effects);
        if (effects.drop_standby) {
            gv_standby_drop(request, effects.relay || effects.resume);
        }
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
    } while (effects.pick && begin_attempt(request, &event) == GV_PHASE_FAILED);
}

/* Time has passed, or something has happened that the request may wait for; see waiting.h. */
static void on_wake(struct gv_request *request)
{
    struct gv_retry_event failure;
    if (gv_queueing_is_waiting(&request->queueing)) {
        if (request->client->state == GV_CLIENT_BUSY) { /* otherwise the connection is closing */
            place(request);
        }
    } else if (gv_model_wait_is_running(request) || gv_ownership_is_waiting(request)) {
        on_body_read(request);
    } else if (gv_gate_is_open(request)) {
        gv_request_report(request, gv_leg_events_tick(request));
    } else {
        after_reading(request, gv_reading_wake(request, &failure), &failure);
    }
}

void gv_request_client_gone(struct gv_request *request)
{
    gv_request_report(request, (struct gv_retry_event){.kind = GV_RETRY_CLIENT_GONE});
}

/* Does the request have a plan, and wait in the node? */
static bool is_waiting(const struct gv_request *request)
{
    if (request->client->state != GV_CLIENT_BUSY) {
        return false;
    }
    if (!gv_gate_is_open(request)) {
        return !gv_planning_is_running(request) && request->plan.leg_count > 0;
    }
    return gv_queueing_is_waiting(&request->queueing) ||
           gv_retry_state(&request->retry) == GV_RETRY_BACKOFF;
}

void gv_request_tick(struct gv_request *request, uint64_t now_ms)
{
    if (gv_relay_is_stalled(request, now_ms)) {
        gv_client_close(request->client);
        return;
    }
    if (gv_receiving_linger(request, now_ms) || gv_standby_tick(request, now_ms)) {
        return;
    }
    if (is_waiting(request) && gv_aborting_is_due(request)) {
        gv_request_report(request, aborted);
        return;
    }
    gv_wait_census_tick(request, now_ms);
    gv_turn_logging_tick(request);
    gv_keep_alive_tick(request, now_ms);
    if (gv_queueing_is_waiting(&request->queueing)) {
        if (now_ms >= request->queueing.tick_at_ms) {
            on_wake(request);
        }
        return;
    }
    gv_aborting_pass_on(request);
    gv_receiving_tick(request, now_ms);
    gv_inquiry_calls_tick(request, now_ms);
    gv_continuation_tick(request, now_ms);
    gv_body_memory_tick(request);
    gv_migration_tick(request, now_ms);
    on_wake(request);
}
