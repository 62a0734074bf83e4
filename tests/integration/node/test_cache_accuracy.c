/*
 * test_cache_accuracy.c - the cached tokens that engines report, compared with what the routers
 * predicted: on three real nodes, with engines whose cache is smaller than reported, flushed
 * without notice, or disabled.
 */
#include "support/harness.h"

#define PROMPT_BYTES 900
#define PROMPT_COUNT 60

static void chat(int node, int seed)
{
    CU_ASSERT_EQUAL(gv_world_chat_seed(&world.nodes[node], seed, NULL), 200);
    CU_ASSERT_TRUE(gv_world_await_idle(&world)); /* so that every prediction is checked */
}

static long of_worker(int node, const char *name)
{
    return gv_world_number(&world.nodes[node], "/grapevine/v1/workers", world.workers[0].url, name);
}

static bool all_nodes_report(int node, const char *words)
{
    return gv_talk_says(world.nodes[node].port, "/grapevine/v1/workers", words);
}

/* All nodes assume the same capacity for the worker, below the reported one. */
static bool is_trusted_less(long reported)
{
    long share = of_worker(0, "capacity_blocks");
    return share < reported && share > 0 && of_worker(1, "capacity_blocks") == share &&
           of_worker(2, "capacity_blocks") == share;
}

/* Send prompts of about 225 tokens twice each, until that is so. The first node to lose trust may
 * do so on evidence that another one still finds too thin. Evidence grows with prompts and not with
 * time, so a slow machine may go on past the deadline until it has sent enough of them. */
static bool is_trusted_less_over_time(long reported)
{
    uint64_t until_ms = gv_test_now_ms() + GV_PROCESS_DEADLINE_MS;
    for (int round = 1; round <= 4 * PROMPT_COUNT || gv_test_now_ms() <= until_ms; round++) {
        chat(round % 3, round % PROMPT_COUNT);
        chat((round + 1) % 3, round % PROMPT_COUNT);
        bool is_less = is_trusted_less(reported);
        for (int i = 0; i < 3; i++) {
            is_less = is_less && !all_nodes_report(i, "\"trust\":1.0");
        }
        if (is_less) {
            return true;
        }
        gv_test_pause();
    }
    return false;
}

static void an_engine_that_caches_less_than_reported_loses_trust_on_all_nodes(void)
{
    static const char *const flags[] = {"--capacity-tokens", "2048", "--told-tokens", "200000",
                                        NULL};
    gv_world_start_three(&world, 1, flags);
    long reported = of_worker(0, "capacity_blocks") / 2;
    GV_ASSERT_THAT(reported, >, 1000);
    CU_ASSERT_TRUE(is_trusted_less_over_time(reported));
    CU_ASSERT_TRUE(gv_world_await_agreement(&world));
    for (int i = 0; i < 3; i++) {
        CU_ASSERT_TRUE(all_nodes_report(i, "\"prefix_caching\":true"));
    }
    gv_world_end(&world);
}

static double limit_share(int node)
{
    return gv_talk_number(world.nodes[node].port, "/grapevine/v1/workers",
                          "\"working_set_limit_share\":", -1);
}

/* The answer in it shows that the prompt is a session's history, however quickly it returns. */
static void send_turn(int session)
{
    char prompt[PROMPT_BYTES];
    char body[2 * PROMPT_BYTES];
    gv_world_prompt(prompt, sizeof prompt, session);
    snprintf(body, sizeof body,
             "{\"messages\":[{\"role\":\"user\",\"content\":\"%d\"},"
             "{\"role\":\"assistant\",\"content\":\"Go on.\"},"
             "{\"role\":\"user\",\"content\":\"%s\"}],\"max_tokens\":1}",
             session, prompt);
    CU_ASSERT_EQUAL(gv_talk_status(world.nodes[0].port, "POST", "/v1/chat/completions",
                                   "Content-Type: application/json\r\n", body),
                    200);
}

/* Until that is so, send the next of more prompts than the engine keeps. */
static bool has_limit_fallen_over_time(long reported)
{
    static int round;
    bool has_fallen = true;
    for (int i = 0; i < 2; i++) {
        double share = limit_share(i) * (double)of_worker(i, "capacity_blocks") / (double)reported;
        double trust =
            gv_talk_number(world.nodes[i].port, "/grapevine/v1/workers", "\"trust\":", 1);
        has_fallen = has_fallen && share >= 0 && share < 0.5 && trust < 0.5;
    }
    if (!has_fallen) {
        send_turn(round++ % 6);
    }
    return has_fallen;
}

static void the_limit_falls_on_all_nodes_by_the_counters_of_an_engine_that_tells_no_hits(void)
{
    static const char *const flags[] = {"--capacity-tokens",    "768", "--told-tokens", "2000000",
                                        "--hide-cached-tokens", NULL};
    gv_world_init(&world, 1, flags);
    gv_world_add_cluster(&world, 2, ARGS("--load-monitor-interval", "0.1"));
    GV_AWAIT(limit_share(0) > 0.9 && limit_share(1) > 0.9);
    long reported = of_worker(0, "capacity_blocks");
    chat(0, 0);
    chat(0, 0); /* this hit shows that the engine has a cache */
    GV_AWAIT(has_limit_fallen_over_time(reported));
    gv_world_end(&world);
}

/* It says that it has room for 6 prompts, but has room for all. It has the first 8 of 23 after
 * 15 others. */
static void an_engine_that_caches_more_than_reported_gets_a_larger_share(void)
{
    static const char *const flags[] = {"--capacity-tokens", "200000", "--told-tokens", "1600",
                                        NULL};
    gv_world_start_three(&world, 1, flags);
    long wanted = 14 * 4;
    for (int i = 0; i < 23 + 8; i++) {
        if (i == 8) {
            gv_test_outlast_ms(1000); /* stamps are seconds */
        }
        chat(1, i % 23);
    }
    GV_AWAIT_THAT(of_worker(0, "capacity_blocks"), >=, wanted);
    CU_ASSERT_TRUE(gv_world_await_agreement(&world));
    CU_ASSERT_TRUE(all_nodes_report(0, "\"capacity_source\":\"answers\""));
    gv_world_end(&world);
}

static void a_flushed_cache_is_noticed_after_three_prompts(void)
{
    gv_world_start_three(&world, 1, NULL);
    for (int i = 0; i < 8; i++) {
        chat(i % 3, i);
        chat(0, i);
    }
    CU_ASSERT_TRUE(gv_world_await_agreement(&world));
    GV_ASSERT_THAT(of_worker(2, "blocks"), >=, 8 * 3);
    CU_ASSERT_EQUAL(gv_talk_status(world.workers[0].port, "POST", "/flush_cache", NULL, ""), 200);
    chat(0, 1);
    chat(0, 2);
    GV_ASSERT_THAT(of_worker(0, "blocks"), >=, 8 * 3); /* two could be chance */
    chat(0, 3);
    GV_AWAIT(of_worker(0, "blocks") == 0 && of_worker(1, "blocks") == 0 &&
             of_worker(2, "blocks") == 0);
    chat(1, 4);
    CU_ASSERT_TRUE(gv_world_await_agreement(&world));
    GV_ASSERT_THAT(of_worker(2, "blocks"), >, 0); /* and its tries are filled again */
    gv_world_end(&world);
}

static long known_blocks(int node, int seed)
{
    char prompt[PROMPT_BYTES];
    gv_world_prompt(prompt, sizeof prompt, seed);
    struct gv_reply reply = gv_world_ask(&world.nodes[node], "/grapevine/v1/explain", NULL, prompt);
    return gv_reply_number(&reply, "depth");
}

/* A log is applied in order, so a node that knows the other's newest prompt has all before it.
 * Asking for deep digests would start repairs, which can bring a withdrawn prompt back. Returns the
 * blocks that these prompts add. */
static long await_both_logs(int seed)
{
    for (int i = 0; i < 2; i++) {
        chat(i, seed + i);
        GV_AWAIT_THAT(known_blocks(1 - i, seed + i), >, 0);
    }
    return known_blocks(0, seed) + known_blocks(1, seed + 1);
}

static bool withdraws(int node, const char *fault)
{
    static int seed = 100;
    gv_world_fault(&world.workers[0], fault);
    GV_ASSERT_THAT(gv_world_chat_seed(&world.nodes[node], ++seed, NULL), >=, 400);
    CU_ASSERT_TRUE(gv_world_await_idle(&world));
    return known_blocks(node, seed) == 0;
}

/* The second node learns by gossip that the prompt was given, and that it was taken back. */
static void a_refused_prompt_leaves_the_tries_of_all_nodes(void)
{
    static const char *const faults[] = {"{\"kind\":\"error\",\"status\":400}",
                                         "{\"kind\":\"error\",\"status\":429}"};
    gv_world_init(&world, 1, NULL);
    gv_world_add_cluster(&world, 2, ARGS("--disable-retries"));
    GV_AWAIT(withdraws(0, faults[0]) && withdraws(1, faults[0]));
    await_both_logs(1);
    long blocks = of_worker(1, "blocks");
    CU_ASSERT_TRUE(withdraws(0, faults[0]) && withdraws(1, faults[1]));
    blocks += await_both_logs(3);
    CU_ASSERT_EQUAL(of_worker(0, "blocks"), blocks);
    CU_ASSERT_EQUAL(of_worker(1, "blocks"), blocks);
    CU_ASSERT_TRUE(gv_world_await_agreement(&world));
    gv_world_end(&world);
}

/* Ask for a prompt that the engine has, and for one that it has evicted: it has room for 9 of 16.
 */
static bool is_found_small(void)
{
    static int round;
    round += 1;
    chat(0, round % 16);
    chat(0, round % 16);
    return of_worker(0, "capacity_blocks") < 100;
}

static void the_size_of_an_engine_that_reports_none_is_found(void)
{
    static const char *const flags[] = {"--kind", "openai", "--capacity-tokens", "2048", NULL};
    gv_world_init(&world, 1, flags);
    gv_world_add_cluster(&world, 1, NULL);
    GV_AWAIT(all_nodes_report(0, "reports no capacity, and responses show none yet"));
    GV_AWAIT(is_found_small());
    CU_ASSERT_TRUE(all_nodes_report(0, "reports no capacity; responses show how much it holds"));
    CU_ASSERT_TRUE(all_nodes_report(0, "\"prefix_caching\":true"));
    gv_world_end(&world);
}

static bool is_known_uncached(void)
{
    return all_nodes_report(0, "\"prefix_caching\":false") &&
           all_nodes_report(1, "\"prefix_caching\":false") &&
           all_nodes_report(2, "\"prefix_caching\":false");
}

static bool is_known_after_one_more(void)
{
    static int round;
    round += 1;
    chat(0, round % 4);
    return is_known_uncached();
}

/* 18 prompts of 560 tokens in turn, on an engine with room for 8,192: each has been evicted when it
 * comes again. The router must not take this for a disabled or flushed cache. */
static void a_cache_that_is_too_small_does_not_count_as_disabled(void)
{
    static const char *const flags[] = {"--capacity-tokens", "8192", "--kv-tokens", "8192", NULL};
    gv_world_start_three(&world, 1, flags);
    char prompt[2240];
    for (int i = 0; i < 18 * 8; i++) { /* for four updates */
        gv_world_prompt(prompt, sizeof prompt, i % 18);
        CU_ASSERT_EQUAL(gv_world_chat(&world.nodes[i % 3], prompt, NULL, 0), 200);
        CU_ASSERT_TRUE(gv_world_await_idle(&world));
        CU_ASSERT_TRUE(all_nodes_report(i % 3, "\"prefix_caching\":true"));
    }
    GV_ASSERT_THAT(of_worker(0, "blocks"), >, 0); /* and nothing was removed at once */
    gv_world_end(&world);
}

static void a_disabled_prefix_cache_is_noticed_and_the_engine_keeps_its_share(void)
{
    static const char *const flags[] = {"--capacity-tokens", "0", "--told-tokens", "200000", NULL};
    gv_world_start_three(&world, 1, flags);
    long reported = of_worker(0, "capacity_blocks");
    GV_AWAIT(is_known_after_one_more());
    CU_ASSERT_TRUE(all_nodes_report(1, "\"trust\":1.0"));
    GV_ASSERT_THAT(of_worker(0, "capacity_blocks"), >, reported / 2);
    gv_world_end(&world);
}

/* All nodes report the same speed, and not the initial one. */
static bool is_measured(long usual)
{
    long speed = of_worker(0, "prefill_bytes_per_s");
    return speed != usual && of_worker(1, "prefill_bytes_per_s") == speed &&
           of_worker(2, "prefill_bytes_per_s") == speed;
}

static void stream(int node, int seed)
{
    char prompt[20000];
    char body[20200];
    gv_world_prompt(prompt, sizeof prompt, seed);
    snprintf(
        body, sizeof body,
        "{\"model\":\"mock-model\",\"stream\":true,\"stream_options\":{\"include_usage\":true},"
        "\"max_tokens\":2,\"messages\":[{\"role\":\"user\",\"content\":\"%s\"}]}",
        prompt);
    CU_ASSERT_EQUAL(
        gv_talk_status(world.nodes[node].port, "POST", "/v1/chat/completions", NULL, body), 200);
    CU_ASSERT_TRUE(gv_world_await_idle(&world));
}

/* A slow machine only lowers it: at most 8,000 tokens of 4 bytes a second. */
static void prefill_speed_is_measured_and_shared_with_all_nodes(void)
{
    static const char *const flags[] = {"--prefill-tps", "6000", "--speed", "1", NULL};
    gv_world_start_three(&world, 1, flags);
    long usual = of_worker(0, "prefill_bytes_per_s");
    CU_ASSERT_EQUAL(usual, 32000);
    for (int i = 0; i < 6; i++) {
        stream(i % 3, i);
    }
    GV_AWAIT(is_measured(usual));
    GV_ASSERT_THAT(of_worker(0, "prefill_bytes_per_s"), <, 6000 * 4 * 11 / 10);
    gv_world_end(&world);
}

static void every_answer_has_its_decision_and_metrics_count_latency(void)
{
    static const char *const headers[] = {"x-grapevine-worker", "x-grapevine-rule",
                                          "x-grapevine-policy", "x-grapevine-match",
                                          "x-grapevine-load",   "x-grapevine-node"};
    static const char *const stages[] = {"wait", "decide", "connect", "total"};
    gv_world_start_three(&world, 1, NULL);
    chat(0, 1);
    char prompt[PROMPT_BYTES];
    char value[256] = "";
    gv_world_prompt(prompt, sizeof prompt, 1);
    char *body = gv_world_chat_body(prompt, false);
    struct gv_reply reply =
        gv_talk_ask(world.nodes[0].port, "POST", "/v1/chat/completions", NULL, body);
    free(body);
    for (size_t i = 0; i < sizeof headers / sizeof headers[0]; i++) {
        CU_ASSERT_TRUE(gv_reply_header(&reply, headers[i], value, sizeof value));
        CU_ASSERT_NOT_EQUAL(value[0], '\0');
    }
    CU_ASSERT_TRUE(gv_reply_header(&reply, "x-grapevine-predicted-tokens", value, sizeof value));
    GV_ASSERT_THAT(strtol(value, NULL, 10), >, 150); /* all of about 225 */
    CU_ASSERT_TRUE(gv_world_await_idle(&world));
    reply = gv_talk_ask(world.nodes[0].metrics_port, "GET", "/metrics", NULL, NULL);
    for (size_t i = 0; i < sizeof stages / sizeof stages[0]; i++) {
        char line[128];
        snprintf(line, sizeof line, "gv_router_overhead_seconds_count{stage=\"%s\"} 2\n",
                 stages[i]);
        GV_ASSERT_CONTAINS(reply.body, line);
    }
    gv_world_end(&world);
}

GV_VIRTUAL_SUITE(
    "integration/cache_accuracy",
    GV_CASE(an_engine_that_caches_less_than_reported_loses_trust_on_all_nodes),
    GV_CASE(the_limit_falls_on_all_nodes_by_the_counters_of_an_engine_that_tells_no_hits),
    GV_CASE(an_engine_that_caches_more_than_reported_gets_a_larger_share),
    GV_CASE(a_flushed_cache_is_noticed_after_three_prompts),
    GV_CASE(a_cache_that_is_too_small_does_not_count_as_disabled),
    GV_CASE(a_disabled_prefix_cache_is_noticed_and_the_engine_keeps_its_share),
    GV_CASE(prefill_speed_is_measured_and_shared_with_all_nodes),
    GV_CASE(every_answer_has_its_decision_and_metrics_count_latency),
    GV_CASE(a_refused_prompt_leaves_the_tries_of_all_nodes),
    GV_CASE(the_size_of_an_engine_that_reports_none_is_found))
