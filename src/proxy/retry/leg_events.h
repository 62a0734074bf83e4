/*
 * leg_events.h - turns what the worker of a leg does, or fails to do, into an event of the retry
 * state machine, with what that needs to know of other workers. One thread.
 */
#ifndef GV_PROXY_LEG_EVENTS_H
#define GV_PROXY_LEG_EVENTS_H

#include "proxy/place/legs.h"

/** Leg `i` could not be sent. It is released. */
struct gv_retry_event gv_leg_events_not_sent(struct gv_request *request, uint32_t i);

/** Leg `i` has failed by `cause`. It is released. If nothing of its answer is missing that a worker
 * would have to make, the client gets the rest, and the event is the end. */
struct gv_retry_event gv_leg_events_broke(struct gv_request *request, uint32_t i,
                                          enum gv_cause cause);

/** Does `status`, from the worker of leg `i`, refuse an API key that the client has not chosen?
 * That is a failure of the worker, by GV_CAUSE_KEY. */
bool gv_leg_events_is_key_refused(const struct gv_request *request, uint32_t i, uint16_t status);

/** The response of leg `i` has its first verdict. */
struct gv_retry_event gv_leg_events_head(struct gv_request *request, uint32_t i);

/** By what cause a leg has failed that holds an error behind its output. NONE: no other worker
 * would do better. */
enum gv_cause gv_leg_events_cause(const struct gv_leg *leg);

/** The response that is buffered before a retry has ended, or else is too large. */
struct gv_retry_event gv_leg_events_buffered(struct gv_request *request, uint32_t i,
                                             bool has_ended);

/** Time has passed, or the workers have changed. */
struct gv_retry_event gv_leg_events_tick(struct gv_request *request);

/** Tell the activity table which engines owe this request output. true: one has gone silent before
 * the answer has begun, and `*event` is set. */
bool gv_leg_events_find_silence(struct gv_request *request, uint64_t now_ms,
                                struct gv_retry_event *event);

#endif
