/*
 * targets.h - the attainment of TTFT targets in the overview.
 *
 * Each node reports a tally (verdict/tally.h) of its window, {SOURCE: {MODEL: {TENANT: COUNTS}}},
 * in which the tenant "" is the model's total. Service thread.
 */
#ifndef GV_ADMIN_DASHBOARD_TARGETS_H
#define GV_ADMIN_DASHBOARD_TARGETS_H

#include "grapevine/config/config.h"
#include "grapevine/routing/estimation/demand.h"

#include <jansson.h>

/* Limit of monitoring: Tenants of a model whose TTFT attainment the overview lists. Beyond: Those
 * with the most misses are shown. */
#define GV_TARGETS_TENANTS_SHOWN 20

/** Move the proxy's latest results into such a tally. */
void gv_targets_take(json_t *tally);

/** The member "attainment" of the overview. `demand` may be NULL. A new reference, or NULL. */
json_t *gv_targets_describe(json_t *tally, const struct gv_config *config,
                            const struct gv_demand *demand);

/** What the model's engines can attain, in the pool that is furthest from its target. A new
 * reference; NULL unless requests with a target are queued. */
json_t *gv_targets_estimate(const struct gv_demand *demand, const char *model);

#endif
