/*
 * info.h - what an engine says about itself, whatever its kind.
 *
 * The kinds of engines (engine.h) read their answers into these structs, one answer after the
 * other. What no answer contains stays zero.
 *
 * Pure.
 */
#ifndef GV_ENGINES_HEALTH_INFO_H
#define GV_ENGINES_HEALTH_INFO_H

#include "grapevine/routing/estimation/engine_cache.h"
#include "grapevine/routing/estimation/residency.h"
#include <jansson.h>

#define GV_ENGINE_RUN_ID_BYTES 64
/* Limit of workers: Data-parallel ranks at one address. Beyond: The engine chooses among them
 * itself; the log has `worker.beyond_limit`. */
#define GV_ENGINE_RANKS_MAX  512
#define GV_ENGINE_TOKENS_MAX 1e15 /* of a KV cache; a larger number is ignored */
#define GV_ENGINE_GIB        1073741824.0

/* Tells one run of an engine's process from the next: a new run has an empty KV cache. */
struct gv_engine_run {
    char id[GV_ENGINE_RUN_ID_BYTES];    /* differs from run to run; "": unknown */
    uint64_t started_wall_ms;           /* 0: unknown */
    uint64_t uptime_ms;                 /* 0: unknown */
    char nonce[GV_ENGINE_RUN_ID_BYTES]; /* drawn at its start, unless the operator fixed it; "":
                                           unknown */
    bool has_prompt_tokens;
    double prompt_tokens; /* processed in this run; meaningful when has_prompt_tokens */
};

/* Limit of workers: Namespaces that serve the model of one Dynamo frontend. Beyond: The ranks of
 * all namespaces count towards the size of its cache. */
#define GV_ENGINE_NAMESPACES_MAX 8

enum gv_engine_sleep {
    GV_ENGINE_AWAKE = 0,
    GV_ENGINE_IDLE,  /* it has unloaded its model and its KV cache; the next request wakes it */
    GV_ENGINE_ASLEEP /* it accepts requests, and computes none until an operator wakes it */
};

/* Where the KV cache of prompts has come from, in tokens of all ranks since the engine started. */
struct gv_engine_prompts {
    bool are_counted;
    double computed;
    double received;       /* from another engine or a store; a failed transfer is not counted */
    double first_computed; /* when it was first asked; it may have had another role until then */
};

/* A decode worker that computes this many prompt tokens without receiving any is reported. Canaries
 * are far shorter, and a session's first turn goes through prefill. */
#define GV_ENGINE_UNTRANSFERRED_TOKENS 1024

struct gv_engine_info {
    uint32_t model_count;
    uint32_t alias_count;            /* as in struct gv_worker */
    uint32_t first_adapter;          /* likewise */
    uint32_t ignored_model_count;    /* beyond the limits on their number and on a name */
    char **models;                   /* owned, with the names */
    struct gv_model_set base_models; /* those of `models` that are no LoRA adapters */
    uint32_t adapter_count;          /* the others */
    uint32_t adapter_slots; /* that one rank has loaded at a time, or models if it swaps those; 0:
                               unknown */
    struct gv_model_synonyms synonyms; /* the aliases in /v1/models */
    bool swaps_models;                 /* /v1/models says which of them are loaded */
    char runtime[16];                  /* name of its kind; "": not known yet */
    uint64_t capacity_tokens;          /* of the KV cache, over all ranks; 0: unknown */
    uint64_t rank_tokens;     /* one rank's KV cache, if another answer counts the ranks; else 0 */
    uint32_t namespace_count; /* Dynamo namespaces whose ranks are counted; 0: count all ranks */
    uint64_t namespaces[GV_ENGINE_NAMESPACES_MAX]; /* hashes of those namespaces' names */
    uint32_t context_tokens;    /* the longest context length in /v1/models; 0: unknown */
    uint32_t prompt_max_tokens; /* the longest prompt, from /server_info or /props; 0: unknown */
    enum gv_engine_sleep sleep;
    bool has_sleep_path;   /* the engine answers at gv_engine.sleep_path */
    bool sleeps_when_idle; /* the engine may sleep when idle, and load polls would prevent that */
    bool has_lora;         /* it has shown that it takes LoRA adapters, or hides whether it does */
    bool has_role;
    enum gv_pool role; /* meaningful when has_role */
    struct gv_engine_run run;
    struct gv_engine_prompts prompts;
    enum gv_store_writes store_writes;
    /* These four are what the engine says of its data-parallel ranks; see engine_ranks.h. */
    uint32_t dp_size;                    /* the ranks in its reports; 0: unknown */
    uint16_t first_rank;                 /* the lowest number among those */
    bool takes_reported_ranks;           /* requests are known to name ranks by the same numbers */
    struct gv_rank_numbers stated_ranks; /* in its last refusal of a rank; zeros: there is none */
    uint16_t batch_limit;                /* requests that one rank runs at a time; 0: unknown */
    uint64_t host_tokens;    /* of the KV cache in the host's memory, of one rank; 0: unknown */
    enum gv_tier farthest;   /* the last tier of the KV cache that it is known to have */
    bool has_connector_hits; /* it has taken prefixes from a store, or from a prefill engine */
    bool has_store;          /* it looks prefixes up in a KV connector or HiCache storage */
    bool is_cache_off;       /* prefix caching is disabled */
    bool reports_cached;     /* it says that its answers count cached tokens, if there are any */
    bool has_peer_tier;      /* it can pull prefixes from other engines, and serve them */
    bool may_drop_block;     /* as in struct gv_cache_told */
    uint16_t bootstrap_port; /* where a prefill engine hands over KV caches; 0: unknown */
    bool generates_text;     /* it says so; asked only for ranks of SGLang */
    bool sends_events_away;  /* it connects to another host with its KV cache events */
    bool has_full_attention; /* no layer has a sliding window or a recurrent state */
    uint16_t block_tokens;   /* of a block of the KV cache; 0: unknown */
    struct gv_kv_ports
        kv_ports[GV_ENGINE_RANKS_MAX]; /* of KV cache events, from the first rank on; zeros: none */
};

/* The load of one rank. */
struct gv_engine_load {
    uint32_t rank;
    uint32_t running;  /* requests */
    uint32_t waiting;  /* requests */
    uint32_t deferred; /* see struct gv_load_report */
    bool has_usage;
    double usage;         /* share of the KV cache in use, 0 to 1; meaningful when has_usage */
    uint64_t used_tokens; /* of the KV cache; 0: unknown */
    bool seems_asleep;    /* the metrics suggest that the engine sleeps; a health check decides */
    bool has_store;       /* it has looked prefixes up in a KV connector */
    /* Prompt tokens looked up in the cache, and found there, since the engine started. Both are 0
     * if it does not count them. */
    uint64_t queried_tokens, cached_tokens;
    uint64_t prompt_tokens;    /* since the engine started; 0: unknown */
    uint64_t generated_tokens; /* since the engine started; 0: unknown */
    bool counts_only_named;    /* the two counters omit requests that did not name a rank */
};

/** Add a model, unless it is there already. NULL, an empty or a too long name, and one beyond
 * GV_WORKER_MODELS_MAX are ignored, as is one for which there is no memory. */
void gv_engine_info_add_model(struct gv_engine_info *info, const char *name);

/** Forget the models. */
void gv_engine_info_clear_models(struct gv_engine_info *info);

/** Make `info` a copy of `from`, with models of its own. */
void gv_engine_info_copy(struct gv_engine_info *info, const struct gv_engine_info *from);

/** Set the kind, unless it is known already. */
void gv_engine_info_set_runtime(struct gv_engine_info *info, const char *runtime);

/** If `body` is {"version": "..."}, take `runtime` for the kind of engine and return true. */
bool gv_engine_info_read_version(struct gv_engine_info *info, struct gv_slice body,
                                 const char *runtime);

/** Return the engine's context length in tokens, or its limit on prompts if that is clearly lower.
 * 0: unknown. */
uint32_t gv_engine_info_context(const struct gv_engine_info *info);

/** What the engine tells of the cache of a worker: one of its ranks, or with -1 all. */
struct gv_cache_told gv_engine_info_cache(const struct gv_engine_info *info, int32_t rank,
                                          enum gv_pool pool);

/** Does an engine with this TCP `endpoint` in its `config` of KV cache events listen there? If not,
 * it connects to that address. */
typedef bool (*gv_engine_binds_fn)(const json_t *config, const char *endpoint);

/** The ports in a configuration of KV cache events, which vLLM and SGLang write alike; zeros: the
 * engine offers none over TCP. May set `info->sends_events_away`. */
struct gv_kv_ports gv_engine_info_read_kv_ports(struct gv_engine_info *info, const json_t *config,
                                                gv_engine_binds_fn binds);

/** Parse an answer; NULL: it is no JSON. The caller releases it with json_decref(). */
json_t *gv_json_parse(struct gv_slice text);

/** The whole number in field `name` of an object; 0: it is missing, negative or something else. */
uint64_t gv_json_uint(const json_t *object, const char *name);

/** Like gv_json_uint(), for a context length. A value above GV_WORKER_CONTEXT_MAX also gives 0. */
uint32_t gv_json_context(const json_t *object, const char *name);

#endif
