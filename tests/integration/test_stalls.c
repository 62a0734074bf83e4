/* test_stalls.c - a request leaves a stalled or drained engine only for one that does better. */
#include "stall_fixture.h"

static bool has_said(const char *text)
{
    return gv_process_has_said(&world.nodes[0].process, text);
}

static struct gv_world_worker *find_busy(void)
{
    GV_AWAIT_THAT(gv_world_sum(&world, "in_flight"), >, 0);
    size_t i = 0;
    while (i + 1 < world.worker_count && gv_world_stat(&world.workers[i], "in_flight") == 0) {
        i++;
    }
    return &world.workers[i];
}

static struct call begin_stream(enum api api)
{
    struct call call = post(&world.nodes[0], (struct call){.api = api, .is_stream = true});
    GV_AWAIT_THAT(gv_talk_count_arrived(call.fd, "one"), >, 0);
    return call;
}

/* Without --enable-prompt-token-ids, the other engine cannot resume these streams. */
static void streams_that_cannot_move_outlast_a_stall(void)
{
    static const uint64_t stalls_ms[] = {35000, 200000};
    for (size_t k = 0; k < 2; k++) {
        struct call calls[2 * API_COUNT];
        add_engines(VLLM, 2);
        add_nodes(VLLM, 1, NULL);
        for (int i = 0; i < 2 * API_COUNT; i++) {
            calls[i] =
                post(&world.nodes[0], (struct call){.api = (enum api)(i / 2), .is_stream = true});
            GV_AWAIT_THAT(gv_world_sum(&world, "requests"), >, i);
        }
        GV_AWAIT_THAT(gv_talk_count_arrived(calls[2 * API_COUNT - 1].fd, "two"), >, 0);
        set_frozen(&world.workers[0], true);
        gv_test_outlast_ms(stalls_ms[k]);
        GV_AWAIT(has_said("move_failed=true") || has_said("stream.cut"));
        /* A refused move is not repeated. */
        GV_ASSERT_THAT(
            gv_talk_number(world.nodes[0].metrics_port, "/metrics", "outcome=\"stayed\"} ", 0), <=,
            API_COUNT);
        set_frozen(&world.workers[0], false);
        for (int i = 0; i < 2 * API_COUNT; i++) {
            CU_ASSERT(arrives_whole(calls[i]));
        }
        end_when_idle();
    }
}

/* The stream moves once for good. Then it tries to move back, and its second engine wins. */
static void a_stream_that_has_moved_can_return_from_its_next_move(void)
{
    for (enum api api = 0; api < API_COUNT; api++) {
        gv_world_init(&world, 0, NULL);
        add_engine("vllm", "regular", "--enable-prompt-token-ids", NULL);
        add_engine("vllm", "regular", "--enable-prompt-token-ids", NULL);
        add_nodes(VLLM, 1, NULL);
        struct call call = begin_stream(api);
        struct gv_world_worker *first = find_busy();
        struct gv_world_worker *second = &world.workers[first == world.workers ? 1 : 0];
        set_frozen(first, true);
        GV_AWAIT(has_said("stream.continued"));
        set_frozen(second, true);
        CU_ASSERT(gv_world_await_stat(first, "in_flight", 0));
        set_frozen(first, false);
        gv_world_fault(first, "{\"kind\":\"hang_before_head\",\"count\":0}");
        CU_ASSERT(gv_world_await_load(&world.nodes[0], first->url, 1));
        set_frozen(second, false);
        CU_ASSERT(arrives_whole(call));
        GV_AWAIT(has_said("move_failed=false"));
        end_when_idle();
    }
}

static void a_drained_engine_finishes_the_stream_that_the_next_one_does_not_take(void)
{
    static const char *const faults[] = {"{\"kind\":\"hang_before_head\",\"count\":0}",
                                         "{\"kind\":\"error\",\"status\":400,\"count\":0}",
                                         "{\"kind\":\"error\",\"status\":503,\"count\":0}",
                                         "{\"kind\":\"close_before_head\",\"count\":0}"};
    for (size_t i = 0; i < sizeof faults / sizeof faults[0]; i++) {
        add_engines(VLLM, 2);
        add_nodes(VLLM, 1, FLAGS("--drain-timeout-secs", "0"));
        struct call call = begin_stream((enum api)(i % API_COUNT));
        struct gv_world_worker *first = find_busy();
        gv_world_fault(&world.workers[first == world.workers ? 1 : 0], faults[i]);
        CU_ASSERT_EQUAL(gv_world_remove_worker(&world.nodes[0], first->url) / 100, 2);
        CU_ASSERT(arrives_whole(call));
        GV_AWAIT(has_said("request.stayed"));
        end_when_idle();
    }
}

static void the_new_attempt_goes_on_when_the_stalled_engine_dies(void)
{
    add_engines(VLLM, 2);
    add_nodes(VLLM, 1, NULL);
    struct call call = post(&world.nodes[0], (struct call){.is_poison = true});
    struct gv_world_worker *first = find_busy();
    struct gv_world_worker *second = &world.workers[first == world.workers ? 1 : 0];
    CU_ASSERT(gv_world_await_stat(second, "hangs", 1));
    gv_process_kill(&first->process);
    GV_AWAIT(has_said("exchange.leg_failed"));
    set_frozen(second, false);
    CU_ASSERT(arrives_whole(call));
    CU_ASSERT_EQUAL(gv_world_stat(second, "requests"), 1);
    end_when_idle();
}

static void a_request_returns_from_a_fallback_model(void)
{
    gv_world_init(&world, 0, NULL);
    add_engine("vllm", "regular", NULL, NULL);
    add_engine("vllm", "prefill", "--model", "a-model-with-a-longer-name");
    add_engine("vllm", "decode", "--model", "a-model-with-a-longer-name");
    add_nodes(VLLM, 1, FLAGS("--model-fallback", "mock-model=a-model-with-a-longer-name"));
    set_frozen(&world.workers[0], true);
    set_frozen(&world.workers[1], true);
    struct call call = post(&world.nodes[0], (struct call){.api = API_CHAT});
    CU_ASSERT(gv_world_await_stat(&world.workers[1], "in_flight", 1));
    set_frozen(&world.workers[0], false);
    struct gv_reply reply = gv_talk_finish(call.fd);
    GV_ASSERT_REPLY(reply, 200, "\"mock-model\"");
    GV_ASSERT_HEADER(&reply, "x-grapevine-worker", world.workers[0].url);
    end_when_idle();
}

/* The decode worker of the stalled pair keeps the request for GV_STANDBY_PAIR_MS. */
static void a_stalled_pair_soon_frees_its_healthy_worker(void)
{
    add_engines(SGLANG_PAIRS, 2);
    add_nodes(SGLANG_PAIRS, 1, NULL);
    struct call call = post(&world.nodes[0], (struct call){.is_poison = true});
    CU_ASSERT(gv_world_await_sum(&world, "hangs", 2));
    gv_test_outlast_ms(10000);
    CU_ASSERT_EQUAL(gv_world_sum(&world, "in_flight"), 4);
    CU_ASSERT(gv_world_await_sum(&world, "in_flight", 2));
    close(call.fd);
    end_when_idle();
}

GV_COARSE_VIRTUAL_SUITE(
    "integration/stalls", GV_CASE(streams_that_cannot_move_outlast_a_stall),
    GV_CASE(a_stream_that_has_moved_can_return_from_its_next_move),
    GV_CASE(a_drained_engine_finishes_the_stream_that_the_next_one_does_not_take),
    GV_CASE(the_new_attempt_goes_on_when_the_stalled_engine_dies),
    GV_CASE(a_request_returns_from_a_fallback_model),
    GV_CASE(a_stalled_pair_soon_frees_its_healthy_worker))
