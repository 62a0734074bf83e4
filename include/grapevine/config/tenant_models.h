/*
 * tenant_models.h - the models that --tenant-models gives to a caller.
 *
 * A tenant has its own list, or else the default list. With neither it may use no model, unless
 * nobody has a list. proxy/access/model_access.h applies a list to requests. Pure.
 */
#ifndef GV_CONFIG_TENANT_MODELS_H
#define GV_CONFIG_TENANT_MODELS_H

#include "grapevine/config/tenant.h"

/* All zero: every model of the engines, and none of a provider. */
struct gv_allowlist {
    /* Names, and prefixes that end in '*', each followed by a comma. Borrowed from the
     * configuration, where a reload frees them (proxy/latest.h). */
    struct gv_slice patterns;
    bool restricts_engines; /* false: every model of the engines is allowed */
    bool is_own;            /* the list was written for this tenant, and is not the default */
    bool is_missing;        /* others have lists, and the tenant has none */
    bool has_all_providers; /* by --allow-providers-without-tenant */
};

/** The list of `tenant`, which is empty for a caller without a tenant. */
struct gv_allowlist gv_allowlist_of(const struct gv_config *config, struct gv_slice tenant);

/** The list of a tenant that has none of its own. */
struct gv_allowlist gv_allowlist_default(const struct gv_config *config);

/** The tenant of the list at `index`, below config->allowlist_count; "*" for the default list. */
struct gv_slice gv_allowlist_tenant(const struct gv_config *config, size_t index);

/** Does the list have `name`, or a prefix of it with at least `least_bytes`? A prefix that is not
 * empty does not match a name whose rest has the path segment "..". */
bool gv_allowlist_matches(const struct gv_allowlist *list, struct gv_slice name,
                          size_t least_bytes);

/** May the caller's prompts leave for `name`, the model of a provider? For a tenant, that takes the
 * whole name in its own list. */
bool gv_allowlist_has_provider_model(const struct gv_allowlist *list, struct gv_slice name);

#endif
