/*
 * paths.h - faults of the network that last: what the way from one node to another drops or delays,
 * and NAT. Unlike the blocks of world_block(), they outlast world_heal().
 *
 * Behind NAT a node can dial, but cannot be dialed. Its datagrams come from another address than
 * the one that it advertises, and only a reply to that address reaches it.
 */
#ifndef VINESIM_PATHS_H
#define VINESIM_PATHS_H

#include "../world.h"

/* One direction between two nodes. All zeros: it has no fault. */
struct world_path {
    uint32_t delay_us; /* on top of the world's */
    /* Larger datagrams vanish, and a connection stalls at its first larger message. 0: no limit. */
    uint16_t mtu_bytes;
    uint8_t loss_percent; /* below 100, on top of the world's */
    bool drops_udp, drops_tcp;
};

struct world_path paths_get(const struct world *world, uint32_t from, uint32_t to);
/** Aborts when out of memory, as the next one. */
void paths_set(struct world *world, uint32_t from, uint32_t to, struct world_path path);
/** Put node `i` behind NAT, or take that away. Its sessions are reset either way. */
void paths_set_nat(struct world *world, uint32_t i, bool is_behind);
/** End all these faults. */
void paths_mend(struct world *world);
/** Is there any such fault? */
bool paths_are_faulty(const struct world *world);

/** Can the two nodes keep a session that carries every message? */
bool paths_have_link(const struct world *world, uint32_t a, uint32_t b);
/** End faults until the protocol promises that the running nodes share all their
 * state (docs/internals/membership.md). */
void paths_connect_all(struct world *world);
/** What drops something counts as a cause for a death for ten seconds: start those anew. */
void paths_renew(struct world *world);

/* ---- for network.c ---- */

/** The share of datagrams and segments that are lost, with the world's own. */
double paths_loss(const struct world *world, uint32_t from, uint32_t to);
/** Can node `from` open a connection to node `to`? */
bool paths_can_dial(const struct world *world, uint32_t from, uint32_t to);
/** Is a message of a connection with so many plain bytes held back now? */
bool paths_holds(const struct world *world, uint32_t from, uint32_t to, size_t len);
/** Node `from` sends a datagram to `addr`, which belongs to node `to`. False: it vanishes. */
bool paths_send_datagram(struct world *world, uint32_t from, uint32_t to,
                         const struct gv_addr *addr, size_t len);
/** The address that the datagrams of node `i` come from. */
struct gv_addr paths_source(const struct world *world, uint32_t i);

#endif
