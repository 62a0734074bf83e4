/*
 * fixture.h - one engine, `here`, and peers whose messages the test makes by hand.
 *
 * So a peer may lie, and the answers of `here` are checked message by message. For tests that are a
 * program of their own each.
 */
#ifndef GV_TESTS_UNIT_GOSSIP_FIXTURE_H
#define GV_TESTS_UNIT_GOSSIP_FIXTURE_H

#include "gossip/gossip_internal.h"
#include "grapevine/base/assert.h"
#include "support/gossip_peer.h"

#include <stdio.h>
#include <string.h>

#define WALL_MS      UINT64_C(1790000000000)
#define STAMP_NOW    ((uint32_t)(WALL_MS / 1000 - GV_LOG_EPOCH_S))
#define MANY_MEMBERS (GV_DIRECT_MEMBERS_MAX + 8)

static struct gv_gossip *here;
static struct gv_now now;

/* A test may set these before begin(). */
static struct gv_gossip_options fixture_options;
static void (*fixture_apply)(void *owner, const struct gv_gossip_operation *operation);
static void (*fixture_shared)(void *owner, const struct gv_shared_record *record);
static void (*fixture_node)(void *owner, const char *node, const struct gv_node_record *record);

/* A key is one byte, and the signature is a copy of it: enough to tell keys apart. */
static inline void sign(void *owner, struct gv_slice text,
                        uint8_t signature[GV_GOSSIP_SIGNATURE_BYTES])
{
    const uint8_t *key = owner;
    (void)text;
    memset(signature, *key, GV_GOSSIP_SIGNATURE_BYTES);
}

static inline bool verify(void *owner, const uint8_t identity[GV_GOSSIP_IDENTITY_BYTES],
                          struct gv_slice text, const uint8_t signature[GV_GOSSIP_SIGNATURE_BYTES])
{
    (void)owner;
    (void)text;
    return identity[0] == signature[0];
}

static inline struct gv_gossip *engine(const char *name, uint8_t *key, uint64_t boot_id)
{
    struct gv_gossip_store store = gv_null_store();
    struct gv_gossip_options options = fixture_options;
    store.apply = fixture_apply != NULL ? fixture_apply : store.apply;
    store.shared_changed = fixture_shared;
    store.node_changed = fixture_node;
    options.boot_id = boot_id;
    options.incarnation = WALL_MS + *key;
    options.block_bytes = 64;
    options.gossip_addr = gv_peer_addr((uint16_t)(2000 + *key));
    options.seed = 1;
    options.signer = (struct gv_gossip_signer){.owner = key, .sign = sign, .verify = verify};
    (void)gv_slice_copy_text(gv_slice_text("c"), options.cluster_id, sizeof options.cluster_id);
    memset(options.signer.identity, *key, sizeof options.signer.identity);
    return gv_peer_engine(name, options, store, now.now_ms);
}

static inline void begin(void)
{
    static uint8_t key = 1;
    now = (struct gv_now){.now_ms = 1000, .wall_ms = WALL_MS};
    here = engine("here", &key, 1);
}

static inline void end(void)
{
    gv_gossip_free(here);
    fixture_options = (struct gv_gossip_options){.boot_id = 0};
    fixture_apply = NULL;
    fixture_shared = NULL;
    fixture_node = NULL;
}

static inline void drain(void)
{
    struct gv_effect effect;
    while (gv_gossip_next_effect(here, &effect)) {
    }
}

/* A node with this name, key and boot id connects. */
static inline void connect_peer(const char *name, uint8_t key, uint64_t boot_id, uint64_t session)
{
    struct gv_gossip_hello hello;
    struct gv_gossip *peer = engine(name, &key, boot_id);
    gv_gossip_hello(peer, &hello);
    gv_gossip_opened(here, session, false, &hello, now);
    drain();
    gv_gossip_free(peer);
}

static inline void advance(uint64_t ms)
{
    now.now_ms += ms;
    now.wall_ms += ms;
    gv_gossip_tick(here, now);
}

/* `here` publishes an insertion of these blocks. */
static inline void publish_prints(const uint64_t *prints, uint32_t count)
{
    struct gv_gossip_operation operation = {.key = gv_slice_text("regular::m"),
                                            .worker = gv_slice_text("http://w"),
                                            .stamp = STAMP_NOW,
                                            .fingerprints = prints,
                                            .count = count};
    CU_ASSERT_EQUAL_FATAL(gv_gossip_publish(here, &operation, now), GV_OK);
}

/* Deliver a message from the peer of this session; returns what `here` makes of it. */
static inline enum gv_err deliver(uint64_t session, const Mesh__Message *message)
{
    return gv_peer_deliver(here, session, message, now);
}

static inline void send(uint64_t session, const Mesh__Message *message)
{
    CU_ASSERT_EQUAL(deliver(session, message), GV_OK);
}

/* The next message of this kind to this session among the effects that have not been taken; to be
 * freed by mesh__message__free_unpacked(). NULL: none. */
static inline Mesh__Message *next_sent(uint64_t session, Mesh__Message__BodyCase kind)
{
    struct gv_effect effect;
    while (gv_gossip_next_effect(here, &effect)) {
        if (effect.kind != GV_EFFECT_SEND || effect.session != session) {
            continue;
        }
        Mesh__Message *message = mesh__message__unpack(NULL, effect.bytes.len, effect.bytes.data);
        GV_ASSERT(message != NULL);
        if (message->body_case == kind) {
            return message;
        }
        mesh__message__free_unpacked(message, NULL);
    }
    return NULL;
}

/* A peer connects and sends its State. Its key is its session plus one, and its boot id ten times
 * that. The effects of the connection are dropped. */
static inline void join(const char *name, uint64_t session)
{
    Mesh__State state = MESH__STATE__INIT;
    connect_peer(name, (uint8_t)(session + 1), 10 * (session + 1), session);
    state.synced = true;
    send(session, &GV_MESSAGE(STATE, state, &state));
    drain();
}

/* A value of any kind with exactly `len` bytes, at least 5: one field that no version knows. Its
 * length is written with more bytes than needed, so it would change if it were packed anew. */
static inline ProtobufCBinaryData padding(size_t len)
{
    static uint8_t bytes[GV_GOSSIP_FRAME_MAX] = {0xc2, 0x3e};
    bytes[2] = (uint8_t)((len - 5) | 0x80);
    bytes[3] = (uint8_t)((len - 5) >> 7 | 0x80);
    bytes[4] = (uint8_t)((len - 5) >> 14);
    return (ProtobufCBinaryData){len, bytes};
}

/* A text of `len` bytes that ends with this number, if it has room. It holds until the next call.
 */
static inline char *key_of(size_t len, uint32_t number)
{
    static char key[2 * GV_RECORD_KEY_MAX];
    (void)snprintf(key, sizeof key, "%0*u", (int)len, (unsigned)number);
    key[len] = '\0';
    return key;
}

static inline void request_state(uint64_t session, uint64_t boot_id)
{
    Mesh__StateRequest request = MESH__STATE_REQUEST__INIT;
    request.boot_id = boot_id;
    send(session, &GV_MESSAGE(STATE_REQUEST, state_request, &request));
}

/* The peer of this session sends one record. */
static inline void send_shared(uint64_t session, Mesh__SharedRecord record)
{
    send(session, gv_peer_shared_records(&record, 1));
}

static inline void send_node_record(uint64_t session, uint64_t sequence, Mesh__NodeRecord record)
{
    send(session, gv_peer_node_state(sequence, &record, 1));
}

static inline uint64_t refused(void)
{
    return gv_gossip_counters(here)->records_refused;
}

static inline struct gv_node_table *table_of(const char *node)
{
    return &gv_members_find(here, node)->records.table;
}

/* What `here` has of a record of that node; NULL: nothing, not even its deletion. */
static inline const struct gv_node_row *row_of(const char *node, uint32_t kind, const char *key)
{
    return gv_node_table_find(table_of(node), kind, gv_slice_text(key));
}

static inline bool has_bytes(struct gv_slice bytes, const void *value)
{
    return gv_slice_equal(bytes, gv_codec_bytes_in(gv_peer_value(value)));
}

/* Does `here` have this value of a record of that node? */
static inline bool holds(const char *node, uint32_t kind, const char *key, const void *value)
{
    const struct gv_node_row *row = row_of(node, kind, key);
    return row != NULL && has_bytes(gv_node_value_bytes(row->value), value);
}

/* The peer of this session sends the record of another member, signed with this key. */
static inline void send_member(uint64_t session, const struct gv_member *other, uint8_t key)
{
    struct gv_member member = *other;
    Mesh__Member record;
    Mesh__Address addr;
    memset(member.identity, key, sizeof member.identity);
    memset(member.signature, key, sizeof member.signature);
    gv_codec_member_out(&member, "accuser", &addr, &record);
    send(session, &GV_MESSAGE(MEMBER, member, &record));
}

/* The peer of this session sends so many members that the mesh relays: m00 with boot id 100, and so
 * on. */
static inline void send_many_members(uint64_t session)
{
    for (uint64_t i = 0; i < MANY_MEMBERS; i++) {
        struct gv_member member = {
            .boot_id = 100 + i, .incarnation = WALL_MS, .gossip_addr = gv_peer_addr(3000)};
        (void)snprintf(member.name, sizeof member.name, "m%02u", (unsigned)i);
        send_member(session, &member, 3);
    }
    for (int i = 0; i < 10; i++) { /* until all records have been forwarded */
        advance(50);
        drain();
    }
    CU_ASSERT_FATAL(here->neighbours.is_relaying);
    CU_ASSERT_EQUAL_FATAL(here->dissemination.pending_count, 0);
}

/* The peer sends its State. `synced`: it can be a donor. */
static inline void send_state(uint64_t session, bool synced)
{
    Mesh__State state = MESH__STATE__INIT;
    state.synced = synced;
    send(session, &GV_MESSAGE(STATE, state, &state));
}

#endif
