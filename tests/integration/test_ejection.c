/*
 * test_ejection.c - a stalled worker loses the requests that something else can serve, and keeps
 * the others. All timeouts have their defaults.
 */
#include "integration/outlier_fixture.h"

#define OVERVIEW "/grapevine/v1/overview"
#define BURST    8 /* more requests than panic mode lets through */

static const struct shape brief = {900, 2, true};

/* A frozen engine passes probes, and a silent one responds to nothing. */
static void set_stalled(struct gv_world_worker *worker, bool is_silent, bool is_on)
{
    if (is_silent) {
        gv_process_signal(&worker->process, is_on ? SIGSTOP : SIGCONT);
    } else {
        set_speed(worker, is_on ? 0 : 100);
    }
}

static int post_for(const struct gv_world_node *node, const char *model)
{
    char body[128];
    (void)snprintf(body, sizeof body, "{\"model\":\"%s\",\"prompt\":\"Hi\",\"max_tokens\":2}",
                   model);
    return gv_talk_post_with(node->port, "/v1/completions", "Connection: close\r\n", body);
}

static void post_burst(int fds[BURST])
{
    for (size_t i = 0; i < BURST; i++) {
        fds[i] = post(world.nodes[i % world.node_count].port, brief);
    }
}

static void expect_burst(const int fds[BURST])
{
    for (int i = 0; i < BURST; i++) {
        expect_whole(fds[i]);
    }
}

static void either_side_of_a_model_takes_the_traffic_of_the_frozen_one(void)
{
    for (int i = 0; i < 6; i++) {
        gv_world_init(&world, 1,
                      FLAGS(TIMED(i < 3 ? "vllm" : "sglang"), "--pd-timeout-ms", "300000"));
        gv_world_add_worker(&world, "prefill");
        gv_world_add_worker(&world, "decode");
        gv_world_add_cluster(&world, 2, NULL);
        struct gv_world_worker *sick = &world.workers[i % 3];
        int early[BURST];
        int late[BURST];
        set_speed(sick, 0);
        post_burst(early);
        gv_test_outlast_ms(30000);
        long count = gv_world_stat(sick, "requests");
        CU_ASSERT_EQUAL_FATAL(gv_world_healthy(&world.nodes[0]), 2);
        CU_ASSERT_EQUAL_FATAL(gv_world_healthy(&world.nodes[1]), 2);
        post_burst(late);
        expect_burst(late);
        expect_burst(early);
        CU_ASSERT_EQUAL(gv_world_stat(sick, "requests"), count);
        end_with_blame_for(sick);
    }
}

static void a_fallback_takes_the_traffic_of_a_frozen_model_while_it_can(void)
{
    gv_world_init(&world, 1, FLAGS(TIMED("vllm")));
    world.worker_flags = FLAGS(TIMED("vllm"), "--model", "spare");
    struct gv_world_worker *spare = gv_world_add_worker(&world, "regular");
    struct gv_world_node *node =
        gv_world_add_ready_node(&world, FLAGS("--model-fallback", "mock-model=spare"));
    set_speed(&world.workers[0], 0);
    int first = post(node->port, brief);
    gv_test_outlast_ms(30000);
    expect_whole(post(node->port, brief));
    CU_ASSERT_EQUAL(gv_world_stat(&world.workers[0], "requests"), 1);
    expect_whole(first);
    gv_process_kill(&spare->process);
    int last = post(node->port, brief);
    gv_test_outlast_ms(5000);
    set_speed(&world.workers[0], 100);
    expect_whole(last);
    gv_world_end(&world);
}

static void an_ejected_worker_keeps_the_model_that_no_other_has(void)
{
    for (int is_silent = 0; is_silent < 2; is_silent++) {
        gv_world_init(&world, 1, FLAGS(TIMED("vllm")));
        world.worker_flags = FLAGS(TIMED("vllm"), "--model", "mock-model,adapter");
        struct gv_world_worker *sick = gv_world_add_worker(&world, "regular");
        struct gv_world_node *node = gv_world_add_ready_node(&world, IN_TURN);
        int kept[BURST];
        int lost[BURST];
        set_stalled(sick, is_silent, true);
        kept[0] = post_for(node, "adapter");
        gv_test_outlast_ms(40000);
        CU_ASSERT_EQUAL(gv_world_healthy(node), 1);
        for (int i = 1; i < BURST; i++) {
            kept[i] = post_for(node, "adapter");
        }
        post_burst(lost);
        expect_burst(lost);
        gv_test_outlast_ms(10000);
        set_stalled(sick, is_silent, false);
        expect_burst(kept);
        CU_ASSERT_EQUAL(gv_world_stat(sick, "requests"), BURST);
        for (int i = 0; i < BURST; i++) { /* it need not be ready again yet */
            kept[i] = post_for(node, "adapter");
        }
        expect_burst(kept);
        gv_world_end(&world);
    }
}

static void requests_wait_for_the_silent_half_of_the_only_pair(void)
{
    for (int i = 0; i < 4; i++) {
        gv_world_init(&world, 0,
                      FLAGS(TIMED(i < 2 ? "vllm" : "sglang"), "--pd-timeout-ms", "300000"));
        gv_world_add_worker(&world, "prefill");
        gv_world_add_worker(&world, "decode");
        gv_world_add_cluster(&world, 2, NULL);
        int early[BURST];
        int late[BURST];
        set_stalled(&world.workers[i % 2], true, true);
        post_burst(early);
        gv_test_outlast_ms(12000);
        CU_ASSERT(gv_talk_says(world.nodes[0].port, WORKERS, "silent for"));
        CU_ASSERT(gv_world_node_is_ready(&world.nodes[0]));
        post_burst(late);
        gv_test_outlast_ms(8000);
        set_stalled(&world.workers[i % 2], true, false);
        expect_burst(early);
        expect_burst(late);
        gv_world_end(&world);
    }
}

/* Without outlier detection, the health checks would have failed after at most 83 s. */
static void a_silent_worker_is_no_last_resort_once_health_checks_find_it_down(void)
{
    for (int is_killed = 0; is_killed < 2; is_killed++) {
        gv_world_init(&world, 0, FLAGS("--pd-timeout-ms", "300000"));
        struct gv_world_worker *sick = gv_world_add_worker(&world, "prefill");
        gv_world_add_worker(&world, "decode");
        struct gv_world_node *node =
            gv_world_add_ready_node(&world, FLAGS("--panic-requests-per-second", "0"));
        set_stalled(sick, true, true);
        int fd = post(node->port, brief);
        gv_test_outlast_ms(is_killed ? 10000 : 83000);
        CU_ASSERT(gv_process_has_said(&node->process, "silent for"));
        CU_ASSERT(gv_world_node_is_ready(node));
        if (is_killed) {
            gv_process_kill(&sick->process);
        }
        gv_test_outlast_ms(15000);
        CU_ASSERT_FALSE(gv_world_node_is_ready(node));
        CU_ASSERT_EQUAL(gv_talk_finish(post(node->port, brief)).status, 503);
        close(fd);
        gv_process_kill(&sick->process);
        gv_world_end(&world);
    }
}

/* Stall the first of two engines until it is ejected. */
static struct gv_world_node *start_ejected(bool is_silent)
{
    struct gv_world_node *node = gv_world_start_with(&world, 2, FLAGS(TIMED("vllm")), IN_TURN);
    int fds[BURST];
    set_stalled(&world.workers[0], is_silent, true);
    post_burst(fds);
    gv_test_outlast_ms(35000);
    expect_burst(fds);
    return node;
}

static void a_refusal_of_the_healthy_worker_sends_nothing_to_the_frozen_one(void)
{
    struct gv_world_node *node = start_ejected(false);
    long count = gv_world_stat(&world.workers[0], "requests");
    gv_world_fault(&world.workers[1], "{\"kind\":\"error\",\"status\":429}");
    expect_whole(post(node->port, brief));
    CU_ASSERT_EQUAL(gv_world_stat(&world.workers[0], "requests"), count);
    gv_world_end(&world);
}

static void a_recovered_engine_is_reported_as_having_stalled(void)
{
    for (int is_silent = 0; is_silent < 2; is_silent++) {
        struct gv_world_node *node = start_ejected(is_silent);
        CU_ASSERT(is_silent || gv_talk_says(node->port, OVERVIEW, "compiling a kernel"));
        set_stalled(&world.workers[0], is_silent, false);
        GV_AWAIT(
            gv_talk_says_both(node->port, OVERVIEW, "stalled_worker", "\"state\":\"healthy\""));
        long seconds = gv_world_number(node, WORKERS, world.workers[0].url, "stalled_s");
        GV_ASSERT_BETWEEN(seconds, 35, 45);
        GV_AWAIT(gv_process_has_said(&node->process, "worker.stalled"));
        CU_ASSERT_FALSE(gv_talk_says(node->port, OVERVIEW, "restart"));
        CU_ASSERT_FALSE(gv_process_has_said(&node->process, "restart it"));
        if (is_silent) {
            gv_test_skip_ms(580000);
            CU_ASSERT(gv_talk_says(node->port, OVERVIEW, "stalled_worker"));
            gv_test_skip_ms(20000);
            gv_test_outlast_ms(1000);
            CU_ASSERT_FALSE(gv_talk_says(node->port, OVERVIEW, "stalled_worker"));
        }
        gv_world_end(&world);
    }
}

static void a_restarted_engine_is_not_reported_as_recovered(void)
{
    for (int is_silent = 0; is_silent < 2; is_silent++) {
        struct gv_world_node *node = start_ejected(is_silent);
        gv_process_kill(&world.workers[0].process);
        gv_test_outlast_ms(3000);
        gv_world_launch_worker(&world.workers[0], FLAGS(TIMED("vllm")));
        CU_ASSERT(gv_world_await_ready(&world));
        gv_test_outlast_ms(1000);
        CU_ASSERT_FALSE(gv_process_has_said(&node->process, "worker.stalled"));
        gv_world_end(&world);
    }
}

/* Only the first node has requests there, so the second one ejects the engine much later. */
static void status_has_one_count_of_ready_workers_while_nodes_disagree(void)
{
    gv_world_init(&world, 2, NULL);
    gv_world_add_cluster(&world, 2,
                         FLAGS("--policy", "round_robin", "--health-failure-threshold", "100"));
    set_stalled(&world.workers[0], true, true);
    expect_whole(post(world.nodes[0].port, brief));
    expect_whole(post(world.nodes[0].port, brief));
    for (int i = 0; i < 2; i++) {
        char endpoint[64];
        struct gv_process status;
        (void)snprintf(endpoint, sizeof endpoint, "--endpoint=http://127.0.0.1:%u",
                       world.nodes[i].port);
        CU_ASSERT_EQUAL(gv_process_run(&status, "status", FLAGS("vinectl", endpoint, "status")),
                        i == 0 ? 1 : 0);
        CU_ASSERT(gv_process_has_said(&status, " 1/2 "));
        CU_ASSERT(gv_process_has_said(&status, "1 of 2 workers"));
        CU_ASSERT_FALSE(gv_process_has_said(&status, "2 of 2 workers"));
    }
    set_stalled(&world.workers[0], true, false);
    gv_world_end(&world);
}

GV_COARSE_VIRTUAL_SUITE("integration/ejection",
                        GV_CASE(status_has_one_count_of_ready_workers_while_nodes_disagree),
                        GV_CASE(either_side_of_a_model_takes_the_traffic_of_the_frozen_one),
                        GV_CASE(a_fallback_takes_the_traffic_of_a_frozen_model_while_it_can),
                        GV_CASE(an_ejected_worker_keeps_the_model_that_no_other_has),
                        GV_CASE(requests_wait_for_the_silent_half_of_the_only_pair),
                        GV_CASE(a_silent_worker_is_no_last_resort_once_health_checks_find_it_down),
                        GV_CASE(a_refusal_of_the_healthy_worker_sends_nothing_to_the_frozen_one),
                        GV_CASE(a_recovered_engine_is_reported_as_having_stalled),
                        GV_CASE(a_restarted_engine_is_not_reported_as_recovered))
