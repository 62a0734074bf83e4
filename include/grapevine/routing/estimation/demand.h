/*
 * demand.h - how many engines the present demand needs, for each pool and model.
 *
 * This is the signal for autoscalers. Demand is measured against four limits of an engine and the
 * TTFT target (GV_DEMAND_PART_LIST). Each gives a number of engines, and the largest decides. The
 * unit is the mean engine of the model with all its data-parallel ranks, filled to the target
 * utilisation. A worker that serves several models divides its load among them by the prompts that
 * it was given lately, so the parts of these models can be added.
 *
 * Requests that overflow to a fallback still count, or the fleet would never grow to take them
 * back.
 *
 * All inputs are those that the nodes share. Samples are averaged over a window of the wall clock,
 * so nodes agree but for the moments at which they sample. docs/deploy/autoscaling.md has the
 * formulas.
 *
 * Pure: the time is an argument. One thread.
 */
#ifndef GV_ROUTING_DEMAND_H
#define GV_ROUTING_DEMAND_H

#include "grapevine/routing/admission/queues.h"
#include "grapevine/routing/estimation/load.h"
#include "grapevine/routing/trie_set/tries.h"
#include "grapevine/routing/workers/registry.h"

/* Limit of models: Pairs of pool and model whose demand is measured for scaling. Beyond: Further
 * ones have no `gv_model_engines_needed`. */
#define GV_DEMAND_MODELS_MAX  4096u
#define GV_DEMAND_SAMPLE_MS   250u /* the interval at which samples should be taken */
#define GV_DEMAND_USUAL_SLOTS 256u /* batch limit until a worker of the model shows one */

/* X(NAME, "label") */
#define GV_DEMAND_PART_LIST(X)                                                                     \
    X(REQUESTS, "requests")       /* running and waiting requests against slots */                 \
    X(MEMORY, "memory")           /* what they hold against KV memory */                           \
    X(WORKING_SET, "working_set") /* histories that will return against the prefix cache */        \
    X(PREFILL, "prefill")         /* time spent on prompts, and their backlog */                   \
    X(TTFT, "ttft")               /* the wait in a queue against the TTFT target */

enum gv_demand_part {
#define GV_DEMAND_PART_ENUM(name, label) GV_DEMAND_##name,
    GV_DEMAND_PART_LIST(GV_DEMAND_PART_ENUM)
#undef GV_DEMAND_PART_ENUM
    GV_DEMAND_PART_COUNT
};

const char *gv_demand_part_name(enum gv_demand_part part);

struct gv_demand_options {
    double utilization;       /* the share of each limit that an engine should use; above 0 */
    uint64_t window_ms;       /* samples are averaged over this time */
    uint32_t engine_requests; /* the most that an engine should run at a time; 0: its own limit */
    uint32_t block_bytes;
    uint64_t report_stale_ms; /* older reports of engines are ignored */
};

/* All pointers are borrowed for a sample. */
struct gv_demand_sources {
    struct gv_registry *registry;
    struct gv_tries *tries;
    struct gv_load_table *load;
    struct gv_queues *queues; /* NULL: no request waits */
    uint64_t now_ms;          /* of the monotonic clock that dates the reports of engines */
    uint64_t wall_ms;
};

struct gv_need {
    enum gv_pool pool;
    char model[GV_WORKER_MODEL_MAX];
    uint32_t engines;       /* engines needed: the largest part, rounded up; 0: no demand */
    uint32_t ready_engines; /* engines that were ready at the last sample */
    uint32_t waiting;       /* requests in routers and engines at the last sample */
    double parts[GV_DEMAND_PART_COUNT]; /* the engines that each limit alone would need */
    enum gv_demand_part deciding;
    /* The sessions that run, wait or are between two turns, and how many like them the ready
     * engines carry without a queue. Both are 0 if few prompts return, or the caches' sizes are
     * unknown. */
    double sessions, carried_sessions;
    /* If only the prefix caches are too small: the tokens that a cache in host memory must hold at
     * each engine, so that the ready ones suffice. Otherwise 0. */
    uint64_t host_cache_tokens;
    /* While requests with a TTFT target of the operator are queued: that target, the lowest one
     * that the ready engines can meet, and the engines that would meet it. The last is 0 if no
     * number would, since a prefill takes longer. Otherwise all three are 0. */
    uint32_t target_ms, attainable_ms, target_engines;
    double engine_seconds; /* the integral of the deciding part since the model became known */
};

struct gv_demand;

/** Create an empty table of needs. NULL: out of memory. */
struct gv_demand *gv_demand_new(void);
/** NULL is fine. */
void gv_demand_free(struct gv_demand *demand);

/** Measure all models that workers list, or that are known without one (departed_models.h), and
 * forget the others. Workers that list none count for GV_MODEL_UNKNOWN. */
void gv_demand_sample(struct gv_demand *demand, const struct gv_demand_sources *sources,
                      const struct gv_demand_options *options);

/** The need of a model, borrowed until the next sample. NULL: it is not measured, or `demand` is
 * NULL. */
const struct gv_need *gv_demand_find(const struct gv_demand *demand, enum gv_pool pool,
                                     struct gv_slice model);

/** Iterate over the needs, from `*cursor` = 0 until NULL. */
const struct gv_need *gv_demand_next(const struct gv_demand *demand, size_t *cursor);

#endif
