/*
 * idle - opens many streams at once that are silent for a while, and checks that each one is
 * delivered completely.
 *
 *     idle --count N [--idle-secs S] [--every-secs E] [--wait-secs W] [--window K]
 *          [--http2] [--body-bytes B] [--rest-secs R] [--meanwhile COMMAND]
 *          -- GRAPEVINE [OPTION]...
 *
 * Starts this router with four engines of this process as --worker-urls and opens N streams through
 * it, at most K of them without a first event at a time. After its first event a stream gets
 * nothing for S seconds (or an event every E seconds), then its last event, [DONE] and the end.
 * Every event contains the stream and its number, so missing, repeated and misdirected bytes are
 * found. Halfway through the silence the router is asked for readiness and gauges, and COMMAND runs
 * with GV_HTTP and GV_METRICS (host:port) set. Memory is measured before the streams, with them,
 * and R seconds after the clients have left.
 *
 * Prints lines of key=value. The last one is "verdict=good", or "verdict=BAD" with exit code 1 and
 * the reasons on standard error. --wait-secs limits the opening, the ending and COMMAND; nothing
 * else depends on the speed of the machine.
 */
#define _GNU_SOURCE
#include "idle.h"

#include <errno.h>
#include <getopt.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>

#define ENDS_PER_POLL 64 /* streams that get their end between two polls of the sockets */

struct idle_options idle_options = {
    .count = 1000, .window = 200, .body_bytes = 2048, .idle_secs = 10, .wait_secs = 60};
struct idle_counts idle_counts;
struct idle_stream *idle_streams;

static bool is_bad;

double idle_now_s(void)
{
    return (double)harness_clock_ns() / 1e9;
}

void idle_fail_check(const char *why, uint32_t stream)
{
    static uint32_t said;
    is_bad = true;
    if (said++ < 20) {
        fprintf(stderr, "idle: BAD: %s (stream %u)\n", why, stream);
    }
}

/* ---- the run ---- */

/* Resident memory, and what the router counts itself. */
static void print_memory(const char *when)
{
    printf("%s_rss_kb=%ld\n", when, idle_router_rss_kb());
    printf("%s_counted_kb=%.0f\n", when, idle_router_metric("gv_memory_bytes", "") / 1024);
    printf("%s_kept_kb=%.0f\n", when,
           idle_router_metric("gv_stream_continuation_bytes", "") / 1024);
}

static void progress(const char *what, uint32_t count)
{
    static double next;
    if (idle_now_s() >= next) {
        fprintf(stderr, "idle: %s %u of %u\n", what, count, idle_options.count);
        next = idle_now_s() + 5;
    }
}

static void establish(void)
{
    for (double until = idle_now_s() + idle_options.wait_secs;
         idle_counts.first + idle_counts.lost < idle_options.count;) {
        while (idle_counts.begun < idle_options.count &&
               idle_counts.begun - idle_counts.first - idle_counts.lost < idle_options.window) {
            (idle_options.is_http2 ? idle_http2_begin
                                   : idle_begin)(&idle_streams[idle_counts.begun++]);
        }
        harness_poll(100);
        progress("established", idle_counts.first);
        if (idle_now_s() > until) {
            errno = ETIMEDOUT;
            harness_fail("the streams were not established within --wait-secs");
        }
    }
}

/* Ask for readiness and gauges as an operator would, and start COMMAND. Its process id; -1: there
 * is none. */
static pid_t check_router_while_idle(void)
{
    double worst_ms = idle_router_readiness_ms();
    double active = idle_router_metric("gv_worker_requests_active", "scope=\"node\"");
    double in_loops = idle_router_metric("gv_exchanges", "");
    printf("readiness_ms=%.1f\nin_flight=%.0f\nexchanges=%.0f\n", worst_ms, active, in_loops);
    fflush(stdout);
    if (worst_ms < 0) {
        idle_fail_check("not ready while streams idle", idle_options.count);
    }
    if (active != idle_options.count || in_loops != idle_options.count) {
        idle_fail_check("not each idle stream is counted as in flight", idle_options.count);
    }
    return idle_options.meanwhile != NULL ? idle_start_command(idle_options.meanwhile) : -1;
}

/* Has COMMAND ended? It is killed when it takes too long. */
static bool has_command_ended(pid_t command, double until)
{
    int code = 0;
    if (idle_now_s() > until) {
        kill(command, SIGKILL);
    }
    if (waitpid(command, &code, WNOHANG) != command) {
        return false;
    }
    printf("meanwhile_exit=%d\n", WIFEXITED(code) ? WEXITSTATUS(code) : 128);
    if (code != 0) {
        idle_fail_check("the command meanwhile failed", idle_options.count);
    }
    return true;
}

/* Send the events that are due `past` seconds after the beginning, to all streams in turn. `sent`
 * is how many there were so far; returns the new number. */
static uint64_t send_due_events(uint64_t sent, double past)
{
    while ((double)sent < past * idle_options.count / idle_options.every_secs) {
        struct idle_stream *stream = &idle_streams[sent++ % idle_options.count];
        if (stream->engine != NULL && stream->phase != IDLE_LOST) {
            idle_send_event(stream);
        }
    }
    return sent;
}

static void stay_idle(void)
{
    double began = idle_now_s(), cpu = router_cpu_s(), past = 0;
    uint64_t sent = 0;
    pid_t command = 0; /* 0: not started, -1: ended */
    while (past < idle_options.idle_secs || command > 0) {
        harness_poll(idle_options.every_secs > 0 ? 10 : 200);
        past = idle_now_s() - began;
        if (idle_options.every_secs > 0 && past < idle_options.idle_secs) {
            sent = send_due_events(sent, past);
        }
        if (command == 0 && past > idle_options.idle_secs / 2) {
            double before = router_cpu_s();
            command = check_router_while_idle();
            cpu += router_cpu_s() - before;
        }
        if (command > 0 &&
            has_command_ended(command, began + idle_options.idle_secs + idle_options.wait_secs)) {
            command = -1;
        }
    }
    printf("idle_s=%.1f\nidle_cpu_s=%.2f\nidle_events=%llu\nalive=%u\n", past, router_cpu_s() - cpu,
           (unsigned long long)sent, idle_options.count - idle_counts.lost);
    fflush(stdout);
}

static void finish_streams(void)
{
    double until = idle_now_s() + idle_options.wait_secs;
    for (uint32_t i = 0; i < idle_options.count; i++) {
        if (idle_streams[i].phase != IDLE_LOST && idle_streams[i].engine != NULL) {
            idle_send_end(&idle_streams[i]);
        }
        if (i % ENDS_PER_POLL == 0) {
            harness_poll(0);
            progress("whole", idle_counts.complete);
        }
    }
    while (idle_counts.complete + idle_counts.lost < idle_options.count && idle_now_s() < until) {
        harness_poll(100);
        progress("whole", idle_counts.complete);
    }
    double active = -1, in_loops = -1;
    while ((active != 0 || in_loops != 0) && idle_now_s() < until) {
        harness_poll(100);
        active = idle_router_metric("gv_worker_requests_active", "scope=\"node\"");
        in_loops = idle_router_metric("gv_exchanges", "");
    }
    printf("whole=%u\nlost=%u\nin_flight_after=%.0f\nexchanges_after=%.0f\nrss_after_kb=%ld\n",
           idle_counts.complete, idle_options.count - idle_counts.complete, active, in_loops,
           idle_router_rss_kb());
    if (idle_counts.complete != idle_options.count || active != 0 || in_loops != 0) {
        idle_fail_check("in the end a stream was not whole, or a gauge not zero",
                        idle_options.count);
    }
}

static void finish_router(uint32_t descriptors_before)
{
    int code = 0;
    for (uint32_t i = 0; i < idle_options.count; i++) {
        harness_close(&idle_streams[i].source, false);
    }
    idle_http2_close();
    for (double until = idle_now_s() + idle_options.rest_secs; idle_now_s() < until;) {
        harness_poll(100);
    }
    print_memory("rest");
    /* The router may keep connections to engines, but none to clients; one is this request's. */
    double until = idle_now_s() + idle_options.wait_secs;
    while (idle_router_metric("gv_proxy_active", "\"connections\"") > 1 && idle_now_s() < until) {
        harness_poll(100);
    }
    printf("descriptors_before=%u\ndescriptors_after=%u\n", descriptors_before,
           idle_router_descriptors());
    kill(router_pid, SIGTERM);
    while (waitpid(router_pid, &code, WNOHANG) == 0 && idle_now_s() < until) {
        harness_poll(100);
    }
    if (code != 0) {
        idle_fail_check("the router did not end well", idle_options.count);
    }
    printf("router_exit=%d\n", WIFEXITED(code) ? WEXITSTATUS(code) : 128);
}

static int run(void)
{
    for (double until = idle_now_s() + idle_options.wait_secs; !idle_router_is_ready();) {
        harness_poll(100);
        if (idle_now_s() > until) {
            errno = ETIMEDOUT;
            harness_fail("the router is not ready");
        }
    }
    print_memory("start");
    long rss_before = idle_router_rss_kb();
    uint32_t descriptors_before = idle_router_descriptors();
    double began = idle_now_s(), cpu = router_cpu_s();
    establish();
    long rss = idle_router_rss_kb();
    printf("asked=%u\nestablished=%u\nestablish_s=%.1f\nestablish_cpu_s=%.2f\ndescriptors=%u\n",
           idle_options.count, idle_counts.first, idle_now_s() - began, router_cpu_s() - cpu,
           idle_router_descriptors());
    printf("rss_before_kb=%ld\nrss_kb=%ld\nper_stream_kb=%.2f\n", rss_before, rss,
           (double)(rss - rss_before) / idle_options.count);
    fflush(stdout);
    stay_idle();
    print_memory("load");
    finish_streams();
    finish_router(descriptors_before);
    printf("verdict=%s\n", is_bad ? "BAD" : "good");
    return is_bad ? 1 : 0;
}

/* The router as given, with --worker-urls at the end. */
static void start_router(char **given, int count)
{
    char urls[IDLE_ENGINES][32];
    char **argv = calloc((size_t)count + IDLE_ENGINES + 2, sizeof *argv);
    if (argv == NULL) {
        harness_fail("start");
        return;
    }
    memcpy(argv, given, (size_t)count * sizeof *argv);
    argv[count] = (char[]){"--worker-urls"};
    for (int i = 0; i < IDLE_ENGINES; i++) {
        snprintf(urls[i], sizeof urls[i], "http://127.0.0.1:%u", (unsigned)idle_engine_open());
        argv[count + 1 + i] = urls[i];
    }
    router_start(argv);
    free(argv);
}

static bool read_options(int argc, char **argv)
{
    static const struct option names[] = {
        {"count", required_argument, NULL, 'c'},      {"idle-secs", required_argument, NULL, 'i'},
        {"every-secs", required_argument, NULL, 'e'}, {"wait-secs", required_argument, NULL, 'w'},
        {"window", required_argument, NULL, 'k'},     {"http2", no_argument, NULL, '2'},
        {"body-bytes", required_argument, NULL, 'b'}, {"rest-secs", required_argument, NULL, 'r'},
        {"meanwhile", required_argument, NULL, 'm'},  {NULL, 0, NULL, 0}};
    for (int name; (name = getopt_long(argc, argv, "+", names, NULL)) != -1;) {
        switch (name) {
        case 'c':
            idle_options.count = (uint32_t)strtoul(optarg, NULL, 10);
            break;
        case 'i':
            idle_options.idle_secs = strtod(optarg, NULL);
            break;
        case 'e':
            idle_options.every_secs = strtod(optarg, NULL);
            break;
        case 'w':
            idle_options.wait_secs = strtod(optarg, NULL);
            break;
        case 'k':
            idle_options.window = (uint32_t)strtoul(optarg, NULL, 10);
            break;
        case '2':
            idle_options.is_http2 = true;
            break;
        case 'b':
            idle_options.body_bytes = (uint32_t)strtoul(optarg, NULL, 10);
            break;
        case 'r':
            idle_options.rest_secs = strtod(optarg, NULL);
            break;
        case 'm':
            idle_options.meanwhile = optarg;
            break;
        default:
            return false;
        }
    }
    return idle_options.count > 0 && idle_options.count < IDLE_COUNT_MAX &&
           idle_options.window > 0 && idle_options.body_bytes >= IDLE_BODY_BYTES_MIN &&
           idle_options.body_bytes <= IDLE_BODY_BYTES_MAX && optind < argc;
}

int main(int argc, char **argv)
{
    if (!read_options(argc, argv)) {
        fprintf(stderr,
                "idle: 1 to %d streams, bodies of %d to %d bytes, a window of at least 1, and -- a "
                "router\n",
                IDLE_COUNT_MAX - 1, IDLE_BODY_BYTES_MIN, IDLE_BODY_BYTES_MAX);
        return 2;
    }
    harness_open();
    idle_streams = calloc(idle_options.count, sizeof *idle_streams);
    if (idle_streams == NULL) {
        harness_fail("start");
    }
    start_router(argv + optind, argc - optind);
    return run();
}
