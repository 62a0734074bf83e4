/*
 * engine_socket.h - the HTTP side of the fake engines of storm and idle: a port that accepts the
 * router's connections, reads whole requests, and answers health checks and other metadata.
 *
 * These engines are not mockworker. Their answers are compared byte for byte with what a client in
 * the same process receives, they break off at any byte, and thousands of them are silent at the
 * same time. mockworker is a process of its own that models an engine's cache and timing; it has
 * neither a shared clock nor access to the client's state.
 */
#ifndef STORM_ENGINE_SOCKET_H
#define STORM_ENGINE_SOCKET_H

#include "grapevine/base/list.h"
#include "harness.h"

#include <stddef.h>

struct engine_socket;

struct engine_events {
    size_t bytes; /* of the struct that is allocated for a connection; begins with engine_socket */
    /** A whole request came; `body` is NUL-terminated. False: it is not one for a stream, and is
     * answered with 200 and an empty JSON object. */
    bool (*on_request)(struct engine_socket *socket, const char *body);
    /** The router sent bytes before the end of an answer, which it must not. */
    void (*on_early_bytes)(struct engine_socket *socket, size_t len);
    /** The router closed the connection, or it broke. The callee closes the source, and frees the
     * struct now or later. */
    void (*on_closed)(struct engine_socket *socket);
};

/* One connection of the router. */
struct engine_socket {
    struct source source;
    struct gv_list link;                /* in the list of all */
    const struct engine_events *events; /* static */
    char *request;                      /* owned; NULL while there are no bytes of a request */
    size_t held;                        /* bytes in `request` */
    bool is_answering;                  /* set and cleared by the owner */
};

/** Listen on a free port of 127.0.0.1 until the program ends; the port. */
uint16_t engine_listen(const struct engine_events *events);

/** The same on this port, which another process may have had. */
uint16_t engine_listen_at(const struct engine_events *events, uint16_t port);

/** Free the memory; the source is closed. */
void engine_socket_free(struct engine_socket *socket);

#endif
