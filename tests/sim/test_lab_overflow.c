/*
 * test_lab_overflow.c - sessions overflow to a provider at three routers, in virtual time.
 * `tools/bench simulate overflow` does the same with engines of real size.
 */
#include "replay/lab/lab.h"
#include "support/suite.h"

#define LIMIT_MS   5000
#define MEAN_TURNS 20 /* of a session of the load "coding" */

static struct lab_options options;
static struct lab_result results[LAB_OVERFLOWS];

/* Sessions arrive at `overload` times the rate of a closed loop that nearly fills the caches.
 * Returns that rate, in turns a minute. */
static double run_at(double overload, uint64_t seed)
{
    lab_options_init(&options);
    CU_ASSERT_TRUE_FATAL(lab_agents_named("coding", &options) &&
                         lab_contender_parse("prefix_cost@3", &options.contenders[0]));
    options.trace.seed = seed;
    options.engines = 2;
    options.end_s = 720; /* in shorter runs, chance moves either rate by up to a tenth */
    options.sweep_ms = LAB_SWEEP_QUICK_MS;
    options.look_ms = LAB_LOOK_QUICK_MS;
    options.agents.users = (uint32_t)(0.8 * lab_agents_that_fit(&options));
    CU_ASSERT_TRUE_FATAL(lab_run_agents(&options, &options.contenders[0], &results[0]));
    double capacity = lab_turns_per_minute(&results[0]);
    options.agents.users = 1;
    options.agents.visitors_per_s = overload * capacity / 60 / MEAN_TURNS;
    options.overflow.after_ms = LIMIT_MS;
    CU_ASSERT_TRUE_FATAL(lab_run_overflows(&options, results));
    lab_print_overflows(&options, results);
    return capacity;
}

static void at_twice_the_capacity_waits_are_bounded_and_sessions_keep_their_caches(void)
{
    for (uint64_t seed = 1; seed <= 2; seed++) {
        double capacity = run_at(2, seed);
        const struct lab_overflow_result *by_session = &results[0].overflow;
        const struct lab_overflow_result *by_request = &results[1].overflow;
        CU_ASSERT_EQUAL(results[0].failed, 0);
        CU_ASSERT_EQUAL(results[0].violation[0], '\0');
        GV_ASSERT_THAT(by_session->longest_queue_us, <=, UINT64_C(1500) * LIMIT_MS);
        GV_ASSERT_THAT(lab_turns_per_minute(&results[0]), >=, 0.9 * capacity);
        GV_ASSERT_THAT(by_session->most_moves, <=, LAB_MOVES_USUAL);
        GV_ASSERT_THAT(by_session->uncached_tokens, <, by_request->uncached_tokens);
        GV_ASSERT_THAT(results[0].gauges[GV_POOL_REGULAR].engine_s / results[0].turns.counted_s, >=,
                       2 * options.engines);
    }
}

static void nothing_leaves_engines_that_have_room(void)
{
    (void)run_at(0.3, 1);
    GV_ASSERT_THAT(lab_turns_per_minute(&results[0]), >, 0);
    CU_ASSERT_EQUAL(results[0].overflow.turns, 0);
}

GV_SUITE("sim/lab overflow",
         GV_CASE(at_twice_the_capacity_waits_are_bounded_and_sessions_keep_their_caches),
         GV_CASE(nothing_leaves_engines_that_have_room))
