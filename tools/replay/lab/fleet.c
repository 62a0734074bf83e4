/* fleet.c - see fleet.h. */
#include "run.h"
#include <math.h>

#define TICK_US    (GV_DEMAND_SAMPLE_MS * UINT64_C(1000))
#define SYNC_TICKS (FLEET_SYNC_MS / GV_DEMAND_SAMPLE_MS)

void fleet_begin(struct lab *lab)
{
    struct fleet *fleet = &lab->fleet;
    const struct lab_fleet *plan = &lab->options->fleet;
    fleet->due_us = plan->kind != LAB_FLEET_NONE || plan->resize_to > 0 || plan->roll_s > 0
                        ? TICK_US
                        : LAB_NEVER;
    fleet->replicas = lab->options->engines;
    fleet->next_number = fleet->replicas;
    fleet->wishes[0] = fleet->replicas;
    for (uint32_t i = 0; i < fleet->replicas; i++) {
        fleet->states[i] = FLEET_READY;
    }
}

/* false: all numbers are taken by engines that drain. */
static bool order_engine(struct lab *lab, double start_s)
{
    struct fleet *fleet = &lab->fleet;
    for (uint32_t tried = 0; tried < lab->engine_count; tried++) {
        uint32_t number = fleet->next_number++ % lab->engine_count;
        if (fleet->states[number] == FLEET_ABSENT) {
            fleet->states[number] = FLEET_STARTING;
            fleet->ready_at_us[number] = lab->now_us + (uint64_t)(start_s * 1e6);
            fleet->replicas += 1;
            return true;
        }
    }
    return false;
}

/* A Deployment gives up its newest pod first. */
static void give_up_engine(struct lab *lab)
{
    struct fleet *fleet = &lab->fleet;
    uint32_t newest = LAB_NONE;
    for (uint32_t i = 0; i < lab->engine_count; i++) {
        if ((fleet->states[i] == FLEET_STARTING || fleet->states[i] == FLEET_READY) &&
            (newest == LAB_NONE || fleet->ready_at_us[i] >= fleet->ready_at_us[newest])) {
            newest = i;
        }
    }
    GV_ASSERT(newest != LAB_NONE);
    if (fleet->states[newest] == FLEET_READY) {
        lab->ops->drain_engine(lab->state, newest);
    }
    fleet->states[newest] = fleet->states[newest] == FLEET_READY ? FLEET_DRAINING : FLEET_ABSENT;
    fleet->replicas -= 1;
}

static uint32_t decide(struct fleet *fleet, uint32_t most)
{
    uint32_t now = fleet->replicas;
    bool is_near = fabs((double)fleet->scraped / now - 1) <= FLEET_TOLERANCE;
    uint32_t wish = is_near ? now : fleet->scraped;
    fleet->wishes[fleet->tick_count / SYNC_TICKS % FLEET_STABLE_SYNCS] = wish;
    if (wish > now) {
        uint32_t step = now > FLEET_STEP_LEAST ? now : FLEET_STEP_LEAST;
        return (uint32_t)lab_earlier(lab_earlier(wish, now + step), most);
    }
    uint32_t largest = 1;
    for (uint32_t i = 0; i < FLEET_STABLE_SYNCS; i++) {
        largest = fleet->wishes[i] > largest ? fleet->wishes[i] : largest;
    }
    return (uint32_t)lab_earlier(largest, now);
}

static void scale(struct lab *lab, uint32_t replicas, double start_s)
{
    struct fleet *fleet = &lab->fleet;
    if (replicas != fleet->replicas) {
        int direction = replicas > fleet->replicas ? 1 : -1;
        lab->result->fleet.reversals += direction == -fleet->direction;
        fleet->direction = direction;
    }
    while (fleet->replicas < replicas && order_engine(lab, start_s)) {
    }
    while (fleet->replicas > replicas) {
        give_up_engine(lab);
    }
}

/* Returns the engines that cost. */
static uint32_t advance_engines(struct lab *lab)
{
    struct fleet *fleet = &lab->fleet;
    uint32_t count = 0;
    for (uint32_t i = 0; i < lab->engine_count; i++) {
        if (fleet->states[i] == FLEET_STARTING && fleet->ready_at_us[i] <= lab->now_us) {
            fleet->states[i] = FLEET_READY;
            run_start_engine(lab, i);
        } else if (fleet->states[i] == FLEET_DRAINING && lab->sums[i].running == 0) {
            fleet->idle_us[i] += TICK_US;
            if ((double)fleet->idle_us[i] > lab->options->fleet.drain_s * 1e6) {
                fleet->idle_us[i] = 0;
                fleet->states[i] = FLEET_ABSENT;
                run_end_engine(lab, i);
            }
        }
        count += fleet->states[i] != FLEET_ABSENT;
    }
    return count;
}

void fleet_tick(struct lab *lab)
{
    struct fleet *fleet = &lab->fleet;
    struct lab_fleet_result *result = &lab->result->fleet;
    const struct lab_fleet *plan = &lab->options->fleet;
    enum lab_fleet_kind kind = plan->kind;
    fleet->due_us += TICK_US;
    fleet->tick_count += 1;
    if (plan->resize_to > 0 && !fleet->is_resized &&
        (double)lab->now_us >= plan->resize_at_s * 1e6) {
        fleet->is_resized = true;
        scale(lab, plan->resize_to, 0);
        moves_on_resize(lab);
    }
    if (plan->roll_s > 0 && fleet->rolled_count < lab->options->engines &&
        (double)lab->now_us >= (plan->resize_at_s + fleet->rolled_count * plan->roll_s) * 1e6) {
        lab->ops->drain_engine(lab->state, fleet->rolled_count);
        fleet->states[fleet->rolled_count++] = FLEET_DRAINING;
        fleet->replicas -= 1;
        scale(lab, lab->options->engines, plan->roll_s / 2);
    }
    uint32_t count = advance_engines(lab);
    result->engine_s += count * (double)TICK_US / 1e6;
    result->most = count > result->most ? count : result->most;
    result->engines[lab_earlier(lab->now_us * LAB_BUCKETS / lab->span_us, LAB_BUCKETS - 1)] = count;
    if (kind <= LAB_FLEET_FIXED) {
        return;
    }
    const struct gv_need *need = lab->ops->sample_demand(lab->state, GV_POOL_REGULAR, lab->now_us);
    if (fleet->tick_count % SYNC_TICKS == SYNC_TICKS / 2) { /* the mean age of a scrape */
        fleet->scraped = kind == LAB_FLEET_GAUGE
                             ? need->engines
                             : (need->waiting + FLEET_QUEUE_TARGET - 1) / FLEET_QUEUE_TARGET;
        result->deciding[need->deciding] += 1;
    } else if (fleet->tick_count % SYNC_TICKS == 0) {
        scale(lab, decide(fleet, plan->most), plan->start_s);
    }
}
