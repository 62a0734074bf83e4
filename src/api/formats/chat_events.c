/* chat_events.c - parses the chunks of a streamed chat completion, and edits those of the next
 * worker so that they continue the client's stream. */
#include "api/formats/openai.h"

/* ---- reading ---- */

/* Depending on engine and version, reasoning has either of these names, or both. */
static bool is_reasoning(struct gv_slice name)
{
    return gv_escape_equals(name, "reasoning_content") || gv_escape_equals(name, "reasoning");
}

static void read_function(struct gv_stream_event *event, struct gv_slice function)
{
    struct gv_slice name;
    struct gv_slice value;
    while (gv_splice_next_member(&function, &name, &value)) {
        if (gv_escape_equals(name, "name") && value.data[0] == '"') {
            event->call.name = value;
        } else if (gv_escape_equals(name, "arguments") && !gv_slice_is(value, "null")) {
            gv_openai_read_text(event, value, &event->call.arguments);
        }
    }
}

static bool next_call(struct gv_stream_event *event)
{
    struct gv_slice rest;
    struct gv_slice name;
    struct gv_slice value;
    if (!gv_splice_next(&event->more_calls, &rest)) {
        return false;
    }
    event->call = (struct gv_call_piece){.json = rest, .is_there = true};
    while (gv_splice_next_member(&rest, &name, &value)) {
        if (gv_escape_equals(name, "index") && gv_slice_to_u64(value, &event->call.key)) {
            event->call.key += 1;
        } else if (gv_escape_equals(name, "id") && value.data[0] == '"') {
            event->call.id = value;
        } else if (gv_escape_equals(name, "function")) {
            read_function(event, value);
        }
    }
    return true;
}

static void read_delta(struct gv_stream_event *event, struct gv_slice delta)
{
    struct gv_slice name;
    struct gv_slice value;
    event->delta = delta;
    while (gv_splice_next_member(&delta, &name, &value)) {
        if (gv_slice_is(value, "null") || gv_splice_is_empty(value)) {
            if (gv_escape_equals(name, "content") && value.data[0] != 'n') {
                event->text = gv_slice_of(value.data + 1, 0);
            }
        } else if (gv_escape_equals(name, "content")) {
            gv_openai_read_text(event, value, &event->text);
        } else if (gv_escape_equals(name, "role")) {
            event->has_role = true;
        } else if (is_reasoning(name)) {
            gv_openai_read_text(event, value, &event->reasoning);
        } else if (gv_escape_equals(name, "tool_calls")) {
            event->calls = value;
            event->more_calls = value;
            (void)next_call(event);
        } else if (gv_escape_equals(name, "function_call")) { /* the legacy form of a tool call */
            gv_cut_reason_note(&event->limit, GV_CUT_TOOLS);
        }
    }
}

static void read_output(struct gv_stream_event *event, struct gv_slice name, struct gv_slice value)
{
    if (gv_escape_equals(name, "delta")) {
        read_delta(event, value);
    }
}

static void read_member(struct gv_stream_event *event, struct gv_slice name, struct gv_slice value)
{
    gv_openai_read_chunk(event, name, value, read_output);
}

static void read_event(struct gv_stream_event *event)
{
    gv_openai_read(event, read_member);
}

/* Is the chunk free of tool calls? SGLang writes "tool_calls":null in every chunk. */
static bool is_plain(struct gv_slice event)
{
    static const struct gv_escape_words words = {{GV_SLICE("tool_calls")}};
    return !gv_escape_may_have(event, &words);
}

/* ---- the chunks of the next worker ---- */

/* Append a member to the object in `out`, with `quote` on both sides of its value. */
static enum gv_err write_member(struct gv_buf *out, struct gv_slice name, const char *quote,
                                struct gv_slice value)
{
    const struct gv_slice parts[] = {gv_slice_text(out->len > 1 ? ",\"" : "\""),
                                     name,
                                     gv_slice_text("\":"),
                                     gv_slice_text(quote),
                                     value,
                                     gv_slice_text(quote)};
    return gv_splice_append(parts, sizeof parts / sizeof parts[0], out);
}

/* Append a piece of a call. The worker numbers its calls from 0, so the index is shifted past the
 * calls that the client has. */
static enum gv_err write_call(const struct gv_resumed_stream *resumed,
                              const struct gv_call_piece *piece, struct gv_buf *out)
{
    struct gv_edits edits = {.count = 0};
    if (piece->key > 0) {
        gv_edits_set_number(&edits, piece->json, "index",
                            piece->key - 1 + resumed->calls_in_prompt);
    }
    gv_resumed_output_rename_call(resumed, piece->id, &edits);
    return gv_edits_write(&edits, piece->json, out);
}

/* Append "tool_calls" with the pieces that are new to the client, or nothing if there are none. */
static enum gv_err write_calls(struct gv_resumed_stream *resumed, struct gv_stream_event *event,
                               struct gv_buf *out)
{
    size_t from = out->len;
    enum gv_err err = GV_OK;
    do {
        enum gv_replay_result result = gv_replay_skip_call(&resumed->replay, &event->call);
        if (result == GV_REPLAY_DIFFERENT) {
            return GV_EINVAL;
        }
        if (result == GV_REPLAY_NEW) {
            err = out->len > from
                      ? gv_buf_append_text(out, ",")
                      : write_member(out, gv_slice_text("tool_calls"), "", gv_slice_text("["));
            err = err == GV_OK ? write_call(resumed, &event->call, out) : err;
        }
    } while (err == GV_OK && next_call(event));
    return err == GV_OK && out->len > from ? gv_buf_append_text(out, "]") : err;
}

/* Write the chunk's "delta" into resumed->scratch, with only the new output in `fresh`. The role is
 * left out, because the client has already received it. */
static enum gv_err write_delta(struct gv_resumed_stream *resumed, struct gv_stream_event *fresh,
                               bool *has_new_call)
{
    struct gv_buf *out = &resumed->scratch;
    struct gv_slice rest = fresh->delta;
    struct gv_slice name;
    struct gv_slice value;
    gv_buf_clear(out);
    enum gv_err err = gv_buf_append_text(out, "{");
    while (err == GV_OK && gv_splice_next_member(&rest, &name, &value)) {
        size_t from = out->len;
        bool is_text = value.data[0] == '"' && value.len > 2;
        if (is_text && (gv_escape_equals(name, "content") || is_reasoning(name))) {
            err =
                write_member(out, name, "\"", is_reasoning(name) ? fresh->reasoning : fresh->text);
        } else if (value.data == fresh->calls.data && fresh->call.is_there) {
            err = resumed->is_over ? GV_OK : write_calls(resumed, fresh, out);
            *has_new_call = out->len > from;
        } else if (!gv_escape_equals(name, "role") || gv_slice_is(value, "null")) {
            err = write_member(out, name, "", value);
        }
    }
    return err == GV_OK ? gv_buf_append_text(out, "}") : err;
}

static enum gv_err edit(struct gv_resumed_stream *resumed, const struct gv_stream_event *event,
                        struct gv_edits *edits)
{
    struct gv_stream_event fresh = *event;
    bool has_new_call = false;
    enum gv_err err = gv_resumed_output_skip_known(resumed, &fresh) ? GV_OK : GV_EINVAL;
    if (err == GV_OK && event->delta.len > 0) {
        err = write_delta(resumed, &fresh, &has_new_call);
        gv_edits_replace(edits, event->delta, gv_buf_slice(&resumed->scratch));
    }
    bool is_new = fresh.text.len > 0 || fresh.reasoning.len > 0 || has_new_call ||
                  (event->limit == GV_CUT_TOOLS && !resumed->is_over);
    return err == GV_OK ? gv_openai_edit_chunk(resumed, event, is_new, edits) : err;
}

const struct gv_stream_format gv_chat_stream = {
    .end = GV_OPENAI_END,
    .is_templated = true,
    .read = read_event,
    .is_plain = is_plain,
    .next_call = next_call,
    .edit = edit,
};
