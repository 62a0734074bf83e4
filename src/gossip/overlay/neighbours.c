/*
 * neighbours.c - see neighbours.h.
 *
 * Up to 32 active members every pair has a session. Beyond that, every member has a position on
 * each of six rings, by six hashes of its name, and keeps a session with the next member on either
 * side of it on every ring: 8 to 12 others. One ring alone connects all members. Six of them
 * together are a random graph that a few hops cross, that every node computes alike from the names,
 * and that changes in a dozen places only when a member comes or goes. Rapid uses such rings
 * (Suresh et al., 2018).
 *
 * A session that neither end needs any more is closed after a while by the end that notices first.
 */
#include "gossip/gossip_internal.h"

#define RINGS            6
#define UPDATE_MS        100   /* between two updates while members keep changing */
#define FEW_MS           10000 /* few members for so long, before all of them are connected again */
#define SURPLUS_MS       3000  /* before a session that nobody needs is closed */
#define DEAF_MS          1000  /* without a datagram, although each probe should bring one */
#define RETRIES_PER_GONE 4     /* nodes that try a member that is gone, in one interval */

static uint64_t mix(uint64_t value)
{
    value = (value ^ (value >> 30)) * UINT64_C(0xbf58476d1ce4e5b9);
    value = (value ^ (value >> 27)) * UINT64_C(0x94d049bb133111eb);
    return value ^ (value >> 31);
}

static uint64_t position_on(const struct gv_peer *peer, uint32_t ring)
{
    return mix(peer->hash + (ring + 1) * UINT64_C(0x9e3779b97f4a7c15));
}

static bool is_on_rings(const struct gv_gossip *gossip, const struct gv_peer *peer)
{
    return peer != gossip->self && peer->member.status <= GV_MEMBER_SUSPECT &&
           peer->member.gossip_addr.family != 0;
}

/* The nearest member on either side of this node. */
static void mark_neighbours_on(struct gv_gossip *gossip, uint32_t ring)
{
    uint64_t own = position_on(gossip->self, ring);
    uint64_t least_after = UINT64_MAX, least_before = UINT64_MAX;
    struct gv_peer *successor = NULL, *predecessor = NULL;
    for (uint32_t i = 0; i < gv_members_count(gossip); i++) {
        struct gv_peer *peer = gv_members_at(gossip, i);
        if (!is_on_rings(gossip, peer)) {
            continue;
        }
        uint64_t position = position_on(peer, ring);
        if (position - own <= least_after) {
            least_after = position - own;
            successor = peer;
        }
        if (own - position <= least_before) {
            least_before = own - position;
            predecessor = peer;
        }
    }
    if (successor != NULL) {
        successor->neighbours.is_neighbour = true;
        predecessor->neighbours.is_neighbour = true;
    }
}

struct gv_peer *gv_neighbours_find_of(const struct gv_gossip *gossip, const struct gv_peer *peer,
                                      uint32_t number)
{
    uint64_t own = position_on(peer, number % RINGS), least = UINT64_MAX;
    struct gv_peer *successor = NULL;
    for (uint32_t i = 0; gossip->neighbours.is_relaying && i < gv_members_count(gossip); i++) {
        struct gv_peer *other = gv_members_at(gossip, i);
        uint64_t distance = position_on(other, number % RINGS) - own;
        if (other != peer && is_on_rings(gossip, other) && distance <= least) {
            least = distance;
            successor = other;
        }
    }
    return successor;
}

void gv_neighbours_note_datagram(struct gv_gossip *gossip)
{
    gossip->neighbours.datagram_at_ms = gossip->now.now_ms;
}

/* A node that hears nobody at all is cut off, and must give all members up. */
bool gv_neighbours_is_out_of_reach(const struct gv_gossip *gossip, const struct gv_peer *peer)
{
    if (!gossip->neighbours.is_relaying || peer->neighbours.is_neighbour ||
        gossip->now.now_ms < gossip->neighbours.datagram_at_ms + DEAF_MS) {
        return false;
    }
    for (uint32_t i = 0; i < gv_sessions_count(gossip); i++) {
        if (!gv_sessions_is_silent(gossip, gv_sessions_at(gossip, i))) {
            return true;
        }
    }
    return false;
}

/* The root of the spanning tree is the first member on a seventh ring. */
static void choose_root(struct gv_gossip *gossip)
{
    const struct gv_peer *root = gossip->self;
    for (uint32_t i = 0; i < gv_members_count(gossip); i++) {
        const struct gv_peer *peer = gv_members_at(gossip, i);
        if (is_on_rings(gossip, peer) && position_on(peer, RINGS) < position_on(root, RINGS)) {
            root = peer;
        }
    }
    gv_spanning_tree_set_root(gossip, root->hash, root == gossip->self);
}

static void set_relaying(struct gv_gossip *gossip, bool is_relaying)
{
    gossip->neighbours.is_relaying = is_relaying;
    gossip->neighbours.few_since_ms = 0;
    for (uint32_t i = 0; i < gv_sessions_count(gossip); i++) {
        gv_sessions_at(gossip, i)->neighbours.surplus_since_ms = 0;
    }
    gv_spanning_tree_reset(gossip);
    gv_relay_announce_all_again(gossip);
    gv_replication_skip_all(gossip);
    gv_anti_entropy_reset_misses(gossip);
    if (is_relaying) {
        gv_dissemination_stop_piggyback(gossip);
    }
    /* Event mesh.relays: The cluster has grown beyond 32 nodes, so this node passes operations
     * along a tree instead of to every node.
     * Event mesh.direct: The cluster has 32 nodes or fewer again, so this node sends to every other
     * one directly. */
    gv_wire_log(gossip, GV_LOG_INFO, is_relaying ? "mesh.relays" : "mesh.direct",
                gossip->self->member.name);
}

static void update_topology(struct gv_gossip *gossip)
{
    struct gv_neighbours *neighbours = &gossip->neighbours;
    uint64_t now_ms = gossip->now.now_ms;
    bool is_large = gv_members_counts(gossip).active > GV_DIRECT_MEMBERS_MAX;
    if (!neighbours->is_relaying) {
        if (is_large) {
            set_relaying(gossip, true);
        }
    } else if (is_large) {
        neighbours->few_since_ms = 0;
    } else if (neighbours->few_since_ms == 0) {
        neighbours->few_since_ms = now_ms;
    } else if (now_ms >= neighbours->few_since_ms + FEW_MS) {
        set_relaying(gossip, false);
        gv_peer_manager_reconsider_all(gossip);
    }
}

static void choose_neighbours(struct gv_gossip *gossip)
{
    for (uint32_t i = 0; i < gv_members_count(gossip); i++) {
        gv_members_at(gossip, i)->neighbours.is_neighbour = false;
    }
    for (uint32_t ring = 0; ring < RINGS; ring++) {
        mark_neighbours_on(gossip, ring);
    }
    choose_root(gossip);
    gv_peer_manager_reconsider_all(gossip);
}

/* The ends are no neighbours, and neither of them joins with the help of the other. */
static bool is_surplus(const struct gv_gossip *gossip, const struct gv_peer_session *session)
{
    bool is_joining = !gossip->synced || !session->peer_synced || gv_snapshot_is_sending(session) ||
                      gv_snapshot_is_receiving(gossip);
    return !session->peer->neighbours.is_neighbour && !is_joining && session->has_state;
}

static void close_surplus(struct gv_gossip *gossip)
{
    uint64_t now_ms = gossip->now.now_ms;
    for (uint32_t i = gv_sessions_count(gossip); i-- > 0;) {
        struct gv_peer_session *session = gv_sessions_at(gossip, i);
        if (!is_surplus(gossip, session)) {
            session->neighbours.surplus_since_ms = 0;
        } else if (session->neighbours.surplus_since_ms == 0) {
            session->neighbours.surplus_since_ms = now_ms;
        } else if (now_ms >= session->neighbours.surplus_since_ms + SURPLUS_MS) {
            gv_sessions_close(gossip, session, "not a neighbour");
        }
    }
}

/* A neighbour that sends nothing may be cut off in one direction only: a new session will tell. */
static void close_silent(struct gv_gossip *gossip)
{
    uint64_t patience_ms = 4 * (uint64_t)gossip->options.digest_interval_ms;
    for (uint32_t i = gv_sessions_count(gossip); i-- > 0;) {
        struct gv_peer_session *session = gv_sessions_at(gossip, i);
        if (gossip->now.now_ms >= session->heard_at_ms + patience_ms) {
            gv_sessions_close(gossip, session, "silent");
        }
    }
}

/*
 * Members that are gone are dialed again and again, so that a healed partition joins. While they
 * are few, a handful of all nodes tries each of them in an interval. When they are many, every node
 * tries one.
 */
static void retry_gone(struct gv_gossip *gossip)
{
    struct gv_member_counts counts = gv_members_counts(gossip);
    gossip->neighbours.retry_gone_at_ms = gv_sessions_next_attempt(gossip);
    if (counts.gone == 0 ||
        gv_prng_below(&gossip->prng, counts.active) >= (uint64_t)RETRIES_PER_GONE * counts.gone) {
        return;
    }
    uint64_t skipped = gv_prng_below(&gossip->prng, counts.gone);
    for (uint32_t i = 0; i < gv_members_count(gossip); i++) {
        struct gv_peer *peer = gv_members_at(gossip, i);
        bool is_gone =
            peer->member.status == GV_MEMBER_DEAD || peer->member.status == GV_MEMBER_LEFT;
        if (is_gone && skipped-- == 0) {
            gv_peer_manager_dial_once(gossip, peer);
            return;
        }
    }
}

void gv_neighbours_init(struct gv_gossip *gossip)
{
    gossip->neighbours.update_at_ms = gossip->now.now_ms;
}

void gv_neighbours_tick(struct gv_gossip *gossip)
{
    struct gv_neighbours *neighbours = &gossip->neighbours;
    uint64_t now_ms = gossip->now.now_ms;
    if (gossip->leaving || gossip->stopped) {
        return;
    }
    if (neighbours->is_dirty && (now_ms >= neighbours->update_at_ms || !neighbours->is_relaying)) {
        neighbours->is_dirty = false;
        neighbours->update_at_ms = now_ms + UPDATE_MS;
        update_topology(gossip);
        if (neighbours->is_relaying) {
            choose_neighbours(gossip);
        }
    }
    if (!neighbours->is_relaying) {
        return;
    }
    if (neighbours->few_since_ms != 0 && now_ms >= neighbours->few_since_ms + FEW_MS) {
        update_topology(gossip);
    }
    if (now_ms >= neighbours->retry_gone_at_ms) {
        retry_gone(gossip);
        close_surplus(gossip);
        close_silent(gossip);
    }
}

uint64_t gv_neighbours_wake_at(const struct gv_gossip *gossip)
{
    const struct gv_neighbours *neighbours = &gossip->neighbours;
    uint64_t at_ms = neighbours->is_dirty ? neighbours->update_at_ms : GV_NEVER_MS;
    if (!neighbours->is_relaying) {
        return at_ms;
    }
    at_ms = neighbours->retry_gone_at_ms < at_ms ? neighbours->retry_gone_at_ms : at_ms;
    uint64_t few_ms =
        neighbours->few_since_ms == 0 ? GV_NEVER_MS : neighbours->few_since_ms + FEW_MS;
    return few_ms < at_ms ? few_ms : at_ms;
}

void gv_neighbours_invalidate(struct gv_gossip *gossip)
{
    gossip->neighbours.is_dirty = true;
}
