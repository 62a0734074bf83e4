/*
 * fleet.h - engines that an autoscaler starts and stops during a run (--fleet), or an operator
 * at a given time (--resize-to, --roll-s).
 *
 * The autoscaler acts as Kubernetes' horizontal pod autoscaler does on the metric of a KEDA
 * ScaledObject with the chart's defaults. The metric is what the product's
 * routing/estimation/demand.h finds at the first router. An engine costs from its order to the end
 * of its last request. It starts with an empty cache.
 */
#ifndef REPLAY_LAB_FLEET_H
#define REPLAY_LAB_FLEET_H

#include "lab.h"

#define FLEET_SYNC_MS      15000u /* of the autoscaler, and of Prometheus' scrapes */
#define FLEET_STABLE_SYNCS 20u    /* the fleet shrinks to the largest wish of five minutes */
#define FLEET_TOLERANCE    0.1
#define FLEET_STEP_LEAST   4u /* a sync adds at most so many engines, or doubles them */
#define FLEET_QUEUE_TARGET 5u /* LAB_FLEET_QUEUE: waiting requests for each engine */
#define FLEET_NUMBERS_SPARE                                                                        \
    4u /* times the largest fleet, so that a new engine has a new address                          \
        */

enum fleet_state {
    FLEET_ABSENT = 0,
    FLEET_STARTING,
    FLEET_READY,
    FLEET_DRAINING
};

struct fleet {
    enum fleet_state states[LAB_ENGINES_MAX];
    uint64_t ready_at_us[LAB_ENGINES_MAX];
    uint32_t wishes[FLEET_STABLE_SYNCS];
    uint32_t replicas;                 /* starting or ready */
    uint32_t scraped;                  /* the metric */
    uint64_t idle_us[LAB_ENGINES_MAX]; /* while draining */
    uint32_t next_number;
    int direction; /* of the last change */
    bool is_resized;
    uint32_t rolled_count;
    uint64_t tick_count;
    uint64_t due_us; /* LAB_NEVER: the run has no fleet */
};

struct lab;

void fleet_begin(struct lab *lab);
/** Its time `due_us` has come. */
void fleet_tick(struct lab *lab);

#endif
