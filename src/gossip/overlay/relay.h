/*
 * relay.h - operations and node states of other nodes: forwarded, announced and served.
 *
 * In a large mesh most nodes have no session with each other, so the nodes between them pass on
 * what they get. Private to gossip.
 */
#ifndef GV_GOSSIP_RELAY_H
#define GV_GOSSIP_RELAY_H

#include "gossip/codec.h"
#include "gossip/overlay/batch_cache.h"

struct gv_peer;
struct gv_peer_session;

struct gv_batch_relay {
    struct gv_batch_cache batch_cache;
    uint64_t announce_at_ms;       /* next announcement of positions */
    uint64_t announced_round;      /* all sessions know what moved up to this round */
    uint64_t announce_state_at_ms; /* next announcement of node states */
};

struct gv_relay_session {
    uint64_t log_round;   /* its peer knows which logs moved up to this round of the vector */
    uint64_t state_round; /* the same for node states, by their own count of rounds */
    uint64_t announced_at_ms;
    uint64_t hastened_at_ms; /* since when announcements come quickly, and then more slowly */
};

void gv_relay_init(struct gv_gossip *gossip);
void gv_relay_deinit(struct gv_gossip *gossip);
void gv_relay_tick(struct gv_gossip *gossip);
uint64_t gv_relay_wake_at(const struct gv_gossip *gossip);

/** Drop the cached batches that came before `before_ms`. */
void gv_relay_expire(struct gv_gossip *gossip, uint64_t before_ms);

/**
 * May there be relaying nodes? True while this node relays, and when the mesh is nearly large
 * enough, so that others may have begun earlier. Then data of any node may come over any session.
 */
bool gv_relay_may_be_active(const struct gv_gossip *gossip);

/**
 * May this session bring batches of another node's log? Yes when others may relay, or when we asked
 * for that log.
 */
bool gv_relay_accepts_batch(const struct gv_gossip *gossip, const struct gv_peer_session *session,
                            const Mesh__Batch *batch);

/** May this session bring the node state of `peer`? */
bool gv_relay_accepts_node_state(const struct gv_gossip *gossip,
                                 const struct gv_peer_session *session, const struct gv_peer *peer);

/** The present message is a batch with new operations: cache it, and forward it along the tree. */
void gv_relay_forward_batch(struct gv_gossip *gossip, struct gv_origin *origin,
                            const struct gv_peer_session *from, const Mesh__Batch *batch);

/** Forward the present message, as it came, along the tree. */
void gv_relay_forward(struct gv_gossip *gossip, const struct gv_peer_session *from);

/** A peer requests a range of another node's log. */
void gv_relay_on_range_request(struct gv_gossip *gossip, struct gv_peer_session *session,
                               const Mesh__RangeRequest *request);

/**
 * A peer holds our own log up to `claimed`. More than we published means that a member forged
 * operations in our name, and that our real ones will pass for known there. Until our log is beyond
 * that number, live sets are compared every few seconds, which repairs what was hidden.
 */
void gv_relay_check_own_position(struct gv_gossip *gossip, uint64_t claimed);

/** The tree may not bring this peer everything: announce quickly, and then more and more slowly. */
void gv_relay_announce_soon(struct gv_gossip *gossip, struct gv_peer_session *session);

/** Announce to this session, or to all, every position that this node has. */
void gv_relay_announce_again(struct gv_peer_session *session);
void gv_relay_announce_all_again(struct gv_gossip *gossip);

/** A session opened. Its State message has all positions, so only later moves are announced. */
void gv_relay_session_opened(struct gv_gossip *gossip, struct gv_peer_session *session);

#endif
