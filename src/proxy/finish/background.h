/*
 * background.h - bills the responses that an engine generates for tenants in the background.
 *
 * The request for such a response ends at once, while the engine keeps generating, whether or not
 * the client ever fetches the result. So the node keeps the tokens reserved at the tenant's limits,
 * and polls the engine until the response has ended. Then it writes a second line to the access
 * log, with the same request id and the token counts, which the first line lacks. If the engine
 * reports no counts, as after a cancellation or a restart, the bill has only the prompt and what
 * the client was sent. The limits also get a guess from the time for which the response has run.
 *
 * A node that stops saves the bills that are still open, and goes on polling after its next start.
 * One thread.
 */
#ifndef GV_PROXY_BACKGROUND_H
#define GV_PROXY_BACKGROUND_H

#include "proxy/request/request_internal.h"

/* Limit of tenants: Background responses that one thread of a node polls until they end. Beyond: A
 * further one gets 503. */
#define GV_BACKGROUND_MAX 4096u
/* Limit of tenants, in ms: The time for which the polls for a background response may fail. Beyond:
 * Only its prompt is billed, as an estimate. */
#define GV_BACKGROUND_SILENCE_MS 60000u

/** false: the request of a tenant would start a response that this thread has no room to poll. */
bool gv_background_has_room(const struct gv_request *request);

/**
 * Begin to poll if the request, which has ended as `record` says, leaves a tenant's response
 * running at the worker of `leg`. Returns true if so: request->charge is taken over, and the caller
 * must bill nothing. If there is no memory to poll the response, this returns false and sets the
 * guessed tokens of `record->spent` to the most that the response can cost.
 */
bool gv_background_follow(struct gv_request *request, const struct gv_leg *leg,
                          struct gv_access_record *record);

/** Send the polls that are due. A response whose worker is gone, or has answered no poll for
 * GV_BACKGROUND_SILENCE_MS, is billed as an estimate. */
void gv_backgrounds_tick(struct gv_proxy *proxy, uint64_t now_ms);

/** Should a node that drains wait for responses to end? A node without a cluster saves them at
 * once if it can, since nobody could fetch them meanwhile. One in a cluster may never return. */
bool gv_backgrounds_delay_stop(const struct gv_proxy *proxy);

/** Take over the bills that the node has saved when it last stopped. It blocks. */
void gv_backgrounds_restore(struct gv_proxy *proxy);

/** Save the open bills, because the node stops, or else bill them as estimates. It blocks. Call
 * this before gv_aborts_end(), since the polls are among the calls in proxy->worker_calls. */
void gv_backgrounds_end(struct gv_proxy *proxy);

#endif
