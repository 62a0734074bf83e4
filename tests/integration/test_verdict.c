/*
 * test_verdict.c - retries, breakers, timeouts, log and metrics follow what an answer says, and not
 * its status. test_verdict_matrix.c has all ways of failing in all APIs.
 */
#include "verdict_fixture.h"

#define CROWD 130 /* requests at one engine: more than the retry budget can save up */

static void refusal_with_status_200_is_retried_and_logged_as_refused_without_another_worker(void)
{
    const char *const flags[] = {"--queue-timeout-secs", "0.1", NULL}; /* for the last request */
    struct gv_world_node *node = begin("sglang", 2, 0, flags);
    struct script full = {.is_stream = true, .way = WAY_FULL};
    for (int i = 0; i < 120; i++) {
        full.api = (enum gv_answers_api)(i % GV_ANSWERS_APIS);
        CU_ASSERT(reads_whole(post(node, &full)));
    }
    full = (struct script){.is_stream = true, .way = WAY_FULL, .is_always = true};
    struct gv_reply reply = gv_talk_finish(post(node, &full));
    GV_ASSERT_REPLY(reply, 200, "The request queue is full.");
    CU_ASSERT_STRING_EQUAL(logged(node, 120, "outcome"), "refused");
    CU_ASSERT(gv_world_has_metric(
        node, "gv_http_failures_total{endpoint=\"chat\",outcome=\"refused\"} 1"));
    gv_world_end(&world);
}

static void abort_of_a_shutdown_is_continued_and_that_of_an_operator_passes(void)
{
    struct gv_world_node *node = begin("vllm", 2, 0, NULL);
    struct script script = {.is_stream = true, .way = WAY_SIGTERM, .moment = 3};
    CU_ASSERT(reads_whole(post(node, &script)));
    script.way = WAY_ABORT;
    struct gv_reply reply = gv_talk_finish(post(node, &script));
    CU_ASSERT(reply.whole);
    GV_ASSERT_LACKS(reply.body, " w2");
    GV_ASSERT_REPLY(reply, 200, "\"finish_reason\":\"abort\"}]}\n\ndata: [DONE]\n\n");
    CU_ASSERT_STRING_EQUAL(logged(node, 1, "retries"), "0");
    gv_world_end(&world);
}

static void busy_engine_keeps_its_breaker_closed_and_a_failing_one_does_not(void)
{
    const char *const flags[] = {"--disable-retries", NULL};
    struct gv_world_node *node = begin("vllm", 2, 0, flags);
    struct script script = {.way = WAY_STATUS, .status = 503, .text = BUSY};
    for (int i = 0; i < 30; i++) {
        CU_ASSERT_FALSE(reads_whole(post(node, &script)));
    }
    CU_ASSERT_STRING_EQUAL(logged(node, 29, "outcome"), "refused");
    CU_ASSERT_EQUAL(answered[0] + answered[1], 30);
    CU_ASSERT_FALSE(gv_process_has_said(&node->process, "worker.breaker"));
    script = (struct script){.way = WAY_ERROR, .is_stream = true};
    for (int i = 0; i < 30; i++) {
        CU_ASSERT_FALSE(reads_whole(post(node, &script)));
    }
    CU_ASSERT_STRING_EQUAL(logged(node, 30, "outcome"), "failed");
    GV_AWAIT(gv_process_has_said(&node->process, "worker.breaker"));
    gv_world_end(&world);
}

/* The request waits in the engine's queue for longer than an answer may pause. */
static void events_before_the_output_are_no_first_token(void)
{
    const char *const flags[] = {"--stream-idle-timeout-secs", "0.3", NULL};
    struct gv_world_node *node = begin("vllm", 1, 0, flags);
    struct script script = {.api = GV_ANSWERS_RESPONSES,
                            .is_stream = true,
                            .is_kept_alive = true,
                            .way = WAY_HOLD,
                            .moment = 1};
    int fd = post(node, &script);
    GV_AWAIT(held_count == 1 && gv_talk_has_arrived(fd)); /* the comment is not held */
    gv_test_outlast_ms(600);
    is_held = false;
    CU_ASSERT(reads_whole(fd));
    GV_ASSERT_THAT(strtod(logged(node, 0, "ttft_ms"), NULL), >=, 590);
    gv_world_end(&world);
}

static void stream_that_was_kept_alive_ends_with_an_error_event_of_its_api(void)
{
    static const char *const events[GV_ANSWERS_APIS] = {"data: {\"error\"", "data: {\"error\"",
                                                        "data: {\"error\"", "event: error\n",
                                                        "event: error\n"};
    const char *const flags[] = {"--disable-retries", NULL};
    struct gv_world_node *node = begin("vllm", 1, 0, flags);
    for (int i = 0; i < GV_ANSWERS_APIS; i++) {
        struct gv_reply reply =
            gv_talk_finish(post(node, &(struct script){.api = (enum gv_answers_api)i,
                                                       .is_stream = true,
                                                       .is_kept_alive = true,
                                                       .way = WAY_CLOSE,
                                                       .moment = 1}));
        CU_ASSERT_FALSE(reply.has_end);
        GV_ASSERT_LACKS(reply.body, gv_fakes[0].url);
        GV_ASSERT_REPLY(reply, 200, events[i]);
        CU_ASSERT_STRING_EQUAL(logged(node, i, "outcome"), "upstream_closed");
    }
    gv_world_end(&world);
}

/* The engine's process is killed, or a proxy in front of it answers for it. */
static void death_of_an_engine_costs_no_request_however_many_it_had(void)
{
    static const enum way deaths[] = {WAY_CLOSE, WAY_STATUS};
    for (size_t death = 0; death < 2; death++) {
        int fds[3 * CROWD];
        struct gv_world_node *node = begin("vllm", 3, 0, NULL);
        const struct script script = {
            .way = WAY_HOLD, .is_anywhere = true, .status = 502, .text = "Bad Gateway"};
        for (int i = 0; i < 3 * CROWD; i++) {
            fds[i] = post(node, &script);
            GV_AWAIT(i % 30 < 29 || held_count > i); /* a fake has a short backlog */
        }
        CU_ASSERT_EQUAL(answered[frozen], CROWD);
        after_hold = deaths[death];
        is_held = false;
        for (int i = 0; i < 3 * CROWD; i++) {
            CU_ASSERT(reads_whole(fds[i]));
        }
        gv_world_end(&world);
    }
}

/* vLLM does that when SIGTERM has killed its core before that could abort anything. */
static void requests_leave_an_engine_that_closes_its_port_and_lets_them_hang(void)
{
    const char *const flags[] = {"--worker-silence-timeout-secs", "1", NULL};
    int fds[12];
    struct gv_world_node *node = begin("vllm", 2, 0, flags);
    for (int i = 0; i < 12; i++) { /* each goes to both engines, in turn */
        struct script script = {.is_stream = i >= 4, .way = WAY_HOLD, .moment = i < 8 ? 0 : 3};
        fds[i] = post(node, &script);
        GV_AWAIT_THAT(answered[0] + answered[1], >, i);
    }
    CU_ASSERT_EQUAL(answered[frozen], 6);
    is_port_closed = true;
    CU_ASSERT_EQUAL(shutdown(gv_fakes[frozen].listener, SHUT_RDWR), 0);
    for (int i = 0; i < 12; i++) {
        CU_ASSERT(reads_whole(fds[i]));
    }
    gv_world_end(&world);
}

static void streams_outlast_a_pause_of_all_engines_that_answer_probes(void)
{
    const char *const flags[] = {"--stream-idle-timeout-secs",
                                 "1",
                                 "--health-check-interval-secs",
                                 "0.1",
                                 "--cb-failure-threshold",
                                 "2",
                                 NULL};
    int fds[20];
    struct gv_world_node *node = begin("vllm", 2, 0, flags);
    for (int i = 0; i < 20; i++) {
        fds[i] = post(node, &(struct script){.api = (enum gv_answers_api)(i % GV_ANSWERS_APIS),
                                             .is_stream = true,
                                             .is_anywhere = true,
                                             .way = WAY_HOLD,
                                             .moment = 3});
    }
    GV_AWAIT_THAT(held_count, ==, 20);
    gv_test_outlast_ms(1400);
    is_held = false;
    for (int i = 0; i < 20; i++) {
        CU_ASSERT(reads_whole(fds[i]));
    }
    gv_world_end(&world);
}

static void model_that_one_worker_has_lost_is_served_by_the_other(void)
{
    const char *const flags[] = {"--health-check-interval-secs", "3600", NULL};
    struct gv_world_node *node = begin("vllm", 2, 0, flags);
    const struct script script = {.way = WAY_HOLD, .status = 404, .text = "no such model"};
    has_other_model = true;
    after_hold = WAY_STATUS;
    is_held = false;
    for (int i = 0; i < 30; i++) {
        CU_ASSERT(reads_whole(post(node, &script)));
    }
    GV_ASSERT_THAT(held_count, >, 0);
    GV_AWAIT(gv_talk_says(node->port, "/workers", "\"other\""));
    CU_ASSERT_FALSE(gv_process_has_said(&node->process, "worker.breaker"));
    gv_world_end(&world);
}

/* Engine 0 has the shortest context, and the prompt looks shorter than it is. */
static void prompt_that_is_too_long_for_one_worker_goes_to_a_longer_context(void)
{
    struct gv_world_node *node = begin("vllm", 2, 0, NULL);
    struct script script = {.way = WAY_HOLD, .status = 400, .text = "maximum context length"};
    after_hold = WAY_STATUS;
    is_held = false;
    for (int i = 0; i < 30; i++) {
        CU_ASSERT(reads_whole(post(node, &script)));
    }
    GV_ASSERT_THAT(held_count, >, 0);
    script.way = WAY_STATUS;
    script.is_always = true;
    int fd = post(node, &script);
    CU_ASSERT_EQUAL(gv_talk_finish(fd).status, 400);
    CU_ASSERT_STRING_EQUAL(logged(node, 30, "outcome"), "rejected");
    CU_ASSERT_FALSE(gv_process_has_said(&node->process, "worker.breaker"));
    gv_world_end(&world);
}

GV_SUITE("verdict",
         GV_CASE(refusal_with_status_200_is_retried_and_logged_as_refused_without_another_worker),
         GV_CASE(abort_of_a_shutdown_is_continued_and_that_of_an_operator_passes),
         GV_CASE(busy_engine_keeps_its_breaker_closed_and_a_failing_one_does_not),
         GV_CASE(events_before_the_output_are_no_first_token),
         GV_CASE(stream_that_was_kept_alive_ends_with_an_error_event_of_its_api),
         GV_CASE(death_of_an_engine_costs_no_request_however_many_it_had),
         GV_CASE(requests_leave_an_engine_that_closes_its_port_and_lets_them_hang),
         GV_CASE(streams_outlast_a_pause_of_all_engines_that_answer_probes),
         GV_CASE(model_that_one_worker_has_lost_is_served_by_the_other),
         GV_CASE(prompt_that_is_too_long_for_one_worker_goes_to_a_longer_context))
