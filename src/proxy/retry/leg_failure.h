/*
 * leg_failure.h - what follows when a leg fails: its attempt is closed, and the failure is put down
 * to the worker or to the request.
 *
 * A circuit breaker must not open because one client repeats a request that no worker can serve.
 * The failures of a request are remembered, and compared when it is tried at another worker:
 *
 *   - It fails there in the same way: the request is the cause, and neither breaker counts it.
 *   - It succeeds there: the worker was the cause, and its breaker counts the failure after all.
 *
 * One thread.
 */
#ifndef GV_PROXY_LEG_FAILURE_H
#define GV_PROXY_LEG_FAILURE_H

#include "proxy/place/legs.h"

/** Report the failure of leg `i` by `cause` to the breaker of its worker, unless that was done. */
void gv_leg_failure_report(struct gv_request *request, uint32_t i, enum gv_cause cause);

/** Carry out the effects that close an attempt: report a failed leg and exclude its worker, count a
 * retry, begin to buffer a response, and end the legs that are cancelled. */
void gv_leg_failure_apply(struct gv_request *request, const struct gv_retry_effects *effects);

/** Report and log the failure of leg `i`, whose retry is under way already. */
void gv_leg_failure_note_replaced(struct gv_request *request, uint32_t i, enum gv_cause cause);

/** Leg `i` got a good response: count the request's failures at other workers after all. */
void gv_leg_failure_revise(struct gv_request *request, uint32_t i);

/** The error that the client gets for `problem`. If the request was tried at unhealthy workers for
 * lack of healthy ones, their failure is reported as "no worker is available". */
enum gv_problem gv_leg_failure_problem(const struct gv_request *request, enum gv_problem problem);

#endif
