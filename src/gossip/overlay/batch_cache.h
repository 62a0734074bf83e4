/*
 * batch_cache.h - recent batches of other nodes' logs, as they came, for peers that lack them.
 *
 * A node without a session to another one gets that node's operations from here. The cache has
 * one limit in bytes over all logs, and one in age. What has been dropped at its old end can only
 * be had by snapshot. Private to gossip.
 */
#ifndef GV_GOSSIP_BATCH_CACHE_H
#define GV_GOSSIP_BATCH_CACHE_H

#include "gossip/replication/vector.h"

#define GV_BATCH_CACHE_LOOK_MAX 2048 /* batches of a log that a search looks at */

/* One batch: the bytes of the message that brought it. */
struct gv_cached_batch {
    struct gv_cached_batch *next;        /* owned: the next younger one of any log */
    struct gv_cached_batch *next_of_log; /* borrowed: the next younger one of its log */
    struct gv_cached_batch *prev_of_log; /* borrowed: the next older one of its log */
    struct gv_origin *origin;            /* borrowed; NULL: its log has been forgotten */
    uint64_t first, last;                /* sequences */
    uint64_t kept_at_ms;
    size_t len; /* of bytes */
    uint8_t bytes[];
};

struct gv_batch_cache {
    struct gv_cached_batch *oldest, *newest; /* owned */
    size_t bytes, max_bytes;
};

void gv_batch_cache_init(struct gv_batch_cache *cache, size_t max_bytes);
void gv_batch_cache_deinit(struct gv_batch_cache *cache);

/** Drop the batches that came before `before_ms`. */
void gv_batch_cache_expire(struct gv_batch_cache *cache, uint64_t before_ms);

/** Copy a message with the sequences first to last of `origin`. Without memory it is not cached. */
void gv_batch_cache_keep(struct gv_batch_cache *cache, struct gv_origin *origin, uint64_t first,
                         uint64_t last, struct gv_slice message, uint64_t now_ms);

/**
 * Find the batches of `origin` that have any of first to last, oldest first; returns how many. Only
 * the GV_BATCH_CACHE_LOOK_MAX newest ones are looked at, so a request costs no more than that,
 * however long the log is.
 */
uint32_t gv_batch_cache_find(const struct gv_origin *origin, uint64_t first, uint64_t last,
                             const struct gv_cached_batch *found[GV_BATCH_CACHE_LOOK_MAX]);

/** The log of `origin` is about to be removed. */
void gv_batch_cache_forget(struct gv_origin *origin);

#endif
