/*
 * regret.h - `replay lab --regret`: the first contender against the best of the others, on loads
 * drawn from seeds.
 *
 * The regret on a load is the first contender's mean time of a turn divided by the least of the
 * others'. Below 1 it is better than all of them.
 */
#ifndef REPLAY_LAB_REGRET_H
#define REPLAY_LAB_REGRET_H

#include "ranking.h"

#define REGRET_NEAR 1.1 /* a regret up to this counts as equal to the best */

/* The default and the simple policies. These have one router, which knows all loads at once. */
#define REGRET_CONTENDERS "prefix_cost,least_load@1,cache_aware@1,manual:min_load@1"

extern const struct ranking_method regret_method;

#endif
