/*
 * token_counts.h - a filter that reads the token counts of an answer into request->usage, for the
 * log, the metrics and placement. These functions add what the filter cannot see. One thread.
 */
#ifndef GV_PROXY_TOKEN_COUNTS_H
#define GV_PROXY_TOKEN_COUNTS_H

#include "proxy/request/request_internal.h"

/** Count a piece of the stream that an earlier filter holds back. The token_counts filter later
 * gets all held pieces at once, and would count them as one. */
static inline void gv_token_counts_add_piece(struct gv_request *request)
{
    request->usage.piece_count += 1;
}

/** The answer of `leg` has ended early: count the events that have not reached the filter. */
void gv_token_counts_add_held(struct gv_request *request, const struct gv_leg *leg);

/** Discard a reported count of 0 cached tokens if the engine of `leg` may write 0 as a
 * placeholder. */
void gv_token_counts_drop_hidden_cached(struct gv_request *request, const struct gv_leg *leg);

#endif
