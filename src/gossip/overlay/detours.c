/*
 * detours.c - see detours.h.
 *
 * This is distance-vector routing. When a member is cut off altogether, the others take each other
 * for a detour, and count their hops up with every digest. So only a count that does not grow shows
 * that the member can be reached.
 *
 * A link that drops large packets opens a session at once, and stalls it soon after. So a new
 * session proves nothing: after one has stalled, the link is only a last resort for a while.
 */
#include "gossip/gossip_internal.h"

#define STEADY_SURVEYS 3
#define HOPS_MAX       (GV_DIRECT_MEMBERS_MAX * GV_DIRECT_MEMBERS_MAX)

/* The index of `boot_id`; the count if it is not there. */
static uint32_t find(const struct gv_boot_ids *list, uint64_t boot_id)
{
    uint32_t at = 0;
    while (at < list->count && list->ids[at] != boot_id) {
        at += 1;
    }
    return at;
}

static void add(struct gv_boot_ids *list, uint64_t boot_id)
{
    if (list->count < GV_DIRECT_MEMBERS_MAX) {
        list->ids[list->count++] = boot_id;
    }
}

static void add_unheard(struct gv_unheard *unheard, uint64_t boot_id, uint32_t hops)
{
    if (unheard->members.count < GV_DIRECT_MEMBERS_MAX) {
        unheard->hops[unheard->members.count] = hops;
        add(&unheard->members, boot_id);
    }
}

/* ---- the node that does not hear ---- */

void gv_detours_session_closed(struct gv_gossip *gossip, const struct gv_peer_session *session)
{
    struct gv_peer *peer = session->peer;
    if (gv_sessions_is_silent(gossip, session) && peer->member.status <= GV_MEMBER_SUSPECT &&
        session->boot_id == peer->member.boot_id) {
        peer->detours.doubted_until_ms = gossip->now.now_ms + GV_DOUBTED_LINK_MS;
    }
}

/* A peer that has not got our State sends neither digests nor operations, but other messages. */
static bool hears(const struct gv_gossip *gossip, const struct gv_peer *peer)
{
    const struct gv_peer_session *session = peer->session;
    uint64_t now_ms = gossip->now.now_ms;
    bool lacks_digest = session != NULL && !session->detours.has_digest &&
                        now_ms >= session->opened_at_ms + GV_STUCK_SESSION_MS;
    return gv_sessions_hears(gossip, peer) && !lacks_digest &&
           now_ms >= peer->detours.doubted_until_ms;
}

/* Requests and probes go the other way, so a link needs both directions. */
bool gv_detours_has_link(const struct gv_gossip *gossip, const struct gv_peer *peer)
{
    if (peer->session == NULL) {
        return peer == gossip->self;
    }
    const struct gv_boot_ids *theirs = &peer->session->detours.unheard.members;
    return hears(gossip, peer) && find(theirs, gossip->self->member.boot_id) == theirs->count;
}

/* What a link that is in doubt counts as: more than any way over sound links has. */
static uint32_t doubted_hops(const struct gv_gossip *gossip)
{
    return gv_members_counts(gossip).active;
}

/* Ask the nearest peer, and of equals the first by name. Returns the hops; 0: there is no way. */
static uint32_t choose_detour(struct gv_gossip *gossip, struct gv_peer *peer)
{
    struct gv_peer_session *best = NULL;
    uint64_t least = HOPS_MAX;
    for (uint32_t i = 0; i < gv_members_count(gossip); i++) {
        struct gv_peer_session *session = gv_members_at(gossip, i)->session;
        if (session == NULL || session->peer == peer || !session->detours.can_forward ||
            gv_sessions_is_silent(gossip, session)) {
            continue;
        }
        const struct gv_unheard *theirs = &session->detours.unheard;
        uint32_t at = find(&theirs->members, peer->member.boot_id);
        uint64_t beyond = at == theirs->members.count ? 1 : theirs->hops[at];
        uint64_t hops =
            beyond + (gv_detours_has_link(gossip, session->peer) ? 1 : doubted_hops(gossip));
        if (beyond != 0 && hops < least) {
            least = hops;
            best = session;
        }
    }
    if (best == NULL) {
        return 0;
    }
    add(&best->detours.asked, peer->member.boot_id);
    peer->detours.expected_until_ms = gossip->now.now_ms + GV_SILENT_SESSION_MS;
    return (uint32_t)least;
}

static void survey_member(struct gv_gossip *gossip, struct gv_peer *peer)
{
    struct gv_detours_peer *state = &peer->detours;
    bool lacks_link = !gv_neighbours_is_relaying(gossip) &&
                      peer->member.status <= GV_MEMBER_SUSPECT &&
                      !gv_detours_has_link(gossip, peer);
    /* A member that is new, or whose session has just ended, is connected in a moment. */
    bool is_missing = lacks_link && (state->lacked_link || peer->session != NULL);
    uint32_t hops = is_missing ? choose_detour(gossip, peer) : 0;
    if (lacks_link && gv_sessions_hears(gossip, peer) &&
        (hops == 0 || hops > doubted_hops(gossip))) {
        hops = doubted_hops(gossip);
    }
    /* If each end repeated what the other says, the link would never be used again. */
    if (lacks_link && !hears(gossip, peer)) {
        add_unheard(&gossip->detours.unheard, peer->member.boot_id, hops);
    }
    if (is_missing) {
        gossip->detours.floods_until_ms = gossip->now.now_ms + GV_SILENT_SESSION_MS;
    }
    state->steady_count = hops <= state->hops ? state->steady_count + 1 : 1;
    state->hops = hops;
    state->lacked_link = lacks_link;
}

void gv_detours_survey(struct gv_gossip *gossip)
{
    gossip->detours.unheard.members.count = 0;
    for (uint32_t i = 0; i < gv_sessions_count(gossip); i++) {
        gv_sessions_at(gossip, i)->detours.asked.count = 0;
    }
    for (uint32_t i = 0; i < gv_members_count(gossip); i++) {
        survey_member(gossip, gv_members_at(gossip, i));
    }
}

void gv_detours_tell(struct gv_gossip *gossip, struct gv_peer_session *session,
                     Mesh__Digest *digest)
{
    struct gv_unheard *unheard = &gossip->detours.unheard;
    digest->unheard = unheard->members.ids;
    digest->hops = unheard->hops;
    digest->n_unheard = digest->n_hops = unheard->members.count;
    digest->forward = session->detours.asked.ids;
    digest->n_forward = session->detours.asked.count;
}

bool gv_detours_expects(const struct gv_gossip *gossip, const struct gv_peer *peer)
{
    return gossip->now.now_ms < peer->detours.expected_until_ms;
}

bool gv_detours_is_sound(const struct gv_gossip *gossip, const struct gv_peer *peer)
{
    return peer->detours.hops != 0 && peer->detours.hops < doubted_hops(gossip);
}

bool gv_detours_reaches(const struct gv_peer *peer)
{
    return peer->detours.hops != 0 && peer->detours.steady_count >= STEADY_SURVEYS;
}

/* ---- its peers ---- */

static void announce(struct gv_gossip *gossip, struct gv_peer_session *session)
{
    struct gv_boot_ids *writers = &session->detours.forwarded;
    uint64_t applied[GV_DIRECT_MEMBERS_MAX];
    uint64_t said[GV_DIRECT_MEMBERS_MAX];
    for (uint32_t i = 0; i < writers->count; i++) {
        const struct gv_peer *writer = gv_members_find_boot(gossip, writers->ids[i]);
        const struct gv_origin *origin =
            gv_vector_find(&gossip->vector, writer->member.name, writers->ids[i]);
        applied[i] = origin != NULL ? origin->applied : 0;
        said[i] = writer->records.sequence;
    }
    Mesh__Announce message = MESH__ANNOUNCE__INIT;
    message.logs = message.sayers = writers->ids;
    message.applied = applied;
    message.said = said;
    message.n_logs = message.n_applied = message.n_sayers = message.n_said = writers->count;
    gv_wire_send(gossip, session, &GV_MESSAGE(ANNOUNCE, announce, &message));
    gossip->counters.announcements_sent += 1;
}

void gv_detours_on_digest(struct gv_gossip *gossip, struct gv_peer_session *session,
                          const Mesh__Digest *digest)
{
    struct gv_detours_session *state = &session->detours;
    state->can_forward = (session->features & MESH__FEATURE__DETOURS) != 0 && digest->members == 0;
    state->has_digest = true;
    state->unheard.members.count = 0;
    state->forwarded.count = 0;
    for (size_t i = 0; i < digest->n_unheard && i < digest->n_hops; i++) {
        add_unheard(&state->unheard, digest->unheard[i], digest->hops[i]);
    }
    for (size_t i = 0; state->can_forward && i < digest->n_forward; i++) {
        const struct gv_peer *writer = gv_members_find_boot(gossip, digest->forward[i]);
        if (writer != NULL && writer->member.status <= GV_MEMBER_SUSPECT) {
            add(&state->forwarded, writer->member.boot_id);
        }
    }
    if (state->can_forward && digest->n_forward > 0) {
        gossip->detours.floods_until_ms = gossip->now.now_ms + GV_SILENT_SESSION_MS;
    }
    if (state->forwarded.count > 0) {
        announce(gossip, session);
    }
}

static bool lacks_message(const struct gv_gossip *gossip, const struct gv_peer_session *session)
{
    return session->has_state && session->id != gossip->received_from;
}

void gv_detours_forward_member(struct gv_gossip *gossip, const struct gv_peer *peer)
{
    if (gossip->now.now_ms < gossip->detours.floods_until_ms &&
        !gv_neighbours_is_relaying(gossip)) {
        Mesh__Member record;
        Mesh__Address addr;
        gv_members_encode(peer, &addr, &record);
        gv_wire_broadcast(gossip, &GV_MESSAGE(MEMBER, member, &record), NULL, lacks_message);
    }
}

/* What a full queue has no room for is requested after the next announcement. */
static bool takes(const struct gv_gossip *gossip, const struct gv_peer_session *session,
                  const struct gv_peer_session *from, uint64_t boot_id)
{
    const struct gv_boot_ids *wanted = &session->detours.forwarded;
    return find(wanted, boot_id) < wanted->count && session->peer != from->peer &&
           !gv_sessions_is_silent(gossip, session) &&
           gv_wire_backlog(session) < gossip->options.session_queue_bytes;
}

void gv_detours_forward_batch(struct gv_gossip *gossip, const struct gv_peer_session *from,
                              uint64_t boot_id)
{
    struct gv_slice copy = {0};
    for (uint32_t i = 0; i < gv_sessions_count(gossip); i++) {
        struct gv_peer_session *session = gv_sessions_at(gossip, i);
        if (takes(gossip, session, from, boot_id)) {
            gossip->counters.batches_relayed +=
                gv_wire_send_bytes(gossip, session, gossip->received, &copy);
        }
    }
}

void gv_detours_forward_node_state(struct gv_gossip *gossip, const struct gv_peer_session *from,
                                   struct gv_peer *writer, const Mesh__NodeState *state)
{
    /* The writer has left out its own name. */
    Mesh__NodeState named = *state;
    named.node = writer->member.name;
    named.boot_id = writer->member.boot_id;
    for (uint32_t i = 0; i < gv_sessions_count(gossip); i++) {
        struct gv_peer_session *session = gv_sessions_at(gossip, i);
        if (takes(gossip, session, from, named.boot_id)) {
            gv_wire_send(gossip, session, &GV_MESSAGE(NODE_STATE, node_state, &named));
        }
    }
}
