/*
 * overflow.h - what fallbacks have served in the place of which model, and why, for the overview.
 *
 * Each node reports its counters, and the node that is asked adds them up. Service thread.
 */
#ifndef GV_ADMIN_DASHBOARD_OVERFLOW_H
#define GV_ADMIN_DASHBOARD_OVERFLOW_H

#include <jansson.h>

/* Limit of monitoring: Pairs of a model and its fallback in the overview and the dashboard. Beyond:
 * Those with the most requests are shown. */
#define GV_OVERFLOW_SHOWN 50

/** This node's part: {MODEL: {SERVED_BY: {REASON or KIND_OF_TOKENS: N}}}. A new reference, or NULL.
 */
json_t *gv_overflow_report(void);

/** Add a node's part to the object `sums`. Anything malformed counts as absent. */
void gv_overflow_add(json_t *sums, json_t *part);

/** The member "overflow" of the overview. A new reference, or NULL. */
json_t *gv_overflow_describe(json_t *sums);

#endif
