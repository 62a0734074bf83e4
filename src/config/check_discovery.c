/*
 * check_discovery.c - validates the options of service discovery as a whole.
 */
#include "config/config_internal.h"

#include <string.h>
#include <strings.h>

#define LOWER_CASE  "abcdefghijklmnopqrstuvwxyz0123456789-"
#define LABEL_VALUE LOWER_CASE "ABCDEFGHIJKLMNOPQRSTUVWXYZ_."

#define OBJECT_NAME_BYTES 254 /* in Kubernetes, with a NUL */

/* Limit of discovery: InferencePools of a node; each takes two connections to the Kubernetes API.
 * Beyond: The node does not start. */
#define INFERENCE_POOLS_MAX 32

/* Is it KEY=VALUE, KEY==VALUE or KEY!=VALUE? */
static bool is_requirement(const char *text)
{
    size_t key_len = strspn(text, LABEL_VALUE "/");
    const char *rest = text + key_len;
    rest += strncmp(rest, "==", 2) == 0 || strncmp(rest, "!=", 2) == 0;
    return key_len > 0 && rest[0] == '=' && rest[1 + strspn(rest + 1, LABEL_VALUE)] == '\0';
}

/* As in SMG, a selector without --service-discovery is no error. */
static void check_selector(struct gv_loading *loading, const char *name,
                           const struct gv_config_list *selector)
{
    for (size_t i = 0; i < selector->count; i++) {
        if (!is_requirement(selector->items[i])) {
            gv_config_error(loading,
                            "--%s: '%s' is neither KEY=VALUE nor KEY!=VALUE, e.g. app=vllm", name,
                            selector->items[i]);
        }
    }
    if (selector->count > 0 && loading->config->service_discovery == 0) {
        gv_config_notice(loading, "WARNING: --%s has no effect without --service-discovery", name);
        gv_config_clear(loading, gv_option_find(gv_slice_text(name)));
    }
}

static void check_selectors(struct gv_loading *loading)
{
    struct gv_config *config = loading->config;
    bool has_pairs = config->pd_disaggregation != 0;
    check_selector(loading, "selector", &config->selector);
    check_selector(loading, "prefill-selector", &config->prefill_selector);
    check_selector(loading, "decode-selector", &config->decode_selector);
    check_selector(loading, "router-selector", &config->router_selector);
    if (config->router_selector.count > 0) {
        config->enable_mesh = 1;
    } else if (config->service_discovery != 0 && !gv_config_selects_workers(config)) {
        gv_config_error(
            loading,
            "--service-discovery needs the labels of the pods: %s, or --inference-pool NAME",
            has_pairs ? "--prefill-selector and --decode-selector" : "--selector KEY=VALUE");
    }
}

/* Is it NAME or NAMESPACE/NAME? */
static bool is_pool_name(const char *text)
{
    size_t space_len = strspn(text, LOWER_CASE);
    bool has_space =
        text[space_len] == '/' && space_len > 0 && space_len < GV_CONFIG_NAMESPACE_BYTES;
    const char *name = has_space ? text + space_len + 1 : text;
    size_t len = strspn(name, LOWER_CASE ".");
    return len > 0 && len < OBJECT_NAME_BYTES && name[len] == '\0';
}

static void check_pools(struct gv_loading *loading)
{
    const struct gv_config_list *pools = &loading->config->inference_pools;
    for (size_t i = 0; i < pools->count; i++) {
        if (!is_pool_name(pools->items[i])) {
            gv_config_error(loading,
                            "--inference-pool: write NAME or NAMESPACE/NAME as `kubectl get "
                            "inferencepools -A` shows them, not '%s'",
                            pools->items[i]);
        }
    }
    if (pools->count > INFERENCE_POOLS_MAX) {
        gv_config_error(loading,
                        "--inference-pool: a node follows at most %d pools; give their pods a "
                        "common label, and use --selector",
                        INFERENCE_POOLS_MAX);
    }
    if (pools->count > 0) {
        loading->config->service_discovery = 1;
    }
}

static bool is_model_source(const char *text)
{
    struct gv_slice source = gv_slice_text(text);
    bool has_key =
        gv_slice_starts_with(source, "label:") || gv_slice_starts_with(source, "annotation:");
    return source.len == 0 || strcasecmp(text, "namespace") == 0 ||
           (has_key && text[source.len - 1] != ':');
}

bool gv_config_selects_workers(const struct gv_config *config)
{
    return config->selector.count + config->prefill_selector.count + config->decode_selector.count +
               config->inference_pools.count >
           0;
}

bool gv_config_has_seeds(const struct gv_config *config)
{
    return config->seeds.count + config->router_selector.count > 0;
}

void gv_config_check_discovery(struct gv_loading *loading)
{
    struct gv_config *config = loading->config;
    const char *provider = config->discovery_provider;
    if (strcmp(provider, "kubernetes") == 0) {
        config->service_discovery = 1;
    } else if (provider[0] != '\0' && strcmp(provider, "file") != 0) {
        gv_config_error(loading,
                        "--discovery-provider: '%s' is neither kubernetes nor file; let a script "
                        "write a --discovery-file, or give a DNS name in --worker-urls",
                        provider);
    }
    check_pools(loading);
    check_selectors(loading);
    const char *space = config->service_discovery_namespace;
    if (space[strspn(space, LOWER_CASE)] != '\0') {
        gv_config_error(loading,
                        "--service-discovery-namespace: '%s' may contain only lower-case letters, "
                        "digits and '-'",
                        space);
    }
    if (!is_model_source(config->model_id_from)) {
        gv_config_error(loading,
                        "--model-id-from: '%s' is none of namespace, label:KEY and annotation:KEY",
                        config->model_id_from);
    }
    const char *family = config->dns_discovery;
    if (strcmp(family, "ipv4") != 0 && strcmp(family, "ipv6") != 0 && strcmp(family, "off") != 0) {
        gv_config_error(loading, "--dns-discovery: '%s' is none of ipv4, ipv6 and off", family);
    }
    const char *loopback = config->loopback_workers;
    if (strcmp(loopback, "per-host") != 0 && strcmp(loopback, "shared") != 0) {
        gv_config_error(loading, "--loopback-workers: '%s' is neither per-host nor shared",
                        loopback);
    }
}
