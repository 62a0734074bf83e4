/*
 * snapshot.c - see snapshot.h.
 *
 * Operations go on over the sessions while a snapshot is sent, so nothing is locked and no log is
 * held back. A node that has just started takes a third of the buckets from each of three donors at
 * once. A donor that closes, or sends nothing for long, is replaced by another one.
 */
#include "gossip/gossip_internal.h"
#include "grapevine/base/assert.h"
#include "grapevine/base/mem.h"

#define CHUNKS_PER_EVENT   8
#define DONOR_TIMEOUT_MS   5000
#define REQUEST_SPACING_MS 2000
#define STAMP_MARGIN_S     120 /* the stamps of a log may be so far out of order */

uint32_t gv_snapshot_since_stamp(const struct gv_origin *origin)
{
    return origin != NULL && origin->stamp > STAMP_MARGIN_S ? origin->stamp - STAMP_MARGIN_S : 0;
}

void gv_snapshot_init(struct gv_gossip *gossip)
{
    gv_intern_init(&gossip->snapshot.keys, GV_DICTIONARY_MAX);
    gv_intern_init(&gossip->snapshot.workers, GV_DICTIONARY_MAX);
}

/* ---- sending -----------------------------------------------------------------------------------
 */

bool gv_snapshot_is_sending(const struct gv_peer_session *session)
{
    return session->snapshot.out.active || session->snapshot.repair.active;
}

void gv_snapshot_on_request(struct gv_gossip *gossip, struct gv_peer_session *session,
                            const Mesh__SnapshotRequest *request)
{
    struct gv_snapshot_out *out = &session->snapshot.out;
    gossip->counters.snapshots_sent += 1;
    *out = (struct gv_snapshot_out){
        .active = true, .id = request->id, .since_stamp = request->since_stamp};
    if (request->n_buckets > 0) {
        out->in_part = true;
        memcpy(out->buckets, request->buckets, sizeof out->buckets);
    }
    gv_replication_wake(gossip);
    gv_snapshot_feed(gossip, session);
}

void gv_snapshot_repair(struct gv_gossip *gossip, struct gv_peer_session *session,
                        struct gv_slice key, const uint64_t buckets[GV_GOSSIP_BUCKETS / 64])
{
    struct gv_snapshot_out *repair = &session->snapshot.repair;
    if (!repair->active) {
        *repair = (struct gv_snapshot_out){.active = true, .is_repair = true, .in_part = true};
        (void)gv_slice_copy_text(key, repair->key, sizeof repair->key);
    } else {
        /* One is on its way: begin it again, with these buckets too. */
        memset(repair->cursor, 0, sizeof repair->cursor);
        if (!gv_slice_is(key, repair->key)) {
            repair->key[0] = '\0';
        }
    }
    for (uint32_t i = 0; i < GV_GOSSIP_BUCKETS / 64; i++) {
        repair->buckets[i] |= buckets[i];
    }
    gv_replication_wake(gossip);
    gv_snapshot_feed(gossip, session);
}

/* The dictionary of the last chunk is not needed any more. Rounds must go on, see intern.h. */
static void reset_dictionary(struct gv_intern *table)
{
    uint64_t round = table->round;
    gv_intern_deinit(table);
    gv_intern_init(table, GV_CHUNK_OPERATIONS + 1);
    table->round = round;
}

static void send_chunk(struct gv_gossip *gossip, struct gv_peer_session *session,
                       struct gv_snapshot_out *out)
{
    Mesh__SnapshotChunk chunk = MESH__SNAPSHOT_CHUNK__INIT;
    bool is_filled;
    gv_arena_reset(&gossip->scratch);
    chunk.id = out->id;
    chunk.number = out->number;
    chunk.mending = out->is_repair;
    if (out->number == 0 && !out->is_repair) {
        chunk.positions = gv_anti_entropy_positions(gossip, &chunk.n_positions);
        is_filled = chunk.positions != NULL;
    } else {
        struct gv_chunk_source source = {&gossip->store, &gossip->scratch, &gossip->snapshot.keys,
                                         &gossip->snapshot.workers};
        is_filled = gv_chunk_fill(&source, out, &chunk);
    }
    if (is_filled) {
        gv_wire_send(gossip, session, &GV_MESSAGE(SNAPSHOT_CHUNK, snapshot_chunk, &chunk));
        out->number += 1;
    }
    out->active = is_filled && !chunk.last;
    reset_dictionary(&gossip->snapshot.keys);
    reset_dictionary(&gossip->snapshot.workers);
}

void gv_snapshot_feed(struct gv_gossip *gossip, struct gv_peer_session *session)
{
    struct gv_snapshot_session *state = &session->snapshot;
    for (uint32_t i = 0; i < CHUNKS_PER_EVENT && gv_wire_backlog(session) < GV_FEED_QUEUE_BYTES &&
                         gv_snapshot_is_sending(session);
         i++) {
        send_chunk(gossip, session, state->out.active ? &state->out : &state->repair);
    }
}

/* ---- receiving ---------------------------------------------------------------------------------
 */

bool gv_snapshot_is_receiving(const struct gv_gossip *gossip)
{
    return gossip->snapshot.in.donor_count > 0;
}

void gv_snapshot_expect(struct gv_peer_session *session, uint64_t sequence)
{
    session->snapshot.expected = sequence;
}

static void free_positions(struct gv_snapshot_donor *donor)
{
    gv_mem_free(GV_MEM_GOSSIP, donor->positions);
    donor->positions = NULL;
    donor->position_count = 0;
}

/* Done, or given up. The next snapshot may be requested after `wait_ms`. */
static void stop_receiving(struct gv_gossip *gossip, uint64_t wait_ms)
{
    struct gv_snapshot_in *in = &gossip->snapshot.in;
    for (uint32_t i = 0; i < in->donor_count; i++) {
        free_positions(&in->donors[i]);
        in->donors[i] = (struct gv_snapshot_donor){0};
    }
    in->donor_count = 0;
    in->not_before_ms = gossip->now.now_ms + wait_ms;
}

void gv_snapshot_deinit(struct gv_gossip *gossip)
{
    stop_receiving(gossip, 0);
    gv_intern_deinit(&gossip->snapshot.keys);
    gv_intern_deinit(&gossip->snapshot.workers);
}

/* The buckets that donor `number` sends: every third one, when there are three. */
static void select_buckets(const struct gv_snapshot_in *in, uint32_t number,
                           uint64_t buckets[GV_GOSSIP_BUCKETS / 64])
{
    memset(buckets, 0, GV_GOSSIP_BUCKETS / 8);
    for (uint32_t bucket = number; bucket < GV_GOSSIP_BUCKETS; bucket += in->donor_count) {
        buckets[bucket / 64] |= UINT64_C(1) << (bucket % 64);
    }
}

/* The peer of this session becomes donor `number`. */
static void request_from(struct gv_gossip *gossip, uint32_t number, struct gv_peer_session *session)
{
    struct gv_snapshot_in *in = &gossip->snapshot.in;
    struct gv_snapshot_donor *donor = &in->donors[number];
    uint64_t buckets[GV_GOSSIP_BUCKETS / 64];
    free_positions(donor);
    in->id += 1;
    *donor = (struct gv_snapshot_donor){
        .session = session->id, .id = in->id, .heard_at_ms = gossip->now.now_ms};
    gossip->counters.snapshots_received += 1;
    Mesh__SnapshotRequest request = MESH__SNAPSHOT_REQUEST__INIT;
    request.id = donor->id;
    request.since_stamp = in->since_stamp;
    if (in->donor_count > 1) {
        select_buckets(in, number, buckets);
        request.buckets = buckets;
        request.n_buckets = GV_GOSSIP_BUCKETS / 64;
    }
    gv_wire_send(gossip, session, &GV_MESSAGE(SNAPSHOT_REQUEST, snapshot_request, &request));
}

/* Is this peer a donor already, over whichever session? Two may be open when they have crossed. */
static bool is_donating(const struct gv_gossip *gossip, const struct gv_peer *peer)
{
    const struct gv_snapshot_in *in = &gossip->snapshot.in;
    for (uint32_t i = 0; i < in->donor_count; i++) {
        const struct gv_snapshot_donor *donor = &in->donors[i];
        const struct gv_peer_session *session =
            donor->session == 0 || donor->done ? NULL : gv_sessions_find(gossip, donor->session);
        if (session != NULL && session->peer == peer) {
            return true;
        }
    }
    return false;
}

/* A random peer that has the state of the cluster and is no donor at the moment, or NULL. */
static struct gv_peer_session *find_donor(struct gv_gossip *gossip)
{
    uint32_t count = gv_sessions_count(gossip);
    if (count == 0) {
        return NULL;
    }
    uint32_t start = (uint32_t)gv_prng_below(&gossip->prng, count);
    for (uint32_t i = 0; i < count; i++) {
        struct gv_peer_session *session = gv_sessions_at(gossip, (start + i) % count);
        if (session->has_state && session->peer_synced && !is_donating(gossip, session->peer)) {
            return session;
        }
    }
    return NULL;
}

/* Joining: find a donor for every part that has none. */
static void find_donors(struct gv_gossip *gossip)
{
    struct gv_snapshot_in *in = &gossip->snapshot.in;
    for (uint32_t i = 0; in->joining && i < in->donor_count; i++) {
        struct gv_peer_session *session = in->donors[i].session == 0 ? find_donor(gossip) : NULL;
        if (session != NULL) {
            request_from(gossip, i, session);
        }
    }
}

static bool can_request(const struct gv_gossip *gossip)
{
    return !gv_snapshot_is_receiving(gossip) &&
           gossip->now.now_ms >= gossip->snapshot.in.not_before_ms;
}

static void start_receiving(struct gv_gossip *gossip, bool joining, uint32_t since_stamp,
                            uint32_t donor_count)
{
    struct gv_snapshot_in *in = &gossip->snapshot.in;
    in->joining = joining;
    in->since_stamp = since_stamp;
    in->donor_count = donor_count;
    in->heard_at_ms = gossip->now.now_ms;
}

/* When fewer than three donors are free, one of them sends several parts, one after the other. */
void gv_snapshot_join(struct gv_gossip *gossip)
{
    if (can_request(gossip) && find_donor(gossip) != NULL) {
        uint32_t others = gv_members_counts(gossip).active - 1;
        uint32_t donors = others < GV_DONORS_MAX ? others : GV_DONORS_MAX;
        start_receiving(gossip, true, 0, donors == 0 ? 1 : donors);
    }
    find_donors(gossip);
}

void gv_snapshot_request(struct gv_gossip *gossip, struct gv_peer_session *session,
                         uint32_t since_stamp)
{
    if (can_request(gossip)) {
        start_receiving(gossip, false, since_stamp, 1);
        request_from(gossip, 0, session);
    }
}

/* The first chunk has the donor's positions. false: out of memory. */
static bool keep_positions(const struct gv_gossip *gossip, struct gv_snapshot_donor *donor,
                           const Mesh__SnapshotChunk *chunk)
{
    donor->positions =
        gv_mem_new(GV_MEM_GOSSIP, (chunk->n_positions + 1) * sizeof(struct gv_origin));
    if (donor->positions == NULL) {
        return false;
    }
    for (size_t i = 0; i < chunk->n_positions; i++) {
        const Mesh__Position *from = chunk->positions[i];
        struct gv_origin *position = &donor->positions[i];
        (void)gv_slice_copy_text(gv_slice_text(from->node), position->name, sizeof position->name);
        position->boot_id = from->boot_id;
        position->applied = from->applied;
        position->stamp = gv_log_gc_clamp_stamp(gossip, from->stamp);
        position->heard_stamp = gv_log_gc_clamp_stamp(gossip, from->heard);
        position->refused = from->refused ? 1 : 0;
    }
    donor->position_count = (uint32_t)chunk->n_positions;
    return true;
}

/* The donor's position in the same log; NULL: it has nothing of it. */
static const struct gv_origin *find_position(const struct gv_snapshot_donor *donor,
                                             const struct gv_origin *log)
{
    for (uint32_t i = 0; i < donor->position_count; i++) {
        const struct gv_origin *position = &donor->positions[i];
        if (position->boot_id == log->boot_id && strcmp(position->name, log->name) == 0) {
            return position;
        }
    }
    return NULL;
}

/* Every donor sent one part only, so the least position of all donors is reached. */
static void raise_position(struct gv_gossip *gossip, const struct gv_origin *first)
{
    const struct gv_snapshot_in *in = &gossip->snapshot.in;
    bool is_expired = gv_log_gc_is_expired(gossip, first->name, first->boot_id, first->heard_stamp);
    struct gv_origin *origin =
        is_expired ? NULL : gv_log_gc_open(gossip, first->name, first->boot_id);
    if (origin == NULL || origin == gossip->own_log || origin->forgotten) {
        return;
    }
    gv_log_gc_note_stamp(origin, first->heard_stamp);
    const struct gv_origin *least = first;
    bool has_refused = first->refused > 0;
    for (uint32_t i = 1; least != NULL && i < in->donor_count; i++) {
        const struct gv_origin *other = find_position(&in->donors[i], least);
        has_refused = has_refused || (other != NULL && other->refused > 0);
        least = other == NULL || other->applied < least->applied ? other : least;
    }
    /* A snapshot since some stamp covers a log only if all that is missing of it is newer. */
    if (least == NULL || least->applied == 0 || gv_snapshot_since_stamp(origin) < in->since_stamp) {
        return;
    }
    if (has_refused && least->applied > origin->applied && origin->refused == 0) {
        gv_origin_mark(origin, 1); /* a donor could not send what it had refused itself */
    }
    gv_origin_raise(origin, least->applied);
    gv_origin_stamp(origin, least->applied, least->stamp);
}

/* Operations may have come while the snapshot did, above a gap that it does not close. */
static void request_rest(struct gv_gossip *gossip)
{
    for (uint32_t i = 0; i < gv_sessions_count(gossip); i++) {
        struct gv_peer_session *session = gv_sessions_at(gossip, i);
        struct gv_origin *origin =
            gv_vector_find(&gossip->vector, session->peer->member.name, session->boot_id);
        uint64_t applied = origin == NULL ? 0 : origin->applied, first, last;
        if (origin != NULL && gv_origin_gap(origin, &first, &last)) {
            gv_replication_request_range(gossip, session, first, last);
        } else if (session->snapshot.expected > applied) {
            gv_replication_request_range(gossip, session, applied + 1, session->snapshot.expected);
        }
    }
}

/* Every donor is done. */
static void finish(struct gv_gossip *gossip)
{
    const struct gv_snapshot_donor *first = &gossip->snapshot.in.donors[0];
    bool joining = gossip->snapshot.in.joining;
    for (uint32_t i = 0; i < first->position_count; i++) {
        raise_position(gossip, &first->positions[i]);
    }
    stop_receiving(gossip, REQUEST_SPACING_MS);
    request_rest(gossip);
    if (joining) {
        gv_anti_entropy_set_ready(gossip);
    }
}

static void apply_chunk(struct gv_gossip *gossip, const struct gv_peer_session *session,
                        const Mesh__SnapshotChunk *chunk)
{
    uint64_t refused = gossip->counters.refused_stamps;
    for (size_t i = 0; i < chunk->n_operations; i++) {
        struct gv_gossip_operation operation;
        gv_operation_in(chunk->operations[i], chunk->keys, chunk->workers, &operation);
        gv_replication_apply(gossip, NULL, 0, &operation);
    }
    gv_state_digest_invalidate(gossip);
    if (gossip->counters.refused_stamps > refused) {
        gv_clock_check_note_refused_entries(gossip, session);
    }
}

static struct gv_snapshot_donor *find_request(struct gv_snapshot_in *in, uint64_t session,
                                              uint64_t id)
{
    for (uint32_t i = 0; i < in->donor_count; i++) {
        struct gv_snapshot_donor *donor = &in->donors[i];
        if (donor->session == session && donor->id == id && !donor->done) {
            return donor;
        }
    }
    return NULL;
}

static bool is_complete(const struct gv_snapshot_in *in)
{
    for (uint32_t i = 0; i < in->donor_count; i++) {
        if (!in->donors[i].done) {
            return false;
        }
    }
    return true;
}

enum gv_err gv_snapshot_on_chunk(struct gv_gossip *gossip, struct gv_peer_session *session,
                                 const Mesh__SnapshotChunk *chunk)
{
    struct gv_snapshot_in *in = &gossip->snapshot.in;
    if (chunk->mending) {
        gossip->counters.operations_mended += chunk->n_operations;
        apply_chunk(gossip, session, chunk);
        gv_anti_entropy_on_repair(gossip);
        return GV_OK;
    }
    struct gv_snapshot_donor *donor = find_request(in, session->id, chunk->id);
    if (donor == NULL) {
        return GV_OK; /* the answer to a request that was given up */
    }
    if (chunk->number != donor->number) {
        return GV_EPROTO;
    }
    donor->heard_at_ms = gossip->now.now_ms;
    in->heard_at_ms = gossip->now.now_ms;
    if (chunk->number == 0 && !keep_positions(gossip, donor, chunk)) {
        stop_receiving(gossip, REQUEST_SPACING_MS);
        return GV_OK;
    }
    donor->number += 1;
    session->snapshot.is_donor = true;
    apply_chunk(gossip, session, chunk);
    if (chunk->last) {
        donor->done = true;
        if (is_complete(in)) {
            finish(gossip);
        } else {
            find_donors(gossip);
        }
    }
    return GV_OK;
}

/* The donor is gone or silent: another one sends its part, when joining. */
static void drop_donor(struct gv_gossip *gossip, struct gv_snapshot_donor *donor)
{
    free_positions(donor);
    *donor = (struct gv_snapshot_donor){0};
    if (!gossip->snapshot.in.joining) {
        stop_receiving(gossip, 0);
    }
}

void gv_snapshot_session_closed(struct gv_gossip *gossip, const struct gv_peer_session *session)
{
    struct gv_snapshot_in *in = &gossip->snapshot.in;
    if (session->snapshot.is_donor) {
        gv_anti_entropy_expect_divergence(gossip);
    }
    for (uint32_t i = 0; i < in->donor_count; i++) {
        if (in->donors[i].session == session->id && !in->donors[i].done) {
            drop_donor(gossip, &in->donors[i]);
        }
    }
}

void gv_snapshot_tick(struct gv_gossip *gossip)
{
    struct gv_snapshot_in *in = &gossip->snapshot.in;
    uint64_t now_ms = gossip->now.now_ms;
    for (uint32_t i = 0; i < in->donor_count; i++) {
        struct gv_snapshot_donor *donor = &in->donors[i];
        if (donor->session != 0 && !donor->done &&
            now_ms >= donor->heard_at_ms + DONOR_TIMEOUT_MS) {
            drop_donor(gossip, donor);
        }
    }
    if (gv_snapshot_is_receiving(gossip) && now_ms >= in->heard_at_ms + 2 * DONOR_TIMEOUT_MS) {
        stop_receiving(gossip, 0); /* no donor is left for the rest */
    }
    find_donors(gossip);
}
