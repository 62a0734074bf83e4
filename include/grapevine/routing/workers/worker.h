/*
 * worker.h - a worker: an engine that answers requests, with its pool, models and state.
 *
 * A plain value. The URL identifies a worker in the whole cluster. Within a process it also has a
 * small index, by which tries and loads address it. The registry assigns indexes and reuses
 * one only when nothing refers to it any more.
 *
 * An engine with data-parallel ranks has one address, but a KV cache and a batch for each rank. It
 * is one worker, with one state and one circuit breaker, and that worker has `ranks`: copies of it
 * that are named "url@N" and have indexes of their own. Placement chooses among *targets*, which
 * are the ranks of such a worker, and any other worker itself. So tries, working sets and samples
 * are kept by target. Requests in flight and the engine's reports are kept for the worker as well.
 *
 * With --dp-aware, or a rank in a given URL, each rank is a worker of its own instead.
 */
#ifndef GV_ROUTING_WORKER_H
#define GV_ROUTING_WORKER_H

#include "grapevine/base/addr.h"
#include "grapevine/base/err.h"
#include "grapevine/base/slice.h"

/* Limit of workers: Workers of a cluster. Each drain, and each removal of a configured worker,
 * takes one place. Beyond: Further ones are not added. */
#define GV_WORKERS_MAX 16384
/* Limit of workers, in bytes with NUL: The URL of a worker. Beyond: The worker is refused. */
#define GV_WORKER_URL_MAX 512
/* Limit of models, in bytes with NUL: The name of a model, also in a rule. Beyond: A rule is
 * refused. An engine's model is not served; the log has `worker.models_ignored`. */
#define GV_WORKER_MODEL_MAX 256
/* Limit of models: Models of one worker, with its LoRA adapters. Beyond: Further ones are not
 * served; the log has `worker.models_ignored`. */
#define GV_WORKER_MODELS_MAX 1024
/* Limit of workers, in bytes with NUL: The labels of a worker, as JSON. Beyond: The worker is
 * refused. */
#define GV_WORKER_LABELS_MAX 512
#define GV_KEY_MAX           280 /* bytes of "pool::model" with NUL */
#define GV_MODEL_UNKNOWN     "unknown"

/* The ranges of a worker's settings, whether they come from an operator or from another node. */
#define GV_WORKER_PORT_MAX       65535 /* of bootstrap_port; the lowest is 1 */
#define GV_WORKER_PRIORITY_USUAL 50
/* Limit of workers: The `priority` of a worker. Beyond: The worker is refused. */
#define GV_WORKER_PRIORITY_MAX 1000
#define GV_WORKER_COST_USUAL   1.0
#define GV_WORKER_COST_MAX     1e6
/* Limit of workers: The seconds, or checks in a row, in the `health` of a worker; the lowest is 1.
 * Beyond: The worker is refused. */
#define GV_WORKER_HEALTH_MAX   86400
#define GV_WORKER_CONTEXT_MAX  1000000000u             /* tokens */
#define GV_WORKER_CAPACITY_MAX UINT64_C(1000000000000) /* tokens */

enum gv_pool {
    GV_POOL_REGULAR = 0,
    GV_POOL_PREFILL,
    GV_POOL_DECODE,
    GV_POOL_COUNT
};

enum gv_worker_state {
    GV_WORKER_PENDING = 0, /* known, but it has not passed enough health checks yet */
    GV_WORKER_READY,       /* healthy; only these workers get requests */
    GV_WORKER_NOT_READY,   /* its health checks fail */
    GV_WORKER_DRAINING,    /* no new requests: it was drained or removed */
    GV_WORKER_REFUSED,     /* its metadata or its API key contradict its registration */
    GV_WORKER_STATE_COUNT
};

enum gv_worker_source {
    GV_SOURCE_FLAG = 0, /* this node lists it, by its flags or by discovery */
    GV_SOURCE_API,      /* POST /workers on this node */
    GV_SOURCE_MESH,     /* a record from another node */
    GV_SOURCE_COUNT
};

/* Health check settings. 0 stands for the node's default. */
struct gv_worker_health {
    uint32_t timeout_ms;
    uint32_t interval_ms;
    uint32_t success_threshold;
    uint32_t failure_threshold;
    uint32_t drain_settle_ms; /* minimum duration of draining */
    bool is_off;              /* no health checks: the worker counts as ready */
};

/* Whether this node chooses among the data-parallel ranks of a worker's engine, or why not. */
enum gv_rank_routing {
    GV_RANK_ROUTING_NONE = 0, /* the engine has no ranks to choose from */
    GV_RANK_ROUTING_ON,
    GV_RANK_ROUTING_OFF,     /* by this node's options */
    GV_RANK_ROUTING_POLICY,  /* the policy of its pool does not look at prompts */
    GV_RANK_ROUTING_CLUSTER, /* another node does not route to ranks */
    GV_RANK_ROUTING_IGNORED, /* the engine, or a proxy in front of it, ignores the choice */
    GV_RANK_ROUTING_LIMIT,   /* the engine has more ranks than a node tells apart */
    GV_RANK_ROUTING_COUNT
};

/* The consecutive numbers by which requests name the data-parallel ranks at one address. */
struct gv_rank_numbers {
    uint32_t first, count;
};

static inline bool gv_rank_numbers_have(struct gv_rank_numbers numbers, uint32_t rank)
{
    return rank >= numbers.first && rank - numbers.first < numbers.count;
}

static inline bool gv_rank_numbers_are_equal(struct gv_rank_numbers a, struct gv_rank_numbers b)
{
    return a.first == b.first && a.count == b.count;
}

struct gv_provider_model;

struct gv_worker {
    /* Every decision reads these of every worker, so they are together. */
    enum gv_pool pool;
    enum gv_worker_state state;
    uint32_t index;  /* in this process; below GV_WORKERS_MAX */
    uint32_t engine; /* the index of its engine's URL; it differs from `index` if the worker is one
                        rank of an engine ("url@3") */
    const char *const *models;    /* borrowed; in a view: valid while the view is held */
    const uint32_t *model_hashes; /* borrowed; gv_model_hash() of each, or NULL */
    uint32_t model_count;         /* 0: any model */
    uint32_t context_tokens;      /* its engine's limit for prompt plus answer; 0: unknown */
    uint32_t url_hash;   /* tells workers apart that have the same index one after another */
    uint32_t rank_count; /* of `ranks`; 0 unless `rank_routing` is ON */
    char url[GV_WORKER_URL_MAX]; /* canonical form, see http/uri.h */

    char id[40]; /* a UUID derived from the URL, so it is the same on all nodes */
    const struct gv_provider_model *provider; /* borrowed; NULL: an engine. See providers.h. */
    const struct gv_worker *ranks;            /* borrowed, as `models` */
    enum gv_rank_routing rank_routing;
    uint32_t rank_apis;   /* in which its engine takes the choice of a rank; see gv_rank_api */
    bool is_rank;         /* it is one of the `ranks` of the worker with index `engine` */
    uint32_t rank;        /* its number in requests; in a worker with `ranks`, that of the first */
    uint32_t alias_count; /* so many of the models after the first are other names for it */
    uint32_t first_adapter; /* the models from this one on, counted from 1, are LoRA adapters; 0:
                               its engine lists none of them as such */
    enum gv_worker_source source;
    bool by_operator;       /* added over any node's API, so it stays without flags or discovery */
    bool is_local;          /* this node reaches it on loopback, not at its URL; see loopback.h */
    int32_t bootstrap_port; /* prefill workers; -1: none */
    int32_t priority;       /* GV_WORKER_PRIORITY_USUAL by default */
    double cost;            /* GV_WORKER_COST_USUAL by default */
    char api_key[256];      /* its own, or ""; never shown, logged or gossiped */
    const char *node_key;   /* else this one, or NULL; borrowed from a configuration */
    char runtime[16];       /* "sglang", "vllm", "openai", or "" */
    uint64_t capacity_tokens; /* size of its KV cache, from its metadata; 0: unknown */
    uint64_t ready_since_ms;  /* wall clock when it became ready; 0: it is not */
    struct gv_worker_health health;
    char labels[GV_WORKER_LABELS_MAX]; /* a JSON object of strings; "": none */
    char reason[160];                  /* why it is in this state, for operators */
};

/** The API key that the worker is shown; "": none. Borrowed. */
static inline const char *gv_worker_key(const struct gv_worker *worker)
{
    return worker->api_key[0] == '\0' && worker->node_key != NULL ? worker->node_key
                                                                  : worker->api_key;
}

/** The worker's own timeout of a health check, or else the node's. */
static inline uint64_t gv_worker_health_timeout_ms(const struct gv_worker *worker, uint64_t node_ms)
{
    return worker->health.timeout_ms > 0 ? worker->health.timeout_ms : node_ms;
}

/** The timeout of a request for the worker's load or metrics. A health check reads the same pages,
 * so an engine that needs longer for that needs it here too. */
static inline uint64_t gv_worker_metrics_timeout_ms(const struct gv_worker *worker,
                                                    uint64_t node_health_ms)
{
    constexpr uint64_t least_ms = 5000;
    uint64_t health_ms = gv_worker_health_timeout_ms(worker, node_health_ms);
    return health_ms > least_ms ? health_ms : least_ms;
}

/** The first model that the worker lists; the others are usually its LoRA adapters. It is
 * GV_MODEL_UNKNOWN if there is none, or if `worker` is NULL. Borrowed. */
static inline const char *gv_worker_first_model(const struct gv_worker *worker)
{
    return worker != NULL && worker->model_count > 0 ? worker->models[0] : GV_MODEL_UNKNOWN;
}

/** Does the worker list exactly one model, under however many names? */
static inline bool gv_worker_has_one_model(const struct gv_worker *worker)
{
    return worker->model_count > 0 && worker->model_count <= 1 + worker->alias_count;
}

/** Is the index of the worker, or that of its engine, one of `indexes`? */
static inline bool gv_worker_is_among(const struct gv_worker *worker, const uint32_t *indexes,
                                      uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        if (indexes[i] == worker->index || indexes[i] == worker->engine) {
            return true;
        }
    }
    return false;
}

/** The first target of a worker: its first rank, or else itself. */
static inline const struct gv_worker *gv_worker_first_target(const struct gv_worker *worker)
{
    return worker->rank_count > 0 ? worker->ranks : worker;
}

/** The rank that follows `at`, which is `worker` or one of its ranks; NULL: there is none. */
static inline const struct gv_worker *gv_worker_next_rank(const struct gv_worker *worker,
                                                          const struct gv_worker *at)
{
    uint32_t next = at == worker ? 0 : at->rank - worker->rank + 1;
    return next < worker->rank_count ? &worker->ranks[next] : NULL;
}

/* Loops over the targets of a worker, and over a worker and then its ranks. */
#define GV_EACH_TARGET(worker, at)                                                                 \
    for (const struct gv_worker *(at) = gv_worker_first_target(worker); (at) != NULL;              \
         (at) = gv_worker_next_rank(worker, at))
#define GV_EACH_WITH_RANKS(worker, at)                                                             \
    for (const struct gv_worker *(at) = (worker); (at) != NULL;                                    \
         (at) = gv_worker_next_rank(worker, at))

/** The one of the worker's `ranks` with this index; NULL: there is none. */
static inline const struct gv_worker *gv_worker_find_rank(const struct gv_worker *worker,
                                                          uint32_t index)
{
    for (uint32_t i = 0; i < worker->rank_count; i++) {
        if (worker->ranks[i].index == index) {
            return &worker->ranks[i];
        }
    }
    return NULL;
}

/** The index of the worker that a target is, or is a rank of. */
static inline uint32_t gv_target_worker(const struct gv_worker *target)
{
    return target->is_rank ? target->engine : target->index;
}

/** The URL of the worker's engine: `url` without a rank ("url@3"). Borrowed. */
struct gv_slice gv_worker_engine_url(const char *url);

/** The rank in the URL of a target, whether it is one of a worker's `ranks` or a worker of its own;
 * -1: it has none. */
int32_t gv_worker_url_rank(const char *url);

/** How operators know a target: by the URL of its worker (borrowed), and its rank or -1. */
static inline struct gv_slice gv_target_url(const struct gv_worker *target)
{
    return target->is_rank ? gv_worker_engine_url(target->url) : gv_slice_text(target->url);
}

static inline int32_t gv_target_rank(const struct gv_worker *target)
{
    return target->is_rank ? (int32_t)target->rank : -1;
}

/** "prefill" for GV_POOL_PREFILL; and back: false when unknown. */
const char *gv_pool_name(enum gv_pool pool);
bool gv_pool_parse(struct gv_slice text, enum gv_pool *pool);
const char *gv_worker_state_name(enum gv_worker_state state);
const char *gv_worker_source_name(enum gv_worker_source source);
const char *gv_rank_routing_name(enum gv_rank_routing routing);

/** Why the node chooses among an engine's ranks or does not, in words for logs and views. */
const char *gv_rank_routing_reason(enum gv_rank_routing routing);

/** Set `id` and `url_hash` from `url`. The id is a UUID (RFC 9562, version 8) that is the same on
 * every node. */
void gv_worker_identify(struct gv_worker *worker);

/** Initialise a worker with all defaults: regular pool, pending, default priority and cost. */
void gv_worker_blank(struct gv_worker *worker);

/** The memory that gv_worker_copy() needs for the models of `worker`. */
size_t gv_worker_models_bytes(const struct gv_worker *worker);

/** Copy a worker so that it outlives its view. `models` must have gv_worker_models_bytes() bytes,
 * and receives the array of model names followed by their strings. The copy has no `ranks`. */
void gv_worker_copy(struct gv_worker *into, const char **models, const struct gv_worker *worker);

/**
 * Replace numbers that are out of range by their defaults. They can only come from a faulty record,
 * and this way all nodes treat it alike. Returns how many there were.
 */
uint32_t gv_worker_hold(struct gv_worker *worker);

/** A hash of a model's name, by which gv_worker_serves() skips others. */
uint32_t gv_model_hash(struct gv_slice model);

/** Does it serve `model`? A worker without models serves any; an empty or "unknown" model matches
 * any worker. */
bool gv_worker_serves(const struct gv_worker *worker, struct gv_slice model);

/** Does it list `name` as a LoRA adapter? */
bool gv_worker_has_adapter(const struct gv_worker *worker, struct gv_slice name);

/**
 * Compose the only address of a trie: "pool::model", empty model as "unknown".
 * Errors: GV_ETOOBIG.
 */
GV_MUST_USE enum gv_err gv_key_compose(enum gv_pool pool, struct gv_slice model,
                                       char key[GV_KEY_MAX]);

/** Take "pool::model" apart. Errors: GV_EINVAL no such pool, no "::", or an empty model. */
GV_MUST_USE enum gv_err gv_key_split(struct gv_slice key, enum gv_pool *pool,
                                     struct gv_slice *model);

#endif
