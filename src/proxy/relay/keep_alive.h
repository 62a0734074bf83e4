/*
 * keep_alive.h - sends an event that clients ignore to a stream that has got nothing for
 * --sse-keepalive-secs, whatever it waits for: a worker, a prefill, the end of a tool call that is
 * held, or a continuation. Clients and proxies in front give up on a silent connection.
 *
 * The first event needs a head, and so a status of 200: an error after that is an event (relay.h).
 * Silence is noticed by the count of bytes sent, so that a token costs nothing here. One thread.
 */
#ifndef GV_PROXY_KEEP_ALIVE_H
#define GV_PROXY_KEEP_ALIVE_H

#include "proxy/request/request_internal.h"

/** Does the request, which has a plan, get such events? Then its engine must not compress. */
static inline bool gv_keep_alive_is_on(const struct gv_request *request)
{
    return request->plan.stream && request->proxy->shared->config->sse_keepalive_ms > 0 &&
           gv_api_get(request->client->api)->answer != NULL;
}

/** Send an event if one is due. */
void gv_keep_alive_tick(struct gv_request *request, uint64_t now_ms);

#endif
