/*
 * answer_name.h - replaces the model name in an answer while the answer is relayed.
 *
 * The name is the string value of "model" in the outermost object, or in its member "message"
 * (events of the Messages API) or "response" (events of the Responses API). A "model" anywhere
 * deeper belongs to a tool and is left alone. The input is one JSON value or a stream of them,
 * split into pieces of any size. No byte is held back, and no other byte changes. Pure.
 */
#ifndef GV_API_ANSWER_NAME_H
#define GV_API_ANSWER_NAME_H

#include "grapevine/api/member_walk.h"
#include "grapevine/base/buf.h"

/**
 * Append the next `bytes` of the answer to `out`, with `name` in place of the model's. `name` is
 * the content of a JSON string, with its escapes. Zero `walk` before the first byte. Errors: as
 * gv_buf_append().
 */
GV_MUST_USE enum gv_err gv_answer_name_replace(struct gv_member_walk *walk, struct gv_slice name,
                                               struct gv_slice bytes, struct gv_buf *out);

#endif
