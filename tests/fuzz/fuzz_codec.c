/*
 * fuzz_codec.c - the three decoders of mesh messages, which all get the same bytes.
 *
 * A message that a decoder accepts can be encoded, and the result decodes to the same message.
 */
#include "driver.h"
#include "gossip/codec.h"
#include "gossip/limits.h"
#include "gossip/records/kinds.h"
#include "grapevine/base/assert.h"

static void try_hello(struct gv_slice bytes)
{
    struct gv_gossip_hello once, twice;
    uint8_t encoded[GV_GOSSIP_PACKET_MAX];
    size_t len;
    memset(&once, 0, sizeof once);
    memset(&twice, 0, sizeof twice);
    if (gv_gossip_hello_decode(bytes, &once) == GV_OK &&
        gv_gossip_hello_encode(&once, encoded, sizeof encoded, &len) == GV_OK) {
        GV_ASSERT(gv_gossip_hello_decode(gv_slice_of(encoded, len), &twice) == GV_OK);
        GV_ASSERT(strcmp(once.node, twice.node) == 0 && once.boot_id == twice.boot_id);
        GV_ASSERT(gv_addr_equal(&once.gossip_addr, &twice.gossip_addr));
    }
}

/* A decoded member has valid fields, and is the same after encoding and decoding it. */
static void check_member(const Mesh__Member *member)
{
    struct gv_member read;
    Mesh__Address addr;
    Mesh__Member written;
    memset(&read, 0, sizeof read);
    gv_codec_member_in(member, &read);
    GV_ASSERT(read.name[0] != '\0' && memchr(read.name, '\0', sizeof read.name) != NULL);
    gv_codec_member_out(&read, "", &addr, &written);
    GV_ASSERT(strcmp(written.node, member->node) == 0);
    GV_ASSERT(written.boot_id == member->boot_id && written.incarnation == member->incarnation);
}

static void check_batch(const Mesh__Batch *batch)
{
    GV_ASSERT(batch->first >= 1 && batch->n_operations >= 1);
    GV_ASSERT(batch->n_operations <= GV_BATCH_OPERATIONS_MAX);
    for (size_t i = 0; i < batch->n_operations; i++) {
        GV_ASSERT(batch->operations[i]->key < batch->n_keys);
        GV_ASSERT(batch->operations[i]->worker < batch->n_workers);
    }
}

/* A value that fits its kind is the same after it was encoded again. It may no longer be readable:
 * protobuf-c reads an unknown field 0 only if its tag has more bytes than it needs. */
static void check_value(struct gv_arena *arena, const struct gv_kind *kind, const char *key,
                        ProtobufCBinaryData bytes)
{
    const void *once, *twice;
    struct gv_slice packed, again;
    GV_ASSERT(strlen(key) <= GV_RECORD_KEY_MAX);
    if (!gv_kind_unpack(kind, arena, gv_slice_text(key), gv_codec_bytes_in(bytes), &once) ||
        once == NULL || !gv_kind_pack(arena, once, &packed)) {
        return;
    }
    twice = gv_codec_unpack_as(arena, kind->type, packed);
    if (twice != NULL && gv_kind_pack(arena, twice, &again)) {
        GV_ASSERT(gv_slice_equal(packed, again) && (kind->fits == NULL || kind->fits(twice)));
    }
}

static void check_shared(struct gv_arena *arena, const Mesh__SharedRecords *list)
{
    GV_ASSERT(list->n_records <= GV_MESSAGE_RECORDS_MAX);
    for (size_t i = 0; i < list->n_records; i++) {
        const Mesh__SharedRecord *record = list->records[i];
        GV_ASSERT(record->key[0] != '\0' && gv_codec_is_name(gv_slice_text(record->origin)));
        check_value(arena, gv_kind_of((uint32_t)record->kind, true), record->key, record->value);
    }
}

static void check_state(struct gv_arena *arena, const Mesh__NodeState *state)
{
    GV_ASSERT(state->n_records <= GV_MESSAGE_RECORDS_MAX && state->sent_ms <= GV_SEQUENCE_MAX);
    for (size_t i = 0; i < state->n_records; i++) {
        const Mesh__NodeRecord *record = state->records[i];
        check_value(arena, gv_kind_of((uint32_t)record->kind, false), record->key, record->value);
    }
}

static void try_message(struct gv_arena *arena, struct gv_slice bytes)
{
    Mesh__Message *message;
    enum gv_err err = gv_codec_unpack(arena, bytes, &message);
    GV_ASSERT(err == GV_OK || err == GV_EPROTO || err == GV_ETOOBIG);
    if (err != GV_OK) {
        return;
    }
    if (message->body_case == MESH__MESSAGE__BODY_BATCH) {
        check_batch(message->batch);
    } else if (message->body_case == MESH__MESSAGE__BODY_SHARED_RECORDS) {
        check_shared(arena, message->shared_records);
    } else if (message->body_case == MESH__MESSAGE__BODY_MEMBER) {
        check_member(message->member);
    } else if (message->body_case == MESH__MESSAGE__BODY_NODE_STATE) {
        check_state(arena, message->node_state);
    }
}

static void try_packet(struct gv_arena *arena, struct gv_slice bytes)
{
    Mesh__Packet *packet;
    enum gv_err err = gv_codec_unpack_packet(arena, bytes, &packet);
    GV_ASSERT(err == GV_OK || err == GV_EPROTO || err == GV_ETOOBIG);
    GV_ASSERT(err != GV_OK || bytes.len <= GV_GOSSIP_PACKET_MAX);
    if (err == GV_OK) {
        check_member(packet->self);
        for (size_t i = 0; i < packet->n_news; i++) {
            check_member(packet->news[i]);
        }
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static struct gv_arena arena; /* reused for each input, as in the gossip engine */
    static bool is_made;
    struct gv_slice bytes = gv_slice_of(data, size);
    if (!is_made) {
        gv_arena_init(&arena, GV_MEM_GOSSIP, GV_UNPACK_BYTES_MAX);
        is_made = true;
    }
    try_hello(bytes);
    gv_arena_reset(&arena);
    try_packet(&arena, bytes);
    gv_arena_reset(&arena);
    try_message(&arena, bytes);
    gv_arena_reset(&arena);
    return 0;
}
