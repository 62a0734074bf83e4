/* messages_events.c - parses the events of the Messages API, and edits those of the next worker so
 * that they continue the client's stream. */
#include "api/continuation/resumed_blocks.h"
#include "api/formats/openai.h"

#define CACHE_READ    "cache_read_input_tokens"
#define CACHE_CREATED "cache_creation_input_tokens"

/* ---- reading ---- */

/* "input_tokens" excludes the tokens that were read from the cache or written to it. */
uint64_t gv_messages_prompt_tokens(struct gv_slice usage)
{
    return gv_splice_number(usage, "input_tokens", 0) + gv_splice_number(usage, CACHE_READ, 0) +
           gv_splice_number(usage, CACHE_CREATED, 0);
}

static void read_start(struct gv_stream_event *event, struct gv_slice message)
{
    event->step = GV_STEP_BEGIN;
    (void)gv_splice_find_set(message, "id", &event->id);
    (void)gv_splice_find_set(message, "model", &event->model);
    (void)gv_splice_find_set(message, "usage", &event->usage);
    event->prompt_tokens = gv_messages_prompt_tokens(event->usage);
}

static bool is_empty(struct gv_slice block, const char *name)
{
    struct gv_slice value;
    return !gv_splice_find_set(block, name, &value) || gv_splice_is_empty(value);
}

/* Read "content_block_start". Engines open blocks empty; one with content cannot be continued. */
static void read_block(struct gv_stream_event *event, struct gv_slice block)
{
    struct gv_slice type = {NULL, 0};
    event->step = GV_STEP_OPEN;
    (void)gv_splice_find_set(block, "type", &type);
    if (gv_escape_equals(type, "\"text\"") && is_empty(block, "text")) {
        event->output = GV_OUTPUT_TEXT;
    } else if (gv_escape_equals(type, "\"thinking\"") && is_empty(block, "thinking")) {
        event->output = GV_OUTPUT_REASONING;
    } else if (gv_escape_equals(type, "\"tool_use\"") && is_empty(block, "input")) {
        event->output = GV_OUTPUT_CALL;
        (void)gv_splice_find_set(block, "id", &event->call.id);
        (void)gv_splice_find_set(block, "name", &event->call.name);
    } else {
        event->limit = GV_CUT_FORMAT;
    }
}

static void read_delta(struct gv_stream_event *event)
{
    struct gv_slice rest = event->delta;
    struct gv_slice name;
    struct gv_slice value;
    event->step = GV_STEP_DELTA;
    while (gv_splice_next_member(&rest, &name, &value)) {
        if (value.data[0] != '"') {
            continue;
        }
        struct gv_slice inside = gv_slice_of(value.data + 1, value.len - 2);
        if (gv_escape_equals(name, "text")) {
            event->output = GV_OUTPUT_TEXT;
            event->text = inside;
        } else if (gv_escape_equals(name, "thinking")) {
            event->output = GV_OUTPUT_REASONING;
            event->reasoning = inside;
        } else if (gv_escape_equals(name, "partial_json")) {
            event->output = GV_OUTPUT_CALL;
            event->call.arguments = inside;
        } else if (gv_escape_equals(name, "signature")) {
            event->step = GV_STEP_CLOSE_PART;
        }
    }
    if (event->step == GV_STEP_DELTA && event->output == GV_OUTPUT_NONE) {
        event->limit = GV_CUT_FORMAT;
    }
}

/* Read "message_delta". A missing stop reason is vLLM's sign of an abort. */
static void read_final(struct gv_stream_event *event)
{
    event->step = GV_STEP_FINAL;
    event->is_aborted = !gv_splice_find_set(event->delta, "stop_reason", &event->finish);
    event->is_at_limit = gv_escape_equals(event->finish, "\"max_tokens\"");
    event->prompt_tokens = gv_messages_prompt_tokens(event->usage);
    event->output_tokens = gv_splice_number(event->usage, "output_tokens", 0);
}

/* `object` is the event's member "message" or "content_block". */
static void read_by_type(struct gv_stream_event *event, struct gv_slice type,
                         struct gv_slice object)
{
    event->kind = GV_EVENT_PART;
    if (gv_escape_equals(type, "\"content_block_delta\"")) {
        read_delta(event);
    } else if (gv_escape_equals(type, "\"content_block_start\"")) {
        read_block(event, object);
    } else if (gv_escape_equals(type, "\"content_block_stop\"")) {
        event->step = GV_STEP_CLOSE;
    } else if (gv_escape_equals(type, "\"message_start\"")) {
        read_start(event, object);
    } else if (gv_escape_equals(type, "\"message_delta\"")) {
        read_final(event);
    } else if (!gv_escape_equals(type, "\"ping\"")) {
        event->kind = gv_escape_equals(type, "\"message_stop\"") ? GV_EVENT_END
                      : gv_escape_equals(type, "\"error\"")      ? GV_EVENT_ERROR
                                                                 : GV_EVENT_UNKNOWN;
    }
}

static void read_event(struct gv_stream_event *event)
{
    struct gv_slice rest = event->json;
    struct gv_slice type = {NULL, 0};
    struct gv_slice object = {NULL, 0};
    struct gv_slice name;
    struct gv_slice value;
    while (gv_splice_next_member(&rest, &name, &value)) {
        if (gv_slice_is(value, "null")) {
            continue;
        }
        if (gv_escape_equals(name, "type")) {
            type = value;
        } else if (gv_escape_equals(name, "index")) {
            event->index = value;
        } else if (gv_escape_equals(name, "delta")) {
            event->delta = value;
        } else if (gv_escape_equals(name, "usage")) {
            event->usage = value;
        } else if (gv_escape_equals(name, "message") || gv_escape_equals(name, "content_block")) {
            object = value;
        }
    }
    read_by_type(event, type, object);
    if (gv_slice_is(event->json, "[DONE]")) { /* older versions of vLLM add it */
        event->kind = GV_EVENT_END;
    }
    event->call.is_there = event->output == GV_OUTPUT_CALL;
    event->call.key = gv_stream_event_index(event) + 1;
}

static bool is_plain(struct gv_slice event)
{
    static const struct gv_escape_words words = {{GV_SLICE("signature")}};
    return gv_slice_starts_with(event, "event: content_block_delta\n")
               ? !gv_escape_may_have(event, &words)
               : gv_slice_starts_with(event, "event: message_");
}

/* ---- the events of the next worker ---- */

/* Write the signature of the open thinking block; clients send reasoning back only if it has one.
 * If the next worker has produced no thinking block to take it from, the message id is used.
 * Engines do not verify signatures. */
static enum gv_err sign(struct gv_resumed_stream *resumed, bool has_worker_block,
                        struct gv_buf *out)
{
    const struct gv_slice parts[] = {
        gv_slice_text("event: content_block_delta\ndata: {\"type\":\"content_block_delta\","
                      "\"index\":0,\"delta\":{\"type\":\"signature_delta\",\"signature\":"),
        resumed->id, gv_slice_text("}}\n\n")};
    const struct gv_buf *event = has_worker_block ? &resumed->blocks.closing : &resumed->scratch;
    gv_buf_clear(&resumed->scratch);
    enum gv_err err = gv_splice_append(parts, sizeof parts / sizeof parts[0], &resumed->scratch);
    return err == GV_OK && event->len > 0
               ? gv_resumed_blocks_write(resumed, gv_buf_slice(event), out)
               : err;
}

static enum gv_err close_block(struct gv_resumed_stream *resumed,
                               const struct gv_stream_event *close, struct gv_buf *out)
{
    static const struct gv_slice stop = GV_SLICE(
        "event: content_block_stop\ndata: {\"type\":\"content_block_stop\",\"index\":0}\n\n");
    enum gv_err err = resumed->blocks.open_kind == GV_OUTPUT_REASONING
                          ? sign(resumed, close != NULL, out)
                          : GV_OK;
    return err == GV_OK ? gv_resumed_blocks_write(resumed, stop, out) : err;
}

static uint64_t at_most(uint64_t value, uint64_t limit)
{
    return value < limit ? value : limit;
}

/* Make "message_delta" report the client's prompt, and the output and stop reason of the whole
 * answer. The worker's cached tokens are capped, because they may include the answer so far. */
static enum gv_err edit(struct gv_resumed_stream *resumed, const struct gv_stream_event *event,
                        struct gv_edits *edits)
{
    struct gv_slice usage = event->usage;
    uint64_t prompt = gv_resumed_output_prompt_tokens(resumed, event->prompt_tokens);
    uint64_t read = at_most(gv_splice_number(usage, CACHE_READ, 0), prompt);
    uint64_t created = at_most(gv_splice_number(usage, CACHE_CREATED, 0), prompt - read);
    gv_edits_set_number(edits, usage, CACHE_READ, read);
    gv_edits_set_number(edits, usage, CACHE_CREATED, created);
    gv_edits_set_number(edits, usage, "input_tokens", prompt - read - created);
    gv_edits_set_number(edits, usage, "output_tokens",
                        gv_resumed_output_tokens(resumed, event->output_tokens));
    if (resumed->is_over) {
        gv_edits_replace(edits, event->finish, gv_slice_text("\"max_tokens\""));
    } else if (resumed->calls_in_prompt > 0 && gv_escape_equals(event->finish, "\"end_turn\"")) {
        gv_edits_replace(edits, event->finish, gv_slice_text("\"tool_use\""));
    }
    return GV_OK;
}

static const struct gv_block_format blocks = {.close = close_block};

const struct gv_stream_format gv_messages_stream = {
    .end = GV_SLICE("event: message_stop\ndata: {\"type\":\"message_stop\"}\n\n"),
    .is_templated = true,
    .blocks = &blocks,
    .read = read_event,
    .is_plain = is_plain,
    .edit = edit,
};
