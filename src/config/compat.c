/*
 * compat.c - the command lines of SMG, sglang-router and vllm-router, where they differ from ours.
 *
 * A flag of theirs is one of these:
 *   - another name of an option: `foreign_names` in its row. It also works as a key of the
 *     configuration file.
 *   - without a counterpart: flags[]. It is ignored with a note if nothing is lost. It is an error
 *     that says what to do instead if the user relies on it; --compat=warn makes it a note.
 *   - a short form for several settings: flags[], too.
 *
 * flags[] also has the options that were removed from this program.
 *
 * words[] has values that have another name here, and unbounded[] the options for which they take
 * numbers beyond our range.
 */
#include "config/config_internal.h"

#include "grapevine/config/variable.h"

#include <stddef.h>
#include <string.h>

static bool has_name(const char *names, struct gv_slice name)
{
    struct gv_slice one;
    while (gv_option_next_word(&names, &one)) {
        if (gv_option_is_name(name, (const char *)one.data, one.len)) {
            return true;
        }
    }
    return false;
}

const struct gv_option *gv_compat_option(struct gv_slice name)
{
    size_t count;
    const struct gv_option *table = gv_option_table(&count);
    for (size_t i = 0; i < count; i++) {
        if (table[i].foreign_names != NULL && has_name(table[i].foreign_names, name)) {
            return &table[i];
        }
    }
    return NULL;
}

/* ---- other names of values ---- */

#define POLICIES     "policy prefill-policy decode-policy"
#define SESSION_KEYS "routing-key-headers=x-smg-routing-key x-session-id x-user-id x-tenant-id"

static const struct {
    const char *options; /* separated by spaces */
    const char *word;
    const char *means;
    const char *settings; /* as in struct gv_compat */
} words[] = {
    {POLICIES, "consistent_hash", "consistent_hashing", SESSION_KEYS},
    {POLICIES, "rendezvous_hash", "consistent_hashing", SESSION_KEYS},
    {POLICIES, "sticky_least_loaded", "manual", SESSION_KEYS ";assignment-mode=min_group"},
    {POLICIES, "kv_aware", "prefix_cost", NULL},
    {"assignment-mode", "delegate", "min_load", NULL},
    {"pd-protocol", "nixl", "vllm", NULL},
    {"pd-protocol", "mooncake", "vllm-mooncake", NULL},
    {"log-level", "critical", "error", NULL},
};

const char *gv_compat_translate(struct gv_loading *loading, const struct gv_option *option,
                                struct gv_slice value, const char *named)
{
    for (size_t i = 0; i < sizeof words / sizeof words[0]; i++) {
        if (gv_slice_equal_nocase(value, gv_slice_text(words[i].word)) &&
            has_name(words[i].options, gv_slice_text(option->name))) {
            gv_config_notice(loading, "%s: '%s' is taken as %s", named, words[i].word,
                             words[i].means);
            gv_compat_apply(loading, words[i].settings);
            return words[i].means;
        }
    }
    return NULL;
}

/* ---- numbers beyond our ranges ---- */

/* People switch a feature off there with a huge number. `tools/compare-routers ranges` finds these
 * options. Small values that let no request through there either, such as a timeout of 0 for health
 * checks, stay errors. */
static const struct {
    const char *options; /* separated by spaces */
    bool takes_less;     /* not only more than our range */
} unbounded[] = {
    {"request-timeout-secs pool-idle-timeout-secs client-idle-timeout-secs "
     "client-head-timeout-secs client-body-timeout-secs max-payload-size max-concurrent-requests "
     "queue-size rate-limit-tokens-per-second balance-abs-threshold balance-rel-threshold "
     "balance-token-usage-threshold overload-token-usage-threshold "
     "worker-overload-waiting-requests sse-keepalive-secs retry-max-retries "
     "retry-initial-backoff-ms retry-max-backoff-ms retry-backoff-multiplier cb-failure-threshold "
     "cb-success-threshold cb-timeout-duration-secs cb-window-duration-secs "
     "health-check-timeout-secs load-monitor-interval shutdown-grace-period-secs drain-settle-secs",
     false},
    {"prefix-token-count prefix-hash-load-factor max-tree-size manual-max-idle-secs "
     "queue-timeout-secs health-check-interval-secs health-failure-threshold "
     "health-success-threshold rl-control-timeout-secs rl-fanout-concurrency",
     true},
};

double gv_compat_clamp(struct gv_loading *loading, const struct gv_option *option, double number,
                       const char *named)
{
    for (size_t i = 0; i < sizeof unbounded / sizeof unbounded[0]; i++) {
        bool is_less = number < option->least && unbounded[i].takes_less;
        if ((number > option->most || is_less) &&
            has_name(unbounded[i].options, gv_slice_text(option->name))) {
            double nearest = is_less ? option->least : option->most;
            gv_config_notice(loading, "%s: %.15g is taken as %.15g, the %s that is allowed", named,
                             number, nearest, is_less ? "least" : "most");
            return nearest;
        }
    }
    return number;
}

/* ---- settings that follow from a flag or value ---- */

static void apply(struct gv_loading *loading, const char *name, size_t name_len, const char *value)
{
    size_t count;
    const struct gv_option *option = gv_option_find(gv_slice_of(name, name_len));
    size_t index = (size_t)(option - gv_option_table(&count));
    if (loading->origins[index] == GV_ORIGIN_DEFAULT) { /* the user has not said otherwise */
        gv_config_clear(loading, option);
        gv_config_set(loading, option, value, GV_ORIGIN_DEFAULT, option->name);
    }
}

void gv_compat_apply(struct gv_loading *loading, const char *settings)
{
    while (settings != NULL && *settings != '\0') {
        char value[128];
        size_t name_len = strcspn(settings, "=");
        const char *text = settings + name_len + 1;
        size_t len = strcspn(text, ";");
        (void)gv_slice_copy_text(gv_slice_of(text, len), value, sizeof value);
        apply(loading, settings, name_len, value);
        settings = text + len + (text[len] == ';' ? 1 : 0);
    }
}

/* ---- flags without a counterpart ---- */

#define NOTE(flags, why) {.names = (flags), .kind = GV_COMPAT_NOTE, .text = (why)}
#define NOTE_SWITCH(flags, why)                                                                    \
    {.names = (flags), .kind = GV_COMPAT_NOTE, .is_switch = true, .text = (why)}
#define ERROR(flags, advice) {.names = (flags), .kind = GV_COMPAT_ERROR, .text = (advice)}
#define ERROR_SWITCH(flags, advice)                                                                \
    {.names = (flags), .kind = GV_COMPAT_ERROR, .is_switch = true, .text = (advice)}
/* An error unless the value is one of `values`, which ask for what happens here anyway. */
#define ERROR_UNLESS(flags, values, advice)                                                        \
    {.names = (flags), .kind = GV_COMPAT_ERROR, .harmless = (values), .text = (advice)}

static const char no_roles[] =
    "use --api-key for clients and --control-plane-api-keys for operators";
static const char no_tokens[] = "prompts are compared as bytes; no tokenizer is needed";
static const char no_parser[] = "the engine parses what its model says; set its own parsers";
static const char no_history[] = "stored conversations are the worker's business";
static const char no_media[] = "images and other media are fetched and prepared by the engine";
static const char no_plugins[] = "there are no plug-ins; let a proxy in front do this";
static const char no_encode_pool[] = "there is no pool for encoding; prefill workers do it";
static const char one_way[] = "the KV cache goes only from prefill to decode workers";
static const char no_mesh_tls[] = "nodes know each other by the keys of --mesh-keyring FILE";
static const char own_prediction[] =
    "what engines have cached follows from the requests that they were given";
static const char own_costs[] = "the speed and load of engines are measured";
static const char own_limits[] = "workers are added and removed at once; there is no queue";
static const char always_watched[] =
    "engines that stop responding are ejected; see --worker-silence-timeout-secs";
static const char always_probed[] = "workers may come up at any time; they are probed until they "
                                    "are ready";
static const char always_polled[] = "set how often with --load-monitor-interval; 0 means never";
static const char always_recovers[] =
    "unready workers get no requests, and get them again when they are ready";

static const struct gv_compat flags[] = {
    /* Removed options. --print-config of 0.7.0 has written the default into people's files. */
    {.names = "error-codes",
     .variable = "GRAPEVINE_ERROR_CODES",
     .kind = GV_COMPAT_ERROR,
     .harmless = "0.2",
     .text = "remove it; clients always get the codes of docs/reference/errors.md"},

    /* short forms */
    {.names = "vllm-pd-disaggregation",
     .kind = GV_COMPAT_SETTINGS,
     .is_switch = true,
     .text = "pd-disaggregation=true;pd-protocol=vllm"},
    {.names = "intra-node-data-parallel-size",
     .kind = GV_COMPAT_SETTINGS,
     .harmless = "1 0",
     .text = "dp-aware=true"},
    {.names = "worker-overload-protection",
     .kind = GV_COMPAT_SETTINGS,
     .is_switch = true,
     .text = "worker-overload-waiting-requests=8;overload-token-usage-threshold=0.8"},

    /* choosing a worker */
    NOTE("eviction-interval eviction-interval-secs",
         "tries are kept under --trie-memory-bytes all the time"),
    NOTE("block-size", "prompts are compared in blocks of --block-bytes bytes"),
    NOTE("cache-boundaries cache-index cache-ttl-secs kv-index overlap-decay selection-policy "
         "selection-temperature selection-accounting-ttl-ms router-temperature",
         own_prediction),
    NOTE("kv-event-source kv-event-replay-source kv-event-block-size kv-event-model pd-kv-events",
         "engines are asked for the ports of their KV cache events; --kv-events names others"),
    NOTE("kv-penalty-host kv-penalty-external kv-penalty-disk",
         "the time to load a prefix from each tier is measured"),
    NOTE("kv-aware-session-affinity-ttl-secs", own_prediction),
    NOTE("least-load-kv-pressure-weight least-load-default-throughput "
         "least-load-mean-prefill-tokens power-of-two-load-metric worker-warmup-secs "
         "worker-warmup-share worker-warmup-blocks worker-warmup-thin-ratio "
         "worker-warmup-divert-every program-scheduling-config-json",
         own_costs),
    NOTE_SWITCH("enable-program-scheduling", own_costs),
    NOTE("prefix-hash-balance-abs-threshold", "--prefix-hash-load-factor alone bounds the load"),
    NOTE("bucket-adjust-interval-secs", "the buckets follow the lengths of prompts at once"),
    NOTE_SWITCH("dp-minimum-tokens-scheduler",
                "the policy chooses among the ranks of an engine, and looks at the load of each"),
    NOTE_SWITCH("enable-igw", "several models at once need no switch"),
    NOTE_SWITCH("mini-lb", "there is one kind of router"),
    ERROR("served-model-name",
          "give the worker the other name, too (vLLM: --served-model-name A B), or rewrite it in "
          "front of grapevine"),

    /* workers */
    NOTE("worker-startup-timeout-secs worker-startup-delay-secs worker-startup-delay",
         always_probed),
    NOTE("worker-startup-check-interval", "workers that are not ready are probed each second"),
    NOTE("worker-stall-secs worker-wedge-secs worker-stale-secs", always_watched),
    NOTE_SWITCH("disable-worker-overload-protection",
                "it is off without --worker-overload-waiting-requests"),
    NOTE_SWITCH("disable-load-monitoring", always_polled),
    NOTE_SWITCH("remove-unhealthy-workers no-remove-unhealthy-workers worker-auto-recovery "
                "no-worker-auto-recovery",
                always_recovers),
    NOTE("job-queue-capacity job-queue-concurrency", own_limits),
    NOTE_SWITCH("upstream-http2", "workers are asked over HTTP/1.1, on connections that are kept"),
    NOTE("backend runtime", "the kind of a worker is found by asking it"),
    NOTE("zmq-engine-count", "workers are asked over HTTP"),
    ERROR_SWITCH("worker-overload-shed",
                 "the least loaded worker gets the request; --max-concurrent-requests refuses more "
                 "than that many"),
    ERROR_SWITCH("engine-metrics",
                 "let Prometheus read the engines' own /metrics; what the router asks them is in "
                 "/get_loads"),
    NOTE("discovery-check-interval-secs",
         "pods are watched, and --discovery-file is looked at every second"),
    NOTE("kv-connector-annotation kv-engine-id-annotation",
         "--pd-protocol names the connector of all workers"),

    /* prefill and decode */
    ERROR_SWITCH("epd-disaggregation", no_encode_pool),
    ERROR("encode encode-policy encode-selector", no_encode_pool),
    ERROR("vllm-discovery-address",
          "workers do not announce themselves: give them with --prefill URL and --decode URL, and "
          "start them with NixlConnector or MooncakeConnector in place of P2pNcclConnector"),
    NOTE_SWITCH("pd-bidirectional-kv", one_way), /* this and the next: prime-rl's vllm-router */
    NOTE("pd-bidirectional-ttl-secs", one_way),
    NOTE("pd-admission-wait-secs prefill-queue-size prefill-queue-timeout-secs",
         "admission control also applies to PD disaggregation; limit that with --max-wait-secs"),
    ERROR_UNLESS("prefill-max-inflight-requests-per-worker", "-1 0",
                 "limit the requests of all workers with --max-concurrent-requests"),

    /* requests */
    NOTE("max-buffered-request-bytes", "bodies are kept for retries within --max-buffer-memory"),
    NOTE("model-path tokenizer-path chat-template tokenizer-cache-l0-max-entries "
         "tokenizer-cache-l0-max-memory tokenizer-cache-l1-max-memory",
         no_tokens),
    NOTE_SWITCH("disable-tokenizer-autoload tokenizer-cache-enable-l0 tokenizer-cache-enable-l1",
                no_tokens),
    NOTE("parser reasoning-parser tool-call-parser", no_parser),
    NOTE("multimodal-tensor-transport multimodal-shm-min-bytes multimodal-max-inflight-bytes "
         "mm-processing mm-pixel-cache-mb rdma-listen-ip rdma-slot-ttl-s webrtc-bind-addr "
         "webrtc-stun-server",
         no_media),
    NOTE_SWITCH("mm-pixel-rdma mm-allow-private-media-hosts log-mm-timing", no_media),
    ERROR("mm-allowed-media-domains",
          "engines fetch media themselves; limit them (vLLM: --allowed-media-domains)"),
    ERROR("mm-per-request-image-limit",
          "engines count images themselves; limit them (vLLM: --limit-mm-per-prompt)"),
    NOTE("history-backend history-memory-max-responses history-memory-max-items "
         "history-memory-retention-secs max-background-responses schema-config "
         "storage-context-headers",
         no_history),
    NOTE("oracle-wallet-path oracle-tns-alias oracle-connect-descriptor oracle-dsn oracle-username "
         "oracle-user oracle-password oracle-pool-min oracle-pool-max oracle-pool-timeout-secs "
         "postgres-db-url postgres-pool-max postgres-pool-max-size postgres-op-timeout-secs "
         "redis-url redis-pool-max redis-pool-max-size redis-retention-days redis-op-timeout-secs",
         no_history),
    NOTE_SWITCH("oracle-external-auth", no_history),
    ERROR("mcp-config-path", "let an agent in front of grapevine call tools"),
    ERROR_SWITCH("enable-wasm", no_plugins),
    ERROR("storage-hook-wasm-path wasm-middleware wasm-middleware-sha256 wasm-middleware-route",
          no_plugins),

    /* keys, tenants and the mesh */
    ERROR("jwt-issuer jwt-audience jwt-jwks-uri jwt-role-mapping jwt-role-claim", no_roles),
    ERROR("api-key-validation-urls", "give the keys themselves, with --api-key-file FILE"),
    NOTE_SWITCH("tenant-rate-limit-enabled", "--tenant-rate-limit-config applies if it is given"),
    {.names = "priority-scheduler-enabled",
     .kind = GV_COMPAT_SETTINGS,
     .is_switch = true,
     .text = "admission=on"},
    NOTE("priority-scheduler-config",
         "classes need no sizes; give tenants --tenant-max-class and --tenant-max-wait-secs"),
    NOTE("priority-scheduler-tenant-metric-top-n",
         "metrics name the tenants that have a key, a weight, a class or a maximum queue time"),
    NOTE_SWITCH("control-plane-audit-enabled disable-audit-logging",
                "changes by operators are always logged, as admin.audit"),
    ERROR("mesh-tls-ca-cert mesh-tls-cert mesh-tls-key", no_mesh_tls),

    /* watching */
    NOTE("prometheus-duration-buckets", "the buckets are fixed, from 1 ms to 600 s"),
    NOTE("log-dir", "lines go to stderr; let the supervisor keep them"),
    NOTE("jemalloc-prof-dir", "gv_memory_bytes in /metrics shows what memory is used for"),
    NOTE_SWITCH("profile", "the engines have their own profilers"),
    NOTE("otel-excluded-paths", "only requests for workers are traced, never probes or metrics"),
};

const struct gv_compat *gv_compat_find(struct gv_slice name)
{
    for (size_t i = 0; i < sizeof flags / sizeof flags[0]; i++) {
        if (has_name(flags[i].names, name)) {
            return &flags[i];
        }
    }
    return NULL;
}

void gv_compat_take(struct gv_loading *loading, const struct gv_compat *compat, const char *named,
                    struct gv_slice value)
{
    /* A limit of -1 means no limit, which is what a router without this option does. */
    bool is_harmless =
        gv_slice_is(value, "-1") || (compat->harmless != NULL && has_name(compat->harmless, value));
    if (compat->kind == GV_COMPAT_SETTINGS) {
        gv_compat_apply(loading, is_harmless ? NULL : compat->text);
    } else if (compat->kind == GV_COMPAT_NOTE || is_harmless) {
        gv_config_notice(loading, "%s has no effect: %s", named, compat->text);
    } else if (loading->compat_warns) {
        gv_config_notice(loading, "%s is not supported and is ignored: %s", named, compat->text);
    } else {
        gv_config_error(loading, "%s is not supported: %s (--compat=warn ignores it)", named,
                        compat->text);
    }
}

/* ---- commands and variables ---- */

void gv_compat_take_variables(struct gv_loading *loading, char **environment)
{
    for (size_t i = 0; i < sizeof flags / sizeof flags[0]; i++) {
        const char *name = flags[i].variable;
        const char *text = name != NULL ? gv_config_variable(environment, name) : NULL;
        struct gv_slice value = gv_variable_unquote(gv_slice_text(text != NULL ? text : ""));
        if (value.len > 0) {
            gv_compat_take(loading, &flags[i], name, value);
        }
    }
}

bool gv_compat_is_start(const char *word)
{
    return strcmp(word, "launch") == 0 || strcmp(word, "start") == 0;
}

bool gv_compat_starts_engines(const char *word)
{
    return strcmp(word, "serve") == 0 || strcmp(word, "server") == 0;
}
