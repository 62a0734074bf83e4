/* A large mesh: when a node relays, its place in the spanning tree, and what it passes on. */
#include "transcript.h"

/* The peers never become ready, so their sessions stay open although they are no neighbours. */
static void begin_relaying(const char *peers)
{
    begin_with(peers);
    for (size_t i = 0; peers[i] != '\0'; i++) {
        send_state(i + 1, false);
    }
    grow_to(MANY_MEMBERS);
    pass(530);
    CU_ASSERT_FALSE_FATAL(here->tree.is_root);
    mark();
}

static void send_tree(uint64_t session, uint32_t distance, bool is_child)
{
    Mesh__Tree tree = MESH__TREE__INIT;
    tree.root = here->tree.root;
    tree.distance = distance;
    tree.child = is_child;
    send(session, &GV_MESSAGE(TREE, tree, &tree));
}

/* `a` is the parent, `b` a child, `c` outside the tree, and `d` does not relay. */
static void begin_in_a_tree(void)
{
    begin_relaying("abcd");
    send_tree(1, 1, false);
    send_tree(2, 3, true);
    send_tree(3, 2, false);
    chat(1);
    mark();
}

static void a_node_relays_from_33_members_on_and_until_they_were_fewer_for_ten_seconds(void)
{
    begin_with("a");
    send_state(1, false);
    grow_to(GV_DIRECT_MEMBERS_MAX);
    CU_ASSERT_STRING_EQUAL(did("mesh."), "");
    introduce(1, "x", 7);
    CU_ASSERT_STRING_EQUAL(did("mesh."), "mesh.relays here");
    chat(1);
    report(1, "x", GV_MEMBER_LEFT, "");
    chat(9);
    introduce(1, "y", 8);
    chat(2);
    pass(30);
    mark();
    report(1, "y", GV_MEMBER_LEFT, "");
    chat(11);
    CU_ASSERT_STRING_EQUAL(when("mesh.direct here"), "10000");
    CU_ASSERT_STRING_EQUAL(last_line("tree")->text, "tree a distance 0");
    end();
}

static void the_nearest_peer_becomes_the_parent_and_stays_it_in_a_tie(void)
{
    begin_relaying("ab");
    send_tree(2, 3, false);
    CU_ASSERT_STRING_EQUAL(did("tree"), "tree a distance 4; tree b distance 4 child");
    mark();
    send_tree(1, 3, false);
    CU_ASSERT_STRING_EQUAL(did("tree"), "");
    send_tree(1, 2, false);
    send_tree(2, 2, false);
    CU_ASSERT_STRING_EQUAL(did("tree"), "tree a distance 3 child; tree b distance 3");
    CU_ASSERT_EQUAL(COUNTED(grafts), 2);
    mark();
    gv_gossip_closed(here, 1, NULL, false, now);
    send_nothing(2);
    CU_ASSERT_STRING_EQUAL(did("tree"), "tree b distance 3 child");
    end();
}

static void a_node_that_becomes_the_root_has_distance_0_and_no_parent(void)
{
    begin_relaying("a");
    send_tree(1, 2, false);
    mark();
    gv_spanning_tree_set_root(here, here->tree.root, true);
    send_nothing(1);
    CU_ASSERT_STRING_EQUAL(did("tree"), "tree a distance 0");
    end();
}

static void no_child_far_peer_or_peer_with_another_root_becomes_the_parent(void)
{
    Mesh__Tree other = MESH__TREE__INIT;
    begin_relaying("a");
    other.root = here->tree.root + 1;
    send(1, &GV_MESSAGE(TREE, tree, &other));
    send_tree(1, 0, true);
    send_tree(1, UINT32_MAX, false);
    send_tree(1, GV_TREE_FAR - 1, false);
    CU_ASSERT_STRING_EQUAL(did("tree"), "");
    send_tree(1, GV_TREE_FAR - 2, false);
    send_tree(1, GV_TREE_FAR - 2, true);
    CU_ASSERT_STRING_EQUAL(did("tree"), "tree a distance 15 child; tree a distance 16");
    end();
}

static void a_parent_that_is_silent_for_2500_ms_is_replaced(void)
{
    begin_relaying("ab");
    send_tree(1, 1, false);
    send_tree(2, 5, false);
    mark();
    pass(2499);
    send_nothing(2);
    pass(1);
    send_nothing(2);
    CU_ASSERT_STRING_EQUAL(when("tree b distance 6 child"), "2500");
    end();
}

static void batches_go_along_the_tree_and_are_announced_to_all_but_their_source(void)
{
    begin_in_a_tree();
    send_operations(1, "x", 7, 1, 2);
    send_operations(2, "x", 7, 1, 2);
    CU_ASSERT_STRING_EQUAL(did("batch"), "batch b x:1-2; batch d x:1-2");
    CU_ASSERT_EQUAL(COUNTED(batches_relayed), 2);
    pass(200);
    CU_ASSERT_STRING_EQUAL(did("announce"),
                           "announce b logs 7=2; announce c logs 7=2; announce d logs 7=2");
    CU_ASSERT_EQUAL(COUNTED(announcements_sent), 3);
    mark();
    publish_many(1);
    CU_ASSERT_STRING_EQUAL(did("batch"), "batch a here:1-1; batch b here:1-1; batch d here:1-1");
    pass(1000);
    CU_ASSERT_STRING_EQUAL(did("batch c"), "");
    CU_ASSERT_STRING_EQUAL(did("announce c"), "announce c logs 1=1");
    CU_ASSERT_STRING_EQUAL(did("digest c"), "digest c sent 0");
    end();
}

static void without_a_way_to_the_root_a_batch_goes_to_every_other_peer(void)
{
    begin_relaying("abc");
    send_tree(2, GV_TREE_FAR, false);
    connect_peer("a", 2, 20, 4);
    send_state(4, false);
    connect_peer("d", 5, 50, 5);
    send_operations(1, "x", 7, 1, 1);
    CU_ASSERT_STRING_EQUAL(did("batch"), "batch b x:1-1; batch c x:1-1");
    end();
}

static void a_session_with_a_full_queue_gets_neither_batches_nor_announcements(void)
{
    begin_in_a_tree();
    gv_gossip_queued(here, 2, here->options.session_queue_bytes);
    gv_gossip_queued(here, 4, here->options.session_queue_bytes - 1);
    send_operations(1, "x", 7, 1, 1);
    pass(200);
    CU_ASSERT_STRING_EQUAL(did("batch"), "batch d x:1-1");
    CU_ASSERT_STRING_EQUAL(did("announce b"), "");
    CU_ASSERT_EQUAL(COUNTED(queue_overflows), 1);
    gv_gossip_queued(here, 2, 0);
    send_operations(1, "x", 7, 2, 2);
    pass(200);
    CU_ASSERT_STRING_EQUAL(did("announce b"), "announce b logs 7=2");
    end();
}

static void a_gap_in_a_relayed_log_is_requested_only_after_100_ms(void)
{
    begin_in_a_tree();
    send_operations(1, "a", 20, 2, 2);
    send_position(3, position_of("b", 30, 1), true);
    pass(100);
    CU_ASSERT_STRING_EQUAL(when("range a 20:1-1"), "100");
    CU_ASSERT_STRING_EQUAL(when("range c 30:1-1"), "100");
    end();
}

static void a_node_state_is_forwarded_once_and_announced_to_all_but_its_node(void)
{
    begin_in_a_tree();
    Mesh__Message *message = gv_peer_node_state(1, NULL, 0);
    message->node_state->node = gv_record_text("c");
    message->node_state->boot_id = 40;
    send(1, message);
    send(2, message);
    message->node_state->sequence = 2;
    message->node_state->whole = true; /* an answer, which only this node has asked for */
    send(1, message);
    CU_ASSERT_STRING_EQUAL(did("records"), "records b; records d");
    chat(3);
    CU_ASSERT_STRING_EQUAL(
        did("announce"), "announce a states 40=2; announce b states 40=2; announce d states 40=2");
    end();
}

static void different_positions_cause_a_repair_only_while_the_logs_stand_still(void)
{
    Mesh__Digest digest = MESH__DIGEST__INIT;
    begin_in_a_tree();
    send_operations(1, "a", 20, 1, 1);
    chat(1);
    send_digest(1, digest);
    send_digest(1, digest);
    CU_ASSERT_STRING_EQUAL(did("vector"), "");
    chat(1);
    send_digest(1, digest);
    send_digest(1, digest);
    CU_ASSERT_STRING_EQUAL(did("vector"), "vector a a=1");
    end();
}

static void while_logs_move_one_peer_in_turn_is_told_all_positions_every_ten_seconds(void)
{
    begin_in_a_tree();
    send_operations(1, "x", 7, 1, 1);
    chat(1);
    mark();
    for (uint64_t second = 1; second <= 40; second++) {
        send_operations(1, "y", 8, second, second);
        chat(1);
    }
    size_t repeats = 0;
    for (size_t i = 0; i < line_count; i++) {
        repeats += strstr(lines[i].text, " 7=1") != NULL;
    }
    CU_ASSERT_EQUAL(repeats, 3); /* all but `a`, which has brought that log */
    end();
}

static void changed_members_are_forwarded_together_after_20_ms(void)
{
    begin_in_a_tree();
    introduce(1, "x", 7);
    pass(19);
    introduce(2, "y", 8);
    pass(100);
    CU_ASSERT_STRING_EQUAL(did("members a"), "members a y=alive");
    CU_ASSERT_STRING_EQUAL(did("members b"), "members b x=alive");
    CU_ASSERT_STRING_EQUAL(did("members d"), "members d x=alive y=alive");
    CU_ASSERT_STRING_EQUAL(when("members"), "20 20 20");
    end();
}

/* Sessions are looked at every 1.5 to 2.5 s. */
static void a_ready_peer_that_is_no_neighbour_loses_its_session_after_three_seconds(void)
{
    const char *peers = "abcdefgijklmnopqrstu";
    char start[] = "close ?";
    size_t strangers = 0;
    begin_relaying(peers);
    chat(8);
    CU_ASSERT_STRING_EQUAL(did("close"), "");
    mark();
    for (uint64_t session = 1; session <= strlen(peers); session++) {
        send_state(session, true);
    }
    chat(8);
    for (const char *letter = peers; *letter != '\0'; letter++) {
        start[6] = *letter;
        if (!gv_members_find(here, start + 6)->neighbours.is_neighbour) {
            GV_ASSERT_BETWEEN(last_line(start)->at_ms, 3000, 8000);
            GV_ASSERT_CONTAINS(last_line(start)->text, "not a neighbour");
            strangers += 1;
        }
    }
    GV_ASSERT_BETWEEN(strangers, 8, 19);
    CU_ASSERT_EQUAL(how_often("close"), strangers);
    end();
}

static void a_relaying_node_closes_a_session_that_is_silent_for_four_seconds(void)
{
    begin_relaying("ab");
    send_nothing(1);
    send_nothing(2);
    pass(6500);
    GV_ASSERT_BETWEEN(last_line("close a #1 silent")->at_ms, 4000, 6500);
    GV_ASSERT_BETWEEN(last_line("close b #2 silent")->at_ms, 4000, 6500);
    end();
}

static void a_relaying_node_dials_only_its_neighbours_and_now_and_then_who_is_gone(void)
{
    begin_relaying("a");
    introduce(1, "x", 7);
    report(1, "x", GV_MEMBER_DEAD, "a");
    introduce(1, "y", 8);
    report(1, "y", GV_MEMBER_LEFT, "");
    chat(10);
    mark();
    chat(10); /* each attempt runs out once */
    for (uint32_t i = 2; i < MANY_MEMBERS; i++) {
        char start[16];
        (void)snprintf(start, sizeof start, "dial %s:", key_of(2, i));
        CU_ASSERT_EQUAL(how_often(start),
                        gv_members_find(here, key_of(2, i))->neighbours.is_neighbour);
    }
    GV_ASSERT_BETWEEN(how_often("dial 0") + how_often("dial 1") + how_often("dial 2") +
                          how_often("dial 3"),
                      7, 12);
    chat(300); /* one in five of 150 intervals, unless the last attempt is still open */
    GV_ASSERT_BETWEEN(how_often("dial x"), 4, 24);
    GV_ASSERT_BETWEEN(how_often("dial y"), 4, 24);
    end();
}

static void a_relaying_node_that_leaves_or_has_stopped_tends_no_sessions_and_logs(void)
{
    for (int has_stopped = 0; has_stopped <= 1; has_stopped++) {
        struct gv_gossip_hello twin = older_copy();
        begin_in_a_tree();
        send_operations(1, "x", 7, 1, 1);
        send_operations(1, "x", 7, 2, 2); /* to be announced */
        send_operations(1, "x", 7, 4, 4); /* to be pulled */
        if (has_stopped) {
            gv_gossip_opened(here, 9, false, &twin, now);
        } else {
            gv_gossip_leave(here, now);
        }
        mark();
        advance(60000);
        CU_ASSERT_STRING_EQUAL(did("close"), "");
        CU_ASSERT_STRING_EQUAL(did("dial"), "");
        CU_ASSERT_STRING_EQUAL(did("announce"), "");
        CU_ASSERT_STRING_EQUAL(did("range"), "");
        CU_ASSERT_STRING_EQUAL(did("digest"), "");
        end();
    }
}

GV_SUITE("gossip/topology",
         GV_CASE(a_node_relays_from_33_members_on_and_until_they_were_fewer_for_ten_seconds),
         GV_CASE(the_nearest_peer_becomes_the_parent_and_stays_it_in_a_tie),
         GV_CASE(a_node_that_becomes_the_root_has_distance_0_and_no_parent),
         GV_CASE(no_child_far_peer_or_peer_with_another_root_becomes_the_parent),
         GV_CASE(a_parent_that_is_silent_for_2500_ms_is_replaced),
         GV_CASE(batches_go_along_the_tree_and_are_announced_to_all_but_their_source),
         GV_CASE(without_a_way_to_the_root_a_batch_goes_to_every_other_peer),
         GV_CASE(a_session_with_a_full_queue_gets_neither_batches_nor_announcements),
         GV_CASE(a_gap_in_a_relayed_log_is_requested_only_after_100_ms),
         GV_CASE(a_node_state_is_forwarded_once_and_announced_to_all_but_its_node),
         GV_CASE(different_positions_cause_a_repair_only_while_the_logs_stand_still),
         GV_CASE(while_logs_move_one_peer_in_turn_is_told_all_positions_every_ten_seconds),
         GV_CASE(changed_members_are_forwarded_together_after_20_ms),
         GV_CASE(a_ready_peer_that_is_no_neighbour_loses_its_session_after_three_seconds),
         GV_CASE(a_relaying_node_closes_a_session_that_is_silent_for_four_seconds),
         GV_CASE(a_relaying_node_dials_only_its_neighbours_and_now_and_then_who_is_gone),
         GV_CASE(a_relaying_node_that_leaves_or_has_stopped_tends_no_sessions_and_logs))
