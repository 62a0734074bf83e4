/* test_lab_evidence.c - admission yields to what engines show, also with their default flags, which
 * leave cached tokens out of responses. Single runs scatter, so each figure sums several seeds. */
#include "sim/lab_command.h"
#include "support/suite.h"

#define SEEDS    3
#define OFF      "--contenders prefix_cost/off"
#define REPORTED "--knowledge answers"

static double turns(const char *load, const char *change)
{
    double sum = 0;
    for (int seed = 1; seed <= SEEDS; seed++) {
        char flags[512];
        (void)snprintf(flags, sizeof flags,
                       "--agents coding --routers 1 --knowledge counters --seconds 600 "
                       "--warm-up-s 200 --contenders prefix_cost --json --seed %d %s",
                       seed, load);
        CU_ASSERT_EQUAL(lab(flags, change), 0);
        sum += printed_number("turns_per_minute");
    }
    return sum;
}

/* The throughput under `load`, as a share of that with the flags `other` added. */
static double share(const char *load, const char *other)
{
    double ratio = turns(load, "") / turns(load, other);
    printf("\n    %s: %.2f of the turns with %s ", load, ratio, other);
    return ratio;
}

static void sessions_that_fit_an_understated_cache_are_not_kept_out(void)
{
    GV_ASSERT_THAT(share("--told 0.4 --fill 0.7", OFF), >=, 0.95);
    GV_ASSERT_THAT(share("--told 0.4 --fill 0.7", REPORTED), >=, 0.9);
}

static void counters_correct_a_wrong_size_as_well_as_reported_tokens(void)
{
    GV_ASSERT_THAT(share("--told 0.2 --fill 2", REPORTED), >=, 0.9);
    GV_ASSERT_THAT(share("--told 0.2 --fill 2 --unstreamed 1", REPORTED), >=, 0.9);
    GV_ASSERT_THAT(share("--told 4 --fill 2 --routers 3 --look-ms 100", REPORTED), >=, 0.9);
}

static void misses_that_no_wait_prevents_cost_no_throughput(void)
{
    GV_ASSERT_THAT(share("--users 20 --stray-misses 0.3", OFF), >=, 0.95);
    GV_ASSERT_THAT(share("--users 20 --stray-misses 0.85", OFF), >=, 0.95);
}

static void a_cache_that_shrinks_is_still_protected(void)
{
    GV_ASSERT_THAT(share("--fill 2 --situation foreign", OFF), >=, 2);
}

/* The engine needs over a minute for the first prompts, which arrive before its speed is known. */
static void a_cold_burst_is_not_computed_twice_and_costs_nothing_if_it_fits(void)
{
    static const char *const kinds[] = {"", REPORTED, "--unstreamed 1", "--routers 3"};
    for (size_t i = 0; i < sizeof kinds / sizeof kinds[0]; i++) {
        for (int fits = 0; fits < 2; fits++) {
            char load[320];
            (void)snprintf(load, sizeof load,
                           "--engines 1 --users 15 --shared-tokens 30 --first-tokens 950 "
                           "--growth-tokens 15 --answer-tokens 8 --prefill 200 --decode-ms 100 "
                           "--seconds 240 --warm-up-s 80 --look-ms 100 --cache-tokens %s %s",
                           fits ? "28160 --told 0.2" : "5632", kinds[i]);
            GV_ASSERT_THAT(share(load, OFF), >=, (fits ? 0.95 : 3.3));
        }
    }
}

static void counters_confirm_an_honest_size_as_soon_as_thrashing_begins(void)
{
    GV_ASSERT_THAT(share("--users 36 --seconds 150 --warm-up-s 50", REPORTED), >=, 0.95);
}

static void no_profile_loses_where_sessions_fit_and_each_gains_where_they_do_not(void)
{
    static const char *const profiles[] = {"dense --block-tokens 2096", "hybrid", "sliding-window",
                                           "external-store", "llama"};
    for (size_t i = 0; i < sizeof profiles / sizeof profiles[0]; i++) {
        for (int is_overloaded = 0; is_overloaded < 2; is_overloaded++) {
            char load[128];
            (void)snprintf(load, sizeof load, "--look-ms 100 --profile %s --fill %s%s", profiles[i],
                           is_overloaded ? "4" : "0.5",
                           strcmp(profiles[i], "llama") == 0 ? " " REPORTED : "");
            GV_ASSERT_THAT(share(load, OFF), >=, (is_overloaded ? 2 : 0.95));
        }
    }
}

/* The stated memory is evicted within each of these pauses, and the store is not. */
static void a_store_of_unknown_size_is_found_also_behind_long_pauses(void)
{
    GV_ASSERT_THAT(share("--look-ms 100 --profile external-store --fill 2 --pause-s 8", OFF), >=,
                   2);
    GV_ASSERT_THAT(share("--look-ms 100 --profile external-store --fill 2 --pause-s 6-18", OFF), >=,
                   2);
}

static void sessions_that_exceed_a_store_do_not_queue_in_the_engine(void)
{
    static const char *const loads[] = {"--fill 1", "--fill 2 --seed 2", "--fill 4 --seed 3",
                                        "--fill 2 --pause-s 0.2 --seed 4"};
    for (size_t i = 0; i < sizeof loads / sizeof loads[0]; i++) {
        CU_ASSERT_EQUAL_FATAL(
            lab("--agents coding --contenders prefix_cost --engines 3 --routers 2 "
                "--seconds 600 --warm-up-s 200 --look-ms 100 --json "
                "--profile external-store",
                loads[i]),
            0);
        printf("%.2f s ", printed_number("ttft_s_p50"));
        GV_ASSERT_THAT(printed_number("ttft_s_p50"), <, 1.5);
        GV_ASSERT_THAT(printed_number("turns_per_minute"), >, 550);
    }
}

GV_SUITE("sim/lab_evidence",
         GV_STATISTICAL_CASE(a_store_of_unknown_size_is_found_also_behind_long_pauses),
         GV_STATISTICAL_CASE(sessions_that_exceed_a_store_do_not_queue_in_the_engine),
         GV_STATISTICAL_CASE(sessions_that_fit_an_understated_cache_are_not_kept_out),
         GV_STATISTICAL_CASE(counters_correct_a_wrong_size_as_well_as_reported_tokens),
         GV_STATISTICAL_CASE(misses_that_no_wait_prevents_cost_no_throughput),
         GV_STATISTICAL_CASE(a_cold_burst_is_not_computed_twice_and_costs_nothing_if_it_fits),
         GV_STATISTICAL_CASE(counters_confirm_an_honest_size_as_soon_as_thrashing_begins),
         GV_CASE(a_cache_that_shrinks_is_still_protected),
         GV_STATISTICAL_CASE(no_profile_loses_where_sessions_fit_and_each_gains_where_they_do_not))
