/* What a member record changes here, and when members and their logs are forgotten. */
#include "transcript.h"

static char changes[LINE_BYTES];

static void member_changed(void *owner, const struct gv_member *member)
{
    size_t len = strlen(changes);
    (void)owner;
    (void)snprintf(changes + len, sizeof changes - len, "%s%s %s%s %" PRIu64, len > 0 ? "; " : "",
                   member->name, gv_member_status_name(member->status),
                   member->connected ? " connected" : "", member->applied);
}

/* The member itself has raised its incarnation. */
static void renew(const char *name, enum gv_member_status status)
{
    struct gv_member member = *member_named(name);
    member.incarnation += 1;
    member.status = status;
    send_record(1, member, "");
}

static void every_change_of_status_is_logged_once_and_told_to_the_store(void)
{
    begin_with("a");
    here->store.member_changed = member_changed;
    changes[0] = '\0';
    introduce(1, "x", 7);
    renew("x", GV_MEMBER_ALIVE);
    report(1, "x", GV_MEMBER_SUSPECT, "a");
    report(1, "x", GV_MEMBER_DEAD, "a");
    renew("x", GV_MEMBER_DEAD);
    renew("x", GV_MEMBER_ALIVE);
    renew("x", GV_MEMBER_LEFT);
    CU_ASSERT_EQUAL(gv_gossip_forget_member(here, "x", now), GV_OK);
    CU_ASSERT_STRING_EQUAL(did("member."), "member.alive x; member.suspect x; member.dead x; "
                                           "member.alive x; member.left x; member.forgotten x");
    CU_ASSERT_STRING_EQUAL(changes, "x alive 0; x alive 0; x suspect 0; x dead 0; x dead 0; "
                                    "x alive 0; x left 0; x left 0");
    CU_ASSERT_EQUAL(last_line("member.alive")->number, GV_LOG_INFO);
    CU_ASSERT_EQUAL(last_line("member.suspect")->number, GV_LOG_WARN);
    CU_ASSERT_EQUAL(last_line("member.dead")->number, GV_LOG_WARN);
    CU_ASSERT_EQUAL(last_line("member.left")->number, GV_LOG_INFO);
    CU_ASSERT_EQUAL(COUNTED(deaths), 1);
    end();
}

static void the_store_is_told_of_sessions_and_of_this_nodes_own_verdicts(void)
{
    begin_with("a");
    here->store.member_changed = member_changed;
    changes[0] = '\0';
    send_operations(1, "a", 20, 1, 2);
    gv_gossip_closed(here, 1, NULL, true, now);
    pass(750);
    connect_peer("a", 2, 20, 2);
    CU_ASSERT_STRING_EQUAL(changes, "a alive 2; a suspect 2; a dead 2; a dead connected 2");
    end();
}

static void only_suspect_and_dead_members_count_as_lost_until_they_are_forgotten(void)
{
    struct gv_member members[3];
    begin_with("a");
    introduce(1, "x", 7);
    CU_ASSERT_FALSE(gv_gossip_has_lost_member(here));
    report(1, "x", GV_MEMBER_SUSPECT, "a");
    CU_ASSERT_TRUE(gv_gossip_has_lost_member(here));
    CU_ASSERT_EQUAL(gv_gossip_active(here), 3);
    CU_ASSERT_EQUAL(gv_gossip_forget_member(here, "x", now), GV_EREFUSED);
    report(1, "x", GV_MEMBER_DEAD, "a");
    CU_ASSERT_TRUE(gv_gossip_has_lost_member(here));
    CU_ASSERT_EQUAL(gv_gossip_active(here), 2);
    CU_ASSERT_EQUAL(gv_gossip_forget_member(here, "x", now), GV_OK);
    CU_ASSERT_EQUAL(gv_gossip_forget_member(here, "x", now), GV_ENOTFOUND);
    CU_ASSERT_FALSE(gv_gossip_has_lost_member(here));
    renew("a", GV_MEMBER_LEFT);
    CU_ASSERT_FALSE(gv_gossip_has_lost_member(here));
    CU_ASSERT_EQUAL(gv_gossip_members(here, members, 3), 2);
    CU_ASSERT_EQUAL(gv_gossip_members(here, members, 1), 1);
    end();
}

static void an_accusation_needs_no_signature_and_changes_only_the_status(void)
{
    begin_with("ab");
    struct gv_member forged = *member_named("a");
    forged.signature[0] ^= 1;
    forged.gossip_addr.port = 9;
    forged.status = GV_MEMBER_SUSPECT;
    send_record(2, forged, "b");
    CU_ASSERT_EQUAL(COUNTED(forged), 0);
    forged.status = GV_MEMBER_LEFT;
    send_record(2, forged, "b");
    forged.status = GV_MEMBER_DEAD;
    forged.boot_id += 1;
    send_record(2, forged, "b");
    forged.boot_id -= 1;
    forged.incarnation += 1;
    send_record(2, forged, "b");
    forged.name[0] = 'x';
    send_record(2, forged, "b");
    CU_ASSERT_EQUAL(COUNTED(forged), 4);
    CU_ASSERT_EQUAL(gv_members_count(here), 3);
    CU_ASSERT_EQUAL(member_named("a")->status, GV_MEMBER_SUSPECT);
    CU_ASSERT_EQUAL(member_named("a")->gossip_addr.port, 2002);
    end();
}

static void a_reported_death_of_a_connected_member_counts_only_for_another_start(void)
{
    begin_with("abc");
    report(1, "b", GV_MEMBER_DEAD, "a");
    report(1, "b", GV_MEMBER_DEAD, "c");
    CU_ASSERT_EQUAL(member_named("b")->status, GV_MEMBER_SUSPECT);
    connect_peer("c", 4, 39, 4); /* a start that passes for an earlier one */
    struct gv_member restarted = *member_named("c");
    restarted.boot_id = 39;
    restarted.incarnation += 1;
    restarted.status = GV_MEMBER_DEAD;
    send_record(1, restarted, "a");
    CU_ASSERT_EQUAL(member_named("c")->status, GV_MEMBER_DEAD);
    CU_ASSERT_EQUAL(gv_sessions_count(here), 2);
    end();
}

static void a_restart_forgets_the_round_trip_and_is_dialed_at_once(void)
{
    begin_with("ab");
    member_named("b")->rtt_us = 700;
    renew("b", GV_MEMBER_ALIVE);
    CU_ASSERT_EQUAL(member_named("b")->rtt_us, 700);
    struct gv_member restarted = *member_named("b");
    restarted.boot_id += 1;
    restarted.gossip_addr.port = 5000;
    send_record(1, restarted, "");
    CU_ASSERT_EQUAL(member_named("b")->rtt_us, 0);
    CU_ASSERT_STRING_EQUAL(did("dial"), "dial b:5000");
    CU_ASSERT_FALSE(gv_peer_record(here, "b").connected);
    end();
}

static void a_record_with_another_key_makes_the_node_check_the_address_once_a_second(void)
{
    begin_with("a");
    introduce(1, "x", 7);
    struct gv_member claim = *member_named("x");
    claim.incarnation += 1;
    mark();
    for (size_t i = 0; i < 3; i++) {
        pass((uint64_t[]){0, 999, 1}[i]);
        gv_gossip_closed(here, 0, &claim.gossip_addr, false, now);
        send_member(1, &claim, 9);
    }
    CU_ASSERT_STRING_EQUAL(when("dial x"), "0 1000");
    CU_ASSERT_EQUAL(COUNTED(forged), 3);
    renew("x", GV_MEMBER_LEFT);
    claim.incarnation += 1;
    send_member(1, &claim, 9);
    CU_ASSERT_EQUAL(member_named("x")->identity[0], 9);
    CU_ASSERT_EQUAL(how_often("member.new_key x"), 1);
    end();
}

static void a_node_refutes_what_is_said_of_it_unless_that_is_outdated_or_true(void)
{
    begin_with("a");
    struct gv_member record = *member_named("here");
    uint64_t first = record.incarnation;
    send_record(1, record, "");
    CU_ASSERT_EQUAL(member_named("here")->incarnation, first);
    record.status = GV_MEMBER_DEAD;
    send_record(1, record, "a");
    send_record(1, record, "a");
    CU_ASSERT_EQUAL(member_named("here")->incarnation, first + 1);
    record.status = GV_MEMBER_ALIVE;
    record.incarnation = first + 5;
    send_record(1, record, "");
    CU_ASSERT_EQUAL(member_named("here")->incarnation, first + 6);
    record.boot_id = 2; /* an earlier start at the same address, when the clock was fast */
    record.incarnation = first + 10;
    send_record(1, record, "");
    record.incarnation = first + 20;
    record.signature[0] ^= 1;
    send_record(1, record, "");
    CU_ASSERT_EQUAL(member_named("here")->incarnation, first + 11);
    CU_ASSERT_EQUAL(COUNTED(forged), 1);
    CU_ASSERT_EQUAL(COUNTED(refutations), 2);
    CU_ASSERT_EQUAL(gv_detector_health_score(here), 0); /* only a suspicion shows slowness */
    end();
}

static void readiness_is_told_only_when_it_changes(void)
{
    begin_with("a");
    gv_gossip_set_ready(here, false, now);
    gv_gossip_set_ready(here, true, now);
    gv_gossip_set_ready(here, true, now);
    CU_ASSERT_STRING_EQUAL(did(""), "tell a here=alive");
    CU_ASSERT_TRUE(member_named("here")->ready);
    end();
}

static void a_full_table_drops_the_member_that_has_been_gone_longest_and_has_no_session(void)
{
    fixture_options.member_max = 5;
    begin_with("ab");
    introduce(1, "x", 7);
    introduce(1, "y", 8);
    introduce(1, "z", 9);
    CU_ASSERT_EQUAL(COUNTED(records_refused), 1);
    for (const char *letter = "byx"; *letter != '\0'; letter++) {
        renew((char[]){*letter, '\0'}, *letter == 'y' ? GV_MEMBER_DEAD : GV_MEMBER_LEFT);
        pass(1);
    }
    introduce(1, "z", 9);
    CU_ASSERT_PTR_NULL(gv_members_find(here, "y"));
    CU_ASSERT_PTR_NULL(gv_members_find_boot(here, 8));
    CU_ASSERT_EQUAL(gv_members_count(here), 5);
    CU_ASSERT_EQUAL(COUNTED(records_refused), 1);
    end();
}

/* ---- logs of nodes that are gone ---- */

static const char *logs_told(void)
{
    mark();
    send_position(1, position_of("a", 20, 0), false);
    return did("vector");
}

/* The newest operation of `b` is so many seconds old when it leaves. Sweeps are 5 s apart. */
static void begin_with_a_log_of_age(int32_t age_s)
{
    struct gv_peer_batch batch = {
        .origin = "b", .boot_id = 30, .first = 1, .count = 1, .stamp = STAMP_NOW - (uint32_t)age_s};
    fixture_options.forget_after_s = 20;
    begin_with("ab");
    CU_ASSERT_EQUAL(gv_peer_deliver_batch(here, 2, batch, now), GV_OK);
    renew("b", GV_MEMBER_LEFT);
}

/* The log is still told after `told_s` seconds, and kept after `kept_s`, but not a sweep later. */
static void check_life_of_log(int32_t age_s, uint64_t told_s, uint64_t kept_s)
{
    begin_with_a_log_of_age(age_s);
    chat(told_s);
    CU_ASSERT_STRING_EQUAL(logs_told(), "vector a answer b=1");
    chat(5);
    CU_ASSERT_STRING_EQUAL(logs_told(), "vector a answer");
    chat(kept_s - told_s - 5);
    CU_ASSERT_PTR_NOT_NULL(gv_vector_find(&here->vector, "b", 30));
    chat(5);
    CU_ASSERT_PTR_NULL(gv_vector_find(&here->vector, "b", 30));
    end();
}

static void a_log_is_forgotten_by_its_newest_stamp_and_freed_at_twice_the_age(void)
{
    check_life_of_log(5, 15, 35);
    check_life_of_log(6, 10, 30);
}

static void a_log_with_a_stamp_ahead_is_forgotten_by_the_time_that_its_node_is_gone(void)
{
    check_life_of_log(-60, 25, 45);
}

static void a_forgotten_log_counts_again_as_soon_as_its_node_is_back(void)
{
    begin_with_a_log_of_age(25);
    chat(5);
    CU_ASSERT_STRING_EQUAL(logs_told(), "vector a answer");
    renew("b", GV_MEMBER_ALIVE);
    CU_ASSERT_STRING_EQUAL(logs_told(), "vector a answer b=1");
    renew("b", GV_MEMBER_SUSPECT);
    pass(1000);
    now.wall_ms += 1000; /* a jump of the clock causes a sweep */
    advance(0);
    CU_ASSERT_STRING_EQUAL(logs_told(), "vector a answer b=1");
    end();
}

static void a_jump_of_the_clock_by_a_second_decides_anew_which_logs_are_old(void)
{
    begin_with_a_log_of_age(16);
    chat(5);
    CU_ASSERT_STRING_EQUAL(logs_told(), "vector a answer");
    now.wall_ms -= 1000;
    advance(0);
    CU_ASSERT_STRING_EQUAL(logs_told(), "vector a answer b=1");
    now.wall_ms += 1000;
    advance(0);
    CU_ASSERT_STRING_EQUAL(logs_told(), "vector a answer");
    end();
}

static void a_gap_in_the_log_of_a_node_that_is_gone_makes_the_node_compare_live_sets(void)
{
    begin_with("ab");
    send_operations(2, "b", 30, 2, 2);
    renew("b", GV_MEMBER_LEFT);
    chat(6);
    CU_ASSERT_STRING_EQUAL(when("digest a live demand"), "6000");
    end();
}

static void in_a_full_vector_only_a_running_node_displaces_the_oldest_log_that_is_gone(void)
{
    begin_with("ab");
    for (uint32_t boot_id = 1; boot_id < GV_VECTOR_MAX; boot_id++) {
        struct gv_origin *log = gv_vector_open(&here->vector, "x", 100 + boot_id);
        gv_origin_raise(log, 1);
        gv_origin_stamp(log, 1, STAMP_NOW - (boot_id == 77));
    }
    chat(5);
    send_position(1, position_of("y", 8, 1), true);
    CU_ASSERT_PTR_NULL(gv_vector_find(&here->vector, "y", 8));
    send_operations(1, "a", 20, 1, 1);
    send_operations(1, "a", 20, 2, 2);
    CU_ASSERT_EQUAL(gv_peer_record(here, "a").applied, 2);
    CU_ASSERT_PTR_NULL(gv_vector_find(&here->vector, "x", 177));
    CU_ASSERT_EQUAL(here->vector.count, GV_VECTOR_MAX);
    end();
}

GV_SUITE("gossip/merging", GV_CASE(every_change_of_status_is_logged_once_and_told_to_the_store),
         GV_CASE(the_store_is_told_of_sessions_and_of_this_nodes_own_verdicts),
         GV_CASE(only_suspect_and_dead_members_count_as_lost_until_they_are_forgotten),
         GV_CASE(an_accusation_needs_no_signature_and_changes_only_the_status),
         GV_CASE(a_reported_death_of_a_connected_member_counts_only_for_another_start),
         GV_CASE(a_restart_forgets_the_round_trip_and_is_dialed_at_once),
         GV_CASE(a_record_with_another_key_makes_the_node_check_the_address_once_a_second),
         GV_CASE(a_node_refutes_what_is_said_of_it_unless_that_is_outdated_or_true),
         GV_CASE(readiness_is_told_only_when_it_changes),
         GV_CASE(a_full_table_drops_the_member_that_has_been_gone_longest_and_has_no_session),
         GV_CASE(a_log_is_forgotten_by_its_newest_stamp_and_freed_at_twice_the_age),
         GV_CASE(a_log_with_a_stamp_ahead_is_forgotten_by_the_time_that_its_node_is_gone),
         GV_CASE(a_forgotten_log_counts_again_as_soon_as_its_node_is_back),
         GV_CASE(a_jump_of_the_clock_by_a_second_decides_anew_which_logs_are_old),
         GV_CASE(a_gap_in_the_log_of_a_node_that_is_gone_makes_the_node_compare_live_sets),
         GV_CASE(in_a_full_vector_only_a_running_node_displaces_the_oldest_log_that_is_gone))
