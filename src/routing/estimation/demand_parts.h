/*
 * demand_parts.h - from one sample of a model's workers to the engines that each limit needs.
 *
 * Private to demand.c.
 */
#ifndef GV_ROUTING_DEMAND_PARTS_H
#define GV_ROUTING_DEMAND_PARTS_H

#include "grapevine/routing/estimation/demand.h"

/* The sum of one kind of capacity over the `count` workers for which it is known. The other workers
 * are assumed to have the mean. */
struct limit {
    double sum;
    uint32_t count;
};

/* One sample of one model: sums over its workers. */
struct sample {
    uint32_t workers, engines, ready_engines;
    uint32_t last_engine, last_ready_engine; /* to count each engine once; its ranks are adjacent */
    struct limit slots, memory_bytes, cache_bytes, prefill_speed;
    double requests, engine_waiting;
    double unlimited_running; /* most running requests at a worker with an unknown batch limit */
    double kv_bytes, working_bytes, backlog_bytes;
    double usage;            /* sum of the shares of KV memory that engines report as used */
    double prefilling;       /* sum of the shares of time that workers spend on prefill */
    double crowding;         /* sum of the shares of time in which requests delay each other */
    double crowded_requests; /* the part of `requests` that would have ended without that delay */
    double diverted_prefilling; /* workers that the prompts at fallbacks would keep busy */
    double store_bytes;         /* of the shared stores behind those caches */
    uint32_t horizon_ms;        /* the longest of its workers; 0: few sessions return */
    double mean_sessions;       /* sum of gv_mean_sessions_of() */
    double waiting;             /* requests in routers */
    double contention;          /* sum of gv_contention_of(); of ranks, their mean */
    struct limit cache_tokens;  /* of the workers that have no cache in host memory */
    bool is_active;
};

/* What a model's sessions are like: decaying sums over time of the members of its samples that have
 * these names. Only their ratios count. */
struct habits {
    double recent_requests; /* no sum, but the mean of `requests` with the lag of `mean_sessions` */
    double mean_sessions, mean_requests; /* the latter sums `recent_requests` */
    double requests, engine_waiting, kv_bytes, working_bytes;
};

/* The number of average workers that `amount` would fill; 0 if the capacity of none is known. */
static inline double workers_for(double amount, struct limit limit)
{
    return limit.count > 0 ? amount * limit.count / limit.sum : 0;
}

/** Add a sample that stands for `span_ms`. */
void gv_demand_learn_habits(struct habits *habits, const struct sample *sample, double span_ms);

/** Compute the engines that each limit needs by one sample. */
void gv_demand_find_parts(const struct sample *sample, const struct habits *habits,
                          const struct gv_demand_options *options,
                          double parts[GV_DEMAND_PART_COUNT]);

/* The load at a model's fallbacks, from all nodes. It includes requests that have asked for a
 * fallback by its own name. */
struct gv_fallback_load {
    double requests; /* in flight */
    double kv_bytes; /* of these */
    double blocks;   /* of the prompts that were sent within `span_ms` */
};

struct gv_fallback_load gv_fallback_load_of(const struct gv_demand_sources *sources,
                                            const char *model, uint32_t span_ms);

/** The engines that would meet the target; 0: there is no target, or no number would. */
double gv_demand_engines_for_target(const struct sample *sample, struct gv_target_outlook outlook);

#endif
