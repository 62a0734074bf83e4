/* test_lab_calibration.c - the simulator agrees with real vLLM on simulated GPUs. */
#include "lab_command.h"
#include "support/suite.h"
#include <math.h>

#define SEEDS  3
#define COMMON "--agents coding --routers 1 --shared-tokens 3000 --look-ms 100 "
#define AGENTS                                                                                     \
    COMMON "--first-tokens 10000-30000 --growth-tokens 200-1800 --answer-tokens 50-350 "           \
           "--pause-s 1-5 --turns 8-20 "
#define LONG                                                                                       \
    COMMON "--first-tokens 30000-70000 --growth-tokens 500-3500 --answer-tokens 100-1000 "         \
           "--pause-s 1-10 --turns 10-30 --engine moe --engines 1 --users 60 "

static void run(const char *flags, const char *contender, int seed)
{
    char last[128];
    (void)snprintf(last, sizeof last, "--contenders %s --seed %d --json", contender, seed);
    CU_ASSERT_EQUAL_FATAL(lab(flags, last), 0);
}

/* Each row is one run of vLLM 0.36 under tools/h100, behind one node with --admission off. In the
 * first run with ranks, the engine chose among them. */
static void turns_hits_and_ttft_are_those_of_real_vllm(void)
{
    static const struct {
        const char *flags;
        double turns_per_minute, hit_rate, ttft_p99_s;
    } rows[] = {
        {AGENTS "--engine dense --engines 2 --users 15", 111.4, 0.92, 2.4},
        {AGENTS "--engine dense --engines 2 --users 42", 54.0, 0.11, 24.1},
        {LONG, 31.9, 0.05, 68.7},
        {AGENTS "--engine ranks --engines 1 --users 30 --rank-routing off", 48.7, 0.44, 16.2},
        {AGENTS "--engine ranks --engines 1 --users 30 --dp-aware", 116.2, 0.93, 4.1}};
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        double turns = 0, hit_rate = 0, p99_s = 0;
        for (int seed = 1; seed <= SEEDS; seed++) {
            run(rows[i].flags, "prefix_cost/off", seed);
            turns += printed_number("turns_per_minute") / SEEDS;
            hit_rate += printed_number("hit_rate") / SEEDS;
            p99_s += printed_number("ttft_s_p99") / SEEDS;
        }
        printf("\n    %.1f turns, %.2f hits, %.1f s ", turns, hit_rate, p99_s);
        CU_ASSERT_DOUBLE_EQUAL(turns / rows[i].turns_per_minute, 1, 0.1);
        CU_ASSERT_DOUBLE_EQUAL(hit_rate, rows[i].hit_rate, 0.05);
        CU_ASSERT_DOUBLE_EQUAL(p99_s / rows[i].ttft_p99_s, 1, 0.25);
    }
}

/* At real vLLM, hits from before the overload were taken for misses when their responses ended, and
 * the estimate fell to a fraction of the true size. */
static void a_sudden_overload_with_late_first_tokens_leaves_a_true_size_alone(void)
{
    static const char *const clusters[] = {"--routers 1", "--routers 3",
                                           "--routers 2 --engines 2 --users 200 --chats 0.2"};
    for (int seed = 0; seed < 12; seed++) {
        char flags[512];
        (void)snprintf(flags, sizeof flags, LONG "--seconds 400 --prompt-delay-ms %d %s",
                       (int[]){0, 500, 2000, 5000}[seed % 4], clusters[seed % 3]);
        run(flags, "prefix_cost", 200 + seed);
        GV_ASSERT_THAT(printed_number("least_size_share"), >=, LAB_LOW_SHARE);
    }
}

static void the_same_overload_corrects_a_size_that_is_twice_the_truth(void)
{
    for (int seed = 1; seed <= SEEDS; seed++) {
        run(LONG "--seconds 400 --prompt-delay-ms 2000 --told 2", "prefix_cost", seed);
        CU_ASSERT_DOUBLE_EQUAL(printed_number("least_size_share"), 0.5, 0.1);
        GV_ASSERT_THAT(printed_number("low_size_s"), >, 60);
    }
}

/* The geometric mean of the turns with admission control, as a multiple of those without. */
static double gain_of(const char *load)
{
    double product = 1;
    for (int seed = 1; seed <= SEEDS; seed++) {
        char flags[512];
        (void)snprintf(flags, sizeof flags, "%s --routers %d", load, seed);
        run(flags, "prefix_cost", 300 + seed);
        product *= printed_number("turns_per_minute");
        run(flags, "prefix_cost/off", 300 + seed);
        product /= printed_number("turns_per_minute");
    }
    return pow(product, 1.0 / SEEDS);
}

/* The engine's queue delays the first confirmed miss by over a minute. */
static void a_sudden_overload_is_limited_before_its_misses_are_confirmed(void)
{
    static const char *const loads[] = {"", "--chats 0.2 --chat-tokens 4000",
                                        "--engines 2 --users 120"};
    for (size_t i = 0; i < sizeof loads / sizeof loads[0]; i++) {
        char flags[448];
        (void)snprintf(flags, sizeof flags, LONG "--ramp-s 30 --seconds 240 --warm-up-s 80 %s",
                       loads[i]);
        GV_ASSERT_THAT(gain_of(flags), >=, 1.7);
    }
}

/* The engine computes its whole cache in two seconds. */
static void turns_that_outlast_a_fill_of_the_cache_lose_nothing(void)
{
    for (int users = 20; users <= 40; users += 10) {
        char flags[320];
        (void)snprintf(flags, sizeof flags,
                       "--agents coding --engines 1 --cache-tokens 16384 --prefill 8000 "
                       "--shared-tokens 0 --first-tokens 800-1200 --growth-tokens 60 --turns 8-16 "
                       "--pause-s 1-2 --decode-ms 25 --users %d",
                       users);
        GV_ASSERT_THAT(gain_of(flags), >=, 0.95);
    }
}

static void flags_that_such_engines_would_ignore_are_refused(void)
{
    static const char *const rows[][2] = {
        {"--engine h200", "dense, moe, ranks or hybrid"},
        {"--engine moe --prefill 9000", "has its own times"},
        {"--engine ranks --dp-aware --resize-to 6", "--dp-aware takes no"},
        {"--engine ranks --dp-aware --engines 126", "at most 1000 ranks"},
        {"--engine ranks --engines 223", "fewer than 2000"},
        {"--engine ranks --rank-routing off --knowledge truth", "ranks take no"}};
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        CU_ASSERT_EQUAL(lab("--agents coding", rows[i][0]), 2);
        GV_ASSERT_CONTAINS(printed, rows[i][1]);
    }
}

GV_SUITE("sim/lab_calibration", GV_CASE(turns_hits_and_ttft_are_those_of_real_vllm),
         GV_CASE(a_sudden_overload_with_late_first_tokens_leaves_a_true_size_alone),
         GV_CASE(the_same_overload_corrects_a_size_that_is_twice_the_truth),
         GV_CASE(a_sudden_overload_is_limited_before_its_misses_are_confirmed),
         GV_CASE(turns_that_outlast_a_fill_of_the_cache_lose_nothing),
         GV_CASE(flags_that_such_engines_would_ignore_are_refused))
