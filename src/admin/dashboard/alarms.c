/* alarms.c - see alarms.h. */
#include "admin/dashboard/alarms.h"

#include "admin/verdict/findings.h"

#include <string.h>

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

struct findings {
    json_t *by_subject; /* owned */
    bool has_fault;
    bool is_saturated;
    size_t node_count;
    size_t ready_node_count;
    size_t worker_count;
    size_t ready_worker_count;
    size_t draining_count;
};

static bool is_in_state(const json_t *json, const char *state)
{
    return strcmp(gv_json_input_member_text(json, "state"), state) == 0;
}

struct topic {
    const char *kind;
    const char *remedy; /* may be NULL */
};

static const struct topic node_state = {
    "node", "Read its log. `vinectl reachability` shows which nodes hear it."};
static const struct topic node_report = {"report", NULL};
static const struct topic node_version = {"version", NULL};
static const struct topic node_alarm = {"node_alarm", NULL};
static const struct topic worker_state = {
    "worker", "Repair it. Until then, `vinectl workers drain URL` keeps requests away from it."};
static const struct topic model_state = {
    "model", "Repair, undrain or add a worker. `vinectl workers` gives the reason for each."};
static const struct topic no_workers = {"worker", NULL};

/* Alarms with the same level, topic and `detail` are one with a count, so that an outage stays
 * readable. `text` is moved. */
static void add_alarm(struct findings *findings, enum gv_severity level, struct topic topic,
                      const char *detail, json_t *text)
{
    findings->has_fault = findings->has_fault || level != GV_SEVERITY_NOTICE;
    gv_findings_add(findings->by_subject,
                    (struct gv_finding){.severity = level,
                                        .kind = topic.kind,
                                        .subject = json_sprintf("%s %s %s", gv_severity_name(level),
                                                                topic.kind, detail),
                                        .title = text,
                                        .remedy = json_string(topic.remedy)});
}

/* "Worker URL is not ready: REASON" */
static json_t *describe_state(const char *noun, const char *name, const json_t *json)
{
    const char *reason = gv_json_input_member_text(json, "reason");
    const char *state = is_in_state(json, "not_ready") ? "not ready"
                        : is_in_state(json, "failed")  ? "not used"
                                                       : gv_json_input_member_text(json, "state");
    return json_sprintf("%s %s is %s%s%s", noun, name, state, reason[0] != '\0' ? ": " : "",
                        reason);
}

static void judge_node(struct findings *findings, const json_t *node, const json_t *first)
{
    const char *name = gv_json_input_member_text(node, "name");
    size_t at;
    json_t *alarm;
    findings->node_count += 1;
    if (is_in_state(node, "ready")) {
        findings->ready_node_count += 1;
    } else {
        add_alarm(findings, GV_SEVERITY_WARNING, node_state,
                  gv_json_input_member_text(node, "state"), describe_state("Node", name, node));
    }
    if (gv_json_input_member_text(node, "no_report")[0] != '\0') {
        add_alarm(findings, GV_SEVERITY_NOTICE, node_report, "",
                  json_sprintf("The figures lack the traffic of %s: %s", name,
                               gv_json_input_member_text(node, "no_report")));
    }
    if (strcmp(gv_json_input_member_text(node, "version"),
               gv_json_input_member_text(first, "version")) != 0) {
        add_alarm(findings, GV_SEVERITY_NOTICE, node_version, "",
                  json_sprintf("Node %s has version %s, but %s has %s", name,
                               gv_json_input_member_text(node, "version"),
                               gv_json_input_member_text(first, "name"),
                               gv_json_input_member_text(first, "version")));
    }
    json_array_foreach(json_object_get(node, "alarms"), at, alarm)
    {
        add_alarm(findings, gv_severity_of(alarm), node_alarm,
                  gv_json_input_member_text(alarm, "text"),
                  json_sprintf("Node %s: %s", name, gv_json_input_member_text(alarm, "text")));
    }
}

static void judge_group(struct findings *findings, const json_t *group)
{
    size_t serving_count = 0;
    size_t faulty_count = 0;
    size_t at;
    json_t *worker;
    json_array_foreach(json_object_get(group, "workers"), at, worker)
    {
        findings->worker_count += 1;
        serving_count += is_in_state(worker, "ready") || is_in_state(worker, "failing");
        if (is_in_state(worker, "ready")) {
            findings->ready_worker_count += 1;
        } else if (is_in_state(worker, "draining")) {
            findings->draining_count += 1; /* an operator wants it so */
        } else {
            faulty_count += 1;
            add_alarm(findings, GV_SEVERITY_WARNING, worker_state, "",
                      describe_state("Worker", gv_json_input_member_text(worker, "url"), worker));
        }
    }
    findings->is_saturated = findings->is_saturated || json_object_get(group, "saturation") != NULL;
    if (serving_count == 0 && gv_json_input_member_text(group, "model")[0] != '\0') {
        add_alarm(findings, faulty_count > 0 ? GV_SEVERITY_CRITICAL : GV_SEVERITY_NOTICE,
                  model_state, "",
                  json_sprintf("No %s worker of the model %s is ready",
                               gv_json_input_member_text(group, "pool"),
                               gv_json_input_member_text(group, "model")));
    }
}

static json_t *summary_of(const struct findings *findings)
{
    char draining[48] = "";
    if (findings->draining_count > 0) {
        (void)snprintf(draining, sizeof draining, ", %zu draining", findings->draining_count);
    }
    return json_sprintf("%zu of %zu nodes and %zu of %zu workers ready%s",
                        findings->ready_node_count, findings->node_count,
                        findings->ready_worker_count, findings->worker_count, draining);
}

/* The most severe first. */
static json_t *take_alarms(struct findings *findings)
{
    json_t *alarms = json_array();
    for (enum gv_severity level = 0; level < GV_SEVERITY_COUNT; level++) {
        const char *subject;
        json_t *alarm;
        json_object_foreach(findings->by_subject, subject, alarm)
        {
            if (gv_severity_of(alarm) == level) {
                json_array_append(alarms, alarm);
            }
        }
    }
    json_decref(findings->by_subject);
    return alarms;
}

static void set_verdict(json_t *overview, struct findings *findings)
{
    json_t *alarms = take_alarms(findings);
    const char *fault = findings->ready_node_count == 0 ? "down"
                        : findings->has_fault           ? "degraded"
                                                        : NULL;
    const char *verdict = fault != NULL            ? fault
                          : findings->is_saturated ? "saturated"
                          : gv_severity_of(json_array_get(alarms, 0)) != GV_SEVERITY_NOTICE
                              ? "warning"
                              : "healthy";
    json_object_set_new(overview, "state", json_string(fault != NULL ? fault : "healthy"));
    json_object_set_new(overview, "verdict", json_string(verdict));
    json_object_set_new(overview, "saturated", json_boolean(findings->is_saturated));
    json_object_set_new(overview, "summary", summary_of(findings));
    json_object_set_new(overview, "alarms", alarms);
}

void gv_alarms_summarize(json_t *overview, const struct gv_figures *per_second,
                         const struct gv_symptoms *symptoms)
{
    const json_t *nodes = json_object_get(overview, "nodes");
    const json_t *groups = json_object_get(overview, "groups");
    const double *of = per_second->of;
    double failed_share =
        of[GV_FIGURE_REQUESTS] > 0 ? of[GV_FIGURE_FAILED] / of[GV_FIGURE_REQUESTS] : 0;
    struct findings findings = {.by_subject = json_object(),
                                .has_fault = failed_share >= GV_FINDINGS_FAILED_SHARE};
    bool is_failing = gv_findings_of_failures(findings.by_subject, symptoms->causes,
                                              symptoms->request_count, failed_share);
    for (size_t i = 0; i < json_array_size(groups); i++) {
        judge_group(&findings, json_array_get(groups, i));
    }
    for (size_t i = 0; i < json_array_size(nodes); i++) {
        judge_node(&findings, json_array_get(nodes, i), json_array_get(nodes, 0));
    }
    if (findings.worker_count == 0) {
        add_alarm(&findings, GV_SEVERITY_CRITICAL, no_workers, "",
                  json_string("There are no workers; add one with: vinectl workers add URL"));
    }
    gv_findings_of_waits(findings.by_subject, overview, symptoms->waits);
    /* What an engine lacks comes before the misses that follow from it. */
    gv_findings_merge(findings.by_subject, symptoms->findings);
    gv_findings_of_prefill(findings.by_subject, json_object_get(overview, "prefill"));
    json_object_set_new(overview, "failing", json_boolean(is_failing));
    set_verdict(overview, &findings);
}
