/* cache_tiers.c - see cache_tiers.h. */
#include "grapevine/routing/estimation/cache_tiers.h"

#include "grapevine/base/assert.h"
#include "grapevine/routing/estimation/sampling.h"

const char *gv_tier_name(enum gv_tier tier)
{
    static const char *const names[GV_TIER_COUNT] = {"device", "host", "disk"};
    GV_ASSERT(tier < GV_TIER_COUNT);
    return names[tier];
}

/* For example, 128,000 bytes take 2,000 ms to compute at 64 bytes per ms. If loading them takes
 * 500 ms, the cost is 0.25. */
double gv_tier_cost(enum gv_tier tier, const struct gv_tier_sums *sums, double prefill_bytes_per_ms)
{
    GV_ASSERT(tier < GV_TIER_COUNT && prefill_bytes_per_ms > 0);
    if (tier == GV_TIER_DEVICE ||
        (double)sums->loaded_bytes < GV_ENOUGH_TOKENS * GV_LOAD_BYTES_PER_TOKEN) {
        return GV_TIER_COST_USUAL * (double)tier;
    }
    double compute_us = (double)sums->loaded_bytes * 1000 / prefill_bytes_per_ms;
    return gv_round_to_level(fmin((double)sums->loaded_us / compute_us, 1));
}

static uint64_t end_if_exceeded(uint64_t blocks, uint64_t capacity)
{
    return (double)capacity > (double)blocks * GV_NOISE_FACTOR ? blocks : 0;
}

struct gv_tier_ends gv_tier_ends_told(uint64_t device, uint64_t host, uint64_t capacity,
                                      enum gv_tier farthest)
{
    if (device > 0 && host > device) {
        uint64_t host_end = farthest == GV_TIER_DISK ? end_if_exceeded(host, capacity) : 0;
        return (struct gv_tier_ends){.blocks = {device, host_end}};
    }
    uint64_t device_end = farthest > GV_TIER_DEVICE ? end_if_exceeded(device, capacity) : 0;
    return (struct gv_tier_ends){.blocks = {device_end, 0}};
}

struct gv_tier_ends gv_tier_ends_heard(const struct gv_tier_sums sums[GV_TIER_COUNT],
                                       double blocks_per_token)
{
    struct gv_tier_ends ends = {.blocks = {0}};
    double tokens = 0;
    for (int tier = 0; tier < GV_TIER_DISK; tier++) {
        tokens += (double)sums[tier].held_tokens;
        if (sums[tier + 1].held_tokens > 0 || sums[GV_TIER_DISK].held_tokens > 0) {
            ends.blocks[tier] = (uint64_t)(tokens * blocks_per_token) + 1;
        }
    }
    return ends;
}
