/*
 * test_rolling.c - changes of a cluster under load: nodes are restarted one after the other, a
 * node is killed, a worker is removed.
 */
#include "support/harness.h"
#include "support/traffic.h"

#include <limits.h>

static const char *const at_work[] = {"--speed", "6", NULL}; /* requests overlap */

/* The share of prompt tokens since the last call that the engines had cached. */
struct meter {
    struct gv_world *world;
    long prompt, cached;
};

static double hit_rate(struct meter *meter)
{
    long prompt = gv_world_sum(meter->world, "prompt_tokens");
    long cached = gv_world_sum(meter->world, "cached_tokens");
    double rate = (double)(cached - meter->cached) / (double)(prompt - meter->prompt);
    meter->prompt = prompt;
    meter->cached = cached;
    return rate;
}

static void a_rolling_restart_under_load_loses_no_request_and_no_trie(void)
{
    struct gv_test_traffic traffic;
    gv_world_start_three(&world, 3, at_work);
    gv_traffic_start(&traffic, &world, 0, 5L * GV_TRAFFIC_WINDOW);
    long next = gv_traffic_await(&traffic);
    CU_ASSERT_EQUAL(traffic.lost, 0);
    struct meter meter = {.world = &world};
    double before = hit_rate(&meter);

    long first = next;
    gv_traffic_start(&traffic, &world, first, LONG_MAX);
    for (size_t i = 0; i < world.node_count; i++) {
        struct gv_world_node *node = &world.nodes[i];
        CU_ASSERT_TRUE(
            gv_traffic_await_answered(&traffic, traffic.answered + GV_TRAFFIC_CONVERSATIONS));
        CU_ASSERT_EQUAL(gv_process_stop(&node->process), 0);
        CU_ASSERT_TRUE(
            gv_traffic_await_answered(&traffic, traffic.answered + GV_TRAFFIC_CONVERSATIONS));
        CU_ASSERT_TRUE_FATAL(gv_world_restart_node(&world, node, NULL));
        GV_AWAIT(gv_world_node_is_ready(node));
    }
    gv_traffic_finish(&traffic, first + 5L * GV_TRAFFIC_WINDOW);
    next = gv_traffic_await(&traffic);
    double during = hit_rate(&meter);
    printf(
        "(%ld requests, went elsewhere %ld times, lost %ld; hit rate %.4f before, %.4f meanwhile) ",
        next - first, traffic.failovers, traffic.lost, before, during);
    CU_ASSERT_EQUAL(traffic.lost, 0);
    CU_ASSERT_EQUAL(traffic.answered, next - first);
    CU_ASSERT_EQUAL(gv_world_sum(&world, "requests"), next); /* no request was sent twice */
    CU_ASSERT_EQUAL(gv_world_sum(&world, "finished"), next);
    GV_ASSERT_THAT(before, >, 0.6);
    GV_ASSERT_THAT(during, >=, 0.95 * before);
    CU_ASSERT_TRUE(gv_world_await_idle(&world));
    CU_ASSERT_TRUE(gv_world_await_agreement(&world));
    gv_world_end(&world);
}

static void a_killed_node_loses_only_its_requests_in_flight(void)
{
    struct gv_test_traffic traffic;
    gv_world_start_three(&world, 3, at_work);
    gv_traffic_start(&traffic, &world, 0, LONG_MAX);
    CU_ASSERT_TRUE(gv_traffic_await_answered(&traffic, GV_TRAFFIC_WINDOW));
    atomic_store(&traffic.stopping_node, 2);
    gv_process_kill(&world.nodes[2].process);
    atomic_store(&traffic.has_stopped, true);
    CU_ASSERT_TRUE(gv_traffic_await_answered(&traffic, traffic.answered + GV_TRAFFIC_WINDOW));
    gv_traffic_finish(&traffic, 0);
    long sent = gv_traffic_await(&traffic);
    printf("(%ld requests, %ld lost) ", sent, traffic.lost);
    GV_ASSERT_THAT(traffic.lost, <=, GV_TRAFFIC_CLIENTS);
    CU_ASSERT_EQUAL(traffic.unexpected_losses, 0);
    CU_ASSERT_EQUAL(traffic.answered + traffic.lost, sent);
    CU_ASSERT_TRUE(gv_world_await_members(&world, 2));
    CU_ASSERT_TRUE(gv_world_await_idle(&world)); /* the load that it had reported is removed */
    gv_world_end(&world);
}

/* No node has the worker any more. */
static bool is_unknown_everywhere(const char *url)
{
    bool unknown = true;
    for (size_t i = 0; i < world.node_count; i++) {
        char id[64];
        gv_world_worker_id(&world.nodes[i], url, id);
        unknown = unknown && id[0] == '\0';
    }
    return unknown;
}

static void a_removed_worker_gets_no_new_requests_and_finishes_the_others(void)
{
    struct gv_test_traffic traffic;
    gv_world_start_three(&world, 3, at_work);
    struct gv_world_worker *removed = &world.workers[1];
    gv_traffic_start(&traffic, &world, 0, LONG_MAX);
    traffic.removed_worker = removed->url; /* read only after removed_at was set */
    CU_ASSERT_TRUE(gv_traffic_await_answered(&traffic, GV_TRAFFIC_WINDOW));
    CU_ASSERT_EQUAL(gv_world_remove_worker(&world.nodes[0], removed->url), 202);
    atomic_store(&traffic.removed_at, 0);
    GV_AWAIT(is_unknown_everywhere(removed->url));
    atomic_store(&traffic.removed_at, GV_TRAFFIC_ANY_NODE);
    CU_ASSERT_TRUE(gv_traffic_await_answered(&traffic, traffic.answered + GV_TRAFFIC_WINDOW));
    gv_traffic_finish(&traffic, 0);
    long sent = gv_traffic_await(&traffic);
    CU_ASSERT_EQUAL(traffic.removed_worker_requests, 0);
    CU_ASSERT_EQUAL(traffic.lost, 0);
    CU_ASSERT_EQUAL(traffic.answered, sent);
    GV_ASSERT_THAT(gv_world_stat(removed, "requests"), >, 0);
    CU_ASSERT_EQUAL(gv_world_stat(removed, "finished"), gv_world_stat(removed, "requests"));
    CU_ASSERT_EQUAL(gv_world_sum(&world, "requests"), sent);
    gv_world_end(&world);
}

GV_SUITE("integration/rolling", GV_CASE(a_rolling_restart_under_load_loses_no_request_and_no_trie),
         GV_CASE(a_killed_node_loses_only_its_requests_in_flight),
         GV_CASE(a_removed_worker_gets_no_new_requests_and_finishes_the_others))
