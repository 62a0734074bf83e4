/* test_swapping.c - who goes, who waits and who is suspended, one request at a time. */
#include "swapping_fixture.h"

#include "routing/admission/admit.h"

static struct turn turns[2];

/* Worker i has session i + 1, and another one that makes its working set `blocks`. */
static void begin_filled(uint32_t count, uint32_t blocks)
{
    begin_with("prefix_cost", count, "m");
    for (uint32_t i = 0; i < count; i++) {
        give(i, i + 1, SESSION);
        give(i, i + 11, blocks - SESSION);
    }
    node.now_ms += 1000;
}

/* ---- new sessions ---- */

static void a_new_session_needs_room_for_all_of_itself(void)
{
    begin_filled(2, FILLED_IDLE - SESSION);
    CU_ASSERT_EQUAL(reason_of(NEW_SESSION, SESSION, 0, alone), GV_HOLD_NONE);
    CU_ASSERT_EQUAL(reason_of(NEW_SESSION, SESSION, 0, behind), GV_HOLD_TURN);
    CU_ASSERT_EQUAL(reason_of(NEW_SESSION, SESSION + 1, 0, alone), GV_HOLD_MEMORY);
    CU_ASSERT_EQUAL(reason_of(NEW_SESSION, SESSION + 1, 0, exempt), GV_HOLD_NONE);
    close_node(&node);
}

static void a_busy_worker_keeps_more_room_for_growth(void)
{
    begin_filled(1, FILLED - SESSION - SHORT);
    CU_ASSERT_EQUAL(arrive(prepare(&turns[0], 500, SHORT, 0), exempt), GV_HOLD_NONE);
    CU_ASSERT_EQUAL(reason_of(NEW_SESSION, SESSION, 0, alone), GV_HOLD_NONE);
    CU_ASSERT_EQUAL(reason_of(NEW_SESSION, SESSION + 1, 0, alone), GV_HOLD_MEMORY);
    answer(&turns[0], 0, false);
    close_node(&node);
}

static void it_goes_to_the_worker_that_has_room(void)
{
    for (uint32_t full = 0; full < 2; full++) {
        begin_filled(2, FILLED - SESSION);
        give(full, 21, SESSION);
        gv_load_set_remote(node.placement.load, 1 - full, 8,
                           0); /* the policy prefers the full one */
        CU_ASSERT_EQUAL(pick_as(prepare(&turns[0], NEW_SESSION, SESSION, 0), first, true),
                        GV_HOLD_NONE);
        CU_ASSERT_EQUAL(turns[0].reservation.decision.worker, 1 - full);
        close_node(&node);
    }
}

static void a_request_is_short_by_its_size_and_by_its_prefill(void)
{
    begin_filled(1, CAPACITY);
    CU_ASSERT_EQUAL(reason_of(NEW_SESSION, SHORT, 0, behind), GV_HOLD_NONE);
    CU_ASSERT_EQUAL(reason_of(NEW_SESSION, SHORT + 1, 0, behind), GV_HOLD_TURN);
    set_speed(0, 100);
    CU_ASSERT_EQUAL(reason_of(NEW_SESSION, 5, 0, behind), GV_HOLD_NONE);
    CU_ASSERT_EQUAL(reason_of(NEW_SESSION, 6, 0, behind), GV_HOLD_TURN);
    close_node(&node);
}

static void sessions_leave_the_set_after_the_horizon_and_then_any_size_fits(void)
{
    begin_filled(1, CAPACITY);
    CU_ASSERT_EQUAL(set_of(0).horizon_s, HORIZON_S);
    for (uint32_t idle_s = 1; idle_s <= HORIZON_S + 1; idle_s++) {
        CU_ASSERT_EQUAL(reason_of(NEW_SESSION, 2 * CAPACITY, 0, first),
                        idle_s <= HORIZON_S ? GV_HOLD_MEMORY : GV_HOLD_NONE);
        node.now_ms += 1000;
    }
    close_node(&node);
}

static void the_first_goes_without_room_when_its_prefill_is_the_share_of_its_credit(void)
{
    begin_filled(2, CAPACITY);
    struct gv_queue_status queue_status = first;
    const struct gv_hold *hold = &turns[0].reservation.decision.hold;
    CU_ASSERT_EQUAL(pick_as(prepare(&turns[0], NEW_SESSION, SESSION, 0), queue_status, true),
                    GV_HOLD_MEMORY);
    CU_ASSERT_DOUBLE_EQUAL(hold->cost_ms, SESSION * BLOCK_MS / 2 / 0.3, 1);
    queue_status.credit_ms = hold->cost_ms - 1;
    CU_ASSERT_EQUAL(pick_as(&turns[0], queue_status, true), GV_HOLD_MEMORY);
    queue_status.credit_ms += 1;
    CU_ASSERT_EQUAL(pick_as(&turns[0], queue_status, true), GV_HOLD_NONE);
    CU_ASSERT(hold->is_forced);
    close_node(&node);
}

static void with_a_target_it_goes_to_the_least_crowded_worker(void)
{
    for (uint32_t i = 0; i < 9; i++) {
        uint32_t count = 2 + i / 3, least = i % count;
        begin_filled(count, CAPACITY);
        for (uint32_t worker = 0; worker < count; worker++) {
            if (worker != least) {
                give(worker, 21 + worker, SESSION);
            }
        }
        struct gv_queue_status queue_status = first;
        queue_status.credit_ms = 1000000;
        queue_status.pace.share = 0.5;
        CU_ASSERT_EQUAL(pick_as(prepare(&turns[0], NEW_SESSION, SESSION, 0), queue_status, true),
                        GV_HOLD_NONE);
        CU_ASSERT_EQUAL(turns[0].reservation.decision.worker, least);
        close_node(&node);
    }
}

/* ---- sessions that return ---- */

/* The other worker is less crowded, but by less than the prefill that a move would take. */
static void a_session_is_swapped_in_where_its_history_is_still_cached(void)
{
    for (uint32_t home = 0; home < 2; home++) {
        begin_filled(2, CAPACITY - SESSION / 2);
        give(home, 21, SESSION / 2);
        struct gv_queue_status queue_status = first;
        queue_status.credit_ms = UINT64_MAX;
        queue_status.pace.share = 0.5;
        CU_ASSERT_EQUAL(
            pick_as(prepare(&turns[0], home + 1, SESSION + 1, SESSION), queue_status, true),
            GV_HOLD_NONE);
        CU_ASSERT(turns[0].reservation.decision.hold.is_forced);
        CU_ASSERT_EQUAL(turns[0].reservation.decision.worker, home);
        close_node(&node);
    }
}

static void a_session_is_suspended_only_while_the_set_exceeds_its_limit(void)
{
    for (uint32_t excess = 0; excess <= 1; excess++) {
        begin_filled(1, LIMIT + excess);
        CU_ASSERT_EQUAL(reason_of(1, 3 * SESSION, SESSION, behind),
                        excess ? GV_HOLD_TURN : GV_HOLD_NONE);
        CU_ASSERT_EQUAL(reason_of(1, SESSION + 1, SESSION, alone),
                        excess ? GV_HOLD_MEMORY : GV_HOLD_NONE);
        CU_ASSERT_EQUAL(set_of(0).blocks, LIMIT + excess); /* these were dry runs */
        close_node(&node);
    }
}

static void a_suspended_session_counts_no_more_until_it_comes_back(void)
{
    begin_filled(1, LIMIT + 1);
    CU_ASSERT_EQUAL(arrive(prepare(&turns[0], 1, SESSION + 1, SESSION), alone), GV_HOLD_MEMORY);
    CU_ASSERT_EQUAL(set_of(0).blocks, LIMIT + 1 - SESSION);
    CU_ASSERT_EQUAL(reason_of(11, LIMIT, LIMIT + 1 - SESSION, behind), GV_HOLD_NONE);
    struct gv_queue_status queue_status = first;
    CU_ASSERT_EQUAL(arrive(&turns[0], queue_status), GV_HOLD_MEMORY);
    CU_ASSERT_EQUAL(set_of(0).blocks, LIMIT + 1 - SESSION);
    queue_status.credit_ms = UINT64_MAX;
    CU_ASSERT_EQUAL(arrive(&turns[0], queue_status), GV_HOLD_NONE);
    CU_ASSERT_EQUAL(set_of(0).blocks, LIMIT + 2);
    answer(&turns[0], 0, false);
    CU_ASSERT_EQUAL(set_of(0).blocks, LIMIT + 2);
    close_node(&node);
}

static void a_session_that_moves_leaves_the_set_of_its_old_worker(void)
{
    begin_with("prefix_cost", 2, "m");
    give(0, 1, SESSION);
    give(0, 11, LIMIT + 1 - SESSION);
    prepare(&turns[0], 1, SESSION + 1, SESSION)->plan.session = (struct gv_session){
        .turns = 1, .stamp = gv_stamp_from_wall_ms(wall_ms()), .turns_here = 1, .blocks = SESSION};
    CU_ASSERT_EQUAL(arrive(&turns[0], alone), GV_HOLD_NONE);
    CU_ASSERT_EQUAL(turns[0].reservation.decision.worker, 1);
    answer(&turns[0], 0, false);
    CU_ASSERT_EQUAL(set_of(0).blocks, LIMIT + 1 - SESSION);
    CU_ASSERT_EQUAL(set_of(1).blocks, SESSION + 1);
    close_node(&node);
}

static void a_waiting_request_is_a_member_once_another_has_brought_its_session_back(void)
{
    for (uint64_t waited_ms = 0; waited_ms <= 2000; waited_ms += 1000) {
        struct gv_queue_status queue_status = first;
        begin_filled(1, LIMIT);
        queue_status.since_ms = wall_ms() - waited_ms;
        CU_ASSERT_EQUAL(reason_of(1, SESSION + 1, SESSION, queue_status),
                        waited_ms > 1000 ? GV_HOLD_NONE : GV_HOLD_MEMORY);
        close_node(&node);
    }
}

static void a_session_leaves_its_overfull_worker_for_one_with_room(void)
{
    begin_with("prefix_cost", 2, "m");
    give(0, 1, SESSION);
    give(0, 11, LIMIT + 1 - SESSION);
    give(1, 12, FILLED_IDLE - SESSION - 1);
    CU_ASSERT_EQUAL(pick_as(prepare(&turns[0], 1, SESSION + 1, SESSION), alone, true),
                    GV_HOLD_NONE);
    CU_ASSERT_EQUAL(turns[0].reservation.decision.worker, 1);
    give(1, 13, 1);
    CU_ASSERT_EQUAL(reason_of(1, SESSION + 1, SESSION, alone), GV_HOLD_MEMORY);
    close_node(&node);
}

static void a_request_counts_once_while_it_runs_and_for_a_horizon_after_its_end(void)
{
    for (uint32_t run_s = 6; run_s <= 3 * HORIZON_S; run_s += 4) {
        begin_with("prefix_cost", 1, "m");
        CU_ASSERT_EQUAL(arrive(prepare(&turns[0], 1, SESSION, 0), alone), GV_HOLD_NONE);
        node.now_ms += run_s * UINT64_C(1000);
        give(0, 2, 2 * SESSION);
        CU_ASSERT_EQUAL(set_of(0).blocks, 3 * SESSION);
        answer(&turns[0], 0, false);
        node.now_ms += HORIZON_S * UINT64_C(1000);
        CU_ASSERT_EQUAL(set_of(0).blocks, 3 * SESSION);
        node.now_ms += 1000;
        CU_ASSERT_EQUAL(set_of(0).blocks, 0);
        close_node(&node);
    }
}

static void a_history_behind_the_horizon_goes_while_the_cache_may_have_it(void)
{
    for (uint32_t excess = 0; excess <= 1; excess++) {
        begin_filled(1, LIMIT + excess);
        node.now_ms += HORIZON_S * UINT64_C(1000);
        CU_ASSERT_EQUAL(reason_of(1, SESSION + 1, SESSION, behind), GV_HOLD_NONE);
        gv_load_cache(swapper.load, 0)->most_blocks = CAPACITY; /* Misses confirm the size. */
        CU_ASSERT_EQUAL(reason_of(1, SESSION + 1, SESSION, behind),
                        excess ? GV_HOLD_TURN : GV_HOLD_NONE);
        close_node(&node);
    }
}

/* The first answer begins after a quarter of SESSION. */
static void a_session_that_has_edited_its_history_is_no_newcomer(void)
{
    for (uint32_t kept = SESSION / 4 - 1; kept <= SESSION / 4; kept++) {
        begin_filled(1, LIMIT);
        prepare(&turns[0], 1, SESSION, SESSION - 1);
        for (uint32_t i = kept; i < SESSION; i++) {
            turns[0].chain[i] += 1;
        }
        CU_ASSERT_EQUAL(pick_as(&turns[0], behind, true),
                        kept < SESSION / 4 ? GV_HOLD_TURN : GV_HOLD_NONE);
        close_node(&node);
    }
}

static void a_session_that_has_replaced_its_history_keeps_its_room(void)
{
    begin_filled(2, FILLED);
    for (uint32_t worker = 0; worker < 2; worker++) {
        prepare(&turns[0], NEW_SESSION, SESSION / 2, 0)->plan.session =
            (struct gv_session){.turns = 9,
                                .worker = worker,
                                .stamp = gv_stamp_from_wall_ms(wall_ms()) - 1,
                                .blocks = SESSION};
        CU_ASSERT_EQUAL(pick_as(&turns[0], behind, true), GV_HOLD_NONE);
        CU_ASSERT_EQUAL(turns[0].reservation.decision.worker, worker);
    }
    CU_ASSERT_EQUAL(reason_of(NEW_SESSION, SESSION / 2, 0, behind), GV_HOLD_TURN);
    node.now_ms += (HORIZON_S + 1) * UINT64_C(1000);
    give(1, 21, SESSION);
    CU_ASSERT_EQUAL(pick_as(&turns[0], behind, true), GV_HOLD_TURN);
    close_node(&node);
}

/* ---- other kinds of workers and traffic ---- */

static void adapters_share_the_working_set_of_their_engine(void)
{
    begin_with("prefix_cost", 1, NULL);
    give(0, 1, SESSION);
    give_under("regular::adapter", 0, 2, LIMIT + 1 - SESSION);
    CU_ASSERT_EQUAL(reason_of(NEW_SESSION, SESSION, 0, alone), GV_HOLD_MEMORY);
    CU_ASSERT_EQUAL(reason_of(1, SESSION + 1, SESSION, alone), GV_HOLD_MEMORY);
    close_node(&node);
}

static void either_leg_of_a_pair_waits_for_memory_where_its_pool_thrashes(void)
{
    begin_filled(1, CAPACITY);
    const struct gv_worker *worker = &node.view->workers[0];
    struct gv_policy_request request = {.key = "regular::m",
                                        .admit = gv_admission_decide,
                                        .chain = prepare(&turns[0], 1, SESSION + 1, 0)->chain,
                                        .count = SESSION + 1,
                                        .prompt_bytes = (uint64_t)(SESSION + 1) * BLOCK_BYTES,
                                        .answered_bytes = (uint64_t)SESSION * BLOCK_BYTES,
                                        .session = {.turns = 1},
                                        .eligible = &worker,
                                        .eligible_count = 1,
                                        .wall_ms = wall_ms(),
                                        .queue_status = alone};
    for (request.pool = GV_POOL_PREFILL; request.pool <= GV_POOL_DECODE; request.pool++) {
        struct gv_decision decision = {.candidates = NULL};
        for (uint32_t contention = 0; contention <= 2; contention += 2) {
            set_contention(0, contention);
            gv_policy_decide(node.policies[GV_POOL_REGULAR], &request, &decision);
            CU_ASSERT_EQUAL(decision.hold.reason, contention > 0 ? GV_HOLD_MEMORY : GV_HOLD_NONE);
        }
    }
    close_node(&node);
}

static void nothing_waits_for_memory_where_prompts_do_not_return_or_are_not_cached(void)
{
    struct gv_swap_record record = {.correction = 0};
    begin_with("prefix_cost", 1, "m");
    set_contention(0, 0);
    for (uint32_t i = 1; i <= 30; i++) {
        CU_ASSERT_EQUAL(arrive(prepare(&turns[0], i, SESSION, 0), exempt), GV_HOLD_NONE);
        answer(&turns[0], 0, false);
        (void)gv_swap_review(&swapper, 0, wall_ms(), &record);
        CU_ASSERT_EQUAL(reason_of(NEW_SESSION, SESSION, 0, alone), GV_HOLD_NONE);
        /* This holds up to two thirds of four times the limit. */
        CU_ASSERT_EQUAL(gv_swap_has_reuse(swapper.load, 0), i <= 25);
    }
    close_node(&node);
    begin_filled(1, CAPACITY);
    struct gv_load_belief belief = gv_load_belief(node.placement.load, 0);
    belief.is_uncached = true;
    gv_load_believe(node.placement.load, 0, belief);
    CU_ASSERT_EQUAL(reason_of(NEW_SESSION, SESSION, 0, alone), GV_HOLD_NONE);
    close_node(&node);
}

static void engines_get_one_long_prompt_at_a_time_while_sessions_take_turns(void)
{
    begin_with("prefix_cost", 1, "m");
    gv_load_watch_bytes(node.placement.load, 0, (int64_t)SHORT * BLOCK_BYTES);
    CU_ASSERT_EQUAL(reason_of(NEW_SESSION, SESSION, 0, first), GV_HOLD_NONE);
    gv_load_watch_bytes(node.placement.load, 0, (int64_t)(SESSION - SHORT) * BLOCK_BYTES);
    CU_ASSERT_EQUAL(reason_of(NEW_SESSION, SESSION, 0, first), GV_HOLD_PREFILL);
    CU_ASSERT_EQUAL(reason_of(NEW_SESSION, SESSION, 0, alone), GV_HOLD_NONE); /* 2 s are ahead */
    set_contention(0, 0);
    CU_ASSERT_EQUAL(reason_of(NEW_SESSION, SESSION, 0, first), GV_HOLD_NONE);
    gv_load_watch_bytes(node.placement.load, 0, BLOCK_BYTES);
    CU_ASSERT_EQUAL(reason_of(NEW_SESSION, SESSION, 0, alone), GV_HOLD_PREFILL);
    close_node(&node);
}

static void tenants_wait_for_slots_and_leave_one_to_urgent_requests(void)
{
    const uint32_t slots = 4;
    struct gv_queue_status tenant = {.position = GV_POSITION_ALONE, .yields_slots = true};
    struct gv_queue_status polite = tenant;
    polite.has_urgent = true;
    begin_filled(2, 2 * SESSION);
    for (uint32_t i = 0; i < 4; i++) { /* the second report makes the limit certain */
        gv_load_hear(node.placement.load, i % 2,
                     &(struct gv_load_report){.at_ms = i + 1, .running = slots, .waiting = 1});
    }
    for (uint32_t load = 0; load <= 2 * (slots + 2); load++) {
        gv_load_set_remote(node.placement.load, 0, load / 2, 0);
        gv_load_set_remote(node.placement.load, 1, load - load / 2, 0);
        CU_ASSERT_EQUAL(reason_of(NEW_SESSION, 1, 0, alone), GV_HOLD_NONE);
        CU_ASSERT_EQUAL(reason_of(NEW_SESSION, 1, 0, tenant),
                        load < 2 * (slots + 2) ? GV_HOLD_NONE : GV_HOLD_SLOTS);
        CU_ASSERT_EQUAL(reason_of(NEW_SESSION, 1, 0, polite),
                        load < 2 * slots - 1 ? GV_HOLD_NONE : GV_HOLD_SLOTS);
    }
    struct gv_queue_status other = {
        .position = GV_POSITION_BEHIND, .first_reason = GV_HOLD_SLOTS, .has_slot_queue = true};
    CU_ASSERT_EQUAL(reason_of(NEW_SESSION, 1, 0, other), GV_HOLD_SLOTS);
    CU_ASSERT_EQUAL(reason_of(1, SESSION + 1, SESSION, other), GV_HOLD_NONE); /* it is protected */
    other.is_urgent = true;
    CU_ASSERT_EQUAL(reason_of(NEW_SESSION, 1, 0, other), GV_HOLD_NONE);
    /* Urgent requests may keep all slots taken for ever. */
    tenant.position = GV_POSITION_FIRST;
    set_speed(0, 1); /* so the slot costs more than the prefill */
    set_speed(1, 1);
    CU_ASSERT_EQUAL(pick_as(prepare(&turns[0], NEW_SESSION, 1, 0), tenant, true), GV_HOLD_SLOTS);
    tenant.credit_ms = turns[0].reservation.decision.hold.cost_ms;
    CU_ASSERT_DOUBLE_EQUAL(tenant.credit_ms, 10.0 / slots / 2 / 0.3, 1);
    CU_ASSERT_EQUAL(reason_of(NEW_SESSION, 1, 0, tenant), GV_HOLD_NONE);
    close_node(&node);
}

GV_SUITE("routing/swapping", GV_CASE(a_new_session_needs_room_for_all_of_itself),
         GV_CASE(a_busy_worker_keeps_more_room_for_growth),
         GV_CASE(it_goes_to_the_worker_that_has_room),
         GV_CASE(a_request_is_short_by_its_size_and_by_its_prefill),
         GV_CASE(sessions_leave_the_set_after_the_horizon_and_then_any_size_fits),
         GV_CASE(the_first_goes_without_room_when_its_prefill_is_the_share_of_its_credit),
         GV_CASE(with_a_target_it_goes_to_the_least_crowded_worker),
         GV_CASE(a_session_is_swapped_in_where_its_history_is_still_cached),
         GV_CASE(a_session_is_suspended_only_while_the_set_exceeds_its_limit),
         GV_CASE(a_suspended_session_counts_no_more_until_it_comes_back),
         GV_CASE(a_session_that_moves_leaves_the_set_of_its_old_worker),
         GV_CASE(a_waiting_request_is_a_member_once_another_has_brought_its_session_back),
         GV_CASE(a_session_leaves_its_overfull_worker_for_one_with_room),
         GV_CASE(a_request_counts_once_while_it_runs_and_for_a_horizon_after_its_end),
         GV_CASE(a_history_behind_the_horizon_goes_while_the_cache_may_have_it),
         GV_CASE(a_session_that_has_edited_its_history_is_no_newcomer),
         GV_CASE(a_session_that_has_replaced_its_history_keeps_its_room),
         GV_CASE(adapters_share_the_working_set_of_their_engine),
         GV_CASE(either_leg_of_a_pair_waits_for_memory_where_its_pool_thrashes),
         GV_CASE(nothing_waits_for_memory_where_prompts_do_not_return_or_are_not_cached),
         GV_CASE(engines_get_one_long_prompt_at_a_time_while_sessions_take_turns),
         GV_CASE(tenants_wait_for_slots_and_leave_one_to_urgent_requests))
