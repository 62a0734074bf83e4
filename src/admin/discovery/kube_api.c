/*
 * kube_api.c - see kube_api.h.
 */
#include "admin/discovery/kube_api.h"

#include "grapevine/base/log.h"
#include "grapevine/upstream/http_call.h"

#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>

#define SERVICE_ACCOUNT   "/var/run/secrets/kubernetes.io/serviceaccount/"
#define TOKEN_BYTES_MAX   (16u * 1024)
#define REFUSAL_BYTES_MAX 4096u
#define NOT_THE_API       "the response is not from the Kubernetes API"

struct gv_kube_api {
    struct gv_tls *tls;            /* owned; NULL: plain HTTP */
    struct gv_http_client *client; /* owned */
    struct gv_endpoint *endpoint;  /* of the client */
    const char *token_path;        /* borrowed; "": no token */
    char *ca_path;                 /* borrowed; "": the CAs of the system */
    char url[GV_URI_BYTES_MAX];
    struct gv_destination destination;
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
    return gv_uri_parse(gv_slice_text(api->url), &api->destination.uri) == GV_OK;
}

/* Make `text` the token, with a NUL; it stays empty if there is none. The caller wipes it. */
static bool read_token(const struct gv_kube_api *api, struct gv_buf *text,
                       char why[GV_CONFIG_WHY_BYTES])
{
    char reason[GV_CONFIG_WHY_BYTES] = "";
    gv_buf_init(text, GV_MEM_GENERAL, 0);
    if (api->token_path[0] == '\0') {
        return true;
    }
    if (!gv_config_read_text(api->token_path, TOKEN_BYTES_MAX, text, reason)) {
        (void)snprintf(why, GV_CONFIG_WHY_BYTES, "the token %.120s: %.120s", api->token_path,
                       reason);
        return false;
    }
    char *token = (char *)text->data;
    token[strcspn(token, " \t\r\n")] = '\0';
    if (token[0] == '\0') {
        (void)snprintf(why, GV_CONFIG_WHY_BYTES, "%.200s does not begin with a token",
                       api->token_path);
    }
    return token[0] != '\0';
}

static bool read_files(struct gv_kube_api *api, char why[GV_CONFIG_WHY_BYTES])
{
    struct gv_buf token;
    bool has_token = read_token(api, &token, why);
    gv_config_wipe_text(&token);
    struct gv_tls_options options = {.name = "kubernetes",
                                     .side = GV_TLS_CONNECTING,
                                     .ca_paths = &api->ca_path,
                                     .ca_count = api->ca_path[0] != '\0'};
    return has_token && (strcmp(api->destination.uri.scheme, "http") == 0 ||
                         gv_tls_open(&options, &api->tls, why) == GV_OK);
}

static bool open_client(struct gv_kube_api *api, struct gv_loop *loop,
                        char why[GV_CONFIG_WHY_BYTES])
{
    enum gv_err err = gv_http_client_open(loop, NULL, api->tls, &api->client);
    err = err != GV_OK ? err : gv_http_client_add(api->client, &api->destination, &api->endpoint);
    if (err != GV_OK) {
        (void)snprintf(why, GV_CONFIG_WHY_BYTES, "%s", gv_err_text(err));
        gv_kube_api_close(api);
    }
    return err == GV_OK;
}

struct gv_kube_api *gv_kube_api_new(const struct gv_config *config, struct gv_loop *loop)
{
    static char account_ca_path[] = SERVICE_ACCOUNT "ca.crt";
    char why[GV_CONFIG_WHY_BYTES] = "out of memory";
    bool is_in_pod = config->kubernetes_api_url[0] == '\0';
    const char *token_path = config->kubernetes_token_path;
    char *ca_path = config->kubernetes_ca_path;
    struct gv_kube_api *api = gv_mem_new(GV_MEM_GENERAL, sizeof *api);
    if (api != NULL) {
        *api = (struct gv_kube_api){
            .token_path = is_in_pod && token_path[0] == '\0' ? SERVICE_ACCOUNT "token" : token_path,
            .ca_path = is_in_pod && ca_path[0] == '\0' ? account_ca_path : ca_path};
    }
    if (api == NULL || !find_url(api, config->kubernetes_api_url, why) || !read_files(api, why) ||
        (loop != NULL && !open_client(api, loop, why))) {
        /* Event: The Kubernetes API cannot be used: its address is unknown, or the token or the CA
         * cannot be read. */
        gv_log(GV_LOG_ERROR, "kubernetes.unusable", GV_STR("why", why));
        gv_kube_api_free(api);
        return NULL;
    }
    return api;
}

void gv_kube_api_close(struct gv_kube_api *api)
{
    if (api != NULL) {
        gv_http_client_close(api->client);
    }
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

bool gv_kube_api_own_namespace(const struct gv_config *config,
                               char space[GV_CONFIG_NAMESPACE_BYTES])
{
    char why[GV_CONFIG_WHY_BYTES];
    struct gv_buf text;
    if (config->kubernetes_api_url[0] != '\0' ||
        !gv_config_read_text(SERVICE_ACCOUNT "namespace", TOKEN_BYTES_MAX, &text, why)) {
        return false;
    }
    struct gv_slice name = gv_slice_of(text.data, strcspn((const char *)text.data, " \t\r\n"));
    bool is_found = name.len > 0 && gv_slice_copy_text(name, space, GV_CONFIG_NAMESPACE_BYTES);
    gv_config_wipe_text(&text);
    return is_found;
}

/* ---- calls ---- */

void gv_kube_call_cancel(struct gv_kube_call *call)
{
    if (call->http != NULL && call->status == 0) {
        gv_endpoint_skip_address(call->api->endpoint);
    }
    gv_http_call_cancel(call->http);
    gv_buf_deinit(&call->refusal);
}

static void end(struct gv_kube_call *call, struct gv_kube_status failure, uint64_t retry_after_s)
{
    failure.code = call->status;
    gv_kube_status_delay(&failure, (double)retry_after_s);
    gv_kube_call_cancel(call);
    call->events->on_end(call->owner, &failure);
}

static void on_head(void *owner, const struct gv_head *head)
{
    struct gv_kube_call *call = owner;
    call->status = head->status;
}

static void on_body(void *owner, struct gv_slice bytes)
{
    struct gv_kube_call *call = owner;
    if (call->status == 200) {
        call->events->on_body(call->owner, bytes);
    } else if (gv_buf_append(&call->refusal, bytes) != GV_OK) {
        end(call, gv_kube_status_of(0, NOT_THE_API), 0);
    }
}

static const char *reason_of(const struct gv_http_call_response *response)
{
    struct gv_loss loss = response->loss;
    return loss.tls_trouble[0] != '\0'       ? loss.tls_trouble
           : response->cause == GV_CAUSE_BAD ? NOT_THE_API
           : loss.err == GV_ENOTFOUND        ? "its name was not resolved"
           : loss.err == GV_EREFUSED         ? "the connection was refused"
                                             : "the connection was lost";
}

static void on_done(void *owner, const struct gv_http_call_response *response)
{
    struct gv_kube_call *call = owner;
    if (call->status == 0 && response->was_connected) {
        gv_endpoint_skip_address(call->api->endpoint); /* it accepts, but does not answer */
    }
    if (response->cause != GV_CAUSE_NONE) {
        end(call, gv_kube_status_of(0, reason_of(response)), 0);
    } else if (call->status == 200) {
        call->events->on_end(call->owner, NULL);
    } else if (call->status == 404) { /* its body can be plain text */
        end(call, gv_kube_status_of(404, "the API has no such kind of resource"), 0);
    } else {
        /* The body is a Status object, whose message names the user and the missing right. */
        struct gv_slice body = gv_buf_slice(&call->refusal);
        json_t *object = json_loadb((const char *)body.data, body.len, 0, NULL);
        struct gv_kube_status failure = gv_kube_status_read(object);
        json_decref(object);
        end(call, failure, response->retry_after_s);
    }
}

bool gv_kube_call_start(struct gv_kube_call *call, const char *target,
                        char why[GV_CONFIG_WHY_BYTES])
{
    static char agent[] = "User-Agent=grapevine/" GV_VERSION;
    struct gv_buf token;
    const struct gv_kube_api *api = call->api;
    gv_buf_init(&call->refusal, GV_MEM_GENERAL, REFUSAL_BYTES_MAX);
    if (api->tls != NULL) {
        gv_tls_reload(api->tls, false);
    }
    if (read_token(api, &token, why)) {
        const struct gv_config_list headers = {.items = (char *[]){agent}, .count = 1};
        const struct gv_http_call_request request = {.api_key = (const char *)token.data,
                                                     .headers = &headers,
                                                     .accept = "application/json",
                                                     .method = "GET",
                                                     .path = target,
                                                     .timeout_ms = GV_HTTP_CALL_NO_TIMEOUT,
                                                     .on_head = on_head,
                                                     .on_body = on_body,
                                                     .on_done = on_done,
                                                     .owner = call};
        enum gv_err err = gv_http_client_start(api->client, api->endpoint, &request, &call->http);
        (void)snprintf(why, GV_CONFIG_WHY_BYTES, "%s",
                       err == GV_EIO || err == GV_EFULL ? "no connection could be opened"
                                                        : "the request could not be started");
    }
    gv_config_wipe_text(&token);
    return call->http != NULL;
}
