/*
 * tool_call.c - answers that call a tool, as chats, messages and responses.
 *
 * A request that demands a call ("tool_choice": "required", or one that names a tool) gets one of
 * its first tool, always with the same arguments. As a stream, the arguments come in two parts.
 */
#include "job.h"

#include <stdlib.h>

#define FIRST_PART  "{\"text\":"
#define SECOND_PART " \"a vine\"}"
#define ARGUMENTS   FIRST_PART SECOND_PART

static const char *tool_name(const struct job *job)
{
    const json_t *tool = json_array_get(json_object_get(job->body, "tools"), 0);
    const json_t *function = json_object_get(tool, "function"); /* of chats */
    return json_string_value(json_object_get(function == NULL ? tool : function, "name"));
}

bool tool_call_is_wanted(const struct job *job)
{
    const json_t *choice = json_object_get(job->body, "tool_choice");
    const char *word = json_string_value(json_is_object(choice) ? json_object_get(choice, "type")
                                                                : choice); /* Anthropic's objects */
    bool is_demanded = word != NULL && strcmp(word, "auto") != 0 && strcmp(word, "none") != 0;
    return is_demanded && !job->is_aborted && !job->failed && tool_name(job) != NULL &&
           (job->endpoint == GV_API_CHAT || job->endpoint == GV_API_MESSAGES ||
            job->endpoint == GV_API_RESPONSES);
}

/* Append `value`, and free it. */
static void put_json(struct gv_buf *out, json_t *value)
{
    char *text = json_dumps(value, JSON_COMPACT);
    GV_ASSERT(text != NULL);
    PUT(out, "%s", text);
    free(text);
    json_decref(value);
}

/* Send an event of a stream. `value`: its data, which is freed; it has a "type" where events have
 * names. */
static void send_event(struct job *job, json_t *value)
{
    struct gv_buf event;
    gv_buf_init(&event, GV_MEM_BUFFER, MOCK_REPLY_BYTES_MAX);
    const char *type = json_string_value(json_object_get(value, "type"));
    if (type != NULL) {
        PUT(&event, "event: %s\n", type);
    }
    PUT(&event, "data: ");
    put_json(&event, value);
    PUT(&event, "\n\n");
    conn_stream(job->conn, gv_buf_slice(&event));
    gv_buf_deinit(&event);
}

static int made_by(const struct job *job)
{
    return (int)job->work.request.output_tokens;
}

static int prompt_of(const struct job *job)
{
    return (int)job->work.request.prompt_tokens;
}

/* ---- chats ---- */

static json_t *make_chat(const struct job *job, const char *object, const char *part, json_t *said,
                         const char *reason)
{
    json_t *choice = json_pack("{s:i,s:o,s:s?}", "index", 0, part, said, "finish_reason", reason);
    return json_pack("{s:s+,s:s,s:I,s:O,s:[o]}", "id", "chatcmpl-", job->id, "object", object,
                     "created", (json_int_t)job->created_s, "model",
                     json_object_get(job->body, "model"), "choices", choice);
}

static json_t *make_chat_call(const struct job *job, const char *arguments)
{
    return json_pack("{s:i,s:s+,s:s,s:{s:s,s:s}}", "index", 0, "id", "call_", job->id, "type",
                     "function", "function", "name", tool_name(job), "arguments", arguments);
}

static json_t *make_whole_chat(const struct job *job)
{
    json_t *message = json_pack("{s:s,s:n,s:[o]}", "role", "assistant", "content", "tool_calls",
                                make_chat_call(job, ARGUMENTS));
    json_t *chat = make_chat(job, "chat.completion", "message", message, "tool_calls");
    int prompt = prompt_of(job);
    int made = made_by(job);
    json_object_set_new(chat, "usage",
                        json_pack("{s:i,s:i,s:i}", "prompt_tokens", prompt, "completion_tokens",
                                  made, "total_tokens", prompt + made));
    return chat;
}

static void send_chunk(struct job *job, json_t *delta, const char *reason)
{
    send_event(job, make_chat(job, "chat.completion.chunk", "delta", delta, reason));
}

static void stream_chat(struct job *job)
{
    static const char *const parts[] = {FIRST_PART, SECOND_PART};
    send_chunk(job,
               json_pack("{s:s,s:n,s:[o]}", "role", "assistant", "content", "tool_calls",
                         make_chat_call(job, "")),
               NULL);
    for (size_t i = 0; i < 2; i++) {
        send_chunk(job,
                   json_pack("{s:[{s:i,s:{s:s}}]}", "tool_calls", "index", 0, "function",
                             "arguments", parts[i]),
                   NULL);
    }
    send_chunk(job, json_object(), "tool_calls");
    conn_stream(job->conn, gv_slice_text("data: [DONE]\n\n"));
}

/* ---- messages ---- */

static json_t *make_message(const struct job *job, json_t *content, const char *reason, int made)
{
    return json_pack("{s:s+,s:s,s:s,s:o,s:O,s:s?,s:n,s:{s:i,s:i}}", "id", "msg_", job->id, "type",
                     "message", "role", "assistant", "content", content, "model",
                     json_object_get(job->body, "model"), "stop_reason", reason, "stop_sequence",
                     "usage", "input_tokens", prompt_of(job), "output_tokens", made);
}

static json_t *make_use(const struct job *job, json_t *input)
{
    return json_pack("{s:s,s:s+,s:s,s:o}", "type", "tool_use", "id", "toolu_", job->id, "name",
                     tool_name(job), "input", input);
}

static json_t *make_whole_message(const struct job *job)
{
    json_t *input = json_loads(ARGUMENTS, 0, NULL);
    return make_message(job, json_pack("[o]", make_use(job, input)), "tool_use", made_by(job));
}

static void stream_message(struct job *job)
{
    static const char *const parts[] = {FIRST_PART, SECOND_PART};
    send_event(job, json_pack("{s:s,s:o}", "type", "message_start", "message",
                              make_message(job, json_array(), NULL, 0)));
    send_event(job, json_pack("{s:s,s:i,s:o}", "type", "content_block_start", "index", 0,
                              "content_block", make_use(job, json_object())));
    for (size_t i = 0; i < 2; i++) {
        send_event(job,
                   json_pack("{s:s,s:i,s:{s:s,s:s}}", "type", "content_block_delta", "index", 0,
                             "delta", "type", "input_json_delta", "partial_json", parts[i]));
    }
    send_event(job, json_pack("{s:s,s:i}", "type", "content_block_stop", "index", 0));
    send_event(job, json_pack("{s:s,s:{s:s,s:n},s:{s:i}}", "type", "message_delta", "delta",
                              "stop_reason", "tool_use", "stop_sequence", "usage", "output_tokens",
                              made_by(job)));
    send_event(job, json_pack("{s:s}", "type", "message_stop"));
}

/* ---- responses ---- */

static json_t *make_response(const struct job *job, json_t *output, const char *status)
{
    int prompt = prompt_of(job);
    int made = made_by(job);
    return json_pack("{s:s+,s:s,s:I,s:O,s:s,s:o,s:b,s:O,s:{s:i,s:i,s:i}}", "id", "resp_", job->id,
                     "object", "response", "created_at", (json_int_t)job->created_s, "model",
                     json_object_get(job->body, "model"), "status", status, "output", output,
                     "parallel_tool_calls", 1, "tools", json_object_get(job->body, "tools"),
                     "usage", "input_tokens", prompt, "output_tokens", made, "total_tokens",
                     prompt + made);
}

static json_t *make_item(const struct job *job, const char *arguments, const char *status)
{
    return json_pack("{s:s,s:s+,s:s+,s:s,s:s,s:s}", "type", "function_call", "id", "fc_", job->id,
                     "call_id", "call_", job->id, "name", tool_name(job), "arguments", arguments,
                     "status", status);
}

static json_t *make_whole_response(const struct job *job)
{
    return make_response(job, json_pack("[o]", make_item(job, ARGUMENTS, "completed")),
                         "completed");
}

/* Send an event of output item 0; `name` and `value` are its last member, which is moved. */
static void send_item_event(struct job *job, const char *type, int number, const char *name,
                            json_t *value)
{
    send_event(job, json_pack("{s:s,s:i,s:i,s:s+,s:o}", "type", type, "sequence_number", number,
                              "output_index", 0, "item_id", "fc_", job->id, name, value));
}

/* answer_begin() has sent the first two events. */
static void stream_response(struct job *job)
{
    send_item_event(job, "response.output_item.added", 2, "item",
                    make_item(job, "", "in_progress"));
    send_item_event(job, "response.function_call_arguments.delta", 3, "delta",
                    json_string(FIRST_PART));
    send_item_event(job, "response.function_call_arguments.delta", 4, "delta",
                    json_string(SECOND_PART));
    send_item_event(job, "response.function_call_arguments.done", 5, "arguments",
                    json_string(ARGUMENTS));
    send_item_event(job, "response.output_item.done", 6, "item",
                    make_item(job, ARGUMENTS, "completed"));
    send_event(job, json_pack("{s:s,s:i,s:o}", "type", "response.completed", "sequence_number", 7,
                              "response", make_whole_response(job)));
}

/* ---- all ---- */

void tool_call_end(struct job *job)
{
    bool is_chat = job->endpoint == GV_API_CHAT;
    bool is_message = job->endpoint == GV_API_MESSAGES;
    if (job->stream) {
        (is_chat ? stream_chat : is_message ? stream_message : stream_response)(job);
        conn_stream_end(job->conn);
        return;
    }
    struct gv_buf out;
    gv_buf_init(&out, GV_MEM_BUFFER, MOCK_REPLY_BYTES_MAX);
    put_json(&out, is_chat      ? make_whole_chat(job)
                   : is_message ? make_whole_message(job)
                                : make_whole_response(job));
    conn_reply(job->conn, 200, "application/json", gv_buf_slice(&out));
    gv_buf_deinit(&out);
}
