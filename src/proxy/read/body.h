/*
 * body.h - the body of a request, and the changes that later phases make to it.
 *
 * request->body begins as the client sent it. The model name and some options in it may be
 * rewritten. When a streamed answer breaks off, the body is replaced by a request to continue that
 * answer. The buffer is empty while another thread reads the body, and once no further attempt is
 * possible. One thread.
 */
#ifndef GV_PROXY_BODY_H
#define GV_PROXY_BODY_H

#include "proxy/request/request_internal.h"

/** Equal bodies have equal fingerprints. Any thread. */
uint64_t gv_body_fingerprint(const struct gv_fingerprint_secret *secret, struct gv_slice body);

/** Compute the fingerprint of request->body, if that was not done, before the body changes. */
void gv_body_remember(struct gv_request *request);

/** Replace the `bytes` bytes at offset `at` by `text`. The body may move in memory;
 * request->prompt.previous, which points into it, is adjusted. Errors: as gv_buf_reserve(). */
GV_MUST_USE enum gv_err gv_body_replace(struct gv_request *request, size_t at, size_t bytes,
                                        struct gv_slice text);

/** Update the prompt, and the announced length of an upload, after a model name of `old_bytes` in
 * the body was replaced by a name of `new_bytes`. `model` is the new model, and is borrowed. */
void gv_body_note_model(struct gv_request *request, const char *model, size_t old_bytes,
                        size_t new_bytes);

/** Exchange the body for `*other`. */
void gv_body_swap(struct gv_request *request, struct gv_buf *other);

/** Make the body the empty JSON object. Errors: GV_ENOMEM. */
GV_MUST_USE enum gv_err gv_body_clear(struct gv_request *request);

void gv_body_free(struct gv_request *request);

/** The buffer with the JSON object that contains the request's "stream_options", for a caller that
 * rewrites them. That is the body, except with a prefill/decode pair of vLLM: there the members
 * that differ between the two legs were moved to a separate object (pair.h). */
struct gv_buf *gv_body_lend_options(struct gv_request *request);

/** Remove the fields that steer prefill and decode workers. false: the body is no JSON object. */
bool gv_body_remove_steering(struct gv_request *request);

#endif
