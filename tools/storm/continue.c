/*
 * continue.c - storm continue: are streams whole although their engines are killed, stopped and
 * removed?
 *
 *     storm continue [--streams N] [--at-once M] [--engines E] [--words W] [--pace-ms MS]
 *                    [--seed S] [--calm]
 *
 * M clients read N streams of W words through a router of this program. Every word, id, role,
 * finish reason and token count is checked. Each event has the number of its engine, so a stream
 * that moves is seen, and the time between its last event from one engine and the first from the
 * next is its gap. What the router needs to notice the failure is taken off: the idle timeout of an
 * engine that was stopped. The verdict is BAD if a stream is not whole.
 *
 * --calm: no engine fails. The CPU time of the router for each event is printed.
 */
#define _GNU_SOURCE
#include "continue.h"

#include <arpa/inet.h>
#include <errno.h>
#include <getopt.h>
#include <netinet/in.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/socket.h>

#define MS            UINT64_C(1000000)
#define LINE_BYTES    1024
#define ID_BYTES      48
#define GAPS_MAX      200000
#define STARTS_MAX    50 /* streams that begin in one turn of the loop */
#define SHOWN_MAX     10
#define STUCK_NS      (60000 * MS)
#define PROMPT_TOKENS 1000

struct client {
    struct source source; /* first */
    uint64_t stream;
    char line[LINE_BYTES];
    size_t line_len;
    char id[ID_BYTES];
    uint32_t word; /* the next one */
    uint32_t engine;
    uint32_t role_count, finish_count, usage_count;
    uint64_t since_ns; /* of the last event */
    bool is_active, is_done;
};

struct continue_options continue_options = {
    .streams = 1000, .at_once = 500, .engines = 6, .words = 40, .pace_ms = 250, .seed = 1};

static struct client *clients;
static uint32_t started, ended, whole, moves, bad;
static uint32_t gaps[CONTINUE_FAULT_COUNT][GAPS_MAX]; /* ms */
static uint32_t gap_counts[CONTINUE_FAULT_COUNT];

size_t continue_word(uint64_t stream, uint32_t number, char into[CONTINUE_WORD_BYTES])
{
    uint64_t x = (stream * 100003 + number) * UINT64_C(0x9E3779B97F4A7C15);
    return (size_t)snprintf(into, CONTINUE_WORD_BYTES, " %x", (unsigned)(x >> 44));
}

static void end_stream(struct client *client, const char *problem)
{
    if (problem != NULL && ++bad <= SHOWN_MAX) {
        fprintf(stderr, "storm: stream %llu, word %u, engine %u: %s: %.300s\n",
                (unsigned long long)client->stream, client->word, client->engine, problem,
                client->line);
    }
    whole += problem == NULL ? 1 : 0;
    ended += 1;
    client->is_active = false;
    harness_close(&client->source, false);
}

/* ---- events ---- */

static void note_engine(struct client *client, const char *event)
{
    const char *at = strstr(event, "\"engine\":");
    uint32_t engine = at == NULL ? 0 : (uint32_t)strtoul(at + 9, NULL, 10);
    if (client->engine != 0 && engine != client->engine) {
        enum continue_fault fault = continue_faults_last();
        uint64_t gap_ms = (harness_now_ns - client->since_ns) / MS;
        uint64_t expected_ms = fault == CONTINUE_STOP ? CONTINUE_IDLE_MS : continue_options.pace_ms;
        moves += 1;
        if (gap_counts[fault] < GAPS_MAX) {
            gaps[fault][gap_counts[fault]++] =
                gap_ms > expected_ms ? (uint32_t)(gap_ms - expected_ms) : 0;
        }
    }
    client->engine = engine;
    client->since_ns = harness_now_ns;
}

static bool has_same_id(struct client *client, const char *event)
{
    char id[ID_BYTES] = "";
    (void)sscanf(event, "data: {\"id\":\"%47[^\"]", id);
    if (client->id[0] == '\0') {
        memcpy(client->id, id, sizeof id);
    }
    return strcmp(client->id, id) == 0;
}

/* The problem with an event; NULL: it is the right one. */
static const char *check_event(struct client *client, const char *event)
{
    char wanted[64], word[CONTINUE_WORD_BYTES];
    note_engine(client, event);
    if (!has_same_id(client, event)) {
        return "another id";
    }
    if (strstr(event, "\"role\"") != NULL) {
        return ++client->role_count == 1 ? NULL : "another role";
    }
    if (strstr(event, "\"usage\"") != NULL) {
        snprintf(wanted, sizeof wanted, "\"prompt_tokens\":%d,\"completion_tokens\":%u,",
                 PROMPT_TOKENS, continue_options.words);
        client->usage_count += 1;
        return strstr(event, wanted) != NULL ? NULL : "wrong token counts";
    }
    if (strstr(event, "\"length\"") != NULL) {
        return ++client->finish_count == 1 ? NULL : "another finish reason";
    }
    (void)continue_word(client->stream, client->word, word);
    snprintf(wanted, sizeof wanted, "\"content\":\"%s\"", word);
    client->word += 1;
    return strstr(event, wanted) != NULL ? NULL : "not the next word";
}

/* A line of the response. Events are sent whole, so the lines of the framing lie between them. */
static void read_line(struct client *client)
{
    const char *problem = NULL;
    if (strncmp(client->line, "HTTP/1.1 ", 9) == 0 && strncmp(client->line + 9, "200", 3) != 0) {
        problem = "no stream";
    } else if (strcmp(client->line, "data: [DONE]") == 0) {
        client->is_done = true;
        bool is_whole = client->word == continue_options.words && client->finish_count == 1 &&
                        client->usage_count == 1;
        problem = is_whole ? NULL : "ended too early";
    } else if (strncmp(client->line, "data: ", 6) == 0) {
        problem = client->is_done ? "goes on after its end" : check_event(client, client->line);
    } else if (strcmp(client->line, "0") == 0 && client->is_done) {
        end_stream(client, NULL);
    }
    if (problem != NULL) {
        end_stream(client, problem);
    }
}

static void on_ready(struct source *source, uint32_t events)
{
    struct client *client = (struct client *)(void *)source;
    char bytes[16384];
    (void)events;
    ssize_t got = recv(source->fd, bytes, sizeof bytes, MSG_DONTWAIT);
    if (got < 0 && errno == EAGAIN) {
        return;
    }
    if (got <= 0) {
        end_stream(client, "was cut");
        return;
    }
    for (ssize_t i = 0; i < got && client->is_active; i++) {
        if (bytes[i] == '\n') {
            client->line[client->line_len] = '\0';
            client->line_len = 0;
            read_line(client);
        } else if (bytes[i] != '\r' && client->line_len + 1 < LINE_BYTES) {
            client->line[client->line_len++] = bytes[i];
        }
    }
}

/* ---- streams ---- */

static void start_stream(struct client *client)
{
    struct sockaddr_in addr = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    char body[512], request[1024];
    addr.sin_port = htons((uint16_t)strtoul(strrchr(router_http, ':') + 1, NULL, 10));
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    *client = (struct client){.source = {.on_ready = on_ready, .fd = fd},
                              .stream = started++,
                              .since_ns = harness_now_ns,
                              .is_active = true};
    snprintf(
        body, sizeof body,
        "{\"model\":\"m\",\"stream\":true,\"stream_options\":{\"include_usage\":true},"
        "\"max_tokens\":%u,\"messages\":[{\"role\":\"user\",\"content\":\"stream number %llu\"}]}",
        continue_options.words, (unsigned long long)client->stream);
    int len = snprintf(request, sizeof request,
                       "POST /v1/chat/completions HTTP/1.1\r\nHost: a\r\n"
                       "Content-Type: application/json\r\nContent-Length: %zu\r\n\r\n%s",
                       strlen(body), body);
    if (fd < 0 || connect(fd, (struct sockaddr *)&addr, sizeof addr) != 0 ||
        send(fd, request, (size_t)len, MSG_NOSIGNAL) != len) {
        harness_fail("a client cannot connect");
    }
    harness_watch(&client->source, EPOLLIN);
}

static void start_streams(void)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < continue_options.at_once && count < STARTS_MAX; i++) {
        if (clients[i].is_active && harness_now_ns > clients[i].since_ns + STUCK_NS) {
            end_stream(&clients[i], "is stuck");
        }
        if (!clients[i].is_active && started < continue_options.streams) {
            start_stream(&clients[i]);
            count += 1;
        }
    }
}

/* ---- the result ---- */

static int compare(const void *a, const void *b)
{
    uint32_t x = *(const uint32_t *)a;
    uint32_t y = *(const uint32_t *)b;
    return x < y ? -1 : x > y;
}

static void print_gaps(enum continue_fault fault, const char *name)
{
    uint32_t count = gap_counts[fault];
    uint32_t *sorted = gaps[fault];
    qsort(sorted, count, sizeof *sorted, compare);
    printf("storm: %s: engines=%u moved=%u gap beyond noticing: p50_ms=%u p99_ms=%u max_ms=%u\n",
           name, continue_faults_count(fault), count, count > 0 ? sorted[count / 2] : 0,
           count > 0 ? sorted[(uint64_t)count * 99 / 100] : 0, count > 0 ? sorted[count - 1] : 0);
}

static void read_options(int argc, char **argv)
{
    static const struct option names[] = {
        {"streams", required_argument, NULL, 'n'}, {"at-once", required_argument, NULL, 'm'},
        {"engines", required_argument, NULL, 'e'}, {"words", required_argument, NULL, 'w'},
        {"pace-ms", required_argument, NULL, 'p'}, {"seed", required_argument, NULL, 's'},
        {"calm", no_argument, NULL, 'c'},          {NULL, 0, NULL, 0}};
    uint32_t *const numbers[] = {['n'] = &continue_options.streams,
                                 ['m'] = &continue_options.at_once,
                                 ['e'] = &continue_options.engines,
                                 ['w'] = &continue_options.words,
                                 ['p'] = &continue_options.pace_ms};
    for (int name; (name = getopt_long(argc, argv, "", names, NULL)) != -1;) {
        uint64_t value = optarg != NULL ? (uint64_t)strtod(optarg, NULL) : 1;
        if (name == '?' || value == 0) {
            exit(2);
        }
        if (name == 'c') {
            continue_options.is_calm = true;
        } else if (name == 's') {
            continue_options.seed = value;
        } else {
            *numbers[name] = (uint32_t)value;
        }
    }
    if (continue_options.engines < 3 || continue_options.engines > CONTINUE_ENGINES_MAX) {
        fprintf(stderr, "storm: 3 to %d engines\n", CONTINUE_ENGINES_MAX);
        exit(2);
    }
}

int continue_main(int argc, char **argv)
{
    if (argc == 5 && strcmp(argv[1], "--engine") == 0) {
        continue_engine_run((uint16_t)strtoul(argv[2], NULL, 10),
                            (uint32_t)strtoul(argv[3], NULL, 10),
                            (uint32_t)strtoul(argv[4], NULL, 10));
    }
    read_options(argc, argv);
    harness_open();
    clients = calloc(continue_options.at_once, sizeof *clients);
    if (clients == NULL) {
        harness_fail("calloc");
    }
    continue_faults_open();
    double cpu_s = router_cpu_s();
    while (ended < continue_options.streams) {
        harness_poll(2);
        start_streams();
        continue_faults_tick();
    }
    if (continue_options.is_calm) {
        double events = (double)continue_options.streams * (continue_options.words + 4);
        printf("storm: cpu_us_per_event=%.3f\n", (router_cpu_s() - cpu_s) * 1e6 / events);
    } else {
        print_gaps(CONTINUE_KILL, "killed");
        print_gaps(CONTINUE_STOP, "stopped");
        print_gaps(CONTINUE_DRAIN, "removed");
    }
    continue_faults_close();
    printf("storm: %s: %u of %u streams whole, %u moves (seed %llu)\n", bad == 0 ? "good" : "BAD",
           whole, continue_options.streams, moves, (unsigned long long)continue_options.seed);
    free(clients);
    return bad == 0 ? 0 : 1;
}
