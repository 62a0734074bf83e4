/* test_partition.c - the rules for a split mesh apply on evidence, and not after a crash. */
#include "swapping_fixture.h"

#define WORKERS 4U

static const struct gv_queue_status lost = {.position = GV_POSITION_ALONE, .has_lost_node = true};
static struct turn turn;

/* Session 1 runs at the last worker, and all requests belong to sessions. */
static void begin_without_contention(void)
{
    begin_with("prefix_cost", WORKERS, "m");
    for (uint32_t i = 0; i < WORKERS; i++) {
        set_contention(i, 0);
        gv_load_swap_state(swapper.load, i)->mean_sessions = 4;
        gv_load_swap_state(swapper.load, i)->mean_load = 2;
    }
    give(WORKERS - 1, 1, SESSION);
}

static bool applies(struct gv_queue_status status, uint32_t opening, bool dry)
{
    turn.plan.legs[0].outline.position = opening * GV_OUTLINE_POSITIONS;
    CU_ASSERT_EQUAL(pick_as(&turn, status, dry), GV_HOLD_NONE);
    (void)gv_placement_finish(&node.placement, &turn.reservation, GV_BREAKER_GOOD, node.now_ms);
    return turn.reservation.decision.hold.is_partitioned;
}

/* The turn before this one had `asked` blocks, and the latest one that the node knows SESSION. */
static bool applies_to_turn(struct gv_queue_status status, uint32_t asked, bool dry)
{
    prepare(&turn, 1, asked + 5, asked)->plan.session = (struct gv_session){
        .turns = 3, .worker = WORKERS - 1, .blocks = SESSION, .link = GV_LINK_EXTENDS};
    bool result = applies(status, 1, dry);
    CU_ASSERT_EQUAL(turn.reservation.decision.worker, WORKERS - 1);
    return result;
}

static bool applies_to_new(uint32_t session)
{
    prepare(&turn, session, SESSION, 0);
    return applies(lost, session, true);
}

static void a_missed_turn_shows_a_partition_for_one_horizon(void)
{
    begin_without_contention();
    CU_ASSERT_FALSE(applies_to_turn(lost, SESSION, false));
    CU_ASSERT_FALSE(applies_to_turn(alone, SESSION + 5, false));
    CU_ASSERT_FALSE(applies_to_turn(lost, SESSION + 5, true));
    CU_ASSERT_FALSE(applies_to_new(NEW_SESSION));
    CU_ASSERT_TRUE(applies_to_turn(lost, SESSION + 5, false));
    node.now_ms += UINT64_C(1000) * HORIZON_S;
    CU_ASSERT_TRUE(applies_to_new(NEW_SESSION));
    node.now_ms += 1000;
    CU_ASSERT_FALSE(applies_to_new(NEW_SESSION));
    close_node(&node);
}

static void a_turn_that_an_old_node_has_recorded_is_not_missed(void)
{
    begin_without_contention();
    give(WORKERS - 1, 1, SESSION + 5);
    CU_ASSERT_FALSE(applies_to_turn(lost, SESSION + 5, false));
    close_node(&node);
}

static void single_prompts_keep_their_policy_where_they_are_the_majority(void)
{
    begin_without_contention();
    gv_load_swap_state(swapper.load, 0)->mean_load = 40;
    CU_ASSERT_FALSE(applies_to_turn(lost, SESSION + 5, false));
    close_node(&node);
}

static void a_new_session_goes_to_one_worker_whatever_load_a_side_sees(void)
{
    begin_without_contention();
    CU_ASSERT_TRUE(applies_to_turn(lost, SESSION + 5, false));
    for (uint32_t session = 2; session < 20; session++) {
        CU_ASSERT_TRUE(applies_to_new(session));
        uint32_t worker = turn.reservation.decision.worker;
        gv_load_set_remote(swapper.load, worker, 50, 0);
        CU_ASSERT_TRUE(applies_to_new(session));
        CU_ASSERT_EQUAL(turn.reservation.decision.worker, worker);
        gv_load_set_remote(swapper.load, worker, 0, 0);
    }
    close_node(&node);
}

static void a_cache_is_not_probed_while_a_partition_hides_its_misses(void)
{
    begin_without_contention();
    struct gv_engine_cache *cache = gv_load_cache(swapper.load, WORKERS - 1);
    for (int i = 0; i < 10; i++) {
        gv_engine_cache_add(cache, CAPACITY * 9 / 10, false);
    }
    (void)gv_engine_cache_size(cache, CAPACITY, true);
    set_contention(WORKERS - 1, 2);
    CU_ASSERT_FALSE(applies_to_turn(lost, SESSION, false));
    GV_ASSERT_THAT(set_of(WORKERS - 1).limit, >, CAPACITY);
    CU_ASSERT_TRUE(applies_to_turn(lost, SESSION + 5, false));
    CU_ASSERT_EQUAL(set_of(WORKERS - 1).limit, LIMIT);
    CU_ASSERT_FALSE(applies_to_turn(alone, SESSION + 5, false));
    GV_ASSERT_THAT(set_of(WORKERS - 1).limit, >, CAPACITY);
    close_node(&node);
}

GV_SUITE("routing/partition", GV_CASE(a_missed_turn_shows_a_partition_for_one_horizon),
         GV_CASE(a_turn_that_an_old_node_has_recorded_is_not_missed),
         GV_CASE(single_prompts_keep_their_policy_where_they_are_the_majority),
         GV_CASE(a_new_session_goes_to_one_worker_whatever_load_a_side_sees),
         GV_CASE(a_cache_is_not_probed_while_a_partition_hides_its_misses))
