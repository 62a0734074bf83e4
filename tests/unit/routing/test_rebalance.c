/* test_rebalance.c - a session at worker 0 moves to worker 1 only when that pays. */
#include "swapping_fixture.h"

struct situation {
    uint32_t blocks[2]; /* of other sessions */
    uint32_t load[2], mean_load[2];
    uint32_t turns_here;
    uint32_t queued_blocks; /* at worker 1 */
    bool is_slow;           /* worker 0 has a third of the speed */
    bool has_flat_fit;      /* the samples show hardly any cost of a larger batch */
    bool has_old_copy;      /* the session was at worker 1 until its last turn */
};

static const struct situation busy = {
    .blocks = {400, 1}, .load = {8, 0}, .mean_load = {8, 0}, .turns_here = 50};

static bool moves(struct situation given)
{
    static struct turn turn;
    begin_with("prefix_cost", 2, "m");
    if (given.has_old_copy) {
        give(1, 1, SESSION - 1);
    }
    node.now_ms += UINT64_C(2000) * HORIZON_S;
    give(0, 1, SESSION);
    for (uint32_t i = 0; i < 2; i++) {
        double slowness = given.is_slow && i == 0 ? 3 : 1;
        struct gv_load_belief belief = gv_load_belief(swapper.load, i);
        belief.service =
            (struct gv_service_time){.prefill_bytes_per_ms = BLOCK_BYTES / BLOCK_MS / slowness,
                                     .token_ms = 10 * slowness,
                                     .crowd_ms = given.has_flat_fit ? 0.001 : slowness,
                                     .answer_tokens = 100};
        gv_load_believe(swapper.load, i, belief);
        give(i, 11 + i, given.blocks[i]);
        gv_load_set_remote(swapper.load, i, given.load[i],
                           (uint64_t)i * given.queued_blocks * BLOCK_BYTES);
        gv_load_swap_state(swapper.load, i)->mean_load = given.mean_load[i];
    }
    prepare(&turn, 1, SESSION + 1, SESSION)->plan.session =
        (struct gv_session){.turns = 60,
                            .stamp = gv_stamp_from_wall_ms(wall_ms()),
                            .turns_here = given.turns_here,
                            .blocks = SESSION};
    CU_ASSERT_EQUAL(pick_as(&turn, alone, true), GV_HOLD_NONE);
    bool has_moved = turn.reservation.decision.worker == 1;
    CU_ASSERT_EQUAL(turn.reservation.decision.rule == GV_RULE_MOVE, has_moved);
    close_node(&node);
    return has_moved;
}

static void a_lasting_session_leaves_a_worker_that_stays_busy(void)
{
    struct situation others[] = {busy, busy, busy, busy, busy};
    others[0].turns_here = 1;
    others[1].mean_load[0] = 1;
    others[2].load[1] = 8;
    others[3].blocks[1] = busy.blocks[0];
    others[4].queued_blocks = SESSION;
    CU_ASSERT_TRUE(moves(busy));
    for (size_t i = 0; i < sizeof others / sizeof others[0]; i++) {
        CU_ASSERT_FALSE(moves(others[i]));
    }
}

static void a_session_leaves_a_slow_worker_if_there_is_room(void)
{
    struct situation even = {
        .blocks = {400, 400}, .load = {2, 2}, .mean_load = {2, 2}, .turns_here = 50};
    CU_ASSERT_FALSE(moves(even));
    even.is_slow = true;
    CU_ASSERT_TRUE(moves(even));
    even.blocks[1] = FILLED - SESSION;
    CU_ASSERT_FALSE(moves(even));
}

static void a_session_leaves_a_nearly_full_cache_for_a_much_emptier_one(void)
{
    CU_ASSERT_TRUE(
        moves((struct situation){.blocks = {FILLED - SESSION + 1, 500}, .turns_here = 1}));
    CU_ASSERT_FALSE(moves((struct situation){.blocks = {FILLED - SESSION, 500}, .turns_here = 1}));
    CU_ASSERT_FALSE(
        moves((struct situation){.blocks = {FILLED - SESSION + 1, 600}, .turns_here = 1}));
}

static void the_copy_that_a_session_has_left_behind_does_not_draw_it_back(void)
{
    struct situation returned = busy;
    returned.has_old_copy = true;
    returned.blocks[1] = 350;
    CU_ASSERT_FALSE(moves(returned));
}

static void a_session_moves_to_an_idle_worker_although_a_steady_load_shows_no_gain(void)
{
    struct situation steady = busy;
    steady.has_flat_fit = true;
    CU_ASSERT_TRUE(moves(steady));
    steady.load[0] = 0; /* its clients pause at the same time */
    CU_ASSERT_TRUE(moves(steady));
}

GV_SUITE("routing/rebalance",
         GV_CASE(a_session_moves_to_an_idle_worker_although_a_steady_load_shows_no_gain),
         GV_CASE(a_lasting_session_leaves_a_worker_that_stays_busy),
         GV_CASE(a_session_leaves_a_slow_worker_if_there_is_room),
         GV_CASE(a_session_leaves_a_nearly_full_cache_for_a_much_emptier_one),
         GV_CASE(the_copy_that_a_session_has_left_behind_does_not_draw_it_back))
