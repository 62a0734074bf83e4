/*
 * alarms.h - what an overview means: its alarms, and the state of the cluster in one word.
 *
 * "down": no node takes requests. "degraded": there is an alarm of the level "critical" or
 * "warning". Otherwise it is "healthy"; a "notice" does not change that, nor does the warning of a
 * saturated model, which sets "saturated". Pure.
 */
#ifndef GV_ADMIN_DASHBOARD_ALARMS_H
#define GV_ADMIN_DASHBOARD_ALARMS_H

#include "admin/dashboard/figures.h"

#define GV_ALARMS_FAILED_SHARE 0.01 /* of requests; from this share on, failures are an alarm */

/** Set "state", "summary" and "alarms" of `overview` from its "nodes" and "groups". */
void gv_alarms_summarize(json_t *overview, const struct gv_figures *per_second);

#endif
