/*
 * decay.h - exponential decay, for sums in which recent samples should count more than old ones.
 *
 * One step multiplies a sum by a factor between 0 and 1, and adds what is new. The owner of the sum
 * chooses what makes it age: time, the number of samples, or their volume. Sums that decay by the
 * same factors keep their ratio, which is then a moving average or a recent rate.
 *
 * Pure. Any thread.
 */
#ifndef GV_BASE_DECAY_H
#define GV_BASE_DECAY_H

#include <math.h>
#include <stdint.h>

/** Return `sum` after one step of decay by `factor`, plus `added`. */
static inline double gv_decay(double sum, double factor, double added)
{
    return sum * factor + added;
}

/** The factor for the time from `then` to `now`, where a sum falls to 1/e in `time_constant`. All
 * three have the same unit. The factor is 1 if the clock has stepped back. */
static inline double gv_decay_by_time(uint64_t then, uint64_t now, uint64_t time_constant)
{
    return now > then ? exp(-(double)(now - then) / (double)time_constant) : 1;
}

/** The factor for one sample, where a sum is halved after `half_life` samples. */
static inline double gv_decay_by_count(uint32_t half_life)
{
    return exp2(-1.0 / half_life);
}

/** The factor that shrinks `total` to `limit`, so that new volume displaces old; 1 if it fits. */
static inline double gv_decay_by_volume(double total, double limit)
{
    return total > limit ? limit / total : 1;
}

/** Return a moving average after one more sample, which has the weight 1 / `sample_count`. */
static inline double gv_decay_mean(double mean, double sample, uint32_t sample_count)
{
    return mean + (sample - mean) / sample_count;
}

#endif
