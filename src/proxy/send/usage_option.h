/*
 * usage_option.h - asks an engine for the token counts of a stream whose client has not
 * (--stream-usage). The filter unasked_usage keeps them from the client.
 *
 * Each attempt decides anew: an engine that is not known to take the question gets the options
 * that the client has sent. One thread.
 */
#ifndef GV_PROXY_USAGE_OPTION_H
#define GV_PROXY_USAGE_OPTION_H

#include "proxy/request/request_internal.h"

/** Before the body for `worker` is made. Errors: GV_ENOMEM. */
GV_MUST_USE enum gv_err gv_usage_option_write(struct gv_request *request,
                                              const struct gv_worker *worker);

#endif
