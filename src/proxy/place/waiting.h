/*
 * waiting.h - wakes waiting requests. All waits use this: for the start of the node or a permit
 * (gate.h), for room at a worker (queueing.h), and for a worker after a failure (retry.h).
 *
 * A request that cannot proceed returns to the event loop. It is woken by any event that may have
 * unblocked it, and periodically by the proxy's tick. The request then checks its own condition
 * again, so a spurious wakeup is harmless. One thread.
 */
#ifndef GV_PROXY_WAITING_H
#define GV_PROXY_WAITING_H

#include "proxy/request/request_internal.h"

static inline void gv_wait_wake(struct gv_request *request)
{
    request->events->on_wake(request);
}

/** Set the request's timer to wake it at `until_ms` of the loop's clock. */
void gv_wait_until(struct gv_request *request, uint64_t until_ms);

/** Wake the request at `until_ms`, and also whenever a worker may have become eligible. */
void gv_wait_for_worker(struct gv_request *request, uint64_t until_ms);

/** Stop waking the request when workers change. Harmless without gv_wait_for_worker() before. */
void gv_wait_end(struct gv_request *request);

/** Wake all requests that wait for a worker: the registry has changed, or a worker has room
 * again. */
void gv_wait_wake_all(struct gv_proxy *proxy);

#endif
