/* Operations on the way in and out: stamps, range requests, full queues and the timing of batches.
 */
#include "fixture.h"

#define OPERATIONS 8

static uint32_t applied;

static void count_applied(void *owner, const struct gv_gossip_operation *operation)
{
    (void)owner;
    (void)operation;
    applied += 1;
}

/* The peer x sends operation `sequence` of its log. */
static void send_operation(uint64_t sequence, uint32_t stamp)
{
    struct gv_peer_batch batch = {
        .origin = "x", .boot_id = 20, .first = sequence, .count = 1, .stamp = stamp, .print = 77};
    CU_ASSERT_EQUAL(gv_peer_deliver_batch(here, 1, batch, now), GV_OK);
    drain();
}

/* As they come back over a circle of sessions. Each looks new, since the other has replaced it. */
static void batches_above_two_gaps_are_relayed_once(void)
{
    begin();
    connect_peer("x", 2, 20, 1);
    send_state(1, true);
    connect_peer("y", 4, 21, 2);
    send_state(2, true);
    send_many_members(1);
    for (int round = 0; round < 3; round++) {
        send_operation(3, STAMP_NOW);
        send_operation(5, STAMP_NOW);
        CU_ASSERT_EQUAL(here->counters.batches_relayed, 2);
    }
    send_operation(1, STAMP_NOW); /* what moves the position is new for sure */
    CU_ASSERT_EQUAL(here->counters.batches_relayed, 3);
    end();
}

/* Both sides of the minute. The position advances all the same, and the log is marked. */
static void a_stamp_over_a_minute_ahead_is_refused_and_counted(void)
{
    fixture_apply = count_applied;
    applied = 0;
    begin();
    connect_peer("x", 2, 20, 1);
    send_operation(1, STAMP_NOW + 60);
    const struct gv_origin *origin = gv_vector_find(&here->vector, "x", 20);
    CU_ASSERT_PTR_NOT_NULL_FATAL(origin);
    CU_ASSERT_EQUAL(applied, 1);
    CU_ASSERT_EQUAL(origin->refused, 0);
    CU_ASSERT_EQUAL(gv_gossip_counters(here)->refused_stamps, 0);
    send_operation(2, STAMP_NOW + 61);
    CU_ASSERT_EQUAL(applied, 1);
    CU_ASSERT_EQUAL(origin->refused, 1);
    CU_ASSERT_EQUAL(origin->applied, 2);
    CU_ASSERT_EQUAL(origin->stamp, STAMP_NOW + 60); /* a refused stamp does not count */
    CU_ASSERT_EQUAL(gv_gossip_counters(here)->refused_stamps, 1);
    send_operation(3, UINT32_MAX);
    CU_ASSERT_EQUAL(applied, 1);
    end();
}

static void publish(uint32_t count)
{
    static const uint64_t print = 5;
    for (uint32_t i = 0; i < count; i++) {
        publish_prints(&print, 1);
    }
}

static void publish_zeros(uint32_t count)
{
    static const uint64_t prints[4096];
    GV_ASSERT_THAT_FATAL(count, <=, 4096);
    publish_prints(prints, count);
}

static void request_range(uint64_t first, uint64_t last)
{
    Mesh__RangeRequest request = MESH__RANGE_REQUEST__INIT;
    request.boot_id = 1;
    request.first = first;
    request.last = last;
    send(1, &GV_MESSAGE(RANGE_REQUEST, range_request, &request));
}

/* Which of our operations are sent to the peer now: bit 0 is the first. */
static uint32_t sent_operations(void)
{
    uint32_t seen = 0;
    Mesh__Message *message;
    while ((message = next_sent(1, MESH__MESSAGE__BODY_BATCH)) != NULL) {
        for (uint64_t i = 0; i < message->batch->n_operations; i++) {
            seen |= UINT32_C(1) << (message->batch->first + i - 1);
        }
        mesh__message__free_unpacked(message, NULL);
    }
    return seen;
}

/* The peer requests two ranges while its queue is full: it gets all of both, in any order. */
static void overlapping_range_requests_are_all_answered(void)
{
    static const uint64_t requested[][4] = {{5, 6, 2, 3}, {2, 3, 5, 6}, {2, 6, 3, 4}};
    for (size_t i = 0; i < sizeof requested / sizeof requested[0]; i++) {
        begin();
        connect_peer("x", 2, 20, 1);
        send_state(1, true);
        publish(OPERATIONS);
        advance(10);
        CU_ASSERT_EQUAL(sent_operations(), 0xff);
        gv_gossip_queued(here, 1, GV_FEED_QUEUE_BYTES);
        request_range(requested[i][0], requested[i][1]);
        request_range(requested[i][2], requested[i][3]);
        CU_ASSERT_EQUAL(sent_operations(), 0);
        gv_gossip_queued(here, 1, 0);
        advance(1);
        CU_ASSERT_EQUAL(sent_operations(), 0x3e); /* 2 to 6 */
        advance(1);
        CU_ASSERT_EQUAL(sent_operations(), 0);
        end();
    }
}

/* Both sides of the limit: below it a batch is sent; at it the session is skipped, and the
 * operations are sent from the log when there is room. */
static void a_session_with_a_full_queue_is_skipped_and_catches_up_later(void)
{
    enum {
        CAP = 1 << 20
    };
    fixture_options.session_queue_bytes = CAP;
    begin();
    connect_peer("x", 2, 20, 1);
    connect_peer("y", 3, 30, 2);
    send_state(1, true);
    send_state(2, true);
    drain();
    gv_gossip_queued(here, 1, CAP - 1);
    publish(1);
    advance(10);
    CU_ASSERT_EQUAL(sent_operations(), 1);
    CU_ASSERT_EQUAL(gv_gossip_counters(here)->queue_overflows, 0);
    gv_gossip_queued(here, 1, CAP);
    uint64_t sent = gv_gossip_counters(here)->batches_sent;
    publish(1);
    advance(10);
    CU_ASSERT_EQUAL(sent_operations(), 0);
    CU_ASSERT_EQUAL(gv_gossip_counters(here)->queue_overflows, 1);
    CU_ASSERT_EQUAL(gv_gossip_counters(here)->batches_sent, sent + 1); /* to the other */
    publish(1);
    advance(10);
    CU_ASSERT_EQUAL(sent_operations(), 0);
    gv_gossip_queued(here, 1, 0);
    GV_ASSERT_THAT(gv_gossip_wake_at(here), <=, now.now_ms);
    advance(0);
    CU_ASSERT_EQUAL(sent_operations(), 6);
    end();
}

/* Both sides of both limits: 5 ms after the last batch, and 16 KiB, where an operation counts 32
 * bytes and 8 for each fingerprint. */
static void a_batch_leaves_after_5_ms_or_at_16_kib(void)
{
    begin();
    connect_peer("x", 2, 20, 1);
    send_state(1, true);
    drain();
    publish_zeros(1);
    CU_ASSERT_EQUAL(sent_operations(), 1); /* the last batch is long ago: at once */
    publish_zeros(1);
    CU_ASSERT_EQUAL(sent_operations(), 0);
    advance(4);
    CU_ASSERT_EQUAL(sent_operations(), 0);
    CU_ASSERT_EQUAL(gv_gossip_wake_at(here), now.now_ms + 1);
    advance(1);
    CU_ASSERT_EQUAL(sent_operations(), 2);
    publish_zeros(2043);
    CU_ASSERT_EQUAL(sent_operations(), 0); /* 16,376 bytes */
    advance(5);
    CU_ASSERT_EQUAL(sent_operations(), 4);
    publish_zeros(2044);
    CU_ASSERT_EQUAL(sent_operations(), 8); /* 16,384 */
    advance(1000);
    uint64_t sent = gv_gossip_counters(here)->batches_sent;
    advance(1000);
    CU_ASSERT_EQUAL(gv_gossip_counters(here)->batches_sent, sent); /* idle */
    end();
}

GV_SUITE("gossip/replication", GV_CASE(a_batch_leaves_after_5_ms_or_at_16_kib),
         GV_CASE(a_stamp_over_a_minute_ahead_is_refused_and_counted),
         GV_CASE(overlapping_range_requests_are_all_answered),
         GV_CASE(a_session_with_a_full_queue_is_skipped_and_catches_up_later),
         GV_CASE(batches_above_two_gaps_are_relayed_once))
