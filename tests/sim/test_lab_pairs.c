/*
 * test_lab_pairs.c - prefill and decode pools in the laboratory. These cases test the yardstick, so
 * none depends on how well admission does.
 */
#include "sim/lab_fixture.h"

static struct session_shape *const shape = &options.agents.source.shape;

/* One pair and single turns, whose prefill takes 1 s, and whose transfer takes 0.5 s. */
static void use_pair(enum lab_dispatch dispatch, uint32_t users)
{
    init_coding(users, 0, 0, 60);
    options.engines = 2;
    options.sweep_ms = LAB_SWEEP_QUICK_MS;
    options.pairs.prefill_engines = 1;
    options.pairs.dispatch = dispatch;
    options.pairs.transfer_per_s = 16000;
    shape->shared_tokens = 0;
    shape->first_tokens = (struct spread){8000, 8000, 0};
    shape->pause_s = (struct spread){0, 0, 0};
    shape->turns = (struct spread){1, 1, 0};
}

static void the_first_token_follows_prefill_and_transfer(void)
{
    for (enum lab_dispatch dispatch = 0; dispatch <= LAB_CONCURRENT; dispatch++) {
        use_pair(dispatch, 1);
        struct lab_result result = run_contender("prefix_cost/off@1");
        CU_ASSERT_DOUBLE_EQUAL(lab_first_ms(&result), 1500 + 5 * 5.5, 1); /* five iterations */
        CU_ASSERT_EQUAL(result.transferred_tokens, 8000 * result.transfers);
    }
}

static void a_decode_engine_receives_one_cache_at_a_time(void)
{
    use_pair(LAB_SEQUENTIAL, 6);
    options.pairs.transfer_per_s = 2000;
    CU_ASSERT_EQUAL(run_contender("round_robin@1").steady.turns, 14);
}

/* Decoding takes 2.2 s, and the decode engine has room for one request. */
static void only_sequential_dispatch_prefills_while_decode_has_no_room(void)
{
    for (int lacks_slots = 0; lacks_slots < 2; lacks_slots++) {
        for (enum lab_dispatch dispatch = 0; dispatch <= LAB_CONCURRENT; dispatch++) {
            use_pair(dispatch, 4);
            shape->answer_tokens = (struct spread){400, 400, 0};
            options.engine.max_running = lacks_slots ? 1 : 256;
            options.engine.memory_tokens = lacks_slots ? 100000 : 12000;
            struct lab_result result = run_contender("round_robin@1");
            CU_ASSERT_EQUAL(result.steady.turns, dispatch == LAB_SEQUENTIAL ? 21 : 16);
            CU_ASSERT_EQUAL(result.preemptions, 0);
        }
    }
}

static void a_next_turn_skips_prefill_or_transfers_what_decode_lacks(void)
{
    use_pair(LAB_SEQUENTIAL, 1);
    shape->turns = (struct spread){100, 100, 0};
    options.end_s = 10;
    struct lab_result result = run_contender("prefix_cost/off@1");
    CU_ASSERT_EQUAL(result.transfers, 1);
    GV_ASSERT_THAT(result.steady.turns, >, 20);
    GV_ASSERT_THAT(lab_hit_rate(&result), >, 0.9);
    options.pairs.skip_tokens = 0;
    result = run_contender("prefix_cost/off@1");
    GV_ASSERT_THAT(result.transfers, >=, result.steady.turns);
    GV_ASSERT_THAT(lab_hit_rate(&result), >, 0.9);
    GV_ASSERT_THAT(result.transferred_tokens, <, 8000 + 400 * result.transfers);
    options.pairs.skip_tokens = 2048;
    options.pairs.dispatch = LAB_CONCURRENT;
    result = run_contender("prefix_cost/off@1");
    GV_ASSERT_THAT(result.transferred_tokens, >=, result.prompt_tokens);
    GV_ASSERT_THAT(lab_hit_rate(&result), >, 0.8);
}

static void each_pool_has_a_policy_of_its_own(void)
{
    use_pair(LAB_CONCURRENT, 4);
    options.engines = 4;
    options.pairs.prefill_engines = 2;
    struct lab_result result = run_contender("round_robin@1");
    for (uint32_t i = 0; i < 4; i++) {
        CU_ASSERT_DOUBLE_EQUAL(result.turns.by_engine[i], (double)result.steady.turns / 2, 3);
    }
}

/* An engine asserts at its end that nothing is left reserved. */
static void every_request_is_accounted_for_when_clients_routers_and_caches_fail(void)
{
    static const enum lab_situation situations[] = {LAB_ROUTER_CHURN, LAB_FRESH_ROUTERS,
                                                    LAB_RESTART, LAB_STALL, LAB_CALM};
    for (uint32_t seed = 0; seed < 10; seed++) {
        use_pair(seed % 2, 8 + seed);
        shape->turns = (struct spread){1, 6, 0};
        options.trace.seed = seed;
        options.situation = situations[seed / 2];
        options.fleet.resize_to = options.situation == LAB_CALM ? 3 : 0;
        options.fleet.resize_at_s = 20;
        options.engines = 4;
        options.pairs.prefill_engines = 2;
        options.engine.memory_tokens = options.engine.cache_tokens = 30000;
        options.agents.unstreamed = 0.3;
        options.agents.stray_misses = 0.1;
        options.agents.patience_s = 3;
        options.agents.tries = 2;
        struct lab_result result = run_contender("prefix_cost@2");
        GV_ASSERT_THAT(result.steady.turns, >, 0);
        GV_ASSERT_THAT(result.turns.timeouts, >, 0);
        CU_ASSERT_EQUAL(result.requests, result.steady.turns + result.failed +
                                             result.turns.failed_sessions +
                                             result.turns.unfinished);
    }
}

GV_SUITE("sim/lab_pairs", GV_CASE(the_first_token_follows_prefill_and_transfer),
         GV_CASE(a_decode_engine_receives_one_cache_at_a_time),
         GV_CASE(only_sequential_dispatch_prefills_while_decode_has_no_room),
         GV_CASE(a_next_turn_skips_prefill_or_transfers_what_decode_lacks),
         GV_CASE(each_pool_has_a_policy_of_its_own),
         GV_CASE(every_request_is_accounted_for_when_clients_routers_and_caches_fail))
