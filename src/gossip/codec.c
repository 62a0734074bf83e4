/* codec.c - see codec.h. */
#include "gossip/codec.h"

#include "gossip/limits.h"
#include "grapevine/base/assert.h"
#include "grapevine/base/text.h"
#include "grapevine/gossip/records.h"

static_assert((int)MESH__STATUS__LEFT == (int)GV_MEMBER_LEFT, "status numbers travel as they are");

/* The arena as an allocator for protobuf-c. Memory is given back when the arena is reset. */
static void *take(void *arena, size_t bytes)
{
    return gv_arena_take_raw(arena, bytes);
}

static void ignore_free(void *arena, void *memory)
{
    (void)arena;
    (void)memory;
}

void *gv_codec_unpack_as(struct gv_arena *arena, const ProtobufCMessageDescriptor *type,
                         struct gv_slice bytes)
{
    ProtobufCAllocator allocator = {.alloc = take, .free = ignore_free, .allocator_data = arena};
    static const uint8_t nothing[1] = {0};
    return protobuf_c_message_unpack(type, &allocator, bytes.len,
                                     bytes.len == 0 ? nothing : bytes.data);
}

/* ---- checks ---- */

static bool text_fits(const char *text, size_t max)
{
    return strnlen(text, max + 1) <= max;
}

/* A text that a node writes itself, which must be printable. Texts that come from workers and
 * clients are only measured. */
static bool label_fits(const char *text, size_t max)
{
    return text_fits(text, max) && gv_text_is_clean(gv_slice_text(text));
}

bool gv_codec_is_name(struct gv_slice name)
{
    return name.len > 0 && name.len < GV_NODE_NAME_MAX &&
           memchr(name.data, ' ', name.len) == NULL && gv_text_is_clean(name);
}

static bool name_fits(const char *name)
{
    return gv_codec_is_name(gv_slice_text(name));
}

static bool addr_fits(const Mesh__Address *addr)
{
    return addr == NULL ||
           ((addr->ip.len == 4 || addr->ip.len == 16) && addr->port >= 1 && addr->port <= 65535);
}

static bool keys_fit(const ProtobufCBinaryData *identity, const ProtobufCBinaryData *signature)
{
    return (identity->len == 0 && signature->len == 0) ||
           (identity->len == GV_GOSSIP_IDENTITY_BYTES &&
            signature->len == GV_GOSSIP_SIGNATURE_BYTES);
}

static bool member_fits(const Mesh__Member *member)
{
    return name_fits(member->node) && keys_fit(&member->identity, &member->signature) &&
           addr_fits(member->gossip) && label_fits(member->http_url, 127) &&
           label_fits(member->version, 23) && label_fits(member->accuser, GV_NODE_NAME_MAX - 1) &&
           (int)member->status >= 0 && member->status <= MESH__STATUS__LEFT;
}

static bool members_fit(Mesh__Member *const *members, size_t count, size_t max)
{
    if (count > max) {
        return false;
    }
    for (size_t i = 0; i < count; i++) {
        if (!member_fits(members[i])) {
            return false;
        }
    }
    return true;
}

static bool texts_fit(char *const *texts, size_t count, size_t max_count, size_t max_len)
{
    if (count > max_count) {
        return false;
    }
    for (size_t i = 0; i < count; i++) {
        if (texts[i][0] == '\0' || !text_fits(texts[i], max_len)) {
            return false;
        }
    }
    return true;
}

static bool operation_fits(const Mesh__TreeOp *op, size_t keys, size_t workers)
{
    if (op->key >= keys || op->worker >= workers || op->n_fingerprints > GV_OPERATION_PRINTS_MAX) {
        return false;
    }
    switch (op->kind) {
    case MESH__OP_KIND__INSERT:
        return op->n_fingerprints >= 1;
    case MESH__OP_KIND__TOUCH:
        return op->n_fingerprints == 1;
    case MESH__OP_KIND__REMOVE:
        return op->n_fingerprints == 0;
    case _MESH__OP_KIND_IS_INT_SIZE:
        break;
    }
    return false;
}

static bool operations_fit(Mesh__TreeOp *const *ops, size_t count, size_t keys, size_t workers)
{
    if (count > GV_BATCH_OPERATIONS_MAX) {
        return false;
    }
    for (size_t i = 0; i < count; i++) {
        if (!operation_fits(ops[i], keys, workers)) {
            return false;
        }
    }
    return true;
}

static bool batch_fits(const Mesh__Batch *batch)
{
    return name_fits(batch->origin) && batch->first >= 1 && batch->n_operations >= 1 &&
           batch->first <= GV_SEQUENCE_MAX - GV_BATCH_OPERATIONS_MAX &&
           texts_fit(batch->keys, batch->n_keys, GV_DICTIONARY_MAX, GV_GOSSIP_KEY_MAX) &&
           texts_fit(batch->workers, batch->n_workers, GV_DICTIONARY_MAX, GV_GOSSIP_URL_MAX) &&
           operations_fit(batch->operations, batch->n_operations, batch->n_keys, batch->n_workers);
}

static bool positions_fit(Mesh__Position *const *positions, size_t count)
{
    if (count > GV_VECTOR_MAX) {
        return false;
    }
    for (size_t i = 0; i < count; i++) {
        if (!name_fits(positions[i]->node) || positions[i]->applied > GV_SEQUENCE_MAX) {
            return false;
        }
    }
    return true;
}

static bool chunk_fits(const Mesh__SnapshotChunk *chunk)
{
    return positions_fit(chunk->positions, chunk->n_positions) &&
           texts_fit(chunk->keys, chunk->n_keys, GV_DICTIONARY_MAX, GV_GOSSIP_KEY_MAX) &&
           texts_fit(chunk->workers, chunk->n_workers, GV_DICTIONARY_MAX, GV_GOSSIP_URL_MAX) &&
           operations_fit(chunk->operations, chunk->n_operations, chunk->n_keys, chunk->n_workers);
}

static bool key_fits(const char *key)
{
    return key[0] != '\0' && text_fits(key, GV_GOSSIP_KEY_MAX);
}

/* A record outside the limits of its kind is refused by its store, whereas a failure here closes
 * the session. */
static bool shared_records_fit(const Mesh__SharedRecords *list)
{
    bool fit = list->n_records <= GV_MESSAGE_RECORDS_MAX;
    for (size_t i = 0; fit && i < list->n_records; i++) {
        const Mesh__SharedRecord *record = list->records[i];
        fit = record->key[0] != '\0' && text_fits(record->key, GV_RECORD_KEY_MAX) &&
              name_fits(record->origin);
    }
    return fit;
}

static bool node_state_fits(const Mesh__NodeState *state)
{
    bool fits = (state->node[0] == '\0' || name_fits(state->node)) &&
                state->n_records <= GV_MESSAGE_RECORDS_MAX && state->sequence <= GV_SEQUENCE_MAX &&
                state->sent_ms <= GV_SEQUENCE_MAX;
    for (size_t i = 0; fits && i < state->n_records; i++) {
        fits = text_fits(state->records[i]->key, GV_RECORD_KEY_MAX);
    }
    return fits;
}

static bool packet_fits(const Mesh__Packet *packet)
{
    return (int)packet->kind >= 0 && packet->kind <= MESH__PACKET_KIND__NACK &&
           text_fits(packet->target, GV_NODE_NAME_MAX - 1) && packet->self != NULL &&
           member_fits(packet->self) && (int)packet->opinion >= 0 &&
           packet->opinion <= MESH__STATUS__LEFT &&
           members_fit(packet->news, packet->n_news, GV_DISSEMINATION_MAX);
}

/* The sums over members, which are optional. */
static bool sums_fit(size_t count)
{
    return count == 0 || count == GV_MEMBERS_SUMS;
}

/* Sequences are added and subtracted, and must not overflow. */
static bool sequences_fit(const uint64_t *sequences, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        if (sequences[i] > GV_SEQUENCE_MAX) {
            return false;
        }
    }
    return true;
}

static bool announce_fits(const Mesh__Announce *announce)
{
    return announce->n_logs == announce->n_applied && announce->n_logs <= GV_VECTOR_MAX &&
           announce->n_sayers == announce->n_said && announce->n_sayers <= GV_VECTOR_MAX &&
           sequences_fit(announce->applied, announce->n_applied) &&
           sequences_fit(announce->said, announce->n_said);
}

static bool message_fits(const Mesh__Message *message)
{
    switch (message->body_case) {
    case MESH__MESSAGE__BODY_STATE:
        return sums_fit(message->state->n_roster) && message->state->published <= GV_SEQUENCE_MAX &&
               members_fit(message->state->members, message->state->n_members,
                           GV_STATE_MEMBERS_MAX) &&
               positions_fit(message->state->positions, message->state->n_positions);
    case MESH__MESSAGE__BODY_BATCH:
        return batch_fits(message->batch);
    case MESH__MESSAGE__BODY_RANGE_REQUEST:
        return message->range_request->first >= 1 &&
               message->range_request->last >= message->range_request->first &&
               message->range_request->last <= GV_SEQUENCE_MAX;
    case MESH__MESSAGE__BODY_RANGE_GONE:
        return true;
    case MESH__MESSAGE__BODY_SNAPSHOT_REQUEST:
        return message->snapshot_request->n_buckets == 0 ||
               message->snapshot_request->n_buckets == GV_GOSSIP_BUCKETS / 64;
    case MESH__MESSAGE__BODY_SNAPSHOT_CHUNK:
        return chunk_fits(message->snapshot_chunk);
    case MESH__MESSAGE__BODY_MEMBER:
        return member_fits(message->member);
    case MESH__MESSAGE__BODY_SHARED_RECORDS:
        return shared_records_fit(message->shared_records);
    case MESH__MESSAGE__BODY_NODE_STATE:
        return node_state_fits(message->node_state);
    case MESH__MESSAGE__BODY_DIGEST:
        return message->digest->sent <= GV_SEQUENCE_MAX &&
               (message->digest->deep.len == 0 || message->digest->deep.len == 16);
    case MESH__MESSAGE__BODY_VECTOR:
        return positions_fit(message->vector->positions, message->vector->n_positions);
    case MESH__MESSAGE__BODY_PACKET:
        return packet_fits(message->packet);
    case MESH__MESSAGE__BODY_SUMS:
        return key_fits(message->sums->key) && message->sums->n_sums == GV_GOSSIP_BUCKETS;
    case MESH__MESSAGE__BODY_WANT:
        return key_fits(message->want->key) && message->want->n_buckets == GV_GOSSIP_BUCKETS / 64;
    case MESH__MESSAGE__BODY_TREE:
    case MESH__MESSAGE__BODY_STATE_REQUEST:
        return true;
    case MESH__MESSAGE__BODY_ANNOUNCE:
        return announce_fits(message->announce);
    case MESH__MESSAGE__BODY_ROSTER:
        return message->roster->n_sums > 0 && sums_fit(message->roster->n_sums);
    case MESH__MESSAGE__BODY_MEMBERS:
        return members_fit(message->members->members, message->members->n_members,
                           GV_STATE_MEMBERS_MAX);
    case MESH__MESSAGE__BODY__NOT_SET:
    case _MESH__MESSAGE__BODY__CASE_IS_INT_SIZE:
        break;
    }
    return false;
}

enum gv_err gv_codec_unpack(struct gv_arena *arena, struct gv_slice bytes, Mesh__Message **message)
{
    if (bytes.len > GV_GOSSIP_FRAME_MAX) {
        return GV_ETOOBIG;
    }
    Mesh__Message *got = gv_codec_unpack_as(arena, &mesh__message__descriptor, bytes);
    if (got == NULL || !message_fits(got)) {
        return GV_EPROTO;
    }
    *message = got;
    return GV_OK;
}

enum gv_err gv_codec_unpack_packet(struct gv_arena *arena, struct gv_slice bytes,
                                   Mesh__Packet **packet)
{
    if (bytes.len > GV_GOSSIP_PACKET_MAX) {
        return GV_ETOOBIG;
    }
    Mesh__Packet *got = gv_codec_unpack_as(arena, &mesh__packet__descriptor, bytes);
    if (got == NULL || !packet_fits(got)) {
        return GV_EPROTO;
    }
    *packet = got;
    return GV_OK;
}

/* ---- addresses and members ---- */

void gv_codec_addr_out(const struct gv_addr *addr, Mesh__Address *message)
{
    mesh__address__init(message);
    message->ip.data = (uint8_t *)(uintptr_t)addr->ip;
    message->ip.len = addr->family == 4 ? 4 : 16;
    message->port = addr->port;
}

struct gv_addr gv_codec_addr_in(const Mesh__Address *message)
{
    struct gv_addr addr = {0};
    if (message == NULL) {
        return addr;
    }
    addr.family = message->ip.len == 4 ? 4 : 6;
    memcpy(addr.ip, message->ip.data, message->ip.len);
    addr.port = (uint16_t)message->port;
    return addr;
}

/* Both are left out when the mesh runs without signatures. The message borrows them. */
static void put_keys(const uint8_t identity[GV_GOSSIP_IDENTITY_BYTES],
                     const uint8_t signature[GV_GOSSIP_SIGNATURE_BYTES],
                     ProtobufCBinaryData *identity_out, ProtobufCBinaryData *signature_out)
{
    static const uint8_t nobody[GV_GOSSIP_IDENTITY_BYTES];
    if (memcmp(identity, nobody, sizeof nobody) != 0) {
        *identity_out =
            (ProtobufCBinaryData){GV_GOSSIP_IDENTITY_BYTES, (uint8_t *)(uintptr_t)identity};
        *signature_out =
            (ProtobufCBinaryData){GV_GOSSIP_SIGNATURE_BYTES, (uint8_t *)(uintptr_t)signature};
    }
}

static void get_keys(const ProtobufCBinaryData *identity_in,
                     const ProtobufCBinaryData *signature_in,
                     uint8_t identity[GV_GOSSIP_IDENTITY_BYTES],
                     uint8_t signature[GV_GOSSIP_SIGNATURE_BYTES])
{
    if (identity_in->len > 0) {
        memcpy(identity, identity_in->data, GV_GOSSIP_IDENTITY_BYTES);
        memcpy(signature, signature_in->data, GV_GOSSIP_SIGNATURE_BYTES);
    }
}

void gv_codec_member_out(const struct gv_member *member, const char *accuser, Mesh__Address *addr,
                         Mesh__Member *message)
{
    mesh__member__init(message);
    message->node = gv_record_text(member->name);
    message->boot_id = member->boot_id;
    message->incarnation = member->incarnation;
    message->status = (Mesh__Status)member->status;
    if (member->gossip_addr.family != 0 && member->gossip_addr.port != 0) {
        gv_codec_addr_out(&member->gossip_addr, addr);
        message->gossip = addr;
    }
    message->http_url = gv_record_text(member->http_url);
    message->version = gv_record_text(member->version);
    message->ready = member->ready;
    message->forgotten = member->is_forgotten;
    message->accuser = gv_record_text(accuser);
    put_keys(member->identity, member->signature, &message->identity, &message->signature);
}

static void text_in(const char *text, char *into, size_t size)
{
    size_t len = strlen(text);
    GV_ASSERT(len < size);
    memcpy(into, text, len + 1);
}

void gv_codec_member_in(const Mesh__Member *message, struct gv_member *member)
{
    *member = (struct gv_member){.boot_id = message->boot_id,
                                 .incarnation = message->incarnation,
                                 .status = (enum gv_member_status)message->status,
                                 .gossip_addr = gv_codec_addr_in(message->gossip),
                                 .ready = message->ready != 0};
    member->is_forgotten = message->forgotten != 0 && member->status >= GV_MEMBER_DEAD;
    text_in(message->node, member->name, sizeof member->name);
    text_in(message->http_url, member->http_url, sizeof member->http_url);
    text_in(message->version, member->version, sizeof member->version);
    get_keys(&message->identity, &message->signature, member->identity, member->signature);
}

/* ---- HELLO ---- */

enum gv_err gv_gossip_hello_encode(const struct gv_gossip_hello *hello, uint8_t *into, size_t room,
                                   size_t *len)
{
    Mesh__Hello message = MESH__HELLO__INIT;
    Mesh__Address addr;
    message.node = gv_record_text(hello->node);
    message.cluster_id = gv_record_text(hello->cluster_id);
    message.boot_id = hello->boot_id;
    message.incarnation = hello->incarnation;
    message.block_bytes = hello->block_bytes;
    message.fingerprint = hello->fingerprint;
    message.protocol_min = hello->protocol_min;
    message.protocol_max = hello->protocol_max;
    message.features = hello->features;
    if (hello->gossip_addr.family != 0 && hello->gossip_addr.port != 0) {
        gv_codec_addr_out(&hello->gossip_addr, &addr);
        message.gossip = &addr;
    }
    message.http_url = gv_record_text(hello->http_url);
    message.version = gv_record_text(hello->version);
    message.ready = hello->ready;
    message.left = hello->left;
    struct gv_seed_ids seed_ids = hello->seed_ids;
    message.seeds = seed_ids.ids;
    message.n_seeds = seed_ids.count;
    message.started_ms = hello->started_ms;
    message.wall_ms = hello->wall_ms;
    message.uptime_ms = hello->uptime_ms;
    message.synced = hello->synced;
    put_keys(hello->identity, hello->signature, &message.identity, &message.signature);
    if (mesh__hello__get_packed_size(&message) > room) {
        return GV_ETOOBIG;
    }
    *len = mesh__hello__pack(&message, into);
    return GV_OK;
}

static bool hello_fits(const Mesh__Hello *hello)
{
    return name_fits(hello->node) && keys_fit(&hello->identity, &hello->signature) &&
           label_fits(hello->cluster_id, GV_MESH_ID_MAX - 1) && addr_fits(hello->gossip) &&
           label_fits(hello->http_url, 127) && label_fits(hello->version, 23);
}

enum gv_err gv_gossip_hello_decode(struct gv_slice bytes, struct gv_gossip_hello *hello)
{
    if (bytes.len > GV_GOSSIP_PACKET_MAX) {
        return GV_ETOOBIG;
    }
    struct gv_arena arena;
    gv_arena_init(&arena, GV_MEM_GOSSIP, 64 * 1024);
    Mesh__Hello *message = gv_codec_unpack_as(&arena, &mesh__hello__descriptor, bytes);
    enum gv_err err = GV_EPROTO;
    if (message != NULL && hello_fits(message)) {
        *hello = (struct gv_gossip_hello){.boot_id = message->boot_id,
                                          .incarnation = message->incarnation,
                                          .block_bytes = message->block_bytes,
                                          .fingerprint = message->fingerprint,
                                          .protocol_min = message->protocol_min,
                                          .protocol_max = message->protocol_max,
                                          .features = message->features,
                                          .gossip_addr = gv_codec_addr_in(message->gossip),
                                          .started_ms = message->started_ms,
                                          .wall_ms = message->wall_ms,
                                          .uptime_ms = message->uptime_ms,
                                          .synced = message->synced != 0,
                                          .ready = message->ready != 0,
                                          .left = message->left != 0};
        for (size_t i = 0; i < message->n_seeds && i < GV_SEED_IDS_MAX; i++) {
            hello->seed_ids.ids[hello->seed_ids.count++] = message->seeds[i];
        }
        text_in(message->node, hello->node, sizeof hello->node);
        text_in(message->cluster_id, hello->cluster_id, sizeof hello->cluster_id);
        text_in(message->http_url, hello->http_url, sizeof hello->http_url);
        text_in(message->version, hello->version, sizeof hello->version);
        get_keys(&message->identity, &message->signature, hello->identity, hello->signature);
        err = GV_OK;
    }
    gv_arena_deinit(&arena);
    return err;
}
