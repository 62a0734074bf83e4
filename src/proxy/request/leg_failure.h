/*
 * leg_failure.h - is a failed leg the fault of the worker, or of the request?
 *
 * A circuit breaker must not open because one client repeats a request that no worker can serve.
 * The failures of a request are remembered, and compared when it is tried at another worker:
 *
 *   - It fails there in the same way: the request is the cause, and neither breaker counts it.
 *   - It succeeds there: the worker was the cause, and its breaker counts the failure after all.
 *
 * Who may call: request.c. One thread.
 */
#ifndef GV_PROXY_LEG_FAILURE_H
#define GV_PROXY_LEG_FAILURE_H

#include "proxy/request/legs.h"

/** Equal bodies have equal fingerprints. Any thread. */
uint64_t gv_leg_failure_fingerprint(const struct gv_fingerprint_secret *secret,
                                    struct gv_slice body);

/** Compute the fingerprint of request->body, if that was not done, before the body changes. */
void gv_leg_failure_remember_body(struct gv_request *request);

/** Report the failure of leg `i` by `cause` to the breaker of its worker, unless that was done. */
void gv_leg_failure_report(struct gv_request *request, uint32_t i, enum gv_cause cause);

/** Carry out effects->failed_leg: report to the breakers (also of the other ranks, when the engine
 * failed), to health checks and to the log, and exclude the worker from further attempts. */
void gv_leg_failure_apply(struct gv_request *request, const struct gv_retry_effects *effects);

/** Leg `i` got a good response: count the request's failures at other workers after all. */
void gv_leg_failure_revise(struct gv_request *request, uint32_t i);

#endif
