/*
 * background.h - bills the responses that an engine generates for tenants in the background.
 *
 * The request for such a response ends at once, while the engine goes on, whether or not the client
 * ever fetches the result. So the node keeps the request's reservation, and asks the engine for the
 * response until it has ended. Then it writes a second access line, with the tokens and the id of
 * the request; the first one has no tokens. Where the engine tells no counts, as after a
 * cancellation or a restart, they are estimated from the time. One thread.
 */
#ifndef GV_PROXY_BACKGROUND_H
#define GV_PROXY_BACKGROUND_H

#include "proxy/request/request_internal.h"

/* Limit of tenants: Responses in the background that one thread of a node follows until they end.
 * Beyond: A further one is billed at once, as an estimate with its `max_output_tokens`. */
#define GV_BACKGROUND_MAX 4096u
/* Limit of tenants, in ms: The time for which an engine may not answer the question for a response
 * in the background. Beyond: The response is billed as an estimate. */
#define GV_BACKGROUND_SILENCE_MS 60000u

/**
 * The request has ended as `record` says. true: its engine still works on it, and the bill and
 * request->charge are taken over. With false, `record->spent` may have been raised to all that the
 * response can still cost.
 */
bool gv_background_follow(struct gv_request *request, const struct gv_leg *leg,
                          struct gv_access_record *record);

/** Ask for the responses whose turn it is. */
void gv_backgrounds_tick(struct gv_proxy *proxy, uint64_t now_ms);

/** The node stops: bill all responses as estimates. Call it before proxy->aborts are cancelled. */
void gv_backgrounds_end(struct gv_proxy *proxy);

#endif
