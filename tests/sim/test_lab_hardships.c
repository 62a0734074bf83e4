/*
 * test_lab_hardships.c - what makes a load of the laboratory harder: unstreamed answers, impatient
 * clients, stray misses, adapters and fresh routers, and the drawn loads that have them.
 * These cases test the yardstick, so none depends on how well admission does.
 */
#include "replay/lab/routers.h"
#include "sim/lab_fixture.h"
#include <math.h>

static void use_coding(uint32_t users, uint32_t engines)
{
    init_coding(users, 5, 0, 60);
    options.engines = engines;
    options.sweep_ms = LAB_SWEEP_QUICK_MS;
}

/* ---- engines ---- */

static void a_named_engine_has_its_size_and_gives_a_trace_a_longer_run(void)
{
    static const struct session_library library;
    use_coding(1, 1);
    CU_ASSERT_FALSE(lab_engine_named("h100", &options));
    CU_ASSERT(lab_engine_named("moe", &options));
    CU_ASSERT_EQUAL(options.end_s, 60);
    lab_agents_of_trace(&library, &options);
    CU_ASSERT(lab_engine_named("moe", &options));
    CU_ASSERT_EQUAL(options.host_tokens, 0);
    CU_ASSERT_EQUAL(options.engine.cache_tokens, 2237040);
    CU_ASSERT_EQUAL(options.end_s, 5400);
    CU_ASSERT_EQUAL(options.agents.warm_up_s, 1200);
}

static void finish_job(struct lab_engine *engine, uint64_t *now_us)
{
    struct lab_job *job;
    uint64_t at_us;
    do {
        *now_us = lab_engine_due(engine) > *now_us ? lab_engine_due(engine) : *now_us;
    } while (lab_engine_step(engine, *now_us, &job, &at_us) != SCHED_END);
}

static void an_engine_counts_a_prompt_once_when_it_admits_it(void)
{
    static const struct corpus_turn turns[] = {{0, 640, 0, 9, false, 0},
                                               {0, 1000, 640, 9, false, 0}};
    struct corpus_prompt prompts[2];
    struct lab_job jobs[2] = {{.prompt = &prompts[0]}, {.prompt = &prompts[1]}};
    struct corpus corpus;
    struct lab_engine engine;
    uint64_t now_us = 0;
    use_coding(1, 1);
    options.engine.max_running = 1;
    corpus_open(&corpus, 1, 0);
    corpus_add_session(&corpus, &(struct corpus_session){turns, 2, LAB_NONE, 1}, prompts);
    lab_engine_init(&engine, &corpus, options.engine);
    lab_engine_submit(&engine, &jobs[0], now_us);
    lab_engine_submit(&engine, &jobs[1], now_us);
    CU_ASSERT_EQUAL(lab_rank_lookups(&engine).queried_tokens, 640);
    CU_ASSERT_EQUAL(lab_rank_lookups(&engine).cached_tokens, 0);
    finish_job(&engine, &now_us);
    finish_job(&engine, &now_us);
    CU_ASSERT_EQUAL(lab_rank_lookups(&engine).queried_tokens, 1640);
    CU_ASSERT_EQUAL(lab_rank_lookups(&engine).cached_tokens, 640);
    lab_engine_deinit(&engine);
    corpus_free(&corpus);
}

static void stray_misses_lose_histories_from_all_tiers_but_not_the_system_prompt(void)
{
    use_coding(2, 1);
    options.end_s = 400;
    options.host_tokens = 1000000;
    struct lab_result none = run_contender("least_load@1");
    options.agents.stray_misses = 0.3;
    struct lab_result some = run_contender("least_load@1");
    options.agents.stray_misses = 1;
    struct lab_result all = run_contender("least_load@1");
    CU_ASSERT_DOUBLE_EQUAL(lab_hit_rate(&some),
                           0.7 * lab_hit_rate(&none) + 0.3 * lab_hit_rate(&all), 0.07);
    CU_ASSERT_DOUBLE_EQUAL((double)all.cached_tokens / (double)all.first_us.count, 960, 10);
}

/* ---- what routers see ---- */

/* The request with the number 1 has the second adapter, and is not streamed. */
static void first_token_of(struct grapevine *grapevine, const struct corpus_prompt *prompt,
                           uint32_t number)
{
    const struct lab_query query = {.prompt = prompt,
                                    .number = number,
                                    .avoid = LAB_NONE,
                                    .adapter = number,
                                    .is_unstreamed = number == 1};
    struct lab_progress progress = {.prompt = prompt, .number = number, .first_us = 1000};
    CU_ASSERT_EQUAL_FATAL(routers_choose(grapevine, &query, &progress.bytes), 0);
    routers_on_first_token(grapevine, &progress);
}

static void a_router_sees_no_first_token_of_an_unstreamed_answer_and_a_key_for_each_adapter(void)
{
    static const struct corpus_turn turns[] = {{0, 640, 0, 9, true, 0}, {0, 1000, 649, 9, true, 0}};
    struct corpus_prompt prompts[2];
    struct corpus corpus;
    struct lab_engine engine;
    struct lab_contender contender;
    use_coding(1, 1);
    options.agents.adapters = 2;
    CU_ASSERT_TRUE_FATAL(lab_contender_parse("prefix_cost/off@1", &contender));
    corpus_open(&corpus, 1, 0);
    corpus_add_session(&corpus, &(struct corpus_session){turns, 2, LAB_NONE, 1}, prompts);
    lab_engine_init(&engine, &corpus, options.engine);
    struct grapevine *grapevine =
        lab_grapevine_new(&(struct lab_context){&options, &contender, &corpus, &engine, 1, 1});
    GV_ASSERT(grapevine != NULL);
    const struct gv_load_table *load = grapevine->routers[0].placement.load;
    first_token_of(grapevine, &prompts[0], 0);
    CU_ASSERT_EQUAL(gv_load_get(load, 0).own_bytes, 0);
    first_token_of(grapevine, &prompts[1], 1);
    /* Nothing of it counts as cached, since the first turn had another model. */
    CU_ASSERT_EQUAL(gv_load_get(load, 0).own_bytes, 1000 * BYTES_PER_TOKEN);
    CU_ASSERT_EQUAL(grapevine->requests[1]->plan.opening_bytes, 640 * BYTES_PER_TOKEN);
    lab_grapevine_ops.free_state(grapevine);
    lab_engine_deinit(&engine);
    corpus_free(&corpus);
}

static void adapters_share_an_engines_cache_but_no_system_prompt(void)
{
    use_coding(4, 1);
    options.agents.source.shape.first_tokens = (struct spread){100, 100, 0};
    options.agents.source.shape.turns = (struct spread){1, 1, 0};
    options.agents.adapters = 3;
    struct lab_result result = run_contender("prefix_cost@2");
    CU_ASSERT_EQUAL(result.failed, 0);
    CU_ASSERT_EQUAL(result.cached_tokens, (result.first_us.count - 3) * 960);
}

/* Half of the engines lose their caches, and only answers can show that. */
static void routers_count_emptied_caches_unless_answers_hide_the_cached_tokens(void)
{
    use_coding(12, 2);
    options.agents.source.shape.first_tokens = (struct spread){2000, 2000, 0};
    options.agents.source.shape.pause_s = (struct spread){4, 8, 0};
    options.end_s = 120;
    CU_ASSERT_EQUAL(run_contender("prefix_cost/off@1").emptied, 0);
    options.situation = LAB_RESTART;
    GV_ASSERT_THAT(run_contender("prefix_cost/off@1").emptied, >, 0);
    options.knowledge = LAB_COUNTERS;
    CU_ASSERT_EQUAL(run_contender("prefix_cost/off@1").emptied, 0);
}

/* ---- clients ---- */

/* No prompt is computed within a try. Three tries and their two pauses take 7 to 9 s. */
static void a_session_fails_after_its_last_try_and_its_wait_counts_from_the_first(void)
{
    use_coding(1, 1);
    options.engine.prefill_us_per_token = 1e6;
    options.agents.patience_s = 2;
    options.agents.tries = 3;
    struct lab_result result = run_contender("prefix_cost@2");
    CU_ASSERT_EQUAL(lab_turns_per_minute(&result), 0);
    GV_ASSERT_BETWEEN(result.turns.failed_sessions, 5, 8);
    CU_ASSERT_EQUAL(result.turns.timeouts / 3, result.turns.failed_sessions);
    GV_ASSERT_BETWEEN(longest_s(&result), 7, 9);
}

/* The first token comes within 2 s, and the last after more than 5. */
static void a_client_waits_for_a_stream_that_has_begun_but_not_for_an_answer_in_one_piece(void)
{
    use_coding(1, 1);
    options.agents.source.shape.answer_tokens = (struct spread){1000, 1000, 0};
    options.agents.patience_s = 3;
    struct lab_result result = run_contender("prefix_cost@1");
    CU_ASSERT_EQUAL(result.turns.timeouts, 0);
    GV_ASSERT_THAT(lab_turns_per_minute(&result), >, 0);
    options.agents.unstreamed = 1;
    result = run_contender("prefix_cost@1");
    GV_ASSERT_THAT(result.turns.failed_sessions, >, 0);
    CU_ASSERT_EQUAL(lab_turns_per_minute(&result), 0);
}

static void clients_also_give_up_requests_that_wait_in_routers_which_come_and_go(void)
{
    use_coding(40, 1);
    options.situation = LAB_ROUTER_CHURN;
    options.agents.unstreamed = 0.5;
    options.agents.patience_s = 3;
    options.agents.tries = 2;
    struct lab_result result = run_contender("prefix_cost@3");
    GV_ASSERT_THAT(result.turns.failed_sessions, >, 0);
    GV_ASSERT_THAT(lab_turns_per_minute(&result), >, 0);
    GV_ASSERT_THAT(result.turns.unfinished, <=, 40);
    GV_ASSERT_THAT(longest_s(&result), <=, 7.5);
    CU_ASSERT_EQUAL(run_contender("prefix_cost@3").turns.sum_us, result.turns.sum_us);
}

static void fresh_routers_have_forgotten_the_sessions_and_lose_no_request(void)
{
    use_coding(16, 4);
    struct lab_result calm = run_contender("prefix_cost/off@2");
    options.situation = LAB_FRESH_ROUTERS;
    struct lab_result fresh = run_contender("prefix_cost/off@2");
    CU_ASSERT_EQUAL(fresh.failed, 0);
    GV_ASSERT_THAT(fresh.retries, >, 0);
    GV_ASSERT_THAT(lab_hit_rate(&fresh), <, lab_hit_rate(&calm) - 0.005);
    GV_ASSERT_THAT(lab_turns_per_minute(&fresh), >, 0.7 * lab_turns_per_minute(&calm));
}

static void requests_that_look_less_often_finish_about_as_many_turns(void)
{
    use_coding(16, 1);
    options.end_s = 200;
    struct lab_result often = run_contender("prefix_cost@1");
    options.look_ms = LAB_LOOK_QUICK_MS;
    struct lab_result seldom = run_contender("prefix_cost@1");
    CU_ASSERT_DOUBLE_EQUAL(lab_turns_per_minute(&seldom) / lab_turns_per_minute(&often), 1, 0.25);
}

/* ---- drawn loads ---- */

static void harder_drawn_loads_have_each_hardship_and_leave_none_behind(void)
{
    uint32_t counts[11] = {0};
    lab_options_init(&options);
    for (uint64_t seed = LAB_HARD_SEED; seed < LAB_HARD_SEED + 100; seed++) {
        const struct lab_agents *agents = &options.agents;
        lab_agents_draw(seed, &options);
        double fit = lab_agents_that_fit(&options);
        const bool has[] = {agents->users > 5 * fit,
                            options.engine.memory_tokens == 2237040,
                            options.host_tokens > 0,
                            options.told != 1,
                            options.knowledge == LAB_COUNTERS,
                            options.situation == LAB_FRESH_ROUTERS,
                            agents->unstreamed > 0,
                            agents->patience_s > 0,
                            agents->stray_misses > 0,
                            agents->adapters > 1,
                            agents->visitors_per_s > 0};
        for (size_t i = 0; i < sizeof has / sizeof has[0]; i++) {
            counts[i] += has[i];
        }
        GV_ASSERT_THAT(agents->users, <=, 8 * fit + 0.5);
        GV_ASSERT_THAT(agents->users, <=, 600);
        GV_ASSERT_BETWEEN(options.end_s, agents->warm_up_s + 60, 5400);
        if (seed % 10 == 0) {
            lab_agents_draw(LAB_HARD_SEED - 1, &options);
            CU_ASSERT_EQUAL(options.host_tokens, 0);
            CU_ASSERT_EQUAL(options.told, 1);
            CU_ASSERT_EQUAL(options.look_ms, 0);
            CU_ASSERT_EQUAL(options.knowledge, LAB_ANSWERS);
            CU_ASSERT_EQUAL(agents->patience_s, 0);
        }
    }
    for (size_t i = 0; i < sizeof counts / sizeof counts[0]; i++) {
        GV_ASSERT_BETWEEN(counts[i], 5, 50);
    }
}

GV_SUITE("sim/lab_hardships", GV_CASE(a_named_engine_has_its_size_and_gives_a_trace_a_longer_run),
         GV_CASE(an_engine_counts_a_prompt_once_when_it_admits_it),
         GV_CASE(stray_misses_lose_histories_from_all_tiers_but_not_the_system_prompt),
         GV_CASE(a_router_sees_no_first_token_of_an_unstreamed_answer_and_a_key_for_each_adapter),
         GV_CASE(adapters_share_an_engines_cache_but_no_system_prompt),
         GV_CASE(routers_count_emptied_caches_unless_answers_hide_the_cached_tokens),
         GV_CASE(a_session_fails_after_its_last_try_and_its_wait_counts_from_the_first),
         GV_CASE(a_client_waits_for_a_stream_that_has_begun_but_not_for_an_answer_in_one_piece),
         GV_CASE(clients_also_give_up_requests_that_wait_in_routers_which_come_and_go),
         GV_CASE(fresh_routers_have_forgotten_the_sessions_and_lose_no_request),
         GV_CASE(requests_that_look_less_often_finish_about_as_many_turns),
         GV_CASE(harder_drawn_loads_have_each_hardship_and_leave_none_behind))
