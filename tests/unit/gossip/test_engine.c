/* The engine as a whole: its start, its counters of traffic, and its life without memory. */
#include "transcript.h"

static void a_node_needs_a_name_and_has_an_incarnation_above_0(void)
{
    struct gv_gossip_options options = {.block_bytes = 64, .fingerprint = 5, .cluster_id = "c"};
    struct gv_gossip_store store = gv_null_store();
    struct gv_gossip *made = NULL;
    struct gv_gossip_hello hello;
    CU_ASSERT_EQUAL(gv_gossip_new(&options, &store, 0, &made), GV_EINVAL);
    gv_gossip_free(made);
    made = gv_peer_engine("a", options, store, 0);
    gv_gossip_hello(made, &hello);
    CU_ASSERT_EQUAL(hello.incarnation, 1);
    CU_ASSERT_EQUAL(hello.block_bytes, 64);
    CU_ASSERT_EQUAL(hello.fingerprint, 5);
    CU_ASSERT_EQUAL(hello.protocol_min, 1);
    CU_ASSERT_EQUAL(hello.protocol_max, 1);
    CU_ASSERT_STRING_EQUAL(hello.cluster_id, "c");
    CU_ASSERT_FALSE(hello.ready);
    gv_gossip_set_ready(made, true, now);
    gv_gossip_hello(made, &hello);
    CU_ASSERT_TRUE(hello.ready);
    CU_ASSERT_FALSE(hello.left);
    gv_gossip_leave(made, now);
    gv_gossip_hello(made, &hello);
    CU_ASSERT_TRUE(hello.left);
    gv_gossip_free(made);
}

static void the_defaults_are_those_of_the_header_and_a_batch_fits_into_a_message(void)
{
    begin_with("");
    CU_ASSERT_EQUAL(here->options.batch_bytes, 16 * 1024);
    CU_ASSERT_EQUAL(here->options.log_operations, 65536);
    CU_ASSERT_EQUAL(here->options.log_bytes, 8 << 20);
    CU_ASSERT_EQUAL(here->options.batch_cache_bytes, 8 << 20);
    CU_ASSERT_EQUAL(here->options.session_queue_bytes, 4 << 20);
    CU_ASSERT_EQUAL(here->options.node_records_bytes, 512 << 20);
    CU_ASSERT_EQUAL(here->options.log_keep_ms, 600000);
    CU_ASSERT_EQUAL(here->options.sync_timeout_ms, 5000);
    CU_ASSERT_EQUAL(here->options.member_max, 2048);
    CU_ASSERT_EQUAL(here->options.forget_after_s, 86400);
    end();
    fixture_options.batch_bytes = GV_SNAPSHOT_CHUNK_BYTES + 1;
    begin_with("");
    CU_ASSERT_EQUAL(here->options.batch_bytes, GV_SNAPSHOT_CHUNK_BYTES);
    end();
}

static void every_byte_of_messages_and_datagrams_is_counted(void)
{
    struct gv_effect effect;
    Mesh__Vector vector = MESH__VECTOR__INIT;
    const Mesh__Message *message = &GV_MESSAGE(VECTOR, vector, &vector);
    begin_with("a");
    struct gv_gossip_counters before = here->counters;
    send(1, message);
    send(2, message); /* over a session that is closed */
    CU_ASSERT_TRUE_FATAL(gv_gossip_next_effect(here, &effect));
    CU_ASSERT_EQUAL(here->counters.bytes_sent - before.bytes_sent, effect.bytes.len);
    CU_ASSERT_EQUAL(here->counters.bytes_received - before.bytes_received,
                    mesh__message__get_packed_size(message));
    gv_detector_probe_now(here, gv_members_find(here, "a"));
    CU_ASSERT_TRUE_FATAL(gv_gossip_next_effect(here, &effect));
    CU_ASSERT_EQUAL(effect.boot_id, 20);
    CU_ASSERT_EQUAL(effect.addr.port, 2002);
    CU_ASSERT_EQUAL(COUNTED(packet_bytes_sent), effect.bytes.len);
    gv_gossip_packet(here, &effect.addr, "stranger", effect.bytes, now);
    gv_gossip_packet(here, &effect.addr, "a", gv_slice_text("junk"), now);
    CU_ASSERT_EQUAL(COUNTED(packet_bytes_received), effect.bytes.len + 4);
    CU_ASSERT_EQUAL(COUNTED(packets_unknown), 1);
    CU_ASSERT_EQUAL(COUNTED(malformed), 1);
    end();
}

static void an_invalid_operation_is_not_published(void)
{
    struct gv_gossip_operation operation = {.kind = 2, .key = gv_slice_text("k")};
    begin_with("a");
    CU_ASSERT_EQUAL(gv_gossip_publish(here, &operation, now), GV_EINVAL);
    CU_ASSERT_EQUAL(COUNTED(operations_published), 0);
    end();
}

static void a_node_that_leaves_sends_its_waiting_operations_first(void)
{
    begin_with("a");
    publish_many(1);
    mark();
    publish_prints((uint64_t[]){1}, 1);
    CU_ASSERT_STRING_EQUAL(did(""), "");
    gv_gossip_leave(here, now);
    CU_ASSERT_STRING_EQUAL(did(""), "batch a here:2-2; tell a here=left; ping a");
    end();
}

static void a_start_without_memory_fails_and_leaks_nothing(void)
{
    struct gv_gossip_options options = {.node = "a", .boot_id = 1};
    struct gv_gossip_store store = gv_null_store();
    size_t used_bytes = gv_mem_used(GV_MEM_GOSSIP);
    uint32_t failures = 0;
    for (uint64_t nth = 1; nth <= 20; nth++) {
        struct gv_gossip *made = NULL;
        gv_mem_fail_nth(nth);
        enum gv_err err = gv_gossip_new(&options, &store, 0, &made);
        gv_mem_fail_nth(0);
        CU_ASSERT_EQUAL(err, made == NULL ? GV_ENOMEM : GV_OK);
        failures += made == NULL;
        gv_gossip_free(made);
        CU_ASSERT_EQUAL(gv_mem_used(GV_MEM_GOSSIP), used_bytes);
    }
    GV_ASSERT_BETWEEN(failures, 4, 19);
}

/* A little of everything, without regard to errors. */
static void talk(uint64_t session, const struct gv_gossip_hello *hello)
{
    struct gv_peer_batch batch = {
        .origin = "a", .boot_id = 20, .first = 1, .count = 2, .stamp = STAMP_NOW};
    struct gv_gossip_operation removal = {
        .kind = 2, .key = gv_slice_text("k"), .worker = gv_slice_text("w")};
    Mesh__State state = MESH__STATE__INIT;
    Mesh__SnapshotRequest request = MESH__SNAPSHOT_REQUEST__INIT;
    Mesh__Vector vector = MESH__VECTOR__INIT;
    state.synced = true;
    gv_gossip_seeds(here, &(struct gv_gossip_seed){.addr = hello->gossip_addr}, 1, now);
    gv_gossip_opened(here, session, false, hello, now);
    (void)deliver(session, &GV_MESSAGE(STATE, state, &state));
    (void)gv_peer_deliver_batch(here, session, batch, now);
    enum gv_err err = gv_gossip_publish(here, &removal, now);
    CU_ASSERT_EQUAL(err == GV_ENOMEM ? GV_OK : err, GV_OK);
    (void)deliver(session, &GV_MESSAGE(SNAPSHOT_REQUEST, snapshot_request, &request));
    (void)deliver(session, &GV_MESSAGE(VECTOR, vector, &vector));
    pass(1000);
}

static void whichever_allocation_fails_the_next_session_works_and_nothing_leaks(void)
{
    size_t used_bytes = gv_mem_used(GV_MEM_GOSSIP);
    for (uint64_t nth = 1; nth <= 40; nth++) {
        begin_with("");
        struct gv_gossip_hello hello = hello_of("a", 2, 20);
        gv_mem_fail_nth(nth);
        talk(1, &hello);
        gv_mem_fail_nth(0);
        gv_gossip_closed(here, 1, NULL, false, now);
        mark();
        talk(2, &hello);
        CU_ASSERT_EQUAL(gv_peer_record(here, "a").applied, 2);
        CU_ASSERT_EQUAL(how_often("state a"), 1);
        CU_ASSERT_EQUAL(how_often("chunk a"), 2);
        CU_ASSERT_EQUAL(how_often("vector a answer a=2 here="), 1);
        end();
        CU_ASSERT_EQUAL(gv_mem_used(GV_MEM_GOSSIP), used_bytes);
    }
}

/* A millisecond passes without a tick, and the engine learns of it from this call alone. */
#define CHECK_TAKES_TIME(call)                                                                     \
    now.now_ms += 1;                                                                               \
    (void)(call);                                                                                  \
    CU_ASSERT_EQUAL(here->now.now_ms, now.now_ms)

static void every_event_brings_its_own_time(void)
{
    struct gv_gossip_hello hello = hello_of("b", 3, 30);
    struct gv_shared_record drain = {
        .kind = GV_KIND_DRAIN, .key = gv_slice_text("w"), .origin = gv_slice_text("a")};
    struct gv_node_record load = {.kind = GV_KIND_LOAD, .key = gv_slice_text("w")};
    begin_with("a");
    CHECK_TAKES_TIME(gv_gossip_seeds(here, NULL, 0, now));
    CHECK_TAKES_TIME(gv_gossip_opened(here, 2, false, &hello, now));
    CHECK_TAKES_TIME(gv_gossip_closed(here, 2, NULL, false, now));
    CHECK_TAKES_TIME(send_nothing(1));
    CHECK_TAKES_TIME(send_datagram("a", packet_of(MESH__PACKET_KIND__ACK, 9, "a")));
    CHECK_TAKES_TIME(publish_prints((uint64_t[]){1}, 1));
    CHECK_TAKES_TIME(gv_gossip_flush(here, now));
    CHECK_TAKES_TIME(gv_gossip_compare(here, now));
    CHECK_TAKES_TIME(gv_gossip_forget_member(here, "a", now) == GV_OK);
    CHECK_TAKES_TIME(gv_gossip_restore_shared(here, &drain, now) == GV_OK);
    CHECK_TAKES_TIME(gv_gossip_put_shared(here, &drain, now) == GV_OK);
    CHECK_TAKES_TIME(gv_gossip_put_own(here, &load, now));
    CHECK_TAKES_TIME(gv_gossip_set_ready(here, true, now));
    CHECK_TAKES_TIME(gv_gossip_leave(here, now));
    end();
}

GV_SUITE("gossip/engine", GV_CASE(a_node_needs_a_name_and_has_an_incarnation_above_0),
         GV_CASE(the_defaults_are_those_of_the_header_and_a_batch_fits_into_a_message),
         GV_CASE(every_byte_of_messages_and_datagrams_is_counted),
         GV_CASE(an_invalid_operation_is_not_published),
         GV_CASE(a_node_that_leaves_sends_its_waiting_operations_first),
         GV_CASE(a_start_without_memory_fails_and_leaks_nothing),
         GV_CASE(whichever_allocation_fails_the_next_session_works_and_nothing_leaks),
         GV_CASE(every_event_brings_its_own_time))
