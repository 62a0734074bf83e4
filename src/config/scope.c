/*
 * scope.c - see scope.h. An option that is not listed here should be the same on all nodes.
 */
#include "grapevine/config/scope.h"

#include "grapevine/config/option.h"

static const char *const names[GV_SCOPE_COUNT] = {
    [GV_SCOPE_CLUSTER] = "",
    [GV_SCOPE_PRESENCE] = "tls-cert-path tls-client-ca-path admin-tls-cert-path "
                          "admin-tls-client-ca-path",
    [GV_SCOPE_WORKERS] = "worker-urls prefill decode model discovery-file dns-discovery "
                         "service-discovery discovery-provider selector prefill-selector "
                         "decode-selector service-discovery-port service-discovery-namespace "
                         "model-id-from",
    [GV_SCOPE_NODE] =
        /* names and addresses */
    "node-name host port reuse-port advertise-url prometheus-host prometheus-port "
    "health-check-port enable-mesh mesh-host mesh-port mesh-advertise-host seeds router-selector "
    "kubernetes-api-url otlp-traces-endpoint otel-service-name "
    /* files */
    "state-dir mesh-keyring tls-key-path admin-tls-key-path ca-cert-path client-cert-path "
    "client-key-path kubernetes-token-path kubernetes-ca-path "
    /* the size of the host */
    "threads spin-us max-connections max-buffer-memory trie-memory-bytes "
    "stream-continuation-memory "
    /* the log */
    "log-level log-json access-log access-log-sample trusted-proxies",
};

static bool is_among(const char *name, const char *words)
{
    struct gv_slice word;
    while (gv_option_next_word(&words, &word)) {
        if (gv_slice_is(word, name)) {
            return true;
        }
    }
    return false;
}

enum gv_option_scope gv_option_scope(const char *name)
{
    for (unsigned scope = 0; scope < GV_SCOPE_COUNT; scope++) {
        if (is_among(name, names[scope])) {
            return (enum gv_option_scope)scope;
        }
    }
    return GV_SCOPE_CLUSTER;
}

const char *gv_option_scope_names(enum gv_option_scope scope)
{
    return names[scope];
}

bool gv_option_is_unordered(const char *name)
{
    const struct gv_option *option = gv_option_find(gv_slice_text(name));
    return option != NULL &&
           (option->type == GV_OPTION_LIST || option->type == GV_OPTION_PREFILLS) &&
           !is_among(name, "request-id-headers routing-key-headers tenant-header-name");
}
