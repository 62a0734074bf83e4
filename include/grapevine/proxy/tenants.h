/*
 * tenants.h - finds the tenant that an API key belongs to.
 *
 * A tenant has its own API keys (--tenant-api-keys) and may have a rate limit
 * (--tenant-rate-limit). Only hashes of the keys are stored, in a hash table that also has the keys
 * of --api-key. The time of a lookup depends on the hash alone, so it does not reveal how much of a
 * key was right. Immutable once made: any thread.
 */
#ifndef GV_PROXY_TENANTS_H
#define GV_PROXY_TENANTS_H

#include "grapevine/base/slice.h"
#include "grapevine/config/config.h"
#include "grapevine/config/tenant.h"
#include "grapevine/routing/tenants/rate_limit.h"

/* Logs identify an unnamed key by a digest, but only if the key has at least this many bytes. A
 * shorter key could be found by testing guesses against its digest. */
#define GV_API_KEY_DIGEST_BYTES_MIN 20

struct gv_tenants;

struct gv_tenant {
    char name[GV_TENANT_NAME_MAX];
    struct gv_rate_limiter *rate_limiter; /* borrowed; may be NULL */
    uint32_t limit_index;                 /* in `rate_limiter`; GV_RATE_LIMITER_NONE: no limit */
    bool is_named_by_peer; /* a trusted cluster has sent the request for this tenant; see peer.h */
};

struct gv_api_key {
    const struct gv_tenant *tenant; /* NULL: the key is from --api-key, and has no tenant */
    /* Identifies the key in logs: the name that the operator gave it, or else 12 hex digits of its
     * hash, or "(short)" if the key is too short for that. */
    char name[GV_API_KEY_NAME_MAX];
};

/** Write the limits of `config` for gv_rate_limiter_new(), and return their number. They point into
 * `names`. */
uint32_t gv_tenants_limits(const struct gv_config *config,
                           char names[GV_TENANT_LIMITS_MAX][GV_TENANT_NAME_MAX],
                           struct gv_rate_limit limits[GV_TENANT_LIMITS_MAX]);

/** Make the tenants of `config`, which is valid; `rate_limiter` (may be NULL) is borrowed.
 * Errors: GV_ENOMEM. */
GV_MUST_USE enum gv_err gv_tenants_new(const struct gv_config *config,
                                       struct gv_rate_limiter *rate_limiter,
                                       struct gv_tenants **tenants);
void gv_tenants_free(struct gv_tenants *tenants); /* NULL is fine */

/** Find `key` among the keys of tenants and of --api-key. The result is borrowed from `tenants`,
 * which may be NULL. NULL: the key is unknown. */
const struct gv_api_key *gv_tenants_find_key(const struct gv_tenants *tenants, struct gv_slice key);

#endif
