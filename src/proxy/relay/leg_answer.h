/*
 * leg_answer.h - what a leg knows of its worker's response: the head, the verdict, and the time of
 * the first output. One thread.
 */
#ifndef GV_PROXY_LEG_ANSWER_H
#define GV_PROXY_LEG_ANSWER_H

#include "proxy/request/request_internal.h"

/** The response of leg `i` begins with `head`: set up its reader. */
void gv_leg_begin_answer(struct gv_request *request, uint32_t i, const struct gv_head *head);

/** The worker has sent a part of its answer, or the end. With the first, its load is reduced. */
void gv_leg_on_output(struct gv_request *request, struct gv_leg *leg);

/** Forget the response of a leg that was released, and free what is held of it. */
void gv_leg_forget_answer(struct gv_leg *leg);

/** The response has its first verdict. Returns the status by which it is retried or not. */
uint16_t gv_leg_settle_status(struct gv_leg *leg);

/** The client does not get the error of this worker, so its request does not count as failed. */
static inline void gv_leg_dismiss_error(struct gv_leg *leg)
{
    leg->reader.verdict.kind = GV_VERDICT_OUTPUT;
}

#endif
