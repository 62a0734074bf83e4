/* alarms.c - see alarms.h. */
#include "admin/dashboard/alarms.h"

#include "admin/verdict/findings.h"

void gv_symptoms_init(struct gv_symptoms *symptoms)
{
    *symptoms = (struct gv_symptoms){
        .causes = json_object(), .waits = json_object(), .findings = json_object()};
}

void gv_symptoms_deinit(struct gv_symptoms *symptoms)
{
    json_decref(symptoms->findings);
    json_decref(symptoms->waits);
    json_decref(symptoms->causes);
}

void gv_symptoms_add(struct gv_symptoms *symptoms, const json_t *report)
{
    gv_findings_add_failures(symptoms->causes, report);
    gv_tally_add(symptoms->waits, json_object_get(report, "waits"));
    gv_findings_merge(symptoms->findings, json_object_get(report, "findings"));
    symptoms->request_count +=
        gv_figures_decode(json_object_get(report, "counts")).of[GV_FIGURE_REQUESTS];
}

void gv_alarms_summarize(json_t *overview, const struct gv_figures *per_second,
                         const struct gv_symptoms *symptoms)
{
    const double *of = per_second->of;
    double failed_share =
        of[GV_FIGURE_REQUESTS] > 0 ? of[GV_FIGURE_FAILED] / of[GV_FIGURE_REQUESTS] : 0;
    json_t *findings = json_object();
    struct gv_judge judge;
    bool is_failing =
        gv_findings_of_failures(findings, symptoms->causes, symptoms->request_count, failed_share);
    gv_judge_workers(findings, json_object_get(overview, "groups"));
    gv_judge_init(&judge, findings, json_object_get(overview, "nodes"));
    gv_findings_of_waits(judge.findings, overview, symptoms->waits);
    gv_findings_of_targets(judge.findings, json_object_get(overview, "attainment"));
    /* What an engine lacks comes before the misses that follow from it. */
    gv_findings_merge(judge.findings, symptoms->findings);
    gv_findings_of_prefill(judge.findings, json_object_get(overview, "prefill"));
    json_object_set_new(overview, "failing", json_boolean(is_failing));
    gv_judge_conclude(&judge, failed_share >= GV_FINDINGS_FAILED_SHARE, overview);
    gv_judge_deinit(&judge);
}
