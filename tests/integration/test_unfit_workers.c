/*
 * test_unfit_workers.c - requests are served even if all workers look unhealthy: breakers ignore
 * errors that a request causes everywhere, and panic mode tries unhealthy workers when there is no
 * other.
 */
#include "support/harness.h"

/* ---- errors that the request causes ---- */

/* 500 for a request that contains "odd". Requests are sent one at a time, so the last one is meant.
 */
static bool reply_odd(struct gv_fake *fake, int fd)
{
    if (!gv_fake_body_has(fake, "odd")) {
        return gv_fake_hello(fake, fd);
    }
    gv_fake_say(fd, "HTTP/1.1 500 Odd\r\nContent-Length: 0\r\n\r\n");
    return true;
}

GV_FAKE_REPLY(reply_broken, "HTTP/1.1 500 Broken\r\nContent-Length: 0\r\n\r\n")
GV_FAKE_REPLY(reply_bad_gateway, "HTTP/1.1 502 Bad\r\nContent-Length: 0\r\n\r\n")

static int send_chat(const char *word, int number)
{
    char body[160];
    snprintf(body, sizeof body,
             "{\"model\":\"m\",\"messages\":[{\"role\":\"user\",\"content\":\"%s %d\"}]}", word,
             number);
    int status = gv_talk_status(rig.port, "POST", CHAT, NULL, body);
    GV_AWAIT(gv_rig_is_unloaded(&rig)); /* the breakers have the outcome */
    return status;
}

static void start_with(const gv_fake_fn *replies, int count, double budget_ratio)
{
    gv_rig_init(&rig);
    for (int i = 0; i < count; i++) {
        gv_rig_add_fake(&rig, replies[i]);
    }
    rig.config.cb_failure_threshold = 3;
    rig.config.retry_budget_ratio = budget_ratio;
    gv_rig_start(&rig);
}

/* With a budget that allows each request a retry at every worker. */
static void start(const gv_fake_fn *replies, int count)
{
    start_with(replies, count, 10);
}

static void errors_that_all_workers_return_open_no_breaker(void)
{
    static const gv_fake_fn replies[] = {reply_odd, reply_odd};
    start(replies, 2);
    for (int i = 0; i < 10; i++) {
        CU_ASSERT_EQUAL(send_chat("odd", i), 500);
    }
    CU_ASSERT_EQUAL(gv_rig_breaker(&rig, gv_fakes[0].url), GV_BREAKER_CLOSED);
    CU_ASSERT_EQUAL(gv_rig_breaker(&rig, gv_fakes[1].url), GV_BREAKER_CLOSED);
    CU_ASSERT_EQUAL(send_chat("sane", 1), 200);
    gv_rig_stop(&rig);
}

/* Without a retry budget most requests are answered by one engine alone. */
static void many_such_errors_open_no_breaker_without_retries(void)
{
    static const gv_fake_fn replies[] = {reply_odd, reply_odd};
    start_with(replies, 2, 0);
    for (int i = 0; i < 100; i++) {
        CU_ASSERT_EQUAL(send_chat("odd", i), 500);
        CU_ASSERT_EQUAL(gv_rig_breaker(&rig, gv_fakes[0].url), GV_BREAKER_CLOSED);
        CU_ASSERT_EQUAL(gv_rig_breaker(&rig, gv_fakes[1].url), GV_BREAKER_CLOSED);
    }
    CU_ASSERT_EQUAL(send_chat("sane", 1), 200);
    gv_rig_stop(&rig);
}

/* With a single worker there is nothing to compare with, so repeats of one request count once. */
static void repeats_of_one_request_do_not_open_the_breaker_of_the_only_worker(void)
{
    static const gv_fake_fn replies[] = {reply_bad_gateway};
    start(replies, 1);
    for (int i = 0; i < 10; i++) {
        CU_ASSERT_EQUAL(send_chat("odd", 1), 502);
    }
    CU_ASSERT_EQUAL(gv_rig_breaker(&rig, gv_fakes[0].url), GV_BREAKER_CLOSED);
    CU_ASSERT_EQUAL(send_chat("odd", 2), 502);
    CU_ASSERT_EQUAL(send_chat("odd", 3), 502); /* the third different one */
    CU_ASSERT_EQUAL(gv_rig_breaker(&rig, gv_fakes[0].url), GV_BREAKER_OPEN);
    gv_rig_stop(&rig);
}

/* Two of three workers fail. A success of the third shows that the request is not the cause. */
static void errors_where_another_worker_succeeds_open_the_breaker(void)
{
    static const gv_fake_fn replies[] = {reply_broken, reply_broken, gv_fake_hello};
    start(replies, 3);
    for (int i = 0; i < 500 && (gv_rig_breaker(&rig, gv_fakes[0].url) != GV_BREAKER_OPEN ||
                                gv_rig_breaker(&rig, gv_fakes[1].url) != GV_BREAKER_OPEN);
         i++) {
        CU_ASSERT_EQUAL(send_chat("sane", i), 200);
    }
    CU_ASSERT_EQUAL(gv_rig_breaker(&rig, gv_fakes[0].url), GV_BREAKER_OPEN);
    CU_ASSERT_EQUAL(gv_rig_breaker(&rig, gv_fakes[1].url), GV_BREAKER_OPEN);
    CU_ASSERT_EQUAL(gv_rig_breaker(&rig, gv_fakes[2].url), GV_BREAKER_CLOSED);
    gv_rig_stop(&rig);
}

/* ---- panic mode ---- */

static const char *const quick_probes[] = {"--health-check-interval-secs", "0.1",
                                           "--health-failure-threshold", "2", NULL};

/* All interfaces show panic mode. */
static void expect_panic_is_shown(struct gv_world_node *node)
{
    struct gv_process vinectl;
    char endpoint[64];
    snprintf(endpoint, sizeof endpoint, "http://127.0.0.1:%u", node->port);
    const char *argv[] = {"vinectl", "--endpoint", endpoint, "workers", NULL};
    GV_AWAIT(gv_talk_says(node->port, "/readiness", "\"panic\":true"));
    GV_AWAIT(gv_talk_says(node->port, "/grapevine/v1/workers", "\"panic\":{\"active\":true,"));
    GV_AWAIT(gv_world_has_metric(node, "\ngv_panic_active 1\n"));
    GV_AWAIT(gv_world_has_metric(node, "\ngv_panic_requests_total{result=\"tried\"} "));
    CU_ASSERT_NOT_EQUAL(gv_process_run(&vinectl, "vinectl", argv), 0);
    CU_ASSERT_TRUE(gv_process_has_said(&vinectl, "PANIC: some requests find no healthy worker"));
    CU_ASSERT_TRUE(gv_process_has_said(&node->process, "panic.begun"));
}

/* Only the health endpoint is broken; the engines work. */
static void workers_with_failing_probes_serve_when_there_is_no_other(void)
{
    struct gv_world_node *node = gv_world_start(&world, 2, quick_probes);
    for (int i = 0; i < 2; i++) {
        gv_world_fault(&world.workers[i], "{\"kind\":\"health_down\",\"count\":0,\"status\":500}");
    }
    GV_AWAIT(gv_talk_says(node->port, "/readiness", "insufficient healthy workers"));
    CU_ASSERT_EQUAL(gv_world_chat_seed(node, 1, NULL), 200);
    expect_panic_is_shown(node);
    gv_world_end(&world);
}

/* The engine has recovered, but its breaker stays open for an hour. */
static void worker_with_an_open_breaker_serves_when_there_is_no_other(void)
{
    static const char *const flags[] = {"--cb-timeout-duration-secs", "3600", "--disable-retries",
                                        NULL};
    struct gv_world_node *node = gv_world_start(&world, 1, flags);
    gv_world_fault(&world.workers[0], "{\"kind\":\"error\",\"status\":502,\"count\":10}");
    for (int i = 0; i < 10; i++) {
        CU_ASSERT_EQUAL(gv_world_chat_seed(node, i, NULL), 502);
    }
    GV_AWAIT(gv_talk_says(node->port, "/grapevine/v1/workers", "\"breaker\":\"open\""));
    CU_ASSERT_EQUAL(gv_world_chat_seed(node, 10, NULL), 200);
    expect_panic_is_shown(node);
    gv_world_end(&world);
}

/* Most requests are answered with 503 at once, and a few per second try a worker. */
static void dead_workers_get_only_a_few_requests_per_second(void)
{
    enum {
        REQUESTS = 60
    };
    struct gv_world_node *node = gv_world_start(&world, 2, quick_probes);
    gv_process_kill(&world.workers[0].process);
    gv_process_kill(&world.workers[1].process);
    GV_AWAIT(gv_talk_says(node->port, "/readiness", "insufficient healthy workers"));
    uint64_t begun_ms = gv_test_now_ms();
    for (int i = 0; i < REQUESTS; i++) {
        CU_ASSERT_EQUAL(gv_world_chat_seed(node, i, NULL), 503);
    }
    long seconds = (long)((gv_test_now_ms() - begun_ms) / 1000) + 1;
    long tried = gv_world_number(node, "/grapevine/v1/workers", "\"panic\"", "tried");
    GV_ASSERT_THAT(tried, >=, 1);
    GV_ASSERT_THAT(tried, <=, 5 + 5 * seconds);
    gv_world_restart_worker(&world, &world.workers[0]);
    GV_AWAIT(gv_talk_says(node->port, "/readiness", "\"healthy_workers\":1"));
    CU_ASSERT_EQUAL(gv_world_chat_seed(node, 1, NULL), 200);
    gv_world_end(&world);
}

static void draining_worker_gets_no_requests_even_if_it_is_the_only_one(void)
{
    struct gv_world_node *node = gv_world_start(&world, 1, quick_probes);
    gv_world_fault(&world.workers[0], "{\"kind\":\"slow\",\"ms\":2000}");
    char prompt[900];
    gv_world_prompt(prompt, sizeof prompt, 1);
    int fd = gv_world_send_chat(node, prompt, false);
    CU_ASSERT_TRUE_FATAL(gv_world_await_stat(&world.workers[0], "requests", 1));
    CU_ASSERT_EQUAL(gv_world_remove_worker(node, world.workers[0].url), 202);
    CU_ASSERT_EQUAL(gv_world_chat_seed(node, 2, NULL), 503);
    CU_ASSERT_EQUAL(gv_talk_read_status(fd), 200);
    CU_ASSERT_EQUAL(gv_world_stat(&world.workers[0], "requests"), 1);
    gv_world_end(&world);
}

GV_SUITE("integration/unfit_workers", GV_CASE(errors_that_all_workers_return_open_no_breaker),
         GV_CASE(many_such_errors_open_no_breaker_without_retries),
         GV_CASE(repeats_of_one_request_do_not_open_the_breaker_of_the_only_worker),
         GV_CASE(errors_where_another_worker_succeeds_open_the_breaker),
         GV_CASE(workers_with_failing_probes_serve_when_there_is_no_other),
         GV_CASE(worker_with_an_open_breaker_serves_when_there_is_no_other),
         GV_CASE(dead_workers_get_only_a_few_requests_per_second),
         GV_CASE(draining_worker_gets_no_requests_even_if_it_is_the_only_one))
