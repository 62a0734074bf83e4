/*
 * refusal.c - the errors with which each kind of engine refuses or fails a request that generates.
 *
 * Words and envelopes differ by engine and by API. SGLang also reports many errors inside a stream
 * whose status is 200.
 */
#include "job.h"
#include <stdio.h>
#include <stdlib.h>

static json_t *make_error(const struct job *job, const char *type, uint16_t code)
{
    return json_pack("{s:s,s:s,s:n,s:i}", "message", job->error, "type", type, "param", "code",
                     (int)code);
}

static json_t *nested(json_t *error)
{
    return json_pack("{s:o}", "error", error);
}

static json_t *flat(const struct job *job, const char *type, uint16_t code)
{
    json_t *error = json_pack("{s:s}", "object", "error");
    json_object_update_new(error, make_error(job, type, code));
    return error;
}

/* The envelope of Anthropic's API. */
static json_t *typed(const char *type, const char *message)
{
    return json_pack("{s:s,s:{s:s,s:s}}", "type", "error", "error", "type", type, "message",
                     message);
}

static const char *anthropic_type(uint16_t status)
{
    return status == 400   ? "invalid_request_error"
           : status == 404 ? "not_found_error"
           : status == 503 ? "overloaded_error"
                           : "api_error";
}

static bool is_refused_for_pause(const struct job *job)
{
    return worker_is_newest_vllm(job->worker) && job->worker->is_paused && !job->worker->is_asleep;
}

static const char *vllm_type(const struct job *job, uint16_t status)
{
    if (status == 503 && is_refused_for_pause(job)) {
        return "ServiceUnavailableError";
    }
    return status == 400   ? "BadRequestError"
           : status == 404 ? "NotFoundError"
           : status == 503 ? "Service Unavailable"
                           : "InternalServerError";
}

/* ---- whole answers ---- */

/* /v1/responses turns the status of a failure into the beginning of the message. */
static json_t *make_sglang_response_error(const struct job *job, uint16_t *status)
{
    bool is_failure = *status >= 500;
    json_t *error = make_error(job, "invalid_request_error", is_failure ? 400 : *status);
    if (is_failure) {
        json_object_set_new(error, "message", json_sprintf("%u: %s", *status, job->error));
        *status = 400;
    }
    return nested(error);
}

static json_t *make_sglang_body(const struct job *job, uint16_t *status)
{
    bool is_failure = *status >= 500;
    char number[8];
    (void)snprintf(number, sizeof number, "%u", *status);
    if (job->endpoint == GV_API_RESPONSES) {
        return make_sglang_response_error(job, status);
    }
    if (job->endpoint == GV_API_MESSAGES) {
        return is_failure ? typed(anthropic_type(*status), "Internal server error")
                          : typed(vllm_type(job, *status), job->error);
    }
    if (job->endpoint == GV_API_GENERATE && !is_failure) {
        return nested(json_pack("{s:s}", "message", job->error));
    }
    return flat(job, is_failure ? number : vllm_type(job, *status), *status);
}

static json_t *make_body(const struct job *job, uint16_t *status)
{
    bool is_message = job->endpoint == GV_API_MESSAGES;
    switch (job->worker->mock->options.kind) {
    case MOCK_SGLANG:
        return make_sglang_body(job, status);
    case MOCK_VLLM:
        return is_message ? typed(worker_is_older_vllm(job->worker) ? vllm_type(job, *status)
                                                                    : anthropic_type(*status),
                                  job->error)
                          : nested(make_error(job, vllm_type(job, *status), *status));
    case MOCK_LLAMACPP:
        return nested(make_error(
            job, job->is_too_long ? "exceed_context_size_error" : anthropic_type(*status),
            *status));
    case MOCK_OLLAMA:
        return is_message ? typed(anthropic_type(*status), job->error)
                          : nested(json_pack("{s:s,s:s,s:n,s:n}", "message", job->error, "type",
                                             anthropic_type(*status), "param", "code"));
    case MOCK_OPENAI:
    case MOCK_TRTLLM:
        break;
    }
    return flat(job, gv_status_reason(*status), *status);
}

/* ---- streams ---- */

/* `data` is moved. */
static void send_event(struct job *job, const char *name, json_t *data, size_t flags)
{
    char *text = json_dumps(data, flags);
    GV_ASSERT(text != NULL);
    struct gv_buf event;
    gv_buf_init(&event, GV_MEM_BUFFER, MOCK_REPLY_BYTES_MAX);
    if (name != NULL) {
        PUT(&event, "event: %s\n", name);
    }
    PUT(&event, "data: %s\n\n", text);
    conn_stream(job->conn, gv_buf_slice(&event));
    gv_buf_deinit(&event);
    free(text);
    json_decref(data);
}

static json_t *make_generate_event(const struct job *job, uint16_t status)
{
    if (status < 500) {
        return nested(json_pack("{s:s,s:s,s:i,s:b}", "message", job->error, "type",
                                "invalid_request_error", "code", (int)status, "retryable", 0));
    }
    return json_pack("{s:s,s:[],s:{s:s,s:{s:s,s:i,s:s},s:s,s:i}}", "text", "", "output_ids",
                     "meta_info", "id", job->id, "finish_reason", "type", "abort", "status_code",
                     (int)status, "message", job->error, "weight_version", "default",
                     "completion_tokens", 0);
}

/* In two APIs, a stream of vLLM does not say that the rank is wrong: that of Responses is torn, and
 * in Messages version 0.32 fails to convert its own error. Returns whether the stream has ended. */
static bool hides_missing_rank(struct job *job)
{
    if (!job->lacks_rank || !worker_is(job->worker, MOCK_VLLM)) {
        return false;
    }
    if (job->endpoint == GV_API_RESPONSES) {
        conn_send_raw(job->conn, gv_slice_of(NULL, 0), true);
    } else if (job->endpoint == GV_API_MESSAGES) {
        json_t *error =
            worker_is_older_vllm(job->worker)
                ? typed("internal_error",
                        "2 validation errors for ChatCompletionStreamResponse\nmodel\n  Field "
                        "required [type=missing, input_value={'error': {'message': 'da...am': "
                        "None, 'code': 400}}, input_type=dict]")
                : typed("invalid_request_error", job->error);
        send_event(job, "error", error, JSON_COMPACT);
        conn_stream_end(job->conn);
    }
    return job->endpoint == GV_API_RESPONSES || job->endpoint == GV_API_MESSAGES;
}

/* No token has been sent. Engines write the errors of chats with spaces, unlike other events. */
static void fail_stream(struct job *job, uint16_t status)
{
    job->work.request.prompt_tokens = 0;
    job->work.request.cached_tokens = 0;
    job->work.request.output_tokens = 0;
    answer_begin(job);
    if (hides_missing_rank(job)) {
        return;
    }
    if (job->endpoint == GV_API_RESPONSES) {
        answer_end(job);
        return;
    }
    if (job->endpoint == GV_API_MESSAGES) {
        answer_tokens(job, 0, 0);
        send_event(job, "error", typed(anthropic_type(status), job->error), JSON_COMPACT);
        send_event(job, "message_stop", json_pack("{s:s}", "type", "message_stop"), JSON_COMPACT);
        conn_stream_end(job->conn);
        return;
    }
    if (job->endpoint == GV_API_GENERATE) {
        send_event(job, NULL, make_generate_event(job, status), JSON_COMPACT);
    } else if (worker_is(job->worker, MOCK_SGLANG)) {
        const char *type = status == 503 ? "SERVICE_UNAVAILABLE" : "INTERNAL_SERVER_ERROR";
        send_event(job, NULL, nested(flat(job, type, status)), 0);
    } else {
        send_event(job, NULL, nested(make_error(job, vllm_type(job, status), status)), 0);
    }
    answer_close_stream(job);
}

/* SGLang's scheduler finds failures, and vLLM's core a pause, by which time every stream has its
 * status. The length of the prompt and the rank are checked after an early head, too. */
static bool is_told_in_stream(const struct job *job, uint16_t status)
{
    bool is_late = status >= 500 || (job->is_too_long && answer_begins_early(job));
    bool tells_late =
        worker_is(job->worker, MOCK_SGLANG) || (status == 503 && is_refused_for_pause(job));
    return job->has_begun || (job->stream && is_late && tells_late) ||
           (job->lacks_rank && answer_begins_early(job));
}

void refusal_send(struct job *job, uint16_t status)
{
    job->failed = true;
    json_t *text = json_string(job->error);
    if (text == NULL) { /* a name from the request was cut inside a character */
        (void)snprintf(job->error, sizeof job->error, "%s", gv_status_reason(status));
    }
    json_decref(text);
    if (is_told_in_stream(job, status)) {
        fail_stream(job, status);
        return;
    }
    json_t *body = make_body(job, &status);
    conn_reply_json(job->conn, status, body);
}

/* ---- reasons ---- */

#define SAY(job, ...) (void)snprintf((job)->error, sizeof(job)->error, __VA_ARGS__)

/* Ollama takes a name without a tag for the one with ":latest". */
static bool is_same_model(const struct mock_worker *worker, const char *a, const char *b)
{
    size_t shared = strlen(a) < strlen(b) ? strlen(a) : strlen(b);
    const char *rest = a[shared] != '\0' ? a + shared : b + shared;
    return strncmp(a, b, shared) == 0 &&
           (*rest == '\0' || (worker_is(worker, MOCK_OLLAMA) && strcmp(rest, ":latest") == 0));
}

static bool lacks_model(struct job *job)
{
    const struct mock_worker *worker = job->worker;
    const struct mock_options *options = &worker->mock->options;
    const char *model = json_string_value(json_object_get(job->body, "model"));
    bool checks = options->strict_model ||
                  (dialect_of(worker)->model_checking_apis & API_BIT(job->endpoint)) != 0;
    if (model == NULL || services_find_adapter(job->worker, model) || !checks) {
        return false;
    }
    for (size_t i = 0; i < options->model_count; i++) {
        if (is_same_model(worker, options->models[i], model)) {
            return false;
        }
    }
    if (worker_is(worker, MOCK_VLLM)) {
        SAY(job, "The model `%s` does not exist. Valid aliases: %s.", model, options->models[0]);
    } else if (worker_is(worker, MOCK_OLLAMA)) {
        SAY(job, "model '%s' not found", model);
    } else {
        SAY(job, "The model '%s' does not exist", model);
    }
    return true;
}

/* Ollama cuts a long prompt instead. */
static bool is_too_long(struct job *job)
{
    unsigned long long context = job->worker->mock->options.context_tokens;
    unsigned long long prompt = job->work.request.prompt_tokens;
    if (context == 0 || prompt < context || worker_is(job->worker, MOCK_OLLAMA)) {
        return false;
    }
    if (worker_is(job->worker, MOCK_SGLANG)) {
        SAY(job,
            "Input length (%llu tokens) exceeds the maximum allowed length (%llu tokens). This "
            "model's maximum context length is %llu tokens on this server. Use a shorter input or "
            "enable --allow-auto-truncate.",
            prompt, context - 1, context - 1);
    } else if (worker_is(job->worker, MOCK_LLAMACPP)) {
        SAY(job,
            "request (%llu tokens) exceeds the available context size (%llu tokens), try "
            "increasing it",
            prompt, context);
    } else {
        SAY(job,
            "This model's maximum context length is %llu tokens. However, your prompt contains "
            "%llu input tokens, which exceeds this limit even without any output tokens. Please "
            "reduce the length of the input prompt. (parameter=input_tokens, value=%llu)",
            context, prompt, prompt);
    }
    return true;
}

/* vLLM limits running and waiting requests together, and SGLang only the waiting ones. */
static bool is_queue_full(struct job *job)
{
    struct mock_worker *worker = job->worker;
    const struct mock_options *options = &worker->mock->options;
    if (options->max_queued == MOCK_NO_LIMIT) {
        return false;
    }
    uint64_t now_us = gv_clock_us();
    worker_advance(worker, now_us);
    struct sched_load load = sched_load(&job_engine(job)->sched, now_us);
    if (worker_is(worker, MOCK_SGLANG)) {
        SAY(job, "The request queue is full.");
        return load.waiting >= options->max_queued;
    }
    SAY(job, "The engine is currently busy and cannot accept new requests. Please try again later "
             "or on a different instance.");
    return load.running + load.waiting >= options->engine.batch.max_running + options->max_queued;
}

uint16_t refusal_find(struct job *job)
{
    if (lacks_model(job)) {
        return 404;
    }
    if (adapters_refuse(job)) {
        return 400;
    }
    job->is_too_long = !job->lacks_rank && is_too_long(job);
    if (job->is_too_long || job->lacks_rank) {
        return 400;
    }
    if (room_has_conflict(job)) {
        return 500;
    }
    if (is_refused_for_pause(job)) {
        SAY(job, "Generation is paused. Please retry after it resumes.");
        return 503;
    }
    return is_queue_full(job) ? 503 : 0;
}
