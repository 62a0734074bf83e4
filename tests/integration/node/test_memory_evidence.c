/* test_memory_evidence.c - requests wait for memory only if that prevents misses. The engines are
 * vLLM with its default flags, so only their counters tell of hits. */
#include "support/harness.h"

#define VLLM         "--kind", "vllm", "--speed", "1", "--prefill-tps", "20000"
#define SESSIONS_MAX 40
#define PROMPT_MAX   100000
#define PLAYED_MAX_S 400 /* ends a case whose goal is never reached */
#define GROWTH_BYTES 200
#define MEMORY_HOLDS "gv_queue_holds_total{class=\"default\",reason=\"memory\"} "
#define WORKING_SET                                                                                \
    "gv_model_demand_engines{pool=\"regular\",model=\"mock-model\",part=\"working_set\"} "

/* Each session awaits its response, pauses, and sends a longer prompt to the next node. */
static struct {
    size_t count, first_bytes;
    uint64_t pause_ms, played_s;
    struct session {
        int fd; /* -1 during a pause */
        size_t turn;
        uint64_t due_ms;
    } each[SESSIONS_MAX];
} sessions;

static void begin_sessions(size_t count, size_t first_tokens, uint64_t pause_ms)
{
    sessions.played_s = 0;
    sessions.count = count;
    sessions.first_bytes = 4 * first_tokens;
    sessions.pause_ms = pause_ms;
    for (size_t i = 0; i < count; i++) {
        sessions.each[i] =
            (struct session){.fd = -1, .due_ms = gv_test_now_ms() + i * pause_ms / count};
    }
}

static int send_turn(size_t index, size_t turn)
{
    static char prompt[PROMPT_MAX];
    /* The sizes differ, so that prompts end anywhere in an engine's block. */
    size_t bytes = sessions.first_bytes + (index + turn) * GROWTH_BYTES;
    gv_world_prompt(prompt, bytes < PROMPT_MAX ? bytes : PROMPT_MAX, (int)index);
    return gv_world_send_chat(&world.nodes[(index + turn) % world.node_count], prompt, true);
}

static void play_a_second(void)
{
    CU_ASSERT_FATAL(++sessions.played_s <= PLAYED_MAX_S);
    for (uint64_t end_ms = gv_test_now_ms() + 1000; gv_test_now_ms() < end_ms; gv_test_pause()) {
        for (size_t i = 0; i < sessions.count; i++) {
            struct session *session = &sessions.each[i];
            if (session->fd < 0 && gv_test_now_ms() >= session->due_ms) {
                session->fd = send_turn(i, session->turn++);
            } else if (session->fd >= 0 && gv_talk_count_arrived(session->fd, "[DONE]") > 0) {
                CU_ASSERT(gv_talk_finish(session->fd).whole);
                session->fd = -1;
                session->due_ms = gv_test_now_ms() + sessions.pause_ms;
            }
        }
    }
}

static double sum_over_nodes(const char *series)
{
    double sum = 0;
    for (size_t i = 0; i < world.node_count; i++) {
        sum += gv_talk_number(world.nodes[i].metrics_port, "/metrics", series, 0);
    }
    return sum;
}

static size_t fewest_turns(void)
{
    size_t fewest = SIZE_MAX;
    for (size_t i = 0; i < sessions.count; i++) {
        fewest = sessions.each[i].turn < fewest ? sessions.each[i].turn : fewest;
    }
    return fewest;
}

static void end_sessions(void)
{
    for (size_t i = 0; i < sessions.count; i++) {
        if (sessions.each[i].fd >= 0) {
            close(sessions.each[i].fd);
        }
    }
    gv_world_end(&world);
}

static void partial_blocks_that_every_turn_recomputes_are_not_taken_for_evictions(void)
{
    struct gv_world_node *node = gv_world_start_with(
        &world, 2, ARGS(VLLM, "--block-tokens", "2096", "--capacity-tokens", "2000000"), NULL);
    begin_sessions(40, 1500, 500);
    while (fewest_turns() < 25) {
        play_a_second();
    }
    CU_ASSERT(sum_over_nodes(MEMORY_HOLDS) == 0);
    for (size_t i = 0; i < world.worker_count; i++) {
        char series[160];
        (void)snprintf(series, sizeof series, "gv_worker_working_set_limit_ratio{worker=\"%s\"} ",
                       world.workers[i].url);
        CU_ASSERT(sum_over_nodes(series) >= 0.8);
        CU_ASSERT(gv_world_number(node, "/grapevine/v1/workers", world.workers[i].url, "trust") ==
                  1);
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
    CU_ASSERT(sum_over_nodes(MEMORY_HOLDS) == 0);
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
        CU_ASSERT_PTR_NOT_NULL(strstr(line, world.workers[0].url));
        CU_ASSERT_PTR_NOT_NULL(strstr(line, "queueing did not reduce the cache misses"));
    }
    play_a_second(); /* the queue empties */
    double holds = sum_over_nodes(MEMORY_HOLDS);
    long requests = gv_world_sum(&world, "requests");
    CU_ASSERT(holds > 0);
    while (gv_world_sum(&world, "requests") < requests + 2 * (long)sessions.count) {
        play_a_second();
    }
    CU_ASSERT(sum_over_nodes(MEMORY_HOLDS) == holds);
    end_sessions();
}

GV_VIRTUAL_SUITE(
    "integration/memory_evidence",
    GV_CASE(partial_blocks_that_every_turn_recomputes_are_not_taken_for_evictions),
    GV_CASE(sessions_that_fit_a_store_of_unknown_size_neither_wait_nor_ask_for_engines),
    GV_CASE(all_nodes_back_off_from_an_engine_that_misses_under_any_limit))
