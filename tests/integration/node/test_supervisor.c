/*
 * test_supervisor.c - what a node tells systemd, by the protocol of sd_notify(3): a socket of this
 * test stands in for the one of systemd.
 */
#include "support/harness.h"

#include <dirent.h>
#include <stddef.h>
#include <sys/ptrace.h>
#include <sys/time.h>
#include <sys/un.h>
#include <sys/wait.h>

/* Open the socket of a supervisor. `name` is its path, or "@" and a name that is no file. */
static int supervise(const char *name)
{
    struct sockaddr_un addr = {.sun_family = AF_UNIX};
    struct timeval longest = {.tv_sec = GV_PROCESS_DEADLINE_MS / 1000};
    size_t len = strlen(name);
    GV_ASSERT_THAT_FATAL(len, <, sizeof addr.sun_path);
    memcpy(addr.sun_path, name, len);
    addr.sun_path[0] = name[0] == '@' ? '\0' : name[0];
    int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    CU_ASSERT_EQUAL_FATAL(bind(fd, (const struct sockaddr *)&addr,
                               (socklen_t)(offsetof(struct sockaddr_un, sun_path) + len)),
                          0);
    CU_ASSERT_EQUAL(setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &longest, sizeof longest), 0);
    CU_ASSERT_EQUAL(setenv("NOTIFY_SOCKET", name, 1), 0);
    return fd;
}

static void in_folder(char path[100], const char *name)
{
    GV_ASSERT_THAT_FATAL(snprintf(path, 100, "%s/%s", gv_test_folder(), name), <, 100);
}

/* Wait for a message that begins with `first`, and return all of it. */
static const char *await(int fd, const char *first)
{
    static char text[512];
    ssize_t len;
    do {
        len = recv(fd, text, sizeof text - 1, 0);
        text[len < 0 ? 0 : len] = '\0';
    } while (len >= 0 && strncmp(text, first, strlen(first)) != 0);
    GV_ASSERT_THAT(len, >=, 0);
    return text;
}

static void start(void)
{
    (void)gv_world_start_alone(&world, NULL);
}

static void end(int fd)
{
    unsetenv("NOTIFY_SOCKET");
    unsetenv("WATCHDOG_USEC");
    unsetenv("WATCHDOG_PID");
    gv_world_end(&world);
    (void)close(fd);
}

/* There is no worker: a start that waited for one would be ended by systemd. */
static void systemd_hears_of_start_reload_and_stop(void)
{
    char path[100];
    in_folder(path, "notify");
    int fd = supervise(path);
    static const char *const flags[] = {"--drain-settle-secs", "5", NULL};
    (void)gv_world_start_alone(&world, flags);
    GV_ASSERT_CONTAINS(await(fd, "READY=1"), "STATUS=running, but no worker is ready");
    gv_process_signal(&world.nodes[0].process, SIGHUP);
    GV_ASSERT_CONTAINS(await(fd, "RELOADING=1"), "\nMONOTONIC_USEC=");
    (void)await(fd, "READY=1");
    gv_process_signal(&world.nodes[0].process, SIGTERM);
    /* 5 s to settle, 180 s for requests, and what the end itself may take. */
    GV_ASSERT_CONTAINS(await(fd, "STOPPING=1"), "\nEXTEND_TIMEOUT_USEC=194000000\n");
    end(fd);
}

static void systemd_sees_whether_workers_are_ready(void)
{
    char name[100];
    (void)snprintf(name, sizeof name, "@grapevine-test-%ld", (long)getpid());
    int fd = supervise(name);
    static const char *const flags[] = {"--health-check-interval-secs", "0.1",
                                        "--health-failure-threshold", "1", NULL};
    gv_world_add_worker(&world, "regular");
    (void)gv_world_add_node(&world, flags);
    (void)await(fd, "STATUS=ready");
    gv_process_kill(&world.workers[0].process);
    (void)await(fd, "STATUS=running, but no worker is ready");
    end(fd);
}

/* The thread of the node with this name. */
static pid_t thread_of(pid_t pid, const char *name)
{
    char path[300];
    char comm[32];
    pid_t found = 0;
    (void)snprintf(path, sizeof path, "/proc/%ld/task", (long)pid);
    DIR *threads = opendir(path);
    CU_ASSERT_PTR_NOT_NULL_FATAL(threads);
    for (struct dirent *at = readdir(threads); at != NULL && found == 0; at = readdir(threads)) {
        (void)snprintf(path, sizeof path, "/proc/%ld/task/%.20s/comm", (long)pid, at->d_name);
        FILE *file = at->d_name[0] == '.' ? NULL : fopen(path, "re");
        if (file != NULL) {
            bool is_it =
                fgets(comm, sizeof comm, file) != NULL && strncmp(comm, name, strlen(name)) == 0;
            found = is_it ? (pid_t)strtol(at->d_name, NULL, 10) : 0;
            (void)fclose(file);
        }
    }
    (void)closedir(threads);
    return found;
}

/* How many messages are there that begin with `first`, now? */
static int count(int fd, const char *first)
{
    char text[512];
    int found = 0;
    for (;;) {
        ssize_t len = recv(fd, text, sizeof text - 1, MSG_DONTWAIT);
        if (len < 0) {
            return found;
        }
        text[len] = '\0';
        found += strncmp(text, first, strlen(first)) == 0 ? 1 : 0;
    }
}

/* One thread is stopped as a debugger does it; the others go on. */
static void watchdog_is_silent_while_one_loop_hangs(void)
{
    static const char *const loops[] = {"gv-data-0", "gv-mesh"};
    char path[100];
    in_folder(path, "watchdog");
    int fd = supervise(path);
    CU_ASSERT_EQUAL(setenv("WATCHDOG_USEC", "100000", 1), 0);
    start();
    for (size_t i = 0; i < sizeof loops / sizeof loops[0]; i++) {
        for (int beat = 0; beat < 3; beat++) {
            (void)await(fd, "WATCHDOG=1");
        }
        pid_t thread = thread_of(world.nodes[0].process.pid, loops[i]);
        GV_ASSERT_THAT_FATAL(thread, >, 0);
        CU_ASSERT_EQUAL_FATAL(ptrace(PTRACE_SEIZE, thread, NULL, NULL), 0);
        CU_ASSERT_EQUAL(ptrace(PTRACE_INTERRUPT, thread, NULL, NULL), 0);
        CU_ASSERT_EQUAL(waitpid(thread, NULL, __WALL), thread);
        (void)count(fd, "WATCHDOG=1");
        gv_test_outlast_ms(500);                        /* 20 times what lies between two of them */
        GV_ASSERT_THAT(count(fd, "WATCHDOG=1"), <=, 1); /* the thread may have answered before */
        CU_ASSERT_EQUAL(ptrace(PTRACE_DETACH, thread, NULL, NULL), 0);
    }
    (void)await(fd, "WATCHDOG=1");
    end(fd);
}

static void watchdog_of_another_process_is_left_alone(void)
{
    char path[100];
    in_folder(path, "other");
    int fd = supervise(path);
    CU_ASSERT_EQUAL(setenv("WATCHDOG_USEC", "1000", 1), 0);
    CU_ASSERT_EQUAL(setenv("WATCHDOG_PID", "1", 1), 0);
    start();
    CU_ASSERT_TRUE(gv_world_await_started(&world.nodes[0]));
    CU_ASSERT_EQUAL(count(fd, "WATCHDOG=1"), 0);
    end(fd);
}

GV_SUITE("integration/supervisor", GV_CASE(systemd_hears_of_start_reload_and_stop),
         GV_CASE(systemd_sees_whether_workers_are_ready),
         GV_CASE(watchdog_is_silent_while_one_loop_hangs),
         GV_CASE(watchdog_of_another_process_is_left_alone))
