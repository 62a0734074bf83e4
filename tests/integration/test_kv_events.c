/*
 * test_kv_events.c - engines that publish KV cache events, and routers that follow them: what an
 * engine drops is forgotten on all nodes, whatever happens to listeners, events and engines.
 *
 * An engine here has room for 256 blocks of 16 tokens, and says that it has fifty times as much. So
 * only its events can tell that prompts were dropped.
 */
#include "grapevine/net/loop.h"
#include "support/harness.h"

#define NODES        3
#define PROMPT_BYTES 900 /* 13 or 14 blocks of the engine with the answer, 4 of the tries */
#define TRIE_BLOCKS  4
#define WORKERS      "/grapevine/v1/workers"
#define BY_EVENTS    "\"capacity_source\":\"events\""

static const char *const small_flags[] = {
    "--capacity-tokens", "4096", "--kv-tokens", "4096", "--told-tokens", "200000",
    "--kv-events",       "0",    NULL};

/* The nodes do not know of the engine yet. Otherwise its listener would change as they join. */
static struct gv_world_worker *start_programs(const char *const *worker_flags)
{
    for (int i = 0; i < NODES; i++) {
        gv_world_add_node(&world, NULL);
    }
    CU_ASSERT_TRUE_FATAL(gv_world_await_members(&world, NODES));
    world.worker_flags = worker_flags;
    return gv_world_add_worker(&world, "regular");
}

static void register_worker(const char *body)
{
    CU_ASSERT_EQUAL(gv_talk_status(world.nodes[0].port, "POST", "/workers", NULL, body), 202);
    CU_ASSERT_TRUE_FATAL(gv_world_await_ready(&world));
}

static void start(const char *const *worker_flags)
{
    char body[300];
    snprintf(body, sizeof body, "{\"url\":\"%s\"}", start_programs(worker_flags)->url);
    register_worker(body);
}

static long of_worker(size_t node, const char *name)
{
    return gv_world_number(&world.nodes[node], WORKERS, world.workers[0].url, name);
}

static bool is_running(size_t node)
{
    return world.nodes[node].process.pid > 0;
}

/* The node that listens to the engine and has heard it; NODES: none. */
static size_t find_listener(void)
{
    for (size_t i = 0; i < world.node_count; i++) {
        if (is_running(i) && of_worker(i, "device_tokens") >= 0) {
            return i;
        }
    }
    return NODES;
}

/* Stamps are seconds, so prompts of different ages are sent in different ones. time() will not do:
 * it lags behind the routers' clock by a tick of the kernel. */
static void await_next_second(void)
{
    uint64_t now_s = gv_clock_wall_ms() / 1000;
    while (gv_clock_wall_ms() / 1000 <= now_s) {
        usleep(20000);
    }
}

static void chat(int from, int count)
{
    for (int i = from; i < from + count; i++) {
        char prompt[PROMPT_BYTES];
        size_t node = (size_t)i % world.node_count;
        gv_world_prompt(prompt, sizeof prompt, i);
        node = is_running(node) ? node : (node + 1) % world.node_count;
        CU_ASSERT_EQUAL(gv_world_chat(&world.nodes[node], prompt, NULL, 0), 200);
    }
}

/* All nodes think that the engine has so many prompts. */
static bool has_prompts(long least, long most)
{
    bool agrees = true;
    for (size_t i = 0; i < world.node_count; i++) {
        if (is_running(i)) {
            long blocks = of_worker(i, "blocks");
            agrees = agrees && blocks >= least * TRIE_BLOCKS && blocks <= most * TRIE_BLOCKS;
        }
    }
    return agrees;
}

static bool await_prompts(long least, long most)
{
    bool agrees;
    GV_POLL(agrees, has_prompts(least, most));
    for (size_t i = 0; !agrees && i < world.node_count; i++) {
        struct gv_reply reply = gv_talk_ask(world.nodes[i].port, "GET", WORKERS, NULL, NULL);
        printf("%s has %s\n", world.nodes[i].name, reply.body);
    }
    return agrees;
}

/* Send 12 old and then 16 new prompts, of which 19.6 fit. The prompts of one second stay if most of
 * them are cached. So the old ones all go, unless a second begins before one of the last seven. */
static void expect_that_old_prompts_are_forgotten(int seed)
{
    chat(seed, 12);
    await_next_second();
    await_next_second();
    chat(seed + 12, 16);
    CU_ASSERT_TRUE(await_prompts(16, 16 + 7));
}

/* Have all nodes this text in their list of workers? */
static bool all_show(const char *text)
{
    bool all = true;
    for (size_t i = 0; i < world.node_count; i++) {
        if (is_running(i)) {
            all = all && gv_talk_says(world.nodes[i].port, WORKERS, text);
        }
    }
    return all;
}

static void what_an_engine_drops_is_forgotten_on_all_nodes(void)
{
    start(small_flags);
    GV_ASSERT_THAT(of_worker(0, "capacity_blocks"), >, 1000);
    expect_that_old_prompts_are_forgotten(0);
    GV_AWAIT(all_show(BY_EVENTS));
    CU_ASSERT_TRUE(gv_world_await_agreement(&world));
    gv_world_end(&world);
}

static void another_node_listens_when_the_listener_is_killed(void)
{
    start(small_flags);
    chat(100, 3);
    size_t listener;
    GV_AWAIT_THAT((listener = find_listener()), <, NODES);
    gv_process_kill(&world.nodes[listener].process);
    GV_AWAIT_THAT(find_listener(), <, NODES);
    CU_ASSERT_NOT_EQUAL(find_listener(), listener);
    await_next_second();
    expect_that_old_prompts_are_forgotten(0);
    CU_ASSERT_TRUE(gv_world_restart_node(&world, &world.nodes[listener], NULL));
    CU_ASSERT_TRUE(gv_world_await_agreement(&world));
    gv_world_end(&world);
}

/* Lose a batch: that of this prompt, or one of earlier prompts that was still to be published. */
static void lose(int seed, const char *body)
{
    gv_world_control(&world.workers[0], "/_mock/lose-events", body);
    long published = gv_world_stat(&world.workers[0], "kv_event_batches");
    chat(seed, 1);
    GV_AWAIT_THAT(gv_world_stat(&world.workers[0], "kv_event_batches"), >, published);
}

static void lost_events_are_had_again(void)
{
    start(small_flags);
    chat(100, 3);
    GV_AWAIT_THAT(find_listener(), <, NODES);
    await_next_second();
    lose(110, "{\"count\":1}");
    expect_that_old_prompts_are_forgotten(0);
    CU_ASSERT_TRUE(gv_world_await_agreement(&world));
    gv_world_end(&world);
}

/* Until the listener knows the engine's blocks again, nothing is evicted by events. */
static void after_a_gap_that_stays_the_nodes_still_agree(void)
{
    start(small_flags);
    chat(100, 3);
    GV_AWAIT_THAT(find_listener(), <, NODES);
    lose(110, "{\"count\":1,\"replay\":false}");
    chat(111, 1);
    GV_AWAIT(all_show("earlier KV cache events are missing"));
    chat(200, 30);
    await_next_second();
    CU_ASSERT_TRUE(gv_world_await_agreement(&world));
    expect_that_old_prompts_are_forgotten(0);
    CU_ASSERT_TRUE(gv_world_await_agreement(&world));
    gv_world_end(&world);
}

/* The listener has heard of so many tokens. */
static bool has_heard_tokens(long least, long most)
{
    size_t listener = find_listener();
    long tokens = listener < NODES ? of_worker(listener, "device_tokens") : -1;
    return tokens >= least && tokens <= most;
}

static void an_engine_that_restarts_is_known_to_be_empty(void)
{
    start(small_flags);
    chat(100, 6);
    GV_AWAIT(has_heard_tokens(1000, 4096));
    gv_world_control(&world.workers[0], "/_mock/restart", "");
    chat(200, 1); /* its first events */
    GV_AWAIT(has_heard_tokens(1, 300));
    CU_ASSERT_TRUE(await_prompts(0, 1));
    await_next_second(); /* stamps may be a second ahead after a watermark */
    await_next_second();
    expect_that_old_prompts_are_forgotten(0);
    CU_ASSERT_TRUE(gv_world_await_agreement(&world));
    gv_world_end(&world);
}

/* Without events, only a probe tells of the restart, on each node at another time. */
static void a_late_probe_keeps_what_came_after_a_restart(void)
{
    char line[300];
    struct gv_world_node *node = gv_world_start(&world, 1, ARGS("--health-check-interval-secs=8"));
    chat(100, 3);
    gv_world_control(&world.workers[0], "/_mock/restart", "");
    await_next_second();
    await_next_second();
    chat(0, 6);
    CU_ASSERT_TRUE(gv_process_await(&node->process, "worker.forgotten", line, sizeof line));
    CU_ASSERT_EQUAL(of_worker(0, "blocks"), 6 * TRIE_BLOCKS);
    gv_world_end(&world);
}

static void a_cleared_cache_is_known_to_be_empty(void)
{
    start(small_flags);
    chat(100, 6);
    GV_AWAIT(all_show(BY_EVENTS));
    gv_world_control(&world.workers[0], "/flush_cache", "");
    CU_ASSERT_TRUE(await_prompts(0, 0));
    GV_AWAIT(all_show("; emptied "));
    gv_world_end(&world);
}

/* Start an engine that does not tell its ports, and nodes that learn of it from the
 * operator: the worker's URL ends with `rank`, and its label has ports that are `lower` by so much.
 */
static void start_with_label(const char *rank, long lower)
{
    static const char *const flags[] = {"--capacity-tokens",
                                        "4096",
                                        "--kv-tokens",
                                        "4096",
                                        "--told-tokens",
                                        "200000",
                                        "--kv-events",
                                        "0",
                                        "--kind",
                                        "openai",
                                        NULL};
    char body[300];
    struct gv_world_worker *worker = start_programs(flags);
    snprintf(body, sizeof body, "{\"url\":\"%s%s\",\"labels\":{\"kv_events\":\"%ld/%ld\"}}",
             worker->url, rank, gv_world_stat(worker, "kv_events_port") - lower,
             gv_world_stat(worker, "kv_replay_port") - lower);
    register_worker(body);
}

static void the_port_of_a_worker_can_be_given_with_it(void)
{
    start_with_label("", 0);
    expect_that_old_prompts_are_forgotten(0);
    gv_world_end(&world);
}

/* The label has the ports of rank 0; those of rank 1 are one higher. */
static void each_rank_is_heard_on_a_port_of_its_own(void)
{
    start_with_label("@1", 1);
    expect_that_old_prompts_are_forgotten(0);
    GV_AWAIT(all_show(BY_EVENTS));
    gv_world_end(&world);
}

/* The device has room for 19 prompts, the host for all. The engine tells its ports as vLLM does. */
static void prompts_in_the_memory_of_the_host_stay_known(void)
{
    start(ARGS("--capacity-tokens=4096", "--host-tokens=16384", "--kind=vllm", "--kv-events=0"));
    chat(0, 30);
    GV_AWAIT(all_show("\"tier\":\"host\""));
    GV_AWAIT(all_show(BY_EVENTS));
    CU_ASSERT_TRUE(await_prompts(30, 30));
    gv_world_end(&world);
}

static void a_host_tier_that_sglang_tells_is_known_without_events(void)
{
    start(ARGS("--capacity-tokens=4096", "--host-tokens=16384"));
    GV_AWAIT(all_show("\"tier\":\"host\",\"load_cost\":0.125,\"size_blocks\":192"));
    CU_ASSERT_EQUAL(of_worker(0, "capacity_tokens"), 4096);
    gv_world_end(&world);
}

/* `value` is JSON. Returns the status. */
static int set_label(const char *value)
{
    char id[64];
    char path[80];
    char body[80];
    gv_world_worker_id(&world.nodes[0], world.workers[0].url, id);
    snprintf(path, sizeof path, "/workers/%s", id);
    snprintf(body, sizeof body, "{\"labels\":{\"kv_events\":%s}}", value);
    return gv_talk_status(world.nodes[0].port, "PATCH", path, NULL, body);
}

static void a_new_listener_keeps_what_came_after_an_old_flush(void)
{
    start(small_flags);
    gv_world_control(&world.workers[0], "/flush_cache", "");
    GV_AWAIT(all_show(BY_EVENTS));
    CU_ASSERT_EQUAL(set_label("\"tcp://engine:5557\""), 400);
    CU_ASSERT_EQUAL(set_label("\"off\""), 202);
    GV_AWAIT(all_show("\"kv_events_state\":\"none\""));
    for (int i = 0; i < 4; i++) {
        await_next_second(); /* the flush becomes history */
    }
    chat(0, 6);
    CU_ASSERT_EQUAL(set_label("null"), 202);
    GV_AWAIT(all_show(BY_EVENTS));
    CU_ASSERT_TRUE(await_prompts(6, 6));
    gv_world_end(&world);
}

GV_VIRTUAL_SUITE("integration/kv_events", GV_CASE(what_an_engine_drops_is_forgotten_on_all_nodes),
                 GV_CASE(another_node_listens_when_the_listener_is_killed),
                 GV_CASE(lost_events_are_had_again),
                 GV_CASE(after_a_gap_that_stays_the_nodes_still_agree),
                 GV_CASE(an_engine_that_restarts_is_known_to_be_empty),
                 GV_CASE(a_late_probe_keeps_what_came_after_a_restart),
                 GV_CASE(a_cleared_cache_is_known_to_be_empty),
                 GV_CASE(the_port_of_a_worker_can_be_given_with_it),
                 GV_CASE(each_rank_is_heard_on_a_port_of_its_own),
                 GV_CASE(prompts_in_the_memory_of_the_host_stay_known),
                 GV_CASE(a_host_tier_that_sglang_tells_is_known_without_events),
                 GV_CASE(a_new_listener_keeps_what_came_after_an_old_flush))
