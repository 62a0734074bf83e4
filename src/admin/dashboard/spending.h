/*
 * spending.h - what tenants use, and those that use the most, for the overview.
 *
 * Each node reports its heaviest tenants, over all models, and the node that is asked adds them up.
 * So a report stays small with 10,000 tenants; `vinectl tenants` has them all. Service thread.
 */
#ifndef GV_ADMIN_DASHBOARD_SPENDING_H
#define GV_ADMIN_DASHBOARD_SPENDING_H

#include "grapevine/proxy/proxy.h"
#include "grapevine/proxy/usage_totals.h"
#include "grapevine/report/report.h"

/* Limit of monitoring: Tenants that each node reports to the dashboard. Beyond: It reports the
 * heaviest ones. */
#define GV_SPENDING_REPORTED 200
/* Limit of monitoring: Tenants in the overview and the dashboard. Beyond: The heaviest ones are
 * shown. */
#define GV_SPENDING_SHOWN 50

struct gv_report_spending gv_spending_of_row(const struct gv_usage_totals_row *row);

/** The tenant's limit for all models, if it has one. Unlike the counts, it holds for the whole
 * cluster. */
struct gv_report_token_limit gv_spending_limit(const struct gv_proxy_shared *shared,
                                               const char *tenant);

/** This node's heaviest tenants. */
struct gv_report_spender_list gv_spending_report(struct gv_report_memory *memory, uint64_t now_ms);

/** Set the tenants of `overview` from the merged `sums`, the heaviest first. */
void gv_spending_describe(struct gv_report_memory *memory,
                          const struct gv_report_spender_list *sums,
                          const struct gv_proxy_shared *shared,
                          struct gv_report_overview *overview);

#endif
