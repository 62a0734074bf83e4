/* Snapshots and repairs of live sets: what a donor sends, and whom a receiver asks when. */
#include "transcript.h"

#include "grapevine/gossip/chunk.h"

/* A store with `entry_count` entries, and the keys "k" and "l". Bucket 70 has the sum 1. */
static struct store {
    uint32_t entry_count, print_count;
    uint32_t applied, digests_made;
    char asked[LINE_BYTES]; /* for which entries the last walk began */
} store;

static void apply(void *owner, const struct gv_gossip_operation *operation)
{
    (void)owner;
    store.applied += operation->count > 0 && operation->fingerprints[operation->count - 1] == 5;
}

static bool snapshot_next(void *owner, uint8_t cursor[32], const struct gv_gossip_part *part,
                          uint32_t since_stamp, struct gv_gossip_operation *operation)
{
    static uint64_t prints[1024];
    uint32_t at;
    (void)owner;
    memcpy(&at, cursor, sizeof at);
    if (at == 0 && part == NULL) {
        (void)snprintf(store.asked, sizeof store.asked, "all since %" PRIu32, since_stamp);
    } else if (at == 0) {
        (void)snprintf(store.asked, sizeof store.asked, "'%.*s' %" PRIu64 " %" PRIu64,
                       (int)part->key.len, (const char *)part->key.data, part->buckets[0],
                       part->buckets[3]);
    }
    at += 1;
    memcpy(cursor, &at, sizeof at);
    prints[store.print_count - 1] = at <= store.entry_count ? 5 : 0; /* they are only lent */
    *operation = (struct gv_gossip_operation){.key = gv_slice_text("k"),
                                              .worker = gv_slice_text("http://w"),
                                              .stamp = STAMP_NOW,
                                              .fingerprints = prints,
                                              .count = store.print_count};
    return at <= store.entry_count;
}

static void deep_digest(void *owner, uint8_t digest[16])
{
    (void)owner;
    store.digests_made += 1;
    memset(digest, 0, 16);
}

static bool key_at(void *owner, uint32_t number, struct gv_slice *key)
{
    (void)owner;
    *key = gv_slice_text(number == 0 ? "k" : "l");
    return number < 2;
}

static bool key_sums(void *owner, struct gv_slice key, uint64_t sums[GV_GOSSIP_BUCKETS])
{
    (void)owner;
    (void)key;
    memset(sums, 0, GV_GOSSIP_BUCKETS * sizeof *sums);
    sums[70] = 1;
    return true;
}

static void begin_with_entries(const char *peers, uint32_t entry_count, uint32_t print_count)
{
    store = (struct store){.entry_count = entry_count, .print_count = print_count};
    begin_with(peers);
    here->store = (struct gv_gossip_store){.apply = apply,
                                           .snapshot_next = snapshot_next,
                                           .deep_digest = deep_digest,
                                           .key_at = key_at,
                                           .key_sums = key_sums};
}

/* ---- the donor ---- */

static void request_snapshot(uint32_t since_stamp, uint64_t *buckets)
{
    Mesh__SnapshotRequest request = MESH__SNAPSHOT_REQUEST__INIT;
    request.id = 9;
    request.since_stamp = since_stamp;
    request.buckets = buckets;
    request.n_buckets = buckets != NULL ? GV_GOSSIP_BUCKETS / 64 : 0;
    send(1, &GV_MESSAGE(SNAPSHOT_REQUEST, snapshot_request, &request));
}

static void a_donor_sends_its_positions_and_then_the_requested_entries(void)
{
    begin_with_entries("a", 3, 1);
    publish_many(2);
    request_snapshot(77, NULL);
    CU_ASSERT_STRING_EQUAL(did("chunk"), "chunk a #0 of 0 here=2; chunk a #1 of 3 last");
    CU_ASSERT_EQUAL(last_line("chunk")->number, 9);
    CU_ASSERT_STRING_EQUAL(store.asked, "all since 77");
    request_snapshot(0, (uint64_t[]){1, 2, 3, 4});
    CU_ASSERT_STRING_EQUAL(store.asked, "'' 1 4");
    CU_ASSERT_EQUAL(COUNTED(snapshots_sent), 2);
    end();
}

static void a_chunk_ends_when_it_has_64_kib(void)
{
    begin_with_entries("a", 9, 1024);
    request_snapshot(0, NULL);
    CU_ASSERT_STRING_EQUAL(did("chunk"), "chunk a #0 of 0; chunk a #1 of 8; chunk a #2 of 1 last");
    end();
}

static void a_snapshot_waits_while_512_kib_are_queued(void)
{
    begin_with_entries("a", 3, 1);
    gv_gossip_queued(here, 1, (size_t)GV_FEED_QUEUE_BYTES);
    request_snapshot(0, NULL);
    pass(10);
    gv_gossip_queued(here, 1, (size_t)GV_FEED_QUEUE_BYTES - 1);
    pass(10);
    CU_ASSERT_STRING_EQUAL(when("chunk"), "10 10");
    end();
}

static void chunks_in_a_file_bring_every_entry_back(void)
{
    struct gv_chunk_cursor cursor = {.is_done = false};
    struct gv_buf bytes;
    begin_with_entries("", 9, 1024);
    for (uint32_t chunk = 0; chunk < 2; chunk++) {
        gv_buf_init(&bytes, GV_MEM_GOSSIP, (size_t)GV_GOSSIP_FRAME_MAX);
        CU_ASSERT_EQUAL(gv_chunk_encode(&here->store, &cursor, &bytes), GV_OK);
        CU_ASSERT_EQUAL(cursor.is_done, chunk == 1);
        CU_ASSERT_EQUAL(gv_chunk_apply(&here->store, gv_buf_slice(&bytes)), GV_OK);
        CU_ASSERT_EQUAL(store.applied, 8 + chunk);
        gv_buf_deinit(&bytes);
    }
    Mesh__Tree tree = MESH__TREE__INIT;
    struct gv_slice other = gv_codec_bytes_in(gv_peer_value(&GV_MESSAGE(TREE, tree, &tree)));
    CU_ASSERT_EQUAL(gv_chunk_apply(&here->store, other), GV_EPROTO);
    CU_ASSERT_EQUAL(gv_chunk_apply(&here->store, gv_slice_text("junk")), GV_EPROTO);
    end();
}

/* ---- the receiver ---- */

/* A chunk without entries. The first one has the position in the log of `a`. */
static void send_chunk(uint64_t session, uint64_t id, uint64_t number, bool is_last)
{
    Mesh__SnapshotChunk chunk = MESH__SNAPSHOT_CHUNK__INIT;
    Mesh__Position position = position_of("a", 20, 4);
    chunk.id = id;
    chunk.number = number;
    chunk.last = is_last;
    chunk.positions = (Mesh__Position *[]){&position};
    chunk.n_positions = number == 0;
    send(session, &GV_MESSAGE(SNAPSHOT_CHUNK, snapshot_chunk, &chunk));
}

static uint64_t request_id(void)
{
    return last_line("snapshot")->number;
}

static void the_next_snapshot_is_requested_two_seconds_after_the_last_one_at_the_earliest(void)
{
    begin_with("ab");
    send_range_gone(1, 20);
    send_range_gone(2, 30);
    send_chunk(2, request_id(), 0, true); /* from who was not asked */
    send_chunk(1, request_id() + 1, 0, true);
    CU_ASSERT_EQUAL(gv_peer_record(here, "a").applied, 0);
    send_chunk(1, request_id(), 0, true);
    CU_ASSERT_EQUAL(gv_peer_record(here, "a").applied, 4);
    pass(1999);
    send_range_gone(2, 30);
    pass(1);
    send_range_gone(2, 30);
    CU_ASSERT_STRING_EQUAL(did("snapshot"), "snapshot a since 0; snapshot b since 0");
    CU_ASSERT_STRING_EQUAL(when("snapshot"), "0 2000");
    CU_ASSERT_EQUAL(COUNTED(snapshots_received), 2);
    end();
}

static void a_donor_is_given_up_five_seconds_after_its_last_chunk(void)
{
    begin_with("a");
    send_range_gone(1, 20);
    for (uint64_t number = 0; number < 3; number++) {
        chat(4);
        send_chunk(1, request_id(), number, false);
    }
    advance(4999);
    CU_ASSERT_TRUE(gv_snapshot_is_receiving(here));
    advance(1);
    CU_ASSERT_FALSE(gv_snapshot_is_receiving(here));
    send_range_gone(1, 20);
    CU_ASSERT_EQUAL(how_often("snapshot"), 2);
    end();
}

static void live_sets_are_compared_when_the_session_of_a_donor_closes(void)
{
    begin_with("abc");
    send_range_gone(1, 20);
    send_chunk(1, request_id(), 0, false);
    gv_gossip_closed(here, 3, NULL, false, now);
    chat(2);
    CU_ASSERT_TRUE(gv_snapshot_is_receiving(here));
    gv_gossip_closed(here, 1, NULL, false, now);
    CU_ASSERT_FALSE(gv_snapshot_is_receiving(here));
    chat(2);
    CU_ASSERT_STRING_EQUAL(when("digest b live demand"), "3000");
    end();
}

static void the_gap_that_a_snapshot_leaves_is_requested_at_its_end(void)
{
    begin_with("a");
    send_range_gone(1, 20);
    send_operations(1, "a", 20, 6, 7);
    CU_ASSERT_STRING_EQUAL(did("range"), "");
    send_chunk(1, request_id(), 0, true);
    CU_ASSERT_STRING_EQUAL(did("range"), "range a 20:5-5");
    end();
}

/* `here` joins a cluster of `count` nodes. Only `a` has sent its State, with five operations. */
static void begin_joining(uint8_t count)
{
    Mesh__State state = MESH__STATE__INIT;
    fixture_options.expects_seeds = true;
    fixture_options.sync_timeout_ms = 60000;
    begin_with("");
    for (uint8_t i = 1; i <= count; i++) {
        connect_peer((char[]){(char)('a' + i - 1), '\0'}, i + 1, 10 * (uint64_t)(i + 1), i);
    }
    state.synced = true;
    state.published = 5;
    send(1, &GV_MESSAGE(STATE, state, &state));
}

static void a_single_donor_sends_the_three_parts_one_after_the_other(void)
{
    static const char *const parts[] = {"since 0 0 3 6 9 ", "since 0 1 4 7 10 ", "since 0 2 5 8 "};
    begin_joining(4);
    send_state(2, false);
    for (size_t part = 0; part < 3; part++) {
        CU_ASSERT_FALSE(gv_gossip_is_ready(here));
        CU_ASSERT_EQUAL(how_often("snapshot"), part + 1);
        GV_ASSERT_CONTAINS(last_line("snapshot a")->text, parts[part]);
        send_chunk(1, request_id(), 0, true);
    }
    CU_ASSERT_TRUE(gv_gossip_is_ready(here));
    CU_ASSERT_STRING_EQUAL(did("range"), "range a 20:5-5"); /* published, and in no part */
    end();
}

static void a_peer_becomes_a_donor_when_its_digest_says_that_it_is_ready(void)
{
    begin_joining(2);
    send_state(2, false);
    send_digest(2, equal_digest());
    GV_ASSERT_CONTAINS(did("snapshot a"), "since 0 0 2 4 ");
    GV_ASSERT_CONTAINS(did("snapshot b"), "since 0 1 3 5 ");
    end();
}

static void a_joining_node_keeps_finished_parts_for_ten_seconds_without_a_donor(void)
{
    begin_joining(2);
    send_chunk(1, request_id(), 0, true);
    gv_gossip_closed(here, 1, NULL, false, now);
    advance(9999);
    CU_ASSERT_TRUE(gv_snapshot_is_receiving(here));
    advance(1);
    CU_ASSERT_FALSE(gv_snapshot_is_receiving(here));
    CU_ASSERT_FALSE(gv_gossip_is_ready(here));
    end();
}

/* ---- live sets ---- */

static Mesh__Digest live_digest(bool is_equal, bool is_demand)
{
    static uint8_t live[16];
    Mesh__Digest digest = equal_digest();
    live[15] = !is_equal;
    digest.deep = (ProtobufCBinaryData){16, live};
    digest.demand = is_demand;
    return digest;
}

static void sums_of_every_key_follow_two_different_live_digests_in_a_row(void)
{
    begin_with_entries("a", 0, 1);
    Mesh__Digest moving = live_digest(false, true);
    moving.positions_lo += 1;
    send_digest(1, moving); /* with other positions the live sets may differ */
    send_digest(1, live_digest(false, false));
    send_digest(1, live_digest(true, true));
    send_digest(1, live_digest(false, false));
    CU_ASSERT_STRING_EQUAL(did(""), "");
    send_digest(1, live_digest(false, false));
    CU_ASSERT_STRING_EQUAL(did(""), "sums a k; sums a l");
    CU_ASSERT_EQUAL(COUNTED(comparisons), 1);
    end();
}

static void differ_for(uint32_t tens_of_seconds)
{
    for (uint32_t i = 0; i < tens_of_seconds; i++) {
        send_digest(1, live_digest(false, false));
        pass(10000);
    }
}

static void comparisons_with_a_peer_that_keeps_differing_slow_down_to_ten_minutes(void)
{
    begin_with_entries("a", 0, 1);
    differ_for(206);
    CU_ASSERT_STRING_EQUAL(when("sums a k"), "10000 130000 370000 850000 1450000 2050000");
    mark();
    send_digest(1, live_digest(true, false));
    differ_for(7);
    CU_ASSERT_STRING_EQUAL(when("sums a k"), "50000");
    end();
}

static void comparisons_with_any_peers_are_a_second_apart_or_100_ms_on_demand(void)
{
    begin_with_entries("ab", 0, 1);
    send_digest(1, live_digest(false, true));
    CU_ASSERT_STRING_EQUAL(did(""), "sums a k; sums a l; digest a live sent 0");
    pass(99);
    send_digest(1, live_digest(false, true));
    pass(1);
    send_digest(1, live_digest(false, true));
    send_digest(2, live_digest(false, false));
    pass(999);
    send_digest(2, live_digest(false, false));
    pass(1);
    send_digest(2, live_digest(false, false));
    CU_ASSERT_STRING_EQUAL(when("sums a k"), "0 100");
    CU_ASSERT_STRING_EQUAL(when("sums b k"), "1100");
    end();
}

static void the_live_digest_is_made_anew_only_after_a_change_or_to_be_sent(void)
{
    begin_with_entries("a", 0, 1);
    send_digest(1, live_digest(true, false));
    send_digest(1, live_digest(true, false));
    CU_ASSERT_EQUAL(store.digests_made, 1);
    send_operations(1, "a", 20, 1, 1);
    send_digest(1, live_digest(true, false));
    CU_ASSERT_EQUAL(store.digests_made, 2);
    send_repair(1, STAMP_NOW);
    send_digest(1, live_digest(true, false));
    CU_ASSERT_EQUAL(store.digests_made, 3);
    gv_gossip_compare(here, now);
    CU_ASSERT_EQUAL(store.digests_made, 4);
    CU_ASSERT_STRING_EQUAL(did(""), "digest a live demand sent 0");
    end();
}

static void a_repair_causes_further_comparisons_unless_some_ended_in_the_last_minute(void)
{
    begin_with("a");
    chat(70);
    mark();
    send_repair(1, STAMP_NOW);
    CU_ASSERT_EQUAL(COUNTED(operations_mended), 2);
    chat(79);
    send_repair(1, STAMP_NOW);
    chat(1);
    send_repair(1, STAMP_NOW);
    chat(1);
    CU_ASSERT_STRING_EQUAL(when("digest a live demand"), "1000 5000 9000 13000 17000 81000");
    end();
}

static void only_the_buckets_whose_sums_differ_are_exchanged(void)
{
    uint64_t values[GV_GOSSIP_BUCKETS] = {[70] = 1};
    Mesh__Sums sums = MESH__SUMS__INIT;
    sums.key = gv_record_text("k");
    sums.sums = values;
    sums.n_sums = GV_GOSSIP_BUCKETS;
    begin_with_entries("a", 3, 1);
    send(1, &GV_MESSAGE(SUMS, sums, &sums));
    CU_ASSERT_STRING_EQUAL(did(""), "");
    values[0] = values[1] = values[255] = 1;
    values[70] = 0;
    send(1, &GV_MESSAGE(SUMS, sums, &sums));
    CU_ASSERT_STRING_EQUAL(did(""), "want a k 0 1 70 255; repair a #0 of 3 last");
    CU_ASSERT_STRING_EQUAL(store.asked, "'k' 3 9223372036854775808");
    mark();
    here->store.key_sums = NULL;
    send(1, &GV_MESSAGE(SUMS, sums, &sums));
    send_digest(1, live_digest(false, true));
    CU_ASSERT_STRING_EQUAL(did(""), "digest a live sent 0");
    end();
}

static void want(const char *key, uint64_t buckets)
{
    Mesh__Want body = MESH__WANT__INIT;
    body.key = gv_record_text(key);
    body.buckets = (uint64_t[]){buckets, 0, 0, 0};
    body.n_buckets = GV_GOSSIP_BUCKETS / 64;
    send(1, &GV_MESSAGE(WANT, want, &body));
}

/* What is walked when this is wanted in the middle of a repair of bucket 0 of "k". */
static const char *walk_after_second_want(const char *key, uint64_t buckets)
{
    begin_with_entries("a", 9, 1024);
    gv_gossip_queued(here, 1, (size_t)GV_FEED_QUEUE_BYTES - 1);
    want("k", 1);
    want(key, buckets);
    pass(1);
    CU_ASSERT_STRING_EQUAL(did(""), "repair a #0 of 8; repair a #1 of 8; repair a #2 of 1 last");
    end();
    return store.asked;
}

static void a_repair_that_is_on_its_way_begins_again_with_all_that_is_wanted(void)
{
    CU_ASSERT_STRING_EQUAL(walk_after_second_want("k", 2), "'k' 3 0");
    CU_ASSERT_STRING_EQUAL(walk_after_second_want("l", 1), "'' 1 0");
}

GV_SUITE("gossip/transfers", GV_CASE(a_donor_sends_its_positions_and_then_the_requested_entries),
         GV_CASE(a_chunk_ends_when_it_has_64_kib),
         GV_CASE(a_snapshot_waits_while_512_kib_are_queued),
         GV_CASE(chunks_in_a_file_bring_every_entry_back),
         GV_CASE(the_next_snapshot_is_requested_two_seconds_after_the_last_one_at_the_earliest),
         GV_CASE(a_donor_is_given_up_five_seconds_after_its_last_chunk),
         GV_CASE(live_sets_are_compared_when_the_session_of_a_donor_closes),
         GV_CASE(the_gap_that_a_snapshot_leaves_is_requested_at_its_end),
         GV_CASE(a_single_donor_sends_the_three_parts_one_after_the_other),
         GV_CASE(a_peer_becomes_a_donor_when_its_digest_says_that_it_is_ready),
         GV_CASE(a_joining_node_keeps_finished_parts_for_ten_seconds_without_a_donor),
         GV_CASE(sums_of_every_key_follow_two_different_live_digests_in_a_row),
         GV_CASE(comparisons_with_a_peer_that_keeps_differing_slow_down_to_ten_minutes),
         GV_CASE(comparisons_with_any_peers_are_a_second_apart_or_100_ms_on_demand),
         GV_CASE(the_live_digest_is_made_anew_only_after_a_change_or_to_be_sent),
         GV_CASE(a_repair_causes_further_comparisons_unless_some_ended_in_the_last_minute),
         GV_CASE(only_the_buckets_whose_sums_differ_are_exchanged),
         GV_CASE(a_repair_that_is_on_its_way_begins_again_with_all_that_is_wanted))
