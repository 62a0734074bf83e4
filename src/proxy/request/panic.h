/*
 * panic.h - sends a few requests to workers that are not healthy when no healthy one is left.
 *
 * Health checks and circuit breakers can be wrong about all workers at once. routing/panic.h has
 * the reason and the rate; this file chooses the worker. A worker is tried when its breaker is
 * open, or when it is not ready but has been ready before. It is never tried when it drains or was
 * refused, when this request has failed there already, or when it owes a response and has
 * sent nothing lately. The attempt counts as the trial request of an open breaker, so a few good
 * responses close it early.
 *
 * Who may call: legs.c and request.c. One loop.
 */
#ifndef GV_PROXY_PANIC_H
#define GV_PROXY_PANIC_H

#include "proxy/request/request_internal.h"

/**
 * Choose an unhealthy worker for leg `i`, after the usual choice ended with `problem`.
 *
 * Returns GV_PROBLEM_NONE and sets the leg's decision, or returns the problem that remains.
 */
enum gv_problem gv_panic_decide(struct gv_request *request, uint32_t i,
                                const struct gv_registry_view *view,
                                struct gv_dispatch_question *question, enum gv_problem problem);

/** Could a request that was already sent to an unhealthy worker be sent to another one? */
bool gv_panic_has_another(const struct gv_request *request, const struct gv_registry_view *view,
                          const struct gv_dispatch_question *question);

/** Was the leg sent to an unhealthy worker whose engine has sent nothing at all since? */
bool gv_panic_is_in_vain(const struct gv_request *request, const struct gv_leg *leg,
                         uint64_t now_ms);

/** The problem that the client sees: for a request that no unhealthy worker could answer either, it
 * is that no worker is available. */
enum gv_problem gv_panic_problem(const struct gv_request *request, enum gv_problem problem);

#endif
