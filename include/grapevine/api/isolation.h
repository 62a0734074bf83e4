/*
 * isolation.h - the members that a node adds to a tenant's request, so that engines, which know no
 * tenants, keep one tenant's things from another.
 *
 * The id of a stored response: vLLM and SGLang take it from "request_id". The node chooses one that
 * ends with a digest of its random part and the tenant. So any node can tell at any time whose
 * response an id names, without keeping anything. The digest needs no secret: an id with another
 * digest is another id, which the engine does not have.
 *
 * The cache salt: engines share cached prefixes only between requests with the same "cache_salt".
 * The node derives one from the tenant and the client's own salt, so no tenant can choose that of
 * another. Pure.
 */
#ifndef GV_API_ISOLATION_H
#define GV_API_ISOLATION_H

#include "grapevine/base/buf.h"

/** The number of a tenant, equal on all nodes; 0 only for an empty name. */
uint64_t gv_isolation_owner(struct gv_slice tenant);

/* The next two add a member at the end of the JSON object `body`, where it overrides the client's.
 * A body that is no object stays unchanged. Errors: GV_ENOMEM. */

/** Add an id for the response, whose random part is `random`. */
GV_MUST_USE enum gv_err gv_isolation_add_id(struct gv_buf *body, uint64_t owner, uint64_t random);

/** Add the salt of `owner`. A second call gives the same salt. */
GV_MUST_USE enum gv_err gv_isolation_add_salt(struct gv_buf *body, uint64_t owner);

/** Has a node chosen this id, so that it tells its owner? */
bool gv_isolation_is_own_id(struct gv_slice id);

/** Was such an id made for `owner`? */
bool gv_isolation_is_owner(struct gv_slice id, uint64_t owner);

#endif
