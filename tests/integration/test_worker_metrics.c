/* test_worker_metrics.c - requests, times and tokens by worker and model. */
#include "grapevine/base/metric.h"
#include "grapevine/proxy/worker_metrics.h"
#include "support/harness.h"

static struct gv_fake *fake;

GV_FAKE_REPLY(reply_with_usage, "HTTP/1.1 200 OK\r\nContent-Length: 52\r\n\r\n"
                                "{\"usage\":{\"prompt_tokens\":11,\"completion_tokens\":7}}")

static void list_models(const char *first, const char *second)
{
    const char *const models[] = {first, second};
    CU_ASSERT_EQUAL(gv_registry_set_models(rig.registry, gv_slice_text(fake->url), models,
                                           second != NULL ? 2 : 1),
                    GV_OK);
}

static void prune(void)
{
    const struct gv_registry_view *view = gv_registry_acquire(rig.registry);
    gv_worker_metrics_prune(view);
    gv_registry_release(rig.registry, view);
}

static void start(gv_fake_fn reply, uint32_t pairs_max)
{
    gv_rig_init(&rig);
    prune(); /* the series of earlier cases */
    rig.config.metrics_max_pairs = pairs_max;
    rig.config.disable_retries = 1;
    fake = gv_rig_add_fake(&rig, reply);
    gv_rig_start(&rig);
}

/* A request is counted after its answer was sent, but before the loop reads the next one. */
static void await_count(void)
{
    (void)gv_talk_status(rig.port, "GET", "/liveness", NULL, NULL);
}

static void ask(const char *model)
{
    char body[128];
    snprintf(body, sizeof body, "{\"model\":\"%s\",\"prompt\":\"hello\"}", model);
    (void)gv_talk_status(rig.port, "POST", "/v1/completions", NULL, body);
    await_count();
}

static void copy_if_wanted(void *owner, const struct gv_worker_figures *figures)
{
    struct gv_worker_figures *wanted = owner;
    const char *model = wanted->model;
    if (strcmp(figures->model, model) == 0) {
        *wanted = *figures;
        wanted->model = model;
    }
}

static struct gv_worker_figures figures_of(const char *model)
{
    struct gv_worker_figures figures = {.model = model};
    const struct gv_registry_view *view = gv_registry_acquire(rig.registry);
    gv_worker_metrics_each(view, copy_if_wanted, &figures);
    gv_registry_release(rig.registry, view);
    return figures;
}

static uint64_t sum(const uint64_t *numbers, size_t count)
{
    return count == 0 ? 0 : numbers[0] + sum(numbers + 1, count - 1);
}

static bool is_exported(const char *text)
{
    return strstr(gv_rig_metrics(), text) != NULL;
}

static void each_model_has_its_requests_times_and_tokens(void)
{
    start(reply_with_usage, 8);
    list_models("a", "b");
    ask("a");
    ask("b");
    ask("a");
    struct gv_worker_figures a = figures_of("a");
    CU_ASSERT_EQUAL(a.requests[GV_ATTEMPT_OK], 2);
    CU_ASSERT_EQUAL(a.input_tokens, 22);
    CU_ASSERT_EQUAL(a.output_tokens, 14);
    CU_ASSERT_EQUAL(sum(a.first_token, GV_WORKER_METRICS_BUCKETS), 2);
    CU_ASSERT_EQUAL(sum(a.duration, GV_WORKER_METRICS_BUCKETS), 2);
    CU_ASSERT_EQUAL(figures_of("b").output_tokens, 7);
    gv_rig_stop(&rig);
}

static void a_failed_attempt_is_counted_once_and_has_no_duration(void)
{
    static const struct {
        gv_fake_fn reply;
        enum gv_attempt_outcome outcome;
    } cases[] = {{gv_fake_bad_request, GV_ATTEMPT_REJECTED},
                 {gv_fake_busy, GV_ATTEMPT_ERROR},
                 {gv_fake_head_and_die, GV_ATTEMPT_ERROR},
                 {gv_fake_cut, GV_ATTEMPT_ERROR}};
    for (size_t i = 0; i < sizeof cases / sizeof cases[0]; i++) {
        start(cases[i].reply, 8);
        list_models("a", NULL);
        ask("a");
        struct gv_worker_figures a = figures_of("a");
        CU_ASSERT_EQUAL(a.requests[cases[i].outcome], 1);
        CU_ASSERT_EQUAL(sum(a.requests, GV_ATTEMPT_OUTCOME_COUNT), 1);
        CU_ASSERT_EQUAL(sum(a.duration, GV_WORKER_METRICS_BUCKETS), 0);
        gv_rig_stop(&rig);
    }
}

static void a_client_that_leaves_is_not_an_error_of_the_worker(void)
{
    char seen[1024];
    start(gv_fake_one_event, 8);
    int fd = gv_talk_connect(rig.port);
    CU_ASSERT(gv_talk_send_text(fd, "POST /v1/completions HTTP/1.1\r\nHost: h\r\nContent-Length: 28"
                                    "\r\n\r\n{\"prompt\":\"a\",\"stream\":true}"));
    CU_ASSERT(gv_talk_read_until(fd, "data:", seen, sizeof seen));
    gv_talk_reset(fd);
    GV_AWAIT(gv_rig_is_unloaded(&rig));
    await_count();
    CU_ASSERT_EQUAL(figures_of("unknown").requests[GV_ATTEMPT_CANCELLED], 1);
    CU_ASSERT_EQUAL(figures_of("unknown").output_tokens, 1); /* estimated */
    gv_rig_stop(&rig);
}

static void a_name_that_no_worker_lists_makes_no_series(void)
{
    start(reply_with_usage, 8);
    ask("invented");
    CU_ASSERT_EQUAL(figures_of("unknown").requests[GV_ATTEMPT_OK], 1);
    CU_ASSERT_FALSE(is_exported("invented"));
    gv_rig_stop(&rig);
}

static void pairs_beyond_the_limit_share_a_series_until_a_model_is_unloaded(void)
{
    start(reply_with_usage, 1);
    list_models("a", "b");
    ask("a");
    ask("b");
    CU_ASSERT_EQUAL(figures_of("a").requests[GV_ATTEMPT_OK], 1);
    CU_ASSERT_EQUAL(figures_of("other").requests[GV_ATTEMPT_OK], 1);
    CU_ASSERT_FALSE(is_exported("model=\"b\""));
    list_models("b", NULL);
    prune();
    CU_ASSERT_FALSE(is_exported("model=\"a\""));
    ask("b");
    CU_ASSERT_EQUAL(figures_of("b").requests[GV_ATTEMPT_OK], 1);
    gv_rig_stop(&rig);
}

/* ---- a real node ---- */

static double value_of(const struct gv_reply *reply, const char *series)
{
    const char *line = strstr(reply->body, series);
    return line != NULL ? strtod(strchr(line, ' '), NULL) : -1;
}

static bool has_no_worker_and_no_model(const struct gv_world_node *node)
{
    struct gv_reply reply = gv_talk_ask(node->metrics_port, "GET", "/metrics", NULL, NULL);
    return reply.status == 200 && strstr(reply.body, "worker=\"") == NULL &&
           strstr(reply.body, "model=\"") == NULL;
}

static void a_node_exports_its_process_and_forgets_a_removed_worker(void)
{
    char worker[64];
    const char *const flags[] = {"--model-memory-secs", "0.1", NULL};
    struct gv_world_node *node = gv_world_start(&world, 1, flags);
    CU_ASSERT_EQUAL(gv_world_chat(node, "hello", worker, sizeof worker), 200);
    CU_ASSERT(gv_world_await_idle(&world));
    struct gv_reply reply = gv_talk_ask(node->metrics_port, "GET", "/metrics", NULL, NULL);
    CU_ASSERT_EQUAL(value_of(&reply, "\ngv_worker_request_seconds_count{"), 1);
    CU_ASSERT_EQUAL(value_of(&reply, "\ngv_worker_ready{"), 1);
    CU_ASSERT_EQUAL(value_of(&reply, "\ngv_model_workers_ready{pool=\"regular\""), 1);
    CU_ASSERT_EQUAL(value_of(&reply, "\ngv_worker_queued_prompt_bytes{"), 0);
    GV_ASSERT_THAT(value_of(&reply, "\nprocess_cpu_seconds_total"), >, 0);
    GV_ASSERT_THAT(value_of(&reply, "\nprocess_resident_memory_bytes"), >, 1 << 20);
    GV_ASSERT_THAT(value_of(&reply, "\nprocess_threads"), >=, 3);
    GV_ASSERT_THAT(value_of(&reply, "\nprocess_open_fds"), >, 3);
    GV_ASSERT_THAT(value_of(&reply, "\nprocess_max_fds"), >,
                   value_of(&reply, "\nprocess_open_fds"));
    CU_ASSERT_EQUAL(gv_world_remove_worker(node, world.workers[0].url) / 100, 2);
    GV_AWAIT(has_no_worker_and_no_model(node));
    gv_world_end(&world);
}

GV_SUITE("worker_metrics", GV_CASE(each_model_has_its_requests_times_and_tokens),
         GV_CASE(a_failed_attempt_is_counted_once_and_has_no_duration),
         GV_CASE(a_client_that_leaves_is_not_an_error_of_the_worker),
         GV_CASE(a_name_that_no_worker_lists_makes_no_series),
         GV_CASE(pairs_beyond_the_limit_share_a_series_until_a_model_is_unloaded),
         GV_CASE(a_node_exports_its_process_and_forgets_a_removed_worker))
