/*
 * pressures.h - follows the pressure on each model, whether or not anybody looks.
 *
 * It reads the load table and the queues, which the mesh keeps up to date, so no node is asked. A
 * worker counts for its first model. Service thread.
 */
#ifndef GV_ADMIN_DASHBOARD_PRESSURES_H
#define GV_ADMIN_DASHBOARD_PRESSURES_H

#include "admin/admin_internal.h"
#include "grapevine/base/map.h"
#include "grapevine/diagnosis/saturation.h"

struct gv_pressures {
    struct gv_map models; /* owned; by "POOL::MODEL", for those with a ready worker */
};

void gv_pressures_init(struct gv_pressures *pressures);
void gv_pressures_deinit(struct gv_pressures *pressures);

/** Call it about every second. */
void gv_pressures_tick(struct gv_pressures *pressures, const struct gv_admin_parts *parts);

/** Set the queues, the KV usage, the saturation and the need of the group of `worker`. */
void gv_pressures_describe(struct gv_report_memory *memory, const struct gv_admin_parts *parts,
                           const struct gv_worker *worker, struct gv_report_group *group);

/** The requests that wait in all engines, and the KV usage of the fullest model. */
struct gv_report_levels gv_pressures_levels(const struct gv_pressures *pressures);

struct gv_report_saturation_list gv_pressures_saturated(struct gv_report_memory *memory,
                                                        const struct gv_pressures *pressures);

#endif
