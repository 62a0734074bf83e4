/*
 * leg_answer.h - what a leg knows of its worker's response: the head, the verdict, and the time of
 * the first output. One thread.
 */
#ifndef GV_PROXY_LEG_ANSWER_H
#define GV_PROXY_LEG_ANSWER_H

#include "proxy/request/request_internal.h"

/** The response of `leg` begins with `head`: set up its reader. Prefill's is not for the client. */
void gv_leg_begin_answer(struct gv_request *request, struct gv_leg *leg, const struct gv_head *head,
                         bool is_for_client);

/** Note that the worker has sent a part of its response, or the end. The first output shows that
 * the prompt is computed, so the prompt then stops counting as load of the worker. */
void gv_leg_on_output(struct gv_request *request, struct gv_leg *leg);

/** As gv_answer_reader_feed(). It also tells outlier detection of the worker's progress. */
GV_MUST_USE enum gv_err gv_leg_read(struct gv_request *request, struct gv_leg *leg,
                                    struct gv_slice *bytes);

/** The key that the node sends to the engine of `leg`; borrowed. "": there is none. */
const char *gv_leg_key(const struct gv_request *request, const struct gv_leg *leg);

/** Take a response that was torn before any output for the rejection of its rank. */
void gv_leg_assume_missing_rank(struct gv_leg *leg);

/** Forget the response of a leg that was released, and free what is held of it. */
void gv_leg_forget_answer(struct gv_leg *leg);

/** Note that the response has its first verdict, and return the status for the retry state machine:
 * the HTTP status if there is output, and otherwise the status that the verdict gives the error. */
uint16_t gv_leg_settle_status(struct gv_leg *leg);

/** Forget the worker's error because the client has got a complete answer in spite of it. The
 * request is then not logged as failed. */
static inline void gv_leg_dismiss_error(struct gv_leg *leg)
{
    leg->reader.verdict.kind = GV_VERDICT_OUTPUT;
}

#endif
