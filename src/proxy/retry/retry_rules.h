/*
 * retry_rules.h - the conditions of the retry state machine: is another attempt allowed, when does
 * it begin, and what is the client told if there is none?
 *
 * Pure.
 */
#ifndef GV_PROXY_RETRY_RULES_H
#define GV_PROXY_RETRY_RULES_H

#include "grapevine/proxy/retry.h"

/** Attempts that count against the limit. */
uint32_t gv_retry_attempts(const struct gv_retry *retry);

/** Is the time of the whole request over at `at_ms`? */
bool gv_retry_is_late(const struct gv_retry *retry, uint64_t at_ms);

/** Do the limits on attempts and crashes allow another attempt? */
bool gv_retry_has_attempt(const struct gv_retry *retry);

/** Does the retry budget forbid a retry after the last failure? */
bool gv_retry_is_budget_spent(const struct gv_retry *retry, const struct gv_retry_event *event);

/** Would placement find a worker for a retry now, or let it wait for one? */
bool gv_retry_can_pick(const struct gv_retry *retry, const struct gv_retry_event *event);

/** When a backoff that begins now ends: not before a throttling worker can be asked again. */
uint64_t gv_retry_wake_at_ms(const struct gv_retry *retry, const struct gv_retry_event *event,
                             uint64_t now_ms);

/** A retry needs an attempt, a token of the retry budget, and a worker, now or before the deadline.
 */
bool gv_retry_is_possible(const struct gv_retry *retry, const struct gv_retry_event *event,
                          uint64_t now_ms);

/** The error for the client when no attempt follows the failure of `leg`. */
enum gv_problem gv_retry_problem(const struct gv_retry *retry, uint32_t leg, enum gv_cause cause);

/** Does the event count towards GV_RETRY_CRASHES_MAX? */
bool gv_retry_is_crash(const struct gv_retry_event *event);

#endif
