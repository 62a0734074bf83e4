/*
 * estimator.h - from the measurements of all nodes to what placement goes by: how many blocks of
 * prompt each engine holds, which is its worker's share of a trie, and how fast it computes the
 * rest.
 *
 * The engine reports its capacity in tokens. How many bytes of prompt a token is follows from
 * prompts of known length whose tokens an engine has counted, by model, and is corrected by how the
 * cache of each worker fills (struct gv_cache_fill). All nodes publish these counts in their load
 * records and compute with the same sums, so that they evict alike. The ratios are rounded so that
 * they rarely depend on a record that has not arrived yet. While two nodes differ the lower share
 * wins, because a watermark that one node raises holds on all.
 *
 * A worker without a reported capacity has --max-tree-size, and no worker is taken to report more.
 *
 * What an engine really holds of our prompts may be less or more. All nodes estimate it from its
 * answers, and the one that listens to its KV cache events from these (engine_cache.h). They
 * publish their estimates with their loads, and use the same mean.
 *
 * Pure: the time is an argument. One thread.
 */
#ifndef GV_ROUTING_ESTIMATOR_H
#define GV_ROUTING_ESTIMATOR_H

#include "grapevine/routing/load.h"
#include "grapevine/routing/registry.h"
#include "grapevine/routing/tries.h"

#define GV_ESTIMATOR_INTERVAL_MS 1000
#define GV_ESTIMATOR_MODELS_MAX  128 /* workers of further models use the sum of all */

/* One update of one worker. */
struct gv_estimate {
    const struct gv_worker *worker; /* borrowed for the call */
    struct gv_load_belief before, after;
    uint64_t told_blocks; /* the capacity that its engine reports */
    bool has_faded;       /* this node's measurements of its speed were dropped */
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

struct gv_estimator {
    struct gv_estimator_options options;
    struct gv_cache_size *sizes; /* owned; this node's estimates, by worker index */
    uint32_t *digests;           /* owned; each changes when other nodes should be told */
    uint64_t *lives; /* owned; each changes when its worker is ready anew, or has lost its cache */
    uint64_t registry_version; /* of the last update */
    uint64_t updated_at_ms;
    uint64_t fade_at_ms; /* the measurements of slow workers are dropped next */
};

/** gv_estimator_deinit() must follow, also after an error. Errors: GV_ENOMEM. */
GV_MUST_USE enum gv_err gv_estimator_init(struct gv_estimator *estimator,
                                          struct gv_estimator_options options);
/** Harmless when repeated, and on zeros. */
void gv_estimator_deinit(struct gv_estimator *estimator);

/** Set every worker's capacity and tiers in the tries, and its belief in the load table. Does so
 * once in GV_ESTIMATOR_INTERVAL_MS and when the registry has changed; may be called more often. */
void gv_estimator_update(struct gv_estimator *estimator, uint64_t now_ms);

/** sum += more, but for the accuracy of predictions, on which no estimate depends. */
void gv_estimator_add(struct gv_load_prompts *sum, const struct gv_load_prompts *more);

#endif
