/*
 * test_adapter_spelling.c - a request for a LoRA adapter of SGLang is computed with that adapter,
 * and counts for its limits, however it is spelled.
 */
#include "integration/clock.h"
#include "support/harness.h"

#define SGLANG      "--kind", "sglang", "--model", "m"
#define COMPLETIONS "/v1/completions"
#define BARE        "\"model\":\"lora-1\""
#define SUFFIX      "\"model\":\"m:lora-1\""
#define FIELD       "\"model\":\"m\",\"lora_path\":\"lora-1\""
#define COUNT(list) (sizeof(list) / sizeof(list)[0])

static const char *const spellings[] = {BARE, SUFFIX, FIELD, "\"model\":\"m: lora-1\""};

static struct gv_reply ask_as(const char *key, const char *path, const char *naming)
{
    static size_t count;
    char header[64];
    char body[256];
    (void)snprintf(header, sizeof header, "Authorization: Bearer %s\r\n", key);
    (void)snprintf(body, sizeof body,
                   "{%s,\"max_tokens\":2,\"prompt\":\"%zu\",\"text\":\"a\",\"input\":\"a\","
                   "\"messages\":[{\"role\":\"user\",\"content\":\"a\"}]}",
                   naming, count);
    return gv_talk_finish(
        gv_talk_post_with(world.nodes[count++ % world.node_count].port, path, header, body));
}

static void expect_adapter(const char *path, const char *naming, long legs)
{
    long before = gv_world_sum(&world, "adapter_requests");
    CU_ASSERT_EQUAL(ask_as("key", path, naming).status, 200);
    CU_ASSERT_EQUAL(gv_world_sum(&world, "adapter_requests"), before + legs);
}

static void order(const struct gv_world_worker *worker, const char *path, const char *name)
{
    char body[96];
    (void)snprintf(body, sizeof body, "{\"lora_name\":\"%s\",\"lora_path\":\"/a\"}", name);
    gv_world_control(worker, path, body);
}

static void only_engines_that_list_an_adapter_get_its_requests(void)
{
    for (int others = 1; others <= 6; others += 5) {
        gv_world_init(&world, others, ARGS(SGLANG, "--adapters", others == 1 ? "0" : "1"));
        world.worker_flags = ARGS(SGLANG, "--adapters", "2");
        gv_world_add_worker(&world, "regular");
        gv_world_add_worker(&world, "regular");
        gv_world_add_cluster(&world, 2, ARGS("--disable-retries"));
        for (size_t i = 0; i < 200; i++) {
            CU_ASSERT_EQUAL(ask_as("key", COMPLETIONS, spellings[i % COUNT(spellings)]).status,
                            200);
        }
        CU_ASSERT_EQUAL(gv_world_sum(&world, "adapter_requests"), 200);
        gv_world_end(&world);
    }
}

/* All engines list another adapter, and would refuse this one. */
static void an_evicted_adapter_is_found_at_its_former_engine(void)
{
    gv_world_init(&world, 8, ARGS(SGLANG, "--adapters", "1", "--max-loras", "1"));
    order(&world.workers[5], "/load_lora_adapter", "lora-1");
    struct gv_world_node *node = gv_world_add_ready_node(&world, ARGS("--disable-retries"));
    for (int round = 0; round < 3; round++) {
        expect_adapter(COMPLETIONS, SUFFIX, 1);
        expect_adapter(COMPLETIONS, "\"model\":\"m:lora-0\"", 1);
        GV_AWAIT(gv_talk_says(node->port, "/v1/models", "lora-1"));
        order(&world.workers[5], "/unload_lora_adapter", "lora-1");
        gv_test_skip_ms(60000);
        GV_AWAIT(!gv_talk_says(node->port, "/v1/models", "lora-1"));
    }
    gv_world_end(&world);
}

static void an_engine_without_lora_is_not_the_last_word(void)
{
    gv_world_init(&world, 2, ARGS(SGLANG));
    order(&world.workers[1], "/load_lora_adapter", "lora-1");
    order(&world.workers[1], "/unload_lora_adapter", "lora-1");
    gv_world_add_ready_node(&world, ARGS("--policy", "round_robin"));
    for (int i = 0; i < 4; i++) {
        expect_adapter(COMPLETIONS, SUFFIX, 1);
    }
    gv_world_end(&world);
}

static void a_listed_name_gets_its_adapter_on_every_path(void)
{
    static const char *const paths[] = {COMPLETIONS, "/v1/chat/completions", "/v1/messages",
                                        "/generate", "/v1/embeddings"};
    static const char *const namings[] = {BARE, SUFFIX, BARE ",\"lora_path\":null",
                                          "\"model\":\"v2:lora\""};
    for (long legs = 1; legs <= 2; legs++) {
        gv_world_init(&world, 0, ARGS(SGLANG, "--adapters", "2"));
        for (long i = 0; i < legs; i++) {
            order(gv_world_add_worker(&world, legs == 1 ? "regular"
                                              : i == 0  ? "prefill"
                                                        : "decode"),
                  "/load_lora_adapter", "v2:lora");
        }
        gv_world_add_cluster(&world, 1, NULL);
        for (size_t i = 0; i < (legs == 1 ? COUNT(paths) : 4) * COUNT(namings); i++) {
            expect_adapter(paths[i / COUNT(namings)], namings[i % COUNT(namings)], legs);
        }
        for (size_t i = 0; i < 3; i++) {
            CU_ASSERT_EQUAL(gv_test_count(ask_as("key", paths[i], BARE).body, BARE), 1);
        }
        gv_world_end(&world);
    }
}

/* Start an engine, and register it with the `members` that follow its URL. */
static void add_worker(const char *members)
{
    char body[256];
    (void)snprintf(body, sizeof body, "{\"url\":\"%s\"%s}",
                   gv_world_add_worker(&world, "regular")->url, members);
    CU_ASSERT_EQUAL(gv_talk_status(world.nodes[0].port, "POST", "/workers", NULL, body) / 100, 2);
}

static void an_operators_list_has_adapters_only_where_the_engine_says_so(void)
{
    gv_world_init(&world, 0, ARGS(SGLANG, "--adapters", "2"));
    struct gv_world_node *node = gv_world_add_node(&world, NULL);
    add_worker(",\"models\":[\"m\",\"nickname\",\"lora-1\"]");
    GV_AWAIT_THAT(gv_world_healthy(node), ==, 1);
    expect_adapter(COMPLETIONS, BARE, 1);
    expect_adapter(COMPLETIONS, "\"model\":\"nickname\"", 0);
    gv_world_end(&world);
}

static void a_path_that_ignores_adapters_is_left_to_other_engines(void)
{
    gv_world_start_with(&world, 1, ARGS(SGLANG, "--adapters", "2"), NULL);
    for (size_t i = 0; i < 2; i++) {
        struct gv_reply reply = ask_as("key", "/v1/responses", spellings[i]);
        CU_ASSERT_EQUAL(reply.status, 400);
        CU_ASSERT_EQUAL(gv_test_count(reply.body, "ignores LoRA adapters"), 1);
    }
    expect_adapter("/v1/responses", "\"model\":\"m\"", 0);
    world.worker_flags = ARGS("--kind", "vllm", "--model", "m", "--adapters", "2");
    add_worker("");
    GV_AWAIT_THAT(gv_world_healthy(&world.nodes[0]), ==, 2);
    for (int i = 0; i < 6; i++) {
        expect_adapter("/v1/responses", BARE, 1);
        expect_adapter("/v1/messages", BARE, 1);
    }
    gv_world_end(&world);
}

static void tenants_lists_and_limits_hold_for_every_spelling(void)
{
    static const char *const more[] = {"\"model\":\"m:lora-1\\u00a0\"",
                                       "\"model\":\"m\",\"lora_path\":\"\\u006cora-1\"",
                                       "\"model\":\"m\",\"lora_path\":[\"lora-0\",\"lora-1\"]"};
    gv_world_start_with(&world, 1, ARGS(SGLANG, "--adapters", "2"),
                        ARGS("--tenant-api-keys", "own:own", "base:base", "other:other",
                             "only:only", "--tenant-models", "other=m,lora-0", "only=lora-1", "*=*",
                             "--tenant-token-limit", "own:lora-1=1", "base:m=1"));
    CU_ASSERT_EQUAL(ask_as("own", COMPLETIONS, SUFFIX).status, 200);
    CU_ASSERT_EQUAL(ask_as("base", COMPLETIONS, BARE).status, 200);
    for (size_t i = 0; i < COUNT(spellings) + COUNT(more); i++) {
        const char *naming = i < COUNT(spellings) ? spellings[i] : more[i - COUNT(spellings)];
        CU_ASSERT_EQUAL(ask_as("own", COMPLETIONS, naming).status, 429);
        CU_ASSERT_EQUAL(ask_as("base", COMPLETIONS, naming).status, 429);
        CU_ASSERT_EQUAL(ask_as("other", COMPLETIONS, naming).status, 404);
    }
    CU_ASSERT_EQUAL(ask_as("own", COMPLETIONS, "\"model\":\"m:lora-0\"").status, 200);
    CU_ASSERT_EQUAL(ask_as("other", COMPLETIONS, "\"model\":\"m:lora-0\"").status, 200);
    /* This tenant may not use the base model, and does not get it by a null. */
    CU_ASSERT_EQUAL(ask_as("only", COMPLETIONS, BARE ",\"lora_path\":[null]").status, 200);
    CU_ASSERT_EQUAL(gv_world_sum(&world, "adapter_requests"), 5);
    gv_world_end(&world);
}

/* SGLang would take the adapter behind any base. It lists only its base model here. */
static void a_made_up_base_model_evades_no_list_and_no_limit(void)
{
    gv_world_init(&world, 1, ARGS(SGLANG));
    for (size_t i = 0; i < 2; i++) {
        order(&world.workers[0], "/load_lora_adapter", i == 0 ? "lab-sql" : "acme-sql");
        order(&world.workers[0], "/unload_lora_adapter", i == 0 ? "lab-sql" : "acme-sql");
    }
    gv_world_add_ready_node(&world,
                            ARGS("--tenant-api-keys", "acme:acme", "--tenant-models",
                                 "acme=m,acme-*", "--tenant-token-limit", "acme:acme-sql=1"));
    CU_ASSERT_EQUAL(ask_as("acme", COMPLETIONS, "\"model\":\"acme-x:lab-sql\"").status, 404);
    CU_ASSERT_EQUAL(ask_as("acme", COMPLETIONS, "\"model\":\"acme-x:acme-sql\"").status, 404);
    CU_ASSERT_EQUAL(gv_world_sum(&world, "adapter_requests"), 0);
    CU_ASSERT_EQUAL(ask_as("acme", COMPLETIONS, "\"model\":\"m:acme-sql\"").status, 200);
    CU_ASSERT_EQUAL(ask_as("acme", COMPLETIONS, "\"model\":\"m:acme-sql\"").status, 429);
    gv_world_end(&world);
}

GV_VIRTUAL_SUITE("node/adapter_spelling",
                 GV_CASE(only_engines_that_list_an_adapter_get_its_requests),
                 GV_CASE(an_evicted_adapter_is_found_at_its_former_engine),
                 GV_CASE(an_engine_without_lora_is_not_the_last_word),
                 GV_CASE(a_listed_name_gets_its_adapter_on_every_path),
                 GV_CASE(an_operators_list_has_adapters_only_where_the_engine_says_so),
                 GV_CASE(a_path_that_ignores_adapters_is_left_to_other_engines),
                 GV_CASE(tenants_lists_and_limits_hold_for_every_spelling),
                 GV_CASE(a_made_up_base_model_evades_no_list_and_no_limit))
