/*
 * h2.h - the accepting side of one HTTP/2 connection (RFC 9113), without a socket.
 *
 *     received bytes --gv_h2_feed()--> requests, as events
 *     responses --gv_h2_output()--> bytes to send
 *
 * A request arrives as the same struct gv_head as with HTTP/1.1, and has passed the same checks, so
 * that a worker can be sent neither a second request nor a second header field inside of it.
 * nghttp2 does the framing, HPACK and flow control. What a client can repeat at little cost, such
 * as opening and resetting streams, is limited here (flood.h).
 *
 * A stream ends in this order, and each step comes once:
 *
 *     on_head -> on_body ... -> on_end        the request; a reset may come at any time
 *     gv_h2_respond -> gv_h2_send ... -> gv_h2_end, or gv_h2_reset
 *     on_closed                               the last event: the stream is freed when it returns
 *
 * Functions that take a stream may be called in every event, but gv_h2_feed(), gv_h2_output() and
 * gv_h2_free() in none. Pure: the time is an argument. One thread.
 */
#ifndef GV_HTTP_H2_H
#define GV_HTTP_H2_H

#include "grapevine/base/buf.h"
#include "grapevine/http/parser.h"

#define GV_H2_PERIOD_MS               10000u              /* of the limits on repeated frames */
#define GV_H2_STREAM_WINDOW_BYTES     (4u * 1024 * 1024)  /* 40 MB/s with a round trip of 100 ms */
#define GV_H2_CONNECTION_WINDOW_BYTES (16u * 1024 * 1024) /* for all request bodies together */

#define GV_H2_RESPONSE_HEADERS_MAX (GV_HEAD_HEADERS_MAX + 64u) /* a worker's and the router's */

/* What ends a connection; the label of each in metrics and logs. */
#define GV_H2_END_LIST(X)                                                                          \
    X(NONE, "")                                                                                    \
    X(PROTOCOL, "protocol_error")                                                                  \
    X(RESETS, "too_many_resets")                                                                   \
    X(CONTROL, "too_many_control_frames")                                                          \
    X(EMPTY, "too_many_empty_frames")                                                              \
    X(HEAD, "endless_head")                                                                        \
    X(MEMORY, "out_of_memory")

enum gv_h2_end {
#define GV_H2_END_ENUM(name, text) GV_H2_END_##name,
    GV_H2_END_LIST(GV_H2_END_ENUM)
#undef GV_H2_END_ENUM
    GV_H2_END_COUNT
};

/** The label of `end`, "too_many_resets" for example. */
const char *gv_h2_end_name(enum gv_h2_end end);

struct gv_h2;        /* a connection */
struct gv_h2_stream; /* one request with its response */

struct gv_h2_limits {
    struct gv_parser_limits message; /* as for HTTP/1.1; chunks do not exist here */
    uint32_t streams;                /* open at a time; at least 1 */
    uint32_t resets;                 /* streams that end in an error, per GV_H2_PERIOD_MS */
    size_t high_mark_bytes;          /* gv_h2_send() returns GV_EFULL when a stream holds more */
    size_t low_mark_bytes;           /* on_drain comes when a stream holds no more than this */
};

struct gv_h2_events {
    /**
     * A request begins. `head` is valid until on_closed; NULL: it breaks a rule, and `problem` and
     * `rule` say which; a response can be sent nevertheless. Returns the owner of the stream, the
     * first argument of the other events; NULL: the stream is refused, and has no more events.
     */
    void *(*on_head)(void *owner, struct gv_h2_stream *stream, const struct gv_head *head,
                     enum gv_problem problem, const char *rule);
    void (*on_body)(void *request, struct gv_slice bytes); /* borrowed for the call */
    void (*on_end)(void *request);                         /* the request is complete */
    void (*on_drain)(void *request); /* after GV_EFULL: the stream holds few bytes again */
    void (*on_closed)(void *request);
};

/** Begin a connection, whose preface the client has not sent yet. `events` is static. Errors:
 * GV_ENOMEM. */
GV_MUST_USE enum gv_err gv_h2_new(const struct gv_h2_limits *limits,
                                  const struct gv_h2_events *events, void *owner,
                                  struct gv_h2 **h2);

/** End all streams, each with on_closed, and free the connection. NULL is fine. */
void gv_h2_free(struct gv_h2 *h2);

/**
 * Process received bytes. `now_ms` is a monotonic time. Errors: GV_EPROTO, GV_ETOOBIG, GV_ENOMEM:
 * the connection must end, see gv_h2_why(); gv_h2_output() still has a GOAWAY frame that tells the
 * client. Further bytes are ignored.
 */
GV_MUST_USE enum gv_err gv_h2_feed(struct gv_h2 *h2, struct gv_slice bytes, uint64_t now_ms);

/**
 * Append the frames that can be sent now to `out`, about `most` bytes of them; call again until
 * nothing is appended. Calls on_drain and on_closed. Errors: GV_ENOMEM the connection must be
 * closed.
 */
GV_MUST_USE enum gv_err gv_h2_output(struct gv_h2 *h2, size_t most, struct gv_buf *out);

/** Why the connection must end. */
enum gv_h2_end gv_h2_why(const struct gv_h2 *h2);

/** What the client did wrong, in nghttp2's words; "" when gv_h2_why() says everything. */
const char *gv_h2_detail(const struct gv_h2 *h2);

/** Is everything said, so that the connection can be closed? */
bool gv_h2_is_over(const struct gv_h2 *h2);

uint32_t gv_h2_stream_count(const struct gv_h2 *h2);

/** Bytes of all responses that wait for the client. */
size_t gv_h2_unread_bytes(const struct gv_h2 *h2);

/** Tell the client to send new requests elsewhere. Those that are on their way are still served. */
void gv_h2_announce_end(struct gv_h2 *h2);

/** Accept no more requests. gv_h2_is_over() is true when the last one has ended. */
void gv_h2_finish(struct gv_h2 *h2);

/* ---- one stream ---- */

/** Send "100 Continue", and let the client send its body. Errors: GV_ENOMEM. */
GV_MUST_USE enum gv_err gv_h2_continue(struct gv_h2_stream *stream);

/** Let the client send no more of the body than the stream's window has left, until
 * gv_h2_resume(). Other streams go on. */
void gv_h2_pause(struct gv_h2_stream *stream);
void gv_h2_resume(struct gv_h2_stream *stream);

/**
 * Send the head of the response with `count` header fields, at most GV_H2_RESPONSE_HEADERS_MAX.
 * Their names become lower case; fields that belong to an HTTP/1.1 connection must not be among
 * them. `has_body` false: this is the whole response, and neither gv_h2_send() nor gv_h2_end() may
 * follow. Errors: GV_ENOMEM, GV_ECLOSED.
 */
GV_MUST_USE enum gv_err gv_h2_respond(struct gv_h2_stream *stream, uint16_t status,
                                      const struct gv_header *headers, size_t count, bool has_body);

/**
 * Send bytes of the response; they are copied. Errors: GV_EFULL the bytes were accepted, but more
 * should wait for on_drain; GV_ECLOSED; GV_ENOMEM.
 */
GV_MUST_USE enum gv_err gv_h2_send(struct gv_h2_stream *stream, struct gv_slice bytes);

/** The response is complete. */
void gv_h2_end(struct gv_h2_stream *stream);

/** The response cannot be completed: reset the stream when all that it holds is sent. */
void gv_h2_cut(struct gv_h2_stream *stream);

/** Reset the stream now, and drop what it holds. on_closed comes in the next gv_h2_output(). */
void gv_h2_reset(struct gv_h2_stream *stream);

/** Was the whole response sent before the request had come? The caller resets the stream when the
 * rest of that does not come in time. */
bool gv_h2_awaits_rest(const struct gv_h2_stream *stream);

/** Bytes of this response that wait for the client. */
size_t gv_h2_queued_bytes(const struct gv_h2_stream *stream);

#endif
