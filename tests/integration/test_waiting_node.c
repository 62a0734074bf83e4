/*
 * test_waiting_node.c - waiting at a real node with several loops: its options, what operators see
 * of it, and a reload. The engine is paused, so every request waits, whatever the rules say.
 */
#include "grapevine/proxy/local.h"
#include "routes_fixture.h"

static int send_chat(const struct gv_world_node *node, const char *headers)
{
    return gv_talk_post_with(node->port, "/v1/chat/completions", headers, chat_body("a", 400));
}

static void expect_line(struct gv_world_node *node, const char *id, const char *tenant,
                        const char *class_name)
{
    char line[2048] = "";
    char value[128] = "";
    CU_ASSERT(gv_process_await(&node->process, id, line, sizeof line));
    CU_ASSERT(gv_line_value(line, "tenant", value, sizeof value));
    CU_ASSERT_STRING_EQUAL(value, tenant);
    CU_ASSERT(gv_line_value(line, "class", value, sizeof value));
    CU_ASSERT_STRING_EQUAL(value, class_name);
    CU_ASSERT(gv_line_value(line, "queue_ms", value, sizeof value));
    GV_ASSERT_THAT(strtod(value, NULL), >, 0);
    GV_ASSERT_CONTAINS(line, " queue_reason=worker");
}

#define SHARED "Authorization: Bearer all\r\n"

static bool admin_says(struct gv_world_node *node, const char *path, const char *body,
                       const char *text)
{
    struct gv_reply reply =
        gv_talk_ask(node->port, body != NULL ? "POST" : "GET", path, SHARED, body);
    return strstr(reply.body, text) != NULL;
}

static struct gv_world_node *start_awake(const char *config)
{
    struct gv_fake *engine = add_engine(MODELS("a", "vllm"));
    gv_engine_serve(engine, "GET /is_sleeping", 200, "{\"is_sleeping\":false}");
    struct gv_world_node *node =
        ROUTER(OFTEN, "--threads", "3", "--api-key", "all", "--admin-access", "clients", "--config",
               gv_test_file("node.yaml", config));
    GV_AWAIT(gv_world_node_is_ready(node));
    return node;
}

static void pause_engine(struct gv_world_node *node)
{
    gv_engine_serve(&gv_fakes[0], "GET /is_sleeping", 200, "{\"is_sleeping\":true}");
    GV_AWAIT(admin_says(node, "/grapevine/v1/explain", chat_body("a", 9), "\"waits\":true"));
}

static struct gv_world_node *start_paused(const char *config)
{
    struct gv_world_node *node = start_awake(config);
    pause_engine(node);
    return node;
}

static void operator_sees_who_has_waited_for_how_long_and_for_what(void)
{
    struct gv_world_node *node = start_paused("tenant_api_keys: ['acme:sk']\n"
                                              "trust_tenant_header: true\n"
                                              "tenant_max_class: [ops=system]\n"
                                              "tenant_max_wait_secs: [hasty=0.001]\n");
    const char *body = chat_body("a", 9);
    CU_ASSERT(admin_says(node, "/grapevine/v1/explain?priority=system", body,
                         "\"class\":\"interactive\""));
    CU_ASSERT(admin_says(node, "/grapevine/v1/explain?priority=system&tenant=ops", body,
                         "\"class\":\"system\""));
    int fds[] = {
        send_chat(node, "Authorization: Bearer sk\r\nx-smg-tenant-id: ops\r\nx-smg-priority: "
                        "system\r\nx-request-id: keyed\r\n"),
        send_chat(node, SHARED
                  "x-smg-tenant-id: ops\r\nx-smg-priority: system\r\nx-request-id: named\r\n"),
        send_chat(node, SHARED
                  "x-smg-tenant-id: hasty\r\nx-smg-priority: bulk\r\nx-request-id: hasty\r\n")};
    CU_ASSERT_EQUAL(gv_talk_read_status(fds[2]), 429);
    GV_AWAIT(
        gv_world_has_metric(node, "gv_queue_holds_total{class=\"default\",reason=\"worker\"} 1") &&
        gv_world_has_metric(node, "gv_queue_holds_total{class=\"system\",reason=\"worker\"} 1"));
    gv_engine_serve(&gv_fakes[0], "GET /is_sleeping", 200, "{\"is_sleeping\":false}");
    CU_ASSERT_EQUAL(gv_talk_read_status(fds[0]), 200);
    CU_ASSERT_EQUAL(gv_talk_read_status(fds[1]), 200);
    expect_line(node, "request_id=keyed", "acme", "default");
    expect_line(node, "request_id=named", "ops", "system");
    expect_line(node, "request_id=hasty", "hasty", "bulk");
    CU_ASSERT(
        gv_world_has_metric(node, "gv_queue_exits_total{class=\"bulk\",result=\"refused\"} 1"));
    CU_ASSERT(gv_world_has_metric(node, "gv_queue_wait_seconds_count{class=\"system\"} 1"));
    CU_ASSERT(gv_world_has_metric(node, "gv_tenant_service_tokens_total{tenant=\"acme\"} 1"));
    GV_AWAIT(admin_says(node, GV_LOCAL_REPORT_PATH, NULL, "\"queue_reason\":\"worker\""));
    for (size_t i = 0; i < sizeof fds / sizeof fds[0]; i++) {
        close(fds[i]);
    }
    gv_world_end(&world);
}

static void reload_that_turns_admission_off_ends_the_wait_for_a_paused_engine(void)
{
    struct gv_world_node *node = start_paused("admission: on\n");
    int fd = send_chat(node, SHARED);
    GV_AWAIT(gv_world_has_metric(node, "reason=\"worker\"} 1"));
    (void)gv_test_file("node.yaml", "admission: off\n");
    gv_process_signal(&node->process, SIGHUP);
    CU_ASSERT_EQUAL(gv_talk_read_status(fd), 503);
    GV_AWAIT(admin_says(node, "/grapevine/v1/explain", chat_body("a", 9), "no_available_workers"));
    close(fd);
    gv_world_end(&world);
}

#define TENANTS                                                                                    \
    "tenant_api_keys: ['chat:c', 'evals:e']\ntenant_max_class: [chat=interactive, evals=bulk]\n"

static void expect_class(struct gv_world_node *node, const char *tenant, const char *class_name)
{
    char text[128];
    (void)snprintf(text, sizeof text,
                   "Authorization: Bearer %c\r\nx-llm-d-inference-ttl: 1ms\r\nx-request-id: %s\r\n",
                   tenant[0], class_name);
    CU_ASSERT_EQUAL(gv_talk_finish(send_chat(node, text)).status, 429);
    (void)snprintf(text, sizeof text, "request_id=%s", class_name);
    expect_line(node, text, tenant, class_name);
}

static void request_without_a_header_has_the_class_of_its_tenant_as_last_loaded(void)
{
    const char *path = "/grapevine/v1/explain?tenant=chat";
    struct gv_world_node *node = start_paused(TENANTS);
    CU_ASSERT(admin_says(node, path, chat_body("a", 9), "\"class\":\"interactive\""));
    expect_class(node, "chat", "interactive");
    expect_class(node, "evals", "bulk");
    (void)gv_test_file("node.yaml", TENANTS "tenant_class: [chat=default]\n");
    gv_process_signal(&node->process, SIGHUP);
    GV_AWAIT(admin_says(node, path, chat_body("a", 9), "\"class\":\"default\""));
    expect_class(node, "chat", "default");
    gv_world_end(&world);
}

#define USER(text) "{\"role\":\"user\",\"content\":\"" text "\"}"
#define THEN(text) ",{\"role\":\"assistant\",\"content\":\"So?\"}," USER(text)

static int send_messages(const struct gv_world_node *node, const char *tenant, const char *headers,
                         const char *messages)
{
    char all[512];
    char body[512];
    (void)snprintf(all, sizeof all, SHARED "x-smg-tenant-id: %s\r\nx-stainless-timeout: 0.2\r\n%s",
                   tenant, headers);
    (void)snprintf(body, sizeof body, "{\"model\":\"a\",\"messages\":[%s]}", messages);
    return gv_talk_post_with(node->port, "/v1/chat/completions", all, body);
}

/* The same requests are starts for another tenant. Those come last, so the first ones have
 * outlasted their timeouts by then. */
static void turns_and_subagents_of_a_begun_task_outwait_the_timeout_that_they_state(void)
{
    static const struct {
        const char *headers, *messages;
    } rows[] = {
        {"", USER("Go") THEN("On") THEN("Further")},
        {"x-session-id: main\r\n", "{\"role\":\"system\",\"content\":\"New\"}," USER("Summary")},
        {"x-claude-code-session-id: main\r\nx-claude-code-agent-id: a\r\n", USER("A")},
        {"session-id: main\r\nthread-id: b\r\nx-codex-parent-thread-id: main\r\n", USER("B")},
        {"x-session-id: c\r\nx-parent-session-id: main\r\n", USER("C")}};
    int fds[sizeof rows / sizeof rows[0]];
    const char *own = "x-session-id: main\r\n";
    struct gv_world_node *node = start_awake("trust_tenant_header: true\n");
    CU_ASSERT_EQUAL(gv_talk_finish(send_messages(node, "t", own, USER("Go"))).status, 200);
    CU_ASSERT_EQUAL(gv_talk_finish(send_messages(node, "t", own, USER("Go") THEN("On"))).status,
                    200);
    pause_engine(node);
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        fds[i] = send_messages(node, "t", rows[i].headers, rows[i].messages);
    }
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct gv_reply reply =
            gv_talk_finish(send_messages(node, "other", rows[i].headers, rows[i].messages));
        GV_ASSERT_REPLY(reply, 429, "0.15 s by x-stainless-timeout, waiting for 'worker'");
    }
    gv_engine_serve(&gv_fakes[0], "GET /is_sleeping", 200, "{\"is_sleeping\":false}");
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        CU_ASSERT_EQUAL(gv_talk_finish(fds[i]).status, 200);
    }
    gv_world_end(&world);
}

GV_SUITE("integration/waiting_node",
         GV_CASE(operator_sees_who_has_waited_for_how_long_and_for_what),
         GV_CASE(reload_that_turns_admission_off_ends_the_wait_for_a_paused_engine),
         GV_CASE(request_without_a_header_has_the_class_of_its_tenant_as_last_loaded),
         GV_CASE(turns_and_subagents_of_a_begun_task_outwait_the_timeout_that_they_state))
