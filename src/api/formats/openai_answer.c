/* openai_answer.c - detects errors and aborts in chats, completions and /generate; see openai.h. */
#include "api/formats/openai.h"

bool gv_openai_has_no_output(struct gv_slice json)
{
    struct gv_slice usage;
    /* Zeros for both counts would only mean that the engine does not count. */
    return gv_splice_find_set(json, "usage", &usage) &&
           gv_splice_number(usage, "output_tokens", 1) == 0 &&
           gv_splice_number(usage, "input_tokens", 1) > 0;
}

/* Does the finish reason report an error or abort? OpenAI's is a string. That of /generate is an
 * object, such as {"type":"abort","status_code":503}, with a status if the engine itself gave
 * up. */
static bool is_failure(struct gv_slice finish, struct gv_verdict *failure)
{
    struct gv_slice type = finish;
    (void)gv_splice_find(finish, "type", &type);
    bool is_abort = gv_escape_equals(type, "\"abort\"");
    if (is_abort && gv_splice_number(finish, "status_code", 0) < 400) {
        /* SGLang also aborts a request for a rank that it has lost, and says so only here. */
        struct gv_verdict error = gv_verdict_of_error(0, finish);
        *failure = error.kind == GV_VERDICT_NO_RANK ? error : GV_VERDICT_ABORT;
    } else if (is_abort || gv_escape_equals(type, "\"error\"")) {
        *failure = gv_verdict_of_error_value(finish);
    } else {
        return false;
    }
    return true;
}

/* Is this a chunk before the output, with only the role or without a choice? Such chunks are held
 * back. llama.cpp's "prompt_progress" chunks are exempt, since they are useless if delayed. */
static bool is_preamble(const struct gv_stream_event *event)
{
    struct gv_slice progress;
    bool is_empty = event->text.len == 0 && event->reasoning.len == 0 && !event->call.is_there &&
                    event->limit == GV_CUT_NONE;
    return is_empty && (event->has_role || !event->has_choice) &&
           (gv_escape_find(event->json, "prompt_progress") == NULL ||
            !gv_splice_find_set(event->json, "prompt_progress", &progress));
}

static enum gv_event_role judge_event(enum gv_api api, struct gv_slice json,
                                      struct gv_verdict *failure)
{
    struct gv_stream_event event = {.json = json};
    gv_api_get(api)->stream->read(&event);
    if (event.kind != GV_EVENT_PART) {
        return gv_verdict_find_error(json, failure) ? GV_ROLE_FAILURE : GV_ROLE_UNKNOWN;
    }
    if (event.finish.len > 0) {
        return is_failure(event.finish, failure) ? GV_ROLE_FAILURE : GV_ROLE_FINISH;
    }
    if (event.id.len == 0) {
        return GV_ROLE_UNKNOWN; /* an engine that omits the id may omit the end too */
    }
    return is_preamble(&event) ? GV_ROLE_PREAMBLE : GV_ROLE_OUTPUT;
}

/* `answer` is a choice, or one answer of /generate. */
static bool has_failure(struct gv_slice answer, struct gv_verdict *failure)
{
    struct gv_slice finish;
    (void)gv_splice_find_set(answer, "meta_info", &answer);
    return gv_splice_find_set(answer, "finish_reason", &finish) && is_failure(finish, failure);
}

/* Without a finish reason and an error, judge_event() finds nothing but output. Until the first
 * counts come, the same pass over the event looks for them. */
static bool is_token(struct gv_slice event, bool *may_have_usage)
{
    static const struct gv_escape_words usage = {{GV_SLICE("usage")}};
    static const struct gv_escape_words ends = {{GV_SLICE("finish_reason"), GV_SLICE("error")}};
    static const struct gv_escape_words all = {
        {GV_SLICE("usage"), GV_SLICE("finish_reason"), GV_SLICE("error")}};
    bool is_object =
        event.len > strlen("data: {") && memcmp(event.data, "data: {", strlen("data: {")) == 0;
    if (!*may_have_usage && !gv_escape_may_have(event, &all)) {
        return is_object;
    }
    *may_have_usage = *may_have_usage || gv_escape_may_have(event, &usage);
    return is_object && !gv_escape_may_have(event, &ends);
}

static bool judge_body(struct gv_slice json, struct gv_verdict *failure)
{
    static const struct gv_escape_words words = {{GV_SLICE("abort"), GV_SLICE("error")}};
    if (!gv_escape_may_have(json, &words)) {
        return false;
    }
    struct gv_slice answers = json; /* /generate has an array for a batch */
    struct gv_slice answer;
    (void)gv_splice_find_set(json, "choices", &answers);
    while (gv_splice_next(&answers, &answer)) {
        if (has_failure(answer, failure)) {
            return true;
        }
    }
    return has_failure(json, failure) || gv_verdict_find_error(json, failure);
}

/* After partial output, no [DONE] follows the error. A client that ignores the error would
 * otherwise take the answer for complete. */
static enum gv_err write_error(const struct gv_stream_error *error, struct gv_buf *out)
{
    return gv_buf_append_format(
        out,
        "data: {\"error\":{\"message\":%.*s,\"type\":\"%s\",\"param\":null,\"code\":%u}}\n\n%s",
        (int)error->message.len, (const char *)error->message.data,
        gv_verdict_error_type(error->status), error->status,
        error->position == NULL ? "data: [DONE]\n\n" : "");
}

const struct gv_answer_format gv_openai_answer = {
    .is_token = is_token,
    .judge_event = judge_event,
    .judge_body = judge_body,
    .write_error = write_error,
};
