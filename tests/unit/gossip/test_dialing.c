/* When a node connects to members and seeds, and which sessions it keeps. */
#include "transcript.h"

#define SEED_PORT 4000

static void fail_attempt(uint16_t port)
{
    struct gv_addr addr = gv_peer_addr(port);
    gv_gossip_closed(here, 0, &addr, false, now);
}

static void set_seed(uint16_t port)
{
    gv_gossip_seeds(here, &(struct gv_gossip_seed){.addr = gv_peer_addr(port)}, 1, now);
}

static void accept_session(uint64_t session, struct gv_gossip_hello hello)
{
    gv_gossip_opened(here, session, false, &hello, now);
}

static void complete_attempt(uint64_t session, struct gv_gossip_hello hello, uint16_t port)
{
    hello.dialed = gv_peer_addr(port);
    gv_gossip_opened(here, session, true, &hello, now);
}

/* The present attempt fails at once. Returns the time until the next one. */
static uint64_t pause_after_failure(uint16_t port)
{
    mark();
    fail_attempt(port);
    while (how_often("dial") == 0 && now.now_ms < marked_at_ms + 5000) {
        pass(1);
    }
    return last_line("dial")->at_ms;
}

static void a_new_member_is_dialed_at_once_and_then_about_every_two_seconds(void)
{
    uint64_t least = UINT64_MAX;
    uint64_t most = 0;
    begin_with("a");
    introduce(1, "x", 7);
    CU_ASSERT_STRING_EQUAL(did("dial"), "dial x:3007");
    for (int i = 0; i < 20; i++) {
        uint64_t pause_ms = pause_after_failure(3007);
        least = pause_ms < least ? pause_ms : least;
        most = pause_ms > most ? pause_ms : most;
        send_nothing(1);
    }
    GV_ASSERT_BETWEEN(least, 1500, 1750);
    GV_ASSERT_BETWEEN(most, 2250, 2500);
    end();
}

static void an_attempt_without_an_answer_is_repeated_after_ten_seconds(void)
{
    begin_with("a");
    pass(30); /* so that no other timer is due at the same time */
    mark();
    introduce(1, "x", 7);
    set_seed(SEED_PORT);
    fail_attempt(SEED_PORT + 1);
    chat(21);
    CU_ASSERT_STRING_EQUAL(when("dial x"), "0 10000 20000");
    CU_ASSERT_STRING_EQUAL(when("dial :4000"), "0 10000 20000");
    CU_ASSERT_EQUAL(gv_peer_manager_failed_at_ms(gv_members_find(here, "x")), marked_at_ms + 20000);
    CU_ASSERT_TRUE(gv_seed_list_has_tried_all(here));
    end();
}

static void the_first_three_attempts_at_a_seed_follow_quickly(void)
{
    begin_with("");
    set_seed(SEED_PORT);
    CU_ASSERT_STRING_EQUAL(did("dial"), "dial :4000");
    for (uint64_t least_ms = 250; least_ms <= 1000; least_ms *= 2) {
        set_seed(SEED_PORT); /* the same list again changes nothing */
        uint64_t pause_ms = pause_after_failure(SEED_PORT);
        GV_ASSERT_BETWEEN(pause_ms, least_ms, least_ms * 5 / 4);
    }
    for (int i = 0; i < 5; i++) {
        uint64_t pause_ms = pause_after_failure(SEED_PORT);
        GV_ASSERT_BETWEEN(pause_ms, 1500, 2500);
    }
    end();
}

static void a_node_has_up_to_256_seeds(void)
{
    struct gv_gossip_seed seeds[257];
    begin_with("");
    for (uint16_t i = 0; i < 257; i++) {
        seeds[i] = (struct gv_gossip_seed){.addr = gv_peer_addr(SEED_PORT + i)};
    }
    gv_gossip_seeds(here, seeds, 257, now);
    CU_ASSERT_EQUAL(how_often("dial"), 256);
    end();
}

static void a_seed_rests_while_the_node_that_answered_there_is_connected(void)
{
    begin_with("");
    set_seed(2002);
    complete_attempt(1, hello_of("a", 2, 20), 2002);
    chat(12);
    CU_ASSERT_STRING_EQUAL(did("dial"), "dial :2002");
    mark();
    gv_gossip_closed(here, 1, NULL, false, now);
    pass(400);
    fail_attempt(2002);
    member_named("a")->gossip_addr.port = 2003; /* so that only the seed leads there */
    pass(2500);
    CU_ASSERT_EQUAL(how_often("dial :2002"), 1);
    end();
}

/* For so many seconds, each attempt at the seed is answered at once. Returns how many there were.
 */
static size_t answer_seed(struct gv_gossip_hello hello, uint32_t seconds)
{
    size_t count = 0;
    hello.dialed = gv_peer_addr(SEED_PORT);
    for (uint32_t tenth = 0; tenth < 10 * seconds; tenth++) {
        for (; count < how_often("dial :4000"); count++) {
            CU_ASSERT_EQUAL(gv_gossip_screen(here, &hello, now), GV_SCREENING_NEEDLESS);
            pass(0);
        }
        pass(100);
        for (uint32_t i = gv_sessions_count(here); i-- > 0;) {
            send_nothing(gv_sessions_at(here, i)->id);
        }
    }
    return count;
}

static void a_seed_that_may_be_a_load_balancer_is_dialed_ever_more_rarely(void)
{
    begin_with("");
    set_seed(SEED_PORT);
    complete_attempt(1, hello_of("a", 2, 20), SEED_PORT);
    mark();
    size_t early = answer_seed(hello_of("a", 2, 20), 80);
    mark();
    size_t late = answer_seed(hello_of("a", 2, 20), 180);
    CU_ASSERT_EQUAL(early, 8);
    CU_ASSERT_EQUAL(late, 3);
    end();
}

static void a_seed_rests_while_a_member_with_its_address_is_connected_or_dialed(void)
{
    begin_with("a");
    introduce(1, "x", 7);
    struct gv_gossip_seed seeds[] = {{.addr = member_named("a")->gossip_addr},
                                     {.addr = member_named("x")->gossip_addr},
                                     {.addr = member_named("here")->gossip_addr}};
    gv_gossip_seeds(here, seeds, 3, now);
    chat(5);
    CU_ASSERT_STRING_EQUAL(did("dial"), "dial x:3007");
    end();
}

static void a_node_that_reaches_itself_eight_times_is_ready_and_keeps_looking(void)
{
    struct gv_gossip_hello own;
    fixture_options.expects_seeds = true;
    begin_with("");
    CU_ASSERT_TRUE(gv_gossip_is_alone(here));
    set_seed(SEED_PORT);
    gv_gossip_hello(here, &own);
    own.dialed = gv_peer_addr(SEED_PORT);
    for (size_t i = 1; i <= 8; i++) {
        CU_ASSERT_EQUAL(how_often("dial"), i);
        CU_ASSERT_TRUE(gv_gossip_is_alone(here));
        CU_ASSERT_FALSE(gv_gossip_is_ready(here));
        CU_ASSERT_EQUAL(gv_gossip_screen(here, &own, now), GV_SCREENING_NEEDLESS);
        advance(0);
    }
    CU_ASSERT_FALSE(gv_gossip_is_alone(here));
    CU_ASSERT_TRUE(gv_gossip_is_ready(here));
    mark();
    CU_ASSERT_EQUAL(answer_seed(own, 80), 8);
    end();
}

static void a_session_with_this_very_node_is_closed(void)
{
    struct gv_gossip_hello own;
    begin_with("");
    gv_gossip_hello(here, &own);
    accept_session(1, own);
    CU_ASSERT_STRING_EQUAL(did(""), "close here #1 own address");
    end();
}

static void the_smaller_name_redials_at_once_and_the_larger_one_after_300_ms(void)
{
    begin_with("ax");
    gv_gossip_closed(here, 1, NULL, false, now);
    gv_gossip_closed(here, 2, NULL, false, now);
    CU_ASSERT_STRING_EQUAL(did("dial"), "dial x:2003");
    pass(1000);
    CU_ASSERT_STRING_EQUAL(when("dial a"), "300");
    end();
}

static const char *redial_after_a_session_of(uint64_t ms)
{
    begin_with("x");
    gv_gossip_closed(here, 1, NULL, false, now);
    accept_session(2, hello_of("x", 2, 20));
    pass(ms);
    mark();
    gv_gossip_closed(here, 2, NULL, false, now);
    pass(3000);
    const char *time = when("dial x");
    end();
    return time;
}

static void a_second_loss_within_two_seconds_is_not_redialed_at_once(void)
{
    CU_ASSERT_STRING_EQUAL(redial_after_a_session_of(1999), "2000");
    CU_ASSERT_STRING_EQUAL(redial_after_a_session_of(2000), "0");
}

static void a_member_that_is_gone_is_dialed_after_two_seconds(void)
{
    begin_with("axy");
    report(1, "x", GV_MEMBER_LEFT, "");
    gv_gossip_closed(here, 2, NULL, true, now);
    gv_gossip_closed(here, 3, NULL, false, now);
    fail_attempt(2004);
    pass(700);
    report(1, "y", GV_MEMBER_DEAD, "a");
    pass(2300);
    CU_ASSERT_STRING_EQUAL(when("dial x"), "2000");
    CU_ASSERT_STRING_EQUAL(when("dial y"), "0 2700");
    CU_ASSERT_STRING_EQUAL(did("ping x"), "");
    end();
}

/* Which of two sessions with `peer` is closed, if the second one opens `ms` after the first. */
static const char *closed_of(const char *peer, bool is_first_out, bool is_second_out, uint64_t ms)
{
    struct gv_gossip_hello hello = hello_of(peer, 2, 20);
    begin_with("");
    gv_gossip_opened(here, 1, is_first_out, &hello, now);
    pass(ms);
    gv_gossip_opened(here, 2, is_second_out, &hello, now);
    const char *closed = did("close");
    end();
    return closed;
}

static void of_two_crossed_sessions_the_smaller_name_keeps_its_outgoing_one(void)
{
    CU_ASSERT_STRING_EQUAL(closed_of("x", true, false, 2000), "close x #2 crossed");
    CU_ASSERT_STRING_EQUAL(closed_of("x", false, true, 2000), "close x #1 crossed");
    CU_ASSERT_STRING_EQUAL(closed_of("a", true, false, 0), "");
}

static void of_two_sessions_that_have_not_crossed_the_younger_one_stays(void)
{
    CU_ASSERT_STRING_EQUAL(closed_of("x", true, false, 2001), "close x #1 crossed");
    CU_ASSERT_STRING_EQUAL(closed_of("x", true, true, 0), "close x #1 crossed");
}

static void a_member_has_up_to_four_sessions_and_the_newest_is_used(void)
{
    begin_with("ab");
    for (uint64_t session = 3; session <= 5; session++) {
        accept_session(session, hello_of("a", 2, 20));
    }
    CU_ASSERT_STRING_EQUAL(did("close"), "");
    accept_session(6, hello_of("a", 2, 20));
    CU_ASSERT_STRING_EQUAL(did("close"), "close a #1 too many sessions with the peer");
    CU_ASSERT_EQUAL(gv_members_find(here, "a")->session->id, 6);
    gv_gossip_closed(here, 6, NULL, true, now);
    CU_ASSERT_EQUAL(gv_members_find(here, "a")->session->id, 5);
    CU_ASSERT_EQUAL(member_named("a")->status, GV_MEMBER_ALIVE);
    end();
}

static void a_restarted_peer_ends_the_sessions_of_its_earlier_start_but_not_the_reverse(void)
{
    struct gv_gossip_hello restarted = hello_of("a", 2, 21);
    restarted.incarnation += 1;
    begin_with("a");
    complete_attempt(2, restarted, 2002);
    complete_attempt(3, hello_of("a", 2, 20), 2002);
    CU_ASSERT_STRING_EQUAL(did("close"), "close a #1 older start of the peer");
    gv_gossip_closed(here, 2, NULL, false, now);
    gv_gossip_closed(here, 3, NULL, true, now);
    CU_ASSERT_EQUAL(member_named("a")->status, GV_MEMBER_ALIVE);
    end();
}

static void a_hello_is_refused_with_its_reason(void)
{
    struct gv_gossip_hello hello = hello_of("a", 2, 20);
    fixture_options.member_max = 2;
    begin_with("");
    hello.incarnation = 0;
    accept_session(1, hello);
    hello.incarnation = WALL_MS + GV_INCARNATION_AHEAD_MAX_MS + 1;
    accept_session(2, hello);
    CU_ASSERT_STRING_EQUAL(did(""), "close a #1 incarnation far ahead of the clock; "
                                    "close a #2 incarnation far ahead of the clock");
    CU_ASSERT_EQUAL(COUNTED(malformed), 2);
    mark();
    hello.incarnation -= 1;
    hello.signature[0] ^= 1;
    accept_session(3, hello);
    CU_ASSERT_STRING_EQUAL(did(""), "mesh.forged a; close a #3 hello that its node did not sign");
    mark();
    hello.signature[0] ^= 1;
    accept_session(4, hello);
    accept_session(5, hello_of("b", 3, 30));
    CU_ASSERT_STRING_EQUAL(did("close"), "close b #5 no room for another member");
    mark();
    accept_session(6, hello_of("a", 9, 90));
    CU_ASSERT_STRING_EQUAL(
        did(""), "mesh.forged a; members a a=alive; close a #6 name belongs to another key");
    CU_ASSERT_EQUAL(gv_sessions_count(here), 1);
    end();
}

static void a_hello_is_the_whole_record_of_its_node(void)
{
    (void)strcpy(fixture_options.http_url, "http://a");
    (void)strcpy(fixture_options.version, "9.9");
    struct gv_gossip_hello hello = hello_of("a", 2, 20);
    hello.ready = true;
    hello.left = true;
    begin_with("");
    accept_session(1, hello);
    struct gv_member member = gv_peer_record(here, "a");
    CU_ASSERT_STRING_EQUAL(member.http_url, "http://a");
    CU_ASSERT_STRING_EQUAL(member.version, "9.9");
    CU_ASSERT_EQUAL(member.status, GV_MEMBER_LEFT);
    CU_ASSERT_EQUAL(member.gossip_addr.port, 2002);
    CU_ASSERT_EQUAL(member.last_contact_ms, now.now_ms);
    CU_ASSERT_TRUE(member.ready);
    CU_ASSERT_TRUE(member.connected);
    end();
}

/* ---- two nodes with one name ---- */

enum {
    OWN_KEY = 1,
    OTHER_KEY = 2
};

/* Does `here` stop when it meets `twin`, which started `later_ms` after it? */
static bool stops_for(bool is_synced, struct gv_gossip_hello twin, int later_ms)
{
    fixture_options.expects_seeds = !is_synced;
    begin_with("");
    twin.incarnation = member_named("here")->incarnation + (uint64_t)later_ms;
    twin.started_ms = twin.started_ms != 0 ? twin.incarnation : 0;
    accept_session(1, twin);
    CU_ASSERT_STRING_EQUAL(did("close"), "close here #1 two nodes of one name");
    bool has_stopped = how_often("node.conflict here") == 1;
    CU_ASSERT_EQUAL(how_often("node.conflict here as a copy"),
                    (has_stopped && twin.identity[0] == OWN_KEY));
    CU_ASSERT_EQUAL(here->stopped, has_stopped);
    if (!has_stopped && twin.identity[0] == OWN_KEY) {
        CU_ASSERT_EQUAL(how_often("mesh.copied"), 1);
        GV_ASSERT_THAT(member_named("here")->incarnation, >, twin.incarnation);
    }
    end();
    return has_stopped;
}

static struct gv_gossip_hello twin_with(int key, bool is_synced, uint64_t boot_id)
{
    struct gv_gossip_hello twin = hello_of("here", (uint8_t)key, boot_id);
    twin.synced = is_synced;
    return twin;
}

static void a_node_without_the_state_stops_for_one_with_it_whichever_is_older(void)
{
    for (int key = OWN_KEY; key <= OTHER_KEY; key++) {
        for (int later_ms = -1; later_ms <= 1; later_ms++) {
            CU_ASSERT_TRUE(stops_for(false, twin_with(key, true, 2), later_ms));
            CU_ASSERT_FALSE(stops_for(true, twin_with(key, false, 2), later_ms));
        }
    }
}

static void among_equals_the_later_start_stops(void)
{
    for (int is_synced = 0; is_synced <= 1; is_synced++) {
        CU_ASSERT_TRUE(stops_for(is_synced, twin_with(OWN_KEY, is_synced, 2), -1));
        CU_ASSERT_FALSE(stops_for(is_synced, twin_with(OWN_KEY, is_synced, 0), 1));
        CU_ASSERT_TRUE(stops_for(is_synced, twin_with(OWN_KEY, is_synced, 0), 0));
        CU_ASSERT_FALSE(stops_for(is_synced, twin_with(OWN_KEY, is_synced, 2), 0));
    }
    CU_ASSERT_TRUE(stops_for(false, twin_with(OTHER_KEY, false, 2), -1));
    CU_ASSERT_FALSE(stops_for(false, twin_with(OTHER_KEY, false, 2), 1));
}

static void another_key_never_stops_a_node_that_has_the_state(void)
{
    CU_ASSERT_FALSE(stops_for(true, twin_with(OTHER_KEY, true, 2), -1));
}

static void a_second_start_of_a_member_is_turned_away_until_the_first_is_suspect(void)
{
    struct gv_gossip_hello copy = hello_of("a", 2, 21);
    copy.incarnation += 1;
    begin_with("a");
    gv_dissemination_stop_piggyback(here);
    accept_session(2, copy);
    CU_ASSERT_STRING_EQUAL(did(""),
                           "ping a; session ping a; members a a=alive; close a #2 name is in use");
    CU_ASSERT_EQUAL(member_named("a")->boot_id, 20);
    report(1, "a", GV_MEMBER_SUSPECT, "b");
    accept_session(3, copy);
    CU_ASSERT_EQUAL(member_named("a")->boot_id, 21);
    end();
}

/* When `here` is ready if it hears of another holder of its name every second, so many times. */
static const char *ready_after_claims(uint32_t count)
{
    fixture_options.expects_seeds = true;
    begin_with("");
    connect_peer("a", 2, 20, 1);
    struct gv_member holder = *member_named("here");
    holder.boot_id = 2;
    holder.incarnation -= 1;
    holder.status = GV_MEMBER_DEAD;
    for (uint32_t second = 0; second < 70; second++) {
        if (second < count) {
            send_record(1, holder, "");
        }
        chat(1);
    }
    const char *time = when("node.synced");
    end();
    return time;
}

static void a_node_waits_up_to_a_minute_for_its_name(void)
{
    CU_ASSERT_STRING_EQUAL(ready_after_claims(0), "5000");
    CU_ASSERT_STRING_EQUAL(ready_after_claims(51), "59000");
    CU_ASSERT_STRING_EQUAL(ready_after_claims(70), "60000");
}

static void a_node_that_has_stopped_only_refuses_sessions(void)
{
    struct gv_gossip_hello twin = older_copy();
    begin_with("a");
    accept_session(2, twin);
    mark();
    accept_session(3, hello_of("b", 3, 30));
    send_position(1, position_of("x", 7, 1), false);
    send_datagram("a", packet_of(MESH__PACKET_KIND__PING, 1, "here"));
    publish_many(1);
    gv_gossip_set_ready(here, true, now);
    set_seed(SEED_PORT);
    advance(10000);
    CU_ASSERT_STRING_EQUAL(did(""), "close b #3 stopped");
    CU_ASSERT_EQUAL(gv_gossip_wake_at(here), GV_NEVER_MS);
    end();
}

static void a_record_of_our_name_elsewhere_is_refuted_once_nobody_answers_there(void)
{
    begin_with("a");
    struct gv_member twin = *member_named("here");
    twin.boot_id = 2;
    twin.incarnation += 5;
    twin.gossip_addr.port = 5000;
    send_record(1, twin, "");
    pass(9999);
    send_record(1, twin, "");
    pass(1);
    send_record(1, twin, "");
    CU_ASSERT_STRING_EQUAL(when("dial here:5000"), "0 10000");
    fail_attempt(5001);
    CU_ASSERT_STRING_EQUAL(did("tell"), "");
    fail_attempt(5000);
    fail_attempt(5000);
    CU_ASSERT_STRING_EQUAL(did("tell"), "tell a here=alive");
    CU_ASSERT_EQUAL(member_named("here")->incarnation, twin.incarnation + 1);
    end();
}

static void another_key_gets_a_name_when_its_holder_has_been_dead_for_a_second(void)
{
    begin_with("ab");
    gv_gossip_closed(here, 1, NULL, false, now);
    report(2, "a", GV_MEMBER_DEAD, "b");
    pass(999);
    accept_session(3, hello_of("a", 9, 90));
    CU_ASSERT_EQUAL(member_named("a")->boot_id, 20);
    pass(1);
    accept_session(4, hello_of("a", 9, 90));
    CU_ASSERT_EQUAL(member_named("a")->boot_id, 90);
    CU_ASSERT_EQUAL(member_named("a")->status, GV_MEMBER_ALIVE);
    CU_ASSERT_STRING_EQUAL(when("member.new_key a"), "1000");
    end();
}

static void another_key_gets_a_name_when_it_answers_at_the_address_of_the_holder(void)
{
    begin_with("a");
    complete_attempt(2, hello_of("a", 9, 90), 2009);
    CU_ASSERT_EQUAL(member_named("a")->boot_id, 20);
    mark();
    complete_attempt(3, hello_of("a", 9, 90), 2002);
    CU_ASSERT_EQUAL(member_named("a")->boot_id, 90);
    CU_ASSERT_STRING_EQUAL(did("close"), "close a #1 its name has a new key");
    end();
}

GV_SUITE("gossip/dialing", GV_CASE(a_new_member_is_dialed_at_once_and_then_about_every_two_seconds),
         GV_CASE(an_attempt_without_an_answer_is_repeated_after_ten_seconds),
         GV_CASE(the_first_three_attempts_at_a_seed_follow_quickly),
         GV_CASE(a_node_has_up_to_256_seeds),
         GV_CASE(a_seed_rests_while_the_node_that_answered_there_is_connected),
         GV_CASE(a_seed_rests_while_a_member_with_its_address_is_connected_or_dialed),
         GV_CASE(a_seed_that_may_be_a_load_balancer_is_dialed_ever_more_rarely),
         GV_CASE(a_node_that_reaches_itself_eight_times_is_ready_and_keeps_looking),
         GV_CASE(a_session_with_this_very_node_is_closed),
         GV_CASE(the_smaller_name_redials_at_once_and_the_larger_one_after_300_ms),
         GV_CASE(a_second_loss_within_two_seconds_is_not_redialed_at_once),
         GV_CASE(a_member_that_is_gone_is_dialed_after_two_seconds),
         GV_CASE(of_two_crossed_sessions_the_smaller_name_keeps_its_outgoing_one),
         GV_CASE(of_two_sessions_that_have_not_crossed_the_younger_one_stays),
         GV_CASE(a_member_has_up_to_four_sessions_and_the_newest_is_used),
         GV_CASE(a_restarted_peer_ends_the_sessions_of_its_earlier_start_but_not_the_reverse),
         GV_CASE(a_hello_is_refused_with_its_reason),
         GV_CASE(a_hello_is_the_whole_record_of_its_node),
         GV_CASE(a_node_without_the_state_stops_for_one_with_it_whichever_is_older),
         GV_CASE(among_equals_the_later_start_stops),
         GV_CASE(another_key_never_stops_a_node_that_has_the_state),
         GV_CASE(a_second_start_of_a_member_is_turned_away_until_the_first_is_suspect),
         GV_CASE(a_node_waits_up_to_a_minute_for_its_name),
         GV_CASE(a_node_that_has_stopped_only_refuses_sessions),
         GV_CASE(a_record_of_our_name_elsewhere_is_refuted_once_nobody_answers_there),
         GV_CASE(another_key_gets_a_name_when_its_holder_has_been_dead_for_a_second),
         GV_CASE(another_key_gets_a_name_when_it_answers_at_the_address_of_the_holder))
