/*
 * sightings.h - where and when the cluster has last seen a prefix, long after the tries have
 * forgotten it; and the marks by which requests without a session are compared.
 *
 * This is a set-associative table of fixed size, in which the oldest entry of a set is replaced. It
 * is filled from the operations on the tries, so all nodes have nearly the same one. Of a prompt it
 * keeps the last fingerprint, and a sample of the others. attribution.h reads it, and so do
 * decisions where a shared store outlives an engine's cache.
 *
 * Pure. Any thread, without a lock. A table of NULL is empty and stays so.
 */
#ifndef GV_ROUTING_SIGHTINGS_H
#define GV_ROUTING_SIGHTINGS_H

#include "grapevine/routing/trie_set/operation.h"

#define GV_SIGHTINGS_STEP_BLOCKS 16u /* prefixes of a multiple of this length are sampled */
#define GV_SIGHTINGS_MIN_BLOCKS  4u  /* so are those of this length; shorter prompts are ignored */

struct gv_sightings;

struct gv_sighting {
    uint32_t worker;
    uint32_t stamp;
    uint32_t newer_blocks; /* of a prefix: the blocks that were added at the worker since */
    uint32_t digests;      /* of a mark: gv_marks.digests of its prompt */
    bool has_same_key;     /* of a mark: its prompt went to the pool and model that was asked for */
};

/** Make a table of about `bytes`; each entry takes 16. NULL: out of memory. */
struct gv_sightings *gv_sightings_new(size_t bytes);
void gv_sightings_free(struct gv_sightings *sightings);

/** Note the prefixes and marks of an insert or a touch. Other operations are ignored. */
void gv_sightings_note(struct gv_sightings *sightings, const struct gv_operation *operation);

/** Note only the marks of such an operation. */
void gv_sightings_note_marks(struct gv_sightings *sightings, const struct gv_operation *operation);

bool gv_sightings_find_prefix(const struct gv_sightings *sightings, uint64_t fingerprint,
                              struct gv_sighting *found);
bool gv_sightings_find_mark(const struct gv_sightings *sightings, uint32_t mark, const char *key,
                            struct gv_sighting *found);

/** The length of the longest sampled prefix that is shorter than `blocks`; 0: there is none. */
static inline uint32_t gv_sightings_sample_below(uint32_t blocks)
{
    if (blocks > GV_SIGHTINGS_STEP_BLOCKS) {
        return (blocks - 1) / GV_SIGHTINGS_STEP_BLOCKS * GV_SIGHTINGS_STEP_BLOCKS;
    }
    return blocks > GV_SIGHTINGS_MIN_BLOCKS ? GV_SIGHTINGS_MIN_BLOCKS : 0;
}

/** Begin to load the entries of the sampled prefixes of `chain` that are longer than `from` blocks,
 * so that the lookups which follow do not each wait for memory. */
void gv_sightings_prefetch(const struct gv_sightings *sightings, const uint64_t *chain,
                           uint32_t from, uint32_t count);

#endif
