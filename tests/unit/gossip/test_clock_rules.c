/* Whose clock is right, the vote on the time, and the marks of logs with refused operations. */
#include "transcript.h"

#include "grapevine/gossip/cluster_time.h"

#define HOUR_MS INT64_C(3600000)

/* The peer's system clock is `offset_ms` ahead of ours, and it adds `correction_ms` to it. */
static void tell_clock(uint64_t session, int64_t offset_ms, int64_t correction_ms,
                       uint64_t steady_ms)
{
    Mesh__Digest digest = equal_digest();
    Mesh__Clock clock = MESH__CLOCK__INIT;
    digest.wall_ms += (uint64_t)(offset_ms + correction_ms);
    clock.correction_ms = correction_ms;
    clock.steady_ms = steady_ms;
    digest.clock = &clock;
    send_digest(session, digest);
}

static int64_t vote(void)
{
    return gv_gossip_vote_on_time(here, now, 2 * HOUR_MS);
}

static bool is_right_beside(int64_t offset_ms, int64_t correction_ms)
{
    begin_with("a");
    tell_clock(1, offset_ms, correction_ms, 0);
    CU_ASSERT_EQUAL(member_named("a")->clock_offset_ms, offset_ms);
    bool is_right = gv_gossip_clock_is_right(here);
    end();
    return is_right;
}

static void clocks_agree_within_half_a_minute_after_their_corrections(void)
{
    CU_ASSERT_TRUE(is_right_beside(29999, 0));
    CU_ASSERT_TRUE(is_right_beside(-29999, 0));
    CU_ASSERT_FALSE(is_right_beside(30000, 0));
    CU_ASSERT_FALSE(is_right_beside(-30000, 0));
    CU_ASSERT_TRUE(is_right_beside(HOUR_MS, -HOUR_MS));
}

static void a_clock_is_right_with_half_of_the_connected_peers(void)
{
    begin_with("abcd");
    CU_ASSERT_FALSE(gv_gossip_clock_is_right(here));
    tell_clock(1, 0, 0, 0);
    tell_clock(2, HOUR_MS, 0, 0);
    CU_ASSERT_TRUE(gv_gossip_clock_is_right(here));
    tell_clock(3, HOUR_MS, 0, 0);
    CU_ASSERT_FALSE(gv_gossip_clock_is_right(here));
    gv_gossip_closed(here, 3, NULL, false, now);
    CU_ASSERT_TRUE(gv_gossip_clock_is_right(here));
    end();
}

static void one_delayed_digest_does_not_make_a_clock_look_slow(void)
{
    begin_with("a");
    tell_clock(1, 10, 0, 0);
    tell_clock(1, -500, 0, 0);
    CU_ASSERT_EQUAL(member_named("a")->clock_offset_ms, 10);
    tell_clock(1, -600, 0, 0);
    CU_ASSERT_EQUAL(member_named("a")->clock_offset_ms, -500);
    end();
}

static void numbers_that_are_no_times_are_ignored(void)
{
    const int64_t far_ms = (INT64_C(1) << 56) + 1;
    begin_with("a");
    tell_clock(1, -(int64_t)now.wall_ms, 0, 0);
    tell_clock(1, far_ms - (int64_t)now.wall_ms, 0, 0);
    tell_clock(1, -far_ms, far_ms, 0);
    tell_clock(1, far_ms, -far_ms, 0);
    tell_clock(1, 0, 0, (uint64_t)far_ms);
    CU_ASSERT_FALSE(member_named("a")->knows_clock);
    end();
}

/* The correction of `here` when both of its peers are so far ahead. */
static int64_t follow(int64_t offset_ms)
{
    tell_clock(1, offset_ms, 0, 0);
    tell_clock(2, offset_ms, 0, 0);
    return vote();
}

static void a_correction_begins_at_30_s_and_ends_below_15_s_or_beyond_its_limit(void)
{
    for (int64_t sign = -1; sign <= 1; sign += 2) {
        begin_with("ab");
        CU_ASSERT_EQUAL(follow(sign * 29999), 0);
        CU_ASSERT_EQUAL(follow(sign * 30000), sign * 30000);
        CU_ASSERT_EQUAL(follow(sign * 15000), sign * 30000);
        CU_ASSERT_EQUAL(follow(sign * 59999), sign * 30000);
        CU_ASSERT_EQUAL(follow(sign * 14999), 0);
        CU_ASSERT_EQUAL(follow(sign * 2 * HOUR_MS), sign * 2 * HOUR_MS);
        CU_ASSERT_EQUAL(follow(sign * (2 * HOUR_MS + 1)), 0);
        end();
    }
}

static void a_majority_is_more_than_half_of_the_clocks_within_15_s(void)
{
    begin_with("abc");
    (void)vote();
    pass(10); /* so that this node has been steady for the longest */
    tell_clock(1, HOUR_MS, 0, 0);
    tell_clock(2, HOUR_MS + 15000, 0, 0);
    CU_ASSERT_EQUAL(vote(), 0);
    tell_clock(2, HOUR_MS + 14999, 0, 0);
    CU_ASSERT_EQUAL(vote(), HOUR_MS);
    tell_clock(3, -HOUR_MS, 0, 0);
    now.wall_ms += 15000; /* a clock that is set loses its correction, and its steadiness */
    tell_clock(3, -HOUR_MS, 0, 5000);
    CU_ASSERT_EQUAL(vote(), -HOUR_MS);
    end();
}

static void without_a_majority_the_time_of_the_steadiest_node_counts(void)
{
    begin_with("a");
    (void)vote();
    pass(1000);
    tell_clock(1, HOUR_MS, 60000, 1000);
    CU_ASSERT_EQUAL(vote(), 0);
    tell_clock(1, HOUR_MS, 60000, 1001);
    CU_ASSERT_EQUAL(vote(), HOUR_MS + 60000);
    const Mesh__Clock *told = gv_clock_vote_tell(here);
    CU_ASSERT_EQUAL(told->wall_ms, now.wall_ms);
    CU_ASSERT_EQUAL(told->correction_ms, HOUR_MS + 60000);
    CU_ASSERT_EQUAL(told->steady_ms, 1000);
    end();
}

static void a_node_without_peers_keeps_its_correction_until_its_clock_is_set(void)
{
    begin_with("ab");
    CU_ASSERT_PTR_NULL(gv_clock_vote_tell(here));
    CU_ASSERT_EQUAL(follow(HOUR_MS), HOUR_MS);
    gv_gossip_closed(here, 1, NULL, false, now);
    gv_gossip_closed(here, 2, NULL, false, now);
    now.wall_ms -= 14999;
    CU_ASSERT_EQUAL(vote(), HOUR_MS);
    now.wall_ms -= 15000;
    CU_ASSERT_EQUAL(vote(), 0);
    end();
}

/* The process does not run, so not even its timers fire. */
static void stand_still(uint64_t ms)
{
    now.now_ms += ms;
    now.wall_ms += ms;
}

static void digests_that_have_waited_through_a_pause_make_no_clock_look_slow(void)
{
    for (int64_t pause_ms = 15000; pause_ms <= HOUR_MS; pause_ms *= 2) {
        begin_with("a");
        tell_clock(1, 10, 0, 0);
        stand_still((uint64_t)pause_ms);
        for (int64_t sent_ms = 0; sent_ms < 5000; sent_ms += 1000) {
            tell_clock(1, sent_ms - pause_ms, 0, 0);
        }
        CU_ASSERT_EQUAL(member_named("a")->clock_offset_ms, 10);
        end();
    }
}

static void after_a_pause_of_15_s_the_digests_of_the_next_second_have_no_vote(void)
{
    begin_with("ab");
    (void)vote();
    stand_still(15000);
    send_nothing(1);
    send_nothing(2);
    pass(1000);
    CU_ASSERT_EQUAL(follow(-HOUR_MS), 0);
    pass(1);
    CU_ASSERT_EQUAL(follow(-HOUR_MS), -HOUR_MS);
    end();
}

/* ---- marks ---- */

static void refuse_operations(uint64_t session, const char *origin, uint32_t count)
{
    struct gv_peer_batch batch = {.origin = origin,
                                  .boot_id = 10 * (session + 1),
                                  .first = gv_peer_record(here, origin).applied + 1,
                                  .count = count,
                                  .stamp = STAMP_NOW + 3600};
    CU_ASSERT_EQUAL(gv_peer_deliver_batch(here, session, batch, now), GV_OK);
}

static void send_equal_live_set(uint64_t session, uint64_t marks)
{
    static uint8_t live[16];
    Mesh__Digest digest = equal_digest();
    digest.deep = (ProtobufCBinaryData){16, live};
    digest.marks = marks;
    send_digest(session, digest);
}

static void refused_operations_mark_their_log_in_vectors_and_digests(void)
{
    uint8_t marked[16];
    uint8_t clean[16];
    begin_with("a");
    refuse_operations(1, "a", 2);
    CU_ASSERT_EQUAL(gv_peer_record(here, "a").refused, 2);
    send_position(1, position_of("a", 20, 2), false);
    CU_ASSERT_STRING_EQUAL(did("vector"), "vector a answer a=2(refused)");
    gv_gossip_digest(here, marked);
    send_equal_live_set(1, 0);
    gv_gossip_digest(here, clean);
    CU_ASSERT_NOT_EQUAL(memcmp(marked, clean, 16), 0);
    end();
}

static void a_peer_with_marks_of_its_own_clears_only_those_of_its_own_log(void)
{
    begin_with("abc");
    refuse_operations(1, "a", 1);
    refuse_operations(2, "b", 1);
    send_equal_live_set(3, 1);
    CU_ASSERT_STRING_EQUAL(did("mesh."), "");
    send_equal_live_set(2, 1);
    CU_ASSERT_STRING_EQUAL(did("mesh."), "mesh.clocks_agree b");
    send_equal_live_set(3, 0);
    CU_ASSERT_STRING_EQUAL(did("mesh."), "mesh.clocks_agree b; mesh.clocks_agree a");
    CU_ASSERT_EQUAL(gv_clock_check_marks(here), 0);
    end();
}

static void live_sets_are_compared_when_the_clock_is_right_four_times_quickly_and_then_slowly(void)
{
    begin_with("a");
    refuse_operations(1, "a", 1);
    chat(1);
    tell_clock(1, HOUR_MS, 0, 0);
    chat(1);
    tell_clock(1, 0, 0, 0);
    CU_ASSERT_STRING_EQUAL(did("digest a live"), "");
    mark();
    tell_clock(1, 0, 0, 0);
    chat(14);
    CU_ASSERT_STRING_EQUAL(when("digest a live demand"), "0 1000 2000 3000 8000 13000");
    end();
}

static void the_mark_of_a_node_that_is_gone_is_cleared_with_any_peer(void)
{
    Mesh__Digest marked = MESH__DIGEST__INIT;
    begin_with("ab");
    send_operations(1, "a", 20, 1, 1); /* so that its log is too young to be forgotten */
    refuse_operations(1, "a", 1);
    report(2, "a", GV_MEMBER_LEFT, "");
    chat(6);
    CU_ASSERT_STRING_EQUAL(did("digest b live"), ""); /* this node's clock may be the wrong one */
    marked.wall_ms = now.wall_ms;
    marked.marks = 1;
    send_digest(2, marked);
    chat(1);
    CU_ASSERT_STRING_EQUAL(when("digest b live demand"), "7000");
    send_equal_live_set(2, 1);
    CU_ASSERT_STRING_EQUAL(did("mesh."), "mesh.clocks_agree a");
    end();
}

static void refused_entries_of_a_repair_mark_the_log_of_their_sender(void)
{
    begin_with("a");
    for (uint32_t over = 0; over <= 1; over++) {
        send_repair(1, STAMP_NOW + GV_STAMP_AHEAD_MAX_S + over);
        CU_ASSERT_EQUAL(gv_peer_record(here, "a").refused, over);
    }
    end();
}

static void only_a_version_that_all_would_refuse_is_dated_anew(void)
{
    const uint64_t limit_ms = WALL_MS + GV_INCARNATION_AHEAD_MAX_MS;
    begin_with("");
    CU_ASSERT_EQUAL(gv_clock_check_redate(here, limit_ms, 5), limit_ms);
    CU_ASSERT_EQUAL(gv_clock_check_redate(here, limit_ms + 1, 5), WALL_MS);
    CU_ASSERT_EQUAL(gv_clock_check_redate(here, limit_ms + 1, GV_INCARNATION_AHEAD_MAX_MS + 6),
                    WALL_MS - 5);
    CU_ASSERT_EQUAL(gv_clock_check_redate(here, limit_ms + 1, limit_ms + 1), 1);
    end();
}

GV_SUITE("gossip/clock_rules", GV_CASE(clocks_agree_within_half_a_minute_after_their_corrections),
         GV_CASE(a_clock_is_right_with_half_of_the_connected_peers),
         GV_CASE(one_delayed_digest_does_not_make_a_clock_look_slow),
         GV_CASE(numbers_that_are_no_times_are_ignored),
         GV_CASE(a_correction_begins_at_30_s_and_ends_below_15_s_or_beyond_its_limit),
         GV_CASE(a_majority_is_more_than_half_of_the_clocks_within_15_s),
         GV_CASE(without_a_majority_the_time_of_the_steadiest_node_counts),
         GV_CASE(a_node_without_peers_keeps_its_correction_until_its_clock_is_set),
         GV_CASE(digests_that_have_waited_through_a_pause_make_no_clock_look_slow),
         GV_CASE(after_a_pause_of_15_s_the_digests_of_the_next_second_have_no_vote),
         GV_CASE(refused_operations_mark_their_log_in_vectors_and_digests),
         GV_CASE(a_peer_with_marks_of_its_own_clears_only_those_of_its_own_log),
         GV_CASE(live_sets_are_compared_when_the_clock_is_right_four_times_quickly_and_then_slowly),
         GV_CASE(the_mark_of_a_node_that_is_gone_is_cleared_with_any_peer),
         GV_CASE(refused_entries_of_a_repair_mark_the_log_of_their_sender),
         GV_CASE(only_a_version_that_all_would_refuse_is_dated_anew))
