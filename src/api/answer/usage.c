/* usage.c - see usage.h. */
#include "grapevine/api/usage.h"
#include "api/slices.h"

/* ---- counts ---- */

/* Store a count of an API that reports the prompt in parts. Its streams begin with zeros for what
 * the engine does not know yet. These must not count as reported if the stream ends early. */
static void take_part(struct gv_usage *usage, uint32_t name, uint64_t number)
{
    if (name == GV_USAGE_WRITTEN) {
        usage->written = number;
    } else if (name == GV_USAGE_PROMPT) {
        usage->rest = number;
    } else {
        usage->tokens[name] = number;
        usage->found[name] = name == GV_USAGE_CACHED || number > 0;
    }
    usage->tokens[GV_USAGE_PROMPT] = usage->tokens[GV_USAGE_CACHED] + usage->written + usage->rest;
    usage->found[GV_USAGE_PROMPT] = usage->tokens[GV_USAGE_PROMPT] > 0;
}

/* Store a count. Returns false for the placeholder zeros in Ollama's completion chunks. */
static bool take_count(struct gv_usage *usage, uint32_t name, uint64_t number)
{
    if (name == GV_USAGE_PROMPT) {
        usage->is_blank = number == 0;
    }
    if (usage->is_blank && number == 0) {
        return false;
    }
    usage->found[name] = true;
    usage->tokens[name] = usage->ended[name] + number;
    return true;
}

/* Store a number that the walk has found. Returns true if it is a count of output tokens. */
static bool take_number(struct gv_usage *usage, const struct gv_usage_format *format,
                        uint32_t meaning, uint64_t number)
{
    if (meaning == GV_USAGE_SECONDS) {
        usage->sound_s = number;
    } else if (meaning == GV_USAGE_ITEM_INDEX) {
        usage->has_item_index = true;
    } else if (format->is_in_parts) {
        take_part(usage, meaning, number);
    } else if (meaning >= GV_USAGE_COUNT || !take_count(usage, meaning, number)) {
        return false;
    }
    return meaning == GV_USAGE_OUTPUT;
}

/* One prompt of a batch has ended, so later counts add to the present ones. */
static void end_item(struct gv_usage *usage)
{
    memcpy(usage->ended, usage->tokens, sizeof usage->ended);
}

static void end_text(struct gv_usage *usage)
{
    if (usage->has_item_index && usage->has_item_end) {
        end_item(usage);
    }
    usage->has_item_index = false;
    usage->has_item_end = false;
}

/* ---- events ---- */

/* Count the events that end in `bytes`. Counting reads would not do: under load, one read has many
 * events. */
static uint64_t count_events(struct gv_slice bytes, bool is_lines, bool *is_line_empty)
{
    uint64_t count = 0;
    while (bytes.len > 0) {
        const uint8_t *end = memchr(bytes.data, '\n', bytes.len);
        size_t len = end != NULL ? (size_t)(end - bytes.data) : bytes.len;
        *is_line_empty &= len == 0 || (len == 1 && bytes.data[0] == '\r');
        if (end == NULL) {
            break;
        }
        count += is_lines || *is_line_empty ? 1 : 0;
        *is_line_empty = true;
        bytes = gv_slice_of(end + 1, bytes.len - len - 1);
    }
    return count;
}

/* Nearly every read of a stream is whole events without a count, which need not be walked. */
static bool is_without_counts(const struct gv_usage *usage, const struct gv_usage_format *format,
                              struct gv_slice bytes)
{
    return format->mark.len > 0 && gv_member_walk_is_outside(&usage->walk) && bytes.len >= 2 &&
           memcmp(bytes.data + bytes.len - 2, "\n\n", 2) == 0 &&
           !gv_slice_has_mark(bytes, format->mark);
}

void gv_usage_scan(struct gv_usage *usage, const struct gv_usage_format *format,
                   struct gv_slice bytes)
{
    struct gv_walk_find find;
    struct gv_slice behind = {NULL, 0}; /* the bytes after the last count of output tokens */
    usage->piece_count += 1;
    if (is_without_counts(usage, format, bytes)) {
        return;
    }
    while (gv_member_walk_next(&usage->walk, format->places, &bytes, &find)) {
        switch (find.kind) {
        case GV_WALK_NUMBER:
            behind = take_number(usage, format, find.meaning, find.number) ? bytes : behind;
            break;
        case GV_WALK_SET:
            usage->has_item_end |= find.meaning == GV_USAGE_ITEM_END;
            break;
        case GV_WALK_ITEM_END:
            end_item(usage);
            break;
        case GV_WALK_TEXT_END:
            end_text(usage);
            break;
        }
    }
    if (behind.data != NULL) {
        bool is_line_empty = false;
        uint64_t later = count_events(behind, usage->is_lines, &is_line_empty);
        usage->counted_events = usage->event_count > later ? usage->event_count - later : 0;
    }
}

void gv_usage_feed(struct gv_usage *usage, const struct gv_usage_format *format,
                   struct gv_slice bytes)
{
    usage->event_count += count_events(bytes, usage->is_lines, &usage->is_line_empty);
    gv_usage_scan(usage, format, bytes);
}
