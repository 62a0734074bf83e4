/*
 * test_outliers.c - engines that answer probes, but are frozen, slow or replaced, and healthy ones
 * that only look so. All timeouts have their defaults.
 */
#include "integration/outlier_fixture.h"

#define CLIENTS_MAX 15

/* Workers 0 and 1 prefill, and 2 and 3 decode. */
static struct gv_world_node *start_pairs(const char *const *worker_flags)
{
    gv_world_init(&world, 0, worker_flags);
    for (int i = 0; i < 4; i++) {
        gv_world_add_worker(&world, i < 2 ? "prefill" : "decode");
    }
    return gv_world_add_ready_node(
        &world, FLAGS("--prefill-policy", "round_robin", "--decode-policy", "round_robin"));
}

/* ---- frozen ---- */

/* The second node sends nothing, and the only client of the first one gives up. */
static void all_nodes_eject_a_frozen_engine_within_30_s_and_it_returns(void)
{
    for (int i = 0; i < 2; i++) {
        gv_world_init(&world, 2, FLAGS(TIMED(i == 0 ? "vllm" : "sglang")));
        gv_world_add_cluster(&world, 2, IN_TURN);
        struct gv_world_worker *sick = &world.workers[i];
        struct shape shape = {900, 2, i == 0};
        set_speed(sick, 0);
        int fds[] = {post(world.nodes[0].port, shape), post(world.nodes[0].port, shape)};
        CU_ASSERT(gv_world_await_load(&world.nodes[1], sick->url, 1));
        gv_test_outlast_ms(6000);
        close(fds[0]);
        close(fds[1]);
        gv_test_outlast_ms(24000);
        for (int turn = 0; turn < 8; turn++) {
            CU_ASSERT(gv_talk_says_both(world.nodes[turn % 2].port, WORKERS, "\"frozen\":true",
                                        "\"reason\":\"frozen: "));
            expect_whole(post(world.nodes[turn % 2].port, shape));
            gv_test_outlast_ms(2000);
        }
        CU_ASSERT_EQUAL(gv_world_stat(sick, "requests"), 1);
        set_speed(sick, 100);
        CU_ASSERT(gv_world_await_ready(&world));
        GV_AWAIT(has_logged(&world.nodes[1], "worker.frozen", sick, false));
        end_with_blame_for(sick);
    }
}

static void running_and_waiting_requests_fail_over_despite_keep_alives(void)
{
    struct gv_world_node *node = gv_world_start_with(
        &world, 2, FLAGS(TIMED("vllm"), "--keep-alive-ms", "1000", "--count-on"), IN_TURN);
    int fds[6];
    for (int i = 0; i < 6; i++) {
        if (i == 2) {
            GV_AWAIT(gv_talk_count_arrived(fds[0], "data:") > 2 &&
                     gv_talk_count_arrived(fds[1], "data:") > 2);
            set_speed(&world.workers[0], 0);
        }
        fds[i] = post(node->port, (struct shape){900, 100, i < 4});
    }
    for (int i = 0; i < 6; i++) {
        expect_whole(fds[i]);
    }
    end_with_blame_for(&world.workers[0]);
}

static void only_the_frozen_half_of_a_pair_is_ejected(void)
{
    for (size_t i = 0; i < 4; i++) {
        struct gv_world_node *node =
            start_pairs(FLAGS(TIMED(i % 2 == 0 ? "vllm" : "sglang"), "--pd-timeout-ms", "300000"));
        struct shape shape = {20000, 2, true};
        set_speed(&world.workers[i], 0);
        int fds[] = {post(node->port, shape), post(node->port, shape)};
        expect_whole(fds[0]);
        expect_whole(fds[1]);
        GV_AWAIT(has_logged(node, "worker.frozen", &world.workers[i], true));
        end_with_blame_for(&world.workers[i]);
    }
}

static void the_last_engine_is_named_but_not_ejected(void)
{
    struct gv_world_node *node = gv_world_start_with(&world, 2, FLAGS(TIMED("vllm")), IN_TURN);
    struct shape shape = {900, 2, false};
    set_speed(&world.workers[0], 0);
    set_speed(&world.workers[1], 0);
    int fds[] = {post(node->port, shape), post(node->port, shape)};
    GV_AWAIT(has_logged(node, "worker.frozen", &world.workers[0], true) &&
             has_logged(node, "worker.frozen", &world.workers[1], true));
    CU_ASSERT_EQUAL(gv_world_healthy(node), 2);
    set_speed(&world.workers[1], 100);
    expect_whole(fds[0]);
    expect_whole(fds[1]);
    GV_AWAIT(gv_talk_says(node->port, WORKERS, "not_ready"));
    CU_ASSERT_EQUAL(gv_world_remove_worker(node, world.workers[1].url) / 100, 2);
    GV_AWAIT(!gv_talk_says(node->port, WORKERS, "not_ready"));
    CU_ASSERT(gv_talk_says(node->port, WORKERS, "\"frozen\":true"));
    gv_world_end(&world);
}

/* The prefill takes 40 s, in chunks or in one step. Only the latter needs a measured speed. */
static void a_prefill_of_100000_tokens_is_no_freeze(void)
{
    for (int i = 0; i < 3; i++) {
        struct gv_world_node *node = gv_world_start_with(
            &world, 2,
            FLAGS(TIMED(i == 0 ? "sglang" : "vllm"), "--prefill-tps", "2500", "--context-tokens",
                  "131072", "--batch-tokens", i < 2 ? "8192" : "131072"),
            NULL);
        if (i == 2) {
            expect_whole(post(node->port, (struct shape){20000, 2, true}));
            gv_test_outlast_ms(3000);
        }
        expect_whole(post(node->port, (struct shape){400000, 2, true}));
        end_with_blame_for(NULL);
    }
}

static void a_full_engine_without_streams_is_not_frozen(void)
{
    struct gv_world_node *node =
        gv_world_start_with(&world, 1, FLAGS(TIMED("vllm"), "--max-running", "1"), IN_TURN);
    struct shape shape = {900, 300, false};
    int fds[] = {post(node->port, shape), post(node->port, shape)};
    gv_test_outlast_ms(30000);
    close(fds[0]);
    close(fds[1]);
    end_with_blame_for(NULL);
}

static void a_pause_is_no_freeze(void)
{
    struct gv_world_node *node =
        gv_world_start_with(&world, 1, FLAGS(TIMED("vllm"), "--dev-mode"), NULL);
    gv_world_control(&world.workers[0], "/pause", "{}");
    int fd = post(node->port, (struct shape){900, 2, true});
    gv_test_outlast_ms(35000);
    CU_ASSERT(gv_talk_says(node->port, WORKERS, "asleep or paused"));
    close(fd);
    end_with_blame_for(NULL);
}

/* ---- slow ---- */

/* Let `count` clients send one request after the other for `ms`. They start `gap_ms` apart. */
static void run_clients(uint16_t port, struct shape shape, int count, uint64_t gap_ms, uint64_t ms)
{
    static char ignored[65536];
    int fds[CLIENTS_MAX];
    for (int i = 0; i < count; i++) {
        fds[i] = post(port, shape);
        if (gap_ms > 0) {
            gv_test_outlast_ms(gap_ms);
        }
    }
    for (uint64_t end_ms = gv_test_now_ms() + ms; gv_test_now_ms() < end_ms;
         gv_test_outlast_ms(200)) {
        for (int i = 0; i < count; i++) {
            if (gv_talk_recv(fds[i], ignored, sizeof ignored, MSG_DONTWAIT) == 0) {
                close(fds[i]);
                fds[i] = post(port, shape);
            }
        }
    }
    for (int i = 0; i < count; i++) {
        close(fds[i]);
    }
}

static void keep_busy(uint16_t port, struct shape shape, int count, uint64_t ms)
{
    run_clients(port, shape, count, 0, ms);
}

static void expect_named_within_a_minute(struct gv_world_worker *sick, struct shape shape,
                                         int count)
{
    struct gv_world_node *node = &world.nodes[0];
    keep_busy(node->port, shape, count, 20000);
    CU_ASSERT_FALSE(has_logged(node, "worker.slow", sick, true));
    set_speed(sick, 20);
    keep_busy(node->port, shape, count, 60000);
    CU_ASSERT(has_logged(node, "worker.slow", sick, true));
}

static void an_engine_that_slows_down_is_named_until_it_recovers(void)
{
    for (int i = 0; i < 2; i++) {
        struct shape shape = {200, i == 0 ? 200 : 16, i == 0};
        struct gv_world_node *node = gv_world_start_with(
            &world, 2, FLAGS(TIMED("vllm"), "--decode-ms", "40", "--per-running-ms", "2"), IN_TURN);
        expect_named_within_a_minute(&world.workers[i], shape, 6);
        GV_AWAIT(gv_talk_says(node->port, "/grapevine/v1/overview", "slow_worker"));
        set_speed(&world.workers[i], 100);
        keep_busy(node->port, shape, 6, 20000);
        CU_ASSERT(has_logged(node, "worker.slow", &world.workers[i], false));
        end_with_blame_for(&world.workers[i]);
    }
}

static void only_the_slow_half_of_a_pair_is_named(void)
{
    for (size_t i = 0; i < 2; i++) {
        start_pairs(FLAGS(TIMED("sglang"), "--decode-ms", "40", "--per-running-ms", "2",
                          "--prefill-tps", "40000"));
        expect_named_within_a_minute(&world.workers[2 * i],
                                     (struct shape){8000, i == 0 ? 1 : 200, true}, i == 0 ? 1 : 4);
        end_with_blame_for(&world.workers[2 * i]);
    }
}

/* At a fifth of its speed the engine always has prompts queued, so no step can be timed, and no
 * prefill is alone. The second node sends nothing. */
static void an_engine_with_an_unbroken_queue_of_prompts_is_named_by_all_nodes(void)
{
    for (int i = 0; i < 3; i++) {
        gv_world_init(&world, i < 2 ? 2 : 0,
                      FLAGS(TIMED(i == 1 ? "sglang" : "vllm"), "--decode-ms", "40", "--prefill-tps",
                            "4000", "--batch-tokens", "2048", "--pd-timeout-ms", "300000"));
        for (int k = 0; i == 2 && k < 3; k++) {
            gv_world_add_worker(&world, k < 2 ? "prefill" : "decode");
        }
        gv_world_add_cluster(&world, 2, i < 2 ? IN_TURN : FLAGS("--prefill-policy", "round_robin"));
        struct shape shape = {8000, 4, true};
        expect_named_within_a_minute(&world.workers[0], shape, 6);
        CU_ASSERT(has_logged(&world.nodes[1], "worker.slow", &world.workers[0], true));
        set_speed(&world.workers[0], 100);
        keep_busy(world.nodes[0].port, shape, 6, 20000);
        CU_ASSERT(has_logged(&world.nodes[0], "worker.slow", &world.workers[0], false));
        end_with_blame_for(&world.workers[0]);
    }
}

/* The default policy soon avoids the engine, which leaves few samples. llama.cpp has no counters,
 * so its responses must be long enough that first tokens take well under a third of the time.
 * The second node sends nothing. */
static void a_slow_replacement_is_named_by_all_nodes_and_avoided(void)
{
    static const char *const kinds[] = {"vllm", "sglang", "llamacpp"};
    for (int i = 0; i < 3; i++) {
        struct shape shape = {200, i == 2 ? 50 : 20, i != 1};
        gv_world_init(&world, 3,
                      FLAGS(TIMED(kinds[i]), "--decode-ms", "20", "--per-running-ms", "1",
                            "--max-running", "16"));
        gv_world_add_cluster(&world, 2, NULL);
        struct gv_world_worker *sick = &world.workers[i];
        keep_busy(world.nodes[0].port, shape, 15, 4000);
        gv_process_kill(&sick->process);
        gv_world_launch_worker(
            sick, FLAGS(TIMED(kinds[i]), "--per-running-ms", "5", "--max-running", "16"));
        CU_ASSERT(gv_world_await_ready(&world));
        for (int s = 0; s < 60 && !(has_logged(&world.nodes[0], "worker.slow", sick, true) &&
                                    has_logged(&world.nodes[1], "worker.slow", sick, true));
             s += 15) {
            keep_busy(world.nodes[0].port, shape, 15, 15000);
        }
        CU_ASSERT(has_logged(&world.nodes[0], "worker.slow", sick, true));
        CU_ASSERT(has_logged(&world.nodes[1], "worker.slow", sick, true));
        GV_ASSERT_THAT(gv_world_stat(sick, "requests"), <, 90);
        end_with_blame_for(sick);
    }
}

/* The streams have no token counts. Clients in lockstep could send their bursts in time with the
 * load polls, which would look like a full batch. */
static void an_engine_with_ten_tokens_in_an_event_gets_its_third(void)
{
    for (int i = 0; i < 2; i++) {
        const char *kind = i == 0 ? "vllm" : "sglang";
        gv_world_init(&world, 1, FLAGS(TIMED(kind), "--stream-interval", "10"));
        world.worker_flags = FLAGS(TIMED(kind));
        gv_world_add_worker(&world, "regular");
        gv_world_add_worker(&world, "regular");
        struct gv_world_node *node = gv_world_add_ready_node(&world, NULL);
        run_clients(node->port, (struct shape){200, i == 0 ? 100 : 20, true}, 15, 200, 70000);
        double share = (double)gv_world_stat(&world.workers[0], "requests") /
                       (double)gv_world_sum(&world, "requests");
        printf("\n    %s: share %.3f, %s ", kind, share,
               gv_talk_ask(node->port, "GET", WORKERS, NULL, NULL).body);
        CU_ASSERT_DOUBLE_EQUAL(share, 1.0 / 3, 0.05);
        end_with_blame_for(NULL);
    }
}

/* Prompts always wait at the first engine, because its batch is full. */
static void an_engine_with_fewer_slots_is_not_slow(void)
{
    gv_world_init(&world, 1, FLAGS(TIMED("vllm"), "--max-running", "2"));
    world.worker_flags = FLAGS(TIMED("vllm"));
    gv_world_add_worker(&world, "regular");
    struct gv_world_node *node = gv_world_add_ready_node(&world, IN_TURN);
    keep_busy(node->port, (struct shape){8000, 30, true}, 12, 70000);
    end_with_blame_for(NULL);
}

/* One engine's steps are three times as long, for prefills from this node, or from the other side
 * of a partition. */
static void an_engine_with_more_prefills_is_not_slow(void)
{
    for (int i = 0; i < 2; i++) {
        struct gv_world_node *node =
            gv_world_start_with(&world, 2,
                                FLAGS(TIMED("vllm"), "--batch-tokens", "512", "--prefill-tps",
                                      "2000", "--context-tokens", "131072"),
                                IN_TURN);
        struct shape shape = {900, 4000, true};
        int fds[] = {post(node->port, shape), post(node->port, shape), -1};
        CU_ASSERT(gv_world_await_sum(&world, "in_flight", 2));
        fds[2] = post(i == 0 ? node->port : world.workers[0].port, (struct shape){400000, 1, true});
        gv_test_outlast_ms(60000);
        for (int k = 0; k < 3; k++) {
            close(fds[k]);
        }
        end_with_blame_for(NULL);
    }
}

/* ---- replaced ---- */

static void all_nodes_notice_another_model_on_the_port_in_22_quiet_seconds(void)
{
    gv_world_start_three(&world, 2, NULL);
    struct gv_world_worker *replaced = &world.workers[0];
    gv_process_kill(&replaced->process);
    gv_world_launch_worker(replaced, FLAGS("--model", "other"));
    gv_test_outlast_ms(22000);
    for (int i = 0; i < 30; i++) {
        expect_whole(post(world.nodes[i % 3].port, (struct shape){900, 1, false}));
    }
    CU_ASSERT_EQUAL(gv_world_stat(replaced, "requests"), 0);
    CU_ASSERT(gv_world_await_ready(&world));
    gv_world_end(&world);
}

GV_VIRTUAL_SUITE("integration/outliers",
                 GV_CASE(all_nodes_eject_a_frozen_engine_within_30_s_and_it_returns),
                 GV_CASE(running_and_waiting_requests_fail_over_despite_keep_alives),
                 GV_CASE(only_the_frozen_half_of_a_pair_is_ejected),
                 GV_CASE(the_last_engine_is_named_but_not_ejected),
                 GV_CASE(a_prefill_of_100000_tokens_is_no_freeze),
                 GV_CASE(a_full_engine_without_streams_is_not_frozen),
                 GV_CASE(a_pause_is_no_freeze),
                 GV_CASE(an_engine_that_slows_down_is_named_until_it_recovers),
                 GV_CASE(only_the_slow_half_of_a_pair_is_named),
                 GV_CASE(an_engine_with_an_unbroken_queue_of_prompts_is_named_by_all_nodes),
                 GV_CASE(a_slow_replacement_is_named_by_all_nodes_and_avoided),
                 GV_CASE(an_engine_with_ten_tokens_in_an_event_gets_its_third),
                 GV_CASE(an_engine_with_fewer_slots_is_not_slow),
                 GV_CASE(an_engine_with_more_prefills_is_not_slow),
                 GV_CASE(all_nodes_notice_another_model_on_the_port_in_22_quiet_seconds))
