/* usage.c - see usage.h. */
#include "grapevine/api/usage.h"

/* Such a stream begins with counts of 0 for what the engine does not know yet. They must not pass
 * for a report when the stream ends early. */
static void take_part(struct gv_usage *usage, uint32_t name)
{
    if (name == GV_USAGE_WRITTEN) {
        usage->written = usage->number;
    } else if (name == GV_USAGE_PROMPT) {
        usage->rest = usage->number;
    } else {
        usage->tokens[name] = usage->number;
        usage->found[name] = name == GV_USAGE_CACHED || usage->number > 0;
    }
    usage->tokens[GV_USAGE_PROMPT] = usage->tokens[GV_USAGE_CACHED] + usage->written + usage->rest;
    usage->found[GV_USAGE_PROMPT] = usage->tokens[GV_USAGE_PROMPT] > 0;
}

/* An empty line ends an event. Reads are no measure: under load, one has many events. */
static void count_events(struct gv_usage *usage, struct gv_slice bytes)
{
    while (bytes.len > 0) {
        const uint8_t *end = memchr(bytes.data, '\n', bytes.len);
        size_t len = end != NULL ? (size_t)(end - bytes.data) : bytes.len;
        usage->is_line_empty &= len == 0 || (len == 1 && bytes.data[0] == '\r');
        if (end == NULL) {
            return;
        }
        usage->event_count += usage->is_line_empty;
        usage->is_line_empty = true;
        bytes = gv_slice_of(end + 1, bytes.len - len - 1);
    }
}

/* Ollama has counts of 0 in each chunk of a completion. false: this is one of them. */
static bool take_count(struct gv_usage *usage, uint32_t name)
{
    if (name == GV_USAGE_PROMPT) {
        usage->is_blank = usage->number == 0;
    }
    if (usage->is_blank && usage->number == 0) {
        return false;
    }
    usage->found[name] = true;
    usage->tokens[name] = usage->number;
    return true;
}

bool gv_usage_scan(struct gv_usage *usage, enum gv_api api, struct gv_slice bytes)
{
    struct gv_scan_part part;
    struct gv_slice behind = {NULL, 0}; /* the last count of the output */
    usage->piece_count += 1;
    while (gv_scan_next(&usage->scan, gv_api_get(api)->usage, &bytes, &part)) {
        for (size_t i = 0; i < part.bytes.len && usage->number < UINT32_MAX; i++) {
            usage->number = usage->number * 10 + (uint64_t)(part.bytes.data[i] - '0');
        }
        if (!part.is_last) {
            continue;
        }
        bool is_count = true;
        if (gv_usage_is_in_parts(api)) {
            take_part(usage, part.name);
        } else {
            is_count = take_count(usage, part.name);
        }
        if (is_count && part.name == GV_USAGE_OUTPUT) {
            usage->event_count = 0;
            usage->is_line_empty = false;
            behind = bytes;
        }
        usage->number = 0;
    }
    count_events(usage, behind);
    return behind.data != NULL;
}

void gv_usage_feed(struct gv_usage *usage, enum gv_api api, struct gv_slice bytes)
{
    if (!gv_usage_scan(usage, api, bytes)) {
        count_events(usage, bytes);
    }
}
