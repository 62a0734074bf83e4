/*
 * When a node sends its loads, which of two records wins, and when the state of another node is
 * requested.
 */
#include "fixture.h"

#define DAY_MS UINT64_C(86400000)

#define URL "http://w"

static Mesh__Load load_of(uint32_t count, uint64_t bytes)
{
    Mesh__Load load = MESH__LOAD__INIT;
    load.requests = count;
    load.queued_bytes = bytes;
    return load;
}

static void put_load(const Mesh__Load *load)
{
    struct gv_node_record record = {.kind = GV_KIND_LOAD, .key = gv_slice_text(URL), .load = load};
    gv_gossip_put_own(here, &record, now);
}

static void set_load(uint32_t count, uint64_t bytes)
{
    Mesh__Load load = load_of(count, bytes);
    put_load(&load);
}

/* The last load in what is sent to the peer now; to be freed. NULL: none is sent. */
static Mesh__Load *sent_load(void)
{
    Mesh__Load *load = NULL;
    Mesh__Message *message;
    while ((message = next_sent(1, MESH__MESSAGE__BODY_NODE_STATE)) != NULL) {
        if (message->node_state->n_records == 1) {
            ProtobufCBinaryData value = message->node_state->records[0]->value;
            mesh__load__free_unpacked(load, NULL);
            load = mesh__load__unpack(NULL, value.len, value.data);
        }
        mesh__message__free_unpacked(message, NULL);
    }
    return load;
}

/* Its bytes; UINT64_MAX: none is sent. */
static uint64_t sent_bytes(void)
{
    Mesh__Load *load = sent_load();
    uint64_t bytes = load != NULL ? load->queued_bytes : UINT64_MAX;
    mesh__load__free_unpacked(load, NULL);
    return bytes;
}

static bool is_sent(const Mesh__Load *wanted)
{
    Mesh__Load *load = sent_load();
    bool is_same = load != NULL && has_bytes(gv_codec_bytes_in(gv_peer_value(load)), wanted);
    mesh__load__free_unpacked(load, NULL);
    return is_same;
}

/* A minor change has just been sent, so the next one waits for a second. */
static void begin_with_a_load(uint64_t bytes)
{
    begin();
    connect_peer("x", 2, 20, 1);
    send_state(1, true);
    drain();
    set_load(1, bytes + 1);
    CU_ASSERT_EQUAL(sent_bytes(), bytes + 1); /* the first one at once */
    set_load(1, bytes);
    CU_ASSERT_EQUAL(sent_bytes(), bytes);
}

/* Both sides of the 5 %, up and down. */
static void a_load_is_sent_when_it_changed_by_more_than_5_percent(void)
{
    static const uint64_t said[][2] = {
        {1050, UINT64_MAX}, {1051, 1051}, {950, UINT64_MAX}, {949, 949}};
    for (size_t i = 0; i < sizeof said / sizeof said[0]; i++) {
        begin_with_a_load(1000);
        set_load(1, said[i][0]);
        advance(50);
        CU_ASSERT_EQUAL(sent_bytes(), said[i][1]);
        end();
    }
    begin_with_a_load(1000);
    set_load(2, 1000); /* one request more is always a change */
    advance(50);
    CU_ASSERT_EQUAL(sent_bytes(), 1000);
    end();
}

/* One request may end and another begin between two looks, which leaves the count as it was. */
static void streamed_bytes_and_kv_bytes_are_sent_when_they_change_alone(void)
{
    Mesh__Load load = load_of(1, 1000);
    begin_with_a_load(1000);
    for (int i = 0; i < 2; i++) {
        *(i == 0 ? &load.streamed_bytes : &load.kv_bytes) = 500;
        put_load(&load);
        advance(50);
        CU_ASSERT(is_sent(&load));
    }
    end();
}

/* Short requests may leave a worker idle at each look. They must neither cost a message each, nor
 * stay unknown to other nodes. */
static void measurements_are_sent_within_a_second_or_when_they_fade(void)
{
    for (uint32_t count = 0; count <= 1; count++) {
        Mesh__DecodeTimes decode = MESH__DECODE_TIMES__INIT;
        Mesh__Load load = load_of(count, 0);
        load.decode = &decode;
        decode.responses = 64;
        begin_with_a_load(1000);
        put_load(&load);
        advance(50);
        CU_ASSERT(is_sent(&load));
        decode.responses = 65;
        put_load(&load);
        advance(50);
        CU_ASSERT_EQUAL(sent_bytes(), UINT64_MAX);
        advance(900);
        CU_ASSERT(is_sent(&load));
        decode.responses = 33;
        put_load(&load);
        advance(50);
        CU_ASSERT(is_sent(&load));
        end();
    }
}

static void a_backoff_or_a_correction_is_sent_at_once_and_traffic_goes_with_it(void)
{
    Mesh__Admission admission = MESH__ADMISSION__INIT;
    Mesh__Load load = load_of(1, 1000);
    load.admission = &admission;
    begin_with_a_load(1000);
    for (uint64_t i = 0; i < 3; i++) {
        admission.sent_blocks = 10 * i + 1;
        admission.computed_blocks = 10 * i + 2;
        admission.reused_blocks = 10 * i + 3;
        admission.contested_blocks = 10 * i + 4;
        admission.cycle_seconds = 10 * i + 5;
        put_load(&load);
        advance(50);
        CU_ASSERT_EQUAL(sent_bytes(), UINT64_MAX);
        admission.backoff_until = UINT32_MAX;
        admission.sample_total = i >= 1 ? UINT32_MAX : 0;
        admission.correction_blocks = i >= 2 ? -1 : 0;
        put_load(&load);
        advance(50);
        CU_ASSERT(is_sent(&load));
    }
    end();
}

static void an_unchanged_load_is_not_sent_again(void)
{
    begin_with_a_load(1000);
    for (int i = 0; i < 3; i++) {
        set_load(1, 1000);
        advance(1000);
        CU_ASSERT_EQUAL(sent_bytes(), UINT64_MAX);
    }
    set_load(0, 0);
    advance(50);
    CU_ASSERT_EQUAL(sent_bytes(), 0);
    advance(1000);
    CU_ASSERT_EQUAL(sent_bytes(), UINT64_MAX);
    end();
}

/* With 30 sessions the interval is at its maximum. */
static void a_changed_load_is_sent_at_most_50_ms_after_the_last_one(void)
{
    char name[8];
    begin();
    for (uint8_t i = 1; i <= 30; i++) {
        (void)snprintf(name, sizeof name, "x%02u", (unsigned)i);
        connect_peer(name, (uint8_t)(i + 1), 100 + i, i);
        send_state(i, true);
        drain();
    }
    set_load(1, 1000);
    CU_ASSERT_EQUAL(sent_bytes(), 1000);
    set_load(1, 2000);
    advance(49);
    CU_ASSERT_EQUAL(sent_bytes(), UINT64_MAX);
    CU_ASSERT_EQUAL(gv_gossip_wake_at(here), now.now_ms + 1);
    advance(1);
    CU_ASSERT_EQUAL(sent_bytes(), 2000);
    end();
}

static void write_setting(const char *name, uint64_t version_ms, const char *origin)
{
    Mesh__Setting setting = MESH__SETTING__INIT;
    setting.value = gv_record_text(origin);
    send_shared(1, gv_peer_shared_record(GV_KIND_SETTING, name, &setting, version_ms, origin));
    drain();
}

static const char *value_of(const char *name)
{
    const struct gv_shared_record *record =
        gv_gossip_find_shared(here, GV_KIND_SETTING, gv_slice_text(name));
    return record != NULL ? record->setting->value : "";
}

static void of_two_settings_with_one_version_the_greater_origin_wins(void)
{
    begin();
    connect_peer("x", 2, 20, 1);
    write_setting("one", WALL_MS, "a");
    write_setting("one", WALL_MS, "b");
    write_setting("two", WALL_MS, "b");
    write_setting("two", WALL_MS, "a");
    CU_ASSERT_STRING_EQUAL(value_of("one"), "b");
    CU_ASSERT_STRING_EQUAL(value_of("two"), "b");
    write_setting("one", WALL_MS + 1, "a");
    CU_ASSERT_STRING_EQUAL(value_of("one"), "a");
    end();
}

static void write_worker(const char *name, uint64_t version_ms)
{
    send_shared(1, gv_peer_shared_record(GV_KIND_WORKER, name, NULL, version_ms, "x"));
    drain();
}

/* Otherwise nobody could change it before that date. Both sides of the limit. */
static void a_record_dated_over_a_day_ahead_is_refused_and_counted(void)
{
    begin();
    connect_peer("x", 2, 20, 1);
    write_worker("http://w1", WALL_MS + DAY_MS);
    write_setting("near", WALL_MS + DAY_MS, "x");
    CU_ASSERT_EQUAL(gv_gossip_counters(here)->refused_stamps, 0);
    write_worker("http://w2", WALL_MS + DAY_MS + 1);
    CU_ASSERT_EQUAL(gv_gossip_counters(here)->refused_stamps, 1);
    write_setting("far", WALL_MS + DAY_MS + 1, "x");
    CU_ASSERT_EQUAL(gv_gossip_counters(here)->refused_stamps, 2);
    write_worker("http://w3", UINT64_MAX);
    CU_ASSERT_EQUAL(gv_gossip_counters(here)->refused_stamps, 3);
    CU_ASSERT_PTR_NOT_NULL(gv_gossip_find_worker(here, gv_slice_text("http://w1")));
    CU_ASSERT_PTR_NULL(gv_gossip_next_worker(here, gv_slice_text("http://w1")));
    CU_ASSERT_STRING_EQUAL(value_of("near"), "x");
    CU_ASSERT_STRING_EQUAL(value_of("far"), "");
    end();
}

/* The change is newer than the record that the node has, whatever the clocks say. */
static void a_node_with_a_slow_clock_can_delete_a_newer_worker_record(void)
{
    struct gv_shared_record gone = {
        .kind = GV_KIND_WORKER, .key = gv_slice_text(URL), .deleted = true};
    begin();
    connect_peer("x", 2, 20, 1);
    write_worker("http://w", WALL_MS + 1000);
    CU_ASSERT_EQUAL(gv_gossip_put_shared(here, &gone, now), GV_OK);
    drain();
    const struct gv_shared_record *held = gv_gossip_find_worker(here, gone.key);
    CU_ASSERT_PTR_NOT_NULL_FATAL(held);
    CU_ASSERT(held->deleted);
    CU_ASSERT_EQUAL(held->version_ms, WALL_MS + 1001);
    end();
}

static uint32_t load_after(uint64_t sequence, uint32_t count)
{
    Mesh__Load load = load_of(count, 0);
    send_node_record(1, sequence, gv_peer_node_record(GV_KIND_LOAD, URL, &load));
    drain();
    const struct gv_node_value *value = row_of("x", GV_KIND_LOAD, URL)->value;
    Mesh__Load *held = mesh__load__unpack(NULL, value->len, value->bytes);
    uint32_t requests = held->requests;
    mesh__load__free_unpacked(held, NULL);
    return requests;
}

static void the_newest_load_of_a_node_wins_in_any_order(void)
{
    begin();
    connect_peer("x", 2, 20, 1);
    CU_ASSERT_EQUAL(load_after(2, 5), 5);
    CU_ASSERT_EQUAL(load_after(1, 9), 5);
    CU_ASSERT_EQUAL(load_after(2, 7), 5);
    CU_ASSERT_EQUAL(load_after(3, 1), 1);
    end();
}

static void the_loads_of_a_forgotten_worker_leave_no_memory_behind(void)
{
    begin();
    connect_peer("x", 2, 20, 1);
    set_load(1, 0);
    set_load(0, 0);
    CU_ASSERT_EQUAL(load_after(1, 0), 0);
    gv_gossip_forget_key(here, GV_KIND_LOAD, gv_slice_text("http://other"));
    CU_ASSERT_EQUAL(table_of("here")->count, 1);
    CU_ASSERT_EQUAL(table_of("x")->count, 1);
    gv_gossip_forget_key(here, GV_KIND_LOAD, gv_slice_text(URL));
    CU_ASSERT_EQUAL(table_of("here")->count, 0);
    CU_ASSERT_EQUAL(table_of("x")->count, 0);
    CU_ASSERT_EQUAL(here->nodes.bytes, 0);
    CU_ASSERT_EQUAL(load_after(2, 5), 5); /* it is back */
    end();
}

/* Node a sends its whole state over this session. */
static void send_whole_state(uint64_t session, uint64_t sequence)
{
    Mesh__NodeState state = MESH__NODE_STATE__INIT;
    state.sequence = sequence;
    state.whole = true;
    send(session, &GV_MESSAGE(NODE_STATE, node_state, &state));
}

/* How many requests for the state of node a go to these sessions now? */
static uint32_t count_requests(uint64_t first, uint64_t last)
{
    uint32_t count = 0;
    struct gv_effect effect;
    gv_gossip_tick(here, now);
    while (gv_gossip_next_effect(here, &effect)) {
        if (effect.kind == GV_EFFECT_SEND && effect.session >= first && effect.session <= last) {
            Mesh__Message *message =
                mesh__message__unpack(NULL, effect.bytes.len, effect.bytes.data);
            CU_ASSERT_PTR_NOT_NULL_FATAL(message);
            count += message->body_case == MESH__MESSAGE__BODY_STATE_REQUEST &&
                     message->state_request->boot_id == 20;
            mesh__message__free_unpacked(message, NULL);
        }
    }
    return count;
}

/* Node a is taken for dead, and reconnects with two sessions that cross. Its state cannot be used
 * yet. */
static struct gv_peer *reconnect_twice(void)
{
    begin();
    connect_peer("a", 2, 20, 1);
    struct gv_peer *a = gv_members_find(here, "a");
    CU_ASSERT_PTR_NOT_NULL_FATAL(a);
    gv_gossip_closed(here, 1, NULL, false, now);
    gv_members_set_status(here, a, GV_MEMBER_DEAD);
    connect_peer("a", 2, 20, 2);
    connect_peer("a", 2, 20, 3);
    CU_ASSERT_EQUAL_FATAL(a->member.status, GV_MEMBER_DEAD);
    send_whole_state(2, 5);
    send_whole_state(3, 5);
    drain();
    return a;
}

/* One of the crossing sessions closes, before or after the request went over it. */
static void a_revived_nodes_state_is_requested_over_the_remaining_session(void)
{
    struct gv_peer *a = reconnect_twice();
    gv_gossip_closed(here, 3, NULL, false, now);
    gv_members_set_status(here, a, GV_MEMBER_ALIVE);
    CU_ASSERT_EQUAL(count_requests(2, 2), 1);
    end();

    a = reconnect_twice();
    gv_members_set_status(here, a, GV_MEMBER_ALIVE);
    CU_ASSERT_EQUAL(count_requests(3, 3), 1);
    gv_gossip_closed(here, 3, NULL, false, now);
    advance(1900);
    CU_ASSERT_EQUAL(count_requests(2, 2), 0);
    now.now_ms += 400;
    CU_ASSERT_EQUAL(count_requests(2, 2), 1);
    send_whole_state(2, 4); /* its own message counts, even if others announce more */
    advance(5000);
    CU_ASSERT_EQUAL(count_requests(2, 2), 0);
    end();
}

static void send_record_of_a(uint64_t boot_id, uint64_t incarnation)
{
    struct gv_member a = {.name = "a",
                          .boot_id = boot_id,
                          .incarnation = incarnation,
                          .gossip_addr = {.family = 4, .ip = {10, 0, 0, 1}, .port = 2002}};
    send_member(2, &a, 2);
}

/* Another start of node a is reported and then refuted. The state that node a sent before, or
 * meanwhile, was dropped, and node a has no reason to send it again. */
static void a_nodes_state_is_requested_again_after_a_duplicate_name_is_resolved(void)
{
    for (int meanwhile = 0; meanwhile < 2; meanwhile++) {
        begin();
        connect_peer("b", 3, 30, 2);
        if (!meanwhile) {
            connect_peer("a", 2, 20, 1);
            send_whole_state(1, 5);
        }
        send_record_of_a(21, WALL_MS + 10);
        if (meanwhile) {
            connect_peer("a", 2, 20, 1);
            send_whole_state(1, 5);
        }
        CU_ASSERT_EQUAL(count_requests(1, 2), 0);
        CU_ASSERT_EQUAL(gv_members_find(here, "a")->records.sequence, 0);
        send_record_of_a(20, WALL_MS + 11);
        CU_ASSERT_EQUAL(count_requests(1, 1), 1);
        send_whole_state(1, 5);
        CU_ASSERT_EQUAL(gv_members_find(here, "a")->records.sequence, 5);
        advance(5000);
        CU_ASSERT_EQUAL(count_requests(1, 1), 0);
        end();
    }
}

static void announce(uint64_t session, uint64_t boot_id, uint64_t said)
{
    Mesh__Announce announced = MESH__ANNOUNCE__INIT;
    announced.sayers = &boot_id;
    announced.n_sayers = 1;
    announced.said = &said;
    announced.n_said = 1;
    send(session, &GV_MESSAGE(ANNOUNCE, announce, &announced));
}

/* Each node announces a state once. When the session of the last announcer has closed, another peer
 * is asked; but not for ever, because the announcement may be a lie. */
static void an_announced_state_is_requested_elsewhere_when_the_announcer_is_gone(void)
{
    char name[8];
    begin();
    connect_peer("a", 2, 20, 100);
    gv_gossip_closed(here, 100, NULL, false, now);
    for (uint8_t i = 1; i <= 30; i++) {
        (void)snprintf(name, sizeof name, "x%02u", (unsigned)i);
        connect_peer(name, (uint8_t)(i + 2), 100u + i, i);
        send_state(i, true);
    }
    announce(30, 20, 7);
    gv_gossip_closed(here, 30, NULL, false, now);
    drain();
    now.now_ms += 300;
    CU_ASSERT_EQUAL(count_requests(1, 29), 1);
    uint32_t asks = 1;
    for (int i = 0; i < 20; i++) {
        now.now_ms += 2300;
        asks += count_requests(1, 29);
    }
    CU_ASSERT_EQUAL(asks, 6);
    end();
}

GV_SUITE("gossip/records", GV_CASE(the_loads_of_a_forgotten_worker_leave_no_memory_behind),
         GV_CASE(an_announced_state_is_requested_elsewhere_when_the_announcer_is_gone),
         GV_CASE(a_revived_nodes_state_is_requested_over_the_remaining_session),
         GV_CASE(a_nodes_state_is_requested_again_after_a_duplicate_name_is_resolved),
         GV_CASE(a_node_with_a_slow_clock_can_delete_a_newer_worker_record),
         GV_CASE(the_newest_load_of_a_node_wins_in_any_order),
         GV_CASE(a_load_is_sent_when_it_changed_by_more_than_5_percent),
         GV_CASE(an_unchanged_load_is_not_sent_again),
         GV_CASE(a_changed_load_is_sent_at_most_50_ms_after_the_last_one),
         GV_CASE(of_two_settings_with_one_version_the_greater_origin_wins),
         GV_CASE(a_record_dated_over_a_day_ahead_is_refused_and_counted),
         GV_CASE(streamed_bytes_and_kv_bytes_are_sent_when_they_change_alone),
         GV_CASE(a_backoff_or_a_correction_is_sent_at_once_and_traffic_goes_with_it),
         GV_CASE(measurements_are_sent_within_a_second_or_when_they_fade))
