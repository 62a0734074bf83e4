/*
 * minimum_rate.h - does a request body arrive fast enough?
 *
 * A body is too slow when no byte arrives for a while, or when all of it takes too long for its
 * size. The second limit stops clients that send single bytes to hold a connection (slowloris).
 *
 * Pure. One thread.
 */
#ifndef GV_PROXY_MINIMUM_RATE_H
#define GV_PROXY_MINIMUM_RATE_H

#include <stddef.h>
#include <stdint.h>

struct gv_minimum_rate {
    uint64_t began_ms;
    uint64_t last_ms; /* of the last byte */
    uint64_t bytes;
};

struct gv_minimum_rate_limits {
    uint64_t silence_ms;      /* longest time without a byte, and the time that a body may take in
                                 addition to what min_bytes_per_s allows */
    uint32_t min_bytes_per_s; /* 0: no limit for the whole body */
};

void gv_minimum_rate_begin(struct gv_minimum_rate *rate, uint64_t now_ms);

/** `bytes` have arrived. */
void gv_minimum_rate_add(struct gv_minimum_rate *rate, size_t bytes, uint64_t now_ms);

/** Has no byte arrived for silence_ms, or has the body taken longer than its size allows? */
bool gv_minimum_rate_is_violated(const struct gv_minimum_rate *rate,
                                 struct gv_minimum_rate_limits limits, uint64_t now_ms);

#endif
