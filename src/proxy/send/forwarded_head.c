/* forwarded_head.c - see forwarded_head.h. */
#include "proxy/send/forwarded_head.h"

#include "grapevine/base/text.h"
#include "grapevine/config/key_file.h"
#include "grapevine/http/forward.h"
#include "grapevine/http/writer.h"
#include "proxy/names/adapters/adapter_spelling.h"
#include "proxy/names/model_plans.h"
#include "proxy/place/leg_ranks.h"
#include "proxy/read/upload.h"
#include "proxy/relay/keep_alive.h"
#include "proxy/send/provider_head.h"
#include "proxy/telemetry/trace.h"
#include <stdio.h>

void gv_forwarded_head_begin(struct gv_request *request)
{
    const char *id = gv_api_bare_id(request->client->request_id);
    static_assert(sizeof request->ids.attempt >= GV_REQUEST_ID_BYTES + 17, "a dash and 16 digits");
    char *at = stpcpy(stpcpy(request->ids.attempt, id), "-");
    gv_text_hex(gv_prng_next(&request->proxy->prng), 16, at);
    at[16] = '\0';
}

/* The request target: the client's, with the engine's path, behind the path prefix of the worker's
 * URL. */
static enum gv_err append_request_line(const struct gv_request *request,
                                       const struct gv_worker *worker, const struct gv_uri *uri,
                                       const char *other_path, struct gv_buf *out)
{
    const struct gv_head *head = &request->client->head;
    struct gv_slice authority = gv_slice_text(uri->authority);
    struct gv_slice path =
        other_path != NULL ? gv_slice_text(other_path)
                           : gv_api_engine_path(request->client->api, worker->runtime, head->path);
    bool is_as_sent = path.data == head->target.data &&
                      (path.len == head->target.len || head->target.data[path.len] == '?');
    if (uri->prefix[0] == '\0' && is_as_sent) {
        return gv_writer_request(out, head->method_text, head->target, authority);
    }
    struct gv_buf target;
    gv_buf_init(&target, GV_MEM_REQUEST, GV_REQUEST_HEAD_BYTES_MAX);
    enum gv_err err = gv_buf_append_text(&target, uri->prefix);
    if (err == GV_OK) {
        err = gv_buf_append(&target, path);
    }
    if (err == GV_OK && head->query.len > 0) {
        err = gv_buf_append_text(&target, "?");
    }
    if (err == GV_OK) {
        err = gv_buf_append(&target, head->query);
    }
    if (err == GV_OK) {
        err = gv_writer_request(out, head->method_text, gv_buf_slice(&target), authority);
    }
    gv_buf_deinit(&target);
    return err;
}

/* The client's header fields, without those that the router sets itself. A worker with a key of its
 * own gets that one. */
static enum gv_err append_forwarded(const struct gv_request *request,
                                    const struct gv_worker *worker, bool has_rank,
                                    struct gv_buf *out)
{
    const struct gv_head *head = &request->client->head;
    bool has_own_key = gv_worker_key(worker)[0] != '\0';
    bool hides_key = gv_request_head_hides_key(request->client);
    /* The engine must not compress an answer that the router has to read or change, or for which
     * the router may already have sent a head to the client. */
    bool needs_plain_answer = request->usage_option.has_begun || request->queueing.tenant.len > 0 ||
                              request->client->asks_description || gv_keep_alive_is_on(request) ||
                              request->continuation.resumption != NULL ||
                              gv_model_plans_restores_name(request->model_plans) ||
                              gv_adapter_spelling_restores_name(request);
    bool is_unpacked = request->client->coding != GV_CODING_IDENTITY;
    bool strict = request->proxy->shared->config->header_policy_strict != 0;
    enum gv_err err = GV_OK;
    struct gv_slice type = gv_api_get(request->client->api)->is_opaque
                               ? gv_head_find(head, "content-type")
                               : gv_slice_text("application/json");
    if (strict && type.len > 0) {
        err = gv_writer_header(out, gv_slice_text("Content-Type"), type);
    }
    for (size_t i = 0; i < head->header_count && err == GV_OK; i++) {
        struct gv_slice name = head->headers[i].name;
        bool is_replaced =
            gv_slice_equal_nocase(name, gv_slice_text("x-request-id")) ||
            (request->trace != NULL && gv_trace_replaces_header(request->trace, name)) ||
            (has_rank && gv_slice_equal_nocase(name, gv_slice_text(GV_RANK_HEADER))) ||
            (needs_plain_answer && gv_slice_equal_nocase(name, gv_slice_text("accept-encoding"))) ||
            (is_unpacked && gv_slice_equal_nocase(name, gv_slice_text("content-encoding"))) ||
            gv_steering_has_header(request->client->steering, name) ||
            (hides_key && gv_request_head_is_key_header(name)) ||
            (has_own_key && (gv_slice_equal_nocase(name, gv_slice_text("authorization")) ||
                             gv_slice_equal_nocase(name, gv_slice_text("x-api-key"))));
        bool is_forwarded =
            strict ? gv_forward_request_header_strict(head, i) : gv_forward_request_header(head, i);
        if (is_forwarded && !is_replaced) {
            err = gv_writer_header(out, name, head->headers[i].value);
        }
    }
    return err;
}

static enum gv_err append_own(const struct gv_request *request, const struct gv_worker *worker,
                              int32_t rank, struct gv_buf *out)
{
    enum gv_err err = GV_OK;
    if (gv_worker_key(worker)[0] != '\0') {
        char value[GV_API_KEY_BYTES_MAX + sizeof "Bearer "];
        snprintf(value, sizeof value, "Bearer %s", gv_worker_key(worker));
        err = gv_writer_header(out, gv_slice_text("Authorization"), gv_slice_text(value));
    }
    if (err == GV_OK) {
        err = gv_writer_header(out, gv_slice_text("x-request-id"),
                               gv_slice_text(request->ids.attempt));
    }
    if (err == GV_OK && rank >= 0) {
        char value[16];
        snprintf(value, sizeof value, "%d", (int)rank);
        err = gv_writer_header(out, gv_slice_text(GV_RANK_HEADER), gv_slice_text(value));
    }
    return err;
}

/* The length of the body for the framing header. A GET without a body has no such header. */
static uint64_t body_bytes_of(const struct gv_request *request, const struct gv_leg *leg)
{
    const struct gv_head *head = &request->client->head;
    bool may_lack = head->method == GV_METHOD_GET || head->method == GV_METHOD_HEAD;
    uint64_t bytes = leg->front.len + leg->body.len;
    if (request->upload.is_open || request->upload.is_chunked) {
        return gv_upload_framing(request);
    }
    return bytes == 0 && may_lack ? GV_WRITER_NO_BODY : bytes;
}

enum gv_err gv_forwarded_head_write(struct gv_request *request, struct gv_leg *leg,
                                    const struct gv_worker *worker)
{
    if (worker->provider != NULL) {
        return gv_provider_head_write(request, leg);
    }
    const struct gv_uri *uri = &leg->endpoint->uri;
    gv_buf_clear(&leg->head);
    enum gv_err err = append_request_line(request, worker, uri, NULL, &leg->head);
    if (err == GV_OK) {
        err = append_forwarded(request, worker, gv_leg_rank(leg) >= 0, &leg->head);
    }
    if (err == GV_OK) {
        err = append_own(request, worker, gv_leg_rank(leg), &leg->head);
    }
    if (err == GV_OK && request->trace != NULL) {
        err = gv_trace_append_header(request, leg);
    }
    if (err == GV_OK) {
        err = gv_writer_end_head(&leg->head, body_bytes_of(request, leg), false);
    }
    return err == GV_OK ? gv_buf_append(&leg->head, leg->front) : err;
}

enum gv_err gv_forwarded_head_write_question(struct gv_request *request,
                                             const struct gv_question_head *question,
                                             struct gv_buf *out)
{
    const struct gv_worker *worker = question->worker;
    int32_t rank = question->uri->dp_rank;
    gv_forwarded_head_begin(request);
    enum gv_err err = append_request_line(request, worker, question->uri, question->path, out);
    err = err == GV_OK ? append_forwarded(request, worker, rank >= 0, out) : err;
    err = err == GV_OK ? append_own(request, worker, rank, out) : err;
    return err == GV_OK ? gv_writer_end_head(out, question->body_bytes, false) : err;
}
