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

/** Leg `i` has failed; its worker is released. Set event->can_continue. true: the answer was all
 * there, and the client has got its end. */
bool gv_broken_answer_judge(struct gv_request *request, uint32_t i, struct gv_retry_event *event);

/** Has the client all that a worker would have to make? Then there is nothing to move. */
bool gv_broken_answer_is_complete(struct gv_request *request);

/** As gv_legs_find_alternatives(); if the answer has begun, for a worker that can continue it. */
void gv_broken_answer_find_worker(struct gv_request *request, uint32_t but,
                                  struct gv_retry_event *event);

/** The worker of the answer still answers, but it should not: the event that lets another one
 * continue, if that is possible now. */
struct gv_retry_event gv_broken_answer_move(struct gv_request *request, enum gv_cause cause);

#endif
