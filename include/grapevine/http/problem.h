/*
 * problem.h - the error responses of the router: status, error code and message of each.
 *
 * The body has the form of OpenAI's errors:
 *     {"error":{"message":"...","type":"...","code":"...","param":null}}
 * The header X-SMG-Error-Code repeats the code, and Retry-After is set where a retry can succeed.
 * The codes are a public interface: new ones may be added, and those of the table never change.
 * Logs have these; clients get those of an enum gv_problem_codes (docs/upgrades.md). Pure.
 */
#ifndef GV_HTTP_PROBLEM_H
#define GV_HTTP_PROBLEM_H

#include "grapevine/base/buf.h"
#include "grapevine/base/err.h"
#include "grapevine/http/status.h"

/* X(NAME, status, "type", "code", "message") */
#define GV_PROBLEM_LIST(X)                                                                         \
    X(NONE, 200, "", "", "")                                                                       \
    X(BAD_SYNTAX, 400, "invalid_request_error", "bad_http_syntax",                                 \
      "the request is not valid HTTP/1.1")                                                         \
    X(NEEDS_TLS, 400, "invalid_request_error", "https_required",                                   \
      "plain HTTP came to a port that speaks HTTPS")                                               \
    X(BAD_HEADER, 400, "invalid_request_error", "bad_header", "a header field is malformed")       \
    X(BAD_HOST, 400, "invalid_request_error", "bad_host",                                          \
      "exactly one valid Host header is needed")                                                   \
    X(BAD_FRAMING, 400, "invalid_request_error", "bad_framing",                                    \
      "Content-Length and Transfer-Encoding do not say clearly where the message ends")            \
    X(BAD_CHUNK, 400, "invalid_request_error", "bad_chunk", "the chunked body is malformed")       \
    X(BAD_TARGET, 400, "invalid_request_error", "bad_target", "the request target is malformed")   \
    X(BAD_JSON, 400, "invalid_request_error", "json_parse_error", "the body is not valid JSON")    \
    X(BAD_FIELD, 400, "invalid_request_error", "invalid_field",                                    \
      "the body has a value of the wrong type")                                                    \
    X(BAD_VALUE, 400, "invalid_request_error", "unsupported_value",                                \
      "a field of the body has a value that cannot be served")                                     \
    X(MISSING_MODEL, 400, "invalid_request_error", "missing_model", "the body names no model")     \
    X(THREAD, 400, "invalid_request_error", "thread_unsupported_request",                          \
      "engines keep no threads; send the whole conversation without 'thread'")                     \
    X(BAD_COMPRESSION, 400, "invalid_request_error", "bad_content_encoding",                       \
      "the body is not compressed as its Content-Encoding says")                                   \
    X(UNAUTHORIZED, 401, "authentication_error", "invalid_api_key",                                \
      "no accepted key came as 'Authorization: Bearer KEY' or 'x-api-key: KEY'")                   \
    X(FORBIDDEN, 403, "permission_error", "forbidden", "this key may not do that")                 \
    X(CLOSED_PATH, 403, "permission_error", "closed_path",                                         \
      "this path administers engines; this router forwards it to them only when "                  \
      "--open-engine-paths lists it")                                                              \
    X(NO_ROUTE, 404, "invalid_request_error", "unknown_path", "there is no such path")             \
    X(NO_MODEL, 404, "invalid_request_error", "model_not_found", "no worker serves this model")    \
    X(NO_WORKER_ID, 404, "invalid_request_error", "WORKER_NOT_FOUND", "no worker has this id")     \
    X(BAD_METHOD, 405, "invalid_request_error", "method_not_allowed",                              \
      "this path does not take this method")                                                       \
    X(REQUEST_TIMEOUT, 408, "timeout_error", "request_timeout",                                    \
      "the request did not arrive in time")                                                        \
    X(QUEUE_TIMEOUT, 408, "rate_limit_error", "queue_timeout",                                     \
      "the request waited too long for its turn; try again later")                                 \
    X(WORKER_EXISTS, 409, "invalid_request_error", "WORKER_ALREADY_EXISTS",                        \
      "a worker with this URL exists")                                                             \
    X(KEY_STEP, 409, "invalid_request_error", "key_step_refused", "the key ring stays as it is")   \
    X(BODY_TOO_BIG, 413, "invalid_request_error", "payload_too_large",                             \
      "the body is larger than --max-payload-size")                                                \
    X(UNPACKED_TOO_BIG, 413, "invalid_request_error", "unpacked_too_large",                        \
      "the body unpacks to more than --max-unpacked-size or --max-payload-size")                   \
    X(URI_TOO_LONG, 414, "invalid_request_error", "uri_too_long",                                  \
      "the request target is too long")                                                            \
    X(BAD_MEDIA, 415, "invalid_request_error", "unsupported_media_type",                           \
      "the body must be application/json")                                                         \
    X(COMPRESSED, 415, "invalid_request_error", "unsupported_content_encoding",                    \
      "this path takes only what Accept-Encoding lists; send the body without this "               \
      "Content-Encoding")                                                                          \
    X(BAD_EXPECT, 417, "invalid_request_error", "expectation_failed",                              \
      "only 100-continue can be expected")                                                         \
    X(WEBSOCKET, 426, "invalid_request_error", "websocket_not_supported",                          \
      "this router does not speak WebSocket; send the request by plain HTTP, and set 'stream' "    \
      "to get server-sent events")                                                                 \
    X(TOO_MANY, 429, "rate_limit_error", "too_many_requests",                                      \
      "too many requests; try again later")                                                        \
    X(TENANT_LIMIT, 429, "rate_limit_error", "tenant_rate_limited",                                \
      "the tenant has reached a limit of requests or tokens; Retry-After says when to try again")  \
    X(WAIT_LIMIT, 429, "rate_limit_error", "max_wait_exceeded",                                    \
      "no worker had room for this request within the time that it may wait")                      \
    X(HEAD_TOO_BIG, 431, "invalid_request_error", "header_too_large",                              \
      "the request head is too large")                                                             \
    X(INTERNAL, 500, "server_error", "internal_error", "the router failed; its log says why")      \
    X(BAD_CODING, 501, "invalid_request_error", "unsupported_transfer_coding",                     \
      "only chunked transfer coding is supported")                                                 \
    X(NOT_IMPLEMENTED, 501, "invalid_request_error", "not_implemented",                            \
      "this is not supported here")                                                                \
    X(UPSTREAM_CONNECT, 502, "server_error", "upstream_connect_failed",                            \
      "the worker did not accept a connection")                                                    \
    X(UPSTREAM_CLOSED, 502, "server_error", "upstream_closed",                                     \
      "the worker closed the connection before it answered")                                       \
    X(UPSTREAM_BAD, 502, "server_error", "upstream_bad_response",                                  \
      "the worker's answer is not valid HTTP/1.1")                                                 \
    X(PREFILL_FAILED, 502, "server_error", "prefill_failed", "the prefill worker failed")          \
    X(NO_MODELS, 503, "server_error", "no_models_available", "no worker has told its model yet")   \
    X(NO_WORKERS, 503, "server_error", "no_workers", "no worker is ready")                         \
    X(NO_AVAILABLE, 503, "server_error", "no_available_workers",                                   \
      "no worker of this pool and model is available now")                                         \
    X(NO_PAIR, 503, "server_error", "server_selection_failed",                                     \
      "no pair of prefill and decode workers is available now")                                    \
    X(NO_TARGET, 503, "server_error", "target_worker_unavailable",                                 \
      "no worker that may take this request is the one named by X-SMG-Target-Worker")              \
    X(DRAINING, 503, "server_error", "draining", "this router is shutting down; try another")      \
    X(STARTING, 503, "server_error", "starting",                                                   \
      "this router has just started and does not know enough yet; try another")                    \
    X(OVERLOADED, 503, "server_error", "overloaded",                                               \
      "a limit of this router is reached; try again later")                                        \
    X(UPSTREAM_TIMEOUT, 504, "server_error", "upstream_timeout",                                   \
      "the worker did not answer in time")                                                         \
    X(BAD_VERSION, 505, "invalid_request_error", "bad_http_version",                               \
      "only HTTP/1.0 and HTTP/1.1 are spoken here")

enum gv_problem {
#define GV_PROBLEM_ENUM(name, status, type, code, text) GV_PROBLEM_##name,
    GV_PROBLEM_LIST(GV_PROBLEM_ENUM)
#undef GV_PROBLEM_ENUM
    GV_PROBLEM_COUNT
};

/* The names that clients get, by the version that introduced them (--error-codes). */
enum gv_problem_codes {
    GV_PROBLEM_CODES_0_2 = 0, /* six have the name that SMG gives them */
    GV_PROBLEM_CODES_0_1      /* those of the table */
};

/** The code that clients get; that of gv_problem_code() is for logs. Static. */
const char *gv_problem_client_code(enum gv_problem problem, enum gv_problem_codes codes);

uint16_t gv_problem_status(enum gv_problem problem);
const char *gv_problem_code(enum gv_problem problem); /* static */
const char *gv_problem_text(enum gv_problem problem); /* static */

/** Append the JSON body. Its message is the text, `detail` (may be NULL; it is escaped) and the
 * advice. */
GV_MUST_USE enum gv_err gv_problem_body(enum gv_problem problem, enum gv_problem_codes codes,
                                        const char *detail, struct gv_buf *out);

/** Append the header lines that describe `problem`, each with its CRLF. */
GV_MUST_USE enum gv_err gv_problem_lines(enum gv_problem problem, enum gv_problem_codes codes,
                                         struct gv_buf *out);

/** Append a complete HTTP/1.1 response. It has "Connection: close" when `close`. */
GV_MUST_USE enum gv_err gv_problem_response(enum gv_problem problem, enum gv_problem_codes codes,
                                            const char *detail, bool close, struct gv_buf *out);

#endif
