/*
 * test_servable.c - a worker gets only what it can serve: its models as they are now, what fits its
 * context, and nothing while it sleeps.
 */
#include "routes_fixture.h"

/* ---- models ---- */

static void engine_whose_list_of_models_fails_gets_no_chats_of_another_model(void)
{
    add_engine(MODELS("a", "vllm"));
    add_engine(MODELS("b", "vllm"));
    struct gv_fake *third = add_engine(NULL);
    gv_engine_serve(third, "GET /v1/models", 500, "{}");
    struct gv_world_node *node = ROUTER(OFTEN);
    GV_AWAIT(gv_world_healthy(node) >= 2 && !shows(node, third, "\"status\":\"pending\""));
    CU_ASSERT_EQUAL(share_of(node, third, "a", 9), 0);
    CU_ASSERT_EQUAL(share_of(node, third, "b", 9), 0);
    GV_AWAIT(gv_process_has_said(&node->process, "/v1/models fails"));
    gv_engine_serve(third, "GET /v1/models", 200, MODELS("b", "vllm"));
    GV_AWAIT(shows(node, third, "\"model_id\":\"b\"") && is_ready(node, third));
    CU_ASSERT_EQUAL(share_of(node, third, "a", 9), 0);
    CU_ASSERT_EQUAL(share_of(node, third, "b", 9), 3);
    gv_world_end(&world);
}

static void engine_without_a_list_gets_only_the_models_that_no_other_lists(void)
{
    struct gv_fake *chats = add_engine(MODELS("a", "sglang"));
    struct gv_fake *embeddings = add_engine(NULL);
    struct gv_world_node *node = ROUTER(SELDOM);
    GV_AWAIT(all_are_ready(node));
    CU_ASSERT_EQUAL(share_of(node, embeddings, "a", 9), 0);
    CU_ASSERT_EQUAL(share_of(node, embeddings, "a:adapter", 9), 0);
    CU_ASSERT_EQUAL(share_of(node, embeddings, "", 9), 0);
    CU_ASSERT_EQUAL(share_of(node, embeddings, "e5", 9), 6);
    CU_ASSERT_TRUE(gv_talk_says(node->port, "/workers", "lists no models"));
    CU_ASSERT_TRUE(explains(node, "a", 9, "other workers list this one"));
    CU_ASSERT_EQUAL(gv_world_remove_worker(node, chats->url), 202);
    GV_AWAIT(!shows(node, chats, "status"));
    CU_ASSERT_EQUAL(chat(node, "a", 9), 503);
    gv_world_end(&world);
}

/* The next health check is an hour away. */
static void only_engine_serves_without_a_list_and_is_asked_until_it_has_one(void)
{
    struct gv_fake *engine = add_engine(NULL);
    gv_engine_serve(engine, "GET /v1/models", 500, "{}");
    struct gv_world_node *node = ROUTER(SELDOM);
    GV_AWAIT(all_are_ready(node));
    CU_ASSERT_EQUAL(share_of(node, engine, "a", 9), 6);
    gv_engine_serve(engine, "GET /v1/models", 200, MODELS("a", "vllm"));
    GV_AWAIT(shows(node, engine, "\"model_id\":\"a\"") && shows(node, engine, "\"reason\":\"\""));
    gv_world_end(&world);
}

/* ---- the context ---- */

#define WITH_CONTEXT(tokens)                                                                       \
    "{\"data\":[{\"id\":\"a\",\"owned_by\":\"vllm\",\"max_model_len\":" #tokens "}]}"

static void long_prompts_go_to_the_longer_context_and_are_never_refused(void)
{
    struct gv_fake *shorter = add_engine(WITH_CONTEXT(4096));
    struct gv_fake *longer = add_engine(WITH_CONTEXT(16384));
    struct gv_world_node *node = ROUTER(OFTEN);
    GV_AWAIT(all_are_ready(node));
    CU_ASSERT_EQUAL(share_of(node, shorter, "a", 4000), 3);
    CU_ASSERT_EQUAL(share_of(node, shorter, "a", 40000), 0);
    CU_ASSERT_EQUAL(share_of(node, longer, "a", 90000), 6); /* too long for both */
    CU_ASSERT_TRUE_FATAL(gv_talk_says(node->port, "/workers", "\"context_tokens\":4096"));
    CU_ASSERT_TRUE(explains(node, "a", 40000, "its context has 4096 tokens"));
    gv_engine_serve(shorter, "GET /v1/models", 200, WITH_CONTEXT(32768));
    GV_AWAIT(shows(node, shorter, "\"context_tokens\":32768"));
    CU_ASSERT_EQUAL(share_of(node, shorter, "a", 90000), 6);
    gv_world_end(&world);
}

/* ---- sleep ---- */

#define GAUGE(awake)                                                                               \
    "vllm:num_requests_running{engine=\"0\"} "                                                     \
    "0\nvllm:engine_sleep_state{engine=\"0\",sleep_state=\"discard_all\"} "                        \
    "0.0\nvllm:engine_sleep_state{engine=\"0\",sleep_state=\"awake\"} " #awake "\n"
#define SLEEPING(is) "{\"is_sleeping\":" #is "}"

/* Only the first node asks for loads, and the next health checks are an hour away. */
static void all_nodes_avoid_an_engine_whose_gauge_says_asleep(void)
{
    add_engine(MODELS("a", "vllm"));
    struct gv_fake *sleeper = add_engine(MODELS("a", "vllm"));
    gv_engine_serve(sleeper, "GET /metrics", 200, GAUGE(1.0));
    struct gv_world_node *nodes[] = {ROUTER(SELDOM, "--load-monitor-interval", "0.1"),
                                     ROUTER(SELDOM, "--load-monitor-interval", "0")};
    GV_AWAIT(all_are_ready(nodes[0]) && all_are_ready(nodes[1]));
    gv_engine_serve(sleeper, "GET /metrics", 200, GAUGE(0.0));
    for (int i = 0; i < 2; i++) {
        GV_AWAIT(shows(nodes[i], sleeper, "asleep"));
        CU_ASSERT_EQUAL(share_of(nodes[i], sleeper, "a", 9), 0);
        CU_ASSERT_TRUE(explains(nodes[i], "a", 9, "not_ready: asleep"));
    }
    gv_world_end(&world);
}

/* A pause leaves the gauge at 1, and a level 0 sleep that /resume ends leaves it at 0. */
static void paused_engine_gets_nothing_even_in_panic_mode_until_it_resumes(void)
{
    struct gv_fake *engine = add_engine(MODELS("a", "vllm"));
    gv_engine_serve(engine, "GET /metrics", 200, GAUGE(1.0));
    gv_engine_serve(engine, "GET /is_sleeping", 200, SLEEPING(false));
    struct gv_world_node *node = ROUTER(OFTEN, "--disable-retries");
    GV_AWAIT(all_are_ready(node));
    gv_engine_serve(engine, "GET /is_sleeping", 200, SLEEPING(true));
    GV_AWAIT(shows(node, engine, "asleep or paused"));
    CU_ASSERT_TRUE(explains(node, "a", 9, "\"reason\":\"worker\""));
    int waiting = gv_talk_post(node->port, "/v1/chat/completions", chat_body("a", 9));
    GV_AWAIT(gv_talk_says(node->port, "/metrics", "class=\"default\",reason=\"worker\"} 1"));
    CU_ASSERT_EQUAL(gv_engine_count(engine, CHAT_ROUTE), 0);
    GV_AWAIT(gv_process_has_said(&node->process, "worker.forgotten"));
    gv_engine_serve(engine, "GET /metrics", 200, GAUGE(0.0));
    gv_engine_serve(engine, "GET /is_sleeping", 200, SLEEPING(false));
    CU_ASSERT_EQUAL(gv_talk_read_status(waiting), 200);
    CU_ASSERT_EQUAL(chat(node, "a", 9), 200);
    gv_world_end(&world);
}

/* Neither a health check nor a poll would notice the pause. */
static void request_that_waits_at_a_paused_engine_moves_to_another(void)
{
    struct gv_fake *awake = add_engine(MODELS("a", "vllm"));
    struct gv_fake *paused = add_engine(MODELS("a", "vllm"));
    gv_engine_serve(paused, "GET /is_sleeping", 200, SLEEPING(false));
    struct gv_world_node *node = ROUTER(SELDOM, "--load-monitor-interval", "0");
    GV_AWAIT(all_are_ready(node));
    gv_engine_serve(paused, "GET /is_sleeping", 200, SLEEPING(true));
    gv_engine_serve(paused, CHAT_ROUTE, GV_ENGINE_HELD, "");
    CU_ASSERT_EQUAL(share_of(node, awake, "a", 9), 6);
    CU_ASSERT_EQUAL(gv_engine_count(paused, CHAT_ROUTE), 1);
    gv_world_end(&world);
}

/* /slots and /metrics count as work there. */
static void llamacpp_is_asked_for_its_load_only_while_it_has_requests(void)
{
    struct gv_fake *engine = add_engine(MODELS("a", "llamacpp"));
    gv_engine_serve(
        engine, "GET /props", 200,
        "{\"default_generation_settings\":{\"n_ctx\":1024},\"total_slots\":4,\"is_sleeping\":"
        "true}");
    gv_engine_serve(engine, "GET /slots", 200, "[{\"is_processing\":false}]");
    gv_engine_serve(engine, "GET /metrics", 501, "");
    struct gv_world_node *node = ROUTER(OFTEN, "--load-monitor-interval", "0.05");
    GV_AWAIT(all_are_ready(node) && gv_engine_count(engine, "GET /props") >= 3);
    CU_ASSERT_EQUAL(gv_engine_count(engine, "GET /slots") + gv_engine_count(engine, "GET /metrics"),
                    0);
    gv_engine_serve(engine, CHAT_ROUTE, GV_ENGINE_HELD, "");
    int fd = gv_talk_post(node->port, "/v1/chat/completions", chat_body("a", 9));
    GV_AWAIT_THAT(gv_engine_count(engine, "GET /slots"), >, 0);
    gv_engine_serve(engine, CHAT_ROUTE, 200, "{}");
    CU_ASSERT_EQUAL(gv_talk_read_status(fd), 200);
    gv_world_end(&world);
}

GV_SUITE("integration/servable",
         GV_CASE(engine_whose_list_of_models_fails_gets_no_chats_of_another_model),
         GV_CASE(engine_without_a_list_gets_only_the_models_that_no_other_lists),
         GV_CASE(only_engine_serves_without_a_list_and_is_asked_until_it_has_one),
         GV_CASE(long_prompts_go_to_the_longer_context_and_are_never_refused),
         GV_CASE(all_nodes_avoid_an_engine_whose_gauge_says_asleep),
         GV_CASE(paused_engine_gets_nothing_even_in_panic_mode_until_it_resumes),
         GV_CASE(request_that_waits_at_a_paused_engine_moves_to_another),
         GV_CASE(llamacpp_is_asked_for_its_load_only_while_it_has_requests))
