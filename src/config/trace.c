/* trace.c - checks --otlp-traces-endpoint, and completes it to the URL that spans are posted to. */
#include "config/config_internal.h"
#include "grapevine/http/uri.h"

#define OTLP_GRPC_PORT 4317

void gv_config_check_trace(struct gv_loading *loading)
{
    struct gv_config *config = loading->config;
    if (config->enable_trace == 0) {
        return;
    }
    char url[GV_URI_BYTES_MAX];
    struct gv_uri uri;
    bool has_scheme = strstr(config->otlp_endpoint, "://") != NULL;
    (void)snprintf(url, sizeof url, "%s%s", has_scheme ? "" : "http://", config->otlp_endpoint);
    if (gv_uri_parse(gv_slice_text(url), &uri) != GV_OK || uri.dp_rank >= 0) {
        /* The value is not repeated, because it may hold a password. */
        gv_config_error(loading, "--otlp-traces-endpoint: write HOST:PORT or "
                                 "http[s]://HOST[:PORT][/PATH], without user and query");
        return;
    }
    if (!has_scheme && uri.port == OTLP_GRPC_PORT) { /* as command lines of SMG have it */
        gv_config_error(loading,
                        "--otlp-traces-endpoint: %s is the port of OTLP over gRPC, and traces are "
                        "sent over HTTP; give port 4318, or write %s if it does take HTTP",
                        config->otlp_endpoint, url);
        return;
    }
    (void)snprintf(url, sizeof url, "%s://%s%s", uri.scheme, uri.authority,
                   uri.prefix[0] != '\0' ? uri.prefix : "/v1/traces");
    char *copy = gv_mem_copy_text(GV_MEM_GENERAL, url);
    if (copy == NULL) {
        gv_config_error(loading, "out of memory");
        return;
    }
    gv_mem_free(GV_MEM_GENERAL, config->otlp_endpoint);
    config->otlp_endpoint = copy;
}
