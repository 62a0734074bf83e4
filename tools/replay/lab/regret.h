/*
 * regret.h - `replay lab --regret`: the first contender against the best of the others, on loads
 * drawn from seeds.
 *
 * The regret on a load is the first contender's mean time of a turn divided by the least of the
 * others'. Below 1 it is better than all of them.
 */
#ifndef REPLAY_LAB_REGRET_H
#define REPLAY_LAB_REGRET_H

#include "lab.h"

#define REGRET_LOADS_MAX 100000
#define REGRET_JOBS_MAX  64
#define REGRET_NEAR      1.1 /* a regret up to this counts as equal to the best */

/* The default and the simple policies. These have one router, which knows all loads at once. */
#define REGRET_CONTENDERS "prefix_cost,least_load@1,cache_aware@1,manual:min_load@1"

struct regret_plan {
    uint64_t first_seed;
    uint32_t load_count;
    uint32_t jobs;         /* processes */
    uint32_t listed_count; /* loads that the table shows */
    const char *kept_file; /* of the others' results; NULL: none */
    /** The options of one load, with at least two contenders. Valid until the next call. */
    const struct lab_options *(*options_of)(uint64_t seed);
};

/** Run and print. Returns an exit code. */
int regret_run(const struct regret_plan *plan);

#endif
