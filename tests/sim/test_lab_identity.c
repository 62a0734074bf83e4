/* test_lab_identity.c - routers find the true sessions, and that takes little gossip. */
#include "sim/lab_command.h"
#include "sim/lab_fixture.h"

static void use_coding(uint32_t users, uint64_t seed)
{
    init_coding(users, 5, 20, 90);
    options.engines = 2;
    options.trace.seed = seed;
    options.sweep_ms = LAB_SWEEP_QUICK_MS;
}

static void turns_get_their_session_with_and_without_overload(void)
{
    for (uint32_t seed = 0; seed < 4; seed++) {
        use_coding(seed < 2 ? 8 : 30, 700 + seed);
        options.has_raw_prompts = seed % 2 != 0;
        GV_ASSERT_THAT(run_contender("prefix_cost@3").right_sessions, >=, 0.98);
    }
}

static void turns_that_overlap_get_their_session(void)
{
    for (uint32_t seed = 0; seed < 2; seed++) {
        use_coding(6, 710 + seed);
        options.agents.pacing = LAB_PACING_OVERLAP;
        options.has_raw_prompts = seed != 0;
        GV_ASSERT_THAT(run_contender("prefix_cost@3").right_sessions, >=, 0.98);
    }
}

static void raw_turns_that_wait_behind_each_other_get_their_session(void)
{
    use_coding(30, 712);
    options.agents.pacing = LAB_PACING_OVERLAP;
    options.has_raw_prompts = true;
    GV_ASSERT_THAT(run_contender("prefix_cost@3").right_sessions, >=, 0.85);
}

/* This policy decides the same without sessions. */
static void sessions_add_less_than_a_tenth_to_the_gossip(void)
{
    use_coding(12, 720);
    struct lab_result with = run_contender("cache_aware@3");
    options.tries.sessions_bytes = 0;
    struct lab_result without = run_contender("cache_aware@3");
    GV_ASSERT_THAT(without.right_sessions, <, 0.5);
    GV_ASSERT_THAT(with.mesh_bytes, >, without.mesh_bytes);
    GV_ASSERT_THAT(with.mesh_bytes, <, without.mesh_bytes * 11 / 10);
}

static void fifty_thousand_sessions_outlast_pauses_of_a_minute(void)
{
    CU_ASSERT_EQUAL(
        lab("--agents coding --engines 64 --engine moe --users 50000 --pause-s 60 "
            "--shared-tokens 100 --first-tokens 300 --growth-tokens 50 --answer-tokens 2",
            "--seconds 150 --ramp-s 60 --routers 1 --contenders prefix_cost --json"),
        0);
    GV_ASSERT_THAT(printed_number("turns_per_minute"), >, 45000);
    GV_ASSERT_THAT(printed_number("right_sessions"), >=, 0.98);
}

GV_SUITE("sim/lab_identity", GV_CASE(turns_get_their_session_with_and_without_overload),
         GV_CASE(turns_that_overlap_get_their_session),
         GV_CASE(raw_turns_that_wait_behind_each_other_get_their_session),
         GV_CASE(fifty_thousand_sessions_outlast_pauses_of_a_minute),
         GV_CASE(sessions_add_less_than_a_tenth_to_the_gossip))
