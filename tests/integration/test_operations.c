/*
 * test_operations.c - routine events while more agents are at work than the caches hold, and what
 * the overview makes of a lost node.
 */
#include "support/harness.h"

#define OVERVIEW    "/grapevine/v1/overview"
#define NODES       3
#define AGENTS      16
#define FIRST_BYTES 16000 /* of a session; an engine's memory holds four */
#define TURN_BYTES  400
#define TURNS       8
#define ENGINES                                                                                    \
    ARGS("--kind", "vllm", "--speed", "1", "--decode-ms", "40", "--prefill-tps", "2000",           \
         "--capacity-tokens", "20000", "--enable-prompt-tokens-details", "--pd-timeout-ms",        \
         "300000")

static struct agent {
    int fd; /* -1: it has no request */
    int seed;
    size_t turns;
    size_t node; /* of its request */
    size_t len;
    char response[4096];
} agents[AGENTS];
static size_t stopping_node; /* it gets no new requests; NODES: none */
static int turn_count;

static void send_turn(struct agent *agent)
{
    static char prompt[FIRST_BYTES + TURNS * TURN_BYTES];
    static char body[sizeof prompt + 200];
    if (agent->turns == TURNS) {
        *agent = (struct agent){.seed = agent->seed + AGENTS, .node = agent->node};
    }
    do {
        agent->node = (agent->node + 1) % NODES;
    } while (agent->node == stopping_node);
    gv_world_prompt(prompt, sizeof prompt, agent->seed);
    prompt[FIRST_BYTES + agent->turns++ * TURN_BYTES] = '\0';
    (void)snprintf(body, sizeof body,
                   "{\"model\":\"mock-model\",\"max_tokens\":6,\"stream\":true,"
                   "\"messages\":[{\"role\":\"user\",\"content\":\"%s\"}]}",
                   prompt);
    agent->len = 0;
    agent->fd =
        gv_talk_post_with(world.nodes[agent->node].port, CHAT, "Connection: close\r\n", body);
}

/* Let the agents work for a moment. Every response must be whole. */
static void work(void)
{
    for (struct agent *agent = agents; agent < agents + AGENTS; agent++) {
        if (agent->fd < 0) {
            send_turn(agent);
            continue;
        }
        char *rest = agent->response + agent->len;
        ssize_t len =
            gv_talk_recv(agent->fd, rest, sizeof agent->response - agent->len - 1, MSG_DONTWAIT);
        if (len > 0) {
            agent->len += (size_t)len;
        } else if (len == 0 || errno != EAGAIN) {
            *rest = '\0';
            CU_ASSERT_EQUAL(strncmp(agent->response, "HTTP/1.1 200", 12), 0);
            GV_ASSERT_CONTAINS(agent->response, "data: [DONE]");
            GV_ASSERT_LACKS(agent->response, "\"error\"");
            close(agent->fd);
            agent->fd = -1;
            turn_count += 1;
        }
    }
    gv_test_outlast_ms(200);
}

static bool has_request_at(size_t node)
{
    for (int i = 0; i < AGENTS; i++) {
        if (agents[i].fd >= 0 && agents[i].node == node) {
            return true;
        }
    }
    return false;
}

static bool holds_requests(struct gv_world_node *node)
{
    return gv_world_number(node, "/grapevine/v1/report", "\"admission\"", "waiting_here") > 0;
}

static void expect_no_blame(const struct gv_world_node *node)
{
    CU_ASSERT_FALSE(gv_process_has_said(&node->process, "worker.slow"));
    CU_ASSERT_FALSE(gv_process_has_said(&node->process, "worker.frozen"));
}

/* The node is stopped while requests wait there. */
static void restart_under_load(size_t number)
{
    struct gv_world_node *node = &world.nodes[number];
    for (uint64_t end_ms = gv_test_now_ms() + 300000; !holds_requests(node); work()) {
        GV_ASSERT_THAT_FATAL(gv_test_now_ms(), <, end_ms);
    }
    stopping_node = number;
    work(); /* the node accepts the connections that were just opened */
    gv_process_signal(&node->process, SIGTERM);
    while (has_request_at(number)) {
        work();
    }
    CU_ASSERT_EQUAL(gv_process_wait(&node->process), 0);
    expect_no_blame(node);
    CU_ASSERT_FATAL(gv_world_restart_node(&world, node, NULL) && gv_world_await_ready(&world));
    stopping_node = NODES;
}

static void rolling_all_nodes_under_overload_fails_no_request_and_blames_no_engine(void)
{
    for (int has_pairs = 0; has_pairs <= 1; has_pairs++) {
        gv_world_init(&world, has_pairs ? 0 : 2, ENGINES);
        for (int i = 0; has_pairs && i < 4; i++) {
            gv_world_add_worker(&world, i < 2 ? "prefill" : "decode");
        }
        gv_world_add_cluster(&world, NODES, NULL);
        stopping_node = NODES;
        for (int i = 0; i < AGENTS; i++) {
            agents[i] = (struct agent){.fd = -1, .seed = i, .node = (size_t)i % NODES};
        }
        for (size_t i = 0; i < NODES; i++) {
            restart_under_load(i);
        }
        for (turn_count = 0; turn_count < AGENTS;) {
            work();
        }
        for (int i = 0; i < AGENTS; i++) {
            close(agents[i].fd);
        }
        for (size_t i = 0; i < NODES; i++) {
            expect_no_blame(&world.nodes[i]);
        }
        gv_world_end(&world);
    }
}

/* Requests that are sent straight to the engine stand for those of the other side. */
static void a_dead_node_is_a_likely_partition_only_while_engines_run_unknown_requests(void)
{
    const char *body = "{\"model\":\"mock-model\",\"max_tokens\":4000,\"prompt\":\"a\"}";
    const char *title = "The cluster seems to be partitioned";
    gv_world_init(&world, 1, ARGS("--kind", "vllm", "--speed", "1", "--decode-ms", "500"));
    gv_world_add_cluster(&world, 2, ARGS("--load-monitor-interval", "1"));
    struct gv_world_node *node = &world.nodes[0];
    int fds[2];
    for (int i = 0; i < 2; i++) {
        fds[i] = gv_talk_post(world.workers[0].port, "/v1/completions", body);
    }
    GV_AWAIT(gv_talk_says(node->port, OVERVIEW, "\"foreign\":2"));
    CU_ASSERT_FALSE(gv_talk_says(node->port, OVERVIEW, title));
    gv_process_kill(&world.nodes[1].process);
    GV_AWAIT(gv_talk_says_both(node->port, OVERVIEW, title, "\"kind\":\"partition\""));
    close(fds[0]);
    GV_AWAIT(gv_talk_says(node->port, OVERVIEW, "\"foreign\":1"));
    CU_ASSERT_FALSE(gv_talk_says(node->port, OVERVIEW, title));
    close(fds[1]);
    gv_world_end(&world);
}

GV_VIRTUAL_SUITE("integration/operations",
                 GV_CASE(rolling_all_nodes_under_overload_fails_no_request_and_blames_no_engine),
                 GV_CASE(a_dead_node_is_a_likely_partition_only_while_engines_run_unknown_requests))
