/*
 * faults.h - the schedule of faults of a situation (--situation): which engine, router or mesh link
 * fails, and when. run.c injects them.
 *
 * Pure: the schedule depends only on the arguments.
 */
#ifndef REPLAY_LAB_FAULTS_H
#define REPLAY_LAB_FAULTS_H

#include "lab.h"

#define FAULTS_MAX (2 * LAB_ENGINES_MAX + 64)

enum fault_kind {
    FAULT_ENGINE_UP = 0,
    FAULT_ENGINE_DOWN,
    FAULT_ENGINE_FLUSH,
    FAULT_ENGINE_STALL,
    FAULT_ENGINE_SHARED, /* others use half of its cache */
    FAULT_ENGINE_ALONE,
    FAULT_ROUTER_UP,
    FAULT_ROUTER_DOWN,
    FAULT_ROUTERS_FRESH, /* all restart at once */
    FAULT_STORE_DOWN,
    FAULT_STORE_SLOW,
    FAULT_STORE_UP,
    FAULT_PARTITION,
    FAULT_PARTITION_END
};

struct fault {
    uint64_t at_us;
    enum fault_kind kind;
    uint32_t target; /* engine or router; 0 for the mesh */
};

struct fault_plan {
    struct fault list[FAULTS_MAX]; /* in the order of time */
    uint32_t count;
};

/** Add the faults of `situation` to an empty plan, for arrivals over `span_us`. Engines with
 * numbers from `engines` on replace those that stop. */
void faults_plan(struct fault_plan *plan, enum lab_situation situation, uint32_t engines,
                 uint32_t routers, uint64_t span_us);

#endif
