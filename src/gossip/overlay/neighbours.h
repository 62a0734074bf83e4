/*
 * neighbours.h - the topology: with which members does this node keep a session?
 *
 *     DIRECT --more than 32 active members--> RELAYING --32 or fewer for 10 s--> DIRECT
 *
 * DIRECT: with all of them. RELAYING: with 8 to 12 neighbours, and what one node sends is forwarded
 * by the others (relay.h). Private to gossip.
 */
#ifndef GV_GOSSIP_NEIGHBOURS_H
#define GV_GOSSIP_NEIGHBOURS_H

#include "grapevine/gossip/engine.h"

/* Limit of clusters: Nodes of which every two have a connection. Beyond: Nodes pass each other's
 * operations along a tree; the log has `mesh.relays`. */
#define GV_DIRECT_MEMBERS_MAX 32

struct gv_peer;

struct gv_neighbours {
    uint64_t update_at_ms;     /* earliest next update after the members have changed */
    uint64_t few_since_ms;     /* relaying, though few enough to connect all; 0: too many */
    uint64_t retry_gone_at_ms; /* next attempt to reach a member that is gone */
    uint64_t datagram_at_ms;   /* when the last one came */
    bool is_dirty;             /* members have changed since the last update */
    bool is_relaying;
};

struct gv_neighbours_peer {
    bool is_neighbour; /* meaningful while relaying */
};

struct gv_neighbours_session {
    uint64_t surplus_since_ms; /* since when neither end needs it; 0: one of them does */
};

void gv_neighbours_init(struct gv_gossip *gossip);
void gv_neighbours_tick(struct gv_gossip *gossip);
uint64_t gv_neighbours_wake_at(const struct gv_gossip *gossip);

/** A member came, went or changed: compute the neighbours again. */
void gv_neighbours_invalidate(struct gv_gossip *gossip);

/** The member after `peer` on the ring `number`, modulo their count. NULL: the mesh does not relay.
 */
struct gv_peer *gv_neighbours_find_of(const struct gv_gossip *gossip, const struct gv_peer *peer,
                                      uint32_t number);

void gv_neighbours_note_datagram(struct gv_gossip *gossip);

/** Could no ACK of this member arrive, because this node gets only what its neighbours send over
 * their sessions? That is so behind NAT, and where UDP is blocked. */
bool gv_neighbours_is_out_of_reach(const struct gv_gossip *gossip, const struct gv_peer *peer);

#endif
