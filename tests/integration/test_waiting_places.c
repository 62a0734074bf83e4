/* test_waiting_places.c - a client that gives up and sends its request again keeps its place. */
#include "waiting_fixture.h"

enum {
    FIRST = 1, /* these two have the same prompt */
    RETRY,
    LATER
};

/* Ranks are in milliseconds. Returns the connection of a request whose rank is its own. */
static int enqueue_later(void)
{
    uint64_t before_ms = gv_clock_wall_ms();
    GV_AWAIT_THAT(gv_clock_wall_ms(), >, before_ms);
    return ENQUEUE(.user = LATER);
}

/* One permit makes the order at the engine that of the releases. */
static void start_in_order(void)
{
    init(1);
    limit_concurrent_requests(1);
    start();
    close_queue();
}

/* Does the prompt of FIRST, sent again now, pass a request that came between? */
static bool retry_passes(void)
{
    int later = enqueue_later();
    int retry = ENQUEUE(.user = RETRY, .seed = FIRST);
    int before = arrival_count;
    open_queue();
    CU_ASSERT(is_answered(retry) && is_answered(later));
    return arrivals[before] == RETRY;
}

static void retry_keeps_its_place_after_its_client_has_left(void)
{
    start_in_order();
    close(ENQUEUE(.user = FIRST));
    GV_AWAIT_THAT(waiting(), ==, 0);
    CU_ASSERT(retry_passes());
    stop();
}

static void retry_keeps_its_place_through_refusals_and_has_a_time_limit_of_its_own(void)
{
    start_in_order();
    for (int i = 0; i < 3; i++) {
        uint64_t sent_ms = gv_test_now_ms();
        CU_ASSERT_EQUAL(
            gv_talk_finish(POST(.user = FIRST, .headers = "x-llm-d-inference-ttl: 100ms\r\n"))
                .status,
            429);
        GV_ASSERT_THAT(gv_test_now_ms() - sent_ms, >=, 100);
    }
    GV_AWAIT_THAT(waiting(), ==, 0);
    CU_ASSERT(retry_passes());
    stop();
}

static void place_is_of_no_use_to_another_tenant(void)
{
    init(1);
    rig.config.trust_tenant_header = true;
    limit_concurrent_requests(1);
    start();
    close_queue();
    close(ENQUEUE(.user = FIRST, .headers = "x-smg-tenant-id: other\r\n"));
    GV_AWAIT_THAT(waiting(), ==, 0);
    CU_ASSERT_FALSE(retry_passes());
    stop();
}

/* The second engine has nothing of the prompt, so the retry is cold. */
static void released_request_keeps_its_place_only_if_its_client_has_got_no_output(void)
{
    static const enum deed ways[] = {DEED_HOLD, DEED_THINK, DEED_ANSWER};
    for (size_t i = 0; i < 3; i++) {
        struct gv_concurrency_stats stats;
        start_in_order();
        close(ENQUEUE(.user = FIRST));
        GV_AWAIT_THAT(waiting(), ==, 0);
        deeds[FIRST] = ways[i];
        int fd = ENQUEUE(.user = FIRST, .is_stream = true);
        open_queue();
        GV_AWAIT_THAT(arrival_count, ==, 1);
        if (ways[i] == DEED_ANSWER) {
            CU_ASSERT(is_answered(fd));
        } else {
            close(fd);
        }
        GV_AWAIT((gv_concurrency_stats(rig.shared.concurrency, &stats), stats.running == 0));
        (void)add_engine(GV_POOL_REGULAR);
        gv_rig_set_state(&rig, gv_fakes[0].url, GV_WORKER_DRAINING);
        close_queue();
        CU_ASSERT_EQUAL(retry_passes(), ways[i] != DEED_ANSWER);
        stop();
    }
}

/* The other node has `count` urgent requests, and lets one go every ten seconds. */
static void expect_refusal(uint32_t count, const char *retry_after, const char *words)
{
    static struct gv_queue_notice notice = {
        .key = "regular::m", .first_flow = GV_PRIORITY_SYSTEM, .releases_per_hour = 360};
    notice.waiting[GV_PRIORITY_SYSTEM] = count;
    notice.oldest_since_ms = gv_clock_wall_ms() + 3600000; /* so the refused one is the oldest */
    gv_queues_apply_notice(rig.shared.queues, OTHER_NODE, &notice, gv_clock_wall_ms());
    struct gv_reply reply =
        gv_talk_finish(POST(.user = FIRST, .headers = "x-llm-d-inference-ttl: 20ms\r\n"));
    GV_ASSERT_HEADER(&reply, "retry-after", retry_after);
    GV_ASSERT_REPLY(reply, 429, words);
}

static void refusal_names_the_expected_wait_and_asks_back_within_a_minute(void)
{
    init(1);
    start();
    expect_refusal(2, "30", "expect to wait 30 s more; try again in 30 s");
    expect_refusal(5, "59", "expect to wait 60 s more; try again in 59 s");
    expect_refusal(89, "59", "expect to wait 900 s more; try again in 59 s");
    stop();
}

#define STATED "x-stainless-lang: js\r\nx-stainless-timeout: 1\r\n"

static void start_is_refused_at_its_stated_timeout_on_every_route_and_keeps_its_place(void)
{
    int fds[2 * GV_ANSWERS_APIS];
    start_in_order();
    uint64_t sent_ms = gv_test_now_ms();
    for (int i = 0; i < 2 * GV_ANSWERS_APIS; i++) {
        fds[i] = POST(.user = i == 0 ? FIRST : LATER + i, .api = (enum gv_answers_api)(i / 2),
                      .is_stream = i % 2 == 1, .headers = STATED);
    }
    for (int i = 0; i < 2 * GV_ANSWERS_APIS; i++) {
        struct gv_reply reply = gv_talk_finish(fds[i]);
        GV_ASSERT_THAT(gv_test_now_ms() - sent_ms, >=, 750);
        GV_ASSERT_HEADER(&reply, "retry-after", "59");
        GV_ASSERT_REPLY(reply, 429,
                        "0.75 s by x-stainless-timeout, waiting for 'memory'; expect to wait");
    }
    GV_AWAIT_THAT(waiting(), ==, 0);
    CU_ASSERT(retry_passes());
    stop();
}

static void nearer_one_of_the_stated_timeout_and_the_queue_timeout_holds(void)
{
    init(1);
    rig.config.trust_tenant_header = true;
    rig.config.max_wait_ms = 1500;
    start();
    close_queue();
    int patient = POST(.user = FIRST, .headers = "x-stainless-read-timeout: 600.0\r\n");
    int hasty =
        POST(.user = LATER, .headers = "x-smg-tenant-id: a\r\nx-stainless-read-timeout: 0.04\r\n");
    struct gv_reply reply = gv_talk_finish(hasty);
    GV_ASSERT_REPLY(reply, 429, "0.03 s by x-stainless-read-timeout");
    reply = gv_talk_finish(patient);
    GV_ASSERT_REPLY(reply, 429, "1.5 s by --max-wait-secs");
    stop();
}

/* The stream of Go's SDK comes last, so all others have outlasted their timeouts when it ends. */
static void requests_wait_on_if_their_timeout_is_reset_or_unknown(void)
{
    init(1);
    rig.config.sse_keepalive_ms = 1;
    start();
    close_queue();
    int fds[] = {POST(.user = 4, .is_stream = true, .headers = STATED),
                 POST(.user = 5, .is_stream = true, .headers = "x-stainless-read-timeout: 1\r\n"),
                 POST(.user = 6, .headers = "x-stainless-timeout: NOT_GIVEN\r\n")};
    GV_AWAIT_THAT(waiting(), ==, 3);
    struct gv_reply reply =
        gv_talk_finish(POST(.user = 7, .is_stream = true,
                            .headers = "x-stainless-lang: go\r\nx-stainless-timeout: 2\r\n"));
    GV_ASSERT_REPLY(reply, 200, "1.5 s by x-stainless-timeout");
    CU_ASSERT_EQUAL(waiting(), 3);
    switch_admission_off();
    for (size_t i = 0; i < sizeof fds / sizeof fds[0]; i++) {
        CU_ASSERT(is_answered(fds[i]));
    }
    stop();
}

GV_SUITE("integration/waiting_places",
         GV_CASE(refusal_names_the_expected_wait_and_asks_back_within_a_minute),
         GV_CASE(retry_keeps_its_place_after_its_client_has_left),
         GV_CASE(retry_keeps_its_place_through_refusals_and_has_a_time_limit_of_its_own),
         GV_CASE(place_is_of_no_use_to_another_tenant),
         GV_CASE(released_request_keeps_its_place_only_if_its_client_has_got_no_output),
         GV_CASE(start_is_refused_at_its_stated_timeout_on_every_route_and_keeps_its_place),
         GV_CASE(nearer_one_of_the_stated_timeout_and_the_queue_timeout_holds),
         GV_CASE(requests_wait_on_if_their_timeout_is_reset_or_unknown))
