/*
 * estimator.h - how fast each engine is, and how many blocks of prompt its cache holds.
 *
 * Each node takes samples from the answers that pass through it (learning.c) and keeps sums
 * (load_sums.c), which it publishes with its loads. Once a second every node adds up the sums of
 * all nodes and rounds the results (sampling.h), so that all decide and evict alike. Workers of one
 * model share their samples, except those of the size. Each data-parallel rank is estimated like a
 * worker, and its worker gets the speed of a mean rank and the sum of their caches.
 *
 * Prefill speed. The bytes that were computed for a request, over its time to the first token, are
 * a lower bound: waiting only makes a sample slower. So a node keeps their slowly decaying maximum,
 * as BBR does for the rate of a bottleneck, and the estimate is the mean of these maxima. The
 * fastest samples at each length of context then show how prefill slows down (context_sums.h).
 * Loading from a farther tier of the cache is measured in relation to it (cache_tiers.h).
 *
 * Decode speed. The time between two tokens is a linear function of the batch size and its
 * contexts, fitted by least squares (service_time.h). A worker gets its own speed only if it
 * clearly differs from its model's. A slow worker may get no request that would show its recovery,
 * so its samples expire. A recent slowdown shows sooner in its spans (speed.h). For its batch
 * limit, see batch_limit.h.
 *
 * Size of the cache. Engines evict the least recently used blocks, and the tries know the stack
 * distance of a prompt: the blocks that the worker was given since. So one number says what an
 * engine still has. It is the worker's capacity in the tries, and comes from the best of these:
 *
 * 1. The reported capacity, or else that of the model's other workers, or --max-tree-size. Tokens
 *    are converted to blocks by the ratio of what requests added to tries and cache.
 * 2. The hits and misses of all nodes, by cached tokens or else by TTFT and counters (outcomes.h),
 *    as a histogram by stack distance (engine_cache.h). A miss may have many causes, but only
 *    eviction makes all prompts beyond some distance miss. The most likely distance of that kind
 *    replaces the reported capacity if it passes a likelihood-ratio test against it.
 * 3. KV cache events (src/kvevents), which outweigh all samples.
 *
 * Admission keeps stack distances below the size, so no hit could show that it is too low. Unless
 * misses have confirmed the reported size, sessions may therefore fill more than hits have proven,
 * up to the distance at which misses begin.
 *
 * While two nodes differ the smaller size wins, because a watermark that one raises holds on all.
 *
 * Emptied caches. A reported miss at a distance at which the engine usually hits suggests that its
 * cache was flushed. Such misses are kept out of the histogram while one flush would explain the
 * whole run of them. A hit on an older prompt refutes that, and the misses count for the size. If
 * the run first grows too long for stray misses, by the same test, the tries of all nodes forget
 * what the worker held. If many recently sent prompts in a row come back without any cached token,
 * prefix caching is taken to be off.
 *
 * Pure: the time is an argument. One thread.
 */
#ifndef GV_ROUTING_ESTIMATOR_H
#define GV_ROUTING_ESTIMATOR_H

#include "grapevine/routing/estimation/load.h"
#include "grapevine/routing/trie_set/tries.h"
#include "grapevine/routing/workers/registry.h"

#define GV_ESTIMATOR_INTERVAL_MS 1000
#define GV_ESTIMATOR_MODELS_MAX  128 /* further models share the samples of the last one */
/* A change of the workers brings the next update forward, but to no sooner than this pause for each
 * full number of so many workers and ranks. */
#define GV_ESTIMATOR_PAUSE_MS      100
#define GV_ESTIMATOR_PAUSE_TARGETS 100

/* A worker's estimates before and after one update. */
struct gv_estimate {
    const struct gv_worker *worker; /* borrowed for the call */
    struct gv_load_belief before, after;
    uint64_t reported_blocks; /* the capacity that its engine reports, or else the default */
};

/* All pointers are borrowed. */
struct gv_estimator_options {
    struct gv_registry *registry;
    struct gv_tries *tries;
    struct gv_load_table *load;
    const struct gv_load_prompts *remote; /* the sums of all other nodes, by worker index */
    uint64_t max_tree_bytes;
    uint32_t block_bytes;
    void (*on_estimate)(void *owner, const struct gv_estimate *estimate); /* may be NULL */
    void *owner;
};

/* To begin, set `options` and leave the rest zeroed. */
struct gv_estimator {
    struct gv_estimator_options options;
    uint64_t least_pause_ms;   /* after the last update, even if workers change */
    uint64_t registry_version; /* the version that the last update saw */
    uint64_t updated_at_ms;
    uint64_t expire_at_ms; /* when the samples of slow workers next expire; 0: no update yet */
};

/** Set every worker's capacity and tiers in the tries, and its estimates in the load table. Does so
 * once in GV_ESTIMATOR_INTERVAL_MS and soon after the registry has changed; may be called more
 * often. */
void gv_estimator_update(struct gv_estimator *estimator, uint64_t now_ms);

#endif
