/*
 * gpus.h - models on H100s, with the step times that tools/h100 gives to real vLLM.
 *
 * The figures repeat those of tools/benchmarks/lib/simulated_gpu, whose README.md has their source.
 * tests/model/test_gpus.c checks that they are equal.
 */
#ifndef MOCKWORKER_GPUS_H
#define MOCKWORKER_GPUS_H

#include <stdint.h>

#define GPUS_NAMES  "dense, moe, ranks or hybrid"
#define GPUS_POINTS 8

struct gpus {
    const char *name;
    const char *profile; /* see profile.h */
    uint32_t block_tokens;
    uint32_t rank_count;
    uint64_t memory_tokens; /* of all ranks */
    /* For 1, 8, 32, 128, 512, 2,048, 8,192 and 32,768 tokens at each rank: */
    double own_ms[GPUS_POINTS];    /* a rank's work, but for attention and the shared experts */
    double shared_ms[GPUS_POINTS]; /* the experts that all ranks share */
    double pair_ns;                /* for each pair of a prompt's token and an earlier one */
    double context_ns;             /* for each token that a decoding request reads */
};

/** NULL: the name is unknown. */
const struct gpus *gpus_find(const char *name);

/** The time of a step in which each rank has `tokens`, by one of the two tables. */
double gpus_step_us(const double table_ms[GPUS_POINTS], double tokens);

#endif
