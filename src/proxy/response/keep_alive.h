/*
 * keep_alive.h - keeps the stream of a request alive that has had to wait for a worker (holding.h),
 * from then until its first output. Clients and proxies in front give up on a silent connection.
 *
 * The first event needs a head, and so a status of 200: an error after that is an event (relay.h).
 * That is why a request that has not waited gets none. One thread.
 */
#ifndef GV_PROXY_KEEP_ALIVE_H
#define GV_PROXY_KEEP_ALIVE_H

#include "proxy/request/request_internal.h"

/** The request begins to wait. Does nothing unless it asks for a stream of events. */
void gv_keep_alive_begin(struct gv_request *request);

/** May the client get a head before the engine has sent one? */
static inline bool gv_keep_alive_is_on(const struct gv_request *request)
{
    return request->holding.keep_alive_at_ms > 0;
}

/** Send an event if one is due. */
void gv_keep_alive_tick(struct gv_request *request, uint64_t now_ms);

#endif
