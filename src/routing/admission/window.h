/*
 * window.h - what the files of admission share beyond admission.h.
 *
 * Private to routing.
 */
#ifndef GV_ROUTING_WINDOW_H
#define GV_ROUTING_WINDOW_H

#include "grapevine/routing/admission/admission.h"
#include "grapevine/routing/estimation/load.h"

/** The blocks of `set` without the sessions that have paused for over half of the horizon. In
 * working_set.c. */
uint64_t gv_working_set_active(const struct gv_swapper *swapper, const char *key, uint32_t worker,
                               struct gv_working_set set);

/** Merge a value of gv_swap_state.window, from this node or another. The later fall wins, and
 * for the same fall the higher limit. */
void gv_window_merge(const struct gv_swapper *swapper, uint32_t worker, uint64_t window,
                     uint64_t wall_ms);

/** If the engine was polled since the last call, pass the hit or miss that its counters show to the
 * window. `traffic` is the sum over all nodes. Called by gv_swap_review(); in miss_counters.c. */
void gv_window_read_counters(const struct gv_swapper *swapper, uint32_t worker,
                             const uint64_t traffic[GV_TRAFFIC_COUNT], uint64_t wall_ms);

/** Remember the worker's limit when a partition begins. */
void gv_window_split(const struct gv_swapper *swapper, uint32_t worker);
/** Restore that limit, if there is one. By hits alone it would take many minutes to rise again. */
void gv_window_heal(const struct gv_swapper *swapper, uint32_t worker, uint64_t wall_ms);

/** Add the contested blocks since the last call. Called by gv_swap_review(); in contention.c. */
void gv_contention_update(const struct gv_swapper *swapper, uint32_t worker, uint64_t added_blocks,
                          uint64_t wall_ms);

#endif
