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

#include "grapevine/base/buf.h"

/* The state of the scanner. Zero it before the first byte. */
struct gv_answer_name {
    uint32_t depth;     /* number of open JSON objects */
    char word[8];       /* first bytes of the current or most recent string */
    uint8_t word_bytes; /* length of that string, capped at sizeof word + 1 */
    bool is_in_string;
    bool is_escaped;     /* the last byte was a backslash that escapes the next one */
    bool is_in_envelope; /* the current top-level member is "message" or "response" */
    bool is_at_name;     /* the next or current value is the model name */
};

/**
 * Append the next `bytes` of the answer to `out`, with `name` in place of the model's. `name` is
 * the content of a JSON string, with its escapes. Errors: as gv_buf_append().
 */
GV_MUST_USE enum gv_err gv_answer_name_replace(struct gv_answer_name *state, struct gv_slice name,
                                               struct gv_slice bytes, struct gv_buf *out);

#endif
