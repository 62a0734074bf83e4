/*
 * request_body.h - the bodies of the upstream requests of one attempt.
 *
 * Most are the client's body, byte for byte. Fields are added where a worker needs them: the
 * bootstrap fields of a prefill/decode request (pair.h), the source of a pull (pulling.h), and the
 * data-parallel rank of an engine, in the fields that its kind understands. Where fields are added
 * anyway, or --abort-requests is set, an engine that can abort by request id also gets one, unless
 * the client has set it.
 *
 * One thread.
 */
#ifndef GV_PROXY_REQUEST_BODY_H
#define GV_PROXY_REQUEST_BODY_H

#include "proxy/request/request_internal.h"

/**
 * Set leg->body and leg->rid of each leg that is sent now. `workers` are those of the legs, in
 * their order; `is_sequential`: only prefill is sent now. Errors: GV_EINVAL the client's body is
 * not a JSON object; as gv_buf_append().
 */
GV_MUST_USE enum gv_err gv_request_body_make(struct gv_request *request,
                                             const struct gv_worker *const *workers,
                                             bool is_sequential);

/** Set the body of the decode leg, once prefill has answered `answer`. Errors: the same. */
GV_MUST_USE enum gv_err gv_request_body_make_decode(struct gv_request *request,
                                                    struct gv_slice answer);

/** Point `leg` at request->body again while the body is still arriving (upload.h). The buffer may
 * have grown or moved, and `dropped` bytes that were already sent have been removed from its
 * front. */
void gv_request_body_follow_upload(struct gv_request *request, struct gv_leg *leg, size_t dropped);

#endif
