/*
 * judge.h - `replay lab --judge`: the default against itself without admission, and against the
 * best simple policy. Throughput and TTFT are judged together, since either can be bought with the
 * other.
 *
 * Where the default gains under a tenth on the other, it must keep 0.97 of the turns, and its TTFT
 * p50 and p99 may be 1.25 times the other's, plus 1 s. That also holds for the first minutes,
 * unless it gains a tenth in those. Its longest wait may be 3 times that without admission, plus 5
 * s, or 5 times where it gains more.
 */
#ifndef REPLAY_LAB_JUDGE_H
#define REPLAY_LAB_JUDGE_H

#include "ranking.h"

#define JUDGE_CONTENDERS "prefix_cost,prefix_cost/off,round_robin@1,least_load@1,cache_aware@1"

enum judge_part {
    JUDGE_TURNS = 0,
    JUDGE_P50,
    JUDGE_P99,
    JUDGE_FRESH_TURNS,
    JUDGE_FRESH_P50,
    JUDGE_FRESH_P99,
    JUDGE_LONGEST,
    JUDGE_PART_COUNT
};

enum judge_against {
    JUDGE_OFF = 0,
    JUDGE_BEST,
    JUDGE_AGAINST_COUNT
};

struct judge_verdict {
    double gain;                    /* the default's turns over the other's */
    double parts[JUDGE_PART_COUNT]; /* the factor by which each exceeds its limit; 0: it has none */
    double excess;                  /* the largest of these; above 1 it breaks the rule */
};

struct judge_verdict judge_compare(const struct figures *own, const struct figures *other,
                                   enum judge_against against);

/* The second contender is the first without admission. Any further ones are the simple policies. */
extern const struct ranking_method judge_method;

#endif
