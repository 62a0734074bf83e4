/*
 * dialog.c - the answers of /v1/responses and /v1/messages, whole and as events, with the fields
 * that SGLang and vLLM write.
 */
#include "job.h"

bool dialog_is_meant(const struct job *job)
{
    return job->endpoint == GV_API_RESPONSES || job->endpoint == GV_API_MESSAGES;
}

/* ---- /v1/responses ---- */

static void put_part(struct gv_buf *out, uint32_t made)
{
    PUT(out, "{\"type\":\"output_text\",\"annotations\":[],\"text\":\"");
    answer_put_text(out, 0, made);
    PUT(out, "\"}");
}

/* The only item of the output; `status` "in_progress": nothing was generated yet. */
static void put_item(struct gv_buf *out, const struct job *job, const char *status)
{
    PUT(out,
        "{\"id\":\"msg_%s\",\"type\":\"message\",\"role\":\"assistant\",\"status\":\"%s\","
        "\"content\":[",
        job->id, status);
    if (strcmp(status, "completed") == 0) {
        put_part(out, job->work.request.output_tokens);
    }
    PUT(out, "]}");
}

/* `status`: as for put_item(). */
static void put_response(struct gv_buf *out, const struct job *job, const char *status)
{
    bool is_done = strcmp(status, "completed") == 0;
    uint32_t made = job->work.request.output_tokens;
    uint64_t prompt = job->work.request.prompt_tokens;
    PUT(out,
        "{\"id\":\"resp_%s\",\"created_at\":%llu,\"object\":\"response\",\"model\":%s,"
        "\"status\":\"%s\",\"output\":[",
        job->id, ULL(job->created_s), job->model_json, status);
    if (is_done) {
        put_item(out, job, status);
    }
    PUT(out, "],\"parallel_tool_calls\":true,\"tools\":[],\"usage\":");
    if (is_done) {
        PUT(out,
            "{\"input_tokens\":%llu,\"input_tokens_details\":{\"cached_tokens\":%llu},"
            "\"output_tokens\":%u,\"total_tokens\":%llu}",
            ULL(prompt), ULL(job->work.request.cached_tokens), made, ULL(prompt + made));
    } else {
        PUT(out, "null");
    }
    PUT(out, "}");
}

/* ---- /v1/messages ---- */

/* Anthropic's "input_tokens" are those that were not cached. */
static void put_message_usage(struct gv_buf *out, const struct job *job, uint32_t made)
{
    uint64_t cached = job->work.request.cached_tokens;
    PUT(out,
        "\"usage\":{\"input_tokens\":%llu,\"output_tokens\":%u,\"cache_read_input_tokens\":%llu}",
        ULL(job->work.request.prompt_tokens - cached), made, ULL(cached));
}

static const char *stop_reason(const struct job *job)
{
    return job->is_truncated ? "max_tokens" : "end_turn";
}

static void put_message(struct gv_buf *out, const struct job *job)
{
    PUT(out,
        "{\"id\":\"msg_%s\",\"type\":\"message\",\"role\":\"assistant\",\"content\":[{\"type\":"
        "\"text\",\"text\":\"",
        job->id);
    answer_put_text(out, 0, job->work.request.output_tokens);
    PUT(out, "\"}],\"model\":%s,\"stop_reason\":\"%s\",\"stop_sequence\":null,", job->model_json,
        stop_reason(job));
    put_message_usage(out, job, job->work.request.output_tokens);
    PUT(out, "}");
}

/* ---- both ---- */

void dialog_put_whole(struct gv_buf *out, const struct job *job)
{
    if (job->endpoint == GV_API_MESSAGES) {
        put_message(out, job);
        return;
    }
    char id[sizeof job->id + 8];
    (void)snprintf(id, sizeof id, "resp_%s", job->id);
    size_t before = out->len;
    put_response(out, job, "completed");
    struct gv_slice whole = gv_buf_slice(out);
    store_put(job->worker, id, gv_slice_of(whole.data + before, whole.len - before), 0);
}

static void send_event(struct job *job, struct gv_buf *event)
{
    PUT(event, "}\n\n");
    conn_stream(job->conn, gv_buf_slice(event));
    gv_buf_clear(event);
}

/* The caller adds members and calls send_event(). */
static void begin_event(struct gv_buf *event, const char *type)
{
    PUT(event, "event: %s\ndata: {\"type\":\"%s\"", type, type);
}

/* Begin an event of the output's only item, number `number` of the stream; `is_text`: of its text.
 */
static void begin_item_event(struct gv_buf *event, const struct job *job, const char *type,
                             uint32_t number, bool is_text)
{
    begin_event(event, type);
    PUT(event, ",\"sequence_number\":%u,\"output_index\":0", number);
    if (is_text) {
        PUT(event, ",\"item_id\":\"msg_%s\",\"content_index\":0", job->id);
    }
}

#define EVENTS_BEFORE_TEXT 4

static void begin_response(struct job *job, struct gv_buf *event)
{
    static const char *const types[] = {"response.created", "response.in_progress"};
    for (uint32_t i = 0; i < 2; i++) {
        begin_event(event, types[i]);
        PUT(event, ",\"sequence_number\":%u,\"response\":", i);
        put_response(event, job, "in_progress");
        send_event(job, event);
    }
    begin_item_event(event, job, "response.output_item.added", 2, false);
    PUT(event, ",\"item\":");
    put_item(event, job, "in_progress");
    send_event(job, event);
    begin_item_event(event, job, "response.content_part.added", 3, true);
    PUT(event, ",\"part\":");
    put_part(event, 0);
    send_event(job, event);
}

static void end_response(struct job *job, struct gv_buf *event)
{
    uint32_t made = job->work.request.output_tokens;
    uint32_t number = EVENTS_BEFORE_TEXT + made;
    begin_item_event(event, job, "response.output_text.done", number, true);
    PUT(event, ",\"logprobs\":[],\"text\":\"");
    answer_put_text(event, 0, made);
    PUT(event, "\"");
    send_event(job, event);
    begin_item_event(event, job, "response.content_part.done", number + 1, true);
    PUT(event, ",\"part\":");
    put_part(event, made);
    send_event(job, event);
    begin_item_event(event, job, "response.output_item.done", number + 2, false);
    PUT(event, ",\"item\":");
    put_item(event, job, "completed");
    send_event(job, event);
    begin_event(event, "response.completed");
    PUT(event, ",\"sequence_number\":%u,\"response\":", number + 3);
    dialog_put_whole(event, job);
}

static void begin_message(struct job *job, struct gv_buf *event)
{
    begin_event(event, "message_start");
    PUT(event,
        ",\"message\":{\"id\":\"msg_%s\",\"type\":\"message\",\"role\":\"assistant\",\"content\":"
        "[],\"model\":%s,\"stop_reason\":null,\"stop_sequence\":null,",
        job->id, job->model_json);
    put_message_usage(event, job, 0);
    PUT(event, "}");
    send_event(job, event);
    begin_event(event, "content_block_start");
    PUT(event, ",\"index\":0,\"content_block\":{\"type\":\"text\",\"text\":\"\"}");
    send_event(job, event);
}

void dialog_tokens(struct job *job, uint32_t from, uint32_t to)
{
    bool is_message = job->endpoint == GV_API_MESSAGES;
    struct gv_buf event;
    gv_buf_init(&event, GV_MEM_BUFFER, MOCK_REPLY_BYTES_MAX);
    if (from == 0 && is_message) {
        begin_message(job, &event);
    } else if (from == 0) {
        begin_response(job, &event);
    }
    for (uint32_t token = from; token < to; token++) {
        if (is_message) {
            begin_event(&event, "content_block_delta");
            PUT(&event, ",\"index\":0,\"delta\":{\"type\":\"text_delta\",\"text\":\"");
        } else {
            begin_item_event(&event, job, "response.output_text.delta", EVENTS_BEFORE_TEXT + token,
                             true);
            PUT(&event, ",\"logprobs\":[],\"delta\":\"");
        }
        answer_put_text(&event, token, token + 1);
        PUT(&event, "%s", is_message ? "\"}" : "\"");
        send_event(job, &event);
    }
    gv_buf_deinit(&event);
}

void dialog_end_stream(struct job *job, struct gv_buf *event)
{
    if (job->endpoint == GV_API_MESSAGES) {
        begin_event(event, "content_block_stop");
        PUT(event, ",\"index\":0");
        send_event(job, event);
        begin_event(event, "message_delta");
        PUT(event, ",\"delta\":{\"stop_reason\":\"%s\",\"stop_sequence\":null},", stop_reason(job));
        put_message_usage(event, job, job->work.request.output_tokens);
        send_event(job, event);
        begin_event(event, "message_stop");
    } else {
        end_response(job, event);
    }
    send_event(job, event);
    conn_stream_end(job->conn);
}
