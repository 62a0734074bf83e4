/* connection.c - see connection.h. */
#include "grapevine/upstream/connection.h"

#include "grapevine/base/assert.h"
#include "grapevine/base/mem.h"
#include "grapevine/http/parser.h"
#include "upstream/tunnel.h"
#include <stdio.h>

#define HIGH_BYTES (512u * 1024) /* of a request, queued for sending */
#define LOW_BYTES  (128u * 1024) /* on_drain comes when the queue is this short */
#define READ_BYTES (24u * 1024)  /* of a response, read at a time */
/* Limit of responses, in bytes: The head of a worker's response. Beyond: 502
 * `upstream_bad_response`. Bodies and events have no limit. */
#define HEAD_BYTES_MAX (64u * 1024)
/* Limit of responses, in bytes: The chunk extensions of a worker's response, and its trailers.
 * Beyond: 502 `upstream_bad_response`, or a truncated stream. */
#define EXT_BYTES_MAX (16u * 1024)

enum connection_state {
    CONNECTION_RESOLVING = 0, /* waits for an address; it has no stream */
    CONNECTION_CONNECTING,
    CONNECTION_BUSY,
    CONNECTION_IDLE,
    CONNECTION_CLOSING
};

struct gv_connection {
    struct gv_list link; /* in endpoint->waiting, endpoint->idle or endpoints->connections */
    struct gv_endpoint *endpoint; /* borrowed */
    struct gv_stream *stream;     /* owned; NULL while RESOLVING */
    struct gv_addr addr;          /* connected to */
    struct gv_parser *parser;     /* owned */
    struct gv_tunnel *tunnel;     /* owned; NULL unless it waits for the answer of a proxy */
    const struct gv_connection_events *events; /* borrowed from the user */
    void *user;                                /* borrowed; NULL: it has none */
    enum connection_state state;
    uint64_t idle_since_ms;
    bool needs_tunnel; /* it goes to a proxy, which has not been asked yet */
    bool reused;       /* it was idle before this request */
    bool got_byte;     /* of this response */
    bool sent;         /* the whole request */
    bool keep_alive;   /* the head of the response allows another request */
    bool finished;     /* the response is complete */
    bool got_fin;      /* the worker has closed its side */
};

static void free_connection(struct gv_connection *connection)
{
    gv_list_remove(&connection->link);
    gv_parser_free(connection->parser);
    gv_tunnel_free(connection->tunnel);
    gv_mem_free(GV_MEM_NET, connection);
}

static void unlink_connection(struct gv_connection *connection)
{
    if (connection->state == CONNECTION_IDLE) {
        connection->endpoint->idle_count -= 1;
        connection->endpoint->endpoints->idle_count -= 1;
    }
    gv_list_remove(&connection->link);
}

/* Close it without a callback to its user. */
static void drop(struct gv_connection *connection)
{
    if (connection->state == CONNECTION_CLOSING) {
        return;
    }
    unlink_connection(connection);
    connection->user = NULL;
    if (connection->state == CONNECTION_RESOLVING) {
        free_connection(connection);
        return;
    }
    connection->state = CONNECTION_CLOSING;
    gv_list_add(&connection->endpoint->endpoints->connections, &connection->link);
    gv_stream_close(connection->stream);
}

/* Close it and report that to its user. */
static void fail(struct gv_connection *connection, enum gv_cause cause, enum gv_err err)
{
    connection->endpoint->loss = (struct gv_loss){.err = err, .tls_trouble = ""};
    const struct gv_connection_events *events = connection->events;
    void *user = connection->user;
    bool replaceable = connection->reused && !connection->got_byte;
    drop(connection);
    if (user != NULL) {
        events->on_lost(user, cause, replaceable);
    }
}

/* Does the host name still lead to the address of this connection? When the name may have more
 * addresses than are kept, that cannot be known, and the connection stays. */
static bool has_current_address(const struct gv_connection *connection)
{
    const struct gv_endpoint *endpoint = connection->endpoint;
    bool is_current = endpoint->addr_count == GV_ENDPOINT_ADDRS_MAX;
    for (uint32_t i = 0; i < endpoint->addr_count && !is_current; i++) {
        is_current = gv_addr_equal(&connection->addr, &endpoint->addrs[i]);
    }
    return is_current;
}

/* The response is complete: keep the connection idle or close it, then call on_end. `clean`:
 * neither more bytes nor the end of the connection came with it. */
static void finish(struct gv_connection *connection, bool clean)
{
    struct gv_endpoints *endpoints = connection->endpoint->endpoints;
    const struct gv_connection_events *events = connection->events;
    void *user = connection->user;
    bool room = endpoints->config != NULL &&
                connection->endpoint->idle_count < endpoints->config->pool_idle_per_worker;
    bool is_usable = clean && connection->keep_alive && connection->sent && !connection->got_fin;
    if (is_usable && room && has_current_address(connection) && !endpoints->closing) {
        connection->user = NULL;
        connection->state = CONNECTION_IDLE;
        connection->idle_since_ms = gv_loop_now_ms(endpoints->loop);
        gv_list_remove(&connection->link);
        gv_list_add(&connection->endpoint->idle, &connection->link);
        connection->endpoint->idle_count += 1;
        endpoints->idle_count += 1;
        gv_stream_resume(connection->stream);
    } else {
        bool has_hung_up = !connection->keep_alive || gv_stream_has_news(connection->stream);
        connection->endpoint->hangup_count += has_hung_up ? 1 : 0;
        drop(connection);
    }
    if (user != NULL) {
        events->on_end(user);
    }
}

/* ---- events of the parser ---- */

static enum gv_err parsed_head(void *owner, const struct gv_head *head)
{
    struct gv_connection *connection = owner;
    if (connection->user == NULL) {
        return GV_ECANCELED;
    }
    /* An engine that has closed its port is shutting down, and waits for its old connections. */
    const struct gv_activity *activity = connection->endpoint->endpoints->activity;
    bool is_shutting_down = head->status >= 500 && activity != NULL &&
                            gv_activity_closed_since(activity, connection->endpoint->engine) != 0;
    connection->keep_alive = head->keep_alive && !is_shutting_down;
    gv_endpoint_note_port(connection->endpoint, true);
    connection->events->on_head(connection->user, head);
    return connection->user == NULL ? GV_ECANCELED : GV_OK;
}

static enum gv_err parsed_body(void *owner, struct gv_slice bytes)
{
    struct gv_connection *connection = owner;
    if (connection->user == NULL) {
        return GV_ECANCELED;
    }
    connection->events->on_body(connection->user, bytes);
    return connection->user == NULL ? GV_ECANCELED : GV_OK;
}

static enum gv_err parsed_end(void *owner)
{
    struct gv_connection *connection = owner;
    connection->finished = true;
    return GV_OK;
}

static const struct gv_parser_events parser_events = {parsed_head, parsed_body, parsed_end};

/* ---- events of the stream ---- */

/* If TLS cannot begin, on_lost comes later, as for a refused connection. */
static void secure(struct gv_connection *connection)
{
    const struct gv_endpoint *endpoint = connection->endpoint;
    if (gv_stream_secure(connection->stream, gv_endpoint_tls(endpoint), endpoint->name) != GV_OK) {
        gv_stream_close(connection->stream);
    }
}

static void feed_tunnel(struct gv_connection *connection, struct gv_slice bytes)
{
    enum gv_tunnel_state state = gv_tunnel_feed(connection->tunnel, bytes, connection->endpoint);
    if (state == GV_TUNNEL_FAILED) {
        fail(connection, GV_CAUSE_CONNECT, GV_EREFUSED);
    } else if (state == GV_TUNNEL_OPEN) {
        gv_tunnel_free(connection->tunnel);
        connection->tunnel = NULL;
        secure(connection);
    }
}

static void stream_open(void *owner)
{
    struct gv_connection *connection = owner;
    if (connection->state != CONNECTION_CONNECTING) {
        return;
    }
    if (connection->needs_tunnel) {
        connection->needs_tunnel = false;
        connection->tunnel = gv_tunnel_new(connection->endpoint, connection->stream);
        if (connection->tunnel == NULL) {
            gv_stream_close(connection->stream);
        }
        return;
    }
    connection->state = CONNECTION_BUSY;
    connection->endpoint->trouble[0] = '\0';
    gv_endpoint_note_reached(connection->endpoint, &connection->addr);
    connection->events->on_ready(connection->user);
}

/* Say in endpoint->trouble what is wrong with the response. */
static void note_broken_rule(struct gv_connection *connection)
{
    const char *rule = gv_parser_rule(connection->parser);
    enum gv_problem problem = gv_parser_problem(connection->parser);
    snprintf(connection->endpoint->trouble, sizeof connection->endpoint->trouble, "%s",
             rule[0] != '\0' ? rule : gv_problem_text(problem));
}

static void stream_data(void *owner, struct gv_slice bytes)
{
    struct gv_connection *connection = owner;
    if (connection->tunnel != NULL) {
        feed_tunnel(connection, bytes);
        return;
    }
    gv_endpoint_note_activity(connection->endpoint);
    if (connection->state == CONNECTION_IDLE) {
        drop(connection); /* a response without a request */
        return;
    }
    while (bytes.len > 0 && connection->state == CONNECTION_BUSY && !connection->finished) {
        connection->got_byte = true;
        size_t used = 0;
        enum gv_err err = gv_parser_feed(connection->parser, bytes, &used);
        if (connection->user == NULL) {
            return; /* dropped by a callback */
        }
        if (err != GV_OK) {
            note_broken_rule(connection);
            fail(connection, GV_CAUSE_BAD, err);
            return;
        }
        bytes = gv_slice_of(bytes.data + used, bytes.len - used);
    }
    if (connection->state == CONNECTION_BUSY && connection->finished) {
        finish(connection, bytes.len == 0);
    }
}

static void stream_end(void *owner)
{
    struct gv_connection *connection = owner;
    connection->got_fin = true;
    connection->endpoint->hangup_count += 1;
    if (connection->state == CONNECTION_IDLE) {
        drop(connection);
        return;
    }
    if (connection->tunnel != NULL) {
        gv_stream_close(connection->stream);
    }
    if (connection->state != CONNECTION_BUSY) {
        return;
    }
    enum gv_err err = gv_parser_end(connection->parser);
    if (connection->state != CONNECTION_BUSY) {
        return;
    }
    if (err == GV_OK && connection->finished) {
        finish(connection, false);
    } else {
        fail(connection, GV_CAUSE_CLOSED, GV_ECLOSED);
    }
}

static void stream_drain(void *owner)
{
    struct gv_connection *connection = owner;
    if (connection->state == CONNECTION_BUSY) {
        connection->events->on_drain(connection->user);
    }
}

/* A worker that wants a client certificate says so after the handshake (TLS 1.3). That also counts
 * as a failed handshake. */
static enum gv_cause cause_of(const struct gv_connection *connection, enum gv_err why)
{
    bool is_handshake = connection->state == CONNECTION_CONNECTING || why == GV_EAUTH;
    if (why == GV_ETIMEOUT) {
        return GV_CAUSE_TIMEOUT;
    }
    if (is_handshake && gv_stream_trouble(connection->stream)[0] != '\0') {
        return GV_CAUSE_TLS;
    }
    return is_handshake ? GV_CAUSE_CONNECT : GV_CAUSE_CLOSED;
}

/* Say in endpoint->trouble why no connection to `addr` was made. */
static void note_unconnected(struct gv_endpoint *endpoint, const struct gv_addr *addr,
                             enum gv_err why)
{
    char text[GV_ADDR_TEXT_BYTES];
    const char *what = why == GV_EREFUSED   ? "refuses the connection"
                       : why == GV_ETIMEOUT ? "has not accepted the connection"
                       : why == GV_EFULL    ? "cannot be called: no file descriptor is left"
                                            : "cannot be reached";
    (void)snprintf(endpoint->trouble, sizeof endpoint->trouble, "%s%s %s",
                   endpoint->proxy != NULL ? "the proxy " : "", gv_addr_format(addr, text), what);
}

static void stream_closed(void *owner, enum gv_err why)
{
    struct gv_connection *connection = owner;
    struct gv_endpoint *endpoint = connection->endpoint;
    struct gv_endpoints *endpoints = endpoint->endpoints;
    const struct gv_connection_events *events = connection->events;
    void *user = connection->user;
    enum gv_cause cause = cause_of(connection, why);
    endpoint->hangup_count += connection->state != CONNECTION_CLOSING ? 1 : 0;
    if (why == GV_EREFUSED && endpoint->provider == NULL) {
        /* A refusal is a sign of life. An engine that shuts down refuses connections while it
         * finishes its requests; had its process ended, the host would have closed those too. */
        gv_endpoint_note_activity(endpoint);
        gv_endpoint_note_port(endpoint, false);
    }
    if (cause == GV_CAUSE_TLS) {
        memcpy(endpoint->trouble, gv_stream_trouble(connection->stream), sizeof endpoint->trouble);
    } else if (connection->state == CONNECTION_CONNECTING) {
        note_unconnected(endpoint, &connection->addr, why);
    } else if (user != NULL) {
        endpoint->trouble[0] = '\0';
    }
    endpoint->loss = (struct gv_loss){.err = why == GV_OK ? GV_ECLOSED : why,
                                      .tls_trouble = gv_stream_trouble(connection->stream)};
    bool replaceable = connection->reused && !connection->got_byte;
    if (connection->state == CONNECTION_CONNECTING) {
        gv_endpoint_skip_address(endpoint);
    }
    unlink_connection(connection);
    endpoints->connection_count -= 1;
    if (user != NULL) {
        events->on_lost(user, cause, replaceable);
    }
    free_connection(connection); /* only now: the user may still read the head of the response */
    gv_endpoints_free_if_closed(endpoints);
}

static const struct gv_stream_events stream_events = {stream_open, stream_data, stream_end,
                                                      stream_drain, stream_closed};

/* ---- connecting ---- */

static enum gv_err connect_connection(struct gv_connection *connection)
{
    struct gv_endpoint *endpoint = connection->endpoint;
    struct gv_endpoints *endpoints = endpoint->endpoints;
    GV_ASSERT(endpoint->addr_count > 0);
    struct gv_stream_limits limits = {HIGH_BYTES, LOW_BYTES, READ_BYTES};
    enum gv_err err = gv_stream_connect(endpoints->loop, &endpoint->addrs[endpoint->addr_at],
                                        &stream_events, connection, limits, &connection->stream);
    if (err != GV_OK) {
        note_unconnected(endpoint, &endpoint->addrs[endpoint->addr_at], err);
        return err;
    }
    connection->needs_tunnel = endpoint->proxy != NULL;
    if (endpoint->is_secure && !connection->needs_tunnel) {
        secure(connection);
    }
    connection->addr = endpoint->addrs[endpoint->addr_at];
    connection->state = CONNECTION_CONNECTING;
    endpoints->connection_count += 1;
    gv_list_remove(&connection->link);
    gv_list_add(&endpoints->connections, &connection->link);
    return GV_OK;
}

void gv_connections_connect(struct gv_endpoint *endpoint)
{
    struct gv_list *first;
    while (!endpoint->endpoints->closing && (first = gv_list_first(&endpoint->waiting)) != NULL) {
        struct gv_connection *connection = GV_CONTAINER(first, struct gv_connection, link);
        enum gv_err err = endpoint->addr_count == 0 ? GV_ENOTFOUND : connect_connection(connection);
        if (err != GV_OK) {
            fail(connection, GV_CAUSE_CONNECT, err);
        }
    }
}

void gv_connections_close_moved(struct gv_endpoint *endpoint)
{
    GV_LIST_EACH(&endpoint->idle, at, following)
    {
        struct gv_connection *connection = GV_CONTAINER(at, struct gv_connection, link);
        if (!has_current_address(connection)) {
            drop(connection);
        }
    }
}

/* ---- closing ---- */

uint32_t gv_connections_expire(struct gv_endpoint *endpoint, uint64_t idle_ms, uint32_t most)
{
    uint64_t now_ms = gv_endpoint_now_ms(endpoint);
    struct gv_list *first;
    uint32_t count = 0;
    for (; count < most && (first = gv_list_first(&endpoint->idle)) != NULL; count++) {
        struct gv_connection *connection = GV_CONTAINER(first, struct gv_connection, link);
        if (now_ms - connection->idle_since_ms < idle_ms) {
            break;
        }
        drop(connection);
    }
    return count;
}

void gv_connections_close_idle(struct gv_endpoint *endpoint)
{
    (void)gv_connections_expire(endpoint, 0, UINT32_MAX);
}

void gv_connections_close(struct gv_endpoints *endpoints)
{
    for (uint32_t i = 0; i < endpoints->room; i++) {
        struct gv_endpoint *endpoint = endpoints->by_index[i];
        if (endpoint == NULL) {
            continue;
        }
        gv_connections_close_idle(endpoint);
        struct gv_list *first;
        while ((first = gv_list_first(&endpoint->waiting)) != NULL) {
            drop(GV_CONTAINER(first, struct gv_connection, link));
        }
    }
    GV_LIST_EACH(&endpoints->connections, at, following)
    {
        struct gv_connection *connection = GV_CONTAINER(at, struct gv_connection, link);
        if (connection->state != CONNECTION_CLOSING) {
            connection->state = CONNECTION_CLOSING;
            connection->user = NULL;
            gv_stream_close(connection->stream);
        }
    }
}

/* ---- for the user ---- */

static struct gv_connection *make_connection(struct gv_endpoint *endpoint)
{
    struct gv_connection *connection = gv_mem_new(GV_MEM_NET, sizeof *connection);
    if (connection == NULL) {
        return NULL;
    }
    gv_list_init(&connection->link);
    connection->endpoint = endpoint;
    struct gv_parser_limits limits = {
        .head_bytes = HEAD_BYTES_MAX,
        .uri_bytes = HEAD_BYTES_MAX,
        .header_count = GV_HEAD_HEADERS_MAX,
        .body_bytes = UINT64_MAX,
        .chunk_ext_bytes = EXT_BYTES_MAX,
        .trailer_bytes = EXT_BYTES_MAX,
    };
    if (gv_parser_new(GV_PARSER_RESPONSE, limits, &parser_events, connection,
                      &connection->parser) != GV_OK) {
        gv_mem_free(GV_MEM_NET, connection);
        return NULL;
    }
    return connection;
}

static void start_use(struct gv_connection *connection, const struct gv_connection_events *events,
                      void *user)
{
    connection->events = events;
    connection->user = user;
    connection->got_byte = false;
    connection->sent = false;
    connection->keep_alive = false;
    connection->finished = false;
}

/* The connection that became idle last; NULL: there is none. One that has received bytes or its end
 * in this turn of the loop is closed instead: the bytes would be read as the next response. */
static struct gv_connection *take_idle(struct gv_endpoint *endpoint)
{
    while (endpoint->idle_count > 0) {
        struct gv_connection *connection =
            GV_CONTAINER(endpoint->idle.prev, struct gv_connection, link);
        if (!gv_stream_has_news(connection->stream)) {
            unlink_connection(connection);
            connection->state = CONNECTION_BUSY;
            connection->reused = true;
            gv_list_add(&endpoint->endpoints->connections, &connection->link);
            return connection;
        }
        endpoint->hangup_count += 1;
        drop(connection);
    }
    return NULL;
}

enum gv_err gv_connection_take(struct gv_endpoint *endpoint, bool fresh,
                               const struct gv_connection_events *events, void *user,
                               struct gv_connection **out, bool *is_ready)
{
    struct gv_endpoints *endpoints = endpoint->endpoints;
    GV_ASSERT(!endpoints->closing);
    struct gv_connection *idle = fresh ? NULL : take_idle(endpoint);
    if (idle != NULL) {
        start_use(idle, events, user);
        *out = idle;
        *is_ready = true;
        gv_endpoint_refresh(endpoint);
        return GV_OK;
    }
    struct gv_connection *connection = make_connection(endpoint);
    if (connection == NULL) {
        return GV_ENOMEM;
    }
    enum gv_err err;
    if (gv_endpoint_has_address(endpoint, gv_loop_now_ms(endpoints->loop))) {
        err = connect_connection(connection);
    } else {
        gv_list_add(&endpoint->waiting, &connection->link);
        err = gv_endpoint_resolve(endpoint);
    }
    if (err != GV_OK) {
        free_connection(connection);
        return err;
    }
    start_use(connection, events, user);
    *out = connection;
    *is_ready = false;
    return GV_OK;
}

void gv_connection_expect_no_body(struct gv_connection *connection)
{
    gv_parser_expect_no_body(connection->parser);
}

enum gv_err gv_connection_send(struct gv_connection *connection, struct gv_slice bytes,
                               struct gv_slice more)
{
    GV_ASSERT(connection->state == CONNECTION_BUSY);
    return gv_stream_send2(connection->stream, bytes, more);
}

void gv_connection_sent(struct gv_connection *connection)
{
    connection->sent = true;
}

bool gv_connection_is_delivered(const struct gv_connection *connection)
{
    return connection->sent && gv_stream_is_delivered(connection->stream);
}

void gv_connection_pause(struct gv_connection *connection)
{
    if (connection->stream != NULL) {
        gv_stream_pause(connection->stream);
    }
}

void gv_connection_resume(struct gv_connection *connection)
{
    if (connection->stream != NULL) {
        gv_stream_resume(connection->stream);
    }
}

void gv_connection_drop(struct gv_connection *connection)
{
    struct gv_endpoint *endpoint = connection->endpoint;
    endpoint->loss = (struct gv_loss){.err = GV_ETIMEOUT, .tls_trouble = ""};
    if (connection->state == CONNECTION_RESOLVING) {
        gv_endpoint_note_unresolved(endpoint, GV_ETIMEOUT);
    } else if (connection->state == CONNECTION_CONNECTING) {
        note_unconnected(endpoint, &connection->addr, GV_ETIMEOUT);
    } else {
        endpoint->trouble[0] = '\0';
    }
    drop(connection);
}
