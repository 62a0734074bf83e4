/* test_not_now.c - queue limits that refusals show, and the orders of operators. */
#include "grapevine/routing/estimation/load.h"
#include "grapevine/routing/health/not_now.h"
#include "support/suite.h"

static struct gv_load_table *table;
static const struct gv_worker worker = {.index = 0};
static uint64_t now_ms;

static void begin(uint32_t load)
{
    gv_load_free(table);
    CU_ASSERT_EQUAL_FATAL(gv_load_new(&table), GV_OK);
    gv_load_set_remote(table, 0, load, 0);
    now_ms = 1000;
}

static void end(void)
{
    gv_load_free(table);
    table = nullptr;
}

static bool has_room(uint32_t sequences)
{
    return gv_not_now_has_room(table, &worker, sequences, now_ms);
}

/* For how long a request that asks every 10 ms is held. */
static uint64_t wait_for_room(void)
{
    uint64_t began_ms = now_ms;
    while (!has_room(1)) {
        now_ms += 10;
        gv_not_now_note_hold(table, &worker, 1, now_ms);
    }
    return now_ms - began_ms;
}

static void the_last_refusal_of_a_burst_shows_the_limit(void)
{
    begin(7);
    CU_ASSERT_FALSE(gv_not_now_has_limits(table, now_ms));
    for (uint32_t others = 23; others >= 8; others--) {
        gv_not_now_refuse(table, 0, others, false, now_ms);
    }
    gv_not_now_refuse(table, 0, 11, false, now_ms);
    CU_ASSERT_EQUAL(gv_not_now_shown_limit(table, 0, now_ms), 8);
    CU_ASSERT(has_room(1));
    CU_ASSERT_FALSE(has_room(2));
    CU_ASSERT(has_room(9)); /* It would never fit, so the engine must say that. */
    gv_load_set_remote(table, 0, 8, 0);
    now_ms += GV_NOT_NOW_MEMORY_MS - 1;
    CU_ASSERT_FALSE(has_room(1));
    now_ms += 1;
    CU_ASSERT(has_room(1));
    CU_ASSERT_FALSE(gv_not_now_has_limits(table, now_ms));
    end();
}

static void a_limit_that_the_engine_confirms_is_tried_ever_less_often(void)
{
    static const uint32_t factors[] = {1, 2, 4, 8, 8};
    begin(8);
    for (size_t i = 0; i < sizeof factors / sizeof factors[0]; i++) {
        gv_not_now_refuse(table, 0, 8, false, now_ms);
        CU_ASSERT_EQUAL(wait_for_room(), factors[i] * GV_NOT_NOW_PATIENCE_MS);
        CU_ASSERT_EQUAL(gv_not_now_limit(table, 0, now_ms), 9);
    }
    end();
}

static void a_limit_that_is_too_low_is_left_in_doubling_steps(void)
{
    begin(1000);
    gv_not_now_refuse(table, 0, 2, false, now_ms);
    CU_ASSERT_EQUAL(wait_for_room(), GV_NOT_NOW_PATIENCE_MS + 9 * GV_NOT_NOW_STEP_MS);
    CU_ASSERT_EQUAL(gv_not_now_shown_limit(table, 0, now_ms), 0);
    end();
}

static void the_time_between_bursts_does_not_raise_a_limit(void)
{
    begin(8);
    gv_not_now_refuse(table, 0, 8, false, now_ms);
    for (int i = 0; i < 100; i++) {
        now_ms += GV_NOT_NOW_STEP_MS + 1;
        gv_not_now_note_hold(table, &worker, 1, now_ms);
    }
    CU_ASSERT_FALSE(has_room(1));
    end();
}

static void a_brief_limit_is_soon_raised_or_forgotten_and_never_shared(void)
{
    for (uint32_t load = 0; load < 2; load++) {
        begin(load);
        gv_not_now_refuse(table, 0, load, load > 0, now_ms);
        CU_ASSERT_EQUAL(gv_not_now_shown_limit(table, 0, now_ms), 0);
        CU_ASSERT_EQUAL(wait_for_room(), GV_NOT_NOW_STEP_MS);
        gv_not_now_refuse(table, 0, load, load > 0, now_ms);
        now_ms += GV_NOT_NOW_BRIEF_MS - 1;
        CU_ASSERT_FALSE(has_room(1));
        now_ms += 1;
        CU_ASSERT(has_room(1));
    }
    end();
}

static void a_rank_needs_room_at_itself_and_at_its_engine(void)
{
    const struct gv_worker ranks[] = {{.index = 1, .is_rank = true}, {.index = 2, .is_rank = true}};
    begin(4);
    gv_load_set_remote(table, 1, 3, 0);
    gv_not_now_refuse(table, 1, 3, false, now_ms);
    CU_ASSERT_FALSE(gv_not_now_has_room(table, &ranks[0], 1, now_ms));
    CU_ASSERT(gv_not_now_has_room(table, &ranks[1], 1, now_ms));
    gv_not_now_refuse(table, 0, 4, false, now_ms);
    CU_ASSERT_FALSE(gv_not_now_has_room(table, &ranks[1], 1, now_ms));
    end();
}

static void the_limit_of_another_node_yields_to_an_own_one_and_is_not_passed_on(void)
{
    static const uint32_t heard[][2] = {{0, 0}, {UINT32_MAX, 0}, {12, 12}, {8, 8}, {10, 8}};
    begin(0);
    for (size_t i = 0; i < sizeof heard / sizeof heard[0]; i++) {
        gv_not_now_adopt_limit(table, 0, heard[i][0], now_ms);
        CU_ASSERT_EQUAL(gv_not_now_limit(table, 0, now_ms), heard[i][1]);
        CU_ASSERT_EQUAL(gv_not_now_shown_limit(table, 0, now_ms), 0);
    }
    gv_not_now_refuse(table, 0, 6, false, now_ms);
    gv_not_now_adopt_limit(table, 0, 2, now_ms);
    CU_ASSERT_EQUAL(gv_not_now_limit(table, 0, now_ms), 6);
    end();
}

static void a_worker_is_away_for_a_moment(void)
{
    begin(0);
    gv_not_now_set_away(table, 0, now_ms);
    CU_ASSERT(gv_not_now_is_away(table, 0, now_ms + GV_NOT_NOW_AWAY_MS - 1));
    CU_ASSERT_FALSE(gv_not_now_is_away(table, 0, now_ms + GV_NOT_NOW_AWAY_MS));
    CU_ASSERT_FALSE(gv_not_now_is_away(table, 1, now_ms));
    end();
}

static void the_latest_order_wins_whatever_the_clock_says(void)
{
    begin(0);
    gv_not_now_give_order(table, 0, GV_HALT_PAUSED, 0, 5000);
    struct gv_order pause = gv_not_now_order(table, 0);
    gv_not_now_give_order(table, 0, GV_HALT_UPDATING, 0, 100);
    gv_not_now_end_order(table, 0, pause);
    gv_not_now_merge_order(table, 0, pause);
    gv_not_now_merge_order(table, 0, (struct gv_order){UINT64_MAX, 0});
    CU_ASSERT_EQUAL(gv_not_now_order(table, 0).halts, GV_HALT_PAUSED | GV_HALT_UPDATING);
    gv_not_now_give_order(table, 0, 0, GV_HALT_UPDATING, 100);
    CU_ASSERT_EQUAL(gv_not_now_order(table, 0).halts, GV_HALT_PAUSED);
    gv_not_now_end_order(table, 0, gv_not_now_order(table, 0));
    gv_not_now_merge_order(table, 0, pause);
    CU_ASSERT_EQUAL(gv_not_now_order(table, 0).halts, 0);
    end();
}

GV_SUITE("not_now", GV_CASE(the_last_refusal_of_a_burst_shows_the_limit),
         GV_CASE(a_limit_that_the_engine_confirms_is_tried_ever_less_often),
         GV_CASE(a_limit_that_is_too_low_is_left_in_doubling_steps),
         GV_CASE(the_time_between_bursts_does_not_raise_a_limit),
         GV_CASE(a_brief_limit_is_soon_raised_or_forgotten_and_never_shared),
         GV_CASE(a_rank_needs_room_at_itself_and_at_its_engine),
         GV_CASE(the_limit_of_another_node_yields_to_an_own_one_and_is_not_passed_on),
         GV_CASE(a_worker_is_away_for_a_moment),
         GV_CASE(the_latest_order_wins_whatever_the_clock_says))
