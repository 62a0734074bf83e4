/*
 * encoding.h - converts text files to UTF-8, whatever program saved them, and text for terminals.
 *
 * Editors and shells on Windows write byte-order marks, UTF-16 and line ends of two bytes. Every
 * file that people write is decoded here once, so that its reader sees plain UTF-8 and '\n'.
 * Pure; any thread.
 */
#ifndef GV_BASE_ENCODING_H
#define GV_BASE_ENCODING_H

#include "grapevine/base/buf.h"

/**
 * Append the text of a file to `out`, as UTF-8 without a byte-order mark and with '\n' for CR LF
 * and CR. UTF-16 is recognised by its byte-order mark, or by a NUL in the first character. Other
 * bytes are copied unchanged, so a file in a legacy code page is not valid UTF-8 afterwards either;
 * the caller knows where that matters. `out` is allocated once, so that no copies of a secret
 * remain.
 *
 * Errors: GV_ETOOBIG `out` must be able to hold one and a half times the file; GV_ENOMEM.
 */
GV_MUST_USE enum gv_err gv_encoding_decode(struct gv_slice file, struct gv_buf *out);

enum gv_encoding_form {
    GV_ENCODING_LINE = 0, /* a line or a cell: line ends are escaped, too */
    GV_ENCODING_LINES     /* line ends are kept */
};

/**
 * Append `text` for a terminal: characters that a terminal obeys, that are invisible or that change
 * the order of others (C0, C1, directions, zero width) are written as \n, \t or \u001b, and bytes
 * that are not UTF-8 as \xe9. In valid JSON this yields equal JSON. Errors: as gv_buf_append().
 */
GV_MUST_USE enum gv_err gv_encoding_append_visible(struct gv_buf *out, struct gv_slice text,
                                                   enum gv_encoding_form form);

/** The value of a hexadecimal digit, or -1 for another character. */
static inline int gv_encoding_hex_digit(uint8_t c)
{
    if (c >= '0' && c <= '9') {
        return c - '0';
    }
    uint8_t lower = c | 0x20;
    return lower >= 'a' && lower <= 'f' ? lower - 'a' + 10 : -1;
}

#endif
