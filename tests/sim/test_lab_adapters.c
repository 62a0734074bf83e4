/* test_lab_adapters.c - LoRA adapters that compete for the slots of simulated engines. */
#include "sim/lab_command.h"
#include "support/suite.h"

#define QUESTIONS                                                                                  \
    "--agents coding --engines 8 --seconds 120 --warm-up-s 40 --decode-ms 15 --per-running-ms "    \
    "0.3 "                                                                                         \
    "--shared-tokens 0 --first-tokens 200-800 --answer-tokens 50-200 --turns 1 --users 1 "         \
    "--visitors 12 --adapters 64 --adapter-skew 1 --max-loras 8 --json --contenders prefix_cost"

struct outcome {
    double loads, ttft_s, turn_s;
};

static struct outcome run(const char *load, const char *more)
{
    char flags[256];
    (void)snprintf(flags, sizeof flags, "%s %s", load, more);
    CU_ASSERT_EQUAL_FATAL(lab(QUESTIONS, flags), 0);
    struct outcome outcome = {printed_number("adapter_loads"), printed_number("ttft_s_p99"),
                              printed_number("turn_s_mean")};
    printf("\n    %s: %.0f loads, TTFT p99 %.2f s, turn %.2f s ", flags, outcome.loads,
           outcome.ttft_s, outcome.turn_s);
    return outcome;
}

static void skewed_adapters_need_a_quarter_of_the_loads_of_plain_balancing(void)
{
    static const char *const loads[] = {"--routers 1", "--routers 3", "--engines 32 --max-loras 2",
                                        "--engines 16 --prefill-engines 8"};
    for (size_t i = 0; i < sizeof loads / sizeof loads[0]; i++) {
        struct outcome own = run(loads[i], "");
        struct outcome balanced = run(loads[i], "--contenders least_load");
        GV_ASSERT_THAT(own.loads, <, balanced.loads / 4);
        GV_ASSERT_THAT(own.ttft_s, <=, balanced.ttft_s);
        GV_ASSERT_THAT(own.turn_s, <, balanced.turn_s);
    }
}

static void a_hot_adapter_does_not_starve_the_others_of_a_single_slot(void)
{
    const char *load = "--max-loras 1 --adapters 16 --adapter-skew 2.5";
    GV_ASSERT_THAT(run(load, "").ttft_s, <, run(load, "--contenders least_load").ttft_s / 2);
}

static void adapters_that_fit_are_balanced_as_if_they_needed_no_slot(void)
{
    const char *load = "--adapters 8 --lora-load-ms 0";
    double turn_s = run(load, "--max-loras 0").turn_s;
    CU_ASSERT_EQUAL(run(load, "").turn_s, turn_s);
    GV_ASSERT_THAT(run(load, "--idle-adapters 50").turn_s, <, 1.03 * turn_s);
}

GV_SUITE("sim/lab adapters",
         GV_CASE(skewed_adapters_need_a_quarter_of_the_loads_of_plain_balancing),
         GV_CASE(a_hot_adapter_does_not_starve_the_others_of_a_single_slot),
         GV_CASE(adapters_that_fit_are_balanced_as_if_they_needed_no_slot))
