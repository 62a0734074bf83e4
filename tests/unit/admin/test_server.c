/*
 * test_server.c - the admin port over loopback: paths, methods, /workers, settings, and bad input.
 */
#include "fixture.h"
#include "grapevine/base/mem.h"

#include <unistd.h>

static void unknown_paths_are_404_and_wrong_methods_405(void)
{
    struct fixture fixture;
    set_up(&fixture, NULL);
    CU_ASSERT_EQUAL(ask(&fixture, "GET", "/nothing", NULL, NULL), 404);
    CU_ASSERT_TRUE(says(&fixture, "\"unknown_url\""));
    CU_ASSERT_EQUAL(ask(&fixture, "DELETE", "/workers", NULL, NULL), 405);
    CU_ASSERT_EQUAL(ask(&fixture, "POST", "/metrics", NULL, "{}"), 405);
    CU_ASSERT_EQUAL(ask(&fixture, "GET", "/workers/a/b", NULL, NULL), 404);
    tear_down(&fixture);
}

static void a_refusal_says_which_methods_or_which_kind_of_key_to_use(void)
{
    static const struct {
        const char *method, *path, *headers, *name, *value;
    } rows[] = {
        {"DELETE", "/workers", NULL, "Allow", "GET, HEAD, POST"},
        {"POST", "/workers/x", NULL, "Allow", "GET, HEAD, PUT, PATCH, DELETE"},
        {"GET", "/grapevine/v1/reload", NULL, "Allow", "POST"},
        {"GET", "/workers", "Authorization: Bearer wrong\r\n", "WWW-Authenticate", "Bearer"},
        {"GET", "/workers", NULL, "WWW-Authenticate", "Bearer realm=\"control-plane\""},
        {"GET", "/workers", NULL, "X-SMG-Error-Code", "invalid_api_key"},
    };
    struct fixture fixture;
    char *flags[] = {"--control-plane-api-keys", "1:ann:admin:anns", NULL};
    set_up(&fixture, flags);
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct gv_reply reply =
            gv_talk_ask(fixture.port, rows[i].method, rows[i].path, rows[i].headers, NULL);
        GV_ASSERT_HEADER(&reply, rows[i].name, rows[i].value);
    }
    tear_down(&fixture);
}

static void a_parameter_that_is_too_long_is_not_taken_as_absent(void)
{
    static const char value[] = "{\"value\":\"0.5\"}";
    struct fixture fixture;
    char path[400];
    set_up(&fixture, NULL);
    snprintf(path, sizeof path, "/grapevine/v1/settings/cache-threshold?a=b&node=%0200d", 0);
    CU_ASSERT_EQUAL(ask(&fixture, "PUT", path, NULL, value), 421);
    CU_ASSERT_EQUAL(ask(&fixture, "GET", "/grapevine/v1/nodes?anode=x&&node=unit", NULL, NULL),
                    200);
    snprintf(path, sizeof path, "/grapevine/v1/explain?endpoint=%0200d", 0);
    CU_ASSERT_EQUAL(ask(&fixture, "POST", path, NULL, "{}"), 400);
    CU_ASSERT_TRUE(says(&fixture, "endpoint '?' is not routed"));
    tear_down(&fixture);
}

static void a_switch_of_a_rule_must_be_true_or_false(void)
{
    static const char path[] = "/grapevine/v1/models";
    struct fixture fixture;
    set_up(&fixture, NULL);
    CU_ASSERT_EQUAL(ask(&fixture, "POST", path, NULL, "{\"name\":\"a\",\"unset\":\"true\"}"), 400);
    CU_ASSERT_TRUE(says(&fixture, "'unset' must be true or false"));
    CU_ASSERT_EQUAL(ask(&fixture, "POST", path, NULL, "{\"name\":\"a\",\"force\":1}"), 400);
    CU_ASSERT_TRUE(says(&fixture, "'force' must be true or false"));
    tear_down(&fixture);
}

#define BODY_BYTES (4u * 1024 * 1024)

/* Send a body that is complete but for its last byte. */
static int send_most_of_a_body(const struct fixture *fixture, const char *request_line)
{
    static char body[BODY_BYTES];
    char head[256];
    int fd = gv_talk_connect(fixture->port);
    snprintf(head, sizeof head, "%s HTTP/1.1\r\nHost: localhost\r\nContent-Length: %u\r\n\r\n",
             request_line, BODY_BYTES + 1);
    memset(body, ' ', sizeof body);
    CU_ASSERT_TRUE(gv_talk_send_text(fd, head));
    CU_ASSERT_TRUE(gv_talk_send(fd, body, sizeof body));
    return fd;
}

static void only_a_body_that_is_read_is_stored(void)
{
    static const char *const others[] = {"GET /health", "POST /nothing", "GET /workers"};
    struct fixture fixture;
    int fds[4];
    set_up(&fixture, NULL);
    for (int i = 0; i < 3; i++) {
        fds[i] = send_most_of_a_body(&fixture, others[i]);
    }
    fds[3] = send_most_of_a_body(&fixture, "POST /workers");
    GV_AWAIT_THAT(gv_mem_used(GV_MEM_BUFFER), >=, BODY_BYTES);
    /* room for one */
    GV_ASSERT_THAT(gv_mem_used(GV_MEM_BUFFER), <, 2 * BODY_BYTES + BODY_BYTES / 2);
    static const int statuses[] = {200, 404, 200, 400};
    for (int i = 0; i < 4; i++) {
        CU_ASSERT_TRUE(gv_talk_send_text(fds[i], " "));
        struct gv_reply reply = gv_talk_read(fds[i]);
        CU_ASSERT_EQUAL(reply.status, statuses[i]);
        close(fds[i]);
    }
    tear_down(&fixture);
}

static void probes_are_open_and_readiness_needs_a_ready_worker(void)
{
    struct fixture fixture;
    set_up(&fixture, NULL);
    CU_ASSERT_EQUAL(ask(&fixture, "GET", "/health", NULL, NULL), 200);
    CU_ASSERT_STRING_EQUAL(fixture.words, "OK");
    CU_ASSERT_EQUAL(ask(&fixture, "GET", "/readiness", NULL, NULL), 503);
    CU_ASSERT_TRUE(says(&fixture, "insufficient healthy workers"));
    struct gv_worker worker = {
        .url = "http://127.0.0.1:9", .model_count = 1, .models = (const char *const[]){"m"}};
    CU_ASSERT_EQUAL(gv_registry_put(fixture.shared.registry, &worker), GV_OK);
    CU_ASSERT_EQUAL(gv_registry_set_state(fixture.shared.registry, gv_slice_text(worker.url),
                                          GV_WORKER_READY, "", 1),
                    GV_OK);
    CU_ASSERT_EQUAL(ask(&fixture, "GET", "/readiness", NULL, NULL), 200);
    CU_ASSERT_EQUAL(ask(&fixture, "GET", "/v1/models", NULL, NULL), 200);
    CU_ASSERT_TRUE(says(&fixture, "\"id\":\"m\""));
    CU_ASSERT_EQUAL(ask(&fixture, "GET", "/v1/models/m", NULL, NULL), 200);
    CU_ASSERT_TRUE(says(&fixture, "\"id\":\"m\""));
    CU_ASSERT_EQUAL(ask(&fixture, "GET", "/v1/models/m/m", NULL, NULL), 404);
    fixture.ready = false;
    CU_ASSERT_EQUAL(ask(&fixture, "GET", "/readiness", NULL, NULL), 503);
    CU_ASSERT_TRUE(says(&fixture, "syncing"));
    tear_down(&fixture);
}

static void a_worker_is_added_shown_changed_and_removed(void)
{
    struct fixture fixture;
    char id[40] = "";
    char path[80];
    set_up(&fixture, NULL);
    CU_ASSERT_EQUAL(ask(&fixture, "POST", "/workers", NULL,
                        "{\"url\":\"http://127.0.0.1:9101\",\"models\":[\"m\"],\"priority\":7}"),
                    202);
    const char *at = strstr(fixture.words, "\"worker_id\":\"");
    CU_ASSERT_PTR_NOT_NULL_FATAL(at);
    snprintf(id, sizeof id, "%.36s", at + sizeof "\"worker_id\":\"" - 1);
    snprintf(path, sizeof path, "/workers/%s", id);
    GV_AWAIT(list_says(&fixture, id));
    CU_ASSERT_EQUAL(ask(&fixture, "GET", path, NULL, NULL), 200);
    CU_ASSERT_TRUE(says(&fixture, "\"priority\":7"));
    CU_ASSERT_TRUE(says(&fixture, "\"status\":\"pending\""));
    CU_ASSERT_EQUAL(ask(&fixture, "POST", "/workers", NULL, "{\"url\":\"http://127.0.0.1:9101\"}"),
                    409);
    CU_ASSERT_EQUAL(ask(&fixture, "PATCH", path, NULL, "{\"priority\":1000}"), 202);
    GV_AWAIT(list_says(&fixture, "\"priority\":1000"));
    CU_ASSERT_EQUAL(ask(&fixture, "PATCH", path, NULL, "{\"priority\":1001}"), 400);
    CU_ASSERT_EQUAL(ask(&fixture, "PATCH", path, NULL, "{\"url\":\"x\"}"), 400);
    CU_ASSERT_TRUE(says(&fixture, "'url' cannot be patched"));
    CU_ASSERT_EQUAL(ask(&fixture, "PUT", path, NULL, "{\"url\":\"http://127.0.0.1:1\"}"), 400);
    CU_ASSERT_EQUAL(ask(&fixture, "DELETE", path, NULL, NULL), 202);
    tear_down(&fixture);
}

/* GET finds the worker before the registry has it. */
static void an_accepted_worker_is_listed_at_once_with_its_job_status(void)
{
    struct fixture fixture;
    char path[80];
    set_up(&fixture, NULL);
    CU_ASSERT_EQUAL(ask(&fixture, "POST", "/workers", NULL, "{\"url\":\"http://127.0.0.1:9102\"}"),
                    202);
    const char *at = strstr(fixture.words, "\"worker_id\":\"");
    CU_ASSERT_PTR_NOT_NULL_FATAL(at);
    snprintf(path, sizeof path, "/workers/%.36s", at + sizeof "\"worker_id\":\"" - 1);
    CU_ASSERT_EQUAL(ask(&fixture, "GET", path, NULL, NULL), 200);
    CU_ASSERT_TRUE(says(&fixture, "\"status\":\"pending\""));
    CU_ASSERT_TRUE(says(&fixture, "\"job_type\":\"AddWorker\""));
    CU_ASSERT_TRUE(says(&fixture, "\"is_healthy\":false"));
    GV_AWAIT(list_says(&fixture, "\"status\":\"processing\""));
    struct gv_slice url = gv_slice_text("http://127.0.0.1:9102");
    CU_ASSERT_EQUAL(gv_registry_set_state(fixture.shared.registry, url, GV_WORKER_REFUSED, "no", 1),
                    GV_OK);
    CU_ASSERT_EQUAL(ask(&fixture, "GET", path, NULL, NULL), 200);
    CU_ASSERT_TRUE(says(&fixture, "\"status\":\"failed\""));
    CU_ASSERT_TRUE(says(&fixture, "\"message\":\"no\""));
    CU_ASSERT_EQUAL(gv_registry_set_state(fixture.shared.registry, url, GV_WORKER_READY, "", 1),
                    GV_OK);
    CU_ASSERT_EQUAL(ask(&fixture, "GET", path, NULL, NULL), 200);
    CU_ASSERT_FALSE(says(&fixture, "job_status")); /* done */
    CU_ASSERT_EQUAL(ask(&fixture, "DELETE", path, NULL, NULL), 202);
    tear_down(&fixture);
}

static void a_patch_changes_only_the_fields_it_has(void)
{
    static const char spec[] =
        "{\"url\":\"http://127.0.0.1:9103\",\"worker_type\":\"prefill\",\"bootstrap_port\":8998,"
        "\"labels\":{\"zone\":\"a\",\"rack\":\"7\"},\"health\":{\"timeout_secs\":9}}";
    static const char patch[] =
        "{\"cost\":2.5,\"labels\":{\"zone\":\"b\",\"rack\":null},\"api_key\":\"secret\","
        "\"health\":{\"check_interval_secs\":7,\"disable_health_check\":true}}";
    static const char *const wrongs[] = {"{\"labels\":[]}",
                                         "{\"labels\":{\"a\":1}}",
                                         "{\"health\":1}",
                                         "{\"health\":{\"timeout_secs\":0}}",
                                         "{\"health\":{\"timeout_secs\":86401}}",
                                         "{\"health\":{\"disable_health_check\":1}}",
                                         "{\"worker_type\":\"decode\"}"};
    static const char *const after[] = {"\"cost\":2.5",
                                        "\"labels\":{\"zone\":\"b\"}",
                                        "\"timeout_secs\":9",
                                        "\"check_interval_secs\":7",
                                        "\"disable_health_check\":true",
                                        "\"bootstrap_port\":8998",
                                        "\"priority\":50"};
    struct fixture fixture;
    char path[80];
    set_up(&fixture, NULL);
    CU_ASSERT_EQUAL(ask(&fixture, "POST", "/workers", NULL, spec), 202);
    const char *at = strstr(fixture.words, "\"worker_id\":\"");
    CU_ASSERT_PTR_NOT_NULL_FATAL(at);
    snprintf(path, sizeof path, "/workers/%.36s", at + sizeof "\"worker_id\":\"" - 1);
    GV_AWAIT(list_says(&fixture, "\"rack\":\"7\""));
    for (size_t i = 0; i < sizeof wrongs / sizeof wrongs[0]; i++) {
        CU_ASSERT_EQUAL(ask(&fixture, "PATCH", path, NULL, wrongs[i]), 400);
    }
    CU_ASSERT_EQUAL(ask(&fixture, "PATCH", path, NULL, patch), 202);
    GV_AWAIT(list_says(&fixture, "\"cost\":2.5"));
    CU_ASSERT_EQUAL(ask(&fixture, "GET", path, NULL, NULL), 200);
    for (size_t i = 0; i < sizeof after / sizeof after[0]; i++) {
        CU_ASSERT_TRUE(says(&fixture, after[i]));
    }
    CU_ASSERT_FALSE(says(&fixture, "secret"));
    tear_down(&fixture);
}

/* Both sides of the limits; values within them are unchanged by the record in the mesh. */
static void labels_and_health_settings_have_limits(void)
{
    struct fixture fixture;
    char path[80];
    char labels[600];
    char patch[700];
    set_up(&fixture, NULL);
    CU_ASSERT_EQUAL(ask(&fixture, "POST", "/workers", NULL, "{\"url\":\"http://127.0.0.1:9105\"}"),
                    202);
    const char *at = strstr(fixture.words, "\"worker_id\":\"");
    CU_ASSERT_PTR_NOT_NULL_FATAL(at);
    snprintf(path, sizeof path, "/workers/%.36s", at + sizeof "\"worker_id\":\"" - 1);
    GV_AWAIT(list_says(&fixture, ":9105"));
    for (int len = 512; len >= 511; len--) {
        int frame = (int)strlen("{\"a\":\"\"}");
        snprintf(labels, sizeof labels, "{\"a\":\"%0*d\"}", len - frame, 7);
        CU_ASSERT_EQUAL(strlen(labels), (size_t)len);
        snprintf(patch, sizeof patch, "{\"labels\":%s,\"health\":{\"check_interval_secs\":86400}}",
                 labels);
        CU_ASSERT_EQUAL(ask(&fixture, "PATCH", path, NULL, patch), len <= 511 ? 202 : 400);
    }
    GV_AWAIT(list_says(&fixture, labels));
    GV_AWAIT(list_says(&fixture, "\"check_interval_secs\":86400"));
    tear_down(&fixture);
}

/* An engine was added as one worker, so it can be changed and removed as one. */
static void an_engine_id_selects_all_ranks_of_the_engine(void)
{
    struct fixture fixture;
    char path[80];
    struct gv_worker engine = {.url = "http://127.0.0.1:9104"};
    set_up(&fixture, NULL);
    for (int i = 0; i < 2; i++) {
        char spec[GV_WORKER_URL_MAX + 32];
        snprintf(spec, sizeof spec, "{\"url\":\"%s@%d\"}", engine.url, i);
        CU_ASSERT_EQUAL(ask(&fixture, "POST", "/workers", NULL, spec), 202);
        GV_AWAIT(list_says(&fixture, i == 0 ? "\"dp_rank\":0" : "\"dp_rank\":1"));
    }
    gv_worker_identify(&engine);
    snprintf(path, sizeof path, "/workers/%s", engine.id);
    CU_ASSERT_EQUAL(ask(&fixture, "GET", path, NULL, NULL), 200);
    CU_ASSERT_TRUE(says(&fixture, "\"url\":\"http://127.0.0.1:9104\""));
    CU_ASSERT_TRUE(says(&fixture, "\"dp_size\":2"));
    CU_ASSERT_EQUAL(ask(&fixture, "POST", "/workers", NULL, "{\"url\":\"http://127.0.0.1:9104\"}"),
                    409);
    CU_ASSERT_EQUAL(ask(&fixture, "PUT", path, NULL, "{\"url\":\"http://127.0.0.1:9104\"}"), 400);
    CU_ASSERT_EQUAL(ask(&fixture, "PATCH", path, NULL, "{\"priority\":3}"), 202);
    GV_AWAIT(!list_says(&fixture, "\"priority\":50")); /* of both */
    CU_ASSERT_EQUAL(ask(&fixture, "DELETE", path, NULL, NULL), 202);
    CU_ASSERT_TRUE(says(&fixture, "\"url\":\"http://127.0.0.1:9104\""));
    GV_AWAIT(!list_says(&fixture, "9104@"));
    tear_down(&fixture);
}

static void a_malformed_worker_is_refused_with_the_name_of_the_field(void)
{
    static const struct {
        const char *body;
        const char *words;
    } cases[] = {
        {"", "not a JSON object"},
        {"[]", "not a JSON object"},
        {"{\"url\":1}", "'url' is missing"},
        {"{\"url\":\"ftp://h\"}", "'url' is not of the form"},
        {"{\"url\":\"grpc://h\"}", "not of the form http://"},
        {"{\"url\":\"http://h\",\"models\":\"m\"}", "'models' must be an array"},
        {"{\"url\":\"http://h\",\"models\":[\"\"]}", "'models' must hold names"},
        {"{\"url\":\"http://h\",\"worker_type\":\"encode\"}", "regular, prefill or decode"},
        {"{\"url\":\"http://h\",\"worker_type\":\"\"}", "regular, prefill or decode"},
        {"{\"url\":\"http://h\",\"bootstrap_port\":\"8998\"}", "without quotes"},
        {"{\"url\":\"http://h\",\"bootstrap_port\":8998.5}", "1 to 65535"},
        {"{\"url\":\"http://h\",\"model_id\":3}", "'model_id' must be a name"},
        {"{\"url\":\"http://h\",\"bootstrap_port\":0}", "1 to 65535"},
        {"{\"url\":\"http://h\",\"bootstrap_port\":65536}", "1 to 65535"},
        {"{\"url\":\"http://h\",\"cost\":-1}", "'cost'"},
        {"{\"url\":\"http://h\",\"connection_mode\":\"grpc\"}", "'connection_mode'"},
        {"{\"url\":\"http://h\",\"url\":\"http://i\"}", "duplicate"},
        {"{\"url\":null}", "'url' is missing"},
        {"{\"url\":\"http://h\",\"api_key\":\"good\\n\"}", "'api_key' has a byte"},
        {"{\"url\":\"http://h\",\"api_key\":\"a b\"}", "'api_key' has a byte"},
        {"{\"url\":\"http://h\",\"api_key\":\"\u00e4\"}", "'api_key' has a byte"},
    };
    struct fixture fixture;
    set_up(&fixture, NULL);
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        CU_ASSERT_EQUAL(ask(&fixture, "POST", "/workers", NULL, cases[i].body), 400);
        if (strstr(fixture.words, cases[i].words) == NULL) {
            printf("%s: %s\n", cases[i].body, fixture.words);
            CU_FAIL("the answer names the field");
        }
    }
    CU_ASSERT_EQUAL(ask(&fixture, "GET", "/workers/x", NULL, NULL), 400);
    CU_ASSERT_EQUAL(
        ask(&fixture, "GET", "/workers/00000000-0000-8000-8000-000000000000", NULL, NULL), 404);
    tear_down(&fixture);
}

/* As clients send it that are generated from a schema. */
static void a_field_that_is_null_counts_as_absent(void)
{
    static const char spec[] =
        "{\"url\":\"http://127.0.0.1:9106\",\"model_id\":null,\"models\":null,\"worker_type\":null,"
        "\"priority\":null,\"cost\":null,\"labels\":null,\"api_key\":null,\"health\":null,"
        "\"runtime\":null,\"bootstrap_port\":null,\"connection_mode\":null}";
    static const char patch[] =
        "{\"url\":null,\"model_id\":null,\"worker_type\":null,\"priority\":8,\"cost\":null}";
    struct fixture fixture;
    char path[80];
    set_up(&fixture, NULL);
    CU_ASSERT_EQUAL(ask(&fixture, "POST", "/workers", NULL, spec), 202);
    const char *at = strstr(fixture.words, "\"worker_id\":\"");
    CU_ASSERT_PTR_NOT_NULL_FATAL(at);
    snprintf(path, sizeof path, "/workers/%.36s", at + sizeof "\"worker_id\":\"" - 1);
    GV_AWAIT(list_says(&fixture, "\"priority\":50"));
    CU_ASSERT_EQUAL(ask(&fixture, "PATCH", path, NULL, patch), 202);
    GV_AWAIT(list_says(&fixture, "\"priority\":8"));
    tear_down(&fixture);
}

/* The mesh writes a setting after the response was sent. */
static void a_client_reads_the_settings_that_it_has_written(void)
{
    static const char path[] = "/grapevine/v1/settings/cache-threshold";
    struct fixture fixture;
    set_up(&fixture, NULL);
    for (int i = 0; i < 50; i++) {
        CU_ASSERT_EQUAL(ask(&fixture, "PUT", path, NULL, "{\"value\":\"0.9\"}"), 200);
        CU_ASSERT_EQUAL(ask(&fixture, "PUT", path, NULL, "{\"value\":\"0.7\"}"), 200);
        CU_ASSERT_EQUAL(ask(&fixture, "GET", "/grapevine/v1/settings", NULL, NULL), 200);
        CU_ASSERT_TRUE(says(&fixture, "\"name\":\"cache-threshold\",\"value\":\"0.7\""));
        CU_ASSERT_EQUAL(ask(&fixture, "DELETE", path, NULL, NULL), 200);
        CU_ASSERT_EQUAL(ask(&fixture, "DELETE", path, NULL, NULL), 400); /* is not set */
    }
    tear_down(&fixture);
}

/* Clients may ask what the engine says of itself; its address is none of their business. */
static void an_engine_that_fails_is_named_by_its_id(void)
{
    static const char *const paths[] = {"/get_model_info", "/get_server_info", "/health_generate"};
    struct fixture fixture;
    set_up(&fixture, NULL);
    struct gv_worker worker = {.url = "http://127.0.0.1:9"};
    CU_ASSERT_EQUAL_FATAL(gv_registry_put(fixture.shared.registry, &worker), GV_OK);
    CU_ASSERT_EQUAL(gv_registry_set_state(fixture.shared.registry, gv_slice_text(worker.url),
                                          GV_WORKER_READY, "", 1),
                    GV_OK);
    gv_worker_identify(&worker);
    for (size_t i = 0; i < sizeof paths / sizeof paths[0]; i++) {
        CU_ASSERT_EQUAL(ask(&fixture, "GET", paths[i], NULL, NULL), 502);
        CU_ASSERT_TRUE(says(&fixture, worker.id));
        CU_ASSERT_FALSE(says(&fixture, "127.0.0.1"));
    }
    tear_down(&fixture);
}

static void explain_returns_the_chosen_worker_and_the_candidates(void)
{
    struct fixture fixture;
    static const char body[] = "{\"model\":\"m\",\"messages\":[{\"role\":\"user\","
                               "\"content\":\"hello\"}]}";
    set_up(&fixture, NULL);
    CU_ASSERT_EQUAL(ask(&fixture, "POST", "/grapevine/v1/explain", NULL, body), 200);
    CU_ASSERT_TRUE(says(&fixture, "\"worker\":\"\""));
    CU_ASSERT_TRUE(says(&fixture, "\"problem\":\"no_available_workers\""));
    for (int i = 0; i < 2; i++) {
        struct gv_worker worker = {.model_count = 1, .models = (const char *const[]){"m"}};
        snprintf(worker.url, sizeof worker.url, "http://127.0.0.1:%d", 9 + i);
        CU_ASSERT_EQUAL(gv_registry_put(fixture.shared.registry, &worker), GV_OK);
        CU_ASSERT_EQUAL(gv_registry_set_state(fixture.shared.registry, gv_slice_text(worker.url),
                                              GV_WORKER_READY, "", 1),
                        GV_OK);
    }
    CU_ASSERT_EQUAL(ask(&fixture, "POST", "/grapevine/v1/explain", NULL, body), 200);
    CU_ASSERT_TRUE(says(&fixture, "\"key\":\"regular::m\""));
    CU_ASSERT_TRUE(says(&fixture, "\"rule\":\"miss\""));
    CU_ASSERT_TRUE(says(&fixture, "\"eligible\":2"));
    CU_ASSERT_EQUAL(ask(&fixture, "POST", "/grapevine/v1/explain?endpoint=%2Fnope", NULL, body),
                    400);
    tear_down(&fixture);
}

static void every_metric_has_help_and_type_and_the_port_keeps_connections(void)
{
    struct fixture fixture;
    struct gv_reply reply;
    set_up(&fixture, NULL);
    int fd = gv_talk_connect(fixture.port);
    GV_ASSERT_THAT_FATAL(fd, >=, 0);
    for (int i = 0; i < 2; i++) {
        CU_ASSERT_TRUE(gv_talk_send_text(fd, "GET /metrics HTTP/1.1\r\nHost: x\r\n\r\n"));
        reply = gv_talk_read(fd);
        GV_ASSERT_REPLY(reply, 200, "# TYPE gv_info gauge");
        GV_ASSERT_CONTAINS(reply.body, "gv_workers{pool=\"regular\",state=\"ready\"} 0");
    }
    CU_ASSERT_TRUE(gv_talk_send_text(fd, "GET /metrics HTTP/1.1\r\nHost: x\r\nHost: y\r\n\r\n"));
    reply = gv_talk_read(fd);
    CU_ASSERT_EQUAL(reply.status, 400);
    char byte;
    CU_ASSERT_EQUAL(read(fd, &byte, 1), 0); /* closed after a broken request */
    close(fd);
    tear_down(&fixture);
}

GV_SUITE("admin/server", GV_CASE(unknown_paths_are_404_and_wrong_methods_405),
         GV_CASE(a_refusal_says_which_methods_or_which_kind_of_key_to_use),
         GV_CASE(a_parameter_that_is_too_long_is_not_taken_as_absent),
         GV_CASE(a_switch_of_a_rule_must_be_true_or_false),
         GV_CASE(only_a_body_that_is_read_is_stored),
         GV_CASE(probes_are_open_and_readiness_needs_a_ready_worker),
         GV_CASE(a_worker_is_added_shown_changed_and_removed),
         GV_CASE(an_accepted_worker_is_listed_at_once_with_its_job_status),
         GV_CASE(a_patch_changes_only_the_fields_it_has),
         GV_CASE(labels_and_health_settings_have_limits),
         GV_CASE(an_engine_id_selects_all_ranks_of_the_engine),
         GV_CASE(a_malformed_worker_is_refused_with_the_name_of_the_field),
         GV_CASE(a_field_that_is_null_counts_as_absent),
         GV_CASE(a_client_reads_the_settings_that_it_has_written),
         GV_CASE(an_engine_that_fails_is_named_by_its_id),
         GV_CASE(explain_returns_the_chosen_worker_and_the_candidates),
         GV_CASE(every_metric_has_help_and_type_and_the_port_keeps_connections))
