/*
 * storm - sends streams through a router while its engines and clients have faults, and compares
 * every byte.
 *
 *     storm [--events N] [--seed S] [--clients C] [--engines E] [--threads T] [--pace-ms MS]
 *           [--calm]
 *
 * Starts a grapevine of its own (from $GV_BIN, or the folder of this program) with E engines and C
 * clients, all in this process. Engines refuse requests, reset, close and stall at any byte, frame
 * their answers in three ways, send them in pieces of any size, and send stray bytes between
 * answers. Clients stall, read slowly, send their requests in pieces and disconnect at any time.
 *
 * Each event carries the id of its stream and its number. The verdict is BAD if a client receives
 * other bytes than its engine sent, if an incomplete answer looks complete, or if an engine's
 * connection stays open after its client has disconnected. In the end the router must have no load,
 * admission or request left.
 *
 * storm continue: streams that are continued when their engines fail, see continue.c.
 *
 * --calm: no faults, but with --pace-ms half of the clients disconnect. It measures how long the
 * router takes to close the connection of an engine that is silent.
 */
#include "continue.h"
#include "storm.h"

#include <errno.h>
#include <getopt.h>
#include <inttypes.h>
#include <libgen.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#define SAMPLES_MAX      (1024 * 1024)
#define VIOLATIONS_SHOWN 20
#define READY_NS         UINT64_C(60000000000)
#define URL_BYTES        40
#define ARGS_MAX         (48 + STORM_ENGINES_MAX)

struct storm_options storm_options = {
    .events = 1000000, .seed = 1, .clients = 96, .engines = 5, .threads = 1, .faults = true};
struct storm_counts storm_counts;
struct storm_stream storm_streams[STORM_CLIENTS_MAX];
char storm_bytes[STORM_READ_BYTES];

static uint32_t samples[SAMPLES_MAX]; /* us from a client's disconnect to its engine's */
static size_t sample_count;

void storm_violation(uint64_t id, const char *what, uint64_t detail)
{
    storm_counts.violations += 1;
    if (storm_counts.violations <= VIOLATIONS_SHOWN) {
        fprintf(stderr, "storm: stream %016" PRIx64 ": %s %" PRIu64 "\n", id, what, detail);
    }
}

void storm_note_disconnect(uint64_t ns)
{
    storm_counts.disconnects += 1;
    if (sample_count < SAMPLES_MAX) {
        samples[sample_count++] = (uint32_t)(ns / 1000);
    }
}

/* ---- the router ---- */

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
        "--policy",
        "cache_aware",
        "--log-level",
        "error",
        "--disable-circuit-breaker",
        "--retry-initial-backoff-ms",
        "1",
        "--retry-max-backoff-ms",
        "2",
        "--retry-budget-ratio",
        "10",
        "--max-concurrent-requests",
        "64",
        "--queue-size",
        "100000",
        "--drain-settle-secs",
        "0",
        "--max-tree-size",
        "64KiB",
        "--threads",
    };
    char path[512], threads[16], self[400], urls[STORM_ENGINES_MAX][URL_BYTES];
    const char *argv[ARGS_MAX] = {path};
    ssize_t len = readlink("/proc/self/exe", self, sizeof self - 1);
    self[len > 0 ? len : 0] = '\0';
    const char *bin = getenv("GV_BIN");
    snprintf(path, sizeof path, "%s/grapevine", bin != NULL ? bin : dirname(self));
    snprintf(threads, sizeof threads, "%u", storm_options.threads);
    int count = 1;
    for (size_t i = 0; i < sizeof flags / sizeof flags[0]; i++) {
        argv[count++] = flags[i];
    }
    argv[count++] = threads;
    argv[count++] = "--worker-urls";
    for (uint32_t i = 0; i < storm_options.engines; i++) {
        snprintf(urls[i], sizeof urls[i], "http://127.0.0.1:%u", storm_engine_open());
        argv[count++] = urls[i];
    }
    router_start((char *const *)(uintptr_t)argv);
}

/* 0 if the metric does not exist. */
static double metric(const char *text, const char *name)
{
    double sum = router_metric(text, name, "");
    return sum < 0 ? 0 : sum;
}

/* ---- the run ---- */

static void turn(int wait_ms)
{
    harness_poll(wait_ms);
    storm_engines_tick();
}

static void await_readiness(void)
{
    uint64_t until = harness_clock_ns() + READY_NS;
    while (strstr(router_get(router_http, "/readiness"), " 200 ") == NULL) {
        if (harness_clock_ns() > until) {
            errno = ETIMEDOUT;
            harness_fail("readiness");
        }
        for (uint32_t i = 0; i < 10; i++) {
            turn(5); /* answers health checks */
        }
    }
}

/* The router updates these gauges once per tick. */
static bool has_nothing_left(const char *text)
{
    return metric(text, "gv_worker_requests_active") == 0 &&
           metric(text, "gv_admission_running") == 0 && metric(text, "gv_admission_waiting") == 0 &&
           metric(text, "gv_exchanges") == 0;
}

static void check_leftovers(void)
{
    uint64_t until = harness_clock_ns() + READY_NS;
    const char *text = router_get(router_metrics, "/metrics");
    while (!has_nothing_left(text) && harness_clock_ns() < until) {
        turn(20);
        text = router_get(router_metrics, "/metrics");
    }
    printf("storm: left in the router: active=%.0f running=%.0f waiting=%.0f exchanges=%.0f "
           "impossible=%.0f\n",
           metric(text, "gv_worker_requests_active"), metric(text, "gv_admission_running"),
           metric(text, "gv_admission_waiting"), metric(text, "gv_exchanges"),
           metric(text, "gv_impossible_total"));
    if (strstr(text, "gv_worker_requests_active") == NULL ||
        strstr(text, "gv_admission_running") == NULL || strstr(text, "gv_exchanges") == NULL) {
        storm_violation(0, "metrics are missing", 0);
    }
    if (!has_nothing_left(text)) {
        storm_violation(0, "the router kept something", 0);
    }
    if (metric(text, "gv_impossible_total") != 0) {
        storm_violation(0, "the router met the impossible", 0);
    }
}

static void end_router(void)
{
    int status = 0;
    kill(router_pid, SIGTERM);
    while (waitpid(router_pid, &status, WNOHANG) == 0) {
        turn(5);
    }
    router_pid = 0;
    if (!WIFEXITED(status) || WEXITSTATUS(status) != 0) {
        storm_violation(0, "the router ended badly; status", (uint64_t)(unsigned)status);
    }
}

static int compare_samples(const void *a, const void *b)
{
    uint32_t x = *(const uint32_t *)a;
    uint32_t y = *(const uint32_t *)b;
    return x < y ? -1 : x > y;
}

static double sample_ms(double quantile)
{
    return sample_count == 0 ? 0
                             : samples[(size_t)(quantile * (double)(sample_count - 1))] / 1000.0;
}

static void print_result(double seconds)
{
    const struct storm_counts *c = &storm_counts;
    qsort(samples, sample_count, sizeof samples[0], compare_samples);
    printf("storm: streams=%" PRIu64 " whole=%" PRIu64 " cut_by_engines=%" PRIu64
           " left_by_clients=%" PRIu64 " stalled=%" PRIu64 " hiccups=%" PRIu64 " strays=%" PRIu64
           " writes=%" PRIu64 " events_per_s=%.0f\n",
           c->streams, c->whole, c->cut, c->left, c->stalled, c->early_faults, c->stray_bytes,
           c->writes, (double)c->events / seconds);
    printf("storm: client gone, engine told: count=%" PRIu64
           " p50_ms=%.2f p99_ms=%.2f max_ms=%.2f\n",
           c->disconnects, sample_ms(0.5), sample_ms(0.99), sample_ms(1));
    printf("storm: %s: %" PRIu64 " events compared, %" PRIu64 " wrong (seed %" PRIu64 ")\n",
           c->violations == 0 ? "good" : "BAD", c->events, c->violations, storm_options.seed);
}

static void run(void)
{
    start_router();
    await_readiness();
    storm_clients_start();
    uint64_t began = harness_clock_ns();
    uint64_t shown = began;
    while (storm_counts.events < storm_options.events &&
           storm_counts.violations < VIOLATIONS_SHOWN) {
        turn(storm_engines_busy() > 0 && storm_options.pace_ms == 0 ? 0 : 1);
        storm_clients_tick();
        if (harness_now_ns - shown > READY_NS / 4) {
            shown = harness_now_ns;
            fprintf(stderr, "storm: %" PRIu64 " events, %" PRIu64 " wrong\n", storm_counts.events,
                    storm_counts.violations);
        }
    }
    double seconds = (double)(harness_clock_ns() - began) / 1e9;
    storm_clients_stop();
    while (!storm_clients_are_done()) {
        turn(1);
        storm_clients_tick();
    }
    check_leftovers();
    end_router();
    print_result(seconds);
}

static uint64_t number_of(const char *text)
{
    char *end;
    double value = strtod(text, &end); /* accepts 1e8 */
    if (*end != '\0' || value < 0) {
        fprintf(stderr, "storm: no number: %s\n", text);
        exit(2);
    }
    return (uint64_t)value;
}

static void read_options(int argc, char **argv)
{
    static const struct option names[] = {
        {"events", required_argument, NULL, 'n'},  {"seed", required_argument, NULL, 's'},
        {"clients", required_argument, NULL, 'c'}, {"engines", required_argument, NULL, 'e'},
        {"threads", required_argument, NULL, 't'}, {"pace-ms", required_argument, NULL, 'p'},
        {"calm", no_argument, NULL, 'q'},          {NULL, 0, NULL, 0}};
    for (int name; (name = getopt_long(argc, argv, "", names, NULL)) != -1;) {
        uint64_t value = optarg != NULL ? number_of(optarg) : 0;
        switch (name) {
        case 'n':
            storm_options.events = value;
            break;
        case 's':
            storm_options.seed = value;
            break;
        case 'c':
            storm_options.clients = (uint32_t)value;
            break;
        case 'e':
            storm_options.engines = (uint32_t)value;
            break;
        case 't':
            storm_options.threads = (uint32_t)value;
            break;
        case 'p':
            storm_options.pace_ms = (uint32_t)value;
            break;
        case 'q':
            storm_options.faults = false;
            break;
        default:
            exit(2);
        }
    }
    if (storm_options.clients < 1 || storm_options.clients > STORM_CLIENTS_MAX ||
        storm_options.engines < 1 || storm_options.engines > STORM_ENGINES_MAX) {
        fprintf(stderr, "storm: 1 to %d clients, 1 to %d engines\n", STORM_CLIENTS_MAX,
                STORM_ENGINES_MAX);
        exit(2);
    }
}

int main(int argc, char **argv)
{
    if (argc > 1 && strcmp(argv[1], "continue") == 0) {
        return continue_main(argc - 1, argv + 1);
    }
    read_options(argc, argv);
    harness_open();
    run();
    return storm_counts.violations == 0 ? 0 : 1;
}
