/* State messages, digests and vectors: how a node finds out what it lacks, and when it is ready. */
#include "transcript.h"

static void send_digest_with_sent(uint64_t session, uint64_t sent)
{
    Mesh__Digest digest = equal_digest();
    digest.sent = sent;
    send_digest(session, digest);
}

static void a_digest_reveals_a_gap_of_exactly_one_operation(void)
{
    begin_with("ab");
    send_operations(1, "a", 20, 1, 3);
    send_digest_with_sent(1, 3);
    send_digest_with_sent(2, 0);
    CU_ASSERT_STRING_EQUAL(did("range"), "");
    send_digest_with_sent(1, 4);
    send_digest_with_sent(2, 1); /* of a log that is unknown so far */
    CU_ASSERT_STRING_EQUAL(did("range"), "range a 20:4-4; range b 30:1-1");
    end();
}

static void a_batch_reveals_a_gap_of_exactly_one_operation(void)
{
    begin_with("a");
    send_operations(1, "a", 20, 1, 3);
    send_operations(1, "a", 20, 5, 6);
    CU_ASSERT_STRING_EQUAL(did("range"), "range a 20:4-4");
    send_operations(1, "a", 20, 3, 4);
    CU_ASSERT_EQUAL(gv_peer_record(here, "a").applied, 6);
    CU_ASSERT_EQUAL(COUNTED(batches_received), 3);
    CU_ASSERT_EQUAL(COUNTED(operations_applied), 6);
    CU_ASSERT_EQUAL(COUNTED(operations_duplicate), 1);
    end();
}

static void a_vector_reveals_a_gap_of_exactly_one_operation(void)
{
    begin_with("ab");
    send_operations(1, "a", 20, 1, 3);
    gv_gossip_closed(here, 1, NULL, false, now);
    send_position(2, position_of("a", 20, 3), true);
    CU_ASSERT_STRING_EQUAL(did("range"), "");
    send_position(2, position_of("a", 20, 4), true);
    CU_ASSERT_STRING_EQUAL(did("range"), "range b 20:4-4");
    end();
}

static void a_node_is_asked_for_its_own_log_at_most_once_a_second(void)
{
    begin_with("a");
    send_digest_with_sent(1, 2);
    pass(999);
    send_digest_with_sent(1, 2);
    pass(1);
    send_digest_with_sent(1, 2);
    CU_ASSERT_STRING_EQUAL(when("range a 20:1-2"), "0 1000");
    end();
}

static void others_are_asked_for_a_log_once_its_node_is_silent_for_2500_ms(void)
{
    begin_with("ab");
    pass(2499);
    send_position(2, position_of("a", 20, 4), true);
    pass(1);
    send_position(2, position_of("a", 20, 4), true);
    CU_ASSERT_STRING_EQUAL(when("range b 20:1-4"), "2500");
    end();
}

static void the_log_of_an_earlier_start_is_requested_from_others(void)
{
    begin_with("ab");
    send_position(2, position_of("a", 19, 4), true);
    CU_ASSERT_STRING_EQUAL(did("range"), "range b 19:1-4");
    end();
}

static void send_state_with(uint64_t session, Mesh__Position position)
{
    Mesh__State state = MESH__STATE__INIT;
    state.synced = true;
    state.positions = (Mesh__Position *[]){&position};
    state.n_positions = 1;
    send(session, &GV_MESSAGE(STATE, state, &state));
}

/* A member that is alive or suspect will probably be connected soon, and then sends its log. */
static void a_state_message_makes_a_node_pull_only_logs_of_nodes_that_are_gone(void)
{
    begin_with("a");
    introduce(1, "x", 7);
    send_state_with(1, position_of("x", 7, 2));
    report(1, "x", GV_MEMBER_SUSPECT, "a");
    send_state_with(1, position_of("x", 7, 2));
    CU_ASSERT_STRING_EQUAL(did("range"), "");
    send_state_with(1, position_of("x", 6, 1));
    send_state_with(1, position_of("unknown", 9, 3));
    report(1, "x", GV_MEMBER_DEAD, "a");
    send_state_with(1, position_of("x", 7, 2));
    CU_ASSERT_STRING_EQUAL(did("range"), "range a 6:1-1; range a 9:1-3; range a 7:1-2");
    end();
}

static void a_new_peer_is_sent_the_part_of_our_log_that_it_lacks(void)
{
    begin_with("");
    publish_many(5);
    for (uint8_t i = 1; i <= 5; i++) {
        connect_peer((char[]){(char)('a' + i - 1), '\0'}, i + 1, 10 * (uint64_t)(i + 1), i);
    }
    mark();
    send_state_with(1, position_of("here", 1, 4));
    send_state_with(2, position_of("here", 1, 5));
    send_state_with(3, position_of("here", 2, 4)); /* of another start */
    send_state(4, false);                          /* it takes a snapshot */
    CU_ASSERT_STRING_EQUAL(did("batch"), "batch a here:5-5; batch c here:1-5");
    CU_ASSERT_EQUAL(COUNTED(ranges_sent), 2);
    CU_ASSERT_EQUAL(COUNTED(forged), 0);
    mark();
    publish_many(1);
    pass(1000);
    CU_ASSERT_STRING_EQUAL(did("batch d"), "batch d here:6-6");
    CU_ASSERT_STRING_EQUAL(did("digest d"), "digest d sent 6");
    CU_ASSERT_STRING_EQUAL(did("batch e"), ""); /* it has sent no State */
    CU_ASSERT_STRING_EQUAL(did("digest e"), "");
    CU_ASSERT_EQUAL(COUNTED(batches_sent), 4);
    CU_ASSERT_EQUAL(COUNTED(operations_published), 6);
    end();
}

static void a_range_is_cut_to_the_log_and_gone_before_its_oldest_operation(void)
{
    fixture_options.log_operations = 4;
    begin_with("a");
    publish_many(3);
    publish_many(3);
    mark();
    request_range(1, 1, 7, 9);
    request_range(1, 1, 6, 9);
    request_range(1, 1, 3, 4);
    CU_ASSERT_STRING_EQUAL(did(""), "batch a here:6-6; batch a here:3-4");
    mark();
    request_range(1, 1, 2, 4);
    CU_ASSERT_STRING_EQUAL(did(""), "gone a 1 oldest 3");
    end();
}

static void a_session_is_closed_when_its_queue_is_over_twice_the_limit(void)
{
    fixture_options.session_queue_bytes = 1000;
    begin_with("ab");
    gv_gossip_queued(here, 1, 2000);
    gv_gossip_queued(here, 2, 2001);
    advance(0);
    CU_ASSERT_STRING_EQUAL(did("close"), "close b #2 queue full");
    CU_ASSERT_EQUAL(COUNTED(queue_overflows), 1);
    end();
}

static void positions_are_exchanged_after_two_different_digests_in_a_row(void)
{
    begin_with("a");
    send_operations(1, "a", 20, 1, 3);
    Mesh__Digest low = equal_digest();
    Mesh__Digest high = low;
    low.positions_lo += 1;
    high.positions_hi += 1;
    send_digest(1, low);
    send_digest(1, equal_digest());
    send_digest(1, high);
    CU_ASSERT_STRING_EQUAL(did(""), "");
    send_digest(1, low);
    send_digest(1, low);
    CU_ASSERT_STRING_EQUAL(did(""), "vector a a=3");
    CU_ASSERT_EQUAL(COUNTED(repairs), 1);
    end();
}

static void different_records_are_no_reason_to_exchange_positions(void)
{
    begin_with("a");
    Mesh__Digest digest = equal_digest();
    digest.shared_sum += 1;
    send_digest(1, digest);
    send_digest(1, digest);
    CU_ASSERT_STRING_EQUAL(did("vector"), "");
    CU_ASSERT_EQUAL(COUNTED(repairs), 1);
    end();
}

static void a_vector_is_answered_once_with_the_logs_of_running_nodes_first(void)
{
    begin_with("ab");
    send_operations(1, "a", 20, 1, 3);
    send_operations(2, "b", 30, 1, 1);
    report(2, "a", GV_MEMBER_LEFT, "");
    chat(5);
    send_position(2, position_of("b", 30, 1), true);
    CU_ASSERT_STRING_EQUAL(did("vector"), "");
    send_position(2, position_of("b", 30, 1), false);
    CU_ASSERT_STRING_EQUAL(did("vector"), "vector b answer b=1 a=3");
    end();
}

static void digests_leave_every_second_and_have_the_live_set_every_minute(void)
{
    begin_with("a");
    chat(3);
    CU_ASSERT_STRING_EQUAL(when("digest a"), "1000 2000 3000");
    chat(118);
    CU_ASSERT_STRING_EQUAL(when("digest a live"), "60000 120000");
    CU_ASSERT_STRING_EQUAL(when("digest a live demand"), "");
    end();
}

static void a_peer_with_more_of_our_log_than_exists_causes_comparisons_for_20_s(void)
{
    begin_with("a");
    publish_many(2);
    send_position(1, position_of("here", 1, 2), true);
    CU_ASSERT_EQUAL(COUNTED(forged), 0);
    send_position(1, position_of("here", 1, 3), true);
    CU_ASSERT_EQUAL(COUNTED(forged), 1);
    chat(30);
    CU_ASSERT_STRING_EQUAL(when("digest a live demand"), "1000 5000 9000 13000 17000");
    CU_ASSERT_STRING_EQUAL(when("digest a live sent"), "21000");
    CU_ASSERT_STRING_EQUAL(did("range"), "");
    end();
}

static void a_silent_session_is_closed_after_30_s_or_as_soon_as_its_node_is_heard(void)
{
    begin_with("ab");
    pass(4000);
    CU_ASSERT_STRING_EQUAL(when("ping b"), "4000");
    send_datagram("b", packet_of(MESH__PACKET_KIND__PING, 1, "here"));
    pass(27000);
    CU_ASSERT_STRING_EQUAL(when("close b #2 silent"), "5000");
    CU_ASSERT_STRING_EQUAL(when("close a #1 silent"), "30000");
    CU_ASSERT_EQUAL(COUNTED(sessions_silent), 2);
    end();
}

/* ---- readiness ---- */

static void begin_joining(void)
{
    fixture_options.expects_seeds = true;
    fixture_options.sync_timeout_ms = 2500;
    begin_with("");
}

static void a_node_is_ready_once_at_its_timeout_and_says_so_at_once(void)
{
    begin_joining();
    connect_peer("a", 2, 20, 1);
    send_state(1, false);
    send_digest(1, (Mesh__Digest)MESH__DIGEST__INIT);
    send_position(1, position_of("gone", 9, 3), true);
    pass(3000);
    CU_ASSERT_STRING_EQUAL(when("node.synced here"), "2500");
    CU_ASSERT_STRING_EQUAL(when("digest a joining"), "1000 2000");
    CU_ASSERT_STRING_EQUAL(when("digest a sent"), "2500 3000");
    CU_ASSERT_STRING_EQUAL(did("range"), "");
    end();
}

static void the_first_node_by_name_of_a_new_cluster_waits_only_for_every_state(void)
{
    begin_joining();
    connect_peer("x", 2, 20, 1);
    connect_peer("y", 3, 30, 2);
    introduce(1, "a", 7);
    introduce(1, "z", 8);
    send_state(1, false);
    report(1, "a", GV_MEMBER_DEAD, "x");
    report(1, "z", GV_MEMBER_LEFT, "");
    CU_ASSERT_FALSE(gv_gossip_is_ready(here));
    send_state(2, false);
    CU_ASSERT_TRUE(gv_gossip_is_ready(here));
    end();
}

static void the_first_node_of_a_new_cluster_tries_every_seed_before_it_is_ready(void)
{
    struct gv_gossip_seed seeds[] = {{.addr = gv_peer_addr(2001)},
                                     {.addr = gv_peer_addr(4000)}}; /* the first is its own */
    begin_joining();
    gv_gossip_seeds(here, seeds, 2, now);
    connect_peer("x", 2, 20, 1);
    send_state(1, false);
    CU_ASSERT_FALSE(gv_gossip_is_ready(here));
    gv_gossip_closed(here, 0, &seeds[1].addr, false, now);
    advance(0);
    CU_ASSERT_TRUE(gv_gossip_is_ready(here));
    end();
}

/* ---- member lists ---- */

/* What a new peer is sent first by a node that knows `count` members with that peer. */
static const char *state_among(uint32_t count)
{
    struct gv_gossip_hello hello = hello_of("b", 3, 30);
    grow_to(count - 1);
    mark();
    gv_gossip_opened(here, 2, false, &hello, now);
    return did("state");
}

static void a_state_message_has_up_to_64_members_and_else_their_sums(void)
{
    begin_with("a");
    publish_many(2);
    CU_ASSERT_STRING_EQUAL(state_among(64), "state b published 2 members 64 sums 0 here=2");
    end();
    begin_with("a");
    introduce(1, "x", 7);
    report(1, "x", GV_MEMBER_LEFT, "");
    CU_ASSERT_EQUAL(gv_gossip_forget_member(here, "x", now), GV_OK);
    CU_ASSERT_STRING_EQUAL(state_among(65), "state b published 0 members 0 sums 32");
    CU_ASSERT_STRING_EQUAL(did("members"), "members b x=left"); /* no sum shows a tombstone */
    end();
}

static void sums_of_members_are_answered_with_the_buckets_that_differ(void)
{
    uint64_t sums[GV_MEMBERS_SUMS];
    Mesh__Roster roster = MESH__ROSTER__INIT;
    Mesh__State state = MESH__STATE__INIT;
    begin_with("a");
    memcpy(sums, gv_dissemination_bucket_sums(here), sizeof sums);
    roster.sums = state.roster = sums;
    roster.n_sums = state.n_roster = GV_MEMBERS_SUMS;
    send(1, &GV_MESSAGE(ROSTER, roster, &roster));
    CU_ASSERT_STRING_EQUAL(did(""), "roster a answer");
    introduce(1, "x", 7);
    mark();
    roster.answer = true;
    send(1, &GV_MESSAGE(ROSTER, roster, &roster));
    CU_ASSERT_STRING_EQUAL(did(""), "members a x=alive");
    mark();
    send(1, &GV_MESSAGE(STATE, state, &state));
    CU_ASSERT_STRING_EQUAL(did(""), "members a x=alive; roster a answer");
    end();
}

static void a_relaying_node_sends_its_sums_after_two_different_member_digests(void)
{
    begin_with("a");
    send_many_members(1);
    mark();
    Mesh__Digest same = equal_digest();
    Mesh__Digest other = same;
    same.members = gv_dissemination_digest(here);
    other.members = same.members + 1;
    send_digest(1, other);
    send_digest(1, same);
    send_digest(1, other);
    send_digest(1, equal_digest()); /* of a peer that does not relay */
    send_digest(1, other);
    CU_ASSERT_STRING_EQUAL(did("roster"), "");
    send_digest(1, other);
    send_digest(1, other);
    CU_ASSERT_STRING_EQUAL(did("roster"), "roster a");
    end();
}

static void a_session_whose_queue_is_at_the_limit_is_left_behind_until_it_drains(void)
{
    fixture_options.session_queue_bytes = (size_t)GV_FEED_QUEUE_BYTES + 1;
    begin_with("ab");
    gv_gossip_queued(here, 1, (size_t)GV_FEED_QUEUE_BYTES + 1);
    gv_gossip_queued(here, 2, (size_t)GV_FEED_QUEUE_BYTES);
    publish_many(2);
    CU_ASSERT_STRING_EQUAL(did(""), "batch b here:1-2");
    CU_ASSERT_EQUAL(COUNTED(queue_overflows), 1);
    pass(10);
    gv_gossip_queued(here, 1, 0);
    pass(10);
    CU_ASSERT_STRING_EQUAL(when("batch a here:1-2"), "10");
    end();
}

GV_SUITE("gossip/anti_entropy", GV_CASE(a_digest_reveals_a_gap_of_exactly_one_operation),
         GV_CASE(a_batch_reveals_a_gap_of_exactly_one_operation),
         GV_CASE(a_vector_reveals_a_gap_of_exactly_one_operation),
         GV_CASE(a_node_is_asked_for_its_own_log_at_most_once_a_second),
         GV_CASE(others_are_asked_for_a_log_once_its_node_is_silent_for_2500_ms),
         GV_CASE(the_log_of_an_earlier_start_is_requested_from_others),
         GV_CASE(a_state_message_makes_a_node_pull_only_logs_of_nodes_that_are_gone),
         GV_CASE(a_new_peer_is_sent_the_part_of_our_log_that_it_lacks),
         GV_CASE(a_range_is_cut_to_the_log_and_gone_before_its_oldest_operation),
         GV_CASE(a_session_is_closed_when_its_queue_is_over_twice_the_limit),
         GV_CASE(positions_are_exchanged_after_two_different_digests_in_a_row),
         GV_CASE(different_records_are_no_reason_to_exchange_positions),
         GV_CASE(a_vector_is_answered_once_with_the_logs_of_running_nodes_first),
         GV_CASE(digests_leave_every_second_and_have_the_live_set_every_minute),
         GV_CASE(a_peer_with_more_of_our_log_than_exists_causes_comparisons_for_20_s),
         GV_CASE(a_silent_session_is_closed_after_30_s_or_as_soon_as_its_node_is_heard),
         GV_CASE(a_node_is_ready_once_at_its_timeout_and_says_so_at_once),
         GV_CASE(the_first_node_by_name_of_a_new_cluster_waits_only_for_every_state),
         GV_CASE(the_first_node_of_a_new_cluster_tries_every_seed_before_it_is_ready),
         GV_CASE(a_state_message_has_up_to_64_members_and_else_their_sums),
         GV_CASE(sums_of_members_are_answered_with_the_buckets_that_differ),
         GV_CASE(a_relaying_node_sends_its_sums_after_two_different_member_digests),
         GV_CASE(a_session_whose_queue_is_at_the_limit_is_left_behind_until_it_drains))
