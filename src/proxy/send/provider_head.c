/* provider_head.c - see provider_head.h. */
#include "proxy/send/provider_head.h"

#include "grapevine/api/provider_dialect.h"
#include "grapevine/http/writer.h"
#include "grapevine/proxy/sender.h"
#include "proxy/peer/peer.h"

#include <stdio.h>

#define ANTHROPIC_VERSION "2023-06-01" /* Anthropic requires the field, and engines do not */

/* Fields with an empty value are left out, and so are those that the operator has set. */
static enum gv_err append_fields(const struct gv_provider *provider, const struct gv_header *fields,
                                 size_t count, struct gv_buf *out)
{
    enum gv_err err = GV_OK;
    for (size_t i = 0; i < count && err == GV_OK; i++) {
        bool is_sent = fields[i].value.len > 0 && !gv_provider_has_header(provider, fields[i].name);
        err = is_sent ? gv_writer_header(out, fields[i].name, fields[i].value) : GV_OK;
    }
    return err;
}

/* Gateways read a model from the query too, so that of a POST passes only in the one form that
 * Anthropic's SDKs send. */
static enum gv_err append_target(const struct gv_endpoint *endpoint, const struct gv_head *head,
                                 enum gv_public_api api, struct gv_buf *out)
{
    const struct gv_provider *provider = endpoint->provider->provider;
    const char *own = provider->query;
    enum gv_err err = gv_provider_dialect_append_path(provider->dialect, api, endpoint->uri.prefix,
                                                      head->path, out);
    if (err == GV_OK && own[0] != '\0') {
        err = gv_buf_append_format(out, "?%s", own);
    }
    if (err == GV_OK && head->query.len > 0 &&
        (head->method == GV_METHOD_GET || gv_slice_is(head->query, "beta=true"))) {
        err = gv_buf_append_text(out, own[0] != '\0' ? "&" : "?");
        err = err == GV_OK ? gv_buf_append(out, head->query) : err;
    }
    return err;
}

static enum gv_err append_key(const struct gv_provider *provider, enum gv_public_api api,
                              struct gv_buf *out)
{
    const char *name = provider->key_header[0] != '\0' ? provider->key_header
                       : api == GV_PUBLIC_ANTHROPIC    ? "x-api-key"
                                                       : "Authorization";
    bool is_bearer = gv_slice_equal_nocase(gv_slice_text(name), gv_slice_text("authorization"));
    return gv_buf_append_format(out, "%s: %s%s\r\n", name, is_bearer ? "Bearer " : "",
                                provider->key);
}

/* The request line, and the fields that every request has. */
static enum gv_err append_start(const struct gv_endpoint *endpoint, const struct gv_head *head,
                                struct gv_buf *out)
{
    const struct gv_provider *provider = endpoint->provider->provider;
    enum gv_public_api api = provider->is_peer ? GV_PUBLIC_ENGINES : gv_public_api_of(head);
    struct gv_buf target;
    gv_buf_init(&target, GV_MEM_REQUEST, GV_REQUEST_HEAD_BYTES_MAX);
    enum gv_err err = append_target(endpoint, head, api, &target);
    if (err == GV_OK) {
        err = gv_writer_request(out, head->method_text, gv_buf_slice(&target),
                                gv_slice_text(endpoint->uri.authority));
    }
    gv_buf_deinit(&target);
    err = err == GV_OK && provider->key != NULL ? append_key(provider, api, out) : err;
    for (uint32_t i = 0; i < provider->header_count && err == GV_OK; i++) {
        err = gv_writer_header(out, gv_provider_header_name(provider, i),
                               gv_provider_header_value(provider, i));
    }
    static const struct gv_header own[] = {
        {GV_SLICE("User-Agent"), GV_SLICE("grapevine/" GV_VERSION)},
        {GV_SLICE("Via"), GV_SLICE(GV_PEER_VIA)},
        {GV_SLICE("Accept-Encoding"), GV_SLICE("identity")}};
    return err == GV_OK ? append_fields(provider, own, sizeof own / sizeof own[0], out) : err;
}

static enum gv_err append_of_client(const struct gv_provider *provider, const struct gv_head *head,
                                    struct gv_buf *out)
{
    static const struct gv_slice passing[] = {GV_SLICE("accept"), GV_SLICE("anthropic-version"),
                                              GV_SLICE("anthropic-beta"), GV_SLICE("openai-beta")};
    enum gv_err err = GV_OK;
    for (size_t i = 0; i < head->header_count; i++) {
        for (size_t j = 0; j < sizeof passing / sizeof passing[0] && err == GV_OK; j++) {
            bool passes = gv_slice_equal_nocase(head->headers[i].name, passing[j]);
            err = passes ? append_fields(provider, &head->headers[i], 1, out) : GV_OK;
        }
    }
    bool lacks_version = gv_public_api_of(head) == GV_PUBLIC_ANTHROPIC &&
                         gv_head_find(head, "anthropic-version").len == 0;
    static const struct gv_header version = {GV_SLICE("anthropic-version"),
                                             GV_SLICE(ANTHROPIC_VERSION)};
    return err == GV_OK && lacks_version ? append_fields(provider, &version, 1, out) : err;
}

/* A peer counts from the request's arrival there, so it gets what is left of the TTFT target. */
static struct gv_slice format_time_left(const struct gv_request *request, char *text, size_t size)
{
    uint32_t target_ms = gv_sender_target_ms(&request->queueing.queued.sender);
    uint64_t spent_ms = (gv_clock_us() - request->client->started_us) / 1000;
    (void)snprintf(text, size, "%u", spent_ms < target_ms ? target_ms - (uint32_t)spent_ms : 1);
    return gv_slice_text(target_ms > 0 ? text : "");
}

static enum gv_err append_for_peer(const struct gv_provider *provider,
                                   const struct gv_request *request, struct gv_buf *out)
{
    const struct gv_queueing *queueing = &request->queueing;
    char time_left[16];
    const struct gv_header fields[] = {
        {GV_SLICE(GV_PEER_TENANT_HEADER), queueing->tenant},
        {GV_SLICE(GV_SENDER_TTFT_HEADER), format_time_left(request, time_left, sizeof time_left)},
        {GV_SLICE("x-smg-priority"),
         gv_slice_text(gv_priority_name(queueing->queued.sender.priority))},
        {GV_SLICE("x-smg-routing-key"),
         gv_sender_routing_key(request->proxy->shared->config, &request->client->head)},
        {GV_SLICE("x-request-id"), gv_slice_text(request->client->request_id)},
    };
    return append_fields(provider, fields, sizeof fields / sizeof fields[0], out);
}

enum gv_err gv_provider_head_write(const struct gv_request *request, struct gv_leg *leg)
{
    const struct gv_head *head = &request->client->head;
    const struct gv_provider *provider = leg->endpoint->provider->provider;
    struct gv_buf *out = &leg->head;
    gv_buf_clear(out);
    enum gv_err err = append_start(leg->endpoint, head, out);
    err = err == GV_OK ? append_of_client(provider, head, out) : err;
    if (err == GV_OK && provider->is_peer) {
        err = append_for_peer(provider, request, out);
    }
    if (err == GV_OK && leg->body.len > 0) {
        err = gv_buf_append_text(out, "Content-Type: application/json\r\n");
    }
    bool has_body = leg->body.len > 0 || head->method == GV_METHOD_POST;
    return err == GV_OK
               ? gv_writer_end_head(out, has_body ? leg->body.len : GV_WRITER_NO_BODY, false)
               : err;
}

enum gv_err gv_provider_head_get(struct gv_proxy *proxy, struct gv_endpoint *endpoint,
                                 struct gv_http_call_request call, struct gv_header field,
                                 struct gv_http_call **handle)
{
    const struct gv_head head = {
        .method = GV_METHOD_GET, .method_text = GV_SLICE("GET"), .path = gv_slice_text(call.path)};
    struct gv_buf out;
    gv_buf_init(&out, GV_MEM_REQUEST, GV_REQUEST_HEAD_BYTES_MAX);
    enum gv_err err = append_start(endpoint, &head, &out);
    const struct gv_provider *provider = endpoint->provider->provider;
    err = err == GV_OK && provider->is_peer ? append_fields(provider, &field, 1, &out) : err;
    err = err == GV_OK ? gv_writer_end_head(&out, GV_WRITER_NO_BODY, false) : err;
    call.head = gv_buf_slice(&out);
    err = err == GV_OK ? gv_http_call_start(&proxy->worker_calls, endpoint, &call, handle) : err;
    gv_buf_deinit(&out);
    return err;
}
