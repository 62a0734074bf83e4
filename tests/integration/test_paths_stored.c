/*
 * test_paths_stored.c - responses that one engine has stored are found from every node.
 */
#include "support/suite.h"
#include "support/world.h"

#include <stdio.h>

#define JSON    "Content-Type: application/json\r\n"
#define WORKERS 5

static const char *const vllm[] = {"--kind", "vllm", NULL};
static const char *const trtllm[] = {"--kind", "trtllm", NULL};

static void begin(struct gv_world *world, const char *const *kind, int nodes)
{
    gv_world_init(world, WORKERS, kind);
    for (int i = 0; i < nodes; i++) {
        gv_world_add_node(world, NULL);
    }
    CU_ASSERT_TRUE_FATAL(nodes == 1 || gv_world_await_members(world, nodes));
    CU_ASSERT_TRUE_FATAL(gv_world_await_ready(world));
}

/* Make a response at `port`: its id, and who answered ("" for a request to an engine itself). */
static void make_response(uint16_t port, const char *members, char id[64], char worker[600])
{
    char body[512];
    struct gv_reply reply;
    snprintf(body, sizeof body, "{\"model\":\"mock-model\",\"input\":\"hi\"%s}", members);
    gv_talk_ask(port, "POST", "/v1/responses", JSON, body, &reply);
    CU_ASSERT_EQUAL(reply.status, 200);
    CU_ASSERT(gv_reply_text(&reply, "id", id, 64));
    worker[0] = '\0';
    (void)gv_reply_header(&reply, "x-grapevine-worker", worker, 600);
    gv_reply_deinit(&reply);
}

/* Send a request about the response; the status, and who answered. */
static int ask(uint16_t port, const char *method, const char *id, const char *rest,
               char worker[600])
{
    char path[128];
    struct gv_reply reply;
    snprintf(path, sizeof path, "/v1/responses/%s%s", id, rest);
    gv_talk_ask(port, method, path, NULL, NULL, &reply);
    worker[0] = '\0';
    (void)gv_reply_header(&reply, "x-grapevine-worker", worker, 600);
    int status = reply.status;
    gv_reply_deinit(&reply);
    return status;
}

static void a_response_is_found_from_every_node_at_once(void)
{
    static const char *const kinds[] = {"", ",\"stream\":true", ",\"background\":true"};
    struct gv_world world;
    begin(&world, vllm, 3);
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
    struct gv_world world;
    begin(&world, vllm, 2);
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
    struct gv_world world;
    char id[64];
    char maker[600];
    char worker[600];
    begin(&world, trtllm, 1);
    make_response(world.nodes[0].port, "", id, maker);
    CU_ASSERT_EQUAL(ask(world.nodes[0].port, "DELETE", id, "", worker), 200);
    CU_ASSERT_STRING_EQUAL(worker, maker);
    CU_ASSERT_EQUAL(ask(world.nodes[0].port, "GET", id, "", worker), 404);
    gv_world_end(&world);
}

/* The node has never seen the id: it was made before the node started, or has been evicted. */
static void an_unknown_id_is_looked_for_once(void)
{
    struct gv_world world;
    char id[64];
    char nobody[600];
    char worker[600];
    begin(&world, vllm, 1);
    make_response(world.workers[3].port, "", id, nobody);
    CU_ASSERT_EQUAL(ask(world.nodes[0].port, "GET", id, "", worker), 200);
    CU_ASSERT_STRING_EQUAL(worker, world.workers[3].url);
    long asked = gv_world_sum(&world, "stored_requests");
    CU_ASSERT(asked > 1);
    CU_ASSERT_EQUAL(ask(world.nodes[0].port, "GET", id, "", worker), 200);
    CU_ASSERT_EQUAL(gv_world_sum(&world, "stored_requests"), asked + 1);
    gv_world_end(&world);
}

static void what_no_engine_has_is_answered_by_one(void)
{
    struct gv_world world;
    char worker[600];
    begin(&world, vllm, 1);
    CU_ASSERT_EQUAL(ask(world.nodes[0].port, "GET", "resp_0123", "", worker), 404);
    CU_ASSERT_STRING_NOT_EQUAL(worker, "");
    CU_ASSERT_EQUAL(ask(world.nodes[0].port, "GET", "resp_%30", "", worker), 404);
    gv_world_end(&world);
}

/* A client that leaves while engines are asked leaves nothing behind. */
static void a_client_may_leave_during_the_search(void)
{
    struct gv_world world;
    begin(&world, vllm, 1);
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

GV_SUITE("integration/paths_stored", GV_CASE(a_response_is_found_from_every_node_at_once),
         GV_CASE(a_response_is_continued_and_cancelled_where_it_is),
         GV_CASE(a_response_is_deleted_where_it_is), GV_CASE(an_unknown_id_is_looked_for_once),
         GV_CASE(what_no_engine_has_is_answered_by_one),
         GV_CASE(a_client_may_leave_during_the_search))
