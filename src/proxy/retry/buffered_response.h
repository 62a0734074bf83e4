/*
 * buffered_response.h - a copy of a worker's response that outlives its connection: the head, and
 * maybe the body.
 */
#ifndef GV_PROXY_BUFFERED_RESPONSE_H
#define GV_PROXY_BUFFERED_RESPONSE_H

#include "grapevine/base/buf.h"
#include "grapevine/http/head.h"

#define GV_BUFFERED_RESPONSE_HEAD_BYTES_MAX (256u * 1024)
#define GV_BUFFERED_RESPONSE_BODY_BYTES_MAX (64u * 1024)

struct gv_buffered_response {
    struct gv_head answer;     /* its slices point into `text` */
    struct gv_header *headers; /* owned */
    struct gv_buf text;        /* owned: names and values */
    struct gv_buf body;        /* owned */
};

/** Make it empty. Allocates nothing. */
void gv_buffered_response_init(struct gv_buffered_response *buffered);

/** Free the copy; it is empty again. */
void gv_buffered_response_drop(struct gv_buffered_response *buffered);

/** Copy a response head. Errors: as gv_buf_append(). */
GV_MUST_USE enum gv_err gv_buffered_response_head(struct gv_buffered_response *buffered,
                                                  const struct gv_head *head);

/** Append `bytes` to the copy's body. Returns false if no head was copied or they do not fit. */
bool gv_buffered_response_add(struct gv_buffered_response *buffered, struct gv_slice bytes);

/** Give the copied head a Content-Length of `bytes`, in place of the worker's own framing. */
void gv_buffered_response_set_length(struct gv_buffered_response *buffered, uint64_t bytes);

#endif
