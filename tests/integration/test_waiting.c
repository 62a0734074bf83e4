/*
 * test_waiting.c - requests wait in the router for room at a worker: who waits, in which order they
 * go on, and that waiting never costs a request that would have been served.
 */
#include "grapevine/base/mem.h"
#include "grapevine/proxy/explain.h"
#include "support/h2_talk.h"
#include "waiting_fixture.h"

static void cold_requests_of_every_api_wait_and_warm_or_small_ones_pass_them(void)
{
    int fds[2 * GV_ANSWERS_APIS];
    init(1);
    start();
    CU_ASSERT(is_answered(POST(.user = 100)));
    close_queue();
    long held = metric("gv_queue_holds_total", 2, "memory");
    long released = exits("room") + exits("forced");
    for (int i = 0; i < 2 * GV_ANSWERS_APIS; i++) {
        fds[i] = ENQUEUE(.user = i + 1, .api = (enum gv_answers_api)(i / 2), .is_stream = i % 2);
    }
    CU_ASSERT(is_answered(POST(.user = 101, .seed = 100)));
    CU_ASSERT(is_answered(POST(.user = 102, .bytes = SMALL_BYTES)));
    CU_ASSERT_EQUAL(gv_talk_status(rig.port, "POST", "/v1/audio/speech", NULL, "{\"model\":\"m\"}"),
                    200);
    CU_ASSERT_EQUAL(arrival_count, 4);
    GV_AWAIT(gv_rig_is_unloaded(&rig)); /* those that wait have reserved nothing */
    open_queue();
    for (int i = 0; i < 2 * GV_ANSWERS_APIS; i++) {
        CU_ASSERT(is_answered(fds[i]));
    }
    CU_ASSERT_EQUAL(metric("gv_queue_holds_total", 2, "memory"), held + 2 * GV_ANSWERS_APIS);
    CU_ASSERT_EQUAL(exits("room") + exits("forced"), released + 2 * GV_ANSWERS_APIS);
    stop();
}

static struct gv_explain_wait explain_wait(struct ask ask, const char *priority)
{
    static struct gv_explain explain;
    struct gv_explain_headers headers = {.priority = gv_slice_text(priority)};
    enum gv_api api = 0;
    CU_ASSERT(gv_api_find(gv_slice_text(CHAT), &api));
    CU_ASSERT_EQUAL_FATAL(
        gv_explain_init(&explain, &rig.shared, api, gv_slice_text(body_of(ask)), headers), GV_OK);
    CU_ASSERT_EQUAL(explain.problem, GV_PROBLEM_NONE);
    CU_ASSERT_STRING_EQUAL(explain.legs[0].worker, gv_fakes[0].url);
    gv_explain_deinit(&explain);
    return explain.wait;
}

static void explain_says_whether_a_request_would_wait_and_behind_how_many(void)
{
    init(1);
    start();
    CU_ASSERT_PTR_NULL(explain_wait((struct ask){.user = 9}, "").reason);
    close_queue();
    int fds[] = {ENQUEUE(.user = 1), ENQUEUE(.user = 2, .headers = "x-smg-priority: bulk\r\n")};
    struct gv_explain_wait wait = explain_wait((struct ask){.user = 9}, "");
    CU_ASSERT_PTR_NOT_NULL_FATAL(wait.reason);
    CU_ASSERT_STRING_EQUAL(wait.reason, "turn");
    CU_ASSERT_EQUAL(wait.ahead_count, 2);
    GV_ASSERT_THAT(wait.longest_ms, >=, GV_QUEUE_PERIOD_MS);
    CU_ASSERT_EQUAL(wait.expected_ms, wait.longest_ms); /* no request was released yet */
    CU_ASSERT_EQUAL(explain_wait((struct ask){.user = 9}, "interactive").ahead_count, 1);
    CU_ASSERT_EQUAL(explain_wait((struct ask){.user = 9}, "bulk").ahead_count, 3);
    CU_ASSERT_PTR_NULL(explain_wait((struct ask){.user = 9, .bytes = SMALL_BYTES}, "").reason);
    CU_ASSERT_EQUAL(waiting(), 2);
    close(fds[0]);
    close(fds[1]);
    stop();
}

static void worker_is_chosen_only_at_the_release(void)
{
    init(1);
    start();
    close_queue();
    int fd = ENQUEUE(.user = 1);
    struct gv_fake *later = add_engine(GV_POOL_REGULAR);
    gv_rig_set_state(&rig, gv_fakes[0].url, GV_WORKER_DRAINING);
    open_queue();
    CU_ASSERT(is_answered(fd));
    CU_ASSERT_PTR_EQUAL(last_engine[1], later);
    stop();
}

/* One permit makes the order at the engine that of the releases. */
static void classes_go_in_their_order_and_each_in_the_order_of_arrival_over_all_loops(void)
{
    static const char *const headers[] = {"x-smg-priority: bulk\r\n",
                                          "x-dynamo-request-priority: -3\r\n",
                                          NULL,
                                          "x-smg-priority: nonsense\r\n",
                                          "X-SMG-Priority: Interactive\r\n",
                                          "x-smg-priority: system\r\n",
                                          "x-llm-d-inference-objective: interactive\r\n"};
    static const int order[] = {5, 6, 7, 3, 4, 1, 2};
    int fds[7];
    init(1);
    limit_concurrent_requests(1);
    start();
    close_queue();
    for (int i = 0; i < 7; i++) {
        fds[i] = ENQUEUE(.user = i + 1, .headers = headers[i]);
    }
    open_queue();
    for (int i = 0; i < 7; i++) {
        CU_ASSERT(is_answered(fds[order[i] - 1]));
        CU_ASSERT_EQUAL(arrivals[i], order[i]);
    }
    stop();
}

static void tenant_that_floods_is_served_in_turn_with_another_only_if_its_header_is_trusted(void)
{
    for (uint32_t is_trusted = 0; is_trusted < 2; is_trusted++) {
        int fds[6];
        init(1);
        rig.config.trust_tenant_header = is_trusted;
        limit_concurrent_requests(1);
        start();
        close_queue();
        long service = metric("gv_tenant_service_tokens_total", 1, "(other)");
        for (int i = 0; i < 6; i++) {
            fds[i] = ENQUEUE(.user = i + 1,
                             .headers = i < 5 ? "x-smg-tenant-id: flood\r\n"
                                              : "x-llm-d-inference-fairness-id: calm\r\n");
        }
        open_queue();
        for (int i = 0; i < 6; i++) {
            CU_ASSERT(is_answered(fds[i]));
        }
        CU_ASSERT_EQUAL(arrivals[is_trusted ? 1 : 5], 6);
        service = metric("gv_tenant_service_tokens_total", 1, "(other)") - service;
        if (is_trusted) {
            GV_ASSERT_THAT(service, >=, 6 * COLD_BYTES / 5);
        } else {
            CU_ASSERT_EQUAL(service, 0);
        }
        stop();
    }
}

/* Each release wakes the next request, mostly on another loop, while others leave. */
static void no_request_is_left_behind_while_clients_come_and_go(void)
{
    enum {
        COUNT = 150
    };
    int fds[COUNT];
    init(2);
    start();
    close_queue();
    for (int i = 0; i < COUNT; i++) {
        if (i == 2 * COUNT / 3) {
            GV_AWAIT_THAT(waiting(), ==, (uint32_t)i);
            open_queue();
        }
        fds[i] = POST(.user = i + 1);
        if (i >= 2 * COUNT / 3) {
            gv_talk_reset(fds[2 * (i - 2 * COUNT / 3)]);
        }
    }
    for (int i = 0; i < COUNT; i++) {
        if (!(i < 2 * COUNT / 3 && i % 2 == 0)) {
            CU_ASSERT(is_answered(fds[i]));
        }
    }
    GV_AWAIT_THAT(waiting(), ==, 0);
    stop();
}

static void client_that_leaves_frees_its_place_and_its_body(void)
{
    static struct gv_h2_talk talk;
    init(1);
    start();
    close_queue();
    long gone = exits("client_gone");
    int closing = ENQUEUE(.user = 1, .bytes = 80000);
    int resetting = ENQUEUE(.user = 2, .bytes = 80000, .is_stream = true);
    const char *body = body_of((struct ask){.user = 3});
    gv_h2_talk_open(&talk, rig.port);
    struct gv_h2_reply *replies[3];
    for (int i = 0; i < 3; i++) {
        replies[i] = gv_h2_talk_ask(&talk, "POST", CHAT, NULL, body, strlen(body));
        CU_ASSERT(gv_h2_talk_await(&talk, gv_h2_is_sent, replies[i]));
    }
    GV_AWAIT_THAT(waiting(), ==, 5);
    size_t used = gv_mem_used(GV_MEM_BUFFER);
    close(closing);
    gv_talk_reset(resetting);
    gv_h2_talk_cancel(&talk, replies[0]);
    CU_ASSERT(gv_h2_talk_await(&talk, gv_h2_is_closed, replies[0]));
    GV_AWAIT(waiting() == 2 && gv_mem_used(GV_MEM_BUFFER) + 150000 < used);
    gv_h2_talk_close(&talk);
    GV_AWAIT(waiting() == 0 && exits("client_gone") == gone + 5);
    CU_ASSERT_EQUAL(arrival_count, 0);
    stop();
}

static void waiters_hold_no_permit_and_need_one_to_go_on(void)
{
    struct gv_concurrency_stats stats;
    int fds[4];
    init(1);
    rig.config.queue_size = 0; /* whoever finds no permit is refused */
    limit_concurrent_requests(1);
    start();
    close_queue();
    for (int i = 0; i < 4; i++) {
        fds[i] = ENQUEUE(.user = i + 1);
        GV_AWAIT((gv_concurrency_stats(rig.shared.concurrency, &stats), stats.running == 0));
    }
    deeds[9] = DEED_HOLD;
    int small = POST(.user = 9, .bytes = SMALL_BYTES);
    GV_AWAIT_THAT(arrival_count, ==, 1);
    open_queue();
    CU_ASSERT_EQUAL(gv_talk_finish(POST(.user = 10, .bytes = SMALL_BYTES)).status, 429);
    close(fds[0]); /* while it asks for a permit */
    GV_AWAIT_THAT(waiting(), ==, 3);
    CU_ASSERT_EQUAL(arrival_count, 1);
    deeds[9] = DEED_ANSWER;
    CU_ASSERT(is_answered(small) && is_answered(fds[1]) && is_answered(fds[2]) &&
              is_answered(fds[3]));
    stop();
}

static void shortest_time_limit_gives_429_and_only_to_requests_that_wait(void)
{
    init(1);
    start();
    close_queue();
    int patient = ENQUEUE(.user = 1, .headers = "x-llm-d-inference-ttl: soon\r\n");
    reloaded_config = rig.config;
    reloaded_config.max_wait_ms = 150;
    reload();
    long refused = exits("refused");
    int by_client = POST(.user = 2, .headers = "x-llm-d-inference-ttl: 20ms\r\n");
    int by_operator =
        POST(.user = 3, .is_stream = true, .headers = "x-llm-d-inference-ttl: 1h\r\n");
    struct gv_reply reply = gv_talk_read(by_client);
    GV_ASSERT_HEADER(&reply, "retry-after", "59"); /* the oldest request has waited for longer */
    GV_ASSERT_HEADER(&reply, "x-smg-error-code", "max_wait_exceeded");
    GV_ASSERT_REPLY(reply, 429, "0.02 s by x-llm-d-inference-ttl, waiting for 'memory'");
    reply = gv_talk_read(by_operator);
    GV_ASSERT_REPLY(reply, 429, "0.15 s by --max-wait-secs");
    CU_ASSERT_EQUAL(exits("refused"), refused + 2);
    CU_ASSERT(is_answered(
        POST(.user = 4, .bytes = SMALL_BYTES, .headers = "x-llm-d-inference-ttl: 1ns\r\n")));
    open_queue();
    CU_ASSERT(is_answered(patient));
    close(by_client);
    close(by_operator);
    stop();
}

/* The refusal of one request shows that the other has waited for longer than its timeouts. The
 * engine never answers that one, so the time until its 504 is all that has counted. */
static void request_timeout_begins_at_the_release(void)
{
    init(1);
    rig.config.request_timeout_ms = 3000;
    rig.config.first_byte_timeout_ms = 3000;
    rig.config.queue_timeout_ms = 3000;
    start();
    close_queue();
    deeds[1] = DEED_HOLD;
    uint64_t sent_ms = gv_test_now_ms();
    int fd = ENQUEUE(.user = 1);
    uint64_t unqueued_ms = gv_test_now_ms() - sent_ms; /* the time before the queue counts too */
    CU_ASSERT_EQUAL(
        gv_talk_finish(POST(.user = 2, .headers = "x-llm-d-inference-ttl: 3.01s\r\n")).status, 429);
    CU_ASSERT_FALSE(gv_talk_has_arrived(fd));
    uint64_t released_ms = gv_test_now_ms();
    open_queue();
    CU_ASSERT_EQUAL(gv_talk_finish(fd).status, 504);
    GV_ASSERT_THAT(unqueued_ms + gv_test_now_ms() - released_ms, >=, 2600);
    stop();
}

static void drained(void *owner)
{
    (void)owner;
}

static void waiters_go_when_admission_is_off(void)
{
    int fds[6];
    init(1);
    start();
    close_queue();
    long before = exits("off");
    for (int i = 0; i < 6; i++) {
        fds[i] = ENQUEUE(.user = i + 1);
    }
    switch_admission_off();
    for (int i = 0; i < 6; i++) {
        CU_ASSERT(is_answered(fds[i]));
    }
    CU_ASSERT(is_answered(POST(.user = 7)));
    CU_ASSERT_EQUAL(exits("off"), before + 6);
    stop();
}

/* Their turn never comes, because another node's request stays ahead. A busy machine delays a few
 * responses, and a wrong schedule most of them. */
static void a_draining_node_releases_its_waiters_in_order_over_half_of_the_grace_period(void)
{
    int waiter_count = 0;
    int late_count = 0;
    for (int count = 1; count <= 9; count += 4) {
        int fds[9];
        init(1);
        rig.config.shutdown_grace_ms = 8000;
        start();
        close_queue();
        long before = exits("draining");
        for (int i = 0; i < count; i++) {
            fds[i] = ENQUEUE(.user = i + 1, .api = (enum gv_answers_api)(i % GV_ANSWERS_APIS));
        }
        uint64_t began_us = gv_clock_us();
        for (int i = 0; i < LOOPS; i++) {
            gv_proxy_drain(loops[i].proxy, 0, drained, NULL);
        }
        for (int i = 0; i < count; i++) {
            CU_ASSERT(is_answered(fds[i]));
            CU_ASSERT_EQUAL(arrivals[i], i + 1);
            double late_ms =
                (double)(gv_clock_us() - began_us) / 1000 - 4000.0 * (i + 1) / (count + 1);
            GV_ASSERT_THAT(late_ms, >=, -300);
            late_count += late_ms > 300;
            waiter_count += 1;
        }
        CU_ASSERT_EQUAL(exits("draining"), before + count);
        stop();
    }
    GV_ASSERT_THAT(2 * late_count, <, waiter_count);
}

/* ---- workers that come and go ---- */

static void waiters_outlast_a_time_without_workers_in_which_new_requests_get_503(void)
{
    int fds[4];
    init(1);
    start();
    close_queue();
    for (int i = 0; i < 4; i++) {
        fds[i] = ENQUEUE(.user = i + 1);
    }
    gv_rig_set_state(&rig, gv_fakes[0].url, GV_WORKER_NOT_READY);
    open_queue();
    GV_AWAIT(parked() == 4 && waiting() == 0);
    CU_ASSERT_EQUAL(gv_talk_finish(POST(.user = 9)).status, 503);
    close(fds[3]);
    GV_AWAIT_THAT(parked(), ==, 3);
    gv_rig_set_state(&rig, gv_fakes[0].url, GV_WORKER_READY);
    CU_ASSERT(is_answered(fds[0]) && is_answered(fds[1]) && is_answered(fds[2]));
    CU_ASSERT_EQUAL(parked(), 0);
    stop();
}

/* Any change of the workers makes such a request look again. */
static int status_after_changes(int fd)
{
    uint64_t until_ms = gv_test_now_ms() + GV_PROCESS_DEADLINE_MS;
    for (int i = 0; !gv_talk_has_arrived(fd); i++) {
        GV_ASSERT_THAT_FATAL(gv_test_now_ms(), <=, until_ms);
        gv_rig_set_state(&rig, gv_fakes[0].url,
                         i % 2 == 0 ? GV_WORKER_PENDING : GV_WORKER_NOT_READY);
        gv_test_pause();
    }
    return gv_talk_finish(fd).status;
}

/* A paused engine is waited for longer, also by new requests; but not for ever. */
static void waiters_get_503_when_no_worker_comes(void)
{
    uint32_t index = 0;
    init(2);
    rig.config.queue_timeout_ms = 1;
    rig.config.request_timeout_ms = 1;
    start();
    close_queue();
    long failed = exits("failed");
    int fd = ENQUEUE(.user = 1);
    gv_rig_set_state(&rig, gv_fakes[0].url, GV_WORKER_NOT_READY);
    gv_rig_set_state(&rig, gv_fakes[1].url, GV_WORKER_NOT_READY);
    open_queue();
    CU_ASSERT_EQUAL(status_after_changes(fd), 503);
    CU_ASSERT_EQUAL(exits("failed"), failed + 1);
    CU_ASSERT_EQUAL(gv_registry_index(rig.registry, gv_slice_text(gv_fakes[1].url), &index), GV_OK);
    gv_activity_note_pause(rig.activity, index, true);
    CU_ASSERT_EQUAL(status_after_changes(POST(.user = 2, .bytes = SMALL_BYTES)), 503);
    CU_ASSERT_EQUAL(exits("failed"), failed + 2);
    stop();
}

static void retry_waits_after_the_loss_of_its_worker_and_not_after_an_error(void)
{
    init(2);
    start();
    deeds[1] = deeds[2] = DEED_HOLD;
    int lost = POST(.user = 1, .is_stream = true);
    int failed = POST(.user = 2);
    GV_AWAIT_THAT(arrival_count, ==, 2);
    struct gv_fake *first = last_engine[1];
    close_queue();
    deeds[1] = DEED_DIE_ONCE;
    deeds[2] = DEED_FAIL_ONCE;
    CU_ASSERT(is_answered(failed));
    GV_AWAIT_THAT(waiting(), ==, 1);
    open_queue();
    CU_ASSERT(is_answered(lost));
    CU_ASSERT_PTR_NOT_EQUAL(last_engine[1], first);
    stop();
}

static void retry_keeps_its_place_and_its_time_limit(void)
{
    init(2);
    limit_concurrent_requests(1);
    start();
    close_queue();
    deeds[1] = DEED_HOLD;
    int old = ENQUEUE(.user = 1);
    uint64_t since_ms = gv_clock_wall_ms();
    open_queue();
    GV_AWAIT(arrival_count == 1 && gv_clock_wall_ms() > since_ms);
    close_queue();
    int young = POST(.user = 2);
    struct gv_concurrency_stats stats;
    GV_AWAIT((gv_concurrency_stats(rig.shared.concurrency, &stats), stats.waiting == 1));
    deeds[1] = DEED_DIE_ONCE;
    GV_AWAIT_THAT(waiting(), ==, 2);
    open_queue();
    CU_ASSERT(is_answered(old) && is_answered(young));
    CU_ASSERT_EQUAL(arrivals[1], 1);

    deeds[3] = DEED_HOLD;
    int limited = POST(.user = 3, .headers = "x-llm-d-inference-ttl: 1ms\r\n");
    GV_AWAIT_THAT(arrival_count, ==, 4);
    close_queue();
    deeds[3] = DEED_DIE_ONCE;
    CU_ASSERT_EQUAL(gv_talk_finish(limited).status, 429);
    stop();
}

static void retry_that_waits_returns_to_its_worker_when_no_other_is_left(void)
{
    init(2);
    rig.config.health_timeout_ms = 1;
    start();
    deeds[1] = DEED_HOLD;
    int fd = POST(.user = 1);
    GV_AWAIT_THAT(arrival_count, ==, 1);
    struct gv_fake *first = last_engine[1];
    close_queue();
    deeds[1] = DEED_DIE_ONCE;
    GV_AWAIT_THAT(waiting(), ==, 1);
    gv_rig_set_state(&rig, gv_fakes[first == &gv_fakes[0]].url, GV_WORKER_NOT_READY);
    open_queue();
    CU_ASSERT(is_answered(fd));
    CU_ASSERT_PTR_EQUAL(last_engine[1], first);
    stop();
}

/* ---- pairs ---- */

static void init_pair(char *protocol)
{
    init(0);
    rig.config.pd_disaggregation = 1;
    rig.config.pd_protocol = protocol;
    rig.config.pd_skip_prefill_tokens = 1000;
    queue_key = "prefill::m";
    (void)add_engine(GV_POOL_PREFILL);
    (void)add_engine(GV_POOL_DECODE);
}

/* Beside such a cache, every prompt of these tests is short. */
static void enlarge_cache(const struct gv_fake *fake)
{
    uint32_t index = gv_rig_index(&rig, fake->url);
    gv_tries_set_capacity(rig.tries, index, 128 * COLD_BYTES / rig.config.block_bytes);
}

static void pair_waits_for_prefill_and_reserves_neither_leg(void)
{
    static char protocols[][8] = {"sglang", "vllm"};
    for (int i = 0; i < 4; i++) {
        init_pair(protocols[i / 2]);
        start();
        close_queue();
        int fd = ENQUEUE(.user = 1, .is_stream = i % 2);
        GV_AWAIT(gv_rig_is_unloaded(&rig));
        CU_ASSERT_EQUAL(arrival_count, 0);
        open_queue();
        CU_ASSERT(is_answered(fd));
        GV_AWAIT_THAT(gv_fakes[1].request_count, ==, 1);
        stop();
    }
}

/* Decode computes no prompt. One without a cache would make every turn wait. */
static void pair_does_not_wait_for_what_decode_lacks(void)
{
    static char protocols[][8] = {"sglang", "vllm"};
    for (int i = 0; i < 2; i++) {
        init_pair(protocols[i]);
        enlarge_cache(&gv_fakes[0]);
        start();
        close_queue();
        long released = exits("room");
        CU_ASSERT(is_answered(POST(.user = 1)));
        CU_ASSERT_EQUAL(exits("room"), released);
        GV_AWAIT_THAT(gv_fakes[1].request_count, ==, 1);
        stop();
    }
}

static void request_that_decode_holds_skips_prefill_and_its_queue(void)
{
    static char protocol[] = "vllm";
    init_pair(protocol);
    start();
    CU_ASSERT(is_answered(POST(.user = 1)));
    close_queue();
    int cold = ENQUEUE(.user = 2);
    CU_ASSERT(is_answered(POST(.user = 3, .seed = 1)));
    CU_ASSERT_EQUAL(gv_fakes[0].request_count, 1);
    open_queue();
    CU_ASSERT(is_answered(cold));
    stop();
}

GV_VIRTUAL_SUITE(
    "integration/waiting",
    GV_CASE(cold_requests_of_every_api_wait_and_warm_or_small_ones_pass_them),
    GV_CASE(explain_says_whether_a_request_would_wait_and_behind_how_many),
    GV_CASE(worker_is_chosen_only_at_the_release),
    GV_CASE(classes_go_in_their_order_and_each_in_the_order_of_arrival_over_all_loops),
    GV_CASE(tenant_that_floods_is_served_in_turn_with_another_only_if_its_header_is_trusted),
    GV_CASE(no_request_is_left_behind_while_clients_come_and_go),
    GV_CASE(client_that_leaves_frees_its_place_and_its_body),
    GV_CASE(waiters_hold_no_permit_and_need_one_to_go_on),
    GV_CASE(shortest_time_limit_gives_429_and_only_to_requests_that_wait),
    GV_CASE(request_timeout_begins_at_the_release), GV_CASE(waiters_go_when_admission_is_off),

    GV_CASE(a_draining_node_releases_its_waiters_in_order_over_half_of_the_grace_period),
    GV_CASE(waiters_outlast_a_time_without_workers_in_which_new_requests_get_503),
    GV_CASE(waiters_get_503_when_no_worker_comes),
    GV_CASE(retry_waits_after_the_loss_of_its_worker_and_not_after_an_error),
    GV_CASE(retry_keeps_its_place_and_its_time_limit),
    GV_CASE(retry_that_waits_returns_to_its_worker_when_no_other_is_left),
    GV_CASE(pair_waits_for_prefill_and_reserves_neither_leg),
    GV_CASE(pair_does_not_wait_for_what_decode_lacks),
    GV_CASE(request_that_decode_holds_skips_prefill_and_its_queue))
