/* The probes of the failure detector, packet by packet. The successor of `here` by name is `v`. */
#include "transcript.h"

static void begin_on_a_lan(struct gv_gossip_detector detector, const char *peers)
{
    begin_with_detector(detector, peers);
    for (size_t i = 0; peers[i] != '\0'; i++) {
        member_named((char[]){peers[i], '\0'})->rtt_us = 500;
    }
}

static void begin_probing(const char *peers)
{
    begin_on_a_lan(gv_gossip_detector_default, peers);
}

/* Only the probes that the test causes are made, and no news ride on them. */
static void begin_without_rounds(const char *peers)
{
    struct gv_gossip_detector detector = gv_gossip_detector_default;
    detector.asks_successor = false;
    detector.random_every = UINT32_MAX;
    begin_on_a_lan(detector, peers);
    gv_dissemination_stop_piggyback(here);
}

static void probe(const char *name)
{
    advance(0);
    gv_detector_probe_now(here, gv_members_find(here, name));
}

/* `from` answers the newest probe of `target`. */
static void answer(const char *from, Mesh__PacketKind kind, const char *target)
{
    char start[32];
    (void)snprintf(start, sizeof start, "ping %s", target);
    send_datagram(from, packet_of(kind, last_line(start)->number, target));
}

/* Rounds of 160 ms, in which every probe is answered at once. */
static void answer_rounds(uint32_t count)
{
    for (uint32_t round = 0; round < count; round++) {
        size_t first = line_count;
        pass(160);
        for (size_t i = first; i < line_count; i++) {
            char name[] = {lines[i].text[5], '\0'};
            if (begins_with(&lines[i], "ping")) {
                send_datagram(name, packet_of(MESH__PACKET_KIND__ACK, lines[i].number, name));
            }
        }
    }
}

static void the_successor_is_probed_in_every_round_and_one_more_in_every_sixth(void)
{
    begin_probing("avw");
    answer_rounds(4);
    CU_ASSERT_STRING_EQUAL(when("ping v"), "160 320 480 640");
    CU_ASSERT_EQUAL(how_often("ping"), 4);
    answer_rounds(13); /* the first round was at the start */
    CU_ASSERT_EQUAL(how_often("ping a"), 1);
    CU_ASSERT_EQUAL(how_often("ping v"), 18);
    CU_ASSERT_EQUAL(how_often("ping w"), 1);
    CU_ASSERT_EQUAL(COUNTED(probes_sent), 20);
    CU_ASSERT_EQUAL(COUNTED(packets_sent), 20 + how_often("check"));
    CU_ASSERT_EQUAL(COUNTED(packets_received), 20);
    CU_ASSERT_EQUAL(COUNTED(probes_failed), 0);
    end();
}

static void behind_a_suspect_successor_the_next_healthy_member_is_probed_too(void)
{
    begin_probing("abvwx");
    report(1, "v", GV_MEMBER_LEFT, "");
    report(1, "w", GV_MEMBER_SUSPECT, "a");
    report(1, "x", GV_MEMBER_SUSPECT, "a");
    pass(159);
    mark();
    pass(1);
    CU_ASSERT_EQUAL(how_often("ping w"), 1);
    CU_ASSERT_EQUAL(how_often("ping a"), 1);
    CU_ASSERT_EQUAL(how_often("ping"), 2);
    end();
}

static void an_unanswered_probe_goes_over_the_session_and_to_three_helpers_and_fails(void)
{
    begin_probing("abcdv");
    pass(319);
    CU_ASSERT_STRING_EQUAL(when("session ping v"), "210");
    CU_ASSERT_STRING_EQUAL(when("ask"), "210 210 210");
    GV_ASSERT_CONTAINS(last_line("ask")->text, "about v");
    CU_ASSERT_EQUAL(last_line("ask")->number, last_line("ping v")->number);
    CU_ASSERT_EQUAL(last_line("session ping")->number, last_line("ping v")->number);
    pass(1);
    CU_ASSERT_STRING_EQUAL(when("member.suspect v"), "320");
    CU_ASSERT_EQUAL(COUNTED(probes_failed), 1);
    end();
}

static void only_other_members_that_are_alive_and_have_an_address_help(void)
{
    begin_without_rounds("abv");
    introduce(1, "nowhere", 7);
    member_named("nowhere")->gossip_addr = (struct gv_addr){0};
    report(1, "b", GV_MEMBER_SUSPECT, "a");
    answer("b", MESH__PACKET_KIND__ACK, "b");
    probe("v");
    pass(50);
    CU_ASSERT_EQUAL(how_often("ask a about v"), 1);
    CU_ASSERT_EQUAL(how_often("ask"), 1);
    end();
}

static void silence_counts_from_the_probe_that_failed(void)
{
    begin_without_rounds("v");
    probe("v");
    pass(3000);
    CU_ASSERT_STRING_EQUAL(when("member.suspect v"), "160");
    CU_ASSERT_STRING_EQUAL(when("member.dead v"), "2130");
    CU_ASSERT_EQUAL(gv_detector_health_score(here), 0); /* there was no helper to be heard */
    end();
}

static void an_answer_through_a_helper_ends_the_probe_and_is_no_round_trip(void)
{
    begin_without_rounds("av");
    probe("v");
    pass(60);
    answer("a", MESH__PACKET_KIND__ACK, "v");
    pass(500);
    CU_ASSERT_EQUAL(COUNTED(probes_failed), 0);
    CU_ASSERT_EQUAL(member_named("v")->rtt_us, 500);
    CU_ASSERT_EQUAL(member_named("a")->rtt_us, 500);
    end();
}

static void an_answer_with_another_number_or_target_does_not_count(void)
{
    begin_without_rounds("av");
    probe("v");
    uint64_t number = last_line("ping v")->number;
    send_datagram("v", packet_of(MESH__PACKET_KIND__ACK, number + 1, "v"));
    send_datagram("v", packet_of(MESH__PACKET_KIND__ACK, number - 1, "v"));
    send_datagram("a", packet_of(MESH__PACKET_KIND__ACK, number, "a"));
    pass(160);
    CU_ASSERT_EQUAL(member_named("v")->status, GV_MEMBER_SUSPECT);
    end();
}

static uint32_t rtt_us_after(uint64_t ms)
{
    probe("v");
    pass(ms);
    answer("v", MESH__PACKET_KIND__ACK, "v");
    pass(200);
    return member_named("v")->rtt_us;
}

static void the_round_trip_is_a_moving_average_of_eight(void)
{
    begin_without_rounds("v");
    member_named("v")->rtt_us = 0;
    CU_ASSERT_EQUAL(rtt_us_after(0), 500);
    CU_ASSERT_EQUAL(rtt_us_after(100), (7 * 500 + 100000) / 8);
    end();
}

static void the_round_trip_begins_anew_when_the_way_has_changed(void)
{
    begin_without_rounds("v");
    probe("v");
    uint64_t number = last_line("ping v")->number;
    pass(500); /* it has failed, and so has the probe of the suspect */
    send_datagram("v", packet_of(MESH__PACKET_KIND__ACK, number, "v"));
    CU_ASSERT_EQUAL(member_named("v")->rtt_us, 500000);
    pass(100);
    CU_ASSERT_EQUAL(rtt_us_after(84), (7 * 500000 + 84000) / 8);
    CU_ASSERT_EQUAL(rtt_us_after(70), 70000);
    end();
}

static void an_ack_after_a_pause_is_no_round_trip(void)
{
    begin_without_rounds("v");
    probe("v");
    uint64_t number = last_line("ping v")->number;
    pass(601);
    send_datagram("v", packet_of(MESH__PACKET_KIND__ACK, number, "v"));
    CU_ASSERT_EQUAL(member_named("v")->rtt_us, 500);
    end();
}

static void without_datagrams_the_session_shows_the_round_trip(void)
{
    Mesh__Member self;
    Mesh__Address addr;
    begin_probing("v");
    member_named("v")->rtt_us = 0;
    pass(210);
    Mesh__Packet ack = packet_of(MESH__PACKET_KIND__ACK, last_line("session ping")->number, "v");
    gv_codec_member_out(member_named("v"), "", &addr, &self);
    ack.self = &self;
    pass(180);
    send(1, &GV_MESSAGE(PACKET, packet, &ack));
    CU_ASSERT_EQUAL(member_named("v")->rtt_us, 180000);
    end();
}

/* When a silent member is probed by helpers, suspect and dead. */
static const char *timeouts_with_rtt(uint32_t rtt_us)
{
    static char times[64];
    begin_without_rounds("av");
    member_named("v")->rtt_us = rtt_us;
    probe("v");
    pass(rtt_us / 500 < 50 ? 50 : rtt_us < 300000 ? rtt_us / 500 : 600);
    uint64_t asked_ms = last_line("ask")->at_ms;
    answer("a", MESH__PACKET_KIND__NACK, "v");
    pass(7000);
    (void)snprintf(times, sizeof times, "%" PRIu64 " %" PRIu64 " %" PRIu64, asked_ms,
                   last_line("member.suspect v")->at_ms, last_line("member.dead v")->at_ms);
    end();
    return times;
}

static void timeouts_follow_the_round_trip_up_to_300_ms(void)
{
    CU_ASSERT_STRING_EQUAL(timeouts_with_rtt(500), "50 160 4260");
    CU_ASSERT_STRING_EQUAL(timeouts_with_rtt(25000), "50 160 4260");
    CU_ASSERT_STRING_EQUAL(timeouts_with_rtt(100000), "200 600 4700");
    CU_ASSERT_STRING_EQUAL(timeouts_with_rtt(300000), "600 1800 5900");
    CU_ASSERT_STRING_EQUAL(timeouts_with_rtt(400000), "600 1800 5900");
}

static void the_first_probe_of_a_member_waits_longer_but_delays_no_death(void)
{
    CU_ASSERT_STRING_EQUAL(timeouts_with_rtt(0), "50 460 4260");
}

static void a_node_doubts_its_own_health_only_if_no_helper_answers(void)
{
    begin_without_rounds("avw");
    probe("v");
    pass(100);
    answer("a", MESH__PACKET_KIND__NACK, "v");
    pass(250); /* the next probe fails too, but that of a suspect proves nothing */
    CU_ASSERT_EQUAL(COUNTED(probes_failed), 2);
    CU_ASSERT_EQUAL(gv_detector_health_score(here), 0);
    probe("w");
    pass(160);
    CU_ASSERT_EQUAL(gv_detector_health_score(here), 1);
    end();
}

static void be_suspected(void)
{
    Mesh__Packet ping = packet_of(MESH__PACKET_KIND__PING, 1, "here");
    ping.opinion = MESH__STATUS__SUSPECT;
    ping.opinion_incarnation = member_named("here")->incarnation;
    send_datagram("a", ping);
}

static void each_refutation_raises_the_health_score_up_to_7_and_each_answer_lowers_it(void)
{
    begin_without_rounds("av");
    uint64_t incarnation = member_named("here")->incarnation;
    for (uint32_t i = 1; i <= 8; i++) {
        be_suspected();
        CU_ASSERT_EQUAL(gv_detector_health_score(here), i < 7 ? i : 7);
        CU_ASSERT_EQUAL(member_named("here")->incarnation, incarnation + i);
    }
    CU_ASSERT_EQUAL(COUNTED(refutations), 8);
    CU_ASSERT_EQUAL(how_often("tell v here=alive"), 8);
    (void)rtt_us_after(0);
    CU_ASSERT_EQUAL(gv_detector_health_score(here), 6);
    end();
}

static void the_health_score_stretches_the_timeouts_of_a_probe(void)
{
    begin_without_rounds("av");
    be_suspected();
    be_suspected();
    probe("v");
    pass(480);
    CU_ASSERT_STRING_EQUAL(when("ask"), "150");
    CU_ASSERT_STRING_EQUAL(when("member.suspect v"), "480");
    end();
}

static void a_ping_is_answered_the_way_that_it_came(void)
{
    Mesh__Member self;
    Mesh__Address addr;
    Mesh__Packet ping = packet_of(MESH__PACKET_KIND__PING, 77, "here");
    begin_without_rounds("a");
    pass(10);
    send_datagram("a", ping);
    CU_ASSERT_EQUAL(last_line("ack a about here")->number, 77);
    CU_ASSERT_EQUAL(member_named("a")->last_contact_ms, now.now_ms);
    mark();
    gv_codec_member_out(member_named("a"), "", &addr, &self);
    ping.self = &self;
    send(1, &GV_MESSAGE(PACKET, packet, &ping));
    CU_ASSERT_STRING_EQUAL(did(""), "session ack a about here");
    end();
}

static void a_packet_with_the_record_of_another_node_is_malformed(void)
{
    Mesh__Member self;
    Mesh__Address addr;
    Mesh__Packet ping = packet_of(MESH__PACKET_KIND__PING, 77, "here");
    begin_without_rounds("ab");
    send_datagram("here", ping);
    gv_codec_member_out(member_named("b"), "", &addr, &self);
    ping.self = &self;
    send_datagram("a", ping);
    CU_ASSERT_EQUAL(COUNTED(malformed), 2);
    CU_ASSERT_STRING_EQUAL(did(""), "");
    end();
}

static void ask(const char *asker, const char *target)
{
    send_datagram(asker, packet_of(MESH__PACKET_KIND__PING_REQ, 77, target));
}

static void a_helper_passes_the_answer_on_under_the_number_of_the_asker(void)
{
    begin_without_rounds("av");
    ask("a", "v");
    answer("v", MESH__PACKET_KIND__ACK, "v");
    pass(200);
    CU_ASSERT_STRING_EQUAL(did(""), "ping v; ack a about v");
    CU_ASSERT_EQUAL(last_line("ack")->number, 77);
    end();
}

static void a_helper_reports_a_timeout_and_suspects_nobody(void)
{
    begin_without_rounds("abv");
    ask("a", "v");
    pass(500);
    CU_ASSERT_STRING_EQUAL(did(""), "ping v; session ping v; nack a about v");
    CU_ASSERT_STRING_EQUAL(when("nack"), "50");
    CU_ASSERT_EQUAL(COUNTED(probes_failed), 0);
    end();
}

static void a_helper_makes_one_probe_for_each_asker_and_target_and_16_in_all(void)
{
    begin_without_rounds("abcdef");
    ask("a", "a");
    ask("a", "here");
    ask("a", "unknown");
    CU_ASSERT_EQUAL(how_often("ping"), 0);
    probe("b");
    ask("a", "b");
    ask("a", "b");
    ask("c", "b");
    ask("a", "c");
    CU_ASSERT_EQUAL(how_often("ping"), 1 + 3);
    for (int pair = 0; pair < 36; pair++) {
        ask((char[]){(char)('a' + pair / 6), '\0'}, (char[]){(char)('a' + pair % 6), '\0'});
    }
    CU_ASSERT_EQUAL(how_often("ping"), 1 + 16);
    end();
}

static void urgent_probes_of_a_member_are_100_ms_apart(void)
{
    begin_without_rounds("v");
    probe("v");
    pass(99);
    probe("v");
    pass(1);
    probe("v");
    CU_ASSERT_STRING_EQUAL(when("ping v"), "0 100");
    CU_ASSERT_STRING_EQUAL(when("session ping v"), "0 50 100");
    end();
}

static size_t mutes_after(uint64_t late_ms, int64_t jump_ms)
{
    begin_without_rounds("v");
    now.wall_ms += 160 + late_ms + (uint64_t)jump_ms;
    now.now_ms += 160 + late_ms;
    send_nothing(1);
    advance(0);
    size_t count = how_often("detector.muted here");
    if (count > 0) {
        CU_ASSERT_EQUAL(last_line("detector.muted")->number,
                        jump_ms != 0 ? GV_LOG_WARN : GV_LOG_INFO);
    }
    end();
    return count;
}

static void a_lag_of_over_100_ms_or_a_jump_of_over_a_second_mutes_once(void)
{
    CU_ASSERT_EQUAL(mutes_after(100, 0), 0);
    CU_ASSERT_EQUAL(mutes_after(101, 0), 1);
    CU_ASSERT_EQUAL(mutes_after(0, 1000), 0);
    CU_ASSERT_EQUAL(mutes_after(0, -1000), 0);
    CU_ASSERT_EQUAL(mutes_after(0, -1001), 1);
    CU_ASSERT_EQUAL(mutes_after(0, 1001), 1);
}

static void a_muted_node_drops_its_probes_and_suspects_nobody_for_a_second(void)
{
    begin_without_rounds("uvw");
    probe("v");
    now.wall_ms += 5000;
    advance(0);
    pass(839);
    CU_ASSERT_EQUAL(COUNTED(probes_failed), 0);
    probe("v");
    pass(1);
    probe("w");
    gv_gossip_closed(here, 1, NULL, true, now);
    CU_ASSERT_EQUAL(member_named("u")->status, GV_MEMBER_ALIVE);
    pass(160);
    CU_ASSERT_EQUAL(member_named("v")->status, GV_MEMBER_ALIVE);
    CU_ASSERT_STRING_EQUAL(when("member.suspect w"), "1000");
    end();
}

static void a_changed_record_rides_on_four_datagrams_but_not_to_its_own_member(void)
{
    begin_without_rounds("a");
    introduce(1, "x", 7);
    send_datagram("x", packet_of(MESH__PACKET_KIND__PING, 1, "here"));
    for (int i = 0; i < 6; i++) {
        send_datagram("a", packet_of(MESH__PACKET_KIND__PING, 1, "here"));
    }
    CU_ASSERT_STRING_EQUAL(did("ack x"), "ack x about here");
    CU_ASSERT_EQUAL(how_often("ack a about here x=alive"), 4);
    end();
}

static void a_node_that_leaves_tells_all_active_members_and_then_is_silent(void)
{
    begin_probing("abv");
    report(1, "b", GV_MEMBER_LEFT, "");
    report(1, "v", GV_MEMBER_SUSPECT, "a");
    gv_gossip_set_ready(here, true, now);
    uint64_t incarnation = member_named("here")->incarnation;
    mark();
    gv_gossip_leave(here, now);
    CU_ASSERT_STRING_EQUAL(did("tell a"), "tell a here=left");
    CU_ASSERT_EQUAL(how_often("ping a") + how_often("ping v"), 2);
    CU_ASSERT_EQUAL(how_often("ping"), 2);
    mark();
    now.wall_ms += 5000; /* a jump of its clock no longer matters */
    gv_gossip_leave(here, now);
    gv_gossip_set_ready(here, true, now);
    gv_gossip_compare(here, now);
    be_suspected();
    gv_gossip_closed(here, 1, NULL, true, now);
    advance(10000);
    CU_ASSERT_STRING_EQUAL(did(""), "");
    CU_ASSERT_EQUAL(gv_gossip_wake_at(here), GV_NEVER_MS);
    CU_ASSERT_EQUAL(member_named("here")->incarnation, incarnation + 1);
    CU_ASSERT_FALSE(member_named("here")->ready);
    end();
}

GV_SUITE("gossip/probes",
         GV_CASE(the_successor_is_probed_in_every_round_and_one_more_in_every_sixth),
         GV_CASE(behind_a_suspect_successor_the_next_healthy_member_is_probed_too),
         GV_CASE(an_unanswered_probe_goes_over_the_session_and_to_three_helpers_and_fails),
         GV_CASE(only_other_members_that_are_alive_and_have_an_address_help),
         GV_CASE(silence_counts_from_the_probe_that_failed),
         GV_CASE(an_answer_through_a_helper_ends_the_probe_and_is_no_round_trip),
         GV_CASE(an_answer_with_another_number_or_target_does_not_count),
         GV_CASE(the_round_trip_is_a_moving_average_of_eight),
         GV_CASE(the_round_trip_begins_anew_when_the_way_has_changed),
         GV_CASE(an_ack_after_a_pause_is_no_round_trip),
         GV_CASE(without_datagrams_the_session_shows_the_round_trip),
         GV_CASE(timeouts_follow_the_round_trip_up_to_300_ms),
         GV_CASE(the_first_probe_of_a_member_waits_longer_but_delays_no_death),
         GV_CASE(a_node_doubts_its_own_health_only_if_no_helper_answers),
         GV_CASE(each_refutation_raises_the_health_score_up_to_7_and_each_answer_lowers_it),
         GV_CASE(the_health_score_stretches_the_timeouts_of_a_probe),
         GV_CASE(a_ping_is_answered_the_way_that_it_came),
         GV_CASE(a_packet_with_the_record_of_another_node_is_malformed),
         GV_CASE(a_helper_passes_the_answer_on_under_the_number_of_the_asker),
         GV_CASE(a_helper_reports_a_timeout_and_suspects_nobody),
         GV_CASE(a_helper_makes_one_probe_for_each_asker_and_target_and_16_in_all),
         GV_CASE(urgent_probes_of_a_member_are_100_ms_apart),
         GV_CASE(a_lag_of_over_100_ms_or_a_jump_of_over_a_second_mutes_once),
         GV_CASE(a_muted_node_drops_its_probes_and_suspects_nobody_for_a_second),
         GV_CASE(a_changed_record_rides_on_four_datagrams_but_not_to_its_own_member),
         GV_CASE(a_node_that_leaves_tells_all_active_members_and_then_is_silent))
