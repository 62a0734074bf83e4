/*
 * anti_entropy.c - see anti_entropy.h.
 *
 *     State   first message of a session: members, and the sender's position in every log
 *     Digest  once a second to every session: hashes over positions, records and members
 *     Vector  after two digests in a row that differed: the positions themselves
 *
 * What is missing of a log comes by range from its own node, if there is a session with it, and
 * otherwise from any peer that has more: by range, or by snapshot when it is too old for that.
 */
#include "gossip/gossip_internal.h"

#define MISSES_BEFORE_REPAIR 2
#define STATE_MEMBERS_MAX    64 /* a State with more members has sums of them instead */
#define ANNOUNCE_ALL_DIGESTS 10 /* so often one session gets all positions while logs move */
#define POSITION_BYTES       40 /* of a position in a message, at most, without its name */
#define POSITIONS_BYTES_MAX  (200 * 1024) /* of all; members and sums need room, too */
#define LIVE_DIGEST_MS       60000        /* between digests that include the live set */
#define LIVE_DIGEST_SOON_MS  4000         /* the same while live sets may have diverged */
#define DIVERGED_MS          20000        /* how long that is assumed */
/* Limit of clusters, in ms: How long a node that starts waits until the cluster has given up an
 * earlier holder of its name. Beyond: It serves without the cluster's state, and keeps trying. */
#define NAME_WAIT_MAX_MS 60000

void gv_anti_entropy_init(struct gv_gossip *gossip)
{
    gossip->anti_entropy.digest_at_ms = gossip->now.now_ms;
    gossip->anti_entropy.live_digest_at_ms = gossip->now.now_ms + LIVE_DIGEST_MS;
}

/* ---- positions ---------------------------------------------------------------------------------
 */

/* Those of logs whose node is gone, or of the others. false: out of memory, or the message is full.
 */
static bool add_positions(struct gv_gossip *gossip, bool is_gone, size_t *bytes,
                          Mesh__Position **list, size_t *count)
{
    const struct gv_vector *vector = &gossip->vector;
    for (uint32_t i = 0; i < vector->count; i++) {
        struct gv_origin *origin = vector->origins[i];
        if (origin->applied == 0 || origin->forgotten || (origin->gone_at_ms != 0) != is_gone) {
            continue;
        }
        *bytes += strlen(origin->name) + POSITION_BYTES;
        Mesh__Position *position = gv_arena_take(&gossip->scratch, sizeof *position);
        if (*bytes > POSITIONS_BYTES_MAX || position == NULL) {
            return false;
        }
        mesh__position__init(position);
        position->node = origin->name;
        position->boot_id = origin->boot_id;
        position->applied = origin->applied;
        position->stamp = origin->stamp;
        position->heard = gv_log_gc_newest_stamp(origin);
        position->refused = origin->refused > 0;
        list[*count] = position;
        *count += 1;
    }
    return true;
}

Mesh__Position **gv_anti_entropy_positions(struct gv_gossip *gossip, size_t *count)
{
    Mesh__Position **list =
        gv_arena_take(&gossip->scratch, (gossip->vector.count + 1) * sizeof(Mesh__Position *));
    size_t bytes = 0;
    *count = 0;
    if (list != NULL && add_positions(gossip, false, &bytes, list, count)) {
        (void)add_positions(gossip, true, &bytes, list, count);
    }
    return list;
}

bool gv_anti_entropy_hears_origin(const struct gv_gossip *gossip, const char *name,
                                  uint64_t boot_id)
{
    const struct gv_peer *peer = gv_members_find(gossip, name);
    return peer != NULL && peer->member.boot_id == boot_id && gv_detours_has_link(gossip, peer);
}

/*
 * The peer is a source for every log of which it has more than we have, unless the log's own node
 * tells us. `only_gone`: leave out nodes that will probably be connected soon.
 */
static void pull_missing(struct gv_gossip *gossip, struct gv_peer_session *session,
                         Mesh__Position *const *positions, size_t count, bool only_gone)
{
    const struct gv_member *self = &gossip->self->member;
    bool is_relaying = gv_neighbours_is_relaying(gossip);
    for (size_t i = 0; i < count; i++) {
        const Mesh__Position *position = positions[i];
        const char *name = position->node;
        uint64_t boot_id = position->boot_id;
        if (boot_id == self->boot_id && strcmp(name, self->name) == 0) {
            gv_relay_check_own_position(gossip, position->applied);
        }
        if (!is_relaying && gv_anti_entropy_hears_origin(gossip, name, boot_id)) {
            continue;
        }
        const struct gv_peer *peer = gv_members_find(gossip, name);
        if (only_gone && !is_relaying && peer != NULL && peer->member.boot_id == boot_id &&
            peer->member.status <= GV_MEMBER_SUSPECT && peer->session == NULL) {
            continue;
        }
        uint32_t stamp = gv_log_gc_clamp_stamp(gossip, position->heard);
        struct gv_origin *origin = gv_log_gc_is_expired(gossip, name, boot_id, stamp)
                                       ? NULL
                                       : gv_log_gc_open(gossip, name, boot_id);
        if (origin != NULL) {
            gv_log_gc_note_stamp(origin, stamp);
            gv_pull_log(gossip, origin, position->applied, session, is_relaying);
        }
    }
}

/* ---- State -------------------------------------------------------------------------------------
 */

/* false: out of memory. */
static bool add_members(struct gv_gossip *gossip, Mesh__State *state)
{
    uint32_t count = gv_members_count(gossip);
    Mesh__Member **members = gv_arena_take(&gossip->scratch, (count + 1) * sizeof *members);
    Mesh__Member *records = gv_arena_take(&gossip->scratch, (count + 1) * sizeof *records);
    Mesh__Address *addrs = gv_arena_take(&gossip->scratch, (count + 1) * sizeof *addrs);
    if (members == NULL || records == NULL || addrs == NULL) {
        return false;
    }
    for (uint32_t i = 0; i < count; i++) {
        gv_members_encode(gv_members_at(gossip, i), &addrs[i], &records[i]);
        members[i] = &records[i];
    }
    state->members = members;
    state->n_members = count;
    return true;
}

void gv_anti_entropy_send_state(struct gv_gossip *gossip, struct gv_peer_session *session)
{
    Mesh__State state = MESH__STATE__INIT;
    uint64_t sums[GV_MEMBERS_SUMS];
    bool sends_sums = gv_members_count(gossip) > STATE_MEMBERS_MAX;
    gv_arena_reset(&gossip->scratch);
    session->anti_entropy.sent_member_sums = sends_sums;
    if (sends_sums) {
        memcpy(sums, gv_dissemination_bucket_sums(gossip), sizeof sums);
        state.roster = sums;
        state.n_roster = GV_MEMBERS_SUMS;
    } else if (!add_members(gossip, &state)) {
        return; /* the peer closes a session that sends no State, and tries again */
    }
    state.positions = gv_anti_entropy_positions(gossip, &state.n_positions);
    if (state.positions == NULL) {
        return;
    }
    state.synced = gossip->synced;
    state.clock = gv_clock_vote_tell(gossip);
    state.published = gv_replication_announce(gossip, session);
    gv_wire_send(gossip, session, &GV_MESSAGE(STATE, state, &state));
    if (sends_sums) {
        gv_dissemination_send_tombstones(gossip, session);
    }
    gv_shared_store_send(gossip, session, NULL);
    if (gossip->self->records.sequence > 0) {
        gv_node_store_send_whole(gossip, session, gossip->self);
    }
}

void gv_anti_entropy_on_state(struct gv_gossip *gossip, struct gv_peer_session *session,
                              const Mesh__State *state)
{
    uint64_t id = session->id;
    session->has_state = true;
    session->peer_synced = state->synced;
    if (state->clock != NULL) {
        (void)gv_clock_vote_hear(gossip, session, state->clock->wall_ms, state->clock);
    }
    gv_snapshot_expect(session, gossip->synced ? 0 : state->published);
    gv_replication_on_state(gossip, session, state);
    gv_spanning_tree_invalidate(gossip);
    if (state->n_roster > 0) {
        gv_dissemination_compare_sums(gossip, session, state->roster);
        if (!session->anti_entropy.sent_member_sums) {
            gv_dissemination_send_sums(gossip, session, true);
        }
    }
    for (size_t i = 0; i < state->n_members; i++) {
        gv_members_merge(gossip, state->members[i]);
    }
    session = gv_sessions_find(gossip, id);
    if (session == NULL) {
        return; /* one of these records ended it */
    }
    if (gossip->synced || gv_neighbours_is_relaying(gossip)) {
        pull_missing(gossip, session, state->positions, state->n_positions, true);
    }
    gv_replication_feed(gossip, session);
}

/* ---- Digest ------------------------------------------------------------------------------------
 */

static uint64_t read_half(const uint8_t digest[16], uint32_t half)
{
    uint64_t value = 0;
    for (uint32_t byte = 0; byte < 8; byte++) {
        value |= (uint64_t)digest[half * 8 + byte] << (8 * byte);
    }
    return value;
}

/* `live`: 16 bytes of room for the digest of the live set; NULL: without it. */
static void make_digest(struct gv_gossip *gossip, uint8_t *live, bool is_fresh,
                        Mesh__Digest *digest)
{
    uint8_t positions[16];
    mesh__digest__init(digest);
    gv_vector_digest(&gossip->vector, positions);
    digest->positions_lo = read_half(positions, 0);
    digest->positions_hi = read_half(positions, 1);
    digest->synced = gossip->synced;
    digest->members = gv_neighbours_is_relaying(gossip) ? gv_dissemination_digest(gossip) : 0;
    digest->wall_ms = gossip->now.wall_ms;
    digest->clock = gv_clock_vote_tell(gossip);
    digest->marks = gv_clock_check_marks(gossip);
    if (live != NULL) {
        memcpy(live, gv_state_digest_get(gossip, positions, is_fresh), 16);
        digest->deep.data = live;
        digest->deep.len = 16;
    }
}

static void send_digest(struct gv_gossip *gossip, struct gv_peer_session *session,
                        const Mesh__Digest *digest)
{
    Mesh__Digest own = *digest;
    struct gv_shared_hashes hashes;
    gv_shared_store_hashes(gossip, &hashes);
    gv_detours_tell(gossip, session, &own);
    if (own.members == 0 && (session->features & MESH__FEATURE__DETOURS) != 0) {
        own.direct_members = gv_dissemination_digest(gossip);
    }
    own.shared = hashes.list;
    own.n_shared = session->anti_entropy.records_differ ? hashes.count : 0;
    own.shared_sum = gv_shared_hashes_sum(&hashes);
    /* While relaying, announcements tell this. */
    own.sent = gv_neighbours_is_relaying(gossip) ? 0 : gv_replication_sent(session);
    gv_wire_send(gossip, session, &GV_MESSAGE(DIGEST, digest, &own));
}

/* To every session. `is_live`: with the digest of the live set. */
static void send_digests(struct gv_gossip *gossip, bool is_live, bool is_demand)
{
    Mesh__Digest digest;
    uint8_t live[16];
    if (gv_sessions_count(gossip) == 0) {
        return;
    }
    make_digest(gossip, is_live ? live : NULL, true, &digest);
    digest.demand = is_live && is_demand;
    for (uint32_t i = 0; i < gv_sessions_count(gossip); i++) {
        if (gv_sessions_at(gossip, i)->has_state) {
            send_digest(gossip, gv_sessions_at(gossip, i), &digest);
        }
    }
}

/*
 * Send the live digest to one session. Without `is_demand` it is an answer: the peer wants to know
 * whether its live set equals ours again, or shall send its own sums, because a key that only the
 * peer has is in none of ours.
 */
static void send_live_digest(struct gv_gossip *gossip, struct gv_peer_session *session,
                             bool is_demand)
{
    Mesh__Digest digest;
    uint8_t live[16];
    make_digest(gossip, live, false, &digest);
    digest.demand = is_demand;
    send_digest(gossip, session, &digest);
}

void gv_anti_entropy_demand_comparison(struct gv_gossip *gossip)
{
    send_digests(gossip, true, true);
}

static void send_vector(struct gv_gossip *gossip, struct gv_peer_session *session, bool is_answer)
{
    Mesh__Vector vector = MESH__VECTOR__INIT;
    gv_arena_reset(&gossip->scratch);
    vector.positions = gv_anti_entropy_positions(gossip, &vector.n_positions);
    vector.answer = is_answer;
    if (vector.positions == NULL) {
        return;
    }
    gv_wire_send(gossip, session, &GV_MESSAGE(VECTOR, vector, &vector));
}

/* The peer tells how far it has sent us its own log: request whatever has been lost. */
static void check_gap(struct gv_gossip *gossip, struct gv_peer_session *session, uint64_t sent)
{
    const struct gv_origin *origin =
        gv_vector_find(&gossip->vector, session->peer->member.name, session->boot_id);
    uint64_t applied = origin == NULL ? 0 : origin->applied;
    if (sent > applied && !gv_snapshot_is_receiving(gossip) && gossip->synced) {
        gv_replication_request_range(gossip, session, applied + 1, sent);
    }
}

/* A small mesh needs this too: datagrams, which carry its news, may not reach this node. */
static void compare_members(struct gv_gossip *gossip, struct gv_peer_session *session,
                            const Mesh__Digest *digest)
{
    uint64_t theirs = digest->members != 0 ? digest->members : digest->direct_members;
    uint32_t *misses = &session->anti_entropy.member_misses;
    if (theirs == 0 || theirs == gv_dissemination_digest(gossip)) {
        *misses = 0;
        return;
    }
    *misses += 1;
    if (*misses >= MISSES_BEFORE_REPAIR) {
        *misses = 0;
        gv_dissemination_send_sums(gossip, session, false);
    }
}

/* `has_same_positions`: the peer's position in every log is ours. */
static void compare_live_sets(struct gv_gossip *gossip, struct gv_peer_session *session,
                              const Mesh__Digest *digest, const uint8_t positions[16],
                              bool has_same_positions)
{
    bool has_marks = digest->marks != 0 || gv_clock_check_marks(gossip) != 0;
    if (digest->deep.len == 16 && (has_same_positions || (digest->demand && has_marks))) {
        bool is_equal = gv_state_digest_compare(gossip, session, digest, positions);
        if (is_equal && has_same_positions) {
            gv_clock_check_sets_agree(gossip, session, digest->marks);
        }
        if (digest->demand && (!is_equal || digest->marks != 0)) {
            send_live_digest(gossip, session, false);
        }
    }
    if (gv_clock_check_can_clear_marks(gossip, session, digest)) {
        send_live_digest(gossip, session, true);
    }
}

void gv_anti_entropy_on_digest(struct gv_gossip *gossip, struct gv_peer_session *session,
                               const Mesh__Digest *digest)
{
    uint32_t *misses = &session->anti_entropy.misses;
    uint8_t positions[16];
    session->peer_synced = digest->synced;
    check_gap(gossip, session, digest->sent);
    gv_detours_on_digest(gossip, session, digest);
    gv_vector_digest(&gossip->vector, positions);
    bool has_same_positions = digest->positions_lo == read_half(positions, 0) &&
                              digest->positions_hi == read_half(positions, 1);
    struct gv_shared_hashes hashes;
    gv_shared_store_hashes(gossip, &hashes);
    bool has_same_records = digest->shared_sum == gv_shared_hashes_sum(&hashes);
    session->anti_entropy.records_differ = !has_same_records;
    gv_clock_check_note_clock(gossip, session, digest);
    compare_live_sets(gossip, session, digest, positions, has_same_positions);
    compare_members(gossip, session, digest);
    /* While logs move, announcements tell what is missing. */
    bool is_moving = gv_neighbours_is_relaying(gossip) && !gossip->anti_entropy.is_quiet;
    if ((has_same_positions || is_moving) && has_same_records) {
        *misses = 0;
        return;
    }
    *misses += 1;
    if (*misses < MISSES_BEFORE_REPAIR) {
        return;
    }
    *misses = 0;
    gossip->counters.repairs += 1;
    if (!has_same_records) {
        gv_shared_store_send(gossip, session, digest);
    }
    if (!has_same_positions) {
        send_vector(gossip, session, false);
    }
}

void gv_anti_entropy_on_vector(struct gv_gossip *gossip, struct gv_peer_session *session,
                               const Mesh__Vector *vector)
{
    if (gossip->synced) {
        pull_missing(gossip, session, vector->positions, vector->n_positions, false);
    }
    if (!vector->answer) {
        send_vector(gossip, session, true);
    }
}

void gv_anti_entropy_reset_misses(struct gv_gossip *gossip)
{
    for (uint32_t i = 0; i < gv_sessions_count(gossip); i++) {
        gv_sessions_at(gossip, i)->anti_entropy.misses = 0;
    }
}

/* ---- readiness ---------------------------------------------------------------------------------
 */

void gv_anti_entropy_set_ready(struct gv_gossip *gossip)
{
    if (gossip->synced) {
        return;
    }
    gossip->synced = true;
    struct gv_effect effect = {.kind = GV_EFFECT_READY, .reason = "node.synced"};
    memcpy(effect.node, gossip->self->member.name, sizeof effect.node);
    gv_wire_effect(gossip, &effect);
    send_digests(gossip, false, false);
}

void gv_anti_entropy_wait_for_name(struct gv_gossip *gossip)
{
    /* The next attempt to connect comes within two intervals. */
    uint64_t until_ms = gossip->now.now_ms + 2 * (uint64_t)gossip->options.reconnect_ms +
                        gossip->options.sync_timeout_ms;
    uint64_t latest_ms = gossip->started_at_ms + NAME_WAIT_MAX_MS;
    gossip->anti_entropy.waits_until_ms = until_ms < latest_ms ? until_ms : latest_ms;
}

static uint64_t timeout_at_ms(const struct gv_gossip *gossip)
{
    const struct gv_anti_entropy *state = &gossip->anti_entropy;
    uint64_t usual_ms = gossip->started_at_ms + gossip->options.sync_timeout_ms;
    return state->waits_until_ms > usual_ms ? state->waits_until_ms : usual_ms;
}

/* Has every member just started, and is this node the first of them by name? */
static bool is_first_of_new_cluster(const struct gv_gossip *gossip)
{
    if (!gv_seed_list_has_tried_all(gossip) ||
        gossip->now.now_ms < gossip->anti_entropy.waits_until_ms) {
        return false;
    }
    for (uint32_t i = 0; i < gv_members_count(gossip); i++) {
        const struct gv_peer *peer = gv_members_at(gossip, i);
        if (peer == gossip->self || peer->member.status >= GV_MEMBER_DEAD) {
            continue;
        }
        const struct gv_peer_session *session = peer->session;
        if (session == NULL || !session->has_state || session->peer_synced ||
            strcmp(peer->member.name, gossip->self->member.name) < 0) {
            return false;
        }
    }
    return gv_sessions_count(gossip) > 0;
}

void gv_anti_entropy_check_ready(struct gv_gossip *gossip)
{
    if (gossip->synced || gossip->leaving || gossip->stopped) {
        return;
    }
    bool is_over = gossip->now.now_ms >= timeout_at_ms(gossip);
    bool is_alone = gv_members_count(gossip) == 1 && gv_seed_list_is_empty(gossip);
    if (is_over || is_alone || is_first_of_new_cluster(gossip)) {
        gv_anti_entropy_set_ready(gossip);
        return;
    }
    gv_snapshot_join(gossip);
}

/* ---- time --------------------------------------------------------------------------------------
 */

/*
 * Have the logs stood still since the last digest? Then digests that differ mean that something is
 * missing. While logs move, announcements tell; and now and then one session is told all positions,
 * in case the answer to an announcement was lost.
 */
static void update_quiet(struct gv_gossip *gossip)
{
    struct gv_anti_entropy *state = &gossip->anti_entropy;
    uint32_t count = gv_sessions_count(gossip);
    gv_vector_update_sums(&gossip->vector);
    state->is_quiet = gossip->vector.round == state->digest_round;
    state->digest_round = gossip->vector.round;
    state->digest_count += 1;
    if (!state->is_quiet && count > 0 && state->digest_count % ANNOUNCE_ALL_DIGESTS == 0) {
        uint64_t turn = state->digest_count / ANNOUNCE_ALL_DIGESTS;
        gv_relay_announce_again(gv_sessions_at(gossip, (uint32_t)(turn % count)));
    }
}

/*
 * Every peer sends a digest once a second. When none comes although the node answers datagrams, the
 * session is broken: it is fed a byte at a time, or waits for the end of a frame whose length was
 * damaged. A new session is opened instead. A node that has not been heard by datagram either is
 * probed, and given more time.
 */
static bool is_stuck(struct gv_gossip *gossip, const struct gv_peer_session *session)
{
    uint64_t late_ms = session->heard_at_ms + GV_STUCK_SESSION_MS;
    if (gossip->now.now_ms < late_ms) {
        return false;
    }
    if (session->peer->member.last_contact_ms < late_ms) {
        gv_detector_probe_now(gossip, session->peer);
        return gossip->now.now_ms >= session->heard_at_ms + GV_SILENT_SESSION_MS;
    }
    return true;
}

static void close_stuck(struct gv_gossip *gossip)
{
    if (gossip->now.now_ms < gv_detector_muted_until_ms(gossip)) {
        return;
    }
    for (uint32_t i = gv_sessions_count(gossip); i-- > 0;) {
        struct gv_peer_session *session = gv_sessions_at(gossip, i);
        if (is_stuck(gossip, session)) {
            gossip->counters.sessions_silent += 1;
            gv_sessions_close(gossip, session, "silent");
        }
    }
}

void gv_anti_entropy_expect_divergence(struct gv_gossip *gossip)
{
    struct gv_anti_entropy *state = &gossip->anti_entropy;
    uint64_t soon_ms = gossip->now.now_ms + gossip->options.digest_interval_ms;
    state->diverged_until_ms = gossip->now.now_ms + DIVERGED_MS;
    state->live_digest_at_ms =
        state->live_digest_at_ms < soon_ms ? state->live_digest_at_ms : soon_ms;
}

void gv_anti_entropy_on_repair(struct gv_gossip *gossip)
{
    if (gossip->now.now_ms >= gossip->anti_entropy.diverged_until_ms + LIVE_DIGEST_MS) {
        gv_anti_entropy_expect_divergence(gossip);
    }
}

void gv_anti_entropy_tick(struct gv_gossip *gossip)
{
    struct gv_anti_entropy *state = &gossip->anti_entropy;
    uint64_t now_ms = gossip->now.now_ms;
    if (gossip->leaving || gossip->stopped || now_ms < state->digest_at_ms) {
        return;
    }
    state->digest_at_ms = now_ms + gossip->options.digest_interval_ms;
    bool is_live = now_ms >= state->live_digest_at_ms;
    bool is_diverged = now_ms < state->diverged_until_ms;
    if (is_live) {
        state->live_digest_at_ms = now_ms + (is_diverged ? LIVE_DIGEST_SOON_MS : LIVE_DIGEST_MS);
    }
    update_quiet(gossip);
    gv_detours_survey(gossip);
    bool is_demand = gv_clock_check_is_comparison_due(gossip) || (is_live && is_diverged);
    send_digests(gossip, is_live || is_demand, is_demand);
    close_stuck(gossip);
}

uint64_t gv_anti_entropy_wake_at(const struct gv_gossip *gossip)
{
    const struct gv_anti_entropy *state = &gossip->anti_entropy;
    uint64_t timeout_ms = timeout_at_ms(gossip);
    return !gossip->synced && timeout_ms < state->digest_at_ms ? timeout_ms : state->digest_at_ms;
}
