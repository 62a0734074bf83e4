/*
 * waiting_tenants.h - adds up the tenants that wait at each node, for the overview.
 *
 * The `admission` of a report is as in api/queue_state.h, but may lack any field or have it with
 * another type. Service thread.
 */
#ifndef GV_ADMIN_DASHBOARD_WAITING_TENANTS_H
#define GV_ADMIN_DASHBOARD_WAITING_TENANTS_H

#include <jansson.h>

/** Add the tenants in the `admission` of one node's report to `sums`, an object that began empty.
 */
void gv_waiting_tenants_add(json_t *sums, const json_t *admission);

/** Replace the tenants of each queue in `admission` by their sums: by class, then the most
 * requests first. */
void gv_waiting_tenants_set(json_t *admission, const json_t *sums);

#endif
