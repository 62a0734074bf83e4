/* Both sides of every limit that a message must keep, and the fields that survive the wire. */
#include "fixture.h"

static uint8_t wire[2 * GV_GOSSIP_FRAME_MAX];
static uint64_t numbers[GV_OPERATION_PRINTS_MAX + 1];

static enum gv_err unpack(const Mesh__Message *message)
{
    struct gv_arena arena;
    Mesh__Message *unpacked;
    gv_arena_init(&arena, GV_MEM_GOSSIP, (size_t)GV_UNPACK_BYTES_MAX);
    GV_ASSERT(mesh__message__get_packed_size(message) <= sizeof wire);
    size_t len = mesh__message__pack(message, wire);
    enum gv_err err = gv_codec_unpack(&arena, gv_slice_of(wire, len), &unpacked);
    gv_arena_deinit(&arena);
    return err;
}

/* The message fits with the first value of the field and not with the second. The field then gets
 * its value back. */
#define CHECK_LIMIT(message, field, good, bad)                                                     \
    {                                                                                              \
        typeof(field) before = field;                                                              \
        (field) = (good);                                                                          \
        CU_ASSERT_EQUAL(unpack(message), GV_OK);                                                   \
        (field) = (bad);                                                                           \
        CU_ASSERT_EQUAL(unpack(message), GV_EPROTO);                                               \
        (field) = before;                                                                          \
    }
#define CHECK_MOST(message, field, most) CHECK_LIMIT(message, field, most, (most) + 1)
#define CHECK_LENGTH(message, field, most)                                                         \
    CHECK_LIMIT(message, field, text_of(most), text_of((most) + 1))

static char *text_of(size_t len)
{
    static char text[2 * GV_RECORD_KEY_MAX];
    memset(text, 'x', sizeof text - 1);
    return text + sizeof text - 1 - len;
}

/* A list that has the same item as often as any limit needs. */
static void *repeat(void *item, size_t list)
{
    static void *lists[3][GV_BATCH_OPERATIONS_MAX + 1];
    for (size_t i = 0; i <= GV_BATCH_OPERATIONS_MAX; i++) {
        lists[list][i] = item;
    }
    return (void *)lists[list];
}

static void check_name(const Mesh__Message *message, char **name)
{
    CHECK_LENGTH(message, *name, GV_NODE_NAME_MAX - 1);
    CHECK_LIMIT(message, *name, text_of(1), text_of(0));
    CHECK_LIMIT(message, *name, gv_record_text("a-b"), gv_record_text("a b"));
    CHECK_LIMIT(message, *name, gv_record_text("a-b"), gv_record_text("a\nb"));
}

static Mesh__Member plain_member(void)
{
    Mesh__Member member = MESH__MEMBER__INIT;
    member.node = text_of(1);
    return member;
}

static void a_member_has_limited_texts_and_a_known_status(void)
{
    Mesh__Member member = plain_member();
    const Mesh__Message *message = &GV_MESSAGE(MEMBER, member, &member);
    check_name(message, &member.node);
    CHECK_LENGTH(message, member.http_url, 127);
    CHECK_LENGTH(message, member.version, 23);
    CHECK_LENGTH(message, member.accuser, GV_NODE_NAME_MAX - 1);
    CHECK_LIMIT(message, member.version, gv_record_text("a b"), gv_record_text("a\nb"));
    CHECK_LIMIT(message, member.status, MESH__STATUS__LEFT, (Mesh__Status)4);
    CHECK_LIMIT(message, member.status, MESH__STATUS__ALIVE, (Mesh__Status)-1);
}

static void a_member_has_a_whole_address_and_both_key_and_signature_or_neither(void)
{
    static uint8_t bytes[GV_GOSSIP_SIGNATURE_BYTES + 1];
    Mesh__Member member = plain_member();
    Mesh__Address addr = MESH__ADDRESS__INIT;
    const Mesh__Message *message = &GV_MESSAGE(MEMBER, member, &member);
    member.gossip = &addr;
    addr.ip = (ProtobufCBinaryData){4, bytes};
    addr.port = 1;
    member.identity.data = member.signature.data = bytes;
    CHECK_MOST(message, addr.port, 65535);
    CHECK_LIMIT(message, addr.port, 1, 0);
    CHECK_LIMIT(message, addr.ip.len, 4, 3);
    CHECK_LIMIT(message, addr.ip.len, 4, 5);
    CHECK_LIMIT(message, addr.ip.len, 16, 17);
    CHECK_LIMIT(message, member.identity.len, 0, GV_GOSSIP_IDENTITY_BYTES);
    CHECK_LIMIT(message, member.signature.len, 0, GV_GOSSIP_SIGNATURE_BYTES);
    member.identity.len = GV_GOSSIP_IDENTITY_BYTES;
    member.signature.len = GV_GOSSIP_SIGNATURE_BYTES;
    CHECK_MOST(message, member.identity.len, GV_GOSSIP_IDENTITY_BYTES);
    CHECK_MOST(message, member.signature.len, GV_GOSSIP_SIGNATURE_BYTES);
}

/* The limit holds for the length of the list, and every member of it is checked. */
static void check_members(const Mesh__Message *message, Mesh__Member ***list, size_t *count,
                          size_t most)
{
    Mesh__Member member = plain_member();
    Mesh__Member nameless = MESH__MEMBER__INIT;
    *list = (Mesh__Member **)repeat(&member, 0);
    CHECK_MOST(message, *count, most);
    *count = 2;
    CHECK_LIMIT(message, (*list)[0], &member, &nameless);
    CHECK_LIMIT(message, (*list)[1], &member, &nameless);
    *count = 0;
}

static void check_positions(const Mesh__Message *message, Mesh__Position ***list, size_t *count)
{
    Mesh__Position position = MESH__POSITION__INIT;
    Mesh__Position nameless = MESH__POSITION__INIT;
    position.node = text_of(1);
    *list = (Mesh__Position **)repeat(&position, 0);
    CHECK_MOST(message, *count, GV_VECTOR_MAX);
    *count = 2;
    CHECK_MOST(message, position.applied, GV_SEQUENCE_MAX);
    CHECK_LIMIT(message, (*list)[0], &position, &nameless);
    CHECK_LIMIT(message, (*list)[1], &position, &nameless);
    *count = 0;
}

static void lists_of_members_and_positions_have_limits(void)
{
    Mesh__State state = MESH__STATE__INIT;
    Mesh__Members members = MESH__MEMBERS__INIT;
    Mesh__Vector vector = MESH__VECTOR__INIT;
    Mesh__SnapshotChunk chunk = MESH__SNAPSHOT_CHUNK__INIT;
    const Mesh__Message *message = &GV_MESSAGE(STATE, state, &state);
    state.roster = numbers;
    CHECK_MOST(message, state.published, GV_SEQUENCE_MAX);
    CHECK_MOST(message, state.n_roster, GV_MEMBERS_SUMS);
    CHECK_LIMIT(message, state.n_roster, 0, GV_MEMBERS_SUMS - 1);
    check_members(message, &state.members, &state.n_members, GV_STATE_MEMBERS_MAX);
    check_members(&GV_MESSAGE(MEMBERS, members, &members), &members.members, &members.n_members,
                  GV_STATE_MEMBERS_MAX);
    check_positions(message, &state.positions, &state.n_positions);
    check_positions(&GV_MESSAGE(VECTOR, vector, &vector), &vector.positions, &vector.n_positions);
    check_positions(&GV_MESSAGE(SNAPSHOT_CHUNK, snapshot_chunk, &chunk), &chunk.positions,
                    &chunk.n_positions);
}

static void check_dictionary(const Mesh__Message *message, char **texts, size_t *count,
                             size_t longest)
{
    CHECK_MOST(message, *count, GV_DICTIONARY_MAX);
    CHECK_LENGTH(message, texts[0], longest);
    CHECK_LIMIT(message, texts[1], text_of(1), text_of(0));
}

static void check_operation(const Mesh__Message *message, Mesh__TreeOp *operation)
{
    CHECK_MOST(message, operation->key, 1);
    CHECK_MOST(message, operation->worker, 1);
    CHECK_LIMIT(message, operation->kind, MESH__OP_KIND__REMOVE, (Mesh__OpKind)3);
    CHECK_MOST(message, operation->n_fingerprints, 0);
    operation->kind = MESH__OP_KIND__TOUCH;
    CHECK_MOST(message, operation->n_fingerprints, 1);
    CHECK_LIMIT(message, operation->n_fingerprints, 1, 0);
    operation->kind = MESH__OP_KIND__INSERT;
    CHECK_MOST(message, operation->n_fingerprints, GV_OPERATION_PRINTS_MAX);
    CHECK_LIMIT(message, operation->n_fingerprints, 1, 0);
    operation->kind = MESH__OP_KIND__REMOVE;
}

/* Batches and chunks name these fields alike. */
#define CHECK_OPERATIONS(message, body)                                                            \
    Mesh__TreeOp removal = MESH__TREE_OP__INIT;                                                    \
    removal.kind = MESH__OP_KIND__REMOVE;                                                          \
    removal.fingerprints = numbers;                                                                \
    Mesh__TreeOp second = removal;                                                                 \
    (body).keys = (char **)repeat(text_of(1), 0);                                                  \
    (body).workers = (char **)repeat(text_of(1), 1);                                               \
    (body).operations = (Mesh__TreeOp **)repeat(&removal, 2);                                      \
    (body).operations[1] = &second;                                                                \
    (body).n_keys = (body).n_workers = (body).n_operations = 2;                                    \
    check_dictionary(message, (body).keys, &(body).n_keys, GV_GOSSIP_KEY_MAX);                     \
    check_dictionary(message, (body).workers, &(body).n_workers, GV_GOSSIP_URL_MAX);               \
    check_operation(message, &second);                                                             \
    CHECK_MOST(message, removal.key, 1);                                                           \
    CHECK_MOST(message, (body).n_operations, GV_BATCH_OPERATIONS_MAX)

static void a_batch_has_limits_and_is_never_empty(void)
{
    Mesh__Batch batch = MESH__BATCH__INIT;
    const Mesh__Message *message = &GV_MESSAGE(BATCH, batch, &batch);
    batch.origin = text_of(1);
    batch.first = 1;
    CHECK_OPERATIONS(message, batch);
    check_name(message, &batch.origin);
    CHECK_LIMIT(message, batch.n_operations, 1, 0);
    CHECK_LIMIT(message, batch.first, 1, 0);
    CHECK_MOST(message, batch.first, GV_SEQUENCE_MAX - GV_BATCH_OPERATIONS_MAX);
}

static void a_chunk_has_the_limits_of_a_batch(void)
{
    Mesh__SnapshotChunk chunk = MESH__SNAPSHOT_CHUNK__INIT;
    const Mesh__Message *message = &GV_MESSAGE(SNAPSHOT_CHUNK, snapshot_chunk, &chunk);
    CHECK_OPERATIONS(message, chunk);
}

static void a_range_is_not_empty_and_a_digest_has_16_bytes_or_none(void)
{
    Mesh__RangeRequest range = MESH__RANGE_REQUEST__INIT;
    Mesh__Digest digest = MESH__DIGEST__INIT;
    const Mesh__Message *message = &GV_MESSAGE(RANGE_REQUEST, range_request, &range);
    range.first = range.last = 5;
    CHECK_LIMIT(message, range.first, 1, 0);
    CHECK_LIMIT(message, range.last, 5, 4);
    CHECK_MOST(message, range.last, GV_SEQUENCE_MAX);
    message = &GV_MESSAGE(DIGEST, digest, &digest);
    digest.deep.data = (uint8_t *)numbers;
    CHECK_MOST(message, digest.sent, GV_SEQUENCE_MAX);
    CHECK_MOST(message, digest.deep.len, 16);
    CHECK_LIMIT(message, digest.deep.len, 0, 15);
}

static void check_exact_count(const Mesh__Message *message, size_t *count, size_t exact)
{
    *count = exact;
    CHECK_MOST(message, *count, exact);
    CHECK_LIMIT(message, *count, exact, exact - 1);
}

static void buckets_and_their_sums_come_complete(void)
{
    Mesh__SnapshotRequest request = MESH__SNAPSHOT_REQUEST__INIT;
    Mesh__Sums sums = MESH__SUMS__INIT;
    Mesh__Want want = MESH__WANT__INIT;
    Mesh__Roster roster = MESH__ROSTER__INIT;
    request.buckets = sums.sums = want.buckets = roster.sums = numbers;
    sums.key = want.key = text_of(1);
    check_exact_count(&GV_MESSAGE(SNAPSHOT_REQUEST, snapshot_request, &request), &request.n_buckets,
                      GV_GOSSIP_BUCKETS / 64);
    const Mesh__Message *message = &GV_MESSAGE(SUMS, sums, &sums);
    check_exact_count(message, &sums.n_sums, GV_GOSSIP_BUCKETS);
    CHECK_LENGTH(message, sums.key, GV_GOSSIP_KEY_MAX);
    message = &GV_MESSAGE(WANT, want, &want);
    check_exact_count(message, &want.n_buckets, GV_GOSSIP_BUCKETS / 64);
    CHECK_LIMIT(message, want.key, text_of(1), text_of(0));
    message = &GV_MESSAGE(ROSTER, roster, &roster);
    check_exact_count(message, &roster.n_sums, GV_MEMBERS_SUMS);
    CHECK_LIMIT(message, roster.n_sums, GV_MEMBERS_SUMS, 0);
}

static void check_pairs(const Mesh__Message *message, size_t *ids, size_t *sequences)
{
    *ids = *sequences = 2;
    check_exact_count(message, sequences, 2);
    CHECK_MOST(message, numbers[0], GV_SEQUENCE_MAX);
    CHECK_MOST(message, numbers[1], GV_SEQUENCE_MAX);
    *ids = *sequences = GV_VECTOR_MAX;
    CU_ASSERT_EQUAL(unpack(message), GV_OK);
    *ids = *sequences = GV_VECTOR_MAX + 1;
    CU_ASSERT_EQUAL(unpack(message), GV_EPROTO);
    *ids = *sequences = 0;
}

static void an_announcement_has_a_sequence_for_each_boot_id(void)
{
    Mesh__Announce announce = MESH__ANNOUNCE__INIT;
    const Mesh__Message *message = &GV_MESSAGE(ANNOUNCE, announce, &announce);
    announce.logs = announce.applied = announce.sayers = announce.said = numbers;
    check_pairs(message, &announce.n_logs, &announce.n_applied);
    check_pairs(message, &announce.n_sayers, &announce.n_said);
}

static void records_have_limited_keys_names_and_numbers(void)
{
    Mesh__SharedRecord shared = gv_peer_shared_record(1, "k", NULL, 1, "a");
    Mesh__NodeRecord own = gv_peer_node_record(1, "k", NULL);
    const Mesh__Message *message =
        gv_peer_shared_records((Mesh__SharedRecord[]){shared, shared}, 2);
    for (size_t i = 0; i < 2; i++) {
        Mesh__SharedRecord *record = message->shared_records->records[i];
        check_name(message, &record->origin);
        CHECK_LENGTH(message, record->key, GV_RECORD_KEY_MAX);
        CHECK_LIMIT(message, record->key, text_of(1), text_of(0));
    }
    message = gv_peer_node_state(1, (Mesh__NodeRecord[]){own, own}, 2);
    Mesh__NodeState *state = message->node_state;
    CHECK_LENGTH(message, state->node, GV_NODE_NAME_MAX - 1);
    CHECK_LENGTH(message, state->records[0]->key, GV_RECORD_KEY_MAX);
    CHECK_LENGTH(message, state->records[1]->key, GV_RECORD_KEY_MAX);
    CHECK_MOST(message, state->sequence, GV_SEQUENCE_MAX);
    CHECK_MOST(message, state->sent_ms, GV_SEQUENCE_MAX);
}

static void a_packet_has_its_sender_and_known_kinds(void)
{
    Mesh__Member self = plain_member();
    Mesh__Packet packet = MESH__PACKET__INIT;
    const Mesh__Message *message = &GV_MESSAGE(PACKET, packet, &packet);
    packet.self = &self;
    CHECK_LIMIT(message, packet.self, &self, NULL);
    check_name(message, &self.node);
    CHECK_LENGTH(message, packet.target, GV_NODE_NAME_MAX - 1);
    CHECK_LIMIT(message, packet.kind, MESH__PACKET_KIND__NACK, (Mesh__PacketKind)4);
    CHECK_LIMIT(message, packet.kind, MESH__PACKET_KIND__PING, (Mesh__PacketKind)-1);
    CHECK_LIMIT(message, packet.opinion, MESH__STATUS__LEFT, (Mesh__Status)4);
    CHECK_LIMIT(message, packet.opinion, MESH__STATUS__ALIVE, (Mesh__Status)-1);
    check_members(message, &packet.news, &packet.n_news, GV_DISSEMINATION_MAX);
}

/* The message, filled up to `len` bytes with a field that no version knows. */
static struct gv_slice padded(const void *message, size_t len)
{
    size_t used = protobuf_c_message_pack(message, wire);
    memcpy(wire + used, padding(len - used).data, len - used);
    return gv_slice_of(wire, len);
}

static void frames_datagrams_and_hellos_have_a_largest_size(void)
{
    struct gv_arena arena;
    struct gv_gossip_hello decoded;
    Mesh__Member self = plain_member();
    Mesh__Packet packet = MESH__PACKET__INIT;
    Mesh__Hello hello = MESH__HELLO__INIT;
    const Mesh__Message *message = &GV_MESSAGE(MEMBER, member, &self);
    Mesh__Message *unpacked;
    Mesh__Packet *datagram;
    packet.self = &self;
    hello.node = self.node;
    gv_arena_init(&arena, GV_MEM_GOSSIP, (size_t)GV_UNPACK_BYTES_MAX);
    for (size_t over = 0; over <= 1; over++) {
        enum gv_err expected = over == 0 ? GV_OK : GV_ETOOBIG;
        struct gv_slice bytes = padded(message, (size_t)GV_GOSSIP_FRAME_MAX + over);
        CU_ASSERT_EQUAL(gv_codec_unpack(&arena, bytes, &unpacked), expected);
        bytes = padded(&packet, GV_GOSSIP_PACKET_MAX + over);
        CU_ASSERT_EQUAL(gv_codec_unpack_packet(&arena, bytes, &datagram), expected);
        bytes = padded(&hello, GV_GOSSIP_PACKET_MAX + over);
        CU_ASSERT_EQUAL(gv_gossip_hello_decode(bytes, &decoded), expected);
    }
    packet.self = NULL;
    CU_ASSERT_EQUAL(gv_codec_unpack_packet(&arena, padded(&packet, 9), &datagram), GV_EPROTO);
    CU_ASSERT_EQUAL(gv_codec_unpack(&arena, gv_slice_of(NULL, 0), &unpacked), GV_EPROTO);
    gv_arena_deinit(&arena);
}

static void the_texts_of_a_hello_have_limits(void)
{
    static const size_t longest[] = {GV_NODE_NAME_MAX - 1, GV_MESH_ID_MAX - 1, 127, 23};
    struct gv_gossip_hello decoded;
    Mesh__Hello hello = MESH__HELLO__INIT;
    char **texts[] = {&hello.node, &hello.cluster_id, &hello.http_url, &hello.version};
    for (size_t i = 0; i < 4; i++) {
        *texts[i] = text_of(longest[i] + 1);
        CU_ASSERT_EQUAL(gv_gossip_hello_decode(padded(&hello, 500), &decoded), GV_EPROTO);
        *texts[i] = text_of(longest[i]);
        CU_ASSERT_EQUAL(gv_gossip_hello_decode(padded(&hello, 500), &decoded), GV_OK);
    }
}

static void every_field_of_a_hello_survives_the_wire(void)
{
    struct gv_gossip_hello sent = {.node = "a",
                                   .cluster_id = "c",
                                   .boot_id = 1,
                                   .incarnation = 2,
                                   .block_bytes = 3,
                                   .fingerprint = 4,
                                   .protocol_min = 5,
                                   .protocol_max = 6,
                                   .features = 7,
                                   .gossip_addr = {.family = 6, .ip = {[15] = 1}, .port = 1},
                                   .http_url = "http://a",
                                   .version = "9.9",
                                   .ready = true,
                                   .left = true,
                                   .identity = {[GV_GOSSIP_IDENTITY_BYTES - 1] = 8},
                                   .signature = {[GV_GOSSIP_SIGNATURE_BYTES - 1] = 9}};
    struct gv_gossip_hello got;
    size_t len = 0;
    CU_ASSERT_EQUAL(gv_gossip_hello_encode(&sent, wire, sizeof wire, &len), GV_OK);
    CU_ASSERT_EQUAL(gv_gossip_hello_encode(&sent, wire, len - 1, &len), GV_ETOOBIG);
    CU_ASSERT_EQUAL(gv_gossip_hello_encode(&sent, wire, len, &len), GV_OK);
    CU_ASSERT_EQUAL_FATAL(gv_gossip_hello_decode(gv_slice_of(wire, len), &got), GV_OK);
    CU_ASSERT_STRING_EQUAL(got.node, sent.node);
    CU_ASSERT_STRING_EQUAL(got.cluster_id, sent.cluster_id);
    CU_ASSERT_STRING_EQUAL(got.http_url, sent.http_url);
    CU_ASSERT_STRING_EQUAL(got.version, sent.version);
    CU_ASSERT_EQUAL(got.boot_id, sent.boot_id);
    CU_ASSERT_EQUAL(got.incarnation, sent.incarnation);
    CU_ASSERT_EQUAL(got.block_bytes, sent.block_bytes);
    CU_ASSERT_EQUAL(got.fingerprint, sent.fingerprint);
    CU_ASSERT_EQUAL(got.protocol_min, sent.protocol_min);
    CU_ASSERT_EQUAL(got.protocol_max, sent.protocol_max);
    CU_ASSERT_EQUAL(got.features, sent.features);
    CU_ASSERT_TRUE(gv_addr_equal(&got.gossip_addr, &sent.gossip_addr));
    CU_ASSERT_TRUE(got.ready);
    CU_ASSERT_TRUE(got.left);
    CU_ASSERT_EQUAL(memcmp(got.identity, sent.identity, sizeof got.identity), 0);
    CU_ASSERT_EQUAL(memcmp(got.signature, sent.signature, sizeof got.signature), 0);
}

GV_SUITE("gossip/codec", GV_CASE(a_member_has_limited_texts_and_a_known_status),
         GV_CASE(a_member_has_a_whole_address_and_both_key_and_signature_or_neither),
         GV_CASE(lists_of_members_and_positions_have_limits),
         GV_CASE(a_batch_has_limits_and_is_never_empty), GV_CASE(a_chunk_has_the_limits_of_a_batch),
         GV_CASE(a_range_is_not_empty_and_a_digest_has_16_bytes_or_none),
         GV_CASE(buckets_and_their_sums_come_complete),
         GV_CASE(an_announcement_has_a_sequence_for_each_boot_id),
         GV_CASE(records_have_limited_keys_names_and_numbers),
         GV_CASE(a_packet_has_its_sender_and_known_kinds),
         GV_CASE(frames_datagrams_and_hellos_have_a_largest_size),
         GV_CASE(the_texts_of_a_hello_have_limits),
         GV_CASE(every_field_of_a_hello_survives_the_wire))
