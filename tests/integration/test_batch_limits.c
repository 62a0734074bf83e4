/* test_batch_limits.c - nodes respect an engine's batch limit before they have seen it queue. */
#include "integration/outlier_fixture.h"

#define JOB_REQUESTS 120
#define FOUR_SLOTS(kind)                                                                           \
    TIMED(kind), "--decode-ms", "30", "--per-running-ms", "1", "--max-running", "4"

static int job[JOB_REQUESTS];

static int send_to_model(uint16_t port, const char *model, const char *priority, const char *system,
                         int tokens)
{
    static int number;
    char headers[80], body[2400];
    (void)snprintf(headers, sizeof headers, "Connection: close\r\nx-smg-priority: %s\r\n",
                   priority);
    (void)snprintf(
        body, sizeof body,
        "{\"model\":\"%s\",\"max_tokens\":%d,\"stream\":true,\"messages\":["
        "{\"role\":\"system\",\"content\":\"%s\"},{\"role\":\"user\",\"content\":\"%d\"}]}",
        model, tokens, system, ++number);
    return gv_talk_post_with(port, "/v1/chat/completions", headers, body);
}

static int send_chat(uint16_t port, const char *priority, const char *system, int tokens)
{
    return send_to_model(port, "mock-model", priority, system, tokens);
}

static void begin_job(const struct gv_world_node *node, int tokens)
{
    for (int i = 0; i < JOB_REQUESTS; i++) {
        job[i] = send_chat(node->port, "bulk", "", tokens);
    }
    gv_test_outlast_ms(1000);
}

static void cancel_job(void)
{
    for (int i = JOB_REQUESTS; i > 0; i--) {
        close(job[i - 1]);
    }
    CU_ASSERT(gv_world_await_idle(&world));
}

/* The job waits at the node, so a chat waits for at most two rounds of its responses. */
static void expect_overtaking(const struct gv_world_node *node, long slots)
{
    long in_flight = gv_world_sum(&world, "in_flight");
    GV_ASSERT_BETWEEN(in_flight, slots / 2, 2 * slots);
    uint64_t sent_at_ms = gv_test_now_ms();
    expect_whole(send_chat(node->port, "interactive", "", 1));
    GV_ASSERT_THAT(gv_test_now_ms() - sent_at_ms, <, 3000);
    cancel_job();
}

static void two_clients_with_one_system_prompt_use_both_single_slots(void)
{
    char system[2048];
    gv_world_prompt(system, sizeof system, 1);
    struct gv_world_node *node = gv_world_start_with(
        &world, 2,
        FLAGS("--kind", "llamacpp", "--speed", "1", "--decode-ms", "20", "--max-running", "1"),
        NULL);
    for (int i = 0; i < 10; i++) {
        int first = send_chat(node->port, "default", system, 20);
        gv_test_outlast_ms(200);
        expect_whole(send_chat(node->port, "default", system, 20));
        expect_whole(first);
    }
    CU_ASSERT_EQUAL(gv_world_stat(&world.workers[0], "requests"), 10);
    gv_world_end(&world);
}

static void a_chat_overtakes_the_first_job_if_the_operator_or_the_engine_states_the_limit(void)
{
    const struct {
        const char *const *engine, *const *node;
        long slots;
    } rows[] = {{FLAGS(FOUR_SLOTS("vllm")), FLAGS("--scaling-engine-requests", "4"), 8},
                {FLAGS(FOUR_SLOTS("llamacpp")), NULL, 8},
                {FLAGS(FOUR_SLOTS("sglang")), FLAGS("--scaling-engine-requests", "100"), 8},
                {FLAGS(FOUR_SLOTS("sglang"), "--dp-size", "4"), NULL, 32}};
    for (size_t i = 0; i < sizeof rows / sizeof rows[0]; i++) {
        struct gv_world_node *node = gv_world_start_with(&world, 2, rows[i].engine, rows[i].node);
        begin_job(node, 35);
        expect_overtaking(node, rows[i].slots);
        gv_world_end(&world);
    }
}

static struct gv_world_worker *add_engine(const struct gv_world_node *node)
{
    char body[128];
    struct gv_world_worker *added = gv_world_add_worker(&world, "regular");
    (void)snprintf(body, sizeof body, "{\"url\":\"%s\"}", added->url);
    CU_ASSERT_EQUAL(gv_talk_status(node->port, "POST", "/workers", NULL, body), 202);
    return added;
}

static void neither_a_new_engine_nor_a_new_node_flushes_the_queue(void)
{
    struct gv_world_node *node = gv_world_start_with(&world, 4, FLAGS(FOUR_SLOTS("vllm")), NULL);
    begin_job(node, 1000);
    gv_test_outlast_ms(25000); /* two polls */
    cancel_job();
    begin_job(node, 35);
    struct gv_world_worker *added = add_engine(node);
    GV_AWAIT_THAT(gv_world_stat(added, "requests"), >=, 4);
    gv_test_outlast_ms(500);
    expect_overtaking(node, 20);
    node = gv_world_add_ready_node(&world, NULL);
    gv_test_outlast_ms(3000);
    begin_job(node, 35);
    expect_overtaking(node, 20);
    gv_world_end(&world);
}

static void an_engine_that_arrives_later_gets_its_part_of_ordinary_requests(void)
{
    struct gv_world_node *node = gv_world_start_with(&world, 1, FLAGS(FOUR_SLOTS("vllm")), NULL);
    for (int i = 0; i < JOB_REQUESTS; i++) {
        job[i] = send_chat(node->port, "default", "", 200);
        gv_test_outlast_ms(i == JOB_REQUESTS / 4 ? 25000 : 0); /* two polls show the limit */
    }
    gv_test_outlast_ms(1000);
    GV_ASSERT_THAT(gv_world_sum(&world, "in_flight"), <=, JOB_REQUESTS / 4);
    struct gv_world_worker *added = add_engine(node);
    gv_test_outlast_ms(15000);
    GV_ASSERT_THAT(gv_world_stat(added, "requests"), >=, 12);
    cancel_job();
    gv_world_end(&world);
}

static void requests_that_waited_for_a_start_are_shared_with_the_engines_that_follow(void)
{
    for (int i = 0; i < 4; i++) {
        gv_world_init(&world, 4,
                      FLAGS(TIMED(i % 2 == 0 ? "vllm" : "sglang"), "--max-running", "8"));
        gv_world_add_cluster(&world, i < 2 ? 1 : 3,
                             FLAGS("--worker-wait-secs", "120", "--scaling-engine-requests",
                                   i % 2 == 0 ? "8" : "100"));
        for (size_t k = 0; k < world.worker_count; k++) {
            gv_process_kill(&world.workers[k].process);
        }
        gv_test_outlast_ms(20000);
        for (size_t k = 0; k < JOB_REQUESTS; k++) {
            job[k] = send_chat(world.nodes[k % world.node_count].port, "default", "", 50);
        }
        for (size_t k = 0; k < world.worker_count; k++) {
            gv_test_outlast_ms(k < 2 ? 6000 : 0);
            gv_world_restart_worker(&world, &world.workers[k]);
        }
        gv_test_outlast_ms(60000);
        for (size_t k = 0; k < JOB_REQUESTS; k++) {
            expect_whole(job[k]);
        }
        for (size_t k = 0; k < world.worker_count; k++) {
            GV_ASSERT_THAT(gv_world_stat(&world.workers[k], "requests"), >=, JOB_REQUESTS / 8);
        }
        gv_world_end(&world);
    }
}

/* One node polls, and the others hear of it. */
static void requests_that_wait_for_an_adapter_show_no_batch_limit(void)
{
    gv_world_init(&world, 1, FLAGS(TIMED("vllm"), "--adapters", "2", "--max-loras", "1"));
    gv_world_add_cluster(&world, 3, NULL);
    for (int i = 0; i < 12; i++) {
        job[i] =
            send_to_model(world.nodes[0].port, i < 3 ? "lora-0" : "lora-1", "default", "", 1000);
        gv_test_outlast_ms(100);
    }
    gv_test_outlast_ms(35000); /* three polls */
    for (int i = 0; i < 3; i++) {
        struct gv_reply reply = gv_talk_ask(world.nodes[i].port, "GET", WORKERS, NULL, NULL);
        GV_ASSERT_CONTAINS(reply.body, "\"waiting\":9,");
        GV_ASSERT_CONTAINS(reply.body, "\"batch_limit\":{\"requests\":null,");
    }
    for (int i = 0; i < 12; i++) {
        close(job[i]);
    }
    gv_world_end(&world);
}

static void an_engine_outgrows_a_low_prior_with_or_without_polls(void)
{
    for (int i = 0; i < 2; i++) {
        struct gv_world_node *node =
            gv_world_start_with(&world, 1, FLAGS(TIMED("vllm"), "--max-running", "32"),
                                FLAGS("--scaling-engine-requests", "4", "--load-monitor-interval",
                                      i == 0 ? "10" : "0"));
        begin_job(node, 1000);
        for (int s = 0; s < 40 && gv_world_sum(&world, "in_flight") < 32; s++) {
            gv_test_outlast_ms(1000);
        }
        long in_flight = gv_world_sum(&world, "in_flight");
        GV_ASSERT_BETWEEN(in_flight, 32, 40);
        cancel_job();
        gv_world_end(&world);
    }
}

GV_VIRTUAL_SUITE(
    "integration/batch_limits", GV_CASE(two_clients_with_one_system_prompt_use_both_single_slots),
    GV_CASE(a_chat_overtakes_the_first_job_if_the_operator_or_the_engine_states_the_limit),
    GV_CASE(neither_a_new_engine_nor_a_new_node_flushes_the_queue),
    GV_CASE(an_engine_that_arrives_later_gets_its_part_of_ordinary_requests),
    GV_CASE(requests_that_waited_for_a_start_are_shared_with_the_engines_that_follow),
    GV_CASE(requests_that_wait_for_an_adapter_show_no_batch_limit),
    GV_CASE(an_engine_outgrows_a_low_prior_with_or_without_polls))
