/*
 * lasting_faults.c - see lasting_faults.h.
 */
#include "lasting_faults.h"

#include "world/paths.h"

#define ONE_WAY_MAX_MS 150

static uint32_t draw(struct fault_injector *injector, uint32_t bound)
{
    return (uint32_t)gv_prng_below(&injector->lasting_prng, bound);
}

/* The faults that the path has already stay, unless `more` has the same kind. */
static void add(struct world *world, uint32_t from, uint32_t to, struct world_path more)
{
    struct world_path path = paths_get(world, from, to);
    path.delay_us = more.delay_us != 0 ? more.delay_us : path.delay_us;
    path.mtu_bytes = more.mtu_bytes != 0 ? more.mtu_bytes : path.mtu_bytes;
    path.loss_percent = more.loss_percent != 0 ? more.loss_percent : path.loss_percent;
    path.drops_udp |= more.drops_udp;
    path.drops_tcp |= more.drops_tcp;
    paths_set(world, from, to, path);
    world_note(world, "from %s to %s: %u ms, MTU %u, loss %u %%%s%s", world->nodes[from].name,
               world->nodes[to].name, path.delay_us / 1000, path.mtu_bytes, path.loss_percent,
               path.drops_tcp ? ", no TCP" : "", path.drops_udp ? ", no UDP" : "");
}

static bool add_around(struct fault_injector *injector, uint32_t i, uint32_t j,
                       struct world_path more)
{
    uint32_t halves = draw(injector, 3); /* of the other nodes */
    for (uint32_t other = 0; other < injector->node_count; other++) {
        if (other != i && (other == j || draw(injector, 2) < halves)) {
            add(injector->world, i, other, more);
            add(injector->world, other, i, more);
        }
    }
    return true;
}

bool lasting_cut_pair(struct fault_injector *injector, uint32_t i, uint32_t j)
{
    const struct world_path cut = {.drops_udp = true, .drops_tcp = true};
    add(injector->world, i, j, cut);
    add(injector->world, j, i, cut);
    return true;
}

bool lasting_lose_one_way(struct fault_injector *injector, uint32_t i, uint32_t j)
{
    static const struct world_path losses[] = {{.loss_percent = 10},
                                               {.loss_percent = 30},
                                               {.loss_percent = 60},
                                               {.drops_udp = true, .drops_tcp = true}};
    add(injector->world, i, j, losses[draw(injector, 4)]);
    return true;
}

bool lasting_block_tcp(struct fault_injector *injector, uint32_t i, uint32_t j)
{
    return add_around(injector, i, j, (struct world_path){.drops_tcp = true});
}

bool lasting_block_udp(struct fault_injector *injector, uint32_t i, uint32_t j)
{
    return add_around(injector, i, j, (struct world_path){.drops_udp = true});
}

bool lasting_lower_mtu(struct fault_injector *injector, uint32_t i, uint32_t j)
{
    static const uint16_t sizes[] = {576, 1280, 1400};
    return add_around(injector, i, j, (struct world_path){.mtu_bytes = sizes[draw(injector, 3)]});
}

bool lasting_add_nat(struct fault_injector *injector, uint32_t i, uint32_t j)
{
    (void)j;
    bool was_behind = injector->world->nodes[i].is_behind_nat;
    paths_set_nat(injector->world, i, true);
    return !was_behind;
}

bool lasting_delay(struct fault_injector *injector, uint32_t i, uint32_t j)
{
    uint32_t delay_us = (1 + draw(injector, ONE_WAY_MAX_MS)) * 1000;
    return add_around(injector, i, j, (struct world_path){.delay_us = delay_us});
}

/* The stranger has the name of the node that had the address, or that of another one. */
bool lasting_reuse_address(struct fault_injector *injector, uint32_t i, uint32_t j)
{
    static void (*const ways[])(struct world *, uint32_t) = {world_leave, world_kill, world_vanish};
    if (world_has_stranger(injector->world)) {
        return false;
    }
    ways[draw(injector, 3)](injector->world, i);
    return world_start_stranger(injector->world, i, draw(injector, 2) == 0 ? i : j);
}
