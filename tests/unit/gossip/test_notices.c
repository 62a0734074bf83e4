/* Notices of waiting requests: how they travel, and which of them reach the store. */
#include "fixture.h"

#define KEY "regular::m"

static uint8_t last_bytes[4096];
static struct gv_slice last; /* the value that was heard last */
static char last_key[GV_GOSSIP_KEY_MAX + 1];
static uint32_t heard_count, gone_count;

static void note(void *owner, const char *node, const struct gv_node_record *record)
{
    (void)owner;
    CU_ASSERT_STRING_EQUAL(node, "x");
    gone_count += record->is_withdrawn;
    if (record->packed.len > 0) {
        heard_count += 1;
        last = gv_slice_of(memcpy(last_bytes, record->packed.data, record->packed.len),
                           record->packed.len);
        CU_ASSERT(gv_slice_copy_text(record->key, last_key, sizeof last_key));
    }
}

static void begin_with_a_peer(void)
{
    heard_count = 0;
    gone_count = 0;
    fixture_node = note;
    begin();
    connect_peer("x", 2, 20, 1);
    send_state(1, true);
    drain();
}

/* These two hold until the next call. */
static Mesh__Queue *queue_of(size_t flow_count)
{
    static Mesh__Queue queue;
    static Mesh__Queue__Flow flows[GV_NOTICE_ITEMS_MAX + 1], *list[GV_NOTICE_ITEMS_MAX + 1];
    mesh__queue__init(&queue);
    queue.waiting_default = 1;
    queue.flows = list;
    for (uint32_t i = 0; i < flow_count; i++) {
        mesh__queue__flow__init(&flows[i]);
        flows[i].id = UINT64_MAX - i;
        flows[i].service = UINT64_MAX - 2 * i;
        flows[i].release_age_ms = UINT32_MAX - 3 * i;
        list[queue.n_flows++] = &flows[i];
    }
    return &queue;
}

static Mesh__KeptPlaces *places_of(size_t count)
{
    static Mesh__KeptPlaces kept;
    static Mesh__KeptPlaces__Place places[GV_NOTICE_ITEMS_MAX + 1], *list[GV_NOTICE_ITEMS_MAX + 1];
    mesh__kept_places__init(&kept);
    kept.places = list;
    for (uint32_t i = 0; i < count; i++) {
        mesh__kept_places__place__init(&places[i]);
        places[i].id = UINT64_MAX - 2 * i;
        places[i].age_ms = UINT32_MAX - i;
        list[kept.n_places++] = &places[i];
    }
    return &kept;
}

static void put_own(uint32_t kind, const char *key, const void *value)
{
    struct gv_node_record record = {.kind = kind, .key = gv_slice_text(key), .value = value};
    gv_gossip_put_own(here, &record, now);
}

static enum gv_err deliver_notice(uint64_t session, uint64_t sequence, uint64_t sent_ms,
                                  Mesh__NodeRecord record)
{
    record.lifetime_ms = GV_NOTICE_LIFETIME_MS;
    Mesh__Message *message = gv_peer_node_state(sequence, &record, 1);
    message->node_state->sent_ms = sent_ms;
    return deliver(session, message);
}

/* Does the store get a notice with this sequence and time of sending? */
static bool is_heard(uint64_t session, uint64_t sequence, uint64_t sent_ms)
{
    uint32_t before = heard_count;
    Mesh__NodeRecord record = gv_peer_node_record(GV_KIND_QUEUE, KEY, queue_of(0));
    CU_ASSERT_EQUAL(deliver_notice(session, sequence, sent_ms, record), GV_OK);
    return heard_count > before;
}

static void a_notice_arrives_as_it_was_sent(void)
{
    Mesh__Queue *queue = queue_of(GV_NOTICE_ITEMS_MAX);
    queue->waiting_system = 1;
    queue->waiting_default = UINT32_MAX;
    queue->waiting_bulk = 4;
    queue->first_flow = UINT64_MAX;
    queue->first_age_ms = 6;
    queue->first_passed_ms = 5;
    queue->oldest_age_ms = 7;
    queue->reason = MESH__HOLD_REASON__HOLD_SLOTS;
    queue->releases_per_hour = 9;
    queue->due_in_ms = -8;
    const void *values[] = {queue, places_of(GV_NOTICE_ITEMS_MAX)};
    begin_with_a_peer();
    for (uint32_t i = 0; i < 2; i++) {
        const char *key = i == 0 ? "prefill::m" : "";
        put_own(i == 0 ? GV_KIND_QUEUE : GV_KIND_KEPT_PLACES, key, values[i]);
        Mesh__Message *sent = next_sent(1, MESH__MESSAGE__BODY_NODE_STATE);
        CU_ASSERT_PTR_NOT_NULL_FATAL(sent);
        send(1, sent);
        mesh__message__free_unpacked(sent, NULL);
        CU_ASSERT_EQUAL(heard_count, i + 1);
        CU_ASSERT_STRING_EQUAL(last_key, key);
        CU_ASSERT(has_bytes(last, values[i]));
    }
    end();
}

static void a_notice_beyond_a_limit_is_refused(void)
{
    static const struct {
        size_t key_len, flows;
        uint64_t sent_ms, refused;
        enum gv_err err;
    } cases[] = {{GV_GOSSIP_KEY_MAX + 1, 0, 1, 1, GV_OK},
                 {1, GV_NOTICE_ITEMS_MAX + 1, 1, 2, GV_OK},
                 {GV_GOSSIP_KEY_MAX, GV_NOTICE_ITEMS_MAX, GV_SEQUENCE_MAX, 2, GV_OK},
                 {1, 0, GV_SEQUENCE_MAX + 1, 2, GV_EPROTO}};
    begin_with_a_peer();
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        char key[GV_GOSSIP_KEY_MAX + 2] = "";
        memset(key, 'k', cases[i].key_len);
        Mesh__NodeRecord record = gv_peer_node_record(GV_KIND_QUEUE, key, queue_of(cases[i].flows));
        CU_ASSERT_EQUAL(deliver_notice(1, i + 1, cases[i].sent_ms, record), cases[i].err);
        CU_ASSERT_EQUAL(refused(), cases[i].refused);
    }
    CU_ASSERT_EQUAL(heard_count, 1);
    end();
}

static void too_many_places_are_refused(void)
{
    begin_with_a_peer();
    for (size_t i = 0; i < 2; i++) {
        Mesh__NodeRecord record =
            gv_peer_node_record(GV_KIND_KEPT_PLACES, "", places_of(GV_NOTICE_ITEMS_MAX + i));
        CU_ASSERT_EQUAL(deliver_notice(1, i + 1, 1, record), GV_OK);
        CU_ASSERT_EQUAL(heard_count, 1);
        CU_ASSERT_EQUAL(refused(), i);
    }
    end();
}

static void a_repeated_or_overtaken_notice_is_dropped(void)
{
    begin_with_a_peer();
    CU_ASSERT(is_heard(1, 5, 1));
    CU_ASSERT_FALSE(is_heard(1, 5, 1));
    CU_ASSERT_FALSE(is_heard(1, 4, 1));
    CU_ASSERT(is_heard(1, 6, 1));
    end();
}

/* The clock of the peer is an hour ahead, which does not matter. */
static void a_notice_that_lags_two_seconds_more_than_others_is_dropped(void)
{
    uint64_t sent_ms = 3600000;
    begin_with_a_peer();
    CU_ASSERT(is_heard(1, 1, sent_ms));
    CU_ASSERT(is_heard(1, 2, sent_ms - GV_NOTICE_LIFETIME_MS + 1));
    CU_ASSERT_FALSE(is_heard(1, 3, sent_ms - GV_NOTICE_LIFETIME_MS));
    CU_ASSERT_EQUAL(gv_gossip_counters(here)->notices_late, 1);
    CU_ASSERT(is_heard(1, 4, sent_ms));
    end();
}

static void a_clock_that_has_lost_seconds_is_believed_again_within_a_minute(void)
{
    begin_with_a_peer();
    CU_ASSERT(is_heard(1, 1, now.now_ms));
    now.now_ms += 4000;
    CU_ASSERT_FALSE(is_heard(1, 2, now.now_ms - 4000));
    now.now_ms += 30000;
    CU_ASSERT(is_heard(1, 3, now.now_ms - 4000));
    end();
}

static void the_store_is_told_when_the_node_restarts(void)
{
    begin_with_a_peer();
    CU_ASSERT(is_heard(1, 70, 900000));
    gv_gossip_closed(here, 1, NULL, true, now);
    struct gv_member again = {.name = "x",
                              .boot_id = 21,
                              .incarnation = WALL_MS + 100,
                              .gossip_addr = gv_peer_addr(2002)};
    connect_peer("y", 3, 30, 2);
    send_member(2, &again, 2);
    CU_ASSERT_EQUAL(gone_count, 1);
    connect_peer("x", 2, 21, 3);
    CU_ASSERT(is_heard(3, 1, 1));
    end();
}

static void notices_are_paced_like_loads_and_need_a_session(void)
{
    begin();
    CU_ASSERT_FALSE(gv_gossip_may_send_notices(here, now));
    connect_peer("x", 2, 20, 1);
    CU_ASSERT(gv_gossip_may_send_notices(here, now));
    put_own(GV_KIND_QUEUE, KEY, queue_of(0));
    now.now_ms += 3; /* with one session, the pause is 4 ms */
    CU_ASSERT_FALSE(gv_gossip_may_send_notices(here, now));
    now.now_ms += 1;
    CU_ASSERT(gv_gossip_may_send_notices(here, now));
    gv_gossip_leave(here, now);
    CU_ASSERT_FALSE(gv_gossip_may_send_notices(here, now));
    end();
}

/* A flush comes first, as in mesh/sync/queue_sync.c. */
static void a_notice_does_not_overtake_operations_and_loads(void)
{
    static const uint64_t prints[] = {1, 2};
    Mesh__Load load = MESH__LOAD__INIT;
    begin_with_a_peer();
    for (load.requests = 1; load.requests <= 2; load.requests++) { /* the second ones wait */
        drain();
        publish_prints(prints, load.requests);
        put_own(GV_KIND_LOAD, "http://w", &load);
    }
    CU_ASSERT_PTR_NULL(next_sent(1, MESH__MESSAGE__BODY_NODE_STATE));
    gv_gossip_flush(here, now);
    put_own(GV_KIND_QUEUE, "k", queue_of(0));
    Mesh__Message *batch = next_sent(1, MESH__MESSAGE__BODY_BATCH);
    Mesh__Message *both = next_sent(1, MESH__MESSAGE__BODY_NODE_STATE);
    GV_ASSERT(batch != NULL && both != NULL && both->node_state->n_records == 2);
    CU_ASSERT_EQUAL(both->node_state->records[0]->kind, MESH__KIND__LOAD);
    CU_ASSERT_EQUAL(both->node_state->records[1]->kind, MESH__KIND__QUEUE);
    mesh__message__free_unpacked(batch, NULL);
    mesh__message__free_unpacked(both, NULL);
    end();
}

static void the_state_that_a_peer_requests_has_a_notice_for_its_lifetime(void)
{
    begin_with_a_peer();
    CU_ASSERT(is_heard(1, 1, 1));
    connect_peer("y", 3, 30, 2);
    send_state(2, true);
    drain();
    Mesh__StateRequest request = MESH__STATE_REQUEST__INIT;
    request.boot_id = 20;
    now.now_ms += GV_NOTICE_LIFETIME_MS - 1;
    for (size_t late = 0; late <= 1; late++, now.now_ms++) {
        send(2, &GV_MESSAGE(STATE_REQUEST, state_request, &request));
        Mesh__Message *answer = next_sent(2, MESH__MESSAGE__BODY_NODE_STATE);
        GV_ASSERT(answer != NULL);
        CU_ASSERT(answer->node_state->whole);
        CU_ASSERT_EQUAL(answer->node_state->n_records, 1 - late);
        mesh__message__free_unpacked(answer, NULL);
    }
    end();
}

GV_SUITE("gossip/notices", GV_CASE(a_notice_arrives_as_it_was_sent),
         GV_CASE(a_notice_beyond_a_limit_is_refused), GV_CASE(too_many_places_are_refused),
         GV_CASE(a_repeated_or_overtaken_notice_is_dropped),
         GV_CASE(a_notice_that_lags_two_seconds_more_than_others_is_dropped),
         GV_CASE(a_clock_that_has_lost_seconds_is_believed_again_within_a_minute),
         GV_CASE(the_store_is_told_when_the_node_restarts),
         GV_CASE(notices_are_paced_like_loads_and_need_a_session),
         GV_CASE(a_notice_does_not_overtake_operations_and_loads),
         GV_CASE(the_state_that_a_peer_requests_has_a_notice_for_its_lifetime))
