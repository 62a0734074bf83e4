/*
 * http_call.h - http calls on connections that the caller already has.
 *
 * See grapevine/proxy/http_call.h for what a call is. Calls are kept in a set whose owner passes
 * the time in and can bound how many are in progress.
 *
 * Who may call: proxy/health, abort.c, token_count.c. One thread.
 */
#ifndef GV_PROXY_UPSTREAM_HTTP_CALL_H
#define GV_PROXY_UPSTREAM_HTTP_CALL_H

#include "grapevine/base/list.h"
#include "grapevine/proxy/http_call.h"
#include "proxy/upstream/endpoint.h"

struct gv_http_call;

/* The calls in progress of one owner. */
struct gv_http_calls {
    struct gv_list list; /* owned */
    uint32_t count;
};

void gv_http_calls_init(struct gv_http_calls *calls);

/**
 * Start a call to the worker of `endpoint`.
 *
 * `handle` is where the caller keeps track of the call; it may be NULL. `*handle` must be NULL. It
 * is set while the call is in progress, and is NULL again when on_done is called.
 *
 * Errors: GV_EINVAL the path or the API key is too long or has bad bytes; as gv_upstream_start();
 * then no callback comes.
 */
GV_MUST_USE enum gv_err gv_http_call_start(struct gv_http_calls *calls,
                                           struct gv_endpoint *endpoint,
                                           const struct gv_http_call_request *request,
                                           struct gv_http_call **handle);

/** End a call without a callback. NULL is fine. */
void gv_http_call_cancel(struct gv_http_call *call);

/** End all calls without a callback, before their endpoints close. */
void gv_http_calls_cancel(struct gv_http_calls *calls);

/** Time has passed: calls past their deadline end with GV_CAUSE_TIMEOUT. */
void gv_http_calls_expire(struct gv_http_calls *calls, uint64_t now_ms);

#endif
