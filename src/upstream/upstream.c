/* upstream.c - see upstream.h. */
#include "grapevine/upstream/upstream.h"

#include "grapevine/base/assert.h"

#define PIECE_BYTES (256u * 1024) /* of a body, queued for sending at a time */

static uint64_t now_of(const struct gv_upstream *upstream)
{
    return gv_endpoint_now_ms(upstream->endpoint);
}

static void fail(struct gv_upstream *upstream, enum gv_cause cause)
{
    upstream->phase = GV_UPSTREAM_OFF;
    upstream->connection = NULL;
    upstream->events->on_broke(upstream->owner, upstream->leg, cause);
}

/* Send as much of the body as the connection takes; the rest follows when it has drained. */
static void send_more(struct gv_upstream *upstream, struct gv_slice head)
{
    enum gv_err err = GV_OK;
    do {
        size_t left = upstream->body.len - upstream->body_sent;
        size_t piece = left < PIECE_BYTES ? left : PIECE_BYTES;
        struct gv_slice bytes = {.data = NULL, .len = 0};
        if (piece > 0) {
            bytes = gv_slice_of(upstream->body.data + upstream->body_sent, piece);
        }
        err = gv_connection_send(upstream->connection, head, bytes);
        if (err != GV_OK && err != GV_EFULL) {
            return; /* on_lost comes */
        }
        head.len = 0;
        upstream->body_sent += piece;
    } while (err == GV_OK && upstream->body_sent < upstream->body.len);
    upstream->is_full = err == GV_EFULL;
    if (upstream->body_sent == upstream->body.len && !upstream->is_open) {
        gv_connection_sent(upstream->connection);
    }
}

static void send_all(struct gv_upstream *upstream)
{
    upstream->phase = GV_UPSTREAM_WAITING;
    upstream->since_ms = now_of(upstream);
    upstream->sent_us = gv_clock_us();
    upstream->begun_us = upstream->begun_us > 0 ? upstream->begun_us : upstream->sent_us;
    upstream->body_sent = 0;
    if (upstream->head_only) {
        gv_connection_expect_no_body(upstream->connection);
    }
    send_more(upstream, upstream->head);
}

/* ---- events of the connection ---- */

static void ask_for_more(const struct gv_upstream *upstream)
{
    if (upstream->is_open && upstream->on_drained != NULL) {
        upstream->on_drained(upstream->owner);
    }
}

static void connection_ready(void *user)
{
    send_all(user);
    ask_for_more(user); /* an upload may have been paused while the connection was made */
}

static void connection_head(void *user, const struct gv_head *head)
{
    struct gv_upstream *upstream = user;
    upstream->events->on_head(upstream->owner, upstream->leg, head);
}

static void connection_body(void *user, struct gv_slice bytes)
{
    struct gv_upstream *upstream = user;
    if (!upstream->awaits_output) {
        upstream->phase = GV_UPSTREAM_ANSWERING;
        upstream->since_ms = now_of(upstream);
    }
    upstream->events->on_body(upstream->owner, upstream->leg, bytes);
}

static void connection_end(void *user)
{
    struct gv_upstream *upstream = user;
    upstream->phase = GV_UPSTREAM_OFF;
    upstream->connection = NULL;
    upstream->events->on_end(upstream->owner, upstream->leg);
}

static void connection_drain(void *user)
{
    struct gv_upstream *upstream = user;
    upstream->is_full = false;
    if (upstream->body_sent < upstream->body.len) {
        send_more(upstream, (struct gv_slice){.data = NULL, .len = 0});
    } else if (!upstream->is_open) {
        gv_connection_sent(upstream->connection);
    }
    ask_for_more(upstream);
}

void gv_upstream_extend(struct gv_upstream *upstream, struct gv_slice body, size_t dropped,
                        bool is_open)
{
    GV_ASSERT(dropped <= upstream->body_sent && upstream->body_sent - dropped <= body.len);
    bool is_sending =
        upstream->phase == GV_UPSTREAM_WAITING || upstream->phase == GV_UPSTREAM_ANSWERING;
    upstream->body = body;
    upstream->body_sent -= dropped;
    upstream->is_partial = upstream->is_partial || dropped > 0;
    upstream->is_open = is_open;
    if (!is_sending || upstream->is_full) {
        return; /* on_ready or on_drain follows */
    }
    upstream->since_ms = now_of(upstream); /* the worker cannot answer before it has it all */
    if (upstream->body_sent < body.len) {
        send_more(upstream, (struct gv_slice){.data = NULL, .len = 0});
    } else if (!is_open) {
        gv_connection_sent(upstream->connection);
    }
}

static enum gv_err take_connection(struct gv_upstream *upstream, bool fresh);

/* No connection was made: try the next address of the host name. There are as many attempts as
 * addresses, or `least` if that is more. The name is resolved again in between, so a second attempt
 * makes sense even for a single address. */
static bool try_next_address(struct gv_upstream *upstream, uint32_t least)
{
    const struct gv_endpoint *endpoint = upstream->endpoint;
    upstream->address_count += 1;
    uint32_t most = endpoint->addr_count > least ? endpoint->addr_count : least;
    return !endpoint->is_numeric && endpoint->addr_count > 0 && upstream->address_count < most &&
           take_connection(upstream, true) == GV_OK;
}

static void connection_lost(void *user, enum gv_cause cause, bool replaceable)
{
    struct gv_upstream *upstream = user;
    upstream->connection = NULL;
    if (replaceable && !upstream->replaced && !upstream->is_partial) {
        upstream->replaced = true;
        if (take_connection(upstream, true) == GV_OK) {
            return;
        }
        cause = GV_CAUSE_CONNECT;
    }
    if (cause != GV_CAUSE_CONNECT || !try_next_address(upstream, 2)) {
        fail(upstream, cause);
    }
}

static const struct gv_connection_events connection_events = {connection_ready, connection_head,
                                                              connection_body,  connection_end,
                                                              connection_drain, connection_lost};

static enum gv_err take_connection(struct gv_upstream *upstream, bool fresh)
{
    bool is_ready = false;
    enum gv_err err = gv_connection_take(upstream->endpoint, fresh, &connection_events, upstream,
                                         &upstream->connection, &is_ready);
    if (err != GV_OK) {
        upstream->phase = GV_UPSTREAM_OFF;
        return err;
    }
    upstream->phase = GV_UPSTREAM_CONNECTING;
    upstream->since_ms = now_of(upstream);
    upstream->paused = false;
    if (is_ready) {
        send_all(upstream); /* sets begun_us too */
    } else if (upstream->begun_us == 0) {
        upstream->begun_us = gv_clock_us();
    }
    return GV_OK;
}

enum gv_err gv_upstream_start(struct gv_upstream *upstream, struct gv_endpoint *endpoint,
                              struct gv_upstream_request request, struct gv_upstream_limits limits,
                              const struct gv_upstream_events *events, void *owner, uint32_t leg)
{
    GV_ASSERT(upstream->phase == GV_UPSTREAM_OFF);
    *upstream = (struct gv_upstream){
        .endpoint = endpoint,
        .events = events,
        .owner = owner,
        .leg = leg,
        .head = request.head,
        .body = request.body,
        .head_only = request.head_only,
        .is_open = request.is_open,
        .on_drained = request.on_drained,
        .limits = limits,
    };
    return take_connection(upstream, false);
}

void gv_upstream_await_output(struct gv_upstream *upstream)
{
    upstream->awaits_output = true;
}

void gv_upstream_note_output(struct gv_upstream *upstream)
{
    if (upstream->awaits_output && upstream->phase == GV_UPSTREAM_WAITING) {
        upstream->phase = GV_UPSTREAM_ANSWERING;
        upstream->since_ms = now_of(upstream);
    }
    upstream->awaits_output = false;
}

void gv_upstream_cancel(struct gv_upstream *upstream)
{
    upstream->phase = GV_UPSTREAM_OFF;
    if (upstream->connection != NULL) {
        struct gv_connection *connection = upstream->connection;
        upstream->connection = NULL;
        gv_connection_drop(connection);
    }
}

static uint64_t limit_ms(const struct gv_upstream *upstream)
{
    switch (upstream->phase) {
    case GV_UPSTREAM_OFF:
        return 0;
    case GV_UPSTREAM_CONNECTING:
        return upstream->limits.connect_ms;
    case GV_UPSTREAM_WAITING:
        return upstream->limits.first_byte_ms;
    case GV_UPSTREAM_ANSWERING:
        return upstream->paused ? 0 : upstream->limits.idle_ms;
    }
    return 0;
}

void gv_upstream_tick(struct gv_upstream *upstream, uint64_t now_ms)
{
    uint64_t limit = limit_ms(upstream);
    if (limit > 0 && now_ms >= upstream->since_ms + limit) {
        bool was_connecting = upstream->phase == GV_UPSTREAM_CONNECTING;
        gv_upstream_cancel(upstream);
        if (was_connecting) {
            gv_endpoint_skip_address(upstream->endpoint);
        }
        if (!was_connecting || !try_next_address(upstream, 1)) {
            fail(upstream, GV_CAUSE_TIMEOUT);
        }
    }
}

void gv_upstream_pause(struct gv_upstream *upstream)
{
    if (upstream->connection != NULL && !upstream->paused) {
        upstream->paused = true;
        upstream->was_paused = true;
        gv_connection_pause(upstream->connection);
    }
}

void gv_upstream_resume(struct gv_upstream *upstream, uint64_t now_ms)
{
    if (upstream->paused) {
        upstream->paused = false;
        upstream->since_ms = now_ms;
        if (upstream->connection != NULL) {
            gv_connection_resume(upstream->connection);
        }
    }
}
