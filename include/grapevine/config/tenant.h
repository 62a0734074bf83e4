/*
 * tenant.h - parses the API keys and rate limits of tenants: "acme:sk-123" and "acme=50".
 *
 * The name of a tenant has 1 to 63 letters, digits, '.', '_' or '-'. A key may have a name of
 * 1 to 31 of the same characters: "acme@ci:sk-123". Pure.
 */
#ifndef GV_CONFIG_TENANT_H
#define GV_CONFIG_TENANT_H

#include "grapevine/base/slice.h"
#include "grapevine/config/config.h"
#include "grapevine/routing/tenants/rate_limit.h"

/* Limit of tenants: Requests per second in --tenant-rate-limit. Beyond: The configuration is
 * refused. */
#define GV_TENANT_RATE_MAX 1e6
/* Limit of tenants, in bytes with NUL: The name of a key, of letters, digits, `.`, `_` and `-`.
 * Beyond: The configuration is refused. */
#define GV_API_KEY_NAME_MAX 32

/** Copy the name before `mark`, and return the text behind it. NULL: the name is invalid. */
const char *gv_tenant_split(const char *item, char mark, char name[GV_TENANT_NAME_MAX]);

/** Parse a number above 0 and up to `most`. false: `text` is something else. */
bool gv_tenant_number_parse(const char *text, double most, double *number);

/** Is a key of the tenant with this name given? A binary search, in keys that are sorted. */
bool gv_tenant_has_key(const struct gv_config *config, const char *name);

/** Can a request be of a tenant that has no key here? A gateway or another cluster may name it. */
static inline bool gv_tenant_can_be_named(const struct gv_config *config)
{
    return config->trust_tenant_header || config->trusted_peers.count > 0;
}

/** The name of the key in a valid item, borrowed from it; empty: it has none. */
struct gv_slice gv_tenant_key_name(const char *item);

/** Parse "NAME:KEY" or "NAME@KEY_NAME:KEY"; `key` is borrowed from `item`. false: another form. */
bool gv_tenant_key_parse(const char *item, char name[GV_TENANT_NAME_MAX], struct gv_slice *key);

/** Parse "NAME=RATE" with 0 < RATE <= GV_TENANT_RATE_MAX. false: another form. */
bool gv_tenant_limit_parse(const char *item, char name[GV_TENANT_NAME_MAX], double *per_second);

#endif
