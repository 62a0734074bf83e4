/* test_window.c - how the limit of a working set follows hits and misses, at one node and at
 * several. */
#include "grapevine/base/prng.h"
#include "swapping_fixture.h"
#include <math.h>

static struct turn turn;

static uint32_t now_stamp(void)
{
    return gv_stamp_from_wall_ms(wall_ms());
}

static double limit(void)
{
    return (double)set_of(0).limit;
}

/* A second later, the engine hits or misses a history that it was given just now. */
static void note_at(uint32_t worker, bool is_hit, double pressure)
{
    node.now_ms += 1000;
    const struct gv_window_sample sample = {.worker = worker,
                                            .pressure_blocks = (uint64_t)pressure,
                                            .since_stamp = now_stamp(),
                                            .is_hit = is_hit};
    gv_window_note(&swapper, &sample, wall_ms());
}

static void note(bool is_hit, double pressure)
{
    note_at(0, is_hit, pressure);
}

static void misses_under_one_pressure_lower_the_limit_once(void)
{
    begin_with("prefix_cost", 1, "m");
    CU_ASSERT_DOUBLE_EQUAL(limit(), LIMIT, 0);
    for (int i = 0; i < 10; i++) {
        note(false, 900);
        CU_ASSERT_DOUBLE_EQUAL(limit(), 900 * 0.97, 1);
        note(true, 100);
    }
    close_node(&node);
}

static void a_miss_in_a_cache_with_room_counts_only_as_the_third_in_a_row(void)
{
    begin_with("prefix_cost", 1, "m");
    for (int i = 0; i < 30; i++) {
        note(i % 3 == 2, 749);
    }
    CU_ASSERT_DOUBLE_EQUAL(limit(), LIMIT, 0);
    for (int i = 0; i < 3; i++) {
        note(false, 200);
    }
    CU_ASSERT_DOUBLE_EQUAL(limit(), 200 * 0.85, 1);
    note(true, 100);
    note(false, 160); /* the cache has turned out to be small, so this one is plausible */
    CU_ASSERT_DOUBLE_EQUAL(limit(), 160 * 0.97, 1);
    close_node(&node);
}

static void the_fourth_miss_in_a_row_counts_at_whichever_workers_of_one_key(void)
{
    enum {
        THRASHING,
        HIT_BETWEEN,
        PROVEN,
        OTHER_KEY,
        COUNT
    };
    for (int kind = 0; kind < COUNT; kind++) {
        begin_with("prefix_cost", 4, "m");
        gv_load_swap_state(node.placement.load, 0)->key_hash = kind == OTHER_KEY;
        note(true, kind == PROVEN ? 200 : 199);
        for (uint32_t worker = 1; worker < 4; worker++) {
            note_at(worker, false, 200);
            CU_ASSERT_EQUAL(set_of(worker).limit, LIMIT);
        }
        if (kind == HIT_BETWEEN) {
            note_at(1, true, 100);
        }
        note(false, 200);
        CU_ASSERT_DOUBLE_EQUAL(limit(), kind == THRASHING ? 200 * 0.85 : LIMIT, 1);
        close_node(&node);
    }
}

static void a_deep_fall_shows_contention_unless_that_pressure_has_had_hits(void)
{
    for (uint32_t proven = 199; proven <= 200; proven++) {
        struct gv_swap_record record = {.window = 0};
        begin_with("prefix_cost", 1, "m");
        set_contention(0, 0);
        note(true, proven);
        for (int i = 0; i < 3; i++) {
            note(false, 200);
        }
        CU_ASSERT_DOUBLE_EQUAL(limit(), 200 * 0.85, 1);
        (void)gv_swap_review(&swapper, 0, wall_ms(), &record);
        CU_ASSERT_DOUBLE_EQUAL(gv_contention_of(node.placement.load, 0), proven < 200 ? 2 : 0, 0);
        close_node(&node);
    }
}

static void where_answers_show_the_size_hits_set_a_floor_of_up_to_three_quarters(void)
{
    for (uint32_t proven = 300; proven <= 900; proven += 600) {
        begin_with("prefix_cost", 1, "m");
        (void)gv_load_reports(node.placement.load, 0, 0, true);
        note(true, proven);
        for (int i = 0; i < 50; i++) {
            note(false, limit());
        }
        double least = fmin(proven, 0.75 * CAPACITY);
        CU_ASSERT_DOUBLE_EQUAL(limit(), least, 0);
        note(true, least);
        /* Below the floor it rises by whole steps. */
        CU_ASSERT(proven < 0.75 * CAPACITY ? limit() >= floor(least * 1.03)
                                           : limit() < least * 1.01);
        close_node(&node);
    }
}

static void hits_raise_only_a_limit_that_is_reached_and_slowly_after_a_fall(void)
{
    begin_with("prefix_cost", 1, "m");
    note(true, 0.9 * LIMIT);
    CU_ASSERT_DOUBLE_EQUAL(limit(), LIMIT, 0);
    for (int i = 0; i < 24; i++) {
        note(true, limit());
    }
    CU_ASSERT_DOUBLE_EQUAL(limit(), LIMIT * pow(1.03, 24), 30);
    note(false, 1500);
    double fallen = limit();
    note(true, fallen);
    CU_ASSERT_DOUBLE_EQUAL(limit(), fallen, 1);
    node.now_ms += set_of(0).horizon_s * UINT64_C(10000);
    note(true, fallen);
    CU_ASSERT_DOUBLE_EQUAL(limit(), fallen * 1.01, 2);
    close_node(&node);
}

static void an_emptied_cache_starts_anew(void)
{
    struct gv_operation operation;
    begin_with("prefix_cost", 1, "m");
    note(false, 800);
    gv_tries_forget(node.placement.tries, "*", 0, GV_WATERMARK_RESTARTED, wall_ms() + 1000,
                    &operation);
    CU_ASSERT_DOUBLE_EQUAL(limit(), LIMIT, 0);
    close_node(&node);
}

/* ---- answers and counters ---- */

static void an_answer_tells_the_key_under_which_the_misses_of_its_worker_count(void)
{
    static char keys[][16] = {"regular::m", "regular::n"};
    begin_with("prefix_cost", 1, NULL);
    for (uint32_t i = 0; i < 2; i++) {
        give_under(keys[i], 0, NEW_SESSION, 1); /* such a worker records only under known keys */
        prepare(&turn, i + 1, SESSION, 0)->plan.legs[0].key = keys[i];
        CU_ASSERT_EQUAL(arrive(&turn, alone), GV_HOLD_NONE);
        answer(&turn, 0, false);
        uint32_t key_hash = gv_load_swap_state(node.placement.load, 0)->key_hash;
        CU_ASSERT_EQUAL(gv_load_count_miss(node.placement.load, key_hash, true), 1);
    }
    close_node(&node);
}

static void a_hit_beyond_the_horizon_lifts_a_fallen_limit_up_to_the_floor(void)
{
    static const struct {
        uint32_t newer, cached;
        double limit;
    } rows[] = {{500, SESSION, 600}, {800, SESSION, 0.75 * CAPACITY}, {500, 0, 200 * 0.85}};
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        begin_with("prefix_cost", 1, "m");
        for (int miss = 0; miss < 3; miss++) {
            note(false, 200);
        }
        give(0, 1, SESSION);
        node.now_ms += 1000;
        give(0, 2, rows[i].newer);
        node.now_ms += HORIZON_S * UINT64_C(1000);
        CU_ASSERT_EQUAL(arrive(prepare(&turn, 1, SESSION + 1, SESSION), exempt), GV_HOLD_NONE);
        answer(&turn, rows[i].cached, true);
        CU_ASSERT_DOUBLE_EQUAL(limit(), rows[i].limit, 1);
        close_node(&node);
    }
}

static void an_answer_is_a_miss_only_if_nothing_but_eviction_explains_it(void)
{
    enum {
        MISS,
        HALF,
        UNREPORTED,
        SKIPS,
        ROUND,
        RANKS,
        PAGE,
        COUNT
    };
    for (int kind = 0; kind < COUNT; kind++) {
        begin_with("prefix_cost", 1, "m");
        const struct gv_cache_told told = {.rank_count = kind == RANKS ? 2 : 1,
                                           .block_tokens =
                                               kind == PAGE ? SESSION / 2 * BLOCK_TOKENS : 16};
        gv_engine_cache_set_told(gv_load_cache(node.placement.load, 0), &told);
        give(0, 1, SESSION);
        give(0, 2, 800);
        prepare(&turn, 1, SESSION + 1, SESSION);
        turn.plan.skips_cache = kind == SKIPS;
        turn.plan.ends_round = kind == ROUND;
        CU_ASSERT_EQUAL(arrive(&turn, alone), GV_HOLD_NONE);
        answer(&turn, kind == UNREPORTED ? 0 : SESSION / 2 - (kind != HALF), kind != UNREPORTED);
        CU_ASSERT_DOUBLE_EQUAL(limit(), kind == MISS ? 900 * 0.97 : LIMIT, 1);
        close_node(&node);
    }
}

static void poll(struct gv_load_report *report, uint32_t queried_blocks, uint32_t cached_blocks)
{
    static struct gv_swap_record record;
    node.now_ms += 1000;
    report->at_ms = node.now_ms;
    report->queried_tokens += (uint64_t)queried_blocks * BLOCK_TOKENS;
    report->cached_tokens += (uint64_t)cached_blocks * BLOCK_TOKENS;
    gv_load_hear(node.placement.load, 0, report);
    (void)gv_swap_review(&swapper, 0, wall_ms(), &record);
}

static void counters_show_a_miss_unless_others_or_a_restart_explain_them(void)
{
    enum {
        MISS,
        HIT,
        FOREIGN,
        RESTART,
        NO_CACHE,
        COUNT
    };
    for (int kind = 0; kind < COUNT; kind++) {
        struct gv_load_report report = {.is_own = true};
        begin_with("prefix_cost", 1, "m");
        give(0, 1, SESSION);
        give(0, 2, 799);
        poll(&report, 5000, kind == NO_CACHE ? 0 : 1000);
        CU_ASSERT_EQUAL(arrive(prepare(&turn, 1, SESSION + 1, SESSION), alone), GV_HOLD_NONE);
        answer(&turn, 0, false);
        report = kind == RESTART ? (struct gv_load_report){.is_own = true} : report;
        poll(&report, SESSION + 1 + (kind == FOREIGN ? 500 : 0),
             kind == HIT || kind == FOREIGN ? SESSION : kind == RESTART);
        CU_ASSERT_DOUBLE_EQUAL(limit(), kind == MISS ? 900 * 0.97 : LIMIT, 1);
        close_node(&node);
    }
}

/* The engine counts the history only after the prompts that were queued ahead of it. */
static void counters_show_a_miss_however_many_polls_later_it_is_counted(void)
{
    for (uint32_t polls = 0; polls <= 4; polls++) {
        struct gv_load_report report = {.is_own = true};
        begin_with("prefix_cost", 1, "m");
        give(0, 1, SESSION);
        give(0, 2, 799);
        poll(&report, 5000, 1000);
        CU_ASSERT_EQUAL(arrive(prepare(&turn, 1, SESSION + 1, SESSION), alone), GV_HOLD_NONE);
        answer(&turn, 0, false);
        for (uint32_t i = 0; i < polls; i++) {
            poll(&report, 1, 0);
        }
        CU_ASSERT_DOUBLE_EQUAL(limit(), LIMIT, 1);
        poll(&report, SESSION + 1, 0);
        CU_ASSERT_DOUBLE_EQUAL(limit(), 900 * 0.97, 1);
        close_node(&node);
    }
}

/* ---- several nodes ---- */

static void nodes_agree_on_the_limit_in_any_order_of_records(void)
{
    enum {
        COUNT = 12
    };
    struct gv_swap_record records[COUNT];
    struct gv_prng prng;
    gv_prng_init(&prng, 1);
    begin_with("prefix_cost", 1, "m");
    for (int i = 0; i < COUNT; i++) {
        records[i] = (struct gv_swap_record){.window = 0};
        note(i % 4 != 0, limit());
        node.now_ms += 100000;
        (void)gv_swap_review(&swapper, 0, wall_ms(), &records[i]);
    }
    double last = limit();
    uint64_t end_ms = node.now_ms;
    close_node(&node);
    for (int round = 0; round < 20; round++) {
        struct gv_swap_record known = {.window = 0};
        uint64_t start = gv_prng_below(&prng, COUNT);
        begin_with("prefix_cost", 1, "m");
        node.now_ms = end_ms;
        for (uint64_t i = 0; i < COUNT; i++) {
            gv_swap_apply_record(&swapper, 0, &records[(start + i * 5) % COUNT], &known, wall_ms());
        }
        CU_ASSERT_DOUBLE_EQUAL(limit(), last, 0);
        close_node(&node);
    }
}

static void another_node_sees_a_suspension_until_it_expires_or_its_node_is_gone(void)
{
    struct gv_swap_record record = {.window = 0};
    struct gv_swap_record known = {.window = 0};
    begin_with("prefix_cost", 1, "m");
    give(0, 1, SESSION);
    give(0, 2, LIMIT);
    CU_ASSERT_EQUAL(arrive(prepare(&turn, 1, SESSION + 1, SESSION), alone), GV_HOLD_MEMORY);
    CU_ASSERT(gv_swap_review(&swapper, 0, wall_ms(), &record));
    CU_ASSERT_FALSE(gv_swap_review(&swapper, 0, wall_ms(), &record));
    struct gv_swap_record later = record;
    CU_ASSERT(gv_swap_review(&swapper, 0, wall_ms() + (HORIZON_S + 1) * UINT64_C(1000), &later));
    CU_ASSERT_EQUAL(later.correction, 0);
    close_node(&node);
    begin_with("prefix_cost", 1, "m");
    give(0, 1, SESSION);
    give(0, 2, LIMIT);
    gv_swap_apply_record(&swapper, 0, &record, &known, wall_ms());
    CU_ASSERT_EQUAL(set_of(0).blocks, LIMIT);
    gv_swap_apply_record(&swapper, 0, &(struct gv_swap_record){.window = 0}, &known, wall_ms());
    CU_ASSERT_EQUAL(set_of(0).blocks, LIMIT + SESSION);
    close_node(&node);
}

static void nonsense_from_another_node_changes_nothing(void)
{
    begin_with("prefix_cost", 1, "m");
    give(0, 1, SESSION);
    const struct gv_swap_record records[] = {
        {UINT64_MAX, INT64_MAX, {1, 1, 1}},
        {(uint64_t)(now_stamp() + 61) << 32 | 5, INT64_MIN, {UINT64_MAX, UINT64_MAX, 0}},
        {(uint64_t)now_stamp() << 32, 0, {2, UINT64_MAX / 2, 0}}};
    struct gv_swap_record known = {.window = 0};
    struct gv_swap_record own = {.window = 0};
    for (size_t i = 0; i < sizeof records / sizeof records[0]; i++) {
        gv_swap_apply_record(&swapper, 0, &records[i], &known, wall_ms());
        (void)gv_swap_review(&swapper, 0, wall_ms() + i * 1000, &own);
        CU_ASSERT(set_of(0).limit == LIMIT && set_of(0).blocks == SESSION);
        CU_ASSERT(gv_swap_has_reuse(node.placement.load, 0));
    }
    close_node(&node);
}

GV_SUITE("routing/window", GV_CASE(misses_under_one_pressure_lower_the_limit_once),
         GV_CASE(a_miss_in_a_cache_with_room_counts_only_as_the_third_in_a_row),
         GV_CASE(the_fourth_miss_in_a_row_counts_at_whichever_workers_of_one_key),
         GV_CASE(a_deep_fall_shows_contention_unless_that_pressure_has_had_hits),
         GV_CASE(where_answers_show_the_size_hits_set_a_floor_of_up_to_three_quarters),
         GV_CASE(hits_raise_only_a_limit_that_is_reached_and_slowly_after_a_fall),
         GV_CASE(an_emptied_cache_starts_anew),
         GV_CASE(an_answer_tells_the_key_under_which_the_misses_of_its_worker_count),
         GV_CASE(a_hit_beyond_the_horizon_lifts_a_fallen_limit_up_to_the_floor),
         GV_CASE(an_answer_is_a_miss_only_if_nothing_but_eviction_explains_it),
         GV_CASE(counters_show_a_miss_unless_others_or_a_restart_explain_them),
         GV_CASE(counters_show_a_miss_however_many_polls_later_it_is_counted),
         GV_CASE(nodes_agree_on_the_limit_in_any_order_of_records),
         GV_CASE(another_node_sees_a_suspension_until_it_expires_or_its_node_is_gone),
         GV_CASE(nonsense_from_another_node_changes_nothing))
