/*
 * judge.h - `replay lab --judge`: admission against none on drawn loads, by turns and by the
 * longest wait together, since either can be bought with the other.
 *
 * Where admission gains under a tenth, it must keep 0.95 of the turns, and its longest wait may be
 * 3 times that without it, plus 5 s. Elsewhere the wait may be 5 times as long.
 */
#ifndef REPLAY_LAB_JUDGE_H
#define REPLAY_LAB_JUDGE_H

#include "regret.h"

#define JUDGE_CONTENDERS "prefix_cost,prefix_cost/off"

struct judge_run {
    double turns_per_minute, longest_wait_s, hit_rate;
    uint64_t failed_sessions, emptied;
};

struct judge_verdict {
    double gain; /* turns with admission over those without */
    bool gains_little;
    double turns_excess; /* the least gain allowed over the gain; above 1 it breaks the rule */
    double wait_excess;  /* the longest wait over that allowed; the same */
};

struct judge_verdict judge_compare(const struct judge_run *with, const struct judge_run *without);

/** Run the first two contenders on each load, and print. Nothing is kept. Returns an exit code,
 * which does not depend on the verdicts. */
int judge_run_loads(const struct regret_plan *plan);

#endif
