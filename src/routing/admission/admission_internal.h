/*
 * admission_internal.h - what the files of admission share beyond admission.h.
 *
 * Private to routing.
 */
#ifndef GV_ROUTING_ADMISSION_INTERNAL_H
#define GV_ROUTING_ADMISSION_INTERNAL_H

#include "grapevine/routing/admission/admission.h"
#include "grapevine/routing/estimation/load.h"

/** The blocks of `set` without the sessions that have paused for over half of the horizon. In
 * working_set.c. */
uint64_t gv_working_set_active(const struct gv_swapper *swapper, const char *key, uint32_t worker,
                               struct gv_working_set set);

/** Update the contention with the traffic that all nodes have `added` since the last call. Called
 * by gv_swap_review(); in contention.c. */
void gv_contention_update(const struct gv_swapper *swapper, uint32_t worker,
                          const uint64_t added[GV_TRAFFIC_COUNT], uint64_t wall_ms);

/** Do not queue for the worker's memory before the stamp `until`, unless that is implausible. */
void gv_contention_back_off(const struct gv_swapper *swapper, uint32_t worker, uint32_t until,
                            uint64_t wall_ms);

#endif
