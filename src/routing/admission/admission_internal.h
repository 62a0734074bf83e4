/*
 * admission_internal.h - what the files of admission share beyond admission.h.
 *
 * Private to routing.
 */
#ifndef GV_ROUTING_ADMISSION_INTERNAL_H
#define GV_ROUTING_ADMISSION_INTERNAL_H

#include "grapevine/routing/admission/admission.h"
#include "grapevine/routing/estimation/load.h"

/* Requests wait for memory only while contested blocks take more than this share of an
 * engine's time (contention.c), since swapping costs about as much. Short requests may take the
 * same share without room. */
#define GV_TOLERATED_SHARE 0.15
/* A session that is idle for this many times the mean pause has probably ended. */
#define GV_RETENTION_PAUSES 2.0

/** The blocks that this node adds to what the tries show of a working set. In working_set.c. */
int64_t gv_working_set_correction(const struct gv_swapper *swapper, uint32_t worker,
                                  uint32_t oldest_stamp);

/** The time in which the engine loads all its device memory from its host tier; INFINITY: it has
 * none. In working_set.c. */
double gv_working_set_load_ms(const struct gv_swapper *swapper, uint32_t worker);

/** Update the contention with the traffic that all nodes have `added` since the last call. Called
 * by gv_swap_review(); in contention.c. */
void gv_contention_update(const struct gv_swapper *swapper, uint32_t worker,
                          const uint64_t added[GV_TRAFFIC_COUNT], uint64_t wall_ms);

/** Do not queue for the worker's memory before the stamp `until`, unless that is implausible. */
void gv_contention_back_off(const struct gv_swapper *swapper, uint32_t worker, uint32_t until,
                            uint64_t wall_ms);

#endif
