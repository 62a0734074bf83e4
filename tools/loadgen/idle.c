/*
 * idle.c - loadgen idle: opens many streams at once that are silent for a while, and checks that
 * each one is delivered completely.
 *
 * After its first event a stream gets nothing for a while, then its last event, [DONE] and the end.
 * Halfway through the silence the router is asked for readiness and gauges. Memory is measured
 * before the streams, with them, and after the clients have left.
 *
 * It prints lines of key=value. The last one is "verdict=good", or "verdict=BAD" with exit code 1
 * and the reasons on standard error. Only --wait-secs depends on the speed of the machine.
 */
#include "modes.h"

#include <signal.h>
#include <sys/wait.h>
#include <unistd.h>

#define COUNT_MAX          200000
#define ENGINES            4
#define BODY_MIN           128
#define ENDS_PER_POLL      64 /* streams that get their end between two polls of the sockets */
#define READINESS_REQUESTS 20

static struct {
    uint32_t count, window, body_bytes;
    bool is_http2;
    double idle_s, every_s, rest_s;
    const char *meanwhile;
} options = {.count = 1000, .window = 200, .body_bytes = 2048, .idle_s = 10};

static const struct flag flags[] = {
    {"--count N", "streams (1000)", .u32 = &options.count, .min = 1, .max = COUNT_MAX},
    {"--window N", "streams without a first event at a time (200)", .u32 = &options.window,
     .min = 1},
    {"--body-bytes B", "(2048)", .u32 = &options.body_bytes, .min = BODY_MIN,
     .max = SCRIPT_BODY_MAX},
    {"--http2", "100 streams share a connection", .on = &options.is_http2},
    {"--idle-secs S", "of the silence (10)", .real = &options.idle_s, .max = 1e9},
    {"--every-secs S", "an event so often instead of silence", .real = &options.every_s,
     .max = 1e9},
    {"--rest-secs S", "from the end of the clients to the last figure of memory (0)",
     .real = &options.rest_s, .max = 1e9},
    {"--wait-secs S", "limit for the opening, the ending and the command (60)",
     .real = &router.wait_s, .max = 1e9},
    {"--meanwhile COMMAND", "runs in the silence, with GV_HTTP and GV_METRICS (host:port) set",
     .text = &options.meanwhile},
    {.name = NULL}};

static struct client *clients; /* owned; each has the stream of its index */
static uint32_t first_count;   /* streams that have received their first event */
static uint32_t whole_count, lost_count;

/* ---- clients ---- */

static struct gv_slice request(struct client *client)
{
    static char body[SCRIPT_BODY_MAX + 1];
    int len =
        snprintf(body, sizeof body,
                 "{\"model\":\"bench-model\",\"stream\":true,\"messages\":[{\"role\":\"user\","
                 "\"content\":\"" SCRIPT_STREAM_MARK "%td: ",
                 client - clients);
    memset(body + len, 'w', options.body_bytes - (size_t)len);
    memcpy(body + options.body_bytes - 4, "\"}]}", 5);
    return client_format(CLIENT_CHAT, body);
}

static const char *on_body(struct client *client, struct gv_slice bytes)
{
    struct checked_stream *stream = &checked.streams[client - clients];
    bool had_first = stream->number > 0;
    const char *problem = checked_compare(stream, bytes);
    first_count += !had_first && stream->number > 0 ? 1 : 0;
    return problem;
}

static void on_end(struct client *client, const char *problem)
{
    problem = problem != NULL ? problem : checked_compare_end(&checked.streams[client - clients]);
    *(problem == NULL ? &whole_count : &lost_count) += 1;
    if (problem != NULL) {
        checked_violation("stream %td: %s", client - clients, problem);
        client_close(client, false);
    }
}

/* ---- the run ---- */

/* Resident memory, and what the router counts itself. */
static void print_memory(const char *when)
{
    printf("%s_rss_kb=%ld\n", when, router_rss_kb());
    router_scrape();
    printf("%s_counted_kb=%.0f\n", when, router_metric("gv_memory_bytes", "") / 1024);
    printf("%s_kept_kb=%.0f\n", when, router_metric("gv_stream_continuation_bytes", "") / 1024);
}

/* Print the two gauges of requests in flight. Are both `count`? */
static bool print_in_flight(const char *suffix, uint32_t count, uint64_t until)
{
    double active, exchanges;
    do {
        checked_poll(100);
        router_scrape();
        active = router_metric("gv_worker_requests_active", "scope=\"node\"");
        exchanges = router_metric("gv_exchanges", "");
    } while ((active != count || exchanges != count) && poller_now_ns < until);
    printf("in_flight%s=%.0f\nexchanges%s=%.0f\n", suffix, active, suffix, exchanges);
    return active == count && exchanges == count;
}

static void poll_and_report(int wait_ms, const char *what, uint32_t count)
{
    static uint64_t next_ns;
    checked_poll(wait_ms);
    if (poller_now_ns >= next_ns) {
        fprintf(stderr, "idle: %s %u of %u\n", what, count, options.count);
        next_ns = deadline_ns(5);
    }
}

static void establish(void)
{
    static const struct client_events events = {request, on_body, on_end};
    long rss_before = router_rss_kb();
    double cpu_s = router_cpu_s();
    uint64_t began_ns = clock_ns();
    for (uint32_t i = 0; first_count + lost_count < options.count;) {
        for (; i < options.count && i < first_count + lost_count + options.window; i++) {
            checked.streams[i].text = checked_text_of(i);
            clients[i] = (struct client){.events = &events, .port = router.http_port};
            (options.is_http2 ? client_http2_ask : client_ask)(&clients[i]);
        }
        poll_and_report(100, "established", first_count);
        if (seconds_since(began_ns) > router.wait_s) {
            errno = ETIMEDOUT;
            fatal("the streams were not established within --wait-secs");
        }
    }
    long rss = router_rss_kb();
    printf("asked=%u\nestablished=%u\nestablish_s=%.1f\nestablish_cpu_s=%.2f\ndescriptors=%u\n",
           options.count, first_count, seconds_since(began_ns), router_cpu_s() - cpu_s,
           router_descriptors());
    printf("rss_before_kb=%ld\nrss_kb=%ld\nper_stream_kb=%.2f\n", rss_before, rss,
           (double)(rss - rss_before) / options.count);
}

/* Ask for readiness and gauges as an operator would. */
static void check_router_while_idle(void)
{
    double worst_s = 0;
    for (int i = 0; i < READINESS_REQUESTS; i++) {
        uint64_t began_ns = clock_ns();
        if (!router_is_ready()) {
            checked_violation("not ready while streams idle");
        }
        double took_s = seconds_since(began_ns);
        worst_s = took_s > worst_s ? took_s : worst_s;
    }
    printf("readiness_ms=%.1f\n", worst_s * 1e3);
    if (!print_in_flight("", options.count, 0)) {
        checked_violation("not each idle stream is counted as in flight");
    }
}

static pid_t start_command(void)
{
    pid_t child = fork();
    if (child == 0) {
        char address[32];
        snprintf(address, sizeof address, "127.0.0.1:%u", router.http_port);
        setenv("GV_HTTP", address, 1);
        snprintf(address, sizeof address, "127.0.0.1:%u", router.metrics_port);
        setenv("GV_METRICS", address, 1);
        execl("/bin/sh", "sh", "-c", options.meanwhile, (char *)NULL);
        _exit(127);
    }
    return child;
}

static bool has_command_ended(pid_t command, bool is_late)
{
    int status = 0;
    if (is_late) {
        kill(command, SIGKILL);
    }
    if (waitpid(command, &status, WNOHANG) != command) {
        return false;
    }
    printf("meanwhile_exit=%d\n", WIFEXITED(status) ? WEXITSTATUS(status) : 128);
    if (status != 0) {
        checked_violation("the command meanwhile failed");
    }
    return true;
}

static void stay_idle(void)
{
    uint64_t began_ns = clock_ns(), sent = 0;
    double cpu_s = router_cpu_s(), past_s = 0;
    pid_t command = 0; /* 0: not started, -1: ended */
    while (past_s < options.idle_s || command > 0) {
        checked_poll(options.every_s > 0 ? 10 : 200);
        past_s = seconds_since(began_ns);
        while (options.every_s > 0 && past_s < options.idle_s &&
               (double)sent < past_s * options.count / options.every_s) {
            checked_release(&checked.streams[sent++ % options.count], false);
        }
        if (command == 0 && past_s > options.idle_s / 2) {
            double before_s = router_cpu_s();
            check_router_while_idle();
            cpu_s += router_cpu_s() - before_s;
            command = options.meanwhile != NULL ? start_command() : -1;
        }
        if (command > 0 && has_command_ended(command, past_s > options.idle_s + router.wait_s)) {
            command = -1;
        }
    }
    printf("idle_s=%.1f\nidle_cpu_s=%.2f\nidle_events=%" PRIu64 "\nalive=%u\n", past_s,
           router_cpu_s() - cpu_s, sent, options.count - lost_count);
}

static void finish_streams(void)
{
    uint64_t until = deadline_ns(router.wait_s);
    for (uint32_t i = 0; i < options.count; i++) {
        checked_release(&checked.streams[i], true);
        if (i % ENDS_PER_POLL == 0) {
            poll_and_report(0, "whole", whole_count);
        }
    }
    while (whole_count + lost_count < options.count && poller_now_ns < until) {
        poll_and_report(100, "whole", whole_count);
    }
    if (!print_in_flight("_after", 0, until) || whole_count != options.count) {
        checked_violation("in the end a stream was not whole, or a gauge not zero");
    }
    printf("whole=%u\nlost=%u\nrss_after_kb=%ld\n", whole_count, options.count - whole_count,
           router_rss_kb());
}

static void close_clients(void)
{
    for (uint32_t i = 0; i < options.count; i++) {
        client_close(&clients[i], false);
    }
    client_http2_close_all();
    for (uint64_t until = deadline_ns(options.rest_s); clock_ns() < until;) {
        checked_poll(100);
    }
    print_memory("rest");
    /* The router may keep connections to engines, but none to clients; one is this request's. */
    for (uint64_t until = deadline_ns(router.wait_s);
         router_metric("gv_proxy_active", "\"connections\"") > 1 && poller_now_ns < until;) {
        checked_poll(100);
        router_scrape();
    }
}

int idle_main(char **argv)
{
    flags_read("loadgen idle", "holds many streams open, and checks each one", flags, argv);
    (void)setvbuf(stdout, NULL, _IOLBF, 0);
    clients = allocate(options.count, sizeof *clients);
    checked = (struct checked){.streams = allocate(options.count, sizeof *checked.streams),
                               .stream_count = options.count,
                               .holds = true};
    router_start(ENGINES, "--threads 1");
    router_await_ready();
    print_memory("start");
    printf("descriptors_before=%u\n", router_descriptors());
    establish();
    stay_idle();
    print_memory("load");
    finish_streams();
    close_clients();
    printf("descriptors_after=%u\n", router_descriptors());
    int code = router_stop();
    if (code != 0) {
        checked_violation("the router did not end well");
    }
    printf("router_exit=%d\nverdict=%s\n", code, checked.violations == 0 ? "good" : "BAD");
    return checked.violations == 0 ? 0 : 1;
}
