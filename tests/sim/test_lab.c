/*
 * test_lab.c - routers and engines in virtual time: eight routers perform as well as one, and
 * performance stays acceptable when engines, routers or the network fail. All conditions are
 * ratios, so the speed of this machine does not matter.
 */
#include "mesh/sync/intervals.h"
#include "replay/lab/lab.h"
#include "support/suite.h"

struct bench {
    struct lab_options options;
    struct trace trace;
    struct corpus corpus;
    struct lab_possible possible;
};

static void options_init(struct lab_options *options)
{
    lab_options_init(options);
    options->sweep_ms = LAB_SWEEP_QUICK_MS;
}

/* Eight engines with this cache size, and a generated trace. */
static void bench_open_seed(struct bench *bench, const char *trace, size_t requests, double rate,
                            uint64_t cache_tokens, uint64_t seed)
{
    options_init(&bench->options);
    bench->options.engines = 8;
    bench->options.engine.memory_tokens = cache_tokens;
    bench->options.engine.cache_tokens = cache_tokens;
    bench->options.trace.request_max = requests;
    bench->options.trace.rate = rate;
    bench->options.trace.seed = seed;
    CU_ASSERT_TRUE_FATAL(lab_synthetic(&bench->trace, trace, &bench->options.trace));
    CU_ASSERT_TRUE_FATAL(corpus_make(&bench->corpus, &bench->trace, &bench->options.trace));
    lab_possible(&bench->options, &bench->corpus, &bench->possible);
}

static void bench_open(struct bench *bench, const char *trace, size_t requests, double rate,
                       uint64_t cache_tokens)
{
    bench_open_seed(bench, trace, requests, rate, cache_tokens, 1);
}

static void bench_close(struct bench *bench)
{
    corpus_free(&bench->corpus);
    trace_free(&bench->trace);
}

static struct lab_result run(const struct bench *bench, const char *name)
{
    struct lab_contender contender;
    struct lab_result result;
    CU_ASSERT_TRUE_FATAL(lab_contender_parse(name, &contender));
    contender.routers = contender.routers == 0 ? bench->options.routers : contender.routers;
    CU_ASSERT_TRUE_FATAL(lab_run(&bench->options, &bench->corpus, &contender, &result));
    CU_ASSERT_EQUAL(result.requests, bench->corpus.prompt_count);
    CU_ASSERT_STRING_EQUAL(result.violation, "");
    return result;
}

static void one_seed_gives_one_run_byte_for_byte(void)
{
    static struct lab_result first, second;
    static struct bench bench;
    static const char *const names[] = {"cache_aware", "least_load", "prefix_cost"};
    bench_open(&bench, "turns", 600, 20, 60000);
    bench.options.situation = LAB_ROUTER_CHURN;
    bench.options.loss = 0.02;
    bench.options.sweep_ms = GV_MESH_SWEEP_MS;
    for (size_t i = 0; i < sizeof names / sizeof names[0]; i++) {
        first = run(&bench, names[i]);
        second = run(&bench, names[i]);
        CU_ASSERT_EQUAL(memcmp(&first, &second, sizeof first), 0);
    }
    bench.options.trace.seed = 2;
    second = run(&bench, "prefix_cost");
    CU_ASSERT_NOT_EQUAL(memcmp(&first, &second, sizeof first), 0);
    bench_close(&bench);
}

/* The comparison of tools/demo --once, without the noise of a real clock and so with narrower
 * bounds. The spread of a single run is anywhere from 0.02 to 0.1, with one router, too. */
static void three_routers_spread_the_trace_of_the_demo_as_one_does(void)
{
    const int seed_count = 8;
    double surplus = 0;
    for (int seed = 1; seed <= seed_count; seed++) {
        static struct bench bench;
        options_init(&bench.options);
        bench.options.engines = 4;
        bench.options.engine.memory_tokens = 4200000;
        bench.options.engine.cache_tokens = 4200000;
        bench.options.engine.prefill_us_per_token = 1e6 / 48000;
        bench.options.engine.step_us = 30000;
        bench.options.trace.trace_file = "tools/replay/sample/conversation.jsonl";
        bench.options.trace.seed = (uint64_t)seed;
        CU_ASSERT_TRUE_FATAL(trace_read(&bench.trace, &bench.options.trace));
        CU_ASSERT_TRUE_FATAL(corpus_make(&bench.corpus, &bench.trace, &bench.options.trace));
        struct lab_result one = run(&bench, "prefix_cost@1");
        struct lab_result three = run(&bench, "prefix_cost@3");
        GV_ASSERT_THAT(lab_hit_rate(&three), >=, 0.97 * lab_hit_rate(&one));
        GV_ASSERT_THAT(three.spread_requests, <=, one.spread_requests + 0.1);
        surplus += three.spread_requests - one.spread_requests;
        bench_close(&bench);
    }
    GV_ASSERT_THAT(surplus / seed_count, <=, 0.03);
}

/* The caches are too small for everything that is repeated. Small changes move the mean latency of
 * one run by a tenth, and its hit rate by 1.4 % (standard deviation, "turns"), so several seeds are
 * averaged, and that trace is longer. This is about shared tries and loads. "turns" fills the
 * engines, and whether a queue forms there would outweigh both; test_lab_admission.c compares
 * routers with admission. */
static void eight_routers_do_as_well_as_one(void)
{
    static const char *const traces[] = {"turns", "root", "chats"};
    for (size_t i = 0; i < sizeof traces / sizeof traces[0]; i++) {
        double first_ms[2] = {0, 0};
        double hit_rates[2] = {0, 0};
        for (uint64_t seed = 1; seed <= 4; seed++) {
            static struct bench bench;
            bench_open_seed(&bench, traces[i], i == 0 ? 8000 : 4000, 13, 100000, seed);
            GV_ASSERT_THAT(bench.possible.pooled, <, bench.possible.infinite);
            struct lab_result one = run(&bench, "prefix_cost/off@1");
            struct lab_result eight = run(&bench, "prefix_cost/off");
            struct lab_result turns = run(&bench, "round_robin@1");
            first_ms[0] += lab_first_ms(&one);
            first_ms[1] += lab_first_ms(&eight);
            hit_rates[0] += lab_hit_rate(&one);
            hit_rates[1] += lab_hit_rate(&eight);
            GV_ASSERT_THAT(lab_hit_rate(&eight), >=, 0.96 * lab_hit_rate(&one));
            GV_ASSERT_THAT(lab_hit_rate(&eight), >=, 1.2 * lab_hit_rate(&turns));
            GV_ASSERT_THAT(lab_first_ms(&turns), >=, 1.5 * lab_first_ms(&eight));
            CU_ASSERT_EQUAL(eight.failed + eight.retries, 0);
            bench_close(&bench);
        }
        GV_ASSERT_THAT(hit_rates[1], >=, 0.98 * hit_rates[0]);
        GV_ASSERT_THAT(first_ms[1], <=, 1.05 * first_ms[0]);
    }
}

/* Under overload queueing is everywhere and must not outweigh the prefix: then more would be
 * computed twice, and the queues would grow. cache_aware ignores queueing. */
static void prefixes_are_followed_under_overload(void)
{
    static const char *const traces[] = {"agents", "chats"};
    for (size_t i = 0; i < sizeof traces / sizeof traces[0]; i++) {
        static struct bench bench;
        bench_open(&bench, traces[i], 3000, 30, 131072);
        struct lab_result cost = run(&bench, "prefix_cost");
        struct lab_result aware = run(&bench, "cache_aware@1");
        printf("%s: hit rate %.3f, first token %.1f s; cache_aware %.3f, %.1f s; possible %.3f\n",
               traces[i], lab_hit_rate(&cost), lab_first_ms(&cost) / 1000, lab_hit_rate(&aware),
               lab_first_ms(&aware) / 1000, bench.possible.pooled);
        GV_ASSERT_THAT(lab_hit_rate(&cost), >=, 1.02 * lab_hit_rate(&aware));
        GV_ASSERT_THAT(lab_first_ms(&cost), <=, 0.95 * lab_first_ms(&aware));
        GV_ASSERT_THAT(lab_hit_rate(&cost), >=, 0.88 * bench.possible.pooled);
        bench_close(&bench);
    }
}

/* The engine that had the common prefix first must not get all prompts. */
static void a_prefix_shared_by_all_prompts_leaves_no_engine_idle(void)
{
    static struct bench bench;
    bench_open(&bench, "root", 3000, 12, 100000);
    struct lab_result cost = run(&bench, "prefix_cost");
    struct lab_result aware = run(&bench, "cache_aware@1");
    printf("hit rate %.3f, first token %.0f ms, spread %.3f; cache_aware %.3f, %.0f ms\n",
           lab_hit_rate(&cost), lab_first_ms(&cost), cost.spread_requests, lab_hit_rate(&aware),
           lab_first_ms(&aware));
    GV_ASSERT_THAT(lab_hit_rate(&cost), >=, 0.98 * lab_hit_rate(&aware));
    GV_ASSERT_THAT(lab_first_ms(&cost), <=, lab_first_ms(&aware));
    GV_ASSERT_THAT(cost.spread_requests, <, 0.25);
    bench_close(&bench);
}

/* The published load: sessions of one or two requests, 680 requests per engine. A single seed may
 * exceed a limit by chance, so these hold for the mean of two. */
static void engines_get_equal_shares_of_requests(void)
{
    static struct bench bench;
    double requests = 0, tokens = 0, load = 0;
    for (uint64_t seed = 1; seed <= 2; seed++) {
        bench_open_seed(&bench, "pairs", 5440, 29, 1200000, seed);
        bench.options.engine.prefill_us_per_token = 1e6 / 80000;
        bench.options.engine.step_us = 4300; /* per token, independent of other requests */
        bench.options.engine.per_running_us = 0;
        struct lab_result result = run(&bench, "prefix_cost");
        requests += result.spread_requests / 2;
        tokens += result.spread_tokens / 2;
        load += result.spread_load / 2;
        bench_close(&bench);
    }
    printf("spread of requests %.3f, tokens %.3f, in flight %.3f\n", requests, tokens, load);
    GV_ASSERT_THAT(requests, <=, 0.06);
    GV_ASSERT_THAT(tokens, <=, 0.06);
    GV_ASSERT_THAT(load, <=, 0.06);
}

/* Admission is off, because it makes requests wait on purpose, and only if it knows the loads. */
static void without_load_sync_waiting_times_are_longer(void)
{
    static struct bench bench;
    bench_open(&bench, "turns", 2500, 14, 80000);
    struct lab_result with = run(&bench, "prefix_cost/off");
    bench.options.no_load_sync = true;
    struct lab_result without = run(&bench, "prefix_cost/off");
    GV_ASSERT_THAT(lab_first_ms(&without), >, 1.1 * lab_first_ms(&with));
    bench.options.no_load_sync = false;
    bench.options.no_prefix_sync = true;
    without = run(&bench, "prefix_cost/off");
    GV_ASSERT_THAT(lab_hit_rate(&without), <, 0.9 * lab_hit_rate(&with));
    bench_close(&bench);
}

#define SEED_COUNT 3u /* for figures that vary too much for a single run */

/* Limits for a situation, compared with the run without faults: the smallest share of the hit rate,
 * and the largest factor for the time to the first token. */
struct limits {
    enum lab_situation situation;
    double hits, first;
};

struct means {
    double hit_rate, first_ms;
};

static struct means run_situation(struct bench *bench)
{
    struct means means = {0, 0};
    for (uint64_t seed = 1; seed <= SEED_COUNT; seed++) {
        bench->options.trace.seed = seed;
        struct lab_result result = run(bench, "prefix_cost");
        GV_ASSERT_THAT(result.first_us.count + result.failed, >=, result.requests);
        means.hit_rate += lab_hit_rate(&result) / SEED_COUNT;
        means.first_ms += lab_first_ms(&result) / SEED_COUNT;
    }
    return means;
}

static void every_situation_keeps_most_of_the_hit_rate(void)
{
    static const struct limits limits[] = {
        {LAB_WORKER_CHURN, 0.9, 2}, {LAB_ROUTER_CHURN, 0.97, 1.3},
        {LAB_PARTITION, 0.8, 1.5},  {LAB_RESTART, 0.9, 1.6},
        {LAB_SLOW, 0.9, 3},         {LAB_STALL, 0.9, 8}};
    static struct bench bench;
    bench_open(&bench, "turns", 2500, 12, 120000);
    struct means calm = run_situation(&bench);
    for (size_t i = 0; i < sizeof limits / sizeof limits[0]; i++) {
        bench.options.situation = limits[i].situation;
        struct means means = run_situation(&bench);
        printf("%s: hit rate %.3f of %.3f, first token %.0f of %.0f ms\n",
               lab_situation_name(limits[i].situation), means.hit_rate, calm.hit_rate,
               means.first_ms, calm.first_ms);
        GV_ASSERT_THAT(means.hit_rate, >=, limits[i].hits * calm.hit_rate);
        GV_ASSERT_THAT(means.first_ms, <=, limits[i].first * calm.first_ms);
    }
    bench_close(&bench);
}

static void old_loads_and_a_hot_prefix_cause_no_herding(void)
{
    static struct bench bench;
    bench_open(&bench, "hot", 2500, 12, 120000);
    struct lab_result calm = run(&bench, "prefix_cost");
    struct lab_result least = run(&bench, "least_load");
    GV_ASSERT_THAT(lab_hit_rate(&calm), >=, 1.05 * lab_hit_rate(&least));
    GV_ASSERT_THAT(lab_first_ms(&calm), <=, lab_first_ms(&least));
    bench.options.load_age_ms = 5000;
    struct lab_result old = run(&bench, "prefix_cost");
    printf("loads 5 s old: hit rate %.3f of %.3f, first token %.0f of %.0f ms\n",
           lab_hit_rate(&old), lab_hit_rate(&calm), lab_first_ms(&old), lab_first_ms(&calm));
    GV_ASSERT_THAT(lab_hit_rate(&old), >=, 0.95 * lab_hit_rate(&calm));
    GV_ASSERT_THAT(lab_first_ms(&old), <=, 2.5 * lab_first_ms(&calm));
    bench_close(&bench);
}

/* The requests after the skipped ones must be those of the whole trace, at the same distances. */
static void a_trace_can_be_skipped_into(void)
{
    struct options options = {.request_max = 1000, .rate = 20, .seed = 1};
    struct trace whole, half;
    CU_ASSERT_TRUE_FATAL(lab_synthetic(&whole, "turns", &options));
    CU_ASSERT_TRUE_FATAL(lab_synthetic(&half, "turns", &options));
    size_t count = whole.request_count;
    CU_ASSERT_EQUAL_FATAL(lab_skip(&half, 400), count - 400);
    CU_ASSERT_EQUAL(half.requests[0].at_us, 0);
    for (size_t i = 1; i < half.request_count; i++) {
        CU_ASSERT_EQUAL(half.requests[i].first_run, whole.requests[400 + i].first_run);
        CU_ASSERT_EQUAL(half.requests[i].at_us,
                        whole.requests[400 + i].at_us - whole.requests[400].at_us);
    }
    CU_ASSERT_EQUAL(lab_skip(&half, 0), count - 400);
    CU_ASSERT_EQUAL(lab_skip(&half, count), 0);
    trace_free(&half);
    trace_free(&whole);
}

/* A named load on a few engines. */
static void load_open(struct bench *bench, const char *name, uint32_t engines, double end_s)
{
    options_init(&bench->options);
    CU_ASSERT_TRUE_FATAL(lab_load_options(name, &bench->options));
    bench->options.engines = engines;
    bench->options.end_s = end_s;
    CU_ASSERT_TRUE_FATAL(lab_load(&bench->trace, name, &bench->options));
    CU_ASSERT_TRUE_FATAL(corpus_make(&bench->corpus, &bench->trace, &bench->options.trace));
}

static struct lab_result run_load(const struct bench *bench, const char *name)
{
    struct lab_contender contender;
    struct lab_result result;
    CU_ASSERT_TRUE_FATAL(lab_contender_parse(name, &contender));
    contender.routers = contender.routers == 0 ? bench->options.routers : contender.routers;
    CU_ASSERT_TRUE_FATAL(lab_run(&bench->options, &bench->corpus, &contender, &result));
    CU_ASSERT_STRING_EQUAL(result.violation, "");
    CU_ASSERT_EQUAL(result.failed, 0);
    return result;
}

/* The shares of prompts up to a length are as published, and a second turn contains the first with
 * its answer. */
static void the_published_load_has_the_published_distribution(void)
{
    static const uint64_t lengths[] = {5000, 10000, 20000, 24576};
    static const double shares[] = {0.22, 0.53, 0.99, 1};
    static struct bench bench;
    load_open(&bench, "published", 32, 60);
    const struct trace *trace = &bench.trace;
    double firsts = 0;
    double seconds = 0;
    double under[4] = {0};
    for (size_t i = 0; i < trace->request_count; i++) {
        const struct request *request = &trace->requests[i];
        if (request->follows) {
            CU_ASSERT_EQUAL(request->prompt_tokens,
                            request[-1].prompt_tokens + request[-1].output_tokens + 512);
            CU_ASSERT_EQUAL(request->at_us, 3000000);
            CU_ASSERT_EQUAL(request->session, request[-1].session);
            seconds += 1;
            continue;
        }
        firsts += 1;
        for (int s = 0; s < 4; s++) {
            under[s] += request->prompt_tokens <= lengths[s] ? 1 : 0;
        }
    }
    CU_ASSERT_DOUBLE_EQUAL(firsts / 60, 611.0 * 32 / 240, 5);
    CU_ASSERT_DOUBLE_EQUAL(seconds / firsts, 0.5, 0.03);
    for (int s = 0; s < 4; s++) {
        CU_ASSERT_DOUBLE_EQUAL(under[s] / firsts, shares[s], 0.03);
    }
    bench_close(&bench);
}

/* The least loaded engine is an arbitrary one, so it has only the common prefix of a second turn. A
 * policy that follows prefixes also finds the answer cached. */
static void second_turns_follow_answers_and_find_them_cached(void)
{
    static struct bench bench;
    load_open(&bench, "published", 8, 60);
    struct lab_result aware = run_load(&bench, "cache_aware");
    struct lab_result least = run_load(&bench, "least_load");
    struct lab_possible possible;
    lab_possible(&bench.options, &bench.corpus, &possible);
    /* for some next turns the time was over */
    GV_ASSERT_THAT(aware.requests, <, bench.corpus.prompt_count);
    GV_ASSERT_THAT(lab_hit_rate(&aware), >, 0.85 * possible.infinite);
    GV_ASSERT_THAT(lab_hit_rate(&aware), >, 1.3 * lab_hit_rate(&least));
    CU_ASSERT_EQUAL(aware.last_us.count, aware.requests);
    bench_close(&bench);
}

/* 14 clients per engine and at most 16 running requests: a policy that spreads them serves as many
 * requests as possible; with two of four engines it serves half. */
static void a_closed_loop_is_served_as_fast_as_requests_are_spread(void)
{
    static struct bench bench;
    load_open(&bench, "shared", 4, 30);
    struct lab_result least = run_load(&bench, "least_load");
    struct lab_result aware = run_load(&bench, "cache_aware@1");
    double token_s = (6500 + 14 * 750) / 1e6;
    double most = 4 * 14 * 30 / (150 * token_s);
    GV_ASSERT_THAT((double)least.requests, >, 0.9 * most);
    GV_ASSERT_THAT((double)least.requests, <=, 1.05 * most);
    double spread = 0;
    for (uint64_t seed = 1; seed <= SEED_COUNT; seed++) {
        bench.options.trace.seed = seed;
        spread += run_load(&bench, "least_load").spread_requests / SEED_COUNT;
    }
    GV_ASSERT_THAT(spread, <, 0.05);
    GV_ASSERT_THAT(aware.spread_requests, >, 0.9);
    GV_ASSERT_THAT(2 * aware.requests, <, least.requests + 100);
    bench_close(&bench);
}

/* ---- routers that record what they receive ---- */

struct recorder {
    uint32_t in_flight[8], answering[8];
    uint64_t reported_at_us[8];
    uint64_t chosen, firsts, ends, reports;
    uint64_t prompt_tokens, cached_tokens;
    bool wrong;
};

static uint32_t recorder_choose(void *state, const struct lab_query *query, uint64_t *bytes)
{
    struct recorder *recorder = state;
    uint32_t engine = (uint32_t)(recorder->chosen++ % 8);
    recorder->in_flight[engine] += 1;
    *bytes = query->prompt->tokens;
    return engine;
}

static void recorder_first(void *state, const struct lab_progress *answer)
{
    struct recorder *recorder = state;
    recorder->firsts += 1;
    recorder->answering[answer->engine] += 1;
    recorder->prompt_tokens += answer->prompt_tokens;
    recorder->cached_tokens += answer->cached_tokens;
    recorder->wrong |= answer->bytes != answer->prompt->tokens || answer->output_tokens != 1 ||
                       answer->prompt_tokens != answer->prompt->tokens || answer->first_us == 0 ||
                       answer->stream_us != 0;
}

/* An answer of n tokens takes at least n - 1 iterations after its first token. */
static void recorder_end_request(void *state, const struct lab_progress *answer)
{
    struct recorder *recorder = state;
    uint64_t least_us = (uint64_t)(answer->output_tokens - 1) * 4300;
    recorder->ends += 1;
    recorder->in_flight[answer->engine] -= 1;
    recorder->answering[answer->engine] -= 1;
    recorder->wrong |= answer->bytes != 0 || answer->is_broken || answer->stream_us < least_us ||
                       answer->output_tokens != answer->prompt->output_tokens;
}

/* Every engine reports its load once in 10 s, and the values are true at that time. */
static void recorder_engine_load(void *state, const struct lab_engine_load *report)
{
    struct recorder *recorder = state;
    uint64_t last_us = recorder->reported_at_us[report->engine];
    uint64_t age_us = report->now_us - last_us;
    recorder->reports += 1;
    recorder->reported_at_us[report->engine] = report->now_us;
    recorder->wrong |= report->running + report->waiting != recorder->in_flight[report->engine] ||
                       report->running < recorder->answering[report->engine] ||
                       report->running > report->max_running || report->max_running != 80 ||
                       (report->running > 0) != (report->used_tokens > 0) ||
                       report->used_tokens > report->memory_tokens ||
                       (last_us > 0 && (age_us < 9999000 || age_us > 10001000));
}

static uint64_t recorder_advance(void *state, uint64_t now_us)
{
    (void)state;
    return now_us;
}

static void recorder_sum(void *state, struct lab_result *result)
{
    (void)state;
    (void)result;
}

static void recorder_end(void *state)
{
    (void)state;
}

static void routers_receive_what_real_ones_see(void)
{
    static const struct lab_router_ops ops = {.choose = recorder_choose,
                                              .on_first_token = recorder_first,
                                              .handle_end = recorder_end_request,
                                              .on_engine_load = recorder_engine_load,
                                              .advance = recorder_advance,
                                              .add_result = recorder_sum,
                                              .free_state = recorder_end};
    static struct bench bench;
    struct recorder recorder = {.chosen = 0};
    load_open(&bench, "published", 8, 60);
    bench.options.ops = &ops;
    bench.options.state = &recorder;
    struct lab_result result = run_load(&bench, "least_load");
    CU_ASSERT_FALSE(recorder.wrong);
    CU_ASSERT_EQUAL(recorder.chosen, result.requests);
    CU_ASSERT_EQUAL(recorder.firsts, result.requests);
    CU_ASSERT_EQUAL(recorder.ends, result.requests);
    CU_ASSERT_EQUAL(recorder.prompt_tokens, result.prompt_tokens);
    CU_ASSERT_EQUAL(recorder.cached_tokens, result.cached_tokens);
    GV_ASSERT_THAT(recorder.reports, >=, 8 * 6);
    for (int i = 0; i < 8; i++) {
        CU_ASSERT_EQUAL(recorder.in_flight[i], 0);
    }
    bench_close(&bench);
}

/* The manual policy only knows sessions. Its hit rate is that of staying on one engine. */
static void manual_policy_keeps_a_session_on_its_engine(void)
{
    static struct bench bench;
    bench_open(&bench, "turns", 2500, 12, 120000);
    struct lab_result stays = run(&bench, "manual@1");
    struct lab_result dealt = run(&bench, "least_load@1");
    GV_ASSERT_THAT(lab_hit_rate(&stays), >, 1.5 * lab_hit_rate(&dealt));
    bench_close(&bench);
}

static void contenders_are_parsed_from_name_blocks_and_routers(void)
{
    struct lab_contender contender;
    CU_ASSERT_TRUE(lab_contender_parse("prefix_hash:12@3", &contender));
    CU_ASSERT_STRING_EQUAL(contender.policy, "prefix_hash");
    CU_ASSERT_EQUAL(contender.hash_blocks, 12);
    CU_ASSERT_EQUAL(contender.routers, 3);
    CU_ASSERT_TRUE(lab_contender_parse("cache_aware@16", &contender));
    CU_ASSERT_FALSE(lab_contender_parse("cache_aware@17", &contender));
    CU_ASSERT_FALSE(lab_contender_parse("cache_aware@0", &contender));
    CU_ASSERT_FALSE(lab_contender_parse("cache_aware@", &contender));
    CU_ASSERT_FALSE(lab_contender_parse("cash_aware", &contender));
    CU_ASSERT_FALSE(lab_contender_parse("", &contender));
}

GV_SUITE("sim/lab", GV_CASE(one_seed_gives_one_run_byte_for_byte),
         GV_STATISTICAL_CASE(eight_routers_do_as_well_as_one),
         GV_STATISTICAL_CASE(prefixes_are_followed_under_overload),
         GV_CASE(a_prefix_shared_by_all_prompts_leaves_no_engine_idle),
         GV_STATISTICAL_CASE(engines_get_equal_shares_of_requests),
         GV_CASE(without_load_sync_waiting_times_are_longer),
         GV_CASE(every_situation_keeps_most_of_the_hit_rate),
         GV_CASE(old_loads_and_a_hot_prefix_cause_no_herding),
         GV_CASE(the_published_load_has_the_published_distribution),
         GV_CASE(second_turns_follow_answers_and_find_them_cached),
         GV_CASE(a_closed_loop_is_served_as_fast_as_requests_are_spread),
         GV_CASE(routers_receive_what_real_ones_see), GV_CASE(a_trace_can_be_skipped_into),
         GV_CASE(manual_policy_keeps_a_session_on_its_engine),
         GV_CASE(contenders_are_parsed_from_name_blocks_and_routers),
         GV_STATISTICAL_CASE(three_routers_spread_the_trace_of_the_demo_as_one_does))
