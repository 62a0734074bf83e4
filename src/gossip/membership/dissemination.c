/*
 * dissemination.c - see dissemination.h.
 */
#include "gossip/gossip_internal.h"

#define FORWARD_MS        20 /* records gather for so long before they are forwarded */
#define MEMBERS_BYTES_MAX (64 * 1024)
#define TRANSMITS_FACTOR  4 /* a record rides on this many datagrams, times log10 of the members */

/* ---- small mesh: piggybacking ------------------------------------------------------------------
 */

static uint32_t log10_up(uint32_t count)
{
    uint32_t digits = 1;
    for (uint32_t at = 10; at < count; at *= 10) {
        digits += 1;
    }
    return digits;
}

/* This node's own record is in every packet anyway. */
static void start_piggyback(struct gv_gossip *gossip, struct gv_peer *peer)
{
    if (peer == gossip->self) {
        return;
    }
    gossip->dissemination.piggyback_count += peer->dissemination.transmits_left == 0;
    peer->dissemination.transmits_left = TRANSMITS_FACTOR * log10_up(gv_members_count(gossip) + 1);
}

void gv_dissemination_piggyback(struct gv_gossip *gossip, const struct gv_peer *to,
                                Mesh__Packet *packet, struct gv_piggyback *room)
{
    size_t bytes = mesh__packet__get_packed_size(packet);
    uint32_t members = gv_members_count(gossip);
    uint32_t start = (uint32_t)gv_prng_below(&gossip->prng, members);
    uint32_t looked_at = gossip->dissemination.piggyback_count == 0 ? 0 : members;
    packet->news = room->pointers;
    for (uint32_t i = 0; i < looked_at && packet->n_news < GV_DISSEMINATION_MAX; i++) {
        struct gv_peer *peer = gv_members_at(gossip, (start + i) % members);
        if (peer->dissemination.transmits_left == 0 || peer == to) {
            continue;
        }
        size_t at = packet->n_news;
        gv_members_encode(peer, &room->addrs[at], &room->records[at]);
        bytes += mesh__member__get_packed_size(&room->records[at]) + 4;
        if (bytes > GV_GOSSIP_PACKET_MAX) {
            break;
        }
        room->pointers[at] = &room->records[at];
        packet->n_news += 1;
        peer->dissemination.transmits_left -= 1;
        gossip->dissemination.piggyback_count -= peer->dissemination.transmits_left == 0;
    }
}

void gv_dissemination_stop_piggyback(struct gv_gossip *gossip)
{
    for (uint32_t i = 0; i < gv_members_count(gossip); i++) {
        gv_members_at(gossip, i)->dissemination.transmits_left = 0;
    }
    gossip->dissemination.piggyback_count = 0;
}

/* ---- what is to be passed on -------------------------------------------------------------------
 */

/* Relaying: the record is forwarded with the next ones. */
static void add_pending(struct gv_gossip *gossip, struct gv_peer *peer, uint64_t received_from)
{
    struct gv_dissemination *state = &gossip->dissemination;
    if (!gv_neighbours_is_relaying(gossip)) {
        return;
    }
    if (state->pending_count == 0) {
        state->forward_at_ms = gossip->now.now_ms + FORWARD_MS;
    }
    state->pending_count += !peer->dissemination.is_pending;
    peer->dissemination.is_pending = true;
    peer->dissemination.received_from = received_from;
}

void gv_dissemination_send(struct gv_gossip *gossip, struct gv_peer *peer)
{
    start_piggyback(gossip, peer);
    if (gv_neighbours_is_relaying(gossip) && peer != gossip->self) {
        add_pending(gossip, peer, 0);
        return;
    }
    Mesh__Member record;
    Mesh__Address addr;
    gv_members_encode(peer, &addr, &record);
    gv_wire_broadcast(gossip, &GV_MESSAGE(MEMBER, member, &record), NULL, NULL);
}

/* While relaying nothing is piggybacked here: datagrams would carry to and fro for minutes what a
 * thousand nodes know already. */
void gv_dissemination_forward(struct gv_gossip *gossip, struct gv_peer *peer)
{
    if (!gv_neighbours_is_relaying(gossip)) {
        start_piggyback(gossip, peer);
    }
    add_pending(gossip, peer, gossip->received_from);
}

void gv_dissemination_forget(struct gv_gossip *gossip, struct gv_peer *peer)
{
    gossip->dissemination.pending_count -= peer->dissemination.is_pending;
    gossip->dissemination.piggyback_count -= peer->dissemination.transmits_left > 0;
}

/* ---- messages with many members ----------------------------------------------------------------
 */

struct bundle {
    Mesh__Member members[GV_STATE_MEMBERS_MAX];
    Mesh__Member *pointers[GV_STATE_MEMBERS_MAX];
    Mesh__Address addrs[GV_STATE_MEMBERS_MAX];
    size_t count, bytes;
};

static bool is_receiver(const struct gv_gossip *gossip, const struct gv_peer_session *session)
{
    return session->has_state && gv_spanning_tree_is_eager(gossip, session);
}

/* A receiver of every pending record: it brought none of them, and none is about its own peer. */
static bool gets_all(const struct gv_gossip *gossip, const struct gv_peer_session *session)
{
    return is_receiver(gossip, session) && !session->dissemination.is_source &&
           !session->peer->dissemination.is_pending;
}

/* `session` NULL: to all that get every record, packed once. */
static void send_bundle(struct gv_gossip *gossip, struct gv_peer_session *session,
                        struct bundle *bundle)
{
    Mesh__Members members = MESH__MEMBERS__INIT;
    if (bundle->count == 0) {
        return;
    }
    members.members = bundle->pointers;
    members.n_members = bundle->count;
    Mesh__Message message = GV_MESSAGE(MEMBERS, members, &members);
    if (session == NULL) {
        gv_wire_broadcast(gossip, &message, NULL, gets_all);
    } else {
        gv_wire_send(gossip, session, &message);
    }
    bundle->count = 0;
    bundle->bytes = 0;
}

/* An empty bundle in the scratch arena. NULL: out of memory. */
static struct bundle *open_bundle(struct gv_gossip *gossip)
{
    gv_arena_reset(&gossip->scratch);
    struct bundle *bundle = gv_arena_take_raw(&gossip->scratch, sizeof *bundle);
    if (bundle != NULL) {
        bundle->count = 0;
        bundle->bytes = 0;
    }
    return bundle;
}

/* Add a member, and send the bundle when it is full. */
static void add_member(struct gv_gossip *gossip, struct gv_peer_session *session,
                       struct bundle *bundle, const struct gv_peer *peer)
{
    size_t at = bundle->count;
    gv_members_encode(peer, &bundle->addrs[at], &bundle->members[at]);
    bundle->pointers[at] = &bundle->members[at];
    bundle->bytes += mesh__member__get_packed_size(&bundle->members[at]) + 4;
    bundle->count += 1;
    if (bundle->count == GV_STATE_MEMBERS_MAX || bundle->bytes >= MEMBERS_BYTES_MAX) {
        send_bundle(gossip, session, bundle);
    }
}

/* ---- relaying: forwarding ----------------------------------------------------------------------
 */

/* To one session, without what its peer has already; `session` NULL: to all that get everything. */
static void forward_pending(struct gv_gossip *gossip, struct gv_peer_session *session)
{
    struct bundle *bundle = open_bundle(gossip);
    if (bundle == NULL) {
        return; /* the member lists are compared later */
    }
    for (uint32_t i = 0; i < gv_members_count(gossip); i++) {
        const struct gv_peer *peer = gv_members_at(gossip, i);
        bool has_it = session != NULL &&
                      (peer->dissemination.received_from == session->id || peer == session->peer);
        if (peer->dissemination.is_pending && !has_it) {
            add_member(gossip, session, bundle, peer);
        }
    }
    send_bundle(gossip, session, bundle);
}

static void mark_sources(struct gv_gossip *gossip)
{
    for (uint32_t i = 0; i < gv_sessions_count(gossip); i++) {
        gv_sessions_at(gossip, i)->dissemination.is_source = false;
    }
    for (uint32_t i = 0; i < gv_members_count(gossip); i++) {
        const struct gv_dissemination_peer *record = &gv_members_at(gossip, i)->dissemination;
        struct gv_peer_session *session =
            record->is_pending ? gv_sessions_find(gossip, record->received_from) : NULL;
        if (session != NULL) {
            session->dissemination.is_source = true;
        }
    }
}

void gv_dissemination_tick(struct gv_gossip *gossip)
{
    struct gv_dissemination *state = &gossip->dissemination;
    if (state->pending_count == 0 || gossip->now.now_ms < state->forward_at_ms) {
        return;
    }
    mark_sources(gossip);
    forward_pending(gossip, NULL);
    for (uint32_t i = 0; i < gv_sessions_count(gossip); i++) {
        struct gv_peer_session *session = gv_sessions_at(gossip, i);
        if (is_receiver(gossip, session) && !gets_all(gossip, session)) {
            forward_pending(gossip, session);
        }
    }
    for (uint32_t i = 0; i < gv_members_count(gossip); i++) {
        gv_members_at(gossip, i)->dissemination.is_pending = false;
    }
    state->pending_count = 0;
}

uint64_t gv_dissemination_wake_at(const struct gv_gossip *gossip)
{
    return gossip->dissemination.pending_count == 0 ? GV_NEVER_MS
                                                    : gossip->dissemination.forward_at_ms;
}

/* ---- comparing member lists --------------------------------------------------------------------
 */

static uint64_t mix(uint64_t value)
{
    value = (value ^ (value >> 31)) * UINT64_C(0x7fb5d329728ea185);
    value = (value ^ (value >> 27)) * UINT64_C(0x81dadef4bc2dd44d);
    return value ^ (value >> 33);
}

static uint64_t bucket_of(const struct gv_peer *peer)
{
    return peer->hash % GV_MEMBERS_SUMS;
}

void gv_dissemination_invalidate(struct gv_gossip *gossip)
{
    gossip->dissemination.has_sums = false;
}

const uint64_t *gv_dissemination_bucket_sums(struct gv_gossip *gossip)
{
    struct gv_dissemination *state = &gossip->dissemination;
    if (state->has_sums) {
        return state->sums;
    }
    memset(state->sums, 0, sizeof state->sums);
    for (uint32_t i = 0; i < gv_members_count(gossip); i++) {
        const struct gv_peer *peer = gv_members_at(gossip, i);
        if (peer->member.status <= GV_MEMBER_SUSPECT) {
            state->sums[bucket_of(peer)] +=
                mix(peer->hash + mix(peer->member.boot_id + mix(peer->member.incarnation)));
        }
    }
    state->has_sums = true;
    return state->sums;
}

uint64_t gv_dissemination_digest(struct gv_gossip *gossip)
{
    const uint64_t *sums = gv_dissemination_bucket_sums(gossip);
    uint64_t total = 0;
    for (uint32_t i = 0; i < GV_MEMBERS_SUMS; i++) {
        total += sums[i];
    }
    return total == 0 ? 1 : total;
}

void gv_dissemination_send_sums(struct gv_gossip *gossip, struct gv_peer_session *session,
                                bool is_answer)
{
    Mesh__Roster roster = MESH__ROSTER__INIT;
    uint64_t sums[GV_MEMBERS_SUMS];
    memcpy(sums, gv_dissemination_bucket_sums(gossip), sizeof sums);
    roster.sums = sums;
    roster.n_sums = GV_MEMBERS_SUMS;
    roster.answer = is_answer;
    gv_wire_send(gossip, session, &GV_MESSAGE(ROSTER, roster, &roster));
}

/* Members that are gone are sent too, because the peer may take them for alive. */
void gv_dissemination_compare_sums(struct gv_gossip *gossip, struct gv_peer_session *session,
                                   const uint64_t *theirs)
{
    const uint64_t *ours = gv_dissemination_bucket_sums(gossip);
    if (memcmp(ours, theirs, GV_MEMBERS_SUMS * sizeof *ours) == 0) {
        return;
    }
    struct bundle *bundle = open_bundle(gossip);
    if (bundle == NULL) {
        return;
    }
    for (uint32_t i = 0; i < gv_members_count(gossip); i++) {
        const struct gv_peer *peer = gv_members_at(gossip, i);
        if (ours[bucket_of(peer)] != theirs[bucket_of(peer)]) {
            add_member(gossip, session, bundle, peer);
        }
    }
    send_bundle(gossip, session, bundle);
}

void gv_dissemination_send_tombstones(struct gv_gossip *gossip, struct gv_peer_session *session)
{
    struct bundle *bundle = open_bundle(gossip);
    if (bundle == NULL) {
        return;
    }
    for (uint32_t i = 0; i < gv_members_count(gossip); i++) {
        if (gv_members_at(gossip, i)->member.is_forgotten) {
            add_member(gossip, session, bundle, gv_members_at(gossip, i));
        }
    }
    send_bundle(gossip, session, bundle);
}

void gv_dissemination_on_roster(struct gv_gossip *gossip, struct gv_peer_session *session,
                                const Mesh__Roster *roster)
{
    gv_dissemination_compare_sums(gossip, session, roster->sums);
    if (!roster->answer) {
        gv_dissemination_send_sums(gossip, session, true);
    }
}
