/*
 * engine_cache.h - how much of the prompts that it was given does an engine still have?
 *
 * The tries know which prompts a worker was given, and when. Like all prefix caches, an engine
 * drops what was not used for longest. So one number says what it still has: its size, the number
 * of blocks of prompt that were used more recently than what it drops. The size follows from
 *
 * - what the engine reports as its capacity. That is tokens; how many blocks they have room for
 *   follows from what requests add to the cache and to the tries (struct gv_cache_fill);
 * - its answers. For each prompt that it was given before, the tries say its depth: how many blocks
 *   the engine was given since. A hit shows that it holds at least so many. A miss may have causes
 *   that nobody knows of, but only eviction spares no prompt beyond some depth. So the size is the
 *   depth at which hits end, if that is clearly not where the report puts it: an engine may have
 *   other users, or store blocks outside of the device;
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
    bool has_full_attention;  /* it says so. Otherwise it may have a sliding window or a recurrent
                                 state, and resume a prompt only where an earlier one ended */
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

/* What requests have added to a cache, in both units. The ratio differs from the bytes per token of
 * prompts: the engine also keeps answers that never come back and what a template has rendered
 * differently before, and the tries count the last block of each prompt as a whole one. */
struct gv_cache_fill {
    uint64_t bytes; /* of whole blocks, in the tries */
    uint64_t tokens;
};

struct gv_engine_cache {
    _Atomic uint32_t hits[GV_CACHE_CLASSES]; /* by depth */
    _Atomic uint32_t misses[GV_CACHE_CLASSES];
    _Atomic uint32_t noted;  /* hits and misses since all were last halved */
    _Atomic uint32_t barren; /* recent prompts in a row without any cached token */
    _Atomic uint64_t fill_bytes, fill_tokens;
    /* struct gv_cache_told */
    _Atomic uint32_t ports; /* of its events, and of their replay << 16 */
    _Atomic uint32_t farthest, block_tokens, rank_count, bootstrap_port, is_off, has_full_attention;
    _Atomic uint64_t host_tokens;
    /* struct gv_cache_events */
    _Atomic uint32_t state, watermark, is_backlogged;
    _Atomic uint64_t heard_at_ms;
    _Atomic uint64_t tokens[GV_TIER_COUNT];
};

/** Record that the engine had a prompt, and so holds at least `depth` blocks. */
void gv_engine_cache_note_hit(struct gv_engine_cache *cache, uint64_t depth);

/** Record that it lacked a prompt, for which `depth` blocks would have been enough. */
void gv_engine_cache_note_miss(struct gv_engine_cache *cache, uint64_t depth);

/** How likely a miss at `depth` is by the answers so far; 1 if no hit has reached it. */
double gv_engine_cache_miss_chance(const struct gv_engine_cache *cache, uint64_t depth);

/** Is any hit among the answers that still count? */
bool gv_engine_cache_has_hits(const struct gv_engine_cache *cache);

/** Record an answer with any cached token, or one without to a prompt that even a small cache would
 * have kept. After GV_CACHE_OFF_ANSWERS of the second kind in a row, the engine caches nothing. */
#define GV_CACHE_OFF_ANSWERS 32u
void gv_engine_cache_note_caching(struct gv_engine_cache *cache, bool has_cached);

void gv_engine_cache_note_fill(struct gv_engine_cache *cache, struct gv_cache_fill fill);
struct gv_cache_fill gv_engine_cache_fill(const struct gv_engine_cache *cache);

/** Halve this node's sums if they have more than `tokens`. The thread of gv_engine_cache_size(). */
void gv_engine_cache_fade_fill(struct gv_engine_cache *cache, uint64_t tokens);

/* ---- the size ---- */

#define GV_CACHE_LEVELS    16 /* for each doubling of the size */
#define GV_CACHE_LEVEL_MAX (GV_CACHE_LEVELS * 48)
#define GV_CACHE_SURE      65536 /* the weight of an estimate from events */

/* An estimate, or the sum of several. */
struct gv_cache_size {
    uint64_t weight;     /* number of answers that it is based on; 0: nothing is known */
    uint64_t level;      /* weight x GV_CACHE_LEVELS x log2(blocks) */
    uint64_t off_weight; /* number of answers by which the engine caches nothing */
    uint64_t open_count; /* nodes with hits near their estimate and no miss there: the cache may
                            be larger */
};

/** Estimate the size from this node's records, for an engine that is taken to hold `told` blocks:
 * by its report if `is_reported`, or else for want of one. Newer records count more. Only one
 * thread may call this. */
struct gv_cache_size gv_engine_cache_size(struct gv_engine_cache *cache, uint64_t told,
                                          bool is_reported);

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
