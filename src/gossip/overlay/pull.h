/*
 * pull.h - requests for what this node lacks: ranges of logs, and node states.
 *
 * Another node has announced them, or a gap shows that they exist. Private to gossip.
 */
#ifndef GV_GOSSIP_PULL_H
#define GV_GOSSIP_PULL_H

#include "gossip/codec.h"

struct gv_origin;
struct gv_peer;
struct gv_peer_session;

struct gv_pull {
    uint64_t logs_at_ms;   /* next request for a log; GV_NEVER_MS: nothing is missing */
    uint64_t states_at_ms; /* next request for a node state, when is_pulling_states */
    bool is_pulling_states;
};

/* A member's node state that other nodes have and this one lacks. */
struct gv_pull_peer {
    uint64_t wanted; /* sequence that somebody has; 0: nobody has more than we */
    uint64_t wanted_at_ms;
    uint64_t source;      /* session to be asked for it, or asked last */
    uint64_t asked_at_ms; /* 0 never */
    uint32_t ask_count;
};

void gv_pull_init(struct gv_gossip *gossip);
void gv_pull_tick(struct gv_gossip *gossip);
uint64_t gv_pull_wake_at(const struct gv_gossip *gossip);

/**
 * `source` has this log up to `upto`: request what is missing. `is_patient`: wait a moment first,
 * because it may still come along the tree.
 */
void gv_pull_log(struct gv_gossip *gossip, struct gv_origin *origin, uint64_t upto,
                 const struct gv_peer_session *source, bool is_patient);

/**
 * A node state came over its own node's session but could not be used: the node passed for dead, or
 * for an earlier start. Request it again once that has been refuted.
 */
void gv_pull_node_state(struct gv_gossip *gossip, struct gv_peer_session *session,
                        uint64_t sequence);

/** `peer` is alive again: request its node state at once if some of it is missing. */
void gv_pull_resume_node_state(struct gv_gossip *gossip, const struct gv_peer *peer);

/** Nothing of the node state of `peer` is missing, whatever others have announced. */
void gv_pull_has_node_state(struct gv_peer *peer);

void gv_pull_on_announce(struct gv_gossip *gossip, struct gv_peer_session *session,
                         const Mesh__Announce *announce);

/** The peer no longer has the range that we requested: take a snapshot instead. */
void gv_pull_on_range_gone(struct gv_gossip *gossip, struct gv_peer_session *session,
                           const Mesh__RangeGone *gone);

/** Did we lately request this log from this session? `origin` NULL: the log is unknown here. */
bool gv_pull_has_requested_log(const struct gv_gossip *gossip,
                               const struct gv_peer_session *session,
                               const struct gv_origin *origin);

/** Did we lately request the node state of `peer` from this session? */
bool gv_pull_has_requested_node_state(const struct gv_gossip *gossip,
                                      const struct gv_peer_session *session,
                                      const struct gv_peer *peer);

/** A node state has come, requested or not. If it may be used, it is forwarded and merged. */
void gv_pull_on_node_state(struct gv_gossip *gossip, struct gv_peer_session *session,
                           const Mesh__NodeState *state);

/** The peer lacks a part of some node's state: send it all that we have of it. */
void gv_pull_on_state_request(struct gv_gossip *gossip, struct gv_peer_session *session,
                              const Mesh__StateRequest *request);

#endif
