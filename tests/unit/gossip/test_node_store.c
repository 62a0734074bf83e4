/* The records of other nodes: their order, their end, and what is relayed and served of them. */
#include "fixture.h"

#define UNKNOWN 1000
#define X_BOOT  20

static struct gv_node_record last; /* without its texts */
static uint32_t heard_count;

static void note(void *owner, const char *node, const struct gv_node_record *record)
{
    (void)owner;
    (void)node;
    heard_count += 1;
    last = *record;
}

static void begin_with_two_peers(void)
{
    heard_count = 0;
    fixture_node = fixture_node != NULL ? fixture_node : note;
    begin();
    join("x", 1);
    join("y", 2);
}

/* A length of 0 deletes the record. */
static Mesh__NodeRecord record_of(uint32_t kind, const char *key, size_t len)
{
    Mesh__NodeRecord record = gv_peer_node_record(kind, key, NULL);
    record.value = len > 0 ? padding(len) : record.value;
    return record;
}

static Mesh__NodeRecord expiring(uint32_t age_ms, uint32_t lifetime_ms)
{
    Mesh__NodeRecord record = record_of(UNKNOWN, "k", 5);
    record.age_ms = age_ms;
    record.lifetime_ms = lifetime_ms;
    return record;
}

/* A message that names node x, as those of a relaying mesh do. */
static Mesh__Message *about_x(uint64_t sequence, Mesh__NodeRecord *records, size_t count,
                              bool is_whole)
{
    Mesh__Message *message = gv_peer_node_state(sequence, records, count);
    message->node_state->node = gv_record_text("x");
    message->node_state->boot_id = X_BOOT;
    message->node_state->whole = is_whole;
    return message;
}

static void send_at(uint64_t sequence, uint64_t sent_ms, Mesh__NodeRecord record)
{
    Mesh__Message *message = gv_peer_node_state(sequence, &record, 1);
    message->node_state->sent_ms = sent_ms;
    send(1, message);
}

/* Is this the next NodeState to node y, byte for byte? */
static bool is_sent(const Mesh__Message *wanted)
{
    Mesh__Message *sent = next_sent(2, MESH__MESSAGE__BODY_NODE_STATE);
    bool is_same = sent != NULL && has_bytes(gv_codec_bytes_in(gv_peer_value(sent)), wanted);
    mesh__message__free_unpacked(sent, NULL);
    return is_same;
}

/* Only the store sees this time pass, so that no member is taken for dead. */
static void let_expire(uint64_t ms)
{
    now.now_ms += ms;
    gv_wire_begin(here, now);
    gv_node_store_expire(here);
}

/* The number of a shared kind is unknown in this store. */
static void unknown_kinds_and_fields_are_relayed_and_served_byte_for_byte(void)
{
    static const uint32_t kinds[] = {GV_KIND_LOAD, GV_KIND_HEALTH, GV_KIND_WORKER, 0,
                                     UNKNOWN,      UINT32_MAX};
    for (size_t i = 0; i < sizeof kinds / sizeof kinds[0]; i++) {
        Mesh__NodeRecord record = record_of(kinds[i], "k", 20);
        begin_with_two_peers();
        send_many_members(1);
        send(1, about_x(1, &record, 1, false));
        CU_ASSERT(is_sent(about_x(1, &record, 1, false)));
        CU_ASSERT_EQUAL(heard_count, 1);
        CU_ASSERT_EQUAL((last.value != NULL), (i < 2));
        send(1, about_x(1, &record, 1, false));
        CU_ASSERT_PTR_NULL(next_sent(2, MESH__MESSAGE__BODY_NODE_STATE));
        request_state(2, X_BOOT);
        CU_ASSERT(is_sent(about_x(1, &record, 1, true)));
        CU_ASSERT_EQUAL(heard_count, 1);
        end();
    }
}

static void the_age_of_a_record_grows_at_each_relay_until_its_lifetime_is_over(void)
{
    Mesh__NodeRecord record = expiring(4000, 10000); /* older than this node */
    begin_with_two_peers();
    send_node_record(1, 1, record);
    CU_ASSERT_EQUAL(last.age_ms, 4000);
    CU_ASSERT_EQUAL(last.lifetime_ms, 10000);
    let_expire(5999);
    request_state(2, X_BOOT);
    record.age_ms = 9999;
    CU_ASSERT(is_sent(about_x(1, &record, 1, true)));
    CU_ASSERT_EQUAL(heard_count, 1);
    now.now_ms += 1;
    request_state(2, X_BOOT);
    CU_ASSERT(is_sent(about_x(1, NULL, 0, true)));
    let_expire(999);
    CU_ASSERT_EQUAL(heard_count, 2);
    CU_ASSERT_EQUAL(last.packed.len, 0);
    CU_ASSERT_FALSE(last.is_withdrawn);
    CU_ASSERT_EQUAL(here->nodes.bytes, 0);
    end();
}

static void a_record_that_arrives_at_the_end_of_its_lifetime_is_dropped(void)
{
    begin_with_two_peers();
    send_node_record(1, 1, expiring(5000, 5000));
    CU_ASSERT_EQUAL(heard_count, 0);
    CU_ASSERT_EQUAL(gv_gossip_counters(here)->notices_late, 1);
    send_node_record(1, 2, expiring(4999, 5000));
    CU_ASSERT_EQUAL(heard_count, 1);
    end();
}

static uint64_t end_of_record(void)
{
    return gv_node_value_end_ms(row_of("x", UNKNOWN, "k")->value);
}

static void the_delay_of_a_message_is_taken_from_the_lifetime(void)
{
    begin_with_two_peers();
    send_at(1, 70000, expiring(0, 5000));
    CU_ASSERT_EQUAL(end_of_record(), now.now_ms + 5000);
    send_at(2, 70000 - 1500, expiring(100, 5000));
    CU_ASSERT_EQUAL(end_of_record(), now.now_ms + 5000 - 1500 - 100);
    end();
}

/* The message with the renewal was lost, and all records were requested for that reason. */
static void a_renewal_counts_when_it_comes_in_a_whole_state(void)
{
    Mesh__NodeRecord renewed = expiring(300, 5000);
    begin_with_two_peers();
    send_at(1, now.now_ms, expiring(0, 5000));
    let_expire(4000);
    send(1, about_x(2, &renewed, 1, true));
    let_expire(4699);
    CU_ASSERT_EQUAL_FATAL(heard_count, 1);
    CU_ASSERT_EQUAL(end_of_record(), now.now_ms + 1);
    end();
}

static void a_repeated_value_is_news_only_as_a_renewal(void)
{
    begin_with_two_peers();
    send_node_record(1, 1, record_of(UNKNOWN, "k", 5));
    send_at(2, now.now_ms, record_of(UNKNOWN, "k", 5));
    CU_ASSERT_EQUAL(heard_count, 1);
    send_at(3, now.now_ms, expiring(0, 5000));
    send_at(4, now.now_ms, expiring(0, 5000));
    CU_ASSERT_EQUAL(heard_count, 3);
    send_node_record(1, 5, record_of(UNKNOWN, "k", 5));
    CU_ASSERT_EQUAL(heard_count, 3);
    CU_ASSERT_EQUAL(end_of_record(), 0);
    end();
}

static void a_deletion_wins_over_earlier_changes_and_is_served_for_ten_minutes(void)
{
    Mesh__NodeRecord deletion = record_of(GV_KIND_LOAD, "k", 0);
    begin_with_two_peers();
    send_node_record(1, 1, record_of(GV_KIND_LOAD, "k", 5));
    send_node_record(1, 3, deletion);
    CU_ASSERT_EQUAL(heard_count, 2);
    CU_ASSERT_EQUAL(last.packed.len, 0);
    CU_ASSERT_PTR_NOT_NULL(last.value);
    CU_ASSERT_FALSE(last.is_withdrawn);
    send_node_record(1, 2, record_of(GV_KIND_LOAD, "k", 6));
    send_node_record(1, 3, deletion);
    let_expire(GV_NODE_DELETION_KEEP_MS - 1);
    request_state(2, X_BOOT);
    deletion.age_ms = GV_NODE_DELETION_KEEP_MS - 1;
    CU_ASSERT(is_sent(about_x(3, &deletion, 1, true)));
    let_expire(1000);
    CU_ASSERT_EQUAL(heard_count, 2);
    CU_ASSERT_EQUAL(table_of("x")->count, 0);
    CU_ASSERT_EQUAL(here->nodes.bytes, 0);
    end();
}

static void only_a_whole_state_from_the_node_itself_removes_what_it_lacks(void)
{
    Mesh__NodeRecord records[] = {record_of(UNKNOWN, "a", 5), record_of(UNKNOWN, "b", 5),
                                  record_of(UNKNOWN, "c", 5)};
    begin_with_two_peers();
    send_many_members(1);
    send(1, about_x(1, records, 3, false));
    send_node_record(1, 8, record_of(UNKNOWN, "later", 5));
    send(2, about_x(6, NULL, 0, true));
    CU_ASSERT_EQUAL(heard_count, 4);
    CU_ASSERT_EQUAL(table_of("x")->count, 4);
    send(1, about_x(7, &records[0], 1, false)); /* the first of its two parts */
    send(1, about_x(7, &records[2], 1, true));
    CU_ASSERT_EQUAL(heard_count, 5);
    CU_ASSERT_EQUAL(last.packed.len, 0);
    CU_ASSERT_FALSE(last.is_withdrawn);
    CU_ASSERT_EQUAL(table_of("x")->count, 3);
    CU_ASSERT_PTR_NULL(row_of("x", UNKNOWN, "b"));
    end();
}

static void the_records_of_a_dead_node_are_withdrawn_and_free_their_memory(void)
{
    begin_with_two_peers();
    send_node_record(1, 1, record_of(GV_KIND_HEALTH, "k", 5));
    send_node_record(1, 2, record_of(GV_KIND_LOAD, "deleted", 0));
    send_node_record(2, 1, record_of(GV_KIND_HEALTH, "k", 5));
    gv_gossip_closed(here, 1, NULL, false, now);
    gv_members_set_status(here, gv_members_find(here, "x"), GV_MEMBER_DEAD);
    CU_ASSERT_EQUAL(heard_count, 3);
    CU_ASSERT(last.is_withdrawn);
    CU_ASSERT_EQUAL(last.kind, GV_KIND_HEALTH);
    CU_ASSERT_EQUAL(table_of("x")->count, 0);
    CU_ASSERT_EQUAL(here->nodes.bytes, table_of("y")->bytes);
    end();
}

/* Each of 40 messages changes one of four records. They arrive in any order, and repeatedly. */
static void any_order_with_repeats_ends_in_the_last_values(void)
{
    for (uint64_t seed = 0; seed < 100; seed++) {
        struct gv_prng prng;
        size_t lens[40];
        gv_prng_init(&prng, seed);
        for (size_t n = 0; n < 40; n++) {
            lens[n] = 5 * gv_prng_below(&prng, 3);
        }
        begin_with_two_peers();
        for (uint64_t seen = 0; seen != (UINT64_C(1) << 40) - 1; drain()) {
            uint32_t n = (uint32_t)gv_prng_below(&prng, 40);
            send_node_record(1, n + 1, record_of(GV_KIND_LOAD, key_of(1, n % 4), lens[n]));
            seen |= UINT64_C(1) << n;
        }
        for (uint32_t n = 36; n < 40; n++) {
            CU_ASSERT_EQUAL(row_of("x", GV_KIND_LOAD, key_of(1, n % 4))->value->len, lens[n]);
        }
        CU_ASSERT_EQUAL(here->nodes.bytes, table_of("x")->bytes);
        CU_ASSERT_EQUAL(refused(), 0);
        end();
    }
}

/* Node x fills `kind_count` unknown kinds. Returns the number of its last message. */
static uint64_t fill_kinds(uint32_t kind_count)
{
    static char keys[GV_UNKNOWN_RECORDS_MAX][8];
    static Mesh__NodeRecord records[GV_UNKNOWN_RECORDS_MAX];
    uint64_t sequence = 0;
    for (uint32_t kind = UNKNOWN; kind < UNKNOWN + kind_count; kind++) {
        for (uint32_t i = 0; i < GV_UNKNOWN_RECORDS_MAX; i++) {
            records[i] = record_of(kind, memcpy(keys[i], key_of(5, i), 6), 5);
        }
        for (uint32_t i = 0; i < GV_UNKNOWN_RECORDS_MAX; i += GV_MESSAGE_RECORDS_MAX) {
            send(1, gv_peer_node_state(++sequence, records + i, GV_MESSAGE_RECORDS_MAX));
        }
    }
    return sequence;
}

static void a_node_has_up_to_65536_records_and_all_are_served(void)
{
    Mesh__Message *sent;
    size_t count = 0, whole_count = 0;
    begin_with_two_peers();
    uint64_t sequence = fill_kinds(GV_NODE_RECORDS_MAX / GV_UNKNOWN_RECORDS_MAX);
    CU_ASSERT_EQUAL(table_of("x")->count, GV_NODE_RECORDS_MAX);
    CU_ASSERT_EQUAL(refused(), 0);
    send_node_record(1, ++sequence, record_of(GV_KIND_LOAD, "k", 5));
    send_node_record(2, 1, record_of(GV_KIND_LOAD, "k", 5));
    CU_ASSERT_EQUAL(table_of("x")->count, GV_NODE_RECORDS_MAX);
    CU_ASSERT_EQUAL(refused(), 1);
    request_state(2, X_BOOT);
    while ((sent = next_sent(2, MESH__MESSAGE__BODY_NODE_STATE)) != NULL) {
        count += sent->node_state->n_records;
        whole_count += sent->node_state->whole != 0;
        CU_ASSERT_EQUAL(sent->node_state->whole != 0, count == GV_NODE_RECORDS_MAX);
        mesh__message__free_unpacked(sent, NULL);
    }
    CU_ASSERT_EQUAL(count, GV_NODE_RECORDS_MAX);
    CU_ASSERT_EQUAL(whole_count, 1);
    end();
}

static void the_largest_values_are_served_in_messages_that_fit(void)
{
    Mesh__Message *sent;
    size_t count = 0;
    begin_with_two_peers();
    for (uint32_t i = 0; i < 200; i++) {
        send_node_record(1, i + 1, record_of(i % 2 ? GV_KIND_LOAD : UNKNOWN, key_of(511, i), 1024));
    }
    send_node_record(1, 201, record_of(GV_KIND_WORKER_LIST, "", 200 * 1024));
    request_state(2, X_BOOT);
    while ((sent = next_sent(2, MESH__MESSAGE__BODY_NODE_STATE)) != NULL) {
        count += sent->node_state->n_records;
        mesh__message__free_unpacked(sent, NULL);
    }
    CU_ASSERT_EQUAL(count, 201);
    end();
}

static void at_the_limit_of_bytes_a_record_may_shrink_but_not_grow(void)
{
    fixture_options.node_records_bytes = 100;
    begin_with_two_peers();
    send_node_record(1, 1, record_of(UNKNOWN, "k", 200));
    send_node_record(1, 2, record_of(UNKNOWN, "k", 199));
    CU_ASSERT_EQUAL(refused(), 0);
    send_node_record(1, 3, record_of(UNKNOWN, "k", 200));
    CU_ASSERT_EQUAL(refused(), 1);
    CU_ASSERT_EQUAL(row_of("x", UNKNOWN, "k")->value->len, 199);
    send_node_record(1, 4, record_of(UNKNOWN, "k", 0));
    send_node_record(1, 5, record_of(UNKNOWN, "k", 200));
    CU_ASSERT_EQUAL(refused(), 1);
    CU_ASSERT_EQUAL(heard_count, 4);
    end();
}

/* The new record takes the place of a deleted one. */
static void a_failed_allocation_leaves_the_sum_of_bytes_right(void)
{
    size_t used_bytes = gv_mem_used(GV_MEM_GOSSIP);
    uint64_t refused_count = 0;
    for (uint64_t nth = 1; nth <= 6; nth++) {
        Mesh__NodeRecord record = record_of(UNKNOWN, "0", 5);
        begin_with_two_peers();
        uint64_t sequence = fill_kinds(1);
        send_node_record(1, ++sequence, record_of(UNKNOWN, "00000", 0));
        gv_mem_fail_nth(nth);
        (void)deliver(1, gv_peer_node_state(++sequence, &record, 1));
        gv_mem_fail_nth(0);
        CU_ASSERT_EQUAL(here->nodes.bytes, table_of("x")->bytes);
        refused_count += refused();
        end();
        CU_ASSERT_EQUAL(gv_mem_used(GV_MEM_GOSSIP), used_bytes);
    }
    CU_ASSERT_EQUAL(refused_count, 2); /* the value, and the row */
}

/* It writes a record of each store, and reads its own argument afterwards. */
static void write_from_inside(void *owner, const char *node, const struct gv_node_record *record)
{
    Mesh__Health own = MESH__HEALTH__INIT;
    own.since_ms = record->health->since_ms + 1;
    own.reason = gv_record_text("another reason");
    gv_gossip_put_own(
        here, &(struct gv_node_record){.kind = GV_KIND_HEALTH, .key = record->key, .health = &own},
        now);
    struct gv_shared_record drain = {.kind = GV_KIND_DRAIN, .key = record->key};
    CU_ASSERT_EQUAL(gv_gossip_put_shared(here, &drain, now), GV_OK);
    CU_ASSERT(has_bytes(record->packed, record->health));
    note(owner, node, record);
}

static void a_handler_may_write_records_of_both_stores(void)
{
    Mesh__Health health = MESH__HEALTH__INIT;
    health.since_ms = 7;
    health.reason = gv_record_text("reason");
    Mesh__NodeRecord records[] = {gv_peer_node_record(GV_KIND_HEALTH, "a", &health),
                                  gv_peer_node_record(GV_KIND_HEALTH, "b", &health)};
    fixture_node = write_from_inside;
    begin_with_two_peers();
    send(1, gv_peer_node_state(1, records, 2));
    health.since_ms = 8;
    health.reason = gv_record_text("another reason");
    CU_ASSERT(holds("here", GV_KIND_HEALTH, "a", &health));
    CU_ASSERT(holds("here", GV_KIND_HEALTH, "b", &health));
    gv_gossip_closed(here, 1, NULL, false, now);
    gv_members_set_status(here, gv_members_find(here, "x"), GV_MEMBER_DEAD);
    health.since_ms = 1;
    CU_ASSERT(holds("here", GV_KIND_HEALTH, "a", &health));
    CU_ASSERT_EQUAL(heard_count, 4);
    end();
}

GV_SUITE("gossip/node_store",
         GV_CASE(unknown_kinds_and_fields_are_relayed_and_served_byte_for_byte),
         GV_CASE(the_age_of_a_record_grows_at_each_relay_until_its_lifetime_is_over),
         GV_CASE(a_record_that_arrives_at_the_end_of_its_lifetime_is_dropped),
         GV_CASE(the_delay_of_a_message_is_taken_from_the_lifetime),
         GV_CASE(a_renewal_counts_when_it_comes_in_a_whole_state),
         GV_CASE(a_repeated_value_is_news_only_as_a_renewal),
         GV_CASE(a_deletion_wins_over_earlier_changes_and_is_served_for_ten_minutes),
         GV_CASE(only_a_whole_state_from_the_node_itself_removes_what_it_lacks),
         GV_CASE(the_records_of_a_dead_node_are_withdrawn_and_free_their_memory),
         GV_CASE(any_order_with_repeats_ends_in_the_last_values),
         GV_CASE(a_node_has_up_to_65536_records_and_all_are_served),
         GV_CASE(the_largest_values_are_served_in_messages_that_fit),
         GV_CASE(at_the_limit_of_bytes_a_record_may_shrink_but_not_grow),
         GV_CASE(a_failed_allocation_leaves_the_sum_of_bytes_right),
         GV_CASE(a_handler_may_write_records_of_both_stores))
