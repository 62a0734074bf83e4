/*
 * test_engine_ways.c - what single kinds of engines do in a way of their own: long and late
 * answers, names of ranks and models, a missing /health, a second key.
 */
#include "routes_fixture.h"

#include "grapevine/upstream/http_call.h"

/* ---- vLLM ---- */

/* The metrics of `rank_count` ranks in exactly `bytes`. As in vLLM, their sizes come last. */
static char *make_metrics(int rank_count, size_t bytes)
{
    char end[65536];
    size_t len = 0;
    for (int rank = 0; rank < rank_count; rank++) {
        len += (size_t)snprintf(
            end + len, sizeof end - len,
            "\nvllm:cache_config_info{engine=\"%d\",kv_cache_size_tokens=\"1000\"} 1", rank);
    }
    char *text = malloc(bytes + 1);
    memset(text, '#', bytes);
    memcpy(text + bytes - len, end, len + 1);
    return text;
}

static void metrics_are_read_up_to_the_limits_and_more_is_reported(void)
{
    char *metrics[] = {make_metrics(512, GV_HTTP_CALL_BODY_MAX),
                       make_metrics(1, GV_HTTP_CALL_BODY_MAX + 1), make_metrics(513, 90000)};
    for (int i = 0; i < 3; i++) {
        gv_engine_serve(add_engine(MODELS("a", "vllm")), "GET /metrics", 200, metrics[i]);
    }
    struct gv_world_node *node = ROUTER(SELDOM, "--health-check-timeout-secs", "60",
                                        "--load-monitor-interval", "0", "--policy", "prefix_cost");
    GV_AWAIT(all_are_ready(node));
    CU_ASSERT_TRUE(shows(node, &gv_fakes[0], "\"capacity_tokens\":512000,"));
    CU_ASSERT_TRUE(shows(node, &gv_fakes[0], "\"reason\":\"\""));
    CU_ASSERT_TRUE(shows(node, &gv_fakes[1], "/metrics is above 16 MiB"));
    CU_ASSERT_TRUE(shows(node, &gv_fakes[2], "more than 512 ranks"));
    CU_ASSERT_TRUE(shows(node, &gv_fakes[2], "\"capacity_tokens\":513000,"));
    GV_AWAIT(gv_process_has_said(&node->process, "routing=limit ranks=513"));
    GV_AWAIT(gv_process_has_said(&node->process, "routing=on ranks=512"));
    GV_AWAIT(gv_process_has_said(&node->process, "worker.beyond_limit"));
    gv_world_end(&world);
    for (int i = 0; i < 3; i++) {
        free(metrics[i]);
    }
}

/* vLLM has a series for each ordered list of adapters that has ever had requests. */
static void metrics_are_read_however_many_lists_of_adapters_they_have(void)
{
    static const char list[] = "vllm:lora_requests_info{max_lora=\"4\",running_lora_adapters=\""
                               "%0400d\",waiting_lora_adapters=\"\"} %d\n";
    char *metrics = malloc(GV_HTTP_CALL_BODY_MAX + 4096);
    size_t len = (size_t)sprintf(metrics, "vllm:num_requests_running{engine=\"0\"} 7\n");
    for (int i = 0; len <= GV_HTTP_CALL_BODY_MAX; i++) {
        len += (size_t)sprintf(metrics + len, list, i, i == 777 ? 2000000000 : i);
    }
    sprintf(metrics + len,
            "vllm:cache_config_info{engine=\"0\",kv_cache_size_tokens=\"1000\"} 1\n");
    struct gv_fake *engine = add_engine(MODELS("a", "vllm"));
    gv_engine_serve(engine, "GET /metrics", 200, metrics);
    struct gv_world_node *node = ROUTER(SELDOM, "--health-check-timeout-secs", "60");
    GV_AWAIT(all_are_ready(node));
    CU_ASSERT_TRUE(shows(node, engine, "\"capacity_tokens\":1000,"));
    CU_ASSERT_TRUE(shows(node, engine, "\"reason\":\"\""));
    GV_AWAIT(
        gv_talk_says(node->metrics_port, "/metrics", "gv_engine_polls_total{outcome=\"good\"}"));
    struct gv_reply merged = gv_talk_ask(node->metrics_port, "GET", "/engine_metrics", NULL, NULL);
    CU_ASSERT_EQUAL(gv_test_count(merged.body, "lora_requests_info{"), 1);
    CU_ASSERT_EQUAL(gv_test_count(merged.body, "000777\""), 1);
    gv_world_end(&world);
    free(metrics);
}

/* ---- SGLang ---- */

#define LOADS "GET /v1/loads?include=core,queues,memory"

static void rank_is_named_as_new_and_old_sglang_read_it(void)
{
    struct gv_fake *engine = add_engine(MODELS("a", "sglang"));
    gv_engine_serve(engine, "GET /server_info", 200, "{\"dp_size\":2}");
    struct gv_world_node *node = ROUTER(SELDOM, "--dp-aware", "--load-monitor-interval", "0");
    GV_AWAIT_THAT(gv_world_healthy(node), ==, 2);
    gv_engine_serve(engine, "POST /generate", GV_ENGINE_HELD, "");
    int fd = gv_talk_post(node->port, "/generate", "{\"text\":\"hello\"}");
    GV_AWAIT_THAT(gv_engine_count(engine, "POST /generate"), ==, 1);
    char new_name[8];
    char old_name[8];
    gv_fake_number(engine, "\"routed_dp_rank\":", new_name, sizeof new_name);
    gv_fake_number(engine, "\"data_parallel_rank\":", old_name, sizeof old_name);
    CU_ASSERT_STRING_NOT_EQUAL(new_name, "");
    CU_ASSERT_STRING_EQUAL(new_name, old_name);
    close(fd);
    gv_world_end(&world);
}

static void load_and_metrics_may_take_as_long_as_a_health_check(void)
{
    struct gv_fake *engine = add_engine(MODELS("a", "sglang"));
    gv_engine_serve(engine, LOADS, GV_ENGINE_HELD, "");
    struct gv_world_node *node = ROUTER(SELDOM, "--health-check-timeout-secs", "3600");
    GV_AWAIT_THAT(gv_engine_count(engine, LOADS), ==, 1);
    GV_AWAIT(all_are_ready(node));
    gv_engine_serve(engine, "GET /metrics", GV_ENGINE_HELD, "");
    int scrape = gv_talk_connect(node->metrics_port);
    CU_ASSERT_TRUE(
        gv_talk_send_text(scrape, "GET /engine_metrics HTTP/1.1\r\nHost: localhost\r\n\r\n"));
    gv_test_outlast_ms(6000);
    CU_ASSERT_FALSE(gv_talk_says(node->metrics_port, "/metrics", "gv_engine_polls_total{"));
    gv_engine_serve(engine, "GET /metrics", 200, "sglang:late 3\n");
    CU_ASSERT_EQUAL(gv_test_count(gv_talk_finish(scrape).body, "sglang_late{"), 1);
    gv_engine_serve(engine, LOADS, 200, "{\"loads\":[{\"num_running_reqs\":7}]}");
    GV_AWAIT(shows(node, engine, "\"running\":7"));
    gv_world_end(&world);
}

/* No timeout would end the wait for it. The second engine turns out to have another role. */
static void late_server_info_delays_neither_readiness_nor_loads_and_is_applied(void)
{
    struct gv_fake *busy = add_engine(MODELS("a", "sglang"));
    struct gv_fake *prefill = add_engine(MODELS("a", "sglang"));
    gv_engine_serve(busy, "GET /server_info", GV_ENGINE_HELD, "");
    gv_engine_serve(prefill, "GET /server_info", GV_ENGINE_HELD, "");
    gv_engine_serve(busy, LOADS, 200, "{\"loads\":[{\"num_running_reqs\":7}]}");
    struct gv_world_node *node = ROUTER(OFTEN, "--health-check-timeout-secs", "3600");
    GV_AWAIT(all_are_ready(node) && shows(node, busy, "\"running\":7") &&
             gv_engine_count(busy, "GET /health") >= 3);
    CU_ASSERT_EQUAL(gv_engine_count(busy, "GET /server_info"), 1);
    gv_engine_serve(busy, "GET /health", GV_ENGINE_HELD,
                    ""); /* so no later round can bring the answer */
    gv_engine_serve(busy, "GET /server_info", 200,
                    "{\"max_total_num_tokens\":70,\"max_req_input_len\":64}");
    gv_engine_serve(prefill, "GET /server_info", 200, "{\"disaggregation_mode\":\"prefill\"}");
    GV_AWAIT(shows(node, busy, "\"capacity_tokens\":70,") &&
             shows(node, busy, "\"context_tokens\":64,"));
    GV_AWAIT(shows(node, prefill, "its metadata say prefill"));
    gv_world_end(&world);
}

static struct gv_reply ask_flush(struct gv_world_node *node)
{
    return gv_talk_ask(node->port, "POST", "/flush_cache?timeout=30", NULL, "");
}

static void flush_keeps_its_query_and_the_reason_of_the_engine(void)
{
    struct gv_fake *engine = add_engine(MODELS("a", "sglang"));
    gv_engine_serve(engine, "POST /flush_cache?timeout=30", 400,
                    "Timed out waiting for idle state.");
    struct gv_world_node *node = ROUTER(SELDOM);
    GV_AWAIT(all_are_ready(node));
    struct gv_reply reply = ask_flush(node);
    GV_ASSERT_REPLY(reply, 206, "Timed out waiting for idle state.");
    gv_engine_serve_with_key(engine, "POST /flush_cache?timeout=30", 200, "", "admin");
    reply = ask_flush(node);
    GV_ASSERT_REPLY(reply, 206, "set --worker-admin-api-key");
    gv_world_end(&world);
}

static int flush(struct gv_world_node *node)
{
    return gv_talk_status(node->port, "POST", "/flush_cache", NULL, "");
}

/* The second engine has one key for everything. */
static void admin_routes_get_the_second_key_and_a_reload_changes_it(void)
{
    struct gv_fake *engine = add_engine(MODELS("a", "sglang"));
    struct gv_fake *plain = add_engine(MODELS("b", "vllm"));
    const char *file = gv_test_file("admin.key", "first-secret\n");
    gv_engine_serve_with_key(engine, CHAT_ROUTE, 200, "{}", "usual");
    gv_engine_serve_with_key(engine, "POST /flush_cache", 200, "", "first-secret");
    gv_engine_serve_with_key(engine, "POST /load_lora_adapter?model=a", 200, "{}", "first-secret");
    gv_engine_serve_with_key(engine, "POST /abort_request", 200, "", "first-secret");
    gv_engine_serve_with_key(plain, "POST /flush_cache", 200, "", "usual");
    struct gv_world_node *node = ROUTER(SELDOM, "--abort-requests", "--worker-api-key", "usual",
                                        "--worker-admin-api-key-file", file);
    GV_AWAIT(all_are_ready(node));
    CU_ASSERT_EQUAL(chat(node, "a", 9), 200);
    CU_ASSERT_EQUAL(flush(node), 200);
    CU_ASSERT_EQUAL(gv_talk_status(node->port, "POST", "/load_lora_adapter?model=a", NULL, "{}"),
                    200);
    gv_engine_serve(engine, CHAT_ROUTE, GV_ENGINE_HELD, "");
    int fd = gv_talk_post(node->port, "/v1/chat/completions", chat_body("a", 9));
    GV_AWAIT_THAT(gv_engine_count(engine, CHAT_ROUTE), ==, 2);
    gv_talk_reset(fd);
    GV_AWAIT(gv_world_has_metric(node, "gv_engine_aborts_total{outcome=\"good\"} 1"));

    gv_engine_serve_with_key(engine, "POST /flush_cache", 200, "", "second-secret");
    CU_ASSERT_EQUAL(flush(node), 206);
    gv_test_replace(file, "second-secret\n");
    gv_process_signal(&node->process, SIGHUP);
    GV_AWAIT_THAT(flush(node), ==, 200);
    CU_ASSERT_FALSE(gv_process_has_said(&node->process, "-secret"));
    CU_ASSERT_FALSE(gv_talk_says(node->port, "/grapevine/v1/config", "-secret"));
    gv_world_end(&world);
}

/* ---- Ollama ---- */

/* The second server answers 404 to say that it wants no requests. */
static int show_model(const struct gv_world_node *node, const char *body)
{
    return gv_talk_finish(gv_talk_post(node->port, "/api/show", body)).status;
}

static void ollama_describes_a_model_however_it_is_named(void)
{
    struct gv_fake *hosts[] = {add_engine(MODELS("tiny:latest", "me")),
                               add_engine(MODELS("big:7b", "me"))};
    for (int i = 0; i < 2; i++) {
        gv_engine_serve(hosts[i], "GET /api/version", 200, "{\"version\":\"0.24.0\"}");
        gv_engine_serve(hosts[i], "POST /api/show", 200, "{}");
    }
    struct gv_world_node *node = ROUTER(OFTEN, "--model-alias", "small=tiny:latest");
    GV_AWAIT(all_are_ready(node) && shows(node, hosts[0], "\"runtime_type\":\"ollama\""));
    CU_ASSERT_EQUAL(gv_talk_get_with_key(node->port, "/v1/models/tiny", NULL), 200);
    CU_ASSERT_EQUAL(gv_talk_get_with_key(node->port, "/v1/models/big", NULL), 404);
    CU_ASSERT_EQUAL(show_model(node, "{\"name\":\"tiny\"}"), 200);
    CU_ASSERT_EQUAL(show_model(node, " { \"name\" : \"sm\\u0061ll\", \"options\": {} }\n"), 200);
    CU_ASSERT_EQUAL(show_model(node, "{\"model\":\"\",\"name\":\"tiny\"}"), 200);
    CU_ASSERT_EQUAL(show_model(node, "{\"model\":\"tiny\",\"name\":\"big:7b\"}"), 200);
    CU_ASSERT_EQUAL(show_model(node, "{\"name\":\"absent\"}"), 404);
    CU_ASSERT_EQUAL(show_model(node, "{\"name\":1}"), 400);
    CU_ASSERT_EQUAL(show_model(node, "{\"name\":\"tiny\""), 400);
    CU_ASSERT_EQUAL(gv_engine_count(hosts[0], "POST /api/show"), 4);
    CU_ASSERT_EQUAL(gv_engine_count(hosts[1], "POST /api/show"), 0);
    gv_world_end(&world);
}

static void ollama_is_ready_without_health_and_takes_its_short_names(void)
{
    struct gv_fake *ollama = add_engine("{\"data\":[{\"id\":\"tiny:latest\",\"owned_by\":\"me\"},{"
                                        "\"id\":\"big:7b\",\"owned_by\":\"me\"}]}");
    struct gv_fake *other = add_engine(MODELS("a", "other"));
    gv_engine_serve(ollama, "GET /health", 404, "404 page not found");
    gv_engine_serve(ollama, "GET /api/version", 200, "{\"version\":\"0.24.0\"}");
    gv_engine_serve(other, "GET /health", 404, "");
    struct gv_world_node *node = ROUTER(OFTEN, "--health-failure-threshold", "1");
    GV_AWAIT(is_ready(node, ollama) && shows(node, other, "health probe: status 404"));
    CU_ASSERT_TRUE(shows(node, ollama, "\"runtime_type\":\"ollama\""));
    CU_ASSERT_EQUAL(gv_world_remove_worker(node, other->url), 202);
    GV_AWAIT(!shows(node, other, "status"));
    CU_ASSERT_EQUAL(chat(node, "tiny:latest", 9), 200);
    CU_ASSERT_EQUAL(chat(node, "tiny", 9), 200);
    CU_ASSERT_EQUAL(chat(node, "BIG:7B", 9), 200);
    CU_ASSERT_EQUAL(chat(node, "big", 9), 404);
    CU_ASSERT_EQUAL(chat(node, "tin", 9), 404);
    CU_ASSERT_TRUE(explains(node, "tiny", 9, "regular::tiny:latest"));
    gv_world_end(&world);
}

/* ---- Dynamo ---- */

static void frontend_of_dynamo_is_told_from_sglang_and_serves_while_it_has_models(void)
{
    struct gv_fake *dynamo = add_engine(MODELS("a", "nvidia"));
    struct gv_fake *sglang = add_engine(MODELS("b", "nvidia"));
    gv_engine_serve(dynamo, "GET /metrics", 200,
                    "dynamo_frontend_inflight_requests{model=\"a\"} 3\n");
    gv_engine_serve(sglang, "GET /server_info", 200, "{\"tp_size\":1}");
    struct gv_world_node *node = ROUTER(OFTEN, "--abort-requests", "--disable-retries");
    GV_AWAIT(all_are_ready(node));
    CU_ASSERT_TRUE_FATAL(shows(node, dynamo, "\"runtime_type\":\"dynamo\""));
    CU_ASSERT_TRUE(shows(node, sglang, "\"runtime_type\":\"sglang\""));
    GV_AWAIT(shows(node, dynamo, "\"running\":3"));
    gv_engine_serve(dynamo, "GET /v1/models", 200, "{\"data\":[]}");
    GV_AWAIT(shows(node, dynamo, "its engine has no model"));
    CU_ASSERT_EQUAL(chat(node, "a", 9), 503);
    gv_engine_serve(dynamo, "GET /v1/models", 200, MODELS("a", "nvidia"));
    GV_AWAIT(is_ready(node, dynamo));
    CU_ASSERT_EQUAL(chat(node, "a", 9), 200);
    gv_world_end(&world);
}

static void capacity_of_dynamo_is_known_after_the_first_check(void)
{
    struct gv_fake *dynamo = add_engine(MODELS("a", "nvidia"));
    gv_engine_serve(dynamo, "GET /metrics", 200,
                    "dynamo_frontend_model_kv_cache_block_size{model=\"a\"} 64\n"
                    "dynamo_frontend_model_total_kv_blocks{model=\"a\"} 100\n");
    gv_engine_serve(dynamo, "GET /v1/models/a/ready", 200, "{\"namespaces\":{\"own\":{}}}");
    gv_engine_serve(
        dynamo, "GET /health", 200,
        "{\"instances\":[{\"endpoint\":\"worker_kv_query_source_1\",\"namespace\":\"own\"},"
        "{\"endpoint\":\"worker_kv_query_source_2\",\"namespace\":\"other\"}]}");
    struct gv_world_node *node = ROUTER(SELDOM);
    GV_AWAIT(all_are_ready(node));
    CU_ASSERT_TRUE(shows(node, dynamo, "\"capacity_tokens\":6400,"));
    gv_world_end(&world);
}

GV_SUITE("integration/engine_ways", GV_CASE(metrics_are_read_up_to_the_limits_and_more_is_reported),
         GV_CASE(metrics_are_read_however_many_lists_of_adapters_they_have),
         GV_CASE(load_and_metrics_may_take_as_long_as_a_health_check),
         GV_CASE(rank_is_named_as_new_and_old_sglang_read_it),
         GV_CASE(late_server_info_delays_neither_readiness_nor_loads_and_is_applied),
         GV_CASE(flush_keeps_its_query_and_the_reason_of_the_engine),
         GV_CASE(admin_routes_get_the_second_key_and_a_reload_changes_it),
         GV_CASE(ollama_describes_a_model_however_it_is_named),
         GV_CASE(ollama_is_ready_without_health_and_takes_its_short_names),
         GV_CASE(capacity_of_dynamo_is_known_after_the_first_check),
         GV_CASE(frontend_of_dynamo_is_told_from_sglang_and_serves_while_it_has_models))
