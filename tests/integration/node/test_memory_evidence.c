/* test_memory_evidence.c - requests wait for memory only if that prevents misses. The engines are
 * vLLM with its default flags, so only their counters tell of hits. */
#include "integration/node/sessions_fixture.h"

#define VLLM         "--kind", "vllm", "--speed", "1", "--prefill-tps", "20000"
#define MEMORY_HOLDS "gv_queue_holds_total{class=\"default\",reason=\"memory\"} "
#define WORKING_SET                                                                                \
    "gv_model_demand_engines{pool=\"regular\",model=\"mock-model\",part=\"working_set\"} "

static void partial_blocks_that_every_turn_recomputes_are_not_taken_for_evictions(void)
{
    struct gv_world_node *node = gv_world_start_with(
        &world, 2, ARGS(VLLM, "--block-tokens", "2096", "--capacity-tokens", "2000000"), NULL);
    begin_sessions(40, 1500, 500);
    while (fewest_turns() < 25) {
        play_a_second();
    }
    CU_ASSERT_EQUAL(sum_over_nodes(MEMORY_HOLDS), 0);
    for (size_t i = 0; i < world.worker_count; i++) {
        char series[160];
        (void)snprintf(series, sizeof series, "gv_worker_working_set_limit_ratio{worker=\"%s\"} ",
                       world.workers[i].url);
        GV_ASSERT_THAT(sum_over_nodes(series), >=, 0.8);
        CU_ASSERT_EQUAL(
            gv_world_number(node, "/grapevine/v1/workers", world.workers[i].url, "trust"), 1);
    }
    end_sessions();
}

static void sessions_that_fit_a_store_of_unknown_size_neither_wait_nor_ask_for_engines(void)
{
    struct gv_world_node *node =
        gv_world_start_with(&world, 1,
                            ARGS(VLLM, "--profile", "external-store", "--capacity-tokens", "120000",
                                 "--load-tps", "400000"),
                            NULL);
    begin_sessions(24, 14000, 2000);
    /* The first prompts saturate the engine, and the store shows only when they return. */
    while (fewest_turns() < 10 || sum_over_nodes(WORKING_SET) > 1 ||
           gv_world_has_metric(node, "gv_model_saturated{")) {
        play_a_second();
        CU_ASSERT(!gv_world_has_metric(node, "cause=\"cache_misses\""));
    }
    CU_ASSERT_EQUAL(sum_over_nodes(MEMORY_HOLDS), 0);
    CU_ASSERT(gv_world_has_metric(node, WORKING_SET));
    end_sessions();
}

static void all_nodes_back_off_from_an_engine_that_misses_under_any_limit(void)
{
    gv_world_start_three(&world, 1, ARGS(VLLM, "--kv-tokens", "120000", "--capacity-tokens", "16"));
    begin_sessions(12, 14000, 200);
    while (!gv_process_has_said(&world.nodes[0].process, "admission.backoff")) {
        play_a_second();
    }
    for (size_t i = 0; i < world.node_count; i++) {
        char line[512] = "";
        CU_ASSERT(
            gv_process_await(&world.nodes[i].process, "admission.backoff", line, sizeof line));
        GV_ASSERT_CONTAINS(line, world.workers[0].url);
        GV_ASSERT_CONTAINS(line, "queueing did not reduce the cache misses");
    }
    play_a_second(); /* the queue empties */
    double holds = sum_over_nodes(MEMORY_HOLDS);
    long requests = gv_world_sum(&world, "requests");
    GV_ASSERT_THAT(holds, >, 0);
    while (gv_world_sum(&world, "requests") < requests + 2 * (long)sessions.count) {
        play_a_second();
    }
    CU_ASSERT_EQUAL(sum_over_nodes(MEMORY_HOLDS), holds);
    end_sessions();
}

GV_VIRTUAL_SUITE(
    "integration/memory_evidence",
    GV_CASE(partial_blocks_that_every_turn_recomputes_are_not_taken_for_evictions),
    GV_CASE(sessions_that_fit_a_store_of_unknown_size_neither_wait_nor_ask_for_engines),
    GV_CASE(all_nodes_back_off_from_an_engine_that_misses_under_any_limit))
