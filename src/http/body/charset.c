/* charset.c - see charset.h. */
#include "grapevine/http/charset.h"

#include "grapevine/base/encoding.h"

#define MARK 0xfeffu /* the byte-order mark */

/* The first character of a JSON text is ASCII, so in UTF-16 one of its two bytes is NUL. In UTF-8 a
 * JSON text has no NUL at all. */
static bool is_utf16(struct gv_slice text)
{
    return gv_slice_starts_with(text, "\xff\xfe") || gv_slice_starts_with(text, "\xfe\xff") ||
           (text.len >= 2 && (text.data[0] == 0) != (text.data[1] == 0));
}

bool gv_charset_is_plain(struct gv_slice text)
{
    return !gv_slice_starts_with(text, "\xef\xbb\xbf") && !is_utf16(text);
}

/* The first character is the mark, or ASCII with three NULs. */
bool gv_charset_is_utf32(struct gv_slice text)
{
    if (text.len < 4) {
        return false;
    }
    const uint8_t *at = text.data;
    uint32_t little = (uint32_t)at[3] << 24 | (uint32_t)at[2] << 16 | (uint32_t)at[1] << 8 | at[0];
    uint32_t big = (uint32_t)at[0] << 24 | (uint32_t)at[1] << 16 | (uint32_t)at[2] << 8 | at[3];
    return little == MARK || big == MARK || (little != 0 && (little < 0x80 || big < 0x80));
}

bool gv_charset_begins_object(struct gv_slice text)
{
    size_t at = gv_slice_starts_with(text, "\xef\xbb\xbf") ? 3 : 0;
    bool is_wide = is_utf16(text);
    if (is_wide && text.data[0] >= 0xfe) {
        at = 2;
    }
    while (at < text.len &&
           (memchr(" \t\r\n", text.data[at], 4) != NULL || (is_wide && text.data[at] == 0))) {
        at += 1;
    }
    return at < text.len && text.data[at] == '{';
}

enum gv_err gv_charset_to_utf8(struct gv_buf *body)
{
    struct gv_slice text = gv_buf_slice(body);
    if (gv_slice_starts_with(text, "\xef\xbb\xbf")) {
        gv_buf_consume(body, 3);
        return GV_OK;
    }
    if (!is_utf16(text) || gv_charset_is_utf32(text)) {
        return GV_OK;
    }
    struct gv_buf decoded;
    gv_buf_init(&decoded, body->kind, text.len * 2);
    enum gv_err err = gv_encoding_decode(text, &decoded);
    if (err == GV_OK && decoded.len > body->max_bytes) {
        err = GV_ETOOBIG;
    }
    if (err != GV_OK) {
        gv_buf_deinit(&decoded);
        return err;
    }
    decoded.max_bytes = body->max_bytes;
    gv_buf_deinit(body);
    *body = decoded;
    return GV_OK;
}
