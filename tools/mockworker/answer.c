/*
 * answer.c - the JSON of whole answers and of stream events, with the fields that SGLang and
 * OpenAI-style engines write.
 */
#include "turns/turns.h"
#include <stdio.h>
#include <stdlib.h>

#define EMBEDDING_COUNT 8 /* dimensions of an embedding */

/* Each is one word, since real tokenizers split off punctuation, and nodes count it so. */
static const char *const token_texts[] = {" the", " vine",  " climbs", " along", " a",      " wall",
                                          " and", " bears", " its",    " fruit", " late",   " in",
                                          " the", " warm",  " light",  " of",    " evening"};

static const char *token_text(uint32_t index)
{
    return token_texts[index % (sizeof token_texts / sizeof token_texts[0])];
}

const char *answer_word(size_t number)
{
    return number < sizeof token_texts / sizeof token_texts[0] ? token_texts[number] : NULL;
}

void answer_put_text(struct gv_buf *out, uint32_t from, uint32_t to)
{
    for (uint32_t i = from; i < to; i++) {
        PUT(out, "%s", token_text(i));
    }
}

/* With --count-on a token is a space and three digits, which is one token of a prompt as well. */
#define NUMBER_DIGITS 3
#define NUMBER_COUNT  1000u

struct token {
    char text[16];
};

static bool counts_on(const struct job *job)
{
    return job->worker->mock->options.counts_on &&
           (job->endpoint == GV_API_COMPLETIONS || job->endpoint == GV_API_GENERATE);
}

void answer_find_first_number(struct job *job, struct gv_slice prompt)
{
    uint64_t last;
    if (counts_on(job) && prompt.len >= NUMBER_DIGITS &&
        gv_slice_to_u64(gv_slice_of(prompt.data + prompt.len - NUMBER_DIGITS, NUMBER_DIGITS),
                        &last)) {
        job->first_number = (uint32_t)last + 1;
    }
}

static struct token token_of(const struct job *job, uint32_t index)
{
    struct token token;
    if (counts_on(job)) {
        (void)snprintf(token.text, sizeof token.text, " %03u",
                       (job->first_number + index) % NUMBER_COUNT);
    } else {
        (void)snprintf(token.text, sizeof token.text, "%s", token_text(index));
    }
    return token;
}

static void put_tokens(struct gv_buf *out, const struct job *job, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        PUT(out, "%s", token_of(job, i).text);
    }
}

enum gv_err answer_as_history(const struct job *job, uint32_t tokens, struct gv_buf *out)
{
    enum gv_err err = GV_OK;
    if (job->endpoint != GV_API_COMPLETIONS && job->endpoint != GV_API_GENERATE) {
        err = gv_buf_append(out, gv_buf_slice(&job->worker->mock->history_prefix));
    }
    for (uint32_t i = 0; i < tokens && err == GV_OK; i++) {
        err = gv_buf_append_text(out, token_of(job, i).text);
    }
    return err;
}

static const char *finish_reason(const struct job *job)
{
    return job->is_aborted ? "abort" : job->is_truncated ? "length" : "stop";
}

const char *answer_abort_message(const struct job *job)
{
    if (job->is_at_lost_rank) {
        return job->error;
    }
    return job->work.request.output_tokens == 0 ? "Abort in waiting queue" : "Aborted";
}

static uint64_t completion_tokens(const struct job *job)
{
    return (uint64_t)job->work.request.output_tokens * job->item_count;
}

/* As vLLM does: decode counts what prefill has handed over as cached, unless the parameters have
 * the count of prefill. That is repeated whether or not anything was transferred. */
uint64_t answer_cached_tokens(const struct job *job)
{
    const json_t *params = json_object_get(job->body, "kv_transfer_params");
    const json_t *of_prefill = json_object_get(params, "remote_prefill_cached_tokens");
    if (worker_is(job->worker, MOCK_VLLM) && json_is_integer(of_prefill)) {
        return (uint64_t)json_integer_value(of_prefill);
    }
    bool is_handed_over = job->worker->mock->options.vllm && job->is_prefilled;
    return is_handed_over ? job->work.request.prompt_tokens : job->work.request.cached_tokens;
}

void answer_put_transfer_params(struct gv_buf *out, const struct job *job)
{
    if (job->worker->mock->options.vllm && job_is_prefill(job)) {
        PUT(out,
            ",\"kv_transfer_params\":{\"do_remote_prefill\":true,\"do_remote_decode\":false,"
            "\"remote_engine_id\":\"%s\",\"remote_block_ids\":[1,2],\"cached_tokens\":%llu,"
            "\"remote_prefill_cached_tokens\":%llu}",
            job->id, ULL(job->work.request.cached_tokens), ULL(job->work.request.cached_tokens));
    }
}

static void put_usage(struct gv_buf *out, const struct job *job)
{
    uint64_t made = completion_tokens(job);
    PUT(out, "{\"prompt_tokens\":%llu,\"total_tokens\":%llu,\"completion_tokens\":%llu",
        ULL(job->work.request.prompt_tokens), ULL(job->work.request.prompt_tokens + made),
        ULL(made));
    if (!worker_hides_cached_tokens(job->worker)) {
        PUT(out, ",\"prompt_tokens_details\":{\"cached_tokens\":%llu},\"reasoning_tokens\":0",
            ULL(answer_cached_tokens(job)));
    }
    PUT(out, "}");
}

/* Input log-probabilities: three from the engine that computed the prompt, one other from a decode
 * engine, so that a test can check which ones were merged, and in what order. */
static void put_logprobs(struct gv_buf *out, const struct job *job, uint32_t made)
{
    bool decode = job->worker->mock->options.role == MOCK_DECODE;
    PUT(out, ",\"input_token_logprobs\":%s,\"output_token_logprobs\":[",
        decode ? "[[-0.5,201,null]]" : "[[null,101,null],[-0.25,102,null],[-0.5,103,null]]");
    for (uint32_t i = 0; i < made; i++) {
        PUT(out, "%s[-0.125,%u,null]", i == 0 ? "" : ",", 300 + i);
    }
    PUT(out, "]");
}

/* Where each prompt of a batch has counts of its own, they are equal parts of the sum. */
static uint64_t part_of(uint64_t sum, size_t item, size_t count)
{
    return sum / count + (item < sum % count ? 1 : 0);
}

/* The object that /generate returns, with the text so far. */
static void put_generated(struct gv_buf *out, const struct job *job, uint32_t item, uint32_t made)
{
    PUT(out, "{\"text\":\"");
    put_tokens(out, job, made);
    PUT(out, "\",\"output_ids\":[");
    for (uint32_t i = 0; i < made; i++) {
        uint32_t number = counts_on(job) ? (job->first_number + i) % NUMBER_COUNT : i;
        PUT(out, "%s%u", i == 0 ? "" : ",", 300 + number);
    }
    PUT(out, "],\"meta_info\":{\"id\":\"%s%s", job->id, job->batch ? "_" : "");
    if (job->batch) {
        PUT(out, "%u", item);
    }
    PUT(out, "\",\"finish_reason\":");
    if (made < job->work.request.output_tokens) {
        PUT(out, "null");
    } else if (job->is_aborted) {
        PUT(out, "{\"type\":\"abort\",\"message\":\"%s\"%s}", answer_abort_message(job),
            made == 0 ? "" : ",\"status_code\":null,\"err_type\":null");
    } else if (job->is_truncated) {
        PUT(out, "{\"type\":\"length\",\"length\":%u}", made);
    } else {
        PUT(out, "{\"type\":\"stop\",\"matched\":2}");
    }
    PUT(out,
        ",\"prompt_tokens\":%llu,\"completion_tokens\":%u,\"cached_tokens\":%llu,"
        "\"weight_version\":\"%s\"",
        ULL(part_of(job->work.request.prompt_tokens, item, job->item_count)), made,
        ULL(part_of(job->work.request.cached_tokens, item, job->item_count)),
        operator_weight_version(job->worker));
    if (job->logprobs) {
        put_logprobs(out, job, made);
    }
    PUT(out, "}");
    if (job->batch) {
        PUT(out, ",\"index\":%u", item);
    }
    PUT(out, "}");
}

static bool is_chat(const struct job *job)
{
    return job->endpoint == GV_API_CHAT;
}

static void put_chunk_head(struct gv_buf *out, const struct job *job)
{
    PUT(out, "data: {\"id\":\"%s%s\",\"object\":\"%s\",\"created\":%llu,\"model\":%s,\"choices\":[",
        is_chat(job) ? "chatcmpl-" : "cmpl-", job->id,
        is_chat(job) ? "chat.completion.chunk" : "text_completion", ULL(job->created_s),
        job->model_json);
}

/* llama.cpp has the usage of a completion in the chunk of its finish reason, also unasked. */
static bool finishes_with_usage(const struct job *job)
{
    return job->endpoint == GV_API_COMPLETIONS && worker_is(job->worker, MOCK_LLAMACPP);
}

static void put_chunk_usage(struct gv_buf *out, const struct job *job, bool is_finished)
{
    if (is_finished && finishes_with_usage(job)) {
        PUT(out, ",\"usage\":");
        put_usage(out, job);
    } else if (!worker_is(job->worker, MOCK_OLLAMA)) {
        PUT(out, ",\"usage\":null");
    } else if (!is_chat(job) && job->include_usage) {
        PUT(out, ",\"usage\":{\"prompt_tokens\":0,\"completion_tokens\":0,\"total_tokens\":0}");
    }
}

/* vLLM has its fingerprint in the event with the usage, or else in the chunks that finish. */
static void put_last_members(struct gv_buf *out, const struct job *job, bool is_last)
{
    if (is_last && worker_is(job->worker, MOCK_VLLM)) {
        PUT(out, ",\"system_fingerprint\":\"" MOCK_FINGERPRINT "\"");
    }
}

/* `content` NULL: no text in this chunk; `reason` NULL: not finished. */
static void put_chunk(struct gv_buf *out, const struct job *job, uint32_t item, const char *content,
                      const char *reason)
{
    put_chunk_head(out, job);
    PUT(out, "{\"index\":%u,", item);
    if (!is_chat(job)) {
        PUT(out, "\"text\":\"%s\"", content == NULL ? "" : content);
    } else if (worker_is(job->worker, MOCK_OLLAMA)) {
        PUT(out, "\"delta\":{\"role\":\"assistant\",\"content\":\"%s\"}",
            content == NULL ? "" : content);
    } else if (content != NULL) {
        PUT(out, "\"delta\":{\"content\":\"%s\"}", content);
    } else {
        PUT(out, "\"delta\":%s",
            reason == NULL ? "{\"role\":\"assistant\",\"content\":\"\"}" : "{}");
    }
    PUT(out, ",\"logprobs\":null,\"finish_reason\":%s%s%s,\"matched_stop\":null}]",
        reason == NULL ? "" : "\"", reason == NULL ? "null" : reason, reason == NULL ? "" : "\"");
    put_chunk_usage(out, job, reason != NULL);
    put_last_members(out, job, reason != NULL && !job->include_usage);
    PUT(out, "}\n\n");
}

static void send_event(struct job *job, struct gv_buf *event)
{
    conn_stream(job->conn, gv_buf_slice(event));
    gv_buf_clear(event);
}

bool answer_begins_early(const struct job *job)
{
    return job->stream && (dialect_of(job->worker)->early_head_apis & API_BIT(job->endpoint)) != 0;
}

void answer_begin(struct job *job)
{
    if (job->has_begun) {
        return;
    }
    job->has_begun = true;
    job->sent_at_us = gv_clock_us();
    conn_stream_begin(job->conn);
    if (job->reply != NULL) {
        reply_begin(job->reply);
    } else if (job->endpoint == GV_API_RESPONSES) {
        dialog_begin_response(job);
    }
}

static bool finishes_with_last_token(const struct job *job)
{
    return !job->is_aborted &&
           (job->endpoint == GV_API_GENERATE ||
            (dialect_of(job->worker)->early_finish_apis & API_BIT(job->endpoint)) != 0);
}

uint32_t answer_event_end(const struct job *job, uint32_t from, uint32_t to)
{
    uint32_t end = from == 0 ? 1 : from + job->worker->mock->options.event_tokens;
    return end < to ? end : to;
}

void answer_tokens(struct job *job, uint32_t from, uint32_t to)
{
    if (job->reply != NULL) {
        reply_tokens(job->reply, to);
        return;
    }
    if (dialog_is_meant(job)) {
        dialog_tokens(job, from, to);
        return;
    }
    struct gv_buf event;
    gv_buf_init(&event, GV_MEM_BUFFER, MOCK_REPLY_BYTES_MAX);
    bool has_role_chunk = from == 0 && is_chat(job) && !worker_is(job->worker, MOCK_OLLAMA);
    for (uint32_t item = 0; has_role_chunk && item < job->item_count; item++) {
        put_chunk(&event, job, item, NULL, NULL);
        send_event(job, &event);
    }
    struct gv_buf text;
    gv_buf_init(&text, GV_MEM_BUFFER, MOCK_REPLY_BYTES_MAX);
    for (uint32_t token = from; token < to;) {
        gv_buf_clear(&text);
        for (uint32_t end = answer_event_end(job, token, to); token < end; token++) {
            PUT(&text, "%s", token_of(job, token).text);
        }
        GV_ASSERT(gv_buf_append(&text, gv_slice_of("", 1)) == GV_OK);
        bool finishes = token == job->work.request.output_tokens && finishes_with_last_token(job);
        for (uint32_t item = 0; item < job->item_count; item++) {
            if (job->endpoint == GV_API_GENERATE) {
                PUT(&event, "data: ");
                put_generated(&event, job, item, token);
                PUT(&event, "\n\n");
            } else {
                put_chunk(&event, job, item, (const char *)gv_buf_slice(&text).data,
                          finishes ? finish_reason(job) : NULL);
            }
            send_event(job, &event);
        }
    }
    gv_buf_deinit(&text);
    gv_buf_deinit(&event);
}

void answer_close_stream(struct job *job)
{
    struct gv_buf event;
    gv_buf_init(&event, GV_MEM_BUFFER, MOCK_REPLY_BYTES_MAX);
    if (job->endpoint != GV_API_GENERATE && job->include_usage && !finishes_with_usage(job)) {
        put_chunk_head(&event, job);
        PUT(&event, "],\"usage\":");
        put_usage(&event, job);
        put_last_members(&event, job, true);
        PUT(&event, "}\n\n");
        send_event(job, &event);
    }
    PUT(&event, "data: [DONE]\n\n");
    send_event(job, &event);
    gv_buf_deinit(&event);
    conn_stream_end(job->conn);
}

/* A stream that an older vLLM aborts before its first token has no finish reason at all. */
static void end_stream(struct job *job, struct gv_buf *event)
{
    uint32_t made = job->work.request.output_tokens;
    bool says_why =
        !finishes_with_last_token(job) && (made > 0 || !worker_is_older_vllm(job->worker));
    for (uint32_t item = 0; says_why && item < job->item_count; item++) {
        if (job->endpoint == GV_API_GENERATE) {
            PUT(event, "data: ");
            put_generated(event, job, item, made);
            PUT(event, "\n\n");
        } else {
            put_chunk(event, job, item, NULL, finish_reason(job));
        }
        send_event(job, event);
    }
    answer_close_stream(job);
}

static void put_completion(struct gv_buf *out, const struct job *job)
{
    PUT(out, "{\"id\":\"%s%s\",\"object\":\"%s\",\"created\":%llu,\"model\":%s,\"choices\":[",
        is_chat(job) ? "chatcmpl-" : "cmpl-", job->id,
        is_chat(job) ? "chat.completion" : "text_completion", ULL(job->created_s), job->model_json);
    for (uint32_t item = 0; item < job->item_count; item++) {
        PUT(out, "%s{\"index\":%u,%s", item == 0 ? "" : ",", item,
            is_chat(job) ? "\"message\":{\"role\":\"assistant\",\"content\":\"" : "\"text\":\"");
        put_tokens(out, job, job->work.request.output_tokens);
        PUT(out, "%s,\"logprobs\":null,\"finish_reason\":\"%s\",\"matched_stop\":null}",
            is_chat(job) ? "\",\"tool_calls\":null}" : "\"", finish_reason(job));
    }
    PUT(out, "],\"usage\":");
    put_usage(out, job);
    answer_put_transfer_params(out, job);
    PUT(out, "}");
}

static void put_generate(struct gv_buf *out, const struct job *job)
{
    PUT(out, "%s", job->batch ? "[" : "");
    for (uint32_t item = 0; item < job->item_count; item++) {
        PUT(out, "%s", item == 0 ? "" : ",");
        put_generated(out, job, item, job->work.request.output_tokens);
    }
    PUT(out, "%s", job->batch ? "]" : "");
}

static void put_embeddings(struct gv_buf *out, const struct job *job)
{
    PUT(out, "{\"object\":\"list\",\"data\":[");
    for (uint32_t item = 0; item < job->item_count; item++) {
        PUT(out, "%s{\"object\":\"embedding\",\"index\":%u,\"embedding\":[", item == 0 ? "" : ",",
            item);
        for (uint32_t i = 0; i < EMBEDDING_COUNT; i++) {
            PUT(out, "%s%.6f", i == 0 ? "" : ",", 1.0 / (double)(item + i + 2));
        }
        PUT(out, "]}");
    }
    PUT(out, "],\"model\":%s,\"usage\":{\"prompt_tokens\":%llu,\"total_tokens\":%llu}}",
        job->model_json, ULL(job->work.request.prompt_tokens),
        ULL(job->work.request.prompt_tokens));
}

/* Documents sorted by score, the best first. The score grows with the index. */
static void put_rerank(struct gv_buf *out, const struct job *job)
{
    const json_t *documents = json_object_get(job->body, "documents");
    size_t count = json_array_size(documents);
    PUT(out, "[");
    for (size_t i = count; i > 0; i--) {
        char *text = json_dumps(json_array_get(documents, i - 1), JSON_ENCODE_ANY | JSON_COMPACT);
        PUT(out,
            "%s{\"score\":%.6f,\"document\":%s,\"index\":%zu,\"meta_info\":{\"id\":\"%s\","
            "\"finish_reason\":null,\"prompt_tokens\":%llu}}",
            i == count ? "" : ",", (double)i / (double)count, text == NULL ? "null" : text, i - 1,
            job->id, ULL(part_of(job->work.request.prompt_tokens, i - 1, count)));
        free(text);
    }
    PUT(out, "]");
}

static void put_classes(struct gv_buf *out, const struct job *job)
{
    PUT(out, "{\"id\":\"classify-%s\",\"object\":\"list\",\"created\":%llu,\"model\":%s,\"data\":[",
        job->id, ULL(job->created_s), job->model_json);
    for (uint32_t item = 0; item < job->item_count; item++) {
        PUT(out, "%s{\"index\":%u,\"label\":\"LABEL_0\",\"probs\":[0.75,0.25],\"num_classes\":2}",
            item == 0 ? "" : ",", item);
    }
    PUT(out,
        "],\"usage\":{\"prompt_tokens\":%llu,\"total_tokens\":%llu,\"completion_tokens\":0,"
        "\"prompt_tokens_details\":null}}",
        ULL(job->work.request.prompt_tokens), ULL(job->work.request.prompt_tokens));
}

static void put_whole(struct gv_buf *out, const struct job *job)
{
    switch ((int)job->endpoint) {
    case GV_API_CHAT:
    case GV_API_COMPLETIONS:
        put_completion(out, job);
        break;
    case GV_API_GENERATE:
        put_generate(out, job);
        break;
    case GV_API_EMBEDDINGS:
        put_embeddings(out, job);
        break;
    case GV_API_RERANK:
        put_rerank(out, job);
        break;
    case GV_API_CLASSIFY:
        put_classes(out, job);
        break;
    case GV_API_RESPONSES:
    case GV_API_MESSAGES:
        dialog_put_whole(out, job);
        break;
    default:
        break;
    }
}

void answer_end(struct job *job)
{
    if (job->reply != NULL) {
        reply_end(job->reply);
        return;
    }
    if (job->stream && job->is_aborted && job->work.request.output_tokens == 0) {
        answer_begin(job);
        answer_tokens(job, 0, 0);
    }
    struct gv_buf out;
    gv_buf_init(&out, GV_MEM_BUFFER, MOCK_REPLY_BYTES_MAX);
    if (job->stream && dialog_is_meant(job)) {
        dialog_end_stream(job, &out);
    } else if (job->stream) {
        end_stream(job, &out);
    } else {
        put_whole(&out, job);
        conn_reply(job->conn, 200, "application/json", gv_buf_slice(&out));
    }
    gv_buf_deinit(&out);
}
