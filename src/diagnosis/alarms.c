/* alarms.c - gathers the findings of an overview, and has the judge conclude; see traffic.h. */
#include "grapevine/diagnosis/traffic.h"

void gv_alarms_summarize(struct gv_report_memory *memory, struct gv_report_overview *overview,
                         const struct gv_report_surveyed_node_list *nodes,
                         const struct gv_symptoms *symptoms)
{
    struct gv_findings findings = {.memory = memory};
    overview->failing = gv_findings_of_failures(&findings, symptoms);
    gv_judge_workers(&findings, &overview->groups);
    (void)gv_judge_nodes(&findings, nodes);
    gv_judge_departures(&findings, &overview->left_nodes);
    gv_findings_of_waits(&findings, overview, &symptoms->sum.waits);
    gv_findings_of_targets(&findings, &overview->attainment);
    /* What an engine lacks comes before the misses that follow from it. */
    GV_EACH (part, symptoms->parts) {
        gv_findings_merge(&findings, &part->findings);
    }
    gv_findings_of_prefill(&findings, &overview->prefill);
    gv_judge_conclude(&findings, symptoms->failed_share >= GV_FINDINGS_FAILED_SHARE, overview);
}
