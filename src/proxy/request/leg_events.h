/*
 * leg_events.h - what the worker of a leg does, as events of the retry state machine: its head, its
 * body, its end, or a failure.
 *
 * On their way to the client the bytes pass everything that may change them: counts of cached
 * tokens, the merged answer of a pair, a continued stream, a held answer.
 *
 * Who may call: request.c. One thread.
 */
#ifndef GV_PROXY_LEG_EVENTS_H
#define GV_PROXY_LEG_EVENTS_H

#include "proxy/request/legs.h"

/** For gv_legs_start(): the owner is the request. */
extern const struct gv_upstream_events gv_leg_events;

/** Leg `i` could not be sent. Returns the event that says so. */
struct gv_retry_event gv_leg_events_not_sent(struct gv_request *request, uint32_t i);

/** Leg `i` has failed by `cause`: end it, and continue or repeat the request elsewhere. */
void gv_leg_events_broke(struct gv_request *request, uint32_t i, enum gv_cause cause);

#endif
