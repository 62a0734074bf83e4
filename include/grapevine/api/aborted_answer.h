/*
 * aborted_answer.h - writes what an engine responds when a request is aborted before its first
 * token: status 200, no output, and the finish reason "abort".
 *
 * RL frameworks keep such a sample for the next step, whereas they repeat a request that has got an
 * error. No token was computed, so all counts are 0. Pure.
 */
#ifndef GV_API_ABORTED_ANSWER_H
#define GV_API_ABORTED_ANSWER_H

#include "grapevine/api/prompt.h"

/* Limit of responses, in bytes: The response to a request that is aborted while it is queued, which
 * grows with the prompts and samples that it asks for. Beyond: 410 `request_aborted`. */
#define GV_ABORTED_ANSWER_BYTES_MAX (1024u * 1024)

struct gv_aborted_request {
    const struct gv_prompt *prompt; /* borrowed; its slices are not read */
    struct gv_slice id;             /* borrowed; any text */
    struct gv_slice rid;            /* borrowed: the body's "rid", as raw JSON; empty: none */
    struct gv_slice model;          /* borrowed; any text */
    uint64_t created_s;
};

/** Append the whole body to `out`: events if the request asks for a stream, else JSON.
 * `format` is `aborted` of an API that has one. Errors: as gv_buf_append(). */
GV_MUST_USE enum gv_err gv_aborted_answer_write(const struct gv_abort_format *format,
                                                const struct gv_aborted_request *request,
                                                struct gv_buf *out);

#endif
