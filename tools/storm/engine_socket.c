/*
 * engine_socket.c - see engine_socket.h.
 */
#define _GNU_SOURCE
#include "engine_socket.h"

#include <arpa/inet.h>
#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/socket.h>

#define REQUEST_MAX (512 * 1024)

struct listener {
    struct source source;
    const struct engine_events *events;
    struct listener *next;
};

static struct listener *listeners;                    /* owned, until the program ends */
static struct gv_list sockets = {&sockets, &sockets}; /* owned; some may be open at the end */

/* Length of the head, and of the whole request; false: it is not complete yet. */
static bool find_request(const char *bytes, size_t held, size_t *head, size_t *whole)
{
    const char *end = memmem(bytes, held, "\r\n\r\n", 4);
    if (end == NULL) {
        return false;
    }
    const char *length = strcasestr(bytes, "\r\ncontent-length:");
    *head = (size_t)(end - bytes) + 4;
    *whole = *head + (length != NULL && length < end ? strtoul(length + 17, NULL, 10) : 0);
    return held >= *whole;
}

static void answer_metadata(const struct engine_socket *socket)
{
    static const char answer[] =
        "HTTP/1.1 200 OK\r\nContent-Type: application/json\r\nContent-Length: 2\r\n\r\n{}";
    (void)!send(socket->source.fd, answer, sizeof answer - 1, MSG_NOSIGNAL | MSG_DONTWAIT);
}

static void on_bytes(struct source *source, uint32_t events)
{
    struct engine_socket *socket = (struct engine_socket *)(void *)source;
    (void)events;
    if (socket->request == NULL && (socket->request = malloc(REQUEST_MAX)) == NULL) {
        harness_fail("malloc");
    }
    ssize_t got = recv(source->fd, socket->request + socket->held, REQUEST_MAX - 1 - socket->held,
                       MSG_DONTWAIT);
    if (got < 0 && errno == EAGAIN) {
        return;
    }
    if (got <= 0) {
        socket->events->on_closed(socket);
        return;
    }
    if (socket->is_answering) {
        socket->events->on_early_bytes(socket, (size_t)got);
        return;
    }
    socket->held += (size_t)got;
    socket->request[socket->held] = '\0';
    size_t head, whole;
    if (!find_request(socket->request, socket->held, &head, &whole)) {
        return;
    }
    if (socket->held > whole) { /* routers do not pipeline */
        socket->events->on_early_bytes(socket, socket->held - whole);
    }
    char *request = socket->request; /* many connections are silent: they hold no buffer */
    socket->request = NULL;
    socket->held = 0;
    if (!socket->events->on_request(socket, request + head)) {
        answer_metadata(socket);
    }
    free(request);
}

static void on_accept(struct source *source, uint32_t events)
{
    const struct engine_events *engine = ((struct listener *)(void *)source)->events;
    int one = 1, fd;
    (void)events;
    while ((fd = accept4(source->fd, NULL, NULL, SOCK_NONBLOCK | SOCK_CLOEXEC)) >= 0) {
        struct engine_socket *socket = calloc(1, engine->bytes);
        if (socket == NULL) {
            harness_fail("calloc");
        }
        (void)setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &one, sizeof one);
        socket->source = (struct source){.on_ready = on_bytes, .fd = fd};
        socket->events = engine;
        gv_list_init(&socket->link);
        gv_list_add(&sockets, &socket->link);
        harness_watch(&socket->source, EPOLLIN | EPOLLRDHUP);
    }
    if (errno != EAGAIN && errno != ECONNABORTED) {
        harness_fail("accept");
    }
}

uint16_t engine_listen(const struct engine_events *events)
{
    return engine_listen_at(events, 0);
}

uint16_t engine_listen_at(const struct engine_events *events, uint16_t port)
{
    int one = 1;
    struct listener *listener = calloc(1, sizeof *listener);
    struct sockaddr_in addr = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t len = sizeof addr;
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    addr.sin_port = htons(port);
    (void)setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &one, sizeof one);
    if (listener == NULL || fd < 0 || bind(fd, (struct sockaddr *)&addr, sizeof addr) != 0 ||
        listen(fd, 4096) != 0 || getsockname(fd, (struct sockaddr *)&addr, &len) != 0) {
        harness_fail("listen");
        return 0;
    }
    *listener = (struct listener){
        .source = {.on_ready = on_accept, .fd = fd}, .events = events, .next = listeners};
    listeners = listener;
    harness_watch(&listener->source, EPOLLIN);
    return ntohs(addr.sin_port);
}

void engine_socket_free(struct engine_socket *socket)
{
    gv_list_remove(&socket->link);
    free(socket->request);
    free(socket);
}
