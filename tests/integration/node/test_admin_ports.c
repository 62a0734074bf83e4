/*
 * test_admin_ports.c - the admin API of a real node, which both its data port and its admin port
 * serve: who may use it, and what it says about decisions.
 */
#include "support/harness.h"

static void metrics_take_only_the_keys_of_operators_on_both_ports(void)
{
    const char *const flags[] = {"--api-key=sesame", "--tenant-api-keys=acme:sk-acme",
                                 "--control-plane-api-keys=1:bob:user:bobs", NULL};
    struct gv_world_node *node = gv_world_start(&world, 1, flags);
    for (int i = 0; i < 2; i++) {
        uint16_t port = i == 0 ? node->port : node->metrics_port;
        CU_ASSERT_EQUAL(gv_talk_get_with_key(port, "/metrics", "bobs"), 200);
        CU_ASSERT_EQUAL(gv_talk_get_with_key(port, "/metrics", "sesame"), 401);
        CU_ASSERT_EQUAL(gv_talk_get_with_key(port, "/metrics", "sk-acme"), 401);
        CU_ASSERT_EQUAL(gv_talk_get_with_key(port, "/metrics", "wrong"), 401);
        CU_ASSERT_EQUAL(gv_talk_get_with_key(port, "/metrics", NULL), 401);
    }
    CU_ASSERT_EQUAL(gv_talk_get_with_key(node->port, "/metrics/engine", "bobs"), 401);
    gv_world_end(&world);
}

static void the_default_policy_explains_what_it_minimises(void)
{
    char why[100] = "";
    struct gv_world_node *node = gv_world_start(&world, 2, NULL);
    struct gv_reply reply = gv_world_ask(node, "/grapevine/v1/explain", NULL, "hello");
    CU_ASSERT_TRUE(gv_reply_text(&reply, "why", why, sizeof why));
    CU_ASSERT_STRING_EQUAL(why, "with it, all requests together are expected to end soonest");
    gv_world_end(&world);
}

/* An operator's browser reaches the node, and shows a page of somebody else. */
static void a_foreign_page_adds_no_worker_over_either_port(void)
{
    static const char page[] = "Origin: https://evil.example\r\nContent-Type: text/plain\r\n";
    static const char spec[] = "{\"url\":\"http://127.0.0.1:9\"}";
    char own[100];
    struct gv_world_node *node = gv_world_start_alone(&world, NULL);
    for (int i = 0; i < 2; i++) {
        uint16_t port = i == 0 ? node->port : node->metrics_port;
        CU_ASSERT_EQUAL(gv_talk_status(port, "POST", "/workers", page, spec), 401);
    }
    (void)snprintf(own, sizeof own, "Origin: http://127.0.0.1:%u\r\n", (unsigned)node->port);
    CU_ASSERT_EQUAL(gv_talk_status(node->port, "POST", "/workers", own, spec), 202);
    gv_world_end(&world);
}

#define BODY_BYTES (8u * 1000 * 1000)
#define CALLERS    10

/* The most memory that the process has had resident. */
static long peak_kib(const struct gv_process *process)
{
    char path[64];
    char text[8192];
    (void)snprintf(path, sizeof path, "/proc/%d/status", (int)process->pid);
    CU_ASSERT_FATAL(gv_test_read(path, text, sizeof text));
    return (long)gv_test_number_after(text, "VmHWM:", -1);
}

/* No body is complete before all are under way. A refused caller may be cut off while it sends. */
static void send_bodies(uint16_t port, const char *request)
{
    static char body[BODY_BYTES];
    char head[100];
    int fds[CALLERS];
    memset(body, ' ', sizeof body);
    (void)snprintf(head, sizeof head, "%s HTTP/1.1\r\nHost: x\r\nContent-Length: %u\r\n\r\n",
                   request, BODY_BYTES + 1);
    for (int i = 0; i < CALLERS; i++) {
        fds[i] = gv_talk_connect(port);
        CU_ASSERT_TRUE(gv_talk_send_text(fds[i], head));
        (void)gv_talk_send(fds[i], body, sizeof body);
    }
    for (int i = 0; i < CALLERS; i++) {
        (void)gv_talk_send_text(fds[i], " ");
        (void)gv_talk_read(fds[i]);
        (void)close(fds[i]);
    }
}

static void no_port_keeps_the_bodies_of_callers_without_a_key(void)
{
    char text[8];
    uint16_t probes = gv_test_reserve_port();
    (void)snprintf(text, sizeof text, "%u", (unsigned)probes);
    const char *const flags[] = {"--control-plane-api-keys", "1:ann:admin:sesame",
                                 "--health-check-port", text, NULL};
    struct gv_world_node *node = gv_world_start_alone(&world, flags);
    const uint16_t ports[] = {node->port, node->metrics_port, probes};
    long before_kib = peak_kib(&node->process);
    GV_ASSERT_THAT(before_kib, >, 0);
    for (size_t i = 0; i < sizeof ports / sizeof ports[0]; i++) {
        send_bodies(ports[i], "GET /health");
        send_bodies(ports[i], "POST /workers");
    }
#ifndef GV_SANITIZED /* sanitizers keep freed memory */
    GV_ASSERT_THAT(peak_kib(&node->process) - before_kib, <, 3 * BODY_BYTES / 1024);
#endif
    gv_world_end(&world);
}

static void a_dead_engine_has_its_id_in_errors_and_its_url_in_the_log(void)
{
    static const char *const requests[][3] = {
        {"GET", "/get_model_info", "engine.unanswered"},
        {"POST", "/v1/chat/completions", "/v1/chat/completions"}};
    const char *const flags[] = {"--log-level", "info", NULL};
    char id[64];
    char line[2000];
    struct gv_world_node *node = gv_world_start_alone(&world, flags);
    struct gv_world_worker *engine = gv_world_add_worker(&world, "regular");
    char *body = gv_world_chat_body("hello", false);
    (void)snprintf(line, sizeof line, "{\"url\":\"%s\",\"health\":{\"disable_health_check\":true}}",
                   engine->url); /* so it stays ready */
    struct gv_reply reply = gv_talk_ask(node->port, "POST", "/workers", NULL, line);
    CU_ASSERT_TRUE_FATAL(gv_reply_text(&reply, "worker_id", id, sizeof id));
    CU_ASSERT_TRUE_FATAL(gv_world_await_ready(&world));
    gv_process_kill(&engine->process);
    for (size_t i = 0; i < sizeof requests / sizeof requests[0]; i++) {
        reply = gv_talk_ask(node->port, requests[i][0], requests[i][1], NULL, i == 0 ? NULL : body);
        GV_ASSERT_REPLY(reply, 502, id);
        CU_ASSERT_PTR_NULL_FATAL(strstr(reply.body, "127.0.0.1"));
        CU_ASSERT_TRUE_FATAL(gv_process_await(&node->process, requests[i][2], line, sizeof line));
        GV_ASSERT_CONTAINS(line, engine->url);
    }
    free(body);
    gv_world_end(&world);
}

GV_SUITE("integration/admin_ports", GV_CASE(metrics_take_only_the_keys_of_operators_on_both_ports),
         GV_CASE(the_default_policy_explains_what_it_minimises),
         GV_CASE(a_foreign_page_adds_no_worker_over_either_port),
         GV_CASE(no_port_keeps_the_bodies_of_callers_without_a_key),
         GV_CASE(a_dead_engine_has_its_id_in_errors_and_its_url_in_the_log))
