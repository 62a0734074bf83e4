/*
 * limit_rules.h - which limits of token_limit.h apply to a request.
 *
 * The rules come from --tenant-token-limit, --tenant-rate-limit-config, and those items of
 * --tenant-rate-limit that rate_limit.h does not count. In each unit a request has at most one rule
 * for all models and one for its model. Pure.
 */
#ifndef GV_CONFIG_LIMIT_RULES_H
#define GV_CONFIG_LIMIT_RULES_H

#include "grapevine/config/tenant.h"
#include "grapevine/routing/tenants/token_limit.h"

/* Limit of tenants: Rules that limit the tokens or requests of tenants. Beyond: The configuration
 * is refused. */
#define GV_LIMIT_RULES_MAX 65536
/* Limit of tenants: Tokens or requests per minute in one such rule. Beyond: The configuration is
 * refused. */
#define GV_LIMIT_MOST      1e12
#define GV_LIMIT_MODEL_MAX 256 /* with the final NUL */
/* Limit of tenants, in bytes: The file of --tenant-rate-limit-config. Beyond: The configuration is
 * refused. */
#define GV_LIMIT_FILE_BYTES_MAX (16u * 1024 * 1024)
#define GV_LIMIT_DEFAULT        "*" /* in place of a tenant's name */

enum gv_limit_unit {
    GV_LIMIT_TOKENS,   /* a minute */
    GV_LIMIT_REQUESTS, /* a minute */
    GV_LIMIT_RATE,     /* requests a second */
    GV_LIMIT_UNIT_COUNT,
};

struct gv_limit_rule {
    char tenant[GV_TENANT_NAME_MAX];
    char model[GV_LIMIT_MODEL_MAX]; /* "" with `is_prefix`: all models */
    bool is_prefix;
    enum gv_limit_unit unit;
    double most;
    uint64_t salt; /* derived: a hash of model and unit */
};

/** Does rate_limit.h count the rates of tenants with a key? It does for every list that a node of
 * 0.7.0 counts there, so that old and new nodes share them. A longer list is made into rules
 * as a whole. */
bool gv_limit_rules_use_rate_limiter(const struct gv_config *config);

/** Set the limits of `charge` and their count. `has_rate_limit`: the tenant has a rate of its own
 * in rate_limit.h, so the default rate does not apply. */
void gv_limit_rules_find(const struct gv_config *config, struct gv_slice tenant,
                         struct gv_slice model, bool has_rate_limit, struct gv_charge *charge);

/** Find the limit of a tenant's tokens per minute over all models. false: it has none. */
bool gv_limit_rules_tokens(const struct gv_config *config, struct gv_slice tenant,
                           struct gv_token_limit *limit);

#endif
