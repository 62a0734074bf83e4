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
 * The node derives one from the tenant, or its cache group, and the client's own salt, so no tenant
 * can choose that of another. Nodes of different versions must derive the same salt. Pure.
 */
#ifndef GV_API_ISOLATION_H
#define GV_API_ISOLATION_H

#include "grapevine/base/buf.h"

/** Hash a tenant's name to its owner number, which is equal on all nodes. Only "" gives 0. */
uint64_t gv_isolation_owner(struct gv_slice tenant);

/** The owner number of a cache group, which differs from that of any tenant. */
uint64_t gv_isolation_group(struct gv_slice group);

/* What is done to the body of one request. All zero: nothing. */
struct gv_isolation {
    uint64_t owner;      /* to whom its ids are scoped; see scoped_ids.h */
    uint64_t salt_owner; /* whose cache salt it gets */
    bool has_parameters; /* the engine reads its options from the member "parameters" */
};

/** Scope the ids in `body`, and add the salt. Calling it again changes no value. Errors: as
 * gv_scoped_ids_write(); the salt may have been added then. */
GV_MUST_USE enum gv_err gv_isolation_apply(struct gv_isolation isolation, struct gv_buf *body);

#define GV_ISOLATION_KEY_BYTES 35 /* 32 digits, their quotes and NUL */

/** Write the JSON string that stands for the raw values `salt` and `own` together. It is for a
 * provider that separates caches by another field, in which the client has sent `own`. */
void gv_isolation_cache_key(struct gv_slice salt, struct gv_slice own,
                            char key[GV_ISOLATION_KEY_BYTES]);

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
