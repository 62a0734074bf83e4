/*
 * encoding.c - see encoding.h.
 */
#include "grapevine/base/encoding.h"

#include "grapevine/base/text.h"

#include <stdio.h>

#define REPLACEMENT 0xfffdu /* for one half of a surrogate pair without the other */

enum encoding {
    ENCODING_BYTES = 0, /* UTF-8, ASCII or a legacy code page */
    ENCODING_UTF16_LE,
    ENCODING_UTF16_BE
};

/* Find the encoding, and remove the byte-order mark from the front of `file`. */
static enum encoding detect(struct gv_slice *file)
{
    const uint8_t *data = file->data;
    size_t mark_len = 0;
    enum encoding encoding = ENCODING_BYTES;
    if (file->len >= 3 && memcmp(data, "\xef\xbb\xbf", 3) == 0) {
        mark_len = 3;
    } else if (file->len >= 2 &&
               (memcmp(data, "\xff\xfe", 2) == 0 || memcmp(data, "\xfe\xff", 2) == 0)) {
        mark_len = 2;
        encoding = data[0] == 0xff ? ENCODING_UTF16_LE : ENCODING_UTF16_BE;
    } else if (file->len >= 2 && file->len % 2 == 0 && (data[0] == 0) != (data[1] == 0)) {
        encoding = data[1] == 0 ? ENCODING_UTF16_LE : ENCODING_UTF16_BE;
    }
    if (mark_len > 0) {
        *file = gv_slice_of(data + mark_len, file->len - mark_len);
    }
    return encoding;
}

static size_t write_character(uint32_t code, uint8_t bytes[4])
{
    if (code < 0x80) {
        bytes[0] = (uint8_t)code;
        return 1;
    }
    size_t len = code < 0x800 ? 2 : code < 0x10000 ? 3 : 4;
    static const uint8_t first[] = {[2] = 0xc0, [3] = 0xe0, [4] = 0xf0};
    for (size_t i = len - 1; i > 0; i--) {
        bytes[i] = (uint8_t)(0x80 | (code & 0x3f));
        code >>= 6;
    }
    bytes[0] = (uint8_t)(first[len] | code);
    return len;
}

static uint32_t unit_at(struct gv_slice file, size_t at, enum encoding encoding)
{
    uint32_t first = file.data[at];
    uint32_t second = file.data[at + 1];
    return encoding == ENCODING_UTF16_LE ? second << 8 | first : first << 8 | second;
}

/* Write UTF-16 as UTF-8, which has at most three bytes for two. Returns the length. */
static size_t convert(struct gv_slice file, enum encoding encoding, uint8_t *to)
{
    size_t len = 0;
    for (size_t at = 0; at + 1 < file.len; at += 2) {
        uint32_t code = unit_at(file, at, encoding);
        if (code >= 0xd800 && code < 0xe000) {
            uint32_t next = at + 3 < file.len ? unit_at(file, at + 2, encoding) : 0;
            bool is_pair = code < 0xdc00 && next >= 0xdc00 && next < 0xe000;
            code = is_pair ? 0x10000 + ((code - 0xd800) << 10) + (next - 0xdc00) : REPLACEMENT;
            at += is_pair ? 2 : 0;
        }
        len += write_character(code, to + len);
    }
    return len;
}

/* Replace CR LF and CR by LF. Returns the new length. */
static size_t mend_line_ends(uint8_t *text, size_t len)
{
    size_t kept = 0;
    for (size_t at = 0; at < len; at++) {
        if (text[at] == '\r' && at + 1 < len && text[at + 1] == '\n') {
            continue;
        }
        text[kept++] = text[at] == '\r' ? '\n' : text[at];
    }
    return kept;
}

enum gv_err gv_encoding_decode(struct gv_slice file, struct gv_buf *out)
{
    enum encoding encoding = detect(&file);
    if (file.len == 0) {
        return GV_OK;
    }
    uint8_t *to;
    enum gv_err err =
        gv_buf_reserve(out, encoding == ENCODING_BYTES ? file.len : file.len / 2 * 3, &to);
    if (err != GV_OK) {
        return err;
    }
    size_t len = file.len;
    if (encoding == ENCODING_BYTES) {
        memcpy(to, file.data, file.len);
    } else {
        len = convert(file, encoding, to);
    }
    gv_buf_commit(out, mend_line_ends(to, len));
    return GV_OK;
}

/* ---- text for terminals ---- */

static enum gv_err append_escape(struct gv_buf *out, uint32_t code)
{
    if (code == '\n' || code == '\t' || code == '\r') {
        return gv_buf_append_text(out, code == '\n' ? "\\n" : code == '\t' ? "\\t" : "\\r");
    }
    char escape[GV_TEXT_ESCAPE_BYTES];
    return gv_buf_append(out, gv_slice_of(escape, gv_text_escape(code, escape)));
}

enum gv_err gv_encoding_append_visible(struct gv_buf *out, struct gv_slice text,
                                       enum gv_encoding_form form)
{
    enum gv_err err = GV_OK;
    size_t plain = 0; /* bytes before `at` that are not appended yet */
    size_t at = 0;
    while (at < text.len && err == GV_OK) {
        size_t len = gv_text_character(text.data + at, text.len - at);
        uint32_t code = len == 0 ? 0 : gv_text_decode(text.data + at, len);
        if (len > 0 &&
            (!gv_text_is_deceptive(code) || (code == '\n' && form == GV_ENCODING_LINES))) {
            at += len;
            plain += len;
            continue;
        }
        err = gv_buf_append(out, gv_slice_of(text.data + at - plain, plain));
        plain = 0;
        if (err == GV_OK) {
            err = len == 0 ? gv_buf_append_format(out, "\\x%02x", (unsigned)text.data[at])
                           : append_escape(out, code);
        }
        at += len == 0 ? 1 : len;
    }
    return err == GV_OK && plain > 0
               ? gv_buf_append(out, gv_slice_of(text.data + at - plain, plain))
               : err;
}
