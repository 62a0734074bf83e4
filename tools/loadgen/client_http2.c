/*
 * client_http2.c - clients over HTTP/2: CLIENT_HTTP2_STREAMS in a row share a connection.
 */
#define _GNU_SOURCE
#include "client.h"

#include <errno.h>
#include <nghttp2/nghttp2.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>

#define FIELD(name, value)                                                                         \
    {(uint8_t[]){name}, (uint8_t[]){value}, sizeof(name) - 1, sizeof(value) - 1, 0}

struct connection {
    struct source source;     /* its socket blocks when it sends */
    nghttp2_session *session; /* owned */
    uint32_t stream_count;
    struct connection *earlier; /* owned */
};

static struct connection *latest; /* owned */

static void flush(struct connection *connection)
{
    const uint8_t *bytes;
    for (ssize_t len; (len = nghttp2_session_mem_send(connection->session, &bytes)) > 0;) {
        if (send(connection->source.fd, bytes, (size_t)len, MSG_NOSIGNAL) != len) {
            fatal("send");
        }
    }
}

static void on_bytes(struct source *source, uint32_t events)
{
    struct connection *connection = GV_CONTAINER(source, struct connection, source);
    uint8_t bytes[64 * 1024];
    (void)events;
    ssize_t got = recv(source->fd, bytes, sizeof bytes, MSG_DONTWAIT);
    if (got > 0 && nghttp2_session_mem_recv(connection->session, bytes, (size_t)got) == got) {
        flush(connection);
    } else if (got >= 0 || errno != EAGAIN) {
        poller_close(source, false); /* streams that are open will be missed in the end */
    }
}

static void end(struct client *client, const char *problem)
{
    if (client->is_busy) {
        client->is_busy = false;
        client->events->on_end(client, problem);
    }
}

static int on_data(nghttp2_session *session, uint8_t flags, int32_t id, const uint8_t *bytes,
                   size_t len, void *owner)
{
    struct client *client = nghttp2_session_get_stream_user_data(session, id);
    (void)flags, (void)owner;
    const char *problem =
        client->is_busy ? client->events->on_body(client, gv_slice_of(bytes, len)) : NULL;
    if (problem != NULL) {
        end(client, problem);
    }
    return 0;
}

static int on_closed(nghttp2_session *session, int32_t id, uint32_t code, void *owner)
{
    (void)owner;
    end(nghttp2_session_get_stream_user_data(session, id),
        code == NGHTTP2_NO_ERROR ? NULL : "an answer broke off");
    return 0;
}

static struct gv_slice body_of(struct client *client)
{
    struct gv_slice request = client->events->request(client);
    const uint8_t *body = (const uint8_t *)memmem(request.data, request.len, "\r\n\r\n", 4) + 4;
    return gv_slice_of(body, request.len - (size_t)(body - request.data));
}

static ssize_t read_body(nghttp2_session *session, int32_t id, uint8_t *into, size_t len,
                         uint32_t *flags, nghttp2_data_source *source, void *owner)
{
    struct client *client = source->ptr;
    struct gv_slice body = body_of(client);
    size_t left = body.len - client->sent;
    (void)session, (void)id, (void)owner;
    len = len < left ? len : left;
    memcpy(into, body.data + client->sent, len);
    client->sent += len;
    *flags |= len == left ? NGHTTP2_DATA_FLAG_EOF : 0;
    return (ssize_t)len;
}

static void open_connection(uint16_t port)
{
    struct connection *connection = allocate(1, sizeof *connection);
    nghttp2_session_callbacks *callbacks;
    if (nghttp2_session_callbacks_new(&callbacks) != 0) {
        fatal("nghttp2");
    }
    nghttp2_session_callbacks_set_on_data_chunk_recv_callback(callbacks, on_data);
    nghttp2_session_callbacks_set_on_stream_close_callback(callbacks, on_closed);
    if (nghttp2_session_client_new(&connection->session, callbacks, NULL) != 0 ||
        nghttp2_submit_settings(connection->session, NGHTTP2_FLAG_NONE, NULL, 0) != 0) {
        fatal("nghttp2");
    }
    nghttp2_session_callbacks_del(callbacks);
    poller_add(&connection->source, client_connect(port), on_bytes);
    connection->earlier = latest;
    latest = connection;
}

void client_http2_ask(struct client *client)
{
    if (latest == NULL || latest->stream_count == CLIENT_HTTP2_STREAMS) {
        open_connection(client->port);
    }
    char length[24];
    nghttp2_nv fields[] = {FIELD(":method", "POST"),
                           FIELD(":scheme", "http"),
                           FIELD(":authority", "bench"),
                           FIELD(":path", "/v1/chat/completions"),
                           FIELD("content-type", "application/json"),
                           FIELD("content-length", "")};
    size_t count = sizeof fields / sizeof fields[0];
    fields[count - 1].value = (uint8_t *)length;
    fields[count - 1].valuelen =
        (size_t)snprintf(length, sizeof length, "%zu", body_of(client).len);
    nghttp2_data_provider body = {.source.ptr = client, .read_callback = read_body};
    client->sent = 0;
    client->is_busy = true;
    latest->stream_count += 1;
    if (nghttp2_submit_request(latest->session, NULL, fields, count, &body, client) < 0) {
        fatal("nghttp2");
    }
    flush(latest);
}

void client_http2_close_all(void)
{
    for (struct connection *connection; (connection = latest) != NULL; free(connection)) {
        latest = connection->earlier;
        if (connection->source.fd >= 0) {
            poller_close(&connection->source, false);
        }
        nghttp2_session_del(connection->session);
    }
}
