/* Shared records: what is kept, passed on and repaired, also of kinds that this node does not know.
 */
#include "fixture.h"

#define UNKNOWN 1000
#define DAY_MS  UINT64_C(86400000)

static uint32_t heard_count;
static bool heard_a_value;

static void note(void *owner, const struct gv_shared_record *record)
{
    (void)owner;
    heard_count += 1;
    heard_a_value = record->value != NULL;
}

static void begin_with_two_peers(void)
{
    heard_count = 0;
    fixture_shared = fixture_shared != NULL ? fixture_shared : note;
    begin();
    join("x", 1);
    join("y", 2);
}

static const struct gv_shared_record *find(uint32_t kind, const char *key)
{
    return gv_gossip_find_shared(here, kind, gv_slice_text(key));
}

static Mesh__SharedRecord tombstone_of(uint32_t kind, const char *key, uint64_t version_ms)
{
    Mesh__SharedRecord record = gv_peer_shared_record(kind, key, NULL, version_ms, "x");
    record.deleted = true;
    return record;
}

/* Is this the next message of records to the session, byte for byte? */
static bool is_sent(uint64_t session, Mesh__SharedRecord record)
{
    Mesh__Message *sent = next_sent(session, MESH__MESSAGE__BODY_SHARED_RECORDS);
    bool is_same = sent != NULL && has_bytes(gv_codec_bytes_in(gv_peer_value(sent)),
                                             gv_peer_shared_records(&record, 1));
    mesh__message__free_unpacked(sent, NULL);
    return is_same;
}

/* A node connects as session 3, and the effects of that stay. */
static void open_to_a_joiner(void)
{
    struct gv_gossip_hello hello;
    uint8_t key = 4;
    struct gv_gossip *joiner = engine("z", &key, 40);
    gv_gossip_hello(joiner, &hello);
    drain();
    gv_gossip_opened(here, 3, false, &hello, now);
    gv_gossip_free(joiner);
}

/* The number of a node kind is unknown in this store. */
static void unknown_kinds_and_fields_are_relayed_and_served_byte_for_byte(void)
{
    static const uint32_t kinds[] = {
        GV_KIND_WORKER, GV_KIND_DRAIN, GV_KIND_SETTING, GV_KIND_LOAD, 0, UNKNOWN, UINT32_MAX};
    for (size_t i = 0; i < sizeof kinds / sizeof kinds[0]; i++) {
        Mesh__SharedRecord record = gv_peer_shared_record(kinds[i], "k", NULL, WALL_MS, "far");
        record.value = padding(20);
        begin_with_two_peers();
        send_shared(1, record);
        CU_ASSERT(is_sent(2, record));
        CU_ASSERT_EQUAL(heard_count, 1);
        CU_ASSERT_EQUAL(heard_a_value, (i < 3));
        open_to_a_joiner();
        CU_ASSERT(is_sent(3, record));
        end();
    }
}

static void only_news_is_passed_on_and_never_to_its_sender(void)
{
    Mesh__SharedRecord record = gv_peer_shared_record(GV_KIND_DRAIN, "k", NULL, WALL_MS, "far");
    begin_with_two_peers();
    send_shared(1, record);
    CU_ASSERT_PTR_NULL(next_sent(1, MESH__MESSAGE__BODY_SHARED_RECORDS));
    send_shared(1, record);
    send_shared(1, tombstone_of(GV_KIND_DRAIN, "k", WALL_MS - 1));
    CU_ASSERT_PTR_NULL(next_sent(2, MESH__MESSAGE__BODY_SHARED_RECORDS));
    CU_ASSERT_EQUAL(heard_count, 1);
    CU_ASSERT_EQUAL(refused(), 0);
    end();
}

static void a_refused_record_leaves_the_others_of_its_message_alone(void)
{
    Mesh__SharedRecord records[] = {gv_peer_shared_record(GV_KIND_DRAIN, "a", NULL, 1, "x"),
                                    gv_peer_shared_record(GV_KIND_DRAIN, "b\n", NULL, 1, "x"),
                                    gv_peer_shared_record(GV_KIND_REMOVAL, "a", NULL, 1, "x")};
    begin_with_two_peers();
    send(1, gv_peer_shared_records(records, 3));
    CU_ASSERT(is_sent(2, records[0]) && is_sent(2, records[2]));
    CU_ASSERT_EQUAL(heard_count, 2);
    CU_ASSERT_EQUAL(refused(), 1);
    end();
}

static void one_unknown_kind_too_many_is_refused_until_another_has_no_records(void)
{
    Mesh__SharedRecord further = gv_peer_shared_record(2 * UNKNOWN, "k", NULL, WALL_MS, "x");
    begin_with_two_peers();
    for (uint32_t i = 0; i < GV_UNKNOWN_KINDS_MAX; i++) {
        send_shared(1, gv_peer_shared_record(UNKNOWN + i, "k", NULL, WALL_MS, "x"));
    }
    CU_ASSERT_EQUAL(heard_count, GV_UNKNOWN_KINDS_MAX);
    CU_ASSERT_EQUAL(refused(), 0);
    send_shared(1, tombstone_of(UNKNOWN + 3, "k", WALL_MS + 1));
    send_shared(1, further);
    send_shared(1, gv_peer_shared_record(GV_KIND_DRAIN, "k", NULL, WALL_MS, "x"));
    CU_ASSERT_EQUAL(refused(), 1);
    CU_ASSERT_PTR_NOT_NULL(find(GV_KIND_DRAIN, "k"));
    now.wall_ms += DAY_MS + 1;
    advance(1);
    send_shared(1, further);
    CU_ASSERT_EQUAL(refused(), 1);
    CU_ASSERT_PTR_NOT_NULL(find(2 * UNKNOWN, "k"));
    CU_ASSERT_PTR_NULL(find(UNKNOWN + 3, "k"));
    end();
}

static void a_tombstone_has_a_value_of_up_to_32_bytes(void)
{
    begin_with_two_peers();
    for (size_t over = 0; over <= 1; over++) {
        Mesh__SharedRecord record = tombstone_of(GV_KIND_WORKER, "k", WALL_MS + over);
        record.value = padding(GV_TOMBSTONE_VALUE_MAX + over);
        send_shared(1, record);
        CU_ASSERT_EQUAL(refused(), over);
        CU_ASSERT_EQUAL(find(GV_KIND_WORKER, "k")->version_ms, WALL_MS);
    }
    end();
}

static void tombstones_are_kept_for_a_day_and_those_of_rules_for_ever(void)
{
    static const uint32_t kinds[] = {GV_KIND_MODEL_RULE, GV_KIND_WORKER, GV_KIND_SETTING, UNKNOWN};
    for (size_t i = 0; i < sizeof kinds / sizeof kinds[0]; i++) {
        begin_with_two_peers();
        send_shared(1, tombstone_of(kinds[i], "k", WALL_MS - DAY_MS));
        advance(0);
        CU_ASSERT_PTR_NOT_NULL(find(kinds[i], "k"));
        advance(1);
        CU_ASSERT_EQUAL(find(kinds[i], "k") != NULL, i == 0);
        send_shared(1, tombstone_of(kinds[i], "late", WALL_MS - DAY_MS));
        CU_ASSERT_EQUAL(find(kinds[i], "late") != NULL, i == 0);
        CU_ASSERT_EQUAL(refused(), 0);
        end();
    }
}

static void each_kind_keeps_its_newest_4096_tombstones(void)
{
    static const uint32_t kinds[] = {GV_KIND_MODEL_RULE, GV_KIND_DRAIN, GV_KIND_SETTING, UNKNOWN};
    begin_with_two_peers();
    for (size_t i = 0; i < sizeof kinds / sizeof kinds[0]; i++) {
        for (uint32_t n = 0; n < GV_TOMBSTONES_MAX; n++) {
            send_shared(1, tombstone_of(kinds[i], key_of(5, n), WALL_MS + n));
            drain();
        }
    }
    for (size_t i = 0; i < sizeof kinds / sizeof kinds[0]; i++) {
        CU_ASSERT_PTR_NOT_NULL(find(kinds[i], "00000"));
        send_shared(1, tombstone_of(kinds[i], "further", WALL_MS + 1));
        CU_ASSERT_PTR_NULL(find(kinds[i], "00000"));
        CU_ASSERT_PTR_NOT_NULL(find(kinds[i], "00001"));
    }
    CU_ASSERT_EQUAL(refused(), 0);
    end();
}

/* The peer repeats a digest until a repair is due. Returns the number of records that it is sent.
 */
static size_t repaired_by(struct gv_shared_hashes *hashes, uint32_t kind)
{
    Mesh__Digest digest = MESH__DIGEST__INIT;
    Mesh__Message *sent;
    uint64_t repairs = gv_gossip_counters(here)->repairs;
    size_t count = 0;
    digest.shared = hashes->list;
    digest.n_shared = hashes->count;
    digest.shared_sum = gv_shared_hashes_sum(hashes);
    drain();
    for (int i = 0; i < 10 && gv_gossip_counters(here)->repairs == repairs; i++) {
        send(1, &GV_MESSAGE(DIGEST, digest, &digest));
    }
    while ((sent = next_sent(1, MESH__MESSAGE__BODY_SHARED_RECORDS)) != NULL) {
        count += sent->shared_records->n_records;
        CU_ASSERT_EQUAL(sent->shared_records->records[0]->kind, kind);
        mesh__message__free_unpacked(sent, NULL);
    }
    return count;
}

/* The hashes of single kinds in the next digest of `here`, after the peer has sent this sum. */
static size_t kinds_in_digest_after(uint64_t sum)
{
    Mesh__Digest digest = MESH__DIGEST__INIT;
    digest.shared_sum = sum;
    send(1, &GV_MESSAGE(DIGEST, digest, &digest));
    drain();
    advance(1000);
    Mesh__Message *sent = next_sent(1, MESH__MESSAGE__BODY_DIGEST);
    GV_ASSERT(sent != NULL);
    size_t count = sent->digest->n_shared;
    mesh__message__free_unpacked(sent, NULL);
    return count;
}

static void a_digest_grows_with_the_kinds_only_while_records_differ(void)
{
    struct gv_shared_hashes hashes;
    begin_with_two_peers();
    send_shared(2, gv_peer_shared_record(GV_KIND_DRAIN, "k", NULL, 1, "y"));
    send_shared(2, gv_peer_shared_record(UNKNOWN, "k", NULL, 1, "y"));
    gv_shared_store_hashes(here, &hashes);
    uint64_t sum = gv_shared_hashes_sum(&hashes);
    CU_ASSERT_EQUAL(kinds_in_digest_after(sum), 0);
    CU_ASSERT_EQUAL(kinds_in_digest_after(sum + 1), 2);
    CU_ASSERT_EQUAL(kinds_in_digest_after(sum), 0);
    end();
}

static void a_digest_is_answered_with_the_kinds_that_differ_or_are_missing(void)
{
    struct gv_shared_hashes hashes;
    begin_with_two_peers();
    for (uint32_t i = 0; i < 130; i++) { /* more than two messages */
        send_shared(2, gv_peer_shared_record(GV_KIND_DRAIN, key_of(3, i), NULL, 1, "y"));
    }
    send_shared(2, gv_peer_shared_record(UNKNOWN, "k", NULL, 1, "y"));
    gv_shared_store_hashes(here, &hashes);
    CU_ASSERT_EQUAL_FATAL(hashes.count, 2);
    CU_ASSERT_EQUAL(repaired_by(&hashes, 0), 0);
    hashes.count = 1;
    CU_ASSERT_EQUAL(repaired_by(&hashes, UNKNOWN), 1);
    hashes.count = 2;
    hashes.hashes[0].hash += 1;
    CU_ASSERT_EQUAL(repaired_by(&hashes, GV_KIND_DRAIN), 130);
    end();
}

/* Every version of six records arrives at least once, in an order that the seed chooses. */
static void any_order_with_repeats_ends_in_the_same_records(void)
{
    enum {
        WRITES = 48
    };
    static const uint32_t kinds[] = {GV_KIND_REMOVAL, GV_KIND_MODEL_RULE, UNKNOWN};
    uint8_t first[16], digest[16];
    for (uint64_t seed = 0; seed < 50; seed++) {
        struct gv_prng prng;
        gv_prng_init(&prng, seed);
        begin_with_two_peers();
        for (uint64_t seen = 0; seen != (UINT64_C(1) << WRITES) - 1; drain()) {
            uint32_t n = (uint32_t)gv_prng_below(&prng, WRITES), write = n / 6;
            Mesh__SharedRecord record = gv_peer_shared_record(
                kinds[n % 3], key_of(1, n % 2), NULL, WALL_MS + write / 2, write % 2 ? "b" : "a");
            record.deleted = (write + n) % 2 == 0;
            send_shared(1 + gv_prng_below(&prng, 2), record);
            seen |= UINT64_C(1) << n;
        }
        for (uint32_t n = 0; n < 6; n++) {
            const struct gv_shared_record *held = find(kinds[n % 3], key_of(1, n % 2));
            CU_ASSERT_EQUAL(held->version_ms, WALL_MS + 3);
            CU_ASSERT(gv_slice_is(held->origin, "b"));
            CU_ASSERT_EQUAL(held->deleted, n % 2 == 1);
        }
        gv_gossip_digest(here, seed == 0 ? first : digest);
        if (seed != 0) {
            CU_ASSERT_EQUAL(memcmp(first, digest, sizeof first), 0);
        }
        end();
    }
}

/* It answers the drain of another node with enough drains to move the table, and lifts it. */
static void write_from_inside(void *owner, const struct gv_shared_record *record)
{
    (void)owner;
    if (!gv_slice_is(record->origin, "x")) {
        return;
    }
    struct gv_shared_record own = {.kind = GV_KIND_DRAIN};
    for (uint32_t i = 0; i < 40; i++) {
        own.key = gv_slice_text(key_of(2, i));
        CU_ASSERT_EQUAL(gv_gossip_put_shared(here, &own, now), GV_OK);
    }
    own.key = record->key;
    own.deleted = true;
    CU_ASSERT_EQUAL(gv_gossip_put_shared(here, &own, now), GV_OK);
}

static void a_handler_may_write_records_and_they_do_not_overtake_their_cause(void)
{
    Mesh__SharedRecord records[] = {gv_peer_shared_record(GV_KIND_DRAIN, "a", NULL, WALL_MS, "x"),
                                    gv_peer_shared_record(GV_KIND_DRAIN, "b", NULL, WALL_MS, "x")};
    fixture_shared = write_from_inside;
    begin_with_two_peers();
    send(1, gv_peer_shared_records(records, 2));
    for (size_t i = 0; i < 2; i++) {
        CU_ASSERT(is_sent(2, records[i]));
        for (uint32_t n = 0; n < 40; n++) {
            CU_ASSERT(is_sent(
                2, gv_peer_shared_record(GV_KIND_DRAIN, key_of(2, n), NULL, WALL_MS + i, "here")));
        }
        Mesh__SharedRecord lifted = tombstone_of(GV_KIND_DRAIN, records[i].key, WALL_MS + 1);
        lifted.origin = gv_record_text("here");
        CU_ASSERT(is_sent(2, lifted));
        CU_ASSERT(find(GV_KIND_DRAIN, records[i].key)->deleted);
    }
    end();
}

static void a_failed_allocation_loses_only_its_record_and_no_memory(void)
{
    size_t used_bytes = gv_mem_used(GV_MEM_GOSSIP);
    uint32_t lost_count = 0;
    Mesh__SharedRecord record = gv_peer_shared_record(GV_KIND_WORKER, "k", NULL, WALL_MS, "x");
    record.value = padding(100000);
    for (uint64_t nth = 1; nth < 20; nth++) {
        begin_with_two_peers();
        gv_mem_fail_nth(nth);
        (void)deliver(1, gv_peer_shared_records(&record, 1));
        gv_mem_fail_nth(0);
        CU_ASSERT_EQUAL(find(GV_KIND_WORKER, "k") != NULL, heard_count);
        lost_count += heard_count == 0;
        send_shared(1, record);
        CU_ASSERT_EQUAL(heard_count, 1);
        end();
        CU_ASSERT_EQUAL(gv_mem_used(GV_MEM_GOSSIP), used_bytes);
    }
    GV_ASSERT_THAT(lost_count, >, 0);
    GV_ASSERT_THAT(lost_count, <, 19);
}

GV_SUITE("gossip/shared_store",
         GV_CASE(unknown_kinds_and_fields_are_relayed_and_served_byte_for_byte),
         GV_CASE(only_news_is_passed_on_and_never_to_its_sender),
         GV_CASE(a_refused_record_leaves_the_others_of_its_message_alone),
         GV_CASE(one_unknown_kind_too_many_is_refused_until_another_has_no_records),
         GV_CASE(a_tombstone_has_a_value_of_up_to_32_bytes),
         GV_CASE(tombstones_are_kept_for_a_day_and_those_of_rules_for_ever),
         GV_CASE(each_kind_keeps_its_newest_4096_tombstones),
         GV_CASE(a_digest_grows_with_the_kinds_only_while_records_differ),
         GV_CASE(a_digest_is_answered_with_the_kinds_that_differ_or_are_missing),
         GV_CASE(any_order_with_repeats_ends_in_the_same_records),
         GV_CASE(a_handler_may_write_records_and_they_do_not_overtake_their_cause),
         GV_CASE(a_failed_allocation_loses_only_its_record_and_no_memory))
