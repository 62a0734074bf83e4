/*
 * How long a suspect has until it is declared dead: 2130 ms of silence, or 750 ms if its process is
 * gone, and up to twice as long while few nodes accuse it.
 */
#include "transcript.h"

static void accuse(const char *accuser)
{
    report(2, "a", GV_MEMBER_SUSPECT, accuser);
}

/* When `a` is declared dead after each letter of `accusers` has accused it. */
static const char *death_after(const char *peers, const char *accusers)
{
    begin_with(peers);
    for (const char *letter = accusers; *letter != '\0'; letter++) {
        accuse((char[]){*letter, '\0'});
    }
    pass(6000);
    const char *time = when("member.dead a");
    end();
    return time;
}

static void each_of_two_confirmations_shortens_a_suspicion(void)
{
    CU_ASSERT_STRING_EQUAL(death_after("abcdef", "b"), "4260");
    CU_ASSERT_STRING_EQUAL(death_after("abcdef", "bc"), "3195");
    CU_ASSERT_STRING_EQUAL(death_after("abcdef", "bcd"), "2130");
    CU_ASSERT_STRING_EQUAL(death_after("abcdef", "bcdef"), "2130");
}

static void the_same_accuser_counts_only_once(void)
{
    CU_ASSERT_STRING_EQUAL(death_after("abcdef", "bbb"), "4260");
    CU_ASSERT_STRING_EQUAL(death_after("abcdef", "bccc"), "3195");
    CU_ASSERT_STRING_EQUAL(death_after("abcdef", "bcb"), "3195");
}

static void a_cluster_of_three_needs_only_one_confirmation(void)
{
    CU_ASSERT_STRING_EQUAL(death_after("ab", "b"), "4260");
    CU_ASSERT_STRING_EQUAL(death_after("ab", "bc"), "2130");
}

/* The logarithm is linear within a decade: 1 + 0.6 / 9 for 16, and 1 + 0.7 / 9 for 17. */
static void suspicions_last_longer_beyond_16_members(void)
{
    CU_ASSERT_STRING_EQUAL(death_after("abcdefgijklmnop", "bcd"), "2130");
    CU_ASSERT_STRING_EQUAL(death_after("abcdefgijklmnopq", "bcd"), "2152");
}

static void a_refutation_ends_the_suspicion_and_its_accusers(void)
{
    begin_with("abcd");
    accuse("b");
    accuse("c");
    struct gv_member refuted = *member_named("a");
    refuted.status = GV_MEMBER_ALIVE;
    refuted.incarnation += 1;
    send_record(1, refuted, "");
    CU_ASSERT_STRING_EQUAL(gv_suspicion_accuser(gv_members_find(here, "a")), "");
    chat(5);
    CU_ASSERT_EQUAL(member_named("a")->status, GV_MEMBER_ALIVE);
    mark();
    accuse("d");
    refuted.status = GV_MEMBER_SUSPECT;
    refuted.incarnation -= 1;
    send_record(2, refuted, "b"); /* a late accusation of the earlier incarnation */
    pass(5000);
    CU_ASSERT_STRING_EQUAL(when("member.dead a"), "4260");
    end();
}

static void a_reset_session_is_an_accusation_with_the_short_timeout(void)
{
    begin_with("a");
    gv_gossip_closed(here, 1, NULL, true, now);
    pass(1000);
    CU_ASSERT_STRING_EQUAL(when("member.suspect a"), "0");
    CU_ASSERT_STRING_EQUAL(when("member.dead a"), "750");
    CU_ASSERT_EQUAL(COUNTED(suspicions), 1);
    CU_ASSERT_EQUAL(COUNTED(deaths), 1);
    end();
}

static void an_orderly_close_is_only_a_reason_to_probe(void)
{
    begin_with("a");
    gv_gossip_closed(here, 1, NULL, false, now);
    CU_ASSERT_STRING_EQUAL(did("ping"), "ping a");
    CU_ASSERT_EQUAL(member_named("a")->status, GV_MEMBER_ALIVE);
    end();
}

static void the_short_timeout_counts_from_a_later_reset(void)
{
    begin_with("abc");
    accuse("b");
    pass(400);
    gv_gossip_closed(here, 1, NULL, true, now);
    pass(5000);
    CU_ASSERT_STRING_EQUAL(when("member.dead a"), "1900");
    CU_ASSERT_EQUAL(COUNTED(suspicions), 0); /* it was another node that raised it */
    end();
}

static void a_failed_attempt_to_connect_shows_that_the_process_is_gone(void)
{
    begin_with("abc");
    accuse("b");
    gv_gossip_closed(here, 1, NULL, false, now);
    pass(400);
    gv_gossip_closed(here, 0, &member_named("a")->gossip_addr, false, now);
    pass(5000);
    CU_ASSERT_STRING_EQUAL(when("member.dead a"), "1500");
    end();
}

static void a_new_session_gives_a_suspect_the_long_timeout_again(void)
{
    begin_with("a");
    gv_gossip_closed(here, 1, NULL, true, now);
    pass(100);
    connect_peer("a", 2, 20, 7);
    gv_gossip_closed(here, 7, NULL, false, now);
    pass(3000);
    CU_ASSERT_STRING_EQUAL(when("member.dead a"), "2130");
    end();
}

static void a_node_tells_its_own_accusations_and_verdicts_to_all(void)
{
    begin_with("abc");
    accuse("b");
    CU_ASSERT_STRING_EQUAL(did("tell"), "");
    pass(4260);
    CU_ASSERT_STRING_EQUAL(did("tell"), "tell b a=dead(here); tell c a=dead(here)");
    CU_ASSERT_STRING_EQUAL(did("close"), "close a #1 member dead");
    mark();
    gv_gossip_closed(here, 2, NULL, true, now);
    CU_ASSERT_STRING_EQUAL(did("tell"), "tell c b=suspect(here)");
    end();
}

static void a_suspect_is_probed_at_once_and_then_at_doubling_intervals(void)
{
    begin_with("abc");
    accuse("b");
    chat(4);
    CU_ASSERT_STRING_EQUAL(when("ping a"), "0 500 1000 2000 4000");
    end();
}

static void a_jump_of_the_clock_postpones_a_death_by_a_second(void)
{
    begin_with("a");
    gv_gossip_closed(here, 1, NULL, true, now);
    pass(700);
    now.wall_ms += 5000;
    advance(0);
    pass(2000);
    CU_ASSERT_STRING_EQUAL(when("member.dead a"), "1700");
    end();
}

GV_SUITE("gossip/accusers", GV_CASE(each_of_two_confirmations_shortens_a_suspicion),
         GV_CASE(the_same_accuser_counts_only_once),
         GV_CASE(a_cluster_of_three_needs_only_one_confirmation),
         GV_CASE(suspicions_last_longer_beyond_16_members),
         GV_CASE(a_refutation_ends_the_suspicion_and_its_accusers),
         GV_CASE(a_reset_session_is_an_accusation_with_the_short_timeout),
         GV_CASE(an_orderly_close_is_only_a_reason_to_probe),
         GV_CASE(the_short_timeout_counts_from_a_later_reset),
         GV_CASE(a_failed_attempt_to_connect_shows_that_the_process_is_gone),
         GV_CASE(a_new_session_gives_a_suspect_the_long_timeout_again),
         GV_CASE(a_node_tells_its_own_accusations_and_verdicts_to_all),
         GV_CASE(a_suspect_is_probed_at_once_and_then_at_doubling_intervals),
         GV_CASE(a_jump_of_the_clock_postpones_a_death_by_a_second))
