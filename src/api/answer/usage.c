/* usage.c - see usage.h. */
#include "grapevine/api/usage.h"

static const char *const names[GV_USAGE_COUNT] = {
    [GV_USAGE_CACHED] = "\"cached_tokens\":",
    [GV_USAGE_PROMPT] = "\"prompt_tokens\":",
    [GV_USAGE_OUTPUT] =
        "pletion_tokens\":", /* the end of "completion_tokens", so that all have the same length */
};
#define NAME_BYTES    (sizeof "\"cached_tokens\":" - 1) /* of each */
#define UNDERSCORE_AT (sizeof "\"cached" - 1)           /* in each */

/* Read one byte behind a name: spaces, then digits. false: `byte` ends the number. */
static bool read_number(struct gv_usage *usage, uint8_t byte)
{
    if (byte >= '0' && byte <= '9') {
        usage->in_number = true;
        if (usage->number < UINT32_MAX) {
            usage->number = usage->number * 10 + (uint64_t)(byte - '0');
        }
        return true;
    }
    if (byte == ' ' && !usage->in_number) {
        return true;
    }
    if (usage->in_number) {
        usage->found[usage->name] = true;
        usage->tokens[usage->name] = usage->number;
    }
    usage->in_number = false;
    usage->number = 0;
    usage->matched = 0;
    return false;
}

/* A quote was read: select the name by its first letter. GV_USAGE_OUTPUT has no quote, and is found
 * by skip_to_name() alone. */
static bool select_name(struct gv_usage *usage, uint8_t byte)
{
    for (uint8_t i = 0; i < GV_USAGE_OUTPUT; i++) {
        if (byte == (uint8_t)names[i][1]) {
            usage->name = i;
            return true;
        }
    }
    return false;
}

/*
 * Skip to the end of the next complete name, or, if there is none, to the first position where a
 * name may begin that continues in the next read. Names are found by their underscore, which is
 * rarer than a quote in the text of a response.
 */
static const uint8_t *skip_to_name(struct gv_usage *usage, const uint8_t *at, const uint8_t *end)
{
    while ((size_t)(end - at) >= NAME_BYTES) {
        size_t places = (size_t)(end - at) - NAME_BYTES + 1; /* where a complete name may begin */
        const uint8_t *underscore = memchr(at + UNDERSCORE_AT, '_', places);
        if (underscore == NULL) {
            return at + places;
        }
        at = underscore - UNDERSCORE_AT;
        for (uint8_t i = 0; i < GV_USAGE_COUNT; i++) {
            if (memcmp(at, names[i], NAME_BYTES) == 0) {
                usage->name = i;
                usage->matched = NAME_BYTES;
                return at + NAME_BYTES;
            }
        }
        at += 1;
    }
    return at;
}

void gv_usage_feed(struct gv_usage *usage, struct gv_slice bytes)
{
    const uint8_t *at = bytes.data;
    const uint8_t *end = bytes.data + bytes.len;
    usage->piece_count += 1;
    while (at < end) {
        const char *name = names[usage->name];
        if (usage->matched == 0 && (size_t)(end - at) >= NAME_BYTES) {
            at = skip_to_name(usage, at, end);
        } else if (usage->matched == 0) {
            at = memchr(at, '"', (size_t)(end - at));
            if (at == NULL) {
                return;
            }
            usage->matched = 1;
            at += 1;
        } else if (usage->matched == NAME_BYTES) {
            at += read_number(usage, *at) ? 1 : 0;
        } else if (usage->matched == 1 ? select_name(usage, *at)
                                       : *at == (uint8_t)name[usage->matched]) {
            usage->matched += 1;
            at += 1;
        } else {
            /* The only matched byte that can begin another name is the quote that ends this one. */
            usage->matched = usage->matched == NAME_BYTES - 1 ? 1 : 0;
        }
    }
}
