/*
 * test_lab_properties.c - what must hold of the scheduler on both sides of every threshold.
 *
 * A seed draws an engine and its clients, and each case then sweeps one quantity. CI runs two
 * seeds; GV_SEEDS=101-120 runs others. Single runs scatter by several percent, which NOISE allows
 * for.
 */
#include "grapevine/base/prng.h"
#include "model/seeds.h"
#include "sim/lab_command.h"
#include "support/suite.h"
#include <math.h>

#define SEEDS 2
#define NOISE 1.1

struct point {
    uint64_t seed;
    double cache_tokens, fill_s; /* the engine computes its cache in that time */
    double session_tokens, pause_s;
    double users, host_tokens;
    int engines, routers;
};

static double draw_between(struct gv_prng *prng, double low, double high)
{
    return low * pow(high / low, (double)gv_prng_below(prng, 1001) / 1000);
}

/* The users' first prompts fill the caches of two engines. */
static struct point draw(uint64_t seed)
{
    struct gv_prng prng;
    gv_prng_init(&prng, seed);
    struct point point = {.seed = seed, .engines = 2, .routers = 1};
    point.cache_tokens = draw_between(&prng, 50000, 200000);
    point.fill_s = draw_between(&prng, 15, 30);
    point.session_tokens = point.cache_tokens / draw_between(&prng, 12, 40);
    point.pause_s = point.fill_s / draw_between(&prng, 12, 30);
    point.users = point.engines * point.cache_tokens / point.session_tokens;
    return point;
}

/* Returns the turns a minute. Odd seeds have engines that report no cached tokens. */
static double run(struct point point)
{
    char flags[640];
    double unit_s = point.fill_s * fmax(point.host_tokens / point.cache_tokens, 1);
    (void)snprintf(
        flags, sizeof flags,
        "--agents coding --contenders prefix_cost --look-ms 100 --shared-tokens 200 "
        "--answer-tokens 10 "
        "--seed %llu --knowledge %s --engines %d --routers %d --users %.0f --cache-tokens %.0f "
        "--host-tokens %.0f --prefill %.0f --first-tokens %.0f~0.2 --growth-tokens %.0f "
        "--pause-s %.2f-%.2f --warm-up-s %.0f --seconds %.0f",
        (unsigned long long)point.seed, point.seed % 2 ? "counters" : "answers", point.engines,
        point.routers, point.users, point.cache_tokens, point.host_tokens,
        point.cache_tokens / point.fill_s, point.session_tokens, point.session_tokens / 100,
        point.pause_s / 2, point.pause_s * 1.5, 12 * unit_s, 24 * unit_s);
    CU_ASSERT_EQUAL_FATAL(lab(flags, "--json"), 0);
    double rate = printed_number("turns_per_minute");
    printf("\n    %s: %.0f turns, TTFT p50 %.2f s, p99 %.1f s ", strstr(flags, "--seed"), rate,
           printed_number("ttft_s_p50"), printed_number("ttft_s_p99"));
    GV_ASSERT_THAT(rate, >, 0);
    CU_ASSERT_EQUAL(printed_number("failed"), 0);
    return rate;
}

/* From sessions that exceed the caches several times to short ones that fit. */
static void sweep_prompts(uint64_t seed)
{
    struct point point = draw(seed);
    point.users = 200;
    double best = 0;
    for (int step = 0; step < 7; step++) {
        point.session_tokens = point.cache_tokens / 20 / pow(1.4, step);
        double rate = run(point);
        GV_ASSERT_THAT(rate * NOISE, >=, best);
        best = fmax(best, rate);
    }
}

static void shorter_prompts_never_lower_throughput(void)
{
    for_seeds(SEEDS, sweep_prompts);
}

static void sweep_engines(uint64_t seed)
{
    struct point point = draw(seed);
    point.users *= 1.5;
    double tail_s = INFINITY;
    double turn_s = INFINITY;
    for (point.engines = 1; point.engines <= 6; point.engines++) {
        (void)run(point);
        GV_ASSERT_THAT(printed_number("ttft_s_p99"), <=, NOISE * tail_s);
        GV_ASSERT_THAT(printed_number("turn_s_mean"), <=, NOISE * turn_s);
        tail_s = fmin(tail_s, printed_number("ttft_s_p99"));
        turn_s = fmin(turn_s, printed_number("turn_s_mean"));
    }
}

static void another_engine_never_raises_ttft(void)
{
    for_seeds(SEEDS, sweep_engines);
}

static void sweep_users(uint64_t seed)
{
    for (int tiers = 0; tiers <= 1; tiers++) {
        struct point point = draw(seed);
        double on_device = point.users / point.engines;
        double peak = 0;
        point.engines = 1;
        point.host_tokens = tiers * 3 * point.cache_tokens;
        for (int quarters = 2; quarters <= 4; quarters++) {
            point.users = on_device * quarters / 4;
            peak = fmax(peak, run(point));
        }
        for (int times = 2; times <= 4; times += 2) {
            point.users = on_device * times * (1 + 2 * tiers);
            GV_ASSERT_THAT(run(point), >=, 0.85 * peak);
        }
    }
}

static void overload_keeps_most_of_the_peak(void)
{
    for_seeds(SEEDS, sweep_users);
}

static void sweep_nodes(uint64_t seed)
{
    struct point point = draw(seed);
    point.users /= 2;
    for (int step = 0; step < 4; step++) {
        point.routers = 1;
        double alone = run(point);
        point.routers = 3;
        GV_ASSERT_THAT(run(point) * NOISE, >=, alone);
        point.users *= 2;
    }
}

static void three_nodes_do_as_well_as_one(void)
{
    for_seeds(SEEDS, sweep_nodes);
}

static void chats_of_9000_tokens_finish_more_turns_than_those_of_14000(void)
{
    const char *load = "--agents coding --engine moe --engines 2 --fill 1.5 --growth-tokens 100 "
                       "--pause-s 5 --seconds 1200 --warm-up-s 600 --look-ms 100 "
                       "--contenders prefix_cost --json --first-tokens";
    CU_ASSERT_EQUAL_FATAL(lab(load, "14000"), 0);
    double longer = printed_number("turns_per_minute");
    CU_ASSERT_EQUAL_FATAL(lab(load, "9000"), 0);
    printf("%.0f against %.0f turns ", printed_number("turns_per_minute"), longer);
    GV_ASSERT_THAT(longer, >=, 1400);
    GV_ASSERT_THAT(printed_number("turns_per_minute"), >=, longer);
}

/* The sessions are short too, and use up the share of short requests. */
static void the_shortest_requests_still_pass_a_queue_of_short_ones(void)
{
    CU_ASSERT_EQUAL_FATAL(lab("--agents coding --engines 1 --routers 2 --fill 3 --first-tokens "
                              "1000 --growth-tokens 10 "
                              "--chats 1 --look-ms 100 --contenders prefix_cost",
                              "--json"),
                          0);
    GV_ASSERT_THAT(printed_number("hit_rate"), >, 0.85);
    GV_ASSERT_THAT(printed_number("longest_wait_s"), >, 20);
    GV_ASSERT_THAT(printed_number("chat_first_token_s_p99"), <, 3);
}

GV_SUITE("sim/lab_properties", GV_STATISTICAL_CASE(shorter_prompts_never_lower_throughput),
         GV_STATISTICAL_CASE(another_engine_never_raises_ttft),
         GV_STATISTICAL_CASE(overload_keeps_most_of_the_peak),
         GV_STATISTICAL_CASE(three_nodes_do_as_well_as_one),
         GV_STATISTICAL_CASE(chats_of_9000_tokens_finish_more_turns_than_those_of_14000),
         GV_CASE(the_shortest_requests_still_pass_a_queue_of_short_ones))
