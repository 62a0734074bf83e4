/* retry_rules.c - see retry_rules.h. */
#include "proxy/retry/retry_rules.h"

#include "grapevine/base/assert.h"
#include <math.h>

enum gv_problem gv_retry_problem(const struct gv_retry *retry, uint32_t leg, enum gv_cause cause)
{
    if (retry->leg_count == 2 && leg == GV_LEG_PREFILL && cause != GV_CAUSE_TIMEOUT &&
        cause != GV_CAUSE_SILENT && cause != GV_CAUSE_KEY) {
        return GV_PROBLEM_PREFILL_FAILED;
    }
    switch (cause) {
    case GV_CAUSE_CONNECT:
    case GV_CAUSE_TLS:
        return GV_PROBLEM_UPSTREAM_CONNECT;
    case GV_CAUSE_TIMEOUT:
    case GV_CAUSE_SILENT:
        return GV_PROBLEM_UPSTREAM_TIMEOUT;
    case GV_CAUSE_BAD:
        return GV_PROBLEM_UPSTREAM_BAD;
    case GV_CAUSE_KEY:
        return retry->is_at_provider ? GV_PROBLEM_PROVIDER_REFUSED : GV_PROBLEM_UPSTREAM_KEY;
    case GV_CAUSE_CLOSED:
    case GV_CAUSE_STATUS:
    case GV_CAUSE_DRAINED:
        return GV_PROBLEM_UPSTREAM_CLOSED;
    case GV_CAUSE_NONE:
    case GV_CAUSE_COUNT:
        break;
    }
    GV_ASSERT(false && "a failed leg has a cause");
    return GV_PROBLEM_INTERNAL;
}

uint32_t gv_retry_attempts(const struct gv_retry *retry)
{
    return retry->attempt - retry->past_count;
}

/* The backoff before attempt n + 1, where `attempt` is n; at most the maximum. `jitter` is in
 * [0, 1). */
static uint64_t backoff_ms(const struct gv_retry_limits *limits, uint32_t attempt, double jitter)
{
    double base =
        (double)limits->initial_backoff_ms * pow(limits->backoff_multiplier, (double)(attempt - 1));
    double max = (double)limits->max_backoff_ms;
    double factor = 1.0 + limits->jitter_factor * (2.0 * jitter - 1.0);
    double backoff = fmin(fmin(base, max) * factor, max);
    return backoff <= 0.0 ? 0 : (uint64_t)backoff;
}

bool gv_retry_is_late(const struct gv_retry *retry, uint64_t at_ms)
{
    return retry->limits.total_ms > 0 && at_ms >= retry->started_at_ms + retry->limits.total_ms;
}

/* Can the worker that throttled last be asked again within the longest backoff? */
static bool can_wait_for_throttled(const struct gv_retry *retry, uint64_t now_ms)
{
    return retry->throttled_until_ms > 0 &&
           (retry->throttled_until_ms <= now_ms ||
            retry->throttled_until_ms - now_ms <= retry->limits.max_backoff_ms);
}

uint64_t gv_retry_wake_at_ms(const struct gv_retry *retry, const struct gv_retry_event *event,
                             uint64_t now_ms)
{
    uint64_t at_ms = now_ms + backoff_ms(&retry->limits, gv_retry_attempts(retry), event->jitter);
    return can_wait_for_throttled(retry, now_ms) && at_ms < retry->throttled_until_ms
               ? retry->throttled_until_ms
               : at_ms;
}

bool gv_retry_is_crash(const struct gv_retry_event *event)
{
    return event->cause == GV_CAUSE_CLOSED && event->was_sent;
}

bool gv_retry_has_attempt(const struct gv_retry *retry)
{
    return gv_retry_attempts(retry) < retry->limits.max_attempts &&
           retry->crash_count < GV_RETRY_CRASHES_MAX;
}

bool gv_retry_is_charged(const struct gv_retry *retry, enum gv_cause cause)
{
    return !retry->has_begun && !retry->is_at_provider && !retry->is_free &&
           cause != GV_CAUSE_CONNECT && cause != GV_CAUSE_CLOSED && cause != GV_CAUSE_SILENT &&
           cause != GV_CAUSE_KEY;
}

bool gv_retry_may_wait(const struct gv_retry *retry)
{
    uint32_t attempts = gv_retry_attempts(retry);
    return !retry->has_begun && !gv_retry_is_charged(retry, retry->last_cause) &&
           (attempts + 2 <= retry->limits.max_attempts || (attempts == 0 && retry->is_free)) &&
           retry->crash_count + 2 <= GV_RETRY_CRASHES_MAX;
}

/* No new engine would accept a key that this one has refused. */
bool gv_retry_can_pick(const struct gv_retry *retry, const struct gv_retry_event *event)
{
    return event->has_another || (event->can_wait && !retry->has_standby &&
                                  retry->last_cause != GV_CAUSE_KEY && gv_retry_may_wait(retry));
}

bool gv_retry_is_budget_spent(const struct gv_retry *retry, const struct gv_retry_event *event)
{
    return event->budget_spent && gv_retry_is_charged(retry, retry->last_cause);
}

bool gv_retry_is_possible(const struct gv_retry *retry, const struct gv_retry_event *event,
                          uint64_t now_ms)
{
    if (!gv_retry_has_attempt(retry) || gv_retry_is_budget_spent(retry, event)) {
        return false;
    }
    return gv_retry_can_pick(retry, event) ||
           (!retry->has_standby && (event->may_recover || can_wait_for_throttled(retry, now_ms)) &&
            !gv_retry_is_late(retry, gv_retry_wake_at_ms(retry, event, now_ms)));
}

bool gv_retry_may_defer(const struct gv_retry *retry)
{
    return gv_retry_state(retry) == GV_RETRY_WAITING && retry->limits.max_attempts > 1 &&
           !retry->has_begun && !retry->is_held && !retry->has_standby && !retry->is_buffering &&
           !retry->is_at_provider && !retry->is_free &&
           gv_retry_attempts(retry) + 1 <= retry->limits.max_attempts &&
           retry->crash_count + 2 <= GV_RETRY_CRASHES_MAX;
}

bool gv_retry_may_move(const struct gv_retry *retry, const struct gv_retry_event *event)
{
    if (!retry->legs[event->leg].is_active || retry->is_buffering || !event->can_continue ||
        !event->has_another || (gv_retry_is_answering(retry) && event->leg != retry->answer_leg)) {
        return false;
    }
    if (retry->crash_count + (gv_retry_is_crash(event) ? 1 : 0) >= GV_RETRY_CRASHES_MAX) {
        return false;
    }
    if (gv_retry_state(retry) == GV_RETRY_RELAYING) { /* attempts are counted anew */
        return retry->limits.max_attempts > 1;
    }
    return gv_retry_has_attempt(retry) &&
           !(event->budget_spent && gv_retry_is_charged(retry, event->cause));
}

bool gv_retry_is_retryable(uint16_t status)
{
    return status == 408 || status == 429 || status == 500 || status == 502 || status == 503 ||
           status == 504 || status == 529;
}
