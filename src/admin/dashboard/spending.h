/*
 * spending.h - what tenants use, as JSON; and those that use the most, for the overview.
 *
 * Each node reports its heaviest tenants, over all models, and the node that is asked adds them up.
 * So a report stays small with 10,000 tenants; `vinectl tenants` has them all. Service thread.
 */
#ifndef GV_ADMIN_DASHBOARD_SPENDING_H
#define GV_ADMIN_DASHBOARD_SPENDING_H

#include "grapevine/proxy/proxy.h"
#include "grapevine/proxy/usage_totals.h"

#include <jansson.h>

/* Limit of monitoring: Tenants that each node reports to the dashboard. Beyond: It reports the
 * heaviest ones. */
#define GV_SPENDING_REPORTED 200
/* Limit of monitoring: Tenants in the overview and the dashboard. Beyond: The heaviest ones are
 * shown. */
#define GV_SPENDING_SHOWN 50

/** The counts of a row and its "tokens_per_min", as a new object. */
json_t *gv_spending_of_row(const struct gv_usage_totals_row *row);

/** Set "token_limit" and "tokens_left" of `json`, if the tenant has a limit for all models. Unlike
 * the counts, they hold for the whole cluster. */
void gv_spending_set_limit(json_t *json, const struct gv_proxy_shared *shared, const char *tenant);

/** This node's part: {TENANT: {COUNT: N}}. A new reference, or NULL. */
json_t *gv_spending_report(uint64_t now_ms);

/** Add a node's part to the object `sums`. Anything malformed counts as absent. */
void gv_spending_add(json_t *sums, json_t *part);

/** Set "tenants" of `overview`, the heaviest first, and "has_more_tenants". */
void gv_spending_describe(json_t *sums, const struct gv_proxy_shared *shared, json_t *overview);

#endif
