/*
 * test_concurrency_limit.c - limits on requests: which ones wait, which are refused, and that every
 * slot is freed, whatever happens to the request.
 */
#include "grapevine/base/prng.h"
#include "grapevine/proxy/concurrency_limit.h"
#include "support/harness.h"
#include <pthread.h>

#define BODY "{\"model\":\"m\",\"messages\":[{\"role\":\"user\",\"content\":\"hello there\"}]}"

static atomic_bool may_answer;
static atomic_int inside;
static atomic_int inside_most;

/* Answer when the test allows it, and count the requests that wait for that. */
static bool reply_when_allowed(struct gv_fake *fake, int fd)
{
    (void)fake;
    int now = atomic_fetch_add(&inside, 1) + 1;
    int most = atomic_load(&inside_most);
    while (now > most && !atomic_compare_exchange_weak(&inside_most, &most, now)) {
    }
    GV_AWAIT(atomic_load(&may_answer));
    atomic_fetch_sub(&inside, 1);
    gv_fake_say(fd, "HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nhello");
    return true;
}

struct fixture {
    struct gv_fake *fake;
    struct gv_concurrency_limiter *concurrency;
};

static struct fixture fixture;

static void begin(struct gv_concurrency_limits limits)
{
    atomic_store(&may_answer, false);
    atomic_store(&inside, 0);
    atomic_store(&inside_most, 0);
    fixture.fake = gv_rig_init_with(&rig, reply_when_allowed);
    CU_ASSERT_EQUAL_FATAL(gv_concurrency_new(limits, gv_clock_us(), &fixture.concurrency), GV_OK);
    rig.shared.concurrency = fixture.concurrency;
    rig.config.queue_size = limits.waiting_max;
    rig.config.max_concurrent_requests = limits.running_max;
    rig.config.rate_per_second = limits.per_second;
    rig.config.queue_timeout_ms = 60000;
}

static struct gv_concurrency_stats stats(void)
{
    struct gv_concurrency_stats stats;
    gv_concurrency_stats(fixture.concurrency, &stats);
    return stats;
}

static bool is_empty(void)
{
    return stats().running == 0 && stats().waiting == 0;
}

static void end(void)
{
    GV_AWAIT(is_empty());
    gv_rig_stop(&rig);
    gv_concurrency_free(fixture.concurrency);
}

/* Send a request on a connection of its own, without reading the answer. */
static int ask(void)
{
    return gv_talk_post(rig.port, CHAT, BODY);
}

static void expect(int fd, int status, const char *code)
{
    struct gv_reply reply = gv_talk_read(fd);
    CU_ASSERT_EQUAL(reply.status, status);
    CU_ASSERT(reply.whole);
    if (code != NULL) {
        GV_ASSERT_HEADER(&reply, "X-SMG-Error-Code", code);
        GV_ASSERT_HEADER(&reply, "Retry-After", "1");
    }
}

static void requests_over_the_limit_wait_and_over_the_queue_get_429(void)
{
    begin((struct gv_concurrency_limits){.running_max = 1, .waiting_max = 1});
    gv_rig_start(&rig);
    int first = ask();
    GV_AWAIT_THAT(stats().running, ==, 1);
    int second = ask();
    GV_AWAIT_THAT(stats().waiting, ==, 1);
    int third = ask();
    expect(third, 429, "admission_queue_full");
    /* requests that go to no worker are not limited */
    CU_ASSERT_EQUAL(gv_talk_get(rig.port, "/v1/models"), 200);
    GV_AWAIT_THAT(atomic_load(&inside), ==, 1);
    CU_ASSERT_EQUAL(atomic_load(&fixture.fake->request_count), 1);
    atomic_store(&may_answer, true);
    expect(first, 200, NULL);
    expect(second, 200, NULL);
    CU_ASSERT_EQUAL(atomic_load(&inside_most), 1);
    close(first);
    close(second);
    close(third);
    end();
}

static void a_queue_timeout_is_408_and_keeps_the_connection(void)
{
    begin((struct gv_concurrency_limits){.running_max = 1, .waiting_max = 5});
    rig.config.queue_timeout_ms = 150;
    gv_rig_start(&rig);
    int first = ask();
    GV_AWAIT_THAT(stats().running, ==, 1);
    int second = ask();
    expect(second, 408, "admission_queue_timeout");
    CU_ASSERT_EQUAL(stats().waiting, 0);
    CU_ASSERT(gv_talk_send_text(second, "GET /health HTTP/1.1\r\nHost: x\r\n\r\n"));
    expect(second, 200, NULL);
    atomic_store(&may_answer, true);
    expect(first, 200, NULL);
    close(first);
    close(second);
    end();
}

static void a_disconnect_in_the_queue_frees_its_place(void)
{
    begin((struct gv_concurrency_limits){.running_max = 1, .waiting_max = 1});
    gv_rig_start(&rig);
    int first = ask();
    GV_AWAIT_THAT(stats().running, ==, 1);
    int second = ask();
    GV_AWAIT_THAT(stats().waiting, ==, 1);
    close(second);
    GV_AWAIT_THAT(stats().waiting, ==, 0);
    int third = ask();
    GV_AWAIT_THAT(stats().waiting, ==, 1);
    atomic_store(&may_answer, true);
    expect(first, 200, NULL);
    expect(third, 200, NULL);
    CU_ASSERT_EQUAL(atomic_load(&fixture.fake->request_count), 2);
    close(first);
    close(third);
    end();
}

static void a_disconnect_during_a_silent_answer_frees_its_place(void)
{
    begin((struct gv_concurrency_limits){.running_max = 1});
    gv_rig_start(&rig);
    int first = ask();
    GV_AWAIT_THAT(stats().running, ==, 1);
    close(first);
    GV_AWAIT(is_empty());
    atomic_store(&may_answer, true);
    int second = ask();
    expect(second, 200, NULL);
    close(second);
    end();
}

/* The answer to the request over the limit must contain these words. */
static void expect_words(const char *words)
{
    struct gv_reply reply = gv_talk_finish(ask());
    GV_ASSERT_REPLY(reply, 429, words);
}

static void a_refusal_names_the_limit_that_was_reached(void)
{
    begin((struct gv_concurrency_limits){.running_max = 1, .waiting_max = 1});
    gv_rig_start(&rig);
    int first = ask();
    GV_AWAIT_THAT(stats().running, ==, 1);
    int second = ask();
    GV_AWAIT_THAT(stats().waiting, ==, 1);
    expect_words("1 are in flight (--max-concurrent-requests), 1 wait (--queue-size)");
    atomic_store(&may_answer, true);
    expect(first, 200, NULL);
    expect(second, 200, NULL);
    close(first);
    close(second);
    end();
    begin((struct gv_concurrency_limits){.per_second = 0.001, .waiting_max = 0});
    gv_rig_start(&rig);
    atomic_store(&may_answer, true);
    first = ask();
    expect(first, 200, NULL);
    close(first);
    expect_words(
        "more than 0.001 a second (--rate-limit-tokens-per-second), 0 wait (--queue-size)");
    end();
}

static void requests_over_the_rate_are_delayed_and_none_is_lost(void)
{
    begin((struct gv_concurrency_limits){.per_second = 20, .waiting_max = 100});
    atomic_store(&may_answer, true);
    gv_rig_start(&rig);
    int fds[30];
    uint64_t from_ms = gv_test_now_ms();
    for (int i = 0; i < 30; i++) {
        fds[i] = ask();
    }
    for (int i = 0; i < 30; i++) {
        expect(fds[i], 200, NULL);
        close(fds[i]);
    }
    GV_ASSERT_THAT(gv_test_now_ms() - from_ms, >=, 450); /* ten of them waited, at 20 a second */
    end();
}

/* ---- many clients at once ---- */

#define STORM_THREADS  8
#define STORM_REQUESTS 24

struct stormer {
    pthread_t thread;
    uint64_t seed;
    bool leaves; /* disconnects from some requests before they are answered */
    int answered;
    int refused;
};

static void *send_requests(void *owner)
{
    struct stormer *stormer = owner;
    struct gv_prng prng;
    gv_prng_init(&prng, stormer->seed);
    for (int i = 0; i < STORM_REQUESTS; i++) {
        int fd = ask();
        if (stormer->leaves && i % 4 == 3) {
            if (gv_prng_below(&prng, 2) == 0) {
                gv_test_pause();
            }
            close(fd);
            continue;
        }
        struct gv_reply reply = gv_talk_read(fd);
        stormer->answered += reply.status == 200 ? 1 : 0;
        stormer->refused += reply.status == 429 ? 1 : 0;
        if (reply.status != 200) {
            CU_ASSERT_EQUAL(reply.status, 429);
        }
        close(fd);
    }
    return NULL;
}

static void run_load(bool leaves, int *answered, int *refused)
{
    struct stormer stormers[STORM_THREADS];
    for (uint64_t i = 0; i < STORM_THREADS; i++) {
        stormers[i] = (struct stormer){.seed = i, .leaves = leaves};
        CU_ASSERT_EQUAL_FATAL(
            pthread_create(&stormers[i].thread, NULL, send_requests, &stormers[i]), 0);
    }
    for (int i = 0; i < STORM_THREADS; i++) {
        pthread_join(stormers[i].thread, NULL);
        *answered += stormers[i].answered;
        *refused += stormers[i].refused;
    }
}

static void under_load_the_worker_never_has_more_requests_than_the_limit(void)
{
    int answered = 0;
    int refused = 0;
    begin((struct gv_concurrency_limits){.running_max = 3, .waiting_max = 2});
    atomic_store(&may_answer, true);
    gv_rig_start(&rig);
    run_load(false, &answered, &refused);
    CU_ASSERT_EQUAL(answered + refused, STORM_THREADS * STORM_REQUESTS);
    GV_ASSERT_THAT(answered, >, 0);
    GV_ASSERT_THAT(atomic_load(&inside_most), <=, 3);
    end();
}

static void after_many_disconnects_no_request_is_counted(void)
{
    int answered = 0;
    int refused = 0;
    begin((struct gv_concurrency_limits){.running_max = 3, .waiting_max = STORM_THREADS});
    atomic_store(&may_answer, true);
    gv_rig_start(&rig);
    run_load(true, &answered, &refused);
    GV_ASSERT_THAT(answered, >, 0);
    GV_AWAIT(is_empty());
    GV_AWAIT_THAT(atomic_load(&inside), ==, 0);
    end();
}

/* ---- the real program ---- */

static void the_limits_apply_to_all_loops_of_a_node_together(void)
{
    static const char *const flags[] = {
        "--threads", "2", "--max-concurrent-requests", "1", "--queue-size", "2", NULL};
    static const char *const slow[] = {"--decode-ms", "20", NULL};
    struct gv_world_node *node = gv_world_start_with(&world, 1, slow, flags);
    int counts[2] = {0, 0};
    int fds[12];
    for (int i = 0; i < 12; i++) {
        fds[i] = gv_world_send_chat(node, "one of a dozen", false);
    }
    for (int i = 0; i < 12; i++) {
        struct gv_reply reply = gv_talk_read(fds[i]);
        if (reply.status != 200) {
            CU_ASSERT_EQUAL(reply.status, 429);
        }
        counts[reply.status == 200 ? 0 : 1] += 1;
        close(fds[i]);
    }
    GV_ASSERT_THAT(counts[0], >=, 3); /* one at the worker, two waiting */
    GV_AWAIT(gv_talk_says_both(node->metrics_port, "/metrics", "\ngv_admission_running 0\n",
                               "\ngv_admission_waiting 0\n"));
    gv_world_end(&world);
}

/* An engine that answers probes, but never a chat request. */
static bool reply_but_chats(struct gv_fake *fake, int fd)
{
    char byte;
    if (gv_fake_was_sent(fake, "POST " CHAT)) {
        return read(fd, &byte, 1) > 0;
    }
    gv_fake_answer_json(fd, "{}");
    return true;
}

/* When the running request ends, the waiting one would start, while its client is being closed. */
static void a_node_stops_while_one_request_runs_and_another_waits(void)
{
    struct gv_fake *fake = gv_fake_start(reply_but_chats);
    const char *flags[] = {
        "--worker-urls",       fake->url, "--max-concurrent-requests",    "1", "--threads", "1",
        "--drain-settle-secs", "0",       "--shutdown-grace-period-secs", "0", NULL};
    struct gv_world_node *node = gv_world_add_node(&world, flags);
    GV_AWAIT(gv_world_node_is_ready(node));
    int first = gv_world_send_chat(node, "one", false);
    int second = gv_world_send_chat(node, "two", false);
    GV_AWAIT(gv_world_has_metric(node, "\ngv_admission_waiting 1\n"));
    CU_ASSERT_EQUAL(gv_process_stop(&node->process), 0);
    close(first);
    close(second);
    gv_world_end(&world);
}

GV_SUITE("integration/concurrency_limit",
         GV_CASE(requests_over_the_limit_wait_and_over_the_queue_get_429),
         GV_CASE(a_queue_timeout_is_408_and_keeps_the_connection),
         GV_CASE(a_disconnect_in_the_queue_frees_its_place),
         GV_CASE(a_disconnect_during_a_silent_answer_frees_its_place),
         GV_CASE(a_refusal_names_the_limit_that_was_reached),
         GV_CASE(requests_over_the_rate_are_delayed_and_none_is_lost),
         GV_CASE(under_load_the_worker_never_has_more_requests_than_the_limit),
         GV_CASE(after_many_disconnects_no_request_is_counted),
         GV_CASE(the_limits_apply_to_all_loops_of_a_node_together),
         GV_CASE(a_node_stops_while_one_request_runs_and_another_waits))
