/*
 * connection.h - pooled HTTP/1.1 connections to workers.
 *
 * A connection carries one request at a time. It belongs to its user from gv_connection_take()
 * until on_end, on_lost or gv_connection_drop():
 *
 *     gv_connection_take() --on_ready--> send --on_head--> on_body ... --on_end--> idle, or closed
 *               |                         |         |         |
 *               +-------------------------+---------+---------+--on_lost--> closed
 *
 * A new connection reports on_ready later. For an idle one gv_connection_take() sets `*is_ready`,
 * and on_ready does not come. No callback comes from inside gv_connection_take(),
 * gv_connection_send() or gv_connection_drop(). A callback may drop the connection.
 *
 * The connection that became idle last is used first. --pool-idle-timeout-secs closes idle ones,
 * and should be shorter than the keep-alive timeout of the engines.
 *
 * One thread.
 */
#ifndef GV_UPSTREAM_CONNECTION_H
#define GV_UPSTREAM_CONNECTION_H

#include "grapevine/http/head.h"
#include "grapevine/net/stream.h"
#include "grapevine/upstream/cause.h"
#include "grapevine/upstream/endpoint.h"

struct gv_connection;

struct gv_connection_events {
    void (*on_ready)(void *user);
    void (*on_head)(void *user, const struct gv_head *head); /* valid until on_end returns */
    void (*on_body)(void *user, struct gv_slice bytes);
    void (*on_end)(void *user);
    void (*on_drain)(void *user); /* as of a gv_stream: more can be sent */
    /** `replaceable`: it had been idle and closed before any byte of an answer. The worker closed
     * it before the request arrived, so the request may be sent again. */
    void (*on_lost)(void *user, enum gv_cause cause, bool replaceable);
};

/**
 * Take a connection to `endpoint`: an idle one if there is one and `fresh` is not set.
 *
 * Errors: GV_ENOMEM, GV_EFULL, GV_EIO; then no callback comes.
 */
GV_MUST_USE enum gv_err gv_connection_take(struct gv_endpoint *endpoint, bool fresh,
                                           const struct gv_connection_events *events, void *user,
                                           struct gv_connection **connection, bool *is_ready);

/** The response will have no body, whatever its headers say (HEAD). Call before sending. */
void gv_connection_expect_no_body(struct gv_connection *connection);

/** As gv_stream_send2(). */
GV_MUST_USE enum gv_err gv_connection_send(struct gv_connection *connection, struct gv_slice bytes,
                                           struct gv_slice more);

/** The whole request was sent. Only then can the connection be used again after the response. */
void gv_connection_sent(struct gv_connection *connection);

/** Has the worker's host received the whole request? Costs one system call. */
bool gv_connection_is_delivered(const struct gv_connection *connection);

/** Stop, and start, reading the response. */
void gv_connection_pause(struct gv_connection *connection);
void gv_connection_resume(struct gv_connection *connection);

/** Close at once; no callback comes any more. For the report of a timeout, the endpoint's `trouble`
 * then says what an unfinished connection was waiting for. */
void gv_connection_drop(struct gv_connection *connection);

#endif
