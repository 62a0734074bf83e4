/* usage.c - see usage.h. */
#include "grapevine/api/usage.h"
#include "api/slices.h"

#include "grapevine/http/escape.h"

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

/* Store a count, unless it is 0. Only the end of its item shows whether a 0 is a count. */
static void take_count(struct gv_usage *usage, uint32_t name, uint64_t number)
{
    if (number == 0) {
        usage->zeros |= (uint8_t)(1u << name);
        return;
    }
    usage->others |= (uint8_t)(1u << name);
    usage->found[name] = true;
    usage->tokens[name] = usage->ended[name] + number;
}

/* Store the zeros of an item. Beside a prompt of 0 they are placeholders, as in Ollama's completion
 * chunks. Returns true if a count of output tokens was stored. */
static bool take_zeros(struct gv_usage *usage)
{
    uint32_t zeros = usage->zeros & ~(uint32_t)usage->others;
    if ((zeros >> GV_USAGE_PROMPT & 1) != 0) {
        usage->has_placeholders = true;
        zeros = 0;
    }
    for (uint32_t name = 0; name < GV_USAGE_COUNT; name++) {
        if ((zeros >> name & 1) != 0) {
            usage->found[name] = true;
            usage->tokens[name] = usage->ended[name];
        }
    }
    usage->zeros = 0;
    usage->others = 0;
    return (zeros >> GV_USAGE_OUTPUT & 1) != 0;
}

/* An iteration has its prompt in parts, too. */
static void take_iteration(struct gv_usage *usage, uint32_t name, uint64_t number)
{
    if (!usage->has_iteration) {
        memset(usage->iterated, 0, sizeof usage->iterated);
        usage->has_iteration = true;
    }
    usage->iterated[name] += number;
    usage->iterated[GV_USAGE_PROMPT] += name == GV_USAGE_CACHED ? number : 0;
}

/* Store a number that the walk has found. Returns true if it is a count of output tokens. */
static bool take_number(struct gv_usage *usage, const struct gv_usage_format *format,
                        uint32_t meaning, uint64_t number)
{
    if (meaning >= GV_USAGE_ITERATION) {
        take_iteration(usage, meaning - GV_USAGE_ITERATION, number);
    } else if (meaning == GV_USAGE_TOTAL) {
        usage->total = number > 0 ? usage->ended_total + number : usage->total;
    } else if (meaning == GV_USAGE_SECONDS) {
        usage->sound_s = number;
    } else if (meaning == GV_USAGE_ITEM_INDEX) {
        usage->has_item_index = true;
    } else if (format->is_in_parts) {
        take_part(usage, meaning, number);
    } else if (meaning < GV_USAGE_COUNT) {
        take_count(usage, meaning, number);
    }
    return meaning == GV_USAGE_OUTPUT && (number > 0 || format->is_in_parts);
}

/* One prompt of a batch has ended, so later counts add to the present ones. */
static void end_item(struct gv_usage *usage)
{
    memcpy(usage->ended, usage->tokens, sizeof usage->ended);
    usage->ended_total = usage->total;
}

static void end_text(struct gv_usage *usage)
{
    if (usage->has_item_index && usage->has_item_end) {
        end_item(usage);
    }
    usage->has_item_index = false;
    usage->has_item_end = false;
    usage->has_iteration = false;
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

/* Does the name of a count end in `bytes`, in any spelling? The letter k is rare in events. */
static bool may_have_count(struct gv_slice bytes)
{
    static const char ending[] = "kens\"";
    const uint8_t *last = bytes.data + bytes.len - strlen(ending);
    for (const uint8_t *at = bytes.data; (at = memchr(at, 'k', (size_t)(last - at))) != NULL;
         at++) {
        if (memcmp(at, ending, strlen(ending)) == 0) {
            return true;
        }
    }
    return gv_escape_hides(bytes, ending);
}

/* Nearly every read of a stream is whole events without a count, which need not be walked. */
bool gv_usage_can_skip(const struct gv_member_walk *walk, const struct gv_usage_format *format,
                       struct gv_slice bytes)
{
    return format->is_under_usage && gv_member_walk_is_outside(walk) && bytes.len >= 6 &&
           (memcmp(bytes.data, "data:", 5) == 0 || memcmp(bytes.data, "event:", 6) == 0) &&
           memcmp(bytes.data + bytes.len - 2, "\n\n", 2) == 0 && !may_have_count(bytes);
}

void gv_usage_scan(struct gv_usage *usage, const struct gv_usage_format *format,
                   struct gv_slice bytes)
{
    struct gv_walk_find find;
    struct gv_slice behind = {NULL, 0}; /* the bytes after the last count of output tokens */
    usage->piece_count += 1;
    if (bytes.len == 0 || gv_usage_can_skip(&usage->walk, format, bytes)) {
        return;
    }
    while (gv_member_walk_next(&usage->walk, format->places, &bytes, &find)) {
        switch (find.kind) {
        case GV_WALK_NUMBER:
            behind = find.is_last && take_number(usage, format, find.meaning, find.number) ? bytes
                                                                                           : behind;
            break;
        case GV_WALK_STRING:
            break;
        case GV_WALK_SET:
            usage->has_item_end |= find.meaning == GV_USAGE_ITEM_END;
            break;
        case GV_WALK_ITEM_END:
            behind = take_zeros(usage) ? bytes : behind;
            end_item(usage);
            break;
        case GV_WALK_TEXT_END:
            behind = take_zeros(usage) ? bytes : behind;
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
