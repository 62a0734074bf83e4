/*
 * test_lab_causes.c - the causes that routers give to computed tokens are the true ones, the hits
 * that they predict for more memory come true, and this bookkeeping changes no decision.
 */
#include "sim/lab_fixture.h"

static void use_coding(uint32_t users)
{
    init_coding(users, 5, 50, 150);
    options.engines = 2;
    options.sweep_ms = LAB_SWEEP_QUICK_MS;
    options.judges_causes = true;
}

static void expect_right(const struct lab_causes *causes, enum gv_prefill_cause large)
{
    GV_ASSERT_THAT(causes->truth[large], >, causes->computed / 8);
    GV_ASSERT_THAT(causes_right_share(causes), >=, 0.9);
}

static void thrashing_is_eviction_that_twice_the_memory_ends(void)
{
    use_coding(22);
    struct lab_result result = run_contender("prefix_cost/off@2");
    expect_right(&result.causes, GV_PREFILL_EVICTED);
    options.engine.cache_tokens *= 2;
    options.engine.memory_tokens *= 2;
    struct lab_result doubled = run_contender("prefix_cost/off@2");
    GV_ASSERT_THAT(lab_hit_rate(&doubled), >, lab_hit_rate(&result) + 0.2);
    CU_ASSERT_DOUBLE_EQUAL(causes_predicted_hits(&result.causes, 1), lab_hit_rate(&doubled), 0.05);
}

static void stray_misses_are_unexplained(void)
{
    use_coding(4);
    options.agents.stray_misses = 0.1;
    struct lab_result result = run_contender("prefix_cost@2");
    expect_right(&result.causes, GV_PREFILL_UNEXPLAINED);
}

static void suspensions_are_named_and_no_decision_changes(void)
{
    use_coding(30);
    options.agents.source.shape.turns = (struct spread){60, 60, 0};
    struct lab_result with = run_contender("prefix_cost@3");
    expect_right(&with.causes, GV_PREFILL_SUSPENSION);
    options.judges_causes = false;
    struct lab_result without = run_contender("prefix_cost@3");
    CU_ASSERT_EQUAL(with.requests, without.requests);
    CU_ASSERT_EQUAL(with.cached_tokens, without.cached_tokens);
    CU_ASSERT_EQUAL(with.turns.longest_wait_us, without.turns.longest_wait_us);
    CU_ASSERT_EQUAL(with.mesh_bytes, without.mesh_bytes); /* sessions need the same marks */
}

GV_SUITE("sim/lab_causes", GV_CASE(thrashing_is_eviction_that_twice_the_memory_ends),
         GV_CASE(stray_misses_are_unexplained),
         GV_CASE(suspensions_are_named_and_no_decision_changes))
