/*
 * continue.c - loadgen continue: are streams whole although their engines are killed, stopped and
 * removed?
 *
 * The engines are processes of `mockworker words`. One at a time fails, and comes back before the
 * next one does. Every word, id, role, finish reason and token count is checked, and the verdict is
 * BAD if a stream is not whole. The time between a stream's last event from one engine and its
 * first from the next is its gap. What the router needs to notice the failure is taken off: the
 * idle timeout of an engine that was stopped.
 */
#include "grapevine/api/sse.h"
#include "modes.h"

#include <jansson.h>
#include <signal.h>
#include <sys/wait.h>

#define ENGINES_MAX 16
#define EVENT_BYTES 1024
#define ID_BYTES    48
#define STARTS_MAX  50 /* streams that begin in one turn of the loop */
#define STUCK_NS    (60 * SECOND_NS)
#define IDLE_MS     2000 /* how long the router waits for a silent engine */
#define AWAY_S      4.0  /* of an engine that was killed, stopped or removed */
#define REST_S      2.5  /* until the next fault */

enum fault {
    KILL = 0, /* SIGKILL; another process takes the port */
    STOP,     /* SIGSTOP for a while */
    REMOVE,   /* DELETE /workers/ID, and after a while POST /workers */
    FAULT_COUNT
};

struct engine {
    pid_t pid;
    uint16_t port;
};

struct reader {
    struct client client;
    struct gv_sse sse;
    const char *problem; /* with an event */
    char id[ID_BYTES];
    uint32_t stream;
    uint32_t word; /* the next one */
    uint32_t role_count, finish_count, usage_count;
    uint64_t engine, event_ns; /* of the last event */
    bool is_done;
};

static struct {
    uint32_t streams, at_once, engines, words, pace_ms;
    bool is_calm;
} options = {.streams = 1000, .at_once = 500, .engines = 6, .words = 40, .pace_ms = 250};

static const struct flag flags[] = {
    {"--streams N", "in all (1000)", .u32 = &options.streams, .min = 1},
    {"--at-once N", "(500)", .u32 = &options.at_once, .min = 1},
    {"--engines N", "(6)", .u32 = &options.engines, .min = 3, .max = ENGINES_MAX},
    {"--words N", "of a stream (40)", .u32 = &options.words, .min = 1},
    {"--pace-ms MS", "between two words (250)", .u32 = &options.pace_ms, .min = 1, .max = 1e6},
    {"--seed S", "of the faults (1)", .u64 = &checked.seed},
    {"--calm", "no engine fails; print the router's CPU time of an event", .on = &options.is_calm},
    {.name = NULL}};

static struct engine engines[ENGINES_MAX];
static enum fault last_fault;
static uint32_t fault_counts[FAULT_COUNT];
static struct gv_hist gaps_ms[FAULT_COUNT];
static uint32_t started, ended, whole;

/* ---- clients ---- */

static void note_engine(struct reader *reader, const char *event)
{
    uint64_t engine = script_number(event, "\"engine\":", 0);
    if (reader->engine != 0 && engine != reader->engine) {
        uint64_t gap_ms = (poller_now_ns - reader->event_ns) / MS_NS;
        uint64_t expected_ms = last_fault == STOP ? IDLE_MS : options.pace_ms;
        gv_hist_add(&gaps_ms[last_fault], gap_ms > expected_ms ? gap_ms - expected_ms : 0);
    }
    reader->engine = engine;
    reader->event_ns = poller_now_ns;
}

/* The problem with an event; NULL: it is the right one. */
static const char *check_event(struct reader *reader, const char *event)
{
    char wanted[64], id[ID_BYTES] = "";
    if (reader->is_done) {
        return "it goes on after its end";
    }
    if (strcmp(event, "[DONE]") == 0) {
        reader->is_done = true;
        bool is_whole =
            reader->word == options.words && reader->finish_count == 1 && reader->usage_count == 1;
        return is_whole ? NULL : "it ended too early";
    }
    note_engine(reader, event);
    (void)sscanf(event, "{\"id\":\"%47[^\"]", id);
    if (reader->id[0] == '\0') {
        memcpy(reader->id, id, sizeof id);
    }
    if (strcmp(reader->id, id) != 0) {
        return "another id";
    }
    if (strstr(event, "\"role\"") != NULL) {
        return ++reader->role_count == 1 ? NULL : "another role";
    }
    if (strstr(event, "\"usage\"") != NULL) {
        snprintf(wanted, sizeof wanted, "\"prompt_tokens\":%d,\"completion_tokens\":%u,",
                 WORDS_PROMPT_TOKENS, options.words);
        reader->usage_count += 1;
        return strstr(event, wanted) != NULL ? NULL : "wrong token counts";
    }
    if (strstr(event, "\"length\"") != NULL) {
        return ++reader->finish_count == 1 ? NULL : "another finish reason";
    }
    snprintf(wanted, sizeof wanted, "\"content\":\" %x\"",
             words_word(reader->stream, reader->word++));
    return strstr(event, wanted) != NULL ? NULL : "not the next word";
}

static enum gv_err on_event(void *owner, struct gv_slice bytes)
{
    struct reader *reader = owner;
    char event[EVENT_BYTES] = "";
    (void)gv_slice_copy_text(gv_sse_data(bytes), event, sizeof event);
    reader->problem = check_event(reader, event);
    if (reader->problem != NULL && checked.violations < CHECKED_VIOLATIONS_SHOWN) {
        fprintf(stderr, "loadgen: stream %u got: %.300s\n", reader->stream, event);
    }
    return reader->problem == NULL ? GV_OK : GV_EPROTO;
}

static const char *on_body(struct client *client, struct gv_slice bytes)
{
    struct reader *reader = GV_CONTAINER(client, struct reader, client);
    enum gv_err err = gv_sse_feed(&reader->sse, bytes, on_event, reader);
    return err == GV_OK || reader->problem != NULL ? reader->problem : "an event has no end";
}

static void on_end(struct client *client, const char *problem)
{
    struct reader *reader = GV_CONTAINER(client, struct reader, client);
    if (problem != NULL || !reader->is_done) {
        checked_violation("stream %u, word %u: %s", reader->stream, reader->word,
                          problem != NULL ? problem : "it ended without [DONE]");
    } else {
        whole += 1;
    }
    ended += 1;
    gv_sse_deinit(&reader->sse);
    client_close(client, false);
}

static struct gv_slice request(struct client *client)
{
    char body[256];
    snprintf(body, sizeof body,
             "{\"model\":\"m\",\"stream\":true,\"stream_options\":{\"include_usage\":true},"
             "\"max_tokens\":%u,\"messages\":[{\"role\":\"user\",\"content\":"
             "\"" SCRIPT_STREAM_MARK "%u\"}]}",
             options.words, GV_CONTAINER(client, struct reader, client)->stream);
    return client_format(CLIENT_CHAT, body);
}

static void start_streams(struct reader *readers)
{
    static const struct client_events events = {request, on_body, on_end};
    for (uint32_t i = 0, count = 0; i < options.at_once && count < STARTS_MAX; i++) {
        struct reader *reader = &readers[i];
        if (reader->client.is_busy && poller_now_ns > reader->event_ns + STUCK_NS) {
            on_end(&reader->client, "it is stuck");
        }
        if (!reader->client.is_busy && started < options.streams) {
            *reader = (struct reader){.client = {.events = &events, .port = router.http_port},
                                      .stream = started++,
                                      .event_ns = poller_now_ns};
            gv_sse_init(&reader->sse, EVENT_BYTES + CLIENT_READ_BYTES);
            client_ask(&reader->client);
            count += 1;
        }
    }
}

/* ---- engines ---- */

static void start_engine(struct engine *engine)
{
    char port[32], pace[32], line[128];
    char *argv[] = {"mockworker", "words", "--gap-us=5000", port, pace, NULL};
    snprintf(port, sizeof port, "--port=%u", engine->port);
    snprintf(pace, sizeof pace, "--token-us=%u", options.pace_ms * 1000);
    engine->pid = spawn(NULL, argv, line, sizeof line);
    engine->port = (uint16_t)script_number(line, "127.0.0.1:", 0);
}

static void kill_engine(const struct engine *engine)
{
    kill(engine->pid, SIGKILL);
    (void)waitpid(engine->pid, NULL, 0);
}

static void add_worker(const struct engine *engine)
{
    char body[128];
    snprintf(body, sizeof body, "{\"url\":\"http://127.0.0.1:%u\",\"runtime\":\"vllm\"}",
             engine->port);
    if (router_ask(router.http_port, "POST /workers", body) != 202) {
        errno = EPROTO;
        fatal("POST /workers");
    }
}

static void remove_worker(const struct engine *engine)
{
    char url[64], line[128] = "";
    snprintf(url, sizeof url, "http://127.0.0.1:%u", engine->port);
    (void)router_ask(router.http_port, "GET /workers", "");
    json_t *list = json_loads(router_answer(), 0, NULL);
    json_t *workers = json_object_get(list, "workers");
    for (size_t i = 0; i < json_array_size(workers); i++) {
        const char *id, *its_url;
        if (json_unpack(json_array_get(workers, i), "{s:s,s:s}", "id", &id, "url", &its_url) == 0 &&
            strcmp(its_url, url) == 0) {
            snprintf(line, sizeof line, "DELETE /workers/%s", id);
        }
    }
    json_decref(list);
    if (line[0] == '\0') {
        errno = EPROTO;
        fatal("the worker is not in the list");
    }
    (void)router_ask(router.http_port, line, "");
}

/* Returns the engine that fails. */
static struct engine *begin_fault(void)
{
    static uint64_t draws;
    uint32_t round = (fault_counts[KILL] + fault_counts[STOP] + fault_counts[REMOVE]) / FAULT_COUNT;
    do { /* each kind once in a round, so that a short run has all */
        last_fault = (enum fault)(checked_draw(0, ++draws) % FAULT_COUNT);
    } while (fault_counts[last_fault] > round);
    fault_counts[last_fault] += 1;
    struct engine *victim = &engines[checked_draw(0, ++draws) % options.engines];
    if (last_fault == KILL) {
        kill_engine(victim);
    } else if (last_fault == STOP) {
        kill(victim->pid, SIGSTOP);
    } else {
        remove_worker(victim);
    }
    return victim;
}

static void end_fault(struct engine *victim)
{
    if (last_fault == KILL) {
        start_engine(victim);
    } else if (last_fault == STOP) {
        kill(victim->pid, SIGCONT);
    } else {
        add_worker(victim);
    }
}

/* ---- the run ---- */

static void run(void)
{
    struct reader *readers = allocate(options.at_once, sizeof *readers);
    struct engine *victim = NULL;
    for (uint64_t next_ns = deadline_ns(2 * REST_S); ended < options.streams;) {
        poller_wait(2);
        start_streams(readers);
        if (options.is_calm || poller_now_ns < next_ns) {
            continue;
        }
        if (victim != NULL) {
            end_fault(victim);
        }
        victim = victim == NULL ? begin_fault() : NULL;
        next_ns = deadline_ns(victim != NULL ? AWAY_S : REST_S);
    }
    free(readers);
}

int continue_main(char **argv)
{
    static const char *const names[FAULT_COUNT] = {"killed", "stopped", "removed"};
    checked.seed = 1;
    flags_read("loadgen continue", "checks streams whose engines fail", flags, argv);
    /* A calm run has no newer flag, so that an older router can be measured. */
    router_start(0,
                 "--threads 1 --health-check-interval-secs 1 --worker-silence-timeout-secs 1 "
                 "--cb-timeout-duration-secs 2 --stream-idle-timeout-secs %g %s",
                 IDLE_MS / 1e3, options.is_calm ? "" : "--drain-timeout-secs 1");
    for (uint32_t i = 0; i < options.engines; i++) {
        start_engine(&engines[i]);
        add_worker(&engines[i]);
    }
    router_await_ready();
    double cpu_s = router_cpu_s();
    run();
    if (options.is_calm) {
        double events = (double)options.streams * (options.words + 4);
        printf("continue: cpu_us_per_event=%.3f\n", (router_cpu_s() - cpu_s) * 1e6 / events);
    }
    uint64_t moves = 0;
    for (int i = 0; i < FAULT_COUNT; i++) {
        const struct gv_hist *gaps = &gaps_ms[i];
        moves += gaps->count;
        if (!options.is_calm) {
            printf("continue: %s: engines=%u moved=%" PRIu64 " gap beyond noticing: p50_ms=%" PRIu64
                   " p99_ms=%" PRIu64 " max_ms=%" PRIu64 "\n",
                   names[i], fault_counts[i], gaps->count, gv_hist_quantile(gaps, 0.5),
                   gv_hist_quantile(gaps, 0.99), gaps->max);
        }
    }
    (void)router_stop();
    for (uint32_t i = 0; i < options.engines; i++) {
        kill_engine(&engines[i]);
    }
    printf("continue: %s: %u of %u streams whole, %" PRIu64 " moves (seed %" PRIu64 ")\n",
           checked.violations == 0 ? "good" : "BAD", whole, options.streams, moves, checked.seed);
    return checked.violations == 0 ? 0 : 1;
}
