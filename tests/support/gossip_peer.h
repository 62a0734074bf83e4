/*
 * gossip_peer.h - gossip engines outside the simulator, and the messages that a test sends them
 * in place of a peer.
 */
#ifndef GV_TESTS_SUPPORT_GOSSIP_PEER_H
#define GV_TESTS_SUPPORT_GOSSIP_PEER_H

#include "gossip/codec.h"
#include "gossip/limits.h"
#include "grapevine/gossip/records.h"
#include "support/null_store.h"
#include "support/suite.h"

#include <string.h>

#define GV_PEER_OPERATIONS_MAX 256 /* of a batch */

/* The address of an engine: they all share one host. */
static inline struct gv_addr gv_peer_addr(uint16_t port)
{
    return (struct gv_addr){.family = 4, .ip = {10, 0, 0, 1}, .port = port};
}

/* An engine with this name and otherwise these options. */
static inline struct gv_gossip *gv_peer_engine(const char *name, struct gv_gossip_options options,
                                               struct gv_gossip_store store, uint64_t now_ms)
{
    struct gv_gossip *made = NULL;
    (void)gv_slice_copy_text(gv_slice_text(name), options.node, sizeof options.node);
    CU_ASSERT_EQUAL_FATAL(gv_gossip_new(&options, &store, now_ms, &made), GV_OK);
    return made;
}

/* The record that the engine has of this member. Its status is GV_MEMBER_STATUS_COUNT if there is
 * none. */
static inline struct gv_member gv_peer_record(const struct gv_gossip *gossip, const char *name)
{
    struct gv_member members[64];
    uint32_t count = gv_gossip_members(gossip, members, 64);
    for (uint32_t i = 0; i < count && i < 64; i++) {
        if (strcmp(members[i].name, name) == 0) {
            return members[i];
        }
    }
    return (struct gv_member){.status = GV_MEMBER_STATUS_COUNT};
}

/* Deliver a message from the peer of this session; returns what the engine makes of it. */
static inline enum gv_err gv_peer_deliver(struct gv_gossip *gossip, uint64_t session,
                                          const Mesh__Message *message, struct gv_now now)
{
    static uint8_t bytes[GV_GOSSIP_FRAME_MAX];
    GV_ASSERT_THAT_FATAL(mesh__message__get_packed_size(message), <=, sizeof bytes);
    size_t len = mesh__message__pack(message, bytes);
    return gv_gossip_message(gossip, session, gv_slice_of(bytes, len), now);
}

/* The packed form of a message; NULL is an empty one. It holds until a further megabyte is packed.
 */
static inline ProtobufCBinaryData gv_peer_value(const void *value)
{
    static uint8_t ring[1024 * 1024 + GV_GOSSIP_FRAME_MAX];
    static size_t used;
    size_t len = value != NULL ? protobuf_c_message_get_packed_size(value) : 0;
    used = used + len <= sizeof ring ? used : 0;
    ProtobufCBinaryData packed = {len, ring + used};
    used += value != NULL ? protobuf_c_message_pack(value, packed.data) : 0;
    return packed;
}

static inline Mesh__NodeRecord gv_peer_node_record(uint32_t kind, const char *key,
                                                   const void *value)
{
    Mesh__NodeRecord record = MESH__NODE_RECORD__INIT;
    record.kind = (Mesh__Kind)kind;
    record.key = gv_record_text(key);
    record.value = gv_peer_value(value);
    return record;
}

static inline Mesh__SharedRecord gv_peer_shared_record(uint32_t kind, const char *key,
                                                       const void *value, uint64_t version_ms,
                                                       const char *origin)
{
    Mesh__SharedRecord record = MESH__SHARED_RECORD__INIT;
    record.kind = (Mesh__Kind)kind;
    record.key = gv_record_text(key);
    record.value = gv_peer_value(value);
    record.version_ms = version_ms;
    record.origin = gv_record_text(origin);
    return record;
}

/* A change of the sender's records, with this number. It holds until the next call. */
static inline Mesh__Message *gv_peer_node_state(uint64_t sequence, const Mesh__NodeRecord *records,
                                                size_t count)
{
    static Mesh__NodeRecord copies[GV_MESSAGE_RECORDS_MAX + 1], *list[GV_MESSAGE_RECORDS_MAX + 1];
    static Mesh__NodeState state;
    static Mesh__Message message;
    mesh__node_state__init(&state);
    state.sequence = sequence;
    state.records = list;
    for (; state.n_records < count; state.n_records++) {
        copies[state.n_records] = records[state.n_records];
        list[state.n_records] = &copies[state.n_records];
    }
    message = GV_MESSAGE(NODE_STATE, node_state, &state);
    return &message;
}

/* A message with these records. It holds until the next call. */
static inline Mesh__Message *gv_peer_shared_records(const Mesh__SharedRecord *records, size_t count)
{
    static Mesh__SharedRecord copies[GV_MESSAGE_RECORDS_MAX + 1], *list[GV_MESSAGE_RECORDS_MAX + 1];
    static Mesh__SharedRecords body;
    static Mesh__Message message;
    mesh__shared_records__init(&body);
    body.records = list;
    for (; body.n_records < count; body.n_records++) {
        copies[body.n_records] = records[body.n_records];
        list[body.n_records] = &copies[body.n_records];
    }
    message = GV_MESSAGE(SHARED_RECORDS, shared_records, &body);
    return &message;
}

/* A part of a log that repeats one operation on one block. */
struct gv_peer_batch {
    const char *origin;
    uint64_t boot_id;
    uint64_t first; /* sequence number */
    uint32_t count;
    const char *key, *worker; /* NULL: "regular::m" and "http://w" */
    Mesh__OpKind kind;
    uint32_t stamp, depth;
    uint64_t print;
};

static inline enum gv_err gv_peer_deliver_batch(struct gv_gossip *gossip, uint64_t session,
                                                struct gv_peer_batch part, struct gv_now now)
{
    char *key = (char *)(uintptr_t)(part.key != NULL ? part.key : "regular::m");
    char *worker = (char *)(uintptr_t)(part.worker != NULL ? part.worker : "http://w");
    Mesh__TreeOp operation = MESH__TREE_OP__INIT;
    Mesh__TreeOp *operations[GV_PEER_OPERATIONS_MAX];
    Mesh__Batch batch = MESH__BATCH__INIT;
    GV_ASSERT_THAT_FATAL(part.count, <=, GV_PEER_OPERATIONS_MAX);
    operation.kind = part.kind;
    operation.stamp = part.stamp;
    operation.depth = part.depth;
    operation.fingerprints = &part.print;
    operation.n_fingerprints = 1;
    for (uint32_t i = 0; i < part.count; i++) {
        operations[i] = &operation;
    }
    batch.origin = (char *)(uintptr_t)part.origin;
    batch.boot_id = part.boot_id;
    batch.first = part.first;
    batch.keys = &key;
    batch.n_keys = 1;
    batch.workers = &worker;
    batch.n_workers = 1;
    batch.operations = operations;
    batch.n_operations = part.count;
    return gv_peer_deliver(gossip, session, &GV_MESSAGE(BATCH, batch, &batch), now);
}

#endif
