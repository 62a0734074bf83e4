/*
 * continue_faults.c - the engines and the router of `storm continue`. One engine at a time is
 * killed, stopped or removed, and comes back before the next one fails.
 */
#define _GNU_SOURCE
#include "continue.h"

#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#define MS             UINT64_C(1000000)
#define AWAY_MS        4000u /* of an engine that was killed, stopped or removed */
#define REST_MS        2500u /* until the next fault */
#define PATH_MAX_BYTES 512

struct engine {
    pid_t pid;
    uint16_t port;
};

static struct engine engines[CONTINUE_ENGINES_MAX];
static char self[PATH_MAX_BYTES]; /* this program */
static uint32_t counts[CONTINUE_FAULT_COUNT];
static enum continue_fault last;
static uint32_t victim;
static bool is_away;
static uint64_t next_ns;
static uint64_t draws;

static uint32_t draw_below(uint32_t bound)
{
    uint64_t x = (continue_options.seed * 1000 + ++draws) * UINT64_C(0x9E3779B97F4A7C15);
    x = (x ^ (x >> 30)) * UINT64_C(0xBF58476D1CE4E5B9);
    return (uint32_t)((x ^ (x >> 31)) % bound);
}

/* A program of its own, so that it does not hold the sockets of the clients. */
static void start_engine(uint32_t number)
{
    struct engine *engine = &engines[number];
    char port[16], own_number[16], pace[16], line[32] = "";
    int out[2];
    snprintf(port, sizeof port, "%u", engine->port);
    snprintf(own_number, sizeof own_number, "%u", number + 1);
    snprintf(pace, sizeof pace, "%u", continue_options.pace_ms);
    if (pipe2(out, O_CLOEXEC) != 0 || (engine->pid = fork()) < 0) {
        harness_fail("fork");
    }
    if (engine->pid == 0) {
        (void)prctl(PR_SET_PDEATHSIG, SIGKILL);
        (void)dup2(out[1], STDOUT_FILENO);
        execl(self, self, "continue", "--engine", port, own_number, pace, (char *)NULL);
        _exit(127);
    }
    close(out[1]);
    ssize_t got = read(out[0], line, sizeof line - 1);
    close(out[0]);
    engine->port = (uint16_t)strtoul(line, NULL, 10);
    if (got <= 0 || engine->port == 0) {
        errno = ECHILD;
        harness_fail("an engine did not start");
    }
}

static void add_worker(const struct engine *engine)
{
    char body[128];
    snprintf(body, sizeof body, "{\"url\":\"http://127.0.0.1:%u\",\"runtime\":\"vllm\"}",
             engine->port);
    if (strstr(router_ask(router_http, "POST", "/workers", body), " 202 ") == NULL) {
        errno = EPROTO;
        harness_fail("POST /workers");
    }
}

/* The id is beside the URL in the list of workers. */
static void remove_worker(const struct engine *engine)
{
    char url[64], path[128];
    snprintf(url, sizeof url, "http://127.0.0.1:%u\"", engine->port);
    const char *list = router_get(router_http, "/workers");
    const char *at = strstr(list, url);
    const char *id = NULL;
    for (const char *next = list;
         at != NULL && (next = strstr(next, "\"id\":")) != NULL && next < at; next += 5) {
        id = next;
    }
    if (id == NULL || sscanf(id, "\"id\": \"%63[^\"]", url) != 1) {
        errno = EPROTO;
        harness_fail("the worker is not in the list");
    }
    snprintf(path, sizeof path, "/workers/%s", url);
    (void)router_ask(router_http, "DELETE", path, "");
}

static void start_router(void)
{
    static const char *const flags[] = {
        "--host",
        "127.0.0.1",
        "--port",
        "0",
        "--prometheus-host",
        "127.0.0.1",
        "--prometheus-port",
        "0",
        "--threads",
        "1",
        "--log-level",
        "error",
        "--drain-settle-secs",
        "0",
        "--health-check-interval-secs",
        "1",
        "--worker-silence-timeout-secs",
        "1",
        "--cb-timeout-duration-secs",
        "2",
        "--stream-idle-timeout-secs",
    };
    char path[PATH_MAX_BYTES + 16], copy[PATH_MAX_BYTES], idle[16];
    const char *argv[48] = {path};
    int count = 1;
    const char *bin = getenv("GV_BIN");
    memcpy(copy, self, sizeof copy);
    snprintf(path, sizeof path, "%s/grapevine", bin != NULL ? bin : dirname(copy));
    snprintf(idle, sizeof idle, "%g", CONTINUE_IDLE_MS / 1000.0);
    for (size_t i = 0; i < sizeof flags / sizeof flags[0]; i++) {
        argv[count++] = flags[i];
    }
    argv[count++] = idle;
    if (!continue_options.is_calm) { /* so that an older router can be measured */
        argv[count++] = "--drain-timeout-secs";
        argv[count++] = "1";
    }
    router_start((char *const *)(uintptr_t)argv);
}

void continue_faults_open(void)
{
    ssize_t len = readlink("/proc/self/exe", self, sizeof self - 1);
    self[len > 0 ? len : 0] = '\0';
    start_router();
    for (uint32_t i = 0; i < continue_options.engines; i++) {
        start_engine(i);
        add_worker(&engines[i]);
    }
    while (strstr(router_get(router_http, "/readiness"), " 200 ") == NULL) {
        harness_poll(50);
    }
    next_ns = harness_clock_ns() + 2 * REST_MS * MS;
}

static void begin_fault(void)
{
    uint32_t round = (counts[CONTINUE_KILL] + counts[CONTINUE_STOP] + counts[CONTINUE_DRAIN]) /
                     CONTINUE_FAULT_COUNT;
    do { /* each kind once in a round, so that a short run has all */
        last = (enum continue_fault)draw_below(CONTINUE_FAULT_COUNT);
    } while (counts[last] > round);
    victim = draw_below(continue_options.engines);
    counts[last] += 1;
    switch (last) {
    case CONTINUE_KILL:
        kill(engines[victim].pid, SIGKILL);
        (void)waitpid(engines[victim].pid, NULL, 0);
        break;
    case CONTINUE_STOP:
        kill(engines[victim].pid, SIGSTOP);
        break;
    case CONTINUE_DRAIN:
        remove_worker(&engines[victim]);
        break;
    case CONTINUE_FAULT_COUNT:
        break;
    }
}

static void end_fault(void)
{
    switch (last) {
    case CONTINUE_KILL:
        start_engine(victim);
        break;
    case CONTINUE_STOP:
        kill(engines[victim].pid, SIGCONT);
        break;
    case CONTINUE_DRAIN:
        add_worker(&engines[victim]);
        break;
    case CONTINUE_FAULT_COUNT:
        break;
    }
}

void continue_faults_tick(void)
{
    if (harness_now_ns < next_ns || continue_options.is_calm) {
        return;
    }
    if (is_away) {
        end_fault();
    } else {
        begin_fault();
    }
    is_away = !is_away;
    next_ns = harness_clock_ns() + (is_away ? AWAY_MS : REST_MS) * MS;
}

enum continue_fault continue_faults_last(void)
{
    return last;
}

uint32_t continue_faults_count(enum continue_fault fault)
{
    return counts[fault];
}

void continue_faults_close(void)
{
    kill(router_pid, SIGTERM);
    (void)waitpid(router_pid, NULL, 0);
    router_pid = 0;
    for (uint32_t i = 0; i < continue_options.engines; i++) {
        kill(engines[i].pid, SIGKILL);
        (void)waitpid(engines[i].pid, NULL, 0);
    }
}
