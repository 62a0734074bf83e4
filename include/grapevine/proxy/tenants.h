/*
 * tenants.h - finds the tenant that an API key belongs to.
 *
 * A tenant has its own API keys (--tenant-api-keys) and may have a rate limit
 * (--tenant-rate-limit). Only hashes of the keys are stored, and a lookup takes the same time
 * whatever the key is. Immutable once made: any thread.
 */
#ifndef GV_PROXY_TENANTS_H
#define GV_PROXY_TENANTS_H

#include "grapevine/base/slice.h"
#include "grapevine/config/config.h"
#include "grapevine/routing/quota.h"

struct gv_tenants;

struct gv_tenant {
    char name[GV_TENANT_NAME_MAX];
    struct gv_quota *limits; /* borrowed; may be NULL */
    uint32_t quota;          /* index in `limits`; GV_QUOTA_NONE: no limit */
};

/** Write the limits of `config` for gv_quota_new(), and return their number. They point into
 * `names`.
 */
uint32_t gv_tenants_limits(const struct gv_config *config,
                           char names[GV_TENANT_LIMITS_MAX][GV_TENANT_NAME_MAX],
                           struct gv_quota_limit limits[GV_TENANT_LIMITS_MAX]);

/** Make the tenants of `config`, which is valid; `quota` (may be NULL) is borrowed.
 * Errors: GV_ENOMEM. */
GV_MUST_USE enum gv_err gv_tenants_new(const struct gv_config *config, struct gv_quota *quota,
                                       struct gv_tenants **tenants);
void gv_tenants_free(struct gv_tenants *tenants); /* NULL is fine */

/** The owner of `key`; NULL: not a tenant. */
const struct gv_tenant *gv_tenants_find(const struct gv_tenants *tenants, struct gv_slice key);

#endif
