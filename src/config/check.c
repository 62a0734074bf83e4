/*
 * check.c - validates the configuration as a whole, after each value has been validated alone.
 *
 * Every error message says how to fix the problem. Notices are for configurations that may be
 * intended, for example one without workers.
 */
#include "config/key_sources.h"
#include "config/lenient.h"
#include "grapevine/api/path.h"
#include "grapevine/base/addr.h"
#include "grapevine/base/map.h"
#include "grapevine/base/mem.h"
#include "grapevine/base/network.h"
#include "grapevine/config/limit_rules.h"
#include "grapevine/config/tenant.h"
#include "grapevine/http/uri.h"
#include "grapevine/routing/policy/policy.h"
#include "grapevine/routing/workers/kv_ports.h"
#include <stdio.h>
#include <string.h>
#include <strings.h>

static bool is_given(const char *text)
{
    return text[0] != '\0';
}

static bool is_loopback(const char *host)
{
    struct gv_addr addr;
    return strcasecmp(host, "localhost") == 0 ||
           (gv_addr_parse(gv_slice_text(host), 1, &addr) == GV_OK && gv_addr_is_loopback(&addr));
}

static void check_policy(struct gv_loading *loading, const char *flag, const char *name)
{
    char names[384] = "";
    size_t len = 0;
    for (const char *const *at = gv_policy_names(); *at != NULL; at++) {
        if (strcmp(*at, name) == 0) {
            return;
        }
        if (len < sizeof names) {
            len += (size_t)snprintf(names + len, sizeof names - len, "%s%s", len == 0 ? "" : ", ",
                                    *at);
        }
    }
    gv_config_error(loading, "%s: there is no policy '%s'; there are %s", flag, name, names);
}

static bool check_url(struct gv_loading *loading, const char *flag, const char *text,
                      char canonical[GV_URI_BYTES_MAX])
{
    struct gv_uri uri;
    enum gv_err err = gv_uri_parse(gv_slice_text(text), &uri);
    if (err == GV_OK) {
        err = gv_uri_format(&uri, canonical);
    }
    if (err == GV_EUNSUPPORTED) {
        gv_config_error(loading, "%s: '%s': only http:// and https:// workers are supported", flag,
                        text);
    } else if (err != GV_OK) {
        gv_config_error(loading, "%s: '%s' is not a URL like http://host:8000", flag, text);
    }
    return err == GV_OK;
}

static void check_urls(struct gv_loading *loading, const char *flag,
                       const struct gv_config_list *list)
{
    struct gv_map seen; /* canonical URLs */
    gv_map_init(&seen, GV_MEM_GENERAL, GV_CONFIG_LIST_MAX, NULL);
    for (size_t i = 0; i < list->count; i++) {
        char url[GV_URI_BYTES_MAX];
        if (!check_url(loading, flag, list->items[i], url)) {
            continue;
        }
        if (gv_map_find(&seen, gv_slice_text(url)) != NULL) {
            gv_config_error(loading, "%s: %s is given twice", flag, url);
        } else if (gv_map_put(&seen, gv_slice_text(url), list->items[i]) != GV_OK) {
            gv_config_error(loading, "out of memory");
        }
    }
    gv_map_deinit(&seen);
}

static bool discovers_workers(const struct gv_config *config)
{
    return is_given(config->discovery_file) || gv_config_selects_workers(config);
}

/* Where the workers of a node come from that was given none. */
static void note_missing_workers(struct gv_loading *loading)
{
    const struct gv_config *config = loading->config;
    if (discovers_workers(config) || config->provider_models.count > 0) {
        return;
    }
    if (config->seeds.count > 0 || config->enable_mesh != 0 || is_given(config->mesh_keyring)) {
        gv_config_notice(loading, "no workers were given; this node learns them from the other "
                                  "nodes of its mesh");
    } else {
        gv_config_notice(loading,
                         "WARNING: no workers were given; every request gets 503 until "
                         "%s added by POST /workers (or given by %s)",
                         config->pd_disaggregation ? "a pair is" : "one is",
                         config->pd_disaggregation ? "--prefill and --decode" : "--worker-urls");
    }
}

static void check_workers(struct gv_loading *loading)
{
    const struct gv_config *config = loading->config;
    char canonical[GV_URI_BYTES_MAX];
    check_urls(loading, "--worker-urls", &config->worker_urls);
    check_urls(loading, "--decode", &config->decode_urls);
    for (size_t i = 0; i < config->prefill_count; i++) {
        (void)check_url(loading, "--prefill", config->prefills[i].url, canonical);
    }
    bool has_pairs = config->prefill_count > 0 || config->decode_urls.count > 0;
    /* With seeds, the nodes on other hosts may list the other pool. */
    if (has_pairs && !discovers_workers(config) && config->seeds.count == 0 &&
        config->worker_wait_ms == 0 &&
        (config->prefill_count == 0 || config->decode_urls.count == 0)) {
        gv_config_error(loading,
                        "PD disaggregation needs at least one --prefill URL and one --decode URL; "
                        "%s is missing",
                        config->prefill_count == 0 ? "--prefill" : "--decode");
    } else if (!has_pairs && config->worker_urls.count == 0) {
        note_missing_workers(loading);
    }
}

static void check_kv_events(struct gv_loading *loading)
{
    const char *text = loading->config->kv_events;
    struct gv_kv_ports ports;
    if (strcmp(text, "auto") != 0 && strcmp(text, "off") != 0 &&
        !gv_kv_ports_parse(gv_slice_text(text), &ports)) {
        gv_config_error(loading,
                        "--kv-events: '%s' is none of auto, off, PORT and PORT/REPLAY_PORT (1 to "
                        "65535), e.g. 5557/5558",
                        text);
    }
}

static void check_kv_pulls(struct gv_loading *loading)
{
    const char *text = loading->config->kv_pulls;
    if (!gv_kv_pulls_parse(gv_slice_text(text), &(uint16_t){0})) {
        gv_config_error(loading,
                        "--kv-pulls: '%s' is neither off nor a port (1 to 65535), e.g. 5710", text);
    }
}

static void check_policies(struct gv_loading *loading)
{
    const struct gv_config *config = loading->config;
    enum gv_assignment assignment;
    check_policy(loading, "--policy", config->policy);
    gv_config_check_pd_protocols(loading);
    if (!gv_assignment_parse(config->assignment_mode, &assignment)) {
        gv_config_error(loading,
                        "--assignment-mode: '%s' is none of random, min_load and min_group",
                        config->assignment_mode);
    }
    if (is_given(config->prefill_policy)) {
        check_policy(loading, "--prefill-policy", config->prefill_policy);
    }
    if (is_given(config->decode_policy)) {
        check_policy(loading, "--decode-policy", config->decode_policy);
    }
    if ((config->block_bytes & (config->block_bytes - 1)) != 0) {
        gv_config_error(loading, "--block-bytes: %u is not a power of two", config->block_bytes);
    }
}

/* For some times 0 means the most that the option allows. */
static void lift_limits(struct gv_config *config)
{
    size_t count;
    const struct gv_option *table = gv_option_table(&count);
    for (size_t i = 0; i < count; i++) {
        if (table[i].zero_means_most) {
            uint64_t *field = (void *)((char *)config + table[i].offset);
            *field = *field > 0 ? *field : (uint64_t)table[i].most * 1000;
        }
    }
}

static void check_times(struct gv_loading *loading)
{
    const struct gv_config *config = loading->config;
    lift_limits(loading->config);
    if (config->retry_initial_backoff_ms > config->retry_max_backoff_ms) {
        gv_config_error(loading, "--retry-initial-backoff-ms is larger than "
                                 "--retry-max-backoff-ms");
    }
    if (config->first_byte_timeout_ms > config->request_timeout_ms) {
        gv_config_error(loading, "--first-byte-timeout-secs is larger than --request-timeout-secs");
    }
    if (config->health_endpoint[0] != '/') {
        gv_config_error(loading, "--health-check-endpoint: '%s' does not begin with '/'",
                        config->health_endpoint);
    }
}

static void check_ports(struct gv_loading *loading)
{
    const struct gv_config *config = loading->config;
    if (config->port != 0 && config->port == config->prometheus_port) {
        gv_config_error(loading, "--port and --prometheus-port are both %u", config->port);
    }
    uint16_t probes = config->health_check_port;
    if (probes != 0 && (probes == config->port || probes == config->prometheus_port ||
                        (config->enable_mesh != 0 && probes == config->mesh_port))) {
        gv_config_error(loading, "--health-check-port %u is another port of this node, too",
                        probes);
    }
    if (config->enable_mesh != 0 && config->mesh_port != 0 &&
        (config->mesh_port == config->port || config->mesh_port == config->prometheus_port)) {
        gv_config_error(loading, "--mesh-port %u is also --%s", config->mesh_port,
                        config->mesh_port == config->port ? "port" : "prometheus-port");
    }
}

static void check_tenants(struct gv_loading *loading)
{
    const struct gv_config *config = loading->config;
    char name[GV_TENANT_NAME_MAX];
    char other[GV_TENANT_NAME_MAX];
    double per_second;
    const struct gv_config_list *limits = &config->tenant_rate_limits;
    for (size_t i = 0; i < limits->count; i++) {
        if (strncmp(limits->items[i], "*=", 2) == 0 &&
            gv_tenant_number_parse(limits->items[i] + 2, GV_TENANT_RATE_MAX, &per_second)) {
            continue;
        }
        if (!gv_tenant_limit_parse(limits->items[i], name, &per_second)) {
            gv_config_error(loading,
                            "--tenant-rate-limit: '%s' is not NAME=RATE with a rate "
                            "above 0 and up to %.0f requests per second",
                            limits->items[i], GV_TENANT_RATE_MAX);
            continue;
        }
        if (!gv_tenant_can_be_named(config) && !gv_tenant_has_key(config, name)) {
            gv_config_error(loading,
                            "--tenant-rate-limit: no key of tenant '%s' is given; add "
                            "--tenant-api-keys %s:KEY",
                            name, name);
        }
        /* limit_rules.c finds the repeats in a long list, by sorting. */
        for (size_t j = 0; j < i && gv_limit_rules_use_rate_limiter(config); j++) {
            if (gv_tenant_limit_parse(limits->items[j], other, &per_second) &&
                strcmp(name, other) == 0) {
                gv_config_error(loading, "--tenant-rate-limit: '%s' is given twice", name);
                break;
            }
        }
    }
}

/* "*" means any origin, which is what happens without a list. */
static void check_origins(struct gv_loading *loading)
{
    const struct gv_config_list *origins = &loading->config->cors_allowed_origins;
    for (size_t i = 0; i < origins->count; i++) {
        if (strcmp(origins->items[i], "*") == 0 && origins->count > 1) {
            gv_config_error(loading, "--cors-allowed-origins: '*' allows any origin; remove it, or "
                                     "the others");
            return;
        }
    }
    if (origins->count == 1 && strcmp(origins->items[0], "*") == 0) {
        gv_config_clear(loading, gv_option_find(gv_slice_text("cors-allowed-origins")));
    }
}

bool gv_config_is_off(struct gv_loading *loading, const char *flag, const char *word)
{
    if (strcmp(word, "on") != 0 && strcmp(word, "off") != 0) {
        gv_config_error(loading, "--%s: '%s' is neither on nor off", flag, word);
    }
    return strcmp(word, "off") == 0;
}

static void check_headers(struct gv_loading *loading)
{
    struct gv_config *config = loading->config;
    config->header_policy_strict = strcmp(config->header_policy, "strict") == 0;
    if (!config->header_policy_strict && strcmp(config->header_policy, "pass") != 0) {
        gv_config_error(loading, "--header-policy: '%s' is not pass or strict",
                        config->header_policy);
    }
    check_origins(loading);
    if (strcmp(config->unknown_model, "pass") == 0) {
        gv_config_error(loading, "--unknown-model pass: remove it; if one model is to serve all "
                                 "names, say which with --model-alias '*=MODEL'");
    } else if (strcmp(config->unknown_model, "load") != 0 &&
               strcmp(config->unknown_model, "refuse") != 0) {
        gv_config_error(loading, "--unknown-model: '%s' is neither load nor refuse",
                        config->unknown_model);
    }
    if (strcmp(config->answer_model, "auto") != 0 && strcmp(config->answer_model, "asked") != 0 &&
        strcmp(config->answer_model, "served") != 0) {
        gv_config_error(loading, "--answer-model: '%s' is not auto, asked or served",
                        config->answer_model);
    }
    if (strcmp(config->stream_usage, "tenants") != 0 && strcmp(config->stream_usage, "all") != 0 &&
        strcmp(config->stream_usage, "off") != 0) {
        gv_config_error(loading, "--stream-usage: '%s' is not tenants, all or off",
                        config->stream_usage);
    }
    (void)gv_config_is_off(loading, "stream-continuation", config->stream_continuation);
    config->hold_tool_calls_off =
        gv_config_is_off(loading, "hold-tool-calls", config->hold_tool_calls);
}

static void check_tenant_path(struct gv_loading *loading, const char *text)
{
    const struct gv_config_list *for_operators = &loading->config->open_engine_paths;
    struct gv_path_rule rule;
    char normal[GV_PATH_BYTES_MAX];
    if (!gv_path_rule_parse(text, &rule) || !gv_path_normalise(rule.path, normal)) {
        gv_config_error(loading,
                        "--open-tenant-paths: '%s' has none of the forms /api/ps, GET:/api/ps and "
                        "/custom/*",
                        text);
    } else if (!rule.is_folder &&
               (gv_path_reach(rule.method, normal) == GV_PATH_ALL ||
                gv_path_is_any(normal, for_operators->items, for_operators->count))) {
        gv_config_error(loading,
                        "--open-tenant-paths: '%s' goes to all workers and needs the key of an "
                        "operator; leave it out here",
                        text);
    }
}

static void check_paths(struct gv_loading *loading)
{
    const struct gv_config *config = loading->config;
    if (strcmp(config->forward_paths, "all") != 0 && strcmp(config->forward_paths, "known") != 0) {
        gv_config_error(loading, "--forward-paths: '%s' is neither all nor known",
                        config->forward_paths);
    }
    for (size_t i = 0; i < config->open_tenant_paths.count; i++) {
        check_tenant_path(loading, config->open_tenant_paths.items[i]);
    }
    for (size_t i = 0; i < config->open_engine_paths.count; i++) {
        char normal[GV_PATH_BYTES_MAX];
        const char *path = config->open_engine_paths.items[i];
        if (!gv_path_normalise(gv_slice_text(path), normal)) {
            gv_config_error(loading,
                            "--open-engine-paths: '%s' is not a path such as /start_profile", path);
        }
    }
}

/* A certificate and its key must be given together. */
static void check_identity(struct gv_loading *loading, const char *cert_flag, const char *cert,
                           const char *key_flag, const char *key)
{
    if (is_given(cert) != is_given(key)) {
        gv_config_error(loading, "%s needs %s", is_given(cert) ? cert_flag : key_flag,
                        is_given(cert) ? key_flag : cert_flag);
    }
}

/* --print-config writes an empty list for "none", so a template that left one is no error. */
static void warn_of_no_authority(struct gv_loading *loading, const char *name, const char *cert)
{
    size_t count;
    const struct gv_option *option = gv_option_find(gv_slice_text(name));
    const struct gv_config_list *list =
        (const void *)((const char *)loading->config + option->offset);
    bool is_set = loading->origins[option - gv_option_table(&count)] != GV_ORIGIN_DEFAULT;
    if (is_set && list->count == 0 && is_given(cert)) {
        gv_config_notice(loading,
                         "WARNING: %s is an empty list, so clients need no certificate; remove it "
                         "if this is meant",
                         name);
    }
}

static void check_tls(struct gv_loading *loading)
{
    const struct gv_config *config = loading->config;
    check_identity(loading, "--tls-cert-path", config->tls_cert_path, "--tls-key-path",
                   config->tls_key_path);
    check_identity(loading, "--admin-tls-cert-path", config->admin_tls_cert_path,
                   "--admin-tls-key-path", config->admin_tls_key_path);
    check_identity(loading, "--client-cert-path", config->client_cert_path, "--client-key-path",
                   config->client_key_path);
    if (config->tls_client_ca_paths.count > 0 && !is_given(config->tls_cert_path)) {
        gv_config_error(
            loading, "--tls-client-ca-path needs --tls-cert-path: client certificates require TLS");
    }
    warn_of_no_authority(loading, "tls-client-ca-path", config->tls_cert_path);
    warn_of_no_authority(loading, "admin-tls-client-ca-path", config->admin_tls_cert_path);
    if (config->admin_tls_client_ca_paths.count > 0 && !is_given(config->admin_tls_cert_path)) {
        gv_config_error(loading, "--admin-tls-client-ca-path needs --admin-tls-cert-path");
    }
    if (strcmp(config->tls_client_auth, "required") != 0 &&
        strcmp(config->tls_client_auth, "optional") != 0) {
        gv_config_error(loading, "--tls-client-auth: '%s' is neither required nor optional",
                        config->tls_client_auth);
    }
}

static bool is_name(const char *text)
{
    return text[strspn(
               text, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-")] == '\0';
}

/* Convert "http://host:39527/", the form of the SMG router, to "host:39527". */
static void trim_seeds(struct gv_config *config)
{
    for (size_t i = 0; i < config->seeds.count; i++) {
        char *seed = config->seeds.items[i];
        char *behind = strstr(seed, "://");
        if (behind != NULL) {
            memmove(seed, behind + 3, strlen(behind + 3) + 1);
            size_t len = strlen(seed);
            if (len > 0 && seed[len - 1] == '/') {
                seed[len - 1] = '\0';
            }
        }
    }
}

/* The first seed that is not on this host, judging by its text; NULL: there is none. */
static const char *distant_seed(const struct gv_config *config)
{
    for (size_t i = 0; i < config->seeds.count; i++) {
        const char *seed = config->seeds.items[i];
        struct gv_addr addr;
        bool is_near = strcmp(seed, "localhost") == 0 || strncmp(seed, "localhost:", 10) == 0;
        if (gv_addr_parse(gv_slice_text(seed), config->mesh_port == 0 ? 1 : config->mesh_port,
                          &addr) == GV_OK) {
            is_near = gv_addr_is_loopback(&addr);
        }
        if (!is_near) {
            return seed;
        }
    }
    return NULL;
}

static void check_mesh(struct gv_loading *loading)
{
    struct gv_config *config = loading->config;
    bool has_keys = is_given(config->mesh_keyring);
    if (config->seeds.count > 0 || has_keys) {
        config->enable_mesh = 1;
    }
    if (!is_name(config->node_name)) {
        gv_config_error(loading,
                        "--node-name: '%s' may contain only letters, digits, '.', '_', '-'",
                        config->node_name);
    }
    if (!is_name(config->cluster_id)) {
        gv_config_error(loading,
                        "--cluster-id: '%s' may contain only letters, digits, '.', '_', '-'",
                        config->cluster_id);
    }
    trim_seeds(config);
    if (config->enable_mesh == 0) {
        return;
    }
    if (config->mesh_insecure != 0 && !is_given(config->mesh_host)) {
        char *host = gv_mem_copy_text(GV_MEM_GENERAL, config->host);
        if (host == NULL) {
            gv_config_error(loading, "out of memory");
            return;
        }
        gv_mem_free(GV_MEM_GENERAL, config->mesh_host);
        config->mesh_host = host;
    }
    if (has_keys || config->mesh_insecure != 0) {
        return;
    }
    static const char mend[] = "make a key ring and give it to every node with --mesh-keyring "
                               "FILE, or trust everybody who reaches the port: --mesh-insecure";
    const char *distant = distant_seed(config);
    if (is_given(config->mesh_advertise_host) && !is_loopback(config->mesh_advertise_host)) {
        gv_config_error(loading,
                        "--mesh-advertise-host %s tells other hosts to come here, and without "
                        "--mesh-keyring the mesh stays on 127.0.0.1: %s",
                        config->mesh_advertise_host, mend);
    } else if (is_given(config->mesh_host) && !is_loopback(config->mesh_host)) {
        gv_config_error(loading, "--mesh-host %s without --mesh-keyring: %s", config->mesh_host,
                        mend);
    } else if (config->router_selector.count > 0 && !is_given(config->mesh_host)) {
        gv_config_error(
            loading,
            "--router-selector finds other hosts, and without --mesh-keyring the mesh stays on "
            "127.0.0.1: %s",
            mend);
    } else if (distant != NULL) {
        gv_config_error(loading,
                        "--seeds %s is another host, and without --mesh-keyring the mesh stays "
                        "on 127.0.0.1: %s",
                        distant, mend);
    }
}

static void check_cluster_tls_name(struct gv_loading *loading)
{
    const char *name = loading->config->cluster_tls_name;
    struct gv_uri uri = {.port = 0};
    if (is_given(name) && !gv_uri_set_host(&uri, gv_slice_text(name))) {
        gv_config_error(
            loading, "--cluster-tls-name: '%s' is not a host name such as router.internal", name);
    }
}

static void check_access(struct gv_loading *loading)
{
    static const char *const modes[] = {[GV_ADMIN_ACCESS_LOCAL] = "local",
                                        [GV_ADMIN_ACCESS_OPERATORS] = "operators",
                                        [GV_ADMIN_ACCESS_CLIENTS] = "clients"};
    struct gv_config *config = loading->config;
    config->has_api_keys =
        config->api_keys.count + config->tenant_api_keys.count + config->control_keys.count > 0;
    for (size_t i = 0; i < sizeof modes / sizeof modes[0]; i++) {
        if (strcmp(config->admin_access, modes[i]) == 0) {
            config->admin_access_mode = (enum gv_admin_access)i;
            return;
        }
    }
    gv_config_error(loading, "--admin-access: '%s' is not local, operators or clients",
                    config->admin_access);
}

static void check_proxies(struct gv_loading *loading)
{
    const struct gv_config_list *proxies = &loading->config->trusted_proxies;
    struct gv_network network;
    for (size_t i = 0; i < proxies->count; i++) {
        if (!gv_network_parse(gv_slice_text(proxies->items[i]), &network)) {
            gv_config_error(
                loading,
                "--trusted-proxies: '%s' is not an IP address or a network such as 10.0.0.0/8",
                proxies->items[i]);
        }
    }
}

void gv_config_check(struct gv_loading *loading)
{
    gv_key_sources_settle(loading->config);
    gv_config_sort_tenant_keys(loading);
    gv_config_check_providers(loading);
    gv_config_check_discovery(loading);
    check_workers(loading);
    check_policies(loading);
    check_kv_events(loading);
    check_kv_pulls(loading);
    gv_config_check_roles(loading);
    check_times(loading);
    check_mesh(loading);
    check_ports(loading);
    check_cluster_tls_name(loading);
    check_access(loading);
    gv_config_check_trace(loading);
    check_headers(loading);
    check_paths(loading);
    check_tenants(loading);
    gv_config_check_terms(loading);
    gv_config_check_limit_rules(loading);
    gv_config_check_model_options(loading);
    gv_config_check_tenant_models(loading);
    check_tls(loading);
    check_proxies(loading);
    gv_lenient_warn_of_joined_items(loading);
}
