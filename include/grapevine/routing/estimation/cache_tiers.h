/*
 * cache_tiers.h - the tiers of an engine's KV cache, and what it costs to load from each. Pure.
 *
 * An engine that offloads keeps the most recently used blocks on the device, older ones in the
 * memory of the host, and the oldest on disk. So the tier of an entry in the tries follows from its
 * stamp and the sizes of the tiers (gv_tries_set_tiers()).
 */
#ifndef GV_ROUTING_CACHE_TIERS_H
#define GV_ROUTING_CACHE_TIERS_H

#include <stdint.h>

enum gv_tier {
    GV_TIER_DEVICE = 0,
    GV_TIER_HOST,
    GV_TIER_DISK, /* and everything that is farther away */
    GV_TIER_COUNT
};

/** "device", "host" or "disk". */
const char *gv_tier_name(enum gv_tier tier);

/* What nodes add up about one tier of a worker. */
struct gv_tier_sums {
    uint64_t loaded_bytes; /* of prompts that were loaded from it, and ... */
    uint64_t loaded_us;    /* ... the time that this took */
    uint64_t held_tokens;  /* in it and in no nearer tier, by KV cache events */
};

/* The default of gv_tier_cost(), for each step away from the device. It is optimistic on purpose: a
 * tier that requests avoid would never be measured. */
#define GV_TIER_COST_USUAL 0.125

/** The time to load a prefix from `tier`, as a share of the time to compute it: 0 to 1. Until it is
 * measured, it is that of a typical engine. */
double gv_tier_cost(enum gv_tier tier, const struct gv_tier_sums *sums,
                    double prefill_bytes_per_ms);

/* Where the tiers of a worker end, counted from its most recently used block. */
struct gv_tier_ends {
    uint64_t blocks[GV_TIER_DISK]; /* 0: the tier has all the rest, as the disk always does */
};

/**
 * Divide a cache of `capacity` blocks, of which the device is reported to hold `device` and the
 * host `host` (0: not reported; the host has copies of what the device has). What clearly exceeds
 * the last reported size is in a further tier only if the engine is known to have one: `farthest`.
 */
struct gv_tier_ends gv_tier_ends_told(uint64_t device, uint64_t host, uint64_t capacity,
                                      enum gv_tier farthest);

/** Divide a cache by the tokens that its events have put into each tier. */
struct gv_tier_ends gv_tier_ends_heard(const struct gv_tier_sums sums[GV_TIER_COUNT],
                                       double blocks_per_token);

#endif
