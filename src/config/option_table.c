/*
 * option_table.c - every option: its flag, type, default, range and help.
 */
#include "grapevine/config/option.h"

#include "config/config_internal.h"

#include <stddef.h>

#define AT(field) offsetof(struct gv_config, field)
#define DAY_S     86400.0
#define WEEK_S    604800.0
#define GIB       1073741824.0
#define MANY      1000000.0

#define ROW(flag, kind, in, field, text, from, to, sentence)                                       \
    {                                                                                              \
        .name = (flag), .type = GV_OPTION_##kind, .group = GV_OPTION_##in, .offset = AT(field),    \
        .default_text = (text), .least = (from), .most = (to), .help = (sentence)                  \
    }
#define ALIASED(flag, others, kind, in, field, text, from, to, sentence)                           \
    {                                                                                              \
        .name = (flag), .aliases = (others), .type = GV_OPTION_##kind, .group = GV_OPTION_##in,    \
        .offset = AT(field), .default_text = (text), .least = (from), .most = (to),                \
        .help = (sentence)                                                                         \
    }
#define SECRET(flag, kind, in, field, from, to, sentence)                                          \
    {                                                                                              \
        .name = (flag), .type = GV_OPTION_##kind, .group = GV_OPTION_##in, .is_secret = true,      \
        .offset = AT(field), .default_text = "", .least = (from), .most = (to), .help = (sentence) \
    }
#define GUARD(flag, kind, in, field, from, to, sentence)                                           \
    {                                                                                              \
        .name = (flag), .type = GV_OPTION_##kind, .group = GV_OPTION_##in, .is_guard = true,       \
        .offset = AT(field), .default_text = "", .least = (from), .most = (to), .help = (sentence) \
    }
#define WORD(flag, in, field, text, from, to, sentence)                                            \
    {                                                                                              \
        .name = (flag), .type = GV_OPTION_TEXT, .group = GV_OPTION_##in, .is_word = true,          \
        .offset = AT(field), .default_text = (text), .least = (from), .most = (to),                \
        .help = (sentence)                                                                         \
    }

static const struct gv_option table[] = {
    ROW("host", TEXT, SERVING, host, "0.0.0.0", 1, 255, "Address to serve clients on."),
    ROW("port", PORT, SERVING, port, "30000", 0, 65535,
        "Port to serve clients on; 0 lets the kernel choose, and the start line says which."),
    ROW("reuse-port", SWITCH, SERVING, reuse_port, "false", 0, 1,
        "Share --port with a process that does so, too: for a hand-over from an old process to a "
        "new one; without it a taken port is refused."),
    ROW("threads", COUNT, SERVING, threads, "0", 0, 1024,
        "Loops that carry requests; 0 means one per core."),
    ROW("spin-us", COUNT, SERVING, spin_us, "0", 0, 1000000,
        "Microseconds that a loop looks for more after bytes came, before it sleeps: lower latency "
        "for a core that is never given away; 0: sleep at once."),
    ROW("tcp-keepalive-secs", COUNT, SERVING, tcp_keepalive_s, "30", 0, 32767,
        "Silence after which the kernel of a client or worker is asked whether it is there; it has "
        "half a minute to answer; 0: never asked."),
    ROW("worker-urls", LIST, SERVING, worker_urls, "", 0, 16384,
        "Workers to begin with, up to 16,384, e.g. http://10.0.0.1:8000; others can be added by "
        "POST /workers."),
    SECRET(
        "api-key", KEYS, SERVING, api_keys, 1, 4096,
        "Key that clients must show as 'Authorization: Bearer KEY'; several may be given; without "
        "one everybody may ask."),
    SECRET("api-key-file", KEY_FILE, SERVING, api_keys, 0, 0,
           "File with one client key per line; keeps keys out of the process list. vinectl reads "
           "the same variable, unless VINECTL_API_KEY_FILE is set."),
    SECRET("tenant-api-keys", KEYS, SERVING, tenant_api_keys, 1, 4096,
           "Key of a tenant, written NAME:KEY; several may be given, also several for one name. "
           "Clients may show it as they may --api-key; the admin port does not take it."),
    SECRET(
        "tenant-api-keys-file", KEY_FILE, SERVING, tenant_api_keys, 0, 0,
        "File with one NAME:KEY per line, or NAME@KEY_NAME:KEY to name the key in the access log."),
    ROW("tenant-rate-limit", LIST, SERVING, tenant_rate_limits, "", 0, 256,
        "Requests per second that all nodes together let a tenant send, written NAME=RATE; more "
        "get 429. The name * gives the default for each tenant."),
    ROW("tenant-token-limit", LIST, SERVING, tenant_token_limits, "", 0, 512,
        "Tokens per minute that all nodes together let a tenant use, written NAME=TOKENS or "
        "NAME:MODEL=TOKENS; more get 429. The name * gives the default for each tenant."),
    ROW("tenant-rate-limit-config", TEXT, SERVING, limit_file, "", 0, 4096,
        "File in SMG's YAML format with tokens and requests per minute, by tenant and model."),
    SECRET(
        "control-plane-api-keys", KEYS, SERVING, control_keys, 1, 4096,
        "Key of an operator as ID:NAME:ROLE:KEY; with one, /workers and all other administration "
        "take only such keys: ROLE admin may change, user only read; several may be given."),
    SECRET("control-plane-api-keys-file", KEY_FILE, SERVING, control_keys, 0, 0,
           "File with one ID:NAME:ROLE:KEY per line."),
    SECRET(
        "worker-api-key", TEXT, SERVING, worker_api_key, 1, 4096,
        "Key shown to the workers given by flags; without one they get the --api-key, if there is "
        "exactly one."),
    SECRET("worker-api-key-file", KEY_FILE, SERVING, worker_api_key, 0, 0,
           "File with the key shown to the workers given by flags."),
    SECRET("worker-admin-api-key", TEXT, SERVING, worker_admin_api_key, 1, 4096,
           "Key shown to workers for what goes to all of them, such as /flush_cache and adapters, "
           "and for aborts: the --admin-api-key of SGLang."),
    SECRET("worker-admin-api-key-file", KEY_FILE, SERVING, worker_admin_api_key, 0, 0,
           "File with the key shown to workers on their admin routes."),
    ROW("model", TEXT, SERVING, model, "", 0, 255,
        "Model of workers given by flags that do not tell theirs."),
    WORD(
        "unknown-model", SERVING, unknown_model, "pass", 1, 16,
        "What happens to a model name that no worker lists: 'pass', workers get the request if all "
        "serve one and the same model; or 'refuse', it gets 404."),
    ROW("model-alias", LIST, SERVING, model_aliases, "", 0, 530,
        "Another name for a model, written ALIAS=NAME; several may be given."),
    ROW("model-split", LIST, SERVING, model_splits, "", 0, 530,
        "One side of a name that is split among models, written NAME=TARGET:WEIGHT, e.g. "
        "coder=old:90 coder=new:10."),
    ROW("model-fallback", LIST, SERVING, model_fallbacks, "", 0, 530,
        "Model that takes the requests of another that has no worker or too long a queue, written "
        "NAME=TARGET."),
    ROW("model-fallback-wait-secs", SECONDS, SERVING, fallback_wait_ms, "0", 0, 3600,
        "Wait in a model's queue from which its --model-fallback is used; 0: only while it has no "
        "worker."),
    ROW("model-memory-secs", SECONDS, SERVING, model_memory_ms, "3600", 0, WEEK_S,
        "How long a model whose last worker has gone is answered with 503 and reported with 0 "
        "ready "
        "workers; after that its name is unknown."),
    WORD(
        "forward-paths", SERVING, forward_paths, "all", 1, 16,
        "Which paths go to workers besides those that the router answers: 'all'; or 'known', those "
        "that engines are known to serve, others get 404."),
    ROW("open-engine-paths", LIST, SERVING, open_engine_paths, "", 0, 256,
        "Paths that administer engines and are otherwise refused, e.g. /start_profile; a request "
        "to one goes to all workers and needs the key of an operator."),
    ROW("open-tenant-paths", LIST, SERVING, open_tenant_paths, "", 0, 256,
        "Paths of engines that tenants reach besides those known to be harmless, e.g. /api/ps, "
        "GET:/v1/loads or /custom/*; a request to one goes to one worker."),
    WORD("error-codes", SERVING, error_codes, "0.2", 1, 16,
         "The version whose error codes clients get: '0.2', or '0.1', in which six of them had "
         "other names."),
    ROW("max-payload-size", SIZE, SERVING, max_payload_bytes, "536870912", 1024, 64 * GIB,
        "Largest request body in bytes; larger ones get 413."),
    ROW("max-unpacked-size", SIZE, SERVING, max_unpacked_bytes, "67108864", 1024, 64 * GIB,
        "Largest size in bytes to which a compressed request body may unpack, within "
        "--max-payload-size; larger ones get 413."),
    ROW("max-buffer-memory", SIZE, SERVING, max_buffer_bytes, "0", 0, 1024 * GIB,
        "Bytes that the bodies and answers of all requests may use together; when they do, further "
        "bodies get 503; 0: half of the machine's or container's memory."),
    ROW("request-timeout-secs", SECONDS, SERVING, request_timeout_ms, "1800", 1, WEEK_S,
        "Longest time for one request in all."),
    ROW("connect-timeout-secs", SECONDS, SERVING, connect_timeout_ms, "10", 0.001, 3600,
        "Longest time to connect to a worker."),
    ROW("first-byte-timeout-secs", SECONDS, SERVING, first_byte_timeout_ms, "0", 0, WEEK_S,
        "Longest wait for the first output of a worker; 0 means the request timeout."),
    ROW("stream-idle-timeout-secs", SECONDS, SERVING, stream_idle_timeout_ms, "180", 0.001, WEEK_S,
        "Longest silence of a worker inside an answer; a stream that cannot move stays while its "
        "engine answers probes."),
    ROW("client-idle-timeout-secs", SECONDS, SERVING, client_idle_timeout_ms, "75", 0, WEEK_S,
        "How long a client connection may rest between two requests; 0 means no limit."),
    ROW("client-head-timeout-secs", SECONDS, SERVING, client_head_timeout_ms, "30", 0, 3600,
        "Longest time for a client to send a whole request head; 0 means the most, an hour."),
    ROW("client-body-timeout-secs", SECONDS, SERVING, client_body_timeout_ms, "60", 0, 3600,
        "Longest silence of a client inside a request body, and what a slow one gets on top of "
        "--client-body-min-rate; 0 means the most, an hour."),
    ROW("client-body-min-rate", COUNT, SERVING, client_body_min_rate, "500", 0, 1000000000,
        "Bytes a second that a client must send of a request body on average; 0: silence alone "
        "counts."),
    ROW("max-connections", COUNT, SERVING, max_connections, "65536", 1, 16777216,
        "Client connections at a time."),
    ROW("cors-allowed-origins", LIST, SERVING, cors_allowed_origins, "", 0, 1024,
        "Origins whose pages may ask from a browser, e.g. https://chat.example; without one, any."),
    ROW("request-id-headers", LIST, SERVING, request_id_headers, "", 0, 64,
        "Headers that may hold a request's id, the first that does counts; without one: "
        "x-request-id, x-correlation-id, x-trace-id, request-id."),
    WORD("header-policy", SERVING, header_policy, "pass", 1, 16,
         "Which headers workers get: 'pass', all but those of the connection; or 'strict', only "
         "authorization, ids, traceparent, tracestate and the routing key."),
    ROW("max-concurrent-requests", LIMIT, SERVING, max_concurrent_requests, "-1", -1, 1000000,
        "Requests that may be with workers at a time; others wait; -1 means no limit."),
    ROW("queue-size", COUNT, SERVING, queue_size, "100", 0, 1000000,
        "Requests that may wait for a place; more get 429."),
    ROW("queue-timeout-secs", SECONDS, SERVING, queue_timeout_ms, "60", 0.001, DAY_S,
        "Longest wait for a place; then 408. A request that waits for room at a worker outlasts as "
        "long a time without any worker."),
    ROW("rate-limit-tokens-per-second", REAL, SERVING, rate_per_second, "0", 0, MANY,
        "Requests let through per second in the long run, up to one second's worth at once; 0 "
        "means "
        "no limit."),
    ROW("max-head-bytes", SIZE32, SERVING, max_head_bytes, "65536", 1024, 1048576,
        "Largest request head in bytes; larger ones get 431."),
    ROW("max-header-count", COUNT, SERVING, max_header_count, "128", 8, 256,
        "Most header lines of a request; more get 431."),
    ROW("max-uri-bytes", SIZE32, SERVING, max_uri_bytes, "8192", 64, 65536,
        "Longest request target in bytes; longer ones get 414."),
    ROW("max-chunk-ext-bytes", SIZE32, SERVING, max_chunk_ext_bytes, "16384", 0, 1048576,
        "Bytes of chunk extensions in one request, all its chunks together; more get 400."),
    ROW("max-trailer-bytes", SIZE32, SERVING, max_trailer_bytes, "16384", 0, 1048576,
        "Bytes of trailers behind a chunked request; they are dropped, and more get 431."),
    ROW("max-pipelined-bytes", SIZE32, SERVING, max_pipelined_bytes, "65536", 0, 8388608,
        "Bytes kept of what a client sends behind a request under way; more is left unread until "
        "that is answered."),
    ROW("http2-max-streams", COUNT, SERVING, http2_max_streams, "1000", 0, 65536,
        "Requests that one HTTP/2 connection may have under way; 0: clients get HTTP/1.1 only."),
    ROW("http2-max-resets", COUNT, SERVING, http2_max_resets, "1000", 1, 1000000,
        "Requests that a client may cancel on one HTTP/2 connection within 10 seconds; more end "
        "the "
        "connection."),
    ROW("pool-idle-per-worker", COUNT, SERVING, pool_idle_per_worker, "500", 0, 65536,
        "Resting connections kept to each worker, per loop."),
    ROW("pool-idle-timeout-secs", SECONDS, SERVING, pool_idle_timeout_ms, "50", 0, 3600,
        "How long a connection to a worker may rest before it is closed; 0 means the most, an "
        "hour."),

    ROW("discovery-file", TEXT, DISCOVERY, discovery_file, "", 0, 4096,
        "File in JSON with more workers, {\"workers\": [{\"url\": \"http://10.0.0.1:8000\"}]}; "
        "what changes in it takes effect within a second."),
    WORD("dns-discovery", DISCOVERY, dns_discovery, "ipv4", 1, 16,
         "A worker URL whose name has several addresses is a worker for each. Of a name with both "
         "families, those of 'ipv4' or of 'ipv6' count; 'off': a name is one worker."),
    ROW("dns-refresh-secs", SECONDS, DISCOVERY, dns_refresh_ms, "5", 1, 3600,
        "Longest time between two lookups of such a name; a shorter TTL counts."),
    ROW("service-discovery", SWITCH, DISCOVERY, service_discovery, "false", 0, 1,
        "Watch the pods of Kubernetes that the selectors match."),
    WORD("discovery-provider", DISCOVERY, discovery_provider, "", 0, 16,
         "As in SMG: 'kubernetes' means --service-discovery; 'file' goes with --discovery-file."),
    ROW("selector", LIST, DISCOVERY, selector, "", 0, 64,
        "Labels of the pods that are workers, each KEY=VALUE or KEY!=VALUE; all must match."),
    ROW("prefill-selector", LIST, DISCOVERY, prefill_selector, "", 0, 64,
        "Labels of the pods that are prefill workers, with --pd-disaggregation."),
    ROW("decode-selector", LIST, DISCOVERY, decode_selector, "", 0, 64,
        "Labels of the pods that are decode workers, with --pd-disaggregation."),
    ROW("router-selector", LIST, DISCOVERY, router_selector, "", 0, 64,
        "Labels of the pods that are nodes of this mesh."),
    ROW("service-discovery-port", PORT, DISCOVERY, service_discovery_port, "80", 1, 65535,
        "Port of the engine in a pod without the annotation smg.ai/worker-ports."),
    ROW("service-discovery-namespace", TEXT, DISCOVERY, service_discovery_namespace, "", 0, 63,
        "Namespace of the pods; empty: all namespaces."),
    ROW("model-id-from", TEXT, DISCOVERY, model_id_from, "", 0, 512,
        "What names the model of a pod: 'namespace', 'label:KEY' or 'annotation:KEY'; empty: its "
        "engine."),
    ROW("kubernetes-api-url", TEXT, DISCOVERY, kubernetes_api_url, "", 0, 511,
        "URL of the Kubernetes API; empty: that of this pod, with its service account."),
    ROW("kubernetes-token-path", TEXT, DISCOVERY, kubernetes_token_path, "", 0, 4096,
        "File with the bearer token for the Kubernetes API; it is read for each request."),
    ROW("kubernetes-ca-path", TEXT, DISCOVERY, kubernetes_ca_path, "", 0, 4096,
        "File in PEM with the authority of the Kubernetes API's certificate."),
    ROW("kubernetes-watch-secs", SECONDS, DISCOVERY, kubernetes_watch_ms, "60", 1, 3600,
        "Duration of one watch; a request that takes --connect-timeout-secs longer is repeated."),
    ROW("discovery-settle-secs", SECONDS, DISCOVERY, discovery_settle_ms, "30", 1, 3600,
        "How long a worker stays after the nodes that list it have gone, or after its name has "
        "lost "
        "all DNS records; and how long a discovered worker stays away after its removal."),

    ROW("tls-cert-path", TEXT, TLS, tls_cert_path, "", 0, 4096,
        "File in PEM with the certificate of --port and those that vouch for it; clients then "
        "speak HTTPS."),
    ROW("tls-key-path", TEXT, TLS, tls_key_path, "", 0, 4096,
        "File in PEM with the key of --tls-cert-path. Both are read again when they change, and on "
        "SIGHUP."),
    GUARD("tls-client-ca-path", LIST, TLS, tls_client_ca_paths, 0, 16,
          "Files in PEM with authorities; clients must show a certificate that one of them vouches "
          "for."),
    WORD(
        "tls-client-auth", TLS, tls_client_auth, "required", 1, 16,
        "With --tls-client-ca-path: 'required', or 'optional', when a client may show none but not "
        "a bad one."),
    ROW("tls-handshake-timeout-secs", SECONDS, TLS, tls_handshake_timeout_ms, "10", 0.001, 3600,
        "Longest time for a client's handshake."),
    ROW("tls-max-handshakes", COUNT, TLS, tls_max_handshakes, "4096", 0, 16777216,
        "Handshakes of clients under way at a time; more are reset; 0 means no limit."),
    ROW("tls-max-handshakes-per-address", COUNT, TLS, tls_max_handshakes_per_address, "512", 0,
        16777216, "The same of one client address (of IPv6, one /64); 0 means no limit."),
    ROW("admin-tls-cert-path", TEXT, TLS, admin_tls_cert_path, "", 0, 4096,
        "As --tls-cert-path, for --prometheus-port."),
    ROW("admin-tls-key-path", TEXT, TLS, admin_tls_key_path, "", 0, 4096,
        "As --tls-key-path, for --prometheus-port."),
    GUARD("admin-tls-client-ca-path", LIST, TLS, admin_tls_client_ca_paths, 0, 16,
          "As --tls-client-ca-path, for --prometheus-port; a certificate is required."),
    ROW("ca-cert-path", LIST, TLS, ca_cert_paths, "", 0, 16,
        "Files in PEM with the authorities that vouch for https:// workers; without one, those of "
        "the system."),
    ROW("client-cert-path", TEXT, TLS, client_cert_path, "", 0, 4096,
        "File in PEM with the certificate that https:// workers are shown."),
    ROW("client-key-path", TEXT, TLS, client_key_path, "", 0, 4096,
        "File in PEM with the key of --client-cert-path."),

    WORD("policy", ROUTING, policy, "prefix_cost", 1, 64, "How a worker is chosen."),
    ROW("cache-threshold", REAL, ROUTING, cache_threshold, "0.3", 0, 1,
        "Share of a prompt that must be known to a worker for it to be chosen by prefix "
        "(cache_aware)."),
    ROW("balance-abs-threshold", COUNT, ROUTING, balance_abs_threshold, "64", 0, 4294967295.0,
        "Loads are out of balance when they differ by more than this many requests, and ..."),
    ROW("balance-rel-threshold", REAL, ROUTING, balance_rel_threshold, "1.5", 1, MANY,
        "... the largest load is more than this many times the smallest."),
    ROW("balance-token-usage-threshold", REAL, ROUTING, balance_token_usage_threshold, "1.0", 0, 1,
        "Loads are out of balance, too, when the shares of KV tokens in use that engines report "
        "differ by more than this; 1 means never."),
    ROW("overload-token-usage-threshold", REAL, ROUTING, overload_token_usage_threshold, "1.0", 0,
        1,
        "An engine that reports a larger share of its KV tokens in use is spared while another "
        "is not; 1 means never."),
    ROW("worker-overload-waiting-requests", LIMIT, ROUTING, overload_waiting_requests, "-1", -1,
        MANY,
        "An engine that reports so many waiting requests is spared while another is below; -1 "
        "means never."),
    ROW("prefix-token-count", COUNT, ROUTING, prefix_token_count, "256", 1, 65536,
        "prefix_hash: leading tokens of a prompt that are hashed, taken as 4 bytes each and whole "
        "blocks."),
    ROW("prefix-hash-load-factor", REAL, ROUTING, prefix_hash_load_factor, "1.25", 1, 1000,
        "Where a hash places a request, no worker gets more than this many times the mean load, "
        "plus one. prefix_cost copies a shared prefix whose holders all have more."),
    WORD("assignment-mode", ROUTING, assignment_mode, "random", 1, 16,
         "manual: which worker a new routing key gets: random, min_load (fewest requests) or "
         "min_group (fewest keys)."),
    ALIASED("manual-max-idle-secs", "max-idle-secs", SECONDS, ROUTING, manual_idle_ms, "14400",
            0.001, WEEK_S, "manual: a routing key unused for longer is forgotten."),
    ROW("routing-key-override", SWITCH, ROUTING, routing_key_override, "false", 0, 1,
        "Whatever the policy, a request with X-SMG-Routing-Key goes where its key went before, as "
        "by manual; consistent_hashing goes by its own rule."),
    ROW("routing-key-headers", LIST, ROUTING, routing_key_headers, "", 0, 16,
        "Headers that may hold the routing key, the first that does counts; without one: "
        "x-smg-routing-key."),
    ROW("max-tree-size", SIZE, ROUTING, max_tree_bytes, "67108864", 4096, 1024 * GIB,
        "Bytes of prompt remembered per worker."),
    ROW("trie-memory-bytes", SIZE, ROUTING, trie_memory_bytes, "1GiB", 1048576, 1024 * GIB,
        "Memory of this node for all its tries."),
    ROW("block-bytes", COUNT, ROUTING, block_bytes, "256", 16, 65536,
        "Bytes of prompt that are compared as one; all nodes of a mesh must have the same."),
    ROW("decision-headers", SWITCH, ROUTING, decision_headers, "false", 0, 1,
        "Say in response headers which worker was chosen and why."),

    WORD("admission", WAITING, admission, "on", 1, 16,
         "'on': while the engines are full, a request whose prompt none has cached waits in the "
         "router until one has room; 'off': every request goes to a worker at once."),
    ROW("max-wait-secs", SECONDS, WAITING, max_wait_ms, "0", 0, WEEK_S,
        "Longest wait of a request for room at a worker; then 429; 0 means no limit."),
    ROW("worker-wait-secs", SECONDS, WAITING, worker_wait_ms, "0", 0, DAY_S,
        "Longest wait of a request for a known model that has no ready worker, to scale from zero; "
        "then 503. Above 0, the node is ready without workers."),
    ROW("known-model", LIST, WAITING, known_models, "", 0, 1024,
        "Models that exist while no worker lists them: they have gauges for scaling, and their "
        "requests wait or get 503 instead of 404."),
    ROW("scaling-target-utilization", REAL, WAITING, scaling_utilization, "0.7", 0.05, 1,
        "Share of an engine's slots, KV memory and prefill time that gv_model_engines_needed plans "
        "to use."),
    ROW("scaling-window-secs", SECONDS, WAITING, scaling_window_ms, "30", 1, 3600,
        "Time over which gv_model_engines_needed averages the demand."),
    ROW("scaling-engine-requests", COUNT, WAITING, scaling_engine_requests, "0", 0, 1000000,
        "Requests that gv_model_engines_needed takes an engine to run at a time, at most; 0 means "
        "the limit that engines show, and 256 until then."),
    ROW("sse-keepalive-secs", SECONDS, WAITING, sse_keepalive_ms, "15", 0, DAY_S,
        "A stream that has got nothing for this time gets an event that keeps it alive; 0: none "
        "are sent."),
    WORD("max-class", WAITING, max_class, "auto", 0, 255,
         "Highest priority class that a request gets without a --tenant-max-class: system, "
         "interactive, default or bulk; 'auto' means default for tenants and interactive for other "
         "clients."),
    ROW("objective-class", LIST, WAITING, objectives, "", 0, 256,
        "Priority class for a name in the header x-llm-d-inference-objective, written NAME=CLASS."),
    ROW("tenant-weight", LIST, WAITING, tenant_weights, "", 0, 256,
        "A tenant's share of the tokens while requests wait, written NAME=WEIGHT; others have 1."),
    ROW("tenant-max-class", LIST, WAITING, tenant_max_classes, "", 0, 256,
        "Highest priority class that the requests of a tenant get, written NAME=CLASS."),
    ROW("tenant-max-wait-secs", LIST, WAITING, tenant_max_waits, "", 0, 256,
        "Longest wait of a tenant's requests for room at a worker, written NAME=SECONDS; then "
        "429."),
    ROW("trust-tenant-header", SWITCH, WAITING, trust_tenant_header, "false", 0, 1,
        "Take the tenant of a request without a tenant's key from --tenant-header-name; only "
        "behind "
        "a gateway that sets or removes that header in every request."),
    ROW("tenant-header-name", LIST, WAITING, tenant_headers, "", 0, 64,
        "Headers that may name the tenant, the first that does counts; without one: "
        "x-smg-tenant-id, x-llm-d-inference-fairness-id."),
    ROW("retry-max-retries", COUNT, RETRYING, retry_max, "5", 1, 100,
        "Attempts for one request in all."),
    ROW("retry-initial-backoff-ms", MILLIS, RETRYING, retry_initial_backoff_ms, "50", 0, 600000,
        "Wait before the second attempt."),
    ROW("retry-max-backoff-ms", MILLIS, RETRYING, retry_max_backoff_ms, "30000", 0, 600000,
        "Longest wait between two attempts."),
    ROW("retry-backoff-multiplier", REAL, RETRYING, retry_backoff_multiplier, "1.5", 1, 100,
        "Each wait is this many times the one before."),
    ROW("retry-jitter-factor", REAL, RETRYING, retry_jitter_factor, "0.2", 0, 1,
        "Share of a wait by which it is made longer or shorter at random."),
    ROW("retry-budget-ratio", REAL, RETRYING, retry_budget_ratio, "0.2", 0, 10,
        "Retries per first attempt that may fail again; a few per second always may. Those after "
        "the loss of a worker do not count."),
    ROW("disable-retries", SWITCH, RETRYING, disable_retries, "false", 0, 1,
        "One attempt and no more."),
    WORD("stream-usage", RETRYING, stream_usage, "tenants", 3, 7,
         "Whose streams engines are asked to count if the client does not ask: 'tenants', "
         "'all' or 'off'. The client gets no counts; without them, the access log has estimates."),
    WORD("stream-continuation", RETRYING, stream_continuation, "on", 2, 3,
         "'on': when a worker fails in the middle of a streamed answer, another one continues it; "
         "'off': the answer is cut."),
    ROW("abort-cut-streams", SWITCH, RETRYING, abort_cut_streams, "false", 0, 1,
        "After the error event of a stream that is cut, break its connection instead of ending "
        "the response; for clients that ignore such events."),
    ROW("stream-continuation-max-size", SIZE, RETRYING, continuation_stream_bytes, "32MiB", 1024,
        64 * GIB,
        "Bytes that are kept to continue one streamed answer, with its request; a larger one is "
        "cut when its worker fails."),
    ROW("stream-continuation-memory", SIZE, RETRYING, continuation_node_bytes, "1GiB", 1024,
        1024 * GIB,
        "Bytes that are kept to continue all streamed answers of this node; those that do not fit "
        "are cut when their worker fails."),
    WORD("hold-tool-calls", RETRYING, hold_tool_calls, "on", 2, 3,
         "'on': a streamed tool call is passed on when it is whole, so that an answer that breaks "
         "inside it can be continued; 'off': as it arrives."),
    ROW("max-held-tool-call-size", SIZE, RETRYING, held_call_bytes, "16MiB", 1024, 64 * GIB,
        "Bytes of events that are held for one tool call; a longer call is passed on as it "
        "arrives, and is cut when its worker fails."),
    ROW("max-held-tool-call-secs", SECONDS, RETRYING, held_call_ms, "180", 0, WEEK_S,
        "The same for the time that a tool call is held, since some clients give up after four "
        "minutes without output; 0: no limit."),
    ROW("max-held-response-size", SIZE, RETRYING, held_response_bytes, "1MiB", 0, 32 * 1048576,
        "An answer that is not streamed is held until it is whole, up to this size, so that it can "
        "be retried when it breaks."),
    ROW("cb-failure-threshold", COUNT, RETRYING, cb_failure_threshold, "10", 1, 1000000,
        "Failures in a row, within the window, after which a worker gets no requests for a while."),
    ROW("cb-success-threshold", COUNT, RETRYING, cb_success_threshold, "3", 1, 1000000,
        "Successes in a row on trial, one at a time, after which it gets them again."),
    ROW("cb-timeout-duration-secs", SECONDS, RETRYING, cb_timeout_ms, "60", 0.001, DAY_S,
        "How long a worker that failed gets no requests."),
    ROW("cb-window-duration-secs", SECONDS, RETRYING, cb_window_ms, "120", 0.001, DAY_S,
        "How long a failure counts."),
    ROW("disable-circuit-breaker", SWITCH, RETRYING, disable_circuit_breaker, "false", 0, 1,
        "Send requests to workers however often they failed."),
    ROW("panic-requests-per-second", COUNT, RETRYING, panic_per_second, "5", 0, 100000,
        "When breakers and probes leave no worker for a request, this many a second are tried all "
        "the same, on workers that are merely not ready or whose breaker is open; the others get "
        "503; 0 means none."),

    ROW("pd-disaggregation", SWITCH, PAIRS, pd_disaggregation, "false", 0, 1,
        "Send each request to a pair: one worker for prefill, one for decode."),
    ROW("prefill", PREFILLS, PAIRS, prefills, "", 0, 16384,
        "A prefill worker, and its bootstrap port or 'none'; repeat for more."),
    ROW("decode", LIST, PAIRS, decode_urls, "", 0, 16384, "Decode workers."),
    WORD("pd-protocol", PAIRS, pd_protocol, "sglang", 1, 16,
         "How a pair meets: sglang (both at once, in a bootstrap room); vllm (prefill first, then "
         "decode with the kv_transfer_params that the NixlConnector returns); vllm-mooncake (the "
         "MooncakeConnector, whose bootstrap port --prefill gives); vllm-store (a common KV "
         "store)."),
    ROW("pd-skip-prefill-tokens", COUNT, PAIRS, pd_skip_prefill_tokens, "2048", 0, 100000000,
        "With the protocols of vLLM, a request goes to its decode worker alone if that lacks at "
        "most so many tokens of the prompt, and at most a quarter of it; 0: never."),
    ROW("prefill-first-byte-timeout-secs", SECONDS, PAIRS, prefill_first_byte_ms, "0", 0, WEEK_S,
        "Longest wait for the first byte of a prefill worker; 0: as --first-byte-timeout-secs."),
    ROW("decode-first-byte-timeout-secs", SECONDS, PAIRS, decode_first_byte_ms, "0", 0, WEEK_S,
        "Longest wait for the first byte of a decode worker; 0: as --first-byte-timeout-secs."),
    WORD("prefill-policy", PAIRS, prefill_policy, "", 0, 64,
         "How a prefill worker is chosen; empty: as --policy."),
    WORD("decode-policy", PAIRS, decode_policy, "", 0, 64,
         "How a decode worker is chosen; empty: as --policy."),

    ROW("health-check-interval-secs", SECONDS, PROBES, health_interval_ms, "60", 0.1, DAY_S,
        "Time between two probes of a worker that is ready; others are probed each second."),
    ROW("health-check-timeout-secs", SECONDS, PROBES, health_timeout_ms, "5", 0.001, 3600,
        "Longest time for one probe."),
    ROW("health-failure-threshold", COUNT, PROBES, health_failure_threshold, "3", 1, 1000000,
        "Failed probes in a row after which a worker is not ready."),
    ROW("health-success-threshold", COUNT, PROBES, health_success_threshold, "2", 1, 1000000,
        "Good probes in a row after which a worker is ready."),
    ROW("health-check-endpoint", TEXT, PROBES, health_endpoint, "/health", 1, 1024,
        "Path that is probed."),
    ROW("disable-health-check", SWITCH, PROBES, disable_health_check, "false", 0, 1,
        "Workers given by flags are not probed: they count as ready, whatever happens."),
    ROW("worker-silence-timeout-secs", SECONDS, PROBES, worker_silence_ms, "7", 0, DAY_S,
        "How long requests wait for output at a worker from which nothing comes at all, not "
        "even an answer to another question; then they are tried elsewhere and it is not ready; 0 "
        "means for ever."),
    ROW("worker-busy-timeout-secs", SECONDS, PROBES, worker_busy_ms, "120", 0, DAY_S,
        "How long a worker stays ready that leaves probes unanswered but answers other questions, "
        "as behind a long prefill; 0: such probes have failed."),
    ALIASED("load-monitor-interval", "load-monitor-interval-secs", SECONDS, PROBES,
            load_monitor_interval_ms, "10", 0, DAY_S,
            "How often an engine is asked how busy it is, by one node of the mesh; what is three "
            "times as old is not believed; 0 means never."),
    WORD("kv-events", PROBES, kv_events, "auto", 1, 16,
         "Port at which engines publish KV cache events, or PORT/REPLAY_PORT; rank n has both n "
         "higher. auto: as engines tell; off: none is listened to."),
    ROW("abort-requests", SWITCH, SERVING, abort_requests, "false", 0, 1,
        "Give every request a name (rid) at engines that abort by name, and say it when the client "
        "leaves; pairs and ranks always do. A closed connection is an abort, too."),
    ROW("dp-aware", SWITCH, PROBES, dp_aware, "false", 0, 1,
        "An engine that spreads requests over data-parallel ranks is one worker per rank, "
        "URL@RANK."),

    ROW("shutdown-grace-period-secs", SECONDS, ENDING, shutdown_grace_ms, "180", 0, DAY_S,
        "How long requests under way may take to end after SIGTERM."),
    ROW("drain-timeout-secs", SECONDS, ENDING, drain_timeout_ms, "120", 0, DAY_S,
        "How long streamed answers go on at a worker that is being removed; then another worker "
        "continues them."),
    ROW("drain-settle-secs", SECONDS, ENDING, drain_settle_ms, "5", 0, 3600,
        "How long a worker or node is said to be leaving before it refuses requests."),

    ROW("enable-mesh", SWITCH, MESH, enable_mesh, "false", 0, 1,
        "Join the other nodes; --seeds and --mesh-keyring mean it too."),
    ALIASED("node-name", "mesh-server-name", TEXT, MESH, node_name, "", 0, 63,
            "Name of this node, different from all others; empty: from host name and port."),
    ROW("cluster-id", TEXT, MESH, cluster_id, "grapevine", 1, 63,
        "Name of the mesh; nodes of another one are strangers."),
    ALIASED("seeds", "mesh-peer-urls", LIST, MESH, seeds, "", 0, 1024,
            "Where to look for other nodes: host:port, a name with many addresses, or srv:NAME."),
    ROW("mesh-host", TEXT, MESH, mesh_host, "", 0, 255,
        "Address for other nodes; empty: --host with a key ring (or --mesh-insecure), else "
        "127.0.0.1."),
    ROW("mesh-port", PORT, MESH, mesh_port, "39527", 0, 65535,
        "Port for other nodes, TCP and UDP."),
    ROW("mesh-advertise-host", TEXT, MESH, mesh_advertise_host, "", 0, 255,
        "Address that other nodes are told to use; empty: found by looking."),
    ROW("mesh-keyring", TEXT, MESH, mesh_keyring, "", 0, 4096,
        "File with the keys of the mesh; with it all that nodes say is sealed."),
    ROW("mesh-insecure", SWITCH, MESH, mesh_insecure, "false", 0, 1,
        "Talk to other nodes without keys, on any address: whoever reaches the port is trusted."),
    ROW("mesh-sync-timeout-secs", SECONDS, MESH, mesh_sync_timeout_ms, "5", 0, 3600,
        "How long a node waits at its start to learn what the others know, before it is ready."),
    ROW("state-dir", TEXT, MESH, state_dir, "", 0, 4096,
        "Folder that keeps the node's identity and last known members over a restart."),
    ROW("advertise-url", TEXT, MESH, advertise_url, "", 0, 511,
        "Where this node's API answers, for vinectl and the dashboard; it must lead to no other "
        "node; empty: from host and port."),
    ROW("cluster-tls-name", TEXT, MESH, cluster_tls_name, "", 0, 253,
        "Name that vinectl and the dashboard verify in the certificates of all nodes; empty: the "
        "host of each node's URL."),

    ROW("prometheus-host", TEXT, WATCHING, prometheus_host, "0.0.0.0", 1, 255,
        "Address of the admin port."),
    ROW("prometheus-port", PORT, WATCHING, prometheus_port, "29000", 0, 65535,
        "Admin port: GET /metrics and the admin API; 0 lets the kernel choose."),
    ROW("tenant-metrics-max", COUNT, WATCHING, tenant_metrics_max, "1000", 0, 16000,
        "Pairs of tenant and model whose usage has series of its own in /metrics; later ones add "
        "up as (other). It also bounds the tenants of gv_tenant_service_tokens_total."),
    ROW("prometheus-require-key", SWITCH, WATCHING, prometheus_require_key, "false", 0, 1,
        "Ask for an --api-key or the key of an operator on the admin port's GET /metrics, too."),
    ROW("dashboard-window-secs", SECONDS, WATCHING, dashboard_window_ms, "60", 6, 3600,
        "Time over which the dashboard and vinectl top show rates and first-token times."),
    ROW("dashboard-decisions", COUNT, WATCHING, dashboard_decisions, "20", 0, 200,
        "Recent routing decisions that the dashboard shows, and as many failed requests; 0: none "
        "are kept."),
    ROW("dashboard-timeout-secs", SECONDS, WATCHING, dashboard_timeout_ms, "2", 0.1, 50,
        "How long the dashboard waits for the figures of another node."),
    ROW("dashboard-max-peers", COUNT, WATCHING, dashboard_max_peers, "64", 0, 2048,
        "Other nodes that the dashboard asks for their figures, with the viewer's key; 0: none."),
    ROW("metrics-max-pairs", COUNT, WATCHING, metrics_max_pairs, "2048", 0, 4096,
        "Pairs of worker and model with metrics of their own, 52 series each; further ones are "
        "counted together as 'other'."),
    ROW("health-check-port", PORT, WATCHING, health_check_port, "0", 0, 65535,
        "Port on --host for /health, /liveness and /readiness alone, answered also while clients "
        "use all that --port has; 0 means none."),
    ROW("enable-trace", SWITCH, WATCHING, enable_trace, "false", 0, 1,
        "Send traces of requests to an OpenTelemetry collector."),
    ROW("otlp-traces-endpoint", TEXT, WATCHING, otlp_endpoint, "localhost:4318", 1, 480,
        "Where the collector takes OTLP over HTTP: HOST:PORT or a URL, whose path is /v1/traces "
        "unless it has one."),
    SECRET("otlp-api-key", TEXT, WATCHING, otlp_api_key, 1, 4096,
           "Key shown to the collector as 'Authorization: Bearer KEY'."),
    SECRET("otlp-api-key-file", KEY_FILE, WATCHING, otlp_api_key, 0, 0,
           "File with the key shown to the collector."),
    SECRET("otlp-headers", KEYS, WATCHING, otlp_headers, 3, 4096,
           "Header for the collector, written NAME=VALUE; up to 16 may be given."),
    SECRET("otlp-headers-file", KEY_FILE, WATCHING, otlp_headers, 0, 0,
           "File with one NAME=VALUE per line."),
    ROW("otel-service-name", TEXT, WATCHING, trace_service_name, "grapevine", 1, 255,
        "Name of the service in traces."),
    ROW("otel-sampling-ratio", REAL, WATCHING, trace_sampling_ratio, "1", 0, 1,
        "Share of the requests without a traceparent that are traced."),
    ROW("otel-ignore-parent-sampling", SWITCH, WATCHING, trace_ignore_parent, "false", 0, 1,
        "Apply --otel-sampling-ratio to all requests, whatever their traceparent asks for."),
    ROW("otel-queue-bytes", SIZE, WATCHING, trace_queue_bytes, "16777216", 65536, GIB,
        "Bytes of spans that may wait for the collector; further ones are dropped."),
    ROW("log-level", LEVEL, WATCHING, log_level, "info", 0, 0,
        "Least important lines to log: debug, info, warn or error."),
    ROW("log-json", SWITCH, WATCHING, log_json, "false", 0, 1, "Log JSON lines instead of text."),
    ROW("access-log", TEXT, WATCHING, access_log, "stderr", 1, 4095,
        "Where the line of each request goes: stderr (with the log, at level info), stdout, off, "
        "or a file, which SIGHUP opens again."),
    ROW("access-log-sample", REAL, WATCHING, access_log_sample, "1", 0, 1,
        "Share of the successful requests that get a line in the access log; those that failed or "
        "were tried again always do."),
};

#define TABLE_COUNT (sizeof table / sizeof table[0])
_Static_assert(TABLE_COUNT <= GV_OPTION_MAX, "the loader keeps an array of this size");

const struct gv_option *gv_option_table(size_t *count)
{
    *count = TABLE_COUNT;
    return table;
}
