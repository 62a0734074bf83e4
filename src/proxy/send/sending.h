/* sending.h - writes the requests to the workers of an attempt, and sends them. One thread. */
#ifndef GV_PROXY_SENDING_H
#define GV_PROXY_SENDING_H

#include "proxy/request/request_internal.h"

/** Write the requests for the chosen workers. Call this again whenever request->body has changed.
 * Errors: GV_ECLOSED a worker was removed; GV_EINVAL, GV_ENOMEM, GV_ETOOBIG. */
GV_MUST_USE enum gv_err gv_sending_write(struct gv_request *request);

/** Send the requests that gv_sending_write() has written; of a sequential pair, only the one for
 * prefill. Returns false if leg `*broken` could not be sent. The legs before it were sent. */
bool gv_sending_start(struct gv_request *request, const struct gv_upstream_events *events,
                      uint32_t *broken);

/** Write and send the request to the decode worker of a sequential pair. `answer` is the response
 * of prefill. Returns false if the request could not be sent. */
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

/** Clear the send times of a leg that has got a new worker. */
static inline void gv_sending_reset(struct gv_leg *leg)
{
    leg->upstream.begun_us = 0;
    leg->upstream.sent_us = 0;
}

#endif
