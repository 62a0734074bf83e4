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
 * One thread.
 */
#ifndef GV_PROXY_MOONCAKE_H
#define GV_PROXY_MOONCAKE_H

#include "grapevine/base/buf.h"
#include "proxy/proxy_internal.h"

#define GV_MOONCAKE_PORT 8998u /* of a bootstrap service, unless --prefill says another */

struct gv_mooncake;
struct gv_mooncake_query;

/** The engine is known: `answer` is what prefill would have answered with another connector, to be
 * used as such. len 0: it is not, and the `trouble` of prefill's endpoint says why. */
typedef void (*gv_mooncake_fn)(struct gv_request *request, struct gv_slice answer);

/** Is --pd-protocol vllm-mooncake set? */
bool gv_mooncake_is_used(const struct gv_config *config);

/** Errors: as gv_http_client_open(). */
GV_MUST_USE enum gv_err gv_mooncake_open(struct gv_proxy *proxy, struct gv_mooncake **mooncake);

/** After the last request has ended. NULL is fine. */
void gv_mooncake_close(struct gv_mooncake *mooncake);

/** Write the kv_transfer_params for the prefill worker of this attempt. Errors: as gv_buf_append().
 */
GV_MUST_USE enum gv_err gv_mooncake_prefill_params(const struct gv_request *request,
                                                   struct gv_buf *out);

/** Ask which engine has computed the prompt. `*holder` is the query until `on_done` comes, or until
 * it is forgotten. false: it could not be asked, and `trouble` says why. */
bool gv_mooncake_ask(struct gv_request *request, struct gv_mooncake_query **holder,
                     gv_mooncake_fn on_done);

/** The attempt is over: forget its query, if there is one, and set `*query` to NULL. */
void gv_mooncake_forget(struct gv_mooncake_query **query);

#endif
