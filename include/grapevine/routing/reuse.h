/*
 * reuse.h - for how long is a cached prefix worth keeping?
 *
 * The working set of a worker (Denning, 1968) is what it was given within the last `horizon`. An
 * entry is worth keeping while it is more likely to be used again than not. Each byte that is
 * written to a cache is used again some number of times, and then abandoned once. With R bytes used
 * again and F written, and with pauses whose lengths are exponential around `period`, an entry of
 * age t will be used again with odds of R x exp(-t / period) to F. These are even at
 *
 *      horizon = period x ln(R / F)
 *
 * For agents, which use a history dozens of times, that is about three periods. For traffic in
 * which most prompts never return it is 0: no entry is worth a wait.
 *
 * Only running sums are stored, so those of several workers and nodes can be added. Pure.
 */
#ifndef GV_ROUTING_REUSE_H
#define GV_ROUTING_REUSE_H

#include <stdint.h>

/* Running sums over requests, in blocks of prompt. The wire format depends on this order. */
enum gv_reuse_sum {
    GV_REUSE_FRESH = 0, /* blocks that no request had before */
    GV_REUSE_AGAIN,     /* blocks of a history that has come back, cached or not */
    GV_REUSE_TIMED,     /* those of them whose age is known */
    GV_REUSE_LOG_AGE,   /* these x GV_REUSE_LOG_STEPS x log2(their age in ms) */
    GV_REUSE_SUM_COUNT
};

#define GV_REUSE_LOG_STEPS 16u
/* The sums of all nodes for a worker fade beyond so many times the capacity of its cache. */
#define GV_REUSE_MEMORY 4u

struct gv_reuse_sums {
    uint64_t of[GV_REUSE_SUM_COUNT];
};

struct gv_reuse {
    uint32_t period_ms;  /* from one turn of a session to the next; 0: unknown */
    uint32_t horizon_ms; /* 0: nothing is worth keeping */
};

/** The sums of one request. `timed` of its `again` blocks were last sent `age_ms` ago. */
struct gv_reuse_sums gv_reuse_sample(uint32_t fresh, uint32_t again, uint32_t timed,
                                     uint64_t age_ms);

/** sums += more. */
void gv_reuse_add(struct gv_reuse_sums *sums, const struct gv_reuse_sums *more);

struct gv_reuse gv_reuse_of(const struct gv_reuse_sums *sums);

#endif
