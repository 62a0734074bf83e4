/*
 * transcript.h - what `here` of fixture.h does, as one line of text for each effect.
 *
 *     mark();
 *     pass(1000);
 *     CU_ASSERT_STRING_EQUAL(did("range"), "range a 20:1-3; range b 20:1-3");
 *     CU_ASSERT_STRING_EQUAL(when("range"), "100 600");
 *
 * A line has the kind of the effect, the node that it is for, and what matters of its content. Time
 * passes as it does in the shell: `here` gets a tick only when it has asked for one.
 */
#ifndef GV_TESTS_UNIT_GOSSIP_TRANSCRIPT_H
#define GV_TESTS_UNIT_GOSSIP_TRANSCRIPT_H

#include "fixture.h"

#include <inttypes.h>
#include <stdarg.h>

#define LINES_MAX  8192
#define LINE_BYTES 256

static struct line {
    char text[LINE_BYTES];
    uint64_t at_ms;
    uint64_t number; /* of a probe or a snapshot request */
} lines[LINES_MAX];
static size_t line_count;
static uint64_t marked_at_ms;

static inline void add_line(void)
{
    GV_ASSERT(line_count < LINES_MAX);
    lines[line_count++] = (struct line){.at_ms = now.now_ms - marked_at_ms};
}

/* Append to the newest line; what has no room is cut off. */
__attribute__((format(printf, 1, 2))) static inline void note(const char *format, ...)
{
    char *text = lines[line_count - 1].text;
    size_t len = strlen(text);
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(text + len, LINE_BYTES - len, format, arguments);
    va_end(arguments);
}

static inline void note_positions(Mesh__Position *const *positions, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        note(" %s=%" PRIu64 "%s", positions[i]->node, positions[i]->applied,
             positions[i]->refused ? "(refused)" : "");
    }
}

static inline void note_members(Mesh__Member *const *members, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        note(" %s=%s", members[i]->node,
             gv_member_status_name((enum gv_member_status)members[i]->status));
        if (members[i]->accuser[0] != '\0') {
            note("(%s)", members[i]->accuser);
        }
    }
}

static inline void note_buckets(const uint64_t *buckets, size_t words)
{
    for (size_t i = 0; i < 64 * words; i++) {
        if ((buckets[i / 64] >> (i % 64) & 1) != 0) {
            note(" %zu", i);
        }
    }
}

static inline void note_packet(const char *to, const Mesh__Packet *packet)
{
    static const char *const kinds[] = {"ping", "ack", "ask", "nack"};
    bool is_check = packet->kind == MESH__PACKET_KIND__PING && packet->number == 0;
    note("%s %s", is_check ? "check" : kinds[packet->kind], to);
    if (packet->kind != MESH__PACKET_KIND__PING) {
        note(" about %s", packet->target);
    }
    note_members(packet->news, packet->n_news);
    lines[line_count - 1].number = packet->number;
}

static inline void note_log_message(const char *to, const Mesh__Message *message)
{
    if (message->body_case == MESH__MESSAGE__BODY_BATCH) {
        const Mesh__Batch *batch = message->batch;
        note("batch %s %s:%" PRIu64 "-%" PRIu64, to, batch->origin, batch->first,
             batch->first + batch->n_operations - 1);
    } else if (message->body_case == MESH__MESSAGE__BODY_RANGE_REQUEST) {
        const Mesh__RangeRequest *range = message->range_request;
        note("range %s %" PRIu64 ":%" PRIu64 "-%" PRIu64, to, range->boot_id, range->first,
             range->last);
    } else if (message->body_case == MESH__MESSAGE__BODY_RANGE_GONE) {
        note("gone %s %" PRIu64 " oldest %" PRIu64, to, message->range_gone->boot_id,
             message->range_gone->oldest);
    } else if (message->body_case == MESH__MESSAGE__BODY_SNAPSHOT_REQUEST) {
        const Mesh__SnapshotRequest *request = message->snapshot_request;
        note("snapshot %s since %" PRIu32, to, request->since_stamp);
        note_buckets(request->buckets, request->n_buckets);
        lines[line_count - 1].number = request->id;
    } else if (message->body_case == MESH__MESSAGE__BODY_SNAPSHOT_CHUNK) {
        const Mesh__SnapshotChunk *chunk = message->snapshot_chunk;
        note("%s %s #%" PRIu64 " of %zu%s", chunk->mending ? "repair" : "chunk", to, chunk->number,
             chunk->n_operations, chunk->last ? " last" : "");
        note_positions(chunk->positions, chunk->n_positions);
        lines[line_count - 1].number = chunk->id;
    } else if (message->body_case == MESH__MESSAGE__BODY_SUMS) {
        note("sums %s %s", to, message->sums->key);
    } else if (message->body_case == MESH__MESSAGE__BODY_WANT) {
        note("want %s %s", to, message->want->key);
        note_buckets(message->want->buckets, message->want->n_buckets);
    } else {
        note("records %s", to);
    }
}

static inline void note_announcement(const char *to, const Mesh__Announce *announce)
{
    note("announce %s %s", to, announce->n_logs > 0 ? "logs" : "states");
    for (size_t i = 0; i < announce->n_logs; i++) {
        note(" %" PRIu64 "=%" PRIu64, announce->logs[i], announce->applied[i]);
    }
    for (size_t i = 0; i < announce->n_sayers; i++) {
        note(" %" PRIu64 "=%" PRIu64, announce->sayers[i], announce->said[i]);
    }
}

static inline void note_message(const char *to, const Mesh__Message *message)
{
    if (message->body_case == MESH__MESSAGE__BODY_STATE) {
        const Mesh__State *state = message->state;
        note("state %s%s published %" PRIu64 " members %zu sums %zu", to,
             state->synced ? "" : " joining", state->published, state->n_members, state->n_roster);
        note_positions(state->positions, state->n_positions);
    } else if (message->body_case == MESH__MESSAGE__BODY_DIGEST) {
        const Mesh__Digest *digest = message->digest;
        note("digest %s%s%s%s sent %" PRIu64, to, digest->deep.len > 0 ? " live" : "",
             digest->demand ? " demand" : "", digest->synced ? "" : " joining", digest->sent);
    } else if (message->body_case == MESH__MESSAGE__BODY_VECTOR) {
        note("vector %s%s", to, message->vector->answer ? " answer" : "");
        note_positions(message->vector->positions, message->vector->n_positions);
    } else if (message->body_case == MESH__MESSAGE__BODY_MEMBER) {
        note("tell %s", to);
        note_members(&message->member, 1);
    } else if (message->body_case == MESH__MESSAGE__BODY_MEMBERS) {
        note("members %s", to);
        note_members(message->members->members, message->members->n_members);
    } else if (message->body_case == MESH__MESSAGE__BODY_ROSTER) {
        note("roster %s%s", to, message->roster->answer ? " answer" : "");
    } else if (message->body_case == MESH__MESSAGE__BODY_PACKET) {
        note("session ");
        note_packet(to, message->packet);
    } else if (message->body_case == MESH__MESSAGE__BODY_TREE) {
        note("tree %s distance %" PRIu32 "%s", to, message->tree->distance,
             message->tree->child ? " child" : "");
    } else if (message->body_case == MESH__MESSAGE__BODY_ANNOUNCE) {
        note_announcement(to, message->announce);
    } else if (message->body_case == MESH__MESSAGE__BODY_STATE_REQUEST) {
        note("request %s %" PRIu64, to, message->state_request->boot_id);
    } else {
        note_log_message(to, message);
    }
}

static inline void note_effect(const struct gv_effect *effect)
{
    if (effect->kind == GV_EFFECT_SEND) {
        Mesh__Message *message = mesh__message__unpack(NULL, effect->bytes.len, effect->bytes.data);
        GV_ASSERT(message != NULL);
        note_message(effect->node, message);
        mesh__message__free_unpacked(message, NULL);
    } else if (effect->kind == GV_EFFECT_PACKET) {
        Mesh__Packet *packet = mesh__packet__unpack(NULL, effect->bytes.len, effect->bytes.data);
        GV_ASSERT(packet != NULL);
        note_packet(effect->node, packet);
        mesh__packet__free_unpacked(packet, NULL);
    } else if (effect->kind == GV_EFFECT_CONNECT) {
        note("dial %s:%u", effect->node, (unsigned)effect->addr.port);
    } else if (effect->kind == GV_EFFECT_CLOSE) {
        note("close %s #%" PRIu64 " %s", effect->node, effect->session, effect->reason);
    } else {
        note("%s %s%s", effect->reason, effect->node, effect->is_copy ? " as a copy" : "");
        lines[line_count - 1].number = effect->level;
    }
}

static inline void transcribe(void)
{
    struct gv_effect effect;
    while (gv_gossip_next_effect(here, &effect)) {
        add_line();
        note_effect(&effect);
    }
}

/* Begin an empty transcript, whose times count from now. */
static inline void mark(void)
{
    drain();
    line_count = 0;
    marked_at_ms = now.now_ms;
}

static inline bool begins_with(const struct line *line, const char *start)
{
    return strncmp(line->text, start, strlen(start)) == 0;
}

static inline const char *list_lines(const char *start, bool as_times)
{
    static char list[4096];
    size_t len = 0;
    transcribe();
    list[0] = '\0';
    for (size_t i = 0; i < line_count && len < sizeof list; i++) {
        if (begins_with(&lines[i], start) && as_times) {
            len += (size_t)snprintf(list + len, sizeof list - len, "%s%" PRIu64, len > 0 ? " " : "",
                                    lines[i].at_ms);
        } else if (begins_with(&lines[i], start)) {
            len += (size_t)snprintf(list + len, sizeof list - len, "%s%.*s", len > 0 ? "; " : "",
                                    LINE_BYTES, lines[i].text);
        }
    }
    return list;
}

/* The lines that begin with `start`, and their times. The text holds until the next call. */
static inline const char *did(const char *start)
{
    return list_lines(start, false);
}

static inline const char *when(const char *start)
{
    return list_lines(start, true);
}

static inline size_t how_often(const char *start)
{
    size_t count = 0;
    transcribe();
    for (size_t i = 0; i < line_count; i++) {
        count += begins_with(&lines[i], start);
    }
    return count;
}

/* The newest line that begins with `start`; the case ends if there is none. */
static inline const struct line *last_line(const char *start)
{
    GV_ASSERT_THAT_FATAL(how_often(start), >, 0);
    size_t i = line_count - 1;
    while (!begins_with(&lines[i], start)) {
        i -= 1;
    }
    return &lines[i];
}

/* ---- time ---- */

/* Time passes, and the peers are silent. */
static inline void pass(uint64_t ms)
{
    uint64_t until_ms = now.now_ms + ms;
    uint32_t ticks_in_no_time = 0;
    transcribe();
    for (uint64_t at = gv_gossip_wake_at(here); at <= until_ms; at = gv_gossip_wake_at(here)) {
        ticks_in_no_time = at > now.now_ms ? 0 : ticks_in_no_time + 1;
        GV_ASSERT_THAT_FATAL(ticks_in_no_time, <, 100);
        advance(at > now.now_ms ? at - now.now_ms : 0);
        transcribe();
    }
    now.wall_ms += until_ms - now.now_ms;
    now.now_ms = until_ms;
}

/* The peer of this session sends a message that changes nothing. */
static inline void send_nothing(uint64_t session)
{
    Mesh__Members none = MESH__MEMBERS__INIT;
    send(session, &GV_MESSAGE(MEMBERS, members, &none));
}

/* Whole seconds pass, and every session brings a message in each of them. */
static inline void chat(uint64_t seconds)
{
    for (uint64_t second = 0; second < seconds; second++) {
        pass(1000);
        for (uint32_t i = gv_sessions_count(here); i-- > 0;) {
            send_nothing(gv_sessions_at(here, i)->id);
        }
    }
}

/* A detector with no rounds, whose probes never fail: peers need not answer them. */
static inline struct gv_gossip_detector calm_detector(void)
{
    struct gv_gossip_detector detector = gv_gossip_detector_default;
    detector.probe_interval_ms = UINT32_MAX;
    detector.counts_silence = false;
    return detector;
}

/* Counters do not begin at 0, so that adding to one differs from setting it. */
#define COUNTER_START 1000
#define COUNTED(name) (here->counters.name - COUNTER_START)

/* `here` has had its first tick, so it is ready unless it expects seeds. Each letter of `peers` is
 * a peer; they have the sessions 1, 2, ... and the boot ids 20, 30, ... */
static inline void begin_with_detector(struct gv_gossip_detector detector, const char *peers)
{
    fixture_options.detector = &detector;
    begin();
    fixture_options.detector = NULL;
#define START_COUNTER(name, text) here->counters.name = COUNTER_START;
    GV_GOSSIP_COUNTER_LIST(START_COUNTER)
#undef START_COUNTER
    advance(0);
    for (size_t i = 0; peers[i] != '\0'; i++) {
        join((char[]){peers[i], '\0'}, i + 1);
    }
    mark();
}

static inline void begin_with(const char *peers)
{
    begin_with_detector(calm_detector(), peers);
}

/* ---- what peers send ---- */

static inline struct gv_member *member_named(const char *name)
{
    struct gv_peer *peer = gv_members_find(here, name);
    GV_ASSERT(peer != NULL);
    return &peer->member;
}

/* The HELLO of a node whose port is 2000 plus its key. */
static inline struct gv_gossip_hello hello_of(const char *name, uint8_t key, uint64_t boot_id)
{
    struct gv_gossip_hello hello;
    struct gv_gossip *peer = engine(name, &key, boot_id);
    gv_gossip_hello(peer, &hello);
    gv_gossip_free(peer);
    return hello;
}

/* The HELLO of a node that `here` is a copy of, and must give way to. */
static inline struct gv_gossip_hello older_copy(void)
{
    struct gv_gossip_hello hello = hello_of("here", 1, 2);
    hello.started_ms -= 1;
    hello.synced = true;
    return hello;
}

/* A member as it is, with the signature that it has. */
static inline void send_record(uint64_t session, struct gv_member member, const char *accuser)
{
    Mesh__Member record;
    Mesh__Address addr;
    gv_codec_member_out(&member, accuser, &addr, &record);
    send(session, &GV_MESSAGE(MEMBER, member, &record));
}

/* The peer of this session says that a known member has this status. */
static inline void report(uint64_t session, const char *name, enum gv_member_status status,
                          const char *accuser)
{
    struct gv_member member = *member_named(name);
    member.status = status;
    send_record(session, member, accuser);
}

/* A member that has no session, as another node tells of it. Its port is 3000 plus its boot id. */
static inline void introduce(uint64_t session, const char *name, uint64_t boot_id)
{
    struct gv_member member = {.boot_id = boot_id,
                               .incarnation = WALL_MS,
                               .gossip_addr = gv_peer_addr((uint16_t)(3000 + boot_id))};
    (void)gv_slice_copy_text(gv_slice_text(name), member.name, sizeof member.name);
    send_record(session, member, "");
}

static inline void send_datagram(const char *from, Mesh__Packet packet)
{
    uint8_t bytes[GV_GOSSIP_PACKET_MAX];
    struct gv_member member = *member_named(from);
    Mesh__Member self;
    Mesh__Address addr;
    member.status = GV_MEMBER_ALIVE;
    gv_codec_member_out(&member, "", &addr, &self);
    packet.self = packet.self != NULL ? packet.self : &self;
    gv_gossip_packet(here, &member.gossip_addr, from,
                     gv_slice_of(bytes, mesh__packet__pack(&packet, bytes)), now);
}

static inline Mesh__Packet packet_of(Mesh__PacketKind kind, uint64_t number, const char *target)
{
    Mesh__Packet packet = MESH__PACKET__INIT;
    packet.kind = kind;
    packet.number = number;
    packet.target = gv_record_text(target);
    return packet;
}

/* Operations `first` to `last` of a log, with the present time. */
static inline void send_operations(uint64_t session, const char *origin, uint64_t boot_id,
                                   uint64_t first, uint64_t last)
{
    struct gv_peer_batch batch = {.origin = origin,
                                  .boot_id = boot_id,
                                  .first = first,
                                  .count = (uint32_t)(last - first + 1),
                                  .stamp = STAMP_NOW};
    CU_ASSERT_EQUAL(gv_peer_deliver_batch(here, session, batch, now), GV_OK);
}

/* `here` publishes so many operations, and sends them. */
static inline void publish_many(uint32_t count)
{
    static const uint64_t print = 1;
    gv_gossip_hold(here);
    for (uint32_t i = 0; i < count; i++) {
        publish_prints(&print, 1);
    }
    gv_gossip_flush(here, now);
    gv_gossip_release(here, now);
}

static inline Mesh__Position position_of(const char *node, uint64_t boot_id, uint64_t applied)
{
    Mesh__Position position = MESH__POSITION__INIT;
    position.node = gv_record_text(node);
    position.boot_id = boot_id;
    position.applied = applied;
    position.stamp = STAMP_NOW;
    position.heard = STAMP_NOW;
    return position;
}

/* A vector with one position. */
static inline void send_position(uint64_t session, Mesh__Position position, bool is_answer)
{
    Mesh__Vector vector = MESH__VECTOR__INIT;
    vector.positions = (Mesh__Position *[]){&position};
    vector.n_positions = 1;
    vector.answer = is_answer;
    send(session, &GV_MESSAGE(VECTOR, vector, &vector));
}

/* The digest of a peer that has the positions, the records and the time of `here`. */
static inline Mesh__Digest equal_digest(void)
{
    Mesh__Digest digest = MESH__DIGEST__INIT;
    uint8_t positions[16];
    struct gv_shared_hashes hashes;
    gv_vector_digest(&here->vector, positions);
    for (uint32_t i = 0; i < 8; i++) {
        digest.positions_lo |= (uint64_t)positions[i] << (8 * i);
        digest.positions_hi |= (uint64_t)positions[8 + i] << (8 * i);
    }
    gv_shared_store_hashes(here, &hashes);
    digest.shared_sum = gv_shared_hashes_sum(&hashes);
    digest.synced = true;
    digest.wall_ms = now.wall_ms;
    return digest;
}

static inline void send_digest(uint64_t session, Mesh__Digest digest)
{
    send(session, &GV_MESSAGE(DIGEST, digest, &digest));
}

static inline void request_range(uint64_t session, uint64_t boot_id, uint64_t first, uint64_t last)
{
    Mesh__RangeRequest request = MESH__RANGE_REQUEST__INIT;
    request.boot_id = boot_id;
    request.first = first;
    request.last = last;
    send(session, &GV_MESSAGE(RANGE_REQUEST, range_request, &request));
}

static inline void send_range_gone(uint64_t session, uint64_t boot_id)
{
    Mesh__RangeGone gone = MESH__RANGE_GONE__INIT;
    gone.boot_id = boot_id;
    send(session, &GV_MESSAGE(RANGE_GONE, range_gone, &gone));
}

/* A repair of the live set: two removals with this stamp. */
static inline void send_repair(uint64_t session, uint32_t stamp)
{
    Mesh__SnapshotChunk chunk = MESH__SNAPSHOT_CHUNK__INIT;
    Mesh__TreeOp removal = MESH__TREE_OP__INIT;
    removal.kind = MESH__OP_KIND__REMOVE;
    removal.stamp = stamp;
    chunk.mending = true;
    chunk.keys = chunk.workers = (char *[]){gv_record_text("k")};
    chunk.operations = (Mesh__TreeOp *[]){&removal, &removal};
    chunk.n_keys = chunk.n_workers = 1;
    chunk.n_operations = 2;
    send(session, &GV_MESSAGE(SNAPSHOT_CHUNK, snapshot_chunk, &chunk));
}

/* Members without a session, named by their numbers, until `here` knows `count` in all. */
static inline void grow_to(uint32_t count)
{
    for (uint32_t i = gv_members_count(here); i < count; i++) {
        introduce(1, key_of(i < 100 ? 2 : 3, i), 100 + i);
    }
}

#endif
