/*
 * http_call.h - one small HTTP request to one worker on the router's own behalf.
 *
 * For what the router itself wants of a worker (GET /get_model_info, POST /flush_cache, ...), not
 * for requests of clients: there are no retries, no breaker and no load accounting. A call has one
 * deadline and a limit on the bytes of the answer that are kept.
 *
 * A gv_http_client makes such calls on connections of its own. Files of proxy that already have
 * connections to workers use proxy/upstream/http_call.h instead.
 *
 * Thread: everything happens on the thread of the client's loop.
 */
#ifndef GV_PROXY_HTTP_CALL_H
#define GV_PROXY_HTTP_CALL_H

#include "grapevine/config/config.h"
#include "grapevine/http/head.h"
#include "grapevine/net/loop.h"
#include "grapevine/net/tls.h"
#include "grapevine/proxy/retry.h"
#include "grapevine/routing/worker.h"

#define GV_HTTP_CALL_BODY_MAX (16u * 1024 * 1024) /* bytes of an answer, for any caller */

struct gv_http_call_response {
    enum gv_cause cause;    /* NONE: the worker answered; otherwise the rest is empty */
    uint16_t status;        /* 0 with a cause */
    uint64_t retry_after_s; /* of the header Retry-After; 0 without */
    struct gv_slice body;
    bool is_truncated; /* `body` is only the beginning */
};

/** `response` is borrowed for the call. The callback may start another call. */
typedef void (*gv_http_call_fn)(void *owner, const struct gv_http_call_response *response);

struct gv_http_call_request {
    const struct gv_worker *worker;       /* its URL and API key are used; borrowed for the call */
    const char *api_key;                  /* in place of the worker's; NULL: the worker's */
    const struct gv_config_list *headers; /* further ones, as "NAME=VALUE"; NULL: none */
    const char *method;                   /* "GET", "POST", ... */
    const char *path;                     /* below the worker's URL, with query; at most 1 KiB */
    struct gv_slice json;    /* the body, copied; empty: none, as it must be for a GET */
    size_t body_max_bytes;   /* of the answer; at most GV_HTTP_CALL_BODY_MAX */
    uint64_t timeout_ms;     /* for the whole call */
    gv_http_call_fn on_done; /* comes once, never from inside the function that starts */
    void *owner;
};

struct gv_http_client;

/** `config` and `tls` (for https:// workers, may be NULL) are borrowed. Errors: GV_ENOMEM; as
 * gv_resolver_open(). */
GV_MUST_USE enum gv_err gv_http_client_open(struct gv_loop *loop, const struct gv_config *config,
                                            struct gv_tls *tls, struct gv_http_client **client);

/** End every call without a callback. The loop frees the memory later. NULL is fine. */
void gv_http_client_close(struct gv_http_client *client);

/** Start a call. Errors: GV_EUNSUPPORTED https:// without `tls`; GV_EINVAL; GV_ENOMEM; GV_EFULL;
 * GV_EIO; then no callback comes. */
GV_MUST_USE enum gv_err gv_http_client_call(struct gv_http_client *client,
                                            const struct gv_http_call_request *request);

#endif
