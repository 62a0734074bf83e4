/*
 * planning.h - reads the body of a request and makes its plan (plan.h).
 *
 * Reading and hashing takes milliseconds per megabyte. So that one client with a large body does
 * not hold up the others of the loop, such a body (http/effort.h) is read on another thread.
 * Until then the request waits in the state CHOOSING, and its body belongs to that thread.
 *
 * Who may call: request.c.
 */
#ifndef GV_PROXY_PLANNING_H
#define GV_PROXY_PLANNING_H

#include "proxy/request/request_internal.h"

/** Read request->body and set request->plan. Calls gv_request_planned(): at once, or later for a
 * large body. */
void gv_planning_start(struct gv_request *request);

/** The request has ended. Harmless when its plan is made. */
void gv_planning_cancel(struct gv_request *request);

#endif
