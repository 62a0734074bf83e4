/*
 * tries.h - all tries of a node: one per key "pool::model". A trie records which worker was given
 * which prompts.
 *
 * The data loops and the mesh thread share the tries; docs/internals/design.md lists the other
 * shared state. Any thread may call any function, unless its comment says otherwise. Each trie has
 * its own lock, and gv_tries_match() never waits for a writer. All tries together stay within one
 * byte budget at every moment.
 *
 * Built on trie.h (one key), watermark.h (eviction) and operation.h (changes).
 */
#ifndef GV_ROUTING_TRIES_H
#define GV_ROUTING_TRIES_H

#include "grapevine/routing/estimation/cache_tiers.h"
#include "grapevine/routing/trie_set/operation.h"

struct gv_tries;

/* The key of the one trie that has no prompts, but the owners of what workers have stored (see
 * proxy/read/owners/owner_index.h). Those take no room in a KV cache. So each worker has the
 * default capacity here, no entry is a ghost, and neither gv_tries_evict() nor a sum over all keys
 * nor gv_tries_trees() includes this trie. It is never retired. */
#define GV_KEY_OWNERS "regular::(owners)"

static inline bool gv_key_is_of_owners(const char *key)
{
    return strcmp(key, GV_KEY_OWNERS) == 0;
}

struct gv_tries_limits {
    size_t max_bytes;          /* memory of all tries; default 1 GiB */
    uint32_t touch_interval_s; /* a younger path gets a new stamp only if it grows; default 5 */
    uint32_t max_keys;         /* number of tries; default 1024; see gv_tries_sweep() */
    uint64_t worker_blocks;    /* default capacity of a worker per key, in blocks */
    uint32_t ghost_percent;    /* entries beyond the capacity that are remembered, as a share of it;
                                  see gv_tries_recall(); default 100 */
    /* Younger entries are never evicted for capacity. If ghosts are kept, they cause no eviction of
     * older entries either. Default 10. */
    uint32_t min_age_s;
    uint32_t max_ahead_s;   /* stamps further in the future are refused; default 60 */
    uint32_t sweep_blocks;  /* a sweep ends once it has freed as many, unless memory is short; 0: no
                               limit */
    size_t sightings_bytes; /* for sightings.h, beside `max_bytes`; 0: none are kept */
    size_t sessions_bytes;  /* the same for sessions.h */
    size_t sessions_max_bytes; /* to which that table may grow */
    uint32_t block_bytes;      /* needed only with `sessions_bytes` */
};

GV_MUST_USE enum gv_err gv_tries_new(struct gv_tries_limits limits, struct gv_tries **tries);
void gv_tries_free(struct gv_tries *tries);

/**
 * Find how much of a prompt each worker holds: for each of the `worker_count` worker indexes, set
 * depths[i] to the number of leading blocks of `chain` that are live under `key`. An unknown key
 * has none. If there is no memory for the call's scratch arrays (4 bytes per worker), all depths
 * are 0.
 */
void gv_tries_match(struct gv_tries *tries, const char *key, const uint64_t *chain, uint32_t count,
                    const uint32_t *workers, uint32_t worker_count, uint32_t *depths);

/* The arguments of gv_tries_match(), all borrowed. */
struct gv_tries_query {
    const char *key;
    const uint64_t *chain;
    uint32_t count;
    const uint32_t *workers;
    uint32_t worker_count;
};

/* The worker that would hold most of a prompt if its ghosts counted; see gv_tries_recall(). */
struct gv_tries_ghost {
    uint32_t place; /* in `workers` */
    uint32_t depth; /* 0: no worker has a ghost of it */
};

/** Like gv_tries_match(), but count only blocks that are in `tier` or nearer to the device. All
 * others are taken for ghosts. */
struct gv_tries_ghost gv_tries_match_tier(struct gv_tries *tries,
                                          const struct gv_tries_query *query, enum gv_tier tier,
                                          uint32_t *depths);

/** Set where the tiers of a worker end, per key. Sweeps apply it within a second. Without memory,
 * all stays on the device. Only one thread may call this. */
void gv_tries_set_tiers(struct gv_tries *tries, uint32_t worker, struct gv_tier_ends ends);
struct gv_tier_ends gv_tries_tiers(const struct gv_tries *tries, uint32_t worker);
/** Has any worker ever had more than one tier? */
bool gv_tries_have_tiers(const struct gv_tries *tries);

/** The stamp at which a worker's entries were last evicted under all keys; 0: never. */
uint32_t gv_tries_emptied_at(const struct gv_tries *tries, uint32_t worker);

/** The stamp up to which a worker's entries under `key` are evicted, ghosts included. */
uint32_t gv_tries_watermark(struct gv_tries *tries, const char *key, uint32_t worker);

/** What the operations have left in the longer memory of sightings.h. Borrowed; may be NULL. */
struct gv_sightings *gv_tries_sightings(const struct gv_tries *tries);

/** The turns that the operations have published (sessions.h). Borrowed; may be NULL. */
struct gv_turn_table *gv_tries_sessions(const struct gv_tries *tries);

/* The part of a prompt that a worker was given longest ago, and still may have. */
struct gv_tries_recall {
    uint32_t from, upto; /* blocks; those before `from` were used more recently */
    uint32_t stamp;      /* when these blocks were last recorded */
    uint64_t newer;      /* other blocks that the worker was given or used since */
    uint64_t beside;     /* other blocks of about the same stamp, which may be older or newer */
};

/**
 * Find how long ago a worker was given this prompt, also if that is more than its capacity. Such
 * entries are ghosts: gv_tries_match() does not count them, but if an engine turns out to have
 * them, its capacity is larger than assumed, and gv_tries_set_capacity() makes them live again.
 * false: it was never given a block of it, or that is forgotten.
 */
bool gv_tries_recall(struct gv_tries *tries, const char *key, const uint64_t *chain, uint32_t count,
                     uint32_t worker, struct gv_tries_recall *recall);

/**
 * Record that the worker was given this prompt: make the operation, apply it, and return it to be
 * published. `*operation` borrows from `chain`. false: there is nothing to publish, because the
 * whole path is live and fresh already or the memory budget refused it.
 */
bool gv_tries_record(struct gv_tries *tries, const char *key, const uint64_t *chain, uint32_t count,
                     uint32_t worker, uint64_t wall_ms, struct gv_operation *operation);

/** Like gv_tries_record(), with `fresh_s` in place of the touch interval. */
bool gv_tries_renew(struct gv_tries *tries, const char *key, const uint64_t *chain, uint32_t count,
                    uint32_t worker, uint64_t wall_ms, uint32_t fresh_s,
                    struct gv_operation *operation);

/* Blocks of a prompt that gv_tries_record() has given to a worker. */
struct gv_tries_given {
    uint32_t worker;
    uint32_t from, upto;   /* blocks; `from` is below `upto` */
    uint32_t stamp;        /* the stamp that gv_tries_record() gave them */
    uint32_t former_stamp; /* their stamp before, below `stamp`; 0: they were new */
};

/**
 * Take blocks back that the engine has not computed: make the operation, apply it, and return it to
 * be published. `*operation` borrows from `chain`. Another prompt that was recorded meanwhile may
 * lose a beginning that it shares with this one; see gv_tries_withdrawals(). false: no memory.
 */
bool gv_tries_withdraw(struct gv_tries *tries, const char *key, const uint64_t *chain,
                       const struct gv_tries_given *given, uint64_t wall_ms,
                       struct gv_operation *operation);

/** The number of withdrawals that were applied, of all nodes. When it has changed while a prompt
 * was computed, that prompt may have to be recorded again. It wraps. */
uint32_t gv_tries_withdrawals(const struct gv_tries *tries);

/**
 * Evict everything that a worker holds now, under one key or under all ("*"): make and apply the
 * operation, and return it to be published.
 */
void gv_tries_forget(struct gv_tries *tries, const char *key, uint32_t worker,
                     enum gv_watermark_reason reason, uint64_t wall_ms,
                     struct gv_operation *operation);

/**
 * The same under all keys, for an engine that lost its cache at `emptied_wall_ms`. What it was
 * given in later seconds stays. Events and the probes of all nodes may each tell of one loss,
 * up to a minute apart: only the first of them raises the watermark.
 */
void gv_tries_note_emptied(struct gv_tries *tries, uint32_t worker, uint64_t emptied_wall_ms,
                           uint64_t wall_ms, struct gv_operation *operation);

/**
 * Evict what a worker was last given at `stamp` or before, under all keys: its engine has dropped
 * it. The watermarks, at most `max_operations`, are already applied and must be published. Returns
 * how many there are; 0 if nothing was that old.
 */
uint32_t gv_tries_evict(struct gv_tries *tries, uint32_t worker, uint32_t stamp, uint64_t wall_ms,
                        struct gv_operation *operations, uint32_t max_operations);

/**
 * Apply an operation, whatever its origin. It may arrive repeatedly and in any order. Errors:
 * GV_ERANGE its stamp is more than max_ahead_s ahead of `wall_ms`; GV_EFULL the budget or max_keys;
 * GV_EINVAL it is malformed; GV_ENOMEM.
 */
GV_MUST_USE enum gv_err gv_tries_apply(struct gv_tries *tries, const struct gv_operation *operation,
                                       uint64_t wall_ms);

/**
 * Repair the tries after the node's clock was ahead and has been corrected. Stamps that are more
 * than max_ahead_s ahead were refused by all other nodes, so they and the watermarks are lowered to
 * now. Returns whether there were any. Each trie is locked while it is copied; call this only after
 * a correction of the clock.
 */
bool gv_tries_correct_clock(struct gv_tries *tries, uint64_t wall_ms);

/** Set a worker's capacity in blocks per key; 0: the default in the limits. */
void gv_tries_set_capacity(struct gv_tries *tries, uint32_t worker, uint64_t blocks);
/** The capacity that applies, including the default. Any thread. */
uint64_t gv_tries_worker_capacity(const struct gv_tries *tries, uint32_t worker);

/**
 * Estimate what each worker would evict if it were given `blocks` more blocks under `key`.
 * ages_s[i] is the age of the youngest entry that it would evict, in seconds before the newest
 * entry of any of these workers. GV_TRIES_NO_EVICTION: it has room. Returns whether one that has
 * room holds less than half of its capacity.
 */
#define GV_TRIES_NO_EVICTION UINT32_MAX
bool gv_tries_eviction_ages(struct gv_tries *tries, const char *key, uint64_t blocks,
                            const uint32_t *workers, uint32_t worker_count, uint32_t *ages_s);

/**
 * Tell whether any worker serves the model of `key`. When none has for GV_TRIES_UNSERVED_S, the
 * trie is retired: gv_tries_sweep() evicts all its entries and then removes it, unless it is used
 * again before. An unknown key is ignored.
 */
void gv_tries_set_served(struct gv_tries *tries, const char *key, bool is_served, uint64_t wall_ms);

/**
 * Evict entries: raise the watermarks that capacity, memory pressure and retired tries demand, free
 * some of the dead entries, and remove tries that have been empty for GV_TRIES_EMPTY_S. When
 * max_keys tries exist, those that were not used for GV_TRIES_UNUSED_S are retired, oldest first.
 * Called regularly; tries that have not changed cost next to nothing. The watermarks, at most
 * `max_operations`, are already applied and must be published. Returns how many there are.
 */
#define GV_TRIES_UNSERVED_S 600u
#define GV_TRIES_EMPTY_S    600u
#define GV_TRIES_UNUSED_S   60u
uint32_t gv_tries_sweep(struct gv_tries *tries, uint64_t wall_ms, struct gv_operation *operations,
                        uint32_t max_operations);

/** Did the last sweep end in the middle of dead entries? Then the next one should follow soon. */
bool gv_tries_sweep_is_behind(const struct gv_tries *tries);

struct gv_tries_stats {
    uint64_t bytes;                              /* memory of all tries */
    uint64_t blocks;                             /* fingerprints stored */
    uint64_t entries;                            /* live (fingerprint, worker) pairs */
    uint64_t applied, refused, swept, evictions; /* counters since the start */
    uint32_t keys;
};
void gv_tries_stats(struct gv_tries *tries, struct gv_tries_stats *stats);
/** Only the `bytes` of gv_tries_stats(), which costs nothing. */
uint64_t gv_tries_bytes(struct gv_tries *tries);

/* Statistics of one trie, for `vinectl tree` and metrics. */
struct gv_tries_tree {
    char key[GV_KEY_MAX];
    uint64_t blocks, entries, bytes;
};
/** Get up to `max_count` tries. Returns how many. */
uint32_t gv_tries_trees(struct gv_tries *tries, struct gv_tries_tree *trees, uint32_t max_count);
/** Get the key of trie `number`, from 0 up. false: there are no more. When a trie is removed, the
 * last one takes its number. */
bool gv_tries_key(struct gv_tries *tries, uint32_t number, char key[GV_KEY_MAX]);
/** Is there a trie for this key? */
bool gv_tries_has_key(struct gv_tries *tries, const char *key);
/** How often a key got no trie, because max_keys had one. */
uint64_t gv_tries_refused_keys(struct gv_tries *tries);
/** The number of live blocks of a worker under one key, without ghosts. */
uint64_t gv_tries_worker_blocks(struct gv_tries *tries, const char *key, uint32_t worker);
/** Count the blocks, including ghosts, that a worker was last given within `span_ms`, which is
 * rounded to whole seconds. */
uint64_t gv_tries_blocks_within(struct gv_tries *tries, const char *key, uint32_t worker,
                                uint32_t span_ms, uint64_t wall_ms);
/** Count the blocks, including ghosts, that a worker was last given at `stamp` or later. If `key`
 * is NULL, all keys count. */
uint64_t gv_tries_blocks_since(struct gv_tries *tries, const char *key, uint32_t worker,
                               uint32_t stamp);
/** That count is exact for multiples of this power of two, from `stamp` on. It visits all keys. */
uint32_t gv_tries_grain_s(struct gv_tries *tries, uint32_t worker, uint32_t stamp);
/** The age up to which gv_tries_record() does not refresh a stamp. */
uint32_t gv_tries_touch_interval_s(const struct gv_tries *tries);
/** The stamp that a prompt would get now: the time of the hybrid logical clock, which follows the
 * node whose clock is furthest ahead. */
uint32_t gv_tries_now(struct gv_tries *tries, uint64_t wall_ms);
/** The number of live blocks of a worker under one key, including ghosts. */
uint64_t gv_tries_live_blocks(struct gv_tries *tries, const char *key, uint32_t worker);

/* Iteration, for snapshots and anti-entropy. */
struct gv_tries_cursor {
    uint32_t key; /* number of the trie; a zeroed cursor is the start */
    uint64_t at;
    uint32_t phase; /* watermarks first, then entries */
};
/**
 * Get the next operation that a new node needs: first all watermarks, then the live entries with a
 * stamp of at least `since_stamp`. `operation->fingerprints` points into `scratch` (room for
 * `scratch_count`, at least GV_ANCHOR_BLOCKS). false: at the end.
 *
 * Consecutive operations may repeat a few blocks. Entries that change during the iteration are
 * returned in some state or not at all, which is fine because the receiver gets the changes, too.
 */
bool gv_tries_next(struct gv_tries *tries, struct gv_tries_cursor *cursor, uint32_t since_stamp,
                   uint64_t *scratch, uint32_t scratch_count, struct gv_operation *operation);

/*
 * A part of the live entries: some of 256 buckets, of one key or of all. The bucket of a block
 * depends only on the prompt, so it is the same on every node.
 */
#define GV_TRIES_BUCKETS 256
struct gv_tries_part {
    char key[GV_KEY_MAX]; /* "": all keys */
    uint64_t buckets[GV_TRIES_BUCKETS / 64];
};

/** Like gv_tries_next(), but only for the entries of `part`, and for the watermarks of its keys and
 * of "*". */
bool gv_tries_next_part(struct gv_tries *tries, struct gv_tries_cursor *cursor,
                        const struct gv_tries_part *part, uint32_t since_stamp, uint64_t *scratch,
                        uint32_t scratch_count, struct gv_operation *operation);

/**
 * Compute a digest of the live entries of one key for each bucket: the low 64 bits of
 * gv_tries_digest(). false: there is no such key; all digests are 0.
 */
bool gv_tries_sums(struct gv_tries *tries, const char *key, const uint64_t *url_hash,
                   uint32_t url_hash_count, uint64_t sums[GV_TRIES_BUCKETS]);

/**
 * A 128-bit digest of all live entries, which depends neither on their order nor on worker indexes:
 * the sum of the hashes of (key, fingerprint, worker URL, stamp). Equal sets have equal digests.
 *
 * `url_hash[i]` is a hash of the URL of worker index i, for all indexes below `url_hash_count`.
 * Entries of newer workers are left out.
 */
struct gv_tries_digest {
    uint64_t lo, hi;
};
void gv_tries_digest(struct gv_tries *tries, const uint64_t *url_hash, uint32_t url_hash_count,
                     struct gv_tries_digest *digest);

#endif
