/*
 * message.c - see message.h.
 *
 * Pieces are written in the order of the body. A role or a past reasoning that follows its content
 * is inserted before it, by moving the text behind, which is cheaper than a second pass.
 */
#include "api/request/message.h"

#include "api/request/canonical.h"
#include "grapevine/http/escape.h"

/* A chat message. The slices are borrowed from the body, and empty when the member is absent. */
struct message {
    struct gv_messages *messages;
    struct gv_buf *text;
    size_t from; /* where the message starts in the canonical prompt */
    struct gv_slice role;
    bool role_written;
    bool has_text;  /* the message has text other than tool results */
    bool is_result; /* it is the item of /v1/responses that has a tool's result */
    struct gv_slice name;
    struct gv_slice call_id;
    struct gv_slice reasoning;
    struct gv_slice calls;
};

/* A part of a message's content. */
struct part {
    struct gv_messages *messages;
    struct gv_slice uuid; /* borrowed from the body; empty if absent */
    bool has_text;
};

enum gv_err gv_message_value(struct gv_json_value *value, struct gv_slice *raw)
{
    enum gv_json_kind kind = gv_json_kind(value);
    if (kind == GV_JSON_NULL) {
        *raw = gv_slice_of(NULL, 0);
        return GV_OK;
    }
    return kind == GV_JSON_STRING ? gv_json_string(value, raw) : gv_json_raw(value, raw);
}

static enum gv_err append_value(struct gv_buf *text, enum gv_tag tag, struct gv_json_value *value)
{
    struct gv_slice raw;
    enum gv_err err = gv_message_value(value, &raw);
    return err == GV_OK ? gv_canonical_append(text, tag, raw) : err;
}

/* Append an image, audio or video. A URL is short, but costs the engine as much as inline data, so
 * what the canonical prompt lacks of that is added to the request's size. */
static enum gv_err append_media(struct gv_messages *messages, enum gv_tag tag,
                                struct gv_json_value *value)
{
    struct gv_slice raw;
    size_t from = messages->text->len;
    enum gv_err err = gv_message_value(value, &raw);
    if (err != GV_OK) {
        return err;
    }
    /* Clients also leave the content out by sending an object without a URL. */
    messages->has_content |= raw.len > GV_CANONICAL_MEDIA_BYTES ||
                             gv_canonical_bytes(tag, raw) > 1 + strlen("{\"url\": null}");
    err = gv_canonical_append_media(messages->text, tag, raw, &messages->padded_count);
    if (err == GV_OK && raw.len > 0) {
        messages->unwritten.text_bytes +=
            1 + GV_CANONICAL_MEDIA_BYTES - (messages->text->len - from);
    }
    return err;
}

/* Add a value to the request's size without writing it to the canonical prompt. */
static enum gv_err count_unwritten(struct gv_messages *messages, struct gv_slice name,
                                   struct gv_json_value *value)
{
    struct gv_slice raw;
    enum gv_err err = gv_json_raw(value, &raw);
    if (err == GV_OK) {
        (void)gv_input_size_add(&messages->unwritten, name, raw);
    }
    return err;
}

/* "image_url": {"url": "..."} */
static enum gv_err on_image_member(void *owner, struct gv_slice name, struct gv_json_value *value)
{
    return gv_slice_is(name, "url") ? append_media(owner, GV_TAG_IMAGE, value) : GV_OK;
}

/* Members that hold an image, a sound, a video or a document; "source" is that of /v1/messages. */
static bool is_media(struct gv_slice name)
{
    static const char *const names[] = {"source",    "audio_url",    "video_url", "video",
                                        "file_data", "image_embeds", "image",     "file"};
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        if (gv_slice_is(name, names[i])) {
            return true;
        }
    }
    return false;
}

/* Members that no chat template renders. Clients move their markers for caching from part to part
 * as a dialog goes on, and send an answer back with the annotations that it came with. */
static bool is_left_out(struct gv_slice name)
{
    static const char *const names[] = {"type",      "cache_control", "annotations",
                                        "citations", "logprobs",      "prompt_cache_breakpoint"};
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        if (gv_slice_is(name, names[i])) {
            return true;
        }
    }
    return false;
}

static enum gv_err on_part(void *owner, struct gv_json_value *value);

/* A member of a content part such as {"type": "text", "text": "..."}. The key tells its type. */
static enum gv_err on_part_member(void *owner, struct gv_slice name, struct gv_json_value *value)
{
    struct part *part = owner;
    struct gv_messages *messages = part->messages;
    struct gv_buf *text = messages->text;
    if (is_left_out(name) || gv_json_kind(value) == GV_JSON_NULL) {
        return GV_OK;
    }
    if (gv_slice_is(name, "image_url") && gv_json_kind(value) == GV_JSON_OBJECT) {
        return gv_json_members(value, on_image_member, messages);
    }
    if (gv_slice_is(name, "text")) {
        part->has_text = true;
        return append_value(text, GV_TAG_TEXT, value);
    }
    if (gv_slice_is(name, "image_url")) {
        return append_media(messages, GV_TAG_IMAGE, value);
    }
    if (gv_slice_is(name, "input_audio")) {
        return append_media(messages, GV_TAG_AUDIO, value);
    }
    enum gv_err err = gv_canonical_append(text, GV_TAG_PART, name);
    if (err == GV_OK && gv_slice_is(name, "uuid")) {
        err = gv_message_value(value, &part->uuid);
        return err == GV_OK ? gv_canonical_append(text, GV_TAG_VALUE, part->uuid) : err;
    }
    part->has_text |= !is_media(name) && !gv_slice_is(name, "detail");
    if (err == GV_OK && is_media(name)) {
        return append_media(messages, GV_TAG_VALUE, value);
    }
    if (err == GV_OK && gv_json_kind(value) == GV_JSON_ARRAY && gv_slice_is(name, "content")) {
        return gv_json_items(value, on_part, messages); /* what a tool has returned */
    }
    return err == GV_OK ? append_value(text, GV_TAG_VALUE, value) : err;
}

/* vLLM caches media under their "uuid", and lets later turns send only that. Both forms get the
 * same text, so that those turns go to the engine that has the content. */
static enum gv_err on_part(void *owner, struct gv_json_value *value)
{
    struct gv_messages *messages = owner;
    if (gv_json_kind(value) != GV_JSON_OBJECT) {
        return append_value(messages->text, GV_TAG_TEXT, value);
    }
    struct part part = {.messages = messages};
    size_t from = messages->text->len;
    uint64_t unwritten_bytes = messages->unwritten.text_bytes;
    messages->has_content = false;
    enum gv_err err = gv_json_members(value, on_part_member, &part);
    if (err != GV_OK || part.uuid.len == 0 || part.has_text) {
        return err;
    }
    if (messages->lacks_media != NULL) {
        *messages->lacks_media |= !messages->has_content && messages->opening_bytes == 0;
        return GV_OK;
    }
    messages->omits_media |= !messages->has_content;
    messages->text->len = from;
    messages->unwritten.text_bytes = unwritten_bytes;
    return gv_canonical_append_named_media(messages->text, part.uuid);
}

/* Insert the role at the start of the message, wherever it is in the body. */
static enum gv_err write_role(struct message *message)
{
    message->role_written = true;
    return gv_canonical_insert(message->text, message->from, GV_TAG_ROLE, message->role);
}

static enum gv_err on_own_part(void *owner, struct gv_json_value *value)
{
    struct message *message = owner;
    size_t from = message->text->len;
    enum gv_err err = on_part(message->messages, value);
    if (message->text->len > from && gv_buf_slice(message->text).data[from] == GV_TAG_TEXT) {
        message->has_text = true;
    }
    return err;
}

static enum gv_err read_content(struct message *message, struct gv_json_value *value)
{
    if (message->role.data != NULL && !message->role_written) {
        enum gv_err err = write_role(message);
        if (err != GV_OK) {
            return err;
        }
    }
    if (gv_json_kind(value) == GV_JSON_ARRAY) {
        return gv_json_items(value, on_own_part, message);
    }
    message->has_text = true;
    return append_value(message->text, GV_TAG_TEXT, value);
}

/* The items of /v1/responses that are no messages have names of their own: "output" is the result
 * of a tool, "arguments" are those of a call, "summary" is that of a reasoning. */
static enum gv_err on_message_member(void *owner, struct gv_slice name, struct gv_json_value *value)
{
    struct message *message = owner;
    if (gv_slice_is(name, "content") || gv_slice_is(name, "output")) {
        message->is_result = gv_slice_is(name, "output");
        return gv_json_kind(value) == GV_JSON_NULL ? GV_OK : read_content(message, value);
    }
    if (gv_slice_is(name, "role")) {
        return gv_message_value(value, &message->role);
    }
    if (gv_slice_is(name, "name")) {
        return gv_message_value(value, &message->name);
    }
    if (gv_slice_is(name, "tool_call_id") || gv_slice_is(name, "call_id")) {
        return gv_message_value(value, &message->call_id);
    }
    bool is_reasoning = gv_slice_is(name, "reasoning_content") || gv_slice_is(name, "reasoning") ||
                        gv_slice_is(name, "summary");
    if (is_reasoning && gv_json_kind(value) != GV_JSON_NULL) {
        return gv_message_value(value, &message->reasoning);
    }
    if (gv_slice_is(name, "tool_calls") || gv_slice_is(name, "function_call") ||
        gv_slice_is(name, "arguments")) {
        return gv_message_value(value, &message->calls);
    }
    bool has_images = gv_slice_is(name, "images"); /* Ollama has them beside the content */
    return has_images ? count_unwritten(message->messages, name, value) : GV_OK;
}

/* Chat templates place the reasoning of a past answer before its content. */
static enum gv_err write_reasoning(struct message *message)
{
    return message->reasoning.data == NULL
               ? GV_OK
               : gv_canonical_insert(message->text,
                                     message->from + gv_canonical_bytes(GV_TAG_ROLE, message->role),
                                     GV_TAG_REASONING, message->reasoning);
}

/* Set `opening_bytes` if `message` is the first answer: an assistant message, or an item without a
 * role, such as a tool call. A greeting before the first user message does not count, because it is
 * the same in all conversations. */
static void find_opening(struct gv_messages *messages, const struct message *message)
{
    if (!messages->has_question) {
        messages->has_question = gv_escape_equals(message->role, "user");
    } else if (message->role.len == 0 || gv_escape_equals(message->role, "assistant")) {
        messages->opening_bytes = message->from - messages->system_bytes;
    }
}

/* Set `instruction_bytes` and `history_bytes`. One answer of /v1/responses has several items. */
static void find_ends(struct gv_messages *messages, const struct message *message,
                      bool is_assistant)
{
    size_t from = message->from - messages->system_bytes;
    bool is_answer = is_assistant || (message->role.len == 0 && !message->is_result);
    if (!messages->has_question) {
        if (from == messages->instruction_bytes && !is_answer) {
            messages->instruction_bytes = messages->text->len - messages->system_bytes;
        }
    } else if (is_answer && !messages->is_in_answer) {
        messages->history_bytes = from;
        messages->answer_count += 1;
    }
    messages->is_in_answer = is_answer;
}

static enum gv_err on_message(void *owner, struct gv_json_value *value);

/* A list of conversations: they usually begin alike, so the first one is enough for routing. */
static enum gv_err on_conversation(struct gv_messages *messages, struct gv_json_value *value)
{
    messages->batch_size += 1;
    return messages->batch_size == 1 ? gv_json_items(value, on_message, messages)
                                     : count_unwritten(messages, gv_slice_text("messages"), value);
}

static enum gv_err on_message(void *owner, struct gv_json_value *value)
{
    struct gv_messages *messages = owner;
    struct gv_buf *text = messages->text;
    if (gv_json_kind(value) == GV_JSON_ARRAY) {
        return on_conversation(messages, value);
    }
    if (gv_json_kind(value) != GV_JSON_OBJECT) {
        return append_value(text, GV_TAG_TEXT, value);
    }
    struct message message = {.messages = messages, .text = text, .from = text->len};
    enum gv_err err = gv_json_members(value, on_message_member, &message);
    if (err == GV_OK && !message.role_written) {
        err = write_role(&message);
    }
    if (err == GV_OK) {
        err = write_reasoning(&message);
    }
    if (err == GV_OK) {
        err = gv_canonical_append(text, GV_TAG_CALLS, message.calls);
    }
    if (err == GV_OK) {
        err = gv_canonical_append(text, GV_TAG_CALL_ID, message.call_id);
    }
    if (err == GV_OK) {
        err = gv_canonical_append(text, GV_TAG_NAME, message.name);
    }
    if (messages->opening_bytes == 0) {
        find_opening(messages, &message);
    }
    bool is_assistant = gv_escape_equals(message.role, "assistant");
    find_ends(messages, &message, is_assistant);
    if (is_assistant) {
        messages->answer_from = message.from;
        messages->answer_to = text->len;
        messages->round_answers += 1;
        messages->ends_round = false;
    } else if (messages->round_answers > 0 && message.has_text &&
               gv_escape_equals(message.role, "user")) {
        messages->ends_round = messages->round_answers > 1;
        messages->round_answers = 0;
    }
    return err;
}

enum gv_err gv_messages_read(struct gv_messages *messages, struct gv_json_value *value)
{
    messages->text->len = messages->system_bytes; /* of two members the last one counts */
    messages->answer_from = 0;
    messages->answer_to = 0;
    messages->opening_bytes = 0;
    messages->instruction_bytes = 0;
    messages->history_bytes = 0;
    messages->answer_count = 0;
    messages->has_question = false;
    messages->round_answers = 0;
    messages->batch_size = 0;
    return gv_json_kind(value) == GV_JSON_ARRAY ? gv_json_items(value, on_message, messages)
                                                : append_value(messages->text, GV_TAG_TEXT, value);
}

enum gv_err gv_messages_read_input(struct gv_messages *messages, struct gv_json_value *value)
{
    if (gv_json_kind(value) != GV_JSON_STRING) {
        return gv_messages_read(messages, value);
    }
    messages->text->len = messages->system_bytes;
    messages->answer_from = 0;
    messages->answer_to = 0;
    messages->opening_bytes = 0;
    messages->instruction_bytes = 0;
    messages->history_bytes = 0;
    messages->answer_count = 0;
    enum gv_err err = gv_canonical_append(messages->text, GV_TAG_ROLE, gv_slice_text("user"));
    return err == GV_OK ? append_value(messages->text, GV_TAG_TEXT, value) : err;
}

/* ---- a system prompt beside the messages ---- */

/* Append a block of the system prompt, unless it starts with the billing line, as vLLM drops such a
 * block. billing_line.h has usually removed the line, but not outside /v1/messages. */
static enum gv_err on_system_part(void *owner, struct gv_json_value *value)
{
    static const char billing[] = "\x0ex-anthropic-billing-header";
    static_assert(GV_TAG_TEXT == 0x0e, "the tag in front of the text");
    struct gv_messages *messages = owner;
    struct gv_buf *text = messages->text;
    size_t from = text->len;
    enum gv_err err = on_part(messages, value);
    struct gv_slice part = gv_slice_of(gv_buf_slice(text).data + from, text->len - from);
    if (err == GV_OK && gv_slice_starts_with(part, billing)) {
        text->len = from;
    }
    return err;
}

/* Move the text behind the offset `from` to the front. */
static enum gv_err move_to_front(struct gv_buf *text, size_t from)
{
    size_t bytes = text->len - from;
    if (from == 0 || bytes == 0) {
        return GV_OK;
    }
    uint8_t *copy = gv_mem_new(text->kind, bytes);
    if (copy == NULL) {
        return GV_ENOMEM;
    }
    uint8_t *data = text->data + text->start;
    memcpy(copy, data + from, bytes);
    memmove(data + bytes, data, from);
    memcpy(data, copy, bytes);
    gv_mem_free(text->kind, copy);
    return GV_OK;
}

static void drop_system(struct gv_messages *messages)
{
    struct gv_buf *text = messages->text;
    size_t bytes = messages->system_bytes;
    if (bytes > 0) {
        uint8_t *data = text->data + text->start;
        memmove(data, data + bytes, text->len - bytes);
        text->len -= bytes;
        messages->answer_from -= messages->answer_to > 0 ? bytes : 0;
        messages->answer_to -= messages->answer_to > 0 ? bytes : 0;
        messages->system_bytes = 0;
    }
}

enum gv_err gv_messages_read_system(struct gv_messages *messages, struct gv_json_value *value)
{
    struct gv_buf *text = messages->text;
    drop_system(messages);
    size_t from = text->len;
    enum gv_err err = gv_canonical_append(text, GV_TAG_ROLE, gv_slice_text("system"));
    size_t content_from = text->len;
    if (err == GV_OK) {
        err = gv_json_kind(value) == GV_JSON_ARRAY ? gv_json_items(value, on_system_part, messages)
                                                   : append_value(text, GV_TAG_TEXT, value);
    }
    if (text->len <= content_from + 1) { /* null, "", or no part that counts: there is no message */
        text->len = from;
    }
    size_t bytes = text->len - from;
    if (err == GV_OK) {
        err = move_to_front(text, from);
    }
    messages->system_bytes = bytes;
    messages->answer_from += messages->answer_to > 0 ? bytes : 0;
    messages->answer_to += messages->answer_to > 0 ? bytes : 0;
    return err;
}
