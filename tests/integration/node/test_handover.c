/*
 * test_handover.c - nothing is lost when a connection, a port or a socket changes hands: idle
 * connections that are closed, a port that two processes share, a socket that a supervisor keeps.
 */
#include "grapevine/net/inbox.h"
#include "support/harness.h"

#include <fcntl.h>

#define PROBE "GET /liveness HTTP/1.1\r\nHost: router\r\n\r\n"

/* ---- idle connections ---- */

#define IDLE_MS 300

static atomic_bool is_busy;
static atomic_bool may_go_on;

/* On the loop, like a request that takes long to parse. */
static void keep_busy(void *owner, void *message)
{
    (void)owner;
    (void)message;
    atomic_store(&is_busy, true);
    while (!atomic_load(&may_go_on)) {
        gv_test_pause();
    }
}

/* libuv runs timers before it reads sockets, so the idle time can be over when a request is there.
 */
static void a_request_that_has_arrived_is_served_though_the_idle_time_is_over(void)
{
    struct gv_inbox *inbox;
    gv_rig_init(&rig);
    rig.config.client_idle_timeout_ms = IDLE_MS;
    CU_ASSERT_EQUAL_FATAL(gv_inbox_open(rig.loop, 1, keep_busy, &rig, &inbox), GV_OK);
    gv_rig_start(&rig);
    int fd = gv_talk_connect(rig.port);
    CU_ASSERT_TRUE(gv_talk_send_text(fd, PROBE));
    (void)gv_talk_read(fd);
    CU_ASSERT_EQUAL_FATAL(gv_inbox_post(inbox, &rig), GV_OK);
    GV_AWAIT(atomic_load(&is_busy));
    gv_test_skip_ms(IDLE_MS + 1);
    CU_ASSERT_TRUE(gv_talk_send_text(fd, PROBE));
    atomic_store(&may_go_on, true);
    CU_ASSERT_EQUAL(gv_talk_read_status(fd), 200);
    CU_ASSERT_TRUE(gv_talk_read_end(fd)); /* idle again, and closed in time */
    (void)close(fd);
    gv_rig_stop(&rig);
}

/* ---- a shared port ---- */

/* A second process with the first one's name joins the mesh and has to stop. */
static void a_failed_start_on_a_shared_port_costs_no_client_an_error(void)
{
    const char *const sharing[] = {"--reuse-port", NULL};
    struct gv_world_node *node = gv_world_start(&world, 1, sharing);
    char port[8];
    char seed[40];
    (void)snprintf(port, sizeof port, "%u", (unsigned)node->port);
    (void)snprintf(seed, sizeof seed, "127.0.0.1:%u", (unsigned)node->mesh_port);
    const char *const argv[] = {"grapevine",
                                "--reuse-port",
                                "--host",
                                "127.0.0.1",
                                "--port",
                                port,
                                "--threads",
                                "4",
                                "--prometheus-host",
                                "127.0.0.1",
                                "--mesh-host",
                                "127.0.0.1",
                                "--mesh-port",
                                "0",
                                "--prometheus-port",
                                "0",
                                "--node-name",
                                node->name,
                                "--seeds",
                                seed,
                                NULL};
    for (int i = 0; i < 3; i++) {
        struct gv_process process;
        int failures = 0;
        CU_ASSERT_TRUE_FATAL(gv_process_start(&process, "second", argv));
        while (!gv_process_has_said(&process, "node.ended")) {
            failures += gv_world_chat(node, "hello", NULL, 0) != 200;
        }
        CU_ASSERT_EQUAL(gv_process_wait(&process), 1);
        CU_ASSERT_TRUE(gv_process_has_said(&process, "mesh.conflict"));
        CU_ASSERT_EQUAL(failures, 0);
    }
    gv_world_end(&world);
}

/* ---- an inherited socket ---- */

/* Start a router as systemd does it, with the listening socket `fd` and more flags; NULL ends them.
 */
static void start_with_socket(struct gv_process *process, int fd, const char *flag,
                              const char *value)
{
    char script[256];
    (void)snprintf(script, sizeof script,
                   "exec 3<&%d; LISTEN_PID=$$ LISTEN_FDS=1 exec '%s/grapevine' \"$@\"", fd,
                   gv_test_bin());
    const char *const argv[] = {"/bin/bash",
                                "-c",
                                script,
                                "grapevine",
                                "--prometheus-host",
                                "127.0.0.1",
                                "--prometheus-port",
                                "0",
                                "--drain-settle-secs",
                                "0",
                                "--worker-urls",
                                world.workers[0].url,
                                flag,
                                value,
                                NULL};
    CU_ASSERT_TRUE_FATAL(gv_process_start(process, "passed", argv));
}

static int send_chat(uint16_t port)
{
    struct gv_world_node at = {.port = port};
    return gv_world_send_chat(&at, "hello", false);
}

static void requests_wait_in_an_inherited_socket_while_no_router_can_serve_them(void)
{
    uint16_t port;
    char taken[8];
    struct gv_process process;
    gv_world_init(&world, 1, NULL);
    int listening = gv_talk_listen(64, &port);
    int first = send_chat(port);
    (void)snprintf(taken, sizeof taken, "%u", (unsigned)world.workers[0].port);
    start_with_socket(&process, listening, "--health-check-port", taken);
    CU_ASSERT_EQUAL(gv_process_wait(&process), 1);
    start_with_socket(&process, listening, NULL, NULL);
    CU_ASSERT_EQUAL(gv_talk_finish(first).status, 200);
    CU_ASSERT_EQUAL(gv_process_stop(&process), 0);
    int second = send_chat(port); /* between two processes */
    start_with_socket(&process, listening, NULL, NULL);
    CU_ASSERT_EQUAL(gv_talk_finish(second).status, 200);
    (void)close(listening);
    CU_ASSERT_TRUE(gv_process_end(&process));
    gv_world_end(&world);
}

/* The sockets are TCP but for the second, and one more than are served. */
static void every_inherited_tcp_socket_is_served_up_to_the_limit(void)
{
    enum {
        COUNT = GV_PROXY_SOCKETS_MAX + 2
    };
    uint16_t ports[COUNT];
    int fds[COUNT];
    char script[1024] = "exec";
    struct gv_process process;
    gv_world_init(&world, 1, NULL);
    for (int i = 0; i < COUNT; i++) {
        int fd = i == 1 ? socket(AF_INET, SOCK_DGRAM, 0) : gv_talk_listen(64, &ports[i]);
        fds[i] = fcntl(fd, F_DUPFD, 100); /* out of the way of the numbers that they get */
        (void)close(fd);
        (void)snprintf(script + strlen(script), 16, " %d<&%d", 3 + i, fds[i]);
    }
    (void)snprintf(script + strlen(script), sizeof script - strlen(script),
                   "; LISTEN_PID=$$ LISTEN_FDS=%d exec '%s/grapevine' --prometheus-host 127.0.0.1 "
                   "--prometheus-port 0 --threads 2 --drain-settle-secs 0 --worker-urls %s",
                   COUNT, gv_test_bin(), world.workers[0].url);
    const char *const argv[] = {"/bin/bash", "-c", script, NULL};
    CU_ASSERT_TRUE_FATAL(gv_process_start(&process, "passed", argv));
    CU_ASSERT_EQUAL(gv_talk_finish(send_chat(ports[0])).status, 200);
    CU_ASSERT_EQUAL(gv_talk_finish(send_chat(ports[2])).status, 200);
    CU_ASSERT_EQUAL(gv_talk_finish(send_chat(ports[COUNT - 2])).status, 200);
    CU_ASSERT_EQUAL(gv_process_stop(&process), 0);
    CU_ASSERT_TRUE(gv_process_has_said(&process, "node.socket_ignored"));
    CU_ASSERT_TRUE(gv_process_has_said(&process, "node.sockets_ignored"));
    for (int i = 0; i < COUNT; i++) {
        (void)close(fds[i]);
    }
    gv_world_end(&world);
}

GV_SUITE("integration/handover",
         GV_CASE(a_request_that_has_arrived_is_served_though_the_idle_time_is_over),
         GV_CASE(a_failed_start_on_a_shared_port_costs_no_client_an_error),
         GV_CASE(requests_wait_in_an_inherited_socket_while_no_router_can_serve_them),
         GV_CASE(every_inherited_tcp_socket_is_served_up_to_the_limit))
