/* exam.c - see exam.h. */
#include "admin/doctor/exam.h"

#include "admin/json_input.h"
#include "grapevine/api/isolation.h"
#include "grapevine/api/sample.h"
#include "grapevine/engines/pd_protocol.h"
#include "grapevine/proxy/retry.h"
#include "grapevine/routing/workers/loopback.h"

#include <inttypes.h>
#include <stdio.h>

#define ANSWER_TOKENS 2u  /* the second one is made by the decode worker of a pair */
#define STREAM_TOKENS 8u  /* enough for output behind a marker such as <think> */
#define MESSAGE_BYTES 200 /* of an engine's error in a finding */

static void init_leg(struct gv_exam *exam, struct gv_exam_leg *leg, struct gv_endpoints *endpoints)
{
    leg->exam = exam;
    leg->endpoints = endpoints;
    gv_http_calls_init(&leg->calls);
}

struct gv_exam *gv_exam_new(const struct gv_exam_shared *shared, const struct gv_worker *worker,
                            struct gv_report_exam *result)
{
    struct gv_exam *exam = gv_mem_new(GV_MEM_GENERAL, sizeof *exam);
    if (exam == NULL) {
        return NULL;
    }
    exam->shared = shared;
    exam->engine = gv_engine_find(worker->runtime);
    exam->result = result;
    gv_buf_init(&exam->body, GV_MEM_GENERAL, GV_EXAM_BODY_BYTES);
    gv_buf_init(&exam->decode_body, GV_MEM_GENERAL, GV_EXAM_BODY_BYTES);
    init_leg(exam, &exam->own, shared->engines);
    init_leg(exam, &exam->partner, shared->engines);
    init_leg(exam, &exam->service, shared->services);
    gv_exam_set_worker(&exam->own, worker);
    gv_random_bytes(&exam->nonce, sizeof exam->nonce);
    return exam;
}

void gv_exam_free(struct gv_exam *exam)
{
    gv_list_remove(&exam->link);
    gv_exam_set_worker(&exam->own, NULL);
    gv_exam_set_worker(&exam->partner, NULL);
    gv_exam_set_worker(&exam->service, NULL);
    gv_exam_close_stream(exam);
    gv_engine_info_clear_models(&exam->info);
    gv_buf_deinit(&exam->body);
    gv_buf_deinit(&exam->decode_body);
    gv_mem_free(GV_MEM_GENERAL, exam);
}

void gv_exam_close_stream(struct gv_exam *exam)
{
    struct gv_exam_stream *stream = &exam->stream;
    if (stream->is_open) {
        gv_inquiry_deinit(&stream->inquiry);
        gv_transcript_deinit(&stream->transcript);
        gv_continued_body_deinit(&stream->original);
        stream->is_open = false;
    }
}

void gv_exam_next(struct gv_exam *exam)
{
    gv_exam_step_fn step = exam->shared->steps[exam->step++];
    exam->count = 0;
    if (step != NULL) {
        step(exam);
    } else {
        exam->is_done = true;
    }
}

void gv_exam_tick(struct gv_exam *exam)
{
    uint64_t now_ms = gv_loop_now_ms(exam->shared->loop);
    /* The partner comes first, since an engine that waits for a hung partner is late, too. */
    gv_http_calls_expire(&exam->partner.calls, now_ms);
    gv_http_calls_expire(&exam->service.calls, now_ms);
    gv_http_calls_expire(&exam->own.calls, now_ms);
    gv_exam_step_fn on_tick = exam->on_tick;
    exam->on_tick = NULL;
    if (on_tick != NULL) {
        on_tick(exam);
    }
}

/* ---- results ---- */

void gv_exam_record(const struct gv_exam *exam, struct gv_maybe_flag *check, bool works)
{
    if (exam->examined == NULL) {
        *check = gv_known_flag(works);
    }
}

void gv_exam_report(struct gv_exam *exam, enum gv_finding_id problem,
                    const struct gv_engine_flag *flag, const char *detail)
{
    struct gv_report_observation seen =
        gv_findings_observe_engine(exam->shared->memory, problem, flag, exam->result->url, detail);
    GV_REPORT_APPEND(exam->shared->memory, exam->shared->findings, &seen);
}

void gv_exam_end(struct gv_exam *exam, enum gv_finding_id problem, const char *detail)
{
    char text[GV_EXAM_DETAIL_BYTES];
    if (exam->examined != NULL) {
        (void)snprintf(text, sizeof text, "its KV store was to be tested with %s; %.600s",
                       exam->own.worker->url, detail);
        problem = GV_FINDING_UNTRIED;
        detail = text;
    }
    if (!exam->is_done) {
        gv_exam_report(exam, problem, NULL, detail);
        exam->is_done = true;
    }
}

bool gv_exam_can_proceed(struct gv_exam *exam, enum gv_err err)
{
    if (err != GV_OK) {
        char detail[GV_EXAM_DETAIL_BYTES];
        (void)snprintf(detail, sizeof detail, "the node could not send a request: %s",
                       gv_err_text(err));
        gv_exam_end(exam, GV_FINDING_UNTRIED, detail);
    }
    return err == GV_OK;
}

/* ---- answers ---- */

/* A 500 is an answer to this very request, such as the error of a chat template. */
bool gv_exam_is_unavailable(const struct gv_http_call_response *response)
{
    return response->cause != GV_CAUSE_NONE || response->is_truncated ||
           (response->status != 500 && gv_retry_is_retryable(response->status));
}

/* Copy the beginning of an engine's error message, as printable ASCII. */
static void copy_message(struct gv_slice body, char message[MESSAGE_BYTES])
{
    struct gv_slice inner;
    body = gv_splice_find(body, "error", &inner) ? inner : body;
    body = gv_splice_find(body, "message", &inner) ? inner : body;
    size_t len = body.len < MESSAGE_BYTES ? body.len : MESSAGE_BYTES - 1;
    for (size_t i = 0; i < len; i++) {
        message[i] = (char)(body.data[i] >= ' ' && body.data[i] <= '~' ? body.data[i] : ' ');
    }
    message[len] = '\0';
}

void gv_exam_describe(const struct gv_exam_leg *leg, const struct gv_http_call_response *response,
                      char detail[GV_EXAM_DETAIL_BYTES])
{
    char message[MESSAGE_BYTES] = "";
    if (response->cause == GV_CAUSE_TIMEOUT) {
        (void)snprintf(detail, GV_EXAM_DETAIL_BYTES, "%s: no response within %.3g s", leg->path,
                       (double)leg->exam->shared->answer_ms / 1000);
    } else if (response->cause != GV_CAUSE_NONE || response->is_truncated) {
        (void)snprintf(detail, GV_EXAM_DETAIL_BYTES, "%s: no usable response (%s)", leg->path,
                       response->is_truncated ? "too long" : gv_cause_name(response->cause));
    } else {
        /* The refusal of a key may quote the key. */
        if (response->status >= 400 && response->status != 401 && response->status != 403) {
            copy_message(response->body, message);
        }
        (void)snprintf(detail, GV_EXAM_DETAIL_BYTES, "%s: status %u%s%s", leg->path,
                       (unsigned)response->status, message[0] != '\0' ? ": " : "", message);
    }
}

static void on_done(void *owner, const struct gv_http_call_response *response)
{
    struct gv_exam_leg *leg = owner;
    struct gv_exam *exam = leg->exam;
    char detail[GV_EXAM_DETAIL_BYTES];
    if (exam->is_done) {
        return;
    }
    /* Elsewhere, a 403 comes from a proxy that passes only some paths. */
    bool is_key_refused =
        response->status == 401 ||
        (response->status == 403 && leg->path == gv_sample_path(exam->generation.api));
    if (leg == &exam->own && (is_key_refused || gv_exam_is_unavailable(response))) {
        if (is_key_refused) {
            GV_EXAM_RECORD(exam, key, false);
        }
        gv_exam_describe(leg, response, detail);
        gv_exam_end(exam, is_key_refused ? GV_FINDING_KEY : GV_FINDING_UNTRIED, detail);
    } else {
        leg->on_answer(exam, response);
    }
}

/* ---- requests ---- */

void gv_exam_set_worker(struct gv_exam_leg *leg, const struct gv_worker *worker)
{
    gv_http_calls_cancel(&leg->calls);
    struct gv_endpoint *last =
        leg->worker != NULL ? gv_endpoint_find(leg->endpoints, leg->worker->index) : NULL;
    if (last != NULL && leg->worker != worker) {
        gv_connections_close_idle(last); /* or a run would hold a connection to every engine */
    }
    leg->worker = worker;
    char url[GV_WORKER_URL_MAX];
    if (worker == NULL || gv_uri_parse(gv_worker_own_url(worker, url), &leg->uri) != GV_OK) {
        leg->uri = (struct gv_uri){.dp_rank = -1};
    }
}

/* An engine that chose the rank itself would send a repeated prompt to another cache. */
int32_t gv_exam_rank(const struct gv_exam_leg *leg)
{
    const struct gv_proxy_shared *node = leg->exam->shared->node;
    if (leg != &leg->exam->own && leg->uri.dp_rank < 0 &&
        gv_pd_protocol_needs_rank(node->config, leg->worker) &&
        gv_engine_cache_told(gv_load_cache(node->load, leg->worker->index)).rank_count > 1) {
        return 0;
    }
    bool has_ranks = leg == &leg->exam->own && leg->exam->info.dp_size > 1;
    return leg->uri.dp_rank < 0 && has_ranks ? (int32_t)leg->exam->rank : leg->uri.dp_rank;
}

/* Engines list their base model before its adapters. */
static const char *model_of(const struct gv_exam *exam)
{
    if (exam->own.worker->model_count > 0) {
        return exam->own.worker->models[0];
    }
    return exam->info.model_count > 0 ? exam->info.models[0] : GV_MODEL_UNKNOWN;
}

/* The prompt ends in the middle of a list, so that a model without a chat template goes on, too. */
bool gv_exam_write_sample(struct gv_exam *exam, enum gv_api api, uint32_t word_count,
                          bool is_stream)
{
    static const char *const words[] = {" one", " two", " and", " then"};
    char model[6 * GV_WORKER_MODEL_MAX + 2] = ""; /* with room to escape every byte */
    json_t *name = json_string(model_of(exam));
    (void)json_dumpb(name, model, sizeof model - 1, JSON_ENCODE_ANY);
    json_decref(name);
    struct gv_buf prompt;
    gv_buf_init(&prompt, GV_MEM_GENERAL, GV_EXAM_BODY_BYTES);
    enum gv_err err =
        gv_buf_append_format(&prompt, "%08x vinectl doctor. Go on:", (unsigned)exam->nonce);
    for (uint32_t i = 0; i < word_count && err == GV_OK; i++) {
        err = gv_buf_append_text(&prompt, words[i % (sizeof words / sizeof words[0])]);
    }
    const struct gv_sample sample = {.model = model,
                                     .prompt = gv_buf_slice(&prompt),
                                     .output_tokens = is_stream ? STREAM_TOKENS : ANSWER_TOKENS,
                                     .is_stream = is_stream};
    gv_buf_clear(&exam->body);
    err = err == GV_OK ? gv_sample_write(api, &sample, &exam->body) : err;
    if (err == GV_OK && exam->tenant != 0) {
        err = gv_isolation_add_salt(&exam->body, exam->tenant);
    }
    gv_buf_deinit(&prompt);
    return gv_exam_can_proceed(exam, err);
}

void gv_exam_send(struct gv_exam_leg *leg, const char *path, struct gv_slice body,
                  gv_exam_answer_fn on_answer)
{
    struct gv_exam *exam = leg->exam;
    const struct gv_config *config = exam->shared->node->config;
    char rank_header[48];
    char id_header[48]; /* tells these requests from those of clients in the engine's log */
    char *headers[] = {id_header, rank_header};
    uint64_t id;
    gv_random_bytes(&id, sizeof id);
    (void)snprintf(id_header, sizeof id_header, "x-request-id=gv-doctor-%016" PRIx64, id);
    (void)snprintf(rank_header, sizeof rank_header, "X-Data-Parallel-Rank=%d",
                   (int)gv_exam_rank(leg));
    const struct gv_config_list list = {.items = headers, .count = gv_exam_rank(leg) >= 0 ? 2 : 1};
    const struct gv_http_call_request request = {
        .worker = leg->worker,
        .headers = &list,
        .method = body.len > 0 ? "POST" : "GET",
        .path = path,
        .json = body,
        .body_max_bytes = body.len > 0 ? GV_EXAM_BODY_BYTES : (size_t)GV_HTTP_CALL_BODY_MAX,
        .timeout_ms = exam->shared->answer_ms,
        .connect_ms = config->connect_timeout_ms,
        .on_done = on_done,
        .owner = leg};
    struct gv_endpoint *endpoint;
    leg->path = path;
    leg->on_answer = on_answer;
    if (!exam->is_done &&
        gv_exam_can_proceed(exam, gv_endpoint_get(leg->endpoints, leg->worker, &endpoint))) {
        (void)gv_exam_can_proceed(exam, gv_http_call_start(&leg->calls, endpoint, &request, NULL));
    }
}
