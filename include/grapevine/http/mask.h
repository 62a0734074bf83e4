/* mask.h - hides a key in a text that quotes it, such as an engine's error. Pure; any thread. */
#ifndef GV_HTTP_MASK_H
#define GV_HTTP_MASK_H

#include "grapevine/base/buf.h"

/* A shorter key is a placeholder such as "x", and masking it would garble the text. */
constexpr size_t GV_MASK_SECRET_BYTES_MIN = 8;
/* JSON may spell one character of a key with so many bytes. */
constexpr size_t GV_MASK_ESCAPE_BYTES = 6;

/** Overwrite `secret` with as many asterisks wherever `text` has it, also with JSON's escapes.
 * `secret` is the end of a NUL-terminated string, but for blanks behind it. */
void gv_mask(struct gv_buf *text, struct gv_slice secret);

#endif
