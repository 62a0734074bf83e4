/* cached_tokens.c - see cached_tokens.h. */
#include "grapevine/api/cached_tokens.h"

#include <inttypes.h>
#include <stdio.h>

void gv_cached_tokens_begin(struct gv_cached_tokens *tokens, enum gv_api api,
                            struct gv_slice prefill)
{
    struct gv_usage usage = {0};
    gv_usage_feed(&usage, api, prefill);
    *tokens = (struct gv_cached_tokens){.api = api};
    snprintf(tokens->digits, sizeof tokens->digits, "%" PRIu64, usage.tokens[GV_USAGE_CACHED]);
}

struct gv_slice gv_cached_tokens_correct(struct gv_cached_tokens *tokens, struct gv_slice bytes,
                                         struct gv_buf *copy)
{
    if (tokens->digits[0] == '\0') {
        return bytes;
    }
    size_t digit_count = strlen(tokens->digits);
    struct gv_slice rest = bytes;
    struct gv_scan_part part;
    gv_buf_clear(copy);
    while (gv_scan_next(&tokens->scan, gv_api_get(tokens->api)->usage, &rest, &part)) {
        /* Of a number that is cut by the end of a read the length is not known. Decode counts all
         * tokens, so its number is the larger one. */
        bool is_too_short = part.offset == 0 && part.is_last && part.bytes.len < digit_count;
        if (part.name != GV_USAGE_CACHED || is_too_short ||
            (copy->len == 0 && gv_buf_append(copy, bytes) != GV_OK)) {
            continue;
        }
        uint8_t *changed = copy->data + copy->start + (part.bytes.data - bytes.data);
        for (size_t i = 0; i < part.bytes.len; i++) {
            size_t at = part.offset + i;
            changed[i] = (uint8_t)(at < digit_count ? tokens->digits[at] : ' ');
        }
    }
    return copy->len > 0 ? gv_buf_slice(copy) : bytes;
}
