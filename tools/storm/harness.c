/*
 * harness.c - see harness.h.
 */
#define _GNU_SOURCE
#include "harness.h"

#include "grapevine/net/loop.h"

#include <arpa/inet.h>
#include <errno.h>
#include <netinet/in.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <time.h>
#include <unistd.h>

#define EVENTS_MAX     256
#define RESPONSE_BYTES (512 * 1024)

uint64_t harness_now_ns;
pid_t router_pid;
char router_http[64], router_metrics[64];

static int poller;

void harness_fail(const char *what)
{
    fprintf(stderr, "%s: %s: %s\n", program_invocation_short_name, what, strerror(errno));
    if (router_pid > 0) {
        kill(router_pid, SIGKILL);
    }
    exit(1);
}

/* ---- the loop ---- */

uint64_t harness_clock_ns(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (uint64_t)now.tv_sec * UINT64_C(1000000000) + (uint64_t)now.tv_nsec;
}

void harness_open(void)
{
    (void)gv_raise_file_limit();
    poller = epoll_create1(EPOLL_CLOEXEC);
    if (poller < 0) {
        harness_fail("epoll_create");
    }
    harness_now_ns = harness_clock_ns();
}

void harness_poll(int wait_ms)
{
    struct epoll_event ready[EVENTS_MAX];
    int count = epoll_wait(poller, ready, EVENTS_MAX, wait_ms);
    harness_now_ns = harness_clock_ns();
    for (int i = 0; i < count; i++) {
        struct source *source = ready[i].data.ptr;
        if (source->fd >= 0) {
            source->on_ready(source, ready[i].events);
        }
    }
}

static void control(int operation, struct source *source, uint32_t events)
{
    struct epoll_event event = {.events = events, .data.ptr = source};
    if (epoll_ctl(poller, operation, source->fd, &event) != 0) {
        harness_fail("epoll_ctl");
    }
}

void harness_watch(struct source *source, uint32_t events)
{
    control(EPOLL_CTL_ADD, source, events);
}

void harness_change(struct source *source, uint32_t events)
{
    control(EPOLL_CTL_MOD, source, events);
}

void harness_close(struct source *source, bool reset)
{
    if (source->fd < 0) {
        return;
    }
    if (reset) {
        struct linger at_once = {.l_onoff = 1, .l_linger = 0};
        (void)setsockopt(source->fd, SOL_SOCKET, SO_LINGER, &at_once, sizeof at_once);
    }
    /* Closing alone would not end the events: a child between fork and exec has the descriptor,
     * too. */
    (void)epoll_ctl(poller, EPOLL_CTL_DEL, source->fd, NULL);
    close(source->fd);
    source->fd = -1;
}

/* ---- the router ---- */

void router_start(char *const *argv)
{
    char line[1024] = "";
    int out[2];
    if (pipe(out) != 0 || (router_pid = fork()) < 0) {
        harness_fail("fork");
    }
    if (router_pid == 0) {
        (void)prctl(PR_SET_PDEATHSIG, SIGKILL);
        (void)dup2(out[1], STDOUT_FILENO);
        close(out[0]);
        close(out[1]);
        execvp(argv[0], argv);
        perror(argv[0]);
        _exit(127);
    }
    close(out[1]);
    FILE *output = fdopen(out[0], "r"); /* stays open: the router may write more */
    if (output == NULL || fgets(line, sizeof line, output) == NULL) {
        errno = ECHILD;
        harness_fail("the router said nothing");
    }
    const char *http = strstr(line, " http="), *metrics = strstr(line, " metrics=");
    if (http == NULL || metrics == NULL || sscanf(http, " http=%63s", router_http) != 1 ||
        sscanf(metrics, " metrics=%63s", router_metrics) != 1) {
        errno = EPROTO;
        harness_fail("the router's ports are not in its first line");
    }
}

const char *router_get(const char *target, const char *path)
{
    return router_ask(target, "GET", path, "");
}

const char *router_ask(const char *target, const char *method, const char *path, const char *body)
{
    static char response[RESPONSE_BYTES];
    char request[1024];
    struct timeval timeout = {.tv_sec = 60};
    struct sockaddr_in addr = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    addr.sin_port = htons((uint16_t)strtoul(strrchr(target, ':') + 1, NULL, 10));
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    int len = snprintf(request, sizeof request,
                       "%s %s HTTP/1.1\r\nHost: %s\r\nConnection: close\r\nContent-Length: %zu\r\n"
                       "\r\n%s",
                       method, path, target, strlen(body), body);
    (void)setsockopt(fd, SOL_SOCKET, SO_RCVTIMEO, &timeout, sizeof timeout);
    if (fd < 0 || connect(fd, (struct sockaddr *)&addr, sizeof addr) != 0 ||
        send(fd, request, (size_t)len, MSG_NOSIGNAL) != len) {
        harness_fail("the router does not answer");
    }
    size_t held = 0;
    ssize_t got = 1;
    while (got > 0 && held + 1 < sizeof response) {
        got = recv(fd, response + held, sizeof response - 1 - held, 0);
        held += got > 0 ? (size_t)got : 0;
    }
    close(fd);
    response[held] = '\0';
    return response;
}

double router_metric(const char *text, const char *name, const char *label)
{
    size_t name_len = strlen(name);
    double sum = -1;
    for (const char *line = text, *end; (end = strchr(line, '\n')) != NULL; line = end + 1) {
        size_t len = (size_t)(end - line);
        const char *value = memrchr(line, ' ', len);
        if (len > name_len && strncmp(line, name, name_len) == 0 &&
            (line[name_len] == ' ' || line[name_len] == '{') && value != NULL &&
            memmem(line, len, label, strlen(label)) != NULL) {
            sum = (sum < 0 ? 0 : sum) + strtod(value, NULL);
        }
    }
    return sum;
}

double router_cpu_s(void)
{
    clockid_t clock;
    struct timespec spent;
    if (clock_getcpuclockid(router_pid, &clock) != 0 || clock_gettime(clock, &spent) != 0) {
        harness_fail("clock of the router");
    }
    return (double)spent.tv_sec + (double)spent.tv_nsec / 1e9;
}
