/* stream_event.c - see stream_event.h. */
#include "grapevine/api/stream_event.h"

#include "grapevine/base/assert.h"
#include "grapevine/http/splice.h"

/* ---- where events end ---- */

/* The length of the blank line that begins at `at`, behind the end of a line; 0: there is none. */
static size_t blank_line(const uint8_t *at, const uint8_t *end)
{
    if (at < end && at[0] == '\n') {
        return 1;
    }
    return end - at >= 2 && at[0] == '\r' && at[1] == '\n' ? 2 : 0;
}

bool gv_stream_event_next(struct gv_slice *bytes, struct gv_slice *event)
{
    if (bytes->len == 0) {
        return false;
    }
    const uint8_t *end = bytes->data + bytes->len;
    const uint8_t *at = bytes->data;
    while (at < end && (at = memchr(at, '\n', (size_t)(end - at))) != NULL) {
        at += 1;
        size_t blank = blank_line(at, end);
        if (blank > 0) {
            size_t len = (size_t)(at - bytes->data) + blank;
            *event = gv_slice_of(bytes->data, len);
            *bytes = gv_slice_of(bytes->data + len, bytes->len - len);
            return true;
        }
    }
    return false;
}

size_t gv_stream_event_whole_bytes(struct gv_slice bytes)
{
    for (size_t len = bytes.len; len >= 2; len--) {
        const uint8_t *last = bytes.data + len - 1;
        if (last[0] == '\n' &&
            (last[-1] == '\n' || (len >= 3 && last[-1] == '\r' && last[-2] == '\n'))) {
            return len;
        }
    }
    return 0;
}

/* ---- its data ---- */

/* The data of an event. Engines write it in one line; of several lines the first is returned, which
 * is no valid JSON. */
static struct gv_slice data_of(struct gv_slice event)
{
    const uint8_t *end = event.data + event.len;
    for (const uint8_t *at = event.data; at < end;) {
        const uint8_t *line_end = memchr(at, '\n', (size_t)(end - at));
        GV_ASSERT(line_end != NULL); /* the event is complete */
        struct gv_slice line = gv_slice_of(at, (size_t)(line_end - at));
        if (gv_slice_starts_with(line, "data:")) {
            line = gv_slice_of(line.data + 5, line.len - 5);
            line.len -= line.len > 0 && line.data[line.len - 1] == '\r' ? 1 : 0;
            return gv_slice_trim(line);
        }
        at = line_end + 1;
    }
    return gv_slice_of(NULL, 0);
}

static bool is_null(struct gv_slice value)
{
    return gv_slice_is(value, "null");
}

static void limit(struct gv_stream_event *event, enum gv_cut_reason reason)
{
    event->limit = event->limit == GV_CUT_NONE ? reason : event->limit;
}

static void read_text(struct gv_stream_event *event, struct gv_slice value, struct gv_slice *text)
{
    if (value.data[0] == '"') {
        *text = gv_slice_of(value.data + 1, value.len - 2);
    } else {
        limit(event, GV_CUT_FORMAT);
    }
}

static void read_delta(struct gv_stream_event *event, struct gv_slice delta)
{
    struct gv_slice name;
    struct gv_slice value;
    event->delta = delta;
    while (gv_splice_next_member(&delta, &name, &value)) {
        if (is_null(value) || gv_slice_is(value, "\"\"") || gv_slice_is(value, "[]")) {
            if (gv_slice_is(name, "content") && value.len == 2) {
                event->text = gv_slice_of(value.data + 1, 0);
            }
        } else if (gv_slice_is(name, "content")) {
            read_text(event, value, &event->text);
        } else if (gv_slice_is(name, "role")) {
            event->has_role = true;
        } else if (gv_slice_is(name, "reasoning_content") || gv_slice_is(name, "reasoning")) {
            read_text(event, value, &event->reasoning);
        } else if (gv_slice_is(name, "tool_calls") || gv_slice_is(name, "function_call")) {
            limit(event, GV_CUT_TOOLS);
        }
    }
}

static void read_choice(struct gv_stream_event *event, enum gv_api api, struct gv_slice choice)
{
    struct gv_slice name;
    struct gv_slice value;
    event->has_choice = true;
    while (gv_splice_next_member(&choice, &name, &value)) {
        if (is_null(value)) {
            continue;
        }
        if (api == GV_API_CHAT && gv_slice_is(name, "delta")) {
            read_delta(event, value);
        } else if (api == GV_API_COMPLETIONS && gv_slice_is(name, "text")) {
            read_text(event, value, &event->text);
        } else if (gv_slice_is(name, "finish_reason")) {
            event->finish = value;
        } else if (gv_slice_is(name, "logprobs")) {
            limit(event, GV_CUT_LOGPROBS);
        } else if (gv_slice_is(name, "index") && !gv_slice_is(value, "0")) {
            limit(event, GV_CUT_SAMPLES);
        }
    }
}

static void read_choices(struct gv_stream_event *event, enum gv_api api, struct gv_slice choices)
{
    struct gv_slice choice;
    event->is_known = true;
    if (gv_splice_next(&choices, &choice)) {
        read_choice(event, api, choice);
    }
    if (gv_splice_next(&choices, &choice)) {
        limit(event, GV_CUT_SAMPLES);
    }
}

/* A chunk of a chat or a completion. */
static void read_chunk(struct gv_stream_event *event, enum gv_api api)
{
    struct gv_slice rest = event->json;
    struct gv_slice name;
    struct gv_slice value;
    while (gv_splice_next_member(&rest, &name, &value)) {
        if (is_null(value)) {
            continue;
        }
        if (gv_slice_is(name, "choices")) {
            read_choices(event, api, value);
        } else if (gv_slice_is(name, "id")) {
            event->id = value;
        } else if (gv_slice_is(name, "created")) {
            event->created = value;
        } else if (gv_slice_is(name, "model")) {
            event->model = value;
        } else if (gv_slice_is(name, "usage")) {
            event->usage = value;
        } else if (gv_slice_is(name, "error")) {
            event->is_error = true;
        }
    }
}

static void read_meta(struct gv_stream_event *event, struct gv_slice meta)
{
    struct gv_slice name;
    struct gv_slice value;
    event->is_known = true;
    event->usage = meta;
    while (gv_splice_next_member(&meta, &name, &value)) {
        if (gv_slice_is(name, "id")) {
            event->id = value;
        } else if (gv_slice_is(name, "finish_reason") && !is_null(value)) {
            event->finish = value;
        } else if (gv_slice_is(name, "output_token_logprobs") ||
                   gv_slice_is(name, "input_token_logprobs")) {
            limit(event, GV_CUT_LOGPROBS);
        }
    }
}

static void read_generated(struct gv_stream_event *event)
{
    struct gv_slice rest = event->json;
    struct gv_slice name;
    struct gv_slice value;
    while (gv_splice_next_member(&rest, &name, &value)) {
        if (gv_slice_is(name, "text")) {
            event->has_choice = true;
            read_text(event, value, &event->text);
        } else if (gv_slice_is(name, "output_ids")) {
            event->ids = value;
        } else if (gv_slice_is(name, "meta_info")) {
            read_meta(event, value);
        } else if (gv_slice_is(name, "error")) {
            event->is_error = true;
        } else if (gv_slice_is(name, "index") && !gv_slice_is(value, "0")) {
            limit(event, GV_CUT_SAMPLES);
        }
    }
}

bool gv_stream_event_read(enum gv_api api, struct gv_slice bytes, struct gv_stream_event *event)
{
    *event = (struct gv_stream_event){.json = data_of(bytes)};
    if (event->json.len == 0) {
        return false;
    }
    if (gv_slice_is(event->json, "[DONE]")) {
        event->is_done = true;
        return true;
    }
    if (api == GV_API_GENERATE) {
        read_generated(event);
    } else {
        read_chunk(event, api);
    }
    if (!event->is_known && !event->is_error) {
        limit(event, GV_CUT_FORMAT);
    }
    return true;
}

uint64_t gv_stream_event_count(const struct gv_stream_event *event, const char *name)
{
    struct gv_slice value;
    uint64_t count = 0;
    (void)(event->usage.len > 0 && gv_splice_find(event->usage, name, &value) &&
           gv_slice_to_u64(value, &count));
    return count;
}
