/*
 * legs.h - the proxy's side of placement (routing/placement/placement.h): picks the workers of a
 * request's legs, finds out whether other workers are left for a retry, and reports outcomes to the
 * circuit breakers. What a leg holds is given back exactly once, by gv_leg_release(). One thread.
 */
#ifndef GV_PROXY_LEGS_H
#define GV_PROXY_LEGS_H

#include "proxy/request/request_internal.h"

/** Report the outcome of this leg to the breaker of its worker. Only the first report counts. */
void gv_leg_report(struct gv_request *request, struct gv_leg *leg, enum gv_breaker_outcome outcome);

/** The outcome that a circuit breaker records for a response with this verdict. Only a fault of the
 * engine counts as a failure. */
enum gv_breaker_outcome gv_leg_outcome(struct gv_verdict verdict);

/** The number of retries that the retry budget of the request's loop allows now. */
uint32_t gv_legs_budget(struct gv_request *request);

/** The response to leg `i` has a status of success: the model exists, so record the decision unless
 * that was done when the request was sent. */
void gv_leg_on_success(struct gv_request *request, uint32_t i);

/** End the leg if it still runs, and give back what it holds. Harmless when repeated. */
void gv_leg_release(struct gv_request *request, struct gv_leg *leg);

/** The query with which the next attempt would ask for the worker of `leg`. */
struct gv_placement_query gv_legs_query(struct gv_request *request, uint32_t leg);

#define GV_LEGS_NO_WORKER UINT32_MAX

/** The index to exclude after a failure of this leg by `cause`: that of its engine, with all its
 * ranks, when no connection could be made, else that of the worker. */
uint32_t gv_leg_exclusion(const struct gv_request *request, const struct gv_leg *leg,
                          enum gv_cause cause);

/** The value of the first of the --routing-key-headers that the request has; may be empty. */
struct gv_slice gv_legs_routing_key(const struct gv_request *request);

/** Say in `event` whether a retry is possible: has_another, may_recover, budget_spent and jitter.
 * `but`, a worker that has just failed, is counted as excluded; it may be GV_LEGS_NO_WORKER. */
void gv_legs_find_alternatives(struct gv_request *request, uint32_t but,
                               struct gv_retry_event *event);

/** No connection to the engine of this leg could be made: report a failure to the breakers of its
 * other ranks, too. */
void gv_leg_report_ranks(struct gv_request *request, const struct gv_leg *leg);

/** Choose the workers of all legs, write their requests, and count and record the decisions.
 * Returns GV_PROBLEM_NONE, or the error for the client, explained in request->detail; then nothing
 * was counted. If hold->reason is set, the error is not for the client: the request has to wait for
 * room at a worker. `queue_status` is its position in the queue, on which that decision depends. */
enum gv_problem gv_legs_choose(struct gv_request *request,
                               const struct gv_queue_status *queue_status, struct gv_hold *hold);

/** Record in the trie that the decode worker of a vLLM pair has the prompt. Call this once that
 * worker has been sent its request, which happens only after prefill. */
void gv_legs_record_decode(struct gv_request *request);

/** May the next attempt use the worker with this index although it has just failed? That is so if
 * the other worker of its pair may be at fault, or if the worker has another method left by which
 * to continue the answer. */
bool gv_legs_may_reuse_worker(const struct gv_request *request, uint32_t index);

/** Suspend or resume the leg's report to its circuit breaker. While the report is deferred, not
 * even gv_leg_release() makes it. Defer only a report that is still due
 * (reservation.is_admitted). */
static inline void gv_leg_defer_report(struct gv_leg *leg, bool is_deferred)
{
    leg->reservation.is_admitted = !is_deferred;
}

#endif
