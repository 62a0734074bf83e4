/* test_lab_ranks.c - routers choose among the data-parallel ranks of engines, unless told not to.
 */
#include "lab_command.h"
#include "support/suite.h"

#define AGENTS                                                                                     \
    "--agents coding --engine ranks --look-ms 100 --shared-tokens 1000 --first-tokens 8000-16000 " \
    "--growth-tokens 200-800 --answer-tokens 50-150 --pause-s 1-5 --turns 6-12 --json "
#define OVERLOAD "--engines 1 --first-tokens 15000-45000 --answer-tokens 150-450 --fill 2 "
#define OFF      "--rank-routing off"

static double run(const char *load, const char *flags, const char *figure)
{
    char line[768];
    (void)snprintf(line, sizeof line, AGENTS "--contenders prefix_cost %s", load);
    CU_ASSERT_EQUAL_FATAL(lab(line, flags), 0);
    return printed_number(figure);
}

/* Where the engine chooses, a turn still finds the copies that its session has left at other ranks.
 * So few hits are lost at two ranks, but the computed tokens show it. */
static void the_default_has_the_hits_of_dp_aware_and_far_more_than_the_engines_choice(void)
{
    static const char *const pools[] = {"--engines 2", "--engines 3 --prefill-engines 2",
                                        "--engines 3 --prefill-engines 2 --dispatch concurrent"};
    int seed = 0;
    for (int ranks = 2; ranks <= 8; ranks *= 2) {
        for (int routers = 1; routers <= 3; routers += 2) {
            for (size_t i = 0; i < sizeof pools / sizeof pools[0]; i++) {
                char load[256];
                (void)snprintf(
                    load, sizeof load,
                    "%s --dp-size %d --routers %d --cache-tokens %d --users 24 --seed %d", pools[i],
                    ranks, routers, 600000, ++seed);
                double hits = run(load, "", "hit_rate");
                double as_workers = run(load, "--dp-aware", "hit_rate");
                double by_engine = run(load, OFF, "hit_rate");
                printf("\n    %s: %.2f %.2f %.2f ", load, hits, as_workers, by_engine);
                CU_ASSERT_DOUBLE_EQUAL(hits, as_workers, 0.03);
                GV_ASSERT_THAT(1 - by_engine, >, 1.5 * (1 - hits));
            }
        }
    }
}

static void a_policy_that_ignores_prompts_leaves_the_choice_to_the_engine(void)
{
    static const char load[] = "--engines 2 --users 20 --contenders round_robin";
    CU_ASSERT_EQUAL(run(load, "", "hit_rate"), run(load, OFF, "hit_rate"));
}

/* Only the reports, responses or events of each rank can show that. */
static void an_overstated_size_is_corrected_for_each_rank(void)
{
    static const char *const sources[] = {"--knowledge counters", "--knowledge answers",
                                          "--knowledge events"};
    for (size_t i = 0; i < sizeof sources / sizeof sources[0]; i++) {
        double share = run("--engines 1 --dp-size 2 --cache-tokens 300000 --fill 1.5 --told 2 "
                           "--seconds 600",
                           sources[i], "least_size_share");
        printf("\n    %s: %.2f ", sources[i], share);
        CU_ASSERT_DOUBLE_EQUAL(share, 0.5, 0.15);
    }
}

static void ranks_of_a_dense_model_do_not_wait_for_each_other(void)
{
    static const char load[] = "--engines 1 --users 60";
    GV_ASSERT_THAT(run(load, "--no-lockstep", "turns_per_minute"), >,
                   1.2 * run(load, "", "turns_per_minute"));
}

/* A share that the operator gives is that of each rank. */
static void rotation_leaves_ranks_that_step_together_time_for_their_sessions(void)
{
    for (int seed = 1; seed <= 2; seed++) {
        char load[256];
        (void)snprintf(load, sizeof load, OVERLOAD "--seconds 900 --warm-up-s 450 --seed %d", seed);
        double turns = run(load, "", "turns_per_minute");
        GV_ASSERT_THAT(turns, >, 2 * run(load, OFF, "turns_per_minute"));
        GV_ASSERT_THAT(turns, >, 1.3 * run(load, "--swap-share 0.3", "turns_per_minute"));
    }
}

static void a_burst_of_sessions_is_limited_before_any_turn_has_missed(void)
{
    for (int seed = 1; seed <= 2; seed++) {
        char load[256];
        (void)snprintf(load, sizeof load, OVERLOAD "--seconds 300 --warm-up-s 100 --seed %d", seed);
        GV_ASSERT_THAT(run(load, "", "turns_per_minute"), >,
                       2 * run(load, OFF, "turns_per_minute"));
    }
}

static void requests_beyond_an_understated_size_are_no_such_burst(void)
{
    static const char load[] = OVERLOAD "--fill 0.6 --told 0.3";
    GV_ASSERT_THAT(run(load, "", "turns_per_minute"), >,
                   0.9 * run(load, "--told 1", "turns_per_minute"));
}

static void ranks_run_beside_pools_faults_and_events(void)
{
    static const struct {
        const char *flags;
        bool needs_ranks, needs_engines; /* as targets; as workers */
    } rows[] = {{.flags = "--prefill-engines 1 --patience-s 3"},
                {.flags = "--situation stall --patience-s 5"},
                {.flags = "--situation stall --patience-s 5 --no-lockstep"},
                {.flags = "--situation slow --patience-s 20"},
                {.flags = "--situation foreign --profile direct-client"},
                {.flags = "--situation router-churn --profile direct-client,external-store"},
                {.flags = "--situation restart --knowledge events"},
                {.flags = "--situation partition"},
                {.flags = "--knowledge truth --causes", .needs_ranks = true},
                {.flags = "--situation worker-churn", .needs_engines = true},
                {.flags = "--resize-to 2 --resize-at-s 90", .needs_engines = true}};
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        char load[256];
        (void)snprintf(load, sizeof load,
                       "--engines 3 --dp-size 3 --users 20 --seconds 120 --prompt-delay-ms 500 %s",
                       rows[i].flags);
        double hits = run(load, "", "hit_rate");
        printf("\n    %s: %.2f ", rows[i].flags, hits);
        GV_ASSERT_THAT(hits, >, 0.6);
        if (!rows[i].needs_ranks) {
            GV_ASSERT_THAT(run(load, OFF, "hit_rate"), <, hits);
        }
        if (!rows[i].needs_engines) {
            GV_ASSERT_THAT(run(load, "--dp-aware", "hit_rate"), >, 0.6);
        }
    }
}

GV_SUITE("sim/lab_ranks",
         GV_CASE(the_default_has_the_hits_of_dp_aware_and_far_more_than_the_engines_choice),
         GV_CASE(a_policy_that_ignores_prompts_leaves_the_choice_to_the_engine),
         GV_CASE(an_overstated_size_is_corrected_for_each_rank),
         GV_CASE(ranks_of_a_dense_model_do_not_wait_for_each_other),
         GV_CASE(rotation_leaves_ranks_that_step_together_time_for_their_sessions),
         GV_CASE(a_burst_of_sessions_is_limited_before_any_turn_has_missed),
         GV_CASE(requests_beyond_an_understated_size_are_no_such_burst),
         GV_CASE(ranks_run_beside_pools_faults_and_events))
