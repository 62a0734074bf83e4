/* sending.h - writes the requests to the workers of an attempt, and sends them. One thread. */
#ifndef GV_PROXY_SENDING_H
#define GV_PROXY_SENDING_H

#include "proxy/request/request_internal.h"

/** Write the requests to the chosen workers; again when request->body has changed.
 * Errors: GV_ECLOSED a worker was removed; GV_EINVAL, GV_ENOMEM, GV_ETOOBIG. */
GV_MUST_USE enum gv_err gv_sending_write(struct gv_request *request);

/** Send them; of sequential legs only the first. false: leg `*broken` could not be sent; those
 * before it were. */
bool gv_sending_start(struct gv_request *request, const struct gv_upstream_events *events,
                      uint32_t *broken);

/** Prefill has answered `answer`: write and send the request to decode. false: it could not be
 * sent. */
bool gv_sending_start_decode(struct gv_request *request, struct gv_slice answer,
                             const struct gv_upstream_events *events);

/** Free what was added to the bodies of the first `leg_count` legs. Two legs may send the same
 * bytes, so none may still be sending. */
void gv_sending_free_bodies(struct gv_request *request, uint32_t leg_count);

/** Free the request head of a leg whose worker has begun to answer. */
static inline void gv_sending_free_head(struct gv_leg *leg)
{
    gv_buf_reset(&leg->head);
}

/** The leg has a new worker, to which nothing was sent yet. */
static inline void gv_sending_reset(struct gv_leg *leg)
{
    leg->upstream.begun_us = 0;
    leg->upstream.sent_us = 0;
}

#endif
