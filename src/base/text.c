/*
 * text.c - UTF-8 by the table of well-formed byte sequences in RFC 3629.
 */
#include "grapevine/base/text.h"

#include <stdio.h>

size_t gv_text_character(const uint8_t *data, size_t len)
{
    uint8_t first = data[0];
    if (first < 0x80) {
        return 1;
    }
    size_t want = first >= 0xc2 && first <= 0xdf   ? 2
                  : first >= 0xe0 && first <= 0xef ? 3
                  : first >= 0xf0 && first <= 0xf4 ? 4
                                                   : 0;
    if (want == 0 || want > len) {
        return 0;
    }
    uint8_t low = first == 0xe0 ? 0xa0 : first == 0xf0 ? 0x90 : 0x80;
    uint8_t high = first == 0xed ? 0x9f : first == 0xf4 ? 0x8f : 0xbf;
    if (data[1] < low || data[1] > high) {
        return 0;
    }
    for (size_t i = 2; i < want; i++) {
        if ((data[i] & 0xc0) != 0x80) {
            return 0;
        }
    }
    return want;
}

uint32_t gv_text_decode(const uint8_t *data, size_t len)
{
    static const uint8_t masks[] = {[1] = 0x7f, [2] = 0x1f, [3] = 0x0f, [4] = 0x07};
    uint32_t code = data[0] & masks[len];
    for (size_t i = 1; i < len; i++) {
        code = code << 6 | (data[i] & 0x3f);
    }
    return code;
}

bool gv_text_is_deceptive(uint32_t code)
{
    static const struct {
        uint32_t first, last;
    } ranges[] = {{0x00, 0x1f},     {0x7f, 0x9f},     {0xad, 0xad},      {0x61c, 0x61c},
                  {0x180e, 0x180e}, {0x200b, 0x200f}, {0x2028, 0x202e},  {0x2060, 0x206f},
                  {0xfeff, 0xfeff}, {0xfff9, 0xfffb}, {0xe0000, 0xe007f}};
    for (size_t i = 0; i < sizeof ranges / sizeof ranges[0]; i++) {
        if (code >= ranges[i].first && code <= ranges[i].last) {
            return true;
        }
    }
    return false;
}

bool gv_text_is_control(const uint8_t *data, size_t len)
{
    return data[0] < 0x20 || data[0] == 0x7f || (len == 2 && data[0] == 0xc2 && data[1] < 0xa0);
}

static bool is_all_characters(struct gv_slice text, bool takes_control)
{
    for (size_t at = 0; at < text.len;) {
        size_t len = gv_text_character(text.data + at, text.len - at);
        if (len == 0 || (!takes_control && gv_text_is_control(text.data + at, len))) {
            return false;
        }
        at += len;
    }
    return true;
}

bool gv_text_is_utf8(struct gv_slice text)
{
    return is_all_characters(text, true);
}

bool gv_text_is_clean(struct gv_slice text)
{
    return is_all_characters(text, false);
}

int gv_text_compare(struct gv_slice a, struct gv_slice b)
{
    size_t shared = a.len < b.len ? a.len : b.len;
    int order = shared == 0 ? 0 : memcmp(a.data, b.data, shared);
    if (order != 0) {
        return order;
    }
    return a.len < b.len ? -1 : a.len > b.len ? 1 : 0;
}

/* Take the digits off the beginning of `*text`, and return them without leading zeros. */
static struct gv_slice take_number(const char **text)
{
    const char *first = *text + strspn(*text, "0");
    size_t len = strspn(first, "0123456789");
    *text = first + len;
    return gv_slice_of(first, len);
}

int gv_text_compare_natural(const char *a, const char *b)
{
    const char *x = a;
    const char *y = b;
    while (*x != '\0' || *y != '\0') {
        if (*x >= '0' && *x <= '9' && *y >= '0' && *y <= '9') {
            struct gv_slice left = take_number(&x);
            struct gv_slice right = take_number(&y);
            int order = left.len < right.len   ? -1
                        : left.len > right.len ? 1
                                               : gv_text_compare(left, right);
            if (order != 0) {
                return order;
            }
        } else if (*x != *y) {
            return (uint8_t)*x < (uint8_t)*y ? -1 : 1;
        } else {
            x++;
            y++;
        }
    }
    return strcmp(a, b); /* they differ at most in leading zeros */
}

struct gv_slice gv_text_take_until(struct gv_slice *text, char separator)
{
    const uint8_t *end = text->len == 0 ? NULL : memchr(text->data, separator, text->len);
    struct gv_slice piece =
        gv_slice_of(text->data, end == NULL ? text->len : (size_t)(end - text->data));
    *text =
        end == NULL ? gv_slice_of(text->data, 0) : gv_slice_of(end + 1, text->len - piece.len - 1);
    return piece;
}

struct gv_slice gv_text_take_line(struct gv_slice *text)
{
    return gv_text_take_until(text, '\n');
}

size_t gv_text_escape(uint32_t code, char out[GV_TEXT_ESCAPE_BYTES])
{
    int len = code < 0x10000
                  ? snprintf(out, GV_TEXT_ESCAPE_BYTES, "\\u%04x", code)
                  : snprintf(out, GV_TEXT_ESCAPE_BYTES, "\\u%04x\\u%04x",
                             0xd800 + ((code - 0x10000) >> 10 & 0x3ff), 0xdc00 + (code & 0x3ff));
    return (size_t)len;
}
