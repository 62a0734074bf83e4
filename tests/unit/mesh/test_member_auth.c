/*
 * test_member_auth.c - the address and the leave of a node need its signature, and a name belongs
 * to the key that used it first.
 */
#include "rogue.h"

static void a_node_cannot_announce_that_another_leaves(void)
{
    struct lie lie;
    begin();
    prepare(&lie, "x");
    lie.member.status = MESH__STATUS__LEFT;
    tell(&lie);
    CU_ASSERT_EQUAL(seen("x").status, GV_MEMBER_ALIVE);
    lie.member.incarnation += 1;
    tell(&lie);
    CU_ASSERT_EQUAL(seen("x").status, GV_MEMBER_ALIVE);
    CU_ASSERT_EQUAL(forged(), 2);
    end();
}

static void a_node_cannot_change_the_address_of_another(void)
{
    struct lie lie;
    begin();
    prepare(&lie, "x");
    lie.member.incarnation += 1;
    lie.addr.port = 666;
    tell(&lie);
    CU_ASSERT_EQUAL(seen("x").gossip_addr.port, X_PORT);
    CU_ASSERT_EQUAL(forged(), 1);
    end();
}

/* x can refute a suspicion at the incarnation that it signed itself, but not one above it. */
static void others_may_suspect_a_node_but_not_raise_its_incarnation(void)
{
    struct lie lie;
    begin();
    prepare(&lie, "x");
    lie.member.status = MESH__STATUS__SUSPECT;
    lie.member.incarnation += 1;
    tell(&lie);
    CU_ASSERT_EQUAL(seen("x").status, GV_MEMBER_ALIVE);
    CU_ASSERT_EQUAL(forged(), 1);
    lie.member.incarnation -= 1;
    lie.addr.port = 666; /* is ignored in a suspicion */
    tell(&lie);
    CU_ASSERT_EQUAL(seen("x").status, GV_MEMBER_SUSPECT);
    CU_ASSERT_EQUAL(seen("x").gossip_addr.port, X_PORT);
    CU_ASSERT_EQUAL(forged(), 1);
    end();
}

static void a_signed_record_is_accepted_from_any_member(void)
{
    struct lie truth;
    struct gv_gossip_hello hello;
    begin();
    gv_gossip_set_ready(x, true, now); /* raises its incarnation, and signs again */
    gv_gossip_hello(x, &hello);
    prepare(&truth, "x");
    truth.member.incarnation = hello.incarnation;
    truth.member.ready = true;
    truth.member.signature = (ProtobufCBinaryData){GV_SIGNATURE_BYTES, hello.signature};
    tell(&truth);
    CU_ASSERT_TRUE(seen("x").ready);
    CU_ASSERT_EQUAL(forged(), 0);
    end();
}

/* A new record that x has signed, to be changed by the test. */
static void prepare_signed(struct lie *lie, struct gv_gossip_hello *hello)
{
    prepare(lie, "x");
    lie->member.incarnation = hello->incarnation;
    lie->member.ready = true;
    lie->member.signature = (ProtobufCBinaryData){GV_SIGNATURE_BYTES, hello->signature};
}

static void refuses(struct lie *lie)
{
    uint64_t before = forged();
    tell(lie);
    CU_ASSERT_EQUAL(forged(), before + 1);
    CU_ASSERT_FALSE(seen("x").ready);
    CU_ASSERT_EQUAL(seen("x").status, GV_MEMBER_ALIVE);
}

static void a_signed_record_with_any_changed_field_is_refused(void)
{
    struct lie lie;
    struct gv_gossip_hello hello;
    uint8_t elsewhere[4] = {10, 0, 0, 9};
    begin();
    gv_gossip_set_ready(x, true, now);
    gv_gossip_hello(x, &hello);
    prepare_signed(&lie, &hello);
    lie.addr.port += 1;
    refuses(&lie);
    prepare_signed(&lie, &hello);
    lie.addr.ip.data = elsewhere;
    refuses(&lie);
    prepare_signed(&lie, &hello);
    lie.member.gossip = NULL;
    refuses(&lie);
    prepare_signed(&lie, &hello);
    lie.member.http_url = (char *)(uintptr_t)"http://10.0.0.9:1";
    refuses(&lie);
    prepare_signed(&lie, &hello);
    lie.member.version = (char *)(uintptr_t)"0.0.1";
    refuses(&lie);
    prepare_signed(&lie, &hello);
    lie.member.boot_id += 1;
    refuses(&lie);
    prepare_signed(&lie, &hello);
    lie.member.ready = false;
    refuses(&lie);
    prepare_signed(&lie, &hello);
    lie.member.status = MESH__STATUS__LEFT;
    refuses(&lie);
    prepare_signed(&lie, &hello);
    lie.known.signature[0] ^= 1;
    lie.member.signature = (ProtobufCBinaryData){GV_SIGNATURE_BYTES, lie.known.signature};
    refuses(&lie);
    prepare_signed(&lie, &hello); /* as it was signed */
    tell(&lie);
    CU_ASSERT_TRUE(seen("x").ready);
    end();
}

/* Two clusters may have a node with the same name and key. */
static void a_record_signed_for_another_cluster_is_refused(void)
{
    struct lie lie;
    struct gv_gossip_hello hello;
    begin();
    mesh = "d";
    struct gv_gossip *abroad = engine("x", X_PORT, keys[1], 2);
    mesh = "c";
    gv_gossip_set_ready(abroad, true, now);
    gv_gossip_hello(abroad, &hello);
    prepare_signed(&lie, &hello);
    refuses(&lie);
    gv_gossip_free(abroad);
    end();
}

static void an_unsigned_member_is_refused(void)
{
    struct lie lie;
    char name[] = "nobody";
    begin();
    prepare(&lie, "x");
    lie.member.node = name;
    tell(&lie);
    CU_ASSERT_EQUAL(seen("nobody").status, GV_MEMBER_STATUS_COUNT);
    CU_ASSERT_EQUAL(forged(), 1);
    end();
}

/* The rogue has the key of the cluster and signs correctly, but uses the name of another node. */
static void a_name_belongs_to_its_key_while_the_node_is_alive(void)
{
    begin();
    struct gv_gossip *thief = engine("x", 666, keys[2], 99);
    CU_ASSERT_FALSE(meets(thief, 3, NULL));
    CU_ASSERT_EQUAL(seen("x").gossip_addr.port, X_PORT);
    CU_ASSERT_EQUAL(seen("x").boot_id, 2);
    CU_ASSERT_EQUAL(forged(), 1);
    gv_gossip_free(thief);
    end();
}

static void a_node_that_answers_at_the_known_address_takes_over_the_name(void)
{
    const struct gv_addr elsewhere = {.family = 4, .ip = {10, 0, 0, 1}, .port = 666};
    const struct gv_addr there = {.family = 4, .ip = {10, 0, 0, 1}, .port = X_PORT};
    begin();
    struct gv_gossip *restarted = engine("x", X_PORT, keys[2], 99);
    CU_ASSERT_FALSE(meets(restarted, 3, &elsewhere));
    CU_ASSERT_TRUE(meets(restarted, 4, &there));
    CU_ASSERT_EQUAL(seen("x").boot_id, 99);
    gv_gossip_free(restarted);
    end();
}

static void a_name_is_free_after_its_node_has_left(void)
{
    struct lie goodbye;
    struct gv_gossip_hello hello;
    begin();
    gv_gossip_leave(x, now);
    gv_gossip_hello(x, &hello);
    prepare(&goodbye, "x");
    goodbye.member.incarnation = hello.incarnation;
    goodbye.member.status = MESH__STATUS__LEFT;
    goodbye.member.signature = (ProtobufCBinaryData){GV_SIGNATURE_BYTES, hello.signature};
    tell(&goodbye);
    CU_ASSERT_EQUAL(seen("x").status, GV_MEMBER_LEFT);
    struct gv_gossip *next = engine("x", 666, keys[2], 99);
    CU_ASSERT_TRUE(meets(next, 3, NULL));
    CU_ASSERT_EQUAL(seen("x").status, GV_MEMBER_ALIVE);
    gv_gossip_free(next);
    end();
}

/* Both sides of the second in which a node that was declared dead can refute it. */
static void a_name_is_free_one_second_after_its_node_died(void)
{
    struct lie lie;
    begin();
    gv_gossip_closed(here, 1, NULL, false, now);
    (void)closes(here, 0);
    prepare(&lie, "x");
    lie.member.status = MESH__STATUS__DEAD;
    tell(&lie);
    CU_ASSERT_EQUAL(seen("x").status, GV_MEMBER_DEAD);
    struct gv_gossip *next = engine("x", 666, keys[2], 99);
    now.now_ms += 999;
    CU_ASSERT_FALSE(meets(next, 3, NULL));
    now.now_ms += 1;
    CU_ASSERT_TRUE(meets(next, 4, NULL));
    CU_ASSERT_EQUAL(seen("x").gossip_addr.port, 666);
    gv_gossip_free(next);
    end();
}

GV_SUITE("mesh/member_auth", GV_CASE(a_node_cannot_announce_that_another_leaves),
         GV_CASE(a_node_cannot_change_the_address_of_another),
         GV_CASE(others_may_suspect_a_node_but_not_raise_its_incarnation),
         GV_CASE(a_signed_record_is_accepted_from_any_member),
         GV_CASE(a_signed_record_with_any_changed_field_is_refused),
         GV_CASE(a_record_signed_for_another_cluster_is_refused),
         GV_CASE(an_unsigned_member_is_refused),
         GV_CASE(a_name_belongs_to_its_key_while_the_node_is_alive),
         GV_CASE(a_node_that_answers_at_the_known_address_takes_over_the_name),
         GV_CASE(a_name_is_free_after_its_node_has_left),
         GV_CASE(a_name_is_free_one_second_after_its_node_died))
