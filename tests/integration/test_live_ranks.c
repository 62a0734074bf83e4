/* test_live_ranks.c - engines whose data-parallel ranks change while they run, or are not numbered
 * from 0. The choice of the nodes must never be worse than that of the engine. */
#include "integration/ranks_fixture.h"

#define ENGINE(kind, ranks) "--kind", kind, "--dp-size", ranks, "--speed", "1"
#define BURST               40
#define WORKERS             "/grapevine/v1/workers"

static struct gv_world_worker *start(const char *kind, const char *ranks, int nodes,
                                     const char *const *flags)
{
    static const char *engine_flags[] = {ENGINE(nullptr, "4"), nullptr};
    engine_flags[1] = kind;
    gv_world_init(&world, 1, engine_flags);
    gv_world_control(&world.workers[0], "/_mock/ranks", ranks);
    gv_world_add_cluster(&world, nodes, flags);
    return &world.workers[0];
}

static bool all_nodes_show(const char *text)
{
    bool shows = true;
    for (size_t i = 0; i < world.node_count; i++) {
        shows = shows && gv_talk_says(world.nodes[i].port, WORKERS, text);
    }
    return shows;
}

/* A burst reaches the first `count` ranks but `lost`, and none of it is refused first. */
static void expect_spread(const char *kind, int count, int lost)
{
    struct gv_world_worker *engine = &world.workers[0];
    gv_world_order(engine, "reset");
    CU_ASSERT_EQUAL(send_burst(kind, BURST), BURST);
    for (int rank = 0; rank < 4; rank++) {
        CU_ASSERT_EQUAL(requests_at(engine, rank) > 0, rank < count && rank != lost);
    }
    CU_ASSERT_EQUAL(gv_world_stat(engine, "rank_refusals"), 0);
}

static void expect_no_open_breaker(void)
{
    for (size_t i = 0; i < world.node_count; i++) {
        CU_ASSERT_FALSE(gv_process_has_said(&world.nodes[i].process, "worker.breaker"));
    }
}

/* The refused attempts are the node's own fault, so they need neither retries nor their budget. */
static void no_request_is_lost_with_a_rank_of_sglang(void)
{
    for (int lost = 0; lost < 4; lost += 3) {
        struct gv_world_worker *engine =
            start("sglang", "{}", 3, lost == 0 ? ARGS("--disable-retries") : nullptr);
        char json[32];
        (void)snprintf(json, sizeof json, "{\"lost\":[%d]}", lost);
        gv_world_control(engine, "/_mock/ranks", json);
        CU_ASSERT_EQUAL(send_burst("sglang", BURST), BURST);
        GV_ASSERT_THAT(gv_world_stat(engine, "rank_refusals"), >, 0);
        GV_AWAIT(all_nodes_show("\"lost\":true"));
        GV_AWAIT(gv_talk_says(world.nodes[0].port, "/grapevine/v1/overview", "lost_rank"));
        expect_spread("sglang", 4, lost);
        gv_world_control(engine, "/_mock/ranks", "{\"lost\":[]}");
        for (size_t i = 0; i < world.node_count; i++) {
            GV_AWAIT(!gv_talk_says(world.nodes[i].port, WORKERS, "\"lost\":true"));
        }
        expect_spread("sglang", 4, -1);
        expect_no_open_breaker();
        gv_world_end(&world);
    }
}

/* A session returns to its rank, so each API meets the loss by itself. The other nodes have sent
 * nothing there. */
static void each_api_finds_a_lost_rank_and_tells_the_other_nodes(void)
{
    struct gv_world_worker *engine = start("sglang", "{}", 3, nullptr);
    for (int i = 0; i < 2 * API_COUNT; i++) {
        struct turn turn = {.api = (enum api)(i / 2), .session = i, .is_stream = i % 2 == 0};
        char json[32];
        (void)snprintf(json, sizeof json, "{\"lost\":[%d]}", rank_for(&world.nodes[0], turn));
        CU_ASSERT(gv_world_await_idle(&world));
        gv_world_control(engine, "/_mock/ranks", json);
        turn.number = 1;
        CU_ASSERT(is_served(post(&world.nodes[0], turn)));
        CU_ASSERT_EQUAL(gv_world_stat(engine, "rank_refusals"), i + 1);
        GV_AWAIT(all_nodes_show("\"lost\":true"));
        gv_world_control(engine, "/_mock/ranks", "{\"lost\":[]}");
        for (size_t k = 0; k < world.node_count; k++) {
            GV_AWAIT(!gv_talk_says(world.nodes[k].port, WORKERS, "\"lost\":true"));
        }
    }
    gv_world_end(&world);
}

static void a_pair_survives_a_lost_rank_on_either_side(void)
{
    for (int side = 0; side < 2; side++) {
        gv_world_init(&world, 0, ARGS(ENGINE("sglang", "4"), "--pd-timeout-ms", "300000"));
        struct gv_world_worker *engines[] = {gv_world_add_worker(&world, "prefill"),
                                             gv_world_add_worker(&world, "decode")};
        gv_world_add_cluster(&world, 1, ARGS("--pd-skip-prefill-tokens", "0"));
        gv_world_control(engines[side], "/_mock/ranks", "{\"lost\":[2]}");
        CU_ASSERT_EQUAL(send_burst("sglang", BURST), BURST);
        GV_AWAIT(all_nodes_show("\"lost\":true"));
        expect_no_open_breaker();
        gv_world_end(&world);
    }
}

/* These aborts look like those for a lost rank. The rank is held, so the node's probe waits too. */
static void requests_that_an_operator_aborts_are_not_sent_again(void)
{
    struct gv_world_worker *engine = start("sglang", "{\"launched\":2}", 1, nullptr);
    int fds[2 * API_COUNT];
    gv_world_control(engine, "/_mock/hold", "{\"rank\":0,\"full\":true}");
    gv_world_control(engine, "/_mock/hold", "{\"rank\":1,\"full\":true}");
    for (int i = 0; i < 2 * API_COUNT; i++) {
        fds[i] =
            post(&world.nodes[0],
                 (struct turn){.api = (enum api)(i / 2), .session = i, .is_stream = i % 2 == 0});
    }
    CU_ASSERT(gv_world_await_stat(engine, "requests", 2L * API_COUNT));
    gv_world_control(engine, "/abort_request", "{\"abort_all\":true}");
    for (int i = 0; i < 2 * API_COUNT; i++) {
        CU_ASSERT_EQUAL(status_of(fds[i]), 200);
    }
    CU_ASSERT_EQUAL(gv_world_stat(engine, "requests"), 2L * API_COUNT);
    CU_ASSERT_FALSE(gv_process_has_said(&world.nodes[0].process, "worker.rank_lost"));
    gv_world_end(&world);
}

/* With `first` 1, some numbers are valid in both ways of counting. */
static void ranks_are_named_as_the_frontend_counts_them(void)
{
    for (int i = 0; i < 4; i++) {
        int first = i < 2 ? 4 : 1;
        bool is_rust = i % 2 == 0;
        char json[96];
        (void)snprintf(json, sizeof json, "{\"launched\":3,\"first\":%d,\"frontend\":\"%s\"}",
                       first, is_rust ? "rust" : "python");
        start("vllm", json, 2, ARGS("--decision-headers"));
        CU_ASSERT_EQUAL(send_burst("vllm", BURST), BURST);
        (void)snprintf(json, sizeof json, "\"ranks\":[{\"dp_rank\":%d,", is_rust ? first : 0);
        GV_AWAIT(all_nodes_show(json));
        expect_spread("vllm", 3, -1);
        GV_ASSERT_THAT(play_sessions((struct turn){.session = 0}, "regular"), >, 0.9);
        (void)snprintf(json, sizeof json, "X-Data-Parallel-Rank: %d\r\n",
                       (is_rust ? first : 0) + 2);
        gv_world_order(&world.workers[0], "reset");
        CU_ASSERT(is_served(post(&world.nodes[0], (struct turn){.session = 99, .headers = json})));
        CU_ASSERT_EQUAL(requests_at(&world.workers[0], 2), 1);
        gv_world_end(&world);
    }
}

static void nodes_follow_an_engine_that_grows_and_shrinks(void)
{
    static const int sizes[] = {4, 2, 3, 1, 4};
    for (int i = 0; i < 2; i++) {
        struct gv_world_worker *engine =
            start(kind_of(i), "{\"launched\":2}", 3, ARGS("--decision-headers"));
        long rank_tokens = gv_world_number(&world.nodes[0], WORKERS, "", "capacity_tokens") / 2;
        for (size_t step = 0; step < sizeof sizes / sizeof sizes[0]; step++) {
            char json[48];
            (void)snprintf(json, sizeof json, "{\"size\":%d}", sizes[step]);
            gv_world_control(engine, "/_mock/ranks", json);
            CU_ASSERT_EQUAL(send_burst(kind_of(i), BURST), BURST);
            for (size_t k = 0; k < world.node_count; k++) {
                GV_AWAIT_THAT(gv_world_number(&world.nodes[k], WORKERS, "", "capacity_tokens"), ==,
                              rank_tokens * sizes[step]);
                GV_AWAIT(!gv_talk_says(world.nodes[k].port, WORKERS, "\"lost\":true"));
            }
            expect_spread(kind_of(i), sizes[step], -1);
            GV_ASSERT_THAT(play_sessions((struct turn){.session = 10 * (int)step}, "regular"), >,
                           0.9);
        }
        expect_no_open_breaker();
        gv_world_end(&world);
    }
}

/* vLLM tears a stream of Responses whose rank it lacks, as if it had crashed. */
static void a_torn_stream_may_return_to_its_engine(void)
{
    gv_world_init(&world, 2, ARGS(ENGINE("vllm", "4")));
    gv_world_add_cluster(&world, 1, nullptr);
    struct turn turn = {
        .api = API_RESPONSES, .is_stream = true, .headers = "X-Data-Parallel-Rank: 3\r\n"};
    CU_ASSERT(is_served(post(&world.nodes[0], turn)));
    CU_ASSERT(gv_world_await_idle(&world));
    size_t home = gv_world_stat(&world.workers[0], "requests") == 1 ? 0 : 1;
    gv_world_control(&world.workers[home], "/_mock/ranks", "{\"size\":2}");
    gv_world_fault(&world.workers[1 - home], "{\"kind\":\"close_before_head\",\"count\":0}");
    turn.headers = nullptr;
    turn.number = 1;
    CU_ASSERT(is_served(post(&world.nodes[0], turn)));
    CU_ASSERT_EQUAL(gv_world_stat(&world.workers[home], "rank_refusals"), 1);
    gv_world_end(&world);
}

static void a_request_whose_engine_dies_waits_for_a_paused_one(void)
{
    gv_world_init(&world, 2, ARGS(ENGINE("vllm", "2"), "--dev-mode"));
    gv_world_add_cluster(&world, 1, nullptr);
    gv_world_control(&world.workers[0], "/pause", "{}");
    GV_AWAIT_THAT(gv_world_healthy(&world.nodes[0]), ==, 1);
    gv_world_fault(&world.workers[1], NEVER);
    int fd = post(&world.nodes[0], (struct turn){.session = 0});
    CU_ASSERT(gv_world_await_stat(&world.workers[1], "requests", 1));
    gv_process_kill(&world.workers[1].process);
    gv_test_outlast_ms(45000);
    gv_world_control(&world.workers[0], "/resume", "{}");
    CU_ASSERT(is_served(fd));
    gv_world_restart_worker(&world, &world.workers[1]);
    gv_world_end(&world);
}

static int post_completion(const char *members, const char *headers)
{
    char body[400];
    (void)snprintf(body, sizeof body, "{\"model\":\"mock-model\",\"max_tokens\":2,%s}", members);
    gv_world_order(&world.workers[0], "reset");
    CU_ASSERT_EQUAL(
        status_of(gv_talk_post_with(world.nodes[0].port, "/v1/completions", headers, body)), 200);
    return last_rank(&world.workers[0]);
}

static void the_engine_spreads_what_one_rank_cannot_run_at_once(void)
{
    static const char batch[] = "\"prompt\":[\"a\",\"b\",\"c\",\"d\",\"e\",\"f\",\"g\",\"h\"]";
    static const char close[] = "Connection: close\r\n";
    for (int i = 0; i < 2; i++) {
        struct gv_world_worker *engine =
            start(kind_of(i), "{}", 1, ARGS("--scaling-engine-requests", "1024"));
        CU_ASSERT_EQUAL(post_completion(batch, close), -1);
        for (int rank = 0; rank < 4; rank++) {
            CU_ASSERT_EQUAL(requests_at(engine, rank), 1);
        }
        CU_ASSERT_EQUAL(post_completion(batch, "Connection: close\r\nX-Data-Parallel-Rank: 2\r\n"),
                        2);
        GV_ASSERT_THAT(post_completion("\"prompt\":[\"a\"]", close), >=, 0);
        GV_ASSERT_THAT(post_completion("\"prompt\":\"a\",\"n\":8", close), >=, 0);
        CU_ASSERT_EQUAL(post_completion("\"prompt\":\"a\",\"n\":2000", close), -1);
        gv_world_end(&world);
    }
}

GV_COARSE_VIRTUAL_SUITE("integration/live_ranks", GV_CASE(no_request_is_lost_with_a_rank_of_sglang),
                        GV_CASE(each_api_finds_a_lost_rank_and_tells_the_other_nodes),
                        GV_CASE(a_pair_survives_a_lost_rank_on_either_side),
                        GV_CASE(requests_that_an_operator_aborts_are_not_sent_again),
                        GV_CASE(ranks_are_named_as_the_frontend_counts_them),
                        GV_CASE(nodes_follow_an_engine_that_grows_and_shrinks),
                        GV_CASE(a_torn_stream_may_return_to_its_engine),
                        GV_CASE(a_request_whose_engine_dies_waits_for_a_paused_one),
                        GV_CASE(the_engine_spreads_what_one_rank_cannot_run_at_once))
