/*
 * test_adapter_affinity.c - LoRA adapters and Ollama's models stay on the engines that have them
 * loaded. The engines count their loads.
 */
#include "grapevine/base/prng.h"
#include "support/harness.h"

#define COMPLETIONS "/v1/completions"
#define TIMED       "--speed", "1", "--decode-ms", "20", "--per-running-ms", "0.4"
#define VLLM        TIMED, "--kind", "vllm", "--pd-protocol", "vllm"
#define OLLAMA      TIMED, "--kind", "ollama", "--model", "m0,m1", "--lora-load-ms", "500"
#define BY_MODEL    "\"model\":\"lora-"
#define POLL_MS     12000
#define BURST_MAX   48

/* `naming` is the JSON before the number of the adapter. */
/* The text is valid until the next call. */
static const char *body_for(const char *path, const char *naming, uint64_t adapter)
{
    static int count;
    static char body[160];
    (void)snprintf(body, sizeof body, "{%s%d\",\"max_tokens\":8,\"%s\":\"%d\"}", naming,
                   (int)adapter, strstr(path, "embed") != NULL ? "input" : "prompt", count++);
    return body;
}

static int post_to(uint16_t port, const char *path, const char *naming, uint64_t adapter)
{
    return gv_talk_post(port, path, body_for(path, naming, adapter));
}

static int post(const char *path, const char *naming, uint64_t adapter)
{
    static size_t turn;
    return post_to(world.nodes[turn++ % world.node_count].port, path, naming, adapter);
}

static void finish(int fd)
{
    CU_ASSERT_EQUAL(gv_talk_finish(fd).status, 200);
}

static void burst(const char *naming, uint64_t adapter, int count)
{
    int fds[BURST_MAX];
    for (int i = 0; i < count; i++) {
        fds[i] = post(COMPLETIONS, naming, adapter);
    }
    for (int i = 0; i < count; i++) {
        finish(fds[i]);
    }
}

/* Two clients ask for random adapters. Returns the loads of all engines. */
static long loads_for(const char *path, const char *naming, uint64_t adapters, int requests)
{
    struct gv_prng prng;
    gv_prng_init(&prng, 1);
    for (int i = 0; i < requests; i += 2) {
        int fd = post(path, naming, gv_prng_below(&prng, adapters));
        finish(post(path, naming, gv_prng_below(&prng, adapters)));
        finish(fd);
    }
    long loads = gv_world_sum(&world, "adapter_loads");
    printf("%ld ", loads);
    gv_world_end(&world);
    return loads;
}

static void start(int engines, const char *const *flags, int nodes)
{
    gv_world_init(&world, engines, flags);
    gv_world_add_cluster(&world, nodes, NULL);
}

static void sixteen_adapters_settle_in_sixteen_slots(void)
{
    for (int nodes = 1; nodes <= 3; nodes += 2) {
        start(4, ARGS(VLLM, "--adapters", "16", "--max-loras", "4"), nodes);
        GV_ASSERT_THAT(loads_for(COMPLETIONS, BY_MODEL, 16, 400), <=, 50);
    }
}

static void every_way_to_name_an_adapter_counts(void)
{
    static const char *const ways[][3] = {{"vllm", "/v1/embeddings", BY_MODEL},
                                          {"sglang", COMPLETIONS, "\"model\":\"mock-model:lora-"},
                                          {"sglang", COMPLETIONS, "\"lora_path\":\"lora-"}};
    for (size_t i = 0; i < sizeof ways / sizeof ways[0]; i++) {
        start(4, ARGS(TIMED, "--kind", ways[i][0], "--adapters", "8", "--max-loras", "2"), 3);
        GV_ASSERT_THAT(loads_for(ways[i][1], ways[i][2], 8, 120), <=, 35);
    }
}

static void both_pools_of_pairs_keep_their_adapters_with_or_without_a_cache(void)
{
    for (int has_cache = 0; has_cache < 2; has_cache++) {
        gv_world_init(&world, 0,
                      ARGS(VLLM, "--adapters", "6", "--max-loras", "2", "--capacity-tokens",
                           has_cache ? "100000" : "0"));
        for (int i = 0; i < 6; i++) {
            gv_world_add_worker(&world, i < 3 ? "prefill" : "decode");
        }
        gv_world_add_cluster(&world, 3, ARGS("--pd-protocol", "vllm"));
        GV_ASSERT_THAT(loads_for(COMPLETIONS, BY_MODEL, 6, 120), <=, 50);
    }
}

static int engines_used_by(const char *naming, int rounds, int at_once)
{
    int count = 0;
    for (size_t i = 0; i < world.worker_count; i++) {
        gv_world_order(&world.workers[i], "reset");
    }
    for (int i = 0; i < rounds; i++) {
        burst(naming, 0, at_once);
        CU_ASSERT(gv_world_await_idle(&world));
    }
    for (size_t i = 0; i < world.worker_count; i++) {
        count += gv_world_stat(&world.workers[i], "requests") > 0;
    }
    return count;
}

static void a_hot_adapter_spreads_and_shrinks_back(void)
{
    static const char naming[] = "\"lora_path\":\"lora-";
    start(3,
          ARGS(TIMED, "--adapters", "8", "--max-loras", "2", "--max-running", "4", "--decode-ms",
               "100"),
          1);
    for (uint64_t i = 0; i < 8; i++) {
        burst(naming, i, 1);
    }
    CU_ASSERT_EQUAL(engines_used_by(naming, 8, 1), 1);
    CU_ASSERT_EQUAL(engines_used_by(naming, 1, BURST_MAX), 3);
    CU_ASSERT_EQUAL(engines_used_by(naming, 8, 1), 1);
    gv_world_end(&world);
}

static int free_candidates(size_t node, const char *naming, uint64_t adapter)
{
    struct gv_reply reply = gv_talk_ask(world.nodes[node].port, "POST", "/grapevine/v1/explain",
                                        NULL, body_for("", naming, adapter));
    CU_ASSERT_EQUAL(gv_test_count(reply.body, "\"model_load\":"), (int)world.worker_count);
    return gv_test_count(reply.body, "\"model_load\":0.0,");
}

static void aliases_cost_nothing_and_only_computing_loads_an_adapter(void)
{
    start(2, ARGS(VLLM, "--model", "m0,m1", "--adapters", "3", "--max-loras", "1"), 3);
    finish(post("/tokenize", BY_MODEL, 0));
    for (size_t i = 0; i < 2; i++) {
        gv_world_fault(&world.workers[i], "{\"kind\":\"error\",\"status\":400}");
    }
    CU_ASSERT_EQUAL(gv_talk_finish(post(COMPLETIONS, BY_MODEL, 0)).status, 400);
    gv_world_order(&world.workers[0], "reset");
    gv_world_order(&world.workers[1], "reset");
    burst(BY_MODEL, 1, 1);
    for (size_t node = 0; node < 3; node++) {
        GV_AWAIT_THAT(free_candidates(node, BY_MODEL, 1), ==, 1);
        GV_AWAIT_THAT(free_candidates(node, BY_MODEL, 0), ==, 0);
        CU_ASSERT_EQUAL(free_candidates(node, "\"model\":\"m", 1), 2);
    }
    gv_world_end(&world);
}

static void all_nodes_learn_from_one_poll_that_all_adapters_fit(void)
{
    gv_world_init(&world, 2, ARGS(VLLM, "--adapters", "3", "--max-loras", "3"));
    gv_world_add_cluster(&world, 3, ARGS("--health-check-interval-secs", "3600"));
    for (size_t i = 0; i < 2; i++) {
        finish(post_to(world.workers[i].port, COMPLETIONS, BY_MODEL, 0));
    }
    gv_test_skip_ms(POLL_MS);
    for (size_t node = 0; node < 3; node++) {
        GV_AWAIT_THAT(free_candidates(node, BY_MODEL, 2), ==, 2);
    }
    gv_world_end(&world);
}

static void two_ollama_hosts_load_one_model_each(void)
{
    for (size_t run = 0; run < 4; run++) {
        start(2, ARGS(OLLAMA, "--max-loras", "1"), run == 0 ? 1 : 3);
        if (run >= 2) { /* Only the host can tell of this one. */
            finish(post_to(world.workers[run - 2].port, COMPLETIONS, "\"model\":\"m", 1));
            gv_test_skip_ms(POLL_MS);
            GV_AWAIT_THAT(free_candidates(0, "\"model\":\"m", 1), ==, 1);
        }
        for (uint64_t i = 0; i < 24; i++) {
            burst("\"model\":\"m", i % 2, 1);
        }
        CU_ASSERT_EQUAL(gv_world_sum(&world, "adapter_loads"), 2);
        gv_world_end(&world);
    }
}

static void ollama_hosts_with_room_share_a_busy_model(void)
{
    start(2, ARGS(OLLAMA, "--max-loras", "2", "--max-running", "1"), 1);
    burst("\"model\":\"m", 0, 1);
    burst("\"model\":\"m", 1, 1);
    gv_test_skip_ms(POLL_MS);
    CU_ASSERT_EQUAL(engines_used_by("\"model\":\"m", 1, 6), 2);
    gv_world_end(&world);
}

static void two_routers_of_llamacpp_load_one_model_each(void)
{
    static const char *const namings[] = {"\"model\":\"m", "\"model\":\"m1+"};
    for (size_t run = 0; run < 4; run++) {
        start(2, ARGS(TIMED, "--kind", "llamacpp", "--model", "m0,m1,m1+1", "--max-loras", "1"),
              run == 0 ? 1 : 3);
        if (run >= 2) { /* Only the engine can tell of this one. */
            finish(post_to(world.workers[run - 2].port, COMPLETIONS, namings[0], 1));
            gv_test_skip_ms(POLL_MS);
            GV_AWAIT_THAT(free_candidates(0, namings[1], 1), ==, 1);
        }
        for (uint64_t i = 0; i < 24; i++) {
            burst(namings[i % 4 == 3], i % 2, 1);
        }
        CU_ASSERT_EQUAL(gv_world_sum(&world, "adapter_loads"), 2);
        CU_ASSERT_FALSE(gv_talk_says(world.nodes[0].metrics_port, "/metrics", "not_understood"));
        gv_world_end(&world);
    }
}

static void names_that_share_a_runner_of_ollama_are_one_loaded_model(void)
{
    static const char *const namings[] = {"\"model\":\"m", "\"model\":\"m0+"};
    start(3, ARGS(TIMED, "--kind", "ollama", "--model", "m0,m0+0,m1", "--max-loras", "2"), 2);
    gv_test_skip_ms(POLL_MS);
    for (uint64_t i = 0; i < 8; i++) {
        burst(namings[i % 4 != 0], 0, 1);
        gv_test_skip_ms(POLL_MS);
        for (size_t node = 0; node < 2; node++) {
            GV_AWAIT_THAT(free_candidates(node, namings[1], 0), ==, 1);
        }
    }
    CU_ASSERT_EQUAL(gv_world_sum(&world, "adapter_loads"), 1);
    gv_world_end(&world);
}

GV_VIRTUAL_SUITE("node/adapter_affinity", GV_CASE(sixteen_adapters_settle_in_sixteen_slots),
                 GV_CASE(every_way_to_name_an_adapter_counts),
                 GV_CASE(both_pools_of_pairs_keep_their_adapters_with_or_without_a_cache),
                 GV_CASE(a_hot_adapter_spreads_and_shrinks_back),
                 GV_CASE(aliases_cost_nothing_and_only_computing_loads_an_adapter),
                 GV_CASE(all_nodes_learn_from_one_poll_that_all_adapters_fit),
                 GV_CASE(two_ollama_hosts_load_one_model_each),
                 GV_CASE(ollama_hosts_with_room_share_a_busy_model),
                 GV_CASE(two_routers_of_llamacpp_load_one_model_each),
                 GV_CASE(names_that_share_a_runner_of_ollama_are_one_loaded_model))
