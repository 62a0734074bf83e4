/*
 * cache_state.h - what the cluster concludes about a worker's KV cache, and why, as JSON.
 *
 * One thread: the service thread.
 */
#ifndef GV_ADMIN_CACHE_STATE_H
#define GV_ADMIN_CACHE_STATE_H

#include "admin/admin_internal.h"

/** Add the fields about its cache to the object of a worker; see docs/reference/admin-api.md. */
void gv_cache_state_add(json_t *json, const struct gv_proxy_shared *shared,
                        const struct gv_worker *worker);

/** Add those of them that may differ between the ranks of an engine. `worker` may be a rank. */
void gv_cache_state_add_rank(json_t *json, const struct gv_proxy_shared *shared,
                             const struct gv_worker *worker);

#endif
