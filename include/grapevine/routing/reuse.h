/*
 * reuse.h - for how long is a cached prefix worth keeping?
 *
 * The working set of a worker (Denning, 1968) is what it was given within its `horizon`. How long
 * that is follows the five-minute rule (Gray and Putzolu, 1987): an entry is kept while computing
 * it again is expected to cost more than the memory that it takes meanwhile.
 *
 * Each block that is written is used again some number of times, and then abandoned once. With R
 * blocks used again and F written, and with times between turns that are exponential around
 * `period`, an entry of age t will return with odds of R / F x exp(-t / period).
 *
 * An engine that keeps its sessions serves a cache full of turns in each pause. One that keeps none
 * serves as many in the time that it takes to compute a cache full. If that takes r pauses, keeping
 * pays while the odds are above 1 / (r - 1). A wait has a cost too, so twice that is asked for:
 *
 *      horizon = period x ln(R / F x (r - 1) / 2)        at most three periods
 *
 * For agents that is about three periods. Where most prompts never return, or sessions pause for
 * longer than it takes to compute the cache, it is 0: no entry is worth a wait.
 *
 * Only running sums are stored, so those of several workers and nodes can be added. Pure.
 */
#ifndef GV_ROUTING_REUSE_H
#define GV_ROUTING_REUSE_H

#include <stdbool.h>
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
    uint32_t period_ms; /* from one turn of a session to the next; 0: unknown */
    float odds;         /* R / F */
};

/** The sums of one request. `timed` of its `again` blocks were last sent `age_ms` ago. */
struct gv_reuse_sums gv_reuse_sample(uint32_t fresh, uint32_t again, uint32_t timed,
                                     uint64_t age_ms);

/** sums += more. */
void gv_reuse_add(struct gv_reuse_sums *sums, const struct gv_reuse_sums *more);

struct gv_reuse gv_reuse_of(const struct gv_reuse_sums *sums);

/** The horizon of an engine that computes a cache full in `fill_ms`, and whose requests in flight
 * hold `running_share` of it. `has_queue`: requests wait for it. 0: nothing is worth keeping. */
uint32_t gv_reuse_horizon_ms(struct gv_reuse reuse, double fill_ms, double running_share,
                             bool has_queue);

#endif
