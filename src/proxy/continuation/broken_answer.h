/*
 * broken_answer.h - what happens when an answer breaks that the client has in part.
 *
 * Either nothing essential is missing, and the router ends the stream itself; or another worker
 * continues it (continuation.h), if the retry state machine finds one; or it is cut.
 *
 * One thread.
 */
#ifndef GV_PROXY_BROKEN_ANSWER_H
#define GV_PROXY_BROKEN_ANSWER_H

#include "proxy/place/legs.h"

/** Set event->can_continue after leg `i` has failed and was released. Returns true if the worker
 * had already generated the whole answer; the closing events have then been sent to the client. */
bool gv_broken_answer_judge(struct gv_request *request, uint32_t i, struct gv_retry_event *event);

/** Does the client have the whole answer, except for closing events that the router can write
 * itself? Then no other worker needs to continue it. */
bool gv_broken_answer_is_complete(struct gv_request *request);

/** As gv_legs_find_alternatives(); if the answer has begun, for a worker that can continue it. */
void gv_broken_answer_find_worker(struct gv_request *request, uint32_t but,
                                  struct gv_retry_event *event);

/** Return the MOVE event for leg `i`, which should leave its worker because of `cause` although
 * that is still connected. The event says whether a worker other than `but` can take over now. */
struct gv_retry_event gv_broken_answer_move(struct gv_request *request, uint32_t i,
                                            enum gv_cause cause, uint32_t but);

#endif
