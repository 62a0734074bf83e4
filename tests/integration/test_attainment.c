/*
 * test_attainment.c - how requests count for their TTFT targets, whatever their path and their end.
 *
 * The operator's target is an hour, which every response meets. The client's is a millisecond,
 * which has passed whenever the test has held a request.
 */
#include "api/formats/format.h"

#undef POST /* the rig has its own */
#include "waiting_fixture.h"

#define HASTY "x-llm-d-slo-ttft-ms: 1\r\n"

struct results {
    long of[2][3]; /* of the operator and the client: met, missed, unknown */
};

static struct results seen;

static void add_result(void *owner, const char *const *values, const struct gv_metric *cell)
{
    size_t result = strcmp(values[3], "met") == 0 ? 0 : strcmp(values[3], "missed") == 0 ? 1 : 2;
    ((struct results *)owner)->of[strcmp(values[2], "client") == 0][result] +=
        (long)gv_metric_value(cell);
}

static struct results read_results(void)
{
    struct results now = {{{0}}};
    gv_metric_each("gv_ttft_target_requests_total", add_result, &now);
    return now;
}

/* Is each of these results, or none for "", all that was counted since the last success? */
static bool has_counted(const char *of_operator, const char *of_client)
{
    static const char *const names[] = {"met", "missed", "unknown"};
    struct results due = seen;
    struct results now = read_results();
    for (size_t i = 0; i < 3; i++) {
        due.of[0][i] += strcmp(of_operator, names[i]) == 0;
        due.of[1][i] += strcmp(of_client, names[i]) == 0;
    }
    bool has = memcmp(&now, &due, sizeof due) == 0;
    seen = has ? now : seen;
    return has;
}

static void init_with_target(int engines)
{
    init(engines);
    rig.config.ttft_target_ms = GV_TTFT_TARGET_MAX_MS;
    seen = read_results();
}

static void finish(void)
{
    stop();
    CU_ASSERT(has_counted("", ""));
}

static void pass_deadline(void)
{
    uint64_t due_us = gv_clock_us() + 2000;
    GV_AWAIT_THAT(gv_clock_us(), >, due_us);
}

/* The body has a prompt for every API. */
static int post_cold(const char *path, const char *headers)
{
    static int seed;
    static char prompt[COLD_BYTES];
    static char body[10 * COLD_BYTES];
    gv_world_prompt(prompt, sizeof prompt, ++seed);
    size_t len = (size_t)snprintf(
        body, sizeof body,
        "{\"model\":\"m\",\"stream\":false,\"messages\":[{\"role\":\"user\",\"content\":\"%s\"}],"
        "\"prompt\":\"%s\",\"text\":\"%s\",\"input\":\"%s\",\"inputs\":\"%s\",\"query\":\"%s\","
        "\"token_ids\":[",
        prompt, prompt, prompt, prompt, prompt, prompt);
    for (int left = COLD_BYTES / 4; left > 0; left--) {
        len += (size_t)snprintf(body + len, sizeof body - len, "%d%s", 100 + seed,
                                left > 1 ? "," : "]}");
    }
    return gv_talk_post_with(rig.port, path, headers, body);
}

static void check_path(const struct gv_api_path *row)
{
    close_queue();
    int fd = post_cold(row->path, HASTY);
    if (!gv_route_needs_slot(row)) {
        CU_ASSERT_EQUAL(gv_talk_finish(fd).status, 200);
        return;
    }
    GV_AWAIT_THAT(waiting(), ==, 1);
    int limited = post_cold(row->path, HASTY "x-llm-d-inference-ttl: 3ms\r\n");
    CU_ASSERT_EQUAL(gv_talk_finish(limited).status, 429);
    GV_AWAIT(has_counted("", "missed"));
    open_queue();
    CU_ASSERT_EQUAL(gv_talk_finish(fd).status, 200);
    GV_AWAIT(has_counted("met", "missed"));
}

static void on_every_path_a_target_is_counted_and_only_a_queue_timeout_rejects(void)
{
    init_with_target(1);
    start();
    for (enum gv_api api = 0; api < GV_API_COUNT; api++) {
        for (const struct gv_api_path *row = gv_api_get(api)->paths; row->path != NULL; row++) {
            if ((row->tenant_methods & 1u << GV_METHOD_POST) != 0 &&
                strchr(row->path, '{') == NULL) {
                check_path(row);
            }
        }
    }
    GV_ASSERT_THAT(arrival_count, >=, 30);
    finish();
}

static void events_before_the_output_are_no_first_token(void)
{
    init_with_target(1);
    start();
    for (enum gv_answers_api api = 0; api < GV_ANSWERS_APIS; api++) {
        deeds[1] = DEED_THINK;
        int fd = POST(.user = 1, .api = api, .is_stream = true,
                      .headers = "x-llm-d-slo-ttft-ms: 50\r\n");
        GV_AWAIT_THAT(arrival_count, ==, (int)api + 1);
        uint64_t due_us = gv_clock_us() + 50000;
        GV_AWAIT_THAT(gv_clock_us(), >, due_us);
        deeds[1] = DEED_ANSWER;
        CU_ASSERT(is_answered(fd));
        GV_AWAIT(has_counted("met", "missed"));
    }
    finish();
}

static void keep_alive_is_no_first_token(void)
{
    init_with_target(1);
    rig.config.sse_keepalive_ms = 1;
    rig.config.max_wait_ms = 50000;
    start();
    close_queue();
    int fd = ENQUEUE(.user = 1, .is_stream = true);
    GV_AWAIT_THAT(gv_talk_count_arrived(fd, ": keep-alive"), >, 0);
    gv_test_skip_ms(rig.config.max_wait_ms);
    GV_ASSERT_CONTAINS(gv_talk_finish(fd).body, "\"error\"");
    GV_AWAIT(has_counted("missed", ""));
    finish();
}

static void request_that_the_engine_rejects_does_not_count_even_after_status_200(void)
{
    init_with_target(1);
    rig.config.sse_keepalive_ms = 1;
    start();
    deeds[1] = DEED_REJECT;
    close_queue();
    int fd = ENQUEUE(.user = 1, .is_stream = true, .headers = HASTY);
    char byte = 0;
    CU_ASSERT_EQUAL(gv_talk_recv(fd, &byte, 1, MSG_PEEK), 1);
    open_queue();
    CU_ASSERT_EQUAL(gv_talk_finish(fd).status, 200);
    CU_ASSERT_EQUAL(gv_talk_finish(POST(.user = 1, .headers = HASTY)).status, 400);
    finish();
}

static void client_that_leaves_is_a_miss_only_after_the_deadline(void)
{
    init_with_target(1);
    start();
    close_queue();
    int fd = ENQUEUE(.user = 1, .headers = HASTY);
    pass_deadline();
    close(fd);
    GV_AWAIT(has_counted("", "missed"));
    finish();
}

static void request_that_the_nodes_own_limit_refuses_is_a_miss(void)
{
    init_with_target(1);
    rig.config.queue_size = 0;
    limit_concurrent_requests(1);
    start();
    deeds[1] = DEED_HOLD;
    int fd = POST(.user = 1);
    GV_AWAIT_THAT(arrival_count, ==, 1);
    CU_ASSERT_EQUAL(gv_talk_finish(POST(.user = 2, .headers = HASTY)).status, 429);
    GV_AWAIT(has_counted("missed", "missed"));
    deeds[1] = DEED_ANSWER;
    CU_ASSERT(is_answered(fd));
    GV_AWAIT(has_counted("met", ""));
    finish();
}

static void retried_request_counts_once_and_one_without_a_target_not_at_all(void)
{
    init_with_target(2);
    rig.config.ttft_target_ms = 0;
    start();
    CU_ASSERT(is_answered(POST(.user = 2)));
    deeds[1] = DEED_DIE_ONCE;
    CU_ASSERT(is_answered(POST(.user = 1, .headers = "x-llm-d-slo-ttft-ms: 3600000\r\n")));
    GV_AWAIT(has_counted("", "met"));
    finish();
}

GV_SUITE("integration/attainment",
         GV_CASE(on_every_path_a_target_is_counted_and_only_a_queue_timeout_rejects),
         GV_CASE(events_before_the_output_are_no_first_token),
         GV_CASE(keep_alive_is_no_first_token),
         GV_CASE(request_that_the_engine_rejects_does_not_count_even_after_status_200),
         GV_CASE(client_that_leaves_is_a_miss_only_after_the_deadline),
         GV_CASE(request_that_the_nodes_own_limit_refuses_is_a_miss),
         GV_CASE(retried_request_counts_once_and_one_without_a_target_not_at_all))
