/*
 * fine_bounds.h - histogram bounds from 0.1 ms to 600 s, each at most 10 % above the one before.
 *
 * So a quantile is within 10 % of the true one, however narrow the distribution. They are too many
 * for a histogram of each worker. Nodes exchange buckets by index, so the bounds must not change.
 */
#ifndef GV_BASE_FINE_BOUNDS_H
#define GV_BASE_FINE_BOUNDS_H

#define GV_FINE_BOUND_COUNT 224

extern const double gv_fine_bounds[GV_FINE_BOUND_COUNT]; /* seconds */

#endif
