/* test_contention.c - requests wait for memory only on evidence, and a block counts once. */
#include "swapping_fixture.h"

static struct turn turns[64];

static void review_after(uint64_t ms)
{
    struct gv_swap_record record = {.correction = 0};
    node.now_ms += ms;
    (void)gv_swap_review(&swapper, 0, wall_ms(), &record);
}

static void begin_calm(uint32_t count)
{
    begin_with("prefix_cost", count, "m");
    for (uint32_t i = 0; i < count; i++) {
        set_contention(i, 0);
    }
    review_after(0);
}

/* The contention after five sessions have returned to a worker with a working set of `blocks`. */
static double contention_after(uint32_t blocks, uint32_t pause_s, uint32_t cached_blocks)
{
    begin_calm(1);
    for (uint32_t i = 1; i <= 5; i++) {
        give(0, i, SESSION);
    }
    review_after(pause_s * UINT64_C(1000));
    give(0, 11, blocks - 5 * SESSION);
    for (uint32_t i = 1; i <= 5; i++) {
        CU_ASSERT_EQUAL(arrive(prepare(&turns[0], i, SESSION + 1, SESSION), alone), GV_HOLD_NONE);
        answer(&turns[0], cached_blocks, true);
    }
    review_after(0);
    double contention = gv_contention_of(swapper.load, 0);
    CU_ASSERT_EQUAL(reason_of(NEW_SESSION, SESSION, 0, alone),
                    contention > 1 ? GV_HOLD_MEMORY : GV_HOLD_NONE);
    review_after(UINT64_C(60000) * HORIZON_S);
    CU_ASSERT_DOUBLE_EQUAL(gv_contention_of(swapper.load, 0), 0, 0.01);
    close_node(&node);
    return contention;
}

static void only_the_misses_of_quick_returns_to_an_overfull_worker_start_swapping(void)
{
    GV_ASSERT_THAT(contention_after(2 * LIMIT, 1, 0), >, 1);
    CU_ASSERT_EQUAL(contention_after(2 * LIMIT, HORIZON_S + 1, 0), 0);
    CU_ASSERT_EQUAL(contention_after(2 * LIMIT, 1, SESSION), 0);
}

/* Is there contention when sessions have been sent to an overfull worker, and none is answered? */
static bool is_foreseen(struct gv_load_report report, enum gv_tier farthest, uint32_t blocks)
{
    begin_calm(1);
    gv_engine_cache_set_told(gv_load_cache(swapper.load, 0),
                             &(struct gv_cache_told){.farthest = farthest});
    gv_load_hear(swapper.load, 0, &report);
    for (uint32_t i = 1; i <= 4; i++) {
        give(0, i, SESSION);
    }
    review_after(1000);
    give(0, 11, blocks - 4 * SESSION);
    for (uint32_t i = 1; i <= 4; i++) {
        CU_ASSERT_EQUAL(arrive(prepare(&turns[i], i, SESSION + 1, SESSION), exempt), GV_HOLD_NONE);
    }
    review_after(0);
    bool is_contended = gv_contention_of(swapper.load, 0) > 1;
    for (uint32_t i = 1; i <= 4; i++) {
        answer(&turns[i], 0, false);
    }
    close_node(&node);
    return is_contended;
}

static void misses_are_foreseen_only_at_an_engine_that_queues_for_memory(void)
{
    static const struct {
        uint32_t waiting, usage_permille, blocks;
        enum gv_tier farthest;
        bool is_foreseen;
    } rows[] = {{1, 900, LIMIT + 1, GV_TIER_DEVICE, true},
                {9, 1000, 2 * LIMIT, GV_TIER_DEVICE, true},
                {9, 1000, LIMIT - 10, GV_TIER_DEVICE, false},
                {0, 1000, 2 * LIMIT, GV_TIER_DEVICE, false},
                {9, 899, 2 * LIMIT, GV_TIER_DEVICE, false},
                {9, GV_LOAD_USAGE_UNKNOWN, 2 * LIMIT, GV_TIER_DEVICE, false},
                {9, 1000, 2 * LIMIT, GV_TIER_HOST, false}};
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct gv_load_report report = {.at_ms = 1,
                                        .running = 8,
                                        .waiting = rows[i].waiting,
                                        .usage_permille = rows[i].usage_permille};
        CU_ASSERT_EQUAL(is_foreseen(report, rows[i].farthest, rows[i].blocks), rows[i].is_foreseen);
        report.has_store = true;
        CU_ASSERT_FALSE(is_foreseen(report, rows[i].farthest, rows[i].blocks));
    }
}

/* The cache fills in 19.4 s, so a turn may take 15.5 s. A token takes 10 ms. */
static void misses_count_only_where_a_turn_is_quicker_than_a_fill(void)
{
    for (uint32_t i = 0; i < 20; i++) {
        uint32_t pause_s = 4 * (i % 5), response_s = 1 + 5 * (i / 5);
        struct gv_swap_record known = {.traffic = {[GV_TRAFFIC_SENT] = 1}};
        struct gv_swap_record record = {.traffic = {[GV_TRAFFIC_SENT] = 2,
                                                    [GV_TRAFFIC_REUSED] = LIMIT,
                                                    [GV_TRAFFIC_IDLE] = (uint64_t)LIMIT * pause_s}};
        begin_calm(1);
        struct gv_load_belief belief = gv_load_belief(swapper.load, 0);
        belief.service.answer_tokens = 100 * response_s;
        gv_load_believe(swapper.load, 0, belief);
        for (int round = 0; round < 2; round++) {
            gv_swap_apply_record(&swapper, 0, &record, &known, wall_ms());
            review_after(1000);
            record.traffic[GV_TRAFFIC_CONTESTED] = UINT64_C(2) * LIMIT;
        }
        CU_ASSERT_EQUAL(gv_contention_of(swapper.load, 0) > 1, pause_s + response_s <= 15);
        close_node(&node);
    }
}

/* While each question waits at the engine, other prompts evict its document. Only a response with
 * cached tokens confirms that here. */
static void documents_are_protected_unless_others_read_them_too(void)
{
    for (int kind = 0; kind < 4; kind++) {
        bool is_shared = kind % 2;
        begin_calm(1);
        for (uint32_t i = 1; i <= 20; i++) {
            give(0, i, SESSION);
            (void)arrive(prepare(&turns[0], i, SESSION + 5, 0), exempt);
            review_after(6000);
            give(0, 100 + i, CAPACITY);
            give(0, is_shared ? i : 200 + i, SESSION);
            answer(&turns[0], 0, kind / 2);
        }
        CU_ASSERT_EQUAL(gv_contention_of(swapper.load, 0) > 1, !is_shared && kind / 2);
        close_node(&node);
    }
}

static void a_document_is_suspended_like_a_history_but_a_system_prompt_is_not(void)
{
    begin_with("prefix_cost", 1, "m");
    give(0, 11, LIMIT);
    give(0, 1, SESSION);
    CU_ASSERT_EQUAL(pick_as(prepare(&turns[0], 1, SESSION + 2, 0), alone, true), GV_HOLD_MEMORY);
    turns[0].plan.legs[0].outline.ends[GV_SECTION_SYSTEM] = SESSION * BLOCK_BYTES;
    CU_ASSERT_EQUAL(pick_as(&turns[0], alone, true), GV_HOLD_NONE);
    close_node(&node);
}

static void the_contested_blocks_of_other_nodes_count(void)
{
    struct gv_swap_record known = {.traffic = {[GV_TRAFFIC_SENT] = 1}};
    struct gv_swap_record record = {
        .traffic = {[GV_TRAFFIC_SENT] = 2, [GV_TRAFFIC_CONTESTED] = LIMIT * 225 / 1000}};
    begin_calm(1);
    gv_swap_apply_record(&swapper, 0, &record, &known, wall_ms());
    review_after(1000);
    CU_ASSERT_DOUBLE_EQUAL(gv_contention_of(swapper.load, 0), 1, 0.01);
    close_node(&node);
}

/* The cache fills in 19.4 s, and 0.225 of the limit are a level of 1. */
static void contention_outlasts_a_gap_the_longer_the_more_was_contested(void)
{
    for (uint32_t times = 2; times <= 32; times *= 2) {
        struct gv_swap_record known = {.traffic = {[GV_TRAFFIC_SENT] = 1}};
        struct gv_swap_record record = {
            .traffic = {[GV_TRAFFIC_SENT] = 2,
                        [GV_TRAFFIC_CONTESTED] = times * LIMIT * 225 / 1000}};
        uint32_t seconds = 0;
        begin_calm(1);
        gv_swap_apply_record(&swapper, 0, &record, &known, wall_ms());
        for (review_after(1000); gv_contention_of(swapper.load, 0) > 1; review_after(1000)) {
            GV_ASSERT_THAT(gv_contention_of(swapper.load, 0), <, 2);
            seconds += 1;
        }
        CU_ASSERT_DOUBLE_EQUAL(seconds, 1.5 * 19.4 * log(times), 1);
        close_node(&node);
    }
}

static void one_thrashing_worker_of_three_makes_nobody_wait(void)
{
    begin_calm(3);
    for (uint32_t i = 0; i < 3; i++) {
        give(i, i + 1, CAPACITY);
    }
    set_contention(0, 1000);
    CU_ASSERT_EQUAL(reason_of(NEW_SESSION, SESSION, 0, alone), GV_HOLD_NONE);
    set_contention(1, 4);
    CU_ASSERT_EQUAL(reason_of(NEW_SESSION, SESSION, 0, alone), GV_HOLD_MEMORY);
    close_node(&node);
}

static void a_whole_cache_of_queued_prefills_is_no_evidence_of_misses(void)
{
    for (uint32_t excess = 0; excess <= 1; excess++) {
        begin_calm(1);
        give(0, 1, SESSION);
        CU_ASSERT_EQUAL(arrive(prepare(&turns[0], 2, LIMIT + excess, 0), alone), GV_HOLD_NONE);
        CU_ASSERT_EQUAL(reason_of(NEW_SESSION, SESSION, 0, alone), GV_HOLD_NONE);
        CU_ASSERT_EQUAL(reason_of(1, SESSION + 1, SESSION, alone), GV_HOLD_NONE);
        answer(&turns[0], 0, false);
        close_node(&node);
    }
}

static void an_idle_session_counts_for_twice_the_mean_pause_up_to_the_horizon(void)
{
    for (uint32_t pause_s = 1; pause_s <= HORIZON_S; pause_s++) {
        begin_calm(1);
        gv_load_cache(swapper.load, 0)->most_blocks = CAPACITY;
        give(0, 1, SESSION);
        for (uint32_t i = 0; i < 12; i++) {
            set_contention(0, 2);
            review_after(pause_s * UINT64_C(1000));
            (void)arrive(prepare(&turns[0], 1, SESSION + i + 1, SESSION + i), exempt);
            answer(&turns[0], SESSION + i, true);
        }
        node.now_ms += (uint64_t)fmin(2 * pause_s + 1, HORIZON_S) * 1000;
        CU_ASSERT_EQUAL(set_of(0).blocks, SESSION + 12);
        node.now_ms += 1000;
        CU_ASSERT_EQUAL(set_of(0).blocks, 0);
        close_node(&node);
    }
}

/* Each load offers more prefill than the engine has time for. */
static void short_requests_of_any_size_get_a_bounded_share(void)
{
    for (uint32_t blocks = 5; blocks < SHORT; blocks += 3) {
        const uint32_t count = 3000;
        const uint32_t gap_ms = 100;
        double passed_ms = 0;
        begin_calm(1);
        for (uint32_t i = 1; i <= count; i++) {
            if (arrive(prepare(&turns[0], i, blocks, 0), behind) == GV_HOLD_NONE) {
                answer(&turns[0], 0, false);
                passed_ms += blocks * BLOCK_MS;
            }
            set_contention(0, 2);
            review_after(gap_ms);
            CU_ASSERT_EQUAL(reason_of(count + 1, 2, 0, behind), GV_HOLD_NONE);
        }
        /* The share is a mean over a minute, so that of one minute is there at the start. */
        GV_ASSERT_THAT(passed_ms, >, 0.01 * count * gap_ms);
        GV_ASSERT_THAT(passed_ms, <=, 0.15 * (count * gap_ms + 60000));
        close_node(&node);
    }
}

static void what_short_requests_took_before_contention_does_not_count_under_it(void)
{
    struct gv_swap_record known = {.traffic = {[GV_TRAFFIC_SENT] = 1}};
    struct gv_swap_record record = {
        .traffic = {[GV_TRAFFIC_SENT] = 2, [GV_TRAFFIC_PASSED] = UINT64_C(2) * LIMIT}};
    begin_calm(1);
    for (int round = 0; round < 2; round++) {
        gv_swap_apply_record(&swapper, 0, &record, &known, wall_ms());
        review_after(1000);
        CU_ASSERT_EQUAL(gv_contention_of(swapper.load, 0) > 1, round == 1);
        CU_ASSERT_EQUAL(reason_of(NEW_SESSION, 2, 0, behind), GV_HOLD_NONE);
        record.traffic[GV_TRAFFIC_CONTESTED] = LIMIT;
    }
    close_node(&node);
}

static void shared_prefixes_count_once_in_any_order(void)
{
    for (uint32_t in_a_row = 1; in_a_row <= 8; in_a_row *= 2) {
        begin_calm(1);
        for (uint32_t i = 0; i < 64; i++) {
            prepare(&turns[i], 1 + i / in_a_row % 8, 21, 0)->chain[20] += i;
            CU_ASSERT_EQUAL(arrive(&turns[i], alone), GV_HOLD_NONE);
            node.now_ms += 1000;
        }
        node.now_ms += UINT64_C(2000) * HORIZON_S;
        CU_ASSERT_DOUBLE_EQUAL(set_of(0).blocks, 8 * 20 + 64, 1);
        for (uint32_t i = 0; i < 64; i++) {
            answer(&turns[i], 0, false);
        }
        close_node(&node);
    }
}

static uint64_t running_blocks(void)
{
    return gv_load_get(swapper.load, 0).own_kv_bytes / BLOCK_BYTES;
}

static void send_turn(uint32_t number, uint32_t id)
{
    prepare(&turns[number], 1, SESSION + number + 1, SESSION + number)->plan.session.id = id;
    CU_ASSERT_EQUAL(arrive(&turns[number], exempt), GV_HOLD_NONE);
}

/* Each turn adds one block, and the answers of all together less than one. */
static void overlapping_turns_count_their_history_once(void)
{
    begin_calm(1);
    for (uint32_t i = 0; i < 20; i++) {
        send_turn(i, 7);
    }
    CU_ASSERT_EQUAL(running_blocks(), SESSION + 20);
    CU_ASSERT_EQUAL(set_of(0).blocks, SESSION + 20);
    answer(&turns[0], 0, false);
    CU_ASSERT_EQUAL(set_of(0).blocks, SESSION + 20);
    send_turn(20, 7); /* it takes the history over */
    CU_ASSERT_EQUAL(running_blocks(), 19 + SESSION + 21);
    send_turn(21, 7 + GV_RUNNING_SESSION_SLOTS); /* another session with the same slot */
    CU_ASSERT_EQUAL(running_blocks(), 19 + SESSION + 21 + SESSION + 22);
    answer(&turns[21], 0, false);
    send_turn(22, 7);
    CU_ASSERT_EQUAL(running_blocks(), 19 + SESSION + 21 + 1);
    for (uint32_t i = 1; i <= 22; i += i == 20 ? 2 : 1) {
        answer(&turns[i], 0, false);
    }
    CU_ASSERT_EQUAL(gv_load_get(swapper.load, 0).own_kv_bytes, 0);
    close_node(&node);
}

static void overlapping_turns_end_the_wait_for_prefill_unless_a_queue_has_another_use(void)
{
    struct gv_queue_status status = {.position = GV_POSITION_BEHIND,
                                     .first_reason = GV_HOLD_PREFILL};
    begin_calm(1);
    send_turn(0, 7);
    send_turn(1, 7);
    CU_ASSERT_EQUAL(reason_of(NEW_SESSION, SESSION, 0, status), GV_HOLD_TURN);
    send_turn(2, 7);
    CU_ASSERT_EQUAL(reason_of(NEW_SESSION, SESSION, 0, status), GV_HOLD_NONE);
    prepare(&turns[3], NEW_SESSION, SESSION, 0)->plan.has_fallback = true;
    CU_ASSERT_EQUAL(pick_as(&turns[3], status, true), GV_HOLD_TURN);
    struct gv_queue_status others[] = {status, status};
    others[0].has_urgent = others[1].yields_slots = true;
    CU_ASSERT_EQUAL(reason_of(NEW_SESSION, SESSION, 0, others[0]), GV_HOLD_TURN);
    CU_ASSERT_EQUAL(reason_of(NEW_SESSION, SESSION, 0, others[1]), GV_HOLD_TURN);
    set_contention(0, 2);
    CU_ASSERT_EQUAL(reason_of(NEW_SESSION, SESSION, 0, status), GV_HOLD_TURN);
    set_contention(0, 0);
    for (uint32_t i = 0; i < 3; i++) {
        answer(&turns[i], 0, false);
    }
    for (uint32_t i = 3; i < 11; i++) {
        send_turn(i, 7);
        answer(&turns[i], 0, false);
    }
    CU_ASSERT_EQUAL(reason_of(NEW_SESSION, SESSION, 0, status), GV_HOLD_TURN);
    close_node(&node);
}

static void a_few_overlapping_turns_among_single_prompts_leave_the_wait(void)
{
    const struct gv_queue_status status = {.position = GV_POSITION_BEHIND,
                                           .first_reason = GV_HOLD_PREFILL};
    begin_calm(1);
    for (uint32_t i = 0; i < 3; i++) {
        send_turn(i, 7);
    }
    CU_ASSERT_EQUAL(reason_of(NEW_SESSION, SESSION, 0, status), GV_HOLD_NONE);
    for (uint32_t i = 3; i < 11; i++) {
        prepare(&turns[i], 100 + i, 2, 0);
        CU_ASSERT_EQUAL(arrive(&turns[i], exempt), GV_HOLD_NONE);
    }
    CU_ASSERT_EQUAL(reason_of(NEW_SESSION, SESSION, 0, status), GV_HOLD_TURN);
    for (uint32_t i = 0; i < 11; i++) {
        answer(&turns[i], 0, false);
    }
    close_node(&node);
}

static void the_gauge_of_the_engine_bounds_what_overlapping_turns_count(void)
{
    begin_calm(1);
    struct gv_load_belief belief = gv_load_belief(swapper.load, 0);
    belief.memory_bytes = (uint64_t)CAPACITY * BLOCK_BYTES;
    gv_load_believe(swapper.load, 0, belief);
    for (uint32_t i = 0; i < 20; i++) {
        (void)arrive(prepare(&turns[i], 1, SESSION + i + 1, SESSION + i), exempt);
    }
    gv_load_hear(swapper.load, 0,
                 &(struct gv_load_report){.at_ms = 1, .running = 20, .usage_permille = 120});
    for (int i = 0; i < 2; i++) {
        GV_ASSERT_BETWEEN(set_of(0).blocks, 120, 200);
        node.now_ms += UINT64_C(2000) * HORIZON_S;
    }
    for (uint32_t i = 0; i < 20; i++) {
        answer(&turns[i], 0, false);
    }
    close_node(&node);
}

GV_SUITE("routing/contention",
         GV_CASE(only_the_misses_of_quick_returns_to_an_overfull_worker_start_swapping),
         GV_CASE(misses_are_foreseen_only_at_an_engine_that_queues_for_memory),
         GV_CASE(misses_count_only_where_a_turn_is_quicker_than_a_fill),
         GV_CASE(documents_are_protected_unless_others_read_them_too),
         GV_CASE(a_document_is_suspended_like_a_history_but_a_system_prompt_is_not),
         GV_CASE(the_contested_blocks_of_other_nodes_count),
         GV_CASE(contention_outlasts_a_gap_the_longer_the_more_was_contested),
         GV_CASE(one_thrashing_worker_of_three_makes_nobody_wait),
         GV_CASE(a_whole_cache_of_queued_prefills_is_no_evidence_of_misses),
         GV_CASE(an_idle_session_counts_for_twice_the_mean_pause_up_to_the_horizon),
         GV_CASE(short_requests_of_any_size_get_a_bounded_share),
         GV_CASE(what_short_requests_took_before_contention_does_not_count_under_it),
         GV_CASE(shared_prefixes_count_once_in_any_order),
         GV_CASE(overlapping_turns_count_their_history_once),
         GV_CASE(a_few_overlapping_turns_among_single_prompts_leave_the_wait),
         GV_CASE(overlapping_turns_end_the_wait_for_prefill_unless_a_queue_has_another_use),
         GV_CASE(the_gauge_of_the_engine_bounds_what_overlapping_turns_count))
