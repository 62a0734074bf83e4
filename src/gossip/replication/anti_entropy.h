/*
 * anti_entropy.h - do all nodes have the same state? State messages, digests, vectors, readiness.
 *
 * Private to gossip.
 */
#ifndef GV_GOSSIP_ANTI_ENTROPY_H
#define GV_GOSSIP_ANTI_ENTROPY_H

#include "gossip/codec.h"

struct gv_peer_session;

struct gv_anti_entropy {
    uint64_t waits_until_ms; /* the cluster exists, and has another node under our name; 0: not */
    uint64_t digest_at_ms;   /* next digest */
    uint64_t live_digest_at_ms; /* next digest that includes the live set */
    uint64_t diverged_until_ms; /* live sets may differ though positions agree; compared often */
    uint64_t digest_count;
    uint64_t digest_round; /* round of the vector at the last digest */
    bool is_quiet;         /* no log moved between the last two digests */
};

struct gv_anti_entropy_session {
    uint32_t misses;        /* digests in a row that differed from ours */
    uint32_t member_misses; /* the same for the member lists */
    bool records_differ;    /* in the last digest; ours then has the hash of each kind */
    bool sent_member_sums;  /* our State message had sums instead of members */
};

void gv_anti_entropy_init(struct gv_gossip *gossip);
void gv_anti_entropy_tick(struct gv_gossip *gossip);
uint64_t gv_anti_entropy_wake_at(const struct gv_gossip *gossip);

/** Send the first message of a new session: members, positions and records. */
void gv_anti_entropy_send_state(struct gv_gossip *gossip, struct gv_peer_session *session);

void gv_anti_entropy_on_state(struct gv_gossip *gossip, struct gv_peer_session *session,
                              const Mesh__State *state);
void gv_anti_entropy_on_digest(struct gv_gossip *gossip, struct gv_peer_session *session,
                               const Mesh__Digest *digest);
void gv_anti_entropy_on_vector(struct gv_gossip *gossip, struct gv_peer_session *session,
                               const Mesh__Vector *vector);

/**
 * Is there a working session with the node that runs under this very boot? Then its own digests
 * reveal every gap in its log, and nobody else needs to be asked.
 */
bool gv_anti_entropy_hears_origin(const struct gv_gossip *gossip, const char *name,
                                  uint64_t boot_id);

/** Joining: take a snapshot, or declare this node ready when there is nobody to wait for. */
void gv_anti_entropy_check_ready(struct gv_gossip *gossip);

/** This node has the state of the cluster: tell the shell, and the peers that look for a donor. */
void gv_anti_entropy_set_ready(struct gv_gossip *gossip);

/** Compare live sets with every peer now, and repair what differs. */
void gv_anti_entropy_demand_comparison(struct gv_gossip *gossip);

/**
 * Live sets may differ although all positions agree: a donor closed before it had sent everything,
 * or a gap in a log could not be closed. Compare live sets soon, and often for a while.
 */
void gv_anti_entropy_expect_divergence(struct gv_gossip *gossip);

/** A repair brought entries. Others may lack them too; at most once a minute. */
void gv_anti_entropy_on_repair(struct gv_gossip *gossip);

/** The topology changed: count differing digests from the beginning. */
void gv_anti_entropy_reset_misses(struct gv_gossip *gossip);

/**
 * All positions above 0 as messages in the scratch arena; NULL: out of memory. When they do not fit
 * into one message, those of nodes that are gone are left out first.
 */
Mesh__Position **gv_anti_entropy_positions(struct gv_gossip *gossip, size_t *count);

/** A member has told of another holder of this node's name. So the cluster exists: this node does
 * not found one, and waits for its state beyond the usual timeout. */
void gv_anti_entropy_wait_for_name(struct gv_gossip *gossip);

#endif
