/*
 * kube_api.c - see kube_api.h.
 */
#include "admin/discovery/kube_api.h"

#include "grapevine/base/log.h"
#include "grapevine/http/date.h"
#include "grapevine/http/parser.h"
#include "grapevine/http/uri.h"
#include "grapevine/http/writer.h"
#include "grapevine/net/stream.h"

#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>

#define SERVICE_ACCOUNT   "/var/run/secrets/kubernetes.io/serviceaccount/"
#define TOKEN_BYTES_MAX   (16u * 1024)
#define HEAD_BYTES_MAX    (64u * 1024)
#define REFUSAL_BYTES_MAX 4096u

struct gv_kube_api {
    struct gv_tls *tls;           /* owned; NULL: plain HTTP */
    struct gv_loop *loop;         /* borrowed */
    struct gv_resolver *resolver; /* borrowed */
    const char *token_path;       /* borrowed; "": no token */
    char *ca_path;                /* borrowed; "": the CAs of the system */
    char url[GV_URI_BYTES_MAX];
    struct gv_uri uri;
    size_t address_at; /* which address of the name is used; a failure moves to the next */
};

/* A call is freed by the callback of its lookup, or when its stream has closed. */
struct gv_kube_call {
    struct gv_stream *stream; /* owned; NULL during the lookup */
    struct gv_parser *parser; /* owned */
    struct gv_buf request;    /* owned */
    struct gv_buf refusal;    /* owned: the body of an answer whose status is not 200 */
    struct gv_kube_api *api;  /* borrowed */
    const struct gv_kube_call_events *events; /* borrowed; NULL: the call has ended */
    void *owner;                              /* borrowed */
    size_t address_at;
    uint16_t status;
    uint64_t retry_after_s; /* of the header */
};

/* ---- the API ---- */

static bool find_url(struct gv_kube_api *api, const char *given, char why[GV_CONFIG_WHY_BYTES])
{
    const char *host = getenv("KUBERNETES_SERVICE_HOST");
    const char *port = getenv("KUBERNETES_SERVICE_PORT");
    if (given[0] != '\0') {
        (void)snprintf(api->url, sizeof api->url, "%s", given);
    } else if (host != NULL && port != NULL) {
        (void)snprintf(api->url, sizeof api->url,
                       strchr(host, ':') != NULL ? "https://[%s]:%s" : "https://%s:%s", host, port);
    } else {
        (void)snprintf(why, GV_CONFIG_WHY_BYTES,
                       "KUBERNETES_SERVICE_HOST is not set; outside of a pod, run 'kubectl proxy' "
                       "and give its address with --kubernetes-api-url");
        return false;
    }
    (void)snprintf(why, GV_CONFIG_WHY_BYTES, "'%.180s' is not a URL like https://host:6443",
                   api->url);
    return gv_uri_parse(gv_slice_text(api->url), &api->uri) == GV_OK;
}

/* Append the Authorization header, if there is a token. */
static bool write_token(const struct gv_kube_api *api, struct gv_buf *head,
                        char why[GV_CONFIG_WHY_BYTES])
{
    struct gv_buf text;
    char reason[GV_CONFIG_WHY_BYTES] = "";
    if (api->token_path[0] == '\0') {
        return true;
    }
    if (!gv_config_read_text(api->token_path, TOKEN_BYTES_MAX, &text, reason)) {
        (void)snprintf(why, GV_CONFIG_WHY_BYTES, "the token %.120s: %.120s", api->token_path,
                       reason);
        return false;
    }
    const char *token = (const char *)gv_buf_slice(&text).data;
    int len = (int)strcspn(token, " \t\r\n");
    bool is_written = len > 0 && gv_buf_append_format(head, "Authorization: Bearer %.*s\r\n", len,
                                                      token) == GV_OK;
    gv_config_wipe_text(&text);
    if (!is_written) {
        (void)snprintf(why, GV_CONFIG_WHY_BYTES, "%.200s does not begin with a token",
                       api->token_path);
    }
    return is_written;
}

static bool read_files(struct gv_kube_api *api, char why[GV_CONFIG_WHY_BYTES])
{
    struct gv_buf head;
    gv_buf_init(&head, GV_MEM_GENERAL, HEAD_BYTES_MAX);
    bool has_token = write_token(api, &head, why);
    gv_config_wipe_text(&head);
    struct gv_tls_options options = {.name = "kubernetes",
                                     .side = GV_TLS_CONNECTING,
                                     .ca_paths = &api->ca_path,
                                     .ca_count = api->ca_path[0] != '\0'};
    return has_token &&
           (strcmp(api->uri.scheme, "http") == 0 || gv_tls_open(&options, &api->tls, why) == GV_OK);
}

struct gv_kube_api *gv_kube_api_new(const struct gv_config *config, struct gv_loop *loop,
                                    struct gv_resolver *resolver)
{
    static char account_ca_path[] = SERVICE_ACCOUNT "ca.crt";
    char why[GV_CONFIG_WHY_BYTES] = "out of memory";
    bool is_in_pod = config->kubernetes_api_url[0] == '\0';
    const char *token_path = config->kubernetes_token_path;
    char *ca_path = config->kubernetes_ca_path;
    struct gv_kube_api *api = gv_mem_new(GV_MEM_GENERAL, sizeof *api);
    if (api != NULL) {
        *api = (struct gv_kube_api){
            .loop = loop,
            .resolver = resolver,
            .token_path = is_in_pod && token_path[0] == '\0' ? SERVICE_ACCOUNT "token" : token_path,
            .ca_path = is_in_pod && ca_path[0] == '\0' ? account_ca_path : ca_path};
    }
    if (api == NULL || !find_url(api, config->kubernetes_api_url, why) || !read_files(api, why)) {
        gv_log(GV_LOG_ERROR, "kubernetes.unusable", GV_STR("why", why));
        gv_kube_api_free(api);
        return NULL;
    }
    return api;
}

void gv_kube_api_free(struct gv_kube_api *api)
{
    if (api != NULL) {
        gv_tls_free(api->tls);
        gv_mem_free(GV_MEM_GENERAL, api);
    }
}

const char *gv_kube_api_url(const struct gv_kube_api *api)
{
    return api->url;
}

/* ---- the end of a call ---- */

static void free_call(struct gv_kube_call *call)
{
    if (call->status == 0) {
        call->api->address_at = call->address_at + 1;
    }
    gv_parser_free(call->parser);
    gv_config_wipe_text(&call->request);
    gv_buf_deinit(&call->refusal);
    gv_mem_free(GV_MEM_GENERAL, call);
}

void gv_kube_call_cancel(struct gv_kube_call *call)
{
    if (call == NULL || call->events == NULL) {
        return;
    }
    call->events = NULL;
    if (call->stream != NULL) {
        gv_stream_close(call->stream);
    }
}

/* `failure` may be NULL. What the head of the answer says is added to it. */
static void end(struct gv_kube_call *call, struct gv_kube_status *failure)
{
    const struct gv_kube_call_events *events = call->events;
    if (failure != NULL) {
        failure->code = call->status;
        gv_kube_status_delay(failure, (double)call->retry_after_s);
    }
    if (events != NULL) {
        gv_kube_call_cancel(call);
        events->on_end(call->owner, failure);
    }
}

static void fail(struct gv_kube_call *call, const char *why)
{
    struct gv_kube_status failure = gv_kube_status_of(0, why);
    end(call, &failure);
}

/* ---- the answer ---- */

static enum gv_err on_head(void *owner, const struct gv_head *head)
{
    struct gv_kube_call *call = owner;
    call->status = head->status;
    if (!gv_date_retry_after(gv_head_find(head, "retry-after"), gv_clock_wall_ms() / 1000,
                             &call->retry_after_s)) {
        call->retry_after_s = 0;
    }
    return GV_OK;
}

static enum gv_err on_body(void *owner, struct gv_slice bytes)
{
    struct gv_kube_call *call = owner;
    if (call->status != 200) {
        return gv_buf_append(&call->refusal, bytes);
    }
    call->events->on_body(call->owner, bytes);
    return call->events == NULL ? GV_ECANCELED : GV_OK;
}

/* The body of a refusal is a Status object, whose message names the user and the missing right. */
static enum gv_err on_message_end(void *owner)
{
    struct gv_kube_call *call = owner;
    struct gv_slice body = gv_buf_slice(&call->refusal);
    json_t *object = json_loadb((const char *)body.data, body.len, 0, NULL);
    struct gv_kube_status failure = gv_kube_status_read(object);
    json_decref(object);
    end(call, call->status == 200 ? NULL : &failure);
    return GV_OK;
}

/* ---- the connection ---- */

static void on_open(void *owner)
{
    struct gv_kube_call *call = owner;
    enum gv_err err = gv_stream_send(call->stream, gv_buf_slice(&call->request));
    if (err != GV_OK && err != GV_EFULL) {
        fail(call, gv_err_text(err));
    }
}

static void on_data(void *owner, struct gv_slice bytes)
{
    struct gv_kube_call *call = owner;
    size_t used;
    if (call->events != NULL && gv_parser_feed(call->parser, bytes, &used) != GV_OK) {
        fail(call, "the answer is not one of the Kubernetes API");
    }
}

static void on_closed(void *owner, enum gv_err err)
{
    struct gv_kube_call *call = owner;
    const char *trouble = gv_stream_trouble(call->stream);
    call->stream = NULL;
    if (call->events != NULL && err == GV_OK) {
        err = gv_parser_end(call->parser); /* an answer may end with its connection */
    }
    const char *why = err == GV_EREFUSED ? "the connection was refused" : "the connection was lost";
    fail(call, trouble[0] != '\0' ? trouble : why);
    free_call(call);
}

static void on_resolved(void *owner, enum gv_err err, const struct gv_addr *addrs, size_t count,
                        uint32_t ttl_s)
{
    static const struct gv_stream_events events = {
        .on_open = on_open, .on_data = on_data, .on_closed = on_closed};
    (void)ttl_s;
    struct gv_kube_call *call = owner;
    struct gv_kube_api *api = call->api;
    if (call->events == NULL || err != GV_OK ||
        gv_stream_connect(api->loop, &addrs[call->address_at % count], &events, call,
                          (struct gv_stream_limits){.high_mark_bytes = HEAD_BYTES_MAX},
                          &call->stream) != GV_OK) {
        fail(call, err != GV_OK ? "its name was not resolved" : "no connection could be opened");
        free_call(call);
    } else if (api->tls != NULL) {
        gv_tls_reload(api->tls, false);
        if (gv_stream_secure(call->stream, api->tls, api->uri.host) != GV_OK) {
            fail(call, "TLS could not be started");
        }
    }
}

static bool write_request(struct gv_kube_call *call, struct gv_slice target,
                          char why[GV_CONFIG_WHY_BYTES])
{
    const struct gv_uri *uri = &call->api->uri;
    return gv_buf_append_format(&call->request,
                                "GET %s%.*s HTTP/1.1\r\nHost: %s\r\nAccept: application/json\r\n"
                                "User-Agent: grapevine/" GV_VERSION "\r\n",
                                uri->prefix, (int)target.len, (const char *)target.data,
                                uri->authority) == GV_OK &&
           write_token(call->api, &call->request, why) &&
           gv_writer_end_head(&call->request, GV_WRITER_NO_BODY, false) == GV_OK;
}

struct gv_kube_call *gv_kube_call_start(struct gv_kube_api *api, struct gv_slice target,
                                        const struct gv_kube_call_events *events, void *owner,
                                        char why[GV_CONFIG_WHY_BYTES])
{
    static const struct gv_parser_events parser_events = {on_head, on_body, on_message_end};
    static const struct gv_parser_limits limits = {.head_bytes = HEAD_BYTES_MAX,
                                                   .uri_bytes = HEAD_BYTES_MAX,
                                                   .header_count = GV_HEAD_HEADERS_MAX,
                                                   .body_bytes = UINT64_MAX,
                                                   .chunk_ext_bytes = HEAD_BYTES_MAX,
                                                   .trailer_bytes = HEAD_BYTES_MAX};
    (void)snprintf(why, GV_CONFIG_WHY_BYTES, "the request could not be started");
    struct gv_kube_call *call = gv_mem_new(GV_MEM_GENERAL, sizeof *call);
    if (call == NULL) {
        return NULL;
    }
    *call = (struct gv_kube_call){
        .api = api, .events = events, .owner = owner, .address_at = api->address_at};
    gv_buf_init(&call->request, GV_MEM_GENERAL, HEAD_BYTES_MAX);
    gv_buf_init(&call->refusal, GV_MEM_GENERAL, REFUSAL_BYTES_MAX);
    if (!write_request(call, target, why) ||
        gv_parser_new(GV_PARSER_RESPONSE, limits, &parser_events, call, &call->parser) != GV_OK ||
        gv_resolve(api->resolver, api->uri.host, api->uri.port, on_resolved, call) != GV_OK) {
        free_call(call);
        return NULL;
    }
    return call;
}
