/*
 * releases.c - see releases.h.
 */
#include "releases.h"

#define LATE_ONE_IN     3    /* legacy nodes */
#define CHANGES_ONE_IN  3    /* restarts */
#define CHANGE_EVERY_MS 4000 /* on average, between restarts that are made for the change */
#define READY_POLL_MS   50

static uint32_t draw(struct releases *releases, uint32_t bound)
{
    return (uint32_t)gv_prng_below(&releases->prng, bound);
}

void releases_mix(struct releases *releases, uint64_t seed, uint64_t late_ms)
{
    struct world *world = releases->world;
    uint32_t count = world->options.node_count;
    gv_prng_init(&releases->prng, seed ^ UINT64_C(0x72656c65617365));
    releases->is_mixed = true;
    releases->counts.legacy_nodes = 1 + draw(releases, count - 1);
    uint64_t left = releases->counts.legacy_nodes;
    for (uint32_t i = 0; i < count; i++) {
        world->nodes[i].is_legacy = draw(releases, count - i) < left;
        left -= world->nodes[i].is_legacy;
        if (world->nodes[i].is_legacy && draw(releases, LATE_ONE_IN) == 0) {
            releases->joins_at_us[i] = 1 + gv_prng_below(&releases->prng, late_ms * 1000);
        }
    }
}

void releases_start_first(struct releases *releases)
{
    for (uint32_t i = 0; i < releases->world->options.node_count; i++) {
        if (releases->joins_at_us[i] == 0) {
            world_start(releases->world, i);
        }
    }
}

/* The last node of a release keeps it, so that the cluster stays mixed. */
static bool may_change(const struct world *world, uint32_t i)
{
    for (uint32_t j = 0; j < world->options.node_count; j++) {
        if (j != i && world->nodes[j].is_legacy == world->nodes[i].is_legacy) {
            return true;
        }
    }
    return false;
}

static void change(struct releases *releases, uint32_t i)
{
    bool was_legacy = releases->world->nodes[i].is_legacy;
    *(was_legacy ? &releases->counts.upgrades : &releases->counts.rollbacks) += 1;
    world_set_legacy(releases->world, i, !was_legacy);
}

void releases_start(struct releases *releases, uint32_t i)
{
    struct world *world = releases->world;
    if (releases->joins_at_us[i] != 0) {
        releases->joins_at_us[i] = 0;
        releases->counts.late_joins += 1;
    } else if (releases->is_mixed && !world_is_up(world, i) && may_change(world, i) &&
               draw(releases, CHANGES_ONE_IN) == 0) {
        change(releases, i);
    }
    world_start(world, i);
}

void releases_step(struct releases *releases, uint32_t step_ms)
{
    struct world *world = releases->world;
    if (!releases->is_mixed) {
        return;
    }
    for (uint32_t i = 0; i < world->options.node_count; i++) {
        if (releases->joins_at_us[i] != 0 && world->now_us >= releases->joins_at_us[i]) {
            releases_start(releases, i);
        }
    }
    uint32_t i = draw(releases, world->options.node_count);
    if (draw(releases, CHANGE_EVERY_MS / step_ms) == 0 && world_is_up(world, i) &&
        may_change(world, i)) {
        world_kill(world, i);
        change(releases, i);
        world_start(world, i);
    }
}

/* As in a rolling update, the next node stops when the one before is ready. */
void releases_upgrade_all(struct releases *releases)
{
    struct world *world = releases->world;
    for (uint32_t i = 0; i < world_slots(world); i++) {
        if (!world_is_up(world, i) || !world->nodes[i].is_legacy) {
            continue;
        }
        world_leave(world, i);
        world_set_legacy(world, i, false);
        world_start(world, i);
        while (world_is_up(world, i) && world->nodes[i].ready_at_us == 0) {
            world_run(world, READY_POLL_MS);
        }
    }
}

void releases_add_counts(struct release_counts *into, const struct release_counts *from)
{
    into->legacy_nodes += from->legacy_nodes;
    into->late_joins += from->late_joins;
    into->upgrades += from->upgrades;
    into->rollbacks += from->rollbacks;
}
