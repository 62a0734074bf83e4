/*
 * replication.c - see replication.h.
 *
 *     new operations        --Batch--> every session whose peer has all before them
 *     `sent` behind the log --Batch--> ranges from the log, while the session's queue is short
 *     older than the log    --RangeGone--> the peer takes a snapshot
 *
 * The receiver checks the place of every batch in the origin's sequence, and requests what is
 * missing.
 */
#include "gossip/gossip_internal.h"
#include "grapevine/base/assert.h"

#define REQUEST_SPACING_MS 1000
#define FEED_MESSAGES_MAX  16 /* per session and event */

enum gv_err gv_replication_init(struct gv_gossip *gossip)
{
    return gv_oplog_init(&gossip->replication.log, gossip->options.log_operations,
                         gossip->options.log_bytes);
}

void gv_replication_deinit(struct gv_gossip *gossip)
{
    gv_oplog_deinit(&gossip->replication.log);
}

uint64_t gv_replication_flushed(const struct gv_gossip *gossip)
{
    return gossip->replication.flushed;
}

uint64_t gv_replication_last(const struct gv_gossip *gossip)
{
    return gossip->replication.log.last;
}

uint64_t gv_replication_sent(const struct gv_peer_session *session)
{
    return session->replication.sent;
}

void gv_replication_wake(struct gv_gossip *gossip)
{
    gossip->replication.has_backlog = true;
}

void gv_replication_skip_all(struct gv_gossip *gossip)
{
    for (uint32_t i = 0; i < gv_sessions_count(gossip); i++) {
        gv_sessions_at(gossip, i)->replication.sent = gossip->replication.flushed;
    }
    gv_replication_wake(gossip);
}

/* ---- out ---------------------------------------------------------------------------------------
 */

enum gv_err gv_replication_append(struct gv_gossip *gossip,
                                  const struct gv_gossip_operation *operation)
{
    struct gv_oplog *log = &gossip->replication.log;
    enum gv_err err = gv_oplog_append(log, operation, gossip->now.now_ms);
    if (err == GV_OK) {
        gv_origin_raise(gossip->own_log, log->last);
        gv_origin_stamp(gossip->own_log, log->last, operation->stamp);
        gossip->counters.operations_published += 1;
    }
    return err;
}

void gv_replication_expire(struct gv_gossip *gossip, uint64_t before_ms)
{
    gv_oplog_expire(&gossip->replication.log, before_ms);
}

/* Pack operations from `first` on; returns the last sequence in the batch, 0: out of memory. */
static uint64_t make_batch(struct gv_gossip *gossip, uint64_t first, uint64_t last,
                           size_t max_bytes, Mesh__Batch *batch)
{
    gv_arena_reset(&gossip->scratch);
    mesh__batch__init(batch);
    batch->origin = gossip->self->member.name;
    batch->boot_id = gossip->self->member.boot_id;
    return gv_oplog_pack(&gossip->replication.log, &gossip->scratch, first, last, max_bytes, batch);
}

/*
 * To every session that has everything up to `before`; relaying, along the tree. A session with a
 * full queue is left behind, and is fed from the log when its queue has drained.
 */
static void broadcast_batch(struct gv_gossip *gossip, Mesh__Message *message, uint64_t before,
                            uint64_t last)
{
    bool is_relaying = gv_neighbours_is_relaying(gossip);
    struct gv_slice packed = {0};
    for (uint32_t i = 0; i < gv_sessions_count(gossip); i++) {
        struct gv_peer_session *session = gv_sessions_at(gossip, i);
        bool is_next = is_relaying ? gv_spanning_tree_is_eager(gossip, session)
                                   : session->replication.sent == before;
        session->replication.sent = is_relaying ? last : session->replication.sent;
        if (!session->has_state || !is_next || gossip->stopped) {
            continue;
        }
        if (gv_wire_backlog(session) >= gossip->options.session_queue_bytes) {
            gossip->counters.queue_overflows += 1;
            continue;
        }
        if (!gv_wire_send_shared(gossip, session, message, &packed)) {
            return; /* all are left behind */
        }
        session->replication.sent = last;
        gossip->counters.batches_sent += 1;
    }
}

void gv_replication_flush(struct gv_gossip *gossip, bool at_once)
{
    struct gv_replication *replication = &gossip->replication;
    struct gv_oplog *log = &replication->log;
    if (replication->flushed + 1 < log->oldest) {
        replication->flushed =
            log->oldest - 1; /* the log holds less than a batch: peers see a gap */
    }
    while (replication->flushed < log->last) {
        uint64_t first = replication->flushed + 1;
        bool is_due = at_once || gossip->now.now_ms >=
                                     replication->flushed_at_ms + gossip->options.batch_interval_ms;
        size_t batch_bytes = gossip->options.batch_bytes;
        if (!is_due && gv_oplog_bytes_from(log, first, batch_bytes) < batch_bytes) {
            return;
        }
        Mesh__Batch batch;
        uint64_t last = make_batch(gossip, first, log->last, batch_bytes, &batch);
        if (last == 0) {
            return; /* out of memory: tried again at the next event */
        }
        broadcast_batch(gossip, &GV_MESSAGE(BATCH, batch, &batch), replication->flushed, last);
        replication->flushed = last;
        replication->flushed_at_ms = gossip->now.now_ms;
        gv_origin_touch(gossip->own_log); /* to be announced */
        gv_replication_wake(gossip);
    }
}

/* Is there something for this session besides what is new? */
static bool is_behind(const struct gv_gossip *gossip, const struct gv_peer_session *session)
{
    return session->has_state &&
           (session->replication.range_next != 0 || gv_snapshot_is_sending(session) ||
            session->replication.sent < gossip->replication.flushed);
}

uint64_t gv_replication_wake_at(const struct gv_gossip *gossip)
{
    const struct gv_replication *replication = &gossip->replication;
    uint64_t at_ms = GV_NEVER_MS;
    if (replication->flushed < replication->log.last) {
        at_ms = replication->flushed_at_ms + gossip->options.batch_interval_ms;
    }
    for (uint32_t i = 0; replication->has_backlog && i < gv_sessions_count(gossip); i++) {
        const struct gv_peer_session *session = gv_sessions_at(gossip, i);
        if (is_behind(gossip, session) && gv_wire_queued(session) < GV_FEED_QUEUE_BYTES) {
            return gossip->now.now_ms < at_ms ? gossip->now.now_ms : at_ms;
        }
    }
    return at_ms;
}

static void send_range_gone(struct gv_gossip *gossip, struct gv_peer_session *session)
{
    Mesh__RangeGone gone = MESH__RANGE_GONE__INIT;
    gone.boot_id = gossip->self->member.boot_id;
    gone.oldest = gossip->replication.log.oldest;
    gv_wire_send(gossip, session, &GV_MESSAGE(RANGE_GONE, range_gone, &gone));
}

/* Send one message with our log from *next on, and advance *next; false: out of memory. */
static bool send_range(struct gv_gossip *gossip, struct gv_peer_session *session, uint64_t *next,
                       uint64_t last)
{
    if (*next < gossip->replication.log.oldest) {
        send_range_gone(gossip, session);
        *next = last + 1;
        return true;
    }
    Mesh__Batch batch;
    uint64_t reached = make_batch(gossip, *next, last, GV_RANGE_BYTES, &batch);
    if (reached == 0) {
        return false;
    }
    gv_wire_send(gossip, session, &GV_MESSAGE(BATCH, batch, &batch));
    gossip->counters.ranges_sent += 1;
    *next = reached + 1;
    return true;
}

void gv_replication_feed(struct gv_gossip *gossip, struct gv_peer_session *session)
{
    struct gv_replication_session *state = &session->replication;
    uint64_t flushed = gossip->replication.flushed;
    if (!is_behind(gossip, session)) {
        return;
    }
    for (uint32_t i = 0; i < FEED_MESSAGES_MAX && gv_wire_backlog(session) < GV_FEED_QUEUE_BYTES;
         i++) {
        if (state->range_next != 0) {
            if (!send_range(gossip, session, &state->range_next, state->range_last)) {
                return;
            }
            if (state->range_next > state->range_last) {
                state->range_next = 0;
                state->range_last = 0;
            }
        } else if (state->sent < flushed) {
            uint64_t next = state->sent + 1;
            if (!send_range(gossip, session, &next, flushed)) {
                return;
            }
            state->sent = next - 1;
        } else {
            break;
        }
    }
    gv_snapshot_feed(gossip, session);
}

void gv_replication_feed_all(struct gv_gossip *gossip)
{
    if (!gv_wire_has_sent(gossip) && !gossip->replication.has_backlog) {
        return;
    }
    gossip->replication.has_backlog = false;
    for (uint32_t i = gv_sessions_count(gossip); i-- > 0;) {
        struct gv_peer_session *session = gv_sessions_at(gossip, i);
        gv_replication_feed(gossip, session);
        if (is_behind(gossip, session)) {
            gv_replication_wake(gossip);
        }
        if (gv_wire_backlog(session) > 2 * gossip->options.session_queue_bytes) {
            gossip->counters.queue_overflows += 1;
            gv_sessions_close(gossip, session, "queue full");
        }
    }
}

/* ---- positions of the peers in our log ---------------------------------------------------------
 */

uint64_t gv_replication_announce(struct gv_gossip *gossip, struct gv_peer_session *session)
{
    session->replication.announced = gossip->replication.flushed;
    return session->replication.announced;
}

void gv_replication_on_state(struct gv_gossip *gossip, struct gv_peer_session *session,
                             const Mesh__State *state)
{
    const struct gv_member *self = &gossip->self->member;
    uint64_t flushed = gossip->replication.flushed;
    uint64_t sent = 0;
    if (gv_neighbours_is_relaying(gossip)) {
        sent = flushed; /* it pulls what it lacks */
    } else if (!state->synced) {
        sent = session->replication.announced; /* a snapshot brings it what is older */
    } else {
        for (size_t i = 0; i < state->n_positions; i++) {
            const Mesh__Position *position = state->positions[i];
            if (position->boot_id == self->boot_id && strcmp(position->node, self->name) == 0) {
                sent = position->applied < flushed ? position->applied : flushed;
            }
        }
    }
    session->replication.sent = sent;
    gv_replication_wake(gossip);
}

void gv_replication_on_range_request(struct gv_gossip *gossip, struct gv_peer_session *session,
                                     const Mesh__RangeRequest *request)
{
    struct gv_replication_session *state = &session->replication;
    uint64_t flushed = gossip->replication.flushed;
    uint64_t last = request->last < flushed ? request->last : flushed;
    if (request->boot_id != gossip->self->member.boot_id || request->first > last) {
        return;
    }
    gv_replication_wake(gossip);
    if (state->range_next == 0) {
        state->range_next = request->first;
        state->range_last = last;
    } else {
        state->range_next = request->first < state->range_next ? request->first : state->range_next;
        state->range_last = last > state->range_last ? last : state->range_last;
    }
    gv_replication_feed(gossip, session);
}

/* ---- in ----------------------------------------------------------------------------------------
 */

void gv_replication_apply(struct gv_gossip *gossip, struct gv_origin *origin, uint64_t sequence,
                          const struct gv_gossip_operation *operation)
{
    if (gv_clock_check_is_ahead(gossip, operation->stamp)) {
        gv_clock_check_note_refused(gossip, origin);
        return;
    }
    if (origin != NULL) {
        gv_origin_stamp(origin, sequence, operation->stamp);
    }
    gossip->store.apply(gossip->store.owner, operation);
}

static void apply_batch(struct gv_gossip *gossip, struct gv_origin *origin,
                        const struct gv_peer_session *session, const Mesh__Batch *batch)
{
    uint64_t known = gv_origin_advance(origin, batch->first, batch->n_operations);
    gossip->counters.operations_duplicate += known;
    gossip->counters.operations_applied += batch->n_operations - known;
    for (uint64_t i = known; i < batch->n_operations; i++) {
        struct gv_gossip_operation operation;
        gv_operation_in(batch->operations[i], batch->keys, batch->workers, &operation);
        gv_replication_apply(gossip, origin, batch->first + i, &operation);
    }
    if (known < batch->n_operations) {
        gv_relay_forward_batch(gossip, origin, session, batch);
    }
}

void gv_replication_on_batch(struct gv_gossip *gossip, struct gv_peer_session *session,
                             const Mesh__Batch *batch)
{
    gossip->counters.batches_received += 1;
    bool is_direct = session->boot_id == batch->boot_id &&
                     strcmp(session->peer->member.name, batch->origin) == 0;
    /* In a small mesh a log comes from its own node, or because we asked for it. Otherwise a member
     * could end another node's log, or skip a part of it. */
    if (!is_direct && !gv_relay_accepts_batch(gossip, session, batch)) {
        gv_member_auth_reject(gossip, batch->origin);
        return;
    }
    struct gv_origin *origin = gv_log_gc_open(gossip, batch->origin, batch->boot_id);
    if (origin == NULL || origin == gossip->own_log) {
        gossip->counters.operations_duplicate += batch->n_operations;
        return;
    }
    apply_batch(gossip, origin, session, batch);
    uint64_t first, last;
    if (!gv_origin_gap(origin, &first, &last)) {
        return;
    }
    bool comes_by_snapshot = !gossip->synced || gv_snapshot_is_receiving(gossip);
    if (gv_neighbours_is_relaying(gossip) || !is_direct) {
        gv_pull_log(gossip, origin, last, session, true);
    } else if (!comes_by_snapshot) {
        gv_replication_request_range(gossip, session, first, last);
    }
}

void gv_replication_request_range(struct gv_gossip *gossip, struct gv_peer_session *session,
                                  uint64_t first, uint64_t last)
{
    struct gv_replication_session *state = &session->replication;
    uint64_t now_ms = gossip->now.now_ms;
    GV_ASSERT(first <= last);
    if (state->asked_at_ms != 0 && now_ms < state->asked_at_ms + REQUEST_SPACING_MS) {
        return;
    }
    state->asked_at_ms = now_ms;
    Mesh__RangeRequest request = MESH__RANGE_REQUEST__INIT;
    request.boot_id = session->boot_id;
    request.first = first;
    request.last = last;
    gv_wire_send(gossip, session, &GV_MESSAGE(RANGE_REQUEST, range_request, &request));
}

void gv_gossip_flush(struct gv_gossip *gossip, struct gv_now now)
{
    gv_wire_begin(gossip, now);
    gv_replication_flush(gossip, true);
}
