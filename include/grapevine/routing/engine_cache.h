/*
 * engine_cache.h - how much of the prompts that it was given does an engine still have?
 *
 * The tries know which prompts a worker was given, and when. Like all prefix caches, an engine
 * drops what was not used for longest. So one number says what it still has: its size, the number
 * of blocks of prompt that were used more recently than what it drops. The size follows from
 *
 * - what the engine reports as its capacity;
 * - its answers. For each prompt that it was given before, the tries say how many blocks it was
 *   given since, and the engine how many tokens it still had. That it has the whole prompt shows
 *   that it holds at least all of these blocks, and that it lacks a part shows that it holds no
 *   more than the rest. The size is the one that the fewest answers contradict. It may be smaller
 *   or larger than reported: an engine has other users, keeps answers, too, and may store blocks
 *   outside of the device;
 * - its KV cache events (src/kvevents), which outweigh everything else.
 *
 * All nodes publish their estimates with their weights and compute with the sums, so that they
 * agree.
 *
 * struct gv_engine_cache consists of relaxed atomics, for any thread. The rest is pure.
 */
#ifndef GV_ROUTING_ENGINE_CACHE_H
#define GV_ROUTING_ENGINE_CACHE_H

#include "grapevine/routing/cache_tiers.h"
#include "grapevine/routing/kv_ports.h"
#include <stdatomic.h>

#define GV_CACHE_CLASSES 128 /* of sizes; four for each doubling */

/* What an engine tells of the cache of a worker, beside the capacity of its device. */
struct gv_cache_told {
    struct gv_kv_ports ports; /* of its events; zeros: none */
    uint64_t host_tokens;     /* capacity of the host's memory; 0: not told */
    enum gv_tier farthest;    /* the last tier that it is known to have */
    uint32_t block_tokens;    /* it caches whole blocks of this size; 0: not told */
    uint32_t rank_count;      /* data-parallel ranks that the worker stands for; 0 counts as 1 */
    uint16_t bootstrap_port;  /* where decode workers ask for it; 0: not told */
    bool is_off; /* a decode worker keeps no prefix. Others may have a connector that does */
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
    enum gv_events_state state;
    uint64_t heard_at_ms; /* the last events, of this process's monotonic clock; 0: none */
    uint32_t watermark;   /* a stamp: what was last used before has been dropped; 0: nothing yet */
    uint64_t tokens[GV_TIER_COUNT]; /* held in each tier and in no nearer one */
    bool is_backlogged; /* the watermark is not applied, because requests wait long at the engine */
};

struct gv_engine_cache {
    _Atomic uint32_t least[GV_CACHE_CLASSES]; /* answers that show that it holds at least so much */
    _Atomic uint32_t most[GV_CACHE_CLASSES];  /* and at most */
    /* struct gv_cache_told */
    _Atomic uint32_t ports; /* of its events, and of their replay << 16 */
    _Atomic uint32_t farthest, block_tokens, rank_count, bootstrap_port, is_off;
    _Atomic uint64_t host_tokens;
    /* struct gv_cache_events */
    _Atomic uint32_t state, watermark, is_backlogged;
    _Atomic uint64_t heard_at_ms;
    _Atomic uint64_t tokens[GV_TIER_COUNT];
};

/** Record that the engine still had the share `found` (0 to 1) of `blocks` that it was given before
 * `newer` others. */
void gv_engine_cache_note(struct gv_engine_cache *cache, uint64_t newer, uint64_t blocks,
                          double found);

/* ---- the size ---- */

#define GV_CACHE_LEVELS    16 /* for each doubling of the size */
#define GV_CACHE_LEVEL_MAX (GV_CACHE_LEVELS * 48)
#define GV_CACHE_SURE      65536 /* the weight of an estimate from events */

/* An estimate, or the sum of several. */
struct gv_cache_size {
    uint64_t weight; /* number of answers that it is based on; 0: nothing is known */
    uint64_t level;  /* weight x GV_CACHE_LEVELS x log2(blocks); 0: the engine caches nothing */
};

/** Estimate the size from this node's records, for an engine that reports `told` blocks. Newer
 * records count more. Only one thread may call this. */
struct gv_cache_size gv_engine_cache_size(struct gv_engine_cache *cache, uint64_t told);

/** Estimate the size from decisive events, for a worker that has `live` blocks in the tries. The
 * thread of gv_engine_cache_size(). */
struct gv_cache_size gv_engine_cache_size_heard(struct gv_engine_cache *cache,
                                                const struct gv_cache_events *events,
                                                double blocks_per_token, uint64_t told,
                                                uint64_t live);

/** An estimate of `blocks`. */
struct gv_cache_size gv_cache_size_of(uint64_t blocks, uint64_t weight);

/** The size in blocks that follows from the sum of all nodes' estimates. */
uint64_t gv_cache_size_blocks(struct gv_cache_size sum, uint64_t told);

/** Is prefix caching disabled in the engine? */
bool gv_cache_size_is_off(struct gv_cache_size sum);

/* ---- events ---- */

void gv_engine_cache_set_events(struct gv_engine_cache *cache,
                                const struct gv_cache_events *events);
struct gv_cache_events gv_engine_cache_events(const struct gv_engine_cache *cache);

/* ---- what the engine tells ---- */

void gv_engine_cache_set_told(struct gv_engine_cache *cache, const struct gv_cache_told *told);
struct gv_cache_told gv_engine_cache_told(const struct gv_engine_cache *cache);

/** The bootstrap port of a prefill worker: the `given` one, else what its engine tells, else -1. */
int32_t gv_engine_cache_bootstrap_port(const struct gv_engine_cache *cache, int32_t given);

#endif
