/*
 * messages.c - writes a turn as /v1/messages of vLLM or SGLang does. Only vLLM signs reasoning.
 */
#include "stages.h"

static const char *stop_reason(const struct reply *reply)
{
    if (reply->job->is_aborted) {
        return reply_is_sglang(reply) ? "end_turn" : NULL;
    }
    return reply->job->is_truncated ? "max_tokens"
           : reply_has_calls(reply) ? "tool_use"
                                    : "end_turn";
}

/* "input_tokens" are those that were not cached. vLLM tells them apart only at the end, and SGLang
 * only at the start. */
static json_t *make_usage(const struct reply *reply, bool is_start)
{
    const struct sched_request *request = &reply->job->work.request;
    json_int_t prompt = (json_int_t)request->prompt_tokens;
    json_int_t cached = (json_int_t)request->cached_tokens;
    int made = (int)reply->made_tokens;
    if (!reply_is_sglang(reply)) {
        return is_start || worker_hides_cached_tokens(reply->job->worker)
                   ? json_pack("{s:I,s:i}", "input_tokens", prompt, "output_tokens", made)
                   : json_pack("{s:I,s:i,s:i,s:I}", "input_tokens", prompt - cached,
                               "output_tokens", made, "cache_creation_input_tokens", 0,
                               "cache_read_input_tokens", cached);
    }
    return is_start || !reply->job->stream
               ? json_pack("{s:I,s:i,s:I}", "input_tokens", prompt - cached, "output_tokens", made,
                           "cache_read_input_tokens", cached)
               : json_pack("{s:i}", "output_tokens", made);
}

/* `content` is moved. */
static json_t *make_message(const struct reply *reply, json_t *content, bool is_start)
{
    return json_pack("{s:s+,s:s,s:s,s:o,s:o,s:s?,s:n,s:o}", "id",
                     reply_is_sglang(reply) ? "msg_" : "chatcmpl-", reply->job->id, "type",
                     "message", "role", "assistant", "content", content, "model",
                     reply_make_model(reply), "stop_reason", is_start ? NULL : stop_reason(reply),
                     "stop_sequence", "usage", make_usage(reply, is_start));
}

static json_t *make_block(const struct reply *reply, const struct part *part, struct gv_slice text)
{
    if (part->kind != PART_CALL) {
        const char *type = part->kind == PART_TEXT ? "text" : "thinking";
        return json_pack("{s:s,s:o}", "type", type, type, string_of(text));
    }
    json_t *input = text.len == 0 ? NULL : json_loadb((const char *)text.data, text.len, 0, NULL);
    return json_pack("{s:s,s:o,s:o,s:o}", "type", "tool_use", "id", reply_make_call_id(reply, part),
                     "name", string_of(part->name), "input", input != NULL ? input : json_object());
}

static bool is_signed(const struct reply *reply, const struct part *part)
{
    return part->kind == PART_REASONING && !reply_is_sglang(reply);
}

/* `value` is moved. With a `name` of NULL the event has only the index. */
static void send_block_event(struct reply *reply, const struct part *part, const char *type,
                             const char *name, json_t *value)
{
    json_t *event = json_pack("{s:s}", "type", type);
    json_t *index = json_integer(part - reply->parts);
    if (reply_is_sglang(reply)) { /* it has the index first */
        json_object_set(event, "index", index);
    }
    if (name != NULL) {
        json_object_set_new(event, name, value);
    }
    json_object_set_new(event, "index", index);
    reply_send(reply, event);
}

static void start_message(struct reply *reply)
{
    reply_send(reply, json_pack("{s:s,s:o}", "type", "message_start", "message",
                                make_message(reply, json_array(), true)));
}

static void open_part(struct reply *reply, const struct part *part)
{
    send_block_event(reply, part, "content_block_start", "content_block",
                     make_block(reply, part, gv_slice_of(NULL, 0)));
}

static void send_text(struct reply *reply, const struct part *part, struct gv_slice text)
{
    static const char *const words[][2] = {[PART_REASONING] = {"thinking_delta", "thinking"},
                                           [PART_TEXT] = {"text_delta", "text"},
                                           [PART_CALL] = {"input_json_delta", "partial_json"}};
    send_block_event(reply, part, "content_block_delta", "delta",
                     json_pack("{s:s,s:o}", "type", words[part->kind][0], words[part->kind][1],
                               string_of(text)));
}

static void close_part(struct reply *reply, const struct part *part)
{
    if (is_signed(reply, part)) {
        send_block_event(reply, part, "content_block_delta", "delta",
                         json_pack("{s:s,s:o}", "type", "signature_delta", "signature",
                                   reply_make_id(reply, part, "")));
    }
    send_block_event(reply, part, "content_block_stop", NULL, NULL);
}

static void end_stream(struct reply *reply)
{
    reply_send(reply,
               json_pack("{s:s,s:{s:s?,s:n},s:o}", "type", "message_delta", "delta", "stop_reason",
                         stop_reason(reply), "stop_sequence", "usage", make_usage(reply, false)));
    reply_send(reply, json_pack("{s:s}", "type", "message_stop"));
}

static void fail_stream(struct reply *reply, const char *message)
{
    reply_send(reply,
               json_pack("{s:s,s:{s:s,s:s}}", "type", "error", "error", "type",
                         worker_is_older_vllm(reply->job->worker) ? "internal_error" : "api_error",
                         "message", message));
}

static json_t *make_whole(struct reply *reply)
{
    json_t *content = json_array();
    for (uint32_t i = 0; i < reply->part_count && reply_shows(reply, &reply->parts[i]); i++) {
        const struct part *part = &reply->parts[i];
        json_t *block = make_block(reply, part, reply_text(reply, part));
        if (is_signed(reply, part)) {
            json_object_set_new(block, "signature", reply_make_id(reply, part, ""));
        }
        json_array_append_new(content, block);
    }
    if (json_array_size(content) == 0) {
        json_array_append_new(content, json_pack("{s:s,s:s}", "type", "text", "text", ""));
    }
    return make_message(reply, content, false);
}

const struct writer messages_writer = {.first = start_message,
                                       .open = open_part,
                                       .delta = send_text,
                                       .close = close_part,
                                       .end = end_stream,
                                       .fail = fail_stream,
                                       .whole = make_whole};
