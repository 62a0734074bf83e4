/*
 * saturation.h - whether a model is saturated, why, and what would help.
 *
 * Only waiting makes a model saturated: full memory or missed caches alone harm nobody, and neither
 * does a queue that is served quickly. The limits that begin it are higher than those that end it,
 * and every change must last, so that the warning does not flap. Pure.
 */
#ifndef GV_DIAGNOSIS_SATURATION_H
#define GV_DIAGNOSIS_SATURATION_H

#include "grapevine/report/report.h"

#define GV_SATURATION_WAITING_MIN   2    /* requests; fewer begin nothing */
#define GV_SATURATION_BEGIN_SHARE   0.25 /* waiting requests for each running one */
#define GV_SATURATION_END_SHARE     0.1
#define GV_SATURATION_BEGIN_WAIT_MS 1000.0 /* for which a request waits */
#define GV_SATURATION_END_WAIT_MS   500.0
#define GV_SATURATION_BEGIN_MS      5000
#define GV_SATURATION_END_MS        10000
#define GV_SATURATION_KV_FULL       0.9
#define GV_SATURATION_SLOWNESS      1.5  /* time per token, over that of the other workers */
#define GV_SATURATION_BACKLOG       4    /* requests at a worker, over those at each other one */
#define GV_SATURATION_OVERFLOW      1.2  /* a working set, over its cache */
#define GV_SATURATION_CONTENTION    0.01 /* a moving average of misses, which never reaches 0 */
#define GV_SATURATION_TRUST         0.5  /* see routing/estimation/estimator.h */

/* Of two that apply, the later one is named: more engines would only hide it. */
enum gv_saturation_cause {
    GV_SATURATION_NONE = 0,
    GV_SATURATION_QUEUE,
    GV_SATURATION_KV_MEMORY,
    GV_SATURATION_CACHE_MISSES,
    GV_SATURATION_SLOW_WORKER,
    GV_SATURATION_CAUSE_COUNT
};

/* Sums over the ready workers of a model in a pool, at one moment. */
struct gv_pressure {
    uint32_t worker_count;
    uint64_t running;
    uint64_t engine_waiting;
    uint64_t queued; /* at the nodes */
    double wait_ms;  /* about how long a request waits, at nodes and engines together */
    bool is_held_for_memory;
    bool follows_caches; /* the policy lets requests wait at the worker that has their prefix */
    uint32_t kv_count;   /* workers that report their KV use */
    double kv_sum;
    uint32_t missing_count; /* workers that cannot keep the prefixes that return */
    double slowness_sum;    /* of gv_outlier.slow_ratio, or 1 for a worker that is not slow */
    double
        slowness; /* of the slowest worker, as the next three; of equals, that with most waiting */
    uint64_t slowest_running;
    uint64_t slowest_waiting;
    char slowest[256];
};

/* All zero at first. */
struct gv_saturation {
    enum gv_saturation_cause cause;
    uint64_t since_ms;
    struct gv_pressure evidence;              /* the last one that showed `cause` */
    double shares[GV_SATURATION_CAUSE_COUNT]; /* of the recent steps that showed each cause */
    double full_share; /* of the recent steps with KV_MEMORY, those in which running requests fill
                          it */
    bool is_changing;  /* it is about to begin, or to end */
    uint64_t changing_since_ms;
};

/* Of a model, as the gauges for scaling have them. */
struct gv_engine_counts {
    uint32_t needed;
    uint32_t ready;
    bool is_assumed; /* `needed` rests on a default for the prefill speed or the cache's size */
    uint64_t sessions, carried_sessions, host_cache_tokens; /* see struct gv_need */
};

/** "" for none. */
const char *gv_saturation_cause_name(enum gv_saturation_cause cause);

/** Take the pressure at `now_ms` into account. Call it about every second. */
void gv_saturation_step(struct gv_saturation *state, const struct gv_pressure *pressure,
                        uint64_t now_ms);

/** The saturation of the model with this `key`; NULL if it is not saturated. */
const struct gv_report_saturation *
gv_saturation_describe(struct gv_report_memory *memory, const struct gv_saturation *state,
                       const char *key, struct gv_engine_counts engines, uint64_t now_ms);

#endif
