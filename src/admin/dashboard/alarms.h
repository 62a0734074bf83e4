/* alarms.h - gathers the findings of an overview, and has the judge conclude from them. Pure. */
#ifndef GV_ADMIN_DASHBOARD_ALARMS_H
#define GV_ADMIN_DASHBOARD_ALARMS_H

#include "admin/dashboard/figures.h"
#include "grapevine/diagnosis/catalogue.h"

/* Sums over the reports of nodes; see verdict/findings.h. */
struct gv_symptoms {
    json_t *causes; /* owned, as the next one */
    json_t *waits;
    struct gv_findings findings;
    double request_count;
};

void gv_symptoms_init(struct gv_symptoms *symptoms, struct gv_report_memory *memory);
void gv_symptoms_deinit(struct gv_symptoms *symptoms);
void gv_symptoms_add(struct gv_symptoms *symptoms, const struct gv_report_part *report);

/** Set the state, the verdict, the summary and the alarms of `overview` from its other fields. */
void gv_alarms_summarize(struct gv_report_memory *memory, struct gv_report_overview *overview,
                         const struct gv_report_surveyed_node_list *nodes,
                         const struct gv_figures *per_second, const struct gv_symptoms *symptoms);

#endif
