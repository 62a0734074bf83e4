/*
 * dissemination.h - how changed member records spread, and how member lists are compared.
 *
 * A small mesh: every node sends its own record over its sessions, and records of others are
 * piggybacked on the detector's datagrams. A relaying mesh: a node forwards every record that was
 * new to it along the spanning tree, a few at a time. What is lost is found by comparing 32 sums
 * over the members. Private to gossip.
 */
#ifndef GV_GOSSIP_DISSEMINATION_H
#define GV_GOSSIP_DISSEMINATION_H

#include "gossip/codec.h"
#include "gossip/limits.h"

struct gv_peer;
struct gv_peer_session;

struct gv_dissemination {
    uint64_t sums[GV_MEMBERS_SUMS]; /* over the active members by name, when has_sums */
    uint64_t forward_at_ms;         /* when the pending records are forwarded */
    uint32_t pending_count;         /* members with is_pending */
    uint32_t piggyback_count;       /* members with transmits_left > 0 */
    bool has_sums;
};

struct gv_dissemination_peer {
    uint64_t received_from;  /* session that brought its record; 0: it is this node's own finding */
    uint32_t transmits_left; /* datagrams that shall still carry its record */
    bool is_pending;         /* its record waits to be forwarded */
};

struct gv_dissemination_session {
    bool is_source; /* it brought some of the pending records */
};

/* Room for the records that a packet carries besides its own. */
struct gv_piggyback {
    Mesh__Member records[GV_DISSEMINATION_MAX];
    Mesh__Member *pointers[GV_DISSEMINATION_MAX];
    Mesh__Address addrs[GV_DISSEMINATION_MAX];
};

/** Send a record that this node itself has changed: at once, or along the spanning tree. */
void gv_dissemination_send(struct gv_gossip *gossip, struct gv_peer *peer);

/** The record of `peer` came from another node and was new here: pass it on. */
void gv_dissemination_forward(struct gv_gossip *gossip, struct gv_peer *peer);

/**
 * Add records to a datagram for `to`, as many as fit. The packet borrows from `room` and from the
 * members until it is packed.
 */
void gv_dissemination_piggyback(struct gv_gossip *gossip, const struct gv_peer *to,
                                Mesh__Packet *packet, struct gv_piggyback *room);

/** The mesh begins to relay: records are forwarded from now on, and no longer piggybacked. */
void gv_dissemination_stop_piggyback(struct gv_gossip *gossip);

/** `peer` is about to be removed. */
void gv_dissemination_forget(struct gv_gossip *gossip, struct gv_peer *peer);

void gv_dissemination_tick(struct gv_gossip *gossip);
uint64_t gv_dissemination_wake_at(const struct gv_gossip *gossip);

/** A record has changed: the sums must be computed again. */
void gv_dissemination_invalidate(struct gv_gossip *gossip);

/** A hash over all active members; never 0. */
uint64_t gv_dissemination_digest(struct gv_gossip *gossip);

/** GV_MEMBERS_SUMS hashes, each over a share of the names; borrowed until a record changes. */
const uint64_t *gv_dissemination_bucket_sums(struct gv_gossip *gossip);

/** Send the sums. `is_answer`: the peer has sent its own already. */
void gv_dissemination_send_sums(struct gv_gossip *gossip, struct gv_peer_session *session,
                                bool is_answer);

/** Send the records of forgotten members. The sums do not show that the peer lacks one. */
void gv_dissemination_send_tombstones(struct gv_gossip *gossip, struct gv_peer_session *session);

/** Send the peer the members of every share in which its sums differ from ours. */
void gv_dissemination_compare_sums(struct gv_gossip *gossip, struct gv_peer_session *session,
                                   const uint64_t *theirs);
void gv_dissemination_on_roster(struct gv_gossip *gossip, struct gv_peer_session *session,
                                const Mesh__Roster *roster);

#endif
