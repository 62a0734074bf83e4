/*
 * keep_alive.h - sends an event that clients ignore to a stream that has been idle for
 * --sse-keepalive-secs, because clients and proxies in front give up on a silent connection. The
 * stream may be waiting for a worker, a prefill, the end of a held tool call, or a continuation.
 *
 * The first event needs a response head, which fixes the status at 200. A later error is therefore
 * sent as an event (relay.h). Each tick compares the count of bytes sent with the previous count,
 * so relaying a token does no extra work. One thread.
 */
#ifndef GV_PROXY_KEEP_ALIVE_H
#define GV_PROXY_KEEP_ALIVE_H

#include "proxy/request/request_internal.h"

/** Does the request get keep-alive events? If so, its engine must not compress the answer. The
 * request must have a plan. */
static inline bool gv_keep_alive_is_on(const struct gv_request *request)
{
    return request->plan.stream && request->proxy->shared->config->sse_keepalive_ms > 0 &&
           gv_api_get(request->client->api)->answer != NULL;
}

/** Send an event if one is due. */
void gv_keep_alive_tick(struct gv_request *request, uint64_t now_ms);

#endif
