/*
 * config.h - the validated configuration of a node, from flags, environment and file.
 *
 * gv_config_load() fills the struct once; a reload makes another one. Afterwards it is read-only
 * and any thread may read it. The option table (option.h) defines flag, type, unit, default and
 * range of every field. The comments below repeat the default.
 */
#ifndef GV_CONFIG_CONFIG_H
#define GV_CONFIG_CONFIG_H

#include "grapevine/base/err.h"
#include "grapevine/base/log.h"
#include <stddef.h>
#include <stdint.h>

/* Limit of administration: Items of an option that is a list, such as --tenant-weight,
 * --tenant-rate-limit or --tenant-token-limit. Keys have their own limit. Beyond: The configuration
 * is refused. */
#define GV_CONFIG_LIST_MAX 16384
#define GV_OPTION_MAX      256 /* rows of the option table */

struct gv_config_list {
    char **items; /* owned */
    size_t count;
};

struct gv_config_prefill {
    char *url;              /* owned */
    int32_t bootstrap_port; /* -1: none */
};

struct gv_limit_rule;
struct gv_tenant_terms;

struct gv_config {
    /* serving clients */
    char *host;               /* "0.0.0.0" */
    uint16_t port;            /* 30000; 0: the kernel chooses, printed in the start line */
    uint32_t threads;         /* number of data loops; 0: one per core */
    uint32_t spin_us;         /* busy polling of a data loop before it sleeps; 0 */
    uint32_t tcp_keepalive_s; /* idle time before TCP keep-alive probes; 30; 0: no probes */
    struct gv_config_list worker_urls;
    struct gv_config_list api_keys;            /* --api-key; empty: no authentication */
    struct gv_config_list control_keys;        /* see control.h; empty: api_keys are used */
    struct gv_config_list tenant_api_keys;     /* "NAME:KEY", see tenant.h */
    struct gv_config_list tenant_rate_limits;  /* "NAME=RATE" */
    struct gv_config_list tenant_token_limits; /* "NAME=TOKENS" or "NAME:MODEL=TOKENS" */
    char *limit_file;                          /* --tenant-rate-limit-config */
    uint64_t limit_file_hash;                  /* derived: of its content */
    struct gv_limit_rule *limit_rules;         /* owned; derived, sorted by tenant */
    size_t limit_rule_count;
    char *worker_admin_api_key; /* for the admin routes of engines; "": none */
    char *worker_api_key;       /* for workers given by flags; "": none */
    char *model; /* of workers given by flags that do not report their model; "": none */
    uint64_t max_payload_bytes;      /* 536870912 */
    uint64_t max_unpacked_bytes;     /* 67108864 */
    uint64_t max_buffer_bytes;       /* all bodies and answers; 0: half of memory */
    uint64_t request_timeout_ms;     /* 1800 s */
    uint64_t connect_timeout_ms;     /* 10 s */
    uint64_t first_byte_timeout_ms;  /* 0: the request timeout */
    uint64_t stream_idle_timeout_ms; /* 180 s */
    uint64_t client_idle_timeout_ms; /* keep-alive 75 s */
    uint64_t client_head_timeout_ms; /* 30 s for a request head, then 60 s without body progress */
    uint64_t client_body_timeout_ms;
    uint32_t client_body_min_rate;              /* average bytes per second; 500; 0: no minimum */
    uint32_t max_connections;                   /* client connections of this node; 65536 */
    uint32_t max_concurrent_requests;           /* requests at workers at a time; 0: no limit */
    uint32_t queue_size;                        /* requests waiting for admission; 100 */
    uint64_t queue_timeout_ms;                  /* 60 s */
    double rate_per_second;                     /* requests; 0: no limit */
    struct gv_config_list cors_allowed_origins; /* empty: any */
    struct gv_config_list request_id_headers;   /* empty: the four common ones */
    char *unknown_model;                        /* "pass" or "refuse" */
    struct gv_config_list model_aliases, model_splits, model_fallbacks; /* see model_option.h */
    char *answer_model;        /* "auto", "asked" or "served" */
    uint64_t fallback_wait_ms; /* of model_fallbacks; 0: only a lack of workers counts */
    uint64_t model_memory_ms;  /* after its last worker has gone; 1 h; 0: none */
    char *forward_paths;       /* "all" or "known" */
    struct gv_config_list open_engine_paths; /* closed otherwise, see api/path.h */
    struct gv_config_list open_tenant_paths; /* rules, see struct gv_path_rule */
    char *error_codes;                       /* "0.2" or "0.1", see http/problem.h */
    uint32_t error_code_set;                 /* derived: an enum gv_problem_codes */
    char *header_policy;                     /* "pass", or "strict", see http/forward.h */
    uint32_t header_policy_strict;           /* derived from header_policy; not an option */
    uint32_t max_head_bytes;                 /* 64 KiB */
    uint32_t max_header_count;               /* 128 */
    uint32_t max_uri_bytes;                  /* 8 KiB */
    uint32_t max_chunk_ext_bytes;            /* of a request; 16 KiB */
    uint32_t max_trailer_bytes;              /* of a request; 16 KiB */
    uint32_t max_pipelined_bytes;            /* buffered behind the current request; 64 KiB */
    uint32_t pool_idle_per_worker;           /* idle connections per worker and loop; 500 */
    uint64_t pool_idle_timeout_ms;           /* 50 s */
    /* waiting for room at a worker */
    char *admission;                      /* "on" or "off" */
    double swap_share;                    /* see routing/admission/admission.h */
    uint32_t admission_off;               /* derived from it; not an option */
    uint64_t max_wait_ms;                 /* 0: no limit */
    uint64_t worker_wait_ms;              /* for a known model without workers; 0: none */
    struct gv_config_list known_models;   /* names */
    double scaling_utilization;           /* 0.7 */
    uint64_t scaling_window_ms;           /* 30 s */
    uint32_t scaling_engine_requests;     /* 0: the engines' own limit */
    uint64_t sse_keepalive_ms;            /* 15 s; 0: off */
    char *max_class;                      /* "auto", or the name of a class; see terms.h */
    struct gv_config_list objectives;     /* "NAME=CLASS" */
    uint32_t tenant_cache_salt;           /* tenants share no cached prefixes */
    uint32_t trust_tenant_header;         /* a header may name the tenant of a request */
    struct gv_config_list tenant_headers; /* empty: those of SMG and llm-d */
    struct gv_config_list tenant_weights, tenant_max_classes, tenant_max_waits; /* "NAME=VALUE" */
    struct gv_tenant_terms *tenant_terms; /* owned; derived from these three, sorted by name */
    size_t tenant_terms_count;
    /* service discovery */
    char *discovery_file;         /* "": none */
    char *discovery_provider;     /* "kubernetes" sets service_discovery */
    uint64_t discovery_settle_ms; /* 30 s */
    char *dns_discovery;          /* "ipv4", "ipv6" or "off" */
    uint64_t dns_refresh_ms;      /* 5 s */
    uint32_t service_discovery;
    /* A selector that has no effect is empty. */
    struct gv_config_list selector, prefill_selector, decode_selector, router_selector;
    uint16_t service_discovery_port;   /* 80 */
    char *service_discovery_namespace; /* "": all */
    char *model_id_from;               /* "", "namespace", "label:KEY" or "annotation:KEY" */
    char *kubernetes_api_url;          /* "": that of the pod */
    char *kubernetes_token_path;
    char *kubernetes_ca_path;
    uint64_t kubernetes_watch_ms; /* 60 s */
    /* TLS */
    char *tls_cert_path; /* of the data port; "": plain HTTP */
    char *tls_key_path;
    struct gv_config_list tls_client_ca_paths; /* empty: clients need no certificate */
    char *tls_client_auth;                     /* "required" or "optional" */
    uint64_t tls_handshake_timeout_ms;         /* 10 s */
    uint32_t tls_max_handshakes;               /* concurrent handshakes per port; 0: no limit */
    uint32_t tls_max_handshakes_per_address;   /* the same of one client address */
    char *admin_tls_cert_path;                 /* of the admin port; "": plain HTTP */
    char *admin_tls_key_path;
    struct gv_config_list admin_tls_client_ca_paths;
    struct gv_config_list ca_cert_paths; /* trusted for workers; empty: the CAs of the system */
    char *client_cert_path;              /* presented to workers; "": none */
    char *client_key_path;
    /* routing */
    char *policy;                              /* "prefix_cost" */
    char *prefill_policy;                      /* "": as policy */
    char *decode_policy;                       /* "": as policy */
    double cache_threshold;                    /* 0.3 */
    uint32_t balance_abs_threshold;            /* 64 */
    double balance_rel_threshold;              /* 1.5 */
    double balance_token_usage_threshold;      /* share of KV tokens; 1.0: off */
    double overload_token_usage_threshold;     /* the same */
    uint32_t overload_waiting_requests;        /* reported by an engine; 0: off */
    struct gv_config_list routing_key_headers; /* empty: x-smg-routing-key */
    uint32_t prefix_token_count;               /* prefix_hash: hashed tokens of 4 bytes each; 256 */
    double prefix_hash_load_factor;            /* load limit of consistent hashing; 1.25 */
    char *assignment_mode;                     /* manual: "random", "min_load", "min_group" */
    uint64_t manual_idle_ms;    /* manual: a key unused for longer is forgotten; 4 h */
    uint64_t max_tree_bytes;    /* --max-tree-size: bytes of prompt per worker; 67108864 */
    uint64_t trie_memory_bytes; /* node's budget for all tries; 1 GiB */
    uint32_t block_bytes;       /* 256 */
    uint32_t retry_max;         /* attempts in total; 5 */
    uint64_t retry_initial_backoff_ms, retry_max_backoff_ms; /* 50, 30000 */
    double retry_backoff_multiplier, retry_jitter_factor;    /* 1.5, 0.2 */
    double retry_budget_ratio; /* retries per first attempt at most; 0.2 */
    bool abort_cut_streams;
    char *stream_usage;                 /* "tenants", "all", "off" */
    char *stream_continuation;          /* "on", "off" */
    uint64_t continuation_stream_bytes; /* kept to continue one answer; 32 MiB */
    uint64_t continuation_node_bytes;   /* the same of all answers; 1 GiB */
    uint64_t held_call_ms;        /* for which a call may keep the client without output; 180 s */
    uint64_t held_call_bytes;     /* of the events of one tool call; 16 MiB */
    char *hold_tool_calls;        /* "on", "off" */
    uint32_t hold_tool_calls_off; /* derived from it; not an option */
    uint64_t held_response_bytes; /* of an answer that is not streamed; 1 MiB */
    uint32_t disable_retries;
    uint32_t cb_failure_threshold; /* 10 */
    uint32_t cb_success_threshold; /* 3 */
    uint64_t cb_timeout_ms;        /* 60 s */
    uint64_t cb_window_ms;         /* 120 s */
    uint32_t disable_circuit_breaker;
    uint32_t panic_per_second; /* attempts on unhealthy workers when no other is left; 5; 0: none */
    /* prefill/decode */
    uint32_t pd_disaggregation;
    struct gv_config_prefill *prefills; /* owned */
    size_t prefill_count;
    struct gv_config_list decode_urls;
    char *pd_protocol;               /* "sglang" or "vllm" */
    uint32_t pd_skip_prefill_tokens; /* 0: prefill is never left out for what decode holds */
    uint64_t prefill_first_byte_ms;  /* 0: first_byte_timeout_ms */
    uint64_t decode_first_byte_ms;   /* 0: first_byte_timeout_ms */
    /* health checks */
    uint64_t health_interval_ms;       /* of ready workers; 60 s; others are checked every second */
    uint64_t health_timeout_ms;        /* 5 s */
    uint32_t health_failure_threshold; /* 3 */
    uint32_t health_success_threshold; /* 2 */
    char *health_endpoint;             /* "/health" */
    uint32_t disable_health_check;     /* of workers given by flags */
    uint64_t worker_silence_ms; /* 7 s without any response: the requests are retried; 0: off */
    uint64_t worker_busy_ms;    /* 120 s in which a busy worker may miss probes; 0: none */
    uint64_t load_monitor_interval_ms; /* 10 s; 0: engines are not polled */
    char *kv_events;                   /* "auto", "off", "5557" or "5557/5558" */
    uint32_t abort_requests;           /* send a request id (rid), so that it can be aborted */
    uint32_t dp_aware;                 /* one worker per data-parallel rank of an engine */
    /* shutdown */
    uint64_t shutdown_grace_ms; /* 180 s */
    uint64_t drain_settle_ms;   /* 5 s */
    uint64_t drain_timeout_ms;  /* 120 s */
    /* mesh */
    char *node_name;  /* "": host name and port */
    char *cluster_id; /* "grapevine" */
    struct gv_config_list seeds;
    char *mesh_host;           /* bind address; "": `host` with a key ring, otherwise 127.0.0.1.
                                  Never "" with mesh_insecure */
    uint16_t mesh_port;        /* 39527 */
    char *mesh_advertise_host; /* "": found automatically */
    char *mesh_keyring;        /* path; "": none */
    uint32_t mesh_insecure;
    uint64_t mesh_sync_timeout_ms; /* 5 s */
    char *state_dir;               /* "": none */
    uint32_t enable_mesh;          /* 1 when seeds, a key ring or --enable-mesh were given */
    char *advertise_url;           /* of this node's API; "": from host and port */
    char *cluster_tls_name;        /* in the certificates of nodes; "": the hosts of their URLs */
    /* monitoring */
    char *prometheus_host;      /* "0.0.0.0" */
    uint16_t health_check_port; /* separate port for /health and the like; 0: none */
    uint16_t prometheus_port;   /* 29000; 0: the kernel chooses */
    enum gv_log_level log_level;
    uint32_t log_json;
    char *access_log;                      /* "stderr", "stdout", "off", or a path */
    double access_log_sample;              /* share of the successful requests, 0 to 1 */
    struct gv_config_list trusted_proxies; /* addresses and networks, see base/network.h */
    uint32_t reuse_port;                   /* another process may listen on `port`, too */
    uint32_t tenant_metrics_max;           /* pairs of tenant and model with series of their own */
    uint32_t prometheus_require_key;       /* for GET /metrics on the admin port */
    uint32_t routing_key_override;         /* routing keys are sticky under every policy */
    uint32_t decision_headers; /* report the chosen worker and the reason in response headers */
    char *config_file;         /* "": none */
    /* the dashboard */
    uint64_t dashboard_window_ms;
    uint64_t dashboard_timeout_ms;
    uint32_t dashboard_decisions;
    uint32_t dashboard_max_peers;
    uint32_t metrics_max_pairs; /* of worker and model with series of their own; 2048 */
    /* traces */
    uint32_t enable_trace;
    char *otlp_endpoint;                /* with enable_trace, a whole URL */
    char *otlp_api_key;                 /* "": none */
    struct gv_config_list otlp_headers; /* "NAME=VALUE" */
    char *trace_service_name;           /* "grapevine" */
    double trace_sampling_ratio;        /* of requests that decide nothing by a traceparent; 0..1 */
    uint32_t trace_ignore_parent;       /* the ratio applies to all requests */
    uint64_t trace_queue_bytes;         /* of spans that wait, over all loops */
    /* HTTP/2 of clients */
    uint32_t http2_max_streams; /* 1000, per connection; 0: HTTP/2 is not spoken */
    uint32_t http2_max_resets;  /* 1000, per connection and 10 s */
    /* where each value is from, by the index of its option; see gv_option_source() */
    uint8_t origins[GV_OPTION_MAX];
};

enum gv_config_outcome {
    GV_CONFIG_RUN = 0, /* start the node */
    GV_CONFIG_TEST,    /* --config-test: the values are good; test the files that they name */
    GV_CONFIG_DONE,    /* --help, --version and the like were handled: exit with 0 */
    GV_CONFIG_BAD      /* an error was printed to stderr: exit with 2 */
};

/**
 * Load the configuration. Flags take precedence over the environment (GRAPEVINE_<FLAG>), the
 * environment over the file, the file over the defaults. Help and errors are printed here.
 * `config` is valid after GV_CONFIG_RUN and GV_CONFIG_TEST, and the caller must then call
 * gv_config_deinit().
 */
enum gv_config_outcome gv_config_load(int argc, char **argv, char **environment,
                                      struct gv_config *config);

/** Free all strings and lists of `config`. */
void gv_config_deinit(struct gv_config *config);

/** The key for the admin routes of a worker's engine; NULL: the worker's usual key has to do.
 * `is_added`: the worker was added over the API. */
const char *gv_config_worker_admin_key(const struct gv_config *config, bool is_added);

/** The key for workers that were registered without one: --worker-api-key, or else the --api-key if
 * there is exactly one, which clients show to such workers anyway. "": none. Borrowed. */
const char *gv_config_worker_key(const struct gv_config *config);

/** Are workers looked for in Kubernetes? */
bool gv_config_selects_workers(const struct gv_config *config);

/** Are other nodes looked for, by --seeds or --router-selector? */
bool gv_config_has_seeds(const struct gv_config *config);

#endif
