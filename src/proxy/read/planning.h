/*
 * planning.h - parses the body of a request and makes its plan (plan_builder.h).
 *
 * Reading and hashing takes milliseconds per megabyte. So that one client with a large body does
 * not hold up the others of the loop, such a body (api/effort.h) is read on another thread, which
 * owns the body meanwhile. A compressed body is unpacked first (unpacking.h).
 *
 * The body of a request that waits at the gate (gate.h) is read during that wait; this is called an
 * early reading. A plan depends on the workers and the options, so it is made again if either has
 * changed by the time the gate opens.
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

/** Must an early reading be repeated, now that the gate is open? true at most once per request. */
bool gv_planning_is_outdated(struct gv_request *request);

/** Free the plan. If another thread still reads the body, its result will be discarded. Harmless
 * when repeated. */
void gv_planning_drop(struct gv_request *request);

#endif
