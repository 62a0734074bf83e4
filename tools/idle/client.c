/*
 * client.c - the clients of idle. Each compares its answer with what the engine has sent, byte for
 * byte.
 */
#define _GNU_SOURCE
#include "idle.h"

#include <arpa/inet.h>
#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <unistd.h>

#define PER_ADDRESS_MAX                                                                            \
    20000 /* connections from one address: the range of local ports is limited */

int idle_connect_from(uint32_t source)
{
    struct sockaddr_in to = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    struct sockaddr_in from = {.sin_family = AF_INET,
                               .sin_addr.s_addr = htonl(INADDR_LOOPBACK + source)};
    to.sin_port = htons((uint16_t)strtoul(strrchr(router_http, ':') + 1, NULL, 10));
    int one = 1;
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd < 0 || setsockopt(fd, IPPROTO_IP, IP_BIND_ADDRESS_NO_PORT, &one, sizeof one) != 0 ||
        bind(fd, (struct sockaddr *)&from, sizeof from) != 0 ||
        connect(fd, (struct sockaddr *)&to, sizeof to) != 0) {
        harness_fail("connect");
    }
    setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &one, sizeof one);
    return fd;
}

void idle_mark_lost(struct idle_stream *stream, const char *why)
{
    if (stream->phase != IDLE_LOST) {
        idle_fail_check(why, (uint32_t)(stream - idle_streams));
        idle_counts.complete -= stream->phase == IDLE_COMPLETE ? 1 : 0;
        idle_counts.lost++;
        stream->phase = IDLE_LOST;
        harness_close(&stream->source, false);
    }
}

bool idle_check_payload(struct idle_stream *stream, const char *bytes, size_t len)
{
    char event[IDLE_EVENT_BYTES + 1];
    for (size_t done = 0; done < len;) {
        uint32_t number = stream->received / IDLE_EVENT_BYTES;
        size_t at = stream->received % IDLE_EVENT_BYTES, most = IDLE_EVENT_BYTES;
        if (number < stream->sent) {
            idle_write_event(event, (uint32_t)(stream - idle_streams), number);
        } else if (stream->is_ended && number == stream->sent) {
            most = sizeof IDLE_DONE_TEXT - 1;
            memcpy(event, IDLE_DONE_TEXT, most);
        } else {
            return false;
        }
        size_t part = most - at < len - done ? most - at : len - done;
        if (part == 0 || memcmp(event + at, bytes + done, part) != 0) {
            return false;
        }
        stream->received += (uint32_t)part;
        done += part;
        idle_counts.first +=
            stream->received >= IDLE_EVENT_BYTES && stream->received - part < IDLE_EVENT_BYTES ? 1
                                                                                               : 0;
    }
    return true;
}

bool idle_has_all(const struct idle_stream *stream)
{
    return stream->is_ended &&
           stream->received == stream->sent * IDLE_EVENT_BYTES + sizeof IDLE_DONE_TEXT - 1;
}

/* Read one line of the framing, or bytes of one chunk. Returns how many bytes that was; 0: they are
 * invalid or not the expected ones. */
static size_t read_part(struct idle_stream *stream, const char *bytes, size_t len)
{
    const char *line = memchr(bytes, '\n', len);
    size_t line_len = line != NULL ? (size_t)(line - bytes) + 1 : 0;
    const char *head_end = stream->phase == IDLE_HEAD ? memmem(bytes, len, "\r\n\r\n", 4) : NULL;
    size_t part = stream->chunk < len ? stream->chunk : len;
    switch (stream->phase) {
    case IDLE_HEAD:
        stream->phase = IDLE_CHUNK_SIZE;
        return head_end != NULL && strncmp(bytes, "HTTP/1.1 200", 12) == 0
                   ? (size_t)(head_end - bytes) + 4
                   : 0;
    case IDLE_CHUNK_SIZE:
        stream->chunk = (uint32_t)strtoul(bytes, NULL, 16);
        stream->phase = stream->chunk > 0 ? IDLE_CHUNK_DATA : IDLE_LAST_LINE;
        return line_len;
    case IDLE_CHUNK_DATA:
        stream->chunk -= (uint32_t)part;
        stream->phase = stream->chunk > 0 ? IDLE_CHUNK_DATA : IDLE_CHUNK_END;
        return idle_check_payload(stream, bytes, part) ? part : 0;
    case IDLE_CHUNK_END:
        stream->phase = IDLE_CHUNK_SIZE;
        return line_len == 2 ? 2 : 0;
    case IDLE_LAST_LINE:
        stream->phase = IDLE_COMPLETE;
        idle_counts.complete++;
        return line_len == 2 && idle_has_all(stream) ? 2 : 0;
    case IDLE_COMPLETE:
    case IDLE_LOST:
        break;
    }
    return 0;
}

static void on_bytes(struct source *source, uint32_t events)
{
    struct idle_stream *stream = (struct idle_stream *)(void *)source;
    (void)events;
    char bytes[16 * 1024 + 1];
    ssize_t got = recv(stream->source.fd, bytes, sizeof bytes - 1, MSG_DONTWAIT);
    if (got < 0 && errno == EAGAIN) {
        return;
    }
    if (got <= 0 && stream->phase == IDLE_COMPLETE) {
        harness_close(source, false); /* the router closes idle connections */
        return;
    }
    if (got <= 0) {
        idle_mark_lost(stream, "a stream broke off");
        return;
    }
    bytes[got] = '\0';
    for (size_t at = 0; at < (size_t)got && stream->phase != IDLE_LOST;) {
        size_t part = read_part(stream, bytes + at, (size_t)got - at);
        at += part;
        if (part == 0) {
            idle_mark_lost(stream, "an answer is not as it was sent, or no 200");
        }
    }
}

const char *idle_body(const struct idle_stream *stream)
{
    static char body[IDLE_BODY_BYTES_MAX + 1];
    int len =
        snprintf(body, sizeof body,
                 "{\"model\":\"bench-model\",\"stream\":true,\"messages\":[{\"role\":\"user\","
                 "\"content\":\"stream number %u: ",
                 (uint32_t)(stream - idle_streams));
    memset(body + len, 'w', idle_options.body_bytes - (size_t)len);
    memcpy(body + idle_options.body_bytes - 4, "\"}]}", 5);
    return body;
}

void idle_begin(struct idle_stream *stream)
{
    static char text[IDLE_BODY_BYTES_MAX + 512];
    uint32_t number = (uint32_t)(stream - idle_streams);
    int len = snprintf(
        text, sizeof text,
        "POST /v1/chat/completions HTTP/1.1\r\nHost: bench\r\nContent-Type: application/json\r\n"
        "Content-Length: %u\r\n\r\n%s",
        idle_options.body_bytes, idle_body(stream));
    *stream = (struct idle_stream){.source = {.on_ready = on_bytes}, .engine = stream->engine};
    stream->source.fd = idle_connect_from(number / PER_ADDRESS_MAX);
    if (send(stream->source.fd, text, (size_t)len, MSG_NOSIGNAL) != len) {
        harness_fail("send");
    }
    harness_watch(&stream->source, EPOLLIN);
}
