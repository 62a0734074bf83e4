/* test_limit.c - how the limit of a working set follows hits and misses, whether responses, TTFT,
 * counters or other nodes show them, and when admission backs off. */
#include "grapevine/routing/estimation/measurements.h"
#include "swapping_fixture.h"

static struct turn turn;
static struct gv_swap_record own;
static struct gv_load_report report;

static uint32_t now_stamp(void)
{
    return gv_stamp_from_wall_ms(wall_ms());
}

static struct gv_engine_cache *cache(void)
{
    return gv_load_cache(swapper.load, 0);
}

static void review(void)
{
    node.now_ms += 1000;
    (void)gv_swap_review(&swapper, 0, wall_ms(), &own);
}

static void begin(void)
{
    begin_with("prefix_cost", 1, "m");
    own = (struct gv_swap_record){.correction = 0};
    report = (struct gv_load_report){.is_own = true};
    review();
}

static double limit(void)
{
    set_contention(0, 2);
    (void)gv_engine_cache_size(cache(), CAPACITY, true);
    return (double)set_of(0).limit;
}

static void add(uint32_t count, double distance, bool is_miss)
{
    for (uint32_t i = 0; i < count; i++) {
        gv_engine_cache_add(cache(), (uint64_t)distance, is_miss);
    }
}

/* Sessions fill the limit for 20 rounds, at an LRU cache of `size`. */
static double limit_at_size(double size)
{
    for (int round = 0; round < 20; round++) {
        double full = limit();
        for (int percent = 100; percent > 70; percent -= 3) {
            add(1, full * percent / 100, full * percent / 100 > size);
        }
    }
    return limit();
}

static void the_limit_finds_any_size_and_follows_a_cache_that_shrinks(void)
{
    for (uint32_t size = CAPACITY / 8; size <= 16 * CAPACITY; size += size / 5) {
        begin();
        CU_ASSERT_DOUBLE_EQUAL(limit_at_size(size) / size, 1, 0.2);
        CU_ASSERT_DOUBLE_EQUAL(limit_at_size(size / 3.0) / (size / 3.0), 1, 0.2);
        close_node(&node);
    }
}

static void a_reported_size_that_misses_confirm_is_not_probed(void)
{
    begin();
    add(10, 0.9 * CAPACITY, false);
    GV_ASSERT_THAT(limit(), >, 1.2 * CAPACITY);
    add(1, 1.2 * CAPACITY, true);
    CU_ASSERT_EQUAL(limit(), LIMIT);
    close_node(&node);
}

static void stray_misses_do_not_lower_the_limit(void)
{
    begin();
    for (uint32_t i = 0; i < 300; i++) {
        add(1, 100 + i % 20 * 25, i % 3 == 0);
        CU_ASSERT_EQUAL(limit(), LIMIT);
    }
    close_node(&node);
}

static void with_several_ranks_only_misses_beyond_the_size_bound_the_cache(void)
{
    for (uint32_t ranks = 1; ranks <= 8; ranks *= 2) {
        for (uint32_t quarters = 3; quarters <= 5; quarters += 2) {
            begin();
            gv_engine_cache_set_told(cache(), &(struct gv_cache_told){.rank_count = ranks});
            uint32_t sessions = CAPACITY * quarters / 4 / SESSION;
            for (uint32_t i = 0; i < 2 * sessions; i++) {
                node.now_ms += 2000;
                uint32_t history = i < sessions ? 0 : SESSION;
                prepare(&turn, 1 + i % sessions, SESSION + i / sessions, history);
                CU_ASSERT_EQUAL(arrive(&turn, exempt), GV_HOLD_NONE);
                answer(&turn, 0, true);
            }
            add(1, SESSION, false); /* Without any hit, the cache may be off. */
            (void)limit();
            CU_ASSERT_EQUAL(gv_engine_cache_evicts(cache()), ranks == 1 || quarters > 4);
            close_node(&node);
        }
    }
}

/* The first `calm_count` prompts return to an idle engine, and the others to one with a queue. */
static void prompts_that_always_miss_end_in_a_verdict_also_behind_a_queue(void)
{
    static struct turn ahead;
    for (uint32_t calm_count = 0; calm_count <= 16; calm_count += 1 + calm_count) {
        begin();
        for (uint32_t i = 0; i < 2 * GV_ENOUGH_ANSWERS; i++) {
            if (i == calm_count) {
                CU_ASSERT_EQUAL(arrive(prepare(&ahead, NEW_SESSION, 70, 0), exempt), GV_HOLD_NONE);
            }
            node.now_ms += 2000;
            give(0, 1 + i, 20);
            node.now_ms += 2000;
            give(0, 100 + i, 40);
            CU_ASSERT_EQUAL(arrive(prepare(&turn, 1 + i, 20, 0), exempt), GV_HOLD_NONE);
            answer(&turn, 0, true);
        }
        struct gv_cache_size size = gv_engine_cache_size(cache(), CAPACITY, true);
        uint64_t blocks = gv_cache_size_is_off(size) ? 0 : gv_cache_size_blocks(size, CAPACITY);
        GV_ASSERT_THAT(blocks, <, CAPACITY / 4);
        answer(&ahead, 0, false);
        close_node(&node);
    }
}

/* ---- responses without cached tokens ---- */

static void poll_engine(uint32_t queried_blocks, uint32_t computed_blocks)
{
    review();
    report.at_ms = node.now_ms;
    report.queried_tokens += queried_blocks * BLOCK_TOKENS;
    report.prefilled_tokens += computed_blocks * BLOCK_TOKENS;
    gv_load_hear(swapper.load, 0, &report);
    review();
}

static uint32_t total_of(const _Atomic uint32_t *counts)
{
    uint32_t total = 0;
    for (uint32_t i = 0; i < GV_CACHE_CLASSES; i++) {
        total += counts[i];
    }
    return total;
}

#define RETURNS  16U
#define RETURNED (RETURNS * (SESSION + 1))

static void begin_with_counters(uint32_t counters, uint32_t page_blocks)
{
    begin();
    struct gv_load_belief belief = gv_load_belief(swapper.load, 0);
    belief.has_prefill_speed = true;
    gv_load_believe(swapper.load, 0, belief);
    gv_engine_cache_set_told(cache(),
                             &(struct gv_cache_told){.block_tokens = page_blocks * BLOCK_TOKENS});
    report.queried_tokens = report.prefilled_tokens = counters;
    poll_engine(2, 1);
}

/* So many sessions return, and get a first token after `ms`. */
static void return_sessions(uint32_t count, uint64_t ms)
{
    for (uint32_t i = 1; i <= count; i++) {
        give(0, i, SESSION);
    }
    for (uint32_t i = 1; i <= count; i++) {
        CU_ASSERT_EQUAL(arrive(prepare(&turn, i, SESSION + 1, SESSION), alone), GV_HOLD_NONE);
        (void)gv_placement_finish(&node.placement, &turn.reservation, GV_BREAKER_GOOD, node.now_ms);
        (void)gv_placement_learn(
            &node.placement, &turn.plan, &turn.reservation,
            &(struct gv_placement_answer){.is_timed = true, .first_us = ms * 1000});
    }
    review();
}

/* More sessions return than the reported size has room for. */
static void begin_returns(uint32_t counters, uint32_t page_blocks, uint64_t ms)
{
    begin_with_counters(counters, page_blocks);
    return_sessions(RETURNS, ms);
    CU_ASSERT_EQUAL(gv_contention_of(swapper.load, 0), 0);
}

static void end_with(uint32_t hits, uint32_t misses)
{
    CU_ASSERT_EQUAL(total_of(cache()->hits), hits);
    CU_ASSERT_EQUAL(total_of(cache()->misses), misses);
    CU_ASSERT_EQUAL(gv_contention_of(swapper.load, 0) > 1, misses > 0);
    close_node(&node);
}

static void an_early_first_token_is_a_hit_and_a_late_one_is_nothing(void)
{
    begin_returns(0, 1, 100);
    end_with(RETURNS, 0);
    begin_returns(0, 1, 5000);
    end_with(0, 0);
}

static void counters_decide_late_first_tokens_also_when_they_wrap_around(void)
{
    const uint32_t starts[] = {0, UINT32_MAX - 1000};
    for (size_t i = 0; i < 2; i++) {
        begin_returns(starts[i], 1, 5000);
        poll_engine(RETURNED, RETURNS - 1);
        end_with(RETURNS - 2, 0);
        begin_returns(starts[i], 1, 5000);
        poll_engine(RETURNED, RETURNED);
        end_with(0, RETURNS);
    }
}

/* Half of the histories are lost. Within the reported size that may have any cause, and so it may
 * at an engine that always loses some. */
static void an_unusual_loss_ends_a_probe_if_the_sessions_exceed_the_size(void)
{
    const struct {
        uint32_t sessions, far_misses, usual_percent;
        bool ends;
    } rows[] = {{11, 0, 0, true},   {11, 8, 0, true}, {11, 8, 10, true},
                {11, 8, 30, false}, {7, 0, 0, false}, {7, 8, 0, false}};
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        begin_with_counters(0, 1);
        uint64_t *traffic = gv_load_swap_state(swapper.load, 0)->remote_traffic;
        traffic[GV_TRAFFIC_WITHIN] = 100;
        traffic[GV_TRAFFIC_WITHIN_MISSED] = rows[i].usual_percent;
        add(256, CAPACITY, false);
        add(rows[i].far_misses, 2 * CAPACITY, true);
        GV_ASSERT_THAT(limit(), >, 1.15 * CAPACITY);
        return_sessions(rows[i].sessions, 5000);
        poll_engine(rows[i].sessions * (SESSION + 1), rows[i].sessions * (SESSION / 2 + 1));
        CU_ASSERT_EQUAL(limit() == LIMIT, rows[i].ends);
        close_node(&node);
    }
}

static void partial_pages_are_no_misses(void)
{
    for (uint32_t page = 8; page <= 2 * SESSION; page *= 2) {
        begin_returns(0, page, 5000);
        poll_engine(RETURNED, RETURNS * (SESSION % page + 1) - 1);
        end_with(page <= SESSION ? RETURNS - 2 : 0, 0);
    }
}

static void neither_a_burst_of_new_prompts_nor_a_restart_is_a_miss(void)
{
    begin_returns(0, 1, 5000);
    gv_load_swap_state(swapper.load, 0)->remote_traffic[GV_TRAFFIC_COMPUTED] += 50000;
    poll_engine(RETURNED + 50000, RETURNS + 50000);
    end_with(0, 0);
    begin_returns(1000000, 1, 5000);
    report.queried_tokens = report.prefilled_tokens = 0;
    poll_engine(RETURNED, RETURNED);
    end_with(0, 0);
}

/* ---- backoff ---- */

/* The seconds of backoff after contention with these shares of misses, and `seconds` for a trial.
 */
static uint32_t backoff_after(double within, double beyond, uint32_t seconds)
{
    uint64_t *traffic = gv_load_swap_state(swapper.load, 0)->remote_traffic;
    const uint64_t blocks = UINT64_C(10) * LIMIT;
    node.now_ms += 4000000;
    review();
    review();
    traffic[GV_TRAFFIC_CONTESTED] += blocks;
    traffic[GV_TRAFFIC_BEYOND] += blocks;
    traffic[GV_TRAFFIC_BEYOND_MISSED] += (uint64_t)(beyond * (double)blocks);
    review();
    node.now_ms += (seconds - 2) * UINT64_C(1000);
    traffic[GV_TRAFFIC_CONTESTED] += blocks;
    traffic[GV_TRAFFIC_WITHIN] += blocks;
    traffic[GV_TRAFFIC_WITHIN_MISSED] += (uint64_t)(within * (double)blocks);
    review();
    CU_ASSERT_EQUAL(arrive(prepare(&turn, now_stamp(), CAPACITY, 0), exempt), GV_HOLD_NONE);
    CU_ASSERT_EQUAL(reason_of(NEW_SESSION, SESSION, 0, alone),
                    own.backoff_until > 0 ? GV_HOLD_NONE : GV_HOLD_MEMORY);
    answer(&turn, 0, false);
    CU_ASSERT_EQUAL(gv_swap_is_size_binding(swapper.load, 0), own.backoff_until == 0);
    return own.backoff_until > 0 ? own.backoff_until - now_stamp() : 0;
}

static void a_limit_that_prevents_no_misses_is_taken_back_for_ever_longer(void)
{
    begin();
    CU_ASSERT_EQUAL(backoff_after(0.5, 0.5, 10), 80);
    CU_ASSERT_EQUAL(backoff_after(1, 1, 10), 160);
    CU_ASSERT_EQUAL(backoff_after(1, 1, 112), 3584);
    CU_ASSERT_EQUAL(backoff_after(1, 1, 112), 3600);
    CU_ASSERT_EQUAL(backoff_after(0.5, 1, 10), 0);
    CU_ASSERT_EQUAL(backoff_after(1, 1, 10), 0); /* a success outweighs one failure */
    CU_ASSERT_EQUAL(backoff_after(1, 1, 10), 80);
    close_node(&node);
}

static void a_trial_expects_hits_only_of_turns_that_reach_their_rank(void)
{
    for (uint32_t ranks = 1; ranks <= 8; ranks *= 2) {
        begin();
        gv_engine_cache_set_told(cache(), &(struct gv_cache_told){.rank_count = ranks});
        CU_ASSERT_EQUAL(backoff_after(1 - 0.2 / ranks, 1, 10), 80);
        CU_ASSERT_EQUAL(backoff_after(1 - 0.3 / ranks, 1, 10), 0);
        close_node(&node);
    }
}

/* ---- several nodes ---- */

static void the_samples_and_the_backoff_of_another_node_count_once(void)
{
    struct gv_swap_record known = {.correction = 0};
    begin();
    add(5, 400, false);
    add(9, 500, true);
    review();
    struct gv_swap_record record = own;
    double there = limit();
    close_node(&node);
    begin();
    record.backoff_until = now_stamp() + 100;
    for (int i = 0; i < 2; i++) {
        gv_swap_apply_record(&swapper, 0, &record, &known, wall_ms());
        review();
        CU_ASSERT_EQUAL(limit(), there);
        GV_ASSERT_THAT(there, <=, 500);
    }
    CU_ASSERT_EQUAL(total_of(cache()->misses), 9);
    CU_ASSERT_EQUAL(own.samples.count, 0);
    CU_ASSERT_EQUAL(own.backoff_until, record.backoff_until);
    close_node(&node);
}

/* That version saved its window, and histograms with four classes for each doubling. */
static void the_measurements_of_version_0_5_keep_their_distances(void)
{
    const struct {
        uint64_t window;
        struct {
            uint32_t field, element;
            double value;
        } numbers[2];
    } saved = {UINT64_C(1) << 32 | 300, {{7, 4 * 8, 20}, {8, 4 * 8 + 1, 20}}};
    begin();
    gv_measurements_decode(&swapper, 0, gv_slice_of(&saved, sizeof saved), wall_ms());
    CU_ASSERT_DOUBLE_EQUAL(limit(), 304, 30);
    CU_ASSERT_EQUAL(total_of(cache()->hits), 20);
    CU_ASSERT_EQUAL(total_of(cache()->misses), 21);
    close_node(&node);
}

static void another_node_sees_a_suspension_until_it_expires_or_its_node_is_gone(void)
{
    struct gv_swap_record record = {.correction = 0};
    struct gv_swap_record known = {.correction = 0};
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
    gv_swap_apply_record(&swapper, 0, &(struct gv_swap_record){.correction = 0}, &known, wall_ms());
    CU_ASSERT_EQUAL(set_of(0).blocks, LIMIT + SESSION);
    close_node(&node);
}

static void nonsense_from_another_node_changes_nothing(void)
{
    begin_with("prefix_cost", 1, "m");
    give(0, 1, SESSION);
    const struct gv_swap_record records[] = {
        {.backoff_until = UINT32_MAX, .correction = INT64_MAX, .traffic = {1, 1, 1}},
        {.correction = INT64_MIN, .traffic = {UINT64_MAX, UINT64_MAX, 0}},
        {.samples = {1, UINT32_MAX, {UINT32_MAX, 2 * GV_CACHE_CLASSES}},
         .traffic = {2, UINT64_MAX / 2, 0}}};
    struct gv_swap_record known = {.correction = 0};
    for (size_t i = 0; i < sizeof records / sizeof records[0]; i++) {
        gv_swap_apply_record(&swapper, 0, &records[i], &known, wall_ms());
        (void)gv_swap_review(&swapper, 0, wall_ms() + i * 1000, &own);
        CU_ASSERT_EQUAL(own.backoff_until, 0);
        CU_ASSERT_EQUAL(limit(), LIMIT);
        CU_ASSERT_EQUAL(set_of(0).blocks, SESSION);
        CU_ASSERT(gv_swap_has_reuse(node.placement.load, 0));
    }
    close_node(&node);
}

GV_SUITE("routing/limit", GV_CASE(the_limit_finds_any_size_and_follows_a_cache_that_shrinks),
         GV_CASE(a_reported_size_that_misses_confirm_is_not_probed),
         GV_CASE(stray_misses_do_not_lower_the_limit),
         GV_CASE(with_several_ranks_only_misses_beyond_the_size_bound_the_cache),
         GV_CASE(prompts_that_always_miss_end_in_a_verdict_also_behind_a_queue),
         GV_CASE(an_early_first_token_is_a_hit_and_a_late_one_is_nothing),
         GV_CASE(counters_decide_late_first_tokens_also_when_they_wrap_around),
         GV_CASE(an_unusual_loss_ends_a_probe_if_the_sessions_exceed_the_size),
         GV_CASE(partial_pages_are_no_misses),
         GV_CASE(neither_a_burst_of_new_prompts_nor_a_restart_is_a_miss),
         GV_CASE(a_limit_that_prevents_no_misses_is_taken_back_for_ever_longer),
         GV_CASE(a_trial_expects_hits_only_of_turns_that_reach_their_rank),
         GV_CASE(the_samples_and_the_backoff_of_another_node_count_once),
         GV_CASE(the_measurements_of_version_0_5_keep_their_distances),
         GV_CASE(another_node_sees_a_suspension_until_it_expires_or_its_node_is_gone),
         GV_CASE(nonsense_from_another_node_changes_nothing))
