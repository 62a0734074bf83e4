/*
 * Command lines of SMG and vllm-router, with real engines behind them.
 */
#include "support/harness.h"

/* Send a prompt of its own in a session; `worker` is the one that answered. */
static void chat_in_session(struct gv_world_node *node, int session, int turn, char worker[64])
{
    char prompt[900];
    char headers[64];
    gv_world_prompt(prompt, sizeof prompt, session * 100 + turn);
    (void)snprintf(headers, sizeof headers, "X-Session-ID: s%d\r\n", session);
    struct gv_reply reply = gv_world_ask(node, "/v1/chat/completions", headers, prompt);
    CU_ASSERT_EQUAL(reply.status, 200);
    CU_ASSERT(gv_reply_header(&reply, "x-grapevine-worker", worker, 64));
}

static void check_sessions(const char *policy)
{
    const char *const flags[] = {"--policy", policy, "--decision-headers", NULL};
    struct gv_world_node *node = gv_world_start(&world, 4, flags);
    bool has_spread = false;
    char first[64] = "";
    for (int session = 0; session < 12; session++) {
        char home[64];
        chat_in_session(node, session, 0, home);
        for (int turn = 1; turn < 4; turn++) {
            char worker[64];
            chat_in_session(node, session, turn, worker);
            CU_ASSERT_STRING_EQUAL(worker, home);
        }
        has_spread = has_spread || (session > 0 && strcmp(home, first) != 0);
        (void)snprintf(first, sizeof first, "%s", home);
    }
    CU_ASSERT(has_spread);
    gv_world_end(&world);
}

static void sessions_of_vllm_router_keep_their_worker(void)
{
    check_sessions("consistent_hash");
    check_sessions("sticky_least_loaded");
}

static void the_key_for_workers_goes_before_that_of_clients(void)
{
    static const char *const engine[] = {"--worker-api-key", "for-engines", NULL};
    static const char *const flags[] = {"--api-key", "for-clients", "--worker-api-key",
                                        "for-engines", NULL};
    world.worker_flags = engine;
    struct gv_world_worker *worker = gv_world_add_worker(&world, "regular");
    struct gv_world_node *node = gv_world_add_node(&world, flags);
    CU_ASSERT_TRUE(gv_world_await_ready(&world));
    CU_ASSERT_EQUAL(gv_talk_status(node->port, "POST", "/v1/chat/completions",
                                   "Authorization: Bearer for-clients\r\n",
                                   "{\"messages\":[{\"role\":\"user\",\"content\":\"hello\"}]}"),
                    200);
    CU_ASSERT_TRUE(gv_world_was_sent(worker, "[\"Authorization\",\"Bearer for-engines\"]"));
    CU_ASSERT_FALSE(gv_world_was_sent(worker, "for-clients"));
    world.worker_flags = NULL;
    gv_world_end(&world);
}

static void loads_have_the_forms_of_old_and_new_smg(void)
{
    struct gv_world_node *node = gv_world_start(&world, 2, NULL);
    CU_ASSERT_TRUE(gv_talk_answers(node->port, "/get_loads", 200,
                                   "{\"workers\":[{\"worker\":\"http://127.0.0.1:"));
    CU_ASSERT_TRUE(gv_talk_answers(node->port, "/get_loads", 200,
                                   "\"dp_rank_count\":2,\"loads\":[{\"worker\":"));
    CU_ASSERT_TRUE(
        gv_talk_answers(node->port, "/get_loads", 200, "\"aggregate\":{\"total_running_reqs\":0,"));
    gv_world_end(&world);
}

static void metrics_of_all_engines_are_on_one_page(void)
{
    struct gv_world_node *node = gv_world_start(&world, 2, NULL);
    for (size_t i = 0; i < 2; i++) {
        char label[128];
        (void)snprintf(label, sizeof label, "{worker_addr=\"%s\"", world.workers[i].url);
        CU_ASSERT_TRUE(gv_talk_answers(node->port, "/engine_metrics", 200, label));
    }
    gv_process_kill(&world.workers[0].process);
    CU_ASSERT_TRUE(gv_talk_answers(node->port, "/engine_metrics", 200, world.workers[1].url));
    gv_process_kill(&world.workers[1].process);
    CU_ASSERT_TRUE(gv_talk_answers(node->port, "/engine_metrics", 500, "No "));
    gv_world_end(&world);
}

/* An engine without a path for health checks. */
static void without_health_checks_workers_count_as_ready(void)
{
    static const char *const flags[] = {"--disable-health-check", "--health-check-endpoint",
                                        "/none", NULL};
    struct gv_world_node *node = gv_world_start(&world, 1, flags);
    char worker[64];
    CU_ASSERT_EQUAL(gv_world_chat(node, "hello", worker, sizeof worker), 200);
    gv_world_end(&world);
}

static char file_path[300];

static void workers_of_a_file_follow_its_changes(void)
{
    const char *const flags[] = {"--discovery-provider", "file", "--discovery-file", file_path,
                                 NULL};
    char text[400];
    (void)snprintf(file_path, sizeof file_path, "%s/workers.json", gv_test_folder());
    struct gv_world_node *node = gv_world_add_node(&world, flags);
    const char *one = gv_world_add_worker(&world, "regular")->url;
    const char *two = gv_world_add_worker(&world, "regular")->url;
    (void)snprintf(text, sizeof text, "{\"version\":1,\"workers\":[{\"url\":\"%s\"}]}", one);
    gv_test_replace(file_path, text);
    GV_AWAIT(gv_talk_says(node->port, "/readiness", "\"healthy_workers\":1,\"total_workers\":1"));
    (void)snprintf(text, sizeof text, "{\"workers\":[{\"url\":\"%s\"},{\"url\":\"%s/\"}]}", two,
                   one);
    gv_test_replace(file_path, text);
    GV_AWAIT(gv_talk_says(node->port, "/readiness", "\"healthy_workers\":2,\"total_workers\":2"));
    gv_test_replace(file_path, "{\"workers\":["); /* half written: nothing changes */
    CU_ASSERT_TRUE(gv_process_await(&node->process, "near end of file", NULL, 0));
    GV_AWAIT(gv_talk_says(node->port, "/readiness", "\"total_workers\":2"));
    (void)snprintf(text, sizeof text, "{\"workers\":[{\"url\":\"%s\"}]}", two);
    gv_test_replace(file_path, text);
    GV_AWAIT(gv_talk_says(node->port, "/readiness", "\"healthy_workers\":1,\"total_workers\":1"));
    CU_ASSERT_TRUE(gv_talk_answers(node->port, "/workers", 200, two));
    gv_world_end(&world);
}

/* Start a router with these flags (NULL-terminated) and nothing else but free ports of loopback. */
static struct gv_world_node *start_router(const char *name, const char *const *flags)
{
    const char *const *common = ARGS("launch", "--host", "127.0.0.1", "--port", "0",
                                     "--prometheus-host", "127.0.0.1", "--prometheus-port", "0");
    struct gv_world_node *node = &world.nodes[world.node_count++];
    (void)snprintf(node->name, sizeof node->name, "%s", name);
    CU_ASSERT_TRUE_FATAL(gv_world_launch(node, common, flags));
    return node;
}

/* SMG's manual: the second router is told of no engine, but of the first router. */
static void routers_of_smgs_mesh_lines_share_their_workers(void)
{
    const char *one = gv_world_add_worker(&world, "regular")->url;
    const char *two = gv_world_add_worker(&world, "regular")->url;
    const char *const first[] = {"--enable-mesh",
                                 "--mesh-server-name",
                                 "router-1",
                                 "--mesh-advertise-host",
                                 "127.0.0.1",
                                 "--mesh-port",
                                 "0",
                                 "--worker-urls",
                                 one,
                                 two,
                                 "--policy",
                                 "cache_aware",
                                 NULL};
    char peer[32];
    (void)snprintf(peer, sizeof peer, "127.0.0.1:%u", start_router("first", first)->mesh_port);
    const char *const second[] = {"--enable-mesh",
                                  "--mesh-server-name",
                                  "router-2",
                                  "--mesh-advertise-host",
                                  "127.0.0.1",
                                  "--mesh-port",
                                  "0",
                                  "--mesh-peer-urls",
                                  peer,
                                  NULL};
    struct gv_world_node *node = start_router("second", second);
    CU_ASSERT_TRUE(gv_world_await_ready(&world));
    char worker[64];
    CU_ASSERT_EQUAL(gv_world_chat(node, "hello", worker, sizeof worker), 200);
    gv_world_end(&world);
}

/* The manual of sglang-router: a prefill worker with its bootstrap port, two decode workers. */
static void pairs_of_sglang_routers_lines_answer(void)
{
    const struct gv_world_worker *prefill = gv_world_add_worker(&world, "prefill");
    const struct gv_world_worker *decode = gv_world_add_worker(&world, "decode");
    const struct gv_world_worker *other = gv_world_add_worker(&world, "decode");
    char port[8];
    (void)snprintf(port, sizeof port, "%u", (unsigned)prefill->bootstrap_port);
    const char *const flags[] = {
        "--pd-disaggregation", "--prefill",   prefill->url,      port,           "--decode",
        decode->url,           "--decode",    other->url,        "--policy",     "cache_aware",
        "--prefill-policy",    "cache_aware", "--decode-policy", "power_of_two", NULL};
    struct gv_world_node *node = start_router("pairs", flags);
    CU_ASSERT_TRUE(gv_world_await_ready(&world));
    char worker[64];
    CU_ASSERT_EQUAL(gv_world_chat(node, "hello", worker, sizeof worker), 200);
    gv_world_end(&world);
}

GV_SUITE("other_routers", GV_CASE(routers_of_smgs_mesh_lines_share_their_workers),
         GV_CASE(pairs_of_sglang_routers_lines_answer),
         GV_CASE(sessions_of_vllm_router_keep_their_worker),
         GV_CASE(the_key_for_workers_goes_before_that_of_clients),
         GV_CASE(loads_have_the_forms_of_old_and_new_smg),
         GV_CASE(metrics_of_all_engines_are_on_one_page),
         GV_CASE(without_health_checks_workers_count_as_ready),
         GV_CASE(workers_of_a_file_follow_its_changes))
