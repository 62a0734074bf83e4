/*
 * False claims and excessive messages of a member: it cannot take another one's boot id, and it
 * leaves room for the records of others.
 */
#include "fixture.h"

#define ROWS_MAX          100
#define LOADS_PER_MESSAGE 50 /* loads in one message */

static uint32_t rows_max = ROWS_MAX;
static uint32_t load = 1; /* of each worker, in send_loads() */

static void begin_with_limit(void)
{
    fixture_options.node_state_rows_max = rows_max;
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
    Mesh__Load rows[LOADS_PER_MESSAGE];
    Mesh__Load *loads[LOADS_PER_MESSAGE];
    Mesh__NodeState state = MESH__NODE_STATE__INIT;
    for (uint32_t i = 0; i < count; i++) {
        mesh__load__init(&rows[i]);
        (void)snprintf(urls[i], sizeof urls[i], "http://w%u", (unsigned)(first + i));
        rows[i].worker = urls[i];
        rows[i].count = load;
        loads[i] = &rows[i];
    }
    state.sequence = sequence;
    state.loads = loads;
    state.n_loads = count;
    send(session, &GV_MESSAGE(NODE_STATE, node_state, &state));
    drain();
}

static uint32_t rows_of(const char *name)
{
    return gv_members_find(here, name)->records.state.count;
}

/* Both sides of the common limit, and of the minimum share. */
static void node_states_have_a_common_limit_and_each_node_a_minimum_share(void)
{
    begin_with_limit();
    connect_peer("x", 2, 20, 1);
    connect_peer("y", 3, 30, 2);
    send_loads(1, 1, 0, LOADS_PER_MESSAGE);
    send_loads(1, 2, LOADS_PER_MESSAGE, LOADS_PER_MESSAGE);
    CU_ASSERT_EQUAL(rows_of("x"), ROWS_MAX);
    CU_ASSERT_EQUAL(gv_gossip_counters(here)->records_refused, 0);
    send_loads(1, 3, ROWS_MAX, 1);
    CU_ASSERT_EQUAL(rows_of("x"), ROWS_MAX);
    CU_ASSERT_EQUAL(gv_gossip_counters(here)->records_refused, 1);
    send_loads(1, 4, 0, 1); /* a known row can still be updated */
    CU_ASSERT_EQUAL(gv_gossip_counters(here)->records_refused, 1);
    send_loads(2, 1, 0, LOADS_PER_MESSAGE);
    send_loads(2, 2, LOADS_PER_MESSAGE, LOADS_PER_MESSAGE);
    CU_ASSERT_EQUAL(rows_of("y"), GV_NODE_STATE_ROWS_FAIR);
    CU_ASSERT_EQUAL(here->records.row_count, ROWS_MAX + GV_NODE_STATE_ROWS_FAIR);
    disconnect("x", 1);
    gv_members_remove(here, gv_members_find(here, "x")); /* this frees its rows */
    CU_ASSERT_EQUAL(here->records.row_count, GV_NODE_STATE_ROWS_FAIR);
    send_loads(2, 3, LOADS_PER_MESSAGE, LOADS_PER_MESSAGE);
    CU_ASSERT_EQUAL(rows_of("y"), 2 * LOADS_PER_MESSAGE);
    end();
}

/* With three nodes the equal share is a third, which is more than the minimum. */
static void a_node_that_fills_the_limit_leaves_others_an_equal_share(void)
{
    uint32_t share = 2 * LOADS_PER_MESSAGE;
    rows_max = 3 * share;
    CU_ASSERT(share > GV_NODE_STATE_ROWS_FAIR);
    begin_with_limit();
    connect_peer("liar", 2, 20, 1);
    connect_peer("y", 3, 30, 2);
    for (uint32_t i = 0; i < 7; i++) {
        send_loads(1, i + 1, i * LOADS_PER_MESSAGE, LOADS_PER_MESSAGE);
    }
    CU_ASSERT_EQUAL(rows_of("liar"), rows_max);
    uint64_t refused = gv_gossip_counters(here)->records_refused;
    send_loads(2, 1, 0, LOADS_PER_MESSAGE);
    send_loads(2, 2, LOADS_PER_MESSAGE, LOADS_PER_MESSAGE);
    CU_ASSERT_EQUAL(rows_of("y"), share);
    CU_ASSERT_EQUAL(gv_gossip_counters(here)->records_refused, refused);
    send_loads(2, 3, share, 1);
    CU_ASSERT_EQUAL(rows_of("y"), share);
    CU_ASSERT_EQUAL(gv_gossip_counters(here)->records_refused, refused + 1);
    end();
    rows_max = ROWS_MAX;
}

/* Workers come and go. Rows of old ones must not keep new ones out for ever. */
static void an_idle_row_is_replaced_by_a_new_worker_at_the_limit(void)
{
    begin_with_limit();
    connect_peer("x", 2, 20, 1);
    load = 0;
    send_loads(1, 1, 0, 1);
    load = 1;
    send_loads(1, 2, 1, LOADS_PER_MESSAGE);
    send_loads(1, 3, 1 + LOADS_PER_MESSAGE, LOADS_PER_MESSAGE - 1);
    CU_ASSERT_EQUAL(rows_of("x"), ROWS_MAX);
    send_loads(1, 4, ROWS_MAX, 1);
    CU_ASSERT_EQUAL(rows_of("x"), ROWS_MAX);
    CU_ASSERT_EQUAL(here->records.row_count, ROWS_MAX);
    CU_ASSERT_EQUAL(gv_gossip_counters(here)->records_refused, 0);
    const struct gv_node_state *state_of_x = &gv_members_find(here, "x")->records.state;
    CU_ASSERT_PTR_NULL(gv_node_state_find(state_of_x, gv_slice_text("http://w0")));
    CU_ASSERT_PTR_NOT_NULL(gv_node_state_find(state_of_x, gv_slice_text("http://w100")));
    load = 0;
    send_loads(1, 5, ROWS_MAX + 1, 2); /* rows with a load stay, ... */
    CU_ASSERT_EQUAL(gv_gossip_counters(here)->records_refused, 2);
    send_loads(1, 6, ROWS_MAX, 1);
    send_loads(1, 7, ROWS_MAX + 1, 2); /* ... and so do rows of the same message */
    CU_ASSERT_EQUAL(gv_gossip_counters(here)->records_refused, 3);
    CU_ASSERT_PTR_NOT_NULL(gv_node_state_find(state_of_x, gv_slice_text("http://w101")));
    CU_ASSERT_EQUAL(here->records.row_count, ROWS_MAX);
    end();
    load = 1;
}

/* The peer writes records of workers first, first + 1, ..., each as large as possible. */
static void write_workers(uint64_t session, uint32_t first, uint32_t count)
{
    static char url[LOADS_PER_MESSAGE][GV_GOSSIP_URL_MAX + 1];
    static char model[GV_GOSSIP_MODEL_MAX + 1], labels[GV_GOSSIP_LABELS_MAX + 1];
    char *models[GV_GOSSIP_MODELS_MAX], origin[] = "liar";
    Mesh__Worker rows[LOADS_PER_MESSAGE], *list[LOADS_PER_MESSAGE];
    Mesh__Workers workers = MESH__WORKERS__INIT;
    CU_ASSERT_FATAL(count <= LOADS_PER_MESSAGE);
    memset(model, 'm', GV_GOSSIP_MODEL_MAX);
    memset(labels, 'l', GV_GOSSIP_LABELS_MAX);
    for (uint32_t i = 0; i < GV_GOSSIP_MODELS_MAX; i++) {
        models[i] = model;
    }
    for (uint32_t i = 0; i < count; i++) {
        (void)snprintf(url[i], sizeof url[i], "http://%0*u", GV_GOSSIP_URL_MAX - 7,
                       (unsigned)(first + i));
        mesh__worker__init(&rows[i]);
        rows[i].url = url[i];
        rows[i].origin = origin;
        rows[i].version_ms = now.wall_ms;
        rows[i].labels = labels;
        rows[i].models = models;
        rows[i].n_models = GV_GOSSIP_MODELS_MAX;
        list[i] = &rows[i];
    }
    workers.workers = list;
    workers.n_workers = count;
    send(session, &GV_MESSAGE(WORKERS, workers, &workers));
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
    for (uint32_t i = 0; i < GV_RECORDS_MAX / 32; i++) {
        write_workers(1, i * 32, 32);
    }
    CU_ASSERT(gv_gossip_counters(here)->records_refused > 0);
    CU_ASSERT(here->workers.count > 700);
    struct gv_gossip *y = engine("y", &key, 30);
    gv_gossip_hello(y, &hello);
    gv_gossip_opened(here, 2, false, &hello, now);
    while (gv_gossip_next_effect(here, &effect)) {
        CU_ASSERT(effect.kind != GV_EFFECT_CLOSE);
        bytes += effect.kind == GV_EFFECT_SEND && effect.session == 2 ? effect.bytes.len : 0;
    }
    CU_ASSERT(bytes > GV_RECORDS_BYTES / 2);
    CU_ASSERT(bytes <= here->options.session_queue_bytes +
                           64 * 1024); /* a session is closed at twice its limit */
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
           message->node_state->n_loads != 1) {
        mesh__message__free_unpacked(message, NULL);
    }
    drain();
    return message;
}

/* Capacity is computed from what all nodes have measured, so a relayed state must be complete. */
static void a_state_request_is_answered_with_every_field_of_the_load(void)
{
    char url[] = "http://w";
    Mesh__Learned learned = MESH__LEARNED__INIT;
    Mesh__EngineReport report = MESH__ENGINE_REPORT__INIT;
    Mesh__Load load_sent = MESH__LOAD__INIT;
    Mesh__Load *loads[] = {&load_sent};
    Mesh__NodeState state = MESH__NODE_STATE__INIT;
    Mesh__StateRequest request = MESH__STATE_REQUEST__INIT;
    Mesh__Message message = MESH__MESSAGE__INIT;
    begin_with_limit();
    connect_peer("x", 2, 20, 1);
    connect_peer("y", 3, 30, 2);
    learned.prefill_bytes = 1;
    learned.prefill_us = 2;
    learned.forecasts = 3;
    learned.predicted = 4;
    learned.reported = 5;
    learned.trust = 600;
    report.age_ms = 100;
    report.running = 7;
    report.used_tokens = 8;
    load_sent.worker = url;
    load_sent.count = 9;
    load_sent.bytes = 10;
    load_sent.prompt_bytes = 11;
    load_sent.prompt_tokens = 12;
    load_sent.learned = &learned;
    load_sent.report = &report;
    state.sequence = 1;
    state.loads = loads;
    state.n_loads = 1;
    message.body_case = MESH__MESSAGE__BODY_NODE_STATE;
    message.node_state = &state;
    send(1, &message);
    drain();
    now.now_ms += 50;
    request.boot_id = 20;
    message.body_case = MESH__MESSAGE__BODY_STATE_REQUEST;
    message.state_request = &request;
    send(2, &message);
    Mesh__Message *answer = sent_load(2);
    CU_ASSERT_PTR_NOT_NULL_FATAL(answer);
    CU_ASSERT_TRUE(answer->node_state->whole);
    const Mesh__Load *received = answer->node_state->loads[0];
    CU_ASSERT_PTR_NOT_NULL_FATAL(received->learned);
    CU_ASSERT_PTR_NOT_NULL_FATAL(received->report);
    CU_ASSERT_EQUAL(received->count, 9);
    CU_ASSERT_EQUAL(received->bytes, 10);
    CU_ASSERT_EQUAL(received->prompt_bytes, 11);
    CU_ASSERT_EQUAL(received->prompt_tokens, 12);
    CU_ASSERT_EQUAL(received->learned->prefill_bytes, 1);
    CU_ASSERT_EQUAL(received->learned->prefill_us, 2);
    CU_ASSERT_EQUAL(received->learned->forecasts, 3);
    CU_ASSERT_EQUAL(received->learned->predicted, 4);
    CU_ASSERT_EQUAL(received->learned->reported, 5);
    CU_ASSERT_EQUAL(received->learned->trust, 600);
    CU_ASSERT_EQUAL(received->report->age_ms, 150);
    CU_ASSERT_EQUAL(received->report->running, 7);
    CU_ASSERT_EQUAL(received->report->used_tokens, 8);
    mesh__message__free_unpacked(answer, NULL);
    end();
}

GV_SUITE("gossip/claims", GV_CASE(a_state_request_is_answered_with_every_field_of_the_load),

         GV_CASE(a_full_table_of_workers_fits_into_the_queue_of_a_new_session),
         GV_CASE(a_position_with_a_stamp_far_ahead_is_clamped_to_now),
         GV_CASE(a_vector_with_a_stamp_far_ahead_is_clamped_to_now),
         GV_CASE(a_boot_id_claimed_twice_means_its_first_holder),
         GV_CASE(a_boot_id_means_the_other_claimant_when_its_first_holder_is_gone),
         GV_CASE(a_name_taken_over_by_another_key_leaves_no_stale_boot_id),
         GV_CASE(node_states_have_a_common_limit_and_each_node_a_minimum_share),
         GV_CASE(a_node_that_fills_the_limit_leaves_others_an_equal_share),
         GV_CASE(an_idle_row_is_replaced_by_a_new_worker_at_the_limit))
