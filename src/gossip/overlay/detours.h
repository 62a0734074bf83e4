/*
 * detours.h - the way around a missing link in a mesh that does not relay.
 *
 * Each digest names the members that its sender does not hear, and how many links away they are. So
 * a node can choose the peer that is nearest to such a member, and ask it to forward that member's
 * batches and node states. The peer also announces how far it has them, so that a loss is repaired
 * as in a large mesh (pull.h). Private to gossip.
 */
#ifndef GV_GOSSIP_DETOURS_H
#define GV_GOSSIP_DETOURS_H

#include "gossip/codec.h"
#include "gossip/overlay/neighbours.h"

struct gv_peer;
struct gv_peer_session;

struct gv_boot_ids {
    uint64_t ids[GV_DIRECT_MEMBERS_MAX];
    uint32_t count;
};

/* The members that a node does not hear, and the links to each; 0: it knows no way. */
struct gv_unheard {
    struct gv_boot_ids members;
    uint32_t hops[GV_DIRECT_MEMBERS_MAX];
};

struct gv_detours {
    struct gv_unheard unheard;
    uint64_t floods_until_ms; /* a link is missing, here or at a peer, or was a moment ago */
};

struct gv_detours_peer {
    uint64_t expected_until_ms; /* others may forward its data until then */
    uint64_t doubted_until_ms;  /* a session with it has stalled */
    uint32_t hops;              /* at the last survey; 0: there is no detour */
    uint32_t steady_count;      /* surveys in a row that have found no more hops */
    bool lacked_link;
};

struct gv_detours_session {
    struct gv_unheard unheard;    /* by its peer */
    struct gv_boot_ids asked;     /* what this node wants from its peer */
    struct gv_boot_ids forwarded; /* what its peer wants from this node */
    bool can_forward;             /* its peer takes part */
    bool has_digest;
};

/** Choose a detour to each member that is not heard. To be called before each round of digests. */
void gv_detours_survey(struct gv_gossip *gossip);

/** Add the result to a digest for this session. The digest borrows the lists. */
void gv_detours_tell(struct gv_gossip *gossip, struct gv_peer_session *session,
                     Mesh__Digest *digest);

void gv_detours_on_digest(struct gv_gossip *gossip, struct gv_peer_session *session,
                          const Mesh__Digest *digest);

void gv_detours_session_closed(struct gv_gossip *gossip, const struct gv_peer_session *session);

/** Do this node and the member hear each other, over a link that has not stalled lately? */
bool gv_detours_has_link(const struct gv_gossip *gossip, const struct gv_peer *peer);

/** Has this node lately asked a peer for the data of this member? */
bool gv_detours_expects(const struct gv_gossip *gossip, const struct gv_peer *peer);

/** Is there a detour to this member of which no link has stalled lately? */
bool gv_detours_is_sound(const struct gv_gossip *gossip, const struct gv_peer *peer);

/** Does a detour lead to a node that hears this member? Then that node judges whether it lives. */
bool gv_detours_reaches(const struct gv_peer *peer);

/** The record of `peer` has changed. Datagrams may not get it far, so tell all peers. */
void gv_detours_forward_member(struct gv_gossip *gossip, const struct gv_peer *peer);

/** The present message came over `from`. Forward it to the peers that have asked for its writer. */
void gv_detours_forward_batch(struct gv_gossip *gossip, const struct gv_peer_session *from,
                              uint64_t boot_id);
void gv_detours_forward_node_state(struct gv_gossip *gossip, const struct gv_peer_session *from,
                                   struct gv_peer *writer, const Mesh__NodeState *state);

#endif
