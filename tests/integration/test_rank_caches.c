/*
 * test_rank_caches.c - what a data-parallel rank has cached, where no prompt shows it: by its KV
 * cache events, and by the stored responses that it has computed. A session also outlives its rank.
 */
#include "integration/ranks_fixture.h"

#define RANKS 3

static const char *naming(int rank)
{
    static char header[40];
    (void)snprintf(header, sizeof header, "X-Data-Parallel-Rank: %d\r\n", rank);
    return header;
}

/* ---- events ---- */

/* The number of nodes that take the first turn of the session for cached. */
static size_t count_believers(int session)
{
    char prompt[TURN_BYTES];
    size_t count = 0;
    gv_world_prompt(prompt, sizeof prompt, session);
    for (size_t i = 0; i < world.node_count; i++) {
        struct gv_reply reply =
            gv_world_ask(&world.nodes[i], "/grapevine/v1/explain", NULL, prompt);
        count += gv_reply_number(&reply, "depth") > 0;
    }
    return count;
}

/* A client past the nodes fills one rank after the other, so only events tell what that loses. */
static void each_rank_is_heard_and_evicts_only_its_own_prompts(void)
{
    for (int i = 0; i < 2; i++) {
        gv_world_start_three(&world, 1,
                             ARGS("--kind", kind_of(i), "--dp-size", "3", "--capacity-tokens",
                                  "4096", "--kv-tokens", "4096", "--kv-events", "0"));
        const struct gv_world_node direct = {.port = world.workers[0].port};
        for (int rank = 0; rank < RANKS; rank++) {
            struct turn turn = {.session = rank, .headers = naming(rank)};
            CU_ASSERT_EQUAL(rank_for(&world.nodes[rank], turn), rank);
            GV_AWAIT_THAT(count_believers(rank), ==, world.node_count);
        }
        gv_test_outlast_ms(2000); /* stamps are seconds */
        for (int rank = RANKS - 1; rank >= 0; rank--) {
            for (int k = 0; k < 6; k++) {
                struct turn turn = {.session = 10 + k, .headers = naming(rank)};
                CU_ASSERT_EQUAL(status_of(post(&direct, turn)), 200);
            }
            GV_AWAIT_THAT(count_believers(rank), ==, 0);
            for (int other = 0; other < rank; other++) {
                CU_ASSERT_EQUAL(count_believers(other), world.node_count);
            }
        }
        gv_world_end(&world);
    }
}

/* ---- stored responses ---- */

/* Continue the response `id`, unless that is "", and replace it by the new one. Returns the rank
 * that the engine was told. */
static int respond(const struct gv_world_node *node, char id[64], const char *headers,
                   bool is_stream)
{
    char fields[128] = "";
    if (id[0] != '\0') {
        (void)snprintf(fields, sizeof fields, "\"previous_response_id\":\"%s\",", id);
    }
    static int session; /* no input leads to a rank */
    struct turn turn = {API_RESPONSES, ++session, 0, is_stream, headers, fields};
    struct gv_reply reply = gv_talk_finish(post(node, turn));
    CU_ASSERT_EQUAL(reply.status, 200);
    CU_ASSERT(gv_reply_text(&reply, "id", id, 64));
    CU_ASSERT(gv_world_await_agreement(&world));
    return last_rank(&world.workers[0]);
}

static void a_stored_response_is_continued_at_its_rank_through_any_node(void)
{
    for (int i = 0; i < 2; i++) {
        gv_world_start_three(&world, 1, ARGS("--kind", kind_of(i), "--dp-size", "3", "--store"));
        for (int rank = 0; rank < RANKS; rank++) {
            char id[64] = "";
            CU_ASSERT_EQUAL(respond(&world.nodes[0], id, naming(rank), rank == 1), rank);
            for (int turn = 1; turn < 5; turn++) {
                CU_ASSERT_EQUAL(respond(&world.nodes[turn % 3], id, NULL, turn % 2 == 0), rank);
            }
        }
        gv_world_end(&world);
    }
}

static void a_conversation_follows_its_client_or_a_stall_to_another_rank(void)
{
    char id[64] = "";
    gv_world_init(&world, 1, ARGS("--kind", "vllm", "--dp-size", "2", "--store", "--speed", "1"));
    gv_world_add_cluster(&world, 2, NULL);
    CU_ASSERT_EQUAL(respond(&world.nodes[0], id, naming(0), false), 0);
    CU_ASSERT_EQUAL(respond(&world.nodes[1], id, naming(1), false), 1);
    CU_ASSERT_EQUAL(respond(&world.nodes[0], id, NULL, false), 1);
    gv_world_control(&world.workers[0], "/_mock/hold", "{\"rank\":1,\"frozen\":true}");
    char fields[128];
    (void)snprintf(fields, sizeof fields, "\"previous_response_id\":\"%s\",", id);
    int stalled = post(&world.nodes[1], (struct turn){.api = API_RESPONSES, .fields = fields});
    gv_test_outlast_ms(30000);
    CU_ASSERT_EQUAL(status_of(stalled), 200);
    CU_ASSERT_EQUAL(respond(&world.nodes[1], id, NULL, false), 0);
    gv_world_end(&world);
}

/* ---- ranks that are gone ---- */

/* The node polls nothing, so the rejection is the first that it learns of the restart. Some of
 * these streams do not say why they fail. */
static void a_session_outlives_its_rank_in_every_api(void)
{
    static const char *const kinds[][2] = {
        {"--kind=vllm", NULL}, {"--kind=vllm", "--older-vllm"}, {"--kind=sglang", NULL}};
    for (int i = 0; i < 3 * API_COUNT; i++) {
        const char *flags[] = {"--dp-size=2", kinds[i % 3][0], kinds[i % 3][1], NULL};
        struct turn turn = {.api = (enum api)(i / 3), .is_stream = true};
        if ((turn.api == API_GENERATE && i % 3 != 2) || (turn.api == API_RESPONSES && i % 3 == 1)) {
            continue; /* the engine lacks the API, or ignores the rank there */
        }
        struct gv_world_node *node = gv_world_start_with(
            &world, 1, flags,
            ARGS("--health-check-interval-secs", "3600", "--health-success-threshold", "1",
                 "--load-monitor-interval", "0", "--retry-max-retries", "2"));
        turn.headers = naming(1);
        CU_ASSERT_EQUAL(rank_for(node, turn), 1);
        flags[0] = "--dp-size=1";
        gv_process_kill(&world.workers[0].process);
        gv_world_restart_worker(&world, &world.workers[0]);
        turn.headers = NULL;
        struct gv_reply reply = gv_talk_finish(post(node, turn));
        CU_ASSERT_EQUAL(reply.status, 200);
        CU_ASSERT(reply.whole);
        CU_ASSERT_PTR_NULL(strstr(reply.body, "\"error\":{"));
        CU_ASSERT_EQUAL(last_rank(&world.workers[0]), -1);
        gv_world_end(&world);
    }
}

GV_COARSE_VIRTUAL_SUITE("integration/rank_caches",
                        GV_CASE(each_rank_is_heard_and_evicts_only_its_own_prompts),
                        GV_CASE(a_stored_response_is_continued_at_its_rank_through_any_node),
                        GV_CASE(a_conversation_follows_its_client_or_a_stall_to_another_rank),
                        GV_CASE(a_session_outlives_its_rank_in_every_api))
