/*
 * usual_limits.h - the limits of tries and the options of policies that tests and benchmarks
 * start from. Each changes what it is about.
 */
#ifndef GV_TESTS_SUPPORT_USUAL_LIMITS_H
#define GV_TESTS_SUPPORT_USUAL_LIMITS_H

#include "grapevine/routing/policy/policy.h"
#include "grapevine/routing/trie_set/tries.h"

static inline struct gv_tries_limits gv_usual_tries(size_t max_bytes, uint32_t max_keys,
                                                    uint64_t worker_blocks)
{
    return (struct gv_tries_limits){.max_bytes = max_bytes,
                                    .touch_interval_s = 5,
                                    .max_keys = max_keys,
                                    .worker_blocks = worker_blocks,
                                    .min_age_s = 10,
                                    .max_ahead_s = 60};
}

static inline struct gv_policy_options gv_usual_policy(uint32_t block_bytes)
{
    return (struct gv_policy_options){.cache_threshold = 0.3,
                                      .balance_abs_threshold = 64,
                                      .balance_rel_threshold = 1.5,
                                      .load_bound = 1.25,
                                      .swap_share = 0.3,
                                      .is_share_fixed = true,
                                      .block_bytes = block_bytes};
}

#endif
