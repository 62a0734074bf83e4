/* messages.c - Anthropic's Messages API. */
#include "api/formats/openai.h"

static const struct gv_api_path paths[] = {{"/v1/messages", POST, TEXT(messages)}, {0}};

static const struct gv_api_field fields[] = {
    {GV_SLICE("messages"), GV_FIELD_MESSAGES},
    {GV_SLICE("stream"), GV_FIELD_STREAM},
    {GV_SLICE("system"), GV_FIELD_SYSTEM},
    {GV_SLICE("max_tokens"), GV_FIELD_MAX_TOKENS},
    {GV_SLICE("output_config"), GV_FIELD_REASONING},
    {GV_SLICE("chat_template_kwargs"), GV_FIELD_TEMPLATE_ARGS},
    {GV_SLICE("tools"), GV_FIELD_TOOLS},
    {GV_SLICE("thread"), GV_FIELD_THREAD},
    {.field = GV_FIELD_NONE},
};

/* Judge the end of a message; `owner` is the object with "stop_reason". After an abort, vLLM gives
 * no stop reason, or gives "end_turn" with zero output tokens. So does SGLang, which may not count
 * the prompt either. */
static enum gv_event_role judge_stop(struct gv_slice json, struct gv_slice owner,
                                     struct gv_verdict *failure)
{
    struct gv_slice value;
    if (!gv_splice_find_set(owner, "stop_reason", &value)) {
        *failure = GV_VERDICT_ABORT;
        return GV_ROLE_FAILURE;
    }
    struct gv_slice usage;
    bool counts_none = gv_escape_equals(value, "\"end_turn\"") &&
                       gv_splice_find_set(json, "usage", &usage) &&
                       gv_splice_number(usage, "output_tokens", 1) == 0;
    return gv_openai_has_no_output(json) ? GV_ROLE_END
           : counts_none                 ? GV_ROLE_EMPTY_FINISH
                                         : GV_ROLE_FINISH;
}

static enum gv_event_role judge_event(enum gv_api api, struct gv_slice json,
                                      struct gv_verdict *failure)
{
    struct gv_slice type = {NULL, 0};
    struct gv_slice delta;
    (void)api;
    (void)gv_splice_find_set(json, "type", &type);
    if (gv_escape_starts_with(type, "\"content_block_")) {
        return GV_ROLE_OUTPUT;
    }
    if (gv_escape_equals(type, "\"message_delta\"") && gv_splice_find_set(json, "delta", &delta)) {
        return judge_stop(json, delta, failure);
    }
    return gv_escape_equals(type, "\"message_start\"")  ? GV_ROLE_PREAMBLE
           : gv_escape_equals(type, "\"message_stop\"") ? GV_ROLE_END
           : gv_escape_equals(type, "\"ping\"")         ? GV_ROLE_KEEP_ALIVE
           : gv_verdict_find_error(json, failure)       ? GV_ROLE_FAILURE
                                                        : GV_ROLE_UNKNOWN;
}

/* The line "event:" decides, as it does for clients. */
static bool is_token(struct gv_slice event, bool *may_have_usage)
{
    static const char line[] = "event: content_block_delta\n";
    *may_have_usage = true;
    return event.len > sizeof line && memcmp(event.data, line, sizeof line - 1) == 0;
}

static bool has_content(struct gv_slice message)
{
    struct gv_slice blocks = {};
    struct gv_slice block;
    struct gv_slice text;
    (void)gv_splice_find_set(message, "content", &blocks);
    while (blocks.len > 0 && gv_splice_next(&blocks, &block)) {
        if (!gv_splice_find(block, "text", &text) || !gv_slice_is(text, "\"\"")) {
            return true;
        }
    }
    return false;
}

static bool judge_body(struct gv_slice json, struct gv_verdict *failure)
{
    struct gv_slice type;
    if (!gv_splice_find(json, "type", &type) || !gv_escape_equals(type, "\"message\"")) {
        return gv_verdict_find_error(json, failure);
    }
    enum gv_event_role role = judge_stop(json, json, failure);
    if (role == GV_ROLE_EMPTY_FINISH && !has_content(json)) {
        *failure = GV_VERDICT_ABORT;
        return true;
    }
    return role == GV_ROLE_FAILURE;
}

static enum gv_err write_error(const struct gv_stream_error *error, struct gv_buf *out)
{
    return gv_buf_append_format(out,
                                "event: error\ndata: {\"type\":\"error\",\"error\":{\"type\":"
                                "\"%s\",\"message\":%.*s}}\n\n",
                                gv_verdict_error_type(error->status), (int)error->message.len,
                                (const char *)error->message.data);
}

static const struct gv_answer_format answer = {
    .is_token = is_token,
    .judge_event = judge_event,
    .judge_body = judge_body,
    .write_error = write_error,
    .keep_alive = "event: ping\ndata: {\"type\":\"ping\"}\n\n",
};

const struct gv_api_spec gv_api_messages = {
    .name = "messages",
    .operation = "chat",
    .id_prefix = "msg_",
    .paths = paths,
    .fields = fields,
    .is_cached = true,
    .rank_api = GV_RANK_API_MESSAGES,
    .pair_use = GV_PAIR_USE_BOTH,
    .takes_kv_source = true,
    .answer = &answer,
    .stream = &gv_messages_stream,
    .request = &gv_messages_request,
};
