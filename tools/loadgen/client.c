/*
 * client.c - see client.h.
 */
#include "client.h"

#include "grapevine/http/parser.h"
#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>

#define HEAD_BYTES      4096
#define PER_ADDRESS_MAX 20000 /* connections from one address: local ports are limited */

static uint32_t open_count;

struct gv_slice client_format(const char *method_and_path, const char *body)
{
    static struct gv_buf request = {.max_bytes = SIZE_MAX / 2, .kind = GV_MEM_BUFFER};
    gv_buf_clear(&request);
    if (gv_buf_append_format(&request,
                             "%s HTTP/1.1\r\nHost: 127.0.0.1\r\nUser-Agent: loadgen\r\n"
                             "Accept: */*\r\nContent-Type: application/json\r\n"
                             "Content-Length: %zu\r\n\r\n",
                             method_and_path, strlen(body)) != GV_OK ||
        gv_buf_append_text(&request, body) != GV_OK) {
        fatal("a request");
    }
    return gv_buf_slice(&request);
}

void client_close(struct client *client, bool reset)
{
    client->is_busy = false;
    if (client->parser != NULL) {
        poller_close(&client->source, reset);
        gv_parser_free(client->parser);
        client->parser = NULL;
        open_count -= 1;
    }
}

/* ---- the answer ---- */

static enum gv_err on_head(void *owner, const struct gv_head *head)
{
    struct client *client = owner;
    client->status = head->status;
    client->keeps_alive = head->keep_alive;
    return GV_OK;
}

static enum gv_err on_body(void *owner, struct gv_slice bytes)
{
    struct client *client = owner;
    client->problem = client->status == 200 ? client->events->on_body(client, bytes) : NULL;
    return client->problem == NULL ? GV_OK : GV_EPROTO;
}

static enum gv_err on_message_end(void *owner)
{
    struct client *client = owner;
    client->is_complete = client->status >= 200;
    return GV_OK;
}

static void fail(struct client *client, const char *problem)
{
    client_close(client, true);
    client->events->on_end(client, problem);
}

static void complete(struct client *client)
{
    client->is_busy = false;
    if (!client->keeps_alive) {
        client_close(client, false);
    }
    client->events->on_end(client, client->status == 200 ? NULL : "another status than 200");
}

static void take_bytes(struct client *client, struct gv_slice bytes)
{
    size_t used = 0;
    if (client->is_busy && gv_parser_feed(client->parser, bytes, &used) != GV_OK) {
        fail(client, client->problem != NULL ? client->problem : "an answer is not valid HTTP");
    } else if (used < bytes.len) {
        fail(client, "bytes came after the end of an answer");
    } else if (client->is_complete) {
        complete(client);
    }
}

/* The peer has closed the connection, or with `is_reset` broken it. */
static void take_end(struct client *client, bool is_reset)
{
    if (!client->is_busy) {
        client_close(client, false);
    } else if (!is_reset && gv_parser_end(client->parser) == GV_OK && client->is_complete) {
        complete(client);
    } else {
        client->was_cut = client->status == 200;
        fail(client, client->status != 0 ? "an answer broke off" : "no answer came");
    }
}

/* ---- the request ---- */

/* Returns false if the connection is broken. */
static bool send_some(struct client *client)
{
    struct gv_slice request = client->events->request(client);
    size_t len = request.len - client->sent;
    len = client->send_max > 0 && client->send_max < len ? client->send_max : len;
    ssize_t took =
        send(client->source.fd, request.data + client->sent, len, MSG_NOSIGNAL | MSG_DONTWAIT);
    bool is_broken = took < 0 && errno != EAGAIN;
    client->sent += took > 0 ? (size_t)took : 0;
    client->is_sent = client->sent == request.len;
    poller_watch(&client->source, client->is_sent ? EPOLLIN : EPOLLIN | EPOLLOUT);
    return !is_broken;
}

static void on_ready(struct source *source, uint32_t events)
{
    static uint8_t bytes[CLIENT_READ_BYTES];
    struct client *client = GV_CONTAINER(source, struct client, source);
    if (events == EPOLLOUT) {
        (void)send_some(client); /* the next read reports a failure */
        return;
    }
    if (source->events == 0) {
        return; /* the owner has stopped reading; an error waits, too */
    }
    ssize_t got = recv(source->fd, bytes,
                       client->read_max > 0 ? client->read_max : CLIENT_READ_BYTES, MSG_DONTWAIT);
    client->progress_ns = poller_now_ns;
    if (got > 0) {
        take_bytes(client, gv_slice_of(bytes, (size_t)got));
    } else if (got == 0 || errno != EAGAIN) {
        take_end(client, got < 0);
    }
}

int client_connect(uint16_t port)
{
    struct sockaddr_in to = {
        .sin_family = AF_INET, .sin_port = htons(port), .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    struct sockaddr_in from = {.sin_family = AF_INET,
                               .sin_addr.s_addr =
                                   htonl(INADDR_LOOPBACK + open_count / PER_ADDRESS_MAX)};
    int one = 1;
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fd < 0 || setsockopt(fd, IPPROTO_IP, IP_BIND_ADDRESS_NO_PORT, &one, sizeof one) != 0 ||
        setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &one, sizeof one) != 0 ||
        bind(fd, (struct sockaddr *)&from, sizeof from) != 0 ||
        connect(fd, (struct sockaddr *)&to, sizeof to) != 0) {
        fatal("connect");
    }
    return fd;
}

void client_open(struct client *client)
{
    static const struct gv_parser_events events = {
        .on_head = on_head, .on_body = on_body, .on_message_end = on_message_end};
    static const struct gv_parser_limits limits = {.head_bytes = HEAD_BYTES,
                                                   .uri_bytes = HEAD_BYTES,
                                                   .header_count = GV_HEAD_HEADERS_MAX,
                                                   .body_bytes = UINT64_MAX / 2};
    if (gv_parser_new(GV_PARSER_RESPONSE, limits, &events, client, &client->parser) != GV_OK) {
        fatal("a parser");
    }
    poller_add(&client->source, client_connect(client->port), on_ready);
    client->connections += 1;
    open_count += 1;
}

void client_ask(struct client *client)
{
    client->problem = NULL;
    client->sent = 0;
    client->status = 0;
    client->progress_ns = poller_now_ns;
    client->is_complete = client->was_cut = false;
    /* The peer may have closed an idle connection. */
    if (client->parser == NULL || !send_some(client)) {
        client_close(client, false);
        client_open(client);
        (void)send_some(client);
    }
    client->is_busy = true;
}
