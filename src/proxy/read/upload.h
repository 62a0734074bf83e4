/*
 * upload.h - sends the body of a request to its worker while it still arrives.
 *
 * A large body without a prompt, such as a recording, is not collected: the request is planned and
 * sent as soon as its beginning has arrived (gv_client_can_start()), and request->body is then a
 * window of the rest. When the worker takes the bytes slower than the client sends them, the client
 * is not read.
 *
 *     client --gv_upload_add()--> request->body --gv_upstream_extend()--> worker
 *        ^                                                                  |
 *        +---------- resumed by gv_upload_drained() <-----------------------+
 *
 * Another worker can get the request as long as its whole body is kept, which is up to
 * GV_UPLOAD_KEPT_BYTES. After that a failure of the worker is reported to the client.
 *
 * One thread.
 */
#ifndef GV_PROXY_UPLOAD_H
#define GV_PROXY_UPLOAD_H

#include "proxy/request/request_internal.h"

#define GV_UPLOAD_FIRST_BYTES (64u * 1024) /* that arrive before the request is planned */
/* Limit of requests, in bytes: An upload that is not JSON, and can be sent to another worker after
 * a failure. Beyond: If the worker fails, the client gets 502. */
#define GV_UPLOAD_KEPT_BYTES (1024u * 1024)
#define GV_UPLOAD_HIGH_BYTES (512u * 1024) /* not yet sent: the client is not read */
#define GV_UPLOAD_LOW_BYTES  (128u * 1024) /* the client is read again */

/** The request begins, and client->body was moved to it. Does nothing when the body is complete. */
void gv_upload_begin(struct gv_request *request);

/** The next bytes of the body. Errors: as gv_buf_append(). */
GV_MUST_USE enum gv_err gv_upload_add(struct gv_request *request, struct gv_slice bytes);

/** The body is complete. Errors: as gv_buf_append(). */
GV_MUST_USE enum gv_err gv_upload_end(struct gv_request *request);

/** The worker may have taken more of what was sent to it; `owner` is the request. */
void gv_upload_drained(void *owner);

/** What the request head says of the body's length: a number, or GV_WRITER_CHUNKED. */
uint64_t gv_upload_framing(const struct gv_request *request);

#endif
