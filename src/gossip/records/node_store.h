/*
 * node_store.h - the records of each node, this one included.
 *
 * Only the node itself writes them (own_records.h), in numbered messages. In a small mesh it sends
 * those to every peer. In a relaying mesh they go along the spanning tree, and the number of each
 * node's last message is announced once a second, so that a node that has lost one requests all
 * records again (overlay/pull.h). Private to gossip.
 */
#ifndef GV_GOSSIP_NODE_STORE_H
#define GV_GOSSIP_NODE_STORE_H

#include "gossip/codec.h"
#include "gossip/records/node_table.h"

struct gv_peer;
struct gv_peer_session;

struct gv_node_store {
    struct gv_arena value; /* the one that the store is told of */
    size_t bytes;          /* of the tables of all other nodes together */
    uint64_t round;        /* grows with every message of any node that counts */
    uint64_t expire_at_ms; /* the next look for records that have expired */
};

struct gv_node_store_peer {
    struct gv_node_table table;
    uint64_t sequence;         /* every message up to this one has come */
    uint64_t highest_sequence; /* of any that came */
    uint64_t round;            /* when `sequence` last changed */
    int64_t least_lag_ms;      /* this node's time of arrival minus the other's time of sending */
    uint64_t least_lag_at_ms;  /* when that was measured; 0: never */
};

void gv_node_store_init(struct gv_gossip *gossip);
void gv_node_store_deinit(struct gv_gossip *gossip);

/** Drop what has expired. Does so once a second; may be called more often. */
void gv_node_store_expire(struct gv_gossip *gossip);

/** Note how far the records of `peer` are complete with this message. true: none that came before
 * had so high a number. */
bool gv_node_store_note_sequence(struct gv_gossip *gossip, struct gv_peer *peer,
                                 const Mesh__NodeState *state);

/** Merge the records of `peer` in a message. `is_direct`: that node has sent it itself. */
void gv_node_store_merge(struct gv_gossip *gossip, struct gv_peer *peer,
                         const Mesh__NodeState *state, bool is_direct);

/** Send one session all records of `peer`, which may be this node. */
void gv_node_store_send_whole(struct gv_gossip *gossip, struct gv_peer_session *session,
                              struct gv_peer *peer);

/** Begin a message about `peer` in the scratch arena, and fill it with its rows from `*next` on:
 * with `choose`, those that it accepts. false: out of memory. */
bool gv_node_store_fill(struct gv_gossip *gossip, struct gv_peer *peer, uint32_t *next,
                        bool (*choose)(struct gv_gossip *gossip, struct gv_node_row *row),
                        Mesh__NodeState *state);

/** The node is gone, or has restarted: tell the store that its records no longer hold. */
void gv_node_store_withdraw(struct gv_gossip *gossip, struct gv_peer *peer);

/** Free the records of a member that is about to be removed. */
void gv_node_store_drop(struct gv_gossip *gossip, struct gv_peer *peer);

#endif
