/*
 * test_process_faults.c - faults of the process environment: no free descriptors, standard files
 * that are closed, full or not read, thousands of signals, SIGSTOP and SIGCONT. Wrong clocks and
 * full disks are in netns_clocks, invalid configuration files in unit/config.
 */
#ifndef _GNU_SOURCE
#define _GNU_SOURCE /* prlimit() */
#endif
#include "support/harness.h"

#include <arpa/inet.h>
#include <netinet/in.h>
#include <sys/resource.h>

#define LIVENESS "GET /liveness HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n"

/* ---- no descriptors left ---- */

/* CPU time of the process in ticks of 10 ms. */
static long used_ticks(pid_t pid)
{
    char path[64];
    char text[1024] = "";
    snprintf(path, sizeof path, "/proc/%d/stat", (int)pid);
    CU_ASSERT_FATAL(gv_test_read(path, text, sizeof text));
    const char *at = strrchr(text, ')');
    CU_ASSERT_PTR_NOT_NULL_FATAL(at);
    for (int field = 2; field < 14; field++) { /* as proc(5) numbers them */
        at = strchr(at + 1, ' ');
        CU_ASSERT_PTR_NOT_NULL_FATAL(at);
    }
    char *rest;
    long user = strtol(at, &rest, 10);
    return user + strtol(rest, NULL, 10);
}

/* Connections that cannot be accepted wait in the kernel, and the node does not spin. */
static void without_descriptors_a_node_waits_without_using_cpu(void)
{
    enum {
        CLIENTS = 5
    };
    struct gv_world_node *node = gv_world_start(&world, 1, NULL);
    pid_t pid = node->process.pid;
    struct rlimit before;
    int fds[CLIENTS];
    CU_ASSERT_EQUAL_FATAL(prlimit(pid, RLIMIT_NOFILE, NULL, &before), 0);
    struct rlimit none = {.rlim_cur = 3, .rlim_max = before.rlim_max};
    CU_ASSERT_EQUAL_FATAL(prlimit(pid, RLIMIT_NOFILE, &none, NULL), 0);
    for (int i = 0; i < CLIENTS; i++) {
        fds[i] = gv_talk_connect(node->port);
        CU_ASSERT_TRUE(gv_talk_send_text(fds[i], LIVENESS));
    }
    CU_ASSERT_TRUE(gv_process_await(&node->process, "listener.pause", NULL, 0));
    long ticks = used_ticks(pid);
    gv_test_outlast_ms(1500);
    GV_ASSERT_THAT(used_ticks(pid) - ticks, <, 100); /* a spinning thread would use 150 */
    CU_ASSERT_EQUAL_FATAL(prlimit(pid, RLIMIT_NOFILE, &before, NULL), 0);
    for (int i = 0; i < CLIENTS; i++) { /* all are served, though late */
        CU_ASSERT_EQUAL(gv_talk_finish(fds[i]).status, 200);
    }
    gv_world_end(&world);
}

/* ---- standard files ---- */

/* Everything received until the end of the connection must be one answer. */
static void has_only_the_answer(uint16_t port)
{
    char got[8192];
    size_t len = 0;
    ssize_t more;
    int fd = gv_talk_connect(port);
    CU_ASSERT_TRUE(gv_talk_send_text(fd, "GET /nowhere HTTP/1.1\r\nHost: x\r\n\r\n" LIVENESS));
    while (len < sizeof got - 1 && (more = recv(fd, got + len, sizeof got - 1 - len, 0)) > 0) {
        len += (size_t)more;
    }
    got[len] = '\0';
    CU_ASSERT_EQUAL(strncmp(got, "HTTP/1.1 503 ", 13), 0); /* there are no workers */
    GV_ASSERT_CONTAINS(got, "\"error\"}HTTP/1.1 200 OK\r\n");
    GV_ASSERT_LACKS(got, "access");
    close(fd);
}

/* `files` are redirections in bash, e.g. ">&- 2>&-". */
static void serves_with_files(const char *files)
{
    char command[1024];
    uint16_t port = gv_test_reserve_port();
    snprintf(command, sizeof command,
             "exec %s/grapevine --host 127.0.0.1 --port %u --prometheus-host 127.0.0.1 "
             "--prometheus-port 0 --threads 1 --drain-settle-secs 0 --log-level debug %s",
             gv_test_bin(), (unsigned)port, files);
    const char *const argv[] = {"/bin/bash", "-c", command, NULL};
    struct gv_process process;
    CU_ASSERT_TRUE_FATAL(gv_process_start(&process, "bare", argv));
    GV_AWAIT_THAT(gv_talk_get(port, "/liveness"), ==, 200);
    for (int i = 0; i < 20; i++) {
        has_only_the_answer(port);
    }
    CU_ASSERT_EQUAL(gv_process_stop(&process), 0);
}

static void with_closed_standard_files_logs_reach_no_connection(void)
{
    serves_with_files(">&- 2>&-");
    serves_with_files("<&- >&- 2>&-");
    serves_with_files("2>&-");
}

static void a_full_or_unread_log_does_not_block_requests(void)
{
    serves_with_files("2>/dev/full");
    serves_with_files("2> >(head -n 1 >&2)"); /* a pipe whose reader ends after the first line */
}

/* ---- signals ---- */

static void ten_thousand_hangups_and_broken_pipes_change_nothing(void)
{
    struct gv_world_node *node = gv_world_start(&world, 1, NULL);
    for (int i = 0; i < 10000; i++) {
        gv_process_signal(&node->process, i % 10 == 9 ? SIGPIPE : SIGHUP);
        if (i % 1000 == 0) {
            CU_ASSERT_EQUAL(gv_world_chat(node, "between two signals", NULL, 0), 200);
        }
    }
    CU_ASSERT_EQUAL(gv_world_chat(node, "after all signals", NULL, 0), 200);
    gv_world_end(&world);
}

/* Requests that arrived while it was stopped are answered, and a stream under way continues. */
static void a_node_continues_after_sigstop_and_sigcont(void)
{
    static const char *const slow[] = {"--speed",         "1", "--decode-ms", "100",
                                       "--output-tokens", "4", NULL};
    char got[8192];
    struct gv_world_node *node = gv_world_start_with(&world, 1, slow, NULL);
    int stream = gv_world_send_chat(node, "a stream", true);
    CU_ASSERT_TRUE(gv_talk_read_until(stream, "data: ", got, sizeof got));
    gv_process_signal(&node->process, SIGSTOP);
    int waiting = gv_world_send_chat(node, "while it stands still", false);
    int gone = gv_world_send_chat(node, "nobody waits for this", false);
    gv_talk_reset(gone);
    CU_ASSERT_TRUE(
        gv_world_await_stat(&world.workers[0], "finished", 1)); /* the engine was not stopped */
    gv_process_signal(&node->process, SIGCONT);
    CU_ASSERT_TRUE(gv_talk_read_until(stream, "[DONE]", got, sizeof got));
    CU_ASSERT_EQUAL(gv_talk_read_status(waiting), 200);
    close(stream);
    close(waiting);
    CU_ASSERT_TRUE(gv_world_await_idle(&world));
    gv_world_end(&world);
}

GV_SUITE("integration/process_faults", GV_CASE(without_descriptors_a_node_waits_without_using_cpu),
         GV_CASE(with_closed_standard_files_logs_reach_no_connection),
         GV_CASE(a_full_or_unread_log_does_not_block_requests),
         GV_CASE(ten_thousand_hangups_and_broken_pipes_change_nothing),
         GV_CASE(a_node_continues_after_sigstop_and_sigcont))
