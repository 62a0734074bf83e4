/*
 * spanning_tree.c - see spanning_tree.h.
 *
 * Eager push along one tree and lazy announcements elsewhere are taken from Plumtree (Leitao,
 * Pereira, Rodrigues, 2007). Plumtree finds its tree by pruning links that bring known data. Here
 * many nodes send at a time, so every link of a circle brings something known, and all would be
 * pruned. Instead the tree is found by distance, as Ethernet bridges do:
 *
 *     root     the first member by a hash of the name; who knows the same members needs no vote
 *     parent   the peer that is nearest to the root, by its own account
 *     eager    the sessions with the parent, with children, and with peers that do not relay; all
 *              sessions while no way to the root is known
 *
 * When the link to the parent dies, the next best peer becomes the parent at once (a graft), and
 * the old one is informed. A child is never chosen as parent, and distances end at GV_TREE_FAR, so
 * circles that stale distances make dissolve. Until then they cost duplicates, but no operation is
 * lost.
 */
#include "gossip/gossip_internal.h"

void gv_spanning_tree_init(struct gv_gossip *gossip)
{
    gossip->tree.distance = GV_TREE_FAR;
}

void gv_spanning_tree_reset(struct gv_gossip *gossip)
{
    gossip->tree.parent = NULL;
    gossip->tree.distance = GV_TREE_FAR;
    gossip->tree.is_dirty = true;
}

void gv_spanning_tree_set_root(struct gv_gossip *gossip, uint64_t root, bool is_self)
{
    gossip->tree.root = root == 0 ? 1 : root; /* on the wire, 0 means none */
    gossip->tree.is_root = is_self;
    gossip->tree.is_dirty = true;
}

void gv_spanning_tree_invalidate(struct gv_gossip *gossip)
{
    gossip->tree.is_dirty = true;
}

static bool can_be_parent(const struct gv_gossip *gossip, const struct gv_peer_session *session)
{
    return session->has_state && !session->tree.is_child && session->peer->session == session &&
           session->tree.root == gossip->tree.root && session->tree.distance + 1 < GV_TREE_FAR &&
           !gv_sessions_is_silent(gossip, session);
}

static void choose_parent(struct gv_gossip *gossip)
{
    struct gv_spanning_tree *tree = &gossip->tree;
    struct gv_peer_session *best = NULL;
    if (tree->is_root) {
        tree->parent = NULL;
        tree->distance = 0;
        return;
    }
    for (uint32_t i = 0; i < gv_sessions_count(gossip); i++) {
        struct gv_peer_session *session = gv_sessions_at(gossip, i);
        if (!can_be_parent(gossip, session)) {
            continue;
        }
        bool is_nearer = best == NULL || session->tree.distance < best->tree.distance;
        bool is_as_near = best != NULL && session->tree.distance == best->tree.distance;
        if (is_nearer || (is_as_near && session == tree->parent)) {
            best = session;
        }
    }
    if (best != tree->parent) {
        gossip->counters.grafts += 1;
    }
    tree->parent = best;
    tree->distance = best == NULL ? GV_TREE_FAR : best->tree.distance + 1;
}

/* Tell the peer our position in the tree, if it has changed since the last time. */
static void tell(struct gv_gossip *gossip, struct gv_peer_session *session)
{
    struct gv_spanning_tree_session *state = &session->tree;
    bool is_relaying = gv_neighbours_is_relaying(gossip);
    uint64_t root = is_relaying ? gossip->tree.root : 0;
    uint32_t distance = is_relaying ? gossip->tree.distance : 0;
    bool is_child = is_relaying && session == gossip->tree.parent;
    if (!session->has_state || (state->sent_root == root && state->sent_distance == distance &&
                                state->sent_child == is_child)) {
        return;
    }
    state->sent_root = root;
    state->sent_distance = distance;
    state->sent_child = is_child;
    Mesh__Tree tree = MESH__TREE__INIT;
    tree.root = root;
    tree.distance = distance;
    tree.child = is_child;
    gv_wire_send(gossip, session, &GV_MESSAGE(TREE, tree, &tree));
}

void gv_spanning_tree_update(struct gv_gossip *gossip)
{
    struct gv_spanning_tree *tree = &gossip->tree;
    bool is_parent_silent = tree->parent != NULL && gv_sessions_is_silent(gossip, tree->parent);
    if (!tree->is_dirty && !is_parent_silent) {
        return;
    }
    tree->is_dirty = false;
    if (gv_neighbours_is_relaying(gossip)) {
        choose_parent(gossip);
    }
    for (uint32_t i = 0; i < gv_sessions_count(gossip); i++) {
        tell(gossip, gv_sessions_at(gossip, i));
    }
}

bool gv_spanning_tree_on_tree(struct gv_gossip *gossip, struct gv_peer_session *session,
                              const Mesh__Tree *tree)
{
    struct gv_spanning_tree_session *peer = &session->tree;
    bool is_same = peer->root == tree->root && peer->distance == tree->distance &&
                   peer->is_child == tree->child;
    peer->root = tree->root;
    peer->distance = tree->distance < GV_TREE_FAR ? tree->distance : GV_TREE_FAR;
    peer->is_child = tree->child;
    if (!is_same) {
        gossip->tree.is_dirty = true;
    }
    return !is_same;
}

void gv_spanning_tree_session_closed(struct gv_gossip *gossip,
                                     const struct gv_peer_session *session)
{
    if (gossip->tree.parent == session) {
        gossip->tree.parent = NULL;
    }
    gossip->tree.is_dirty = true;
}

bool gv_spanning_tree_is_eager(const struct gv_gossip *gossip,
                               const struct gv_peer_session *session)
{
    return !gv_neighbours_is_relaying(gossip) || session == gossip->tree.parent ||
           session->tree.is_child || session->tree.root == 0 ||
           gossip->tree.distance == GV_TREE_FAR;
}

bool gv_spanning_tree_is_connected(const struct gv_gossip *gossip)
{
    return gossip->tree.distance != GV_TREE_FAR;
}

void gv_spanning_tree_broadcast(struct gv_gossip *gossip, Mesh__Message *message,
                                const struct gv_peer_session *except)
{
    gv_wire_broadcast(gossip, message, except, gv_spanning_tree_is_eager);
}
