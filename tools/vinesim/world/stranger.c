/*
 * stranger.c - a node of another cluster that has got the address of a member. See world.h.
 *
 * It has the cluster id and the key ring of the world, but an identity and a seed of its own. Its
 * slot is beyond world_slots(), since no check of the cluster concerns it.
 */
#include "world_internal.h"

#include "gossip/overlay/strangers.h"
#include "grapevine/base/assert.h"

#include <string.h>

/* The protocol believes a name that still leads to a node after GV_STALE_NAME_MS, and the seeds of
 * the world never change. */
#define STAY_US ((uint64_t)(GV_STALE_NAME_MS - 1000) * 1000)

uint32_t world_stranger_slot(const struct world *world)
{
    return world_slots(world);
}

bool world_has_stranger(const struct world *world)
{
    return world_is_up(world, world_stranger_slot(world));
}

bool world_start_stranger(struct world *world, uint32_t i, uint32_t namesake)
{
    uint32_t slot = world_stranger_slot(world);
    struct world_node *stranger = &world->nodes[slot];
    GV_ASSERT(world->options.has_named_seeds);
    if (world_has_stranger(world) || world_is_up(world, i)) {
        return false;
    }
    stranger->world = world;
    stranger->addr = world->nodes[i].addr;
    stranger->is_stranger = true;
    stranger->generation += 1;
    stranger->tick_at_us = UINT64_MAX;
    memcpy(stranger->name, world->nodes[namesake].name, sizeof stranger->name);
    world_note(world, "a stranger called %s gets the address of %s", stranger->name,
               world->nodes[i].name);
    world_make_engine(world, slot);
    struct gv_gossip_seed itself = {.addr = stranger->addr, .source = GV_SEED_RESOLVED};
    gv_gossip_seeds(stranger->engine, &itself, 1, world_now(world, slot));
    world_settle(world, slot);
    *queue_push(&world->queue, world->now_us + STAY_US) =
        (struct world_event){.kind = WORLD_END, .node = slot, .generation = stranger->generation};
    return true;
}

uint32_t world_answerer(const struct world *world, uint32_t i)
{
    uint32_t slot = world_stranger_slot(world);
    bool is_taken =
        world_is_up(world, slot) && gv_addr_equal(&world->nodes[slot].addr, &world->nodes[i].addr);
    return is_taken ? slot : i;
}
