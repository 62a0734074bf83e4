/* alarms.h - gathers the findings of an overview, and has the judge conclude from them. Pure. */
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
