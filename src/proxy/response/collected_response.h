/*
 * collected_response.h - collects a response of an engine that is rewritten as a whole: the scores
 * for a rerank request (api.h), or the engine's description of itself (description.h).
 *
 * Who may call: leg_events.c, reply.c. One thread.
 */
#ifndef GV_PROXY_COLLECTED_RESPONSE_H
#define GV_PROXY_COLLECTED_RESPONSE_H

#include "proxy/request/legs.h"

/** The head of the response for the client has arrived. Sets request->is_collecting if it is one of
 * those. */
void gv_collected_response_begin(struct gv_request *request, const struct gv_head *head);

/** Collect body bytes. Errors: as gv_buf_append(). */
GV_MUST_USE enum gv_err gv_collected_response_body(struct gv_request *request,
                                                   struct gv_slice bytes);

/** The response is complete: append the body for the client to `out`.
 * Errors: as gv_api_rewrite_fn and gv_description_answer(). */
GV_MUST_USE enum gv_err gv_collected_response_end(struct gv_request *request, struct gv_buf *out);

/** Replace an engine's answer to a request for its description, which was buffered for a retry, by
 * the one for the client. Without memory, that has no body. */
void gv_collected_response_replace(struct gv_buffered_response *buffered);

#endif
