/* cached_tokens.c - see cached_tokens.h. */
#include "grapevine/api/cached_tokens.h"
#include "api/slices.h"

#include <inttypes.h>
#include <stdio.h>

void gv_cached_tokens_begin(struct gv_cached_tokens *tokens, enum gv_api api,
                            struct gv_slice prefill)
{
    struct gv_usage usage = {0};
    gv_usage_feed(&usage, gv_usage_format_of(api), prefill);
    *tokens = (struct gv_cached_tokens){.format = gv_usage_format_of(api),
                                        .prompt = usage.tokens[GV_USAGE_PROMPT],
                                        .cached = usage.tokens[GV_USAGE_CACHED]};
    snprintf(tokens->digits, sizeof tokens->digits, "%" PRIu64, usage.tokens[GV_USAGE_CACHED]);
}

struct gv_slice gv_cached_tokens_correct(struct gv_cached_tokens *tokens, struct gv_slice bytes,
                                         struct gv_buf *copy)
{
    if (tokens->digits[0] == '\0' || gv_usage_can_skip(&tokens->walk, tokens->format, bytes)) {
        return bytes;
    }
    size_t digit_count = strlen(tokens->digits);
    struct gv_slice rest = bytes;
    struct gv_walk_find find;
    gv_buf_clear(copy);
    while (gv_member_walk_next(&tokens->walk, tokens->format->places, &rest, &find)) {
        if (find.kind != GV_WALK_NUMBER || find.meaning != GV_USAGE_CACHED) {
            continue;
        }
        /* The new number must fit into the digits of the old. If a read splits the old number, its
         * length is unknown, but it is assumed to suffice: decode counts the whole prompt as
         * cached. */
        bool is_too_short = find.offset == 0 && find.is_last && find.part.len < digit_count;
        if (is_too_short || (copy->len == 0 && gv_buf_append(copy, bytes) != GV_OK)) {
            continue;
        }
        uint8_t *changed = copy->data + copy->start + (find.part.data - bytes.data);
        for (size_t i = 0; i < find.part.len; i++) {
            size_t at = find.offset + i;
            changed[i] = (uint8_t)(at < digit_count ? tokens->digits[at] : ' ');
        }
    }
    return copy->len > 0 ? gv_buf_slice(copy) : bytes;
}

/* Look for "input_tokens" in the `rest` of a JSON text, without advancing the walk. Events and
 * bodies arrive whole. */
static void look_ahead(struct gv_cached_tokens *tokens, struct gv_slice rest)
{
    struct gv_member_walk walk = tokens->walk;
    struct gv_walk_find find;
    while (!tokens->has_rest && gv_member_walk_next(&walk, tokens->format->places, &rest, &find) &&
           find.kind != GV_WALK_TEXT_END) {
        tokens->has_rest = find.kind == GV_WALK_NUMBER && find.meaning == GV_USAGE_PROMPT;
        tokens->is_divided = tokens->has_rest && find.number < tokens->prompt;
    }
}

/* Return the value that replaces decode's number in `find`. If "input_tokens" is the whole prompt,
 * as at the start of a stream, the cached parts may be missing, and nothing is changed. */
static uint64_t divided(struct gv_cached_tokens *tokens, const struct gv_walk_find *find,
                        struct gv_slice rest)
{
    if (find->meaning == GV_USAGE_PROMPT) {
        tokens->has_rest = true;
        tokens->is_divided = find->number < tokens->prompt;
    }
    look_ahead(tokens, rest);
    if (!tokens->is_divided) {
        return find->number;
    }
    return find->meaning == GV_USAGE_PROMPT   ? tokens->prompt - tokens->cached
           : find->meaning == GV_USAGE_CACHED ? tokens->cached
                                              : 0;
}

enum gv_err gv_cached_tokens_divide(struct gv_cached_tokens *tokens, struct gv_slice bytes,
                                    struct gv_buf *out)
{
    struct gv_slice rest = bytes;
    struct gv_walk_find find;
    enum gv_err err = GV_OK;
    rest.len = gv_usage_can_skip(&tokens->walk, tokens->format, bytes) ? 0 : rest.len;
    while (err == GV_OK &&
           gv_member_walk_next(&tokens->walk, tokens->format->places, &rest, &find)) {
        if (find.kind == GV_WALK_TEXT_END) {
            tokens->has_rest = false;
            tokens->is_divided = false;
        } else if (find.kind == GV_WALK_NUMBER &&
                   (find.meaning == GV_USAGE_PROMPT || find.meaning == GV_USAGE_CACHED ||
                    find.meaning == GV_USAGE_WRITTEN)) {
            err = gv_buf_append(out, gv_slice_between(bytes.data, find.part.data));
            err = err == GV_OK && find.is_last
                      ? gv_buf_append_u64(out, divided(tokens, &find, rest))
                      : err;
            bytes = rest;
        }
    }
    return err == GV_OK ? gv_buf_append(out, bytes) : err;
}
