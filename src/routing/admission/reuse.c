/* reuse.c - see reuse.h. */
#include "grapevine/routing/reuse.h"

#include <math.h>

#define AGE_MAX_MS 3600000.0 /* a longer pause counts as one of an hour */

/* The mean of an exponential distribution, divided by its geometric mean. Ages are averaged as
 * logarithms, so that a few very long pauses do not decide. */
#define MEAN_BY_GEOMETRIC_MEAN 1.781

/* An entry is kept while its expected gain is so many times its cost, since a wait has one too. */
#define WORTH_MIN 2.0
/* Prefill is measured on engines with little to do. While requests wait, it is taken to be so many
 * times slower: a horizon that is too short then lets an engine go on thrashing. */
#define LOADED_SLOWDOWN 2.0
/* Pauses are rarely longer, and finished sessions would take up ever more of the cache. */
#define PERIODS_MAX     3.0
#define PAUSE_SHARE_MIN 0.01

struct gv_reuse_sums gv_reuse_sample(uint32_t fresh, uint32_t again, uint32_t timed,
                                     uint64_t age_ms)
{
    double steps = timed > 0 ? log2(fmin((double)age_ms + 1, AGE_MAX_MS)) * GV_REUSE_LOG_STEPS : 0;
    return (struct gv_reuse_sums){.of = {[GV_REUSE_FRESH] = fresh,
                                         [GV_REUSE_AGAIN] = again,
                                         [GV_REUSE_TIMED] = timed,
                                         [GV_REUSE_LOG_AGE] = timed * (uint64_t)lround(steps)}};
}

void gv_reuse_add(struct gv_reuse_sums *sums, const struct gv_reuse_sums *more)
{
    for (int i = 0; i < GV_REUSE_SUM_COUNT; i++) {
        sums->of[i] += more->of[i];
    }
}

struct gv_reuse gv_reuse_of(const struct gv_reuse_sums *sums)
{
    const uint64_t *of = sums->of;
    if (of[GV_REUSE_TIMED] == 0) {
        return (struct gv_reuse){.period_ms = 0};
    }
    double steps = (double)of[GV_REUSE_LOG_AGE] / (double)of[GV_REUSE_TIMED];
    double period_ms = fmin(exp2(steps / GV_REUSE_LOG_STEPS) * MEAN_BY_GEOMETRIC_MEAN, AGE_MAX_MS);
    double odds = ((double)of[GV_REUSE_AGAIN] + 1) / ((double)of[GV_REUSE_FRESH] + 1);
    return (struct gv_reuse){.period_ms = (uint32_t)period_ms, .odds = (float)odds};
}

uint32_t gv_reuse_horizon_ms(struct gv_reuse reuse, double fill_ms, double running_share,
                             bool has_queue)
{
    if (reuse.period_ms == 0) {
        return 0;
    }
    /* Thrashing makes the period longer, but not the part of it that sessions are away. */
    double pause_ms = reuse.period_ms * fmax(1 - running_share, PAUSE_SHARE_MIN);
    double miss_ms = has_queue ? fill_ms * LOADED_SLOWDOWN : fill_ms;
    double worth = reuse.odds * (miss_ms / pause_ms - 1) / WORTH_MIN;
    return worth > 1 ? (uint32_t)(reuse.period_ms * fmin(log(worth), PERIODS_MAX)) : 0;
}
