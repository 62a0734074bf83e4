/*
 * spanning_tree.h - which sessions are links of the spanning tree.
 *
 * What is new goes along the tree at once (eager push) and is only announced on the other sessions
 * (lazy push). Private to gossip.
 */
#ifndef GV_GOSSIP_SPANNING_TREE_H
#define GV_GOSSIP_SPANNING_TREE_H

#include "gossip/codec.h"

#define GV_TREE_FAR 16 /* distance of a node that knows no way to the root */

struct gv_peer_session;

struct gv_spanning_tree {
    struct gv_peer_session *parent; /* borrowed; NULL: this is the root, or no way is known */
    uint64_t root;                  /* hash of the root's name */
    uint32_t distance;              /* links to the root, up to GV_TREE_FAR */
    bool is_root;
    bool is_dirty; /* the parent must be chosen again */
};

struct gv_spanning_tree_session {
    uint64_t root;     /* as the peer sees it; 0: the peer does not relay */
    uint32_t distance; /* of the peer from it */
    bool is_child;     /* we are the peer's parent */
    /* Our own position, as it was last sent to the peer: */
    uint64_t sent_root;
    uint32_t sent_distance;
    bool sent_child;
};

void gv_spanning_tree_init(struct gv_gossip *gossip);

/** The mesh begins or ends to relay: forget the parent. */
void gv_spanning_tree_reset(struct gv_gossip *gossip);

/** The member whose name has this hash is the root; `is_self`: it is this node. */
void gv_spanning_tree_set_root(struct gv_gossip *gossip, uint64_t root, bool is_self);

/** A session opened, closed or became usable: choose the parent again at the next update. */
void gv_spanning_tree_invalidate(struct gv_gossip *gossip);

/** Choose the parent again if anything has changed, and tell the peers for which that is new. */
void gv_spanning_tree_update(struct gv_gossip *gossip);

/** The peer sends its own position in the tree. true: it is another than before. */
bool gv_spanning_tree_on_tree(struct gv_gossip *gossip, struct gv_peer_session *session,
                              const Mesh__Tree *tree);

/** `session` is about to be freed. */
void gv_spanning_tree_session_closed(struct gv_gossip *gossip,
                                     const struct gv_peer_session *session);

/** Does new data go over this session at once? Always true in a mesh that does not relay. */
bool gv_spanning_tree_is_eager(const struct gv_gossip *gossip,
                               const struct gv_peer_session *session);

/** Send a message along the tree, but not to `except`; to all sessions while there is no tree. */
void gv_spanning_tree_broadcast(struct gv_gossip *gossip, Mesh__Message *message,
                                const struct gv_peer_session *except);

/** Does this node know a way to the root? */
bool gv_spanning_tree_is_connected(const struct gv_gossip *gossip);

#endif
