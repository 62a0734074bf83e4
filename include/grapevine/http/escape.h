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

#include "grapevine/base/buf.h"

/**
 * Write the normal form of `raw` to `out`, at most `room` bytes of it. Returns the length of the
 * whole normal form. `out` may be `raw.data`.
 */
size_t gv_escape_normalise(struct gv_slice raw, uint8_t *out, size_t room);

/**
 * The same for a value that may have spaces between its tokens, as Python's encoder writes them.
 * They are left out: [1, 2] is [1,2].
 */
size_t gv_escape_normalise_value(struct gv_slice raw, uint8_t *out, size_t room);

/** Bring the inside of a string to its normal form in place, and return its new length. The closing
 * quote behind it moves up, and spaces fill the gap. */
size_t gv_escape_rewrite(uint8_t *inside, size_t len);

/* In the comparisons below, `text` is ASCII without a backslash. What is searched for is printable,
 * and not empty. A quote in it stands for the beginning or end of a string: "name" is compared
 * with the inside of a string, and "\"name\"" with a raw value. */

/** The number of bytes at the start of `raw` that spell `text`. SIZE_MAX: they spell something
 * else. */
size_t gv_escape_match(struct gv_slice raw, const char *text);

static inline bool gv_escape_starts_with(struct gv_slice raw, const char *text)
{
    return gv_escape_match(raw, text) != SIZE_MAX;
}

/** Does all of `raw` spell `text`? */
static inline bool gv_escape_equals(struct gv_slice raw, const char *text)
{
    size_t len = strlen(text);
    if (raw.len <= len) { /* an escape is longer than its character */
        return gv_slice_equal(raw, gv_slice_of(text, len));
    }
    return (raw.data[0] == (uint8_t)text[0] || raw.data[0] == '\\') &&
           gv_escape_match(raw, text) == raw.len;
}

/** Does `raw` write any character of `text` as an escape? If not, a search for the bytes of `text`
 * finds every spelling of it. */
bool gv_escape_hides(struct gv_slice raw, const char *text);

/** Where `text`, which does not begin with a quote, is first spelt in `raw`; NULL: nowhere. */
const uint8_t *gv_escape_find(struct gv_slice raw, const char *text);

/* One to three words of at least two letters. The search is for the last letter but one of the
 * first two, so a third word must share that letter with one of them. */
struct gv_escape_words {
    struct gv_slice items[4]; /* from GV_SLICE(); the last one stays empty */
};

/**
 * The test that lets a caller leave a scanner out. false: every string of `json` that ends with one
 * of the `words` is the name of a member that is null. true says nothing, and the caller must scan.
 */
bool gv_escape_may_have(struct gv_slice json, const struct gv_escape_words *words);

/**
 * Decode the inside of a string to `out`, which has room for raw.len bytes, and return the number
 * of bytes written. What no name can contain stays escaped: NUL and half a surrogate pair. `out`
 * may be `raw.data`.
 */
size_t gv_escape_decode(struct gv_slice raw, uint8_t *out);

/** Append `text` as the inside of a string. A byte that is not UTF-8 becomes '?'. Errors: as
 * gv_buf_append(). */
GV_MUST_USE enum gv_err gv_escape_append(struct gv_buf *out, struct gv_slice text);

#endif
