/*
 * continue_engine.c - an engine that continues any answer: it counts the words of the answer in the
 * request's last message, and goes on with the next one.
 */
#define _GNU_SOURCE
#include "continue.h"
#include "engine_socket.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#define MS           UINT64_C(1000000)
#define EVENT_BYTES  512
#define PROMPT_BYTES 1000 /* its tokens, as counted in the usage */

struct answer {
    struct engine_socket socket; /* first */
    struct answer *next, *previous;
    uint64_t stream;
    uint32_t from, at, to; /* words */
    bool has_role;
    uint64_t due_ns;
};

static struct answer answers = {.next = &answers, .previous = &answers}; /* a ring */
static uint32_t engine_number;
static uint64_t pace_ns;

static void close_answer(struct answer *answer)
{
    harness_close(&answer->socket.source, false);
    if (answer->next != NULL) {
        answer->next->previous = answer->previous;
        answer->previous->next = answer->next;
    }
    engine_socket_free(&answer->socket);
}

/* Send a chunk with one event; small ones always fit into the socket's buffer. */
static bool send_event(struct answer *answer, const char *members)
{
    char event[EVENT_BYTES];
    char chunk[EVENT_BYTES + 16];
    int len = snprintf(
        event, sizeof event,
        "data: {\"id\":\"e%u-%llx\",\"created\":%u,\"model\":\"m\",\"engine\":%u,%s}\n\n",
        engine_number, (unsigned long long)answer->stream, engine_number, engine_number, members);
    len = snprintf(chunk, sizeof chunk, "%x\r\n%s\r\n", (unsigned)len, event);
    return send(answer->socket.source.fd, chunk, (size_t)len, MSG_NOSIGNAL | MSG_DONTWAIT) == len;
}

static bool send_word(struct answer *answer)
{
    char word[CONTINUE_WORD_BYTES];
    char members[EVENT_BYTES / 2];
    (void)continue_word(answer->stream, answer->at, word);
    snprintf(members, sizeof members,
             "\"choices\":[{\"index\":0,\"delta\":{\"content\":\"%s\"},\"finish_reason\":null}]",
             word);
    answer->at += 1;
    return send_event(answer, members);
}

/* The finish reason, the token counts and [DONE]. */
static bool send_end(struct answer *answer)
{
    static const char done[] = "e\r\ndata: [DONE]\n\n\r\n0\r\n\r\n";
    char usage[EVENT_BYTES / 2];
    uint32_t prompt = PROMPT_BYTES + answer->from;
    uint32_t made = answer->to - answer->from;
    snprintf(usage, sizeof usage,
             "\"choices\":[],\"usage\":{\"prompt_tokens\":%u,\"completion_tokens\":%u,"
             "\"total_tokens\":%u}",
             prompt, made, prompt + made);
    return send_event(answer,
                      "\"choices\":[{\"index\":0,\"delta\":{},\"finish_reason\":\"length\"}]") &&
           send_event(answer, usage) &&
           send(answer->socket.source.fd, done, sizeof done - 1, MSG_NOSIGNAL | MSG_DONTWAIT) > 0;
}

static uint32_t number_in(const char *text, const char *name)
{
    const char *at = strstr(text, name);
    return at == NULL ? 0 : (uint32_t)strtoul(at + strlen(name), NULL, 10);
}

/* Each word of the answer so far begins with a space. */
static uint32_t words_behind(const char *body, const char *name)
{
    const char *at = strstr(body, name);
    uint32_t count = 0;
    for (at = at == NULL ? "\"" : at + strlen(name); *at != '"' && *at != '\0'; at++) {
        count += *at == ' ' ? 1 : 0;
    }
    return count;
}

/* Answer POST /tokenize, if that is the request. */
static bool send_tokens(const struct engine_socket *socket, const char *body)
{
    uint32_t count = words_behind(body, "\"prompt\":\"");
    char *text = count > 0 ? malloc(EVENT_BYTES + 2 * (size_t)count) : NULL;
    if (text == NULL) {
        return false;
    }
    char *at = text + snprintf(text, EVENT_BYTES,
                               "HTTP/1.1 200 OK\r\nContent-Length: %zu\r\n\r\n{\"tokens\":[",
                               strlen("{\"tokens\":[}") + 2 * (size_t)count);
    for (uint32_t i = 1; i <= count; i++) {
        at = stpcpy(at, i < count ? "1," : "1]}");
    }
    (void)!send(socket->source.fd, text, (size_t)(at - text), MSG_NOSIGNAL | MSG_DONTWAIT);
    free(text);
    return true;
}

static bool on_request(struct engine_socket *socket, const char *body)
{
    static const char head[] = "HTTP/1.1 200 OK\r\nContent-Type: text/event-stream\r\n"
                               "Transfer-Encoding: chunked\r\n\r\n";
    struct answer *answer = (struct answer *)(void *)socket;
    const char *stream = strstr(body, "stream number ");
    if (stream == NULL) {
        return send_tokens(socket, body);
    }
    answer->stream = strtoull(stream + 14, NULL, 10);
    answer->from = answer->at = words_behind(body, "\"role\":\"assistant\",\"content\":\"");
    answer->to = answer->from + number_in(body, "\"max_tokens\":");
    answer->due_ns = harness_now_ns;
    answer->socket.is_answering = true;
    if (answer->next == NULL) {
        answer->next = &answers;
        answer->previous = answers.previous;
        answer->previous->next = answer;
        answers.previous = answer;
    }
    (void)!send(socket->source.fd, head, sizeof head - 1, MSG_NOSIGNAL | MSG_DONTWAIT);
    (void)send_event(answer, "\"choices\":[{\"index\":0,\"delta\":{\"role\":\"assistant\","
                             "\"content\":\"\"},\"finish_reason\":null}]");
    return true;
}

static void on_early_bytes(struct engine_socket *socket, size_t len)
{
    (void)len;
    (void)socket;
}

static void on_closed(struct engine_socket *socket)
{
    close_answer((struct answer *)(void *)socket);
}

static void tick(void)
{
    for (struct answer *answer = answers.next, *next; answer != &answers; answer = next) {
        next = answer->next;
        if (!answer->socket.is_answering || harness_now_ns < answer->due_ns) {
            continue;
        }
        answer->due_ns += pace_ns;
        bool is_last = answer->at + 1 == answer->to;
        bool is_sent = send_word(answer) && (!is_last || send_end(answer));
        answer->socket.is_answering = !is_last;
        if (!is_sent) {
            close_answer(answer);
        }
    }
}

void continue_engine_run(uint16_t port, uint32_t number, uint32_t pace_ms)
{
    static const struct engine_events events = {.bytes = sizeof(struct answer),
                                                .on_request = on_request,
                                                .on_early_bytes = on_early_bytes,
                                                .on_closed = on_closed};
    engine_number = number;
    pace_ns = pace_ms * MS;
    harness_open();
    printf("%u\n", engine_listen_at(&events, port));
    fflush(stdout);
    for (;;) {
        harness_poll(5);
        tick();
    }
}
