/*
 * rogue.h - a gossip engine, a member that it knows, and a rogue member that sends it false
 * records.
 *
 * For the tests of authentication between members; each of them is a program of its own.
 */
#ifndef GV_TESTS_UNIT_MESH_ROGUE_H
#define GV_TESTS_UNIT_MESH_ROGUE_H

#include "support/gossip_peer.h"
#include "support/keys.h"

#include <mesh.pb-c.h>
#include <string.h>

#define WALL_MS UINT64_C(1790000000000)
#define X_PORT  2002

/* `here` is the engine under test, `x` an honest member, `rogue` a member that sends false
 * records. */
static struct gv_identity *keys[3];
static struct gv_gossip *here;
static struct gv_gossip *x;
static struct gv_gossip *rogue;
static struct gv_now now;
static uint32_t loads_heard;
static const char *mesh = "c"; /* of engines made from now on */
static uint32_t member_max;    /* of engines made from now on; 0: the default */

static inline void node_changed(void *owner, const char *node, const struct gv_node_record *record)
{
    (void)owner;
    (void)node;
    loads_heard += record->kind == GV_KIND_LOAD;
}

static inline struct gv_gossip *engine(const char *name, uint16_t port, struct gv_identity *key,
                                       uint64_t boot_id)
{
    struct gv_gossip_store store = gv_null_store();
    store.node_changed = node_changed;
    struct gv_gossip_options options = {.boot_id = boot_id,
                                        .incarnation = WALL_MS + boot_id,
                                        .block_bytes = 64,
                                        .gossip_addr = gv_peer_addr(port),
                                        .seed = 1,
                                        .member_max = member_max,
                                        .sync_timeout_ms = 100,
                                        .signer = gv_test_signer(key)};
    (void)gv_slice_copy_text(gv_slice_text(mesh), options.cluster_id, sizeof options.cluster_id);
    return gv_peer_engine(name, options, store, now.now_ms);
}

/* Does the engine close the session? Drains its effects. */
static inline bool closes(struct gv_gossip *gossip, uint64_t session)
{
    struct gv_effect effect;
    bool does = false;
    while (gv_gossip_next_effect(gossip, &effect)) {
        does = does || (effect.kind == GV_EFFECT_CLOSE && effect.session == session);
    }
    return does;
}

/* `peer` connects, or accepts a connection at `dialed`. Does the engine keep the session? */
static inline bool meets(const struct gv_gossip *peer, uint64_t session,
                         const struct gv_addr *dialed)
{
    struct gv_gossip_hello hello;
    gv_gossip_hello(peer, &hello);
    if (dialed != NULL) {
        hello.dialed = *dialed;
    }
    gv_gossip_opened(here, session, dialed != NULL, &hello, now);
    return !closes(here, session);
}

static inline void begin(void)
{
    loads_heard = 0;
    now = (struct gv_now){.now_ms = 1000, .wall_ms = WALL_MS};
    for (int i = 0; i < 3; i++) {
        keys[i] = gv_identity_new();
        CU_ASSERT_PTR_NOT_NULL_FATAL(keys[i]);
    }
    here = engine("here", 2001, keys[0], 1);
    x = engine("x", X_PORT, keys[1], 2);
    rogue = engine("rogue", 2003, keys[2], 3);
    CU_ASSERT_TRUE(meets(x, 1, NULL));
    CU_ASSERT_TRUE(meets(rogue, 2, NULL));
}

static inline void end(void)
{
    gv_gossip_free(here);
    gv_gossip_free(x);
    gv_gossip_free(rogue);
    for (int i = 0; i < 3; i++) {
        gv_identity_free(keys[i]);
    }
}

static inline struct gv_member seen(const char *name)
{
    return gv_peer_record(here, name);
}

static inline enum gv_err send(uint64_t session, const Mesh__Message *message)
{
    return gv_peer_deliver(here, session, message, now);
}

/* A member record that the rogue sends: the true one, to be changed by the test. */
struct lie {
    Mesh__Member member;
    Mesh__Address addr;
    struct gv_member known;
};

static inline void prepare(struct lie *lie, const char *name)
{
    lie->known = seen(name);
    mesh__member__init(&lie->member);
    mesh__address__init(&lie->addr);
    lie->member.node = lie->known.name;
    lie->member.boot_id = lie->known.boot_id;
    lie->member.incarnation = lie->known.incarnation;
    lie->member.http_url = lie->known.http_url;
    lie->member.version = lie->known.version;
    lie->member.accuser = (char *)(uintptr_t)"rogue";
    lie->addr.ip.data = lie->known.gossip_addr.ip;
    lie->addr.ip.len = 4;
    lie->addr.port = lie->known.gossip_addr.port;
    lie->member.gossip = &lie->addr;
    lie->member.identity = (ProtobufCBinaryData){GV_IDENTITY_BYTES, lie->known.identity};
    lie->member.signature = (ProtobufCBinaryData){GV_SIGNATURE_BYTES, lie->known.signature};
}

static inline void tell(struct lie *lie)
{
    CU_ASSERT_EQUAL(send(2, &GV_MESSAGE(MEMBER, member, &lie->member)), GV_OK);
    (void)closes(here, 0);
}

static inline uint64_t forged(void)
{
    return gv_gossip_counters(here)->forged;
}

/* Let `ms` pass while both members send messages. */
static inline void keep_talking(uint64_t ms)
{
    Mesh__Announce nothing = MESH__ANNOUNCE__INIT;
    Mesh__Message message = GV_MESSAGE(ANNOUNCE, announce, &nothing);
    for (uint64_t i = 0; i < ms; i += 50) {
        now.now_ms += 50;
        now.wall_ms += 50;
        for (uint64_t session = 1; session <= 2; session++) {
            CU_ASSERT_EQUAL(send(session, &message), GV_OK);
            (void)closes(here, 0);
        }
        gv_gossip_tick(here, now);
        (void)closes(here, 0);
    }
}

#endif
