/*
 * measure.c - loadgen measure: chat requests to a proxy in front of `mockworker instant`.
 *
 * Each connection is kept alive and has one request at a time. Without --rate it sends the next one
 * as soon as it has the answer. With it, requests are due at even intervals, and their latency
 * counts from the time they were due. The result is one line of key=value: streams (under way at
 * the end), requests, events, failed, rate, p50_us, p99_us and p999_us of whole answers, and with
 * --pid the CPU time of that process (cpu_us, all threads) and the growth of its memory since
 * before the first connection (rss_kb).
 */
#include "grapevine/base/text.h"
#include "modes.h"

#include <sys/socket.h>

#define CONNECTIONS_MAX 60000
#define SAMPLES_MAX     (4 * 1024 * 1024)
#define BODY_MIN        256
#define GOLDEN_RATIO    UINT64_C(0x9E3779B97F4A7C15) /* spreads numbers over all digits */
#define MARK_DIGITS     16
#define TIMER_MIN_NS    20000
#define PATIENCE_S      60 /* for the first response */

struct connection {
    struct client client;
    struct gv_list link;  /* in `waiting` */
    uint64_t began_ns;    /* when this request was sent, or was due */
    uint64_t mark;        /* number in the prompt that makes it unique */
    uint32_t event_count; /* of this answer */
    bool gathers;         /* SO_RCVLOWAT is set */
};

static struct {
    uint16_t port;
    uint32_t connections, body_bytes, events, read_events, prefixes, pid;
    uint64_t requests;
    double warm_up_s, seconds, rate;
} options = {.connections = 32,
             .body_bytes = 2048,
             .prefixes = 1,
             .requests = UINT64_MAX,
             .warm_up_s = 0.5,
             .seconds = 3};

static const struct flag flags[] = {
    {"--port P", "of the proxy, on 127.0.0.1", .u16 = &options.port},
    {"--pid PID", "of the proxy, for its CPU time and memory", .u32 = &options.pid},
    {"--connections N", "(32)", .u32 = &options.connections, .min = 1, .max = CONNECTIONS_MAX},
    {"--rate R", "requests a second (as many as are answered)", .real = &options.rate, .max = 1e9},
    {"--warm-up S", "seconds that do not count (0.5)", .real = &options.warm_up_s, .max = 1e9},
    {"--seconds S", "that count, or more until a response comes (3)", .real = &options.seconds,
     .max = 1e9},
    {"--requests N", "end sooner when so many are answered", .u64 = &options.requests},
    {"--body-bytes B", "(2048)", .u32 = &options.body_bytes, .min = BODY_MIN,
     .max = SCRIPT_BODY_MAX},
    {"--prefixes N", "the first three quarters of a prompt are one of N texts (1)",
     .u32 = &options.prefixes, .min = 1},
    {"--stream N", "ask for streams of N events", .u32 = &options.events},
    {"--read-events N",
     "read a stream only when N events have gathered, which leaves more of this core to engines",
     .u32 = &options.read_events, .max = 10000},
    {.name = NULL}};

static struct connection connections[CONNECTIONS_MAX];
static struct gv_list waiting = {&waiting, &waiting}; /* a queue, so that all take turns */
static struct gv_slice request_text; /* all share it; only the marks are written anew */
static char *prefix_mark, *own_mark;
static uint32_t samples[SAMPLES_MAX]; /* tenths of a microsecond; a histogram is too coarse */
static uint64_t sample_count, request_count, event_count, failed_count;
static uint64_t next_mark, due_ns;

/* ---- requests ---- */

/* Text with words and some newlines, so that JSON escapes occur. Returns its end. */
static char *write_text(char *into, size_t len, uint64_t seed)
{
    for (size_t i = 0; i < len; i++) {
        seed = seed * UINT64_C(6364136223846793005) + UINT64_C(1442695040888963407);
        uint32_t draw = (uint32_t)(seed >> 33);
        into[i] = (char)(draw % 6 == 0 ? ' ' : 'a' + draw % 26);
        if (draw % 97 == 0 && i + 1 < len) {
            into[i++] = '\\';
            into[i] = 'n';
        }
    }
    return into + len;
}

static void make_request(void)
{
    static char body[SCRIPT_BODY_MAX + 1];
    static const char begin[] =
        "{\"model\":\"bench-model\",\"messages\":[{\"role\":\"system\",\"content\":\"";
    static const char between[] = "\"},{\"role\":\"user\",\"content\":\"";
    char end[128];
    snprintf(end, sizeof end, "\"}],\"temperature\":0.7,\"max_tokens\":%u,\"stream\":%s}",
             options.events != 0 ? options.events : 64, options.events != 0 ? "true" : "false");
    size_t text = options.body_bytes - strlen(begin) - strlen(between) - strlen(end);
    char *at = (char *)memset(stpcpy(body, begin), ' ', MARK_DIGITS) + MARK_DIGITS;
    at = stpcpy(write_text(at, text / 2 - MARK_DIGITS, 1), between);
    char *mark = at + text / 4;
    (void)stpcpy(write_text(at, text - text / 2, 2), end);
    memset(mark - 1, ' ', MARK_DIGITS + 2); /* the mark never splits an escape */
    if (mark[-2] == '\\') {
        mark[-2] = ' ';
    }
    request_text = client_format(CLIENT_CHAT, body);
    char *copy = (char *)request_text.data + request_text.len - options.body_bytes;
    prefix_mark = copy + strlen(begin);
    own_mark = copy + (mark - body);
}

static struct gv_slice request(struct client *client)
{
    uint64_t mark = GV_CONTAINER(client, struct connection, client)->mark;
    gv_text_hex((mark >> 32) % options.prefixes * GOLDEN_RATIO, MARK_DIGITS, prefix_mark);
    gv_text_hex(mark, MARK_DIGITS, own_mark);
    return request_text;
}

static void ask(struct connection *c, uint64_t began_ns)
{
    c->event_count = 0;
    c->began_ns = began_ns;
    c->mark = next_mark++ * GOLDEN_RATIO;
    client_ask(&c->client);
}

/* ---- answers ---- */

static const char *on_body(struct client *client, struct gv_slice bytes)
{
    struct connection *c = GV_CONTAINER(client, struct connection, client);
    const uint8_t *end = bytes.data + bytes.len;
    for (const uint8_t *at = bytes.data; (at = memchr(at, '~', (size_t)(end - at))) != NULL; at++) {
        c->event_count++;
        event_count++;
    }
    bool gathers = options.read_events > 0 && c->event_count + options.read_events < options.events;
    if (gathers != c->gathers) {
        int least = gathers ? (int)options.read_events * SCRIPT_EVENT_BYTES : 1;
        setsockopt(client->source.fd, SOL_SOCKET, SO_RCVLOWAT, &least, sizeof least);
        c->gathers = gathers;
    }
    return NULL;
}

static void on_end(struct client *client, const char *problem)
{
    struct connection *c = GV_CONTAINER(client, struct connection, client);
    uint64_t now_ns = clock_ns();
    if (problem != NULL && (client->status == 200 || !client->is_complete)) {
        errno = 0;
        fatal(problem);
    }
    failed_count += problem != NULL ? 1 : 0;
    request_count++;
    if (sample_count < SAMPLES_MAX) {
        uint64_t tenths = (now_ns - c->began_ns) / 100;
        samples[sample_count++] = tenths < UINT32_MAX ? (uint32_t)tenths : UINT32_MAX;
    }
    if (options.rate > 0) {
        gv_list_add(&waiting, &c->link);
    } else {
        ask(c, now_ns);
    }
}

/* ---- the run ---- */

/* The timer only wakes the loop. */
static void on_time(uint64_t gaps)
{
    (void)gaps;
}

static void run_for(double seconds, uint64_t requests)
{
    for (uint64_t until = deadline_ns(seconds); clock_ns() < until && request_count < requests;) {
        poller_wait(-1);
        for (uint64_t now_ns = clock_ns(); due_ns <= now_ns && !gv_list_is_empty(&waiting);) {
            struct connection *c = GV_CONTAINER(waiting.next, struct connection, link);
            gv_list_remove(&c->link);
            ask(c, due_ns);
            due_ns += (uint64_t)(1e9 / options.rate);
        }
    }
}

/* Streams are measured by their events, and a failure is a result too. */
static bool lacks_result(void)
{
    return (options.events > 0 ? event_count : request_count) == 0 && failed_count == 0 &&
           request_count < options.requests;
}

static void start(void)
{
    static const struct client_events events = {request, on_body, on_end};
    for (uint32_t i = 0; i < options.connections; i++) {
        connections[i].client = (struct client){.events = &events, .port = options.port};
        client_open(&connections[i].client);
    }
    uint64_t gap_ns = options.rate > 0 ? (uint64_t)(1e9 / options.rate) : 10 * MS_NS;
    due_ns = clock_ns();
    next_mark = due_ns; /* so that two runs have no prompt in common */
    poller_every(due_ns, gap_ns < TIMER_MIN_NS ? TIMER_MIN_NS : gap_ns, on_time);
    for (uint32_t i = 0; i < options.connections; i++) {
        if (options.rate > 0) {
            gv_list_add(&waiting, &connections[i].link);
        } else {
            ask(&connections[i], due_ns);
        }
    }
}

static int by_value(const void *a, const void *b)
{
    uint32_t x = *(const uint32_t *)a;
    uint32_t y = *(const uint32_t *)b;
    return x < y ? -1 : x > y;
}

/* The latency that one in `n` of the sorted samples exceeds. */
static double latency_us(uint64_t n)
{
    uint64_t above = sample_count / n;
    return sample_count > 0 ? samples[sample_count - 1 - above] / 10.0 : 0;
}

int measure_main(char **argv)
{
    flags_read("loadgen measure", "measures a proxy under chat requests", flags, argv);
    if (options.port == 0) {
        flags_refuse("--port is needed");
    }
    router.pid = (pid_t)options.pid;
    make_request();
    long rss_kb = router.pid != 0 ? router_rss_kb() : 0;
    start();
    run_for(options.warm_up_s, UINT64_MAX);
    sample_count = request_count = event_count = 0;
    uint64_t began_ns = clock_ns();
    double cpu_s = router.pid != 0 ? router_cpu_s() : 0;
    run_for(options.seconds, options.requests);
    /* On a busy machine a short run may end before the proxy has had its turn. */
    while (lacks_result() && seconds_since(began_ns) < PATIENCE_S) {
        run_for(0.1, options.requests);
    }
    cpu_s = router.pid != 0 ? router_cpu_s() - cpu_s : 0;
    double seconds = seconds_since(began_ns);
    rss_kb = router.pid != 0 ? router_rss_kb() - rss_kb : 0;
    uint32_t streams = 0;
    errno = 0;
    for (uint32_t i = 0; i < options.connections; i++) {
        const struct client *client = &connections[i].client;
        streams += client->is_busy && client->status != 0 ? 1 : 0;
        if (client->parser == NULL || client->connections > 1) {
            fatal("the proxy did not keep a connection alive");
        }
    }
    if (sample_count == 0 && event_count == 0) {
        fatal("nothing was answered");
    }
    qsort(samples, sample_count, sizeof samples[0], by_value);
    printf("streams=%u requests=%" PRIu64 " events=%" PRIu64 " failed=%" PRIu64
           " rate=%.1f event_rate=%.0f "
           "p50_us=%.1f p99_us=%.1f p999_us=%.1f cpu_us=%.0f rss_kb=%ld share=%.3f\n",
           streams, request_count, event_count, failed_count, (double)request_count / seconds,
           (double)event_count / seconds, latency_us(2), latency_us(100), latency_us(1000),
           cpu_s * 1e6, rss_kb, cpu_s / seconds);
    return 0;
}
