/*
 * test_paths_stored.c - responses that one engine has stored are found from every node.
 */
#include "support/harness.h"

#define WORKERS 5

static const char *const vllm[] = {"--kind", "vllm", "--store", "--dev-mode", NULL};
static const char *const trtllm[] = {"--kind", "trtllm", NULL};

static void begin(const char *const *kind, int nodes)
{
    gv_world_init(&world, WORKERS, kind);
    for (int i = 0; i < nodes; i++) {
        gv_world_add_node(&world, NULL);
    }
    if (nodes != 1) {
        CU_ASSERT_FATAL(gv_world_await_members(&world, nodes));
    }
    CU_ASSERT_TRUE_FATAL(gv_world_await_ready(&world));
}

/* Make a response at `port`: its id, and who answered ("" for a request to an engine itself). */
static void make_response(uint16_t port, const char *members, char id[64], char worker[600])
{
    char body[512];
    snprintf(body, sizeof body, "{\"model\":\"mock-model\",\"input\":\"hi\"%s}", members);
    struct gv_reply reply = gv_talk_ask(port, "POST", "/v1/responses", JSON, body);
    CU_ASSERT_EQUAL(reply.status, 200);
    CU_ASSERT(gv_reply_text(&reply, "id", id, 64));
    worker[0] = '\0';
    (void)gv_reply_header(&reply, "x-grapevine-worker", worker, 600);
}

/* Send a request about the response; the status, and who answered. */
static int ask(uint16_t port, const char *method, const char *id, const char *rest,
               char worker[600])
{
    char path[128];
    snprintf(path, sizeof path, "/v1/responses/%s%s", id, rest);
    struct gv_reply reply = gv_talk_ask(port, method, path, NULL, NULL);
    worker[0] = '\0';
    (void)gv_reply_header(&reply, "x-grapevine-worker", worker, 600);
    return reply.status;
}

static void a_response_is_found_from_every_node_at_once(void)
{
    static const char *const kinds[] = {"", ",\"stream\":true", ",\"background\":true"};
    begin(vllm, 3);
    for (int i = 0; i < 30; i++) {
        char id[64];
        char maker[600];
        char worker[600];
        make_response(world.nodes[i % 3].port, kinds[i / 3 % 3], id, maker);
        for (int n = 0; n < 3; n++) {
            CU_ASSERT_EQUAL(ask(world.nodes[(i + n + 1) % 3].port, "GET", id, "", worker), 200);
            CU_ASSERT_STRING_EQUAL(worker, maker);
        }
    }
    gv_world_end(&world);
}

static void a_response_is_continued_and_cancelled_where_it_is(void)
{
    begin(vllm, 2);
    for (int i = 0; i < 10; i++) {
        char id[64];
        char next[64];
        char maker[600];
        char worker[600];
        char members[128];
        make_response(world.nodes[0].port, "", id, maker);
        snprintf(members, sizeof members, ",\"previous_response_id\":\"%s\"", id);
        make_response(world.nodes[1].port, members, next, worker);
        CU_ASSERT_STRING_EQUAL(worker, maker);
        make_response(world.nodes[0].port, ",\"background\":true,\"max_output_tokens\":30000", id,
                      maker);
        CU_ASSERT_EQUAL(ask(world.nodes[1].port, "POST", id, "/cancel", worker), 200);
        CU_ASSERT_STRING_EQUAL(worker, maker);
    }
    gv_world_end(&world);
}

static void a_response_is_deleted_where_it_is(void)
{
    char id[64];
    char maker[600];
    char worker[600];
    begin(trtllm, 1);
    make_response(world.nodes[0].port, "", id, maker);
    CU_ASSERT_EQUAL(ask(world.nodes[0].port, "DELETE", id, "", worker), 200);
    CU_ASSERT_STRING_EQUAL(worker, maker);
    CU_ASSERT_EQUAL(ask(world.nodes[0].port, "GET", id, "", worker), 404);
    gv_world_end(&world);
}

/* The node has never seen the id: it was made before the node started, or has been evicted. */
static void an_unknown_id_is_looked_for_once(void)
{
    char id[64];
    char nobody[600];
    char worker[600];
    begin(vllm, 1);
    make_response(world.workers[3].port, "", id, nobody);
    CU_ASSERT_EQUAL(ask(world.nodes[0].port, "GET", id, "", worker), 200);
    CU_ASSERT_STRING_EQUAL(worker, world.workers[3].url);
    long asked = gv_world_sum(&world, "stored_requests");
    GV_ASSERT_THAT(asked, >, 1);
    CU_ASSERT_EQUAL(ask(world.nodes[0].port, "GET", id, "", worker), 200);
    CU_ASSERT_EQUAL(gv_world_sum(&world, "stored_requests"), asked + 1);
    gv_world_end(&world);
}

static void what_no_engine_has_is_answered_by_one(void)
{
    char worker[600];
    begin(vllm, 1);
    CU_ASSERT_EQUAL(ask(world.nodes[0].port, "GET", "resp_0123", "", worker), 404);
    CU_ASSERT_STRING_NOT_EQUAL(worker, "");
    CU_ASSERT_EQUAL(ask(world.nodes[0].port, "GET", "resp_%30", "", worker), 404);
    gv_world_end(&world);
}

/* A client that leaves while engines are asked leaves nothing behind. */
static void a_client_may_leave_during_the_search(void)
{
    begin(vllm, 1);
    for (int i = 0; i < 20; i++) {
        char text[160];
        int fd = gv_talk_connect(world.nodes[0].port);
        snprintf(text, sizeof text, "GET /v1/responses/resp_%d HTTP/1.1\r\nHost: a\r\n\r\n", i);
        CU_ASSERT(gv_talk_send_text(fd, text));
        gv_talk_reset(fd);
    }
    CU_ASSERT(gv_world_await_idle(&world));
    gv_world_end(&world);
}

static void set_drained(struct gv_world_node *node, const char *url, bool is_drained)
{
    char id[64];
    char path[128];
    gv_world_worker_id(node, url, id);
    snprintf(path, sizeof path, "/grapevine/v1/drained/%s", id);
    struct gv_reply reply = gv_talk_ask(node->port, is_drained ? "PUT" : "DELETE", path, NULL, "");
    CU_ASSERT_EQUAL(reply.status / 100, 2);
}

/* A response that is complete, and one that runs, at the same worker. */
struct stored {
    char id[64];
    char running[64];
    char maker[600];
    char members[128]; /* that continue the first */
};

static void store(struct gv_world_node *node, struct stored *stored)
{
    char members[256];
    make_response(node->port, "", stored->id, stored->maker);
    snprintf(stored->members, sizeof stored->members, ",\"previous_response_id\":\"%s\"",
             stored->id);
    snprintf(members, sizeof members, "%s,\"background\":true,\"max_output_tokens\":30000",
             stored->members);
    make_response(node->port, members, stored->running, stored->maker);
}

static void expect_read_and_cancelled(uint16_t port, const struct stored *stored)
{
    char worker[600];
    CU_ASSERT_EQUAL(ask(port, "GET", stored->id, "", worker), 200);
    CU_ASSERT_STRING_EQUAL(worker, stored->maker);
    CU_ASSERT_EQUAL(ask(port, "POST", stored->running, "/cancel", worker), 200);
}

/* The node that starts after the drain knows neither the ids nor the model of the worker. */
static void a_drained_worker_serves_its_responses_and_nothing_else(void)
{
    struct stored stored;
    char id[64];
    char worker[600];
    begin(vllm, 1);
    store(&world.nodes[0], &stored);
    set_drained(&world.nodes[0], stored.maker, true);
    struct gv_world_node *late = gv_world_add_node(&world, NULL);
    GV_AWAIT(gv_talk_says(late->port, "/workers", "draining") &&
             gv_world_healthy(late) == WORKERS - 1);
    expect_read_and_cancelled(late->port, &stored);
    for (int i = 0; i < 2 * WORKERS; i++) {
        make_response(world.nodes[i % 2].port, stored.members, id, worker);
        CU_ASSERT_STRING_EQUAL(worker, stored.maker);
        CU_ASSERT_EQUAL(ask(world.nodes[1 - i % 2].port, "GET", id, "", worker), 200);
        make_response(world.nodes[i % 2].port, "", id, worker);
        CU_ASSERT_STRING_NOT_EQUAL(worker, stored.maker);
    }
    set_drained(&world.nodes[0], stored.maker, false);
    CU_ASSERT_EQUAL(ask(world.nodes[0].port, "GET", stored.id, "", worker), 200);
    gv_world_end(&world);
}

static void a_drained_engine_that_was_stopped_keeps_its_breaker_closed(void)
{
    struct stored stored;
    char worker[600];
    begin(vllm, 1);
    store(&world.nodes[0], &stored);
    set_drained(&world.nodes[0], stored.maker, true);
    GV_AWAIT_THAT(gv_world_healthy(&world.nodes[0]), ==, WORKERS - 1);
    struct gv_world_worker *engine = gv_world_worker_at(&world, stored.maker);
    gv_world_fault(engine, "{\"kind\":\"refuse\",\"ms\":0}");
    GV_AWAIT(!gv_talk_accepts(engine->port));
    for (int i = 0; i < 30; i++) {
        int status = ask(world.nodes[0].port, "GET", stored.id, "", worker);
        if (status != 502) {
            CU_ASSERT_EQUAL(status, 200);
            CU_ASSERT_EQUAL(i, 0);
        }
    }
    CU_ASSERT_FALSE(gv_process_has_said(&world.nodes[0].process, "worker.breaker"));
    gv_world_end(&world);
}

static void a_paused_engine_serves_what_it_need_not_compute_and_errors_say_that_it_is_paused(void)
{
    static const char *const flags[] = {"--health-check-interval-secs", "0.1", "--admission", "off",
                                        NULL};
    struct stored stored;
    char body[256];
    struct gv_world_node *node = gv_world_start_with(&world, 2, vllm, flags);
    store(node, &stored);
    struct gv_reply reply =
        gv_talk_ask(gv_world_worker_at(&world, stored.maker)->port, "POST", "/pause", NULL, "");
    GV_ASSERT_REPLY(reply, 200, "");
    GV_AWAIT_THAT(gv_world_healthy(node), ==, 1);
    expect_read_and_cancelled(node->port, &stored);
    snprintf(body, sizeof body, "{\"model\":\"mock-model\",\"input\":\"hi\"%s}", stored.members);
    reply = gv_talk_ask(node->port, "POST", "/v1/responses", JSON, body);
    GV_ASSERT_REPLY(reply, 503, "has the stored response, and it is paused");
    gv_world_end(&world);
}

GV_SUITE("integration/paths_stored", GV_CASE(a_response_is_found_from_every_node_at_once),
         GV_CASE(a_response_is_continued_and_cancelled_where_it_is),
         GV_CASE(a_response_is_deleted_where_it_is), GV_CASE(an_unknown_id_is_looked_for_once),
         GV_CASE(what_no_engine_has_is_answered_by_one),
         GV_CASE(a_client_may_leave_during_the_search),
         GV_CASE(a_drained_worker_serves_its_responses_and_nothing_else),
         GV_CASE(a_drained_engine_that_was_stopped_keeps_its_breaker_closed),
         GV_CASE(a_paused_engine_serves_what_it_need_not_compute_and_errors_say_that_it_is_paused))
