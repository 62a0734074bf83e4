/*
 * listener.h - a listening TCP socket on an event loop.
 *
 * Several loops can listen on one port (SO_REUSEPORT) or share one inherited socket. When the
 * process has no file descriptors left, accepting pauses for 100 ms at a time instead of retrying
 * in a busy loop; the pauses are counted. One thread.
 */
#ifndef GV_NET_LISTENER_H
#define GV_NET_LISTENER_H

#include "grapevine/net/stream.h"

struct gv_listener;

/** A new connection. The owner must call gv_stream_adopt() or gv_stream_close() in the callback. */
typedef void (*gv_accept_fn)(void *owner, struct gv_stream *stream);

struct gv_listener_options {
    struct gv_addr addr; /* port 0: the kernel chooses one, see gv_listener_addr() */
    bool share_port;     /* set SO_REUSEPORT */
    int backlog;         /* of listen(); 0: 1024 */
    struct gv_tls *tls;  /* borrowed; accepted streams use TLS; NULL: plain TCP */
    bool is_late;        /* take no connection before gv_listener_begin(). Others that listen on the
                            port, or wait to inherit the socket, get them until then */
    int inherited_fd;    /* above 0: use this listening socket instead of opening one on `addr`. It
                            is duplicated, so that several loops can share it */
};

/**
 * Open the socket and start accepting.
 * Errors: GV_EEXISTS the port is in use; GV_EAUTH permission denied; GV_EINVAL the address is not
 *         one of this host; GV_ENOMEM; GV_EIO.
 */
GV_MUST_USE enum gv_err gv_listener_open(struct gv_loop *loop, struct gv_listener_options options,
                                         gv_accept_fn on_accept, void *owner,
                                         struct gv_listener **listener);

/** Is `fd` a listening TCP socket? */
bool gv_listener_can_inherit(int fd);

/** Start accepting, once, when `is_late` was set. Errors: GV_EEXISTS, GV_EIO. */
GV_MUST_USE enum gv_err gv_listener_begin(struct gv_listener *listener);

/** The bound address, with the port that the kernel chose for port 0. */
struct gv_addr gv_listener_addr(const struct gv_listener *listener);

/**
 * First step of closing without resets: drop incoming SYN packets. A client repeats its SYN after a
 * second and then reaches another listener or a closed port. Handshakes that have begun still
 * complete, so that after one round-trip time no connection is left that gv_listener_finish() would
 * miss. Does nothing for an inherited socket, which other processes may use too.
 */
void gv_listener_shut(struct gv_listener *listener);

/** Accept all established connections in the backlog, then close. NULL is fine. */
void gv_listener_finish(struct gv_listener *listener);

/** Close now; the kernel resets the connections in the backlog. NULL is fine. */
void gv_listener_close(struct gv_listener *listener);

#endif
