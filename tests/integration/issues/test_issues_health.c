/*
 * test_issues_health.c - problems that users of LLM routers have reported when workers and
 * routers stop, start and return: dead workers that are chosen, running ones that are not, good
 * health without capacity, restarts that break requests. The comments name the public issue.
 */
#include "support/harness.h"

static const char *const watchful[] = {"--health-check-interval-secs", "0.1",
                                       "--health-failure-threshold", "2", NULL};

/* sglang#12621: because of a wrong flag a router had no workers, and nothing said so. */
static void a_router_without_workers_is_not_ready_and_says_so(void)
{
    struct gv_world_node *node = gv_world_add_node(&world, NULL);
    CU_ASSERT_TRUE(gv_process_has_said(&node->process, "no workers were given"));
    CU_ASSERT_EQUAL(gv_talk_get(node->port, "/liveness"), 200);
    GV_AWAIT(gv_talk_answers(node->port, "/readiness", 503, "insufficient healthy workers"));
    struct gv_reply reply = gv_talk_finish(gv_world_send_chat(node, "anybody there?", false));
    GV_ASSERT_REPLY(reply, 503, "pool regular");
    GV_ASSERT_CONTAINS(reply.body, "0 of 0 workers");
    gv_world_end(&world);
}

/* vllm-project/router#279, production-stack#1091: requests failed for 22 hours while the router
 * reported good health. */
static void readiness_says_whether_a_request_can_be_routed_now(void)
{
    struct gv_world_node *node = gv_world_start(&world, 2, watchful);
    gv_process_kill(&world.workers[0].process);
    GV_AWAIT(gv_talk_answers(node->port, "/readiness", 200, "\"healthy_workers\":1"));
    CU_ASSERT_EQUAL(gv_world_chat_seed(node, 1, NULL), 200);
    gv_process_kill(&world.workers[1].process);
    GV_AWAIT(gv_talk_answers(node->port, "/readiness", 503, "insufficient healthy workers"));
    GV_AWAIT(
        gv_talk_answers(node->metrics_port, "/readiness", 503, "insufficient healthy workers"));
    CU_ASSERT_EQUAL(gv_talk_get(node->port, "/liveness"), 200);
    gv_world_restart_worker(&world, &world.workers[1]);
    GV_AWAIT(gv_talk_answers(node->port, "/readiness", 200, "\"healthy_workers\":1"));
    CU_ASSERT_EQUAL(gv_world_chat_seed(node, 1, NULL), 200);
    gv_world_end(&world);
}

/* vllm-project/aibrix#1351, router#174: no reason was given why no worker could be chosen, or why a
 * worker was not used. */
static void the_error_and_the_worker_list_have_the_reason(void)
{
    static const char *const flags[] = {"--health-check-interval-secs",
                                        "0.1",
                                        "--health-failure-threshold",
                                        "2",
                                        "--panic-requests-per-second",
                                        "0",
                                        NULL};
    struct gv_world_node *node = gv_world_start(&world, 2, flags);
    gv_world_fault(&world.workers[0], "{\"kind\":\"health_down\",\"count\":0,\"status\":500}");
    gv_process_kill(&world.workers[1].process);
    GV_AWAIT_THAT(gv_talk_get(node->port, "/readiness"), ==, 503);
    struct gv_reply reply = gv_talk_finish(gv_world_send_chat(node, "anybody there?", false));
    GV_ASSERT_REPLY(reply, 503, "pool regular, model 'mock-model': 2 of 2 workers, 2 not_ready");
    GV_AWAIT(gv_talk_answers(node->port, "/grapevine/v1/workers", 200, "health probe: status 500"));
    GV_AWAIT(gv_talk_answers(node->port, "/grapevine/v1/workers", 200, "health probe: connect"));
    gv_world_end(&world);
}

/* smg-project/smg#2468: a failed worker was never probed again, and did not come back after a
 * restart at the same address. */
static void a_restarted_worker_is_used_again_with_an_empty_cache(void)
{
    struct gv_world_node *node = gv_world_start(&world, 1, watchful);
    struct gv_world_worker *worker = &world.workers[0];
    CU_ASSERT_EQUAL(gv_world_chat_seed(node, 1, NULL), 200);
    GV_ASSERT_THAT(gv_world_number(node, "/grapevine/v1/workers", worker->url, "blocks"), >, 0);
    for (int i = 0; i < 3; i++) {
        gv_process_kill(&worker->process);
        GV_AWAIT_THAT(gv_talk_get(node->port, "/readiness"), ==, 503);
        gv_world_restart_worker(&world, worker);
        CU_ASSERT_TRUE(gv_world_await_ready(&world));
        CU_ASSERT_EQUAL(gv_world_number(node, "/grapevine/v1/workers", worker->url, "blocks"), 0);
        CU_ASSERT_EQUAL(gv_world_chat_seed(node, 1, NULL), 200);
    }
    gv_world_end(&world);
}

/* smg-project/smg#1102: a worker learned over the mesh was chosen before this router had reached
 * it. Here one router cannot reach it, because its path for health checks does not exist. */
static void a_worker_learned_over_the_mesh_is_probed_before_it_is_used(void)
{
    static const char *const blind[] = {"--health-check-endpoint", "/nowhere", NULL};
    struct gv_world_node *stranger = gv_world_add_node(&world, blind);
    struct gv_world_worker *worker = gv_world_add_worker(&world, "regular");
    struct gv_world_node *friend = gv_world_add_node(&world, NULL);
    CU_ASSERT_TRUE_FATAL(gv_world_await_members(&world, 2));
    GV_AWAIT(gv_talk_answers(friend->port, "/readiness", 200, "\"healthy_workers\":1"));
    GV_AWAIT_THAT(gv_world_load(stranger, world.workers[0].url), >=, 0);
    for (int i = 0; i < 5; i++) {
        CU_ASSERT_EQUAL(gv_world_chat_seed(friend, i, NULL), 200);
    }
    CU_ASSERT_TRUE(gv_world_await_agreement(&world));
    CU_ASSERT_TRUE_FATAL(gv_world_await_started(stranger));
    struct gv_reply reply = gv_talk_finish(gv_world_send_chat(stranger, "anybody there?", false));
    GV_ASSERT_REPLY(reply, 503, "1 of 1 workers");
    CU_ASSERT_EQUAL(gv_talk_get(stranger->port, "/readiness"), 503);
    CU_ASSERT_EQUAL(gv_world_stat(worker, "requests"), 5);
    gv_world_end(&world);
}

/* sglang#10827: GET paths were always answered by the first worker, even if that was dead. */
static void metadata_requests_skip_a_dead_worker(void)
{
    static const char *const models[2][3] = {{"--model", "model-one", NULL},
                                             {"--model", "model-two", NULL}};
    for (int i = 0; i < 2; i++) {
        world.worker_flags = models[i];
        gv_world_add_worker(&world, "regular");
    }
    struct gv_world_node *node = gv_world_add_ready_node(&world, watchful);
    struct gv_reply reply = gv_talk_ask(node->port, "GET", "/get_model_info", NULL, NULL);
    CU_ASSERT_EQUAL(reply.status, 200);
    bool first = strstr(reply.body, "model-one") != NULL;
    gv_process_kill(&world.workers[first ? 0 : 1].process);
    const char *left = first ? "model-two" : "model-one";
    GV_AWAIT(gv_talk_answers(node->port, "/get_model_info", 200, left));
    GV_AWAIT(gv_talk_answers(node->port, "/get_server_info", 200, left));
    gv_process_kill(&world.workers[first ? 1 : 0].process);
    GV_AWAIT(gv_talk_answers(node->port, "/get_model_info", 503, "no worker is ready"));
    gv_world_end(&world);
}

/* vllm-project/production-stack#865, sglang#3031: with a wrong key a worker looked healthy, but
 * every request to it got 401. */
static void a_worker_that_refuses_the_key_gets_no_requests(void)
{
    static const char *const other[] = {"--worker-api-key", "another", NULL};
    static const char *const right[] = {"--worker-api-key", "right", NULL};
    static const char *const flags[] = {"--worker-api-key", "right", NULL};
    world.worker_flags = other;
    struct gv_world_worker *worker = gv_world_add_worker(&world, "regular");
    world.worker_flags = right;
    gv_world_add_worker(&world, "regular");
    struct gv_world_node *node = gv_world_add_node(&world, flags);
    GV_AWAIT(gv_talk_answers(node->port, "/grapevine/v1/workers", 200,
                             "that it was registered with: set --worker-api-key"));
    GV_AWAIT(gv_talk_answers(node->port, "/readiness", 200, "\"healthy_workers\":1,"));
    for (int i = 0; i < 30; i++) {
        CU_ASSERT_EQUAL(gv_world_chat_seed(node, i, NULL), 200);
    }
    CU_ASSERT_EQUAL(gv_world_stat(worker, "requests"), 0);

    char id[64];
    char path[96];
    gv_world_worker_id(node, worker->url, id);
    snprintf(path, sizeof path, "/workers/%s", id);
    CU_ASSERT_EQUAL(gv_talk_status(node->port, "PATCH", path, NULL, "{\"api_key\":\"another\"}"),
                    202);
    CU_ASSERT_TRUE(gv_world_await_ready(&world));
    gv_world_end(&world);
}

/* One key for clients, router and engines, as with other routers. No key of a tenant or operator is
 * ever used so. */
static void workers_get_the_only_client_key_unless_they_have_one(void)
{
    static const char *const engine[] = {"--worker-api-key", "sesame", NULL};
    static const char *const flags[] = {"--api-key",
                                        "sesame",
                                        "--tenant-api-keys",
                                        "acme:sk-acme",
                                        "--control-plane-api-keys",
                                        "1:ann:admin:sk-ann",
                                        NULL};
    world.worker_flags = engine;
    struct gv_world_worker *worker = gv_world_add_worker(&world, "regular");
    struct gv_world_node *node = gv_world_add_node(&world, flags);
    GV_AWAIT(gv_talk_answers(node->port, "/readiness", 200, "\"healthy_workers\":1"));
    CU_ASSERT_EQUAL(
        gv_talk_status(node->port, "GET", "/v1/models/mock-model", gv_talk_bearer("sesame"), NULL),
        200);
    static const char *const clients[] = {"Authorization: Bearer sesame\r\n",
                                          "Authorization: Bearer sk-acme\r\n"};
    for (size_t i = 0; i < 2; i++) {
        CU_ASSERT_EQUAL(
            gv_talk_status(node->port, "POST", "/v1/chat/completions", clients[i],
                           "{\"messages\":[{\"role\":\"user\",\"content\":\"hello\"}]}"),
            200);
        CU_ASSERT_TRUE(gv_world_was_sent(worker, "[\"Authorization\",\"Bearer sesame\"]"));
        CU_ASSERT_FALSE(gv_world_was_sent(worker, "sk-"));
    }
    gv_world_end(&world);
}

/* llm-d/llm-d-router#2188: pods that were about to stop still got new requests. */
static void a_draining_worker_gets_no_new_requests_and_finishes_the_others(void)
{
    struct gv_world_node *node = gv_world_start(&world, 2, NULL);
    char home[GV_WORLD_URL_BYTES];
    CU_ASSERT_EQUAL(gv_world_chat_seed(node, 1, home), 200);
    struct gv_world_worker *leaving = gv_world_worker_at(&world, home);
    gv_world_fault(leaving, "{\"kind\":\"slow\",\"ms\":1500}");
    char prompt[900];
    gv_world_prompt(prompt, sizeof prompt, 1);
    int fd = gv_world_send_chat(node, prompt, false);
    CU_ASSERT_TRUE_FATAL(gv_world_await_stat(leaving, "requests", 2));
    CU_ASSERT_EQUAL(gv_world_remove_worker(node, home), 202);
    GV_AWAIT(gv_talk_answers(node->port, "/readiness", 200, "\"healthy_workers\":1"));
    for (int i = 0; i < 10; i++) {
        char worker[GV_WORLD_URL_BYTES];
        CU_ASSERT_EQUAL(gv_world_chat_seed(node, i % 2, worker), 200);
        CU_ASSERT_STRING_NOT_EQUAL(worker, home);
    }
    struct gv_reply reply = gv_talk_finish(fd);
    CU_ASSERT_EQUAL(reply.status, 200);
    CU_ASSERT_TRUE(reply.whole);
    CU_ASSERT_EQUAL(gv_world_stat(leaving, "requests"), 2);
    CU_ASSERT_EQUAL(gv_world_stat(leaving, "aborted"), 0);
    GV_AWAIT(gv_talk_answers(node->port, "/workers", 200, "\"total\":1,"));
    gv_world_end(&world);
}

/* sglang#38744, smg-project/smg#1172: after SIGTERM the port was closed before load balancers had
 * noticed that the router was stopping. */
static void after_sigterm_a_node_is_unready_but_still_serves(void)
{
    static const char *const flags[] = {"--drain-settle-secs", "100", NULL};
    struct gv_world_node *node = gv_world_start(&world, 1, flags);
    gv_process_signal(&node->process, SIGTERM);
    GV_AWAIT(gv_talk_answers(node->port, "/readiness", 503, "draining"));
    CU_ASSERT_EQUAL(gv_talk_get(node->port, "/liveness"), 200);
    CU_ASSERT_EQUAL(gv_world_chat_seed(node, 1, NULL), 200);
    uint64_t second_at_ms = gv_test_now_ms();
    CU_ASSERT_EQUAL(gv_process_stop(&node->process), 1);
    GV_ASSERT_THAT(gv_test_now_ms() - second_at_ms, <, 50000);
    gv_world_end(&world);
}

/* The other half of these issues: a stream under way is completed before the router stops. */
static void after_sigterm_a_stream_under_way_is_completed(void)
{
    static const char *const leisurely[] = {"--speed", "1", "--decode-ms", "400", NULL};
    world.worker_flags = leisurely;
    gv_world_add_worker(&world, "regular");
    struct gv_world_node *node = gv_world_add_ready_node(&world, NULL);
    char seen[8192];
    int fd = gv_world_send_chat(node, "tell me", true);
    CU_ASSERT_TRUE(gv_talk_read_until(fd, "{\"content\":", seen, sizeof seen));
    gv_process_signal(&node->process, SIGTERM);
    CU_ASSERT_TRUE(gv_process_await(&node->process, "node.draining", NULL, 0));
    if (strstr(seen, "[DONE]") == NULL) {
        CU_ASSERT(gv_talk_read_until(fd, "[DONE]\n\n\r\n0\r\n\r\n", seen, sizeof seen));
    }
    close(fd);
    CU_ASSERT_EQUAL(gv_process_wait(&node->process), 0);
    CU_ASSERT_EQUAL(gv_world_stat(&world.workers[0], "finished"), 1);
    CU_ASSERT_EQUAL(gv_world_stat(&world.workers[0], "aborted"), 0);
    gv_world_end(&world);
}

/* smg-project/smg#1694: under load, probes got no answer in time, and working pods were killed. */
static void the_admin_port_answers_while_the_data_port_is_full(void)
{
    enum {
        CLIENTS = 60 /* three times the limit, which is that of all threads together */
    };
    static const char *const flags[] = {"--max-connections", "20", "--threads", "3", NULL};
    gv_world_add_worker(&world, "regular");
    struct gv_world_node *node = gv_world_add_node(&world, flags);
    /* Not on the data port, where this connection would count until the node has seen it close. */
    GV_AWAIT_THAT(gv_talk_get(node->metrics_port, "/readiness"), ==, 200);
    int fds[CLIENTS];
    gv_world_fault(&world.workers[0], "{\"kind\":\"hang_before_head\",\"count\":0}");
    for (int i = 0; i < CLIENTS; i++) {
        fds[i] = gv_talk_connect(node->port);
        GV_ASSERT_THAT_FATAL(fds[i], >=, 0);
        (void)gv_talk_send_text(fds[i], "POST /v1/completions HTTP/1.1\r\nHost: x\r\n"
                                        "Content-Type: application/json\r\nContent-Length: 41\r\n"
                                        "\r\n{\"model\":\"mock-model\",\"prompt\":\"hold on\"}");
    }
    GV_AWAIT(gv_talk_answers(node->metrics_port, "/grapevine/v1/workers", 200,
                             "\"in_flight_here\":20,"));
    static const char *const paths[] = {"/liveness", "/readiness", "/health",
                                        "/metrics",  "/workers",   "/grapevine/v1/status"};
    for (size_t i = 0; i < sizeof paths / sizeof paths[0]; i++) {
        CU_ASSERT_EQUAL(gv_talk_get(node->metrics_port, paths[i]), 200);
    }
    for (int i = 0; i < CLIENTS; i++) {
        close(fds[i]);
    }
    CU_ASSERT_TRUE(gv_world_await_idle(&world));
    gv_world_order(&world.workers[0], "reset");
    CU_ASSERT_EQUAL(gv_world_chat_seed(node, 1, NULL), 200);
    gv_world_end(&world);
}

static void workers_get_their_own_key_before_that_of_the_clients(void)
{
    static const char *const engine[] = {"--worker-api-key", "theirs", NULL};
    static const char *const flags[] = {"--api-key", "sesame", "--worker-api-key", "theirs", NULL};
    gv_world_init(&world, 0, engine);
    struct gv_world_worker *worker = gv_world_add_worker(&world, "regular");
    struct gv_world_node *node = gv_world_add_ready_node(&world, flags);
    CU_ASSERT_EQUAL(gv_talk_status(node->port, "POST", "/v1/completions",
                                   "Authorization: Bearer sesame\r\n", "{\"prompt\":\"hello\"}"),
                    200);
    CU_ASSERT_FALSE(gv_world_was_sent(worker, "sesame"));
    gv_world_end(&world);
}

GV_VIRTUAL_SUITE("integration/issues_health",
                 GV_CASE(a_router_without_workers_is_not_ready_and_says_so),
                 GV_CASE(readiness_says_whether_a_request_can_be_routed_now),
                 GV_CASE(the_error_and_the_worker_list_have_the_reason),
                 GV_CASE(a_restarted_worker_is_used_again_with_an_empty_cache),
                 GV_CASE(a_worker_learned_over_the_mesh_is_probed_before_it_is_used),
                 GV_CASE(metadata_requests_skip_a_dead_worker),
                 GV_CASE(workers_get_the_only_client_key_unless_they_have_one),
                 GV_CASE(a_worker_that_refuses_the_key_gets_no_requests),
                 GV_CASE(a_draining_worker_gets_no_new_requests_and_finishes_the_others),
                 GV_CASE(after_sigterm_a_node_is_unready_but_still_serves),
                 GV_CASE(after_sigterm_a_stream_under_way_is_completed),
                 GV_CASE(the_admin_port_answers_while_the_data_port_is_full),
                 GV_CASE(workers_get_their_own_key_before_that_of_the_clients))
