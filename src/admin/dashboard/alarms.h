/*
 * alarms.h - what an overview means: its alarms, and the verdict on the cluster.
 *
 * The "state" is for probes. "down": no node takes requests. "degraded": a node or a worker is
 * faulty, or requests fail by the fault of the service. Otherwise it is "healthy", so that no probe
 * fails because the cluster is busy or a client misbehaves. The "verdict" is for people: it is the
 * state, but "saturated" or "warning" in place of "healthy" while there is any warning. Pure.
 */
#ifndef GV_ADMIN_DASHBOARD_ALARMS_H
#define GV_ADMIN_DASHBOARD_ALARMS_H

#include "admin/dashboard/figures.h"

/* Sums over the reports of nodes; see verdict/findings.h. */
struct gv_symptoms {
    json_t *causes; /* owned, as the next two */
    json_t *waits;
    json_t *findings;
    double request_count;
};

void gv_symptoms_init(struct gv_symptoms *symptoms);
void gv_symptoms_deinit(struct gv_symptoms *symptoms);
void gv_symptoms_add(struct gv_symptoms *symptoms, const json_t *report);

/** Set "state", "verdict", "failing", "saturated", "summary" and "alarms" of `overview` from its
 * other members. */
void gv_alarms_summarize(json_t *overview, const struct gv_figures *per_second,
                         const struct gv_symptoms *symptoms);

#endif
