/*
 * test_lab_targets.c - TTFT targets at the product's routers in virtual time, by command lines of
 * `replay lab`. Most targets are multiples of the TTFT p99 that a load has without admission.
 */
#include "sim/lab_command.h"
#include "support/suite.h"
#include <math.h>
#include <stdlib.h>

#define CODING    "--agents coding --look-ms 50 --ramp-s 20 --warm-up-s 60 --seconds 240 "
#define TWICE     CODING "--users 60 --routers 3"
#define ENDLESS   CODING "--users 60 --routers 1 --turns 2000 --growth-tokens 1 --answer-tokens 10"
#define DOCUMENTS CODING "--users 100 --routers 2 --turns 1 --first-tokens 8000~0.5 --pause-s 0"
#define MOE                                                                                        \
    "--agents coding --engine moe --engines 1 --routers 1 --users 34 --first-tokens 90000~0.3 "    \
    "--growth-tokens 1500~0.8 --answer-tokens 400~0.8 --pause-s 2-10 --turns 20-60 --look-ms 100 " \
    "--ramp-s 300 --warm-up-s 1200 --seconds 3600"
#define TARGET "--ttft-target-secs"
#define HEADER "--asked-ttft-secs"

struct outcome {
    double turns, p99_s, longest_s, attainment;
};

static struct outcome run_as(const char *load, const char *flags)
{
    CU_ASSERT_EQUAL(lab(load, flags), 0);
    CU_ASSERT_EQUAL(printed_number("failed"), 0);
    struct outcome outcome = {printed_number("turns_per_minute"), printed_number("ttft_s_p99"),
                              printed_number("longest_wait_s"), printed_number("attainment")};
    printf("\n    %s: %.0f turns a minute, p99 %.1f s, longest %.1f s, %.3f within ", flags,
           outcome.turns, outcome.p99_s, outcome.longest_s, outcome.attainment);
    return outcome;
}

static struct outcome run_off(const char *load)
{
    return run_as(load, "--json --contenders prefix_cost/off");
}

static struct outcome run(const char *load, const char *flag, double seconds)
{
    char flags[256];
    (void)snprintf(flags, sizeof flags, "--json --contenders prefix_cost %s %.3f", flag, seconds);
    return run_as(load, flags);
}

/* The first number with this name at any depth of the last output. */
static double nested_number(const char *name)
{
    char key[64];
    (void)snprintf(key, sizeof key, "\"%s\":", name);
    const char *at = strstr(printed, key);
    return at != NULL ? strtod(at + strlen(key), NULL) : (double)NAN;
}

static void check_twice_the_p99(const char *load)
{
    struct outcome off = run_off(load);
    struct outcome with = run(load, TARGET, 2 * off.p99_s);
    GV_ASSERT_THAT(with.attainment, >=, 0.99);
    GV_ASSERT_THAT(with.turns, >=, 2 * off.turns);
    /* A much shorter wait would have cost throughput for nothing. */
    GV_ASSERT_THAT(with.longest_s, >=, 1.6 * off.p99_s);
}

static void twice_the_p99_of_thrashing_is_met_with_twice_its_throughput(void)
{
    check_twice_the_p99(TWICE);
}

static void that_holds_for_other_engines_clients_and_clusters(void)
{
    static const char *const loads[] = {
        MOE,
        ENDLESS " --seed 2",
        CODING "--seed 3 --users 120 --routers 1",
        CODING "--seed 4 --users 60 --routers 5 --unstreamed 0.5 --knowledge counters",
        TWICE " --seed 5 --tenants 1,1,1",
        CODING "--seed 6 --users 60 --routers 1 --adapters 3",
        CODING "--seed 7 --users 120 --routers 1 --host-tokens 200000"};
    for (size_t i = 0; i < sizeof loads / sizeof loads[0]; i++) {
        check_twice_the_p99(loads[i]);
    }
}

/* So close to what is attainable, uneven swaps make the cluster give the target up. */
static void a_quarter_above_the_p99_of_thrashing_is_met(void)
{
    const int seeds = 8;
    double attainment = 0;
    for (int seed = 1; seed <= seeds; seed++) {
        char load[160];
        (void)snprintf(load, sizeof load,
                       "--agents coding --routers 3 --fill 2 --look-ms 100 --seconds 400 "
                       "--warm-up-s 60 --seed %d",
                       seed);
        attainment += run(load, TARGET, 25).attainment / seeds;
    }
    GV_ASSERT_THAT(attainment, >=, 0.985);
}

/* The target is fixed. One that followed the p99 would become unattainable when that improves. */
static void pairs_of_prefill_and_decode_workers_meet_a_target(void)
{
    const double target_s = 33;
    for (int seed = 1; seed <= 3; seed++) {
        char load[160];
        (void)snprintf(load, sizeof load,
                       CODING "--users 90 --routers 1 --engines 8 --prefill-engines 4 --seed %d",
                       seed);
        GV_ASSERT_THAT(run(load, TARGET, 0).p99_s, >, target_s);
        GV_ASSERT_THAT(run(load, TARGET, target_s).attainment, >=, 0.99);
    }
}

static void an_impossible_target_costs_no_throughput_and_starves_nobody(void)
{
    static const char *const loads[] = {TWICE, MOE};
    for (size_t i = 0; i < sizeof loads / sizeof loads[0]; i++) {
        struct outcome usual = run(loads[i], TARGET, 0);
        const double targets[] = {0.001, run_off(loads[i]).p99_s / 2};
        for (size_t k = 0; k < 2; k++) {
            struct outcome with = run(loads[i], TARGET, targets[k]);
            GV_ASSERT_THAT(with.turns, >=, 0.9 * usual.turns);
            GV_ASSERT_THAT(with.longest_s, <=, 1.25 * usual.longest_s);
        }
    }
}

/* In the order of arrival, none would be on time. */
static void an_overloaded_fleet_serves_many_single_requests_in_time(void)
{
    struct outcome usual = run(DOCUMENTS, TARGET, 0);
    struct outcome with = run(DOCUMENTS, TARGET, usual.p99_s / 2);
    GV_ASSERT_THAT(with.attainment, >=, 0.4);
    GV_ASSERT_THAT(with.turns, >=, 0.95 * usual.turns);
    GV_ASSERT_THAT(with.longest_s, <=, 2 * usual.longest_s);
}

static bool meets_attainable_target(const char *load, int seed)
{
    char seeded[512];
    (void)snprintf(seeded, sizeof seeded, "%s --seed %d", load, seed);
    (void)run(seeded, "--gauge " TARGET, run_off(seeded).p99_s / 2);
    return run(seeded, TARGET, nested_number("attainable_s")).attainment >= 0.97;
}

/* With a few dozen long sessions, the attainment of a seed is between 0.94 and 1, and any change to
 * the scheduler draws it anew. So the median of five counts. */
static void the_attainable_target_is_met_and_so_is_the_set_one_with_the_engines_named(void)
{
    static const char *const loads[] = {TWICE, MOE, DOCUMENTS};
    for (size_t i = 0; i < sizeof loads / sizeof loads[0]; i++) {
        double target_s = run_off(loads[i]).p99_s / 2;
        char flags[64];
        GV_ASSERT_THAT(run(loads[i], "--gauge " TARGET, target_s).p99_s, >, target_s);
        GV_ASSERT_THAT(nested_number("engines_needed"), >=, nested_number("ttft"));
        (void)snprintf(flags, sizeof flags, "--engines %.0f " TARGET, ceil(nested_number("ttft")));
        GV_ASSERT_THAT(run(loads[i], flags, target_s).attainment, >=, 0.97);
        int met_count = 0;
        for (int seed = 1; seed <= 5 && met_count < 3; seed++) {
            met_count += meets_attainable_target(loads[i], seed);
        }
        CU_ASSERT_EQUAL(met_count, 3);
    }
}

static void below_saturation_a_target_changes_nothing(void)
{
    const char *load = CODING "--users 10 --routers 2 --seconds 100";
    struct outcome usual = run(load, TARGET, 0);
    for (int i = 0; i < 3; i++) {
        struct outcome with = run(load, i == 1 ? HEADER : TARGET, 0.01 * pow(100, i));
        CU_ASSERT_EQUAL(with.turns, usual.turns);
        CU_ASSERT_EQUAL(with.longest_s, usual.longest_s);
    }
}

static void a_lenient_target_gains_throughput(void)
{
    const char *load = MOE " --turns 100-200 --growth-tokens 100";
    struct outcome usual = run(load, TARGET, 0);
    struct outcome with = run(load, TARGET, 2 * usual.p99_s);
    GV_ASSERT_THAT(with.turns, >=, 1.05 * usual.turns);
    GV_ASSERT_THAT(with.attainment, >=, 0.99);
}

static void a_given_swap_share_bounds_what_a_target_costs(void)
{
    double turns = run(TWICE " --swap-share 0.3", TARGET, 0).turns;
    GV_ASSERT_THAT(run(TWICE " --swap-share 0.3", TARGET, 27).turns, >=, 0.9 * turns);
    GV_ASSERT_THAT(run(TWICE, TARGET, 27).turns, <, 0.8 * turns);
}

static void no_header_takes_from_another_tenant_or_makes_the_fleet_thrash(void)
{
    static const double asked_s[] = {0.001, 10, 27, 40};
    const char *load = CODING "--users 60 --routers 2 --tenants 1,1 --target-tenants 1";
    double turns = run(load, TARGET, 0).turns;
    for (size_t i = 0; i < sizeof asked_s / sizeof asked_s[0]; i++) {
        GV_ASSERT_THAT(run(load, HEADER, asked_s[i]).turns, >=, 0.9 * turns);
        CU_ASSERT_DOUBLE_EQUAL(nested_number("token_share"), 0.5, 0.03);
    }
}

static void a_few_clients_meet_a_target_that_all_together_could_not(void)
{
    struct outcome usual = run(TWICE, TARGET, 0);
    struct outcome with = run(TWICE " --asking-every 8", HEADER, 10);
    GV_ASSERT_THAT(with.attainment, >=, 0.99);
    GV_ASSERT_THAT(with.turns, >=, 0.9 * usual.turns);
    GV_ASSERT_THAT(with.longest_s, <=, 2 * usual.longest_s);
}

GV_SUITE(
    "sim/lab_targets", GV_CASE(twice_the_p99_of_thrashing_is_met_with_twice_its_throughput),
    GV_STATISTICAL_CASE(that_holds_for_other_engines_clients_and_clusters),
    GV_STATISTICAL_CASE(a_quarter_above_the_p99_of_thrashing_is_met),
    GV_STATISTICAL_CASE(pairs_of_prefill_and_decode_workers_meet_a_target),
    GV_STATISTICAL_CASE(an_impossible_target_costs_no_throughput_and_starves_nobody),
    GV_CASE(an_overloaded_fleet_serves_many_single_requests_in_time),
    GV_STATISTICAL_CASE(the_attainable_target_is_met_and_so_is_the_set_one_with_the_engines_named),
    GV_CASE(below_saturation_a_target_changes_nothing),
    GV_STATISTICAL_CASE(a_lenient_target_gains_throughput),
    GV_STATISTICAL_CASE(a_given_swap_share_bounds_what_a_target_costs),
    GV_STATISTICAL_CASE(no_header_takes_from_another_tenant_or_makes_the_fleet_thrash),
    GV_STATISTICAL_CASE(a_few_clients_meet_a_target_that_all_together_could_not))
