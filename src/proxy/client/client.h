/*
 * client.h - one request of a client and its response, apart from how they travel.
 *
 *     connection ---owns---> client ---owns---> request (request.c) or pending call (local.c)
 *
 * An HTTP/1.1 connection (http1.c) has one client, which it uses for one request after the other.
 * An HTTP/2 connection (http2.c) has one for each of its streams. Everything above, from the checks
 * of the head to the access log, sees only struct gv_client, and writes the response by the
 * functions of its struct gv_client_protocol.
 *
 *     READING --request complete--> BUSY --response sent--> LINGERING --> CLOSED
 *        ^                           |
 *        +------- HTTP/1.1 ----------+
 *
 * One thread: the loop of the proxy.
 */
#ifndef GV_PROXY_CLIENT_H
#define GV_PROXY_CLIENT_H

#include "grapevine/api/prompt.h"
#include "grapevine/api/steering.h"
#include "grapevine/base/list.h"
#include "grapevine/config/config.h"
#include "grapevine/http/coding.h"
#include "grapevine/http/parser.h"
#include "grapevine/net/stream.h"
#include "grapevine/proxy/tenants.h"
#include "proxy/client/minimum_rate.h"
#include "proxy/telemetry/access_log.h"

#define GV_REQUEST_ID_BYTES 128
/* Queued for a client. With the last read from a worker and one TLS record that makes 64 KiB. */
/* Limit of responses, in bytes: What is buffered of a response that its client does not read.
 * Beyond: The worker gets backpressure. With the last read from it, the node holds at most 64
 * KiB. */
#define GV_CLIENT_HIGH_BYTES 24576u
#define GV_CLIENT_LOW_BYTES  8192u

/* Held for all streams of an HTTP/2 connection. A worker is paused long before; but what the router
 * answers itself is complete at once, and a client may ask for it on many streams. */
/* Limit of responses, in bytes: Responses that the client of one HTTP/2 connection has not read.
 * Beyond: New streams are reset. */
#define GV_HTTP2_UNREAD_BYTES_MAX (64u * 1024 * 1024)

/* Limit of responses, in ms: The time that a client has to read the error event of a failed stream.
 * Beyond: The transfer is aborted, and some clients and proxies then drop what they have not
 * read. */
#define GV_CLIENT_ABORT_DELAY_MS 200u

struct gv_client;
struct gv_client_connection;
struct gv_pending_call;
struct gv_proxy;
struct gv_request;

/* The head of a response. */
struct gv_client_response {
    uint16_t status;
    const struct gv_head *worker; /* its header fields are passed on; NULL: the router answers */
    struct gv_slice lines;        /* the router's header lines, each with CRLF */
    uint64_t framing;             /* length of the body, or a constant of writer.h */
    bool close;                   /* HTTP/1.1: the connection ends with this response */
};

/*
 * What differs between HTTP/1.1 and HTTP/2.
 *
 * The functions that send return as gv_stream_send(). After GV_EFULL, gv_client_drained() comes
 * once the client has read most of what is queued for it.
 */
struct gv_client_protocol {
    enum gv_access_protocol id;
    /** Send the head, and the `first` bytes of the body if they are known. */
    enum gv_err (*send_head)(struct gv_client *client, const struct gv_client_response *response,
                             struct gv_slice first);
    /** Send bytes of the body; `framing` is that of the head, here and below. */
    enum gv_err (*send_body)(struct gv_client *client, uint64_t framing, struct gv_slice bytes);
    enum gv_err (*send_end)(struct gv_client *client, uint64_t framing);
    /** Let the client send its body (Expect: 100-continue). */
    enum gv_err (*send_continue)(struct gv_client *client);
    /** Receive no more of the body, until resume(). */
    void (*pause)(struct gv_client *client);
    void (*resume)(struct gv_client *client);
    /** As gv_client_done(), gv_client_cut(), gv_client_reset() and gv_client_close(). */
    void (*done)(struct gv_client *client, bool close);
    void (*cut)(struct gv_client *client);
    void (*reset)(struct gv_client *client);
    void (*close)(struct gv_client *client);
    /** Every GV_PROXY_TICK_MS: check the timeouts of a connection, and add what it holds for its
     * clients to proxy->queued_bytes. */
    void (*tick)(struct gv_client_connection *connection, uint64_t now_ms);
    /** The proxy closes: end all requests, then the connection. */
    void (*shut)(struct gv_client_connection *connection);
};

struct gv_client_connection {
    struct gv_list link;      /* in proxy->connections */
    struct gv_proxy *proxy;   /* borrowed */
    struct gv_stream *stream; /* owned */
    const struct gv_client_protocol *protocol;
    bool is_refused; /* beyond --max-connections, and not counted towards it */
    /* The connection is_refused, but is kept open until a request head shows whether its class can
     * displace a waiting request (waiters.h). */
    bool is_provisional;
    bool was_spared; /* idle for too long, but with unread data at that time */
};

enum gv_client_state {
    GV_CLIENT_READING = 0, /* between requests, or while one arrives */
    GV_CLIENT_BUSY,        /* its request is being answered */
    GV_CLIENT_LINGERING,   /* the response was sent, but the client may not have read it */
    GV_CLIENT_CLOSED       /* the last event of the connection or stream follows */
};

enum gv_client_route {
    GV_ROUTE_WORKER = 0, /* an inference endpoint */
    GV_ROUTE_PROBE,      /* /health, /liveness, /readiness */
    GV_ROUTE_LOCAL,      /* answered by the admin API */
    GV_ROUTE_OPTIONS     /* any path: a CORS preflight */
};

struct gv_client {
    const struct gv_client_protocol *protocol;
    struct gv_proxy *proxy;                  /* borrowed */
    struct gv_client_connection *connection; /* borrowed */
    struct gv_stream *stream;                /* borrowed: of the connection; for its address */
    struct gv_request *request;              /* owned; NULL: none */
    struct gv_pending_call *call;            /* borrowed; NULL: none */
    struct gv_buf body;                      /* owned: of the request that arrives */
    const uint8_t *data_end; /* HTTP/1.1: end of the bytes just read from `stream`, or NULL */
    struct gv_minimum_rate body_rate;
    struct gv_head head; /* of the current request; its slices are valid while has_head is set */
    enum gv_client_state state;
    enum gv_client_route route;
    enum gv_api api;
    enum gv_steering steering; /* which steering fields are removed from the request */
    enum gv_coding coding;     /* the compression that the router undoes; IDENTITY: none */
    uint8_t form_matched;      /* see gv_steering_is_in_form() */
    struct gv_principal principal;
    const struct gv_tenant *tenant; /* points into `principal`; NULL: the key is not a tenant's */
    enum gv_route_charge charge;
    uint32_t retry_after_s;          /* Retry-After for GV_PROBLEM_TENANT_LIMIT and _WAIT_LIMIT */
    enum gv_problem request_problem; /* why the request that arrives is refused; NONE: it is not */
    const char *problem_detail; /* static: explains request_problem to the client; may be NULL */
    uint64_t since_ms;          /* when the state began, or a request head last progressed */
    uint64_t abort_at_ms;       /* see gv_client_abort(); 0: no abort is due */
    uint64_t started_us;        /* when the last byte of the request arrived */
    char request_id[GV_REQUEST_ID_BYTES];
    bool asks_description; /* the path makes an engine describe itself, see description.h */
    bool is_for_admin;     /* the route is one of the admin API */
    bool has_head;
    bool owes_access_line; /* the request is not logged yet, and no struct gv_request will log it */
    bool keeps_body;       /* a handler will read the body; else it is dropped as it arrives */
    bool is_complete;      /* the whole request has arrived */
    bool is_paused; /* nothing more is received: too many bytes wait to be parsed or sent on */
};

/* ---- for http1.c and http2.c: a request arrives ---- */

/** The limits on a request, as configured. */
struct gv_parser_limits gv_client_message_limits(const struct gv_config *config);

/** Make a client that waits for its first request. */
void gv_client_init(struct gv_client *client, struct gv_client_connection *connection);

/** Free what the client owns; its request has ended. */
void gv_client_deinit(struct gv_client *client);

void gv_client_move(struct gv_client *client, enum gv_client_state state);

/** The head of a request has arrived: judge it, and send 100 Continue if the client waits for it.
 * When client->request_problem is set, the request will be refused. Errors: as gv_stream_send(). */
GV_MUST_USE enum gv_err gv_client_take_head(struct gv_client *client, const struct gv_head *head);

/** The next bytes of its body. Errors: as gv_client_store_body(). */
GV_MUST_USE enum gv_err gv_client_take_body(struct gv_client *client, struct gv_slice bytes);

/** The request is complete (client->is_complete), or enough of it for gv_client_can_start(): answer
 * it, now or later. */
void gv_client_serve(struct gv_client *client);

/** The rest of a request that is served already has arrived. Errors: as gv_buf_append(). */
GV_MUST_USE enum gv_err gv_client_end_upload(struct gv_client *client);

/** Answer a request that is not complete, and read no more of it. If its response has begun, only
 * the end of the connection or stream can tell. `problem` and `detail` count if
 * client->request_problem is not set. */
void gv_client_refuse(struct gv_client *client, enum gv_problem problem, const char *detail);

/** The client has disconnected: end what it waits for. */
void gv_client_cancel(struct gv_client *client);

/** The client has disconnected: write the access log line of a request that has no struct
 * gv_request to do so, because its body was still arriving or the admin API was handling it. */
void gv_client_log_disconnect(struct gv_client *client);

/** Count a new connection. false: the node has --max-connections already, and it must be refused.
 */
bool gv_client_connection_count(struct gv_client_connection *connection);

/** Make the client's provisional connection a regular one, which counts towards --max-connections.
 * false: the node is still at that limit, and the client's request cannot displace a waiting
 * one. */
bool gv_client_connection_confirm(struct gv_client *client);

/** The request on this connection was shed. Stop counting the connection towards --max-connections
 * at once, and have it closed after the response. */
void gv_client_connection_shed(struct gv_client_connection *connection);

/** The connection has closed, refused or not. */
void gv_client_connection_uncount(const struct gv_client_connection *connection);

/** A connection would be closed because it is idle: has a request just arrived? true at most once,
 * until connection->was_spared is cleared. */
bool gv_client_connection_has_news(struct gv_client_connection *connection);

/** The client has read most of what was queued for it. */
void gv_client_drained(struct gv_client *client);

/** Check the timeouts of a request that arrives or is being answered. */
void gv_client_tick(struct gv_client *client, uint64_t now_ms);

/** Is header `index` of the worker's response passed on to the client? */
bool gv_client_gets_header(const struct gv_client *client, const struct gv_head *worker,
                           size_t index);

/** That header as the client gets it. */
struct gv_header gv_client_header(const struct gv_client *client, const struct gv_head *worker,
                                  size_t index);

/* ---- for all others: the response ---- */

/** Send `problem` as the response to the current request. gv_client_done() must follow. */
void gv_client_answer(struct gv_client *client, enum gv_problem problem, const char *detail);

/** gv_client_answer() and gv_client_done(), for a request that has caused no work. */
void gv_client_end_with(struct gv_client *client, enum gv_problem problem, const char *detail);

/** Send a whole response; `headers` are lines with CRLF, may be empty. */
void gv_client_reply(struct gv_client *client, uint16_t status, const char *content_type,
                     struct gv_slice headers, struct gv_slice body);

/** The whole response was sent. HTTP/1.1: go on to the next request, or, if the response said
 * Connection: close (`close`), end the connection. */
void gv_client_done(struct gv_client *client, bool close);

/** The response cannot be completed: send what is queued, then end the connection or stream, so
 * that the client notices. */
void gv_client_cut(struct gv_client *client);

/** The same for a response that is delimited by the end of the connection: only a reset tells the
 * client that it is incomplete. */
void gv_client_reset(struct gv_client *client);

/** The stream has ended in an error event. Cut or reset it, as its framing requires, after
 * GV_CLIENT_ABORT_DELAY_MS. */
void gv_client_abort(struct gv_client *client);

/** Carry out such an abort if it is due. */
void gv_client_tick_abort(struct gv_client *client, uint64_t now_ms);

/** Must this connection end with the current response? */
bool gv_client_must_close(const struct gv_client *client);

/** End the connection or stream at once. */
void gv_client_close(struct gv_client *client);

/** Stop reading the body of the current request, and go on. */
void gv_client_pause_body(struct gv_client *client);
void gv_client_resume_body(struct gv_client *client);

/** The protocol of the client, in the version of its current request. */
enum gv_access_protocol gv_client_protocol(const struct gv_client *client);

/* ---- client_body.c ---- */

/** Add the next bytes of the body to client->body. Errors: GV_EREFUSED, GV_ETOOBIG, GV_ENOMEM;
 * client->request_problem then has the error for the client. */
GV_MUST_USE enum gv_err gv_client_store_body(struct gv_client *client, struct gv_slice bytes);

/** Is the body a multipart form that must be searched for steering fields (api/steering.h)? */
bool gv_client_has_guarded_form(const struct gv_client *client);

/** Has enough of a large body without a prompt arrived to send the request? The rest then follows,
 * see upload.h. */
bool gv_client_can_start(const struct gv_client *client);

/* ---- http1.c ---- */

/** Serve an accepted connection. */
void gv_http1_open(struct gv_proxy *proxy, struct gv_stream *stream);

/** Parse the pipelined bytes of all connections in proxy->resuming. At the end of the loop's turn.
 */
void gv_http1_resume(struct gv_proxy *proxy);

/* ---- http2.c ---- */

/** Take over the connection `old`, whose client speaks HTTP/2 and has sent `first` and then
 * `bytes`. Inside on_data of its stream. false: out of memory, and nothing has changed. */
bool gv_http2_open(const struct gv_client_connection *old, struct gv_slice first,
                   struct gv_slice bytes);

/** Send the frames of all connections in proxy->writing. At the end of the loop's turn, so that
 * what many workers have sent in it goes out in one write. */
void gv_http2_flush(struct gv_proxy *proxy);

#endif
