/*
 * world_internal.h - what the files of the simulated cluster share, and no one else uses.
 */
#ifndef VINESIM_WORLD_INTERNAL_H
#define VINESIM_WORLD_INTERNAL_H

#include "vinesim/world.h"

enum world_event_kind {
    WORLD_TICK = 0, /* a gossip engine asked to be called at this time */
    WORLD_PACKET,   /* a datagram arrives */
    WORLD_ARRIVE,   /* a message of a connection may be due; number: 2 * connection + end */
    WORLD_CONNECT,  /* the outcome of a connect; number: the node it goes to */
    WORLD_END,      /* the process stops, because another one holds its name or its time is up */
    WORLD_DRAIN     /* a sender's queue may be shorter; number: 2 * connection + end */
};

/** The number in the name of a node: 7 for "n07". */
uint32_t world_index(const char *name);
/** Add these bytes, and the time, to the hash of the run. */
void world_hash(struct world *world, const void *bytes, size_t len);
/** Queue a tick for the time at which the gossip engine of node `i` wants to be called. */
void world_schedule_tick(struct world *world, uint32_t i);
/** How many seeds each node has, and the slot of each. */
uint32_t world_seed_count(const struct world *world);
uint32_t world_seed(const struct world *world, uint32_t number);
/** Give node `i` its engine and its tries. */
void world_make_engine(struct world *world, uint32_t i);
uint32_t world_stranger_slot(const struct world *world);
/** The slot that has the address of node `i` now: its own, or that of a stranger. */
uint32_t world_answerer(const struct world *world, uint32_t i);
/** Node `i` has found another process with its name, and stops. */
void world_give_way(struct world *world, uint32_t i);
/** Stop node `i`. Its peers receive the end of their sessions if `tell`, as a reset if `reset`. */
void world_stop_node(struct world *world, uint32_t i, bool tell, bool reset);
/** Free the engine and the tries of node `i`; its connections are left as they are. */
void world_stop_engine(struct world *world, uint32_t i);
/** Send node `to` a datagram that no node has sent. */
void world_hostile_packet(struct world *world, uint32_t to, struct gv_slice bytes);
/** Handle an event other than a tick. `is_current`: the node's generation is that of the event. */
void world_network_step(struct world *world, const struct world_event *event, bool is_current);
/** Free the messages that are on their way. */
void world_free_connections(struct world *world);
/** The callbacks of a node's gossip engine. Borrows the node. */
struct gv_gossip_store world_store(struct world_node *node);
/** Another node has applied the operation that ends with this fingerprint. */
void world_note_applied(struct world *world, uint64_t fingerprint);
/** The operation as the gossip engine takes it. Borrows from `from`. */
struct gv_gossip_operation world_gossip_operation(const struct gv_operation *from);

#endif
