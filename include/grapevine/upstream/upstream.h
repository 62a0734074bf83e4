/*
 * upstream.h - one request to one worker, with its timeouts.
 *
 *     gv_upstream_start() --> on_head --> on_body ... --> on_end
 *              |                 |           |
 *              +-----------------+-----------+----------> on_broke
 *
 * on_end or on_broke is the last callback. None comes after gv_upstream_cancel(), or from inside
 * gv_upstream_start().
 *
 * Two kinds of failure are handled here, without a callback. When an idle connection turns out to
 * be closed before the first byte of the response, the request goes once over a new connection: the
 * worker has not seen it. When no connection can be made, the other addresses of the worker's host
 * name are tried.
 *
 * The memory belongs to the caller, who may use it again from inside the last callback. One thread.
 */
#ifndef GV_UPSTREAM_UPSTREAM_H
#define GV_UPSTREAM_UPSTREAM_H

#include "grapevine/upstream/connection.h"

/* `leg` is the number that was given to gv_upstream_start(). */
struct gv_upstream_events {
    void (*on_head)(void *owner, uint32_t leg, const struct gv_head *head);
    void (*on_body)(void *owner, uint32_t leg, struct gv_slice bytes);
    void (*on_end)(void *owner, uint32_t leg);
    void (*on_broke)(void *owner, uint32_t leg, enum gv_cause cause);
};

struct gv_upstream_limits {
    uint64_t connect_ms;    /* 0: none */
    uint64_t first_byte_ms; /* from the connection to the first byte of the body; 0: none */
    uint64_t idle_ms;       /* between two reads of the body, while not paused; 0: none */
};

enum gv_upstream_phase {
    GV_UPSTREAM_OFF = 0,
    GV_UPSTREAM_CONNECTING,
    GV_UPSTREAM_WAITING, /* for the first byte of the body */
    GV_UPSTREAM_ANSWERING
};

struct gv_upstream {
    struct gv_endpoint *endpoint;            /* borrowed */
    struct gv_connection *connection;        /* borrowed; NULL while OFF */
    const struct gv_upstream_events *events; /* borrowed */
    void *owner;                             /* borrowed */
    uint32_t leg;                            /* passed to every callback */
    struct gv_slice head;                    /* borrowed until the last callback */
    struct gv_slice body;                    /* borrowed until the last callback */
    size_t body_sent;                        /* bytes */
    struct gv_upstream_limits limits;
    enum gv_upstream_phase phase;
    uint64_t since_ms;      /* start of this phase; while ANSWERING, the last read */
    uint64_t begun_us;      /* a connection was asked for */
    uint64_t sent_us;       /* the connection was ready for the request; 0: not yet */
    bool head_only;         /* the method is HEAD: the response has no body */
    uint32_t address_count; /* addresses that failed */
    bool replaced;          /* the one retry over a new connection was used */
    bool awaits_output;     /* see gv_upstream_await_output() */
    bool paused;
    bool was_paused;                 /* at any time */
    bool is_open;                    /* more of the body will come, see gv_upstream_extend() */
    bool is_partial;                 /* the beginning of the body is no longer there */
    bool is_full;                    /* the connection takes no more for now */
    void (*on_drained)(void *owner); /* see struct gv_upstream_request */
};

struct gv_upstream_request {
    struct gv_slice head; /* borrowed until the last callback */
    struct gv_slice body; /* borrowed until the last callback */
    bool head_only;       /* the method is HEAD */
    bool is_open;         /* `body` is only its beginning: gv_upstream_extend() brings the rest */
    void (*on_drained)(void *owner); /* more of an open body can be sent; NULL: it is complete */
};

/** Start a request. `upstream` must be OFF. Errors: as gv_connection_take(); then no callback
 * comes. */
GV_MUST_USE enum gv_err
gv_upstream_start(struct gv_upstream *upstream, struct gv_endpoint *endpoint,
                  struct gv_upstream_request request, struct gv_upstream_limits limits,
                  const struct gv_upstream_events *events, void *owner, uint32_t leg);

/**
 * The body has grown, or moved in memory: it is `body` now. The caller has dropped the first
 * `dropped` bytes of what it was, which were sent; then the request cannot be sent again.
 * `is_open`: still more will come. Never calls back.
 */
void gv_upstream_extend(struct gv_upstream *upstream, struct gv_slice body, size_t dropped,
                        bool is_open);

/** From on_head: the body may begin with bytes that are no output. The request stays WAITING, with
 * the limit on its first byte, until gv_upstream_note_output(). */
void gv_upstream_await_output(struct gv_upstream *upstream);
void gv_upstream_note_output(struct gv_upstream *upstream);

/** Deliver the further callbacks to `events`, with the same owner. */
static inline void gv_upstream_redirect(struct gv_upstream *upstream,
                                        const struct gv_upstream_events *events)
{
    upstream->events = events;
}

/** End it without a callback; harmless while OFF. */
void gv_upstream_cancel(struct gv_upstream *upstream);

/** Time has passed: a limit that is over ends the request with GV_CAUSE_TIMEOUT. */
void gv_upstream_tick(struct gv_upstream *upstream, uint64_t now_ms);

/** Stop, and start, reading the response, for a client that reads slowly. */
void gv_upstream_pause(struct gv_upstream *upstream);
void gv_upstream_resume(struct gv_upstream *upstream, uint64_t now_ms);

#endif
