/*
 * test_models.c - engines with many models: LoRA adapters are models of their own in /v1/models.
 */
#include "support/harness.h"

#define ADAPTERS  200
#define TRIES_MAX 1024

/* "first-0,first-1,...", with `between` instead of the comma. */
static void list_models(char *text, size_t size, const char *first, const char *between)
{
    size_t len = 0;
    for (int i = 0; i < ADAPTERS; i++) {
        len += (size_t)snprintf(text + len, size - len, "%s%s-%d", i == 0 ? "" : between, first, i);
    }
}

static int chat(struct gv_world_node *node, const char *first, int number)
{
    char body[200];
    (void)snprintf(body, sizeof body,
                   "{\"model\":\"%s-%d\",\"max_tokens\":1,"
                   "\"messages\":[{\"role\":\"user\",\"content\":\"hello\"}]}",
                   first, number);
    return gv_talk_status(node->port, "POST", "/v1/chat/completions", NULL, body);
}

static void every_adapter_of_an_engine_is_served_on_every_node(void)
{
    static char models[ADAPTERS * 16];
    list_models(models, sizeof models, "adapter", ",");
    const char *const engine[] = {"--model", models, "--strict-model", NULL};
    gv_world_init(&world, 1, engine);
    (void)gv_world_add_node(&world, NULL);
    (void)gv_world_add_node(&world, NULL);
    CU_ASSERT_TRUE_FATAL(gv_world_await_ready(&world));
    for (size_t n = 0; n < world.node_count; n++) {
        for (int i = 0; i < ADAPTERS; i++) {
            CU_ASSERT_EQUAL(chat(&world.nodes[n], "adapter", i), 200);
        }
        CU_ASSERT_EQUAL(chat(&world.nodes[n], "adapter", ADAPTERS), 404);
    }
    gv_world_end(&world);
}

static void all_models_of_a_registration_reach_every_node(void)
{
    static char body[ADAPTERS * 16 + 200];
    (void)gv_world_start(&world, 1, NULL);
    struct gv_world_node *other = gv_world_add_ready_node(&world, NULL);
    struct gv_world_worker *added = gv_world_add_worker(&world, "regular");
    size_t len = (size_t)snprintf(body, sizeof body, "{\"url\":\"%s\",\"models\":[\"", added->url);
    list_models(body + len, sizeof body - len - 4, "given", "\",\"");
    (void)strcat(body, "\"]}");
    CU_ASSERT_EQUAL(gv_talk_status(world.nodes[0].port, "POST", "/workers", NULL, body), 202);
    CU_ASSERT_TRUE_FATAL(gv_world_await_ready(&world));
    for (int i = 0; i < ADAPTERS; i++) {
        CU_ASSERT_EQUAL(chat(other, "given", i), 200);
    }
    gv_world_end(&world);
}

/* The number of models that the node has a trie for. */
static int trie_count(struct gv_world_node *node)
{
    struct gv_reply reply = gv_talk_ask(node->port, "GET", "/metrics", NULL, NULL);
    return gv_test_count(reply.body, "\ngv_trie_blocks{");
}

/* Without health checks nobody knows which models the engine has, so it gets every request. */
static struct gv_world_node *start_unchecked(const char *const *engine)
{
    char body[200];
    struct gv_world_node *node = gv_world_add_node(&world, NULL);
    world.worker_flags = engine;
    const struct gv_world_worker *worker = gv_world_add_worker(&world, "regular");
    (void)snprintf(body, sizeof body, "{\"url\":\"%s\",\"health\":{\"disable_health_check\":true}}",
                   worker->url);
    CU_ASSERT_EQUAL(gv_talk_status(node->port, "POST", "/workers", NULL, body), 202);
    CU_ASSERT_TRUE_FATAL(gv_world_await_ready(&world));
    return node;
}

static void a_model_gets_a_trie_only_after_an_engine_has_answered_for_it(void)
{
    static const char *const engine[] = {"--model", "real-1", "--strict-model", NULL};
    struct gv_world_node *node = start_unchecked(engine);
    for (int i = 0; i < 20; i++) {
        CU_ASSERT_EQUAL(chat(node, "invented", i), 404);
    }
    CU_ASSERT_EQUAL(trie_count(node), 0);
    CU_ASSERT_EQUAL(chat(node, "real", 1), 200);
    CU_ASSERT_EQUAL(trie_count(node), 1);
    gv_world_end(&world);
}

static bool lists_the_adapter(struct gv_world_node *node)
{
    return gv_talk_says(node->port, "/v1/models", "\"late-1\"");
}

static void order_adapter(const struct gv_world_worker *worker, const char *path)
{
    CU_ASSERT_EQUAL(gv_talk_status(worker->port, "POST", path, NULL,
                                   "{\"lora_name\":\"late-1\",\"lora_path\":\"/a\"}"),
                    200);
}

/* The engine gets its orders past the routers, whose next health checks are an hour away. The
 * second node gets no request for the adapter while it is loaded. */
static void adapter_that_is_loaded_later_is_known_to_all_nodes_until_it_is_unloaded(void)
{
    static const char *const engine[] = {"--kind", "vllm", "--strict-model", NULL};
    static const char *const rarely[] = {"--health-check-interval-secs", "3600", NULL};
    world.worker_flags = engine;
    const struct gv_world_worker *worker = gv_world_add_worker(&world, "regular");
    struct gv_world_node *node = gv_world_add_node(&world, rarely);
    struct gv_world_node *other = gv_world_add_node(&world, rarely);
    CU_ASSERT_TRUE_FATAL(gv_world_await_ready(&world));
    CU_ASSERT_TRUE_FATAL(gv_world_await_members(&world, 2));
    order_adapter(worker, "/v1/load_lora_adapter");
    GV_AWAIT(chat(node, "late", 1) == 200 && lists_the_adapter(node) &&
             chat(node, "late", 1) == 200);
    GV_AWAIT(lists_the_adapter(other));
    order_adapter(worker, "/v1/unload_lora_adapter");
    GV_AWAIT(chat(other, "late", 1) == 404 && !lists_the_adapter(other));
    gv_world_end(&world);
}

static void unlisted_name_reaches_the_only_model_only_through_an_alias(void)
{
    static const char *const alias[] = {"--model-alias", "*=mock-model", NULL};
    for (int i = 0; i < 2; i++) {
        struct gv_world_node *node = gv_world_start(&world, 2, i == 0 ? alias : NULL);
        CU_ASSERT_EQUAL(chat(node, "default", 1), i == 0 ? 200 : 404);
        gv_world_end(&world);
    }
}

static void a_model_that_finds_all_tries_taken_is_served_and_raises_an_alarm(void)
{
    struct gv_world_node *node = start_unchecked(NULL);
    for (int i = 0; i < TRIES_MAX; i++) {
        CU_ASSERT_EQUAL(chat(node, "any", i), 200);
    }
    CU_ASSERT_FALSE(gv_process_has_said(&node->process, "alarm=limit_reached"));
    /* A slow run may have seen unused tries give way, so one more model need not be enough. */
    for (int i = TRIES_MAX; i < 2 * TRIES_MAX; i++) {
        CU_ASSERT_EQUAL(chat(node, "any", i), 200);
    }
    CU_ASSERT_TRUE(gv_process_await(&node->process, "alarm=limit_reached", NULL, 0));
    gv_world_end(&world);
}

static void metrics_have_no_control_character_of_a_models_name(void)
{
    struct gv_world_node *node =
        gv_world_start_with(&world, 1, ARGS("--model", "m\x1b[2J\r"), NULL);
    CU_ASSERT_EQUAL(gv_talk_status(node->port, "POST", "/v1/completions", NULL,
                                   "{\"model\":\"m\\u001b[2J\\r\",\"prompt\":\"a\"}"),
                    200);
    GV_AWAIT(gv_talk_says(node->metrics_port, "/metrics", "model=\"m\\\\u001b[2J\\\\u000d\""));
    CU_ASSERT_FALSE(gv_talk_says(node->metrics_port, "/metrics", "\x1b"));
    gv_world_end(&world);
}

GV_SUITE("node/models", GV_CASE(every_adapter_of_an_engine_is_served_on_every_node),
         GV_CASE(all_models_of_a_registration_reach_every_node),
         GV_CASE(a_model_gets_a_trie_only_after_an_engine_has_answered_for_it),
         GV_CASE(adapter_that_is_loaded_later_is_known_to_all_nodes_until_it_is_unloaded),
         GV_CASE(unlisted_name_reaches_the_only_model_only_through_an_alias),
         GV_CASE(a_model_that_finds_all_tries_taken_is_served_and_raises_an_alarm),
         GV_CASE(metrics_have_no_control_character_of_a_models_name))
