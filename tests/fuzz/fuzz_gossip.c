/*
 * fuzz_gossip.c - the gossip engine with arbitrary messages of a peer.
 *
 * The first byte of the input selects a datagram, one session message, or a sequence of messages,
 * each with a length of two bytes. The engine has a session with one member, which sends them. Each
 * input gets a new engine, so that a crash can be reproduced by its input alone. The operation log
 * has only 64 entries, because clearing a large one would take more time than the messages. The
 * decoders are tested by fuzz_codec.c, and records by fuzz_records.c. Notices go on to queues, in
 * which a request waits.
 */
#include "driver.h"
#include "grapevine/base/assert.h"
#include "grapevine/gossip/engine.h"
#include "mesh/sync/queue_sync.h"
#include "routing/admission/queue/kept_places.h"

#include <mesh.pb-c.h>

static void apply(void *owner, const struct gv_gossip_operation *operation)
{
    uint64_t *sum = owner;
    GV_ASSERT(operation->key.len > 0 && operation->worker.len > 0);
    for (uint32_t i = 0; i < operation->count; i++) {
        *sum += operation->fingerprints[i];
    }
}

static bool snapshot_next(void *owner, uint8_t cursor[32], const struct gv_gossip_part *part,
                          uint32_t since_stamp, struct gv_gossip_operation *operation)
{
    static const uint64_t prints[2] = {1, 2};
    (void)owner;
    (void)part;
    (void)since_stamp;
    *operation = (struct gv_gossip_operation){.key = gv_slice_text("regular::m"),
                                              .worker = gv_slice_text("http://w"),
                                              .stamp = 1,
                                              .fingerprints = prints,
                                              .count = 2};
    return cursor[0]++ < 3;
}

static void deep_digest(void *owner, uint8_t digest[16])
{
    (void)owner;
    memset(digest, 1, 16);
}

static const struct gv_now now = {.now_ms = 1000, .wall_ms = UINT64_C(1767225600000)};

static struct gv_queues *queues;
static struct gv_queued request;

static void node_changed(void *owner, const char *node, const struct gv_node_record *record)
{
    (void)owner;
    if (record->kind == GV_KIND_QUEUE || record->kind == GV_KIND_KEPT_PLACES) {
        gv_queue_sync_receive(queues, node, record, now.wall_ms);
    }
    if (record->kind == GV_KIND_KEPT_PLACES && record->kept_places->n_places > 0) {
        /* No fuzzer would guess the number of the place that the waiting request has. */
        record->kept_places->places[0]->id = gv_kept_places_id(&request);
        gv_queue_sync_receive(queues, node, record, now.wall_ms);
    }
}

static void on_first(struct gv_queued *first)
{
    GV_ASSERT(gv_queued_is_waiting(first));
}

/* Process the output of the engine, which must respect its own limits. */
static void drain(struct gv_gossip *gossip)
{
    struct gv_effect effect;
    while (gv_gossip_next_effect(gossip, &effect)) {
        GV_ASSERT(effect.bytes.len <= GV_GOSSIP_FRAME_MAX);
        GV_ASSERT(effect.kind != GV_EFFECT_PACKET || effect.bytes.len <= GV_GOSSIP_PACKET_MAX);
    }
}

static struct gv_gossip *make(uint64_t *sum)
{
    struct gv_gossip_options options = {.node = "a",
                                        .cluster_id = "c",
                                        .boot_id = 1,
                                        .incarnation = now.wall_ms,
                                        .seed = 1,
                                        .member_max = 64,
                                        .log_operations = 64,
                                        .log_bytes = 64 * 1024,
                                        .batch_cache_bytes = 64 * 1024};
    struct gv_gossip_store store = {.owner = sum,
                                    .apply = apply,
                                    .snapshot_next = snapshot_next,
                                    .deep_digest = deep_digest,
                                    .node_changed = node_changed};
    struct gv_gossip *gossip = NULL;
    enum gv_err err = gv_gossip_new(&options, &store, now.now_ms, &gossip);
    GV_ASSERT(err == GV_OK);
    struct gv_gossip_hello hello = {.node = "b",
                                    .cluster_id = "c",
                                    .boot_id = 2,
                                    .features = MESH__FEATURE__TYPED_RECORDS,
                                    .incarnation = now.wall_ms,
                                    .gossip_addr = {.family = 4, .ip = {10, 0, 0, 2}, .port = 1}};
    gv_gossip_tick(gossip, now);
    drain(gossip);
    gv_gossip_opened(gossip, 1, false, &hello, now);
    drain(gossip);
    return gossip;
}

static void feed_message(struct gv_gossip *gossip, struct gv_slice bytes)
{
    enum gv_err err = gv_gossip_message(gossip, 1, bytes, now);
    GV_ASSERT(err == GV_OK || err == GV_EPROTO);
    drain(gossip);
}

static void feed_messages(struct gv_gossip *gossip, struct gv_slice bytes)
{
    size_t at = 0;
    while (bytes.len - at >= 2) {
        size_t len = (size_t)bytes.data[at] << 8 | bytes.data[at + 1];
        at += 2;
        len = len < bytes.len - at ? len : bytes.len - at;
        feed_message(gossip, gv_slice_of(bytes.data + at, len));
        at += len;
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    uint64_t sum = 0;
    if (size == 0) {
        return 0;
    }
    struct gv_slice rest = gv_slice_of(data + 1, size - 1);
    struct gv_gossip *gossip = make(&sum);
    request = (struct gv_queued){.sender = {.weight = 1, .priority = GV_PRIORITY_DEFAULT},
                                 .on_first = on_first,
                                 .fingerprint = 1};
    uint32_t again_ms;
    GV_ASSERT(gv_queues_new(&queues) == GV_OK);
    GV_ASSERT(gv_queues_hold(queues, "regular::m", &request, GV_HOLD_MEMORY, now.wall_ms,
                             &again_ms) == GV_OK);
    if (data[0] == 'p') {
        struct gv_addr from = {.family = 4, .ip = {10, 0, 0, 2}, .port = 1};
        gv_gossip_packet(gossip, &from, "b", rest, now);
        drain(gossip);
    } else if (data[0] == 'm' || data[0] == 't') {
        feed_message(gossip, rest);
    } else {
        feed_messages(gossip, rest);
    }
    (void)gv_queues_expected_wait(queues, "regular::m", &request, now.wall_ms);
    struct gv_now later = {.now_ms = now.now_ms + 3000, .wall_ms = now.wall_ms + 3000};
    gv_gossip_tick(gossip, later);
    GV_ASSERT(gv_queue_sync_tick(queues, gossip, later));
    drain(gossip);
    GV_ASSERT(gv_queues_hold(queues, "regular::m", &request, GV_HOLD_MEMORY, later.wall_ms,
                             &again_ms) == GV_OK);
    GV_ASSERT(request.since_ms > 0 && request.since_ms <= now.wall_ms);
    /* Whatever the peer has said, it holds no request once it is silent. */
    GV_ASSERT(gv_queues_status(queues, "regular::m", &request, later.wall_ms).position ==
              GV_POSITION_FIRST);
    gv_queues_leave(queues, &request, later.wall_ms);
    gv_gossip_free(gossip);
    gv_queues_free(queues);
    return 0;
}
