/*
 * False claims and excessive messages of a member: it cannot take another one's boot id, and it
 * leaves room for the records of others.
 */
#include "fixture.h"

#define ROWS_MAX          150
#define LOADS_PER_MESSAGE 50 /* loads in one message */

static uint32_t load = 1; /* of each worker, in send_loads() */

static void begin_with_limit(void)
{
    /* A row of send_loads() has a key of 13 bytes and a value of 2. */
    fixture_options.node_records_bytes =
        ROWS_MAX * (sizeof(struct gv_node_row) + 13 + sizeof(struct gv_node_value) + 2);
    begin();
}

static void disconnect(const char *name, uint64_t session)
{
    struct gv_peer *peer = gv_members_find(here, name);
    CU_ASSERT_PTR_NOT_NULL_FATAL(peer);
    gv_gossip_closed(here, session, NULL, false, now);
    drain();
    peer->member.status = GV_MEMBER_LEFT;
}

static void a_boot_id_claimed_twice_means_its_first_holder(void)
{
    begin_with_limit();
    connect_peer("x", 2, 20, 1);
    connect_peer("liar", 3, 20, 2);
    CU_ASSERT_PTR_EQUAL(gv_members_find_boot(here, 20), gv_members_find(here, "x"));
    CU_ASSERT_EQUAL(gv_gossip_counters(here)->forged, 1);
    struct gv_origin *of_x = gv_log_gc_open(here, "x", 20);
    struct gv_origin *of_liar = gv_log_gc_open(here, "liar", 20);
    CU_ASSERT_PTR_NOT_EQUAL(of_x, of_liar);
    CU_ASSERT_PTR_EQUAL(gv_log_gc_find_boot(here, 20), of_x);
    end();
}

/* The first claimant may have been the liar. */
static void a_boot_id_means_the_other_claimant_when_its_first_holder_is_gone(void)
{
    begin_with_limit();
    connect_peer("liar", 3, 20, 1);
    connect_peer("x", 2, 20, 2);
    (void)gv_log_gc_open(here, "x", 20);
    CU_ASSERT_PTR_EQUAL(gv_members_find_boot(here, 20), gv_members_find(here, "liar"));
    disconnect("liar", 1);
    gv_members_remove(here, gv_members_find(here, "liar"));
    CU_ASSERT_PTR_EQUAL(gv_members_find_boot(here, 20), gv_members_find(here, "x"));
    CU_ASSERT_STRING_EQUAL(gv_log_gc_find_boot(here, 20)->name, "x");
    end();
}

/* A lookup by the old boot id must not find the record of the former holder. */
static void a_name_taken_over_by_another_key_leaves_no_stale_boot_id(void)
{
    begin_with_limit();
    connect_peer("x", 2, 20, 1);
    disconnect("x", 1);
    connect_peer("x", 4, 21, 2);
    CU_ASSERT_PTR_EQUAL(gv_members_find_boot(here, 21), gv_members_find(here, "x"));
    CU_ASSERT_PTR_NULL(gv_members_find_boot(here, 20));
    disconnect("x", 2);
    gv_members_remove(here, gv_members_find(here, "x"));
    CU_ASSERT_PTR_NULL(gv_members_find_boot(here, 21));
    end();
}

/* The peer of this session sends loads of workers first, first + 1, ... */
static void send_loads(uint64_t session, uint64_t sequence, uint32_t first, uint32_t count)
{
    static char urls[LOADS_PER_MESSAGE][32];
    Mesh__NodeRecord records[LOADS_PER_MESSAGE];
    Mesh__Load value = MESH__LOAD__INIT;
    value.requests = load;
    for (uint32_t i = 0; i < count; i++) {
        (void)snprintf(urls[i], sizeof urls[i], "http://w%05u", (unsigned)(first + i));
        records[i] = gv_peer_node_record(GV_KIND_LOAD, urls[i], &value);
    }
    send(session, gv_peer_node_state(sequence, records, count));
    drain();
}

static uint32_t rows_of(const char *name)
{
    return table_of(name)->count;
}

/* Both sides of the common limit, and of the share: with three nodes it is a third. */
static void a_node_that_fills_the_common_limit_leaves_others_an_equal_share(void)
{
    const uint32_t share = ROWS_MAX / 3;
    begin_with_limit();
    connect_peer("x", 2, 20, 1);
    connect_peer("y", 3, 30, 2);
    for (uint32_t i = 0; i < 3; i++) {
        send_loads(1, i + 1, i * LOADS_PER_MESSAGE, LOADS_PER_MESSAGE);
    }
    CU_ASSERT_EQUAL(rows_of("x"), ROWS_MAX);
    CU_ASSERT_EQUAL(refused(), 0);
    send_loads(1, 4, ROWS_MAX, 1);
    CU_ASSERT_EQUAL(rows_of("x"), ROWS_MAX);
    CU_ASSERT_EQUAL(refused(), 1);
    load = 2;
    send_loads(1, 5, 0, 1); /* a known row can still be updated */
    load = 1;
    CU_ASSERT_EQUAL(refused(), 1);
    send_loads(2, 1, 0, share);
    CU_ASSERT_EQUAL(rows_of("y"), share);
    CU_ASSERT_EQUAL(refused(), 1);
    send_loads(2, 2, share, 1);
    CU_ASSERT_EQUAL(rows_of("y"), share);
    CU_ASSERT_EQUAL(refused(), 2);
    CU_ASSERT_EQUAL(here->nodes.bytes, table_of("x")->bytes + table_of("y")->bytes);
    disconnect("x", 1);
    gv_members_remove(here, gv_members_find(here, "x")); /* this frees its rows */
    CU_ASSERT_EQUAL(here->nodes.bytes, table_of("y")->bytes);
    send_loads(2, 3, share, LOADS_PER_MESSAGE);
    CU_ASSERT_EQUAL(rows_of("y"), share + LOADS_PER_MESSAGE);
    end();
}

/* Workers come and go. Rows of old ones must not keep new ones out for ever. */
static void a_deleted_row_is_replaced_by_a_new_worker_at_the_limit(void)
{
    const uint32_t most = gv_kind_of(GV_KIND_LOAD, false)->count_max;
    uint64_t sequence = 0;
    begin();
    connect_peer("x", 2, 20, 1);
    for (uint32_t first = 0; first < most; first += 32) {
        send_loads(1, ++sequence, first, 32);
    }
    load = 0;
    send_loads(1, ++sequence, 0, 1);
    load = 1;
    CU_ASSERT_EQUAL(rows_of("x"), most);
    send_loads(1, ++sequence, most, 1);
    CU_ASSERT_EQUAL(rows_of("x"), most);
    CU_ASSERT_EQUAL(refused(), 0);
    CU_ASSERT_EQUAL(here->nodes.bytes, table_of("x")->bytes);
    CU_ASSERT_PTR_NULL(row_of("x", GV_KIND_LOAD, "http://w00000"));
    CU_ASSERT_PTR_NOT_NULL(row_of("x", GV_KIND_LOAD, "http://w16384"));
    send_loads(1, ++sequence, most + 1, 2); /* rows with a load stay */
    CU_ASSERT_EQUAL(rows_of("x"), most);
    CU_ASSERT_EQUAL(refused(), 2);
    end();
}

/* The peer writes records of workers first, first + 1, ..., each of 5 KB. */
static void write_workers(uint64_t session, uint32_t first, uint32_t count)
{
    static char url[LOADS_PER_MESSAGE][GV_GOSSIP_URL_MAX + 1];
    static char model[GV_GOSSIP_MODEL_MAX + 1], labels[GV_GOSSIP_LABELS_MAX + 1];
    char *models[16];
    Mesh__Worker worker = MESH__WORKER__INIT;
    Mesh__SharedRecord records[LOADS_PER_MESSAGE];
    GV_ASSERT_THAT_FATAL(count, <=, LOADS_PER_MESSAGE);
    memset(model, 'm', GV_GOSSIP_MODEL_MAX);
    memset(labels, 'l', GV_GOSSIP_LABELS_MAX);
    worker.labels = labels;
    worker.models = models;
    for (; worker.n_models < 16; worker.n_models++) {
        models[worker.n_models] = model;
    }
    for (uint32_t i = 0; i < count; i++) {
        (void)snprintf(url[i], sizeof url[i], "http://%0*u", GV_GOSSIP_URL_MAX - 7,
                       (unsigned)(first + i));
        records[i] = gv_peer_shared_record(GV_KIND_WORKER, url[i], &worker, now.wall_ms, "liar");
    }
    send(session, gv_peer_shared_records(records, count));
    drain();
}

/* A new session is sent all worker records at once. A member that fills the table must not make
 * that so much that the session is closed for its long queue. */
static void a_full_table_of_workers_fits_into_the_queue_of_a_new_session(void)
{
    struct gv_gossip_hello hello;
    struct gv_effect effect;
    uint8_t key = 3;
    size_t bytes = 0;
    begin_with_limit();
    connect_peer("liar", 2, 20, 1);
    for (uint32_t i = 0; i < 64; i++) {
        write_workers(1, i * 32, 32);
    }
    GV_ASSERT_THAT(gv_gossip_counters(here)->records_refused, >, 0);
    char url[GV_GOSSIP_URL_MAX + 1];
    (void)snprintf(url, sizeof url, "http://%0*u", GV_GOSSIP_URL_MAX - 7, 700U);
    CU_ASSERT_PTR_NOT_NULL(gv_gossip_find_worker(here, gv_slice_text(url)));
    struct gv_gossip *y = engine("y", &key, 30);
    gv_gossip_hello(y, &hello);
    gv_gossip_opened(here, 2, false, &hello, now);
    while (gv_gossip_next_effect(here, &effect)) {
        CU_ASSERT_NOT_EQUAL(effect.kind, GV_EFFECT_CLOSE);
        bytes += effect.kind == GV_EFFECT_SEND && effect.session == 2 ? effect.bytes.len : 0;
    }
    GV_ASSERT_THAT(bytes, >, GV_RECORDS_BYTES / 2);
    /* a session is closed at twice its limit */
    GV_ASSERT_THAT(bytes, <=, here->options.session_queue_bytes + 64 * 1024);
    gv_gossip_free(y);
    end();
}

#define BOOT_GONE 77 /* boot id of a log that only the donor knows */

/* Receive a snapshot from this session: one position, and no entries. */
static void join_from(uint64_t session, uint32_t stamp)
{
    char name[] = "gone";
    Mesh__Position position = MESH__POSITION__INIT;
    Mesh__Position *positions[] = {&position};
    Mesh__SnapshotChunk chunk = MESH__SNAPSHOT_CHUNK__INIT;
    send_state(session, true);
    drain();
    CU_ASSERT_TRUE_FATAL(gv_snapshot_is_receiving(here));
    position.node = name;
    position.boot_id = BOOT_GONE;
    position.applied = 5;
    position.stamp = stamp;
    position.heard = stamp;
    chunk.id = here->snapshot.in.donors[0].id;
    chunk.positions = positions;
    chunk.n_positions = 1;
    Mesh__Message message = GV_MESSAGE(SNAPSHOT_CHUNK, snapshot_chunk, &chunk);
    send(session, &message);
    chunk.number = 1;
    chunk.n_positions = 0;
    chunk.last = true;
    send(session, &message);
    drain();
    CU_ASSERT_FALSE_FATAL(gv_snapshot_is_receiving(here));
}

/* A stamp far ahead would make the missing part of that log look newer than everything, so that no
 * snapshot would bring it, and the log would never be forgotten. Both sides of the limit. */
static void a_position_with_a_stamp_far_ahead_is_clamped_to_now(void)
{
    static const struct {
        uint32_t received, used;
    } rows[] = {{STAMP_NOW + GV_STAMP_AHEAD_MAX_S, STAMP_NOW + GV_STAMP_AHEAD_MAX_S},
                {STAMP_NOW + GV_STAMP_AHEAD_MAX_S + 1, STAMP_NOW},
                {UINT32_MAX, STAMP_NOW}};
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        begin_with_limit();
        connect_peer("x", 2, 20, 1);
        join_from(1, rows[i].received);
        const struct gv_origin *origin = gv_vector_find(&here->vector, "gone", BOOT_GONE);
        CU_ASSERT_PTR_NOT_NULL_FATAL(origin);
        CU_ASSERT_EQUAL(origin->applied, 5);
        CU_ASSERT_EQUAL(gv_log_gc_newest_stamp(origin), rows[i].used);
        CU_ASSERT_EQUAL(gv_snapshot_since_stamp(origin), rows[i].used - 120);
        end();
    }
}

/* The same in a Vector from a peer with equal state. */
static void a_vector_with_a_stamp_far_ahead_is_clamped_to_now(void)
{
    char name[] = "gone";
    Mesh__Position position = MESH__POSITION__INIT;
    Mesh__Position *positions[] = {&position};
    Mesh__Vector vector = MESH__VECTOR__INIT;
    begin_with_limit();
    connect_peer("x", 2, 20, 1);
    join_from(1, STAMP_NOW);
    position.node = name;
    position.boot_id = BOOT_GONE + 1;
    position.applied = 5;
    position.heard = UINT32_MAX;
    vector.positions = positions;
    vector.n_positions = 1;
    vector.answer = true;
    send(1, &GV_MESSAGE(VECTOR, vector, &vector));
    drain();
    const struct gv_origin *origin = gv_vector_find(&here->vector, "gone", BOOT_GONE + 1);
    CU_ASSERT_PTR_NOT_NULL_FATAL(origin);
    CU_ASSERT_EQUAL(gv_log_gc_newest_stamp(origin), STAMP_NOW);
    end();
}

/* The NodeState with one load that goes to this session now; to be freed. NULL: none. */
static Mesh__Message *sent_load(uint64_t session)
{
    Mesh__Message *message;
    while ((message = next_sent(session, MESH__MESSAGE__BODY_NODE_STATE)) != NULL &&
           message->node_state->n_records != 1) {
        mesh__message__free_unpacked(message, NULL);
    }
    drain();
    return message;
}

/* Capacity is computed from what all nodes have measured, so a relayed state must be complete. */
static void a_state_request_is_answered_with_every_field_of_the_load(void)
{
    Mesh__EngineReport report = MESH__ENGINE_REPORT__INIT;
    Mesh__Load sent = MESH__LOAD__INIT;
    Mesh__StateRequest request = MESH__STATE_REQUEST__INIT;
    begin_with_limit();
    connect_peer("x", 2, 20, 1);
    connect_peer("y", 3, 30, 2);
    sent.prefill_bytes = 1;
    sent.prefill_us = 2;
    report.age_ms = 100;
    report.running = 7;
    report.used_tokens = 8;
    sent.requests = 9;
    sent.queued_bytes = 10;
    sent.prompt_bytes = 11;
    sent.prompt_tokens = 12;
    sent.report = &report;
    send_node_record(1, 1, gv_peer_node_record(GV_KIND_LOAD, "http://w", &sent));
    drain();
    now.now_ms += 50;
    request.boot_id = 20;
    send(2, &GV_MESSAGE(STATE_REQUEST, state_request, &request));
    Mesh__Message *answer = sent_load(2);
    CU_ASSERT_PTR_NOT_NULL_FATAL(answer);
    CU_ASSERT_TRUE(answer->node_state->whole);
    const Mesh__NodeRecord *received = answer->node_state->records[0];
    CU_ASSERT(has_bytes(gv_codec_bytes_in(received->value), &sent));
    CU_ASSERT_EQUAL(received->age_ms, 50); /* the receiver adds it to the age of the report */
    mesh__message__free_unpacked(answer, NULL);
    end();
}

/* The peer of session 1 sends a record of "m". Returns the boot id that "m" has then. */
static uint64_t tell_of_m(uint64_t boot_id, uint64_t incarnation, enum gv_member_status status,
                          uint8_t key)
{
    struct gv_member member = {
        .name = "m", .boot_id = boot_id, .incarnation = incarnation, .status = status};
    send_member(1, &member, key);
    drain();
    return gv_peer_record(here, "m").boot_id;
}

/* The incarnation was accepted while the clock of this node was ahead as well. */
static void a_sane_record_replaces_a_dead_member_whose_incarnation_is_far_ahead(void)
{
    for (uint64_t beyond_ms = 0; beyond_ms <= 1; beyond_ms++) {
        uint64_t ahead = WALL_MS + GV_INCARNATION_AHEAD_MAX_MS + beyond_ms;
        begin();
        now.wall_ms += 1;
        connect_peer("teller", 2, 20, 1);
        CU_ASSERT_EQUAL(tell_of_m(30, ahead, GV_MEMBER_ALIVE, 3), 30);
        now.wall_ms -= 1;
        CU_ASSERT_EQUAL(tell_of_m(31, WALL_MS, GV_MEMBER_ALIVE, 3), 30);
        now.wall_ms += 1;
        CU_ASSERT_EQUAL(tell_of_m(30, ahead, GV_MEMBER_DEAD, 3), 30);
        now.wall_ms -= 1;
        CU_ASSERT_EQUAL(tell_of_m(31, WALL_MS, GV_MEMBER_ALIVE, 3), 30 + beyond_ms);
        CU_ASSERT_EQUAL(gv_gossip_active(here), 2 + beyond_ms);
        end();
    }
}

static void a_new_key_with_a_lower_incarnation_gets_the_name_of_a_dead_member(void)
{
    begin();
    connect_peer("teller", 2, 20, 1);
    CU_ASSERT_EQUAL(tell_of_m(30, WALL_MS, GV_MEMBER_DEAD, 3), 30);
    now.now_ms += 999;
    CU_ASSERT_EQUAL(tell_of_m(31, WALL_MS - 1, GV_MEMBER_ALIVE, 4), 30);
    now.now_ms += 1;
    CU_ASSERT_EQUAL(tell_of_m(31, WALL_MS - 1, GV_MEMBER_ALIVE, 3), 30);
    CU_ASSERT_EQUAL(tell_of_m(31, WALL_MS - 1, GV_MEMBER_DEAD, 4), 30);
    CU_ASSERT_EQUAL(tell_of_m(31, WALL_MS - 1, GV_MEMBER_ALIVE, 4), 31);
    CU_ASSERT_EQUAL(gv_gossip_counters(here)->forged, 0);
    end();
}

GV_SUITE("gossip/claims",
         GV_CASE(a_sane_record_replaces_a_dead_member_whose_incarnation_is_far_ahead),
         GV_CASE(a_new_key_with_a_lower_incarnation_gets_the_name_of_a_dead_member),
         GV_CASE(a_state_request_is_answered_with_every_field_of_the_load),

         GV_CASE(a_full_table_of_workers_fits_into_the_queue_of_a_new_session),
         GV_CASE(a_position_with_a_stamp_far_ahead_is_clamped_to_now),
         GV_CASE(a_vector_with_a_stamp_far_ahead_is_clamped_to_now),
         GV_CASE(a_boot_id_claimed_twice_means_its_first_holder),
         GV_CASE(a_boot_id_means_the_other_claimant_when_its_first_holder_is_gone),
         GV_CASE(a_name_taken_over_by_another_key_leaves_no_stale_boot_id),
         GV_CASE(a_node_that_fills_the_common_limit_leaves_others_an_equal_share),
         GV_CASE(a_deleted_row_is_replaced_by_a_new_worker_at_the_limit))
