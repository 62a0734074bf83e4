/*
 * test_node_start.c - what a node does between its start and its first requests: it checks its
 * files, its port and its name, and makes requests wait until it knows its workers.
 */
#include "support/harness.h"

static void a_configuration_test_reads_every_file_of_a_start(void)
{
    struct gv_process process;
    const char *missing = gv_test_path("missing");
    const char *const ring[] = {"grapevine", "--config-test", "--mesh-keyring", missing, NULL};
    CU_ASSERT_EQUAL(gv_process_run(&process, "started", ring), 2);
    CU_ASSERT_TRUE(gv_process_has_said(&process, "keyring.unusable"));
    CU_ASSERT_FALSE(gv_process_has_said(&process, "is good"));
    const char *const flags[][2] = {{"--tls-cert-path", "--tls-key-path"},
                                    {"--admin-tls-cert-path", "--admin-tls-key-path"},
                                    {"--client-cert-path", "--client-key-path"}};
    for (size_t i = 0; i < 3; i++) {
        const char *const certs[] = {"grapevine", "--config-test", flags[i][0], missing,
                                     flags[i][1], missing,         NULL};
        CU_ASSERT_EQUAL(gv_process_run(&process, "started", certs), 2);
        CU_ASSERT_TRUE(gv_process_has_said(&process, "tls.unusable"));
        CU_ASSERT_TRUE(gv_process_has_said(&process, missing));
    }
    const char *const authority[] = {"grapevine", "--config-test", "--ca-cert-path", missing, NULL};
    CU_ASSERT_EQUAL(gv_process_run(&process, "started", authority), 2);
    const char *const token[] = {"grapevine",
                                 "--config-test",
                                 "--service-discovery",
                                 "--selector",
                                 "a=b",
                                 "--kubernetes-api-url",
                                 "http://127.0.0.1:1",
                                 "--kubernetes-token-path",
                                 missing,
                                 NULL};
    CU_ASSERT_EQUAL(gv_process_run(&process, "started", token), 2);
    CU_ASSERT_TRUE(gv_process_has_said(&process, "kubernetes.unusable"));
    const char *const seeds[] = {"grapevine", "--config-test",   "--mesh-insecure",
                                 "--seeds",   "127.0.0.1:99999", NULL};
    CU_ASSERT_EQUAL(gv_process_run(&process, "started", seeds), 2);
    CU_ASSERT_TRUE(gv_process_has_said(&process, "seed.unusable"));
    const char *const workers[] = {"grapevine", "--config-test", "--discovery-file", missing, NULL};
    CU_ASSERT_EQUAL(gv_process_run(&process, "started", workers), 0); /* it may appear later */
    CU_ASSERT_TRUE(gv_process_has_said(&process, "worker_file.unusable"));
    gv_test_write(missing, "{\"workers\":[{\"url\":\"ftp://x\"}]}");
    CU_ASSERT_EQUAL(gv_process_run(&process, "started", workers), 2);
    CU_ASSERT_TRUE(gv_process_has_said(&process, "worker 1: field 'url' is not of the form"));
    const char *const good[] = {"grapevine", "--config-test", NULL};
    CU_ASSERT_EQUAL(gv_process_run(&process, "started", good), 0);
    CU_ASSERT_TRUE(gv_process_has_said(&process, "the configuration is good"));
}

static void a_configuration_test_does_not_call_an_empty_file_good(void)
{
    static const struct {
        const char *text;
        int code;
        const char *message;
    } files[] = {{"", 2, "the file is empty"},
                 {" \r\n\n", 2, "the file is empty"},
                 {"\xef\xbb\xbf", 2, "the file is empty"},
                 {"#port: 1\n", 0, "sets no option"},
                 {"port: 1\n", 0, "is good"},
                 {"cluster_tls_name: router.internal\n", 0, "is good"},
                 {"cluster_tls_name: 'a\"b'\n", 2, "is not a host name"}};
    char path[300];
    struct gv_process process;
    const char *const argv[] = {"grapevine", "--config", path, "--config-test", NULL};
    (void)snprintf(path, sizeof path, "%s/tested.yaml", gv_test_folder());
    for (size_t i = 0; i < sizeof files / sizeof files[0]; i++) {
        gv_test_write(path, files[i].text);
        CU_ASSERT_EQUAL(gv_process_run(&process, "started", argv), files[i].code);
        CU_ASSERT_TRUE(gv_process_has_said(&process, files[i].message));
    }
}

static void the_port_of_another_process_is_shared_only_on_request(void)
{
    const char *const sharing[] = {"--reuse-port", NULL};
    char port[8];
    struct gv_process process;
    struct gv_world_node *node = gv_world_start_alone(&world, NULL); /* with two loops */
    (void)snprintf(port, sizeof port, "%u", (unsigned)node->port);
    const char *const argv[] = {"grapevine", "--host",    "127.0.0.1", "--prometheus-host",
                                "127.0.0.1", "--port",    port,        "--prometheus-port",
                                "0",         "--threads", "2",         NULL};
    CU_ASSERT_EQUAL(gv_process_run(&process, "started", argv), 1);
    CU_ASSERT_TRUE(gv_process_has_said(&process, "node.unbound"));
    CU_ASSERT_TRUE(gv_process_has_said(&process, "--reuse-port"));
    world.nodes[1].port = node->port;
    world.node_count = 2;
    (void)snprintf(world.nodes[1].name, sizeof world.nodes[1].name, "heir");
    CU_ASSERT_TRUE(gv_world_restart_node(&world, &world.nodes[1], sharing));
    CU_ASSERT_EQUAL(world.nodes[1].port, node->port);
    gv_world_end(&world);
}

/* The newcomer only knows a third node, which tells it where the owner of the name is. */
static void a_node_whose_name_is_taken_stops_whichever_seed_it_has(void)
{
    char seed[40];
    struct gv_process process;
    struct gv_world_node *owner = gv_world_start(&world, 1, NULL);
    struct gv_world_node *third = gv_world_add_node(&world, NULL);
    CU_ASSERT_TRUE_FATAL(gv_world_await_members(&world, 2));
    (void)snprintf(seed, sizeof seed, "127.0.0.1:%u", (unsigned)third->mesh_port);
    const char *const argv[] = {"grapevine", "--host",      "127.0.0.1", "--prometheus-host",
                                "127.0.0.1", "--port",      "0",         "--prometheus-port",
                                "0",         "--mesh-host", "127.0.0.1", "--mesh-port",
                                "0",         "--node-name", owner->name, "--seeds",
                                seed,        NULL};
    CU_ASSERT_EQUAL(gv_process_run(&process, "started", argv), 1);
    CU_ASSERT_TRUE(gv_process_has_said(&process, "mesh.conflict"));
    CU_ASSERT_TRUE(gv_world_await_members(&world, 2));
    gv_world_end(&world);
}

/* The same name and another address, as a pod that was replaced: that is no conflict. */
static void a_node_that_was_replaced_takes_its_name_again(void)
{
    (void)gv_world_start(&world, 1, NULL);
    struct gv_world_node *replaced = gv_world_add_node(&world, NULL);
    CU_ASSERT_TRUE_FATAL(gv_world_await_members(&world, 2));
    gv_process_kill(&replaced->process);
    replaced->mesh_port = 0;
    replaced->port = 0;
    replaced->metrics_port = 0;
    CU_ASSERT_TRUE_FATAL(gv_world_restart_node(&world, replaced, NULL));
    CU_ASSERT_TRUE(gv_world_await_members(&world, 2));
    CU_ASSERT_TRUE(gv_world_await_ready(&world));
    gv_world_end(&world);
}

/* Nobody has to poll /readiness before the first request. */
static void a_request_right_after_the_start_waits_and_is_served(void)
{
    gv_world_init(&world, 1, NULL);
    for (int i = 0; i < 3; i++) {
        struct gv_world_node *node = gv_world_add_node(&world, NULL);
        CU_ASSERT_EQUAL(gv_world_chat(node, "hello", NULL, 0), 200);
    }
    gv_world_end(&world);
}

/* Send `path` to the node before anything else comes to it; the status. */
static int ask_first(const char *path)
{
    gv_world_init(&world, 1, NULL);
    int status = gv_talk_get(gv_world_add_node(&world, NULL)->port, path);
    gv_world_end(&world);
    return status;
}

static void questions_about_models_wait_for_the_first_health_checks(void)
{
    CU_ASSERT_EQUAL(ask_first("/v1/models"), 200);
    CU_ASSERT_EQUAL(ask_first("/v1/models/mock-model"), 200);
    CU_ASSERT_EQUAL(ask_first("/get_model_info"), 200);
}

static void an_engine_that_starts_after_the_node_serves_its_first_request(void)
{
    struct gv_world_worker *worker = gv_world_add_worker(&world, "regular");
    gv_process_kill(&worker->process);
    struct gv_world_node *node = gv_world_add_node(&world, NULL);
    int fd = gv_world_send_chat(node, "hello", false);
    CU_ASSERT_TRUE(gv_process_await(&node->process, "state=not_ready", NULL, 0));
    gv_world_restart_worker(&world, worker);
    CU_ASSERT_EQUAL(gv_talk_finish(fd).status, 200);
    gv_world_end(&world);
}

/* The other node has heard of the worker, but its own health checks are still under way. */
static void a_worker_that_one_node_calls_healthy_gets_requests_of_all(void)
{
    const char *const careful[] = {"--health-success-threshold", "4", NULL};
    char id[64] = "";
    char spec[200];
    char path[100];
    for (int i = 0; i < 3; i++) {
        struct gv_world_node *node = gv_world_start_alone(&world, NULL);
        struct gv_world_node *other = gv_world_add_node(&world, careful);
        CU_ASSERT_TRUE_FATAL(gv_world_await_members(&world, 2));
        struct gv_world_worker *worker = gv_world_add_worker(&world, "regular");
        (void)snprintf(spec, sizeof spec, "{\"url\":\"%s\"}", worker->url);
        struct gv_reply reply = gv_talk_ask(node->port, "POST", "/workers", NULL, spec);
        CU_ASSERT_EQUAL(reply.status, 202);
        CU_ASSERT_TRUE(gv_reply_text(&reply, "worker_id", id, sizeof id));
        (void)snprintf(path, sizeof path, "/workers/%s", id);
        GV_AWAIT(gv_talk_says(node->port, path, "\"is_healthy\":true"));
        CU_ASSERT_EQUAL(gv_world_chat(other, "hello", NULL, 0), 200);
        CU_ASSERT_EQUAL(gv_world_chat(node, "hello", NULL, 0), 200);
        gv_world_end(&world);
    }
}

/* How many lines of a node with these flags have `event`? */
static int count_lines(const char *event, const char *const *flags)
{
    struct gv_world_node *node = gv_world_start_alone(&world, flags);
    CU_ASSERT_EQUAL(gv_process_stop(&node->process), 0);
    int count = gv_test_count_lines(node->process.log, event);
    gv_world_end(&world);
    return count;
}

static void one_warning_says_that_a_port_is_open_to_everybody(void)
{
#define EVERYWHERE "--prometheus-host", "0.0.0.0", "--host", "0.0.0.0"
#define OPEN       "--admin-access", "clients"
    CU_ASSERT_EQUAL(count_lines(".open ", ARGS(EVERYWHERE, OPEN)), 1);
    CU_ASSERT_EQUAL(count_lines(".open ", ARGS(EVERYWHERE, OPEN, "--api-key", "sesame")), 0);
    CU_ASSERT_EQUAL(count_lines(".open ", ARGS(OPEN)), 0); /* on 127.0.0.1 */
    CU_ASSERT_EQUAL(count_lines(".open ", ARGS(EVERYWHERE)), 0);
}

GV_VIRTUAL_SUITE("integration/node_start",
                 GV_CASE(a_configuration_test_reads_every_file_of_a_start),
                 GV_CASE(a_configuration_test_does_not_call_an_empty_file_good),
                 GV_CASE(the_port_of_another_process_is_shared_only_on_request),
                 GV_CASE(a_node_whose_name_is_taken_stops_whichever_seed_it_has),
                 GV_CASE(a_node_that_was_replaced_takes_its_name_again),
                 GV_CASE(a_request_right_after_the_start_waits_and_is_served),
                 GV_CASE(questions_about_models_wait_for_the_first_health_checks),
                 GV_CASE(an_engine_that_starts_after_the_node_serves_its_first_request),
                 GV_CASE(a_worker_that_one_node_calls_healthy_gets_requests_of_all),
                 GV_CASE(one_warning_says_that_a_port_is_open_to_everybody))
