/*
 * tally.h - sums over the results of all seeds, printed as progress and as a summary.
 */
#ifndef VINESIM_TALLY_H
#define VINESIM_TALLY_H

#include "arguments.h"

#define SLOW_SEEDS 10 /* listed in the summary */

struct slow_seed {
    uint64_t seed, converged_ms;
};

struct tally {
    uint64_t done, failed, operations, false_deaths, events;
    struct slow_seed slowest[SLOW_SEEDS]; /* the slowest first */
    uint64_t injected[SIM_FAULT_COUNT];
    struct gv_hist converged;
};

/** Print the command that runs this seed alone, with a trace. */
void tally_print_repeat(const struct arguments *arguments, uint64_t seed);
/** Count a result: prints progress on a terminal, and for a failed seed the violated invariant and
 * the end of its trace. */
void tally_add(const struct arguments *arguments, struct tally *tally,
               const struct sim_result *result);
/** Print the summary. */
void tally_print(const struct tally *tally);

#endif
