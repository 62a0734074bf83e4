/* retry.c - see retry.h. Every decision about retries, timeouts and the end of a request is here;
 * retry_rules.c has the conditions. */
#include "grapevine/proxy/retry.h"

#include "grapevine/base/assert.h"
#include "proxy/retry/retry_rules.h"
#include "proxy/retry/retry_standby.h"
#include <string.h>

static const struct gv_sm_state states[GV_RETRY_STATE_COUNT] = {
    [GV_RETRY_CHOOSING] = {"CHOOSING", GV_SM_TO(GV_RETRY_WAITING) | GV_SM_TO(GV_RETRY_RETURNING) |
                                           GV_SM_TO(GV_RETRY_ENDED)},
    [GV_RETRY_WAITING] = {"WAITING", GV_SM_TO(GV_RETRY_CHOOSING) | GV_SM_TO(GV_RETRY_BACKOFF) |
                                         GV_SM_TO(GV_RETRY_RELAYING) |
                                         GV_SM_TO(GV_RETRY_RETURNING) | GV_SM_TO(GV_RETRY_ENDED)},
    [GV_RETRY_BACKOFF] = {"BACKOFF", GV_SM_TO(GV_RETRY_CHOOSING) | GV_SM_TO(GV_RETRY_ENDED)},
    [GV_RETRY_RELAYING] = {"RELAYING", GV_SM_TO(GV_RETRY_CHOOSING) | GV_SM_TO(GV_RETRY_BACKOFF) |
                                           GV_SM_TO(GV_RETRY_ENDED)},
    [GV_RETRY_RETURNING] = {"RETURNING", GV_SM_TO(GV_RETRY_WAITING) | GV_SM_TO(GV_RETRY_RELAYING) |
                                             GV_SM_TO(GV_RETRY_ENDED)},
    [GV_RETRY_ENDED] = {"ENDED", 0},
};

static void check(const struct gv_retry *retry)
{
    GV_ASSERT(retry->limits.max_attempts >= 1);
    GV_ASSERT(retry->past_count <= retry->attempt);
    GV_ASSERT(gv_retry_attempts(retry) <= retry->limits.max_attempts);
    GV_ASSERT(retry->leg_count <= GV_PLAN_LEGS_MAX);
    for (uint32_t i = retry->leg_count; i < GV_PLAN_LEGS_MAX; i++) {
        GV_ASSERT(!retry->legs[i].is_active);
    }
    if (retry->is_buffering) {
        GV_ASSERT(retry->sm.state == GV_RETRY_WAITING);
        GV_ASSERT(retry->legs[retry->buffer_leg].is_active);
    }
}

void gv_retry_init(struct gv_retry *retry, struct gv_retry_limits limits, uint64_t now_ms,
                   uint64_t id)
{
    memset(retry, 0, sizeof *retry);
    retry->limits = limits;
    retry->started_at_ms = now_ms;
    gv_sm_init(&retry->sm, "exchange", states, GV_RETRY_CHOOSING, id);
    check(retry);
}

void gv_retry_restart_clock(struct gv_retry *retry, uint64_t now_ms)
{
    retry->started_at_ms = now_ms;
}

void gv_retry_extend_deadline(struct gv_retry *retry, uint64_t waited_ms)
{
    retry->started_at_ms += waited_ms;
}

enum gv_retry_state gv_retry_state(const struct gv_retry *retry)
{
    return (enum gv_retry_state)retry->sm.state;
}

bool gv_retry_is_answering(const struct gv_retry *retry)
{
    return retry->sm.state == GV_RETRY_RELAYING ||
           (retry->sm.state == GV_RETRY_WAITING && retry->is_held);
}

static bool is_success(uint16_t status)
{
    return status >= 200 && status <= 299;
}

/* ---- ending legs and requests ---- */

static void cancel_leg(struct gv_retry *retry, uint32_t leg, struct gv_retry_effects *effects)
{
    if (retry->legs[leg].is_active) {
        retry->legs[leg].is_active = false;
        effects->cancel[leg] = true;
    }
}

static void cancel_all(struct gv_retry *retry, struct gv_retry_effects *effects)
{
    for (uint32_t i = 0; i < retry->leg_count; i++) {
        cancel_leg(retry, i, effects);
    }
}

static void cancel_other(struct gv_retry *retry, uint32_t leg, struct gv_retry_effects *effects)
{
    if (retry->leg_count == 2) {
        cancel_leg(retry, 1 - leg, effects);
    }
}

static void report_failure(struct gv_retry *retry, uint32_t leg, enum gv_cause cause,
                           struct gv_retry_effects *effects)
{
    retry->last_cause = cause;
    effects->failed_leg = (int32_t)leg;
    effects->cause = cause;
}

static void end(struct gv_retry *retry, struct gv_retry_effects *effects)
{
    cancel_all(retry, effects);
    gv_retry_drop_standby(retry, effects);
    gv_sm_move(&retry->sm, GV_RETRY_ENDED);
    effects->ended = true;
}

/* No retry is possible. Without a standby, the client gets the buffered response of a worker, or
 * else `problem`. If it has a part of an answer, that is all it gets. */
static void give_up(struct gv_retry *retry, enum gv_problem problem,
                    struct gv_retry_effects *effects)
{
    if (retry->has_standby) {
        cancel_all(retry, effects);
        gv_sm_move(&retry->sm, GV_RETRY_RETURNING);
        return;
    }
    if (retry->has_begun) {
        effects->cut = true;
    } else if (retry->has_buffered) {
        effects->send_buffered = true;
    } else {
        effects->problem = problem;
    }
    end(retry, effects);
}

/* ---- another attempt ---- */

static void pick_again(struct gv_retry *retry, struct gv_retry_effects *effects)
{
    gv_sm_move(&retry->sm, GV_RETRY_CHOOSING);
    /* The request leaves the provider, whose error says nothing about the next model. */
    retry->has_buffered = retry->has_buffered && !retry->is_at_provider;
    effects->retry = true;
    effects->is_charged = gv_retry_is_charged(retry, retry->last_cause);
    effects->cause = retry->last_cause;
    effects->pick = true;
}

static void back_off(struct gv_retry *retry, const struct gv_retry_event *event, uint64_t now_ms,
                     struct gv_retry_effects *effects)
{
    retry->wake_at_ms = gv_retry_wake_at_ms(retry, event, now_ms);
    effects->back_off = true;
}

/* Retry if that is possible: at once when another worker is eligible, else after a backoff. */
static bool try_again(struct gv_retry *retry, const struct gv_retry_event *event, uint64_t now_ms,
                      struct gv_retry_effects *effects)
{
    if (!gv_retry_is_possible(retry, event, now_ms)) {
        return false;
    }
    retry->is_buffering = false;
    cancel_all(retry, effects);
    if (gv_retry_can_pick(retry, event)) {
        pick_again(retry, effects);
    } else {
        gv_sm_move(&retry->sm, GV_RETRY_BACKOFF);
        back_off(retry, event, now_ms, effects);
    }
    return true;
}

/* ---- PICKED, NOT_PICKED, REFUSED ---- */

static void on_picked(struct gv_retry *retry, const struct gv_retry_event *event)
{
    GV_ASSERT(gv_retry_state(retry) == GV_RETRY_CHOOSING);
    GV_ASSERT(event->leg_count >= 1 && event->leg_count <= GV_PLAN_LEGS_MAX);
    retry->attempt += 1;
    /* An attempt at a provider adds no load to the engines, so it uses up neither the attempts nor
     * the retry budget. Placement limits the number of such attempts. */
    retry->is_at_provider = event->is_provider;
    retry->is_free = event->is_free;
    retry->free_count += event->is_free ? 1 : 0;
    retry->past_count += event->is_provider || event->is_free ? 1 : 0;
    retry->is_held = false;
    retry->is_move_futile = false;
    retry->leg_count = event->leg_count;
    retry->answer_leg = event->leg_count - 1;
    for (uint32_t i = 0; i < event->leg_count; i++) {
        retry->legs[i] = (struct gv_retry_leg){.is_active = true};
    }
    gv_sm_move(&retry->sm, GV_RETRY_WAITING);
}

/* After a failed attempt the client is told of that failure rather than of the missing worker. */
static void on_not_picked(struct gv_retry *retry, const struct gv_retry_event *event,
                          struct gv_retry_effects *effects)
{
    GV_ASSERT(gv_retry_state(retry) == GV_RETRY_CHOOSING);
    give_up(retry, retry->last_problem == GV_PROBLEM_NONE ? event->problem : retry->last_problem,
            effects);
}

static void on_refused(struct gv_retry *retry, const struct gv_retry_event *event,
                       struct gv_retry_effects *effects)
{
    retry->is_buffering = false;
    retry->has_buffered = false;
    if (event->problem == GV_PROBLEM_ABORTED) {
        gv_retry_drop_standby(retry, effects);
    }
    give_up(retry, event->problem, effects);
}

/* ---- HEAD ---- */

/* May the client get this response? That of prefill only when it finds an error in the request. */
static bool is_for_client(const struct gv_retry *retry, const struct gv_retry_event *event)
{
    return event->leg == retry->answer_leg || (event->status >= 400 && event->status <= 499);
}

static bool is_worth_retry(const struct gv_retry_event *event)
{
    return gv_retry_is_retryable(event->status) || (event->is_unfit && event->has_another);
}

static void begin_buffering(struct gv_retry *retry, const struct gv_retry_event *event,
                            uint64_t now_ms, struct gv_retry_effects *effects)
{
    cancel_other(retry, event->leg, effects);
    retry->is_buffering = true;
    retry->has_buffered = false;
    retry->buffer_leg = event->leg;
    retry->buffer_until_ms = now_ms + GV_RETRY_BUFFER_MS;
    effects->buffer = true;
}

/* Buffering is over; `is_whole`: the whole response is buffered. */
static void end_buffering(struct gv_retry *retry, const struct gv_retry_event *event, bool is_whole,
                          uint64_t now_ms, struct gv_retry_effects *effects)
{
    retry->is_buffering = false;
    retry->has_buffered = is_whole;
    if (!try_again(retry, event, now_ms, effects)) {
        give_up(retry, GV_PROBLEM_UPSTREAM_CLOSED, effects);
    }
}

/* The response has a retryable status, and the client got nothing yet. true: a retry follows. */
static bool retry_status(struct gv_retry *retry, const struct gv_retry_event *event,
                         uint64_t now_ms, struct gv_retry_effects *effects)
{
    if (event->is_throttled) {
        retry->throttled_until_ms = now_ms + event->retry_after_ms;
        effects->is_throttled = true;
    }
    if (!gv_retry_is_possible(retry, event, now_ms)) {
        return false;
    }
    if (is_for_client(retry, event)) {
        begin_buffering(retry, event, now_ms, effects);
        return true;
    }
    return try_again(retry, event, now_ms, effects);
}

/* The worker does not take over from an earlier attempt: it is overloaded, or it refuses the
 * request. Whatever it says is not for the client. */
static void refuse_to_resume(struct gv_retry *retry, const struct gv_retry_event *event,
                             uint64_t now_ms, struct gv_retry_effects *effects)
{
    if (event->is_throttled) {
        retry->throttled_until_ms = now_ms + event->retry_after_ms;
        effects->is_throttled = true;
    }
    retry->is_move_futile = !gv_retry_is_retryable(event->status);
    if (!is_worth_retry(event) || !try_again(retry, event, now_ms, effects)) {
        give_up(retry, GV_PROBLEM_UPSTREAM_CLOSED, effects);
    }
}

static void defer(struct gv_retry *retry, struct gv_retry_effects *effects)
{
    GV_ASSERT(gv_retry_may_defer(retry));
    retry->past_count += 1;
    retry->is_free = true;
    retry->last_cause = GV_CAUSE_STATUS;
    cancel_all(retry, effects);
    pick_again(retry, effects);
}

static void on_head(struct gv_retry *retry, const struct gv_retry_event *event, uint64_t now_ms,
                    struct gv_retry_effects *effects)
{
    retry->legs[event->leg].status = event->status;
    if (is_success(event->status)) {
        return;
    }
    if (event->is_deferred) {
        defer(retry, effects);
        return;
    }
    bool is_retryable = is_worth_retry(event);
    if (is_retryable) {
        bool has_stopped = event->cause == GV_CAUSE_CLOSED;
        report_failure(retry, event->leg, has_stopped ? GV_CAUSE_CLOSED : GV_CAUSE_STATUS, effects);
        retry->crash_count += gv_retry_is_crash(event) ? 1 : 0;
    }
    if ((retry->has_begun || retry->has_standby) && !gv_retry_is_answering(retry)) {
        refuse_to_resume(retry, event, now_ms, effects);
        return;
    }
    if (gv_retry_is_answering(retry)) {
        /* Decode has begun to answer, so it has the KV cache: the failure of prefill is too late to
         * matter. */
        GV_ASSERT(event->leg != retry->answer_leg);
        cancel_leg(retry, event->leg, effects);
        return;
    }
    bool for_client = is_for_client(retry, event);
    retry->last_problem = for_client ? GV_PROBLEM_NONE : GV_PROBLEM_PREFILL_FAILED;
    if (is_retryable && retry_status(retry, event, now_ms, effects)) {
        return;
    }
    if (!for_client) {
        give_up(retry, GV_PROBLEM_PREFILL_FAILED, effects);
        return;
    }
    cancel_other(retry, event->leg, effects);
    retry->answer_leg = event->leg;
}

/* ---- BODY, HELD, END ---- */

static void begin_relaying(struct gv_retry *retry, struct gv_retry_effects *effects)
{
    effects->has_answer = !retry->is_held;
    effects->relay = !retry->has_begun;
    effects->resume = retry->has_begun;
    effects->relay_leg = retry->answer_leg;
    retry->has_begun = true;
    retry->is_move_futile = false;
    gv_retry_drop_standby(retry, effects);
    gv_sm_move(&retry->sm, GV_RETRY_RELAYING);
}

static void on_body(struct gv_retry *retry, const struct gv_retry_event *event,
                    struct gv_retry_effects *effects)
{
    if (retry->is_buffering || event->leg != retry->answer_leg ||
        gv_retry_state(retry) != GV_RETRY_WAITING) {
        return;
    }
    if (event->kind == GV_RETRY_BODY) {
        begin_relaying(retry, effects);
    } else {
        effects->has_answer = !retry->is_held;
        retry->is_held = true;
    }
}

static void on_end(struct gv_retry *retry, const struct gv_retry_event *event, uint64_t now_ms,
                   struct gv_retry_effects *effects)
{
    retry->legs[event->leg].is_active = false;
    if (retry->is_buffering) {
        end_buffering(retry, event, true, now_ms, effects);
        return;
    }
    if (event->leg != retry->answer_leg) {
        return;
    }
    if (gv_retry_state(retry) == GV_RETRY_WAITING) {
        begin_relaying(retry, effects); /* a response without a body */
    }
    effects->finish = true;
    end(retry, effects);
}

/* ---- FAILED, MOVE, BUFFER_FULL ---- */

/* The client has got something since the last break, so that this one is the first attempt of a new
 * count. Crashes are never counted anew, because a request may kill engines after some output. */
static void count_anew(struct gv_retry *retry)
{
    retry->past_count = retry->attempt - 1;
}

/* The answer that is being relayed has broken. */
static void on_break(struct gv_retry *retry, const struct gv_retry_event *event, uint64_t now_ms,
                     struct gv_retry_effects *effects)
{
    count_anew(retry);
    if (!event->can_continue || !try_again(retry, event, now_ms, effects)) {
        give_up(retry, GV_PROBLEM_UPSTREAM_CLOSED, effects);
    }
}

static void on_failed(struct gv_retry *retry, const struct gv_retry_event *event, uint64_t now_ms,
                      struct gv_retry_effects *effects)
{
    retry->legs[event->leg].is_active = false;
    if (retry->is_buffering) {
        end_buffering(retry, event, false, now_ms, effects); /* its status was reported already */
        return;
    }
    if (event->is_free && !retry->is_free) {
        retry->is_free = true;
        retry->past_count += 1;
    }
    report_failure(retry, event->leg, event->cause, effects);
    retry->crash_count += gv_retry_is_crash(event) ? 1 : 0;
    if (gv_retry_is_answering(retry) && event->leg != retry->answer_leg) {
        return;
    }
    if (gv_retry_state(retry) == GV_RETRY_RELAYING) {
        on_break(retry, event, now_ms, effects);
        return;
    }
    retry->last_problem = gv_retry_problem(retry, event->leg, event->cause);
    retry->is_move_futile = event->cause == GV_CAUSE_BAD;
    if (!try_again(retry, event, now_ms, effects)) {
        give_up(retry, retry->last_problem, effects);
    }
}

static void on_move(struct gv_retry *retry, const struct gv_retry_event *event, uint64_t now_ms,
                    struct gv_retry_effects *effects)
{
    if (!gv_retry_may_move(retry, event)) {
        return;
    }
    retry->crash_count += gv_retry_is_crash(event) ? 1 : 0;
    if (gv_retry_state(retry) == GV_RETRY_RELAYING) {
        count_anew(retry);
    } else {
        retry->last_problem = gv_retry_problem(retry, event->leg, event->cause);
    }
    if (event->keeps_standby) {
        gv_retry_keep_standby(retry);
    }
    if (event->keeps_standby || event->cause == GV_CAUSE_DRAINED) {
        retry->last_cause = event->cause;
    } else {
        report_failure(retry, event->leg, event->cause, effects);
    }
    bool is_moved = try_again(retry, event, now_ms, effects);
    GV_ASSERT(is_moved);
}

static void on_buffer_full(struct gv_retry *retry, const struct gv_retry_event *event,
                           uint64_t now_ms, struct gv_retry_effects *effects)
{
    GV_ASSERT(retry->is_buffering && event->leg == retry->buffer_leg);
    cancel_leg(retry, event->leg, effects);
    end_buffering(retry, event, false, now_ms, effects);
}

/* ---- TICK ---- */

static void on_deadline(struct gv_retry *retry, struct gv_retry_effects *effects)
{
    if (retry->has_begun) {
        effects->cut = true;
    } else {
        effects->problem = GV_PROBLEM_UPSTREAM_TIMEOUT;
    }
    uint32_t late_leg = retry->answer_leg;
    if (retry->leg_count == 2 && effects->problem != GV_PROBLEM_NONE &&
        retry->legs[GV_LEG_PREFILL].is_active) {
        late_leg = GV_LEG_PREFILL; /* decode waits for prefill */
    }
    if (retry->leg_count > 0 && retry->legs[late_leg].is_active) {
        report_failure(retry, late_leg, GV_CAUSE_TIMEOUT, effects);
    }
    retry->is_buffering = false;
    end(retry, effects);
}

/* In BACKOFF: retry if a worker has become eligible, or if the one that throttled can be asked
 * again. Go on waiting until wake_at_ms, and then begin the next backoff or give up. */
static void tick_backoff(struct gv_retry *retry, const struct gv_retry_event *event,
                         uint64_t now_ms, struct gv_retry_effects *effects)
{
    bool is_over = now_ms >= retry->wake_at_ms;
    bool readmits = is_over && retry->throttled_until_ms > 0 && now_ms >= retry->throttled_until_ms;
    if ((event->has_another || readmits) && !gv_retry_is_budget_spent(retry, event)) {
        effects->readmit = readmits;
        retry->throttled_until_ms = readmits ? 0 : retry->throttled_until_ms;
        pick_again(retry, effects);
        return;
    }
    if (!is_over) {
        effects->back_off = true;
        return;
    }
    retry->attempt += 1;
    if (gv_retry_is_possible(retry, event, now_ms)) {
        back_off(retry, event, now_ms, effects);
        return;
    }
    give_up(retry,
            retry->last_problem == GV_PROBLEM_NONE ? GV_PROBLEM_UPSTREAM_CLOSED
                                                   : retry->last_problem,
            effects);
}

static void on_tick(struct gv_retry *retry, const struct gv_retry_event *event, uint64_t now_ms,
                    struct gv_retry_effects *effects)
{
    if (gv_retry_is_late(retry, now_ms)) {
        on_deadline(retry, effects);
    } else if (retry->is_buffering && now_ms >= retry->buffer_until_ms) {
        cancel_leg(retry, retry->buffer_leg, effects);
        end_buffering(retry, event, false, now_ms, effects);
    } else if (gv_retry_state(retry) == GV_RETRY_BACKOFF) {
        tick_backoff(retry, event, now_ms, effects);
    }
}

/* ---- the step ---- */

static void step_leg(struct gv_retry *retry, const struct gv_retry_event *event, uint64_t now_ms,
                     struct gv_retry_effects *effects)
{
    GV_ASSERT(event->leg < GV_PLAN_LEGS_MAX);
    if (!retry->legs[event->leg].is_active) {
        return;
    }
    switch (event->kind) {
    case GV_RETRY_HEAD:
        on_head(retry, event, now_ms, effects);
        return;
    case GV_RETRY_BODY:
    case GV_RETRY_HELD:
        on_body(retry, event, effects);
        return;
    case GV_RETRY_END:
        on_end(retry, event, now_ms, effects);
        return;
    case GV_RETRY_FAILED:
        on_failed(retry, event, now_ms, effects);
        return;
    case GV_RETRY_MOVE:
        on_move(retry, event, now_ms, effects);
        return;
    case GV_RETRY_BUFFER_FULL:
        on_buffer_full(retry, event, now_ms, effects);
        return;
    case GV_RETRY_PICKED:
    case GV_RETRY_NOT_PICKED:
    case GV_RETRY_REFUSED:
    case GV_RETRY_CLIENT_GONE:
    case GV_RETRY_TICK:
        break;
    }
    GV_ASSERT(false && "an event of a leg");
}

void gv_retry_step(struct gv_retry *retry, const struct gv_retry_event *event, uint64_t now_ms,
                   struct gv_retry_effects *effects)
{
    check(retry);
    *effects = (struct gv_retry_effects){.failed_leg = -1};
    if (gv_retry_state(retry) == GV_RETRY_ENDED) {
        return;
    }
    switch (event->kind) {
    case GV_RETRY_PICKED:
        on_picked(retry, event);
        break;
    case GV_RETRY_NOT_PICKED:
        on_not_picked(retry, event, effects);
        break;
    case GV_RETRY_HEAD:
    case GV_RETRY_BODY:
    case GV_RETRY_HELD:
    case GV_RETRY_END:
    case GV_RETRY_FAILED:
    case GV_RETRY_MOVE:
    case GV_RETRY_BUFFER_FULL:
        step_leg(retry, event, now_ms, effects);
        break;
    case GV_RETRY_REFUSED:
        on_refused(retry, event, effects);
        break;
    case GV_RETRY_CLIENT_GONE:
        retry->is_buffering = false;
        end(retry, effects);
        break;
    case GV_RETRY_TICK:
        on_tick(retry, event, now_ms, effects);
        break;
    }
    check(retry);
}
