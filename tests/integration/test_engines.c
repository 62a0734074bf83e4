/*
 * test_engines.c - the kinds of engines, with mockworker in their place: identification, ranks,
 * load and aborts.
 */
#include "support/harness.h"

static struct gv_world_worker *add_engine(const char *role, const char *const *flags)
{
    world.worker_flags = flags;
    return gv_world_add_worker(&world, role);
}

static const char workers_path[] = "/grapevine/v1/workers";

static void each_kind_of_engine_is_known_by_its_answers(void)
{
    static const struct {
        const char *const flags[3];
        const char *runtime;
        long capacity;
    } kinds[] = {
        {{"--kind", "sglang", NULL}, "\"runtime_type\":\"sglang\"", 524288},
        {{"--kind", "vllm", NULL}, "\"runtime_type\":\"vllm\"", 524288},
        {{"--kind=vllm", "--dev-mode", NULL}, "\"runtime_type\":\"vllm\"", 524288},
        {{"--kind", "openai", NULL}, "\"runtime_type\":\"openai\"", 0},
        {{"--kind", "trtllm", NULL}, "\"runtime_type\":\"trtllm\"", 0},
        {{"--kind", "llamacpp", NULL}, "\"runtime_type\":\"llamacpp\"", 524288},
        {{"--kind", "ollama", NULL}, "\"runtime_type\":\"ollama\"", 0},
    };
    for (size_t i = 0; i < sizeof kinds / sizeof kinds[0]; i++) {
        struct gv_world_node *node = gv_world_start_with(&world, 1, kinds[i].flags, NULL);
        CU_ASSERT_TRUE(gv_talk_says(node->port, workers_path, kinds[i].runtime));
        CU_ASSERT_EQUAL(gv_world_number(node, workers_path, "", "capacity_tokens"),
                        kinds[i].capacity);
        CU_ASSERT_EQUAL(gv_world_chat_seed(node, 1, NULL), 200);
        gv_world_end(&world);
    }
}

/* The engine may report a request before the node that sent it has. */
static bool runs_one_request_of_the_cluster(struct gv_world_node *node)
{
    return gv_world_number(node, workers_path, "\"engine\"", "running") == 1 &&
           gv_world_number(node, workers_path, "\"engine\"", "foreign") == 0;
}

/* Requests that did not come from the cluster count as load on every node, though only one node
 * polls the engine. */
static void requests_from_elsewhere_count_as_load_on_all_nodes(void)
{
    static const char *const kinds[][3] = {{"--kind", "sglang", NULL}, {"--kind", "vllm", NULL}};
    static const char *const often[] = {"--load-monitor-interval", "0.2", NULL};
    static const char *const slow[] = {"--decode-ms", "60000", "--speed", "1", "--kind", "", NULL};
    for (size_t i = 0; i < 2; i++) {
        const char *flags[7];
        memcpy(flags, slow, sizeof flags);
        flags[5] = kinds[i][1];
        memset(&world, 0, sizeof world);
        struct gv_world_worker *engine = add_engine("regular", flags);
        struct gv_world_node *one = gv_world_add_node(&world, often);
        struct gv_world_node *two = gv_world_add_node(&world, often);
        CU_ASSERT_TRUE_FATAL(gv_world_await_ready(&world));
        GV_AWAIT_THAT(gv_world_number(one, workers_path, "\"engine\"", "foreign"), ==, 0);
        struct gv_world_node direct = {.port = engine->port};
        int fd = gv_world_send_chat(&direct, "a request from elsewhere", true);
        GV_AWAIT_THAT(gv_world_number(one, workers_path, "\"engine\"", "foreign"), ==, 1);
        GV_AWAIT_THAT(gv_world_number(two, workers_path, "\"engine\"", "foreign"), ==, 1);
        CU_ASSERT_TRUE(gv_talk_says(two->port, "/get_loads", "\"age_ms\""));
        close(fd);
        GV_AWAIT_THAT(gv_world_number(two, workers_path, "\"engine\"", "foreign"), ==, 0);
        int own = gv_world_send_chat(one, "a request of the cluster", true);
        GV_AWAIT(runs_one_request_of_the_cluster(two));
        close(own);
        gv_world_end(&world);
    }
}

static void dp_aware_makes_each_rank_a_worker(void)
{
    static const char *const ranked[] = {"--dp-size", "3", NULL};
    static const char *const aware[] = {"--dp-aware", "--decision-headers",
                                        "--load-monitor-interval", "0.2", NULL};
    struct gv_world_worker *engine = add_engine("regular", ranked);
    struct gv_world_node *node = gv_world_add_node(&world, aware);
    GV_AWAIT_THAT(gv_world_healthy(node), ==, 3);
    CU_ASSERT_EQUAL(gv_world_number(node, "/workers", "", "total"), 3);
    char whole[80];
    snprintf(whole, sizeof whole, "\"url\":\"%s\"", engine->url);
    CU_ASSERT_FALSE(gv_talk_says(node->port, "/workers", whole)); /* replaced by its ranks */
    CU_ASSERT_EQUAL(gv_world_number(node, workers_path, "", "capacity_tokens"), 524288);
    char first[600];
    char again[600];
    long counts[3] = {0};
    for (int seed = 0; seed < 12; seed++) {
        CU_ASSERT_EQUAL(gv_world_chat_seed(node, seed, first), 200);
        CU_ASSERT_EQUAL(gv_world_chat_seed(node, seed, again), 200);
        CU_ASSERT_STRING_EQUAL(first, again); /* the prefix is cached at one rank */
        const char *rank = strrchr(first, '@');
        CU_ASSERT_PTR_NOT_NULL_FATAL(rank);
        GV_ASSERT_THAT_FATAL(rank[1], >=, '0');
        GV_ASSERT_THAT_FATAL(rank[1], <=, '2');
        CU_ASSERT_EQUAL_FATAL(rank[2], '\0');
        counts[rank[1] - '0'] += 2;
    }
    char told[64];
    snprintf(told, sizeof told, "\"rank_requests\":[%ld,%ld,%ld]", counts[0], counts[1], counts[2]);
    CU_ASSERT_TRUE(gv_world_was_sent(engine, told));
    CU_ASSERT_TRUE(gv_world_was_sent(engine, "\\\"data_parallel_rank\\\":"));
    CU_ASSERT_TRUE(gv_world_was_sent(engine, "[\"X-Data-Parallel-Rank\",\""));
    GV_AWAIT_THAT(gv_world_number(node, workers_path, "\"engine\"", "running"), ==, 0);
    gv_world_end(&world);
}

/* vLLM names its ranks in its metrics only, and is told the rank by a header. */
static void dp_aware_finds_the_ranks_of_vllm(void)
{
    static const char *const ranked[] = {"--dp-size", "2", "--kind", "vllm", NULL};
    static const char *const aware[] = {"--dp-aware", "--decision-headers", NULL};
    struct gv_world_worker *engine = add_engine("regular", ranked);
    struct gv_world_node *node = gv_world_add_node(&world, aware);
    GV_AWAIT_THAT(gv_world_healthy(node), ==, 2);
    CU_ASSERT_EQUAL(gv_world_number(node, workers_path, "", "capacity_tokens"), 524288);
    char worker[600];
    char again[600];
    long counts[2] = {0};
    for (int seed = 0; seed < 12; seed++) {
        CU_ASSERT_EQUAL(gv_world_chat_seed(node, seed, worker), 200);
        CU_ASSERT_EQUAL(gv_world_chat_seed(node, seed, again), 200);
        CU_ASSERT_STRING_EQUAL(worker, again); /* the prefix is cached at one rank */
        const char *rank = strrchr(worker, '@');
        CU_ASSERT_PTR_NOT_NULL_FATAL(rank);
        if (rank[1] != '0') {
            CU_ASSERT_EQUAL_FATAL(rank[1], '1');
        }
        counts[rank[1] - '0'] += 2;
    }
    char told[64];
    snprintf(told, sizeof told, "\"rank_requests\":[%ld,%ld]", counts[0], counts[1]);
    GV_ASSERT_THAT(counts[0], >, 0);
    GV_ASSERT_THAT(counts[1], >, 0);
    CU_ASSERT_TRUE(gv_world_was_sent(engine, told));
    CU_ASSERT_FALSE(gv_world_was_sent(engine, "data_parallel_rank"));
    gv_world_end(&world);
}

static void prefill_and_decode_requests_name_their_ranks(void)
{
    static const char *const ranked[] = {"--dp-size", "2", "--pd-timeout-ms", "60000", NULL};
    static const char *const aware[] = {"--dp-aware", "--pd-disaggregation", NULL};
    struct gv_world_worker *prefill = add_engine("prefill", ranked);
    struct gv_world_worker *decode = add_engine("decode", ranked);
    struct gv_world_node *node = gv_world_add_node(&world, aware);
    GV_AWAIT_THAT(gv_world_healthy(node), ==, 4);
    CU_ASSERT_EQUAL(gv_world_chat_seed(node, 1, NULL), 200);
    CU_ASSERT_TRUE(gv_world_was_sent(prefill, "\\\"routed_dp_rank\\\":"));
    CU_ASSERT_TRUE(gv_world_was_sent(prefill, "\\\"disagg_prefill_dp_rank\\\":"));
    CU_ASSERT_TRUE(gv_world_was_sent(decode, "\\\"routed_dp_rank\\\":"));
    CU_ASSERT_TRUE(gv_world_was_sent(decode, "\\\"disagg_prefill_dp_rank\\\":"));
    gv_world_end(&world);
}

static void client_disconnect_aborts_prefill_and_decode(void)
{
    static const char *const patient[] = {"--pd-timeout-ms", "60000", NULL};
    struct gv_world_worker *prefill = add_engine("prefill", patient);
    struct gv_world_worker *decode = add_engine("decode", patient);
    struct gv_world_node *node = gv_world_add_ready_node(&world, NULL);
    gv_world_fault(prefill, NEVER);
    gv_world_fault(decode, NEVER);
    int fd = gv_world_send_chat(node, "the client leaves", true);
    CU_ASSERT_TRUE(gv_world_await_stat(prefill, "requests", 1));
    CU_ASSERT_TRUE(gv_world_await_stat(decode, "requests", 1));
    close(fd);
    CU_ASSERT_TRUE(gv_world_await_stat(prefill, "aborts", 1));
    CU_ASSERT_TRUE(gv_world_await_stat(decode, "aborts", 1));
    gv_world_end(&world);
}

static void client_disconnect_aborts_by_id_with_abort_requests_only(void)
{
    static const char *const asked[] = {"--abort-requests", NULL};
    for (int i = 0; i < 2; i++) {
        memset(&world, 0, sizeof world);
        struct gv_world_worker *engine = gv_world_add_worker(&world, "regular");
        struct gv_world_node *node = gv_world_add_ready_node(&world, i == 0 ? asked : NULL);
        CU_ASSERT_EQUAL(gv_world_chat_seed(node, 1, NULL), 200); /* complete: nothing to abort */
        gv_world_fault(engine, NEVER);
        int fd = gv_world_send_chat(node, "the client leaves", true);
        CU_ASSERT_TRUE(gv_world_await_stat(engine, "requests", 2));
        CU_ASSERT_EQUAL(gv_world_was_sent(engine, "\\\"rid\\\":\\\"gv-"), i == 0);
        close(fd);
        CU_ASSERT_TRUE(gv_world_await_stat(engine, "in_flight", 0));
        if (i == 0) {
            CU_ASSERT_TRUE(gv_world_await_stat(engine, "aborts", 1));
        } else {
            CU_ASSERT_EQUAL(gv_world_stat(engine, "aborts"), 0);
        }
        gv_world_end(&world);
    }
}

/* The capacity in blocks follows from the bytes per token that the engine reports. All nodes agree.
 */
static void all_nodes_agree_on_capacity_from_reported_tokens(void)
{
    static const char *const small[] = {"--capacity-tokens", "40000", "--bytes-per-token", "2",
                                        NULL};
    gv_world_init(&world, 1, small);
    struct gv_world_node *one = gv_world_add_node(&world, NULL);
    struct gv_world_node *two = gv_world_add_node(&world, NULL);
    CU_ASSERT_TRUE_FATAL(gv_world_await_ready(&world));
    GV_AWAIT_THAT(gv_world_number(one, workers_path, "", "capacity_blocks"), ==, 40000 * 4 / 256);
    GV_AWAIT_THAT(gv_world_number(two, workers_path, "", "capacity_blocks"), ==, 40000 * 4 / 256);
    static char prompt[20001];
    memset(prompt, 'a', sizeof prompt - 1);
    CU_ASSERT_EQUAL(gv_world_chat(one, prompt, NULL, 0), 200);
    GV_AWAIT_THAT(gv_world_number(one, workers_path, "", "capacity_blocks"), ==, 40000 * 2 / 256);
    GV_AWAIT_THAT(gv_world_number(two, workers_path, "", "capacity_blocks"), ==, 40000 * 2 / 256);
    struct gv_world_node *late = gv_world_add_node(&world, NULL); /* it has routed no request */
    GV_AWAIT_THAT(gv_world_number(late, workers_path, "", "capacity_blocks"), ==, 40000 * 2 / 256);
    gv_world_end(&world);
}

/* Clients read fields that only the engine knows, as max_model_len. */
static void models_are_described_as_by_their_engine(void)
{
    static const char *const flags[] = {"--kind", "vllm", "--model", "org/m", NULL};
    static const char *const paths[] = {"/v1/models", "/v1/models/org/m", "/v1/models/org%2Fm"};
    struct gv_world_node *node = gv_world_start_with(&world, 1, flags, NULL);
    for (size_t i = 0; i < sizeof paths / sizeof paths[0]; i++) {
        CU_ASSERT_TRUE(gv_talk_says(node->port, paths[i], "\"id\":\"org/m\""));
        CU_ASSERT_TRUE(gv_talk_says(node->port, paths[i], "\"root\":\"org/m\""));
        CU_ASSERT_TRUE(gv_talk_says(node->port, paths[i], "\"parent\":null"));
        CU_ASSERT_TRUE(gv_talk_says(node->port, paths[i], "\"permission\":[]"));
        GV_ASSERT_THAT(gv_world_number(node, paths[i], "", "created"), >, 0);
        CU_ASSERT_EQUAL(gv_world_number(node, paths[i], "", "max_model_len"), 131072);
    }
    CU_ASSERT_TRUE(gv_talk_says(node->port, "/v1/models/org", "model_not_found"));
    gv_world_end(&world);
}

static void rerank_response_is_built_from_the_scores_of_the_engine(void)
{
    struct gv_world_node *node = gv_world_start(&world, 1, NULL);
    static const char *const paths[] = {"/rerank", "/v1/rerank"};
    for (int i = 0; i < 2; i++) {
        struct gv_reply reply =
            gv_talk_ask(node->port, "POST", paths[i], NULL,
                        "{\"query\":\"q\",\"documents\":[\"a\",\"b\"],\"top_k\":1}");
        CU_ASSERT_EQUAL(reply.status, 200);
        CU_ASSERT_TRUE(reply.whole);
        static const char begins[] = "{\"results\":[{\"score\":1.000000,\"document\":\"b\"";
        CU_ASSERT_EQUAL(strncmp(reply.body, begins, sizeof begins - 1), 0);
        GV_ASSERT_LACKS(reply.body, "\"document\":\"a\"");
        GV_ASSERT_CONTAINS(reply.body, "\"object\":\"rerank\"");
    }
    gv_world_end(&world);
}

/* Both engines fail, so each gets one attempt. vLLM would add the prefix a second time. */
static void each_attempt_has_an_id_of_its_own_and_the_log_has_the_clients(void)
{
    struct gv_world_node *node = gv_world_start(&world, 2, NULL);
    char ids[2][32] = {"", ""};
    for (int i = 0; i < 2; i++) {
        gv_world_fault(&world.workers[i], "{\"kind\":\"error\",\"status\":500,\"count\":0}");
    }
    struct gv_reply reply = gv_talk_ask(node->port, "POST", "/v1/completions",
                                        "X-Request-Id: cmpl-mine\r\n", "{\"prompt\":\"hi\"}");
    GV_ASSERT_HEADER(&reply, "x-request-id", "cmpl-mine");
    for (int i = 0; i < 2; i++) {
        reply = gv_talk_ask(world.workers[i].port, "GET", "/_mock/stats", NULL, NULL);
        const char *id = strstr(reply.body, "\"mine-");
        CU_ASSERT_PTR_NOT_NULL(id);
        snprintf(ids[i], sizeof ids[i], "%.22s", id != NULL ? id : "");
    }
    CU_ASSERT_STRING_NOT_EQUAL(ids[0], ids[1]);
    CU_ASSERT_TRUE(gv_process_await(&node->process, " request_id=cmpl-mine", NULL, 0));
    gv_world_end(&world);
}

GV_SUITE("integration/engines", GV_CASE(each_kind_of_engine_is_known_by_its_answers),
         GV_CASE(requests_from_elsewhere_count_as_load_on_all_nodes),
         GV_CASE(all_nodes_agree_on_capacity_from_reported_tokens),
         GV_CASE(dp_aware_makes_each_rank_a_worker), GV_CASE(dp_aware_finds_the_ranks_of_vllm),
         GV_CASE(models_are_described_as_by_their_engine),
         GV_CASE(rerank_response_is_built_from_the_scores_of_the_engine),
         GV_CASE(prefill_and_decode_requests_name_their_ranks),
         GV_CASE(client_disconnect_aborts_prefill_and_decode),
         GV_CASE(client_disconnect_aborts_by_id_with_abort_requests_only),
         GV_CASE(each_attempt_has_an_id_of_its_own_and_the_log_has_the_clients))
