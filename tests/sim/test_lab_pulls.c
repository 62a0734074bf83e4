/* Simulated engines pull prefixes from each other. */
#include "lab_command.h"
#include "support/suite.h"

#define FLEET                                                                                      \
    "--agents coding --contenders prefix_cost --routers 2 --engines 6 --users 48 --host-tokens "   \
    "1000000 --look-ms 100 --json "
#define ROLL FLEET "--warm-up-s 60 --seconds 180 --roll-s 20 --drain-s 20"
#define HOT                                                                                        \
    FLEET "--shared-count 6 --shared-tokens 30000 --first-tokens 500 --turns 1-2 --warm-up-s 0 "   \
          "--seconds 60"

static double ratio(const char *load, const char *pulls, const char *figure)
{
    CU_ASSERT_EQUAL(lab(load, ""), 0);
    double without = printed_number(figure);
    CU_ASSERT_EQUAL(lab(load, pulls), 0);
    printf("%s: %g with pulls, %g without\n", figure, printed_number(figure), without);
    return printed_number(figure) / without;
}

static void a_rolling_restart_recomputes_far_less(void)
{
    GV_ASSERT_THAT(ratio(ROLL, "--pulls", "recomputed_tokens"), <, 0.4);
}

static void hot_prefixes_spread_sooner(void)
{
    GV_ASSERT_THAT(ratio(HOT, "--pulls", "turn_s_mean"), <, 0.95);
}

static void pulls_that_take_five_prefills_are_given_up(void)
{
    /* Without the backoff, this load keeps 0.6 of its turns. */
    const char *load =
        FLEET "--engines 8 --users 64 --warm-up-s 200 --seconds 440 --roll-s 30 --drain-s 30";
    GV_ASSERT_THAT(ratio(load, "--pulls --store-cost 5", "turns_per_minute"), >, 0.8);
}

GV_SUITE("sim/lab_pulls", GV_CASE(a_rolling_restart_recomputes_far_less),
         GV_CASE(hot_prefixes_spread_sooner), GV_CASE(pulls_that_take_five_prefills_are_given_up))
