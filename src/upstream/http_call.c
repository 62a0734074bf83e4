/* http_call.c - see http_call.h. A call is freed when its callback has returned. */
#include "grapevine/upstream/http_call.h"

#include "grapevine/base/assert.h"
#include "grapevine/base/mem.h"
#include "grapevine/config/text_file.h"
#include "grapevine/http/date.h"
#include "grapevine/http/mask.h"
#include "grapevine/http/writer.h"
#include "grapevine/net/timer.h"
#include "grapevine/upstream/upstream.h"
#include <string.h>

#define TICK_MS       100u
#define REQUEST_BYTES (96u * 1024) /* a whole request, without its body */
#define TARGET_BYTES  1224u        /* for a worker: the prefix of its URL, and a path of 1 KiB */
#define API_KEY_MAX   4096u        /* bytes for a worker, as the options allow */

struct gv_http_call {
    struct gv_list link; /* in calls->list */
    struct gv_http_calls *calls;
    struct gv_http_call **handle; /* borrowed from the caller; may be NULL */
    struct gv_upstream upstream;
    struct gv_buf request; /* owned */
    struct gv_buf body;    /* owned: the answer's */
    struct gv_buf key;     /* owned: the API key that was sent, with a NUL; empty without */
    uint16_t status;
    uint64_t retry_after_s;
    bool is_truncated;
    uint64_t deadline_ms;
    gv_http_call_keep_fn keep;
    void (*on_head)(void *owner, const struct gv_head *head);
    void (*on_body)(void *owner, struct gv_slice bytes);
    gv_http_call_fn on_done;
    void *owner;
};

/* Take the call out of its set. Its memory stays for the callback. */
static void retire(struct gv_http_call *call)
{
    gv_upstream_cancel(&call->upstream);
    gv_list_remove(&call->link);
    call->calls->count -= 1;
    if (call->handle != NULL) {
        *call->handle = NULL;
    }
}

static void free_call(struct gv_http_call *call)
{
    gv_config_wipe_text(&call->request); /* it may hold a key */
    gv_config_wipe_text(&call->key);
    gv_buf_deinit(&call->body);
    gv_mem_free(GV_MEM_NET, call);
}

/* The callback may free the owner and with it the set of calls, so neither is used after it. */
static void finish(struct gv_http_call *call, enum gv_cause cause)
{
    struct gv_http_call_response response = {.cause = cause,
                                             .was_connected = call->upstream.sent_us > 0};
    retire(call);
    if (cause != GV_CAUSE_NONE) {
        response.loss = call->upstream.endpoint->loss;
    } else {
        if (call->status >= 400 && call->key.len > 0) { /* An error may quote the request. */
            gv_mask(&call->body, gv_slice_text((const char *)gv_buf_slice(&call->key).data));
        }
        response.status = call->status;
        response.retry_after_s = call->retry_after_s;
        response.body = gv_buf_slice(&call->body);
        response.is_truncated = call->is_truncated;
    }
    if (call->calls->before_done != NULL) {
        call->calls->before_done(call->calls->owner);
    }
    call->on_done(call->owner, &response);
    free_call(call);
}

/* ---- events of the upstream request ---- */

static void on_head(void *owner, uint32_t leg, const struct gv_head *head)
{
    (void)leg;
    struct gv_http_call *call = owner;
    call->status = head->status;
    if (!gv_date_retry_after(gv_head_find(head, "retry-after"), gv_clock_wall_ms() / 1000,
                             &call->retry_after_s)) {
        call->retry_after_s = 0;
    }
    if (call->on_head != NULL) {
        call->on_head(call->owner, head);
    }
}

static void on_body(void *owner, uint32_t leg, struct gv_slice bytes)
{
    (void)leg;
    struct gv_http_call *call = owner;
    if (call->on_body != NULL) {
        call->on_body(call->owner, bytes);
        return;
    }
    size_t room = call->body.max_bytes - call->body.len;
    if (call->is_truncated) {
        return;
    }
    if (call->keep != NULL) {
        call->is_truncated = call->keep(&call->body, bytes) != GV_OK;
        return;
    }
    call->is_truncated = bytes.len > room;
    bytes.len = bytes.len < room ? bytes.len : room;
    if (bytes.len > 0 && gv_buf_append(&call->body, bytes) != GV_OK) {
        call->is_truncated = true; /* out of memory */
    }
}

static void on_end(void *owner, uint32_t leg)
{
    (void)leg;
    finish(owner, GV_CAUSE_NONE);
}

static void on_broke(void *owner, uint32_t leg, enum gv_cause cause)
{
    (void)leg;
    finish(owner, cause);
}

static const struct gv_upstream_events events = {on_head, on_body, on_end, on_broke};

/* ---- calls ---- */

static const char *key_of(const struct gv_http_call_request *request)
{
    if (request->api_key != NULL) {
        return request->api_key;
    }
    return request->worker != NULL ? gv_worker_key(request->worker) : "";
}

/* Write the request line, Host and Authorization. */
static enum gv_err write_start(struct gv_buf *out, const struct gv_uri *uri,
                               const struct gv_http_call_request *request)
{
    const struct gv_worker *worker = request->worker;
    const char *api_key = key_of(request);
    if (worker != NULL && (strlen(uri->prefix) + strlen(request->path) > TARGET_BYTES ||
                           strlen(api_key) > API_KEY_MAX)) {
        return GV_EINVAL;
    }
    struct gv_buf target;
    struct gv_buf credentials;
    gv_buf_init(&target, GV_MEM_NET, REQUEST_BYTES);
    gv_buf_init(&credentials, GV_MEM_NET, REQUEST_BYTES);
    enum gv_err err = gv_buf_append_format(&target, "%s%s", uri->prefix, request->path);
    err = err != GV_OK ? err : gv_buf_append_format(&credentials, "Bearer %s", api_key);
    if (err == GV_OK) {
        err = gv_writer_request(out, gv_slice_text(request->method), gv_buf_slice(&target),
                                gv_slice_text(uri->authority));
    }
    if (err == GV_OK && api_key[0] != '\0') {
        err = gv_writer_header(out, gv_slice_text("Authorization"), gv_buf_slice(&credentials));
    }
    gv_buf_deinit(&target);
    gv_config_wipe_text(&credentials);
    return err;
}

static enum gv_err write_request(struct gv_buf *out, const struct gv_endpoint *endpoint,
                                 const struct gv_http_call_request *request)
{
    if (request->head.len > 0) {
        enum gv_err err = gv_buf_append(out, request->head);
        return err == GV_OK ? gv_buf_append(out, request->json) : err;
    }
    bool has_json = request->json.len > 0;
    const char *accept = request->accept != NULL ? request->accept : "*/*";
    enum gv_err err = write_start(out, &endpoint->uri, request);
    for (size_t i = 0; err == GV_OK && request->headers != NULL && i < request->headers->count;
         i++) {
        const char *header = request->headers->items[i];
        size_t name_len = strcspn(header, "=");
        GV_ASSERT(header[name_len] == '=');
        err = gv_writer_header(out, gv_slice_of(header, name_len),
                               gv_slice_text(header + name_len + 1));
    }
    if (err == GV_OK) {
        err = gv_writer_header(out, gv_slice_text(has_json ? "Content-Type" : "Accept"),
                               gv_slice_text(has_json ? "application/json" : accept));
    }
    if (err == GV_OK) {
        bool is_get = strcmp(request->method, "GET") == 0;
        err = gv_writer_end_head(out, is_get ? GV_WRITER_NO_BODY : request->json.len,
                                 endpoint->endpoints->config == NULL);
    }
    return err == GV_OK ? gv_buf_append(out, request->json) : err;
}

enum gv_err gv_http_call_start(struct gv_http_calls *calls, struct gv_endpoint *endpoint,
                               const struct gv_http_call_request *request,
                               struct gv_http_call **handle)
{
    GV_ASSERT(handle == NULL || *handle == NULL);
    /* A provider gets nothing that is meant for an engine, and no body that might cost money. */
    if (endpoint->provider != NULL && (request->head.len == 0 || request->json.len > 0)) {
        return GV_EREFUSED;
    }
    struct gv_http_call *call = gv_mem_new(GV_MEM_NET, sizeof *call);
    if (call == NULL) {
        return GV_ENOMEM;
    }
    gv_buf_init(&call->request, GV_MEM_NET, REQUEST_BYTES + request->head.len + request->json.len);
    gv_buf_init(&call->body, GV_MEM_NET, request->body_max_bytes);
    struct gv_slice key = gv_slice_text(key_of(request));
    gv_buf_init(&call->key, GV_MEM_NET, key.len + 1);
    enum gv_err err = write_request(&call->request, endpoint, request);
    if (err == GV_OK && key.len > 0) {
        err = gv_buf_append(&call->key, gv_slice_of(key.data, key.len + 1));
    }
    if (err == GV_OK) {
        struct gv_upstream_limits limits = {.connect_ms = request->connect_ms};
        struct gv_upstream_request whole = {.head = gv_buf_slice(&call->request)};
        err = gv_upstream_start(&call->upstream, endpoint, whole, limits, &events, call, 0);
    }
    if (err != GV_OK) {
        free_call(call);
        return err;
    }
    call->calls = calls;
    call->handle = handle;
    call->deadline_ms = gv_endpoint_now_ms(endpoint) + request->timeout_ms;
    call->keep = request->keep;
    call->on_head = request->on_head;
    call->on_body = request->on_body;
    call->on_done = request->on_done;
    call->owner = request->owner;
    gv_list_add(&calls->list, &call->link);
    calls->count += 1;
    if (handle != NULL) {
        *handle = call;
    }
    return GV_OK;
}

void gv_http_call_cancel(struct gv_http_call *call)
{
    if (call != NULL) {
        retire(call);
        free_call(call);
    }
}

void gv_http_calls_init(struct gv_http_calls *calls)
{
    *calls = (struct gv_http_calls){.count = 0};
    gv_list_init(&calls->list);
}

void gv_http_calls_cancel(struct gv_http_calls *calls)
{
    GV_LIST_EACH(&calls->list, at, following)
    {
        gv_http_call_cancel(GV_CONTAINER(at, struct gv_http_call, link));
    }
}

void gv_http_calls_expire(struct gv_http_calls *calls, uint64_t now_ms)
{
    GV_LIST_EACH(&calls->list, at, following)
    {
        struct gv_http_call *call = GV_CONTAINER(at, struct gv_http_call, link);
        if (now_ms >= call->deadline_ms) {
            finish(call, GV_CAUSE_TIMEOUT);
        } else {
            gv_upstream_tick(&call->upstream, now_ms);
        }
    }
}

/* ---- a client with connections of its own ---- */

struct gv_http_client {
    struct gv_loop *loop;           /* borrowed */
    struct gv_endpoints *endpoints; /* owned */
    struct gv_timer *tick;          /* owned; runs while a call is in progress */
    struct gv_http_calls calls;     /* owned */
};

static void on_tick(void *owner)
{
    struct gv_http_client *client = owner;
    gv_http_calls_expire(&client->calls, gv_loop_now_ms(client->loop));
    if (client->calls.count == 0) {
        gv_timer_stop(client->tick);
    }
}

enum gv_err gv_http_client_add(struct gv_http_client *client,
                               const struct gv_destination *destination,
                               struct gv_endpoint **endpoint)
{
    return gv_endpoint_add(client->endpoints, destination, endpoint);
}

enum gv_err gv_http_client_start(struct gv_http_client *client, struct gv_endpoint *endpoint,
                                 const struct gv_http_call_request *request,
                                 struct gv_http_call **handle)
{
    enum gv_err err = gv_http_call_start(&client->calls, endpoint, request, handle);
    if (err == GV_OK && client->calls.count == 1) {
        gv_timer_start(client->tick, TICK_MS, TICK_MS);
    }
    return err;
}

enum gv_err gv_http_client_call(struct gv_http_client *client,
                                const struct gv_http_call_request *request)
{
    struct gv_endpoint *endpoint;
    enum gv_err err = gv_endpoint_get(client->endpoints, request->worker, &endpoint);
    return err == GV_OK ? gv_http_client_start(client, endpoint, request, NULL) : err;
}

enum gv_err gv_http_client_open(struct gv_loop *loop, const struct gv_config *config,
                                struct gv_tls *tls, struct gv_http_client **out)
{
    struct gv_http_client *client = gv_mem_new(GV_MEM_NET, sizeof *client);
    if (client == NULL) {
        return GV_ENOMEM;
    }
    client->loop = loop;
    gv_http_calls_init(&client->calls);
    enum gv_err err = gv_timer_open(loop, on_tick, client, &client->tick);
    if (err == GV_OK) {
        err = gv_endpoints_open(loop, config, tls, NULL, &client->endpoints);
    }
    if (err != GV_OK) {
        gv_timer_close(client->tick);
        gv_mem_free(GV_MEM_NET, client);
        return err;
    }
    *out = client;
    return GV_OK;
}

void gv_http_client_sweep(struct gv_http_client *client)
{
    (void)gv_endpoints_sweep(client->endpoints, NULL);
}

static void on_endpoints_closed(void *owner)
{
    gv_mem_free(GV_MEM_NET, owner);
}

void gv_http_client_close(struct gv_http_client *client)
{
    if (client != NULL) {
        gv_http_calls_cancel(&client->calls);
        gv_timer_close(client->tick);
        gv_endpoints_close(client->endpoints, on_endpoints_closed, client);
    }
}
