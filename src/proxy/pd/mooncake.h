/*
 * mooncake.h - hands the KV cache of a vLLM prefill worker over with the MooncakeConnector.
 *
 * That connector returns no kv_transfer_params. The router invents a transfer id and gives it to
 * both engines, and tells decode which engine has the KV cache. The id of that engine changes with
 * every start, so its bootstrap service is asked for it, once for each request:
 *
 *     prefill <--- transfer_id
 *     bootstrap service ---> engine_id
 *     decode <--- transfer_id, engine_id, address of the bootstrap service
 *
 * Each data-parallel rank has its own engine id. So the node chooses the prefill rank under every
 * policy (pd_protocol.h). Where it cannot, it guesses no id, and decode computes the prompt.
 *
 * One thread.
 */
#ifndef GV_PROXY_MOONCAKE_H
#define GV_PROXY_MOONCAKE_H

#include "grapevine/base/buf.h"
#include "proxy/proxy_internal.h"

struct gv_mooncake;
struct gv_mooncake_query;

/** Receives the result of gv_mooncake_ask(). `answer` is a JSON object with kv_transfer_params, and
 * takes the place of prefill's response. They are null if the rank is not known. It is empty if the
 * query has failed, and the endpoint of the prefill worker then has the error text. */
typedef void (*gv_mooncake_fn)(struct gv_request *request, struct gv_slice answer);

/** Is --pd-protocol vllm-mooncake set? */
bool gv_mooncake_is_used(const char *protocol);

/** Errors: as gv_http_client_open(). */
GV_MUST_USE enum gv_err gv_mooncake_open(struct gv_proxy *proxy, struct gv_mooncake **mooncake);

/** After the last request has ended. NULL is fine. */
void gv_mooncake_close(struct gv_mooncake *mooncake);

/** Ask the bootstrap service for the id of the engine that has computed the prompt. `*holder`
 * points to the query until `on_done` or gv_mooncake_forget() is called. Returns false if the query
 * could not be sent; `on_done` is not called then. */
bool gv_mooncake_ask(struct gv_request *request, const char *transfer_id,
                     struct gv_mooncake_query **holder, gv_mooncake_fn on_done);

/** Detach `*query`, if there is one, so that its callback is not called, and set it to NULL. */
void gv_mooncake_forget(struct gv_mooncake_query **query);

#endif
