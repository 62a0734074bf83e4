/* responses.c - OpenAI's Responses API, whose answers an engine may store for later requests. */
#include "api/formats/openai.h"

static const struct gv_api_path paths[] = {
    {"/v1/responses", POST, TEXT(responses)}, {"/responses", POST, TEXT(responses)}, {0}};

static const struct gv_api_field fields[] = {
    {GV_SLICE("input"), GV_FIELD_INPUT},
    {GV_SLICE("stream"), GV_FIELD_STREAM},
    {GV_SLICE("instructions"), GV_FIELD_SYSTEM},
    {GV_SLICE("previous_response_id"), GV_FIELD_PREVIOUS},
    {GV_SLICE("background"), GV_FIELD_BACKGROUND},
    {GV_SLICE("max_output_tokens"), GV_FIELD_MAX_TOKENS},
    {GV_SLICE("extra_key"), GV_FIELD_EXTRA_KEY},
    {GV_SLICE("reasoning"), GV_FIELD_REASONING},
    {GV_SLICE("chat_template_kwargs"), GV_FIELD_TEMPLATE_ARGS},
    {GV_SLICE("tools"), GV_FIELD_TOOLS},
    {.field = GV_FIELD_NONE},
};

/* Judge a response object by its status. SGLang reports an abort as "failed", with a message that
 * begins with "Abort". vLLM reports it as "completed", which is recognisable here only if there is
 * no output. Otherwise the engine has to be asked (engines/end_check.h). */
static enum gv_event_role judge_response(struct gv_slice response, struct gv_verdict *failure)
{
    struct gv_slice status = {NULL, 0};
    struct gv_slice error = {NULL, 0};
    (void)gv_splice_find_set(response, "status", &status);
    if (gv_escape_equals(status, "\"completed\"") && gv_openai_has_no_output(response)) {
        return GV_ROLE_END;
    }
    bool has_failed = gv_escape_equals(status, "\"failed\"");
    if (!has_failed && !gv_escape_equals(status, "\"cancelled\"")) {
        return GV_ROLE_FINISH;
    }
    (void)gv_splice_find_set(response, "error", &error);
    struct gv_slice message = error;
    (void)gv_splice_find_set(error, "message", &message);
    bool is_abort = !has_failed || gv_escape_starts_with(message, "\"Abort");
    *failure = is_abort ? GV_VERDICT_ABORT : gv_verdict_of_error_value(error);
    return GV_ROLE_FAILURE;
}

static enum gv_event_role judge_event(enum gv_api api, struct gv_slice json,
                                      struct gv_verdict *failure)
{
    struct gv_slice type = {NULL, 0};
    struct gv_slice response;
    (void)api;
    (void)gv_splice_find_set(json, "type", &type);
    if (!gv_escape_starts_with(type, "\"response.")) {
        return gv_verdict_find_error(json, failure) ? GV_ROLE_FAILURE : GV_ROLE_UNKNOWN;
    }
    if (gv_escape_equals(type, "\"response.created\"") ||
        gv_escape_equals(type, "\"response.queued\"") ||
        gv_escape_equals(type, "\"response.in_progress\"")) {
        return GV_ROLE_PREAMBLE;
    }
    /* Of the other events, only the last one has the whole response. */
    return gv_splice_find_set(json, "response", &response) ? judge_response(response, failure)
                                                           : GV_ROLE_OUTPUT;
}

/* The line "event:" decides, as it does for clients. */
static bool is_token(struct gv_slice event, bool *may_have_usage)
{
    *may_have_usage = true;
    const uint8_t *end = memchr(event.data, '\n', event.len);
    return end != NULL && (size_t)(end - event.data) > strlen("event: response.") &&
           memcmp(event.data, "event: response.", strlen("event: response.")) == 0 &&
           (memcmp(end - 6, ".delta", 6) == 0 || memcmp(end - 5, ".done", 5) == 0);
}

static bool judge_body(struct gv_slice json, struct gv_verdict *failure)
{
    enum gv_event_role role = judge_response(json, failure);
    if (role == GV_ROLE_END) {
        *failure = GV_VERDICT_ABORT;
    }
    return role != GV_ROLE_FINISH || gv_verdict_find_error(json, failure);
}

static bool may_hide_abort(struct gv_slice json)
{
    struct gv_slice response;
    struct gv_slice status;
    bool is_event = gv_splice_find_set(json, "response", &response);
    return gv_splice_find_set(is_event ? response : json, "status", &status) &&
           gv_escape_equals(status, "\"completed\"");
}

/* Return the error code of a failed response. Codex retries unless the code blames the request. */
static const char *code_of(const struct gv_stream_error *error)
{
    enum gv_verdict_kind kind = gv_verdict_of_error(error->status, error->message).kind;
    return kind == GV_VERDICT_TOO_LONG ? "context_length_exceeded"
           : error->status == 400      ? "invalid_prompt"
           : error->status == 429      ? "rate_limit_exceeded"
                                       : "server_error";
}

/* Write two events, so that every client notices the error. The API puts "message" at the top level
 * of the "error" event, but OpenAI's SDKs raise only for a nested "error", so it has both. Codex
 * ignores that event, and reads the "response.failed" after it. */
static enum gv_err write_error(const struct gv_stream_error *error, struct gv_buf *out)
{
    const struct gv_stream_position *position = error->position;
    const char *type = gv_verdict_error_type(error->status);
    const char *code = code_of(error);
    int len = (int)error->message.len;
    const char *text = (const char *)error->message.data;
    uint32_t number = position != NULL ? position->next_number : 0;
    const char *names = position != NULL && position->names != NULL
                            ? position->names
                            : "\"id\":\"\",\"created_at\":0,\"model\":\"\"";
    return gv_buf_append_format(
        out,
        "event: error\ndata: {\"type\":\"error\",\"sequence_number\":%u,\"code\":\"%s\","
        "\"message\":%.*s,\"param\":null,\"error\":{\"type\":\"%s\",\"code\":\"%s\","
        "\"message\":%.*s}}\n\n"
        "event: response.failed\ndata: {\"type\":\"response.failed\",\"sequence_number\":%u,"
        "\"response\":{%s,\"object\":\"response\",\"status\":\"failed\",\"output\":[],"
        "\"error\":{\"code\":\"%s\",\"message\":%.*s}}}\n\n",
        number, type, len, text, type, code, len, text, number + 1, names, code, len, text);
}

static const struct gv_answer_format answer = {
    .is_token = is_token,
    .judge_event = judge_event,
    .judge_body = judge_body,
    .may_hide_abort = may_hide_abort,
    .write_error = write_error,
    .number_name = GV_SLICE("sequence_number"),
    .ends_with_finish = true,
};

const struct gv_api_spec gv_api_responses = {
    .name = "responses",
    .operation = "chat",
    .id_prefix = "resp-",
    .paths = paths,
    .fields = fields,
    .samples = GV_SAMPLES(N_CMPL),
    .is_cached = true,
    .rank_api = GV_RANK_API_RESPONSES,
    .explains_aborts = true,
    .pair_use = GV_PAIR_USE_BOTH,
    .takes_kv_source = true,
    .requires_cached = true,
    .answer = &answer,
    .stream = &gv_responses_stream,
    .request = &gv_responses_request,
    .collection = "/v1/responses",
};
