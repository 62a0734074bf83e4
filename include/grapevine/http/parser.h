/*
 * parser.h - a strict incremental parser for HTTP/1.x messages.
 *
 * It accepts only messages that every recipient frames in the same way, which prevents request
 * smuggling. It stops after each complete message, so that the caller decides when a pipelined
 * request is parsed. After an error it must not be fed again, and the connection must be closed.
 * Pure; one thread.
 */
#ifndef GV_HTTP_PARSER_H
#define GV_HTTP_PARSER_H

#include "grapevine/base/err.h"
#include "grapevine/http/head.h"
#include "grapevine/http/problem.h"

struct gv_parser;

struct gv_parser_limits {
    size_t head_bytes;      /* request or status line and headers together */
    size_t uri_bytes;       /* request target */
    uint32_t header_count;  /* at most GV_HEAD_HEADERS_MAX */
    uint64_t body_bytes;    /* after chunk decoding */
    size_t chunk_ext_bytes; /* per message */
    size_t trailer_bytes;   /* per message; trailers are dropped */
};

/* When a callback returns an error, parsing stops and gv_parser_feed() returns this error. */
struct gv_parser_events {
    enum gv_err (*on_head)(void *owner, const struct gv_head *head);
    enum gv_err (*on_body)(void *owner, struct gv_slice bytes); /* decoded; borrowed for the call */
    enum gv_err (*on_message_end)(void *owner);
};

enum gv_parser_kind {
    GV_PARSER_REQUEST = 0,
    GV_PARSER_RESPONSE
};

/** Make a parser for the messages of one connection. `events` is static. Errors: GV_ENOMEM. */
GV_MUST_USE enum gv_err gv_parser_new(enum gv_parser_kind kind, struct gv_parser_limits limits,
                                      const struct gv_parser_events *events, void *owner,
                                      struct gv_parser **parser);

/** NULL is fine. */
void gv_parser_free(struct gv_parser *parser);

/**
 * The next response answers a HEAD request, so it has no body. To be called before its first byte.
 */
void gv_parser_expect_no_body(struct gv_parser *parser);

/**
 * Parse `bytes` and set `*used` to the number of bytes consumed. It is less than bytes.len only
 * when a message ended before, or on an error; the caller feeds the rest when it wants the next
 * message.
 *
 * Errors: GV_EPROTO the message is malformed; GV_ETOOBIG it exceeds a limit; GV_EUNSUPPORTED an
 *         unknown transfer coding, an HTTP/2 preface or CONNECT; GV_ENOMEM; or the error of a
 *         callback. gv_parser_problem() then has the details.
 */
GV_MUST_USE enum gv_err gv_parser_feed(struct gv_parser *parser, struct gv_slice bytes,
                                       size_t *used);

/**
 * The peer has closed its side of the connection. This completes a response that is delimited by
 * the end of the connection, and calls on_message_end.
 * Errors: GV_EPROTO a message is incomplete.
 */
GV_MUST_USE enum gv_err gv_parser_end(struct gv_parser *parser);

/** Is the parser between two messages, with no byte of the next one received? */
bool gv_parser_is_idle(const struct gv_parser *parser);

/** Would a new parser read what follows in the same way? An idle one may have skipped the one empty
 * line that is allowed before a request. */
bool gv_parser_is_replaceable(const struct gv_parser *parser);

/** The first bytes of the preface of HTTP/2: all that gv_parser_feed() consumes of it. */
#define GV_PARSER_PREFACE "PRI * HTTP/2.0\r\n\r\n"

/** After GV_EUNSUPPORTED: was GV_PARSER_PREFACE the only thing received? Then the client speaks
 * HTTP/2 (h2.h). */
bool gv_parser_has_preface(const struct gv_parser *parser);

/** The problem to report to the client; valid after an error of gv_parser_feed() or _end(). */
enum gv_problem gv_parser_problem(const struct gv_parser *parser);

/** The rule that the message has broken, such as "Content-Length is repeated"; "" when the text of
 * the problem says it. Static. Valid after an error, too. */
const char *gv_parser_rule(const struct gv_parser *parser);

#endif
