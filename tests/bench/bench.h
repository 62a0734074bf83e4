/*
 * bench.h - what the benchmarks share: clocks, quantiles, and ending on a failure.
 */
#ifndef GV_TESTS_BENCH_BENCH_H
#define GV_TESTS_BENCH_BENCH_H

#include "common/poller.h"
#include "grapevine/base/prng.h"
#include "support/usual_limits.h"

#include <stdio.h>
#include <stdlib.h>
#include <time.h>

#define WALL_MS ((GV_STAMP_EPOCH_S + 1000) * 1000)

/* End the benchmark with exit code 1 unless `holds`. */
static inline void demand(bool holds, const char *what)
{
    if (!holds) {
        fprintf(stderr, "benchmark failed: %s\n", what);
        exit(1);
    }
}

/* The CPU time of this process or thread, which other processes do not distort. */
static inline uint64_t cpu_ns(clockid_t clock)
{
    struct timespec used;
    clock_gettime(clock, &used);
    return (uint64_t)used.tv_sec * SECOND_NS + (uint64_t)used.tv_nsec;
}

struct quantiles {
    uint64_t p01, p50, p99, p999, worst;
};

static inline int by_value(const void *a, const void *b)
{
    uint64_t x = *(const uint64_t *)a;
    uint64_t y = *(const uint64_t *)b;
    return x < y ? -1 : x > y;
}

/* Sorts the samples, of which there is at least one. */
static inline struct quantiles quantiles_of(uint64_t *samples, size_t count)
{
    qsort(samples, count, sizeof samples[0], by_value);
    return (struct quantiles){.p01 = samples[count / 100],
                              .p50 = samples[count / 2],
                              .p99 = samples[count - 1 - count / 100],
                              .p999 = samples[count - 1 - count / 1000],
                              .worst = samples[count - 1]};
}

/* For printing: nanoseconds as microseconds, or microseconds as milliseconds. */
static inline double thousands(uint64_t count)
{
    return (double)count / 1e3;
}

/* Tries in which only `max_bytes` limits what a worker holds. */
static inline struct gv_tries *tries_of(size_t max_bytes)
{
    struct gv_tries *tries = NULL;
    demand(gv_tries_new(gv_usual_tries(max_bytes, 4, UINT64_MAX), &tries) == GV_OK, "no memory");
    return tries;
}

#define AGENT_SESSIONS 120u
#define AGENT_TURNS    50u

/* Make sessions that grow with each turn and sometimes branch, like the agentic trace. `add` gets
 * the prompt of each turn. */
static inline void make_agentic(void (*add)(const uint64_t *chain, uint32_t count,
                                            uint32_t session))
{
    static uint64_t chain[AGENT_TURNS * 160];
    struct gv_prng prng;
    gv_prng_init(&prng, 1);
    for (uint32_t session = 0; session < AGENT_SESSIONS; session++) {
        uint32_t count = 0;
        for (uint32_t turn = 0; turn < AGENT_TURNS; turn++) {
            if (turn % 9 == 8) { /* a branch: the last part is replaced */
                count -= count / 5;
            }
            uint32_t more = 40 + (uint32_t)gv_prng_below(&prng, 120);
            for (uint32_t i = 0; i < more; i++) {
                chain[count++] = gv_prng_next(&prng) | 1;
            }
            add(chain, count, session);
        }
    }
}

#endif
