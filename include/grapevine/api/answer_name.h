/*
 * answer_name.h - replaces the name of the model in an answer while it passes.
 *
 * The name is the string of the member "model", either of the outermost object or of its "message"
 * or "response", where the events of Messages and Responses have it. Deeper ones belong to tools.
 * The answer may be one JSON value, or many in the lines of a stream, and may arrive in pieces of
 * any size. No byte is held back, and all other bytes stay as they are. Pure.
 */
#ifndef GV_API_ANSWER_NAME_H
#define GV_API_ANSWER_NAME_H

#include "grapevine/base/buf.h"

/* All zero: before the first byte. */
struct gv_answer_name {
    uint32_t depth;     /* of the objects that are open */
    char word[8];       /* the beginning of the present or last string */
    uint8_t word_bytes; /* of that string; it stops counting just beyond `word` */
    bool is_in_string;
    bool is_escaped;     /* the last byte was a backslash that escapes the next one */
    bool is_in_envelope; /* the present member of the outermost object may have the name */
    bool is_at_name;     /* the value that follows, or is being read, is the name */
};

/**
 * Append the next `bytes` of the answer to `out`, with `name` in place of the model's. `name` is
 * the content of a JSON string, with its escapes. Errors: as gv_buf_append().
 */
GV_MUST_USE enum gv_err gv_answer_name_replace(struct gv_answer_name *state, struct gv_slice name,
                                               struct gv_slice bytes, struct gv_buf *out);

#endif
