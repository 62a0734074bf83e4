/*
 * usage_asking.h - asks an engine for the token counts of a stream whose client has not
 * (--stream-usage). The filter unasked_usage keeps them from the client.
 *
 * The member is added to request->body, so that retries and continuations ask as well. One thread.
 */
#ifndef GV_PROXY_USAGE_ASKING_H
#define GV_PROXY_USAGE_ASKING_H

#include "proxy/request/request_internal.h"

/** Before the body for `worker` is made. If the engine is not asked, the counts are estimated. */
void gv_usage_ask(struct gv_request *request, const struct gv_worker *worker);

#endif
