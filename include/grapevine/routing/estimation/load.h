/*
 * load.h - what is known of every worker's load, speed and cache.
 *
 * Load: the requests of this node, counted when a worker is chosen, those that other nodes report,
 * and the engine's own figures. Speed and cache: sums over the responses that pass through the
 * router, and what follows from them.
 *
 * Arrays of atomics by worker index. Any thread.
 */
#ifndef GV_ROUTING_LOAD_H
#define GV_ROUTING_LOAD_H

#include "grapevine/routing/estimation/context_sums.h"
#include "grapevine/routing/estimation/engine_cache.h"
#include "grapevine/routing/estimation/source.h"
#include "grapevine/routing/workers/worker.h"

struct gv_load_table;
struct gv_swap_state;

struct gv_load {
    uint32_t own_count;    /* requests that this node has in flight at the worker */
    uint64_t own_bytes;    /* their uncached prompt bytes, until the first byte of the response */
    uint32_t remote_count; /* the same for all other nodes together */
    uint64_t remote_bytes;
    /* Watched bytes are the uncached bytes of streams and prefill legs that have sent nothing yet.
     * Unlike other requests, these show when their prefill ends, so they measure the prefill
     * backlog. */
    uint64_t own_watched_bytes;
    uint64_t remote_watched_bytes;
    /* KV memory that the requests hold until they end, in bytes of prompt. */
    uint64_t own_kv_bytes;
    uint64_t remote_kv_bytes;
    /* Sequences beyond the first of each request, as with `n` or a batch of prompts. */
    uint32_t extra_sequences; /* of all nodes */
    uint32_t own_extra_sequences;
};

/** The sequences of all nodes. They are what an engine reports as its requests. */
static inline uint64_t gv_load_sequences(struct gv_load load)
{
    return (uint64_t)load.own_count + load.remote_count + load.extra_sequences;
}

#define GV_LOAD_USAGE_UNKNOWN   UINT32_MAX
#define GV_LOAD_STALE_INTERVALS 3 /* a report older than this many polls is stale */
/* A lost node has probably just died if the cluster knows all but this share of the requests that
 * the engines report. Probes and cancelled requests are unknown too. */
#define GV_LOAD_FOREIGN_SHARE 0.125

/* An engine's own figures, from the last poll by any node. A survey reads those before
 * `used_tokens`. */
struct gv_load_report {
    uint64_t at_ms; /* time of the poll, of this process's monotonic clock; above 0 */
    uint32_t running;
    uint32_t waiting;
    uint32_t foreign;        /* requests at the engine that did not come from this cluster */
    uint32_t usage_permille; /* share of its KV cache in use; GV_LOAD_USAGE_UNKNOWN */
    uint64_t used_tokens;    /* tokens in its KV cache; 0: unknown */
    uint32_t progress;       /* a hash of the figures that move while it computes; 0: unknown */
    bool is_own;             /* this node did the poll */
    bool has_store;          /* it has looked prefixes up in a KV connector */
    /* The prompt tokens that it has looked up in its cache, and those that have missed. They share
     * a word, so both are from one poll. The counters wrap around; 0: unknown. */
    uint32_t queried_tokens, prefilled_tokens;
    uint32_t generated_tokens;
    uint32_t deferred; /* those of `waiting` that need an adapter's slot or a KV transfer first */
};

/** The reported sequences beyond one for each request of the cluster. Only the engine knows how
 * many of a request's sequences have ended. */
static inline uint32_t gv_load_reported_surplus(struct gv_load load,
                                                const struct gv_load_report *report)
{
    uint64_t all = (uint64_t)report->running + report->waiting;
    uint64_t known = (uint64_t)load.own_count + load.remote_count + report->foreign;
    uint64_t extra = all > known ? all - known : 0;
    return report->foreign +
           (extra < load.extra_sequences ? (uint32_t)extra : load.extra_sequences);
}

#define GV_LOAD_SLOTS_UNKNOWN UINT32_MAX

/* Permille of the reported capacity. */
#define GV_TRUST_FULL 1000u  /* the engine holds what it says */
#define GV_TRUST_MOST 64000u /* an estimate stays within a factor of 64 of the report */

/* What the same requests have added to the tries (bytes of whole blocks) and to the engine's cache
 * (tokens). The ratio converts a capacity in tokens to blocks. */
struct gv_cache_fill {
    uint64_t bytes, tokens;
};

/* Sums over the responses of a worker. Every member consists of uint64_t, which
 * gv_load_prompts_add() adds one by one. */
struct gv_load_prompts {
    uint64_t bytes; /* prompts with a known number of tokens: their bytes ... */
    uint64_t tokens;
    uint64_t prefill_bytes; /* divided by `prefill_us`, the peak prefill speed */
    uint64_t prefill_us;    /* 0: the speed is not measured yet */
    struct gv_cache_size cache_size;
    struct gv_cache_fill cache_fill;
    struct gv_service_sums service;
    struct gv_context_sums contexts;
    struct gv_tier_sums tiers[GV_TIER_COUNT];
    uint64_t listeners[GV_EVENTS_STATE_COUNT]; /* nodes by the state of the engine's events there */
};

/* The measurements of one response. */
struct gv_load_served {
    uint32_t load;            /* requests at the worker when this one was sent */
    uint64_t queued_bytes;    /* uncached prompt bytes that were queued there then */
    uint64_t overtaken_bytes; /* the part of them that was still queued at its first byte */
    uint64_t
        dequeued_bytes;  /* of all other prompts that had output between its sending and its own */
    uint64_t backlog_ms; /* gv_load_backlog_ms() when the request was sent */
    uint64_t missing_bytes; /* uncached bytes of its own prompt */
    uint64_t prompt_bytes;  /* all its bytes */
    uint64_t kv_bytes;      /* KV memory that other requests held when it was sent */
    bool is_stream;         /* false: the response arrived in one piece */
    uint64_t first_us;      /* time from sending the request to the first byte of the response */
    uint64_t total_us;      /* time to the last byte */
    uint64_t tokens; /* tokens in the response; 0: unknown, or the client was slow to read it */
    uint64_t tier_bytes[GV_TIER_COUNT]; /* cached bytes of its prompt, by where they were */
    bool has_transfer;                  /* its TTFT includes a load from another worker's cache */
};

/* What the cluster concludes from the sums of all nodes. Except for updates in transit it is the
 * same on all nodes. A survey reads the members before `slowness`. */
struct gv_load_belief {
    struct gv_service_time service;
    uint64_t memory_bytes;  /* its KV memory for running requests, in bytes of prompt; 0: unknown */
    double slowness;        /* its time per token, with congestion, / that of its model's workers */
    double bytes_per_token; /* average of the prompts of its model */
    uint32_t trust_permille; /* 1000 x the estimated size of its cache / the reported one */
    bool has_prefill_speed;  /* that of `service` was measured; else it is assumed */
    bool is_uncached;        /* prefix caching is disabled in its engine */
    bool is_sized;           /* it caches, and its engine or samples give the size */
    bool is_unsized;         /* no capacity is reported; `trust_permille` refers to the default */
    enum gv_events_state events;      /* at the node that listens to its engine */
    double tier_costs[GV_TIER_COUNT]; /* gv_tier_cost() */
    bool is_unbounded;     /* hits show more than the reported cache, and no miss shows its end */
    uint16_t engine_ranks; /* if it is one of a worker's `ranks`, their number; else 0 */
    enum gv_source cache_source, batch_source, speed_source;
};

/* What a decision needs to know of all workers at once: arrays with an element for each, which the
 * caller owns. */
struct gv_load_survey {
    uint32_t *load;  /* sequences in flight, also those that did not come from this cluster */
    uint32_t *slots; /* see batch_limit.h */
    uint32_t *usage_permille; /* from a fresh report, else GV_LOAD_USAGE_UNKNOWN */
    uint64_t *queued_bytes;   /* uncached prompt bytes that wait for prefill */
    uint64_t *kv_bytes; /* KV memory that requests hold, by the nodes' count or a fresh report */
    uint64_t *memory_bytes;                 /* as in struct gv_load_belief */
    const struct gv_service_time **service; /* points into `speeds`, which has one for each run of
                                               workers that are equally fast */
    struct gv_service_time *speeds;
};

GV_MUST_USE enum gv_err gv_load_new(struct gv_load_table **table);
void gv_load_free(struct gv_load_table *table);

/** Forget everything about a worker that is gone. It must have no request in flight. */
void gv_load_reset(struct gv_load_table *table, uint32_t worker);

/** Give back the memory of the indexes from `end` on. All of them are reset or were never used. */
void gv_load_trim(struct gv_load_table *table, uint32_t end);

/** Count a request that is sent to the worker, with `bytes` of uncached prompt. Exactly one
 * gv_load_give() must follow. */
void gv_load_take(struct gv_load_table *table, uint32_t worker, uint64_t bytes);
/** The first byte of the response has arrived, so the prompt has been computed: subtract its bytes.
 * At most once per gv_load_take(). */
void gv_load_first_byte(struct gv_load_table *table, uint32_t worker, uint64_t bytes);
/** The request has ended: subtract it, and its `bytes` (0 after gv_load_first_byte()). */
void gv_load_give(struct gv_load_table *table, uint32_t worker, uint64_t bytes);
/** As gv_load_take() and gv_load_give(), for a request that one of the worker's ranks counts too.
 * They leave gv_load_own_total() as it is. */
void gv_load_take_for_rank(struct gv_load_table *table, uint32_t worker, uint64_t bytes);
void gv_load_give_for_rank(struct gv_load_table *table, uint32_t worker, uint64_t bytes);
/** A counter of the prompt bytes that have left the worker's queue, which may wrap. Of other nodes'
 * prompts it lacks those that new ones replaced between two records. */
uint64_t gv_load_dequeued_bytes(struct gv_load_table *table, uint32_t worker);

/** Change gv_load.own_watched_bytes by `bytes`, which is negative to take back what was added. */
void gv_load_watch_bytes(struct gv_load_table *table, uint32_t worker, int64_t bytes);
/** Change gv_load.own_kv_bytes by `bytes`, which is negative to take back what was added. */
void gv_load_add_kv_bytes(struct gv_load_table *table, uint32_t worker, int64_t bytes);
/** Change gv_load.extra_sequences by `count`, for this node or for another. */
void gv_load_add_sequences(struct gv_load_table *table, uint32_t worker, int32_t count,
                           bool is_own);

/** Set the sums over all other nodes. Mesh thread. */
void gv_load_set_remote(struct gv_load_table *table, uint32_t worker, uint32_t count,
                        uint64_t bytes);
/** Set the watched bytes and the KV bytes of all other nodes together. */
void gv_load_set_remote_parts(struct gv_load_table *table, uint32_t worker, uint64_t watched_bytes,
                              uint64_t kv_bytes);

/** Store a report, unless the stored one is as new. Any thread. */
void gv_load_hear(struct gv_load_table *table, uint32_t worker,
                  const struct gv_load_report *report);
/** Get the newest report. false: there is none, and `*report` is unchanged. The caller decides
 * whether it is stale. */
bool gv_load_heard(const struct gv_load_table *table, uint32_t worker,
                   struct gv_load_report *report);

/** Record that a prompt of `bytes` has `tokens`, as counted by the engine. */
void gv_load_note_prompt(struct gv_load_table *table, uint32_t worker, uint64_t bytes,
                         uint64_t tokens);
void gv_load_note_fill(struct gv_load_table *table, uint32_t worker, struct gv_cache_fill fill);
/** The time since a call of this function last found no prefill queued at the worker. `now_ms` is
 * of the monotonic clock. */
uint64_t gv_load_backlog_ms(struct gv_load_table *table, uint32_t worker, uint64_t now_ms);
/** The queued bytes that the engine has probably not computed yet. A request that is not streamed
 * stays queued until its response ends, so its prefill is timed by the engine's speed instead. That
 * needs a call of gv_load_backlog_ms() before each request is added. */
uint64_t gv_load_uncomputed_bytes(struct gv_load_table *table, uint32_t worker, uint64_t now_ms);
/** Record the measurements of a response: they determine the engine's speed. */
void gv_load_note_served(struct gv_load_table *table, uint32_t worker,
                         const struct gv_load_served *served);
/** Get the sums that this node has recorded. They are halved after GV_HALF_LIFE_ANSWERS. Only one
 * thread may call this. */
struct gv_load_prompts gv_load_own_prompts(struct gv_load_table *table, uint32_t worker);
/** Add `more` to `sum` if `sign` is 1, or take it out again if it is -1. */
void gv_load_prompts_add(struct gv_load_prompts *sum, const struct gv_load_prompts *more, int sign);
/** Drop this node's samples of a worker's time per token. Only the thread that calls
 * gv_load_own_prompts() may call this. */
void gv_load_forget_service(struct gv_load_table *table, uint32_t worker);

/** Store what the cluster concludes. Mesh thread. */
void gv_load_believe(struct gv_load_table *table, uint32_t worker, struct gv_load_belief estimate);
/** Get what the cluster concludes. The default is a typical engine with full trust and a working
 * cache. Any thread. */
struct gv_load_belief gv_load_belief(const struct gv_load_table *table, uint32_t worker);

/** The prefill speed of all ranks of a worker together, in bytes per ms. */
double gv_load_prefill_speed(struct gv_load_table *table, uint32_t worker);
/** The worker's admission state (admission.h), borrowed. Any thread. */
struct gv_swap_state *gv_load_swap_state(struct gv_load_table *table, uint32_t worker);

/** What is known of the worker's KV cache. Any thread. */
struct gv_engine_cache *gv_load_cache(struct gv_load_table *table, uint32_t worker);

/** Does the worker's engine say that it keeps no prefix? See gv_cache_told.is_off. */
bool gv_load_is_cache_off(struct gv_load_table *table, uint32_t worker);

#define GV_LOAD_KINDS_MAX 32

/** Does the engine report cached tokens for this kind of request at all? `has_reported`
 * records that it just did; from then on a response without a report means 0. Any thread. */
bool gv_load_reports(struct gv_load_table *table, uint32_t worker, uint32_t kind,
                     bool has_reported);

/** A connection to the worker failed, so its health should be checked soon. */
void gv_load_suspect(struct gv_load_table *table, uint32_t worker);
/** Has a connection failed since the last call? */
bool gv_load_take_suspicion(struct gv_load_table *table, uint32_t worker);

/** Fill the arrays of `survey` for the `count` worker indexes. Reports from before `oldest_ms` are
 * ignored. Any thread. */
void gv_load_survey(const struct gv_load_table *table, const uint32_t *workers, uint32_t count,
                    uint64_t oldest_ms, const struct gv_load_survey *survey);

struct gv_load gv_load_get(const struct gv_load_table *table, uint32_t worker);

/** All requests that this node has in flight; 0 when it is idle. */
uint64_t gv_load_own_total(const struct gv_load_table *table);

#endif
