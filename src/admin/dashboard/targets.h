/*
 * targets.h - the attainment of TTFT targets in the overview.
 *
 * Each node reports the counts of its window, as a tally (diagnosis/tally.h). Service thread.
 */
#ifndef GV_ADMIN_DASHBOARD_TARGETS_H
#define GV_ADMIN_DASHBOARD_TARGETS_H

#include "grapevine/config/config.h"
#include "grapevine/report/report.h"
#include "grapevine/routing/estimation/demand.h"

/* Limit of monitoring: Tenants of a model whose TTFT attainment the overview lists. Beyond: Those
 * with the most misses are shown. */
#define GV_TARGETS_TENANTS_SHOWN 20

/** Move the proxy's latest results into `tally`. */
void gv_targets_take(struct gv_report_memory *memory, struct gv_report_source_targets_list *tally);

/** The attainment of the overview, from that of one report or of all. `demand` may be NULL. */
struct gv_report_attainment_list
gv_targets_describe(struct gv_report_memory *memory,
                    const struct gv_report_source_targets_list *sums,
                    const struct gv_config *config, const struct gv_demand *demand);

/** What the model's engines can attain, in the pool that is furthest from its target. false unless
 * requests with a target are queued. */
bool gv_targets_estimate(const struct gv_demand *demand, const char *model,
                         struct gv_report_ttft_estimate *estimate);

#endif
