/*
 * test_retry.c - failing workers: retries, the retry budget, circuit breakers, and the response
 * that the client gets.
 */
#include "grapevine/proxy/retry.h"
#include "support/harness.h"
#include <pthread.h>

/* Throttle, with a body and Retry-After. */
GV_FAKE_REPLY(reply_throttled,
              "HTTP/1.1 429 Slow Down\r\nContent-Type: text/plain\r\nRetry-After: 1\r\n"
              "X-Quota: 7\r\nTransfer-Encoding: chunked\r\n\r\n"
              "4\r\ncome\r\n6\r\n again\r\n0\r\n\r\n")

static void buffered_response_is_relayed_whole_after_the_last_attempt(void)
{
    char value[32];
    gv_rig_init_with(&rig, reply_throttled);
    gv_rig_add_dead_worker(&rig);
    rig.config.retry_max = 2;
    gv_rig_start(&rig);
    for (int i = 0; i < 8; i++) { /* either worker may be chosen first */
        char body[256];
        snprintf(body, sizeof body,
                 "{\"model\":\"m\",\"messages\":[{\"role\":\"user\",\"content\":\"%d words\"}]}",
                 i);
        struct gv_reply reply = gv_talk_ask(rig.port, "POST", CHAT, NULL, body);
        CU_ASSERT_EQUAL(reply.status, 429);
        CU_ASSERT(reply.whole);
        CU_ASSERT_STRING_EQUAL(reply.body, "come again");
        GV_ASSERT_HEADER(&reply, "retry-after", "1");
        CU_ASSERT(gv_reply_header(&reply, "x-quota", value, sizeof value));
    }
    gv_rig_stop(&rig);
}

/* Send a request with a new body: a breaker counts repeated failures of the same body once. */
static struct gv_reply ask_new(void)
{
    static int serial;
    char body[160];
    snprintf(body, sizeof body,
             "{\"model\":\"m\",\"messages\":[{\"role\":\"user\",\"content\":\"number %d\"}]}",
             ++serial);
    return gv_talk_ask(rig.port, "POST", CHAT, NULL, body);
}

static void ask_for(int status)
{
    struct gv_reply reply = ask_new();
    CU_ASSERT_EQUAL(reply.status, status);
    GV_AWAIT(gv_rig_is_unloaded(&rig)); /* the breaker has the outcome */
}

static void repeated_503_is_relayed_and_opens_the_breaker(void)
{
    struct gv_reply reply;
    struct gv_fake *busy = gv_rig_init_with(&rig, gv_fake_busy);
    rig.config.cb_failure_threshold = 2;
    gv_rig_start(&rig);
    CU_ASSERT_EQUAL(gv_rig_breaker(&rig, busy->url), GV_BREAKER_CLOSED);
    for (int i = 1; i <= 2; i++) { /* one attempt each: no other worker may become eligible */
        reply = ask_new();
        CU_ASSERT_EQUAL(reply.status, 503);
        CU_ASSERT_STRING_EQUAL(reply.body, "busy now");
        GV_AWAIT(gv_rig_is_unloaded(&rig));
        CU_ASSERT_EQUAL(atomic_load(&busy->request_count), i);
    }
    CU_ASSERT_EQUAL(gv_rig_breaker(&rig, busy->url), GV_BREAKER_OPEN);
    reply = ask_new();
    GV_ASSERT_REPLY(reply, 503, "1 with an open breaker");
    CU_ASSERT_EQUAL(atomic_load(&busy->request_count), 2);
    gv_rig_stop(&rig);
}

static atomic_bool is_healthy;

static bool reply_cut_or_hello(struct gv_fake *fake, int fd)
{
    return atomic_load(&is_healthy) ? gv_fake_hello(fake, fd) : gv_fake_cut(fake, fd);
}

static void broken_streams_open_the_breaker_and_successful_trials_close_it(void)
{
    struct gv_fake *fake = gv_rig_init_with(&rig, reply_cut_or_hello);
    rig.config.cb_failure_threshold = 2;
    rig.config.cb_success_threshold = 2;
    rig.config.cb_timeout_ms = 1;
    rig.config.disable_retries = 1;
    gv_rig_start(&rig);
    atomic_store(&is_healthy, false);
    ask_for(200);
    ask_for(200);
    CU_ASSERT_EQUAL(gv_rig_breaker(&rig, fake->url), GV_BREAKER_OPEN);
    atomic_store(&is_healthy, true);
    gv_test_pause();
    ask_for(200);
    CU_ASSERT_EQUAL(gv_rig_breaker(&rig, fake->url), GV_BREAKER_TRIAL);
    ask_for(200);
    CU_ASSERT_EQUAL(gv_rig_breaker(&rig, fake->url), GV_BREAKER_CLOSED);
    gv_rig_stop(&rig);
}

static void response_400_does_not_open_the_breaker(void)
{
    struct gv_fake *fake = gv_rig_init_with(&rig, gv_fake_bad_request);
    rig.config.cb_failure_threshold = 1;
    gv_rig_start(&rig);
    for (int i = 0; i < 5; i++) {
        ask_for(400);
    }
    CU_ASSERT_EQUAL(gv_rig_breaker(&rig, fake->url), GV_BREAKER_CLOSED);
    gv_rig_stop(&rig);
}

/* Throttle without Retry-After. */
GV_FAKE_REPLY(reply_too_many, "HTTP/1.1 429 Too Many\r\nContent-Length: 0\r\n\r\n")

static void retries_end_when_the_budget_is_spent(void)
{
    struct gv_fake *busy = gv_rig_init_with(&rig, reply_too_many);
    rig.config.retry_budget_ratio = 0;
    rig.config.retry_max = 100;
    rig.config.cb_failure_threshold = 10000;
    rig.config.retry_initial_backoff_ms = 0;
    rig.config.retry_max_backoff_ms = 0;
    gv_rig_start(&rig);
    ask_for(429);
    int count = atomic_load(&busy->request_count);
    /* the reserve, and the retries earned in the meantime */
    GV_ASSERT_THAT(count, >=, 11);
    GV_ASSERT_THAT(count, <, 100);
    gv_rig_stop(&rig);
}

/* Throttle the first request, and answer the others. */
static bool reply_429_once(struct gv_fake *fake, int fd)
{
    return atomic_load(&fake->request_count) > 1 ? gv_fake_hello(fake, fd)
                                                 : reply_too_many(fake, fd);
}

static void only_worker_is_asked_again_after_429(void)
{
    struct gv_fake *busy = gv_rig_start_with(&rig, reply_429_once);
    ask_for(200);
    CU_ASSERT_EQUAL(atomic_load(&busy->request_count), 2);
    gv_rig_stop(&rig);
}

static struct gv_fake *_Atomic first_worker;
static atomic_int retried_count; /* requests to the failed worker after its failure */

/* The worker that is asked first throttles once; the other one fails. */
static bool reply_429_or_500(struct gv_fake *fake, int fd)
{
    struct gv_fake *none = NULL;
    bool is_first = atomic_compare_exchange_strong(&first_worker, &none, fake);
    if (is_first) {
        return reply_too_many(fake, fd);
    }
    if (atomic_load(&first_worker) == fake) {
        return gv_fake_hello(fake, fd);
    }
    atomic_store(&retried_count, atomic_load(&fake->request_count) - 1);
    gv_fake_say(fd, "HTTP/1.1 500 Broken\r\nContent-Length: 0\r\n\r\n");
    return true;
}

static void throttling_worker_is_asked_again_and_a_failed_one_is_not(void)
{
    gv_rig_init(&rig);
    for (int i = 0; i < 2; i++) {
        gv_rig_add_fake(&rig, reply_429_or_500);
    }
    gv_rig_start(&rig);
    ask_for(200);
    CU_ASSERT_EQUAL(atomic_load(&retried_count), 0);
    CU_ASSERT_EQUAL(
        atomic_load(&gv_fakes[0].request_count) + atomic_load(&gv_fakes[1].request_count), 3);
    gv_rig_stop(&rig);
}

/* Close the connection after the whole request has arrived. */
static bool reply_by_closing(struct gv_fake *fake, int fd)
{
    (void)fake;
    (void)fd;
    return false;
}

static void request_that_crashes_workers_crashes_three_of_five(void)
{
    int crashes = 0;
    gv_rig_init(&rig);
    for (int i = 0; i < 5; i++) {
        gv_rig_add_fake(&rig, reply_by_closing);
    }
    rig.config.retry_max = 5;
    gv_rig_start(&rig);
    ask_for(502);
    for (int i = 0; i < 5; i++) {
        GV_ASSERT_THAT(atomic_load(&gv_fakes[i].request_count), <=, 1);
        crashes += atomic_load(&gv_fakes[i].request_count);
    }
    CU_ASSERT_EQUAL(crashes, GV_RETRY_CRASHES_MAX);
    gv_rig_stop(&rig);
}

/* ---- an answer that is not streamed breaks after its head ---- */

static atomic_int answer_count;
static size_t answer_bytes;
static size_t sent_bytes; /* before the first answer breaks */

static bool reply_in_part_first(struct gv_fake *fake, int fd)
{
    static const char letters[] = "abcdefghijklmnopqrstuvwxyz012345";
    char head[128];
    bool is_first = atomic_fetch_add(&answer_count, 1) == 0;
    size_t left = is_first ? sent_bytes : answer_bytes;
    (void)fake;
    snprintf(head, sizeof head,
             "HTTP/1.1 200 OK\r\nContent-Type: application/json\r\nContent-Length: %zu\r\n\r\n",
             answer_bytes);
    gv_fake_say(fd, head);
    while (left > 0) {
        size_t len = left < sizeof letters - 1 ? left : sizeof letters - 1;
        if (!gv_talk_send(fd, letters, len)) {
            return false;
        }
        left -= len;
    }
    return !is_first;
}

/* The first answer, of `bytes` bytes, breaks after `sent`. Does the client get a whole one? */
static bool is_asked_again(size_t bytes, size_t sent)
{
    atomic_store(&answer_count, 0);
    answer_bytes = bytes;
    sent_bytes = sent;
    struct gv_reply reply = ask_new();
    bool is_whole = reply.whole && reply.body_len == bytes;
    CU_ASSERT_EQUAL(reply.status, 200);
    CU_ASSERT_EQUAL(atomic_load(&answer_count), is_whole ? 2 : 1);
    return is_whole;
}

/* The client gets the first byte of an answer of up to --max-held-response-size with its last. */
static void answer_that_breaks_in_its_body_is_asked_for_again(void)
{
    size_t most = 300000;
    gv_rig_init(&rig);
    rig.config.held_response_bytes = most;
    for (int i = 0; i < 2; i++) {
        gv_rig_add_fake(&rig, reply_in_part_first);
    }
    rig.config.cb_failure_threshold = 100;
    gv_rig_start(&rig);
    CU_ASSERT_TRUE(is_asked_again(100, 0));
    CU_ASSERT_TRUE(is_asked_again(100, 1));
    CU_ASSERT_TRUE(is_asked_again(100, 99));
    CU_ASSERT_TRUE(is_asked_again(most, most - 1));
    CU_ASSERT_FALSE(is_asked_again(most + 1, most));
    gv_rig_stop(&rig);
}

struct recovery {
    struct gv_rig *rig;
    struct gv_fake *closing;
    const char *url; /* of the worker that recovers */
};

/* The other worker becomes ready when the first has failed. */
static void *recover(void *arg)
{
    struct recovery *recovery = arg;
    while (atomic_load(&recovery->closing->request_count) == 0) {
        gv_test_pause();
    }
    CU_ASSERT_EQUAL(gv_registry_set_state(recovery->rig->registry, gv_slice_text(recovery->url),
                                          GV_WORKER_READY, "", 1),
                    GV_OK);
    return NULL;
}

/* The backoff is a minute, so the request must be woken by the change of the registry. */
static void worker_that_recovers_during_backoff_gets_the_request_at_once(void)
{
    pthread_t thread;
    struct gv_fake *closing = gv_rig_init_with(&rig, reply_by_closing);
    struct gv_fake *other =
        gv_rig_add_fake_as(&rig, gv_fake_hello, GV_POOL_REGULAR, GV_WORKER_NOT_READY);
    rig.config.retry_initial_backoff_ms = 60000;
    rig.config.retry_max_backoff_ms = 60000;
    rig.config.request_timeout_ms = 600000;
    gv_rig_start(&rig);
    struct recovery recovery = {&rig, closing, other->url};
    CU_ASSERT_EQUAL_FATAL(pthread_create(&thread, NULL, recover, &recovery), 0);
    ask_for(200);
    pthread_join(thread, NULL);
    CU_ASSERT_EQUAL(atomic_load(&closing->request_count), 1);
    CU_ASSERT_EQUAL(atomic_load(&other->request_count), 1);
    gv_rig_stop(&rig);
}

static void refused_connection_to_one_rank_counts_for_all_ranks_of_the_engine(void)
{
    char urls[2][GV_WORKER_URL_MAX];
    gv_rig_init(&rig);
    const char *dead_url = gv_test_dead_url();
    for (int i = 0; i < 2; i++) {
        snprintf(urls[i], sizeof urls[i], "%s@%d", dead_url, i);
        gv_rig_add_worker(&rig, urls[i], GV_POOL_REGULAR, GV_WORKER_READY);
    }
    rig.config.cb_failure_threshold = 2;
    gv_rig_start(&rig);
    ask_for(502);
    CU_ASSERT_EQUAL(gv_rig_breaker(&rig, urls[0]), GV_BREAKER_CLOSED); /* one failure, not two */
    CU_ASSERT_EQUAL(gv_rig_breaker(&rig, urls[1]), GV_BREAKER_CLOSED);
    ask_for(502);
    CU_ASSERT_EQUAL(gv_rig_breaker(&rig, urls[0]), GV_BREAKER_OPEN);
    CU_ASSERT_EQUAL(gv_rig_breaker(&rig, urls[1]), GV_BREAKER_OPEN);
    gv_rig_stop(&rig);
}

/* The head of an error and a part of its text, then a reset of the connection or nothing more. */
static bool error_in_part(struct gv_fake *fake, int fd)
{
    gv_fake_say(fd, "HTTP/1.1 503 No\r\nRetry-After: 1\r\nContent-Length: 99\r\n\r\nlat");
    if (atomic_load(&fake->request_count) == 1) {
        return gv_fake_never(fake, fd);
    }
    (void)connect(fd, &(struct sockaddr){.sa_family = AF_UNSPEC}, sizeof(struct sockaddr));
    return false;
}

static void error_whose_text_is_incomplete_counts_by_its_head(void)
{
    struct gv_fake *fake = gv_rig_init_with(&rig, error_in_part);
    rig.config.disable_retries = 1;
    rig.config.cb_failure_threshold = 1;
    gv_rig_start(&rig);
    for (int i = 0; i < 2; i++) {
        char seen[1024];
        int fd = gv_talk_post(rig.port, CHAT, GV_RIG_BODY);
        CU_ASSERT(gv_talk_read_until(fd, "\r\n\r\nlat", seen, sizeof seen));
        GV_ASSERT_CONTAINS(seen, "Retry-After: 1");
        close(fd);
        GV_AWAIT(gv_rig_is_unloaded(&rig));
        CU_ASSERT_EQUAL(gv_rig_breaker(&rig, fake->url), GV_BREAKER_CLOSED);
    }
    gv_rig_stop(&rig);
}

GV_SUITE("integration/retry", GV_CASE(error_whose_text_is_incomplete_counts_by_its_head),
         GV_CASE(answer_that_breaks_in_its_body_is_asked_for_again),
         GV_CASE(only_worker_is_asked_again_after_429),
         GV_CASE(throttling_worker_is_asked_again_and_a_failed_one_is_not),
         GV_CASE(request_that_crashes_workers_crashes_three_of_five),
         GV_CASE(worker_that_recovers_during_backoff_gets_the_request_at_once),
         GV_CASE(refused_connection_to_one_rank_counts_for_all_ranks_of_the_engine),
         GV_CASE(buffered_response_is_relayed_whole_after_the_last_attempt),
         GV_CASE(repeated_503_is_relayed_and_opens_the_breaker),
         GV_CASE(broken_streams_open_the_breaker_and_successful_trials_close_it),
         GV_CASE(response_400_does_not_open_the_breaker),
         GV_CASE(retries_end_when_the_budget_is_spent))
