/*
 * isolation.h - adds members to a tenant's request that keep its stored responses and cached
 * prefixes apart from those of other tenants. Engines themselves know no tenants.
 *
 * vLLM and SGLang store a response under the "request_id" of its request. The node generates an id
 * that ends with a digest of its random part and the tenant, so any node can check who owns an id
 * without keeping state. The digest needs no secret: whoever replaces it gets a different id, under
 * which the engine has stored nothing.
 *
 * The cache salt: engines share cached prefixes only between requests with the same "cache_salt".
 * The node derives one from the tenant and the client's own salt, so no tenant can choose that of
 * another. Pure.
 */
#ifndef GV_API_ISOLATION_H
#define GV_API_ISOLATION_H

#include "grapevine/base/buf.h"

/** Hash a tenant's name to its owner number, which is equal on all nodes. Only "" gives 0. */
uint64_t gv_isolation_owner(struct gv_slice tenant);

/* The two gv_isolation_add functions append a member to the JSON object `body`. It overrides the
 * client's member of that name. A body that is no object stays unchanged. Errors: GV_ENOMEM. */

/** Add a "request_id" that belongs to `owner` and has the random part `random`. */
GV_MUST_USE enum gv_err gv_isolation_add_id(struct gv_buf *body, uint64_t owner, uint64_t random);

/** Add the "cache_salt" of `owner`. Calling it again on the result yields the same salt. */
GV_MUST_USE enum gv_err gv_isolation_add_salt(struct gv_buf *body, uint64_t owner);

/** Does `id` have the form that gv_isolation_add_id() generates? */
bool gv_isolation_is_own_id(struct gv_slice id);

/** Was `id` generated for `owner`? It must have passed gv_isolation_is_own_id(). */
bool gv_isolation_is_owner(struct gv_slice id, uint64_t owner);

#endif
