/*
 * list_changes.c - see list_changes.h.
 */
#include "list_changes.h"

#include "grapevine/gossip/worker_lists.h"
#include "world/lists.h"

#include <stdlib.h>

#define SETTLE_MS     3000 /* short, so that partitions outlast it */
#define STEP_MS       100
#define CHANGE_ONE_IN 5  /* steps */
#define FAULT_ONE_IN  30 /* steps; a partition lasts for some faults */
#define ROUNDS        2
#define CALM_MS       8000 /* of changes without faults, once all is steady */
#define QUIET_MS      (LISTS_STEADY_MS + SETTLE_MS + GV_RECONCILE_BACKUP_MS + 2 * LISTS_SPREAD_MS)

struct run {
    struct fault_injector *faults;
    struct lists *lists;
    uint64_t change_count;
};

static uint32_t draw(struct run *run, uint32_t bound)
{
    return (uint32_t)gv_prng_below(&run->faults->prng, bound);
}

/* Mostly one worker on one node; sometimes a node's whole list, or one worker on all nodes. */
static void change(struct run *run)
{
    uint32_t count = run->faults->node_count;
    uint32_t node = draw(run, count), worker = draw(run, WORLD_WORKERS), kind = draw(run, 10);
    uint32_t description = draw(run, 5) < 3 ? 0 : 1 + draw(run, 3);
    for (uint32_t i = 0; i < count; i++) {
        for (uint32_t w = 0; w < WORLD_WORKERS; w++) {
            if ((i == node || kind < 2) && (w == worker || kind == 2)) {
                lists_of(run->lists, i)->descriptions[w] = description;
            }
        }
    }
    run->change_count += 1;
}

static void restart_in_order(struct run *run)
{
    uint32_t node = draw(run, run->faults->node_count);
    world_leave(run->faults->world, node);
    lists_run(run->lists, draw(run, 2 * SETTLE_MS));
    world_start(run->faults->world, node);
}

static void pass_time(struct run *run, uint64_t ms, bool has_faults)
{
    for (uint64_t passed_ms = 0; passed_ms < ms; passed_ms += STEP_MS) {
        if (draw(run, CHANGE_ONE_IN) == 0) {
            change(run);
        }
        if (has_faults && (run->faults->enabled & SIM_FAULTS) != 0 &&
            draw(run, FAULT_ONE_IN) == 0) {
            if (draw(run, 5) == 0) {
                restart_in_order(run);
            } else {
                faults_inject(run->faults);
            }
        }
        lists_run(run->lists, STEP_MS);
    }
}

uint64_t list_changes_run(struct fault_injector *faults, uint32_t seconds)
{
    struct world *world = faults->world;
    struct run run = {.faults = faults, .lists = lists_new(world, SETTLE_MS)};
    if (run.lists == NULL) {
        abort();
    }
    for (uint32_t i = 0; i < faults->node_count * 2; i++) {
        change(&run);
    }
    world_start_all(world);
    for (uint32_t round = 0; round < ROUNDS; round++) {
        pass_time(&run, (uint64_t)seconds * 1000, true);
        world_heal(world);
        for (uint32_t i = 0; i < faults->node_count; i++) {
            if (i == 0 || draw(&run, 3) > 0) {
                world_start(world, i);
            }
        }
        lists_run(run.lists, QUIET_MS);
        (void)lists_check_end(run.lists);
        pass_time(&run, CALM_MS, false);
        lists_run(run.lists, GV_RECONCILE_BACKUP_MS + 2 * LISTS_SPREAD_MS);
        (void)lists_check_end(run.lists);
    }
    return run.change_count;
}
