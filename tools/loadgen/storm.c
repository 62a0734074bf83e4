/*
 * storm.c - loadgen storm: sends streams through a router while its engines and clients have
 * faults, and compares every byte.
 *
 * Engines refuse requests, reset, close and stall at any byte, frame their answers in three ways,
 * send them in pieces of any size, and send stray bytes between answers. Clients stall, read
 * slowly, send their requests in pieces and disconnect at any time.
 *
 * The verdict is BAD if a client receives other bytes than its engine sent, if an incomplete answer
 * looks complete, or if an engine's connection stays open after its client has disconnected. In the
 * end the router must have no load, admission or request left.
 */
#include "modes.h"

#define ENGINES_MAX     16
#define CLIENTS_MAX     4096
#define TIMEOUT_NS      (30 * SECOND_NS) /* without any progress */
#define REPORT_NS       (15 * SECOND_NS)
#define NEVER           UINT64_MAX
#define SLOW_READ_BYTES 700 /* at most, for a client that reads slowly */
#define HALF_REQUEST    120 /* bytes */

/* A client that has one stream after another. */
struct user {
    struct client client;
    struct checked_stream *stream;
    uint64_t got;                     /* bytes of the body */
    uint64_t disconnect_at, stall_at; /* bytes of the body; NEVER */
    uint64_t wake_ns;                 /* it reads nothing until then; 0: it reads */
    struct gv_buf late; /* owned: what came after an engine broke off; it is compared at the end */
    bool sends_slowly;
};

static struct {
    uint64_t events;
    uint32_t engines, threads;
} options = {.events = 1000000, .engines = 5, .threads = 1};

static const struct flag flags[] = {
    {"--events N", "to compare (1e6)", .u64 = &options.events},
    {"--seed S", "of all texts and faults (1)", .u64 = &checked.seed},
    {"--clients N", "(96)", .u32 = &checked.stream_count, .min = 1, .max = CLIENTS_MAX},
    {"--engines N", "(5)", .u32 = &options.engines, .min = 1, .max = ENGINES_MAX},
    {"--threads N", "of the router (1)", .u32 = &options.threads},
    {"--pace-ms MS", "between two writes of an answer (0)", .u32 = &checked.pace_ms},
    {"--calm",
     "no faults; with --pace-ms half of the clients disconnect, to measure how soon the router "
     "closes the connection of a silent engine",
     .off = &checked.has_faults},
    {.name = NULL}};

static struct user users[CLIENTS_MAX];
static struct checked_stream streams[CLIENTS_MAX];
static struct {
    uint64_t started, whole;
    uint64_t cut;     /* broken off, because an engine had done that */
    uint64_t left;    /* clients that disconnected */
    uint64_t stalled; /* clients that stopped reading for a while */
} counts;

/* ---- clients ---- */

static uint64_t draw(const struct user *user, uint64_t purpose)
{
    return checked_draw(user->stream->text.id, purpose);
}

static void fail(struct user *user, const char *problem)
{
    checked_violation("stream %" PRIu64 ", status %u, event %u: %s", user->stream->text.id,
                      user->client.status, user->stream->number, problem);
    client_close(&user->client, true);
}

static struct gv_slice request(struct client *client)
{
    struct user *user = GV_CONTAINER(client, struct user, client);
    char body[256];
    snprintf(body, sizeof body,
             "{\"model\":\"storm\",\"stream\":true,\"messages\":[{\"role\":\"user\",\"content\":"
             "\"" SCRIPT_STREAM_MARK "%" PRIu64 ", weather report %" PRIu64 "\"}]}",
             user->stream->text.id, draw(user, 22) % 50);
    client->send_max = user->sends_slowly ? 1 + draw(user, 30 + client->sent) % 40 : 0;
    return client_format(CLIENT_CHAT, body);
}

static const char *on_body(struct client *client, struct gv_slice bytes)
{
    struct user *user = GV_CONTAINER(client, struct user, client);
    user->got += bytes.len;
    if (user->stream->was_cut) {
        return gv_buf_append(&user->late, bytes) == GV_OK ? NULL : "no memory for an answer";
    }
    return checked_compare(user->stream, bytes);
}

/* Compare the late bytes, up to the router's error event if they end with one. */
static const char *compare_late(struct user *user, bool *has_error)
{
    struct gv_slice late = gv_buf_slice(&user->late);
    const uint8_t *error =
        gv_slice_find(late, gv_slice_text("data: {\"error\":{\"message\":\"The response is inc"));
    late.len = error != NULL ? (size_t)(error - late.data) : late.len;
    *has_error = error != NULL;
    const char *problem = late.len > 0 ? checked_compare(user->stream, late) : NULL;
    return problem == NULL && *has_error && user->stream->at > 0 ? "an error inside an event"
                                                                 : problem;
}

static void on_end(struct client *client, const char *problem)
{
    struct user *user = GV_CONTAINER(client, struct user, client);
    bool has_error = false;
    const char *difference = compare_late(user, &has_error);
    problem = problem != NULL || has_error ? problem : checked_compare_end(user->stream);
    if (difference != NULL) {
        fail(user, difference);
    } else if (problem == NULL ? has_error : client->was_cut && user->stream->was_cut) {
        counts.cut += 1;
    } else if (problem == NULL) {
        counts.whole += 1;
        if (draw(user, 21) % 20 == 0) {
            client_close(client, false);
        }
    } else {
        fail(user, problem);
    }
}

static void start_stream(struct user *user)
{
    struct checked_stream *stream = user->stream;
    *stream =
        (struct checked_stream){.text = checked_text_of(stream->text.id + checked.stream_count)};
    uint64_t faults = draw(user, 23);
    uint64_t total = checked_total_bytes(&stream->text);
    gv_buf_deinit(&user->late);
    *user = (struct user){
        .client = user->client, .stream = stream, .disconnect_at = NEVER, .stall_at = NEVER};
    gv_buf_init(&user->late, GV_MEM_BUFFER, SIZE_MAX / 2);
    if (checked.has_faults) {
        if (faults % 100 < 6) {
            user->disconnect_at = faults / 100 % 4 == 0 ? 0 : draw(user, 24) % total;
        }
        if (faults / 1000 % 100 < 6) {
            user->stall_at = draw(user, 25) % total;
        }
        user->client.read_max = faults / 100000 % 100 < 5 ? SLOW_READ_BYTES : 0;
        user->sends_slowly = faults / 10000000 % 100 < 10;
    } else if (checked.pace_ms > 0 && faults % 100 < 50) {
        user->disconnect_at = draw(user, 24) % total;
    }
    counts.started += 1;
    client_ask(&user->client);
}

/* A client that leaves before the first byte does so inside its request, after it, or at the head
 * of the answer. */
static bool leaves(const struct user *user)
{
    if (user->client.status != 0) {
        return user->got >= user->disconnect_at;
    }
    return user->disconnect_at == 0 &&
           (user->client.is_sent ? draw(user, 27) % 2 == 0 : user->client.sent > HALF_REQUEST);
}

static void apply_faults(struct user *user)
{
    struct client *client = &user->client;
    if (leaves(user)) {
        counts.left += 1;
        user->stream->left_ns = client->progress_ns = clock_ns();
        client_close(client, draw(user, 20) % 2 == 0);
    } else if (client->status != 0 && user->got >= user->stall_at) {
        counts.stalled += 1;
        user->stall_at = NEVER;
        user->wake_ns = poller_now_ns + (1 + draw(user, 26) % 60) * MS_NS;
        poller_watch(&client->source, 0);
    } else if (user->wake_ns != 0 && poller_now_ns >= user->wake_ns) {
        user->wake_ns = 0;
        client->progress_ns = poller_now_ns;
        poller_watch(&client->source, EPOLLIN);
    }
}

/* Is its stream under way? After a disconnect it is, until the router has left the engine. */
static bool is_active(const struct user *user)
{
    return user->client.is_busy || (user->stream->left_ns != 0 && user->stream->answer != NULL);
}

static void check_progress(struct user *user)
{
    uint64_t since_ns = user->client.progress_ns;
    if (user->client.is_busy && user->client.status == 0 && user->stream->held_ns > since_ns) {
        since_ns = user->stream->held_ns;
    }
    if (poller_now_ns > since_ns + TIMEOUT_NS) {
        fail(user, user->client.is_busy ? "nothing came for half a minute"
                                        : "the engine was never told that its client left");
        user->stream->left_ns = 0;
    }
}

/* One turn of the loop. Returns whether a stream is under way. */
static bool turn(bool starts_streams)
{
    bool is_any_active = false;
    checked_poll(1);
    for (struct user *user = users; user < users + checked.stream_count; user++) {
        if (user->client.is_busy) {
            apply_faults(user);
        }
        if (is_active(user)) {
            check_progress(user);
            is_any_active = true;
        } else if (starts_streams) {
            start_stream(user);
        }
    }
    return is_any_active;
}

/* ---- the run ---- */

/* The router updates its gauges once per tick. A metric that is missing counts as -1. */
static void check_leftovers(void)
{
    double active, running, waiting, exchanges;
    bool is_empty;
    uint64_t until = deadline_ns(router.wait_s);
    do {
        checked_poll(20);
        router_scrape();
        active = router_metric("gv_worker_requests_active", "");
        running = router_metric("gv_admission_running", "");
        waiting = router_metric("gv_admission_waiting", "");
        exchanges = router_metric("gv_exchanges", "");
        is_empty = active == 0 && running == 0 && waiting == 0 && exchanges == 0;
    } while (!is_empty && poller_now_ns < until);
    double impossible = router_metric("gv_impossible_total", "");
    printf("storm: left in the router: active=%.0f running=%.0f waiting=%.0f exchanges=%.0f "
           "impossible=%.0f\n",
           active, running, waiting, exchanges, impossible > 0 ? impossible : 0);
    if (!is_empty || impossible > 0) {
        checked_violation("the router kept something, or met the impossible");
    }
}

static void print_result(double seconds)
{
    const struct gv_hist *us = &checked.disconnect_us;
    printf("storm: streams=%" PRIu64 " whole=%" PRIu64 " cut_by_engines=%" PRIu64
           " left_by_clients=%" PRIu64 " stalled=%" PRIu64 " hiccups=%" PRIu64 " strays=%" PRIu64
           " writes=%" PRIu64 " events_per_s=%.0f\n",
           counts.started, counts.whole, counts.cut, counts.left, counts.stalled,
           checked.early_faults, checked.stray_bytes, checked.writes,
           (double)checked.events / seconds);
    printf("storm: client gone, engine told: count=%" PRIu64
           " p50_ms=%.2f p99_ms=%.2f max_ms=%.2f\n",
           us->count, (double)gv_hist_quantile(us, 0.5) / 1e3,
           (double)gv_hist_quantile(us, 0.99) / 1e3, (double)us->max / 1e3);
    printf("storm: %s: %" PRIu64 " events compared, %" PRIu64 " wrong (seed %" PRIu64 ")\n",
           checked.violations == 0 ? "good" : "BAD", checked.events, checked.violations,
           checked.seed);
}

int storm_main(char **argv)
{
    static const struct client_events events = {request, on_body, on_end};
    checked =
        (struct checked){.streams = streams, .stream_count = 96, .seed = 1, .has_faults = true};
    flags_read("loadgen storm", "compares every byte of streams amid faults", flags, argv);
    /* On a busy machine a stream can wait long enough for a keep-alive, which no engine sent. */
    router_start(
        options.engines,
        "--threads %u --policy cache_aware --max-tree-size 64KiB --disable-circuit-breaker "
        "--retry-initial-backoff-ms 1 --retry-max-backoff-ms 2 --retry-budget-ratio 10 "
        "--max-concurrent-requests 64 --queue-size 100000 --sse-keepalive-secs 86400",
        options.threads);
    router_await_ready();
    for (uint32_t i = 0; i < checked.stream_count; i++) {
        streams[i].text.id = i;
        users[i] = (struct user){.client = {.events = &events, .port = router.http_port},
                                 .stream = &streams[i]};
    }
    uint64_t began_ns = clock_ns(), shown_ns = began_ns;
    while (checked.events < options.events && checked.violations < CHECKED_VIOLATIONS_SHOWN) {
        (void)turn(true);
        if (poller_now_ns > shown_ns + REPORT_NS) {
            shown_ns = poller_now_ns;
            fprintf(stderr, "storm: %" PRIu64 " events, %" PRIu64 " wrong\n", checked.events,
                    checked.violations);
        }
    }
    double seconds = seconds_since(began_ns);
    while (turn(false)) {
    }
    for (uint32_t i = 0; i < checked.stream_count; i++) {
        client_close(&users[i].client, false);
        gv_buf_deinit(&users[i].late);
    }
    check_leftovers();
    if (router_stop() != 0) {
        checked_violation("the router did not end well");
    }
    print_result(seconds);
    return checked.violations == 0 ? 0 : 1;
}
