/*
 * escape.h - escapes in raw JSON text, as it lies in a body.
 *
 * JSON has several spellings of one string: "/" is also "\/" and "\u002f". An engine decodes them
 * all to the same prompt, so routing must not tell them apart. Long texts are therefore brought to
 * one spelling, the normal form: only '"', '\' and control characters are escaped, with the short
 * escape where there is one. That is how most encoders write, so most texts are copied as they are.
 * The normal form is never longer than the raw text. It has no byte below 0x20.
 *
 * The functions take the inside of a string, or any JSON value: a backslash occurs in strings only.
 * Escapes that JSON does not know are left as they are. Pure; any thread.
 */
#ifndef GV_HTTP_ESCAPE_H
#define GV_HTTP_ESCAPE_H

#include "grapevine/base/slice.h"

/**
 * Write the normal form of `raw` to `out`, at most `room` bytes of it. Returns the length of the
 * whole normal form.
 */
size_t gv_escape_normalise(struct gv_slice raw, uint8_t *out, size_t room);

/**
 * The same for a value that may have spaces between its tokens, as Python's encoder writes them.
 * They are left out: [1, 2] is [1,2].
 */
size_t gv_escape_normalise_value(struct gv_slice raw, uint8_t *out, size_t room);

/** The length of the string that `raw` begins with, with its quotes. */
size_t gv_escape_string_len(struct gv_slice raw);

/** Are both the same text in JSON? `raw` is the inside of a string; `text` is ASCII. */
bool gv_escape_equals(struct gv_slice raw, const char *text);

/**
 * Decode the inside of a string to `out`, which has room for raw.len bytes, and return the number
 * of bytes written. What no name can contain stays escaped: NUL and half a surrogate pair.
 */
size_t gv_escape_decode(struct gv_slice raw, uint8_t *out);

#endif
