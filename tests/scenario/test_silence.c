/*
 * test_silence.c - closing gossip sessions that deliver nothing.
 *
 * A member can be alive by its datagrams while its TCP session is stuck. The other side closes such
 * a session, so that a new one is opened.
 */
#include "support/gossip_peer.h"

#include <string.h>

#define STEP_MS 10

struct node {
    struct gv_gossip *engine;
    uint64_t closed_at_ms; /* when it closed the session as silent; 0: it did not */
    bool saw_death;        /* it declared the other member dead */
};

static void member_changed(void *owner, const struct gv_member *member)
{
    struct node *node = owner;
    node->saw_death = node->saw_death || member->status == GV_MEMBER_DEAD;
}

static void make(struct node *node, const char *name, uint16_t port)
{
    struct gv_gossip_store store = gv_null_store();
    store.owner = node;
    store.member_changed = member_changed;
    struct gv_gossip_options options = {.cluster_id = "test",
                                        .boot_id = port,
                                        .incarnation = 1000,
                                        .block_bytes = 256,
                                        .gossip_addr = gv_peer_addr(port),
                                        .seed = port};
    *node = (struct node){.engine = gv_peer_engine(name, options, store, 0)};
}

/* Deliver the output of `from` to `to`: all datagrams, and session messages if `with_messages`. */
static void deliver(struct node *from, struct node *to, bool with_messages, struct gv_now now)
{
    struct gv_effect effect;
    struct gv_effect effects[64];
    static uint8_t bytes[64][GV_GOSSIP_FRAME_MAX / 64];
    size_t count = 0;
    while (gv_gossip_next_effect(from->engine, &effect)) {
        if (effect.kind == GV_EFFECT_CLOSE && strcmp(effect.reason, "silent") == 0) {
            from->closed_at_ms = now.now_ms;
        }
        bool is_sent =
            effect.kind == GV_EFFECT_PACKET || (effect.kind == GV_EFFECT_SEND && with_messages);
        if (is_sent && count < 64 && effect.bytes.len <= sizeof bytes[0]) {
            memcpy(bytes[count], effect.bytes.data, effect.bytes.len);
            effect.bytes = gv_slice_of(bytes[count], effect.bytes.len);
            effects[count++] = effect;
        }
    }
    static const struct gv_addr nowhere = {.family = 4, .ip = {10, 0, 0, 1}, .port = 1};
    for (size_t i = 0; i < count; i++) {
        if (effects[i].kind == GV_EFFECT_PACKET) {
            const char *sender = effects[i].node[0] == 'a' ? "b" : "a";
            gv_gossip_packet(to->engine, &nowhere, sender, effects[i].bytes, now);
        } else {
            CU_ASSERT_EQUAL(gv_gossip_message(to->engine, 1, effects[i].bytes, now), GV_OK);
        }
    }
}

static void open_session(struct node *node, struct node *other, bool outgoing, struct gv_now now)
{
    struct gv_gossip_hello hello;
    gv_gossip_hello(other->engine, &hello);
    gv_gossip_opened(node->engine, 1, outgoing, &hello, now);
}

/* Run two members for `ms`. From 2 s on, the session messages of b are lost for `lost_ms`. */
static void run(struct node *a, struct node *b, uint64_t lost_ms, uint64_t ms)
{
    make(a, "a", 1);
    make(b, "b", 2);
    struct gv_now now = {.now_ms = 10, .wall_ms = 1000000};
    open_session(a, b, true, now);
    open_session(b, a, false, now);
    for (; now.now_ms < ms && a->closed_at_ms == 0; now.now_ms += STEP_MS, now.wall_ms += STEP_MS) {
        bool is_delivered = now.now_ms < 2000 || now.now_ms >= 2000 + lost_ms;
        deliver(a, b, true, now);
        deliver(b, a, is_delivered, now);
        gv_gossip_tick(a->engine, now);
        deliver(a, b, true, now);
        deliver(b, a, is_delivered, now);
        gv_gossip_tick(b->engine, now);
    }
}

static void session_without_a_message_for_4_s_is_closed_and_no_member_is_dead(void)
{
    struct node a;
    struct node b;
    run(&a, &b, 60000, 60000);
    GV_ASSERT_BETWEEN(a.closed_at_ms, 5000, 8000);
    CU_ASSERT_EQUAL(gv_gossip_counters(a.engine)->sessions_silent, 1);
    CU_ASSERT_EQUAL(gv_gossip_counters(b.engine)->sessions_silent, 0);
    CU_ASSERT_FALSE(a.saw_death);
    CU_ASSERT_FALSE(b.saw_death);
    gv_gossip_free(a.engine);
    gv_gossip_free(b.engine);
}

static void session_without_a_message_for_3_s_stays_open(void)
{
    struct node a;
    struct node b;
    run(&a, &b, 3000, 30000);
    CU_ASSERT_EQUAL(a.closed_at_ms + b.closed_at_ms, 0);
    gv_gossip_free(a.engine);
    gv_gossip_free(b.engine);
}

static void session_with_regular_digests_stays_open(void)
{
    struct node a;
    struct node b;
    run(&a, &b, 0, 70000);
    CU_ASSERT_EQUAL(a.closed_at_ms + b.closed_at_ms, 0);
    gv_gossip_free(a.engine);
    gv_gossip_free(b.engine);
}

GV_SUITE("scenario/silence",
         GV_CASE(session_without_a_message_for_4_s_is_closed_and_no_member_is_dead),
         GV_CASE(session_without_a_message_for_3_s_stays_open),
         GV_CASE(session_with_regular_digests_stays_open))
