/*
 * router.c - see router.h.
 */
#define _GNU_SOURCE
#include "router.h"

#include "client.h"
#include "mockworker/script/checked.h"
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <libgen.h>
#include <limits.h>
#include <signal.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#define ARGS_MAX     256
#define ANSWER_BYTES (16 * 1024 * 1024)
#define ANSWER_NS    (60 * SECOND_NS)

struct router router = {.wait_s = 60};

static const char *asked, *asked_body; /* borrowed during router_ask() */
static struct gv_buf answer = {.max_bytes = ANSWER_BYTES, .kind = GV_MEM_BUFFER};

/* ---- the process ---- */

/* Start `argv[0]` of `folder` (NULL: that of this program), and copy its first line. */
static pid_t spawn(const char *folder, char *const *argv, char *line, size_t size)
{
    char self[PATH_MAX] = "", path[PATH_MAX];
    int out[2];
    pid_t pid;
    if (readlink("/proc/self/exe", self, sizeof self - 1) < 0 || pipe2(out, O_CLOEXEC) != 0 ||
        (pid = fork()) < 0) {
        fatal("fork");
    }
    if (pid == 0) {
        snprintf(path, sizeof path, "%s/%s", folder != NULL ? folder : dirname(self), argv[0]);
        (void)prctl(PR_SET_PDEATHSIG, SIGKILL);
        (void)dup2(out[1], STDOUT_FILENO);
        execv(path, argv);
        perror(path);
        _exit(127);
    }
    close(out[1]);
    FILE *output = fdopen(out[0], "r"); /* stays open: the program may write more */
    errno = 0;
    if (output == NULL || fgets(line, (int)size, output) == NULL) {
        fatal("a program did not start");
    }
    return pid;
}

void router_start(uint32_t engine_count, const char *flags, ...)
{
    char text[2048], line[1024], *argv[ARGS_MAX + 1], *rest = NULL;
    size_t count = 0;
    va_list values;
    va_start(values, flags);
    int len = snprintf(text, sizeof text,
                       "grapevine --host 127.0.0.1 --port 0 --prometheus-host 127.0.0.1 "
                       "--prometheus-port 0 --log-level error --drain-settle-secs 0 ");
    len += vsnprintf(text + len, sizeof text - (size_t)len, flags, values);
    va_end(values);
    for (uint32_t i = 0; i < engine_count; i++) {
        len += snprintf(text + len, sizeof text - (size_t)len, "%s http://127.0.0.1:%u",
                        i == 0 ? " --worker-urls" : "", script_listen(&checked_script, 0));
    }
    for (char *word = strtok_r(text, " ", &rest); word != NULL; word = strtok_r(NULL, " ", &rest)) {
        argv[count++] = word;
    }
    for (char **given = router.given_flags; *given != NULL; given++) {
        GV_ASSERT(count < ARGS_MAX);
        argv[count++] = *given;
    }
    argv[count] = NULL;
    router.pid = spawn(getenv("GV_BIN"), argv, line, sizeof line);
    router.http_port = (uint16_t)script_number(line, " http=127.0.0.1:", 0);
    router.metrics_port = (uint16_t)script_number(line, " metrics=127.0.0.1:", 0);
    if (router.http_port == 0 || router.metrics_port == 0) {
        fatal("the router's ports are not in its first line");
    }
}

int router_stop(void)
{
    int status = 0;
    kill(router.pid, SIGTERM);
    for (uint64_t until = deadline_ns(router.wait_s); waitpid(router.pid, &status, WNOHANG) == 0;) {
        if (poller_now_ns > until) {
            kill(router.pid, SIGKILL);
        }
        checked_poll(5);
    }
    return WIFEXITED(status) ? WEXITSTATUS(status) : 128;
}

double router_cpu_s(void)
{
    clockid_t clock;
    struct timespec spent;
    if (clock_getcpuclockid(router.pid, &clock) != 0 || clock_gettime(clock, &spent) != 0) {
        fatal("clock of the router");
    }
    return (double)spent.tv_sec + (double)spent.tv_nsec / 1e9;
}

long router_rss_kb(void)
{
    char path[64], line[256];
    snprintf(path, sizeof path, "/proc/%d/statm", (int)router.pid);
    FILE *file = fopen(path, "r");
    if (file == NULL || fgets(line, sizeof line, file) == NULL) {
        fatal(path);
    }
    fclose(file);
    return (long)script_number(line, " ", 0) * (sysconf(_SC_PAGESIZE) / 1024);
}

uint32_t router_descriptors(void)
{
    char path[64];
    uint32_t count = 0;
    snprintf(path, sizeof path, "/proc/%d/fd", (int)router.pid);
    DIR *folder = opendir(path);
    if (folder == NULL) {
        fatal(path);
    }
    for (const struct dirent *entry; (entry = readdir(folder)) != NULL;) {
        count += entry->d_name[0] != '.' ? 1 : 0;
    }
    closedir(folder);
    return count;
}

/* ---- requests ---- */

static struct gv_slice request(struct client *client)
{
    (void)client;
    return client_format(asked, asked_body);
}

static const char *on_body(struct client *client, struct gv_slice bytes)
{
    (void)client;
    return gv_buf_append(&answer, bytes) == GV_OK ? NULL : "the answer is too large";
}

static void on_end(struct client *client, const char *problem)
{
    (void)problem;
    client_close(client, false);
}

int router_ask(uint16_t port, const char *method_and_path, const char *body)
{
    static const struct client_events events = {request, on_body, on_end};
    static struct client client;
    client = (struct client){.events = &events, .port = port};
    asked = method_and_path;
    asked_body = body;
    gv_buf_clear(&answer);
    client_ask(&client);
    for (uint64_t until = clock_ns() + ANSWER_NS; client.is_busy && poller_now_ns < until;) {
        checked_poll(100);
    }
    client_close(&client, false);
    GV_ASSERT(gv_buf_append(&answer, gv_slice_of("", 1)) == GV_OK);
    return client.is_complete ? client.status : 0;
}

/* The body of the last answer, if that had status 200; else "". */
static const char *router_answer(void)
{
    return (const char *)gv_buf_slice(&answer).data;
}

bool router_is_ready(void)
{
    return router_ask(router.http_port, "GET /readiness", "") == 200;
}

void router_await_ready(void)
{
    for (uint64_t until = deadline_ns(router.wait_s); !router_is_ready(); checked_poll(50)) {
        if (poller_now_ns > until) {
            errno = ETIMEDOUT;
            fatal("the router is not ready");
        }
    }
}

void router_scrape(void)
{
    (void)router_ask(router.metrics_port, "GET /metrics", "");
}

double router_metric(const char *name, const char *label)
{
    size_t name_len = strlen(name);
    double sum = -1;
    for (const char *line = router_answer(), *end; (end = strchr(line, '\n')) != NULL;
         line = end + 1) {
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
