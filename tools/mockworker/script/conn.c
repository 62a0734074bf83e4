/*
 * conn.c - the connections of scripted engines; see script.h.
 *
 * A request is read straight into the buffer that the script sees, and only its length is parsed:
 * a benchmark's engine must cost much less than the router.
 */
#define _GNU_SOURCE
#include "script.h"

#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

#define REQUEST_MAX  (SCRIPT_BODY_MAX + 16 * 1024)
#define LISTEN_QUEUE 4096

struct listener {
    struct source source;
    const struct script *script;
};

static struct gv_list conns = {&conns, &conns}; /* owned; some may be open at the end */

long script_send(const struct script_conn *conn, const void *bytes, size_t len)
{
    ssize_t took = send(conn->source.fd, bytes, len, MSG_NOSIGNAL);
    return took < 0 && errno == EAGAIN ? 0 : took;
}

bool script_say(const struct script_conn *conn, const char *text)
{
    return script_send(conn, text, strlen(text)) == (long)strlen(text);
}

void script_reply(const struct script_conn *conn, const char *status, const char *json)
{
    char head[128];
    int len = snprintf(head, sizeof head,
                       "HTTP/1.1 %s\r\nContent-Type: application/json\r\n"
                       "Content-Length: %zu\r\n\r\n",
                       status, strlen(json));
    struct iovec parts[] = {{head, (size_t)len}, {(char *)json, strlen(json)}};
    (void)sendmsg(conn->source.fd, &(struct msghdr){.msg_iov = parts, .msg_iovlen = 2},
                  MSG_NOSIGNAL);
}

void script_close(struct script_conn *conn, bool reset)
{
    poller_close(&conn->source, reset);
    gv_list_remove(&conn->link);
    gv_list_remove(&conn->turn);
    free(conn->request);
    free(conn);
}

uint64_t script_number(const char *text, const char *name, uint64_t missing)
{
    const char *at = strstr(text, name);
    return at == NULL ? missing : strtoull(at + strlen(name), NULL, 10);
}

/* The length of the body by the head that ends at `end`. A chunked body counts as too large. */
static size_t body_length(const char *head, const char *end)
{
    for (const char *line = head; line < end; line = (const char *)rawmemchr(line, '\n') + 1) {
        if (strncasecmp(line, "content-length:", 15) == 0) {
            return strtoul(line + 15, NULL, 10);
        }
        if (strncasecmp(line, "transfer-encoding:", 18) == 0) {
            return SIZE_MAX;
        }
    }
    return 0;
}

static void note_early_bytes(struct script_conn *conn, size_t len)
{
    if (len > 0 && conn->script->on_early_bytes != NULL) {
        conn->script->on_early_bytes(conn, len);
    }
}

/* Hand the request to the script if it is complete. False: it is too large. */
static bool take_request(struct script_conn *conn)
{
    char *head = conn->request;
    char *end = memmem(head, conn->held, "\r\n\r\n", 4);
    size_t len = end != NULL ? body_length(head, end) : 0;
    size_t after_head = end != NULL ? conn->held - (size_t)(end + 4 - head) : 0;
    if (end == NULL || after_head < len) {
        return len <= SCRIPT_BODY_MAX;
    }
    note_early_bytes(conn, after_head - len); /* routers do not pipeline */
    end[2] = end[4 + len] = '\0';
    conn->request = NULL; /* many connections are silent: they hold no buffer */
    conn->held = 0;
    if (!conn->script->on_request(conn, head, end + 4, len)) {
        script_reply(conn, "200 OK", "{}");
    }
    free(head);
    return true;
}

static void on_ready(struct source *source, uint32_t events)
{
    struct script_conn *conn = GV_CONTAINER(source, struct script_conn, source);
    if (events == EPOLLOUT) {
        conn->script->on_writable(conn);
        return;
    }
    if (conn->request == NULL && (conn->request = malloc(REQUEST_MAX + 1)) == NULL) {
        fatal("malloc");
    }
    ssize_t got = recv(source->fd, conn->request + conn->held, REQUEST_MAX - conn->held, 0);
    if (got < 0 && errno == EAGAIN) {
        return;
    }
    if (got > 0 && conn->is_answering) {
        note_early_bytes(conn, (size_t)got);
        return;
    }
    conn->held += got > 0 ? (size_t)got : 0;
    if (got <= 0 || !take_request(conn)) {
        if (conn->script->on_closed != NULL) {
            conn->script->on_closed(conn);
        }
        script_close(conn, false);
    }
}

static void on_accept(struct source *source, uint32_t events)
{
    const struct script *script = GV_CONTAINER(source, struct listener, source)->script;
    int one = 1, fd;
    (void)events;
    while ((fd = accept4(source->fd, NULL, NULL, SOCK_NONBLOCK | SOCK_CLOEXEC)) >= 0) {
        struct script_conn *conn = allocate(1, script->conn_bytes);
        (void)setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &one, sizeof one);
        conn->script = script;
        gv_list_add(&conns, &conn->link);
        poller_add(&conn->source, fd, on_ready);
    }
    if (errno != EAGAIN && errno != ECONNABORTED) {
        fatal("accept");
    }
}

uint16_t script_listen(const struct script *script, uint16_t port)
{
    static struct listener listeners[SCRIPT_PORTS_MAX];
    static size_t count;
    int one = 1;
    struct sockaddr_in addr = {
        .sin_family = AF_INET, .sin_port = htons(port), .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t len = sizeof addr;
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    if (fd < 0 || setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &one, sizeof one) != 0 ||
        bind(fd, (struct sockaddr *)&addr, sizeof addr) != 0 || listen(fd, LISTEN_QUEUE) != 0 ||
        getsockname(fd, (struct sockaddr *)&addr, &len) != 0) {
        fatal("listen");
    }
    GV_ASSERT(count < SCRIPT_PORTS_MAX);
    listeners[count].script = script;
    poller_add(&listeners[count++].source, fd, on_accept);
    return ntohs(addr.sin_port);
}
