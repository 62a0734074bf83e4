/*
 * body.h - the body of a request, and the changes that later phases make to it.
 *
 * request->body begins as the client sent it. The name of its model and some options may be
 * rewritten, and a broken answer replaces it by the request that continues it. It is empty while
 * another thread reads it, and once no attempt can follow. One thread.
 */
#ifndef GV_PROXY_BODY_H
#define GV_PROXY_BODY_H

#include "proxy/request/request_internal.h"

/** Equal bodies have equal fingerprints. Any thread. */
uint64_t gv_body_fingerprint(const struct gv_fingerprint_secret *secret, struct gv_slice body);

/** Compute the fingerprint of request->body, if that was not done, before the body changes. */
void gv_body_remember(struct gv_request *request);

/** Replace `bytes` at the offset `at` by `text`. Errors: as gv_buf_reserve(). */
GV_MUST_USE enum gv_err gv_body_replace(struct gv_request *request, size_t at, size_t bytes,
                                        struct gv_slice text);

/** The body now names `model`, which is borrowed, in `new_bytes` where it had `old_bytes`. */
void gv_body_note_model(struct gv_request *request, const char *model, size_t old_bytes,
                        size_t new_bytes);

/** Exchange the body for `*other`. */
void gv_body_swap(struct gv_request *request, struct gv_buf *other);

/** Make the body the empty JSON object. Errors: GV_ENOMEM. */
GV_MUST_USE enum gv_err gv_body_clear(struct gv_request *request);

void gv_body_free(struct gv_request *request);

/** Lend the JSON object that has the request's "stream_options" to a caller that rewrites them.
 * That is the body, unless a pair of vLLM has taken them out of it (pair.h). */
struct gv_buf *gv_body_lend_options(struct gv_request *request);

#endif
