/*
 * engine.c - the engines of idle: they send an event only when main.c says so, and each event names
 * its stream and its number. storm/engine_socket.h says why they are not mockworker.
 */
#include "idle.h"
#include "storm/engine_socket.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

/* A connection from the router. */
struct idle_engine {
    struct engine_socket socket;
    struct idle_stream *stream; /* borrowed: that it answers; NULL: none */
};

static uint32_t number_of(const struct idle_stream *stream)
{
    return stream == NULL ? idle_options.count : (uint32_t)(stream - idle_streams);
}

void idle_write_event(char *into, uint32_t stream, uint32_t number)
{
    int len =
        snprintf(into, IDLE_EVENT_BYTES + 1,
                 "data: {\"id\":\"chatcmpl-%u\",\"object\":\"chat.completion.chunk\",\"created\":"
                 "1700000000,\"model\":\"bench-model\",\"choices\":[{\"index\":0,\"delta\":"
                 "{\"content\":\" %04u\"},\"padding\":\"",
                 stream, number);
    const char close[] = "\",\"finish_reason\":null}]}\n\n";
    size_t close_at = IDLE_EVENT_BYTES - (sizeof close - 1);
    memset(into + len, 'a', close_at - (size_t)len);
    memcpy(into + close_at, close, sizeof close);
}

static void send_text(const struct idle_engine *engine, const char *text)
{
    size_t len = strlen(text);
    if (send(engine->socket.source.fd, text, len, MSG_NOSIGNAL | MSG_DONTWAIT) != (ssize_t)len) {
        idle_fail_check("an engine could not say what it had to", number_of(engine->stream));
    }
}

void idle_send_event(struct idle_stream *stream)
{
    char text[IDLE_EVENT_BYTES + 8];
    idle_write_event(text + 4, number_of(stream), stream->sent++);
    memcpy(text, "dc\r\n", 4); /* 220 */
    memcpy(text + 4 + IDLE_EVENT_BYTES, "\r\n", 3);
    send_text(stream->engine, text);
}

void idle_send_end(struct idle_stream *stream)
{
    idle_send_event(stream);
    stream->engine->socket.is_answering = false;
    send_text(stream->engine, "e\r\n" IDLE_DONE_TEXT "\r\n0\r\n\r\n");
    stream->is_ended = true;
}

static bool on_request(struct engine_socket *socket, const char *body)
{
    struct idle_engine *engine = (struct idle_engine *)(void *)socket;
    const char *mark = strstr(body, "stream number ");
    if (mark == NULL) {
        return false;
    }
    uint32_t number = (uint32_t)strtoul(mark + 14, NULL, 10);
    if (number >= idle_options.count || idle_streams[number].engine != NULL) {
        idle_fail_check("a request came twice, or garbled", number);
        return true;
    }
    engine->stream = &idle_streams[number];
    engine->stream->engine = engine;
    engine->socket.is_answering = true;
    send_text(engine, "HTTP/1.1 200 OK\r\nContent-Type: text/event-stream\r\nTransfer-Encoding: "
                      "chunked\r\n\r\n");
    idle_send_event(engine->stream);
    return true;
}

static void on_early_bytes(struct engine_socket *socket, size_t len)
{
    (void)len;
    idle_fail_check("a request came before the end of an answer",
                    number_of(((struct idle_engine *)(void *)socket)->stream));
}

/* The router may close a connection only if it has no answer, or after its end. */
static void on_closed(struct engine_socket *socket)
{
    struct idle_engine *engine = (struct idle_engine *)(void *)socket;
    if (engine->stream != NULL) {
        if (!engine->stream->is_ended) {
            idle_fail_check("the router left an engine in the middle of a stream",
                            number_of(engine->stream));
        }
        engine->stream->engine = NULL;
    }
    harness_close(&socket->source, false);
    engine_socket_free(socket);
}

uint16_t idle_engine_open(void)
{
    static const struct engine_events events = {.bytes = sizeof(struct idle_engine),
                                                .on_request = on_request,
                                                .on_early_bytes = on_early_bytes,
                                                .on_closed = on_closed};
    return engine_listen(&events);
}
