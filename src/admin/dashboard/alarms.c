/* alarms.c - see alarms.h. */
#include "admin/dashboard/alarms.h"

#include "admin/verdict/findings.h"

void gv_symptoms_init(struct gv_symptoms *symptoms, struct gv_report_memory *memory)
{
    *symptoms = (struct gv_symptoms){
        .causes = json_object(), .waits = json_object(), .findings = {.memory = memory}};
}

void gv_symptoms_deinit(struct gv_symptoms *symptoms)
{
    json_decref(symptoms->waits);
    json_decref(symptoms->causes);
}

void gv_symptoms_add(struct gv_symptoms *symptoms, const struct gv_report_part *report)
{
    gv_findings_add_failures(symptoms->causes, report->causes, report->node);
    gv_tally_add(symptoms->waits, report->waits);
    gv_findings_merge(&symptoms->findings, &report->findings);
    symptoms->request_count += gv_figures_decode(report->counts).of[GV_FIGURE_REQUESTS];
}

void gv_alarms_summarize(struct gv_report_memory *memory, struct gv_report_overview *overview,
                         const struct gv_report_surveyed_node_list *nodes,
                         const struct gv_figures *per_second, const struct gv_symptoms *symptoms)
{
    const double *of = per_second->of;
    double failed_share =
        of[GV_FIGURE_REQUESTS] > 0 ? of[GV_FIGURE_FAILED] / of[GV_FIGURE_REQUESTS] : 0;
    struct gv_findings findings = {.memory = memory};
    overview->failing =
        gv_findings_of_failures(&findings, symptoms->causes, symptoms->request_count, failed_share);
    gv_judge_workers(&findings, &overview->groups);
    (void)gv_judge_nodes(&findings, nodes);
    gv_findings_of_waits(&findings, overview, symptoms->waits);
    gv_findings_of_targets(&findings, &overview->attainment);
    /* What an engine lacks comes before the misses that follow from it. */
    gv_findings_merge(&findings, &symptoms->findings.list);
    gv_findings_of_prefill(&findings, &overview->prefill);
    gv_judge_conclude(&findings, failed_share >= GV_FINDINGS_FAILED_SHARE, overview);
}
