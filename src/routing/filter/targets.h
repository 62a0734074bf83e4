/*
 * targets.h - replaces eligible workers by those of their data-parallel ranks that may get the
 * request.
 *
 * Filters judge whole workers, since an engine is healthy, drained or at fault as a whole. Only a
 * stall or the client rules out a single rank. A stored response is continued at the rank that has
 * computed it, unless that one is ruled out. A worker with no suitable rank stays as it is, and its
 * engine chooses.
 */
#ifndef GV_ROUTING_TARGETS_H
#define GV_ROUTING_TARGETS_H

#include "routing/filter/eligibility.h"

/** Replace the first `count` of placement->eligible by their targets, in the same order. Returns
 * their number. */
uint32_t gv_targets_expand(const struct gv_eligibility *search, uint32_t count);

#endif
