/*
 * token.h - the character classes of RFC 9110 and RFC 3986.
 *
 * Pure; any thread. Private to http/.
 */
#ifndef GV_HTTP_TOKEN_H
#define GV_HTTP_TOKEN_H

#include "grapevine/base/slice.h"

/** May `c` occur in a token, that is in a method or a field name (RFC 9110, 5.6.2)? */
bool gv_token_is_char(uint8_t c);

/** Is `text` a token: at least one character, and only token characters? */
bool gv_token_is(struct gv_slice text);

/** May `c` occur in a field value: space, tab, printable ASCII, or 0x80 and above? */
static inline bool gv_token_is_value_char(uint8_t c)
{
    return (c >= 0x20 && c != 0x7f) || c == '\t';
}

/** Not 0 when one of the eight bytes at `at` is a control character (below 0x20, or 0x7f). */
static inline uint64_t gv_token_controls_of(const uint8_t *at)
{
    const uint64_t ones = UINT64_C(0x0101010101010101);
    uint64_t word;
    memcpy(&word, at, sizeof word);
    uint64_t deleted = word ^ (ones * 0x7f); /* a zero byte where 0x7f was */
    uint64_t found = ((word - ones * 0x20) & ~word) | ((deleted - ones) & ~deleted);
    return found & (ones << 7);
}

/**
 * Does `text` contain a control character? Checks eight bytes at a time, because every field value
 * is checked on receiving and on sending. Only a value with a control character, which may be a
 * tab, has to be examined byte by byte.
 */
static inline bool gv_token_has_control(struct gv_slice text)
{
    uint64_t found = 0;
    if (text.len >= 8) {
        const uint8_t *last = text.data + text.len - 8;
        for (const uint8_t *at = text.data; at < last; at += 8) {
            found |= gv_token_controls_of(at);
        }
        return (found | gv_token_controls_of(last)) != 0; /* the last eight bytes may overlap */
    }
    for (size_t i = 0; i < text.len; i++) {
        found |= text.data[i] < 0x20 || text.data[i] == 0x7f;
    }
    return found != 0;
}

/** Is `text` a valid field value? */
bool gv_token_is_value(struct gv_slice text);

/** May `c` occur in a path or query (RFC 3986: pchar, '/', '?' and '%')? */
bool gv_token_is_uri_char(uint8_t c);

/** Take the next element of a comma-separated list from `*rest`, trimmed. false: none is left. */
bool gv_token_list_next(struct gv_slice *rest, struct gv_slice *item);

/** Is `name` an element of a comma-separated list? ASCII case is ignored. */
bool gv_token_list_has(struct gv_slice list, struct gv_slice name);

#endif
