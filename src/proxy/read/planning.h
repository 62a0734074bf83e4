/*
 * planning.h - reads the body of a request and makes its plan (plan.h).
 *
 * Reading and hashing takes milliseconds per megabyte. So that one client with a large body does
 * not hold up the others of the loop, such a body (http/effort.h) is read on another thread.
 * Until then its body belongs to that thread. A compressed one is unpacked first (unpacking.h).
 *
 * A request that waits at the gate is read meanwhile, so that its model and its prompt are known. A
 * plan rests on the workers and the options; if those change before the gate opens, it is made
 * again.
 */
#ifndef GV_PROXY_PLANNING_H
#define GV_PROXY_PLANNING_H

#include "proxy/request/request_internal.h"

/** Read request->body, and set request->prompt and request->plan, or else request->reading.problem
 * and request->detail. If gv_planning_is_running() afterwards, the event on_body_read follows. */
void gv_planning_start(struct gv_request *request);

static inline bool gv_planning_is_running(const struct gv_request *request)
{
    return request->reading.job != NULL || request->reading.unpacking != NULL;
}

/** The gate is open: must the body be read again? true at most once for a request. */
bool gv_planning_is_outdated(struct gv_request *request);

/** Free the plan, or forget the reading that is under way. Harmless when repeated. */
void gv_planning_drop(struct gv_request *request);

#endif
