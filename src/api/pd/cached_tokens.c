/* cached_tokens.c - see cached_tokens.h. */
#include "grapevine/api/cached_tokens.h"

#include "grapevine/api/usage.h"
#include <inttypes.h>
#include <stdio.h>

static const char name[] = "\"cached_tokens\":";
#define NAME_BYTES (sizeof name - 1)

void gv_cached_tokens_begin(struct gv_cached_tokens *tokens, struct gv_slice prefill)
{
    struct gv_usage usage = {.matched = 0};
    gv_usage_feed(&usage, prefill);
    uint64_t count = usage.found[GV_USAGE_CACHED] ? usage.tokens[GV_USAGE_CACHED] : 0;
    *tokens = (struct gv_cached_tokens){.matched = 0};
    snprintf(tokens->digits, sizeof tokens->digits, "%" PRIu64, count);
}

/* Does the number that begins at `at` end before the right one would? Of a number that is cut by
 * the end of a read the length is not known; decode counts all tokens, so it is the larger one. */
static bool is_too_short(const struct gv_cached_tokens *tokens, struct gv_slice bytes, size_t at)
{
    size_t end = at;
    while (end < bytes.len && bytes.data[end] >= '0' && bytes.data[end] <= '9') {
        end += 1;
    }
    return end < bytes.len && end - at < strlen(tokens->digits);
}

/* Where the copy of `bytes` begins, made now if there is none yet; NULL: no memory. */
static uint8_t *get_copy(struct gv_buf *copy, struct gv_slice bytes)
{
    uint8_t *at;
    if (copy->len == 0 &&
        (gv_buf_reserve(copy, bytes.len, &at) != GV_OK || gv_buf_append(copy, bytes) != GV_OK)) {
        return NULL;
    }
    return copy->data + copy->start;
}

/* Read the byte at `at`, which follows the name. */
static void read_value(struct gv_cached_tokens *tokens, struct gv_slice bytes, size_t at,
                       struct gv_buf *copy)
{
    uint8_t byte = bytes.data[at];
    if (byte < '0' || byte > '9') {
        bool is_before = byte == ' ' && !tokens->in_number;
        tokens->matched = (uint8_t)(is_before ? NAME_BYTES : byte == '"');
        tokens->in_number = false;
        return;
    }
    if (!tokens->in_number) {
        tokens->in_number = true;
        tokens->written = 0;
        tokens->is_kept = is_too_short(tokens, bytes, at);
    }
    uint8_t *changed = tokens->is_kept ? NULL : get_copy(copy, bytes);
    if (changed != NULL) {
        char digit = tokens->digits[tokens->written];
        changed[at] = (uint8_t)(digit == '\0' ? ' ' : digit);
        tokens->written = (uint8_t)(tokens->written + (digit != '\0'));
    }
}

struct gv_slice gv_cached_tokens_correct(struct gv_cached_tokens *tokens, struct gv_slice bytes,
                                         struct gv_buf *copy)
{
    gv_buf_clear(copy);
    if (tokens->digits[0] == '\0') {
        return bytes;
    }
    for (size_t at = 0; at < bytes.len; at++) {
        if (tokens->matched == NAME_BYTES) {
            read_value(tokens, bytes, at, copy);
        } else if (tokens->matched == 0) {
            const uint8_t *quote = memchr(bytes.data + at, '"', bytes.len - at);
            if (quote == NULL) {
                break;
            }
            at = (size_t)(quote - bytes.data);
            tokens->matched = 1;
        } else if (bytes.data[at] == (uint8_t)name[tokens->matched]) {
            tokens->matched += 1;
        } else {
            tokens->matched = bytes.data[at] == '"';
        }
    }
    return copy->len > 0 ? gv_buf_slice(copy) : bytes;
}
