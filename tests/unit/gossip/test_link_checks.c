/* What a node finds out about each link: TCP, UDP and large messages. */
#include "transcript.h"

static enum gv_link_result result(const char *name, enum gv_link_check check)
{
    return member_named(name)->link.results[check];
}

static void acknowledge_large(uint64_t session, const char *name)
{
    Mesh__Member self;
    Mesh__Address addr;
    Mesh__Packet ack = packet_of(MESH__PACKET_KIND__ACK, 0, name);
    gv_codec_member_out(member_named(name), "", &addr, &self);
    ack.self = &self;
    send(session, &GV_MESSAGE(PACKET, packet, &ack));
}

static void acknowledge_datagram(const char *name)
{
    send_datagram(name, packet_of(MESH__PACKET_KIND__ACK, 0, name));
}

static void begin_healthy(const char *peers)
{
    begin_with(peers);
    for (size_t i = 0; peers[i] != '\0'; i++) {
        acknowledge_large(i + 1, (char[]){peers[i], '\0'});
        acknowledge_datagram((char[]){peers[i], '\0'});
    }
    mark();
}

static void nothing_is_ok_before_it_has_passed(void)
{
    begin_with("a");
    chat(1);
    CU_ASSERT_EQUAL(result("a", GV_LINK_TCP), GV_LINK_OK);
    CU_ASSERT_EQUAL(result("a", GV_LINK_UDP), GV_LINK_UNKNOWN);
    CU_ASSERT_EQUAL(result("a", GV_LINK_LARGE), GV_LINK_UNKNOWN);
    send_datagram("a", packet_of(MESH__PACKET_KIND__PING, 7, "here")); /* one direction only */
    CU_ASSERT_EQUAL(result("a", GV_LINK_UDP), GV_LINK_UNKNOWN);
    acknowledge_datagram("a");
    acknowledge_large(1, "a");
    CU_ASSERT_EQUAL(result("a", GV_LINK_UDP), GV_LINK_OK);
    CU_ASSERT_EQUAL(result("a", GV_LINK_LARGE), GV_LINK_OK);
    CU_ASSERT_STRING_EQUAL(did("link."), "");
    end();
}

static void udp_fails_after_five_datagrams_and_recovers_with_one(void)
{
    begin_healthy("a");
    chat(7);
    CU_ASSERT_STRING_EQUAL(when("check a"), "3000 4000 5000 6000 7000");
    CU_ASSERT_EQUAL(result("a", GV_LINK_UDP), GV_LINK_OK);
    chat(3);
    CU_ASSERT_STRING_EQUAL(when("link.udp_failing a"), "8000");
    CU_ASSERT_EQUAL(result("a", GV_LINK_TCP), GV_LINK_OK);
    acknowledge_datagram("a");
    CU_ASSERT_STRING_EQUAL(when("link.recovered a"), "10000");
    end();
}

static void a_session_that_goes_silent_is_a_failure_of_tcp(void)
{
    begin_healthy("a");
    pass(6000);
    CU_ASSERT_EQUAL(result("a", GV_LINK_TCP), GV_LINK_OK);
    pass(1000);
    CU_ASSERT_STRING_EQUAL(when("link.tcp_failing a"), "7000");
    CU_ASSERT_EQUAL(result("a", GV_LINK_LARGE), GV_LINK_UNKNOWN);
    end();
}

static void one_that_never_passed_a_large_message_is_a_failure_of_those(void)
{
    begin_with("a");
    pass(10000);
    CU_ASSERT_STRING_EQUAL(when("link.large_failing a"), "3000");
    CU_ASSERT_EQUAL(result("a", GV_LINK_TCP), GV_LINK_OK);
    acknowledge_large(1, "a");
    CU_ASSERT_EQUAL(result("a", GV_LINK_LARGE), GV_LINK_OK);
    end();
}

static void a_new_session_is_no_recovery_before_a_large_message_has_passed(void)
{
    begin_healthy("a");
    pass(7000);
    CU_ASSERT_EQUAL(result("a", GV_LINK_TCP), GV_LINK_FAILING);
    acknowledge_datagram("a");
    gv_gossip_closed(here, 1, NULL, false, now);
    connect_peer("a", 2, 20, 2);
    pass(1000);
    CU_ASSERT_EQUAL(result("a", GV_LINK_TCP), GV_LINK_OK);
    CU_ASSERT_EQUAL(how_often("link.recovered"), 0);
    acknowledge_large(2, "a");
    acknowledge_large(2, "a");
    CU_ASSERT_EQUAL(how_often("link.recovered"), 1);
    end();
}

static void lost_large_messages_stay_the_fault_while_a_handshake_stalls(void)
{
    begin_with("a");
    pass(3000);
    CU_ASSERT_EQUAL(result("a", GV_LINK_LARGE), GV_LINK_FAILING);
    gv_gossip_closed(here, 1, NULL, false, now);
    pass(9000);
    CU_ASSERT_EQUAL(result("a", GV_LINK_TCP), GV_LINK_OK);
    pass(1000);
    CU_ASSERT_EQUAL(result("a", GV_LINK_TCP), GV_LINK_FAILING);
    CU_ASSERT_EQUAL(result("a", GV_LINK_LARGE), GV_LINK_FAILING);
    end();
}

static void a_pause_of_this_node_fails_no_link(void)
{
    begin_healthy("a");
    advance(20000);
    chat(3);
    CU_ASSERT_STRING_EQUAL(did("link."), "");
    end();
}

static void a_member_that_is_gone_has_no_failing_link(void)
{
    begin_healthy("ab");
    chat(10);
    CU_ASSERT_TRUE(gv_link_is_failing(&member_named("a")->link));
    gv_members_set_status(here, gv_members_find(here, "a"), GV_MEMBER_DEAD);
    mark();
    chat(10);
    CU_ASSERT_FALSE(gv_link_is_failing(&member_named("a")->link));
    CU_ASSERT_EQUAL(how_often("check a"), 0);
    end();
}

static void healthy_links_take_turns(void)
{
    begin_healthy("abcdef");
    for (int second = 0; second < 45; second++) {
        size_t first = line_count;
        chat(1);
        for (size_t i = first; i < line_count; i++) {
            if (begins_with(&lines[i], "check")) {
                acknowledge_datagram((char[]){lines[i].text[6], '\0'});
            }
        }
    }
    CU_ASSERT_EQUAL(how_often("check"), 43);
    CU_ASSERT_EQUAL(how_often("check f"), 7);
    CU_ASSERT_STRING_EQUAL(did("session check"),
                           "session check a; session check b; session check c");
    end();
}

GV_SUITE("gossip/link_checks", GV_CASE(nothing_is_ok_before_it_has_passed),
         GV_CASE(udp_fails_after_five_datagrams_and_recovers_with_one),
         GV_CASE(a_session_that_goes_silent_is_a_failure_of_tcp),
         GV_CASE(one_that_never_passed_a_large_message_is_a_failure_of_those),
         GV_CASE(a_new_session_is_no_recovery_before_a_large_message_has_passed),
         GV_CASE(lost_large_messages_stay_the_fault_while_a_handshake_stalls),
         GV_CASE(a_pause_of_this_node_fails_no_link),
         GV_CASE(a_member_that_is_gone_has_no_failing_link), GV_CASE(healthy_links_take_turns))
