/*
 * capacity.h - searches over the intensity of a load: for the saturation of the cluster
 * (--saturation), and for the most that a contender carries within a TTFT limit (--ttft-limit-s).
 *
 * The intensity is the users of a closed loop, the sessions a second of an open one, and the rate
 * or else the speed of a trace. A search begins at the load's own, and stays within a factor of
 * CAPACITY_RANGE of it.
 */
#ifndef REPLAY_LAB_CAPACITY_H
#define REPLAY_LAB_CAPACITY_H

#include "figures.h"

#define CAPACITY_RANGE      64
#define CAPACITY_PEAK_SHARE 0.95
#define CAPACITY_PRECISION  1.03

double capacity_intensity(const struct lab_options *options);
/** Users are rounded. Those with which an open loop of sessions begins change in proportion. */
void capacity_set_intensity(struct lab_options *options, double intensity);
/** The flag that sets the intensity. */
const char *capacity_flag(const struct lab_options *options);

/** Find the least intensity at which the best simple policy reaches CAPACITY_PEAK_SHARE of the peak
 * throughput. It depends neither on the default policy nor on the seed. `kept_file` is as for
 * figures_measure(). False: a message was printed. */
bool capacity_find_saturation(const struct lab_options *options, const char *kept_file,
                              double *intensity);

struct capacity {
    double intensity;       /* 0: even the least exceeds the limit */
    bool is_lower_bound;    /* even the most does not */
    struct figures figures; /* at that intensity */
};

/** Find, to CAPACITY_PRECISION, where the TTFT p99 of `contender` crosses `limit_s`. False: a
 * message was printed. */
bool capacity_find(const struct lab_options *options, const struct lab_contender *contender,
                   double limit_s, struct capacity *capacity);

/** Find and print that of each contender. Returns an exit code. */
int capacity_report(const struct lab_options *options, double limit_s);

#endif
