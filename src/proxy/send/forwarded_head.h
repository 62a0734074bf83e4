/*
 * forwarded_head.h - the head of an upstream request: the client's header fields that may be
 * forwarded, and those that the router adds.
 *
 * One thread.
 */
#ifndef GV_PROXY_FORWARDED_HEAD_H
#define GV_PROXY_FORWARDED_HEAD_H

#include "proxy/request/request_internal.h"

/**
 * Make the request id that the engines of this attempt get. Engines refuse an id that they are
 * serving already, and clients repeat theirs; so each attempt has an id of its own, which begins
 * with that of the client. Both legs of a pair get the same one: some versions of vLLM find the KV
 * cache by it.
 */
void gv_forwarded_head_begin(struct gv_request *request);

/** Write the head for `leg`, whose body is set, into leg->head. Errors: as gv_buf_append(). */
GV_MUST_USE enum gv_err gv_forwarded_head_write(struct gv_request *request, struct gv_leg *leg,
                                                const struct gv_worker *worker);

/* Describes a request that the router itself sends to a worker, to find out how that worker can
 * continue a broken answer (inquiry_calls.h). */
struct gv_question_head {
    const struct gv_worker *worker;
    const struct gv_uri *uri;
    const char *path; /* NULL: the path of the client's request */
    size_t body_bytes;
};

/** Append the HTTP head for `question` to `out`, with the client's header fields and a new request
 * id. Errors: as gv_buf_append(). */
GV_MUST_USE enum gv_err gv_forwarded_head_write_question(struct gv_request *request,
                                                         const struct gv_question_head *question,
                                                         struct gv_buf *out);

#endif
