/*
 * contention.c - measures whether sessions compete for a worker's cache; see admission.h.
 *
 * The contested blocks of all nodes flow into a leaky bucket. Misses that cost the engine little of
 * its time drain away, and so do short bursts. Only thrashing fills the bucket.
 */
#include "routing/admission/window.h"

#include <math.h>

/* The bucket drains at this share of the engine's prefill speed. Swapping costs about as much. */
#define TOLERATED_SHARE 0.15
/* Requests wait above a contention of 1. The rest carries admission over a gap in the queue. */
#define CONTENTION_MAX 2.0

void gv_contention_update(const struct gv_swapper *swapper, uint32_t worker, uint64_t added_blocks,
                          uint64_t wall_ms)
{
    struct gv_swap_state *state = gv_load_swap_state(swapper->load, worker);
    double limit = (double)gv_window_of(swapper, worker, wall_ms).limit;
    double passed_ms = fmax((double)wall_ms - (double)state->averaged_at_ms, 0);
    double drained = TOLERATED_SHARE * passed_ms * gv_load_prefill_speed(swapper->load, worker) /
                     swapper->block_bytes;
    double level = fmax(gv_contention_of(swapper->load, worker) - drained / limit, 0);
    atomic_store_explicit(&state->contention,
                          fmin(level + (double)added_blocks / limit, CONTENTION_MAX),
                          memory_order_relaxed);
}

double gv_contention_of(struct gv_load_table *load, uint32_t worker)
{
    return atomic_load_explicit(&gv_load_swap_state(load, worker)->contention,
                                memory_order_relaxed);
}
