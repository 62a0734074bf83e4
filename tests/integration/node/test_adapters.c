/*
 * test_adapters.c - a LoRA adapter that is loaded through one node is served at once by all nodes.
 */
#include "grapevine/proxy/proxy.h"
#include "integration/clock.h"
#include "support/harness.h"

#define ADAPTER_COUNT 4

static int ask(const struct gv_world_node *node, const char *model)
{
    char body[128];
    snprintf(body, sizeof body, "{\"model\":\"%s\",\"max_tokens\":2,\"prompt\":\"hello\"}", model);
    return gv_talk_status(node->port, "POST", "/v1/completions", NULL, body);
}

static void order(const struct gv_world_node *node, const char *path, const char *name)
{
    char body[128];
    snprintf(body, sizeof body, "{\"lora_name\":\"%s\",\"lora_path\":\"/a\"}", name);
    CU_ASSERT_EQUAL_FATAL(gv_talk_status(node->port, "POST", path, NULL, body), 200);
}

/* Clients poll for each adapter before it is there, so the nodes have just asked their engines. */
static void a_loaded_adapter_is_served_at_once_by_every_node(void)
{
    static const char *const engine[] = {"--kind", "vllm",           "--pd-protocol",
                                         "vllm",   "--strict-model", NULL};
    static const char *const flags[] = {"--health-check-interval-secs",
                                        "3600",
                                        "--pd-protocol",
                                        "vllm",
                                        "--unknown-model",
                                        "refuse",
                                        NULL};
    static const char *const fleets[][4] = {
        {"regular", "regular"}, {"prefill", "decode"}, {"regular", "prefill", "decode"}};
    for (size_t i = 0; i < sizeof fleets / sizeof fleets[0]; i++) {
        gv_world_init(&world, 0, engine);
        for (const char *const *role = fleets[i]; *role != NULL; role++) {
            gv_world_add_worker(&world, *role);
        }
        gv_world_add_cluster(&world, 3, flags);
        for (int number = 0; number < 2 * ADAPTER_COUNT; number++) {
            char name[32];
            snprintf(name, sizeof name, "adapter-%d", number / 2);
            for (size_t n = 0; n < world.node_count && number % 2 == 0; n++) {
                CU_ASSERT_EQUAL(ask(&world.nodes[n], name), 404);
            }
            order(&world.nodes[number % 3], "/v1/load_lora_adapter", name);
            for (size_t n = 0; n < world.node_count; n++) {
                CU_ASSERT_EQUAL(ask(&world.nodes[n], name), 200);
            }
            /* Each name is loaded twice, as between two steps of training. */
            order(&world.nodes[0], "/v1/unload_lora_adapter", name);
            for (size_t n = 0; n < world.node_count; n++) {
                GV_AWAIT(ask(&world.nodes[n], name) == 404 &&
                         !gv_talk_says(world.nodes[n].port, "/v1/models", name));
            }
        }
        gv_world_end(&world);
    }
}

static void an_engine_that_hangs_does_not_keep_an_unknown_model_waiting(void)
{
    static const char *const engine[] = {"--kind", "vllm", "--strict-model", NULL};
    static const char *const flags[] = {"--health-check-interval-secs", "3600", "--unknown-model",
                                        "refuse", NULL};
    struct gv_world_node *node = gv_world_start_with(&world, 1, engine, flags);
    CU_ASSERT_EQUAL(kill(world.workers[0].process.pid, SIGSTOP), 0);
    gv_test_skip_ms(2 * GV_ACTIVITY_MODELS_AGE_MS);
    CU_ASSERT_EQUAL(ask(node, "unknown-adapter"), 404);
    CU_ASSERT_EQUAL(kill(world.workers[0].process.pid, SIGCONT), 0);
    gv_world_end(&world);
}

GV_VIRTUAL_SUITE("node/adapters", GV_CASE(a_loaded_adapter_is_served_at_once_by_every_node),
                 GV_CASE(an_engine_that_hangs_does_not_keep_an_unknown_model_waiting))
