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
    ROW("host", TEXT, SERVING, host, "0.0.0.0", 1, 255,
        "Address on which the node listens for clients."),
    ROW("port", PORT, SERVING, port, "30000", 0, 65535,
        "Port on which the node listens for clients. With 0 the kernel chooses one, which is "
        "logged."),
    ROW("reuse-port", SWITCH, SERVING, reuse_port, "false", 0, 1,
        "Share --port with another process that sets this too, so that a new process can take over "
        "from an old one. Without it, a port that is in use is an error."),
    ROW("threads", COUNT, SERVING, threads, "0", 0, 1024,
        "Number of threads that serve requests, of which at most 256 run; 0: one for each core, "
        "within the CPU quota of the container."),
    ROW("spin-us", COUNT, SERVING, spin_us, "0", 0, 1000000,
        "Microseconds for which a thread polls for more input before it sleeps. This lowers the "
        "latency on a dedicated core; 0 means no polling."),
    ROW("tcp-keepalive-secs", COUNT, TIMEOUTS, tcp_keepalive_s, "30", 0, 32767,
        "Idle time after which TCP keepalive probes are sent to a client or worker, which then has "
        "30 seconds to answer; 0 turns them off."),
    ROW("worker-urls", LIST, WORKERS, worker_urls, "", 0, 16384,
        "URLs of the workers, such as http://10.0.0.1:8000; at most 16,384. 'vinectl workers add' "
        "adds more while the node runs."),
    SECRET("api-key", KEYS, ACCESS, api_keys, 1, 4096,
           "API key that clients must send as 'Authorization: Bearer KEY'; may be repeated. "
           "Without any key, everybody has access."),
    SECRET("api-key-file", KEY_FILE, ACCESS, api_keys, 0, 0,
           "File with one API key on each line, which keeps keys out of the process list. vinectl "
           "reads the same variable, unless VINECTL_API_KEY_FILE is set."),
    SECRET("tenant-api-keys", KEYS, ACCESS, tenant_api_keys, 1, 4096,
           "API key of a tenant, written NAME:KEY; may be repeated, also for one name. Clients "
           "send it like an --api-key, but the admin port does not accept it."),
    SECRET(
        "tenant-api-keys-file", KEY_FILE, ACCESS, tenant_api_keys, 0, 0,
        "File with one NAME:KEY per line, or NAME@KEY_NAME:KEY to name the key in the access log."),
    ROW("tenant-rate-limit", LIST, ACCESS, tenant_rate_limits, "", 0, 256,
        "Requests per second that a tenant may send to the whole cluster, written NAME=RATE; "
        "further ones get 429. The name * sets the default for each tenant."),
    ROW("tenant-token-limit", LIST, ACCESS, tenant_token_limits, "", 0, 512,
        "Tokens per minute that a tenant may use in the whole cluster, written NAME=TOKENS or "
        "NAME:MODEL=TOKENS; further requests get 429. The name * sets the default for each "
        "tenant."),
    ROW("tenant-rate-limit-config", TEXT, ACCESS, limit_file, "", 0, 4096,
        "File in SMG's YAML format with tokens and requests per minute, by tenant and model."),
    SECRET("control-plane-api-keys", KEYS, ACCESS, control_keys, 1, 4096,
           "API key of an operator, written ID:NAME:ROLE:KEY; may be repeated. If there is one, "
           "/workers and the rest of the admin API accept only such keys. The role admin may "
           "change things, and the role user may only read."),
    SECRET("control-plane-api-keys-file", KEY_FILE, ACCESS, control_keys, 0, 0,
           "File with one ID:NAME:ROLE:KEY per line."),
    SECRET("worker-api-key", TEXT, WORKERS, worker_api_key, 1, 4096,
           "API key that the node sends to the workers of its options. Without it they get the "
           "--api-key, if there is exactly one."),
    SECRET("worker-api-key-file", KEY_FILE, WORKERS, worker_api_key, 0, 0,
           "File that contains the --worker-api-key."),
    SECRET("worker-admin-api-key", TEXT, WORKERS, worker_admin_api_key, 1, 4096,
           "API key that the node sends with aborts and with requests for all workers, such as "
           "/flush_cache and loading an adapter. This is SGLang's --admin-api-key."),
    SECRET("worker-admin-api-key-file", KEY_FILE, WORKERS, worker_admin_api_key, 0, 0,
           "File that contains the --worker-admin-api-key."),
    ROW("model", TEXT, WORKERS, model, "", 0, 255,
        "Model name for those workers of the options whose engines list no model."),
    WORD("unknown-model", WORKERS, unknown_model, "pass", 1, 16,
         "What happens to a request for a model that no worker lists. With 'pass' it is forwarded "
         "if all workers serve one and the same model; with 'refuse' it gets 404."),
    ROW("model-alias", LIST, WORKERS, model_aliases, "", 0, 530,
        "Another name for a model, written ALIAS=NAME; several may be given. An ALIAS that ends in "
        "* stands for all names that begin so."),
    WORD(
        "answer-model", WORKERS, answer_model, "auto", 1, 16,
        "Which model an answer names where a rule has replaced the name: 'served' the one that has "
        "answered, 'asked' that of the request; 'auto' is 'asked' for Claude Code and otherwise "
        "'served'."),
    ROW("model-split", LIST, WORKERS, model_splits, "", 0, 530,
        "One target of a model name whose traffic is split by weight, written NAME=TARGET:WEIGHT, "
        "such as coder=old:90 coder=new:10."),
    ROW("model-fallback", LIST, WORKERS, model_fallbacks, "", 0, 530,
        "Model that takes the requests of another that has no worker or too long a queue, written "
        "NAME=TARGET."),
    ROW("model-fallback-wait-secs", SECONDS, WORKERS, fallback_wait_ms, "0", 0, 3600,
        "Waiting time in a model's queue above which its --model-fallback is used; with 0 it is "
        "used only while the model has no worker."),
    ROW("model-memory-secs", SECONDS, WORKERS, model_memory_ms, "3600", 0, WEEK_S,
        "How long a model whose last worker has gone is answered with 503 and reported with 0 "
        "ready "
        "workers; after that its name is unknown."),
    WORD("forward-paths", ACCESS, forward_paths, "all", 1, 16,
         "Which paths are forwarded to workers, apart from those that the node answers itself. "
         "'all' forwards unknown paths too; with 'known', a path that no engine is known to serve "
         "gets 404."),
    ROW("open-engine-paths", LIST, ACCESS, open_engine_paths, "", 0, 256,
        "Administrative paths of engines that are allowed, such as /start_profile. A request for "
        "one needs an operator's key, and goes to all workers."),
    ROW("open-tenant-paths", LIST, ACCESS, open_tenant_paths, "", 0, 256,
        "Paths of engines that tenants may use besides those known to be harmless, such as "
        "/api/ps, GET:/v1/loads or /custom/*. A request for one goes to one worker."),
    WORD("error-codes", SERVING, error_codes, "0.2", 1, 16,
         "The version whose error codes clients get: '0.2', or '0.1', in which six of them had "
         "other names."),
    ROW("max-payload-size", SIZE, LIMITS, max_payload_bytes, "536870912", 1024, 64 * GIB,
        "Largest request body in bytes; larger ones get 413. A body that is held whole may also "
        "take at most a third of the memory of the machine or container."),
    ROW("max-unpacked-size", SIZE, LIMITS, max_unpacked_bytes, "67108864", 1024, 64 * GIB,
        "Largest size in bytes to which a compressed request body may unpack, within "
        "--max-payload-size; larger ones get 413."),
    ROW("max-buffer-memory", SIZE, LIMITS, max_buffer_bytes, "0", 0, 1024 * GIB,
        "Memory for the bodies and answers of all requests together. When it is used up, further "
        "requests get 503, but a single request may exceed it. With 0 it is half the memory of "
        "the machine or container."),
    ROW("request-timeout-secs", SECONDS, TIMEOUTS, request_timeout_ms, "1800", 1, WEEK_S,
        "Longest total time of one request; then 504, or its stream is cut."),
    ROW("connect-timeout-secs", SECONDS, TIMEOUTS, connect_timeout_ms, "10", 0.001, 3600,
        "Longest time to connect to a worker; then the attempt has failed."),
    ROW("first-byte-timeout-secs", SECONDS, TIMEOUTS, first_byte_timeout_ms, "0", 0, WEEK_S,
        "Longest wait for the first output of a worker; then a retry, or 504. 0: request timeout."),
    ROW("stream-idle-timeout-secs", SECONDS, TIMEOUTS, stream_idle_timeout_ms, "180", 0.001, WEEK_S,
        "Longest silence of a worker inside an answer; a stream that cannot move stays while its "
        "engine answers probes."),
    ROW("client-idle-timeout-secs", SECONDS, TIMEOUTS, client_idle_timeout_ms, "75", 0, WEEK_S,
        "How long a client's connection may be idle before it is closed; 0 means no limit."),
    ROW("client-head-timeout-secs", SECONDS, TIMEOUTS, client_head_timeout_ms, "30", 0, 3600,
        "Longest time for a client to send the request line and all headers, after which it gets "
        "408; 0 means the maximum, one hour."),
    ROW("client-body-timeout-secs", SECONDS, TIMEOUTS, client_body_timeout_ms, "60", 0, 3600,
        "Longest pause of a client inside a request body, and the extra time that a client gets "
        "beyond --client-body-min-rate. After it the client gets 408; 0 means the maximum, one "
        "hour."),
    ROW("client-body-min-rate", COUNT, TIMEOUTS, client_body_min_rate, "500", 0, 1000000000,
        "Lowest average rate, in bytes per second, at which a client may send a request body; with "
        "0 only pauses are limited."),
    ROW("max-connections", COUNT, LIMITS, max_connections, "65536", 1, 16777216,
        "Largest number of open client connections; further ones get 503."),
    ROW("cors-allowed-origins", LIST, ACCESS, cors_allowed_origins, "", 0, 1024,
        "Origins of the web pages that may send requests from a browser, such as "
        "https://chat.example. Without this option, all origins may."),
    ROW("request-id-headers", LIST, SERVING, request_id_headers, "", 0, 64,
        "Headers from which a request's id is taken; the first one present is used. The default is "
        "x-request-id, x-correlation-id, x-trace-id, request-id."),
    WORD("header-policy", WORKERS, header_policy, "pass", 1, 16,
         "Which request headers are forwarded to workers. 'pass' forwards all but the hop-by-hop "
         "headers; 'strict' forwards only authorization, request ids, traceparent, tracestate and "
         "the routing key."),
    ROW("max-concurrent-requests", LIMIT, LIMITS, max_concurrent_requests, "-1", -1, 1000000,
        "Largest number of this node's requests that are at workers at the same time; further ones "
        "wait. Requests that wait for room at a worker do not count. -1 means no limit."),
    ROW("queue-size", COUNT, LIMITS, queue_size, "100", 0, 1000000,
        "Largest number of requests that wait because of --max-concurrent-requests or "
        "--rate-limit-tokens-per-second; further ones get 429."),
    ROW("queue-timeout-secs", SECONDS, LIMITS, queue_timeout_ms, "60", 0.001, DAY_S,
        "Longest wait because of --max-concurrent-requests, after which a request gets 408. A "
        "request that waits for room at a worker also stays this long in the queue while its model "
        "has no worker."),
    ROW("rate-limit-tokens-per-second", REAL, LIMITS, rate_per_second, "0", 0, MANY,
        "Requests per second that this node accepts on average, with bursts of up to one second's "
        "worth; 0 means no limit. The name is SMG's, and does not mean a model's tokens."),
    ROW("max-head-bytes", SIZE32, LIMITS, max_head_bytes, "65536", 1024, 1048576,
        "Largest size of the request line and all headers together; larger requests get 431."),
    ROW("max-header-count", COUNT, LIMITS, max_header_count, "128", 8, 256,
        "Largest number of headers in a request; requests with more get 431."),
    ROW("max-uri-bytes", SIZE32, LIMITS, max_uri_bytes, "8192", 64, 65536,
        "Longest request target in bytes; longer ones get 414."),
    ROW("max-chunk-ext-bytes", SIZE32, LIMITS, max_chunk_ext_bytes, "16384", 0, 1048576,
        "Bytes of chunk extensions in one request, all its chunks together; more get 400."),
    ROW("max-trailer-bytes", SIZE32, LIMITS, max_trailer_bytes, "16384", 0, 1048576,
        "Bytes of trailers behind a chunked request; they are dropped, and more get 431."),
    ROW("max-pipelined-bytes", SIZE32, LIMITS, max_pipelined_bytes, "65536", 0, 8388608,
        "Bytes of pipelined requests that are buffered while an earlier request of the connection "
        "is answered; the rest is read later."),
    ROW("http2-max-streams", COUNT, LIMITS, http2_max_streams, "1000", 0, 65536,
        "Largest number of concurrent requests on one HTTP/2 connection; 0 turns HTTP/2 off."),
    ROW("http2-max-resets", COUNT, LIMITS, http2_max_resets, "1000", 1, 1000000,
        "Requests that a client may cancel on one HTTP/2 connection within 10 seconds; more end "
        "the "
        "connection."),
    ROW("pool-idle-per-worker", COUNT, WORKERS, pool_idle_per_worker, "500", 0, 65536,
        "Idle connections to each worker that each thread keeps open."),
    ROW("pool-idle-timeout-secs", SECONDS, WORKERS, pool_idle_timeout_ms, "50", 0, 3600,
        "How long a connection to a worker may be idle before it is closed; 0 means the maximum, "
        "one hour."),

    ROW("discovery-file", TEXT, DISCOVERY, discovery_file, "", 0, 4096,
        "JSON file that lists more workers, as {\"workers\": [{\"url\": "
        "\"http://10.0.0.1:8000\"}]}. Changes take effect within a second."),
    WORD("dns-discovery", DISCOVERY, dns_discovery, "ipv4", 1, 16,
         "A worker URL whose host name has several addresses becomes one worker for each address. "
         "If the name has addresses of both families, 'ipv4' or 'ipv6' says which are used. With "
         "'off', a name is always one worker."),
    ROW("dns-refresh-secs", SECONDS, DISCOVERY, dns_refresh_ms, "5", 1, 3600,
        "Longest time between two DNS lookups of a worker's name; a shorter TTL overrides it."),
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
        "Namespace of the pods; by default all namespaces are watched."),
    ROW("model-id-from", TEXT, DISCOVERY, model_id_from, "", 0, 512,
        "Where the model name of a pod comes from: 'namespace', 'label:KEY' or 'annotation:KEY'. "
        "By default its engine is asked."),
    ROW("kubernetes-api-url", TEXT, DISCOVERY, kubernetes_api_url, "", 0, 511,
        "URL of the Kubernetes API. By default it is that of the node's own pod, with its service "
        "account."),
    ROW("kubernetes-token-path", TEXT, DISCOVERY, kubernetes_token_path, "", 0, 4096,
        "File with the bearer token for the Kubernetes API; it is read for each request."),
    ROW("kubernetes-ca-path", TEXT, DISCOVERY, kubernetes_ca_path, "", 0, 4096,
        "PEM file with the CA certificate of the Kubernetes API."),
    ROW("kubernetes-watch-secs", SECONDS, DISCOVERY, kubernetes_watch_ms, "60", 1, 3600,
        "Duration of one watch; a request that takes --connect-timeout-secs longer is repeated."),
    ROW("discovery-settle-secs", SECONDS, DISCOVERY, discovery_settle_ms, "30", 1, 3600,
        "How long a worker stays after the nodes that list it have gone, or after its name has "
        "lost "
        "all DNS records; and how long a discovered worker stays away after its removal."),

    ROW("tls-cert-path", TEXT, TLS, tls_cert_path, "", 0, 4096,
        "PEM file with the certificate chain for --port, which then serves HTTPS."),
    ROW("tls-key-path", TEXT, TLS, tls_key_path, "", 0, 4096,
        "PEM file with the private key of --tls-cert-path. Both files are read again when they "
        "change, and on SIGHUP."),
    GUARD("tls-client-ca-path", LIST, TLS, tls_client_ca_paths, 0, 16,
          "PEM files with CA certificates for mutual TLS: clients must present a certificate that "
          "one of these CAs has signed."),
    WORD("tls-client-auth", TLS, tls_client_auth, "required", 1, 16,
         "With --tls-client-ca-path, whether a client certificate is 'required' or 'optional'. An "
         "invalid one is always refused."),
    ROW("tls-handshake-timeout-secs", SECONDS, TLS, tls_handshake_timeout_ms, "10", 0.001, 3600,
        "Longest time for a client's handshake; then its connection is closed."),
    ROW("tls-max-handshakes", COUNT, TLS, tls_max_handshakes, "4096", 0, 16777216,
        "Largest number of concurrent TLS handshakes of clients; further connections are reset. 0 "
        "means no limit."),
    ROW("tls-max-handshakes-per-address", COUNT, TLS, tls_max_handshakes_per_address, "512", 0,
        16777216,
        "Largest number of concurrent TLS handshakes from one client address, or from one /64 in "
        "IPv6; 0 means no limit."),
    ROW("admin-tls-cert-path", TEXT, TLS, admin_tls_cert_path, "", 0, 4096,
        "PEM file with the certificate chain for the admin port, which then serves HTTPS."),
    ROW("admin-tls-key-path", TEXT, TLS, admin_tls_key_path, "", 0, 4096,
        "PEM file with the private key of --admin-tls-cert-path."),
    GUARD("admin-tls-client-ca-path", LIST, TLS, admin_tls_client_ca_paths, 0, 16,
          "PEM files with CA certificates for mutual TLS on the admin port, where a client "
          "certificate is then required."),
    ROW("ca-cert-path", LIST, TLS, ca_cert_paths, "", 0, 16,
        "PEM files with the CA certificates by which https:// workers are verified; by default "
        "those of the system."),
    ROW("client-cert-path", TEXT, TLS, client_cert_path, "", 0, 4096,
        "PEM file with the client certificate that the node presents to https:// workers."),
    ROW("client-key-path", TEXT, TLS, client_key_path, "", 0, 4096,
        "PEM file with the private key of --client-cert-path."),

    WORD("policy", ROUTING, policy, "prefix_cost", 1, 64,
         "The routing policy, which chooses the worker for a request."),
    ROW("cache-threshold", REAL, ROUTING, cache_threshold, "0.3", 0, 1,
        "For cache_aware: share of a prompt that a worker must have cached in order to be chosen "
        "by prefix."),
    ROW("balance-abs-threshold", COUNT, ROUTING, balance_abs_threshold, "64", 0, 4294967295.0,
        "Loads count as unbalanced when they differ by more than this many requests, and "
        "--balance-rel-threshold is exceeded too."),
    ROW("balance-rel-threshold", REAL, ROUTING, balance_rel_threshold, "1.5", 1, MANY,
        "Loads count as unbalanced when the largest is more than this many times the smallest, and "
        "--balance-abs-threshold is exceeded too."),
    ROW("balance-token-usage-threshold", REAL, ROUTING, balance_token_usage_threshold, "1.0", 0, 1,
        "Loads also count as unbalanced when the shares of KV memory in use that engines report "
        "differ by more than this; 1 turns this off."),
    ROW("overload-token-usage-threshold", REAL, ROUTING, overload_token_usage_threshold, "1.0", 0,
        1,
        "A worker whose engine reports a larger share of its KV memory in use is avoided while "
        "another worker is below it; 1 turns this off."),
    ROW("worker-overload-waiting-requests", LIMIT, ROUTING, overload_waiting_requests, "-1", -1,
        MANY,
        "A worker whose engine reports this many waiting requests is avoided while another worker "
        "has fewer; -1 turns this off."),
    ROW("prefix-token-count", COUNT, ROUTING, prefix_token_count, "256", 1, 65536,
        "For prefix_hash: number of leading tokens of a prompt that are hashed. A token counts as "
        "4 bytes, and whole blocks are hashed."),
    ROW("prefix-hash-load-factor", REAL, ROUTING, prefix_hash_load_factor, "1.25", 1, 1000,
        "Where a hash places a request, no worker gets more than this many times the mean load, "
        "plus one. prefix_cost copies a shared prefix whose holders all have more."),
    WORD("assignment-mode", ROUTING, assignment_mode, "random", 1, 16,
         "For manual: which worker a new routing key gets: random, min_load (fewest requests) or "
         "min_group (fewest keys)."),
    ALIASED("manual-max-idle-secs", "max-idle-secs", SECONDS, ROUTING, manual_idle_ms, "14400",
            0.001, WEEK_S, "For manual: idle time after which a routing key is forgotten."),
    ROW("routing-key-override", SWITCH, ROUTING, routing_key_override, "false", 0, 1,
        "Send a request with X-SMG-Routing-Key to the worker that its key had before, as the "
        "policy manual does. This overrides every policy but consistent_hashing."),
    ROW("routing-key-headers", LIST, ROUTING, routing_key_headers, "", 0, 16,
        "Headers from which the routing key is taken; the first one present is used. The default "
        "is x-smg-routing-key."),
    ROW("max-tree-size", SIZE, ROUTING, max_tree_bytes, "67108864", 4096, 1024 * GIB,
        "Bytes of prompts that are remembered for each worker; the oldest are forgotten."),
    ROW("trie-memory-bytes", SIZE, ROUTING, trie_memory_bytes, "1GiB", 1048576, 1024 * GIB,
        "Memory limit of this node's tries, which record cached prefixes; the oldest are "
        "forgotten. The default is at most a third of the memory of the machine or container."),
    ROW("block-bytes", COUNT, ROUTING, block_bytes, "256", 16, 65536,
        "Size of the blocks in which prompts are compared. It must be the same on all nodes."),
    ROW("decision-headers", SWITCH, ROUTING, decision_headers, "false", 0, 1,
        "Add response headers that say which worker was chosen, and why."),

    WORD("admission", WAITING, admission, "on", 1, 16,
         "Admission control. With 'on', a request whose prompt is not cached waits in the node "
         "while the engines are full; with 'off', every request goes to a worker at once."),
    ROW("swap-share", REAL, WAITING, swap_share, "0.3", 0.01, 1,
        "Share of the engines' time that is spent on swapping waiting sessions in while the caches "
        "are full; half of it while waits are short. Twice as much halves the longest wait, and "
        "costs throughput."),
    ROW("max-wait-secs", SECONDS, WAITING, max_wait_ms, "0", 0, WEEK_S,
        "Longest wait of a request for room at a worker, after which it gets 429; 0 means no "
        "limit."),
    ROW("worker-wait-secs", SECONDS, WAITING, worker_wait_ms, "0", 0, DAY_S,
        "Longest wait of a request for a known model that has no ready worker, after which it gets "
        "503. This is for scaling from zero; above 0, the node is ready without workers."),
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
        "Idle time of a stream after which the client gets a keep-alive event; 0 turns keep-alives "
        "off."),
    WORD("max-class", WAITING, max_class, "auto", 0, 255,
         "Highest priority class that a request gets without a --tenant-max-class: system, "
         "interactive, default or bulk; 'auto' means default for tenants and interactive for other "
         "clients."),
    ROW("objective-class", LIST, WAITING, objectives, "", 0, 256,
        "Priority class for a name in the header x-llm-d-inference-objective, written NAME=CLASS."),
    ROW("tenant-weight", LIST, WAITING, tenant_weights, "", 0, 256,
        "Weight of a tenant in the fair sharing of tokens while requests wait, written "
        "NAME=WEIGHT; the default weight is 1."),
    ROW("tenant-max-class", LIST, WAITING, tenant_max_classes, "", 0, 256,
        "Highest priority class that the requests of a tenant get, written NAME=CLASS."),
    ROW("tenant-max-wait-secs", LIST, WAITING, tenant_max_waits, "", 0, 256,
        "Longest wait of a tenant's request for room at a worker, written NAME=SECONDS, after "
        "which it gets 429."),
    ROW("tenant-cache-salt", SWITCH, WAITING, tenant_cache_salt, "false", 0, 1,
        "Give each tenant a `cache_salt` of its own, so that vLLM and SGLang share no cached "
        "prefixes between tenants. Without it, cached tokens and response times can tell a tenant "
        "that another one has sent the same prompt."),
    ROW("trust-tenant-header", SWITCH, WAITING, trust_tenant_header, "false", 0, 1,
        "Take the tenant from --tenant-header-name if a request has no tenant's key. Use this only "
        "behind a gateway that sets or removes that header in every request."),
    ROW("tenant-header-name", LIST, WAITING, tenant_headers, "", 0, 64,
        "Headers from which the tenant is taken; the first one present is used. The default is "
        "x-smg-tenant-id, x-llm-d-inference-fairness-id."),
    ROW("retry-max-retries", COUNT, RETRYING, retry_max, "5", 1, 100,
        "Largest number of attempts for one request, the first one included; then it fails."),
    ROW("retry-initial-backoff-ms", MILLIS, RETRYING, retry_initial_backoff_ms, "50", 0, 600000,
        "Backoff before the second attempt, for those retries that wait."),
    ROW("retry-max-backoff-ms", MILLIS, RETRYING, retry_max_backoff_ms, "30000", 0, 600000,
        "Longest backoff between two attempts."),
    ROW("retry-backoff-multiplier", REAL, RETRYING, retry_backoff_multiplier, "1.5", 1, 100,
        "Factor by which the backoff grows with each attempt."),
    ROW("retry-jitter-factor", REAL, RETRYING, retry_jitter_factor, "0.2", 0, 1,
        "Share by which a backoff is made longer or shorter at random."),
    ROW("retry-budget-ratio", REAL, RETRYING, retry_budget_ratio, "0.2", 0, 10,
        "Retries per first attempt that may fail again; a few per second always may. Those after "
        "the loss of a worker do not count."),
    ROW("disable-retries", SWITCH, RETRYING, disable_retries, "false", 0, 1,
        "Never retry a request."),
    WORD("stream-usage", RETRYING, stream_usage, "tenants", 3, 7,
         "For whose streams the node asks engines for token counts although the client has not: "
         "'tenants', 'all' or 'off'. The client does not get these counts. Without them, the "
         "access log has estimates."),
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
    ROW("max-held-tool-call-secs", SECONDS, RETRYING, held_call_ms, "90", 0, WEEK_S,
        "Longest time for which a tool call is held, since some clients give up after two minutes "
        "without output; 0 means no limit."),
    ROW("max-held-response-size", SIZE, RETRYING, held_response_bytes, "1MiB", 0, 32 * 1048576,
        "An answer that is not streamed is held until it is whole, up to this size, so that it can "
        "be retried when it breaks."),
    ROW("cb-failure-threshold", COUNT, RETRYING, cb_failure_threshold, "10", 1, 1000000,
        "Consecutive failures within --cb-window-duration-secs after which a worker's circuit "
        "breaker opens, so that it gets no requests."),
    ROW("cb-success-threshold", COUNT, RETRYING, cb_success_threshold, "3", 1, 1000000,
        "Consecutive successes of trial requests, sent one at a time, after which the circuit "
        "breaker closes again."),
    ROW("cb-timeout-duration-secs", SECONDS, RETRYING, cb_timeout_ms, "60", 0.001, DAY_S,
        "How long a circuit breaker stays open before a trial request is sent."),
    ROW("cb-window-duration-secs", SECONDS, RETRYING, cb_window_ms, "120", 0.001, DAY_S,
        "How long a failure counts towards opening the circuit breaker."),
    ROW("disable-circuit-breaker", SWITCH, RETRYING, disable_circuit_breaker, "false", 0, 1,
        "Send requests to workers however often they failed."),
    ROW("panic-requests-per-second", COUNT, RETRYING, panic_per_second, "5", 0, 100000,
        "Panic mode: when circuit breakers and health checks leave no worker, this many requests "
        "per second are still sent to workers that are not ready or whose breaker is open. The "
        "others get 503; 0 turns panic mode off."),

    ROW("pd-disaggregation", SWITCH, PAIRS, pd_disaggregation, "false", 0, 1,
        "Send each request to a pair: one worker for prefill, one for decode."),
    ROW("prefill", PREFILLS, PAIRS, prefills, "", 0, 16384,
        "URL of a prefill worker, and its bootstrap port or 'none'; may be repeated."),
    ROW("decode", LIST, PAIRS, decode_urls, "", 0, 16384, "URLs of the decode workers."),
    WORD(
        "pd-protocol", PAIRS, pd_protocol, "sglang", 1, 16,
        "How the KV cache gets from the prefill to the decode worker: sglang (both are called at "
        "once, with a bootstrap room); vllm (prefill first, then decode with the "
        "kv_transfer_params that the NixlConnector returns); vllm-mooncake (the MooncakeConnector, "
        "whose bootstrap port --prefill gives); vllm-store (a shared KV store)."),
    ROW("pd-skip-prefill-tokens", COUNT, PAIRS, pd_skip_prefill_tokens, "2048", 0, 100000000,
        "With the protocols of vLLM, a request goes to its decode worker alone if that lacks at "
        "most so many tokens of the prompt, and at most a quarter of it; 0: never."),
    ROW("prefill-first-byte-timeout-secs", SECONDS, PAIRS, prefill_first_byte_ms, "0", 0, WEEK_S,
        "Longest wait for the first byte of a prefill worker; 0: as --first-byte-timeout-secs."),
    ROW("decode-first-byte-timeout-secs", SECONDS, PAIRS, decode_first_byte_ms, "0", 0, WEEK_S,
        "Longest wait for the first byte of a decode worker; 0: as --first-byte-timeout-secs."),
    WORD("prefill-policy", PAIRS, prefill_policy, "", 0, 64,
         "Routing policy for prefill workers; by default that of --policy."),
    WORD("decode-policy", PAIRS, decode_policy, "", 0, 64,
         "Routing policy for decode workers; by default that of --policy."),

    ROW("health-check-interval-secs", SECONDS, PROBES, health_interval_ms, "60", 0.1, DAY_S,
        "Time between two health checks of a ready worker. Other workers are checked every "
        "second."),
    ROW("health-check-timeout-secs", SECONDS, PROBES, health_timeout_ms, "5", 0.001, 3600,
        "Timeout of one health check."),
    ROW("health-failure-threshold", COUNT, PROBES, health_failure_threshold, "3", 1, 1000000,
        "Consecutive failed health checks after which a worker is no longer ready."),
    ROW("health-success-threshold", COUNT, PROBES, health_success_threshold, "2", 1, 1000000,
        "Consecutive successful health checks after which a worker is ready."),
    ROW("health-check-endpoint", TEXT, PROBES, health_endpoint, "/health", 1, 1024,
        "Path that a health check requests."),
    ROW("disable-health-check", SWITCH, PROBES, disable_health_check, "false", 0, 1,
        "Do not check the health of the workers of the options; they always count as ready."),
    ROW("worker-silence-timeout-secs", SECONDS, PROBES, worker_silence_ms, "7", 0, DAY_S,
        "How long requests wait for output at a worker that sends nothing at all, not even an "
        "answer to a probe. Then they are retried elsewhere, and the worker is no longer ready. 0 "
        "means no limit."),
    ROW("worker-busy-timeout-secs", SECONDS, PROBES, worker_busy_ms, "120", 0, DAY_S,
        "How long a worker stays ready while its health checks time out but it answers other "
        "requests, as during a long prefill. With 0 such checks count as failed."),
    ALIASED("load-monitor-interval", "load-monitor-interval-secs", SECONDS, PROBES,
            load_monitor_interval_ms, "10", 0, DAY_S,
            "Time between two polls of an engine's load, which one node makes for the cluster. A "
            "report that is three times as old is ignored. 0 turns polling off."),
    WORD("kv-events", PROBES, kv_events, "auto", 1, 16,
         "Port on which engines publish KV cache events, or PORT/REPLAY_PORT; data-parallel rank n "
         "uses both ports plus n. With auto the engines are asked for their ports, and off ignores "
         "all events."),
    ROW("abort-requests", SWITCH, WORKERS, abort_requests, "false", 0, 1,
        "Give each request an id (rid) at engines that can abort by id, and send an abort when the "
        "client disconnects. This is always done for prefill and decode pairs and for "
        "data-parallel ranks. Closing the connection aborts a request too."),
    ROW("dp-aware", SWITCH, PROBES, dp_aware, "false", 0, 1,
        "Treat each data-parallel rank of an engine as a worker of its own, named URL@RANK."),

    ROW("shutdown-grace-period-secs", SECONDS, ENDING, shutdown_grace_ms, "180", 0, DAY_S,
        "How long running requests may take to finish after SIGTERM."),
    ROW("drain-timeout-secs", SECONDS, ENDING, drain_timeout_ms, "120", 0, DAY_S,
        "How long streamed answers go on at a worker that is being removed; then another worker "
        "continues them."),
    ROW("drain-settle-secs", SECONDS, ENDING, drain_settle_ms, "5", 0, 3600,
        "How long a node is announced as draining before it refuses requests."),

    ROW("enable-mesh", SWITCH, MESH, enable_mesh, "false", 0, 1,
        "Join the other nodes in a cluster. --seeds and --mesh-keyring imply this."),
    ALIASED("node-name", "mesh-server-name", TEXT, MESH, node_name, "", 0, 63,
            "Name of this node, which must be unique in the cluster. By default it is made from "
            "the host name and the port."),
    ROW("cluster-id", TEXT, MESH, cluster_id, "grapevine", 1, 63,
        "Name of the cluster. Nodes with another name are refused."),
    ALIASED("seeds", "mesh-peer-urls", LIST, MESH, seeds, "", 0, 1024,
            "Where to look for other nodes: HOST:PORT, which may be a DNS name with many "
            "addresses, or srv:NAME."),
    ROW("mesh-host", TEXT, MESH, mesh_host, "", 0, 255,
        "Address on which the node listens for other nodes. By default it is --host if there is a "
        "key ring or --mesh-insecure, and 127.0.0.1 otherwise."),
    ROW("mesh-port", PORT, MESH, mesh_port, "39527", 0, 65535,
        "Port on which the node listens for other nodes, with TCP and UDP."),
    ROW("mesh-advertise-host", TEXT, MESH, mesh_advertise_host, "", 0, 255,
        "Address at which other nodes reach this one. By default it is detected."),
    ROW("mesh-keyring", TEXT, MESH, mesh_keyring, "", 0, 4096,
        "File with the cluster's keys, from 'vinectl keys generate'. With it, all traffic between "
        "nodes is encrypted and authenticated."),
    ROW("mesh-insecure", SWITCH, MESH, mesh_insecure, "false", 0, 1,
        "Allow a mesh without encryption on any address. Whoever reaches the mesh port is then "
        "trusted."),
    ROW("mesh-sync-timeout-secs", SECONDS, MESH, mesh_sync_timeout_ms, "5", 0, 3600,
        "How long a node that starts waits for the state of the cluster before it reports that it "
        "is ready."),
    ROW("state-dir", TEXT, MESH, state_dir, "", 0, 4096,
        "Directory in which the node keeps its identity, the last known members, the workers that "
        "operators added and the rules for model names over a restart."),
    ROW("advertise-url", TEXT, MESH, advertise_url, "", 0, 511,
        "URL at which vinectl and the dashboard reach this node, and no other. By default it is "
        "made from the host and the port."),
    ROW("cluster-tls-name", TEXT, MESH, cluster_tls_name, "", 0, 253,
        "Name that vinectl and the dashboard verify in the certificates of all nodes; by default "
        "the host of each node's URL."),

    ROW("prometheus-host", TEXT, MONITORING, prometheus_host, "0.0.0.0", 1, 255,
        "Address on which the admin port listens."),
    ROW("prometheus-port", PORT, MONITORING, prometheus_port, "29000", 0, 65535,
        "The admin port, which serves /metrics, the dashboard and the admin API. With 0 the kernel "
        "chooses one."),
    ROW("tenant-metrics-max", COUNT, MONITORING, tenant_metrics_max, "1000", 0, 16000,
        "Pairs of tenant and model whose usage has series of its own in /metrics; later ones add "
        "up as (other). It also bounds the tenants of gv_tenant_service_tokens_total."),
    ROW("prometheus-require-key", SWITCH, MONITORING, prometheus_require_key, "false", 0, 1,
        "Require an --api-key or an operator's key for GET /metrics on the admin port too."),
    ROW("dashboard-window-secs", SECONDS, MONITORING, dashboard_window_ms, "60", 6, 3600,
        "Time over which the dashboard and vinectl top show rates and first-token times."),
    ROW("dashboard-decisions", COUNT, MONITORING, dashboard_decisions, "20", 0, 200,
        "Recent routing decisions that the dashboard shows, and as many failed requests; 0: none "
        "are kept."),
    ROW("dashboard-timeout-secs", SECONDS, MONITORING, dashboard_timeout_ms, "2", 0.1, 50,
        "How long the dashboard waits for the figures of another node."),
    ROW("dashboard-max-peers", COUNT, MONITORING, dashboard_max_peers, "64", 0, 2048,
        "Other nodes that the dashboard asks for their figures, with the viewer's key; 0: none."),
    ROW("metrics-max-pairs", COUNT, MONITORING, metrics_max_pairs, "2048", 0, 4096,
        "Pairs of worker and model with metrics of their own, 52 series each; further ones are "
        "counted together as 'other'."),
    ROW("health-check-port", PORT, MONITORING, health_check_port, "0", 0, 65535,
        "Port on --host that serves only /health, /liveness and /readiness, also while clients use "
        "up all connections of --port; 0 means none."),
    ROW("enable-trace", SWITCH, MONITORING, enable_trace, "false", 0, 1,
        "Send traces of requests to an OpenTelemetry collector."),
    ROW("otlp-traces-endpoint", TEXT, MONITORING, otlp_endpoint, "localhost:4318", 1, 480,
        "Where the collector takes OTLP over HTTP: HOST:PORT or a URL, whose path is /v1/traces "
        "unless it has one."),
    SECRET("otlp-api-key", TEXT, MONITORING, otlp_api_key, 1, 4096,
           "API key that is sent to the collector as 'Authorization: Bearer KEY'."),
    SECRET("otlp-api-key-file", KEY_FILE, MONITORING, otlp_api_key, 0, 0,
           "File that contains the --otlp-api-key."),
    SECRET("otlp-headers", KEYS, MONITORING, otlp_headers, 3, 4096,
           "Header for the collector, written NAME=VALUE; up to 16 may be given."),
    SECRET("otlp-headers-file", KEY_FILE, MONITORING, otlp_headers, 0, 0,
           "File with one NAME=VALUE per line."),
    ROW("otel-service-name", TEXT, MONITORING, trace_service_name, "grapevine", 1, 255,
        "Name of the service in traces."),
    ROW("otel-sampling-ratio", REAL, MONITORING, trace_sampling_ratio, "1", 0, 1,
        "Share of the requests without a traceparent that are traced."),
    ROW("otel-ignore-parent-sampling", SWITCH, MONITORING, trace_ignore_parent, "false", 0, 1,
        "Apply --otel-sampling-ratio to all requests, whatever their traceparent asks for."),
    ROW("otel-queue-bytes", SIZE, MONITORING, trace_queue_bytes, "16777216", 65536, GIB,
        "Bytes of spans that may wait for the collector; further ones are dropped."),
    ROW("log-level", LEVEL, MONITORING, log_level, "info", 0, 0,
        "Lowest level that is logged: debug, info, warn or error."),
    ROW("log-json", SWITCH, MONITORING, log_json, "false", 0, 1, "Log JSON lines instead of text."),
    ROW("access-log", TEXT, MONITORING, access_log, "stderr", 1, 4095,
        "Where the access log goes: stderr (with the other log lines, at level info), stdout, off, "
        "or a file, which is reopened on SIGHUP."),
    ROW("trusted-proxies", LIST, MONITORING, trusted_proxies, "", 0, 256,
        "Addresses or networks of the proxies in front of the node, such as 10.0.0.0/8. For their "
        "requests, the log takes the client's address from X-Forwarded-For."),
    ROW("access-log-sample", REAL, MONITORING, access_log_sample, "1", 0, 1,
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
