/*
 * test_dialects.c - what works against one engine works through a cluster: ranks on several hosts,
 * SGLang's live values, reranking, Text Embeddings Inference (TEI), llama.cpp's aliases, and
 * Ollama's own API.
 */
#include "integration/clock.h"
#include "routes_fixture.h"

#define NODE_COUNT 2
#define TENANT     "Authorization: Bearer tenant-key\r\n"
#define CLIENT     "Authorization: Bearer client-key\r\n"
/* With two keys for clients, neither is taken for that of the workers. */
#define KEYS                                                                                       \
    "--api-key", "client-key", "--api-key", "second", "--tenant-api-keys", "acme:tenant-key"

static void start_cluster(long worker_count, const char *const *flags)
{
    for (int i = 0; i < NODE_COUNT; i++) {
        gv_world_add_node_for_fakes(&world, 0, flags);
    }
    for (int i = 0; i < NODE_COUNT; i++) {
        GV_AWAIT_THAT(gv_world_healthy(&world.nodes[i]), ==, worker_count);
    }
}

/* The nodes take turns. */
static struct gv_reply ask(const char *key, const char *path, const char *body)
{
    static int count;
    return gv_talk_ask(world.nodes[count++ % NODE_COUNT].port, body != NULL ? "POST" : "GET", path,
                       key, body);
}

/* ---- ranks ---- */

#define RANK(n)                                                                                    \
    "vllm:cache_config_info{engine=\"" #n "\",kv_cache_size_tokens=\"100000\"} 1\n"                \
    "vllm:num_requests_running{engine=\"" #n "\"} 1" #n "\n"

static void equal_hosts_of_one_engine_get_equal_shares(void)
{
    static const char *const metrics[] = {RANK(0) RANK(1) RANK(2) RANK(3),
                                          RANK(5) RANK(4) RANK(6) RANK(7)};
    for (int host = 0; host < 2; host++) {
        gv_engine_serve(add_engine(MODELS("a", "vllm")), "GET /metrics", 200, metrics[host]);
    }
    start_cluster(8, ARGS("--dp-aware", "--policy", "round_robin"));
    for (int i = 0; i < 400; i++) {
        CU_ASSERT_EQUAL(ask(NULL, "/v1/chat/completions", chat_body("a", 9)).status, 200);
    }
    CU_ASSERT_EQUAL(gv_engine_count(&gv_fakes[1], CHAT_ROUTE), 200);
    for (int i = 0; i < 8 * NODE_COUNT; i++) {
        struct gv_world_node *node = &world.nodes[i / 8];
        char url[96];
        (void)snprintf(url, sizeof url, "\"url\":\"%s@%d\"", gv_fakes[i % 8 / 4].url, i % 4);
        GV_AWAIT_THAT(gv_world_number(node, "/grapevine/v1/workers", url, "running"), ==,
                      10 + i % 8);
        CU_ASSERT_EQUAL(gv_world_number(node, "/grapevine/v1/workers", url, "capacity_tokens"),
                        100000);
    }
    gv_world_end(&world);
}

/* ---- SGLang's live values ---- */

#define SERVER_INFO(options, live)                                                                 \
    "{\"max_total_num_tokens\":100000,\"disaggregation_mode\":\"null\"," options                   \
    ",\"internal_states\":[{\"effective_max_running_requests_per_dp\":32," live "}]}"
#define HICACHE "\"enable_hierarchical_cache\":true,\"hicache_ratio\":4.0"

static void nodes_follow_what_sglang_changes_after_its_start(void)
{
    static const struct {
        const char *info;
        const char *shown;
    } steps[] = {
        {SERVER_INFO(HICACHE, "\"hicache_ratio\":2.0"), "\"cache_size\":{\"tokens\":200000,"},
        {SERVER_INFO(HICACHE, "\"hicache_storage_backend\":\"file\""), "\"presumed\""},
        {SERVER_INFO(HICACHE, "\"max_running_requests_cap\":7"),
         "\"batch_limit\":{\"requests\":7,"},
        {SERVER_INFO("\"enable_unified_cache_external_linker\":true", "\"tp_size\":1"),
         "\"presumed\""},
        {SERVER_INFO(HICACHE, "\"disaggregation_mode\":\"decode\""), "its metadata say decode"}};
    for (size_t i = 0; i < sizeof steps / sizeof steps[0]; i++) {
        struct gv_fake *engine = add_engine(MODELS("a", "sglang"));
        gv_engine_serve(engine, "GET /server_info", 200, SERVER_INFO(HICACHE, "\"tp_size\":1"));
        struct gv_world_node *node = ROUTER(OFTEN);
        GV_AWAIT(shows(node, engine, "\"cache_size\":{\"tokens\":400000,"));
        CU_ASSERT_FALSE(shows(node, engine, steps[i].shown));
        gv_engine_serve(engine, "GET /server_info", 200, steps[i].info);
        GV_AWAIT(shows(node, engine, steps[i].shown));
        gv_world_end(&world);
    }
}

/* ---- TEI ---- */

#define INFO(names)                                                                                \
    "{" names ",\"model_type\":{\"embedding\":{\"pooling\":\"cls\"}},\"max_input_length\":512}"
#define SCORES "[{\"index\":0,\"score\":0.5}]"

static struct gv_fake *add_tei(const char *info, const char *vector)
{
    struct gv_fake *tei = add_engine(NULL);
    gv_engine_serve(tei, "GET /info", 200, info);
    gv_engine_serve(tei, "POST /v1/embeddings", 200, vector);
    gv_engine_serve(tei, "POST /embed", 200, vector);
    return tei;
}

static struct gv_reply embed(const char *key, const char *model)
{
    static int count;
    char body[128];
    (void)snprintf(body, sizeof body, "{\"model\":\"%s\",\"input\":\"%d\"}", model, count++);
    return ask(key, "/v1/embeddings", body);
}

static struct gv_reply rerank(const char *model, const char *members)
{
    char body[160];
    (void)snprintf(body, sizeof body, "{\"model\":\"%s\",\"query\":\"q\",%s}", model, members);
    return ask(NULL, "/rerank", body);
}

static void scores_of_texts_stay_an_array_except_from_sglang(void)
{
    static const char both[] = "\"documents\":[\"a\"],\"texts\":[\"a\"]";
    static const char *const models[] = {"llama", "tei", "of-an-unknown-kind"};
    gv_engine_serve(add_engine(MODELS("llama", "llamacpp")), "POST /rerank", 200, SCORES);
    gv_engine_serve(add_tei(INFO("\"model_id\":\"tei\""), "[]"), "POST /rerank", 200, SCORES);
    gv_engine_serve(add_engine(NULL), "POST /rerank", 200, SCORES);
    gv_engine_serve(add_engine(MODELS("sglang", "sglang")), "POST /v1/rerank", 200, SCORES);
    start_cluster(4, NULL);
    for (size_t i = 0; i < sizeof models / sizeof models[0]; i++) {
        CU_ASSERT_STRING_EQUAL(rerank(models[i], "\"texts\":[\"a\"]").body, SCORES);
        CU_ASSERT_STRING_EQUAL(rerank(models[i], both).body, SCORES);
    }
    GV_ASSERT_REPLY(rerank("sglang", both), 200, "{\"results\":" SCORES);
    GV_ASSERT_REPLY(rerank("sglang", "\"documents\":[\"a\"]"), 200, "{\"results\":" SCORES);
    GV_ASSERT_REPLY(rerank(models[2], "\"documents\":[\"texts\"]"), 200, "{\"results\":" SCORES);
    gv_world_end(&world);
}

#define BACKEND_ERROR(text) "{\"error\":\"Backend error: " text "\",\"error_type\":\"Backend\"}"

static void start_three_teis(void)
{
    for (int i = 0; i < 3; i++) {
        add_tei(INFO("\"model_id\":\"m\""), "[1]");
    }
    start_cluster(3, ARGS(SELDOM, "--policy", "round_robin"));
}

/* The status 529 is that of an overloaded Dynamo. */
static void requests_survive_a_broken_backend_and_an_overload(void)
{
    for (int is_broken = 0; is_broken < 2; is_broken++) {
        start_three_teis();
        gv_engine_serve(&gv_fakes[0], "POST /v1/embeddings", is_broken ? 424 : 529,
                        is_broken ? BACKEND_ERROR("CUDA_ERROR_LAUNCH_FAILED") : "{}");
        for (int i = 0; i < 90; i++) {
            GV_ASSERT_REPLY(embed(NULL, "m"), 200, "[1]");
        }
        CU_ASSERT_EQUAL(gv_process_has_said(&world.nodes[0].process, "to=open"), is_broken);
        gv_world_end(&world);
    }
}

static void tei_errors_that_any_server_would_send_reach_the_client_and_eject_none(void)
{
    static const char *const errors[] = {
        BACKEND_ERROR("Model is not an embedding model"),
        BACKEND_ERROR("Model is not an embedding model with SPLADE pooling"),
        BACKEND_ERROR("Model is not a classifier model"),
        BACKEND_ERROR("model is not a re-ranker model"),
        BACKEND_ERROR("`embed_all` is not available for SPLADE models"),
        BACKEND_ERROR("CUDA_ERROR_OUT_OF_MEMORY")};
    start_three_teis();
    int attempts = 0;
    for (int i = 0; i < 6 * 12; i++) {
        int counted = 0;
        for (int k = 0; k < 3; k++) {
            gv_engine_serve(&gv_fakes[k], "POST /v1/embeddings", 424, errors[i % 6]);
        }
        GV_ASSERT_REPLY(embed(NULL, "m"), 424, errors[i % 6]);
        for (int k = 0; k < 3; k++) {
            counted += gv_engine_count(&gv_fakes[k], "POST /v1/embeddings");
        }
        GV_ASSERT_THAT(counted - attempts, <=, i % 6 == 5 ? 3 : 1);
        attempts = counted;
    }
    for (int i = 0; i < NODE_COUNT; i++) {
        CU_ASSERT_FALSE(gv_process_has_said(&world.nodes[i].process, "worker.breaker"));
        CU_ASSERT_EQUAL(gv_world_healthy(&world.nodes[i]), 3);
    }
    gv_world_end(&world);
}

/* The next regular check is an hour away. */
static void errors_of_any_status_bring_the_health_check_forward_at_a_bounded_rate(void)
{
    static const int statuses[] = {400, 424, 501};
    for (size_t i = 0; i < sizeof statuses / sizeof statuses[0]; i++) {
        start_three_teis();
        struct gv_fake *sick = &gv_fakes[i];
        gv_engine_serve(sick, "POST /v1/embeddings", statuses[i], "{}");
        int probes = gv_engine_count(sick, "GET /health");
        uint64_t begun_ms = gv_test_now_ms();
        for (int k = 0; k < 60; k++) {
            (void)embed(NULL, "m");
            gv_test_outlast_ms(200);
        }
        GV_ASSERT_THAT(gv_engine_count(sick, "GET /health") - probes, <=,
                       NODE_COUNT * (1 + (int)(gv_test_now_ms() - begun_ms) / 5000));
        gv_world_end(&world);

        start_three_teis();
        gv_engine_serve(sick, "POST /v1/embeddings", statuses[i], "{}");
        gv_engine_serve(sick, "GET /health", 503, "{}");
        for (int k = 0; k < 6; k++) {
            (void)embed(NULL, "m");
        }
        for (int k = 0; k < NODE_COUNT; k++) {
            GV_AWAIT_THAT(gv_world_healthy(&world.nodes[k]), ==, 2);
        }
        gv_world_end(&world);
    }
}

static void tei_servers_get_only_the_requests_for_their_model(void)
{
    add_tei(INFO("\"model_id\":\"org/a\""), "[1]");
    add_tei(INFO("\"model_id\":\"/data\",\"served_model_name\":\"b\""), "[2]");
    struct gv_fake *replaced = add_tei(INFO("\"model_id\":\"org/a\""), "[1]");
    start_cluster(3, ARGS(SELDOM));
    for (int i = 0; i < 20; i++) {
        GV_ASSERT_REPLY(embed(NULL, "org/a"), 200, "[1]");
        GV_ASSERT_REPLY(embed(NULL, "b"), 200, "[2]");
        GV_ASSERT_REPLY(ask(NULL, "/embed", "{\"model\":\"b\",\"inputs\":\"x\"}"), 200, "[2]");
    }
    CU_ASSERT_EQUAL(embed(NULL, "c").status, 404);
    CU_ASSERT_EQUAL(ask(NULL, "/embed", "{\"inputs\":\"x\"}").status, 400);
    CU_ASSERT(shows(&world.nodes[0], replaced, "\"runtime_type\":\"tei\""));
    CU_ASSERT(shows(&world.nodes[0], replaced, "\"context_tokens\":512"));

    gv_engine_serve(replaced, "POST /v1/embeddings", 200, "[3]");
    gv_engine_serve(replaced, "GET /info", 200, INFO("\"model_id\":\"c\""));
    for (int i = 0; i < NODE_COUNT; i++) {
        GV_AWAIT(shows(&world.nodes[i], replaced, "\"id\":\"c\"") &&
                 is_ready(&world.nodes[i], replaced));
    }
    GV_ASSERT_REPLY(embed(NULL, "c"), 200, "[3]");
    gv_world_end(&world);
}

static void tei_that_names_its_model_by_a_path_gets_other_names_from_aliases(void)
{
    struct gv_fake *tei = add_tei(INFO("\"model_id\":\"/data\""), "[1]");
    add_engine(MODELS("llm", "vllm"));
    start_cluster(2, ARGS(OFTEN, KEYS, "--tenant-models", "acme=/data", "--model-alias",
                          "bge=/data", "small=bge"));
    GV_AWAIT_THAT(gv_engine_count(tei, "GET /health"), >, 5 * NODE_COUNT);
    CU_ASSERT_EQUAL(embed(CLIENT, "any").status, 404);
    GV_ASSERT_REPLY(embed(CLIENT, "small"), 200, "[1]");
    GV_ASSERT_REPLY(embed(TENANT, "bge"), 200, "[1]");
    CU_ASSERT_EQUAL(embed(TENANT, "any").status, 404);
    for (int i = 0; i < 6; i++) { /* TEI does not make a chat without a model ambiguous */
        static const char body[] = "{\"messages\":[{\"role\":\"user\",\"content\":\"a\"}]}";
        CU_ASSERT_EQUAL(ask(CLIENT, CHAT, body).status, 200);
        CU_ASSERT_EQUAL(ask(TENANT, CHAT, body).status, 404);
    }
    CU_ASSERT_EQUAL(ask(CLIENT, "/v1/chat/completions", chat_body("any", 9)).status, 404);
    gv_world_end(&world);
}

/* ---- llama.cpp ---- */

#define ALIASED(id, alias)                                                                         \
    "{\"data\":[{\"id\":\"" id "\",\"aliases\":[\"" id "\",\"" alias                               \
    "\"],\"owned_by\":\"llamacpp\"}]}"

/* The last two servers have different models, and one name in common. */
static void an_alias_of_llamacpp_leads_to_the_servers_that_have_it(void)
{
    struct gv_fake *qwen = add_engine(ALIASED("gpt-4o-mini", "qwen"));
    struct gv_fake *gemma = add_engine(ALIASED("default", "gemma"));
    add_engine(ALIASED("default", "phi"));
    start_cluster(3, ARGS("--policy", "round_robin"));
    for (struct gv_world_node *node = world.nodes; node < world.nodes + NODE_COUNT; node++) {
        CU_ASSERT_EQUAL(share_of(node, qwen, "qwen", 9), 6);
        CU_ASSERT_EQUAL(share_of(node, qwen, "gpt-4o-mini", 9), 6);
        CU_ASSERT_EQUAL(share_of(node, gemma, "gemma", 9), 6);
        CU_ASSERT_EQUAL(share_of(node, gemma, "default", 9), 3);
        CU_ASSERT(explains(node, "qwen", 9, "regular::gpt-4o-mini"));
        CU_ASSERT_EQUAL(gv_talk_get(node->port, "/v1/models/qwen"), 200);
        CU_ASSERT_EQUAL(chat(node, "other", 9), 404);
    }
    gv_world_end(&world);
}

static void the_short_list_of_llamacpp_has_the_models_of_all_servers(void)
{
    for (int differ = 0; differ < 2; differ++) {
        const char *lists[] = {MODELS("a", "llamacpp"),
                               differ ? MODELS("b", "llamacpp") : MODELS("a", "llamacpp")};
        for (int i = 0; i < 2; i++) {
            gv_engine_serve(add_engine(lists[i]), "GET /models", 200, "{\"status\":\"loaded\"}");
        }
        start_cluster(2, ARGS(KEYS, "--tenant-models", "acme=a"));
        for (int i = 0; i < NODE_COUNT; i++) {
            struct gv_reply reply = ask(CLIENT, "/models", NULL);
            GV_ASSERT_REPLY(reply, 200, differ ? "\"id\":\"b\"" : "loaded");
            CU_ASSERT_EQUAL(gv_test_count(reply.body, "\"id\""), 2 * differ);
        }
        GV_ASSERT_LACKS(ask(TENANT, "/models", NULL).body, "\"b\"");
        CU_ASSERT_EQUAL(ask(NULL, "/models", NULL).status, 401);
        CU_ASSERT_EQUAL(gv_talk_get(world.nodes[0].metrics_port, "/models"), 404);
        gv_world_end(&world);
    }
}

static void one_model_with_aliases_takes_no_further_name(void)
{
    add_engine(ALIASED("gpt-4o-mini", "qwen"));
    start_cluster(1, NULL);
    CU_ASSERT_EQUAL(ask(NULL, "/v1/chat/completions", chat_body("other", 9)).status, 404);
    gv_world_end(&world);
}

/* ---- Ollama ---- */

#define TAGS(own) "{\"models\":[{\"name\":\"a:latest\",\"size\":7},{\"name\":\"" own "\"}]}"

static void add_ollamas(void)
{
    static const char *const tags[] = {TAGS("b:1"), TAGS("c:1"), TAGS("d:1")};
    static const char *const replies[] = {"{\"host\":0}", "{\"host\":1}", "{\"host\":2}"};
    for (int i = 0; i < 3; i++) {
        struct gv_fake *host = add_engine(MODELS("a:latest", "library"));
        gv_engine_serve(host, "GET /api/tags", 200, tags[i]);
        gv_engine_serve(host, "GET /api/ps", 200, i == 1 ? tags[i] : "{\"models\":[]}");
        gv_engine_serve(host, "POST /api/chat", 200, replies[i]);
        gv_engine_serve(host, "POST /api/generate", 200, replies[i]);
    }
}

/* Returns the host of this turn. Conversations differ in their path, their size and "stream".
 * A node may still count the previous request as load, so the shortest history outweighs that. */
static long take_turn(int conversation, int turn)
{
    bool is_chat = conversation % 4 != 0;
    char body[24000];
    int len = snprintf(body, sizeof body, "{\"model\":\"a\",%s%s",
                       conversation % 3 == 0 ? "\"stream\":false," : "",
                       is_chat ? "\"messages\":[" : "\"prompt\":\"");
    for (int i = 0; i <= 2 * turn; i++) {
        char text[3200];
        gv_world_prompt(text, 2000 + (size_t)conversation * 50, 100 * conversation + i);
        size_t room = sizeof body - (size_t)len;
        len += is_chat ? snprintf(body + len, room, "%s{\"role\":\"%s\",\"content\":\"%s\"}",
                                  i > 0 ? "," : "", i % 2 == 0 ? "user" : "assistant", text)
                       : snprintf(body + len, room, "%s", text);
    }
    (void)snprintf(body + len, sizeof body - (size_t)len, "%s}", is_chat ? "]" : "\"");
    struct gv_reply reply = gv_talk_ask(world.nodes[turn % NODE_COUNT].port, "POST",
                                        is_chat ? "/api/chat" : "/api/generate", NULL, body);
    CU_ASSERT_EQUAL_FATAL(reply.status, 200);
    return gv_reply_number(&reply, "host");
}

static void conversations_in_the_api_of_ollama_stay_on_their_host(void)
{
    long hosts[23] = {0};
    unsigned used = 0;
    add_ollamas();
    start_cluster(3, NULL);
    CU_ASSERT(gv_world_await_members(&world, NODE_COUNT));
    /* Equal loads would lead to the same choice anyway, so one host is busy in the first turn. */
    for (int i = 0; i < 3; i++) {
        gv_engine_serve(&gv_fakes[i], CHAT_ROUTE, GV_ENGINE_HELD, "");
    }
    int busy = gv_talk_post(world.nodes[0].port, "/v1/chat/completions", chat_body("a", 9000));
    GV_AWAIT_THAT(gv_engine_count(&gv_fakes[0], CHAT_ROUTE) +
                      gv_engine_count(&gv_fakes[1], CHAT_ROUTE) +
                      gv_engine_count(&gv_fakes[2], CHAT_ROUTE),
                  ==, 1);
    for (int turn = 0; turn < 4; turn++) {
        for (int i = 0; i < (int)(sizeof hosts / sizeof hosts[0]); i++) {
            long host = take_turn(i, turn);
            if (turn != 0) {
                CU_ASSERT_EQUAL(host, hosts[i]);
            }
            hosts[i] = host;
            used |= 1U << host;
        }
        if (turn == 0) {
            gv_talk_reset(busy);
        }
        gv_test_skip_ms(500); /* the digests that nodes show are a moment old */
        CU_ASSERT(gv_world_await_agreement(&world));
        for (int i = 0; i < 3 * NODE_COUNT; i++) {
            CU_ASSERT(gv_world_await_load(&world.nodes[i / 3], gv_fakes[i % 3].url, 0));
        }
    }
    CU_ASSERT_NOT_EQUAL((used & (used - 1)), 0);
    gv_world_end(&world);
}

static void the_lists_of_ollama_have_the_models_of_all_hosts(void)
{
    add_ollamas();
    add_engine(MODELS("other", "vllm"));
    gv_engine_serve_with_key(&gv_fakes[0], "GET /api/tags", 200, TAGS("b:1"), "client-key");
    gv_engine_serve_with_key(&gv_fakes[0], "GET /api/ps", 200, TAGS("b:1"), "tenant-key");
    start_cluster(4,
                  ARGS(KEYS, "--tenant-models", "acme=b:1,c:1", "--open-tenant-paths", "/api/ps"));
    for (int i = 0; i < NODE_COUNT; i++) {
        struct gv_reply reply = ask(CLIENT, "/api/tags", NULL);
        GV_ASSERT_REPLY(reply, 200, "{\"name\":\"a:latest\",\"size\":7}");
        CU_ASSERT_EQUAL(gv_test_count(reply.body, "\"name\""), 3);
    }
    GV_ASSERT_REPLY(ask(CLIENT, "/api/ps", NULL), 200, TAGS("c:1"));
    /* The first host would add its model if it got the tenant's key, or above the client's. */
    GV_ASSERT_REPLY(ask(TENANT, "/api/ps", NULL), 200, "[{\"name\":\"c:1\"}]");
    GV_ASSERT_REPLY(ask(TENANT, "/api/tags", NULL), 200, "[{\"name\":\"c:1\"}]");
    CU_ASSERT_EQUAL(ask(NULL, "/api/tags", NULL).status, 401);
    CU_ASSERT_EQUAL(gv_talk_get(world.nodes[0].metrics_port, "/api/tags"), 404);

    gv_engine_serve(&gv_fakes[0], "GET /api/tags", GV_ENGINE_HELD, "");
    gv_engine_serve(&gv_fakes[1], "GET /api/tags", 200, "no JSON");
    GV_ASSERT_REPLY(ask(CLIENT, "/api/tags", NULL), 200, TAGS("d:1"));
    gv_engine_serve(&gv_fakes[2], "GET /api/tags", 500, "");
    GV_ASSERT_REPLY(ask(CLIENT, "/api/tags", NULL), 502, "no engine has listed its models");
    gv_world_end(&world);
}

GV_VIRTUAL_SUITE("integration/dialects", GV_CASE(equal_hosts_of_one_engine_get_equal_shares),
                 GV_CASE(nodes_follow_what_sglang_changes_after_its_start),
                 GV_CASE(scores_of_texts_stay_an_array_except_from_sglang),
                 GV_CASE(requests_survive_a_broken_backend_and_an_overload),
                 GV_CASE(tei_errors_that_any_server_would_send_reach_the_client_and_eject_none),
                 GV_CASE(errors_of_any_status_bring_the_health_check_forward_at_a_bounded_rate),
                 GV_CASE(tei_servers_get_only_the_requests_for_their_model),
                 GV_CASE(tei_that_names_its_model_by_a_path_gets_other_names_from_aliases),
                 GV_CASE(an_alias_of_llamacpp_leads_to_the_servers_that_have_it),
                 GV_CASE(the_short_list_of_llamacpp_has_the_models_of_all_servers),
                 GV_CASE(one_model_with_aliases_takes_no_further_name),
                 GV_CASE(conversations_in_the_api_of_ollama_stay_on_their_host),
                 GV_CASE(the_lists_of_ollama_have_the_models_of_all_hosts))
