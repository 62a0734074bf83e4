/*
 * overflow.h - what fallbacks have served in the place of which model, and why, for the overview.
 *
 * Each node reports its counters, and the node that is asked adds them up. Service thread.
 */
#ifndef GV_ADMIN_DASHBOARD_OVERFLOW_H
#define GV_ADMIN_DASHBOARD_OVERFLOW_H

#include "grapevine/report/report.h"

/* Limit of monitoring: Pairs of a model and its fallback in the overview and the dashboard. Beyond:
 * Those with the most requests are shown. */
#define GV_OVERFLOW_SHOWN 50

/** This node's counters. */
struct gv_report_model_fallbacks_list gv_overflow_report(struct gv_report_memory *memory);

/** The pairs of the merged counters, with the most requests first. */
struct gv_report_overflow_list
gv_overflow_describe(struct gv_report_memory *memory,
                     const struct gv_report_model_fallbacks_list *sums);

#endif
