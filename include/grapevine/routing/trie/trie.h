/*
 * trie.h - a compressed radix tree of prompts for one key: which worker holds which prefix, and
 * since when.
 *
 * A prompt is a path of fingerprints, one per block. A *run* is an array of fingerprints that
 * follow each other: a compressed edge of the radix tree. Unlike in other radix trees a child run
 * may follow any element of its parent, so an insert never splits a run. A *span* says up to which
 * element a worker holds a run, and with which stamp. The spans of a worker form a staircase:
 * deeper elements never have a newer stamp. A hash index maps the first block of each run, and
 * every anchor, to the run.
 *
 *     run 1   a b c d e f g         worker 3: [a..d] 107, [e..g] 101
 *                   \
 *     run 2          x y z          worker 3: [x..z] 107; worker 5: [x..y] 99
 *
 * The result does not depend on the order of operations. If a child arrives before its parent it is
 * an orphan; when the parent arrives, the child's stamps are propagated up the path.
 *
 * Writes, iterations and digests need the trie's lock, which the set of tries holds.
 * gv_trie_match() and gv_trie_held() need none: they are called between gv_epochs_enter() and
 * gv_epochs_leave(). Memory comes from the byte budget that all tries of a node share.
 */
#ifndef GV_ROUTING_TRIE_H
#define GV_ROUTING_TRIE_H

#include "grapevine/routing/estimation/cache_tiers.h"
#include "grapevine/routing/trie_set/operation.h"
#include "grapevine/routing/trie_set/watermark.h"

struct gv_trie;
struct gv_mem_budget;
struct gv_epochs;
struct gv_tries_part;

/** Create an empty trie. `budget` and `epochs` are borrowed. Errors: GV_EFULL the budget,
 * GV_ENOMEM. */
GV_MUST_USE enum gv_err gv_trie_new(const char *key, struct gv_mem_budget *budget,
                                    struct gv_epochs *epochs, struct gv_trie **trie);
void gv_trie_free(struct gv_trie *trie);

const struct gv_watermarks *gv_trie_watermarks(const struct gv_trie *trie);

/** As gv_watermarks_set_ghosts(). */
void gv_trie_set_ghosts(struct gv_trie *trie, uint32_t worker, uint32_t upto);

/** As gv_watermarks_set_tiers(). */
void gv_trie_set_tiers(struct gv_trie *trie, uint32_t worker, struct gv_tier_ends ends,
                       uint32_t newest);

/* The workers that a match looks for. */
struct gv_trie_workers {
    const uint32_t *indexes; /* borrowed; each worker once */
    uint32_t count;
    /* Scratch memory of the match, borrowed: by worker index, its position in `indexes` plus one.
     * All zero before and after the match. */
    uint32_t *positions;
    uint32_t position_count; /* above every index in `indexes` */
    uint32_t skipped_tiers;  /* entries in so many of the farthest tiers do not count */
};

/* The longest match among the entries that do not count, but are live. */
struct gv_trie_ghost {
    uint32_t position; /* of its worker in `indexes`; the first of equal ones */
    uint32_t depth;    /* 0: there is none */
};

/** As gv_tries_match(): the blocks that worker indexes[i] holds go to depths[i]. */
struct gv_trie_ghost gv_trie_match(const struct gv_trie *trie, const uint64_t *chain,
                                   uint32_t count, const struct gv_trie_workers *workers,
                                   uint32_t *depths);

/* The leading blocks of a prompt that a worker has. */
struct gv_trie_hold {
    uint32_t count;
    uint32_t stamp; /* of the deepest one */
    uint32_t from;  /* the first block with that stamp; those before it are newer */
};

/** What `worker` has of `chain` with a stamp above `watermark`. */
struct gv_trie_hold gv_trie_held(const struct gv_trie *trie, const uint64_t *chain, uint32_t count,
                                 uint32_t worker, uint32_t watermark);

/**
 * Apply an insert or a touch whose shape has been checked. Errors: GV_EFULL no budget; GV_EINVAL an
 * anchor or the first block of a run contradicts the trie, which only happens with forged
 * fingerprints.
 */
GV_MUST_USE enum gv_err gv_trie_apply(struct gv_trie *trie, const struct gv_operation *operation);

/** Apply a withdrawal whose shape has been checked. Blocks that are unknown or have another stamp
 * by now stay as they are. Errors: GV_EFULL. */
GV_MUST_USE enum gv_err gv_trie_withdraw(struct gv_trie *trie,
                                         const struct gv_operation *operation);

/** Raise a worker's watermark for this key, or (`for_all`) the one for all keys. Errors: GV_EFULL.
 */
GV_MUST_USE enum gv_err gv_trie_raise_watermark(struct gv_trie *trie, uint32_t worker,
                                                uint32_t stamp, bool for_all, uint32_t now_s);

/**
 * Free entries that have been dead since `dead_since_s`, from where the last call stopped, until
 * `max_steps` are used up: each run that is visited is one, and so is each entry of the index that
 * is removed. A step takes less than 0.1 us on average. Returns the number of blocks that were
 * freed. `*wrapped`: all runs have been visited.
 */
uint64_t gv_trie_sweep(struct gv_trie *trie, uint32_t dead_since_s, uint32_t max_steps,
                       bool *wrapped);

uint64_t gv_trie_blocks(const struct gv_trie *trie); /* fingerprints, including dead ones */
uint64_t gv_trie_bytes(const struct gv_trie *trie);
uint64_t gv_trie_runs(const struct gv_trie *trie);
/** The version rises with every write and is odd during one. While it is even and unchanged, all
 * answers of the trie stay the same. */
uint64_t gv_trie_version(const struct gv_trie *trie);

/** Does nothing wait to be continued by the next write: a rebuild of the index, or memory that
 * readers may have used? */
bool gv_trie_is_settled(const struct gv_trie *trie);

/** `trie` will replace `old`: continue its version numbers. */
void gv_trie_replace(struct gv_trie *trie, const struct gv_trie *old);

/* The options of an iteration; see gv_tries_next(). */
struct gv_trie_walk {
    const struct gv_tries_part *part; /* borrowed; NULL: the whole trie */
    uint32_t since_stamp;
    uint64_t *scratch; /* borrowed; room for scratch_count, at least GV_ANCHOR_BLOCKS */
    uint32_t scratch_count;
};
/** Get the next live entries at or after `*at` (0 starts) as an operation. false: at the end. */
bool gv_trie_next(const struct gv_trie *trie, const struct gv_trie_walk *walk, uint64_t *at,
                  struct gv_operation *operation);

/** Like gv_trie_digest(), but with one sum for each of the 256 buckets; see gv_tries_sums(). */
bool gv_trie_sums(const struct gv_trie *trie, uint32_t *number, uint32_t max_runs,
                  const uint64_t *url_hash, uint32_t url_hash_count, uint64_t *sums);

/** Add the live entries of up to `max_runs` runs from `*run` on to the digest. false: at the end.
 */
bool gv_trie_digest(const struct gv_trie *trie, uint32_t *run, uint32_t max_runs,
                    const uint64_t *url_hash, uint32_t url_hash_count, uint64_t sum[2]);

#endif
