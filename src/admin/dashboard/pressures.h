/*
 * pressures.h - follows the pressure on each model, whether or not anybody looks.
 *
 * It reads the load table and the queues, which the mesh keeps up to date, so no node is asked. A
 * worker counts for its first model. Service thread.
 */
#ifndef GV_ADMIN_DASHBOARD_PRESSURES_H
#define GV_ADMIN_DASHBOARD_PRESSURES_H

#include "admin/admin_internal.h"
#include "admin/dashboard/saturation.h"
#include "grapevine/base/map.h"

struct gv_pressures {
    struct gv_map models; /* owned; by "POOL::MODEL", for those with a ready worker */
};

void gv_pressures_init(struct gv_pressures *pressures);
void gv_pressures_deinit(struct gv_pressures *pressures);

/** Call it about every second. */
void gv_pressures_tick(struct gv_pressures *pressures, const struct gv_admin_parts *parts);

/** The need of the models of `worker`: that of its first one, and of its adapters. */
struct gv_engine_counts gv_pressures_engines(const struct gv_admin_parts *parts,
                                             const struct gv_worker *worker);

/** Set "engine_waiting", "queued", "kv_usage" and "saturation" of the group of `worker`. */
void gv_pressures_describe(const struct gv_pressures *pressures, const struct gv_worker *worker,
                           struct gv_engine_counts engines, json_t *group);

/** The requests that wait in all engines, and the KV use of the fullest model; -1: not known. */
void gv_pressures_totals(const struct gv_pressures *pressures, double *engine_waiting,
                         double *kv_usage);

/** A new array of the saturated models: gv_saturation_json() with "key" and "text". */
json_t *gv_pressures_saturated(const struct gv_pressures *pressures);

#endif
