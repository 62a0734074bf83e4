/*
 * records.h - node states: each node's load on every worker, its opinion of the worker's health,
 * and the workers that it lists.
 *
 * Only the node itself writes its state, in numbered messages, and the state vanishes with the
 * node. Private to gossip.
 */
#ifndef GV_GOSSIP_RECORDS_H
#define GV_GOSSIP_RECORDS_H

#include "gossip/codec.h"
#include "gossip/records/node_state.h"
#include "gossip/records/worker_list.h"

struct gv_peer;
struct gv_peer_session;

struct gv_records {
    struct gv_node_state own;
    uint64_t sequence;      /* of our last message */
    uint32_t row_count;     /* rows of all other nodes together */
    uint64_t round;         /* grows with every message of any node that counts */
    uint64_t sent_at_ms;    /* our last message */
    uint64_t refresh_at_ms; /* when loads that are not zero are sent again */
};

struct gv_records_peer {
    struct gv_node_state state;
    struct gv_worker_list list; /* also of this node */
    uint64_t sequence;          /* every message up to this one has come */
    uint64_t highest_sequence;  /* of any that came */
    uint64_t round;             /* when `sequence` last changed */
};

void gv_records_init(struct gv_gossip *gossip);
void gv_records_deinit(struct gv_gossip *gossip);
void gv_records_tick(struct gv_gossip *gossip);
uint64_t gv_records_wake_at(const struct gv_gossip *gossip);

/** Send this node's whole state to one session. */
void gv_records_send_own(struct gv_gossip *gossip, struct gv_peer_session *session);

/** Send a message to all, as the next one of this node's state. */
void gv_records_broadcast(struct gv_gossip *gossip, Mesh__NodeState *state);

/** Send the loads that have changed now, without waiting for the interval. */
void gv_records_flush(struct gv_gossip *gossip);

/** The shortest time between two messages of changed loads. */
uint64_t gv_records_interval_ms(const struct gv_gossip *gossip);

/** Make `list`, which is moved, this node's, and send it to all. */
void gv_records_publish_list(struct gv_gossip *gossip, struct gv_worker_list *list);

/** The list of a member; not known if it is gone. */
const struct gv_worker_list *gv_records_list(const struct gv_peer *peer);

/** Other nodes took this one for dead and dropped its state: send all of it again. */
void gv_records_resend_own(struct gv_gossip *gossip);

/** Note how far the state of `peer` is complete with this message. true: none that came before had
 * so high a number. */
bool gv_records_note_sequence(struct gv_gossip *gossip, struct gv_peer *peer,
                              const Mesh__NodeState *state);

/** Merge the list and the rows of a message of `peer`. */
void gv_records_merge(struct gv_gossip *gossip, struct gv_peer *peer, const Mesh__NodeState *state);

/** The peer lacks a part of some node's state: send it all that we have of it. */
void gv_records_on_state_request(struct gv_gossip *gossip, struct gv_peer_session *session,
                                 const Mesh__StateRequest *request);

/** Every message of this node's state up to the returned sequence has come. */
uint64_t gv_records_sequence(const struct gv_peer *peer);

/** The round in which that sequence last changed; and the present round. */
uint64_t gv_records_round_of(const struct gv_peer *peer);
uint64_t gv_records_round(const struct gv_gossip *gossip);

/** The node is gone, or has restarted: tell the store that its state no longer holds. */
void gv_records_withdraw(struct gv_gossip *gossip, struct gv_peer *peer);

/** Free the state of a member that is about to be removed. */
void gv_records_drop(struct gv_gossip *gossip, struct gv_peer *peer);

/** A hash over the records that all nodes share: workers and settings. */
uint64_t gv_records_digest(const struct gv_gossip *gossip);

/** Deleted workers and settings whose version is below this are forgotten. */
uint64_t gv_records_expiry_ms(const struct gv_gossip *gossip);

#endif
