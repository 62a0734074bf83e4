/* cached_tokens.c - see cached_tokens.h. */
#include "grapevine/api/cached_tokens.h"

#include "grapevine/http/splice.h"
#include <inttypes.h>
#include <stdio.h>

/* The members that are corrected. The scan searches for 'k', which is rarer in events than '_'. */
static const struct gv_scan_names cached_name = {.names = {GV_SLICE("\"cached_tokens\"")},
                                                 .ending = GV_SLICE("kens\"")};
static const struct gv_scan_names part_names = {
    .names = {[GV_USAGE_CACHED] = GV_SLICE("\"cache_read_input_tokens\""),
              [GV_USAGE_PROMPT] = GV_SLICE("\"input_tokens\""),
              [GV_USAGE_WRITTEN] = GV_SLICE("\"cache_creation_input_tokens\"")},
    .ending = GV_SLICE("kens\""),
};

void gv_cached_tokens_begin(struct gv_cached_tokens *tokens, enum gv_api api,
                            struct gv_slice prefill)
{
    struct gv_usage usage = {0};
    gv_usage_feed(&usage, gv_usage_format_of(api), prefill);
    *tokens = (struct gv_cached_tokens){.prompt = usage.tokens[GV_USAGE_PROMPT],
                                        .cached = usage.tokens[GV_USAGE_CACHED]};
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
    while (gv_scan_next(&tokens->scan, &cached_name, &rest, &part)) {
        /* The new number must fit into the digits of the old. If a read splits the old number, its
         * length is unknown, but it is assumed to suffice: decode counts the whole prompt as
         * cached. */
        bool is_too_short = part.offset == 0 && part.is_last && part.bytes.len < digit_count;
        if (is_too_short || (copy->len == 0 && gv_buf_append(copy, bytes) != GV_OK)) {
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

/* Return the value that replaces decode's `number` for the part `name`. vLLM writes "input_tokens"
 * first. If that is the whole prompt, as at the start of a stream, the cached parts may be missing,
 * and nothing is changed. */
static uint64_t divided(struct gv_cached_tokens *tokens, uint32_t name, uint64_t number)
{
    if (name == GV_USAGE_PROMPT) {
        tokens->is_divided = number < tokens->prompt;
    }
    if (!tokens->is_divided) {
        return number;
    }
    return name == GV_USAGE_PROMPT   ? tokens->prompt - tokens->cached
           : name == GV_USAGE_CACHED ? tokens->cached
                                     : 0;
}

enum gv_err gv_cached_tokens_divide(struct gv_cached_tokens *tokens, struct gv_slice bytes,
                                    struct gv_buf *out)
{
    struct gv_slice rest = bytes;
    struct gv_scan_part part;
    enum gv_err err = GV_OK;
    while (err == GV_OK && gv_scan_next(&tokens->scan, &part_names, &rest, &part)) {
        err = gv_buf_append(out, gv_slice_of(bytes.data, (size_t)(part.bytes.data - bytes.data)));
        bytes = rest;
        for (size_t i = 0; i < part.bytes.len && tokens->number < UINT32_MAX; i++) {
            tokens->number = tokens->number * 10 + (uint64_t)(part.bytes.data[i] - '0');
        }
        if (part.is_last && err == GV_OK) {
            err = gv_buf_append_u64(out, divided(tokens, part.name, tokens->number));
            tokens->number = 0;
        }
    }
    return err == GV_OK ? gv_buf_append(out, bytes) : err;
}

enum gv_err gv_cached_tokens_divide_body(struct gv_cached_tokens *tokens, struct gv_slice body,
                                         struct gv_buf *out)
{
    struct gv_slice usage;
    if (!gv_splice_find_set(body, "usage", &usage)) {
        return gv_buf_append(out, body);
    }
    size_t from = (size_t)(usage.data - body.data);
    struct gv_slice behind = gv_slice_of(usage.data + usage.len, body.len - from - usage.len);
    enum gv_err err = gv_buf_append(out, gv_slice_of(body.data, from));
    if (err == GV_OK) {
        err = gv_cached_tokens_divide(tokens, usage, out);
    }
    return err == GV_OK ? gv_buf_append(out, behind) : err;
}
