/*
 * window.h - what the files of admission need of the window beyond admission.h.
 *
 * Private to routing.
 */
#ifndef GV_ROUTING_WINDOW_H
#define GV_ROUTING_WINDOW_H

#include "grapevine/routing/admission/admission.h"
#include "grapevine/routing/estimation/load.h"

/** Take over the window of another node if it is newer, or else as new and wider. */
void gv_window_merge(const struct gv_swapper *swapper, uint32_t worker, uint64_t window,
                     uint64_t wall_ms);

/** miss_counters.c: if the engine was polled since the last call, tell the window what its counters
 * show. `traffic` is that of all nodes. The thread of gv_swap_review(). */
void gv_window_read_counters(const struct gv_swapper *swapper, uint32_t worker,
                             const uint64_t traffic[GV_TRAFFIC_COUNT], uint64_t wall_ms);

#endif
