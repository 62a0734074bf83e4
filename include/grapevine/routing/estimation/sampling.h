/* sampling.h - what all estimates of estimator.h have in common. Pure. */
#ifndef GV_ROUTING_SAMPLING_H
#define GV_ROUTING_SAMPLING_H

#include <math.h>

/* An estimate until an engine has counted the tokens of a prompt. */
#define GV_LOAD_BYTES_PER_TOKEN 4.0
/* The smallest samples that replace a default: this many answers for a speed or a hit rate, and
 * this many tokens for a ratio such as bytes per token. */
#define GV_ENOUGH_ANSWERS 32u
#define GV_ENOUGH_TOKENS  2000u
/* A node halves its sums of a worker after so many answers, so that newer samples count more. */
#define GV_HALF_LIFE_ANSWERS 512u
/* Estimates that differ by no more than this factor may differ by chance. */
#define GV_NOISE_FACTOR 1.5
/* Estimates are rounded to this many levels per doubling, about 4 % apart. Nodes exchange the sizes
 * of caches in this unit. */
#define GV_LEVELS 16

/** Round to the nearest level, so that nodes whose sums differ slightly mostly get the same
 * estimate. Steps are powers of two, so the result is the same on every machine. */
static inline double gv_round_to_level(double value)
{
    double step = exp2(floor(log2(value))) / GV_LEVELS;
    return value > 0 ? round(value / step) * step : 0;
}

#endif
