/*
 * A gap in another node's log, with newer operations above it. When the log no longer has the
 * missing ones, the snapshot that is requested must reach back to the stamps below the gap.
 */
#include "gossip/gossip_internal.h"
#include "support/gossip_peer.h"

#include <string.h>

#define OLD    1000u /* stamps */
#define NEW    5000u
#define MARGIN 120u /* the stamps of a log may be so far out of order */
#define BOOT   2u

static void apply(void *owner, const struct gv_gossip_operation *operation)
{
    uint32_t *count = owner;
    *count += operation->count;
}

static const struct gv_now now = {.now_ms = 1000, .wall_ms = UINT64_C(1767225600000)};

/* Take all effects. Returns the stamp of a snapshot request among them; UINT32_MAX: there is none.
 */
static uint32_t requested_since(struct gv_gossip *gossip, uint64_t *id)
{
    struct gv_effect effect;
    struct gv_arena arena;
    uint32_t since = UINT32_MAX;
    gv_arena_init(&arena, GV_MEM_GOSSIP, GV_UNPACK_BYTES_MAX);
    while (gv_gossip_next_effect(gossip, &effect)) {
        Mesh__Message *message;
        if (effect.kind == GV_EFFECT_SEND &&
            gv_codec_unpack(&arena, effect.bytes, &message) == GV_OK &&
            message->body_case == MESH__MESSAGE__BODY_SNAPSHOT_REQUEST) {
            since = message->snapshot_request->since_stamp;
            *id = message->snapshot_request->id;
        }
    }
    gv_arena_deinit(&arena);
    return since;
}

/* Engine "a" with a session to "b", which has sent nothing yet. */
static struct gv_gossip *connect_peer(uint32_t *count)
{
    struct gv_gossip_options options = {
        .node = "a", .cluster_id = "c", .boot_id = 1, .incarnation = 1, .seed = 1};
    struct gv_gossip_store store = gv_null_store();
    store.owner = count;
    store.apply = apply;
    struct gv_gossip_hello hello = {.node = "b",
                                    .cluster_id = "c",
                                    .boot_id = BOOT,
                                    .incarnation = 1,
                                    .gossip_addr = {.family = 4, .ip = {10, 0, 0, 2}, .port = 1}};
    struct gv_gossip *gossip = NULL;
    uint64_t id;
    CU_ASSERT_EQUAL_FATAL(gv_gossip_new(&options, &store, now.now_ms, &gossip), GV_OK);
    gv_gossip_tick(gossip, now);
    gv_gossip_opened(gossip, 1, false, &hello, now);
    CU_ASSERT_EQUAL(requested_since(gossip, &id), UINT32_MAX);
    return gossip;
}

static void deliver(struct gv_gossip *gossip, const Mesh__Message *message)
{
    CU_ASSERT_EQUAL(gv_peer_deliver(gossip, 1, message, now), GV_OK);
}

/* Peer "b" sends `count` operations of its log from sequence `first` on, all with this stamp. */
static void send_batch(struct gv_gossip *gossip, uint64_t first, uint32_t count, uint32_t stamp)
{
    struct gv_peer_batch batch = {.origin = "b",
                                  .boot_id = BOOT,
                                  .first = first,
                                  .count = count,
                                  .stamp = stamp,
                                  .print = first};
    CU_ASSERT_EQUAL(gv_peer_deliver_batch(gossip, 1, batch, now), GV_OK);
}

static uint32_t send_range_gone(struct gv_gossip *gossip, uint64_t *id)
{
    Mesh__RangeGone gone = MESH__RANGE_GONE__INIT;
    gone.boot_id = BOOT;
    gone.oldest = 10;
    Mesh__Message message = GV_MESSAGE(RANGE_GONE, range_gone, &gone);
    (void)requested_since(gossip, id);
    deliver(gossip, &message);
    return requested_since(gossip, id);
}

static void a_snapshot_reaches_back_to_the_stamp_below_the_gap(void)
{
    uint32_t count = 0;
    uint64_t id = 0;
    struct gv_gossip *gossip = connect_peer(&count);
    send_batch(gossip, 1, 2, OLD);
    send_batch(gossip, 10, 1, NEW);
    CU_ASSERT_EQUAL(count, 3);
    CU_ASSERT_EQUAL(send_range_gone(gossip, &id), OLD - MARGIN);
    gv_gossip_free(gossip);
}

/* The other side: nothing older is missing, so nothing older is requested. */
static void a_snapshot_does_not_reach_back_to_a_closed_gap(void)
{
    uint32_t count = 0;
    uint64_t id = 0;
    struct gv_gossip *gossip = connect_peer(&count);
    send_batch(gossip, 1, 2, OLD);
    send_batch(gossip, 10, 1, NEW);
    send_batch(gossip, 3, 7, OLD);
    CU_ASSERT_EQUAL(count, 10);
    CU_ASSERT_EQUAL(send_range_gone(gossip, &id), NEW - MARGIN);
    gv_gossip_free(gossip);
}

/* One operation of the log of "c" is here, with this stamp. */
static void open_log_of_c(struct gv_gossip *gossip, uint32_t stamp)
{
    struct gv_origin *origin = gv_vector_open(&gossip->vector, "c", BOOT + 1);
    CU_ASSERT_PTR_NOT_NULL_FATAL(origin);
    gv_origin_raise(origin, 1);
    gv_origin_stamp(origin, 1, stamp);
}

/* One snapshot covers both logs: the next could not be requested within two seconds. */
static void a_snapshot_covers_a_log_that_ends_up_to_a_minute_earlier(void)
{
    static const uint32_t earlier_s[] = {1, 60, 61, 3000};
    static const uint32_t reach_s[] = {1, 60, 0, 0};
    for (size_t i = 0; i < sizeof earlier_s / sizeof earlier_s[0]; i++) {
        uint32_t count = 0;
        uint64_t id = 0;
        struct gv_gossip *gossip = connect_peer(&count);
        send_batch(gossip, 1, 2, NEW);
        send_batch(gossip, 10, 1, NEW);
        open_log_of_c(gossip, NEW - earlier_s[i]);
        CU_ASSERT_EQUAL(send_range_gone(gossip, &id), NEW - MARGIN - reach_s[i]);
        gv_gossip_free(gossip);
    }
}

/* The operations above the gap join the position, and so does their stamp. */
static void a_snapshot_joins_the_operations_above_the_gap(void)
{
    uint32_t count = 0;
    uint64_t id = 0;
    struct gv_gossip *gossip = connect_peer(&count);
    send_batch(gossip, 1, 2, OLD);
    send_batch(gossip, 10, 1, NEW);
    CU_ASSERT_EQUAL(send_range_gone(gossip, &id), OLD - MARGIN);
    char name[] = "b";
    Mesh__SnapshotChunk chunk = MESH__SNAPSHOT_CHUNK__INIT;
    Mesh__Position position = MESH__POSITION__INIT;
    Mesh__Position *positions[] = {&position};
    position.node = name;
    position.boot_id = BOOT;
    position.applied = 9;
    position.stamp = OLD + 1;
    chunk.id = id;
    chunk.positions = positions;
    chunk.n_positions = 1;
    Mesh__Message message = GV_MESSAGE(SNAPSHOT_CHUNK, snapshot_chunk, &chunk);
    deliver(gossip, &message);
    CU_ASSERT_EQUAL(gv_peer_record(gossip, "b").applied, 2);
    chunk.positions = NULL;
    chunk.n_positions = 0;
    chunk.number = 1;
    chunk.last = true;
    deliver(gossip, &message);
    CU_ASSERT_EQUAL(gv_peer_record(gossip, "b").applied, 10);
    gv_gossip_free(gossip);
}

GV_SUITE("scenario/gap", GV_CASE(a_snapshot_reaches_back_to_the_stamp_below_the_gap),
         GV_CASE(a_snapshot_does_not_reach_back_to_a_closed_gap),
         GV_CASE(a_snapshot_covers_a_log_that_ends_up_to_a_minute_earlier),
         GV_CASE(a_snapshot_joins_the_operations_above_the_gap))
