/*
 * text.h - reading and writing of UTF-8 (RFC 3629), and detection of control characters. Any
 * thread.
 */
#ifndef GV_BASE_TEXT_H
#define GV_BASE_TEXT_H

#include "grapevine/base/slice.h"

/** The length of the UTF-8 character at the start of `len` > 0 bytes; 0: it is invalid. */
size_t gv_text_character(const uint8_t *data, size_t len);

/** The code point of the valid character of `len` bytes at `data`. */
uint32_t gv_text_decode(const uint8_t *data, size_t len);

/** Write `point`, which is at most 0x10ffff and no surrogate, as UTF-8. Returns its length. */
static inline size_t gv_text_encode(uint32_t point, uint8_t out[4])
{
    uint8_t last = (uint8_t)(0x80 | (point & 0x3f));
    uint8_t before = (uint8_t)(0x80 | (point >> 6 & 0x3f));
    if (point < 0x80) {
        out[0] = (uint8_t)point;
        return 1;
    }
    if (point < 0x800) {
        out[0] = (uint8_t)(0xc0 | point >> 6);
        out[1] = last;
        return 2;
    }
    if (point < 0x10000) {
        out[0] = (uint8_t)(0xe0 | point >> 12);
        out[1] = before;
        out[2] = last;
        return 3;
    }
    out[0] = (uint8_t)(0xf0 | point >> 18);
    out[1] = (uint8_t)(0x80 | (point >> 12 & 0x3f));
    out[2] = before;
    out[3] = last;
    return 4;
}

#define GV_TEXT_DECIMAL_BYTES 20 /* the digits of UINT64_MAX */

/** Write the decimal digits of `value`, without a NUL. Returns their number. */
static inline size_t gv_text_decimal(uint64_t value, char *out)
{
    size_t len = 1;
    for (uint64_t rest = value; rest >= 10; rest /= 10) {
        len += 1;
    }
    for (size_t at = len; at > 0; value /= 10) {
        out[--at] = (char)('0' + value % 10);
    }
    return len;
}

/** Write the last `count` hexadecimal digits of `value`, in lower case and without a NUL. */
static inline void gv_text_hex(uint64_t value, size_t count, char *out)
{
    for (size_t at = count; at > 0; value >>= 4) {
        out[--at] = "0123456789abcdef"[value & 15];
    }
}

/** Is the character of `len` bytes at `data` a control character (C0, DEL or C1)? */
bool gv_text_is_control(const uint8_t *data, size_t len);

/** Does a terminal obey the character, or is it invisible, or does it reorder its neighbours? */
bool gv_text_is_deceptive(uint32_t code);

/** Is it valid UTF-8, so that it may be sent as JSON? */
bool gv_text_is_utf8(struct gv_slice text);

/** Is it valid UTF-8 without control characters, so that it may also be logged and displayed? */
bool gv_text_is_clean(struct gv_slice text);

/** As strcmp(): by unsigned bytes, and a prefix comes first. */
int gv_text_compare(struct gv_slice a, struct gv_slice b);

/** As strcmp(), but runs of digits count as numbers: node-2 comes before node-10. */
int gv_text_compare_natural(const char *a, const char *b);

/** Take the first piece off `text`, and return it without the `separator` that ends it. Without
 * one, the piece is the whole text. */
struct gv_slice gv_text_take_until(struct gv_slice *text, char separator);

/** Take the first line off `text`, and return it without its '\n'. */
struct gv_slice gv_text_take_line(struct gv_slice *text);

#define GV_TEXT_ESCAPE_BYTES 13 /* with the NUL */

/** Write a character as an escape of JSON, or as two for a surrogate pair. Returns the length. */
size_t gv_text_escape(uint32_t code, char out[GV_TEXT_ESCAPE_BYTES]);

#endif
