/*
 * waiting.h - the one way in which a request waits: for the start of its node or for a permit
 * (gate.h), for room at a worker (queueing.h), or for a worker after a failure (BACKOFF in
 * retry.h).
 *
 * A request that cannot go on returns to the loop. Whatever may have changed that wakes it, and it
 * looks for itself whether it can go on now; so a needless wake is harmless. Every tick of the
 * proxy wakes it, too. One thread.
 */
#ifndef GV_PROXY_WAITING_H
#define GV_PROXY_WAITING_H

#include "proxy/request/request_internal.h"

static inline void gv_wait_wake(struct gv_request *request)
{
    request->events->on_wake(request);
}

/** Also wake the request at `until_ms`. */
void gv_wait_until(struct gv_request *request, uint64_t until_ms);

/** The same, and whenever a worker may have become eligible. */
void gv_wait_for_worker(struct gv_request *request, uint64_t until_ms);

/** It waits for a worker no more. Harmless when it does not. */
void gv_wait_end(struct gv_request *request);

/** The registry has changed, or a reservation was released: wake all that wait for a worker. */
void gv_wait_wake_all(struct gv_proxy *proxy);

#endif
