/*
 * saturation.h - whether a model is saturated, why, and what would help.
 *
 * Only waiting makes a model saturated: full memory or missed caches alone harm nobody. The share
 * that begins it is higher than the one that ends it, and every change must last, so that the
 * warning does not flap. Pure.
 */
#ifndef GV_ADMIN_DASHBOARD_SATURATION_H
#define GV_ADMIN_DASHBOARD_SATURATION_H

#include <jansson.h>
#include <stdbool.h>
#include <stdint.h>

#define GV_SATURATION_WAITING_MIN 2    /* requests; fewer begin nothing */
#define GV_SATURATION_BEGIN_SHARE 0.25 /* waiting requests for each running one */
#define GV_SATURATION_END_SHARE   0.1
#define GV_SATURATION_BEGIN_MS    5000 /* also for a change of the cause */
#define GV_SATURATION_END_MS      10000
#define GV_SATURATION_KV_FULL     0.9
#define GV_SATURATION_SLOWNESS    2.0 /* time per token, over that of the model's workers */
#define GV_SATURATION_TRUST       0.5 /* see cache_accuracy.h */

enum gv_saturation_cause {
    GV_SATURATION_NONE = 0,
    GV_SATURATION_QUEUE,
    GV_SATURATION_KV_MEMORY,
    GV_SATURATION_SLOW_WORKER,
    GV_SATURATION_CACHE_MISSES
};

/* Sums over the ready workers of a model in a pool, at one moment. */
struct gv_pressure {
    uint32_t worker_count;
    uint64_t running;
    uint64_t engine_waiting;
    uint64_t queued; /* at the routers */
    bool is_held_for_memory;
    uint32_t kv_count; /* workers that report their KV use */
    double kv_sum;
    uint32_t missing_count; /* workers that miss most of the cache that was counted on */
    double slowness;        /* of the slowest worker, as the next two */
    uint64_t slowest_waiting;
    char slowest[256];
};

/* All zero at first. */
struct gv_saturation {
    enum gv_saturation_cause cause;
    uint64_t since_ms;
    struct gv_pressure evidence; /* the last one that showed `cause` */
    bool is_changing;            /* the pressure shows another cause, or none: then it is ending */
    bool is_ending;
    uint64_t changing_since_ms;
};

/** "" for none. */
const char *gv_saturation_cause_name(enum gv_saturation_cause cause);

/** Take the pressure at `now_ms` into account. */
void gv_saturation_step(struct gv_saturation *state, const struct gv_pressure *pressure,
                        uint64_t now_ms);

/** "cause", "evidence", "remedy", "since_ms", "more_engines" and for a slow one "worker". A new
 * reference; NULL if the model is not saturated. */
json_t *gv_saturation_json(const struct gv_saturation *state, uint64_t now_ms);

#endif
