/*
 * paths.c - see paths.h.
 */
#include "paths.h"

#include "world_internal.h"

#include "gossip/overlay/neighbours.h"

#include <stdlib.h>

#define MAPPING_US 30000000 /* for which NAT lets replies in, as in Linux */

struct world_route {
    struct world_path path;
    uint64_t mapped_until_us; /* the sender is behind NAT, and replies reach it until then */
};

static const struct world_path no_fault = {0};

/* The table is made for the first fault, since most worlds have none. */
static struct world_route *open_route(struct world *world, uint32_t from, uint32_t to)
{
    size_t slots = world_slots(world);
    if (world->routes == NULL) {
        world->routes = calloc(slots * slots, sizeof *world->routes);
    }
    if (world->routes == NULL) {
        abort();
    }
    return &world->routes[from * slots + to];
}

struct world_path paths_get(const struct world *world, uint32_t from, uint32_t to)
{
    size_t slots = world_slots(world);
    return world->routes == NULL ? no_fault : world->routes[from * slots + to].path;
}

static bool drops_something(struct world_path path)
{
    return path.drops_udp || path.drops_tcp || path.mtu_bytes != 0 || path.loss_percent != 0;
}

static void disturb(struct world *world, uint32_t i)
{
    struct world_node *node = &world->nodes[i];
    if (node->disturbed_at_us <= world->now_us) {
        node->disturbed_at_us = world->now_us + 1;
    }
}

/* A delay is no cause for a death. */
void paths_set(struct world *world, uint32_t from, uint32_t to, struct world_path path)
{
    struct world_route *route = open_route(world, from, to);
    if (drops_something(route->path) || drops_something(path)) {
        disturb(world, from);
        disturb(world, to);
    }
    route->path = path;
}

void paths_set_nat(struct world *world, uint32_t i, bool is_behind)
{
    struct world_node *node = &world->nodes[i];
    if (node->is_behind_nat == is_behind) {
        return;
    }
    node->is_behind_nat = is_behind;
    world_note(world, "%s is %s NAT", node->name, is_behind ? "behind" : "no longer behind");
    disturb(world, i);
    for (uint32_t other = 0; other < world_slots(world); other++) {
        open_route(world, i, other)->mapped_until_us = 0;
        if (other != i && world_is_up(world, i) && world_is_up(world, other)) {
            world_cut(world, i, other);
        }
    }
}

void paths_renew(struct world *world)
{
    for (uint32_t a = 0; world->routes != NULL && a < world_slots(world); a++) {
        if (world->nodes[a].is_behind_nat) {
            disturb(world, a);
        }
        for (uint32_t b = 0; b < world_slots(world); b++) {
            paths_set(world, a, b, paths_get(world, a, b));
        }
    }
}

void paths_mend(struct world *world)
{
    if (world->routes == NULL) {
        return;
    }
    paths_renew(world);
    for (uint32_t i = 0; i < world_slots(world); i++) {
        paths_set_nat(world, i, false);
    }
    free(world->routes);
    world->routes = NULL;
    world_note(world, "all paths are mended");
}

bool paths_are_faulty(const struct world *world)
{
    return world->routes != NULL;
}

/* ---- what passes ---- */

double paths_loss(const struct world *world, uint32_t from, uint32_t to)
{
    double own = paths_get(world, from, to).loss_percent / 100.0;
    return world->options.loss + own - world->options.loss * own;
}

static bool drops_tcp(const struct world *world, uint32_t from, uint32_t to)
{
    return world->blocked[from][to] || paths_get(world, from, to).drops_tcp;
}

bool paths_can_dial(const struct world *world, uint32_t from, uint32_t to)
{
    return !drops_tcp(world, from, to) && !drops_tcp(world, to, from) &&
           (from == to || !world->nodes[to].is_behind_nat);
}

static bool is_too_large(struct world_path path, size_t bytes)
{
    return path.mtu_bytes != 0 && bytes > path.mtu_bytes;
}

bool paths_holds(const struct world *world, uint32_t from, uint32_t to, size_t len)
{
    return drops_tcp(world, from, to) ||
           is_too_large(paths_get(world, from, to), len + WORLD_MESSAGE_OVERHEAD_BYTES);
}

struct gv_addr paths_source(const struct world *world, uint32_t i)
{
    struct gv_addr addr = world->nodes[i].addr;
    if (world->nodes[i].is_behind_nat) {
        addr.ip[0] = 198;
        addr.ip[1] = 18;
    }
    return addr;
}

bool paths_send_datagram(struct world *world, uint32_t from, uint32_t to,
                         const struct gv_addr *addr, size_t len)
{
    if (world->nodes[from].is_behind_nat) {
        open_route(world, from, to)->mapped_until_us = world->now_us + MAPPING_US;
    }
    struct gv_addr outside = paths_source(world, to);
    if (world->nodes[to].is_behind_nat &&
        (!gv_addr_equal(addr, &outside) ||
         world->now_us >= open_route(world, to, from)->mapped_until_us)) {
        return false;
    }
    struct world_path path = paths_get(world, from, to);
    return !world->blocked[from][to] && !path.drops_udp &&
           !is_too_large(path, len + WORLD_PACKET_OVERHEAD_BYTES);
}

/* ---- what the protocol promises ---- */

bool paths_have_link(const struct world *world, uint32_t a, uint32_t b)
{
    return (paths_can_dial(world, a, b) || paths_can_dial(world, b, a)) &&
           paths_get(world, a, b).mtu_bytes == 0 && paths_get(world, b, a).mtu_bytes == 0;
}

/* The delay stays. */
static void make_link(struct world *world, uint32_t a, uint32_t b)
{
    world_note(world, "%s and %s get a link", world->nodes[a].name, world->nodes[b].name);
    paths_set(world, a, b, (struct world_path){.delay_us = paths_get(world, a, b).delay_us});
    paths_set(world, b, a, (struct world_path){.delay_us = paths_get(world, b, a).delay_us});
    if (world->nodes[a].is_behind_nat) {
        paths_set_nat(world, b, false);
    }
}

/* A mesh that relays uses only the links to a dozen neighbours, which hashes choose. Some of them
 * remain if a node has two thirds of its links. */
static void link_to_most(struct world *world, uint32_t i)
{
    uint32_t missing = 0;
    for (uint32_t other = 0; other < world_slots(world); other++) {
        if (other != i && world_is_up(world, other) && !paths_have_link(world, i, other) &&
            ++missing > world->up_count / 3) {
            make_link(world, i, other);
        }
    }
}

/* A node that has just started knows only its seeds. One that is a seed of all others is dialed by
 * them, but a copy never is. */
static void link_to_seeds(struct world *world)
{
    uint32_t count = world->options.node_count;
    for (uint32_t i = world_seed_count(world) == count ? count : 0; i < world_slots(world); i++) {
        uint32_t last = i;
        bool finds_one = false;
        for (uint32_t number = 0; number < world_seed_count(world); number++) {
            uint32_t seed = world_seed(world, number);
            if (seed != i && world_is_up(world, seed)) {
                last = seed;
                finds_one |= paths_can_dial(world, i, seed) && paths_have_link(world, i, seed);
            }
        }
        if (world_is_up(world, i) && !finds_one && last != i) {
            paths_set_nat(world, last, false);
            make_link(world, i, last);
        }
    }
}

/* A copy that is about to stop is no way to anywhere. */
static bool can_forward(const struct world *world, uint32_t i)
{
    bool is_copy = i == world->options.node_count && world_is_up(world, world->twin_of);
    return world_is_up(world, i) && !is_copy;
}

static void mark_reached(const struct world *world, uint32_t from, bool *is_reached)
{
    uint32_t stack[WORLD_NODES_MAX + 1], count = 0;
    is_reached[from] = true;
    stack[count++] = from;
    while (count > 0) {
        uint32_t at = stack[--count];
        for (uint32_t i = 0; i < world_slots(world); i++) {
            if (!is_reached[i] && can_forward(world, i) && paths_have_link(world, at, i)) {
                is_reached[i] = true;
                stack[count++] = i;
            }
        }
    }
}

void paths_connect_all(struct world *world)
{
    bool is_reached[WORLD_NODES_MAX + 1] = {false};
    uint32_t last = UINT32_MAX;
    if (world_holders(world, world->twin_of, NULL) > 1) {
        paths_set_nat(world, world->twin_of, false); /* the copy stops when it has dialed there */
    }
    link_to_seeds(world);
    for (uint32_t i = 0; world->up_count > GV_DIRECT_MEMBERS_MAX && i < world_slots(world); i++) {
        if (world_is_up(world, i)) {
            link_to_most(world, i);
        }
    }
    for (uint32_t i = 0; i < world_slots(world); i++) {
        if (can_forward(world, i) && !is_reached[i]) {
            if (last != UINT32_MAX) {
                make_link(world, last, i);
            }
            mark_reached(world, i, is_reached);
        }
        last = can_forward(world, i) ? i : last;
    }
}
