/*
 * counting.h - counts a reservation in the load table.
 *
 * A request at a data-parallel rank counts there, where decisions read it, and at the rank's worker
 * too. So all that looks at whole engines, on any node, needs to know nothing of ranks.
 */
#ifndef GV_ROUTING_COUNTING_H
#define GV_ROUTING_COUNTING_H

#include "grapevine/routing/placement/placement.h"

/** Count the request with its `uncached_bytes` and `extra_sequences`, and take that back. */
void gv_counting_take(struct gv_load_table *load, const struct gv_reservation *reservation);
void gv_counting_give(struct gv_load_table *load, const struct gv_reservation *reservation);

/** The prompt has been computed: its `uncached_bytes` become 0. */
void gv_counting_first_byte(struct gv_load_table *load, struct gv_reservation *reservation);

/** Set the reservation's `watched_bytes`. */
void gv_counting_watch(struct gv_load_table *load, struct gv_reservation *reservation,
                       uint64_t bytes);

/** Add the reservation's `kv_bytes` if `sign` is 1, or take them out again if it is -1. */
void gv_counting_hold_memory(struct gv_load_table *load, const struct gv_reservation *reservation,
                             int sign);

#endif
