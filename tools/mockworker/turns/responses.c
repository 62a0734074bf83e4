/*
 * responses.c - writes a turn as /v1/responses of vLLM or SGLang does, and stores it.
 *
 * The model knows only functions with flat names. A call of NAMESPACE__NAME gets its namespace back
 * here, and one of a custom tool has the member "input" of its arguments as its input.
 */
#include "stages.h"

#include <stdlib.h>

/* ---- items ---- */

/* The entry of the request's tools that is called, or the namespace that has it; NULL: none. */
static const json_t *find_tool(const struct reply *reply, const struct part *part)
{
    const json_t *tools = json_object_get(reply->job->body, "tools");
    for (size_t i = 0; part->kind == PART_CALL && i < json_array_size(tools); i++) {
        const json_t *tool = json_array_get(tools, i);
        json_t *prefix = json_sprintf("%s__", text_at(tool, "name"));
        bool is_it = says(tool, "type", "namespace")
                         ? gv_slice_starts_with(part->name, json_string_value(prefix))
                         : gv_slice_is(part->name, text_at(tool, "name"));
        json_decref(prefix);
        if (is_it) {
            return tool;
        }
    }
    return NULL;
}

static bool is_custom(const struct reply *reply, const struct part *part)
{
    return says(find_tool(reply, part), "type", "custom");
}

/* SGLang sends reasoning as a summary if the request wants one. */
static bool is_summary(const struct reply *reply, const struct part *part)
{
    return part->kind == PART_REASONING && reply_is_sglang(reply) &&
           *text_at(json_object_get(reply->job->body, "reasoning"), "summary") != '\0';
}

/* The input in the arguments so far; empty if they end where no string can. */
static json_t *make_input(struct gv_slice arguments)
{
    static const char *const endings[] = {"", "}", "\"}"};
    json_t *parsed = NULL;
    for (size_t i = 0; parsed == NULL && i < sizeof endings / sizeof endings[0]; i++) {
        json_t *text =
            json_sprintf("%.*s%s", (int)arguments.len, (const char *)arguments.data, endings[i]);
        parsed = json_loads(json_string_value(text), 0, NULL);
        json_decref(text);
    }
    json_t *input = json_string(text_at(parsed, "input"));
    json_decref(parsed);
    return input;
}

/* The part's text, arguments or input so far. */
static json_t *make_text(const struct reply *reply, const struct part *part)
{
    struct gv_slice text = reply_text(reply, part);
    return is_custom(reply, part) ? make_input(text) : string_of(text);
}

static json_t *make_item_id(const struct reply *reply, const struct part *part)
{
    static const char *const prefixes[] = {
        [PART_REASONING] = "rs_", [PART_TEXT] = "msg_", [PART_CALL] = "fc_"};
    return reply_make_id(reply, part, is_custom(reply, part) ? "ctc_" : prefixes[part->kind]);
}

/* `text` is moved. */
static json_t *make_content(const struct part *part, bool as_summary, json_t *text)
{
    if (part->kind == PART_TEXT) {
        return json_pack("{s:[],s:o,s:s,s:n}", "annotations", "text", text, "type", "output_text",
                         "logprobs");
    }
    return json_pack("{s:o,s:s}", "text", text, "type",
                     as_summary ? "summary_text" : "reasoning_text");
}

static json_t *make_call(const struct reply *reply, const struct part *part, bool is_done)
{
    const json_t *tool = find_tool(reply, part);
    json_t *text = is_done ? make_text(reply, part) : json_string("");
    if (is_custom(reply, part)) {
        return json_pack("{s:o,s:o,s:o,s:s,s:o}", "call_id", reply_make_call_id(reply, part),
                         "input", text, "name", string_of(part->name), "type", "custom_tool_call",
                         "id", make_item_id(reply, part));
    }
    const char *space = says(tool, "type", "namespace") ? text_at(tool, "name") : NULL;
    size_t skipped = space == NULL ? 0 : strlen(space) + strlen("__");
    json_t *name = string_of(gv_slice_of(part->name.data + skipped, part->name.len - skipped));
    return json_pack("{s:o,s:o,s:o,s:s,s:o,s:s?,s:s}", "arguments", text, "call_id",
                     reply_make_call_id(reply, part), "name", name, "type", "function_call", "id",
                     make_item_id(reply, part), "namespace", space, "status",
                     is_done ? "completed" : "in_progress");
}

/* SGLang calls a text commentary until it knows that no call follows. */
static const char *phase_of(const struct reply *reply, const struct part *part, bool is_done)
{
    if (!reply_is_sglang(reply)) {
        return NULL;
    }
    bool is_last = part + 1 == reply->parts + reply->part_count || !reply_shows(reply, part + 1);
    bool has_tools = json_array_size(reply->conversation.tools) > 0;
    return (is_done ? is_last : !has_tools) ? "final_answer" : "commentary";
}

static json_t *make_item(const struct reply *reply, const struct part *part, bool is_done)
{
    if (part->kind == PART_CALL) {
        return make_call(reply, part, is_done);
    }
    const char *status = is_done ? "completed" : "in_progress";
    json_t *content = json_array();
    json_t *summary = json_array();
    if (is_done) {
        json_array_append_new(content, make_content(part, false, make_text(reply, part)));
    }
    if (is_done && is_summary(reply, part)) {
        json_array_append_new(summary, make_content(part, true, make_text(reply, part)));
    }
    if (part->kind == PART_TEXT) {
        json_decref(summary);
        return json_pack("{s:o,s:o,s:s,s:s,s:s,s:s?}", "id", make_item_id(reply, part), "content",
                         content, "role", "assistant", "status", status, "type", "message", "phase",
                         phase_of(reply, part, is_done));
    }
    if (!is_done && !reply_is_sglang(reply)) {
        json_decref(content);
        content = json_null();
    }
    return json_pack("{s:o,s:o,s:s,s:o,s:n,s:s}", "id", make_item_id(reply, part), "summary",
                     summary, "type", "reasoning", "content", content, "encrypted_content",
                     "status", status);
}

/* ---- the response ---- */

static const char *final_status(const struct reply *reply)
{
    if (reply->job->is_aborted) {
        return reply_is_sglang(reply) ? "failed" : "completed";
    }
    return reply->job->is_truncated ? "incomplete" : "completed";
}

/* What a response repeats of its request, with the values for a request that has none. */
static void add_settings(json_t *response, const struct reply *reply)
{
    json_t *settings =
        json_pack("{s:n,s:n,s:b,s:f,s:s,s:[],s:f,s:n,s:n,s:n,s:n}", "instructions", "metadata",
                  "parallel_tool_calls", 1, "temperature", 1.0, "tool_choice", "auto", "tools",
                  "top_p", 1.0, "max_output_tokens", "previous_response_id", "reasoning", "text");
    if (reply_is_sglang(reply)) {
        json_object_update_new(settings, json_pack("{s:b,s:n}", "store", 1, "error"));
    }
    json_object_update_existing(settings, reply->job->body);
    json_object_update_new(response, settings);
}

/* A response without output. Both engines let a request choose the id. */
static json_t *make_response(const struct reply *reply, const char *status)
{
    const struct job *job = reply->job;
    const char *chosen = text_at(job->body, "request_id");
    json_t *response = json_pack(
        "{s:o,s:I,s:n,s:o,s:s,s:[],s:s,s:n}", "id",
        *chosen != '\0' ? json_string(chosen) : json_sprintf("resp_%s", job->id), "created_at",
        (json_int_t)job->created_s, "incomplete_details", "model", reply_make_model(reply),
        "object", "response", "output", "status", status, "usage");
    add_settings(response, reply);
    return response;
}

static json_t *make_usage(const struct reply *reply)
{
    const struct sched_request *request = &reply->job->work.request;
    return json_pack("{s:I,s:{s:I,s:i},s:i,s:{s:i},s:I}", "input_tokens",
                     (json_int_t)request->prompt_tokens, "input_tokens_details", "cached_tokens",
                     (json_int_t)request->cached_tokens, "cache_write_tokens", 0, "output_tokens",
                     (int)reply->made_tokens, "output_tokens_details", "reasoning_tokens",
                     (int)reply->reasoning_tokens, "total_tokens",
                     (json_int_t)request->prompt_tokens + reply->made_tokens);
}

static json_t *make_raw_messages(struct gv_slice text, json_t *ids)
{
    return json_pack("[{s:o,s:O,s:s}]", "message", string_of(text), "tokens", ids, "type",
                     "raw_message_tokens");
}

/* Keep the response, and for a request that follows it the conversation with this answer. */
static void store(struct reply *reply, const json_t *response)
{
    json_t *said = json_pack("{s:s,s:[]}", "role", "assistant", "calls");
    for (uint32_t i = 0; i < reply->part_count && reply_shows(reply, &reply->parts[i]); i++) {
        const struct part *part = &reply->parts[i];
        json_t *text = string_of(reply_text(reply, part));
        if (part->kind == PART_CALL) {
            json_array_append_new(
                json_object_get(said, "calls"),
                json_pack("{s:o,s:o}", "name", string_of(part->name), "arguments", text));
        } else {
            json_object_set_new(said, part->kind == PART_TEXT ? "content" : "reasoning", text);
        }
    }
    json_array_append_new(reply->conversation.messages, said);
    char *text = json_dumps(response, JSON_COMPACT);
    GV_ASSERT(text != NULL);
    store_put(reply->job->worker, text_at(response, "id"), gv_slice_text(text), 0);
    store_put_messages(reply->job->worker, text_at(response, "id"), reply->conversation.messages);
    free(text);
}

static json_t *make_whole(struct reply *reply)
{
    const json_t *body = reply->job->body;
    json_t *response = make_response(reply, final_status(reply));
    for (uint32_t i = 0; i < reply->part_count && reply_shows(reply, &reply->parts[i]); i++) {
        json_array_append_new(json_object_get(response, "output"),
                              make_item(reply, &reply->parts[i], true));
    }
    json_object_set_new(response, "usage", make_usage(reply));
    if (says(response, "status", "incomplete")) {
        json_object_set_new(response, "incomplete_details",
                            json_pack("{s:s}", "reason", "max_output_tokens"));
    }
    if (worker_is(reply->job->worker, MOCK_VLLM) &&
        json_is_true(json_object_get(body, "enable_response_messages"))) {
        struct gv_slice made = gv_slice_of(gv_buf_slice(&reply->output).data, reply->made_bytes);
        json_object_set_new(response, "input_messages",
                            make_raw_messages(gv_buf_slice(&reply->prompt), reply->prompt_ids));
        json_object_set_new(response, "output_messages",
                            make_raw_messages(made, reply->output_ids));
    }
    if (!reply->is_broken && !json_is_false(json_object_get(body, "store"))) {
        store(reply, response);
    }
    return response;
}

/* ---- events ---- */

/* `event` is moved. Its type is "response.", `subject` and `verb`. */
static void send_event(struct reply *reply, const char *subject, const char *verb, json_t *event)
{
    json_object_set_new(event, "sequence_number", json_integer(reply->event_count));
    json_object_set_new(event, "type", json_sprintf("response.%s%s", subject, verb));
    reply_send(reply, event);
}

static void send_item(struct reply *reply, const struct part *part, bool is_done)
{
    send_event(reply, "output_item", is_done ? ".done" : ".added",
               json_pack("{s:o,s:i}", "item", make_item(reply, part, is_done), "output_index",
                         (int)(part - reply->parts)));
}

/* An event within the part's item, with the member `name`, whose `value` is moved. */
static json_t *make_event(const struct reply *reply, const struct part *part, const char *name,
                          json_t *value)
{
    json_t *event = json_object();
    if (part->kind != PART_CALL) {
        json_object_set_new(event, is_summary(reply, part) ? "summary_index" : "content_index",
                            json_integer(0));
    }
    json_object_set_new(event, name, value);
    json_object_set_new(event, "item_id", make_item_id(reply, part));
    if (part->kind == PART_TEXT && strcmp(name, "part") != 0) {
        json_object_set_new(event, "logprobs", json_array());
    }
    json_object_set_new(event, "output_index", json_integer(part - reply->parts));
    return event;
}

static void send_content(struct reply *reply, const struct part *part, bool is_done)
{
    if (part->kind == PART_CALL) {
        return;
    }
    bool as_summary = is_summary(reply, part);
    json_t *text = is_done ? make_text(reply, part) : json_string("");
    send_event(reply, as_summary ? "reasoning_summary_part" : "content_part",
               is_done ? ".done" : ".added",
               make_event(reply, part, "part", make_content(part, as_summary, text)));
}

static const char *subject_of(const struct reply *reply, const struct part *part)
{
    if (part->kind == PART_CALL) {
        return is_custom(reply, part) ? "custom_tool_call_input" : "function_call_arguments";
    }
    return part->kind == PART_TEXT   ? "output_text"
           : is_summary(reply, part) ? "reasoning_summary_text"
                                     : "reasoning_text";
}

static void begin_stream(struct reply *reply)
{
    send_event(reply, "created", "",
               json_pack("{s:o}", "response", make_response(reply, "in_progress")));
    send_event(reply, "in_progress", "",
               json_pack("{s:o}", "response", make_response(reply, "in_progress")));
}

static void open_part(struct reply *reply, const struct part *part)
{
    reply->input_bytes = 0;
    send_item(reply, part, false);
    send_content(reply, part, false);
}

static void send_text(struct reply *reply, const struct part *part, struct gv_slice text)
{
    json_t *input = is_custom(reply, part) ? make_text(reply, part) : NULL;
    if (input != NULL) {
        size_t len = json_string_length(input);
        text = len > reply->input_bytes
                   ? gv_slice_text(json_string_value(input) + reply->input_bytes)
                   : gv_slice_of(NULL, 0);
        reply->input_bytes += text.len;
    }
    if (text.len > 0) {
        send_event(reply, subject_of(reply, part), ".delta",
                   make_event(reply, part, "delta", string_of(text)));
    }
    json_decref(input);
}

static void close_part(struct reply *reply, const struct part *part)
{
    bool is_function = part->kind == PART_CALL && !is_custom(reply, part);
    const char *name = is_function ? "arguments" : part->kind == PART_CALL ? "input" : "text";
    json_t *event = make_event(reply, part, name, make_text(reply, part));
    if (is_function) {
        json_t *call = make_call(reply, part, false);
        json_object_set(event, "name", json_object_get(call, "name"));
        json_decref(call);
    }
    send_event(reply, subject_of(reply, part), ".done", event);
    send_content(reply, part, true);
    send_item(reply, part, true);
}

/* An older vLLM does not name the last event after the status. */
static void end_stream(struct reply *reply)
{
    send_event(reply, worker_is_older_vllm(reply->job->worker) ? "completed" : final_status(reply),
               "", json_pack("{s:o}", "response", make_whole(reply)));
}

/* vLLM has no event for a failure here: the connection ends. */
static void fail_stream(struct reply *reply, const char *message)
{
    if (worker_is(reply->job->worker, MOCK_VLLM)) {
        conn_send_raw(reply->job->conn, gv_slice_of(NULL, 0), true);
        return;
    }
    json_t *response = make_response(reply, "failed");
    json_object_set_new(response, "error",
                        json_pack("{s:s,s:s}", "code", "server_error", "message", message));
    send_event(reply, "failed", "", json_pack("{s:o}", "response", response));
}

const struct writer responses_writer = {.begin = begin_stream,
                                        .open = open_part,
                                        .delta = send_text,
                                        .close = close_part,
                                        .end = end_stream,
                                        .fail = fail_stream,
                                        .whole = make_whole};
