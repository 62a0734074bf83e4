/*
 * test_lab_defaults.c - the defaults lose on no kind of load. A request waits only where that buys
 * throughput, and no engine idles while sessions suffer at another.
 */
#include "sim/lab_command.h"
#include "support/suite.h"
#include <math.h>

#define SEEDS       3
#define LITTLE_GAIN 1.1
#define TINY        1e-3 /* stands for 0 in a quotient */

/* An engine like Qwen3-32B on two H100. */
#define QWEN                                                                                       \
    "--cache-tokens 307328 --prefill 15000 --batch-tokens 8192 --decode-ms 11 --per-running-ms "   \
    "0.25 "
#define QUESTIONS "--agents coding " QWEN "--engines 3 --turns 1 --answer-tokens 1000 --pause-s 0 "
#define GROUPS                                                                                     \
    QUESTIONS "--shared-count 56 --shared-tokens 6000 --first-tokens 1200 --seconds 400 "          \
              "--warm-up-s 120 "
#define ENDLESS                                                                                    \
    "--agents coding --turns 2000 --cache-tokens 1000000 --pause-s 0 --growth-tokens 20 "
#define PAIRS                                                                                      \
    "--engines 4 --prefill-engines 2 --resize-to 6 --users 40 --slots 12 --prefill 40000 "         \
    "--ramp-s 5 --warm-up-s 60 --seconds 140 "
#define REAL_SIZE                                                                                  \
    "--agents coding --engine moe --look-ms 100 --first-tokens 100000~0.3 --answer-tokens "        \
    "400~0.7 "

/* The seed is also the number of routers. */
static void run(const char *flags, const char *contender, int seed)
{
    char last[128];
    (void)snprintf(last, sizeof last, "--contenders %s --seed %d --routers %d --json", contender,
                   seed, seed);
    CU_ASSERT_EQUAL_FATAL(lab(flags, last), 0);
    printf("\n    %.*s ", (int)strcspn(printed, "\n"), printed);
}

static double rate_of(const char *flags, const char *contender, int seed)
{
    run(flags, contender, seed);
    return printed_number("turns_per_minute");
}

static json_t *result_of(const char *flags, const char *contender, int seed)
{
    char last[128];
    (void)snprintf(last, sizeof last, "--contenders %s --seed %d --routers %d --json", contender,
                   seed, 1 + (seed - 1) % SEEDS);
    CU_ASSERT_EQUAL_FATAL(lab(flags, last), 0);
    json_t *json = json_loads(printed, 0, NULL);
    json_t *of_trace = json_array_get(json_object_get(json, "results"), 0);
    json_t *result = json_incref(of_trace != NULL ? of_trace : json);
    json_decref(json);
    return result;
}

static double figure(const json_t *result, const char *name)
{
    const json_t *number = json_object_get(result, name);
    CU_ASSERT(json_is_number(number));
    return json_number_value(number);
}

static double gain_of(const json_t *with, const json_t *without)
{
    return fmax(TINY, figure(with, "turns_per_minute")) /
           fmax(TINY, figure(without, "turns_per_minute"));
}

/* Throughput and TTFT count together, since either can be bought with the other. */
static double window_excess(const json_t *with, const json_t *without)
{
    static const char *const ttfts[] = {"ttft_s_p50", "ttft_s_p99"};
    double gain = gain_of(with, without);
    double excess = 0.97 / gain;
    for (size_t i = 0; gain < LITTLE_GAIN && i < 2; i++) {
        excess = fmax(excess, figure(with, ttfts[i]) / (1.25 * figure(without, ttfts[i]) + 1));
    }
    return excess;
}

/* The largest factor by which a figure exceeds what --admission off allows it. Where admission
 * gains little, the first minutes count too, and the longest wait has a narrower limit. */
static double excess_of(const char *flags, int seed)
{
    json_t *with = result_of(flags, "prefix_cost", seed);
    json_t *without = result_of(flags, "prefix_cost/off", seed);
    double excess = window_excess(with, without);
    double allowed_s = 5 * figure(without, "longest_wait_s");
    if (gain_of(with, without) < LITTLE_GAIN) {
        excess = fmax(excess, window_excess(json_object_get(with, "fresh"),
                                            json_object_get(without, "fresh")));
        allowed_s = 3 * figure(without, "longest_wait_s") + 5;
    }
    excess = fmax(excess, figure(with, "longest_wait_s") / fmax(TINY, allowed_s));
    printf("\n    %s --seed %d: %.2f ", flags, seed, excess);
    json_decref(with);
    json_decref(without);
    return excess;
}

static void expect_no_harm(const char *flags)
{
    for (int seed = 1; seed <= SEEDS; seed++) {
        GV_ASSERT_THAT(excess_of(flags, seed), <=, 1);
    }
}

/* ---- admission ---- */

static void prefix_groups_do_not_wait(void)
{
    expect_no_harm(GROUPS "--users 1 --visitors 5.5");
    expect_no_harm(GROUPS "--users 256");
    expect_no_harm(GROUPS "--users 1 --visitors 5.5 --questions 5 --raw");
}

static void a_fresh_node_protects_no_prompt_that_never_returns(void)
{
    expect_no_harm(QUESTIONS "--shared-tokens 0 --first-tokens 5000 --users 128 --warm-up-s 0");
}

/* Near saturation, a message that leaves a millisecond later changes the whole run, and the excess
 * of single runs scatters by about 0.04. So their mean is judged. */
static void chats_near_saturation_keep_their_median(void)
{
    const char *load = "--trace tools/replay/sample/conversation.jsonl --speed 2.4 --engines 8 "
                       "--sweep-ms 1000 " QWEN;
    const int count = 4 * SEEDS;
    double sum = 0;
    for (int seed = 1; seed <= count; seed++) {
        sum += excess_of(load, seed);
    }
    GV_ASSERT_THAT(sum / count, <=, 1);
}

static void overlapping_turns_are_not_held_back(void)
{
    expect_no_harm("--trace agents --engines 4 --rate 14 --requests 4000 --sweep-ms 1000");
}

static void agents_with_long_pauses_do_not_wait_just_below_thrashing(void)
{
    expect_no_harm(REAL_SIZE "--growth-tokens 1500~1 --turns 20-60 --pause-s 60~1.8 --pause-max-s "
                             "600 --users 85 --ramp-s 600 --warm-up-s 900 --seconds 2400");
}

static void sessions_of_any_shape_are_protected_in_any_pool(void)
{
    static const char *const kinds[] = {"--raw", "--prefill-engines 2 --dispatch sequential",
                                        "--prefill-engines 2 --dispatch concurrent"};
    for (size_t i = 0; i < sizeof kinds / sizeof kinds[0]; i++) {
        char flags[128];
        (void)snprintf(flags, sizeof flags, "--agents coding --users 45 --look-ms 50 %s", kinds[i]);
        double without = rate_of(flags, "prefix_cost/off", 2);
        GV_ASSERT_THAT(rate_of(flags, "prefix_cost", 2), >=, 2.5 * without);
    }
}

/* Twice the agents that fit, at an engine that computes its whole cache in `fill_s`. */
static const char *quick_engine(int cache_tokens, double fill_s, double pause_s)
{
    static char flags[320];
    int own_tokens = cache_tokens / 16;
    (void)snprintf(flags, sizeof flags,
                   "--agents coding --engines 1 --fill 2 --cache-tokens %d --prefill %.0f "
                   "--shared-tokens 200 --first-tokens %d~0.2 --growth-tokens %d --answer-tokens 4 "
                   "--turns 8-16 --pause-s %.2f-%.2f --ramp-s 8 --seconds 90 --warm-up-s 30",
                   cache_tokens, cache_tokens / fill_s, own_tokens, own_tokens / 30,
                   pause_s * 2 / 3, pause_s * 4 / 3);
    return flags;
}

/* What matters is the pause against the time in which the engine fills its cache, also where both
 * are as short as the turn itself or as the unit of the stamps. */
static void sessions_are_protected_by_their_pauses_at_engines_of_any_speed(void)
{
    static const double fills_s[] = {1.3, 2.5, 4, 5.5, 8};
    for (size_t i = 0; i < sizeof fills_s / sizeof fills_s[0]; i++) {
        for (int seed = 1; seed <= SEEDS; seed++) {
            int cache_tokens = seed == 2 ? 131072 : 16384;
            const char *load = quick_engine(cache_tokens, fills_s[i], 0.3 * fills_s[i]);
            double without = rate_of(load, "prefix_cost/off", seed);
            GV_ASSERT_THAT(rate_of(load, "prefix_cost", seed), >=, 1.4 * without);
            load = quick_engine(cache_tokens, fills_s[i], 1.2 * fills_s[i]);
            without = rate_of(load, "prefix_cost/off", seed);
            GV_ASSERT_THAT(rate_of(load, "prefix_cost", seed), >=, 0.97 * without);
        }
    }
}

static void quick_pairs_protect_sessions_too(void)
{
    static const char *const dispatches[] = {"sequential", "concurrent"};
    static const double fills_s[] = {2.5, 4};
    for (size_t i = 0; i < 4; i++) {
        char load[448];
        (void)snprintf(load, sizeof load, "%s --engines 2 --prefill-engines 1 --dispatch %s",
                       quick_engine(32768, fills_s[i / 2], 0.3 * fills_s[i / 2]),
                       dispatches[i % 2]);
        for (int seed = 1; seed <= SEEDS; seed++) {
            double without = rate_of(load, "prefix_cost/off", seed);
            GV_ASSERT_THAT(rate_of(load, "prefix_cost", seed), >=, 1.4 * without);
        }
    }
}

static void urgent_chats_find_one_document_ahead_at_most(void)
{
    for (int seed = 1; seed <= SEEDS; seed++) {
        run("--agents coding --users 40 --turns 1 --cache-tokens 2000000 --chats 1 --interactive",
            "prefix_cost", seed);
        GV_ASSERT_THAT(printed_number("chat_first_token_s_p50"), <, 1);
    }
}

/* Only a request that waits in a node can overflow, or be overtaken. */
static void an_overload_of_unstreamed_questions_waits_in_the_nodes(void)
{
    const char *load = "--agents coding --users 100 --turns 1 --unstreamed 1";
    for (int seed = 1; seed <= SEEDS; seed++) {
        double without = rate_of(load, "prefix_cost/off", seed);
        GV_ASSERT_THAT(rate_of(load, "prefix_cost", seed), >=, 0.97 * without);
        GV_ASSERT_THAT(printed_number("held"), >, 0.5);
    }
}

static void sessions_that_take_turns_stay_with_their_system_prompts(void)
{
    const char *load = "--agents coding --users 90 --cache-tokens 50000 --shared-count 8 "
                       "--shared-tokens 14000 --first-tokens 400~0.9 --growth-tokens 140~1 "
                       "--pause-s 8~1.6 --turns 14~0.7 --prefill 5000 --seconds 600 --look-ms 50";
    double with = 0;
    double without = 0;
    for (int seed = 1; seed <= SEEDS; seed++) {
        with += rate_of(load, "prefix_cost", seed);
        without += rate_of(load, "prefix_cost/off", seed);
    }
    GV_ASSERT_THAT(with, >=, 0.97 * without);
}

/* Copies of the prefixes would fill the memory of the decode engines. */
static void prefix_groups_stay_at_their_decode_engines(void)
{
    const char *load = "--agents coding --turns 1 --pause-s 0 --engines 6 --prefill-engines 2 "
                       "--users 120 --shared-count 40 --shared-tokens 4000 --first-tokens 100 "
                       "--answer-tokens 600~0.7 --cache-tokens 70000 --seconds 200";
    for (int seed = 1; seed <= SEEDS; seed++) {
        double simple = rate_of(load, "cache_aware", seed);
        GV_ASSERT_THAT(rate_of(load, "prefix_cost", seed), >=, 0.97 * simple);
    }
}

/* ---- moves ---- */

static void added_engines_get_their_share_and_no_session_moves_back(void)
{
    static const char *const loads[] = {
        ENDLESS "--engines 2 --resize-to 4 --users 40 --slots 12 --prefill 40000 --ramp-s 5 "
                "--warm-up-s 60 --seconds 80",
        REAL_SIZE "--turns 2000 --pause-s 5~1 --users 40 --ramp-s 100 --warm-up-s 400 --seconds "
                  "800 --resize-to 6"};
    for (int i = 0; i < 2 * SEEDS; i++) {
        run(loads[i % 2], "prefix_cost", 1 + i / 2);
        GV_ASSERT_THAT(printed_number("added_share"), >=, 0.8);
        GV_ASSERT_THAT(printed_number("moves"), <=, 24);
        CU_ASSERT_EQUAL(printed_number("moves_back"), 0);
    }
}

/* Turns that skip prefill leave the history only at the decode engine. */
static void sessions_change_their_decode_engine_only_to_an_added_one(void)
{
    static const char *const loads[] = {ENDLESS PAIRS, ENDLESS PAIRS "--pd-skip-prefill-tokens 0",
                                        ENDLESS PAIRS "--growth-tokens 1500~1 --turns 20-60 "
                                                      "--cache-tokens 3000000"};
    for (int i = 0; i < 3 * SEEDS; i++) {
        run(loads[i % 3], "prefix_cost", 1 + i / 3);
        GV_ASSERT_THAT(printed_number("added_share"), >=, 0.8);
        GV_ASSERT_THAT(printed_number("moves"), <=, 24);
        CU_ASSERT_EQUAL(printed_number("moves_back"), 0);
    }
}

/* To compute half of these histories takes as long as 20 turns, so the rate afterwards counts. */
static void a_second_engine_brings_the_rate_of_two(void)
{
    double even = rate_of(ENDLESS "--users 16 --engines 2 --warm-up-s 120 --seconds 220",
                          "manual:min_load", 1);
    for (int seed = 1; seed <= SEEDS; seed++) {
        GV_ASSERT_THAT(rate_of(ENDLESS "--users 16 --engines 1 --resize-to 2 --resize-at-s 60 "
                                       "--warm-up-s 120 --seconds 220",
                               "prefix_cost", seed),
                       >=, 0.97 * even);
    }
}

static void added_engines_bring_the_rate_of_a_fleet_that_always_had_them(void)
{
    const char *load =
        ENDLESS "--users 40 --slots 12 --prefill 40000 --ramp-s 5 --warm-up-s 80 --seconds 110";
    char flags[256];
    for (int seed = 1; seed <= SEEDS; seed++) {
        (void)snprintf(flags, sizeof flags, "%s --engines 2 --resize-to 4 --resize-at-s 60", load);
        GV_ASSERT_THAT(rate_of(flags, "prefix_cost", seed), >=,
                       0.97 * rate_of(load, "prefix_cost", seed));
    }
}

/* Round robin happens to keep each of these sessions at one engine. */
static void light_traffic_uses_the_caches_of_all_engines(void)
{
    const char *load =
        "--agents coding --users 24 --concurrency 1 --ramp-s 0 --pause-s 0 --shared-tokens 7500 "
        "--first-tokens 1000 --growth-tokens 1000 --turns 12 --warm-up-s 0";
    run(load, "round_robin", 1);
    double possible = printed_number("hit_rate");
    GV_ASSERT_THAT(possible, >, 0.9);
    for (int seed = 1; seed <= SEEDS; seed++) {
        run(load, "prefix_cost", seed);
        GV_ASSERT_THAT(printed_number("hit_rate"), >=, 0.97 * possible);
    }
}

GV_SUITE("sim/lab_defaults", GV_STATISTICAL_CASE(prefix_groups_do_not_wait),
         GV_CASE(a_fresh_node_protects_no_prompt_that_never_returns),
         GV_STATISTICAL_CASE(chats_near_saturation_keep_their_median),
         GV_STATISTICAL_CASE(overlapping_turns_are_not_held_back),
         GV_STATISTICAL_CASE(agents_with_long_pauses_do_not_wait_just_below_thrashing),
         GV_CASE(sessions_of_any_shape_are_protected_in_any_pool),
         GV_STATISTICAL_CASE(sessions_are_protected_by_their_pauses_at_engines_of_any_speed),
         GV_STATISTICAL_CASE(quick_pairs_protect_sessions_too),
         GV_STATISTICAL_CASE(urgent_chats_find_one_document_ahead_at_most),
         GV_STATISTICAL_CASE(an_overload_of_unstreamed_questions_waits_in_the_nodes),
         GV_STATISTICAL_CASE(sessions_that_take_turns_stay_with_their_system_prompts),
         GV_STATISTICAL_CASE(prefix_groups_stay_at_their_decode_engines),
         GV_STATISTICAL_CASE(added_engines_get_their_share_and_no_session_moves_back),
         GV_STATISTICAL_CASE(sessions_change_their_decode_engine_only_to_an_added_one),
         GV_STATISTICAL_CASE(a_second_engine_brings_the_rate_of_two),
         GV_STATISTICAL_CASE(added_engines_bring_the_rate_of_a_fleet_that_always_had_them),
         GV_CASE(light_traffic_uses_the_caches_of_all_engines))
