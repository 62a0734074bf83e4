/* test_rank_routing_faults.c - engines that ignore the choice of a data-parallel rank, lose one, or
 * restart with another number of them. All timeouts have their defaults. */
#include "integration/ranks_fixture.h"

#define ENGINE(kind, ranks) "--kind", kind, "--dp-size", ranks, "--speed", "1"

static void nodes_fall_back_while_the_choice_is_ignored(void)
{
    for (int i = 0; i < 2; i++) {
        gv_world_init(&world, 1, ARGS(ENGINE(kind_of(i), "4")));
        gv_world_control(&world.workers[0], "/_mock/ranks", "{\"ignored\":\"all\"}");
        struct gv_world_node *node = gv_world_add_ready_node(&world, NULL);
        GV_AWAIT(has_routing(node, "ignored"));
        CU_ASSERT_EQUAL(rank_for(node, (struct turn){.api = API_CHAT}), -1);
        gv_world_control(&world.workers[0], "/_mock/ranks", "{\"ignored\":\"responses\"}");
        gv_test_outlast_ms(20000);
        for (enum api api = 0; api < API_GENERATE; api++) {
            CU_ASSERT_EQUAL(rank_for(node, (struct turn){.api = api}) >= 0, api != API_RESPONSES);
        }
        gv_world_end(&world);
    }
}

/* The engine has passed its test, so only its reports can show the change. One long response runs
 * at rank 1 by the node's count, and at the engine's first choice in fact. */
static void all_nodes_notice_when_a_proxy_begins_to_drop_the_choice(void)
{
    for (int i = 0; i < 2; i++) {
        gv_world_start_three(&world, 1, ARGS(ENGINE(kind_of(i), "4"), "--decode-ms", "30000"));
        struct gv_world_worker *engine = &world.workers[0];
        struct turn turn = {.is_stream = true, .headers = "X-Data-Parallel-Rank: 3\r\n"};
        int fd = post(&world.nodes[0], turn);
        gv_test_outlast_ms(45000);
        CU_ASSERT_EQUAL(gv_world_stat(engine, "rank_tests"), 3L * (2 + i));
        gv_world_control(engine, "/_mock/ranks", "{\"ignored\":\"all\"}");
        turn.session = 1;
        int stray = post(&world.nodes[0], turn);
        gv_test_outlast_ms(20000);
        for (int k = 0; k < 3; k++) {
            CU_ASSERT(has_routing(&world.nodes[k], "ignored"));
        }
        close(fd);
        close(stray);
        gv_world_end(&world);
    }
}

static void requests_leave_a_frozen_rank_and_return_when_it_computes(void)
{
    for (int i = 0; i < 4; i++) {
        gv_world_init(&world, 0,
                      ARGS(ENGINE(kind_of(i), "2"), "--pd-protocol", kind_of(i), "--pd-timeout-ms",
                           "300000"));
        struct gv_world_worker *engine = gv_world_add_worker(&world, i < 2 ? "regular" : "prefill");
        if (i >= 2) {
            gv_world_add_worker(&world, "decode");
        }
        gv_world_add_cluster(&world, 2, ARGS("--pd-skip-prefill-tokens", "0"));
        struct gv_world_node *node = &world.nodes[0];
        int home = rank_for(node, (struct turn){.session = 0});
        char json[48];
        (void)snprintf(json, sizeof json, "{\"rank\":%d,\"frozen\":true}", home);
        gv_world_control(engine, "/_mock/hold", json);
        CU_ASSERT(gv_world_await_agreement(&world));
        int fds[] = {post(node, (struct turn){.number = 1, .is_stream = true}),
                     post(&world.nodes[1], (struct turn){.number = 1})};
        gv_test_outlast_ms(30000);
        CU_ASSERT_EQUAL(status_of(fds[0]), 200);
        CU_ASSERT_EQUAL(status_of(fds[1]), 200);
        for (int k = 0; k < 6; k++) {
            CU_ASSERT_EQUAL(rank_for(&world.nodes[k % 2], (struct turn){.session = k}), 1 - home);
            CU_ASSERT_EQUAL(gv_world_healthy(&world.nodes[k % 2]), (long)world.worker_count);
        }
        CU_ASSERT_FALSE(gv_process_has_said(&node->process, "worker.frozen"));
        (void)snprintf(json, sizeof json, "{\"rank\":%d}", home);
        gv_world_control(engine, "/_mock/hold", json);
        int session = 10;
        GV_AWAIT(rank_for(node, (struct turn){.session = ++session}) == home);
        gv_world_end(&world);
    }
}

static void an_engine_whose_ranks_all_stop_is_frozen_as_a_whole(void)
{
    gv_world_start_with(&world, 1, ARGS(ENGINE("vllm", "4")), NULL);
    struct gv_world_node *node = &world.nodes[0];
    gv_world_control(&world.workers[0], "/_mock/speed", "{\"percent\":0}");
    int fds[] = {post(node, (struct turn){.session = 0}), post(node, (struct turn){.session = 1})};
    gv_test_outlast_ms(40000);
    CU_ASSERT(gv_process_has_said(&node->process, "worker.frozen"));
    gv_world_control(&world.workers[0], "/_mock/speed", "{\"percent\":100}");
    CU_ASSERT_EQUAL(status_of(fds[0]), 200);
    CU_ASSERT_EQUAL(status_of(fds[1]), 200);
    CU_ASSERT_FALSE(gv_process_has_said(&node->process, "worker.rank_frozen"));
    CU_ASSERT_EQUAL(gv_world_stat(&world.workers[0], "requests"), 2);
    gv_world_end(&world);
}

/* Checks and polls are so rare that the node learns of each restart only from a rejected rank. */
static void no_request_is_lost_when_an_engine_returns_with_fewer_ranks(void)
{
    static const char *const sizes[] = {"8", "2", "1"};
    for (int i = 0; i < 4; i++) {
        const char *flags[] = {"--kind", kind_of(i), "--pd-protocol", kind_of(i), "--dp-size",
                               "8",      NULL};
        gv_world_init(&world, 0, flags);
        struct gv_world_worker *engine = gv_world_add_worker(&world, i < 2 ? "regular" : "prefill");
        if (i >= 2) {
            gv_world_add_worker(&world, "decode");
        }
        struct gv_world_node *node = gv_world_add_ready_node(
            &world, ARGS("--health-check-interval-secs", "3600", "--health-success-threshold", "1",
                         "--load-monitor-interval", "0", "--pd-skip-prefill-tokens", "0"));
        for (int size = 1; size < 3; size++) {
            gv_test_outlast_ms(1000);
            flags[5] = sizes[size];
            gv_process_kill(&engine->process);
            gv_world_restart_worker(&world, engine);
            for (int k = 0; k < 16; k++) {
                struct turn turn = {.session = 20 * size + k, .is_stream = k % 2 == size - 1};
                CU_ASSERT_EQUAL(status_of(post(node, turn)), 200);
            }
            GV_AWAIT(has_routing(node, size == 1 ? "on ranks=2" : "none"));
        }
        CU_ASSERT_FALSE(gv_process_has_said(&node->process, "worker.breaker"));
        gv_world_end(&world);
    }
}

static void an_engine_that_returns_with_more_ranks_gets_requests_at_all(void)
{
    const char *flags[] = {"--kind", "vllm", "--dp-size", "1", NULL};
    struct gv_world_node *node = gv_world_start_with(&world, 1, flags, NULL);
    CU_ASSERT_EQUAL(rank_for(node, (struct turn){.session = 0}), -1);
    flags[3] = "4";
    gv_process_kill(&world.workers[0].process);
    gv_world_restart_worker(&world, &world.workers[0]);
    GV_AWAIT(has_routing(node, "on ranks=4"));
    CU_ASSERT(gv_world_await_ready(&world));
    int session = 0;
    for (int rank = 0; rank < 4; rank++) {
        GV_AWAIT(rank_for(node, (struct turn){.session = ++session}) == rank);
    }
    gv_world_end(&world);
}

GV_COARSE_VIRTUAL_SUITE("integration/rank_routing_faults",
                        GV_CASE(nodes_fall_back_while_the_choice_is_ignored),
                        GV_CASE(all_nodes_notice_when_a_proxy_begins_to_drop_the_choice),
                        GV_CASE(requests_leave_a_frozen_rank_and_return_when_it_computes),
                        GV_CASE(an_engine_whose_ranks_all_stop_is_frozen_as_a_whole),
                        GV_CASE(no_request_is_lost_when_an_engine_returns_with_fewer_ranks),
                        GV_CASE(an_engine_that_returns_with_more_ranks_gets_requests_at_all))
