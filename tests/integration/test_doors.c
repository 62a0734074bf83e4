/*
 * test_doors.c - what a client can do to engines and learn from them through a router: the paths
 * that each key reaches, and the secrets that must not come back.
 */
#include "support/harness.h"

/* Every secret of these tests has this word in it. */
#define SECRET   "sesame"
#define NO_KEY   "Connection: close\r\n" /* which ends the answer to HEAD */
#define TENANT   NO_KEY "Authorization: Bearer tenant-" SECRET "\r\n"
#define CLIENT   NO_KEY "Authorization: Bearer client-" SECRET "\r\n"
#define OPERATOR NO_KEY "Authorization: Bearer operator-" SECRET "\r\n"

static const char *const keys[] = {"--api-key",
                                   "client-sesame",
                                   "--tenant-api-keys",
                                   "acme:tenant-sesame",
                                   "--control-plane-api-keys",
                                   "1:ops:admin:operator-sesame",
                                   "--disable-circuit-breaker",
                                   NULL};

static struct gv_world_node *start(const char *const *flags)
{
    world.node_flags = keys;
    gv_world_add_worker(&world, "regular");
    return gv_world_add_ready_node(&world, flags);
}

/* ---- who reaches what ---- */

/* 'w': a worker got the request. 'a': all workers got it. '-': it was refused. 'r': the router
 * answered it. */
static char reach_of(const char *key, const char *method, const char *path)
{
    static const char body[] = "{\"model\":\"mock-model\",\"max_tokens\":1,\"prompt\":\"a\","
                               "\"messages\":[],\"query\":\"a\",\"documents\":[\"b\"]}";
    char worker[600];
    char reach = 'r';
    struct gv_reply reply =
        gv_talk_ask(world.nodes[0].port, method, path, key, method[0] == 'P' ? body : NULL);
    if (gv_reply_header(&reply, "x-grapevine-worker", worker, sizeof worker)) {
        reach = 'w';
    } else if (strstr(reply.body, " of 1 workers") != NULL) {
        reach = 'a';
    } else if (reply.status >= 401 && reply.status <= 405) {
        reach = '-';
    }
    return reach;
}

static void expect_reach(const char *who, const char *method, const char *path)
{
    static const struct {
        const char *who;
        const char *reach; /* without a key, and with that of a tenant, a client and an operator */
    } rows[] = {
        {"tenants", "-ww-"}, {"clients", "--w-"}, {"operators", "---a"}, {"nobody", "----"}};
    char reach[] = {reach_of(NO_KEY, method, path), reach_of(TENANT, method, path),
                    reach_of(CLIENT, method, path), reach_of(OPERATOR, method, path), '\0'};
    bool is_right =
        strcmp(who, "router") == 0 && strchr(reach, 'r') != NULL && strpbrk(reach, "wa") == NULL;
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        is_right = is_right || (strcmp(who, rows[i].who) == 0 && strcmp(reach, rows[i].reach) == 0);
    }
    if (!is_right) {
        printf("%s %s is for %s, but no key, tenant, client, operator: %s\n", method, path, who,
               reach);
    }
    CU_ASSERT_TRUE(is_right);
}

/* A line of engine_routes.txt. Returns the number of its routes. */
static int expect_line(char *line)
{
    int count = 0;
    char *words;
    const char *who = strtok_r(line, " \n", &words);
    const char *methods = strtok_r(NULL, " \n", &words);
    for (const char *path; (path = strtok_r(NULL, " \n", &words)) != NULL;) {
        char copy[32];
        char *rest = copy;
        snprintf(copy, sizeof copy, "%s", methods);
        for (const char *method; (method = strsep(&rest, ",")) != NULL; count++) {
            expect_reach(who, method, path);
        }
    }
    return count;
}

static void every_route_of_an_engine_is_reached_by_the_keys_that_the_table_names(void)
{
    char name[512];
    char line[256];
    int count = 0;
    snprintf(name, sizeof name, "%s/tests/integration/engine_routes.txt", getenv("GV_SOURCE"));
    FILE *table = fopen(name, "r");
    CU_ASSERT_PTR_NOT_NULL_FATAL(table);
    static const char *const flags[] = {"--tenant-shared-ids", "*", NULL}; /* no id has an owner */
    start(flags);
    while (fgets(line, sizeof line, table) != NULL) {
        count += line[0] == '#' || line[0] == '\n' ? 0 : expect_line(line);
    }
    fclose(table);
    GV_ASSERT_THAT(count, >, 350);
    gv_world_end(&world);
}

static void models_of_ollama_cannot_be_changed_where_only_known_paths_pass(void)
{
    static const char *const flags[] = {"--forward-paths", "known", NULL};
    start(flags);
    expect_reach("nobody", "DELETE", "/api/delete");
    expect_reach("nobody", "POST", "/api/create");
    expect_reach("clients", "POST", "/api/of_a_later_version");
    expect_reach("tenants", "POST", "/api/chat");
    gv_world_end(&world);
}

static void a_tenant_reaches_no_unknown_path_method_or_spelling(void)
{
    static const char *const routes[][2] = {
        {"POST", "/never/heard/of"},
        {"DELETE", "/version"},
        {"PUT", "/api/chat"},
        {"GET", "/Version"},
        {"GET", "//version"},
        {"GET", "/%76ersion"},
        {"GET", "/metrics2/%252e%252e/version"},
        {"GET", "/base/version"},
        {"GET", "/v1/responses/all"},
        {"GET", "/v1/responses/1%2fx"},
        {"POST", "/v1/responses/resp_1"},
        {"POST", "/v1/audio/voices"},
        {"GET", "/models?%72eload=1"},
    };
    struct gv_world_node *node = start(NULL);
    for (size_t i = 0; i < sizeof routes / sizeof routes[0]; i++) {
        expect_reach("clients", routes[i][0], routes[i][1]);
    }
    struct gv_reply reply =
        gv_talk_ask(node->port, "GET", "/metrics2", "x-api-key: tenant-" SECRET "\r\n", NULL);
    GV_ASSERT_REPLY(reply, 403, "--open-tenant-paths");
    gv_world_end(&world);
}

static void a_tenant_reaches_what_was_opened_by_name_and_no_more(void)
{
    static const char *const flags[] = {
        "--forward-paths", "known",     "--open-tenant-paths", "/api/ps",
        "GET:/v1/loads",   "/custom/*", "POST:/api/pull",      NULL};
    start(flags);
    expect_reach("tenants", "GET", "/api/ps");
    expect_reach("clients", "GET", "/api/ps/more");
    expect_reach("tenants", "GET", "/v1/loads");
    expect_reach("clients", "POST", "/v1/loads");
    expect_reach("tenants", "PUT", "/custom/a/B");
    expect_reach("nobody", "GET", "/custom/%252e%252e/load_more");
    expect_reach("nobody", "POST", "/custom/sleep");
    expect_reach("operators", "POST", "/custom/load_lora_adapter");
    expect_reach("tenants", "POST", "/api/pull");
    expect_reach("nobody", "PUT", "/api/pull");
    gv_world_end(&world);
}

/* ---- secrets ---- */

/* What engines say: the flags of SGLang before 1.0, vLLM's environment and key for watermarks, the
 * arguments of llama.cpp's models; and a setting that no engine has yet. */
static const char description[] =
    "{\"api_key\":\"client-" SECRET "\",\"launch_command\":\"--api-key client-" SECRET "\","
    "\"tp_size\":1,\"max_total_num_tokens\":70,\"version\":\"0.5\",\"new_setting\":\"" SECRET "\","
    "\"tokenizer_path\":\"s3://user:" SECRET "@store/m\",\"watermark\":{\"key\":555000555},"
    "\"internal_states\":[{\"admin_api_key\":\"" SECRET "\",\"env\":{\"HF_TOKEN\":\"" SECRET
    "\"}}],"
    "\"loads\":[{\"num_used_tokens\":3,\"note\":\"" SECRET "\"}],"
    "\"data\":[{\"id\":\"m\",\"status\":{\"args\":[\"--hf-token\",\"" SECRET "\"]}}]}";

static atomic_int engine_status;
static atomic_bool is_engine_chunked;

/* The same for every path. */
static bool describe(struct gv_fake *fake, int fd)
{
    char text[2048];
    (void)fake;
    snprintf(text, sizeof text,
             is_engine_chunked
                 ? "HTTP/1.1 %d X\r\nTransfer-Encoding: chunked\r\n\r\n%zx\r\n%s\r\n0\r\n\r\n"
                 : "HTTP/1.1 %d X\r\nContent-Length: %zu\r\n\r\n%s",
             (int)engine_status, strlen(description), description);
    gv_fake_say(fd, text);
    return true;
}

static struct gv_world_node *start_describing(void)
{
    engine_status = 200;
    is_engine_chunked = false;
    gv_fake_start(describe);
    const char *const flags[] = {"--retry-max-retries", "2", "--retry-initial-backoff-ms", "1",
                                 NULL};
    world.node_flags = keys;
    struct gv_world_node *node = gv_world_add_node_for_fakes(&world, 0, flags);
    CU_ASSERT_TRUE_FATAL(gv_world_await_started(node));
    return node;
}

static void expect_no_secret(uint16_t port, const char *path)
{
    static const char *const headers[] = {NO_KEY, TENANT, CLIENT, OPERATOR};
    for (size_t i = 0; i < sizeof headers / sizeof headers[0]; i++) {
        struct gv_reply reply = gv_talk_ask(port, "GET", path, headers[i], NULL);
        bool has_secret = strstr(reply.head, SECRET) != NULL ||
                          strstr(reply.body, SECRET) != NULL ||
                          strstr(reply.body, "555000555") != NULL;
        if (has_secret || !reply.whole) {
            printf("%s, engine %d: %d %.300s\n", path, (int)engine_status, reply.status,
                   reply.body);
        }
        CU_ASSERT_FALSE(has_secret);
        CU_ASSERT_TRUE(reply.whole);
    }
}

static void no_secret_leaves_by_any_route_with_any_key(void)
{
    static const char *const paths[] = {"/get_server_info",
                                        "/get_model_info",
                                        "/health_generate",
                                        "/v1/models",
                                        "/v1/models/m",
                                        "/server_info",
                                        "/server_info?config_format=json",
                                        "/model_info",
                                        "/v1/model_info",
                                        "/tokenizer_info",
                                        "/props",
                                        "/models",
                                        "/hicache/storage-backend",
                                        "/%73erver_info/",
                                        "/base/get_server_info",
                                        "/base/v1/models",
                                        "/get_loads",
                                        "/engine_metrics",
                                        "/metrics",
                                        "/workers",
                                        "/readiness",
                                        "/grapevine/v1/status",
                                        "/grapevine/v1/nodes",
                                        "/grapevine/v1/workers",
                                        "/grapevine/v1/config",
                                        "/grapevine/v1/tenants",
                                        "/grapevine/v1/providers",
                                        "/grapevine/v1/sessions",
                                        "/grapevine/v1/keys",
                                        "/grapevine/v1/overview",
                                        "/grapevine/v1/report"};
    static const int statuses[] = {200, 200, 400, 404, 500, 503};
    struct gv_world_node *node = start_describing();
    for (size_t s = 0; s < sizeof statuses / sizeof statuses[0]; s++) {
        engine_status = statuses[s];
        is_engine_chunked = s % 2 == 1;
        for (size_t i = 0; i < sizeof paths / sizeof paths[0]; i++) {
            expect_no_secret(node->port, paths[i]);
            expect_no_secret(node->metrics_port, paths[i]);
        }
    }
    gv_world_end(&world);
}

static void a_description_keeps_its_fields_and_an_error_its_status(void)
{
    static const char *const paths[] = {"/get_server_info", "/server_info"};
    struct gv_world_node *node = start_describing();
    for (size_t i = 0; i < 2; i++) {
        engine_status = 200;
        struct gv_reply reply =
            gv_talk_ask(node->port, "GET", paths[i], TENANT "Accept-Encoding: gzip\r\n", NULL);
        CU_ASSERT_EQUAL(reply.status, 200);
        CU_ASSERT_EQUAL(gv_reply_number(&reply, "max_total_num_tokens"), 70);
        GV_ASSERT_CONTAINS(reply.body, "\"version\":\"0.5\"");
        GV_ASSERT_CONTAINS(reply.body, "\"api_key\":\"<redacted>\"");
        CU_ASSERT_FALSE(gv_fake_was_sent(&gv_fakes[0], "gzip"));
        engine_status = 500;
        reply = gv_talk_ask(node->port, "GET", paths[i], TENANT, NULL);
        GV_ASSERT_REPLY(reply, 500, "no_description");
    }
    gv_world_end(&world);
}

GV_SUITE("integration/doors",
         GV_CASE(every_route_of_an_engine_is_reached_by_the_keys_that_the_table_names),
         GV_CASE(models_of_ollama_cannot_be_changed_where_only_known_paths_pass),
         GV_CASE(a_tenant_reaches_no_unknown_path_method_or_spelling),
         GV_CASE(a_tenant_reaches_what_was_opened_by_name_and_no_more),
         GV_CASE(no_secret_leaves_by_any_route_with_any_key),
         GV_CASE(a_description_keeps_its_fields_and_an_error_its_status))
