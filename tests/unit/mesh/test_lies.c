/*
 * test_lies.c - false messages of a member about the logs and loads of others, and malformed ones.
 */
#include "rogue.h"

/* A false batch would make this node skip the true operations of that log. */
static void operations_of_a_log_are_accepted_only_from_its_node(void)
{
    struct gv_peer_batch batch = {.origin = "x", .boot_id = 2, .first = 1, .count = 1, .print = 5};
    begin();
    CU_ASSERT_EQUAL(gv_peer_deliver_batch(here, 2, batch, now), GV_OK);
    CU_ASSERT_EQUAL(gv_gossip_counters(here)->operations_applied, 0);
    CU_ASSERT_EQUAL(seen("x").applied, 0);
    CU_ASSERT_EQUAL(forged(), 1);
    CU_ASSERT_EQUAL(gv_peer_deliver_batch(here, 1, batch, now), GV_OK);
    CU_ASSERT_EQUAL(gv_gossip_counters(here)->operations_applied, 1);
    end();
}

/* The rogue announces more operations of x than there are. The log of x arrives from x itself, so
 * nothing is pulled from the rogue. */
static void a_false_announcement_causes_no_pull_of_a_log_that_arrives_directly(void)
{
    uint64_t boot = 2, far = 1000;
    Mesh__Announce announce = MESH__ANNOUNCE__INIT;
    begin();
    announce.logs = &boot;
    announce.applied = &far;
    announce.sayers = &boot;
    announce.said = &far;
    announce.n_logs = announce.n_applied = announce.n_sayers = announce.n_said = 1;
    Mesh__Message message = GV_MESSAGE(ANNOUNCE, announce, &announce);
    keep_talking(200);
    CU_ASSERT_TRUE(gv_gossip_is_ready(here));
    CU_ASSERT_EQUAL(send(2, &message), GV_OK);
    keep_talking(1000);
    CU_ASSERT_EQUAL(gv_gossip_counters(here)->ranges_pulled, 0);
    end();
}

/* With a high sequence number a false state would also hide all later true ones. */
static void loads_are_accepted_only_from_their_node(void)
{
    char name[] = "x";
    Mesh__Load load = MESH__LOAD__INIT;
    begin();
    load.requests = 7;
    Mesh__NodeRecord record = gv_peer_node_record(GV_KIND_LOAD, "http://w", &load);
    Mesh__Message message = *gv_peer_node_state(1000, &record, 1);
    message.node_state->node = name;
    message.node_state->boot_id = 2;
    message.node_state->whole = true;
    CU_ASSERT_EQUAL(send(2, &message), GV_OK);
    CU_ASSERT_EQUAL(loads_heard, 0);
    CU_ASSERT_EQUAL(forged(), 1);
    message.node_state->sequence = 1;
    CU_ASSERT_EQUAL(send(1, &message), GV_OK);
    CU_ASSERT_EQUAL(loads_heard, 1);
    CU_ASSERT_EQUAL(forged(), 1);
    end();
}

/* Both sides of the limit: above it, later positions could overflow. */
static void log_positions_above_the_limit_are_a_protocol_error(void)
{
    const uint64_t most = UINT64_MAX / 4;
    char name[] = "x";
    Mesh__Position position = MESH__POSITION__INIT;
    Mesh__Position *positions[] = {&position};
    Mesh__Vector vector = MESH__VECTOR__INIT;
    begin();
    position.node = name;
    position.boot_id = 9;
    position.applied = most;
    vector.positions = positions;
    vector.n_positions = 1;
    vector.answer = true;
    Mesh__Message message = GV_MESSAGE(VECTOR, vector, &vector);
    CU_ASSERT_EQUAL(send(2, &message), GV_OK);
    position.applied = most + 1;
    CU_ASSERT_EQUAL(send(2, &message), GV_EPROTO);
    end();
}

static void node_names_with_control_characters_or_bad_utf8_are_refused(void)
{
    static const char *const names[] = {
        "a b",      "a\nb",         "a\tb",     "a\x7f",    "a\xff",
        "\xc0\xaf", "\xed\xa0\x80", "\xc2\x85", "\xe2\x82", "\xf4\x90\x80\x80"};
    static const char *const good[] = {"a", "host-1.example:30000", "k\xc3\xb6ln", "\xe2\x82\xac"};
    uint8_t bytes[1024];
    size_t len;
    struct gv_gossip_hello read;
    begin();
    for (size_t i = 0; i < sizeof names / sizeof names[0] + sizeof good / sizeof good[0]; i++) {
        bool is_good = i >= sizeof names / sizeof names[0];
        const char *name = is_good ? good[i - sizeof names / sizeof names[0]] : names[i];
        struct gv_gossip_hello hello;
        gv_gossip_hello(x, &hello);
        (void)gv_slice_copy_text(gv_slice_text(name), hello.node, sizeof hello.node);
        CU_ASSERT_EQUAL_FATAL(gv_gossip_hello_encode(&hello, bytes, sizeof bytes, &len), GV_OK);
        CU_ASSERT_EQUAL(gv_gossip_hello_decode(gv_slice_of(bytes, len), &read),
                        is_good ? GV_OK : GV_EPROTO);
    }
    end();
}

/* URLs are written unescaped to logs and files. The other texts are only written as JSON. */
static void worker_records_with_unprintable_texts_are_refused(void)
{
    static const struct {
        const char *url, *text;
        bool is_good;
    } rows[] = {{"http://w1:1", "llama", true},     {"http://w2:1", "k\xc3\xb6ln\n", true},
                {"http://w3:1", "\xe2\x82", false}, {"http://w4:1", "\xc0\xaf", false},
                {"http://w5:1\n", "llama", false},  {"http://w6:1\xff", "llama", false},
                {"http://w7:1\xc2\x85", "", false}, {"http://w8:1", "", true}};
    uint64_t version = 0;
    begin();
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        for (int field = 0; field < 3; field++) {
            char *text = (char *)(uintptr_t)rows[i].text;
            Mesh__Worker worker = MESH__WORKER__INIT;
            worker.runtime = field == 0 ? text : worker.runtime;
            worker.labels = field == 1 ? text : worker.labels;
            worker.models = &text;
            worker.n_models = field == 2 && text[0] != '\0';
            Mesh__SharedRecord record =
                gv_peer_shared_record(GV_KIND_WORKER, rows[i].url, &worker, ++version, "rogue");
            Mesh__Message message = *gv_peer_shared_records(&record, 1);
            uint64_t refused = gv_gossip_counters(here)->records_refused;
            CU_ASSERT_EQUAL(send(2, &message), GV_OK);
            CU_ASSERT_EQUAL(gv_gossip_counters(here)->records_refused, refused + !rows[i].is_good);
        }
    }
    end();
}

/* Otherwise crashing nodes or forged names could keep new nodes out for a day. */
static void a_full_member_list_drops_a_dead_member_for_a_new_one(void)
{
    struct lie lie;
    member_max = 3;
    begin();
    member_max = 0;
    struct gv_gossip *y = engine("y", 2004, keys[1], 4);
    CU_ASSERT_FALSE(meets(y, 3, NULL)); /* all members are alive */
    gv_gossip_closed(here, 1, NULL, false, now);
    (void)closes(here, 0);
    prepare(&lie, "x");
    lie.member.status = MESH__STATUS__DEAD;
    now.now_ms += 10;
    tell(&lie);
    CU_ASSERT_TRUE(meets(y, 4, NULL));
    CU_ASSERT_EQUAL(seen("y").status, GV_MEMBER_ALIVE);
    CU_ASSERT_EQUAL(seen("x").status, GV_MEMBER_STATUS_COUNT);
    gv_gossip_free(y);
    end();
}

/* Otherwise one member could use up all probes of this node, and direct them at one address. */
static void repeated_probe_requests_for_one_node_send_one_probe(void)
{
    uint32_t sent = 0;
    char target[] = "x";
    struct lie own;
    Mesh__Packet packet = MESH__PACKET__INIT;
    begin();
    prepare(&own, "rogue");
    own.member.accuser = (char *)(uintptr_t)"";
    packet.kind = MESH__PACKET_KIND__PING_REQ;
    packet.target = target;
    packet.self = &own.member;
    Mesh__Message message = GV_MESSAGE(PACKET, packet, &packet);
    for (uint64_t i = 1; i <= 100; i++) {
        struct gv_effect effect;
        packet.number = i;
        CU_ASSERT_EQUAL(send(2, &message), GV_OK);
        while (gv_gossip_next_effect(here, &effect)) {
            sent += effect.kind == GV_EFFECT_PACKET && strcmp(effect.node, "x") == 0;
        }
    }
    CU_ASSERT_EQUAL(sent, 1);
    end();
}

GV_SUITE("mesh/lies", GV_CASE(operations_of_a_log_are_accepted_only_from_its_node),
         GV_CASE(a_false_announcement_causes_no_pull_of_a_log_that_arrives_directly),
         GV_CASE(loads_are_accepted_only_from_their_node),
         GV_CASE(log_positions_above_the_limit_are_a_protocol_error),
         GV_CASE(node_names_with_control_characters_or_bad_utf8_are_refused),
         GV_CASE(worker_records_with_unprintable_texts_are_refused),
         GV_CASE(a_full_member_list_drops_a_dead_member_for_a_new_one),
         GV_CASE(repeated_probe_requests_for_one_node_send_one_probe))
