/*
 * test_bodies.c - bodies of the admin API: the memory that they may take, and the ways in which
 * people and programs write them.
 */
#include "admin/api/worker_spec.h"
#include "fixture.h"

#include <unistd.h>

#define HOG_BYTES   (2u * 1024 * 1024)
#define SMALL_BYTES (64u * 1024)

/* Send the head of a POST with `len` bytes, and `sent` blanks of its body. */
static int send_blanks(const struct fixture *fixture, size_t len, size_t sent)
{
    static char body[HOG_BYTES];
    int fd = gv_talk_connect(fixture->port);
    memset(body, ' ', sizeof body);
    GV_ASSERT_THAT(
        dprintf(fd, "POST /workers HTTP/1.1\r\nHost: localhost\r\nContent-Length: %zu\r\n\r\n",
                len),
        >, 0);
    CU_ASSERT_TRUE(gv_talk_send(fd, body, sent));
    return fd;
}

/* Read the response, and close. */
static int status_of(int fd)
{
    struct gv_reply reply = gv_talk_read(fd);
    int status = reply.status;
    if (status == 503) {
        GV_ASSERT_CONTAINS(reply.body, "--max-buffer-memory");
    }
    (void)close(fd);
    return status;
}

/* Blanks are no JSON, so a body that was taken gets 400. */
static void large_bodies_share_the_budget_of_the_node_and_small_ones_need_none(void)
{
    struct fixture fixture;
    char *flags[] = {"--max-buffer-memory", "1MiB", NULL};
    set_up(&fixture, flags);
    int hog = send_blanks(&fixture, HOG_BYTES + 1, HOG_BYTES);
    GV_AWAIT_THAT(gv_mem_used(GV_MEM_BUFFER), >=, HOG_BYTES);
    CU_ASSERT_EQUAL(status_of(send_blanks(&fixture, SMALL_BYTES, SMALL_BYTES)), 400);
    CU_ASSERT_EQUAL(status_of(send_blanks(&fixture, SMALL_BYTES + 1, SMALL_BYTES + 1)), 503);
    CU_ASSERT_TRUE(gv_talk_send_text(hog, " "));
    CU_ASSERT_EQUAL(status_of(hog), 400);
    CU_ASSERT_EQUAL(status_of(send_blanks(&fixture, HOG_BYTES, HOG_BYTES)), 400);
    tear_down(&fixture);
}

static void a_worker_is_the_same_however_its_fields_are_spelled(void)
{
    static const char *const specs[] = {
        "{\"URL\":\"http://h:1\\r\",\"Worker_Type\":\"Prefill \",\"Bootstrap-Port\":8998.0,"
        "\"MODEL_ID\":\"M\\r\",\"Runtime\":\"vLLM\",\"API_KEY\":\"k\",\"connection_mode\":"
        "\"HTTP\"}",
        "{\"url\":\"http://h:1\",\"workerType\":\"prefill\",\"bootstrapPort\":8998,\"models\":[],"
        "\"modelId\":\"M\",\"runtimeType\":\"vllm\",\"apiKey\":\"k\"}",
        "{\"url\":\"http://h:1\",\"worker_type\":\"prefill\",\"bootstrap_port\":8998,\"model_id\":"
        "\"\",\"models\":[\"M\"],\"runtime\":\"vllm\",\"runtime_type\":\"\",\"api_key\":\"k\"}"};
    for (size_t i = 0; i < sizeof specs / sizeof specs[0]; i++) {
        struct gv_worker worker;
        json_t *spec = json_loads(specs[i], 0, NULL);
        gv_worker_blank(&worker);
        CU_ASSERT_PTR_NULL(gv_worker_spec_read_url(spec, &worker));
        CU_ASSERT_PTR_NULL(gv_worker_spec_read(spec, &worker));
        CU_ASSERT_STRING_EQUAL(worker.url, "http://h:1");
        CU_ASSERT_EQUAL(worker.pool, GV_POOL_PREFILL);
        CU_ASSERT_EQUAL(worker.bootstrap_port, 8998);
        CU_ASSERT_EQUAL(worker.priority, GV_WORKER_PRIORITY_USUAL);
        CU_ASSERT_EQUAL(worker.model_count, 1);
        CU_ASSERT_STRING_EQUAL(worker.models[0], "M");
        CU_ASSERT_STRING_EQUAL(worker.runtime, "vllm");
        CU_ASSERT_STRING_EQUAL(worker.api_key, "k");
        json_decref(spec);
    }
}

/* Put a worker into the registry; its path. */
static void add_worker(struct fixture *fixture, char path[80])
{
    struct gv_worker worker = {.url = "http://127.0.0.1:9"};
    CU_ASSERT_EQUAL_FATAL(gv_registry_put(fixture->shared.registry, &worker), GV_OK);
    gv_worker_identify(&worker);
    (void)snprintf(path, 80, "/workers/%s", worker.id);
}

static void refuses(struct fixture *fixture, const char *method, const char *path, const char *body,
                    const char *wanted)
{
    CU_ASSERT_EQUAL(ask(fixture, method, path, "Authorization: Bearer k\r\n", body), 400);
    if (strstr(fixture->words, wanted) == NULL) {
        printf("%s: %s\n", body, fixture->words);
        CU_FAIL("the answer names the cause");
    }
}

static void a_patched_key_is_checked_as_the_flags_are(void)
{
    struct fixture fixture;
    char path[80];
    char body[300];
    set_up(&fixture, NULL);
    add_worker(&fixture, path);
    refuses(&fixture, "PATCH", path, "{\"api_key\":\"good\\n\"}", "such as a newline");
    refuses(&fixture, "PATCH", path, "{\"api_key\":\"\\\"good\\\"\"}", "quotes of its own");
    refuses(&fixture, "PATCH", path, "{\"apiKey\":\"${KEY}\"}", "an unfilled template");
    (void)snprintf(body, sizeof body, "{\"api_key\":\"%0256d\"}", 0);
    refuses(&fixture, "PATCH", path, body, "at most 255 bytes");
    (void)snprintf(body, sizeof body, "{\"api_key\":\"%0255d\"}", 0);
    CU_ASSERT_EQUAL(ask(&fixture, "PATCH", path, NULL, body), 202);
    tear_down(&fixture);
}

static void every_path_names_what_is_wrong_with_its_json(void)
{
    static const char *const cases[][2] = {{"", "it is empty"},
                                           {"[]", "it is an array"},
                                           {"{\n'a':1}", "line 2, column 1"},
                                           {"{'a':1}", "double quotes"},
                                           {"{\"a\":1,}", "a comma too many"},
                                           {"// mine\n{}", "no comments"},
                                           {"```json\n{}\n```", "remove the lines with"},
                                           {"{\\\"a\\\":1}", "remove the backslashes"},
                                           {"\"{\\\"a\\\":1}\"", "encoded twice"},
                                           {"{\"a\":True}", "JSON wants true"},
                                           {"{“a”:1}", "plain quotes"},
                                           {"{\"a\":\"Jos\xe9\"}", "save it as UTF-8"},
                                           {"{\"a\":\"\\é\"}", "invalid escape"}};
    struct fixture fixture;
    char path[80];
    char *flags[] = {"--control-plane-api-keys", "1:ann:admin:k", NULL};
    set_up(&fixture, flags);
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        refuses(&fixture, "POST", "/workers", cases[i][0], cases[i][1]);
        refuses(&fixture, "PUT", "/grapevine/v1/settings/log-level", cases[i][0], cases[i][1]);
        refuses(&fixture, "POST", "/grapevine/v1/keys/use", cases[i][0], cases[i][1]);
    }
    add_worker(&fixture, path); /* the message cuts this name inside a character */
    refuses(&fixture, "PATCH", path, "{\"aéééééééééééééééééééééééééééééééé\":1}",
            "cannot be patched");
    tear_down(&fixture);
}

GV_SUITE("admin/bodies",
         GV_CASE(large_bodies_share_the_budget_of_the_node_and_small_ones_need_none),
         GV_CASE(a_worker_is_the_same_however_its_fields_are_spelled),
         GV_CASE(a_patched_key_is_checked_as_the_flags_are),
         GV_CASE(every_path_names_what_is_wrong_with_its_json))
