/* test_lab_stores.c - simulated fleets with a shared KV store and default engine flags. */
#include "lab_command.h"
#include "support/suite.h"

#define STORE "--shared-store-tokens 8000000 "
#define LIGHT "--pause-s 4-8 --engines 4 --resize-to 5 --users 40 "
#define SEEDS 2

static double mean_of(const char *figure, const char *load, const char *variant)
{
    char flags[512];
    double sum = 0;
    for (int seed = 1; seed <= SEEDS; seed++) {
        (void)snprintf(flags, sizeof flags,
                       "--agents coding --knowledge counters --look-ms 50 --json "
                       "--contenders prefix_cost --seed %d %s",
                       seed, load);
        CU_ASSERT_EQUAL(lab(flags, variant), 0);
        sum += printed_number(figure);
    }
    return sum / SEEDS;
}

static void added_engines_have_their_share_in_the_fifth_turn(void)
{
    const char *load =
        "--turns 200 --growth-tokens 50 --cache-tokens 500000 --engines 2 --resize-to 3 "
        "--users 30 --seconds 120";
    GV_ASSERT_THAT(mean_of("early_added_share", load, STORE), >=, 0.8);
    GV_ASSERT_THAT(mean_of("early_added_share", load, ""), <, 0.8);
    GV_ASSERT_THAT(mean_of("early_added_share", load, STORE LIGHT "--store-label a"), >=, 0.8);
    GV_ASSERT_THAT(mean_of("early_added_share", load, STORE LIGHT), >=, 0.8);
    GV_ASSERT_THAT(mean_of("early_added_share", load, STORE LIGHT "--store-label off"), <, 0.8);
}

static void a_rolling_restart_recomputes_a_tenth(void)
{
    static const char *const loads[] = {"--roll-s 15 --seconds 140 --fill 0.7",
                                        "--roll-s 15 --seconds 140 --fill 2 --unstreamed 1"};
    for (size_t i = 0; i < sizeof loads / sizeof loads[0]; i++) {
        GV_ASSERT_THAT(10 * mean_of("recomputed_tokens", loads[i], STORE), <,
                       mean_of("recomputed_tokens", loads[i], ""));
    }
}

static void sessions_stay_with_the_store_of_their_zone(void)
{
    const char *load = STORE "--store-zones 2 --engines 8 --roll-s 10 --seconds 170 --fill 0.7";
    GV_ASSERT_THAT(2 * mean_of("recomputed_tokens", load, "--store-label a"), <,
                   mean_of("recomputed_tokens", load, "--store-label off"));
}

static void a_store_that_fails_or_slows_costs_no_throughput(void)
{
    const char *load = "--fill 0.6 --store-label a";
    double least = 0.95 * mean_of("turns_per_minute", "--fill 0.6", "");
    GV_ASSERT_THAT(mean_of("turns_per_minute", load, STORE "--situation store-fails"), >, least);
    GV_ASSERT_THAT(mean_of("turns_per_minute", load, STORE "--situation store-slows"), >, least);
}

/* If each engine counted the whole store, all sessions would be admitted, and it would thrash. */
static void admission_counts_a_store_once(void)
{
    GV_ASSERT_THAT(mean_of("hit_rate", "--shared-store-tokens 1000000 --store-label a --fill 4",
                           "--warm-up-s 250 --seconds 350 --resize-to 6"),
                   >, 0.85);
    GV_ASSERT_THAT(printed_number("held"), >, 0);
}

GV_SUITE("sim/lab_stores", GV_CASE(added_engines_have_their_share_in_the_fifth_turn),
         GV_CASE(a_rolling_restart_recomputes_a_tenth),
         GV_CASE(sessions_stay_with_the_store_of_their_zone),
         GV_CASE(a_store_that_fails_or_slows_costs_no_throughput),
         GV_CASE(admission_counts_a_store_once))
