/*
 * engine_cache.h - what one node knows of an engine's cache: what the engine reports, what its KV
 * cache events say, and its hits and misses by stack distance. estimator.h explains the estimates.
 *
 * struct gv_engine_cache is for any thread. Two at once may lose a sample, which changes no
 * estimate by much. The rest is pure.
 */
#ifndef GV_ROUTING_ENGINE_CACHE_H
#define GV_ROUTING_ENGINE_CACHE_H

#include "grapevine/base/published.h"
#include "grapevine/routing/estimation/cache_tiers.h"
#include "grapevine/routing/estimation/sampling.h"
#include "grapevine/routing/workers/kv_ports.h"
#include <stdatomic.h>

/* The histogram of stack distances has logarithmic buckets, called classes: one for each level. */
#define GV_CACHE_CLASSES (32u * GV_LEVELS)
#define GV_CACHE_RUN_MAX 16u /* the longest run of misses that a flush may explain */

/* When an engine writes a prefix to its store. */
enum gv_store_writes {
    GV_WRITES_AT_ONCE = 0,
    GV_WRITES_AT_REUSE,
    GV_WRITES_AT_EVICTION
};

/* What an engine tells of the cache of a worker, beside the capacity of its device. */
struct gv_cache_told {
    struct gv_kv_ports ports; /* of its events; zeros: none */
    uint64_t host_tokens;     /* capacity of the host's memory; 0: not told */
    enum gv_tier farthest;    /* the last tier that it is known to have */
    uint32_t block_tokens;    /* it caches whole blocks of this size; 0: not told */
    /* The engine reports full attention. Otherwise it may have a sliding window or a recurrent
     * state, and resume a prompt only where an earlier one ended. */
    bool has_full_attention;
    /* It decodes speculatively. With EAGLE or MTP, vLLM 0.32 computes the last block of each hit
     * again, because the draft model needs its hidden states. */
    bool may_drop_block;
    uint32_t rank_count;     /* data-parallel ranks that the worker stands for; 0 counts as 1 */
    uint16_t first_rank;     /* of its host, if the engine spans several */
    uint16_t local_rank;     /* of a rank: its place among those at its address */
    uint16_t bootstrap_port; /* where decode workers fetch the KV cache; 0: not reported */
    /* A decode worker reports that prefix caching is off. It is not set for other workers, which
     * may still cache through a KV connector. */
    bool is_off;
    bool has_store; /* it has a KV connector or HiCache storage, which others may share */
    enum gv_store_writes store_writes;
    bool lacks_transfers; /* a decode worker computes prompts, and has never received a KV cache */
    uint16_t peer_port;   /* where its peers pull prefixes; 0: it takes no part in pulls */
};

enum gv_events_state {
    GV_EVENTS_NONE = 0,   /* this node does not listen to the engine */
    GV_EVENTS_SILENT,     /* nothing arrives */
    GV_EVENTS_INCOMPLETE, /* batches are missing, and no block stored since has been dropped yet */
    GV_EVENTS_PARTIAL,    /* the engine has a tier of which they say nothing */
    GV_EVENTS_DECISIVE,   /* they say what the engine holds */
    GV_EVENTS_STATE_COUNT
};

/* What the KV cache events of an engine say. Only the node that listens to it has this. */
struct gv_cache_events {
    enum gv_events_state state; /* first, because it tells readers whether to trust the rest */
    uint64_t heard_at_ms;       /* the last events, of this process's monotonic clock; 0: none */
    uint32_t watermark; /* a stamp: what was last used before has been dropped; 0: nothing yet */
    uint64_t tokens[GV_TIER_COUNT]; /* held in each tier and in no nearer one */
    bool is_backlogged; /* the watermark is not applied, because requests wait long at the engine */
};

#define GV_CACHE_NEWS_SLOTS 32u

/* The latest samples of one node. Other nodes add them to their own histograms, so each concludes
 * from the responses of the whole cluster. A sample that is lost on the way does no harm. */
struct gv_cache_news {
    uint32_t total; /* of all samples that the node has taken; it wraps around */
    uint32_t count;
    uint32_t samples[GV_CACHE_NEWS_SLOTS]; /* class << 1 | is_miss */
};

/* An estimate, or the sum of several. */
struct gv_cache_size {
    uint64_t weight;     /* number of answers that it is based on; 0: nothing is known */
    uint64_t level;      /* weight x GV_LEVELS x log2(blocks) */
    uint64_t off_weight; /* number of answers that suggest that prefix caching is off */
};

/* What came of the requests that asked a prefill engine to keep a KV cache under a transfer id. */
enum gv_transfer_ids {
    GV_TRANSFER_IDS_UNTRIED = 0,
    GV_TRANSFER_IDS_UNUSED, /* decode could not learn where that KV cache is */
    GV_TRANSFER_IDS_USED
};

struct gv_engine_cache {
    _Atomic uint32_t news[GV_CACHE_NEWS_SLOTS], news_total; /* a ring of gv_cache_news.samples */
    _Atomic uint32_t fresh_count; /* samples of all nodes since the histogram last aged */
    _Atomic uint32_t surprises; /* recent misses where the cache should hold, less twice the hits */
    /* The confidence interval of the size, and how far sessions may probe it; 0: no bound. */
    _Atomic uint64_t least_blocks, most_blocks, probe_blocks;
    _Atomic uint32_t hits[GV_CACHE_CLASSES], misses[GV_CACHE_CLASSES]; /* by stack distance */
    _Atomic uint32_t uncached_count; /* consecutive recently sent prompts with no cached token */
    _Atomic uint32_t emptied_at;     /* gv_tries_emptied_at() of the last sample */
    _Atomic uint64_t deepest_hit;    /* the greatest stack distance of a hit since `emptied_at` */
    /* A run of misses that are kept out of the histogram, because one flush of the cache between
     * the stamps `flushed_after` and `missed_at` would explain them all. `run` has their
     * classes, and `missed_at` is when the first of them was sent. */
    _Atomic uint32_t run[GV_CACHE_RUN_MAX], run_count, flushed_after, missed_at;
    _Atomic uint64_t transfer_ids; /* gv_tries_emptied_at() << 2 | enum gv_transfer_ids */
    GV_PUBLISHED(struct gv_cache_told) reported;
    GV_PUBLISHED(struct gv_cache_events) events;
    /* Only the estimator's thread uses these. */
    struct gv_cache_size own_size; /* this node's estimate */
    uint32_t digest;               /* it changes when there is something to publish */
};

/* A hit or a miss on a prompt that the engine was given before. Sizes and distances are in blocks,
 * and times are stamps. */
struct gv_cache_sample {
    uint64_t distance;   /* LRU stack distance; a hit needs a cache at least this large */
    uint64_t capacity;   /* the current estimate of the cache's size */
    uint32_t given_at;   /* when the engine was last given the prompt */
    uint32_t sent_at;    /* when this request was sent */
    uint32_t emptied_at; /* gv_tries_emptied_at() */
    bool is_reported;    /* the engine reports a capacity */
    bool has_events;     /* KV cache events are complete, and would report a flush */
    bool is_latest;      /* the engine was given no other prompt since `given_at` */
    bool is_uncached;    /* the answer has no cached token at all */
};

void gv_engine_cache_note_hit(struct gv_engine_cache *cache, const struct gv_cache_sample *hit);

/** Record a miss. Returns 0, or the number of misses that together prove a flush of the cache. The
 * caller must then evict the worker's entries from the tries. */
uint32_t gv_engine_cache_note_miss(struct gv_engine_cache *cache,
                                   const struct gv_cache_sample *miss);

/** Record a miss that is too uncertain to prove a flush. */
void gv_engine_cache_note_doubtful_miss(struct gv_engine_cache *cache,
                                        const struct gv_cache_sample *miss);

/** Add a sample to the histogram and to this node's news, without looking for a flush. */
void gv_engine_cache_add(struct gv_engine_cache *cache, uint64_t distance, bool is_miss);

/** Replace `news` by the samples that this node has taken since, if there are any. */
void gv_engine_cache_write_news(const struct gv_engine_cache *cache, struct gv_cache_news *news);
/** Add the samples of another node, whose numbers are not trusted. */
void gv_engine_cache_read_news(struct gv_engine_cache *cache, const struct gv_cache_news *news);

/** The blocks that the cache surely holds, by its hits. */
uint64_t gv_engine_cache_proven(const struct gv_engine_cache *cache);

/** Have misses shown where the cache ends? Otherwise it may be larger than its estimate. */
bool gv_engine_cache_evicts(const struct gv_engine_cache *cache);

/** Do misses also agree with the size that the engine reports, so that no probe is needed? */
bool gv_engine_cache_is_confirmed(const struct gv_engine_cache *cache);

/** The blocks that sessions may fill of a cache whose estimated size is `capacity`. They exceed it
 * only if `probes`. */
uint64_t gv_engine_cache_usable(const struct gv_engine_cache *cache, uint64_t capacity,
                                bool probes);

/** Record an answer with any cached token, which shows that prefix caching is on. */
void gv_engine_cache_note_caching(struct gv_engine_cache *cache);

/** What is known of transfer ids since `emptied_at`, which is gv_tries_emptied_at(). A restart may
 * bring another connector. */
enum gv_transfer_ids gv_engine_cache_transfer_ids(const struct gv_engine_cache *cache,
                                                  uint32_t emptied_at);

/** Add to that. Once an id has been used, a single request does not change the result. */
void gv_engine_cache_note_transfer_id(struct gv_engine_cache *cache, uint32_t emptied_at,
                                      enum gv_transfer_ids outcome);

/* ---- the size ---- */

/* Sizes that are this many levels apart, a fifth, count as equal: stack distances are inexact. */
#define GV_CACHE_SAME_LEVELS 4u
#define GV_CACHE_LEVEL_MAX   (GV_LEVELS * 48)
#define GV_CACHE_SURE        65536 /* the weight of an estimate from events */

/** Estimate the size from this node's samples. `prior` is the reported capacity in blocks if
 * `is_reported`, or else a default. Only one thread may call this. */
struct gv_cache_size gv_engine_cache_size(struct gv_engine_cache *cache, uint64_t prior,
                                          bool is_reported);

/** Estimate the size from decisive events, for a worker that has `live` blocks in the tries. The
 * thread of gv_engine_cache_size(). */
struct gv_cache_size gv_engine_cache_size_heard(struct gv_engine_cache *cache,
                                                const struct gv_cache_events *events,
                                                double blocks_per_token, uint64_t prior,
                                                uint64_t live);

/** An estimate of `blocks`. */
struct gv_cache_size gv_cache_size_of(uint64_t blocks, uint64_t weight);

/** The size in blocks that follows from the sum of all nodes' estimates. */
uint64_t gv_cache_size_blocks(struct gv_cache_size sum, uint64_t prior);

/** Is prefix caching disabled in the engine? */
static inline bool gv_cache_size_is_off(struct gv_cache_size sum)
{
    return sum.off_weight > sum.weight;
}

void gv_engine_cache_set_events(struct gv_engine_cache *cache,
                                const struct gv_cache_events *events);
struct gv_cache_events gv_engine_cache_events(const struct gv_engine_cache *cache);

void gv_engine_cache_set_told(struct gv_engine_cache *cache, const struct gv_cache_told *reported);
struct gv_cache_told gv_engine_cache_told(const struct gv_engine_cache *cache);

/** The bootstrap port of a prefill worker: the configured one (`given`), else the one that its
 * engine reports, else -1. */
int32_t gv_engine_cache_bootstrap_port(const struct gv_engine_cache *cache, int32_t given);

#endif
