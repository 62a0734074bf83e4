/* Requests for logs and node states that other nodes have announced. `x` has no session here. */
#include "transcript.h"

#define X 7 /* its boot id */

static void begin_with_x(const char *peers)
{
    begin_with(peers);
    introduce(1, "x", X);
    pass(30); /* so that no other timer is due at the same time */
    mark();
}

static void announce_log(uint64_t session, uint64_t boot_id, uint64_t applied)
{
    Mesh__Announce announce = MESH__ANNOUNCE__INIT;
    announce.logs = &boot_id;
    announce.applied = &applied;
    announce.n_logs = announce.n_applied = 1;
    send(session, &GV_MESSAGE(ANNOUNCE, announce, &announce));
}

static void announce_state(uint64_t session, uint64_t boot_id, uint64_t sequence)
{
    Mesh__Announce announce = MESH__ANNOUNCE__INIT;
    announce.sayers = &boot_id;
    announce.said = &sequence;
    announce.n_sayers = announce.n_said = 1;
    send(session, &GV_MESSAGE(ANNOUNCE, announce, &announce));
}

static void send_state_of_x(uint64_t session, uint64_t boot_id, uint64_t sequence)
{
    Mesh__Message *message = gv_peer_node_state(sequence, NULL, 0);
    message->node_state->node = gv_record_text("x");
    message->node_state->boot_id = boot_id;
    message->node_state->whole = true;
    send(session, message);
}

static uint64_t sequence_of_x(void)
{
    return gv_members_find(here, "x")->records.sequence;
}

static void an_announced_log_is_requested_after_100_ms_and_six_times_at_most(void)
{
    begin_with_x("a");
    announce_log(1, X, 3);
    chat(5);
    CU_ASSERT_STRING_EQUAL(when("range a 7:1-3"), "100 600 1100 1600 2100 2600");
    CU_ASSERT_EQUAL(COUNTED(ranges_pulled), 6);
    CU_ASSERT_STRING_EQUAL(did("digest a live"), "");
    mark();
    announce_log(1, X, 2);
    pass(100);
    CU_ASSERT_STRING_EQUAL(when("range a 7:1-2"), "100");
    end();
}

static void the_nodes_that_announced_a_log_are_asked_in_turn_for_the_most_that_any_has(void)
{
    begin_with_x("abc");
    announce_log(1, X, 3);
    announce_log(1, X, 3);
    announce_log(2, X, 5);
    announce_log(3, X, 4);
    pass(1100);
    CU_ASSERT_STRING_EQUAL(did("range"), "range a 7:1-5; range b 7:1-5; range c 7:1-5");
    mark();
    gv_gossip_closed(here, 1, NULL, false, now);
    pass(500);
    CU_ASSERT_STRING_EQUAL(did("range"), "range b 7:1-5");
    end();
}

static void a_fourth_source_replaces_one_of_three(void)
{
    begin_with_x("abc");
    join("d", 100);
    for (size_t i = 0; i < 4; i++) {
        announce_log((uint64_t[]){1, 2, 3, 100}[i], X, 3);
    }
    pass(1100);
    CU_ASSERT_EQUAL(how_often("range"), 3);
    CU_ASSERT_EQUAL(how_often("range d"), 1);
    end();
}

static void each_log_has_its_own_times(void)
{
    begin_with_x("a");
    introduce(1, "y", 8);
    announce_log(1, X, 1);
    pass(150);
    announce_log(1, 8, 1);
    pass(700);
    CU_ASSERT_STRING_EQUAL(when("range a 7"), "100 600");
    CU_ASSERT_STRING_EQUAL(when("range a 8"), "250 750");
    end();
}

static void only_the_gap_is_requested_and_nothing_once_the_log_is_complete(void)
{
    begin_with_x("a");
    announce_log(1, X, 6);
    pass(100);
    send_operations(1, "x", X, 1, 1);
    send_operations(1, "x", X, 4, 5);
    pass(500);
    send_operations(1, "x", X, 2, 3);
    pass(500);
    send_operations(1, "x", X, 6, 6);
    announce_log(1, X, 6);
    pass(1000);
    CU_ASSERT_STRING_EQUAL(did("range"), "range a 7:1-6; range a 7:2-3; range a 7:6-6");
    end();
}

static void a_gap_that_nobody_fills_makes_the_node_compare_live_sets(void)
{
    begin_with_x("a");
    announce_log(1, X, 6);
    pass(100);
    send_operations(1, "x", X, 4, 6);
    chat(3);
    CU_ASSERT_STRING_EQUAL(did("digest a live"), "");
    chat(2);
    CU_ASSERT_EQUAL(how_often("digest a live demand"), 1);
    end();
}

static void nothing_is_pulled_of_unknown_nodes_of_peers_or_of_this_node(void)
{
    begin_with_x("ab");
    for (size_t i = 0; i < 3; i++) {
        announce_log(1, (uint64_t[]){99, 30, 1}[i], 3);
        announce_state(1, (uint64_t[]){99, 30, 1}[i], 3);
    }
    pass(900);
    CU_ASSERT_STRING_EQUAL(did(""), "mesh.forged here");
    end();
}

static void the_log_of_a_third_node_is_taken_only_from_who_was_asked_in_the_last_ten_seconds(void)
{
    fixture_options.digest_interval_ms = 60000; /* so that it asks for no detour */
    begin_with_x("ab");
    send_operations(1, "x", X, 1, 1);
    announce_log(1, X, 1);
    send_operations(1, "x", X, 1, 1); /* it has not been asked yet */
    pass(100);
    send_operations(2, "x", X, 1, 1);
    send_operations(2, "b", X, 1, 1);
    send_operations(2, "x", 30, 1, 1);
    CU_ASSERT_EQUAL(COUNTED(forged), 5);
    CU_ASSERT_EQUAL(COUNTED(operations_applied), 0);
    send_operations(1, "x", X, 1, 1);
    pass(9999);
    send_operations(1, "x", X, 2, 2);
    pass(1);
    send_operations(1, "x", X, 3, 3);
    CU_ASSERT_EQUAL(gv_peer_record(here, "x").applied, 2);
    end();
}

static void from_25_members_on_any_session_may_bring_any_log(void)
{
    begin_with_x("a");
    grow_to(24);
    send_operations(1, "x", X, 1, 1);
    CU_ASSERT_EQUAL(COUNTED(operations_applied), 0);
    introduce(1, "y", 8);
    send_operations(1, "x", X, 1, 1);
    send_operations(1, "here", 1, 1, 2);
    send_state_of_x(1, X, 4);
    CU_ASSERT_EQUAL(COUNTED(operations_applied), 1);
    CU_ASSERT_EQUAL(COUNTED(operations_duplicate), 2);
    CU_ASSERT_EQUAL(sequence_of_x(), 4);
    end();
}

static void a_snapshot_reaches_back_to_every_log_that_is_being_pulled(void)
{
    char expected[64];
    struct gv_peer_batch old = {
        .origin = "x", .boot_id = X, .first = 1, .count = 1, .stamp = STAMP_NOW - 1000};
    begin_with_x("a");
    send_operations(1, "a", 20, 1, 1);
    announce_log(1, X, 2);
    pass(100);
    CU_ASSERT_EQUAL(gv_peer_deliver_batch(here, 1, old, now), GV_OK);
    send_range_gone(1, 20);
    (void)snprintf(expected, sizeof expected, "snapshot a since %u", STAMP_NOW - 1000 - 120);
    CU_ASSERT_STRING_EQUAL(did("snapshot"), expected);
    end();
}

static void an_announced_state_is_requested_after_300_ms_and_six_times_at_most(void)
{
    begin_with_x("a");
    announce_state(1, X, 3);
    pass(299);
    announce_state(1, X, 3);
    CU_ASSERT_STRING_EQUAL(did("request"), "");
    pass(1);
    CU_ASSERT_STRING_EQUAL(did("request"), "request a 7");
    pass(1999);
    CU_ASSERT_EQUAL(how_often("request"), 1);
    pass(301);
    CU_ASSERT_EQUAL(how_often("request"), 2);
    chat(16);
    CU_ASSERT_EQUAL(how_often("request"), 6);
    announce_state(1, X, 3);
    pass(300);
    CU_ASSERT_EQUAL(how_often("request"), 7);
    end();
}

static void a_state_is_requested_until_all_that_was_announced_has_come(void)
{
    begin_with_x("ab");
    announce_state(1, X, 3);
    announce_state(2, X, 2);
    pass(300);
    send_state_of_x(2, X, 2);
    chat(3);
    send_state_of_x(2, X, 3);
    announce_state(1, X, 3);
    chat(5);
    CU_ASSERT_STRING_EQUAL(did("request"), "request b 7; request b 7");
    end();
}

static void the_state_of_a_third_node_is_taken_only_from_who_was_asked_in_the_last_ten_seconds(void)
{
    fixture_options.digest_interval_ms = 60000; /* so that it asks for no detour */
    begin_with_x("ab");
    announce_state(1, X, 1);
    send_state_of_x(1, X, 1);
    pass(300);
    send_state_of_x(2, X, 1);
    send_state_of_x(1, X + 1, 1); /* that of another start is only dropped */
    CU_ASSERT_EQUAL(COUNTED(forged), 2);
    CU_ASSERT_EQUAL(sequence_of_x(), 0);
    send_state_of_x(1, X, 1);
    pass(9999);
    send_state_of_x(1, X, 2);
    pass(1);
    send_state_of_x(1, X, 3);
    CU_ASSERT_EQUAL(sequence_of_x(), 2);
    end();
}

static void the_state_of_a_dead_node_is_requested_only_when_it_is_alive_again(void)
{
    begin_with_x("a");
    report(1, "x", GV_MEMBER_DEAD, "a");
    announce_state(1, X, 3);
    pass(500);
    send_state_of_x(1, X, 3);
    CU_ASSERT_EQUAL(sequence_of_x(), 0);
    member_named("x")->incarnation -= 1;
    introduce(1, "x", X);
    CU_ASSERT_STRING_EQUAL(when("request a 7"), "500");
    end();
}

static void what_was_announced_of_a_state_is_void_when_its_node_restarts(void)
{
    begin_with_x("a");
    announce_state(1, X, 3);
    introduce(1, "x", X + 1);
    pass(500);
    CU_ASSERT_STRING_EQUAL(did("request"), "");
    end();
}

static void a_range_of_another_log_is_served_from_the_cache_or_is_gone(void)
{
    begin_with("ab");
    send_operations(1, "a", 20, 1, 2);
    send_operations(1, "a", 20, 3, 3);
    request_range(2, 20, 2, 9);
    request_range(2, 99, 1, 1);
    CU_ASSERT_STRING_EQUAL(did(""), "batch b a:1-2; batch b a:3-3");
    CU_ASSERT_EQUAL(COUNTED(ranges_sent), 2);
    gv_origin_raise(gv_vector_find(&here->vector, "a", 20), 4); /* as by a snapshot */
    send_operations(1, "a", 20, 5, 5);
    mark();
    request_range(2, 20, 3, 3);
    request_range(2, 20, 5, 5);
    request_range(2, 20, 4, 5);
    CU_ASSERT_STRING_EQUAL(did(""),
                           "batch b a:3-3; batch b a:5-5; batch b a:5-5; gone b 20 oldest 0");
    mark();
    gv_gossip_queued(here, 2, here->options.session_queue_bytes);
    request_range(2, 20, 3, 3);
    CU_ASSERT_STRING_EQUAL(did(""), "");
    end();
}

GV_SUITE(
    "gossip/pull", GV_CASE(an_announced_log_is_requested_after_100_ms_and_six_times_at_most),
    GV_CASE(the_nodes_that_announced_a_log_are_asked_in_turn_for_the_most_that_any_has),
    GV_CASE(a_fourth_source_replaces_one_of_three), GV_CASE(each_log_has_its_own_times),
    GV_CASE(only_the_gap_is_requested_and_nothing_once_the_log_is_complete),
    GV_CASE(a_gap_that_nobody_fills_makes_the_node_compare_live_sets),
    GV_CASE(nothing_is_pulled_of_unknown_nodes_of_peers_or_of_this_node),
    GV_CASE(the_log_of_a_third_node_is_taken_only_from_who_was_asked_in_the_last_ten_seconds),
    GV_CASE(from_25_members_on_any_session_may_bring_any_log),
    GV_CASE(a_snapshot_reaches_back_to_every_log_that_is_being_pulled),
    GV_CASE(an_announced_state_is_requested_after_300_ms_and_six_times_at_most),
    GV_CASE(a_state_is_requested_until_all_that_was_announced_has_come),
    GV_CASE(the_state_of_a_third_node_is_taken_only_from_who_was_asked_in_the_last_ten_seconds),
    GV_CASE(the_state_of_a_dead_node_is_requested_only_when_it_is_alive_again),
    GV_CASE(what_was_announced_of_a_state_is_void_when_its_node_restarts),
    GV_CASE(a_range_of_another_log_is_served_from_the_cache_or_is_gone))
