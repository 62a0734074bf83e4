/*
 * request.c - runs one proxied request: passes events to the retry state machine (retry.h) and
 * carries out the effects.
 *
 * Events come from the client, the upstreams (leg_events.c), a timer and the tick. All go through
 * gv_request_run(), which carries out effects in one place (apply()). When an effect fails at once
 * (no worker, no memory for a connection), that is the next event of the same loop, so there is no
 * recursion.
 *
 * What a request takes is given back exactly once: the load and the breaker's epoch of a leg in
 * gv_leg_release(), everything else in finish(). The memory of an ended request is reused only at
 * the end of the loop's turn, and until then every function here may be called with it: the state
 * machine ignores the events.
 */
#include "grapevine/base/assert.h"
#include "grapevine/base/mem.h"
#include "grapevine/http/date.h"
#include "grapevine/http/writer.h"
#include "grapevine/net/work_queue.h"
#include "grapevine/proxy/admission.h"
#include "proxy/pd/handover.h"
#include "proxy/pd/mooncake.h"
#include "proxy/request/abort.h"
#include "proxy/request/backoff.h"
#include "proxy/request/broken_answer.h"
#include "proxy/request/completion.h"
#include "proxy/request/free_list.h"
#include "proxy/request/leg_events.h"
#include "proxy/request/leg_failure.h"
#include "proxy/request/planning.h"
#include "proxy/request/stored_response.h"
#include "proxy/request/token_count.h"
#include "proxy/request/upload.h"
#include "proxy/telemetry/trace.h"
#include <stdarg.h>
#include <stdio.h>

void gv_request_set_detail(struct gv_request *request, const char *format, ...)
{
    char text[GV_PLACEMENT_DETAIL_BYTES];
    va_list args;
    va_start(args, format);
    int len = vsnprintf(text, sizeof text, format, args);
    va_end(args);
    gv_mem_free(GV_MEM_REQUEST, request->detail);
    request->detail = len > 0 ? gv_mem_copy_text(GV_MEM_REQUEST, text) : NULL;
}

static void run(struct gv_request *request, struct gv_retry_event event)
{
    gv_request_run(request, event, (struct gv_slice){.data = NULL, .len = 0});
}

/* ---- the end ---- */

/* Every request that gv_request_start() gets holds a permit, if admission is limited. */
static void release_permit(struct gv_proxy *proxy)
{
    if (proxy->shared->admission != NULL) {
        gv_admission_leave(proxy->shared->admission, gv_clock_us());
    }
}

/* Give back everything that the request holds. Its memory is left to the end of the turn. */
static void finish(struct gv_request *request)
{
    struct gv_proxy *proxy = request->proxy;
    request->client->request = NULL;
    gv_completion_record(request);
    gv_backoff_end(request);
    for (uint32_t i = 0; i < request->leg_room; i++) {
        if (request->legs[i].endpoint != NULL) {
            gv_leg_release(request, &request->legs[i]);
        }
    }
    for (uint32_t i = 0; i < request->leg_room; i++) {
        gv_work_free_buf(proxy->loop, &request->legs[i].added);
    }
    gv_mem_free(GV_MEM_REQUEST, request->trace);
    request->trace = NULL;
    gv_planning_cancel(request);
    gv_continuation_drop(request, GV_CUT_NONE);
    gv_filters_reset(&request->filters);
    gv_handover_free(request->handover);
    request->handover = NULL;
    if (request->planned) {
        gv_plan_deinit(&request->plan);
    }
    gv_timer_close(request->timer);
    gv_work_free_buf(proxy->loop, &request->body);
    gv_buffered_response_drop(&request->buffered);
    proxy->active_count -= 1;
    if (request->holds_permit) {
        release_permit(proxy);
    }
    gv_list_add(&proxy->ended, &request->link);
}

/* The answer cannot be completed. The client gets what has arrived of it. */
static void cut(struct gv_request *request)
{
    struct gv_slice rest = gv_continuation_rest(request);
    request->outcome = GV_OUTCOME_CUT;
    gv_continuation_cut(request);
    if (rest.len > 0) {
        gv_relay_body(request, rest);
    }
}

/* When no unhealthy worker could answer either, the client is told that none is available. */
static enum gv_problem problem_for_client(const struct gv_request *request, enum gv_problem problem)
{
    bool is_upstream =
        problem == GV_PROBLEM_UPSTREAM_CONNECT || problem == GV_PROBLEM_UPSTREAM_CLOSED ||
        problem == GV_PROBLEM_UPSTREAM_TIMEOUT || problem == GV_PROBLEM_PREFILL_FAILED;
    return request->panics && is_upstream ? gv_plan_problem(&request->plan, GV_PICK_NO_WORKER)
                                          : problem;
}

/* No retry is left: the client gets the error of a worker that was buffered before one. */
static void send_buffered(struct gv_request *request)
{
    struct gv_buffered_response *buffered = &request->buffered;
    struct gv_slice body = gv_buf_slice(&buffered->body);
    gv_buffered_response_set_length(buffered, body.len);
    if (gv_filters_open(&request->filters, request, &buffered->answer) == GV_OK &&
        gv_filters_end(&request->filters, request, &body) == GV_FLOW_PASS) {
        gv_relay_start(request, request->filters.head, false, body);
    } else {
        gv_client_close(request->client);
    }
}

/* Send the client what is left of its response, end the request, and let the client go on. */
static void apply_end(struct gv_request *request, const struct gv_retry_effects *effects)
{
    struct gv_client *client = request->client;
    bool close = gv_client_must_close(client);
    bool is_refused = request->problem != GV_PROBLEM_NONE; /* see gv_client_refuse() */
    request->outcome = is_refused ? GV_OUTCOME_PROBLEM : GV_OUTCOME_CLIENT_GONE;
    if (effects->problem != GV_PROBLEM_NONE) {
        request->problem = problem_for_client(request, effects->problem);
        request->outcome = GV_OUTCOME_PROBLEM;
        gv_client_answer(client, request->problem, request->detail);
    } else if (effects->send_buffered) {
        request->outcome = GV_OUTCOME_OK;
        send_buffered(request);
        close = request->relay.close;
    } else if (effects->cut) {
        cut(request);
    } else if (effects->finish) {
        request->outcome = GV_OUTCOME_OK;
        close = request->relay.close;
        gv_relay_end(request);
    }
    finish(request);
    if (effects->cut && request->relay.framing == GV_WRITER_UNTIL_CLOSE) {
        gv_client_reset(client);
    } else if (effects->cut) {
        gv_client_cut(client);
    } else if (effects->finish || effects->send_buffered || effects->problem != GV_PROBLEM_NONE) {
        gv_client_done(client, close);
    }
}

/* ---- attempts ---- */

/* Choose workers and send them the request. false: all legs are on their way; true: `*next` says
 * what failed. */
static bool start_attempt(struct gv_request *request, struct gv_retry_event *next)
{
    gv_filters_reset(&request->filters);
    gv_handover_reset(request);
    bool can_begin = true;
    if (request->retry.has_begun) {
        can_begin = gv_continuation_prepare(request) == GV_OK;
    } else if (request->retry.attempt > 0) { /* forget the answer of the last attempt */
        gv_continuation_drop(request, GV_CUT_NONE);
    }
    enum gv_problem problem = can_begin ? gv_legs_choose(request) : GV_PROBLEM_OVERLOADED;
    if (request->decided_us == 0) {
        request->decided_us = gv_clock_us();
    }
    if (problem != GV_PROBLEM_NONE) {
        *next = (struct gv_retry_event){.kind = GV_RETRY_NOT_PICKED, .problem = problem};
        return true;
    }
    struct gv_retry_event picked = {.kind = GV_RETRY_PICKED, .leg_count = request->plan.leg_count};
    struct gv_retry_effects none;
    gv_retry_step(&request->retry, &picked, gv_request_now_ms(request), &none);
    uint32_t broken = 0;
    if (gv_token_count_start(request) || gv_legs_start(request, &gv_leg_events, &broken)) {
        return false;
    }
    *next = gv_leg_events_not_sent(request, broken);
    return true;
}

/* ---- effects ---- */

static void cancel_legs(struct gv_request *request, const struct gv_retry_effects *effects)
{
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

/* When did the first byte arrive? Where the bytes of a leg are passed on at once,
 * gv_leg_first_byte() has just taken the time. */
static uint64_t first_byte_at(const struct gv_request *request,
                              const struct gv_retry_effects *effects)
{
    const struct gv_leg *leg = &request->legs[effects->relay_leg];
    bool is_unchanged = request->filters.head == &leg->answer;
    return is_unchanged && leg->first_byte_us > 0 ? leg->upstream.sent_us + leg->first_byte_us
                                                  : gv_clock_us();
}

static void apply_relay(struct gv_request *request, const struct gv_retry_effects *effects,
                        struct gv_slice first)
{
    request->first_byte_us = first_byte_at(request, effects) - request->client->started_us;
    gv_relay_start(request, request->filters.head, true, first);
}

/* Carry out the effects of one step. true: `*next` is the next event. */
static bool apply(struct gv_request *request, const struct gv_retry_effects *effects,
                  struct gv_slice first, struct gv_retry_event *next)
{
    if (effects->failed_leg >= 0) {
        gv_leg_failure_apply(request, effects);
    }
    if (effects->retry) {
        if (!request->retry.has_begun) {
            (void)gv_budget_spend(&request->proxy->budget);
        }
        gv_access_retry(&request->proxy->access, effects->cause);
    }
    if (effects->buffer &&
        gv_buffered_response_head(&request->buffered,
                                  &request->legs[request->retry.buffer_leg].answer) != GV_OK) {
        gv_buffered_response_drop(&request->buffered); /* buffer_body() or on_end() reports it */
    }
    cancel_legs(request, effects);
    if (effects->back_off) {
        gv_backoff_begin(request);
    } else if (effects->pick) {
        gv_backoff_end(request);
    }
    if (effects->readmit) {
        gv_legs_readmit(request, request->throttled_worker);
    }
    if (effects->relay) {
        apply_relay(request, effects, first);
    } else if (effects->resume) {
        gv_continuation_resumed(request);
        gv_relay_body(request, first);
    }
    if (effects->ended) {
        apply_end(request, effects);
        return false;
    }
    return effects->pick && start_attempt(request, next);
}

void gv_request_run(struct gv_request *request, struct gv_retry_event event, struct gv_slice first)
{
    bool more = true;
    while (more) {
        struct gv_retry_effects effects;
        gv_retry_step(&request->retry, &event, gv_request_now_ms(request), &effects);
        more = apply(request, &effects, first, &event);
    }
}

/* ---- events of the client ---- */

static struct gv_request *new_request(struct gv_client *client)
{
    struct gv_proxy *proxy = client->proxy;
    const struct gv_config *config = proxy->shared->config;
    struct gv_request *request = gv_free_list_take(proxy);
    if (request == NULL) {
        return NULL;
    }
    gv_list_init(&request->link);
    request->client = client;
    request->proxy = proxy;
    request->body = client->body; /* moved */
    gv_buf_init(&client->body, GV_MEM_BUFFER, request->body.max_bytes);
    gv_upload_begin(request);
    gv_buffered_response_init(&request->buffered);
    uint32_t attempts = config->disable_retries ? 1 : config->retry_max;
    struct gv_retry_limits limits = {
        .max_attempts = attempts < 1 ? 1 : attempts,
        .initial_backoff_ms = config->retry_initial_backoff_ms,
        .max_backoff_ms = config->retry_max_backoff_ms,
        .backoff_multiplier = config->retry_backoff_multiplier,
        .jitter_factor = config->retry_jitter_factor,
        .total_ms = config->request_timeout_ms,
    };
    gv_retry_init(&request->retry, limits, gv_loop_now_ms(proxy->loop), ++proxy->serial);
    proxy->active_count += 1;
    client->request = request;
    return request;
}

void gv_request_start(struct gv_client *client)
{
    struct gv_request *request = new_request(client);
    if (request == NULL) {
        release_permit(client->proxy);
        gv_client_answer(client, GV_PROBLEM_OVERLOADED, NULL);
        gv_client_done(client, gv_client_must_close(client));
        return;
    }
    request->holds_permit = request->proxy->shared->admission != NULL;
    request->admitted_us = request->holds_permit ? gv_clock_us() : client->started_us;
    gv_trace_begin(request);
    gv_budget_earn(&request->proxy->budget);
    gv_planning_start(request);
}

void gv_request_planned(struct gv_request *request, enum gv_problem problem)
{
    struct gv_retry_event event;
    request->planned = problem == GV_PROBLEM_NONE;
    if (request->planned && request->plan.is_unlisted) { /* an engine may have just loaded it */
        gv_activity_miss_model(request->proxy->shared->activity, gv_request_now_ms(request));
    }
    if (problem != GV_PROBLEM_NONE) {
        event = (struct gv_retry_event){.kind = GV_RETRY_NOT_PICKED, .problem = problem};
    } else if (!start_attempt(request, &event)) {
        return;
    }
    run(request, event);
}

void gv_request_client_gone(struct gv_request *request)
{
    run(request, (struct gv_retry_event){.kind = GV_RETRY_CLIENT_GONE});
}

/* ---- the tick ---- */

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

/* Tell the activity table which engines owe this request a first byte, and leave one that has gone
 * silent. */
static void check_silence(struct gv_request *request, uint64_t now_ms)
{
    struct gv_activity *activity = request->proxy->shared->activity;
    if (request->upload.is_open) {
        gv_upload_drained(request);
        return; /* the engine waits for the client */
    }
    for (uint32_t i = 0; i < request->plan.leg_count; i++) {
        struct gv_leg *leg = &request->legs[i];
        if (leg->upstream.phase != GV_UPSTREAM_CONNECTING &&
            leg->upstream.phase != GV_UPSTREAM_WAITING) {
            continue;
        }
        gv_activity_await(activity, leg->endpoint->engine, now_ms);
        if (is_tried_in_vain(request, leg, now_ms)) {
            gv_upstream_cancel(&leg->upstream);
            gv_leg_events_broke(request, i, GV_CAUSE_TIMEOUT);
            return;
        }
        if (gv_activity_is_silent(activity, leg->endpoint->engine)) {
            struct gv_retry_event event = {.kind = GV_RETRY_SILENT, .leg = i};
            gv_legs_find_alternatives(request, leg->endpoint->engine, &event);
            run(request, event);
            return;
        }
    }
}

void gv_request_tick(struct gv_request *request, uint64_t now_ms)
{
    uint64_t idle_ms = request->proxy->shared->config->stream_idle_timeout_ms;
    if (request->relay.stalled_since_ms > 0 && idle_ms > 0 &&
        now_ms >= request->relay.stalled_since_ms + idle_ms) {
        gv_client_close(request->client);
        return;
    }
    for (uint32_t i = 0; i < request->plan.leg_count; i++) {
        gv_upstream_tick(&request->legs[i].upstream, now_ms);
    }
    check_silence(request, now_ms);
    gv_token_count_tick(request, now_ms);
    gv_broken_answer_tick(request);
    if (gv_continuation_must_move(request, now_ms) &&
        !gv_broken_answer_move(request, GV_CAUSE_DRAINED)) {
        gv_continuation_stay(request, now_ms);
    }
    struct gv_retry_event event = {.kind = GV_RETRY_TICK};
    if (request->retry.is_buffering) {
        gv_legs_find_alternatives(request, request->legs[request->retry.buffer_leg].worker, &event);
    } else if (gv_retry_state(&request->retry) == GV_RETRY_BACKOFF) {
        gv_legs_find_alternatives(request, GV_LEGS_NO_WORKER, &event);
    }
    run(request, event);
}
