/*
 * pull.c - see pull.h.
 *
 * An announcement often arrives before the data itself, which takes the longer way along the tree.
 * So the first request waits a moment.
 */
#include "gossip/gossip_internal.h"

#define LOG_PATIENCE_MS     100 /* announced operations may still come along the tree */
#define LOG_RETRY_MS        500
#define LOG_REQUESTS_MAX    6   /* after that, the digests find what is missing */
#define STATE_PATIENCE_MS   300 /* the same for an announced node state */
#define STATE_RETRY_MS      2000
#define STATE_REQUESTS_MAX  6     /* a member may announce what nobody has */
#define ANSWER_MS           10000 /* an answer that comes later was not asked for */
#define SNAPSHOT_TOGETHER_S 60    /* logs that end this close in time share one snapshot */

void gv_pull_init(struct gv_gossip *gossip)
{
    gossip->pull.logs_at_ms = GV_NEVER_MS;
}

/* ---- logs --------------------------------------------------------------------------------------
 */

static bool is_source(const struct gv_origin *origin, const struct gv_peer_session *session)
{
    for (uint32_t i = 0; i < GV_SOURCES_MAX; i++) {
        if (origin->pull.sources[i] == session->id) {
            return true;
        }
    }
    return false;
}

static void add_source(struct gv_origin *origin, uint64_t session)
{
    for (uint32_t i = 0; i < GV_SOURCES_MAX; i++) {
        if (origin->pull.sources[i] == session || origin->pull.sources[i] == 0) {
            origin->pull.sources[i] = session;
            return;
        }
    }
    origin->pull.sources[session % GV_SOURCES_MAX] = session;
}

void gv_pull_log(struct gv_gossip *gossip, struct gv_origin *origin, uint64_t upto,
                 const struct gv_peer_session *source, bool is_patient)
{
    uint64_t now_ms = gossip->now.now_ms;
    if (origin == gossip->own_log || upto <= origin->applied || origin->forgotten) {
        return;
    }
    if (!origin->pull.is_active) {
        origin->pull.is_active = true;
        origin->pull.upto = upto;
        origin->pull.due_ms = is_patient ? now_ms + LOG_PATIENCE_MS : now_ms;
        origin->pull.asked_at_ms = 0;
        origin->pull.ask_count = 0;
        memset(origin->pull.sources, 0, sizeof origin->pull.sources);
        origin->pull.next = gossip->vector.pulled;
        gossip->vector.pulled = origin;
    }
    origin->pull.upto = upto > origin->pull.upto ? upto : origin->pull.upto;
    add_source(origin, source->id);
    if (origin->pull.due_ms < gossip->pull.logs_at_ms) {
        gossip->pull.logs_at_ms = origin->pull.due_ms;
    }
}

/* Request the missing range from the next source; false: none is left. */
static bool request_range(struct gv_gossip *gossip, struct gv_origin *origin)
{
    struct gv_peer_session *source = NULL;
    for (uint32_t i = 0; i < GV_SOURCES_MAX && source == NULL; i++) {
        uint64_t id = origin->pull.sources[(origin->pull.ask_count + i) % GV_SOURCES_MAX];
        source = id == 0 ? NULL : gv_sessions_find(gossip, id);
    }
    if (source == NULL || origin->pull.ask_count == LOG_REQUESTS_MAX) {
        return false;
    }
    uint64_t first = origin->applied + 1, last = origin->pull.upto, gap_first, gap_last;
    if (gv_origin_gap(origin, &gap_first, &gap_last) && gap_last < last) {
        last = gap_last;
    }
    Mesh__RangeRequest request = MESH__RANGE_REQUEST__INIT;
    request.boot_id = origin->boot_id;
    request.first = first;
    request.last = last;
    gv_wire_send(gossip, source, &GV_MESSAGE(RANGE_REQUEST, range_request, &request));
    gossip->counters.ranges_pulled += 1;
    origin->pull.ask_count += 1;
    origin->pull.asked_at_ms = gossip->now.now_ms;
    return true;
}

/* When the log is requested next. */
static uint64_t request_due_ms(const struct gv_origin *origin)
{
    return origin->pull.asked_at_ms == 0 ? origin->pull.due_ms
                                         : origin->pull.asked_at_ms + LOG_RETRY_MS;
}

static void tick_logs(struct gv_gossip *gossip)
{
    struct gv_pull *pull = &gossip->pull;
    uint64_t now_ms = gossip->now.now_ms;
    if (now_ms < pull->logs_at_ms) {
        return;
    }
    /* A snapshot on its way brings most of what is missing. */
    bool is_waiting = !gossip->synced || gv_snapshot_is_receiving(gossip);
    pull->logs_at_ms = is_waiting ? now_ms + LOG_PATIENCE_MS : GV_NEVER_MS;
    for (struct gv_origin **link = &gossip->vector.pulled; *link != NULL;) {
        struct gv_origin *origin = *link;
        bool is_over = origin->applied >= origin->pull.upto || origin->forgotten;
        if (!is_over && !is_waiting && now_ms >= request_due_ms(origin) &&
            !request_range(gossip, origin)) {
            is_over = true;
            gv_log_gc_abandon_gap(gossip, origin);
        }
        if (is_over) {
            origin->pull.is_active = false;
            *link = origin->pull.next;
            origin->pull.next = NULL;
            continue;
        }
        if (!is_waiting && request_due_ms(origin) < pull->logs_at_ms) {
            pull->logs_at_ms = request_due_ms(origin);
        }
        link = &origin->pull.next;
    }
}

/* The log of an announced boot, created when a member runs under it. NULL: unknown. */
static struct gv_origin *open_boot(struct gv_gossip *gossip, uint64_t boot_id)
{
    struct gv_origin *origin = gv_log_gc_find_boot(gossip, boot_id);
    const struct gv_peer *peer = origin == NULL ? gv_members_find_boot(gossip, boot_id) : NULL;
    return peer == NULL ? origin : gv_log_gc_open(gossip, peer->member.name, boot_id);
}

bool gv_pull_has_requested_log(const struct gv_gossip *gossip,
                               const struct gv_peer_session *session,
                               const struct gv_origin *origin)
{
    return origin != NULL && origin->pull.asked_at_ms != 0 &&
           gossip->now.now_ms < origin->pull.asked_at_ms + ANSWER_MS && is_source(origin, session);
}

/* Logs that end a little earlier are likely to lack something too. One snapshot shall cover them,
 * because the next one would have to wait for seconds. */
static uint32_t include_older_logs(const struct gv_gossip *gossip, uint32_t since_stamp)
{
    uint32_t least = since_stamp;
    for (uint32_t i = 0; i < gossip->vector.count; i++) {
        const struct gv_origin *origin = gossip->vector.origins[i];
        uint32_t stamp = gv_snapshot_since_stamp(origin);
        bool is_included = origin != gossip->own_log && origin->applied > 0 && !origin->forgotten &&
                           stamp < since_stamp && since_stamp - stamp <= SNAPSHOT_TOGETHER_S;
        least = is_included && stamp < least ? stamp : least;
    }
    return least;
}

void gv_pull_on_range_gone(struct gv_gossip *gossip, struct gv_peer_session *session,
                           const Mesh__RangeGone *gone)
{
    /* A node takes one snapshot at a time, so one over a link that stalls would keep out all
     * others. */
    if (gv_detours_is_sound(gossip, session->peer)) {
        return;
    }
    const struct gv_origin *origin = gv_log_gc_find_boot(gossip, gone->boot_id);
    uint32_t since_stamp = gv_snapshot_since_stamp(origin);
    for (const struct gv_origin *other = gossip->vector.pulled; other != NULL;
         other = other->pull.next) {
        uint32_t stamp = gv_snapshot_since_stamp(other);
        if (other->applied < other->pull.upto && stamp < since_stamp) {
            since_stamp = stamp;
        }
    }
    gv_snapshot_request(gossip, session, include_older_logs(gossip, since_stamp));
}

/* ---- node states -------------------------------------------------------------------------------
 */

/* `source` has the node state of `peer` up to `sequence`; request it after `patience_ms`. */
static void pull_node_state(struct gv_gossip *gossip, struct gv_peer *peer, uint64_t sequence,
                            const struct gv_peer_session *source, uint64_t patience_ms)
{
    struct gv_pull_peer *state = &peer->pull;
    if (state->wanted <= peer->records.sequence) {
        state->wanted_at_ms = gossip->now.now_ms + patience_ms;
    }
    if (sequence > state->wanted) {
        state->wanted = sequence;
        state->ask_count = 0;
    }
    state->source = source->id;
    if (!gossip->pull.is_pulling_states || state->wanted_at_ms < gossip->pull.states_at_ms) {
        gossip->pull.states_at_ms = state->wanted_at_ms;
    }
    gossip->pull.is_pulling_states = true;
}

void gv_pull_node_state(struct gv_gossip *gossip, struct gv_peer_session *session,
                        uint64_t sequence)
{
    pull_node_state(gossip, session->peer, sequence, session, 0);
}

void gv_pull_resume_node_state(struct gv_gossip *gossip, const struct gv_peer *peer)
{
    if (peer->pull.wanted > peer->records.sequence) {
        gossip->pull.is_pulling_states = true;
        gossip->pull.states_at_ms = gossip->now.now_ms;
    }
}

void gv_pull_has_node_state(struct gv_peer *peer)
{
    peer->pull.wanted = 0;
}

static void request_node_state(struct gv_gossip *gossip, struct gv_peer *peer,
                               struct gv_peer_session *source)
{
    Mesh__StateRequest request = MESH__STATE_REQUEST__INIT;
    peer->pull.asked_at_ms = gossip->now.now_ms;
    peer->pull.ask_count += 1;
    peer->pull.source = source->id;
    request.boot_id = peer->member.boot_id;
    gv_wire_send(gossip, source, &GV_MESSAGE(STATE_REQUEST, state_request, &request));
}

/*
 * The session that announced it last, if that is still open; else the node itself; else any other
 * session, because its peer may have it by now. NULL: none is open.
 */
static struct gv_peer_session *find_state_source(const struct gv_gossip *gossip,
                                                 const struct gv_peer *peer)
{
    struct gv_peer_session *source = gv_sessions_find(gossip, peer->pull.source);
    source = source != NULL ? source : peer->session;
    if (source == NULL && gv_relay_may_be_active(gossip) && gv_sessions_count(gossip) > 0) {
        source = gv_sessions_at(gossip, peer->pull.ask_count % gv_sessions_count(gossip));
    }
    return source;
}

/* A node state is announced once, and the session that the request or the answer takes may close:
 * so it is requested until it has come. */
static void tick_node_states(struct gv_gossip *gossip)
{
    struct gv_pull *pull = &gossip->pull;
    uint64_t now_ms = gossip->now.now_ms;
    if (!pull->is_pulling_states || now_ms < pull->states_at_ms) {
        return;
    }
    pull->is_pulling_states = false;
    pull->states_at_ms = now_ms + STATE_PATIENCE_MS;
    for (uint32_t i = 0; i < gv_members_count(gossip); i++) {
        struct gv_peer *peer = gv_members_at(gossip, i);
        if (peer->pull.wanted <= peer->records.sequence || peer->member.status >= GV_MEMBER_DEAD) {
            continue;
        }
        if (now_ms >= peer->pull.wanted_at_ms) {
            struct gv_peer_session *source = find_state_source(gossip, peer);
            if (source == NULL || peer->pull.ask_count == STATE_REQUESTS_MAX) {
                peer->pull.wanted = 0; /* until it is announced again */
                continue;
            }
            request_node_state(gossip, peer, source);
            peer->pull.wanted_at_ms = now_ms + STATE_RETRY_MS;
        }
        pull->is_pulling_states = true;
    }
}

bool gv_pull_has_requested_node_state(const struct gv_gossip *gossip,
                                      const struct gv_peer_session *session,
                                      const struct gv_peer *peer)
{
    return peer->pull.asked_at_ms != 0 && peer->pull.source == session->id &&
           gossip->now.now_ms < peer->pull.asked_at_ms + ANSWER_MS;
}

/* ---- announcements -----------------------------------------------------------------------------
 */

/* Does the node itself tell us, so that nobody else is to be asked? */
static bool comes_directly(const struct gv_gossip *gossip, const char *name, uint64_t boot_id)
{
    return !gv_relay_may_be_active(gossip) && gv_anti_entropy_hears_origin(gossip, name, boot_id);
}

void gv_pull_on_announce(struct gv_gossip *gossip, struct gv_peer_session *session,
                         const Mesh__Announce *announce)
{
    for (size_t i = 0; i < announce->n_logs; i++) {
        struct gv_origin *origin = open_boot(gossip, announce->logs[i]);
        if (origin == gossip->own_log) {
            gv_relay_check_own_position(gossip, announce->applied[i]);
        }
        if (origin != NULL && !comes_directly(gossip, origin->name, origin->boot_id)) {
            gv_pull_log(gossip, origin, announce->applied[i], session, true);
        }
    }
    for (size_t i = 0; i < announce->n_sayers; i++) {
        struct gv_peer *peer = gv_members_find_boot(gossip, announce->sayers[i]);
        if (peer == NULL || peer == gossip->self || peer->records.sequence >= announce->said[i] ||
            comes_directly(gossip, peer->member.name, peer->member.boot_id)) {
            continue;
        }
        pull_node_state(gossip, peer, announce->said[i], session, STATE_PATIENCE_MS);
    }
}

void gv_pull_tick(struct gv_gossip *gossip)
{
    if (!gossip->leaving && !gossip->stopped) {
        tick_logs(gossip);
        tick_node_states(gossip);
    }
}

uint64_t gv_pull_wake_at(const struct gv_gossip *gossip)
{
    const struct gv_pull *pull = &gossip->pull;
    return pull->is_pulling_states && pull->states_at_ms < pull->logs_at_ms ? pull->states_at_ms
                                                                            : pull->logs_at_ms;
}

void gv_pull_on_node_state(struct gv_gossip *gossip, struct gv_peer_session *session,
                           const Mesh__NodeState *state)
{
    bool is_senders = state->node[0] == '\0';
    struct gv_peer *peer = is_senders ? session->peer : gv_members_find(gossip, state->node);
    uint64_t boot_id = is_senders ? session->boot_id : state->boot_id;
    if (peer == NULL || peer == gossip->self || boot_id != peer->member.boot_id) {
        return; /* of an earlier start */
    }
    if (peer->member.status >= GV_MEMBER_DEAD) {
        if (peer == session->peer) {
            gv_pull_node_state(gossip, session, state->sequence);
        }
        return;
    }
    if (!gv_relay_accepts_node_state(gossip, session, peer)) {
        gv_member_auth_reject(gossip, peer->member.name);
        return;
    }
    bool is_new = gv_node_store_note_sequence(gossip, peer, state);
    if (state->whole && peer == session->peer) {
        gv_pull_has_node_state(peer);
    }
    if (is_new && gv_neighbours_is_relaying(gossip) && !is_senders && !state->whole) {
        gv_relay_forward(gossip, session);
    } else if (!gv_neighbours_is_relaying(gossip) &&
               (peer == session->peer || (is_new && !state->whole))) {
        gv_detours_forward_node_state(gossip, session, peer, state);
    }
    gv_node_store_merge(gossip, peer, state, peer == session->peer);
}

void gv_pull_on_state_request(struct gv_gossip *gossip, struct gv_peer_session *session,
                              const Mesh__StateRequest *request)
{
    struct gv_peer *peer = gv_members_find_boot(gossip, request->boot_id);
    if (peer != NULL) {
        gv_node_store_send_whole(gossip, session, peer);
    }
}
