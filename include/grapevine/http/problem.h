/*
 * problem.h - the error responses of the router: status, error code and message of each.
 *
 * The body has the form of OpenAI's errors, and that of Anthropic's:
 *     {"error":{"message":"...","type":"...","code":"...","param":null},"type":"error"}
 * The header X-SMG-Error-Code repeats the code, and Retry-After is set where a retry can succeed.
 * The codes are a public interface: new ones may be added, and those of the table never change.
 * Responses, logs and metrics have the same code. Pure.
 */
#ifndef GV_HTTP_PROBLEM_H
#define GV_HTTP_PROBLEM_H

#include "grapevine/base/buf.h"
#include "grapevine/base/err.h"
#include "grapevine/http/status.h"

/* X(NAME, status, "type", "code", "message", "when it happens", "what to do"). The last two are not
 * compiled: tools/reference writes them into docs/reference/errors.md. */
#define GV_PROBLEM_LIST(X)                                                                         \
    X(NONE, 200, "", "", "", "", "")                                                               \
    X(BAD_SYNTAX, 400, "invalid_request_error", "bad_http_syntax",                                 \
      "the request is not valid HTTP/1.1",                                                         \
      "The request line, or the framing of its lines, is not valid HTTP.",                         \
      "Check the client, and that it does not speak TLS to a port without it.")                    \
    X(NEEDS_TLS, 400, "invalid_request_error", "https_required",                                   \
      "plain HTTP came to a port that speaks HTTPS",                                               \
      "The client sent plain HTTP to a port that has a certificate.",                              \
      "Use `https://` in the URL.")                                                                \
    X(BAD_HEADER, 400, "invalid_request_error", "bad_header", "a header field is malformed",       \
      "A header's name or value has characters that HTTP does not allow.",                         \
      "Correct the header in the client, or in a proxy before the node.")                          \
    X(BAD_HOST, 400, "invalid_request_error", "bad_host",                                          \
      "exactly one valid Host header is needed",                                                   \
      "The header `Host` is missing, repeated or malformed.", "Send exactly one.")                 \
    X(BAD_FRAMING, 400, "invalid_request_error", "bad_framing",                                    \
      "Content-Length and Transfer-Encoding do not say clearly where the message ends",            \
      "`Content-Length` is malformed or repeated, or comes with `Transfer-Encoding`.",             \
      "Send one of the two headers, once.")                                                        \
    X(BAD_CHUNK, 400, "invalid_request_error", "bad_chunk", "the chunked body is malformed",       \
      "A chunk of the body is malformed, or its extensions exceed --max-chunk-ext-bytes.",         \
      "Correct the client, or send a `Content-Length`.")                                           \
    X(BAD_TARGET, 400, "invalid_request_error", "bad_target", "the request target is malformed",   \
      "The path or query of the request is malformed.",                                            \
      "Percent-encode special characters in the URL.")                                             \
    X(BAD_JSON, 400, "invalid_request_error", "invalid_json", "the body is not valid JSON",        \
      "The node has to read the body, and it is not valid JSON.",                                  \
      "Correct the body; check the quoting if it comes from a shell.")                             \
    X(BAD_FIELD, 400, "invalid_request_error", "invalid_type",                                     \
      "the body has a value of the wrong type",                                                    \
      "The body is not a JSON object, `model` is not a string, or a field for the admin API has "  \
      "a wrong type or value.",                                                                    \
      "Correct the field that the message names.")                                                 \
    X(BAD_VALUE, 400, "invalid_request_error", "unsupported_value",                                \
      "a field of the body has a value that cannot be served",                                     \
      "A request asks prefill and decode workers for what PD disaggregation does not support, "    \
      "such as `n` above 1 at SGLang; it names a LoRA adapter at a path where its engines ignore " \
      "adapters; or a form has a field that steers engines.",                                      \
      "Leave out the field that the message names, split the request, or use another API.")        \
    X(MISSING_MODEL, 400, "invalid_request_error", "missing_model", "the body names no model",     \
      "The request names no model, and the workers serve more than one.",                          \
      "Set `model`; `GET /v1/models` lists the names.")                                            \
    X(THREAD, 400, "invalid_request_error", "thread_unsupported_request",                          \
      "engines keep no threads; send the whole conversation without 'thread'",                     \
      "A message of Anthropic's API has a `thread` of another type than `create`.",                \
      "Send the whole conversation. The tool runner of Anthropic's SDKs does so by itself.")       \
    X(BAD_COMPRESSION, 400, "invalid_request_error", "bad_content_encoding",                       \
      "the body is not compressed as its Content-Encoding says",                                   \
      "A compressed body is truncated, corrupt, or not in the declared encoding.",                 \
      "Correct `Content-Encoding`, or send the body uncompressed.")                                \
    X(UNAUTHORIZED, 401, "authentication_error", "invalid_api_key",                                \
      "no accepted key came as 'Authorization: Bearer KEY' or 'x-api-key: KEY'",                   \
      "The node requires an API key, and the request has none or an unknown one.",                 \
      "Send `Authorization: Bearer KEY` or `x-api-key: KEY`. Check that all nodes have the key.")  \
    X(FORBIDDEN, 403, "permission_error", "forbidden", "this key may not do that",                 \
      "The key's role does not allow the request, a tenant asks for a path that is not open to "   \
      "tenants, or the signature of another node's query is not valid.",                           \
      "Use an operator's key, or open the path with --open-tenant-paths. The message says which "  \
      "applies.")                                                                                  \
    X(CLOSED_PATH, 403, "permission_error", "closed_path",                                         \
      "this path administers engines; this router forwards it to them only when "                  \
      "--open-engine-paths lists it",                                                              \
      "The path can change an engine for its other clients, as `/sleep` does.",                    \
      "Ask the engine itself, or open the path for operators with --open-engine-paths.")           \
    X(NO_ROUTE, 404, "invalid_request_error", "unknown_url", "there is no such path",              \
      "The node has no such route, the path belongs to another port, or `--forward-paths known` "  \
      "keeps it from the workers.",                                                                \
      "Check the path and the port; [paths.md](paths.md) lists the paths.")                        \
    X(NO_MODEL, 404, "invalid_request_error", "model_not_found", "no worker serves this model",    \
      "No worker lists the model and no rule has that name, or the caller may not use the model.", \
      "Use a name from `GET /v1/models`, or add a worker, an alias or --tenant-models for it.")    \
    X(NOT_STORED, 404, "invalid_request_error", "not_stored",                                      \
      "nothing is stored under this id for this tenant; an operator can share an id with "         \
      "--tenant-shared-ids",                                                                       \
      "A tenant names a stored response, video or other item that is not known to be its own.",    \
      "Use a key of the tenant that made it, or list the id in --tenant-shared-ids.")              \
    X(NO_WORKER_ID, 404, "invalid_request_error", "WORKER_NOT_FOUND", "no worker has this id",     \
      "No worker has the id in the path. It is sent in the form of [the last "                     \
      "table](#codes-of-single-routes).",                                                          \
      "Take the id from `GET /workers`.")                                                          \
    X(BAD_METHOD, 405, "invalid_request_error", "method_not_allowed",                              \
      "this path does not support this method",                                                    \
      "A route of the node exists, but not with this method.",                                     \
      "See [admin-api.md](admin-api.md) for its methods.")                                         \
    X(REQUEST_TIMEOUT, 408, "timeout_error", "request_timeout",                                    \
      "the request did not arrive in time",                                                        \
      "The client, or the network to it, was too slow for --client-head-timeout-secs, "            \
      "--client-body-timeout-secs or --client-body-min-rate.",                                     \
      "Check that the network passes large packets (MTU) and that `Content-Length` is not "        \
      "larger than the body, or relax these options.")                                             \
    X(QUEUE_TIMEOUT, 408, "rate_limit_error", "admission_queue_timeout",                           \
      "the request timed out in the queue; try again later",                                       \
      "The request was queued for --queue-timeout-secs because of --max-concurrent-requests or "   \
      "--rate-limit-tokens-per-second.",                                                           \
      "Retry after `Retry-After`. If the engines have spare capacity, raise these limits.")        \
    X(WORKER_EXISTS, 409, "invalid_request_error", "WORKER_ALREADY_EXISTS",                        \
      "a worker with this URL exists",                                                             \
      "The URL in `POST /workers` is that of a worker. It is sent in the form of [the last "       \
      "table](#codes-of-single-routes).",                                                          \
      "Change that worker with `PUT` or `PATCH`.")                                                 \
    X(KEY_STEP, 409, "invalid_request_error", "key_step_refused", "the key ring stays as it is",   \
      "A step of a key rotation cannot be taken: the node has no key ring or lacks the key, the "  \
      "key is in use, or the ring is full.",                                                       \
      "`vinectl keys list` shows which node lacks which step.")                                    \
    X(ABORTED, 410, "invalid_request_error", "request_aborted",                                    \
      "an operator has aborted the request while it was queued in the router",                     \
      "`/abort_request` or `/abort_requests` has ended a queued request whose API has no finish "  \
      "reason for that.",                                                                          \
      "Send the request again if its response is still wanted.")                                   \
    X(BODY_TOO_BIG, 413, "invalid_request_error", "request_body_too_large",                        \
      "the body is larger than --max-payload-size or the router's memory allows",                  \
      "The body exceeds --max-payload-size, what the node's memory can hold and read, or 8 MiB "   \
      "on a route that the node serves itself.",                                                   \
      "Send less, or raise that option or the memory.")                                            \
    X(UNPACKED_TOO_BIG, 413, "invalid_request_error", "unpacked_too_large",                        \
      "the body decompresses to more than --max-unpacked-size or --max-payload-size",              \
      "A compressed body decompresses to more than --max-unpacked-size or --max-payload-size.",    \
      "Send less, or raise these options.")                                                        \
    X(URI_TOO_LONG, 414, "invalid_request_error", "uri_too_long",                                  \
      "the request target is too long",                                                            \
      "Path and query exceed --max-uri-bytes, or 1,023 bytes on a path that goes to all workers.", \
      "Shorten the URL, or raise that option.")                                                    \
    X(BAD_MEDIA, 415, "invalid_request_error", "unsupported_media_type",                           \
      "the body must be application/json", "Reserved: this version does not send it.",             \
      "Send the body as `application/json`.")                                                      \
    X(COMPRESSED, 415, "invalid_request_error", "unsupported_content_encoding",                    \
      "this path takes only what Accept-Encoding lists; send the body without this "               \
      "Content-Encoding",                                                                          \
      "The node has to read a body that has a coding other than gzip, deflate or zstd, or "        \
      "several; or a body for the node itself is compressed.",                                     \
      "Use a coding that `Accept-Encoding` of the response lists, or none.")                       \
    X(BAD_EXPECT, 417, "invalid_request_error", "expectation_failed",                              \
      "only 100-continue can be expected",                                                         \
      "The header `Expect` has another value than `100-continue`.", "Leave the header out.")       \
    X(WEBSOCKET, 426, "invalid_request_error", "websocket_not_supported",                          \
      "this router does not support WebSocket; send the request by plain HTTP, and set 'stream' "  \
      "to get server-sent events",                                                                 \
      "A `GET` has `Upgrade: websocket`.",                                                         \
      "Use plain HTTP with `stream`. Codex does so by itself after this status.")                  \
    X(TOO_MANY, 429, "rate_limit_error", "admission_queue_full",                                   \
      "too many requests; try again later",                                                        \
      "The node is at --max-concurrent-requests or --rate-limit-tokens-per-second, and its queue " \
      "of --queue-size is full.",                                                                  \
      "Retry after `Retry-After`. If the engines have spare capacity, raise these limits.")        \
    X(TENANT_LIMIT, 429, "rate_limit_error", "tenant_rate_limited",                                \
      "the tenant has reached a rate limit of requests or tokens; Retry-After says when to try "   \
      "again",                                                                                     \
      "The tenant has used up its requests or tokens, counted over all nodes.",                    \
      "Retry after `Retry-After`, or raise the tenant's limit. `vinectl tenants` shows the "       \
      "usage.")                                                                                    \
    X(PROVIDER_LIMIT, 429, "rate_limit_error", "provider_limit_reached",                           \
      "the router has reached its limit of tokens for the provider of this model",                 \
      "The cluster is at --provider-token-limit or --provider-daily-token-limit, and the request " \
      "has no other model.",                                                                       \
      "Retry after `Retry-After`, or raise the limit. `vinectl tenants` shows what is left.")      \
    X(WAIT_LIMIT, 429, "rate_limit_error", "max_wait_exceeded",                                    \
      "no worker had capacity for this request within its maximum queue time",                     \
      "Admission control has queued the request for as long as --max-wait-secs, "                  \
      "--tenant-max-wait-secs or the header `x-llm-d-inference-ttl` allows, or until just "        \
      "before the timeout that its SDK states.",                                                   \
      "Retry after `Retry-After`. Add engines, or allow a longer queue time.")                     \
    X(HEAD_TOO_BIG, 431, "invalid_request_error", "header_too_large",                              \
      "the request head is too large",                                                             \
      "The request exceeds --max-head-bytes, --max-header-count or --max-trailer-bytes.",          \
      "Send fewer or shorter headers, or raise these options.")                                    \
    X(INTERNAL, 500, "server_error", "internal_error", "the router failed; its log says why",      \
      "The node has run out of memory, or could not write a file or a record.",                    \
      "Read the message and the node's log, and retry at another node.")                           \
    X(BAD_CODING, 501, "invalid_request_error", "unsupported_transfer_coding",                     \
      "only chunked transfer coding is supported", "`Transfer-Encoding` is not `chunked` alone.",  \
      "Use `chunked` or a `Content-Length`; compress with `Content-Encoding`.")                    \
    X(NOT_IMPLEMENTED, 501, "invalid_request_error", "not_implemented",                            \
      "this is not supported here",                                                                \
      "The model has only prefill and decode workers, which cannot serve this API.",               \
      "Add a regular worker for the model.")                                                       \
    X(UPSTREAM_CONNECT, 502, "server_error", "upstream_connect_failed",                            \
      "the worker did not accept a connection",                                                    \
      "In the last attempt, the worker could not be reached or its TLS handshake failed.",         \
      "Retry. `vinectl workers` and the log event `exchange.leg_failed` show the worker and the "  \
      "cause.")                                                                                    \
    X(UPSTREAM_CLOSED, 502, "server_error", "upstream_closed",                                     \
      "the worker closed the connection before it responded",                                      \
      "In the last attempt, the engine closed the connection or shut down before its response.",   \
      "Retry, and look for a crash in the engine's log.")                                          \
    X(UPSTREAM_BAD, 502, "server_error", "upstream_bad_response",                                  \
      "the worker's response is not valid HTTP/1.1",                                               \
      "The worker's response is not valid HTTP, or exceeds [a limit](limits.md#responses).",       \
      "Check that the worker's URL has the right port and scheme.")                                \
    X(PROVIDER_PAUSED, 429, "rate_limit_error", "provider_throttled",                              \
      "the provider of this model takes no requests for now",                                      \
      "The provider has responded to an earlier request with a rate limit or overload error.",     \
      "Retry after `Retry-After`. Raise the limit at the provider, or add a --model-fallback.")    \
    X(PROVIDER_REFUSED, 502, "server_error", "provider_refused",                                   \
      "the provider of this model does not serve the router's account",                            \
      "The provider refuses the node's key, does not know the model, or says that the credit is "  \
      "used up.",                                                                                  \
      "Check --provider-api-key-file, --provider-model and the account's credit.")                 \
    X(UPSTREAM_KEY, 502, "server_error", "upstream_key_refused",                                   \
      "the worker rejects the router's API key",                                                   \
      "In the last attempt, the engine returned 401 or 403 for a key that the client did not "     \
      "choose.",                                                                                   \
      "Retry. Give the node the engine's key, with --worker-api-key-file or in POST /workers.")    \
    X(PREFILL_FAILED, 502, "server_error", "prefill_failed", "the prefill worker failed",          \
      "With PD disaggregation, the prefill worker has failed in the last attempt.",                \
      "Retry. Look for `exchange.leg_failed` and `pair.blamed` in the log.")                       \
    X(NO_MODELS, 503, "server_error", "no_models_available",                                       \
      "no worker has reported its model yet",                                                      \
      "The list of models is requested before any worker has reported its models.",                \
      "Wait until a worker is ready; `vinectl workers` says why none is.")                         \
    X(NO_WORKERS, 503, "server_error", "no_workers", "no worker is ready",                         \
      "A request that the node forwards to an engine, such as `/get_model_info`, finds no ready "  \
      "worker.",                                                                                   \
      "Add a worker, or see in `vinectl workers` why none is ready.")                              \
    X(NO_AVAILABLE, 503, "server_error", "no_available_workers",                                   \
      "no worker of this pool and model is available now",                                         \
      "There are no workers, or all of the model are unready, drained, asleep or behind an open "  \
      "circuit breaker. A model whose workers are gone gets it for --model-memory-secs.",          \
      "Retry later. `vinectl workers` gives the reason for each worker.")                          \
    X(NO_PAIR, 503, "server_error", "server_selection_failed",                                     \
      "no pair of prefill and decode workers is available now",                                    \
      "The model lacks an available prefill worker, or an available decode worker.",               \
      "Retry later. `vinectl workers` gives the reason for each worker.")                          \
    X(NO_TARGET, 503, "server_error", "target_worker_unavailable",                                 \
      "no worker that may take this request is the one named by X-SMG-Target-Worker",              \
      "`X-SMG-Target-Worker` names a worker that is unknown or may not take the request.",         \
      "Name an available worker of the model, or leave the header out.")                           \
    X(DRAINING, 503, "server_error", "draining", "this router is shutting down; try another",      \
      "A request for the admin API or for all workers reaches a node that is shutting down.",      \
      "Ask another node.")                                                                         \
    X(STARTING, 503, "server_error", "starting",                                                   \
      "this router has just started and does not know enough yet; try another",                    \
      "The request could not wait until the node had learnt the cluster's state and checked its "  \
      "workers.",                                                                                  \
      "Retry after `Retry-After`. Use `/readiness` as the load balancer's health check.")          \
    X(OVERLOADED, 503, "server_error", "overloaded",                                               \
      "a limit of this router is reached; try again later",                                        \
      "The node is at --max-connections or --max-buffer-memory, has run out of memory, or has "    \
      "too many admin requests waiting.",                                                          \
      "Retry at another node. Raise these options, or add nodes.")                                 \
    X(UPSTREAM_TIMEOUT, 504, "server_error", "upstream_timeout",                                   \
      "the worker did not respond in time",                                                        \
      "The worker has not responded within --request-timeout-secs or --first-byte-timeout-secs, "  \
      "or has fallen silent, and no other one could take over.",                                   \
      "Retry, or raise these options. `vinectl top` shows whether the engines are overloaded.")    \
    X(BAD_VERSION, 505, "invalid_request_error", "bad_http_version",                               \
      "only HTTP/1.0 and HTTP/1.1 are supported",                                                  \
      "The request line names another version than HTTP/1.0 or HTTP/1.1.",                         \
      "Use HTTP/1.1, or HTTP/2 by ALPN or prior knowledge.")

enum gv_problem {
#define GV_PROBLEM_ENUM(name, status, type, code, text, when, remedy) GV_PROBLEM_##name,
    GV_PROBLEM_LIST(GV_PROBLEM_ENUM)
#undef GV_PROBLEM_ENUM
    GV_PROBLEM_COUNT
};

uint16_t gv_problem_status(enum gv_problem problem);
const char *gv_problem_code(enum gv_problem problem); /* static */
const char *gv_problem_text(enum gv_problem problem); /* static */

/** Append the JSON body. Its message is the text, `detail` (may be NULL; it is escaped) and the
 * advice. */
GV_MUST_USE enum gv_err gv_problem_body(enum gv_problem problem, const char *detail,
                                        struct gv_buf *out);

/** Append the header lines that describe `problem`, each with its CRLF. */
GV_MUST_USE enum gv_err gv_problem_lines(enum gv_problem problem, struct gv_buf *out);

/** Append a complete HTTP/1.1 response. It has "Connection: close" when `close`. */
GV_MUST_USE enum gv_err gv_problem_response(enum gv_problem problem, const char *detail, bool close,
                                            struct gv_buf *out);

#endif
