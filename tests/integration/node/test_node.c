/*
 * test_node.c - start, readiness, drain and end of a real process, and its messages when it cannot
 * start.
 */
#include "support/harness.h"

#include <arpa/inet.h>

static struct gv_world_node *start(int workers, const char *const *flags)
{
    gv_world_init(&world, workers, NULL);
    return gv_world_add_node(&world, flags);
}

static void without_workers_a_node_is_alive_but_not_ready(void)
{
    struct gv_world_node *node = start(0, NULL);
    CU_ASSERT_EQUAL(gv_talk_get(node->port, "/liveness"), 200);
    CU_ASSERT_EQUAL(gv_talk_get(node->port, "/readiness"), 503);
    gv_world_end(&world);
}

/* A node is ready only when all its workers have been probed, so the first request can choose among
 * them. */
static void a_node_is_ready_when_it_has_probed_all_its_workers(void)
{
    struct gv_world_node *node = start(4, NULL);
    CU_ASSERT_TRUE_FATAL(gv_world_await_ready(&world));
    CU_ASSERT_EQUAL(gv_world_healthy(node), 4);
    gv_world_end(&world);
}

static void with_workers_a_node_becomes_ready_and_prints_its_ports(void)
{
    struct gv_world_node *node = start(1, NULL);
    CU_ASSERT_NOT_EQUAL(node->port, 0);
    CU_ASSERT_NOT_EQUAL(node->mesh_port, 0);
    CU_ASSERT_NOT_EQUAL(node->metrics_port, 0);
    CU_ASSERT_TRUE(gv_world_await_ready(&world));
    CU_ASSERT_EQUAL(gv_talk_get(node->metrics_port, "/metrics"), 200);
    gv_world_end(&world);
}

/* Send a request and wait until the engine has it. Returns the connection. */
static int ask(struct gv_world_node *node)
{
    int fd = gv_world_send_chat(node, "a slow question", false);
    GV_ASSERT_THAT_FATAL(fd, >=, 0);
    GV_AWAIT_THAT(gv_world_stat(&world.workers[0], "requests"), >=, 1);
    return fd;
}

/* An answer that takes longer than the port stays open is still delivered completely. */
static void after_sigterm_requests_in_flight_end_and_new_ones_are_refused(void)
{
    const char *const flags[] = {"--drain-settle-secs", "1", NULL};
    struct gv_world_node *node = start(1, flags);
    CU_ASSERT_TRUE_FATAL(gv_world_await_ready(&world));
    gv_world_fault(&world.workers[0], "{\"kind\":\"slow\",\"ms\":3000}");
    int fd = ask(node);
    gv_process_signal(&node->process, SIGTERM);
    /* 503 during the drain, or a closed port if this test is delayed until after it. */
    GV_AWAIT(gv_talk_get(node->port, "/readiness") == 503 || !gv_talk_accepts(node->port));
    GV_AWAIT(!gv_talk_accepts(node->port));
    struct gv_reply reply = gv_talk_finish(fd);
    CU_ASSERT_EQUAL(reply.status, 200);
    CU_ASSERT_TRUE(reply.whole);
    CU_ASSERT_EQUAL(gv_process_wait(&node->process), 0);
    CU_ASSERT_TRUE(gv_process_has_said(&node->process, "node.drained"));
    gv_world_end(&world);
}

/* As with a supervisor: the socket listens, and has its first client, before the node starts. */
static void an_inherited_socket_is_served_by_all_loops(void)
{
    uint16_t port;
    int fd = gv_talk_listen(64, &port);
    int early = gv_talk_connect(port);
    CU_ASSERT(gv_talk_send_text(early, "GET /health HTTP/1.1\r\nHost: x\r\n\r\n"));
    char script[256];
    (void)snprintf(script, sizeof script,
                   "exec 3<&%d; LISTEN_PID=$$ LISTEN_FDS=1 exec '%s/grapevine' \"$@\"", fd,
                   gv_test_bin());
    const char *const argv[] = {
        "/bin/bash",         "-c", script,      "grapevine", "--port",      "1", /* unused */
        "--prometheus-port", "0",  "--threads", "2",         "--node-name", "passed", NULL};
    struct gv_process process;
    CU_ASSERT_TRUE_FATAL(gv_process_start(&process, "passed", argv));
    CU_ASSERT_EQUAL(gv_talk_read_status(early), 200);
    for (int i = 0; i < 10; i++) {
        CU_ASSERT_EQUAL(gv_talk_get(port, "/health"), 200);
    }
    (void)close(early);
    (void)close(fd);
    gv_process_signal(&process, SIGTERM);
    CU_ASSERT(gv_process_await(&process, "node.draining", NULL, 0));
    CU_ASSERT_EQUAL(gv_process_stop(&process), 1);
}

static void a_second_signal_stops_the_node_at_once_with_1(void)
{
    const char *const flags[] = {"--drain-settle-secs", "30", NULL};
    struct gv_world_node *node = start(1, flags);
    CU_ASSERT_TRUE_FATAL(gv_world_await_ready(&world));
    gv_process_signal(&node->process, SIGTERM);
    CU_ASSERT_TRUE(gv_process_await(&node->process, "node.draining", NULL, 0));
    gv_process_signal(&node->process, SIGINT);
    CU_ASSERT_EQUAL(gv_process_wait(&node->process), 1);
    CU_ASSERT_TRUE(gv_process_has_said(&node->process, "node.forced"));
    gv_world_end(&world);
}

static void a_drain_ends_at_its_timeout(void)
{
    const char *const flags[] = {"--shutdown-grace-period-secs", "1", NULL};
    struct gv_world_node *node = start(1, flags);
    CU_ASSERT_TRUE_FATAL(gv_world_await_ready(&world));
    gv_world_fault(&world.workers[0], "{\"kind\":\"hang_before_head\"}");
    int fd = ask(node);
    CU_ASSERT_EQUAL(gv_process_stop(&node->process), 0);
    CU_ASSERT_TRUE(gv_process_has_said(&node->process, "node.drain_cut"));
    (void)close(fd);
    gv_world_end(&world);
}

static int end_of(const char *const *argv, const char *reports)
{
    struct gv_process process;
    int code = gv_process_run(&process, "failing", argv);
    CU_ASSERT_TRUE(gv_process_has_said(&process, reports));
    return code;
}

static void a_port_in_use_is_an_error_that_names_it(void)
{
    struct gv_world_node *node = start(0, NULL);
    char port[8];
    (void)snprintf(port, sizeof port, "%u", (unsigned)node->metrics_port);
    const char *const argv[] = {"grapevine",
                                "--host",
                                "127.0.0.1",
                                "--port",
                                port, /* in use without SO_REUSEPORT */
                                "--prometheus-port",
                                "0",
                                NULL};
    CU_ASSERT_EQUAL(end_of(argv, "node.unbound"), 1);
    const char *const metrics[] = {"grapevine", "--host", "127.0.0.1", "--prometheus-host",
                                   "127.0.0.1", "--port", "0",         "--prometheus-port",
                                   port,        NULL};
    CU_ASSERT_EQUAL(end_of(metrics, "node.no_metrics"), 1);
    (void)snprintf(port, sizeof port, "%u", (unsigned)node->mesh_port);
    const char *const mesh[] = {
        "grapevine", "--host",        "127.0.0.1",   "--port", "0", "--prometheus-port",
        "0",         "--enable-mesh", "--mesh-port", port,     NULL};
    CU_ASSERT_EQUAL(end_of(mesh, "mesh.unbound"), 1);
    gv_world_end(&world);
}

static void of_two_nodes_with_one_name_the_newer_stops(void)
{
    const char *const flags[] = {"--node-name", "twin", NULL};
    struct gv_world_node *older = start(1, flags);
    CU_ASSERT_TRUE_FATAL(gv_world_await_ready(&world));
    struct gv_world_node *newer = gv_world_add_node(&world, flags);
    CU_ASSERT_EQUAL(gv_process_wait(&newer->process), 1);
    CU_ASSERT_TRUE(gv_process_has_said(&newer->process, "mesh.conflict"));
    CU_ASSERT_EQUAL(gv_talk_get(older->port, "/readiness"), 200);
    gv_world_end(&world);
}

/* With a copied --state-dir both have the same key. */
static void of_two_nodes_with_one_name_and_key_the_copy_stops(void)
{
    char folder[300], lock[320];
    (void)snprintf(folder, sizeof folder, "%s/twins", gv_test_folder());
    (void)snprintf(lock, sizeof lock, "%s/lock", folder);
    const char *const flags[] = {"--node-name", "twin", "--state-dir", folder, NULL};
    struct gv_world_node *older = start(1, flags);
    CU_ASSERT_EQUAL(unlink(lock), 0); /* No process holds the lock of a copy. */
    struct gv_world_node *newer = gv_world_add_node(&world, flags);
    CU_ASSERT_EQUAL(gv_process_wait(&newer->process), 1);
    CU_ASSERT_TRUE(gv_process_has_said(&newer->process, "empty --state-dir"));
    CU_ASSERT_EQUAL(gv_talk_get(older->port, "/liveness"), 200);
    gv_world_end(&world);
}

GV_SUITE("integration/node", GV_CASE(without_workers_a_node_is_alive_but_not_ready),
         GV_CASE(with_workers_a_node_becomes_ready_and_prints_its_ports),
         GV_CASE(a_node_is_ready_when_it_has_probed_all_its_workers),
         GV_CASE(after_sigterm_requests_in_flight_end_and_new_ones_are_refused),
         GV_CASE(an_inherited_socket_is_served_by_all_loops),
         GV_CASE(a_second_signal_stops_the_node_at_once_with_1),
         GV_CASE(a_drain_ends_at_its_timeout), GV_CASE(a_port_in_use_is_an_error_that_names_it),
         GV_CASE(of_two_nodes_with_one_name_the_newer_stops),
         GV_CASE(of_two_nodes_with_one_name_and_key_the_copy_stops))
