/*
 * gate.h - the checks that protect a node from overload. They need only the head of a request, so
 * they can refuse a request before its body is parsed. In their order:
 *
 * 1. The node has started, and so have its first workers. Otherwise the request waits.
 * 2. The tenant is within its rate limit. Otherwise the request gets 429 at once.
 * 3. The concurrency limiter (concurrency_limit.h) grants a permit. Otherwise the request waits in
 *    the limiter's queue, or is refused if that queue is full.
 *
 * The gate is "open" for a request that has passed all three. One thread.
 */
#ifndef GV_PROXY_GATE_H
#define GV_PROXY_GATE_H

#include "proxy/request/request_internal.h"

/** Open the gate for the request if it passes the checks now. If the gate stays closed without an
 * error, the request waits (waiting.h): call this again when it is woken. Returns GV_PROBLEM_NONE,
 * or the error for the client, explained in request->detail. */
enum gv_problem gv_gate_ask(struct gv_request *request);

static inline bool gv_gate_is_open(const struct gv_request *request)
{
    return request->gate.opened_us > 0;
}

/** Give the permit back while the request waits for room at a worker (queueing.h), so that the
 * request does not block others whose workers have room. */
void gv_gate_lend_permit(struct gv_request *request);

/** Get a permit again after gv_gate_lend_permit(), before choosing a worker. true: the request has
 * a permit, or needs none. false: call this again when the request is woken, which happens when the
 * permit is granted, and periodically. */
bool gv_gate_reclaim_permit(struct gv_request *request);

/** The request has finished: give back its permit, or its place in the queue. */
void gv_gate_leave(struct gv_request *request);

/** Handle GV_MESSAGE_ADMITTED: hand the permit to the ticket's request, and free the ticket. */
void gv_gate_deliver(struct gv_ticket *ticket);

#endif
