/*
 * test_lab_loads.c - the laboratory's kinds of clients, resized fleets, and varied drawn loads.
 * These cases test the yardstick, so none depends on how well the default policy does.
 */
#include "replay/lab/description.h"
#include "replay/lab/figures.h"
#include "replay/lab/routers.h"
#include "sim/lab_command.h"
#include "sim/lab_fixture.h"

static struct session_shape *const shape = &options.agents.source.shape;

/* Small sessions that outlast the run. A turn takes about 0.23 s on an idle engine. */
static void use_endless(uint32_t users, uint32_t engines, double pause_s)
{
    init_coding(users, 0, 0, 40);
    options.engines = engines;
    options.sweep_ms = LAB_SWEEP_QUICK_MS;
    shape->first_tokens = shape->growth_tokens = (struct spread){64, 64, 0};
    shape->pause_s = (struct spread){pause_s, pause_s, 0};
    shape->turns = (struct spread){300, 300, 0};
}

static void pacing_decides_whether_a_turn_waits_for_the_response(void)
{
    const struct {
        enum lab_pacing pacing;
        double pause_s, period_s;
    } rows[] = {{LAB_PACING_PAUSE, 1, 3},
                {LAB_PACING_INTERVAL, 1, 2},
                {LAB_PACING_INTERVAL, 4, 4},
                {LAB_PACING_OVERLAP, 1, 1}};
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        use_endless(1, 1, rows[i].pause_s);
        options.engine.step_us = 50000; /* a turn takes 2 s */
        options.agents.pacing = rows[i].pacing;
        CU_ASSERT_DOUBLE_EQUAL((double)run_contender("round_robin@1").requests,
                               40 / rows[i].period_s, 1);
    }
}

static void sessions_whose_turns_overlap_end_when_their_client_gives_up(void)
{
    use_endless(3, 1, 0.5);
    options.engine.prefill_us_per_token = 1e6;
    options.agents.pacing = LAB_PACING_OVERLAP;
    options.agents.patience_s = 2;
    options.agents.tries = 1;
    struct lab_result result = run_contender("round_robin@1");
    /* A session sends five turns, and the last is given up after 4 s. */
    CU_ASSERT_DOUBLE_EQUAL((double)result.requests, 3 * 10 * 5, 3);
    CU_ASSERT_EQUAL(result.turns.failed_sessions, 3 * 10);
}

/* By Little's law, the time of all turns over that of the run is the mean number that are open. */
static void no_more_requests_are_open_than_the_concurrency(void)
{
    for (uint32_t most = 1; most <= 3; most++) {
        use_endless(8, 2, 0);
        options.agents.concurrency = most;
        CU_ASSERT_DOUBLE_EQUAL(run_contender("round_robin@1").turns.sum_us / 40e6, most, 1e-3);
    }
}

static void repeated_questions_are_computed_once(void)
{
    use_endless(1, 1, 0);
    shape->turns = (struct spread){1, 1, 0};
    shape->shared_tokens = 640;
    shape->shared_count = 3;
    shape->first_tokens = (struct spread){129, 129, 0};
    options.agents.questions = 2;
    struct lab_result result = run_contender("round_robin@1");
    CU_ASSERT_EQUAL(result.prompt_tokens - result.cached_tokens,
                    3 * 640 + 6 * 128 + result.first_us.count);
}

static void a_router_sees_no_response_in_a_raw_prompt(void)
{
    static const struct corpus_turn turns[] = {{0, 640, 0, 9, true, 0}, {0, 1000, 649, 9, true, 0}};
    struct corpus_prompt prompts[2];
    struct corpus corpus;
    struct lab_engine engine;
    struct lab_contender contender;
    use_endless(1, 1, 0);
    CU_ASSERT_TRUE_FATAL(lab_contender_parse("prefix_cost/off@1", &contender));
    corpus_open(&corpus, 1, 0);
    corpus_add_session(&corpus, &(struct corpus_session){turns, 2, LAB_NONE, 1}, prompts);
    lab_engine_init(&engine, &corpus, options.engine);
    struct grapevine *grapevine =
        lab_grapevine_new(&(struct lab_context){&options, &contender, &corpus, &engine, 1, 1});
    GV_ASSERT(grapevine != NULL);
    for (uint32_t is_raw = 0; is_raw < 2; is_raw++) {
        const struct lab_query query = {.prompt = &prompts[1], .number = is_raw, .avoid = LAB_NONE};
        uint64_t bytes;
        options.has_raw_prompts = is_raw;
        CU_ASSERT_EQUAL(routers_choose(grapevine, &query, &bytes), 0);
        const struct gv_plan *plan = &grapevine->requests[is_raw]->plan;
        CU_ASSERT_EQUAL(plan->answered_bytes, is_raw ? 0 : 649 * BYTES_PER_TOKEN);
        CU_ASSERT_EQUAL(plan->opening_bytes / BYTES_PER_TOKEN, is_raw ? 1000 : 640);
        CU_ASSERT_EQUAL(plan->legs[0].asked == NULL, is_raw);
    }
    lab_grapevine_ops.free_state(grapevine);
    lab_engine_deinit(&engine);
    corpus_free(&corpus);
}

static void a_move_back_returns_to_the_engine_that_was_left_last(void)
{
    for (uint32_t engines = 1; engines <= 3; engines++) {
        use_endless(1, engines, 1);
        struct lab_result result = run_contender("round_robin@1");
        CU_ASSERT_EQUAL(result.moves.count, engines > 1 ? result.requests - 1 : 0);
        CU_ASSERT_EQUAL(result.moves.back_count, engines == 2 ? result.requests - 2 : 0);
        GV_ASSERT_THAT(result.moves.added_share, <, 0);
    }
}

static void added_engines_get_an_even_share_of_round_robin_and_none_of_sticky_sessions(void)
{
    for (uint32_t engines = 1; engines <= 3; engines++) {
        use_endless(6, engines, 1);
        options.fleet.resize_to = 5;
        options.fleet.resize_at_s = 5;
        CU_ASSERT_DOUBLE_EQUAL(run_contender("round_robin@1").moves.added_share, 1, 0.05);
        CU_ASSERT_EQUAL(run_contender("manual:min_load@1").moves.added_share, 0);
    }
    options.end_s = 27; /* 18 turns after the change */
    GV_ASSERT_THAT(run_contender("round_robin@1").moves.added_share, <, 0);
}

static void a_fleet_that_shrinks_moves_the_sessions_of_its_last_engines_and_loses_no_turn(void)
{
    use_endless(8, 4, 0.2);
    options.fleet.resize_to = 2;
    options.fleet.resize_at_s = 10;
    struct lab_result result = run_contender("manual:min_load@1");
    CU_ASSERT_EQUAL(result.failed, 0);
    CU_ASSERT_EQUAL(result.retries, 0);
    CU_ASSERT_EQUAL(result.moves.count, 4);
    options.agents.warm_up_s = 12;
    result = run_contender("manual:min_load@1");
    CU_ASSERT_EQUAL(result.turns.by_engine[2] + result.turns.by_engine[3], 0);
    CU_ASSERT_EQUAL(result.moves.count, 0);
}

static void ttft_counts_turns_that_still_wait_and_the_first_minutes_apart(void)
{
    use_endless(1, 1, 10);
    options.agents.pacing = LAB_PACING_INTERVAL;
    options.agents.warm_up_s = 200;
    options.end_s = 300;
    shape->first_tokens = (struct spread){39025, 39025, 0};
    struct lab_result result = run_contender("round_robin@1");
    struct figures figures = figures_of(&result);
    CU_ASSERT_EQUAL(figures.fresh.turns_per_minute, 6);
    CU_ASSERT_EQUAL(figures.steady.turns_per_minute, 6);
    GV_ASSERT_THAT(figures.fresh.ttft_p99_s, >, 5);
    GV_ASSERT_THAT(figures.steady.ttft_p99_s, <, 0.1);
    options.engine.prefill_us_per_token = 1e6;
    result = run_contender("round_robin@1");
    figures = figures_of(&result);
    CU_ASSERT_DOUBLE_EQUAL(figures.steady.ttft_p50_s, 300, 10);
    CU_ASSERT_DOUBLE_EQUAL(figures.fresh.ttft_p50_s, 300, 10);
}

static void varied_loads_have_each_kind_and_leave_nothing_behind(void)
{
    const struct lab_agents *agents = &options.agents;
    const struct lab_contender anyone = {.routers = 1};
    uint32_t counts[11] = {0};
    lab_options_init(&options);
    lab_agents_draw(7, &options);
    uint64_t key = description_key(&options, &anyone);
    for (uint64_t seed = LAB_VARIED_SEED; seed < LAB_VARIED_SEED + 64; seed++) {
        lab_agents_draw(seed, &options);
        uint32_t later = options.fleet.resize_to;
        const bool has[] = {shape->shared_count >= 100,
                            shape->turns.high == 1,
                            agents->questions > 0,
                            agents->pacing == LAB_PACING_OVERLAP,
                            agents->concurrency == 1,
                            agents->visitors_per_s > 0,
                            options.has_raw_prompts,
                            later > options.engines,
                            later > 0 && later < options.engines,
                            options.pairs.prefill_engines > 0 &&
                                options.pairs.dispatch == LAB_SEQUENTIAL,
                            options.pairs.dispatch == LAB_CONCURRENT};
        for (size_t i = 0; i < sizeof has / sizeof has[0]; i++) {
            counts[i] += has[i];
        }
        GV_ASSERT_THAT(agents->users, <=, 300);
        GV_ASSERT_BETWEEN(options.end_s, 2 * LAB_FRESH_S, 900);
        GV_ASSERT_THAT(shape->shared_tokens, <, shape->context_tokens);
        lab_agents_draw(7, &options);
        CU_ASSERT_EQUAL(description_key(&options, &anyone), key);
    }
    for (size_t i = 0; i < sizeof counts / sizeof counts[0]; i++) {
        GV_ASSERT_BETWEEN(counts[i], 1, 40);
    }
}

static void a_thousand_engines_serve_and_one_more_is_refused(void)
{
    const char *load = "--agents coding --users 2000 --seconds 3 --warm-up-s 0 --ramp-s 1 "
                       "--routers 2 --contenders round_robin --json --first-tokens 500";
    CU_ASSERT_EQUAL(lab(load, "--engines 1000"), 0);
    json_t *json = json_loads(printed, JSON_DISABLE_EOF_CHECK, NULL);
    for (size_t i = 0; i < 1000; i++) {
        GV_ASSERT_THAT(json_number_value(json_array_get(json_object_get(json, "engine_shares"), i)),
                       >, 0);
    }
    json_decref(json);
    CU_ASSERT_NOT_EQUAL(lab(load, "--engines 1001"), 0);
    GV_ASSERT_CONTAINS(printed, "takes 1 to 1000");
}

GV_SUITE("sim/lab_loads", GV_CASE(a_thousand_engines_serve_and_one_more_is_refused),
         GV_CASE(pacing_decides_whether_a_turn_waits_for_the_response),
         GV_CASE(sessions_whose_turns_overlap_end_when_their_client_gives_up),
         GV_CASE(no_more_requests_are_open_than_the_concurrency),
         GV_CASE(repeated_questions_are_computed_once),
         GV_CASE(a_router_sees_no_response_in_a_raw_prompt),
         GV_CASE(a_move_back_returns_to_the_engine_that_was_left_last),
         GV_CASE(added_engines_get_an_even_share_of_round_robin_and_none_of_sticky_sessions),
         GV_CASE(a_fleet_that_shrinks_moves_the_sessions_of_its_last_engines_and_loses_no_turn),
         GV_CASE(ttft_counts_turns_that_still_wait_and_the_first_minutes_apart),
         GV_CASE(varied_loads_have_each_kind_and_leave_nothing_behind))
