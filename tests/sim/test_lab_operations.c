/*
 * test_lab_operations.c - the autoscaling gauge is true if it is followed, and a partition of the
 * mesh does not make the engines thrash.
 */
#include "sim/lab_command.h"
#include "support/suite.h"
#include <math.h>

#define SMALL "--agents coding --look-ms 100 --contenders prefix_cost --json "
/* The agents of `tools/bench operations autoscaling`, but with shorter sessions. */
#define SHORT_LIVED                                                                                \
    SMALL "--shared-tokens 1000 --first-tokens 8000-12000 --growth-tokens 300 --answer-tokens 40 " \
          "--turns 4-8 --pause-s 0.5-1.5 --cache-tokens 100000 --prefill 8000 --decode-ms 5 "      \
          "--per-running-ms 0.5 --ramp-s 15 --warm-up-s 120 --seconds 200 "
#define REAL_SIZE                                                                                  \
    SMALL "--engine moe --first-tokens 100000~0.3 --answer-tokens 400~0.7 --growth-tokens "        \
          "1500~1 --turns 20-60 --pause-s 4~1 --ramp-s 200 --warm-up-s 700 --seconds 1200 "

/* ---- the gauge ---- */

static double gauge_figure(const char *pool, const char *name)
{
    json_t *json = json_loads(printed, JSON_DISABLE_EOF_CHECK, NULL);
    double number = json_number_value(
        json_object_get(json_object_get(json_object_get(json, "gauge"), pool), name));
    json_decref(json);
    return number;
}

static double gauge_at(const char *load, int users, double engines)
{
    char last[96];
    (void)snprintf(last, sizeof last, "--gauge --routers 2 --seed %d --users %d --engines %.0f",
                   users, users, ceil(engines));
    CU_ASSERT_EQUAL_FATAL(lab(load, last), 0);
    CU_ASSERT_DOUBLE_EQUAL(gauge_figure("regular", "active_sessions"), users, 0.25 * users);
    return gauge_figure("regular", "engines_needed");
}

/* `fitting` users fill two engines. */
static void expect_true_gauge(const char *load, int fitting)
{
    for (int users = fitting / 2; users <= 4 * fitting; users *= 2) {
        double first = gauge_at(load, users, 2);
        CU_ASSERT_DOUBLE_EQUAL(gauge_figure("regular", "carried_sessions"), fitting,
                               0.35 * fitting);
        double settled = gauge_at(load, users, first);
        printf("\n    %d users: %.1f, then %.1f ", users, first, settled);
        CU_ASSERT_DOUBLE_EQUAL(first, settled, fmax(settled / 4, 1));
    }
}

static void the_gauge_stays_where_it_was_once_it_is_followed(void)
{
    expect_true_gauge(SMALL "--warm-up-s 150 --seconds 300", 12);
    expect_true_gauge(REAL_SIZE, 28);
}

/* Much of the working set is of sessions that have ended, and waiting ones will leave as much. */
static void waiting_sessions_count_with_what_they_leave_in_the_caches(void)
{
    double needed[2] = {2, 0};
    for (int i = 0; i < 2; i++) {
        char last[64];
        (void)snprintf(last, sizeof last, "--gauge --routers 2 --users 48 --engines %.0f",
                       ceil(needed[0]));
        CU_ASSERT_EQUAL_FATAL(lab(SHORT_LIVED, last), 0);
        needed[i] = gauge_figure("regular", "engines_needed");
    }
    printf("\n    %.1f, then %.1f ", needed[0], needed[1]);
    CU_ASSERT_DOUBLE_EQUAL(needed[0], needed[1], needed[1] / 5);
}

static void a_queue_of_prompts_is_no_lack_of_slots_in_a_prefill_pool(void)
{
    const int seeds = 10;
    double memory = 0;
    for (int seed = 1; seed <= seeds; seed++) {
        char flags[128];
        (void)snprintf(flags, sizeof flags,
                       "--gauge --users 45 --prefill-engines 2 --routers 1 --warm-up-s 120 "
                       "--seconds 200 --seed %d",
                       seed);
        CU_ASSERT_EQUAL_FATAL(lab(SMALL, flags), 0);
        CU_ASSERT_DOUBLE_EQUAL(gauge_figure("prefill", "requests"), 0.15, 0.1);
        GV_ASSERT_THAT(gauge_figure("prefill", "engines_needed"), <,
                       gauge_figure("decode", "engines_needed"));
        CU_ASSERT_DOUBLE_EQUAL(gauge_figure("decode", "engines_needed"), 10, 2.5);
        memory += gauge_figure("prefill", "memory") / seeds;
    }
    /* Whether histories count in this pool differs by seed, and moves this part from 2.4 to 5.8. */
    CU_ASSERT_DOUBLE_EQUAL(memory, 3.5, 1.5);
}

/* ---- partitions ---- */

/* The share that a partition keeps scatters with the seed alone: from 0.4 to 0.8 in the third load
 * below, which therefore gets more seeds. */
static double rate_of(const char *load, const char *last, int seeds)
{
    double sum = 0;
    for (int seed = 1; seed <= seeds; seed++) {
        char flags[256];
        (void)snprintf(flags, sizeof flags, "%s --seed %d", load, seed);
        CU_ASSERT_EQUAL_FATAL(lab(flags, last), 0);
        sum += printed_number("turns_per_minute");
    }
    return sum;
}

/* The partition lasts for the middle third of the run. Without the rules for it, a quarter of the
 * turns remain. In the second load, each client stays with one side. The third would fit into the
 * caches. */
static void a_partition_keeps_most_turns_and_its_end_restores_the_rest(void)
{
    static const char *const loads[] = {SMALL "--users 56 --seconds 600 --routers 5",
                                        SMALL
                                        "--users 56 --seconds 600 --routers 2 --tenants 1@0,1@1",
                                        SMALL "--users 24 --seconds 600 --routers 3"};
    for (size_t i = 0; i < sizeof loads / sizeof loads[0]; i++) {
        int seeds = i == 2 ? 10 : 3;
        double calm = rate_of(loads[i], "--warm-up-s 200", seeds);
        double after = rate_of(loads[i], "--warm-up-s 400 --situation partition", seeds);
        double during =
            2 * rate_of(loads[i], "--warm-up-s 200 --situation partition", seeds) - after;
        printf("\n    %.2f, then %.2f ", during / calm, after / calm);
        GV_ASSERT_THAT(during, >=, 0.55 * calm);
        GV_ASSERT_THAT(after, >=, 0.85 * calm);
    }
}

GV_SUITE("sim/lab_operations",
         GV_STATISTICAL_CASE(the_gauge_stays_where_it_was_once_it_is_followed),
         GV_STATISTICAL_CASE(waiting_sessions_count_with_what_they_leave_in_the_caches),
         GV_CASE(a_queue_of_prompts_is_no_lack_of_slots_in_a_prefill_pool),
         GV_STATISTICAL_CASE(a_partition_keeps_most_turns_and_its_end_restores_the_rest))
