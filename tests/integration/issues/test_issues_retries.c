/*
 * test_issues_retries.c - problems that users of LLM routers have reported when an engine fails:
 * requests that wait forever, retries that come too late or use the same engine, dead connections,
 * wrong loads. The comments name the public issue.
 */
#include "support/harness.h"

static int chat(struct gv_world_node *node, int seed, char *worker)
{
    char prompt[600];
    gv_world_prompt(prompt, sizeof prompt, seed);
    return gv_world_chat(node, prompt, worker, GV_WORLD_URL_BYTES);
}

/* vllm-project/production-stack#749: without a timeout, one dead engine blocked all requests. */
static void an_engine_that_hangs_gives_504_and_is_avoided(void)
{
    static const char *const flags[] = {"--first-byte-timeout-secs", "0.5", "--disable-retries",
                                        NULL};
    struct gv_world_node *node = gv_world_start(&world, 1, flags);
    gv_world_fault(&world.workers[0], "{\"kind\":\"hang_before_head\"}");
    int fd = gv_world_send_chat(node, "tell me", false);
    struct gv_reply reply = gv_talk_read(fd);
    CU_ASSERT_EQUAL(reply.status, 504);
    char id[64];
    gv_world_worker_id(node, world.workers[0].url, id);
    GV_ASSERT_CONTAINS(reply.body, id);
    GV_ASSERT_LACKS(reply.body, world.workers[0].url);
    close(fd);
    CU_ASSERT_TRUE(gv_world_await_stat(&world.workers[0], "aborted", 1));
    CU_ASSERT_TRUE(gv_world_await_idle(&world));
    gv_world_end(&world);
}

/* With another engine available, the request is retried there. On a busy machine that one can miss
 * the timeout too, so the first hangs for every attempt. */
static void a_request_to_a_hanging_engine_is_retried_on_another(void)
{
    static const char *const flags[] = {"--first-byte-timeout-secs", "0.5", NULL};
    struct gv_world_node *node = gv_world_start(&world, 2, flags);
    char home[GV_WORLD_URL_BYTES];
    char worker[GV_WORLD_URL_BYTES];
    CU_ASSERT_EQUAL(chat(node, 1, home), 200);
    gv_world_fault(gv_world_worker_at(&world, home), "{\"kind\":\"hang_before_head\",\"count\":0}");
    CU_ASSERT_EQUAL(chat(node, 1, worker), 200);
    CU_ASSERT_STRING_NOT_EQUAL(worker, home);
    gv_world_end(&world);
}

/* vllm-project/production-stack#382: users want few retries, at once and on another worker, because
 * a backoff exceeds a time to first token of 2 s. The first backoff is set to ten minutes, which
 * is longer than the test's client waits for a response. */
static void a_failed_attempt_is_retried_at_once_on_another_worker(void)
{
    static const char *const flags[] = {"--retry-initial-backoff-ms",
                                        "600000",
                                        "--retry-max-backoff-ms",
                                        "600000",
                                        "--disable-circuit-breaker",
                                        "--retry-budget-ratio",
                                        "10",
                                        NULL};
    static const char *const faults[] = {
        "{\"kind\":\"close_before_head\",\"count\":0}",
        "{\"kind\":\"bad_http\",\"count\":0}",
        "{\"kind\":\"garbage_length\",\"count\":0}",
        /* This one is last, because it leaves a pooled connection, and a dead one of these is
         * replaced without a retry. */
        "{\"kind\":\"error\",\"status\":503,\"count\":0}",
    };
    struct gv_world_node *node = gv_world_start(&world, 3, flags);
    for (size_t kind = 0; kind < sizeof faults / sizeof faults[0]; kind++) {
        gv_world_order(&world.workers[0], "reset");
        gv_world_order(&world.workers[1], "reset");
        gv_world_fault(&world.workers[0], faults[kind]);
        gv_world_fault(&world.workers[1], faults[kind]);
        for (int i = 1; i <= 15; i++) {
            char worker[GV_WORLD_URL_BYTES];
            CU_ASSERT_EQUAL(chat(node, 1000 * (int)kind + i, worker), 200);
            CU_ASSERT_STRING_EQUAL(worker, world.workers[2].url);
            GV_ASSERT_THAT(gv_world_stat(&world.workers[0], "requests"), <=, i);
            GV_ASSERT_THAT(gv_world_stat(&world.workers[1], "requests"), <=, i);
        }
        GV_ASSERT_THAT(gv_world_stat(&world.workers[0], "requests") +
                           gv_world_stat(&world.workers[1], "requests"),
                       >, 0);
    }
    CU_ASSERT_TRUE(gv_world_await_idle(&world));
    gv_world_end(&world);
}

/* sglang#8997, #9051, #15585: the circuit breaker was ignored when a worker was chosen, and its
 * replacement was not chosen by the policy. */
static void a_failing_worker_is_excluded_and_the_policy_still_applies(void)
{
    struct gv_world_node *node = gv_world_start(
        &world, 3, ARGS("--cb-failure-threshold", "3", "--cb-timeout-duration-secs", "3600"));
    struct gv_world_worker *sick = &world.workers[1];
    gv_world_fault(sick, "{\"kind\":\"error\",\"status\":500,\"count\":0}");
    for (int i = 0; i < 90; i++) {
        char worker[GV_WORLD_URL_BYTES];
        char again[GV_WORLD_URL_BYTES];
        CU_ASSERT_EQUAL(chat(node, i, worker), 200);
        CU_ASSERT_EQUAL(chat(node, i, again), 200);
        CU_ASSERT_STRING_NOT_EQUAL(worker, sick->url);
        if (i >= 30) { /* without retries prefixes decide again */
            CU_ASSERT_STRING_EQUAL(worker, again);
        }
    }
    GV_ASSERT_THAT(gv_world_stat(sick, "requests"), <=, 3); /* the sum of both loops */
    GV_ASSERT_THAT(gv_world_stat(&world.workers[0], "requests"), >=, 40);
    GV_ASSERT_THAT(gv_world_stat(&world.workers[2], "requests"), >=, 40);
    gv_world_end(&world);
}

/* sglang#9926: after hours without requests the first ones failed on dead pooled connections; users
 * sent a ping every 10 s. */
static void a_dead_pooled_connection_is_replaced_silently(void)
{
    static const char *const flags[] = {"--disable-retries", NULL};
    struct gv_world_node *node = gv_world_start(&world, 1, flags);
    for (int i = 0; i < 60; i++) {
        CU_ASSERT_EQUAL(chat(node, i, NULL), 200);
        gv_world_order(&world.workers[0], "restart"); /* resets every connection */
    }
    CU_ASSERT_EQUAL(gv_world_stat(&world.workers[0], "finished"), 60);
    gv_world_end(&world);
}

/* vllm-project/router#159, production-stack#865, sglang#30046: probes and metadata requests had no
 * API key of the engine, so workers never became ready. */
static void probes_and_requests_use_the_engines_key_not_the_clients(void)
{
    static const char *const engine_flags[] = {"--worker-api-key", "engine-secret", NULL};
    static const char *const flags[] = {"--worker-api-key", "engine-secret", "--api-key",
                                        "client-secret", NULL};
    struct gv_world_node *node = gv_world_start_with(&world, 1, engine_flags, flags);
    char *body = gv_world_chat_body("tell me", false);
    CU_ASSERT_EQUAL(gv_talk_status(node->port, "POST", "/v1/chat/completions", NULL, body), 401);
    CU_ASSERT_EQUAL(gv_talk_status(node->port, "POST", "/v1/chat/completions",
                                   "Authorization: Bearer client-secret\r\n", body),
                    200);
    free(body);
    struct gv_reply reply = gv_talk_ask(world.workers[0].port, "GET", "/_mock/stats", NULL, NULL);
    GV_ASSERT_CONTAINS(reply.body, "[\"Authorization\",\"Bearer engine-secret\"]");
    GV_ASSERT_LACKS(reply.body, "client-secret");
    reply = gv_talk_ask(node->port, "GET", "/v1/models", "Authorization: Bearer client-secret\r\n",
                        NULL);
    GV_ASSERT_CONTAINS(reply.body, "mock-model"); /* this is returned only with the right key */
    CU_ASSERT_FALSE(gv_process_has_said(&node->process, "engine-secret"));
    CU_ASSERT_FALSE(gv_process_has_said(&node->process, "client-secret"));
    gv_world_end(&world);
}

/* ---- many faults at once ---- */

#define STORM_BATCHES 10
#define STORM_CLIENTS 50

/* Each engine has its faults in another order, so that retries meet other faults. */
static void set_faults(int batch)
{
    static const char *const faults[] = {
        "{\"kind\":\"error\",\"status\":500}",
        "{\"kind\":\"close_before_head\"}",
        "{\"kind\":\"close_mid_stream\",\"after_bytes\":300}",
        "{\"kind\":\"bad_http\"}",
        "{\"kind\":\"garbage_length\"}",
        "{\"kind\":\"error\",\"status\":429}",
        "{\"kind\":\"slow\",\"ms\":20}",
        "{\"kind\":\"hang_before_head\"}",
        "{\"kind\":\"hang_mid_stream\",\"after_bytes\":200}",
        "{\"kind\":\"error\",\"status\":400}",
    };
    size_t count = sizeof faults / sizeof faults[0];
    for (size_t i = 0; i < world.worker_count; i++) {
        gv_world_order(&world.workers[i], "reset");
        for (size_t n = 0; n < 6; n++) {
            gv_world_fault(&world.workers[i], faults[((size_t)batch * 3 + i * 4 + n) % count]);
        }
    }
}

/* A client that reads to the end, or disconnects before or during the answer. Returns how it ended.
 */
static int run_client(int fd, int seed)
{
    char seen[600];
    if (seed % 5 == 1) {
        close(fd);
        return 0;
    }
    if (seed % 5 == 3) {
        (void)gv_talk_read_until(fd, "HTTP/1.1", seen, sizeof seen);
        gv_talk_reset(fd);
        return 0;
    }
    int status = gv_talk_finish(fd).status;
    return status;
}

/* sglang#15473, and the leak tests of several routers: after any outcome of 500 requests, no load
 * may stay counted. */
static void after_many_aborts_and_faults_no_load_is_left(void)
{
    static const char *const flags[] = {"--first-byte-timeout-secs",
                                        "0.5",
                                        "--stream-idle-timeout-secs",
                                        "0.5",
                                        "--retry-initial-backoff-ms",
                                        "5",
                                        "--cb-timeout-duration-secs",
                                        "0.2",
                                        NULL};
    struct gv_world_node *node = gv_world_start(&world, 4, flags);
    int answered = 0;
    for (int batch = 0; batch < STORM_BATCHES; batch++) {
        int fds[STORM_CLIENTS];
        set_faults(batch);
        for (int i = 0; i < STORM_CLIENTS; i++) {
            char prompt[600];
            gv_world_prompt(prompt, sizeof prompt, batch * STORM_CLIENTS + i);
            fds[i] = gv_world_send_chat(node, prompt, i % 2 == 0);
        }
        for (int i = 0; i < STORM_CLIENTS; i++) {
            answered += run_client(fds[i], i) == 200;
        }
    }
    for (size_t i = 0; i < world.worker_count; i++) {
        gv_world_order(&world.workers[i], "reset");
    }
    GV_ASSERT_THAT(answered, >, STORM_BATCHES * STORM_CLIENTS / 3);
    CU_ASSERT_TRUE(gv_world_await_idle(&world));
    GV_AWAIT(gv_talk_says_both(node->metrics_port, "/metrics", "\ngv_exchanges{loop=\"0\"} 0\n",
                               "\ngv_exchanges{loop=\"1\"} 0\n"));
    CU_ASSERT_EQUAL(chat(node, 1, NULL), 200);
    gv_world_end(&world);
}

GV_VIRTUAL_SUITE("integration/issues_retries",
                 GV_CASE(an_engine_that_hangs_gives_504_and_is_avoided),
                 GV_CASE(a_request_to_a_hanging_engine_is_retried_on_another),
                 GV_CASE(a_failed_attempt_is_retried_at_once_on_another_worker),
                 GV_CASE(a_failing_worker_is_excluded_and_the_policy_still_applies),
                 GV_CASE(a_dead_pooled_connection_is_replaced_silently),
                 GV_CASE(probes_and_requests_use_the_engines_key_not_the_clients),
                 GV_CASE(after_many_aborts_and_faults_no_load_is_left))
