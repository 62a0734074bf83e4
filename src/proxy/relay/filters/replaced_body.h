/* replaced_body.h - the state of a filter that gives an answer a body of another length. Such a
 * filter keeps a copy of the head, whose Content-Length it can set only at the end. */
#ifndef GV_PROXY_REPLACED_BODY_H
#define GV_PROXY_REPLACED_BODY_H

#include "grapevine/api/api.h"
#include "proxy/retry/buffered_response.h"

struct gv_replaced_body {
    struct gv_buffered_response copy; /* the head that the client gets */
    struct gv_buf collected;          /* owned: the engine's body so far */
    struct gv_buf out;                /* owned: the bytes for the client */
};

/** Copy `kept` without its length, and point `*head` to the copy. Errors: GV_ENOMEM, GV_ETOOBIG. */
static inline enum gv_err gv_replaced_body_init(struct gv_replaced_body *body, struct gv_head kept,
                                                const struct gv_head **head)
{
    kept.has_content_length = false;
    gv_buffered_response_init(&body->copy);
    gv_buf_init(&body->collected, GV_MEM_BUFFER, GV_API_REWRITTEN_BYTES_MAX);
    gv_buf_init(&body->out, GV_MEM_BUFFER, SIZE_MAX / 2);
    *head = &body->copy.answer;
    return gv_buffered_response_head(&body->copy, &kept);
}

static inline void gv_replaced_body_deinit(struct gv_replaced_body *body)
{
    gv_buffered_response_drop(&body->copy);
    gv_buf_deinit(&body->collected);
    gv_buf_deinit(&body->out);
}

#endif
