/* test_rank_workers.c - the workers that --dp-aware makes of an engine's ranks follow the engine
 * and the option. */
#include "integration/ranks_fixture.h"

#define ENGINE(kind, ranks) "--kind", kind, "--dp-size", ranks, "--speed", "1"
#define BURST               32
#define AWARE               ARGS("--dp-aware")

static bool lists(const struct gv_world_node *node, const char *suffix)
{
    char text[120];
    (void)snprintf(text, sizeof text, "\"url\":\"%s%s\"", world.workers[0].url, suffix);
    return gv_talk_says(node->port, "/workers", text);
}

/* Wait until each node has `count` workers, all ready, and among them the one with `suffix`. */
static void await_workers(long count, const char *suffix)
{
    for (size_t i = 0; i < world.node_count; i++) {
        struct gv_world_node *node = &world.nodes[i];
        GV_AWAIT(lists(node, suffix) && gv_world_healthy(node) == count &&
                 gv_world_number(node, "/workers", "", "total") == count);
    }
}

static void add_nodes(int count, const char *const *flags)
{
    for (int i = 0; i < count; i++) {
        gv_world_add_node(&world, flags);
    }
    CU_ASSERT(gv_world_await_members(&world, count));
}

static void restart(struct gv_world_node *node, const char *const *flags)
{
    CU_ASSERT_EQUAL(gv_process_stop(&node->process), 0);
    CU_ASSERT_FATAL(gv_world_restart_node(&world, node, flags));
    CU_ASSERT(gv_world_await_members(&world, (int)world.node_count));
}

static void the_engine_is_one_worker_again_once_no_node_has_the_option(void)
{
    for (int i = 0; i < 2; i++) {
        const char *const *later = i == 0 ? nullptr : ARGS("--rank-routing", "off");
        gv_world_init(&world, 1, ARGS(ENGINE(kind_of(i), "4")));
        add_nodes(3, AWARE);
        for (size_t k = 0; k < 3; k++) {
            gv_test_outlast_ms(5000);
            await_workers(4, "@3");
            restart(&world.nodes[k], later);
            GV_AWAIT(gv_world_node_is_ready(&world.nodes[k]));
            CU_ASSERT_EQUAL(send_burst(kind_of(i), BURST), BURST);
        }
        await_workers(1, "");
        gv_test_outlast_ms(10000);
        await_workers(1, "");
        restart(&world.nodes[1], AWARE);
        await_workers(4, "@3");
        gv_world_end(&world);
    }
}

static void workers_follow_an_engine_that_scales_or_restarts_with_other_ranks(void)
{
    static const struct {
        const char *order, *last;
        int count;
    } steps[] = {{"{\"launched\":8}", "@7", 8},
                 {"{\"size\":2}", "@1", 2},
                 {"{\"size\":5}", "@4", 5},
                 {"{\"launched\":1}", "@0", 1},
                 {"{\"launched\":3}", "@2", 3}};
    for (int i = 0; i < 2; i++) {
        gv_world_init(&world, 1, ARGS(ENGINE(kind_of(i), "8")));
        struct gv_world_worker *engine = &world.workers[0];
        gv_world_control(engine, "/_mock/ranks", "{\"launched\":4}");
        add_nodes(2, AWARE);
        await_workers(4, "@3");
        for (size_t k = 0; k < sizeof steps / sizeof steps[0]; k++) {
            gv_world_control(engine, "/_mock/ranks", steps[k].order);
            CU_ASSERT_EQUAL(send_burst(kind_of(i), BURST), BURST);
            await_workers(steps[k].count, steps[k].last);
            gv_test_outlast_ms(25000); /* no node undoes it */
            gv_world_order(engine, "reset");
            CU_ASSERT_EQUAL(send_burst(kind_of(i), BURST), BURST);
            GV_ASSERT_THAT(requests_at(engine, steps[k].count - 1), >, 0);
            CU_ASSERT_EQUAL(gv_world_stat(engine, "rank_refusals"), 0);
        }
        gv_world_end(&world);
    }
}

static void workers_are_named_as_the_frontend_counts_its_ranks(void)
{
    gv_world_init(&world, 1, ARGS(ENGINE("vllm", "2")));
    gv_world_control(&world.workers[0], "/_mock/ranks",
                     "{\"launched\":2,\"first\":6,\"frontend\":\"rust\"}");
    add_nodes(2, AWARE);
    await_workers(2, "@7");
    CU_ASSERT_EQUAL(send_burst("vllm", BURST), BURST);
    CU_ASSERT_EQUAL(gv_world_stat(&world.workers[0], "rank_refusals"), 0);
    gv_world_end(&world);
}

static void a_lost_rank_is_not_ready_until_it_returns(void)
{
    gv_world_init(&world, 1, ARGS(ENGINE("sglang", "4")));
    add_nodes(2, AWARE);
    await_workers(4, "@3");
    gv_world_control(&world.workers[0], "/_mock/ranks", "{\"lost\":[0]}");
    CU_ASSERT_EQUAL(send_burst("sglang", BURST), BURST);
    for (size_t i = 0; i < world.node_count; i++) {
        GV_AWAIT_THAT(gv_world_healthy(&world.nodes[i]), ==, 3);
        CU_ASSERT(gv_talk_says(world.nodes[i].port, "/grapevine/v1/workers", "lost: its engine"));
    }
    gv_world_control(&world.workers[0], "/_mock/ranks", "{\"lost\":[]}");
    await_workers(4, "@0");
    gv_world_end(&world);
}

static void hold_all_but_rank_0(struct gv_world_worker *engine, bool is_held)
{
    for (int rank = 1; rank < 4; rank++) {
        char json[40];
        (void)snprintf(json, sizeof json, "{\"rank\":%d%s}", rank, is_held ? ",\"full\":true" : "");
        gv_world_control(engine, "/_mock/hold", json);
    }
}

/* Each loss moves the requests that wait at the rank. Two losses are not two engines that a request
 * has made hang, after which it could go to no third. */
static void a_request_passes_any_number_of_lost_ranks(void)
{
    static const char *const losses[] = {"{\"lost\":[3]}", "{\"lost\":[2,3]}",
                                         "{\"lost\":[1,2,3]}"};
    int fds[4 * BURST];
    gv_world_init(&world, 1, ARGS(ENGINE("sglang", "4")));
    struct gv_world_worker *engine = &world.workers[0];
    add_nodes(1, ARGS("--dp-aware", "--policy", "round_robin"));
    await_workers(4, "@3");
    hold_all_but_rank_0(engine, true);
    for (int step = 0; step < 4; step++) {
        if (step > 0) {
            gv_world_control(engine, "/_mock/ranks", losses[step - 1]);
        }
        for (int k = step * BURST; k < (step + 1) * BURST; k++) {
            fds[k] = post(&world.nodes[0], (struct turn){.session = k, .is_stream = k % 3 == 0});
        }
        GV_AWAIT_THAT(gv_world_healthy(&world.nodes[0]), ==, 4 - step);
        gv_test_outlast_ms(2000);
    }
    CU_ASSERT_FALSE_FATAL(gv_process_has_said(&world.nodes[0].process, "request.confined"));
    hold_all_but_rank_0(engine, false); /* The engine has put some retries there by itself. */
    for (int k = 0; k < 4 * BURST; k++) {
        CU_ASSERT(is_served(fds[k]));
    }
    gv_world_end(&world);
}

/* The other rank responds all the time, and two requests come each second. */
static void a_frozen_rank_of_two_is_ejected_under_steady_traffic(void)
{
    enum {
        SENT = 100
    };
    for (int i = 0; i < 4; i++) {
        gv_world_init(&world, 1, ARGS(ENGINE("sglang", "2")));
        add_nodes(1, i < 2 ? AWARE : ARGS("--dp-aware", "--policy", "round_robin"));
        await_workers(2, "@1");
        gv_world_control(&world.workers[0], "/_mock/hold",
                         i % 2 == 0 ? "{\"rank\":0,\"frozen\":true}"
                                    : "{\"rank\":1,\"frozen\":true}");
        int fds[SENT];
        for (int k = 0; k < SENT; k++) {
            fds[k] = post(&world.nodes[0], (struct turn){.session = k, .is_stream = k % 4 < 2});
            gv_test_outlast_ms(500);
        }
        CU_ASSERT_EQUAL_FATAL(gv_world_healthy(&world.nodes[0]), 1);
        for (int k = 0; k < SENT; k++) {
            CU_ASSERT(is_served(fds[k]));
        }
        gv_world_end(&world);
    }
}

static void add_over_api(const char *suffix, const char *members)
{
    char body[200];
    (void)snprintf(body, sizeof body, "{\"url\":\"%s%s\"%s}", world.workers[0].url, suffix,
                   members);
    CU_ASSERT_EQUAL(gv_talk_status(world.nodes[0].port, "POST", "/workers", JSON, body), 202);
}

static void start_unlisted(const char *const *engine_flags, int nodes)
{
    gv_world_init(&world, 0, engine_flags);
    add_nodes(nodes, AWARE);
    gv_world_control(gv_world_add_worker(&world, "regular"), "/_mock/ranks", "{\"launched\":2}");
    world.worker_count = 0; /* so that a node that restarts does not list it */
}

static void end_unlisted(void)
{
    world.worker_count = 1;
    gv_world_end(&world);
}

static void an_added_engine_keeps_its_key_and_its_removed_rank(void)
{
    start_unlisted(ARGS(ENGINE("sglang", "4")), 2);
    add_over_api("", ",\"api_key\":\"own-key\"");
    await_workers(2, "@1");
    char url[80];
    (void)snprintf(url, sizeof url, "%s@1", world.workers[0].url);
    CU_ASSERT_EQUAL(gv_world_remove_worker(&world.nodes[1], url), 202);
    await_workers(1, "@0");
    gv_world_control(&world.workers[0], "/_mock/ranks", "{\"size\":3}");
    await_workers(2, "@2");
    gv_test_outlast_ms(25000);
    CU_ASSERT_FALSE(lists(&world.nodes[0], "@1"));
    (void)snprintf(url, sizeof url, "%s@0", world.workers[0].url);
    CU_ASSERT_EQUAL(gv_world_remove_worker(&world.nodes[1], url), 202);
    await_workers(1, "@2");
    CU_ASSERT_EQUAL(rank_for(&world.nodes[0], (struct turn){.session = 0}), 2);
    CU_ASSERT(gv_world_was_sent(&world.workers[0], "Bearer own-key"));
    end_unlisted();
}

static void an_added_engine_is_joined_but_not_ranks_that_were_given(void)
{
    for (int i = 0; i < 2; i++) {
        start_unlisted(ARGS(ENGINE("vllm", "4")), 2);
        add_over_api(i == 0 ? "" : "@1", "");
        gv_test_outlast_ms(25000);
        await_workers(i == 0 ? 2 : 1, "@1");
        restart(&world.nodes[0], nullptr);
        restart(&world.nodes[1], nullptr);
        gv_test_outlast_ms(10000);
        await_workers(1, i == 0 ? "" : "@1");
        end_unlisted();
    }
}

GV_COARSE_VIRTUAL_SUITE("integration/rank_workers",
                        GV_CASE(the_engine_is_one_worker_again_once_no_node_has_the_option),
                        GV_CASE(workers_follow_an_engine_that_scales_or_restarts_with_other_ranks),
                        GV_CASE(workers_are_named_as_the_frontend_counts_its_ranks),
                        GV_CASE(a_lost_rank_is_not_ready_until_it_returns),
                        GV_CASE(a_request_passes_any_number_of_lost_ranks),
                        GV_CASE(a_frozen_rank_of_two_is_ejected_under_steady_traffic),
                        GV_CASE(an_added_engine_keeps_its_key_and_its_removed_rank),
                        GV_CASE(an_added_engine_is_joined_but_not_ranks_that_were_given))
