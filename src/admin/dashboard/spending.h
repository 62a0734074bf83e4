/*
 * spending.h - the tenants that use the most, for the overview.
 *
 * Each node reports its heaviest tenants, over all models, and the node that is asked adds them up.
 * So a report stays small with 10,000 tenants; `vinectl tenants` has them all. Service thread.
 */
#ifndef GV_ADMIN_DASHBOARD_SPENDING_H
#define GV_ADMIN_DASHBOARD_SPENDING_H

#include "grapevine/config/config.h"

#include <jansson.h>

#define GV_SPENDING_REPORTED 200 /* tenants in a report */
#define GV_SPENDING_SHOWN    50  /* in the overview */

/** This node's part: {TENANT: {COUNT: N}}. A new reference, or NULL. */
json_t *gv_spending_report(uint64_t now_ms);

/** Add a node's part to the object `sums`. Anything malformed counts as absent. */
void gv_spending_add(json_t *sums, json_t *part);

/** Set "tenants" of `overview`, the heaviest first, and "has_more_tenants". */
void gv_spending_describe(json_t *sums, const struct gv_config *config, json_t *overview);

#endif
