/*
 * usage_option.h - sets "stream_options" in a request so that the engine reports the token counts
 * of a stream, although the client has not asked for them (--stream-usage). The filter in
 * unasked_usage.c removes the counts before they reach the client.
 *
 * This is decided for each attempt, because the workers may be of different kinds. An engine that
 * is not known to accept the option gets the client's own "stream_options". One thread.
 */
#ifndef GV_PROXY_USAGE_OPTION_H
#define GV_PROXY_USAGE_OPTION_H

#include "proxy/request/request_internal.h"

/** Set "stream_options" in request->body as `worker` needs them. Call this before
 * gv_request_body_make(). Errors: GV_ENOMEM. */
GV_MUST_USE enum gv_err gv_usage_option_write(struct gv_request *request,
                                              const struct gv_worker *worker);

#endif
