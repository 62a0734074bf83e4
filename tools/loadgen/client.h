/*
 * client.h - the HTTP client of all modes of loadgen: one request at a time to a port of 127.0.0.1,
 * on a connection that is kept alive.
 */
#ifndef LOADGEN_CLIENT_H
#define LOADGEN_CLIENT_H

#include "common/poller.h"
#include "grapevine/base/buf.h"
#include "grapevine/base/list.h"

#define CLIENT_CHAT          "POST /v1/chat/completions"
#define CLIENT_READ_BYTES    (64 * 1024)
#define CLIENT_HTTP2_STREAMS 100 /* of a connection */

struct client;

struct client_events {
    /** The whole request. It is asked for before each write, so that all clients can share one
     * buffer. */
    struct gv_slice (*request)(struct client *client);
    /** Decoded bytes of an answer with status 200. Returns a problem, which ends it, or NULL. */
    const char *(*on_body)(struct client *client, struct gv_slice bytes);
    /** The answer has ended; `problem` is NULL if it is complete and has status 200. It is called
     * once more if bytes follow that end. The client may be asked again or closed here. */
    void (*on_end)(struct client *client, const char *problem);
};

/* The owner sets the first group, and zeroes the rest. */
struct client {
    const struct client_events *events; /* static */
    uint16_t port;
    size_t read_max, send_max; /* bytes in one system call; 0: no limit */

    struct source source;
    struct gv_parser *parser; /* owned; NULL: there is no connection */
    const char *problem;      /* that on_body has returned */
    size_t sent;              /* bytes of the request */
    uint64_t progress_ns;     /* when it was last asked, or received something */
    uint32_t connections;     /* opened so far */
    uint16_t status;          /* of the answer; 0: its head has not come */
    bool is_busy;             /* between client_ask() and on_end */
    bool is_sent;             /* the whole request is */
    bool is_complete;         /* the whole answer has come */
    bool was_cut;             /* the connection ended inside the body of the answer */
    bool keeps_alive;
};

/** Format a request such as CLIENT_CHAT with this JSON body. It is valid until the next call. */
struct gv_slice client_format(const char *method_and_path, const char *body);

/** Send the request, on a new connection if there is none. */
void client_ask(struct client *client);

/** Close the connection if there is one, with a TCP reset if `reset`. on_end is not called. */
void client_close(struct client *client, bool reset);

/** A socket that is connected to this port. */
int client_connect(uint16_t port);

/** Open the connection before the first request. */
void client_open(struct client *client);

/** As client_ask() for CLIENT_CHAT, as a stream of a shared HTTP/2 connection. The status is not
 * read: every body goes to on_body. */
void client_http2_ask(struct client *client);
void client_http2_close_all(void);

#endif
