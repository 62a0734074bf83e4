/*
 * reply.c - the answer of a job that gets a turn: prepares it, hands its parts to the writer of its
 * API as their tokens come to exist, and breaks it off where that was ordered.
 */
#include "stages.h"

#include <stdio.h>
#include <stdlib.h>

static const struct writer *find_writer(enum gv_api api)
{
    return api == GV_API_CHAT        ? &chat_writer
           : api == GV_API_MESSAGES  ? &messages_writer
           : api == GV_API_RESPONSES ? &responses_writer
                                     : NULL;
}

bool reply_is_wanted(const struct job *job)
{
    return find_writer(job->endpoint) != NULL &&
           (turns_apply_to(job->conn) || model_demanded_tool(job->body) != NULL);
}

/* ---- preparing ---- */

/* The token ids that stand for the prompt; NULL: there are none, or this engine ignores them. */
static json_t *find_ids(const struct reply *reply)
{
    const struct job *job = reply->job;
    json_t *ids = NULL;
    bool takes_ids =
        job->worker->mock->options.takes_token_ids || worker_is_older_vllm(job->worker);
    if (worker_is(job->worker, MOCK_VLLM) && takes_ids && !reply->conversation.has_images) {
        ids = json_object_get(json_object_get(job->body, "kv_transfer_params"), "prompt_token_ids");
    } else if (reply_is_sglang(reply) && job->endpoint == GV_API_CHAT) {
        ids = json_object_get(job->body, "input_ids");
    }
    return job->worker->mock->options.ignores_token_ids || json_is_null(ids) ? NULL : ids;
}

/* The engine identifies a block by its text, of which a token has a fixed number of bytes. */
static enum gv_err put_ids(struct gv_buf *out, const json_t *ids, uint32_t token_bytes)
{
    enum gv_err err = GV_OK;
    for (size_t i = 0; i < json_array_size(ids) * token_bytes && err == GV_OK; i++) {
        json_int_t id = json_integer_value(json_array_get(ids, i / token_bytes));
        uint8_t byte = (uint8_t)(id >> (8 * (i % token_bytes % 4)));
        err = gv_buf_append(out, gv_slice_of(&byte, 1));
    }
    return err;
}

static enum gv_err init_work(struct reply *reply, uint32_t max_tokens)
{
    struct job *job = reply->job;
    struct mock *mock = job->worker->mock;
    uint32_t token_bytes = mock->options.engine.bytes_per_token;
    token_bytes = token_bytes == 0 ? ENGINE_BYTES_PER_TOKEN : token_bytes;
    uint32_t tokens = (uint32_t)json_array_size(reply->output_ids);
    job->is_truncated = max_tokens > 0 && max_tokens < tokens;
    while (job->is_truncated && tokens > max_tokens) {
        json_array_remove(reply->output_ids, --tokens);
    }
    gv_buf_clear(&mock->prompt);
    enum gv_err err = put_ids(&mock->prompt, reply->prompt_ids, token_bytes);
    size_t prompt_bytes = mock->prompt.len;
    if (err == GV_OK) {
        err = put_ids(&mock->prompt, reply->output_ids, token_bytes);
    }
    return err != GV_OK ? err
                        : engine_job_init(job_engine(job), &job->work, gv_buf_slice(&mock->prompt),
                                          prompt_bytes, tokens);
}

enum gv_err reply_open(struct job *job, uint32_t max_tokens)
{
    struct reply *reply = gv_mem_new(GV_MEM_GENERAL, sizeof *reply);
    if (reply == NULL) {
        return GV_ENOMEM;
    }
    job->reply = reply;
    reply->job = job;
    reply->number = ++job->worker->mock->next_id;
    reply->writer = find_writer(job->endpoint);
    reply->is_probe = max_tokens == 1;
    reply->break_at_event = UINT32_MAX;
    reply->break_at_byte = SIZE_MAX;
    gv_buf_init(&reply->prompt, GV_MEM_BUFFER, MOCK_REPLY_BYTES_MAX);
    gv_buf_init(&reply->output, GV_MEM_BUFFER, MOCK_REPLY_BYTES_MAX);
    conversation_read(&reply->conversation, job->worker, job->endpoint, job->body);
    json_t *ids = find_ids(reply);
    if (ids == NULL) {
        template_put_prompt(&reply->prompt, job->worker, &reply->conversation);
    } else if (json_array_size(ids) == 0 || !tokenizer_decode(ids, &reply->prompt)) {
        (void)snprintf(job->error, sizeof job->error,
                       "The ids of the prompt must be a non-empty list of ids of the vocabulary.");
        return GV_EINVAL;
    }
    reply->prompt_ids =
        ids != NULL ? json_incref(ids) : tokenizer_encode(gv_buf_slice(&reply->prompt));
    model_answer(reply, ids != NULL);
    reply->output_ids = tokenizer_encode(gv_buf_slice(&reply->output));
    parser_split(reply, ids != NULL);
    return init_work(reply, max_tokens);
}

void reply_accept(struct reply *reply)
{
    const struct job *job = reply->job;
    struct turns *turns = &job->worker->mock->turns;
    if (reply->is_probe) {
        return;
    }
    const char *api = job->endpoint == GV_API_CHAT       ? "chat"
                      : job->endpoint == GV_API_MESSAGES ? "messages"
                                                         : "responses";
    json_object_update_new(reply->entry,
                           json_pack("{s:i,s:s,s:b,s:i,s:b}", "port", (int)job->worker->port, "api",
                                     api, "stream", job->stream, "events", 0, "broken", 0));
    turns_log(turns, reply->entry);
    if (job->stream) {
        turns_take_break(turns, reply);
    }
}

void reply_close(struct job *job)
{
    struct reply *reply = job->reply;
    if (reply == NULL) {
        return;
    }
    conversation_deinit(&reply->conversation);
    gv_buf_deinit(&reply->prompt);
    gv_buf_deinit(&reply->output);
    json_decref(reply->prompt_ids);
    json_decref(reply->output_ids);
    json_decref(reply->entry);
    json_decref(reply->order);
    gv_mem_free(GV_MEM_GENERAL, reply);
    job->reply = NULL;
}

/* ---- for the writers ---- */

/* The job runs on, but sends nothing more. An error is reported when it ends. An abort only stops
 * the tokens. */
static void break_off(struct reply *reply)
{
    reply->break_at_event = UINT32_MAX;
    reply->break_at_byte = SIZE_MAX;
    json_object_set_new(reply->entry, "broken", json_true());
    reply->job->has_broken = true;
    if (says(reply->order, "how", "abort")) {
        reply->is_shut_down = reply->job->is_aborted = true;
        operator_shut_down(reply->job->worker);
        return;
    }
    reply->is_broken = true;
    if (!says(reply->order, "how", "error")) {
        conn_send_raw(reply->job->conn, gv_slice_of(NULL, 0), !says(reply->order, "how", "hang"));
    }
}

void reply_send(struct reply *reply, json_t *data)
{
    if (!reply->is_broken) {
        char *text = data == NULL ? NULL : json_dumps(data, JSON_COMPACT);
        struct gv_buf event;
        gv_buf_init(&event, GV_MEM_BUFFER, MOCK_REPLY_BYTES_MAX);
        if (*text_at(data, "type") != '\0') {
            PUT(&event, "event: %s\n", text_at(data, "type"));
        }
        PUT(&event, "data: %s\n\n", text == NULL ? "[DONE]" : text);
        conn_stream(reply->job->conn, gv_buf_slice(&event));
        gv_buf_deinit(&event);
        free(text);
        reply->event_count += 1;
        json_object_set_new(reply->entry, "events", json_integer(reply->event_count));
    }
    json_decref(data);
    if (reply->event_count == reply->break_at_event) {
        break_off(reply);
    }
}

/* The part's text from byte `from` of the output up to what has been made. */
static struct gv_slice text_from(const struct reply *reply, const struct part *part, size_t from)
{
    size_t begin = from > part->begin ? from : part->begin;
    size_t end = reply->made_bytes < part->end ? reply->made_bytes : part->end;
    return gv_slice_of(gv_buf_slice(&reply->output).data + begin, end > begin ? end - begin : 0);
}

struct gv_slice reply_text(const struct reply *reply, const struct part *part)
{
    return text_from(reply, part, 0);
}

bool reply_shows(const struct reply *reply, const struct part *part)
{
    bool needs_all = part->kind == PART_CALL && !reply->job->stream;
    return reply->made_bytes > (needs_all ? part->end : part->known_at);
}

bool reply_has_calls(const struct reply *reply)
{
    for (uint32_t i = 0; i < reply->part_count; i++) {
        if (reply->parts[i].kind == PART_CALL) {
            return reply_shows(reply, &reply->parts[i]);
        }
    }
    return false;
}

json_t *reply_make_id(const struct reply *reply, const struct part *part, const char *prefix)
{
    /* Engines draw these ids, so they differ also between answers whose own id was chosen. */
    return json_sprintf("%s%08x%016llx%02x", prefix, (unsigned)reply->job->worker->port,
                        (unsigned long long)reply->number, (unsigned)(part - reply->parts));
}

json_t *reply_make_call_id(const struct reply *reply, const struct part *part)
{
    return reply_make_id(reply, part, reply_is_sglang(reply) ? "call_" : "chatcmpl-tool-");
}

json_t *reply_make_model(const struct reply *reply)
{
    return json_loads(reply->job->model_json, JSON_DECODE_ANY | JSON_ALLOW_NUL, NULL);
}

/* ---- sending ---- */

void reply_begin(struct reply *reply)
{
    if (reply->break_at_event == 0) {
        break_off(reply);
    }
    if (reply->writer->begin != NULL) {
        reply->writer->begin(reply);
    }
}

static void close_part(struct reply *reply)
{
    if (reply->opened_parts > 0 && reply->job->stream && reply->writer->close != NULL) {
        reply->writer->close(reply, &reply->parts[reply->opened_parts - 1]);
    }
}

/* Whether the token at this byte counts as reasoning. SGLang counts the tags too. */
static bool is_reasoning(const struct reply *reply, size_t at)
{
    const struct part *first = &reply->parts[0];
    bool is_inside = first->kind == PART_REASONING && at >= first->begin && at < first->end;
    return reply_is_sglang(reply) ? at < reply->reasoning_bytes : is_inside;
}

/* A token is in one part at most. A part is closed only when the next one opens. */
static void make_token(struct reply *reply)
{
    struct gv_slice output = gv_buf_slice(&reply->output);
    size_t from = reply->made_bytes;
    reply->made_bytes += tokenizer_first_bytes(gv_slice_of(output.data + from, output.len - from));
    reply->made_tokens += 1;
    const struct part *next = &reply->parts[reply->opened_parts];
    if (reply->opened_parts < reply->part_count && next->known_at < reply->made_bytes) {
        close_part(reply);
        reply->opened_parts += 1;
        if (reply->job->stream) {
            reply->writer->open(reply, next);
        }
    }
    reply->reasoning_tokens += is_reasoning(reply, from) ? 1 : 0;
    if (reply->opened_parts == 0) {
        return;
    }
    const struct part *part = &reply->parts[reply->opened_parts - 1];
    struct gv_slice text = text_from(reply, part, from);
    if (text.len > 0 && reply->job->stream) {
        reply->writer->delta(reply, part, text);
    }
}

void reply_tokens(struct reply *reply, uint32_t to)
{
    if (reply->job->stream && !reply->has_first_event && reply->writer->first != NULL) {
        reply->has_first_event = true;
        reply->writer->first(reply);
    }
    while (reply->made_tokens < to && !reply->is_shut_down) {
        if (reply->made_bytes >= reply->break_at_byte) {
            break_off(reply);
        } else {
            make_token(reply);
        }
    }
}

void reply_end(struct reply *reply)
{
    struct job *job = reply->job;
    if (job->stream) {
        answer_begin(job);
    }
    reply_tokens(reply, job->work.request.output_tokens);
    if (!job->stream) {
        conn_reply_json(job->conn, 200, reply->writer->whole(reply));
        return;
    }
    close_part(reply);
    reply->writer->end(reply);
    if (reply->is_broken && says(reply->order, "how", "error")) {
        reply->is_broken = false;
        reply->writer->fail(reply, worker_is_newest_vllm(job->worker)
                                       ? "The server had an error while processing your request."
                                       : "EngineCore encountered an issue.");
    }
    conn_stream_end(job->conn);
}
