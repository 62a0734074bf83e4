/*
 * client_http2.c - the clients of `idle --http2`: IDLE_HTTP2_STREAMS streams share a connection.
 */
#include "idle.h"

#include <errno.h>
#include <nghttp2/nghttp2.h>
#include <stdio.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/socket.h>

#define FIELD(name, value)                                                                         \
    {                                                                                              \
        (uint8_t[]){name}, (uint8_t[]){value}, sizeof(name) - 1, sizeof(value) - 1, 0              \
    }

struct connection {
    struct source source;     /* first; its socket blocks when it sends */
    nghttp2_session *session; /* owned */
};

static struct connection connections[IDLE_COUNT_MAX / IDLE_HTTP2_STREAMS];
static uint32_t connection_count;

static void flush(struct connection *connection)
{
    const uint8_t *bytes;
    for (ssize_t len; (len = nghttp2_session_mem_send(connection->session, &bytes)) > 0;) {
        if (send(connection->source.fd, bytes, (size_t)len, MSG_NOSIGNAL) != len) {
            harness_fail("send");
        }
    }
}

static void on_bytes(struct source *source, uint32_t events)
{
    struct connection *connection = (struct connection *)(void *)source;
    uint8_t bytes[64 * 1024];
    (void)events;
    ssize_t got = recv(source->fd, bytes, sizeof bytes, MSG_DONTWAIT);
    if (got > 0 && nghttp2_session_mem_recv(connection->session, bytes, (size_t)got) == got) {
        flush(connection);
    } else if (got >= 0 || errno != EAGAIN) {
        harness_close(source, false); /* streams that are open will be missed in the end */
    }
}

static int on_data(nghttp2_session *session, uint8_t flags, int32_t id, const uint8_t *bytes,
                   size_t len, void *owner)
{
    struct idle_stream *stream = nghttp2_session_get_stream_user_data(session, id);
    (void)flags, (void)owner;
    if (!idle_check_payload(stream, (const char *)bytes, len)) {
        idle_mark_lost(stream, "an answer is not as it was sent");
    }
    return 0;
}

static int on_closed(nghttp2_session *session, int32_t id, uint32_t code, void *owner)
{
    struct idle_stream *stream = nghttp2_session_get_stream_user_data(session, id);
    (void)owner;
    if (code == NGHTTP2_NO_ERROR && stream->phase != IDLE_LOST && idle_has_all(stream)) {
        stream->phase = IDLE_COMPLETE;
        idle_counts.complete++;
    } else {
        idle_mark_lost(stream, "a stream broke off");
    }
    return 0;
}

static ssize_t read_body(nghttp2_session *session, int32_t id, uint8_t *into, size_t len,
                         uint32_t *flags, nghttp2_data_source *source, void *owner)
{
    struct idle_stream *stream = source->ptr;
    size_t left = idle_options.body_bytes - stream->body_sent;
    (void)session, (void)id, (void)owner;
    len = len < left ? len : left;
    memcpy(into, idle_body(stream) + stream->body_sent, len);
    stream->body_sent += (uint32_t)len;
    *flags |= len == left ? NGHTTP2_DATA_FLAG_EOF : 0;
    return (ssize_t)len;
}

static void open_connection(struct connection *connection)
{
    nghttp2_session_callbacks *callbacks;
    if (nghttp2_session_callbacks_new(&callbacks) != 0) {
        harness_fail("nghttp2");
    }
    nghttp2_session_callbacks_set_on_data_chunk_recv_callback(callbacks, on_data);
    nghttp2_session_callbacks_set_on_stream_close_callback(callbacks, on_closed);
    if (nghttp2_session_client_new(&connection->session, callbacks, NULL) != 0 ||
        nghttp2_submit_settings(connection->session, NGHTTP2_FLAG_NONE, NULL, 0) != 0) {
        harness_fail("nghttp2");
    }
    nghttp2_session_callbacks_del(callbacks);
    connection->source = (struct source){.on_ready = on_bytes, .fd = idle_connect_from(0)};
    harness_watch(&connection->source, EPOLLIN);
}

void idle_http2_begin(struct idle_stream *stream)
{
    if ((stream - idle_streams) % IDLE_HTTP2_STREAMS == 0) {
        open_connection(&connections[connection_count++]);
    }
    struct connection *connection = &connections[connection_count - 1];
    char length[16];
    nghttp2_nv fields[] = {FIELD(":method", "POST"),
                           FIELD(":scheme", "http"),
                           FIELD(":authority", "bench"),
                           FIELD(":path", "/v1/chat/completions"),
                           FIELD("content-type", "application/json"),
                           FIELD("content-length", "")};
    size_t count = sizeof fields / sizeof fields[0];
    fields[count - 1].value = (uint8_t *)length;
    fields[count - 1].valuelen =
        (size_t)snprintf(length, sizeof length, "%u", idle_options.body_bytes);
    nghttp2_data_provider body = {.source.ptr = stream, .read_callback = read_body};
    stream->source.fd = -1;
    if (nghttp2_submit_request(connection->session, NULL, fields, count, &body, stream) < 0) {
        harness_fail("nghttp2");
    }
    flush(connection);
}

void idle_http2_close(void)
{
    for (uint32_t i = 0; i < connection_count; i++) {
        harness_close(&connections[i].source, false);
        nghttp2_session_del(connections[i].session);
    }
}
