/*
 * gate.h - the limits that protect a node. They need only the head of a request, so one that they
 * refuse costs no reading. In their order:
 *
 *   1. The node has started, and so have its first workers. Else the request waits.
 *   2. Its tenant is within its rate limit. Else it gets 429 at once.
 *   3. Admission (admission.h) gives it a permit. Else it waits in that queue, if there is room.
 *
 * One thread.
 */
#ifndef GV_PROXY_GATE_H
#define GV_PROXY_GATE_H

#include "proxy/request/request_internal.h"

/** Let the request through if that is possible now; else it waits (waiting.h), and asks again.
 * Returns GV_PROBLEM_NONE, or the error for the client, explained in request->detail. */
enum gv_problem gv_gate_ask(struct gv_request *request);

static inline bool gv_gate_is_open(const struct gv_request *request)
{
    return request->gate.opened_us > 0;
}

/** The request waits for room at a worker (queueing.h). Others, which have room, get its permit. */
void gv_gate_lend_permit(struct gv_request *request);

/** Before such a request chooses a worker: may it? false: it has to ask again, and is usually woken
 * when it has a permit. */
bool gv_gate_reclaim_permit(struct gv_request *request);

/** The request has finished: give back its permit, or its place in the queue. */
void gv_gate_leave(struct gv_request *request);

/** The message of a ticket has arrived: its request has a permit. Frees the ticket. */
void gv_gate_deliver(struct gv_ticket *ticket);

#endif
