/*
 * relay.c - see relay.h.
 *
 *     push      a message with new data is forwarded along the spanning tree, once, as it came
 *     announce  the positions that have moved go to all sessions: five times a second, and more
 *               often for a while where the peer had to pull or the tree has changed
 *     serve     a node that learns of operations it lacks requests them (pull.h), and gets them
 *               from the cache of recent batches
 *
 * So a batch crosses every node about once while the tree holds, and reaches every node as long as
 * the sessions connect them. A forwarding node is trusted not to forge operations of others, like
 * every member that has the cluster key (docs/deploy/security.md). In a small mesh that trust is
 * not needed: there a log comes from its own node, or from a node that was asked for it,
 * also as a detour (detours.h).
 */
#include "gossip/gossip_internal.h"
#include "grapevine/base/assert.h"

#define ANNOUNCE_MS         200 /* between announcements to one session, at most */
#define ANNOUNCE_FAST_MS    40  /* and at least, to a peer that the tree may not reach */
#define ANNOUNCE_PER_LOG_US 100 /* added for each log in the largest of the last announcements */
#define ANNOUNCE_STATE_MS   1000
#define NEARLY_RELAYING     8 /* members short of relaying: other nodes may have begun */

void gv_relay_init(struct gv_gossip *gossip)
{
    gv_batch_cache_init(&gossip->relay.batch_cache, gossip->options.batch_cache_bytes);
}

void gv_relay_deinit(struct gv_gossip *gossip)
{
    gv_batch_cache_deinit(&gossip->relay.batch_cache);
}

/* ---- push --------------------------------------------------------------------------------------
 */

bool gv_relay_may_be_active(const struct gv_gossip *gossip)
{
    return gv_neighbours_is_relaying(gossip) ||
           gv_members_counts(gossip).active + NEARLY_RELAYING > GV_DIRECT_MEMBERS_MAX;
}

bool gv_relay_accepts_batch(const struct gv_gossip *gossip, const struct gv_peer_session *session,
                            const Mesh__Batch *batch)
{
    if (gv_relay_may_be_active(gossip)) {
        return true;
    }
    const struct gv_origin *origin = gv_vector_find(&gossip->vector, batch->origin, batch->boot_id);
    const struct gv_peer *peer = gv_members_find(gossip, batch->origin);
    return gv_pull_has_requested_log(gossip, session, origin) ||
           (peer != NULL && peer->member.boot_id == batch->boot_id &&
            gv_detours_expects(gossip, peer));
}

bool gv_relay_accepts_node_state(const struct gv_gossip *gossip,
                                 const struct gv_peer_session *session, const struct gv_peer *peer)
{
    return peer == session->peer || gv_relay_may_be_active(gossip) ||
           gv_pull_has_requested_node_state(gossip, session, peer) ||
           gv_detours_expects(gossip, peer);
}

void gv_relay_forward_batch(struct gv_gossip *gossip, struct gv_origin *origin,
                            const struct gv_peer_session *from, const Mesh__Batch *batch)
{
    uint64_t last = batch->first + batch->n_operations - 1;
    origin->from_session = from->id;
    gv_batch_cache_keep(&gossip->relay.batch_cache, origin, batch->first, last, gossip->received,
                        gossip->now.now_ms);
    /* Only one run above a gap is remembered, so two such batches look new in turns. While the
     * tree has circles, they would multiply until the gap closes. */
    bool may_be_repeated = last > origin->applied && last <= origin->relayed_last;
    origin->relayed_last = last > origin->relayed_last ? last : origin->relayed_last;
    if (gv_neighbours_is_relaying(gossip) && !may_be_repeated) {
        gv_relay_forward(gossip, from);
    } else if (!may_be_repeated) {
        gv_detours_forward_batch(gossip, from, origin->boot_id);
    }
}

void gv_relay_forward(struct gv_gossip *gossip, const struct gv_peer_session *from)
{
    struct gv_slice copy = {0};
    for (uint32_t i = 0; i < gv_sessions_count(gossip); i++) {
        struct gv_peer_session *session = gv_sessions_at(gossip, i);
        if (session == from || !session->has_state || session->peer == from->peer ||
            !gv_spanning_tree_is_eager(gossip, session)) {
            continue;
        }
        if (gv_wire_backlog(session) >= gossip->options.session_queue_bytes) {
            gossip->counters.queue_overflows += 1;
            gv_relay_announce_soon(gossip, session); /* it pulls what it was not sent */
            continue;
        }
        if (!gv_wire_send_bytes(gossip, session, gossip->received, &copy)) {
            return;
        }
        gossip->counters.batches_relayed += 1;
    }
}

/* ---- announce ----------------------------------------------------------------------------------
 */

static void send_announce(struct gv_gossip *gossip, struct gv_peer_session *session,
                          Mesh__Announce *announce)
{
    if (announce->n_logs + announce->n_sayers == 0) {
        return;
    }
    Mesh__Message message = GV_MESSAGE(ANNOUNCE, announce, announce);
    gossip->counters.announcements_sent += 1;
    gv_wire_send(gossip, session, &message);
}

/* The logs that have moved since the last announcement to this session; returns how many. */
static size_t announce_logs(struct gv_gossip *gossip, struct gv_peer_session *session)
{
    Mesh__Announce announce = MESH__ANNOUNCE__INIT;
    size_t count = 0, room = gossip->vector.count;
    gv_arena_reset(&gossip->scratch);
    room = room < GV_VECTOR_MAX ? room : GV_VECTOR_MAX;
    announce.logs = gv_arena_take_raw(&gossip->scratch, (room + 1) * sizeof *announce.logs);
    announce.applied = gv_arena_take_raw(&gossip->scratch, (room + 1) * sizeof *announce.applied);
    if (announce.logs == NULL || announce.applied == NULL) {
        return 0;
    }
    const struct gv_origin *origin = gossip->vector.newest;
    for (; origin != NULL && origin->round > session->relay.log_round && count < room;
         origin = origin->older) {
        uint64_t applied =
            origin == gossip->own_log ? gv_replication_flushed(gossip) : origin->applied;
        if (applied > 0 && !origin->forgotten && origin->from_session != session->id) {
            announce.logs[count] = origin->boot_id;
            announce.applied[count] = applied;
            count += 1;
        }
    }
    session->relay.log_round = gossip->vector.round;
    announce.n_logs = count;
    announce.n_applied = count;
    send_announce(gossip, session, &announce);
    return count;
}

/* The node states that have changed since the last announcement to this session. */
static void announce_node_states(struct gv_gossip *gossip, struct gv_peer_session *session)
{
    Mesh__Announce announce = MESH__ANNOUNCE__INIT;
    size_t count = 0, room = gv_members_count(gossip);
    gv_arena_reset(&gossip->scratch);
    announce.sayers = gv_arena_take_raw(&gossip->scratch, room * sizeof *announce.sayers);
    announce.said = gv_arena_take_raw(&gossip->scratch, room * sizeof *announce.said);
    if (announce.sayers == NULL || announce.said == NULL) {
        return;
    }
    for (uint32_t i = 0; i < gv_members_count(gossip) && count < GV_VECTOR_MAX; i++) {
        const struct gv_peer *peer = gv_members_at(gossip, i);
        uint64_t sequence = peer->records.sequence;
        if (peer->records.round > session->relay.state_round && sequence > 0 &&
            peer != session->peer && peer->member.status <= GV_MEMBER_SUSPECT) {
            announce.sayers[count] = peer->member.boot_id;
            announce.said[count] = sequence;
            count += 1;
        }
    }
    session->relay.state_round = gossip->nodes.round;
    announce.n_sayers = count;
    announce.n_said = count;
    send_announce(gossip, session, &announce);
}

static bool can_announce_to(const struct gv_gossip *gossip, const struct gv_peer_session *session)
{
    return session->has_state && gv_wire_backlog(session) < gossip->options.session_queue_bytes;
}

void gv_relay_announce_soon(struct gv_gossip *gossip, struct gv_peer_session *session)
{
    uint64_t soon_ms = gossip->now.now_ms + ANNOUNCE_FAST_MS;
    session->relay.hastened_at_ms = gossip->now.now_ms;
    if (soon_ms < gossip->relay.announce_at_ms) {
        gossip->relay.announce_at_ms = soon_ms;
    }
}

void gv_relay_announce_again(struct gv_peer_session *session)
{
    session->relay.log_round = 0;
}

void gv_relay_announce_all_again(struct gv_gossip *gossip)
{
    gossip->relay.announced_round = 0;
    for (uint32_t i = 0; i < gv_sessions_count(gossip); i++) {
        gv_sessions_at(gossip, i)->relay.log_round = 0;
        gv_sessions_at(gossip, i)->relay.state_round = 0;
    }
}

void gv_relay_session_opened(struct gv_gossip *gossip, struct gv_peer_session *session)
{
    session->relay.log_round = gossip->vector.round;
}

/* The pause doubles: it is as long as the time from the haste to the last announcement. */
static uint64_t announce_due_ms(const struct gv_gossip *gossip,
                                const struct gv_peer_session *session)
{
    uint64_t last_ms = session->relay.announced_at_ms, pause_ms = ANNOUNCE_FAST_MS;
    if (last_ms > session->relay.hastened_at_ms && gv_spanning_tree_is_connected(gossip)) {
        pause_ms = last_ms - session->relay.hastened_at_ms;
        pause_ms = pause_ms > ANNOUNCE_FAST_MS ? pause_ms : ANNOUNCE_FAST_MS;
        pause_ms = pause_ms < ANNOUNCE_MS ? pause_ms : ANNOUNCE_MS;
    }
    return last_ms == 0 ? gossip->now.now_ms : last_ms + pause_ms;
}

static void announce_moved_logs(struct gv_gossip *gossip)
{
    struct gv_batch_relay *relay = &gossip->relay;
    uint64_t now_ms = gossip->now.now_ms, next_ms = now_ms + ANNOUNCE_MS;
    size_t most_logs = 0;
    bool is_complete = true;
    for (uint32_t i = 0; i < gv_sessions_count(gossip); i++) {
        struct gv_peer_session *session = gv_sessions_at(gossip, i);
        if (session->relay.log_round == gossip->vector.round || !can_announce_to(gossip, session)) {
            continue;
        }
        uint64_t due_ms = announce_due_ms(gossip, session);
        if (now_ms >= due_ms) {
            size_t count = announce_logs(gossip, session);
            session->relay.announced_at_ms = now_ms;
            most_logs = count > most_logs ? count : most_logs;
        } else {
            is_complete = false;
            next_ms = due_ms < next_ms ? due_ms : next_ms;
        }
    }
    uint64_t earliest_ms = now_ms + ANNOUNCE_FAST_MS + most_logs * ANNOUNCE_PER_LOG_US / 1000;
    relay->announced_round = is_complete ? gossip->vector.round : relay->announced_round;
    relay->announce_at_ms = is_complete || next_ms < earliest_ms ? earliest_ms : next_ms;
}

static void tick_announcements(struct gv_gossip *gossip)
{
    struct gv_batch_relay *relay = &gossip->relay;
    uint64_t now_ms = gossip->now.now_ms;
    if (relay->announced_round < gossip->vector.round && now_ms >= relay->announce_at_ms) {
        announce_moved_logs(gossip);
    }
    if (now_ms < relay->announce_state_at_ms) {
        return;
    }
    relay->announce_state_at_ms = now_ms + ANNOUNCE_STATE_MS;
    for (uint32_t i = 0; i < gv_sessions_count(gossip); i++) {
        struct gv_peer_session *session = gv_sessions_at(gossip, i);
        if (session->relay.state_round < gossip->nodes.round && can_announce_to(gossip, session)) {
            announce_node_states(gossip, session);
        }
    }
}

void gv_relay_check_own_position(struct gv_gossip *gossip, uint64_t claimed)
{
    if (claimed > gv_replication_last(gossip)) {
        gv_clock_check_note_forged_log(gossip);
        gv_member_auth_reject(gossip, gossip->self->member.name);
        gv_anti_entropy_expect_divergence(gossip);
    }
}

static void send_range_gone(struct gv_gossip *gossip, struct gv_peer_session *session,
                            uint64_t boot_id)
{
    Mesh__RangeGone gone = MESH__RANGE_GONE__INIT;
    gone.boot_id = boot_id;
    gv_wire_send(gossip, session, &GV_MESSAGE(RANGE_GONE, range_gone, &gone));
}

/* The peer gets the cached batches that overlap the range, as they came. If they do not cover it,
 * the rest is gone. */
void gv_relay_on_range_request(struct gv_gossip *gossip, struct gv_peer_session *session,
                               const Mesh__RangeRequest *request)
{
    const struct gv_origin *origin = gv_log_gc_find_boot(gossip, request->boot_id);
    const struct gv_cached_batch *found[GV_BATCH_CACHE_LOOK_MAX];
    gv_relay_announce_soon(gossip, session); /* an announcement reached it before the tree did */
    if (origin == NULL) {
        return;
    }
    uint64_t covered = request->first - 1;
    uint32_t count = gv_batch_cache_find(origin, request->first, request->last, found);
    for (uint32_t i = 0; i < count; i++) {
        const struct gv_cached_batch *batch = found[i];
        struct gv_slice copy = {0};
        if (gv_wire_backlog(session) >= gossip->options.session_queue_bytes ||
            !gv_wire_send_bytes(gossip, session, gv_slice_of(batch->bytes, batch->len), &copy)) {
            return; /* it requests the rest again */
        }
        covered = batch->first <= covered + 1 && batch->last > covered ? batch->last : covered;
        gossip->counters.ranges_sent += 1;
    }
    uint64_t available = origin->applied < request->last ? origin->applied : request->last;
    if (covered < available) {
        send_range_gone(gossip, session, request->boot_id);
    }
}

void gv_relay_expire(struct gv_gossip *gossip, uint64_t before_ms)
{
    gv_batch_cache_expire(&gossip->relay.batch_cache, before_ms);
}

void gv_relay_tick(struct gv_gossip *gossip)
{
    if (gv_neighbours_is_relaying(gossip) && !gossip->leaving && !gossip->stopped) {
        tick_announcements(gossip);
    }
}

uint64_t gv_relay_wake_at(const struct gv_gossip *gossip)
{
    bool has_moved = gossip->relay.announced_round < gossip->vector.round;
    return gv_neighbours_is_relaying(gossip) && has_moved ? gossip->relay.announce_at_ms
                                                          : GV_NEVER_MS;
}
