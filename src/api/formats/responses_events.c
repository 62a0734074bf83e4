/*
 * responses_events.c - parses the events of the Responses API, and edits those of the next worker
 * so that they continue the client's stream.
 *
 * What stream_event.h calls a block is an output item here. The events that close an item repeat
 * its whole text, and the last event of the stream repeats all items.
 */
#include "api/continuation/resumed_blocks.h"
#include "api/formats/openai.h"

#define TYPE_PREFIX    "response."
#define TYPE_BYTES_MAX 64 /* more than any type below, with its prefix and quotes */

/* ---- reading ---- */

struct event_type {
    struct gv_slice name; /* the event's type without TYPE_PREFIX */
    enum gv_block_step step;
    enum gv_output_kind output;
};

static const struct event_type types[] = {
    {GV_SLICE("output_text.delta"), GV_STEP_DELTA, GV_OUTPUT_TEXT},
    {GV_SLICE("reasoning_text.delta"), GV_STEP_DELTA, GV_OUTPUT_REASONING},
    {GV_SLICE("reasoning_summary_text.delta"), GV_STEP_DELTA, GV_OUTPUT_REASONING},
    {GV_SLICE("function_call_arguments.delta"), GV_STEP_DELTA, GV_OUTPUT_CALL},
    {GV_SLICE("custom_tool_call_input.delta"), GV_STEP_DELTA, GV_OUTPUT_CALL},
    {GV_SLICE("created"), GV_STEP_BEGIN, GV_OUTPUT_NONE},
    {GV_SLICE("queued"), GV_STEP_NONE, GV_OUTPUT_NONE},
    {GV_SLICE("in_progress"), GV_STEP_NONE, GV_OUTPUT_NONE},
    {GV_SLICE("output_item.added"), GV_STEP_OPEN, GV_OUTPUT_NONE},
    {GV_SLICE("content_part.added"), GV_STEP_OPEN_PART, GV_OUTPUT_NONE},
    {GV_SLICE("reasoning_part.added"), GV_STEP_OPEN_PART, GV_OUTPUT_NONE},
    {GV_SLICE("reasoning_summary_part.added"), GV_STEP_OPEN_PART, GV_OUTPUT_NONE},
    {GV_SLICE("output_text.done"), GV_STEP_CLOSE_PART, GV_OUTPUT_NONE},
    {GV_SLICE("reasoning_text.done"), GV_STEP_CLOSE_PART, GV_OUTPUT_NONE},
    {GV_SLICE("reasoning_summary_text.done"), GV_STEP_CLOSE_PART, GV_OUTPUT_NONE},
    {GV_SLICE("function_call_arguments.done"), GV_STEP_CLOSE_PART, GV_OUTPUT_NONE},
    {GV_SLICE("custom_tool_call_input.done"), GV_STEP_CLOSE_PART, GV_OUTPUT_NONE},
    {GV_SLICE("content_part.done"), GV_STEP_CLOSE_PART, GV_OUTPUT_NONE},
    {GV_SLICE("reasoning_part.done"), GV_STEP_CLOSE_PART, GV_OUTPUT_NONE},
    {GV_SLICE("reasoning_summary_part.done"), GV_STEP_CLOSE_PART, GV_OUTPUT_NONE},
    {GV_SLICE("output_item.done"), GV_STEP_CLOSE, GV_OUTPUT_NONE},
    {GV_SLICE("completed"), GV_STEP_FINAL, GV_OUTPUT_NONE},
    {GV_SLICE("incomplete"), GV_STEP_FINAL, GV_OUTPUT_NONE},
};

/* Look up the event type that stands in `text` between `prefix` and `end`. NULL if unknown. */
static const struct event_type *find_type(struct gv_slice text, const char *prefix, uint8_t end)
{
    size_t at = strlen(prefix);
    if (!gv_slice_starts_with(text, prefix)) {
        return NULL;
    }
    for (size_t i = 0; i < sizeof types / sizeof types[0]; i++) {
        struct gv_slice name = types[i].name;
        if (text.len > at + name.len && text.data[at + name.len] == end &&
            memcmp(text.data + at, name.data, name.len) == 0) {
            return &types[i];
        }
    }
    return NULL;
}

static void read_response(struct gv_stream_event *event, struct gv_slice response)
{
    struct gv_slice name;
    struct gv_slice value;
    while (gv_splice_next_member(&response, &name, &value)) {
        struct gv_slice *member = gv_escape_equals(name, "id")                  ? &event->id
                                  : gv_escape_equals(name, "created_at")        ? &event->created
                                  : gv_escape_equals(name, "model")             ? &event->model
                                  : gv_escape_equals(name, "max_output_tokens") ? &event->max_tokens
                                  : gv_escape_equals(name, "output")            ? &event->item
                                  : gv_escape_equals(name, "usage")             ? &event->usage
                                  : gv_escape_equals(name, "status")            ? &event->finish
                                                                                : NULL;
        if (member != NULL && !gv_slice_is(value, "null")) {
            *member = value;
        }
    }
    event->is_aborted = gv_escape_equals(event->finish, "\"cancelled\"") ||
                        gv_escape_equals(event->finish, "\"failed\"");
    event->finish.len = event->step == GV_STEP_FINAL ? event->finish.len : 0;
}

static void read_item(struct gv_stream_event *event)
{
    struct gv_slice type = {NULL, 0};
    struct gv_slice value;
    (void)gv_splice_find_set(event->item, "type", &type);
    bool is_function = gv_escape_equals(type, "\"function_call\"");
    if (gv_escape_equals(type, "\"message\"")) {
        event->output = GV_OUTPUT_TEXT;
    } else if (gv_escape_equals(type, "\"reasoning\"")) {
        event->output = GV_OUTPUT_REASONING;
    } else if (is_function || gv_escape_equals(type, "\"custom_tool_call\"")) {
        event->output = GV_OUTPUT_CALL;
        event->call.is_there = event->step == GV_STEP_OPEN;
        event->call.is_custom = !is_function;
        (void)gv_splice_find_set(event->item, "namespace", &event->call.name_space);
        if (event->call.is_there && gv_splice_find_set(event->item, "arguments", &value) &&
            !gv_splice_is_empty(value)) {
            event->limit = GV_CUT_FORMAT; /* deltas may or may not repeat these arguments */
        }
        (void)gv_splice_find_set(event->item, "call_id", &event->call.id);
        (void)gv_splice_find_set(event->item, "name", &event->call.name);
    } else {
        event->limit = GV_CUT_FORMAT; /* a tool that the engine runs itself */
    }
    if (event->index.len == 0) {
        event->limit = GV_CUT_FORMAT; /* llama.cpp gives its items no "output_index" */
    }
}

static void read_delta(struct gv_stream_event *event)
{
    struct gv_slice *output = event->output == GV_OUTPUT_TEXT        ? &event->text
                              : event->output == GV_OUTPUT_REASONING ? &event->reasoning
                                                                     : &event->call.arguments;
    event->call.is_there = event->output == GV_OUTPUT_CALL;
    if (event->delta.len > 0) {
        gv_openai_read_text(event, event->delta, output);
    } else {
        event->limit = GV_CUT_FORMAT;
    }
}

static void read_by_type(struct gv_stream_event *event, struct gv_slice name,
                         struct gv_slice response)
{
    uint8_t room[TYPE_BYTES_MAX];
    if (name.len > 0 && memchr(name.data, '\\', name.len) != NULL) {
        size_t len = gv_escape_normalise(name, room, sizeof room);
        name = gv_slice_of(room, len < sizeof room ? len : sizeof room);
    }
    const struct event_type *type = find_type(name, "\"" TYPE_PREFIX, '"');
    if (type == NULL) {
        bool is_error =
            gv_escape_equals(name, "\"error\"") || gv_escape_equals(name, "\"response.failed\"");
        event->kind = gv_slice_is(event->json, "[DONE]") ? GV_EVENT_END
                      : is_error                         ? GV_EVENT_ERROR
                                                         : GV_EVENT_UNKNOWN;
        return;
    }
    event->kind = GV_EVENT_PART;
    event->step = type->step;
    event->output = type->output;
    event->call.key = gv_stream_event_index(event) + 1;
    if (type->step == GV_STEP_DELTA) {
        read_delta(event);
    } else if (type->step == GV_STEP_OPEN || type->step == GV_STEP_CLOSE) {
        read_item(event);
    } else if (type->step == GV_STEP_BEGIN || type->step == GV_STEP_FINAL) {
        read_response(event, response);
    }
}

static void read_event(struct gv_stream_event *event)
{
    struct gv_slice rest = event->json;
    struct gv_slice type = {NULL, 0};
    struct gv_slice response = {NULL, 0};
    struct gv_slice name;
    struct gv_slice value;
    while (gv_splice_next_member(&rest, &name, &value)) {
        if (gv_escape_equals(name, "type")) {
            type = value;
        } else if (gv_escape_equals(name, "delta")) {
            event->delta = value;
        } else if (gv_escape_equals(name, "sequence_number")) {
            event->number = value;
        } else if (gv_escape_equals(name, "output_index")) {
            event->index = value;
        } else if (gv_escape_equals(name, "item") || gv_escape_equals(name, "part")) {
            event->item = value;
        } else if (gv_escape_equals(name, "response")) {
            response = value;
        } else if (gv_escape_equals(name, "logprobs") && value.data[0] == '[' &&
                   !gv_splice_is_empty(value)) {
            event->limit = GV_CUT_LOGPROBS;
        }
    }
    read_by_type(event, type, response);
}

/* Decide by the "event:" line alone. That also avoids parsing the first and last events, which
 * repeat the request's instructions and tools and may be large. */
static bool is_plain(struct gv_slice event)
{
    const struct event_type *type = find_type(event, "event: " TYPE_PREFIX, '\n');
    return type != NULL && type->output != GV_OUTPUT_CALL &&
           (type->step <= GV_STEP_BEGIN || type->step == GV_STEP_DELTA ||
            type->step == GV_STEP_FINAL);
}

/* ---- closing an item that two workers have made ---- */

/* Buffers for the JSON values in the events that close the item. */
struct closing {
    struct gv_buf text;
    struct gv_buf parts; /* an array with the item's only part */
    struct gv_buf item;
    struct gv_buf type; /* the type of the event that is being written */
    struct gv_buf json; /* the same */
};

/* Write a ".done" event by copying `source`, the matching ".added" or ".delta" event, and setting
 * `member`. For example, "response.output_text.delta" yields "response.output_text.done". */
static enum gv_err write_done(struct gv_resumed_stream *resumed, struct closing *closing,
                              const struct gv_stream_event *source, struct gv_splice_field member,
                              struct gv_buf *out)
{
    static const char *const unwanted[] = {"delta", "obfuscation"};
    struct gv_slice type = {NULL, 0};
    (void)gv_splice_find(source->json, "type", &type);
    if (find_type(type, "\"" TYPE_PREFIX, '"') == NULL) {
        return GV_EINVAL; /* the event's JSON is invalid after the members that were parsed */
    }
    struct gv_slice stem = gv_slice_of(type.data + 1, type.len - (sizeof "\"added\"" - 1));
    struct gv_buf *event = &resumed->scratch;
    gv_buf_clear(&closing->type);
    gv_buf_clear(&closing->json);
    gv_buf_clear(event);
    const struct gv_slice quoted[] = {gv_slice_text("\""), stem, gv_slice_text("done\"")};
    enum gv_err err = gv_splice_append(quoted, 3, &closing->type);
    const struct gv_splice_field fields[] = {{"type", gv_buf_slice(&closing->type)}, member};
    err = err == GV_OK ? gv_splice(source->json, fields, 2, &closing->json) : err;
    err = err == GV_OK ? gv_splice_take(&closing->json, unwanted, 2, event) : err;
    gv_buf_clear(event);
    const struct gv_slice lines[] = {gv_slice_text("event: "), stem, gv_slice_text("done\ndata: "),
                                     gv_buf_slice(&closing->json), gv_slice_text("\n\n")};
    err = err == GV_OK ? gv_splice_append(lines, sizeof lines / sizeof lines[0], event) : err;
    return err == GV_OK ? gv_resumed_blocks_write(resumed, gv_buf_slice(event), out) : err;
}

/* Write the ".done" events of the text and of its part. The second is left out if the part was
 * never opened, as with SGLang's reasoning. */
static enum gv_err close_part(struct gv_resumed_stream *resumed, struct closing *closing,
                              const struct gv_stream_event *delta, struct gv_buf *out)
{
    struct gv_slice bytes;
    struct gv_stream_event added;
    bool has_part = gv_resumed_blocks_find(resumed, GV_STEP_OPEN_PART, &bytes, &added);
    struct gv_slice part = has_part ? added.item
                           : delta->output == GV_OUTPUT_TEXT
                               ? gv_slice_text("{\"type\":\"output_text\",\"annotations\":[]}")
                               : gv_slice_text("{\"type\":\"reasoning_text\"}");
    const struct gv_slice quoted[] = {
        gv_slice_text("\""), gv_buf_slice(&resumed->blocks.open_output), gv_slice_text("\"")};
    enum gv_err err = gv_splice_append(quoted, 3, &closing->text);
    struct gv_splice_field text = {"text", gv_buf_slice(&closing->text)};
    err = err == GV_OK ? write_done(resumed, closing, delta, text, out) : err;
    err = err == GV_OK ? gv_buf_append_text(&closing->parts, "[") : err;
    err = err == GV_OK ? gv_splice(part, &text, 1, &closing->parts) : err;
    if (err == GV_OK && has_part) {
        part = gv_slice_of(gv_buf_slice(&closing->parts).data + 1, closing->parts.len - 1);
        err = write_done(resumed, closing, &added, (struct gv_splice_field){"part", part}, out);
    }
    return err == GV_OK ? gv_buf_append_text(&closing->parts, "]") : err;
}

/* Write all events that close the item. After a replay, the worker's own finished item is the
 * basis, because it is complete even in members that the router does not know. */
static enum gv_err close_item(struct gv_resumed_stream *resumed, struct closing *closing,
                              const struct gv_stream_event *close, struct gv_buf *out)
{
    struct gv_slice status = gv_slice_text("\"completed\"");
    struct gv_slice id = gv_slice_text("null");
    struct gv_slice bytes;
    struct gv_stream_event added;
    struct gv_stream_event delta;
    if (!gv_resumed_blocks_find(resumed, GV_STEP_OPEN, &bytes, &added) ||
        !gv_resumed_blocks_find(resumed, GV_STEP_DELTA, &bytes, &delta)) {
        return GV_EINVAL;
    }
    struct gv_slice source = close != NULL && resumed->replay.is_on ? close->item : added.item;
    (void)gv_splice_find(added.item, "id", &id);
    if (close != NULL) {
        (void)gv_splice_find_set(close->item, "status", &status);
    }
    enum gv_err err = close_part(resumed, closing, &delta, out);
    const char *parts = gv_splice_find(delta.json, "summary_index", &bytes) ? "summary" : "content";
    const struct gv_splice_field fields[] = {
        {"id", id}, {parts, gv_buf_slice(&closing->parts)}, {"status", status}};
    err = err == GV_OK ? gv_splice(source, fields, 3, &closing->item) : err;
    struct gv_splice_field item = {"item", gv_buf_slice(&closing->item)};
    return err == GV_OK ? write_done(resumed, closing, &added, item, out) : err;
}

static enum gv_err close_block(struct gv_resumed_stream *resumed,
                               const struct gv_stream_event *close, struct gv_buf *out)
{
    struct closing closing;
    struct gv_buf *const bufs[] = {&closing.text, &closing.parts, &closing.item, &closing.type,
                                   &closing.json};
    for (size_t i = 0; i < sizeof bufs / sizeof bufs[0]; i++) {
        gv_buf_init(bufs[i], GV_MEM_BUFFER, SIZE_MAX / 2);
    }
    enum gv_err err = close_item(resumed, &closing, close, out);
    for (size_t i = 0; i < sizeof bufs / sizeof bufs[0]; i++) {
        gv_buf_deinit(bufs[i]);
    }
    return err;
}

/* ---- the last event ---- */

/* Make the final event list the items, token limit and token counts of the whole answer. */
static enum gv_err edit(struct gv_resumed_stream *resumed, const struct gv_stream_event *event,
                        struct gv_edits *edits)
{
    const struct gv_slice items[] = {gv_slice_text("["), gv_buf_slice(&resumed->blocks.items),
                                     gv_slice_text("]")};
    gv_buf_clear(&resumed->scratch);
    enum gv_err err = gv_splice_append(items, 3, &resumed->scratch);
    gv_edits_replace(edits, event->item, gv_buf_slice(&resumed->scratch));
    if (resumed->blocks.max_tokens > 0) {
        gv_edits_replace_number(edits, event->max_tokens, resumed->blocks.max_tokens);
    }
    gv_openai_edit_usage(resumed, event, edits);
    return err;
}

static const struct gv_block_format blocks = {.close = close_block};

const struct gv_stream_format gv_responses_stream = {
    .is_templated = true,
    .blocks = &blocks,
    .read = read_event,
    .is_plain = is_plain,
    .edit = edit,
};
