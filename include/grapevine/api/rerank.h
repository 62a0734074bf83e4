/*
 * rerank.h - builds the response to a rerank request from the engine's.
 *
 * Engines like SGLang answer with a bare array of scores, but clients expect an object. Pure.
 */
#ifndef GV_API_RERANK_H
#define GV_API_RERANK_H

#include "grapevine/base/buf.h"

#define GV_RERANK_BYTES_MAX (64u * 1024 * 1024) /* of an engine's response */

/**
 * Append {"results", "model", "usage", "object", "id", "created"} with the items of `answer` in
 * their order. The fields top_k and return_documents of `request` are honoured. An `answer` that is
 * an object already is appended unchanged. Errors: GV_EINVAL the answer is neither an array of
 * objects nor an object; as gv_buf_append().
 */
GV_MUST_USE enum gv_err gv_rerank_build(struct gv_slice request, struct gv_slice answer,
                                        const char *id, uint64_t created_s, struct gv_buf *out);

#endif
