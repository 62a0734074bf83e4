/*
 * test_steering.c - the fields and headers by which a router steers engines do not reach one when a
 * client sends them. Their values have the word "forged"; unit/api/steering has all the names.
 */
#include "support/harness.h"

#define TENANT "Authorization: Bearer sk-acme\r\n"
#define CLIENT "Authorization: Bearer sk-client\r\n"
#define HEADERS                                                                                    \
    "X-Override-Bootstrap-Host: forged\r\nx-override-rid: forged\r\n"                              \
    "X-Data-Parallel-Rank: forged\r\nX-Body-Compressed: forged\r\n"
#define BODY                                                                                       \
    "{\"kv_transfer_params\":{\"remote_host\":\"forged\"},\"user\":\"kept\",\"prompt\":\"a\","     \
    "\"ec_transfer\\u005fparams\":\"forged\",\"kv_hints\":\"forged\",\"bootstrap_host\":"          \
    "\"forged\","                                                                                  \
    "\"sampling_params\":{\"extra_args\":{\"kv_transfer_params\":\"forged\"}},"                    \
    "\"vllm_xargs\":{\"kv_transfer_params\":\"forged\"},\"kv_transfer_params\":\"forged\"}"

static bool answer(struct gv_fake *fake, int fd)
{
    (void)fake;
    gv_fake_answer(fd, 200, "{\"kv_transfer_params\":{}}");
    return true;
}

/* `protocol` is that of a pair; NULL: two regular workers. They get no request but those of the
 * test. */
static void start(const char *protocol)
{
    static const char *const common[] = {"--api-key",
                                         "sk-client",
                                         "--tenant-api-keys",
                                         "acme:sk-acme",
                                         "--disable-health-check",
                                         "--load-monitor-interval",
                                         "0",
                                         "--model",
                                         "m",
                                         "--disable-retries",
                                         NULL};
    gv_fake_start(answer);
    gv_fake_start(answer);
    world.node_flags = common;
    const char *const *flags = protocol != NULL ? ARGS("--pd-protocol", protocol) : NULL;
    CU_ASSERT_TRUE_FATAL(gv_world_await_started(
        gv_world_add_node_for_fakes(&world, protocol != NULL ? 1 : 0, flags)));
}

static bool was_sent(const char *text)
{
    return gv_fake_was_sent(&gv_fakes[0], text) || gv_fake_was_sent(&gv_fakes[1], text);
}

/* Returns the status. */
static int post(const char *path, const char *headers, const char *body, size_t len)
{
    for (size_t i = 0; i < 2; i++) {
        pthread_mutex_lock(&gv_fakes[i].lock);
        gv_fakes[i].request[0] = '\0';
        pthread_mutex_unlock(&gv_fakes[i].lock);
    }
    int fd = gv_talk_connect(world.nodes[0].port);
    (void)gv_talk_send_post(fd, path, headers, body, len);
    return gv_talk_finish(fd).status;
}

static void expect_cleaned(const char *path, const char *headers, const char *body, size_t len)
{
    int status = post(path, headers, body, len);
    if (status != 200 || !was_sent("kept") || was_sent("forged")) {
        printf("%s, %zu bytes: %d, forged %d\n", path, len, status, was_sent("forged"));
    }
    CU_ASSERT_EQUAL(status, 200);
    CU_ASSERT_TRUE(was_sent("kept"));
    CU_ASSERT_FALSE(was_sent("forged"));
}

static void expect_all_paths_cleaned(const char *headers)
{
    static const char *const paths[] = {"/v1/chat/completions",   "/v1/completions", "/generate",
                                        "/v1/responses",          "/v1/messages",    "/invocations",
                                        "/inference/v1/generate", "/vertex_generate"};
    for (size_t i = 0; i < sizeof paths / sizeof paths[0]; i++) {
        expect_cleaned(paths[i], headers, BODY, strlen(BODY));
    }
}

static void no_client_steers_a_pair_on_any_path(void)
{
    static const char *const protocols[] = {"vllm", "sglang"};
    for (size_t i = 0; i < 2; i++) {
        start(protocols[i]);
        expect_all_paths_cleaned(CLIENT JSON HEADERS);
        expect_cleaned("/never/heard/of", CLIENT JSON HEADERS, BODY, strlen(BODY));
        gv_world_end(&world);
    }
}

/* Another router may stand in front of this one, and use its workers as a pair. */
static void regular_workers_are_steered_by_other_keys_but_not_by_a_tenant(void)
{
    static const char own_id[] = "{\"rid\":\"forged\",\"user\":\"kept\",\"KEEP_ALIVE\":\"forged\"}";
    start(NULL);
    expect_all_paths_cleaned(TENANT JSON HEADERS);
    expect_cleaned("/generate", TENANT JSON, own_id, strlen(own_id));
    expect_cleaned("/api/generate", TENANT JSON, own_id, strlen(own_id));
    CU_ASSERT_EQUAL(post("/invocations", CLIENT JSON HEADERS, BODY, strlen(BODY)), 200);
    CU_ASSERT_TRUE(was_sent(BODY));
    CU_ASSERT_TRUE(was_sent("x-override-rid: forged"));
    gv_world_end(&world);
}

/* `text` with `width` bytes for each character, little endian, behind `blank_count` blanks. */
static char *widen(const char *text, size_t width, size_t blank_count, size_t *len)
{
    size_t count = blank_count + strlen(text);
    char *wide = calloc(count, width);
    for (size_t i = 0; wide != NULL && i < count; i++) {
        wide[i * width] = (char)(i < blank_count ? ' ' : text[i - blank_count]);
    }
    *len = count * width;
    return wide;
}

static void a_body_that_only_an_engine_would_read_as_json_is_cleaned_or_refused(void)
{
    static const char loose[] =
        "{\"a\":NaN,\"kv_transfer_params\":\"forged\"}"; /* Python takes it */
    static const char trailing[] = BODY " and more";     /* Go takes it */
    start("vllm");
    expect_cleaned("/invocations", CLIENT FORM,
                   "\xef\xbb\xbf"
                   "{\"kv_hints\":\"forged\",\"kept\":1}",
                   33);
    for (size_t width = 1; width <= 4; width *= 2) {
        for (size_t blank_count = 0; blank_count <= 100000; blank_count += 100000) { /* an upload */
            size_t len;
            char *body = widen(BODY, width, blank_count, &len);
            if (width < 4) {
                expect_cleaned("/never/heard/of", CLIENT, body, len);
            } else {
                CU_ASSERT_EQUAL(post("/never/heard/of", CLIENT, body, len), 400);
            }
            free(body);
        }
    }
    CU_ASSERT_EQUAL(post("/invocations", CLIENT JSON, loose, strlen(loose)), 400);
    CU_ASSERT_EQUAL(post("/v1/responses", CLIENT JSON, loose, strlen(loose)), 400);
    CU_ASSERT_EQUAL(post("/api/chat", CLIENT JSON, trailing, strlen(trailing)), 400);
    expect_cleaned("/invocations", CLIENT "Content-Encoding: identity\r\n", BODY, strlen(BODY));
    CU_ASSERT_EQUAL(post("/invocations", CLIENT "Content-Encoding: br\r\n", BODY, strlen(BODY)),
                    415);
    gv_world_end(&world);
}

/* Above 12,000 items a body is read on another thread. */
static void a_body_that_is_read_on_another_thread_is_cleaned_too(void)
{
    static char body[200000];
    size_t len = (size_t)snprintf(body, sizeof body, "{\"token_ids\":[");
    while (len < sizeof body - sizeof BODY - 8) {
        len += (size_t)snprintf(body + len, sizeof body - len, "1,");
    }
    len += (size_t)snprintf(body + len, sizeof body - len, "1],%s", &BODY[1]);
    start(NULL);
    expect_cleaned("/inference/v1/generate", TENANT JSON, body, len);
    gv_world_end(&world);
}

static void a_form_passes_unless_it_has_the_field_that_can_steer(void)
{
    static const char *const names[] = {"language", "vllm_xargs"};
    static char body[200000];
    start(NULL);
    for (size_t i = 0; i < 4; i++) {
        int len =
            snprintf(body, sizeof body,
                     "--xx\r\nContent-Disposition: form-data; name=\"file\"\r\n\r\n%0*d\r\n--xx\r\n"
                     "Content-Disposition: form-data; name=\"%s\"\r\n\r\nvalue\r\n--xx--\r\n",
                     i < 2 ? 10 : 150000, 0, names[i % 2]); /* the larger one is an upload */
        CU_ASSERT_EQUAL(post("/v1/audio/transcriptions", TENANT FORM, body, (size_t)len),
                        i % 2 == 0 ? 200 : 400);
        CU_ASSERT_EQUAL(was_sent(names[i % 2]), i % 2 == 0);
    }
    gv_world_end(&world);
}

GV_SUITE("integration/steering", GV_CASE(no_client_steers_a_pair_on_any_path),
         GV_CASE(regular_workers_are_steered_by_other_keys_but_not_by_a_tenant),
         GV_CASE(a_body_that_only_an_engine_would_read_as_json_is_cleaned_or_refused),
         GV_CASE(a_body_that_is_read_on_another_thread_is_cleaned_too),
         GV_CASE(a_form_passes_unless_it_has_the_field_that_can_steer))
