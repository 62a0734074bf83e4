/*
 * leg_events.h - turns a response, a failure or the silence of a leg's worker into an event for the
 * retry state machine (retry.h). An event that may lead to a retry also says whether another worker
 * is available. The caller passes the event on with gv_request_report(). One thread.
 */
#ifndef GV_PROXY_LEG_EVENTS_H
#define GV_PROXY_LEG_EVENTS_H

#include "proxy/place/legs.h"

/** Release leg `i`, whose request could not be sent, and return the FAILED event. */
struct gv_retry_event gv_leg_events_not_sent(struct gv_request *request, uint32_t i);

/** Release leg `i`, which has failed by `cause`, and return the FAILED event. If the worker had
 * already generated the whole answer, send the closing events to the client and return END
 * instead. */
struct gv_retry_event gv_leg_events_broke(struct gv_request *request, uint32_t i,
                                          enum gv_cause cause);

/** Does `status`, from the worker of leg `i`, refuse an API key that the operator has configured?
 * The client cannot correct such a key, so this counts as a failure of the worker
 * (GV_CAUSE_KEY). */
bool gv_leg_events_is_key_refused(const struct gv_request *request, uint32_t i, uint16_t status);

/** A worker's Retry-After in ms. It is capped at a day, so that no deadline can overflow. */
uint64_t gv_leg_events_retry_after_ms(uint64_t seconds);

/** Return the HEAD event for leg `i`, whose response has got its first verdict. If a successful
 * response does not fit the stream that the client already has, the leg fails instead. */
struct gv_retry_event gv_leg_events_head(struct gv_request *request, uint32_t i);

/** The cause of failure that corresponds to the verdict of the leg's reader. It is GV_CAUSE_NONE if
 * the verdict is no failure, or an error that another worker would return as well. */
enum gv_cause gv_leg_events_cause(const struct gv_leg *leg);

/** Return the event that ends the buffering of an error response before a retry: END if the
 * response `has_ended` and was copied whole, and otherwise BUFFER_FULL. */
struct gv_retry_event gv_leg_events_buffered(struct gv_request *request, uint32_t i,
                                             bool has_ended);

/** Return the TICK event, for when time has passed or the workers have changed. */
struct gv_retry_event gv_leg_events_tick(struct gv_request *request);

/** Record in the activity table which engines this request is waiting for. Returns true and sets
 * `*event` if one of them was tried in panic mode, and has sent nothing since. */
bool gv_leg_events_find_silence(struct gv_request *request, uint64_t now_ms,
                                struct gv_retry_event *event);

/** The engine of `leg` has stopped or failed. May the request be the cause? Not if the engine shuts
 * down in good order, or its worker is being drained: those do not count for GV_RETRY_CRASHES_MAX.
 */
bool gv_leg_events_may_have_crashed(const struct gv_request *request, const struct gv_leg *leg);

#endif
