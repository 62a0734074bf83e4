/* test_engine_errors.c - a node's reaction to an engine's errors does no harm of its own. */
#include "support/harness.h"

#include <sys/socket.h>

#define FLAGS(...) ((const char *const[]){__VA_ARGS__, NULL})

static atomic_bool is_terminated;
static const char *reason; /* of status 500, for an input with "poison" */

static bool reply_as_engine(struct gv_fake *fake, int fd)
{
    char body[256];
    if (is_terminated) {
        gv_fake_answer(fd, 503, "{}");
    } else if (gv_fake_body_has(fake, "poison")) {
        (void)snprintf(body, sizeof body,
                       "{\"error\":{\"code\":500,\"message\":\"%s\",\"type\":\"server_error\"}}",
                       reason);
        gv_fake_answer(fd, 500, body);
    } else {
        gv_fake_answer_json(fd, "{\"data\":[{\"id\":\"m\"}]}");
    }
    return true;
}

static struct gv_world_node *start(int engines)
{
    gv_world_init(&world, 0, NULL);
    is_terminated = false;
    for (int i = 0; i < engines; i++) {
        gv_fake_start(reply_as_engine);
    }
    struct gv_world_node *node = gv_world_add_node_for_fakes(
        &world, 0, FLAGS("--health-check-interval-secs", "1", "--threads", "1"));
    GV_AWAIT_THAT(gv_world_healthy(node), ==, engines);
    return node;
}

static struct gv_reply embed(const struct gv_world_node *node, const char *input, int number)
{
    char body[96];
    (void)snprintf(body, sizeof body, "{\"model\":\"m\",\"input\":\"%s %d\"}", input, number);
    return gv_talk_finish(gv_talk_post(node->port, "/v1/embeddings", body));
}

/* A terminated vLLM exits when its connections have been unused for five seconds. Panic mode goes
 * on sending it the requests of clients. */
static void neither_probes_nor_requests_keep_a_terminated_engine_alive(void)
{
    struct gv_world_node *node = start(1);
    CU_ASSERT_EQUAL(embed(node, "text", 0).status, 200);
    CU_ASSERT_EQUAL(shutdown(gv_fakes[0].listener, SHUT_RDWR), 0);
    is_terminated = true;
    int count = 0;
    for (int second = 0; second < 15; second++) {
        count = second <= 10 ? atomic_load(&gv_fakes[0].request_count) : count;
        GV_ASSERT_THAT(embed(node, "text", second).status, >=, 502);
        gv_test_outlast_ms(1000);
    }
    CU_ASSERT_EQUAL(atomic_load(&gv_fakes[0].request_count), count);
    gv_world_end(&world);
}

/* The first reason is llama.cpp's. The node does not know the second one. */
static void inputs_that_get_status_500_affect_no_other_client(void)
{
    static const char *const reasons[] = {"input (702 tokens) is too large to process. increase "
                                          "the physical batch size (current batch size: 512)",
                                          "the tokenizer has raised an exception"};
    for (int i = 0; i < 6; i++) {
        reason = reasons[i % 2];
        struct gv_world_node *node = start(1 + i / 2);
        for (int k = 0; k < 20; k++) {
            struct gv_reply reply = embed(node, "poison", k);
            CU_ASSERT_EQUAL(reply.status, 500);
            GV_ASSERT_CONTAINS(reply.body, reason);
        }
        for (int k = 0; k < 10; k++) {
            CU_ASSERT_EQUAL(embed(node, "text", k).status, 200);
        }
        CU_ASSERT_FALSE(gv_process_has_said(&node->process, "worker.breaker"));
        if (i % 2 != 1) {
            CU_ASSERT(gv_talk_says(node->port, "/grapevine/v1/overview", "\"state\":\"healthy\""));
        }
        gv_world_end(&world);
    }
}

GV_VIRTUAL_SUITE("integration/engine_errors",
                 GV_CASE(neither_probes_nor_requests_keep_a_terminated_engine_alive),
                 GV_CASE(inputs_that_get_status_500_affect_no_other_client))
