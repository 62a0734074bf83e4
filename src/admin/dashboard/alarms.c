/* alarms.c - see alarms.h. */
#include "admin/dashboard/alarms.h"

#include "admin/json_input.h"

#include <string.h>

enum alarm_level {
    CRITICAL = 0,
    WARNING,
    NOTICE,
    LEVEL_COUNT
};
static const char *const level_names[LEVEL_COUNT] = {"critical", "warning", "notice"};

/* Alarms of the same kind are one alarm with a count, so that an outage stays readable. */
struct findings {
    json_t *by_kind[LEVEL_COUNT]; /* owned objects */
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

/* `text` is moved. */
static void add_alarm(struct findings *findings, enum alarm_level level, const char *kind,
                      json_t *text)
{
    json_t *count = json_object_get(json_object_get(findings->by_kind[level], kind), "count");
    if (count != NULL) {
        json_integer_set(count, json_integer_value(count) + 1);
        json_decref(text);
        return;
    }
    json_object_set_new(
        findings->by_kind[level], kind,
        json_pack("{s:s, s:o, s:i}", "level", level_names[level], "text", text, "count", 1));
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
        add_alarm(findings, WARNING, gv_json_input_member_text(node, "state"),
                  describe_state("Node", name, node));
    }
    if (gv_json_input_member_text(node, "no_report")[0] != '\0') {
        add_alarm(findings, NOTICE, "report",
                  json_sprintf("The figures lack the traffic of %s: %s", name,
                               gv_json_input_member_text(node, "no_report")));
    }
    if (strcmp(gv_json_input_member_text(node, "version"),
               gv_json_input_member_text(first, "version")) != 0) {
        add_alarm(findings, NOTICE, "version",
                  json_sprintf("Node %s has version %s, but %s has %s", name,
                               gv_json_input_member_text(node, "version"),
                               gv_json_input_member_text(first, "name"),
                               gv_json_input_member_text(first, "version")));
    }
    json_array_foreach(json_object_get(node, "alarms"), at, alarm)
    {
        enum alarm_level level = CRITICAL;
        while (level < NOTICE &&
               strcmp(level_names[level], gv_json_input_member_text(alarm, "level")) != 0) {
            level++;
        }
        add_alarm(findings, level, gv_json_input_member_text(alarm, "text"),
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
            add_alarm(findings, WARNING, "worker",
                      describe_state("Worker", gv_json_input_member_text(worker, "url"), worker));
        }
    }
    if (serving_count == 0 && gv_json_input_member_text(group, "model")[0] != '\0') {
        add_alarm(findings, faulty_count > 0 ? CRITICAL : NOTICE, "model",
                  json_sprintf("No %s worker of the model %s is ready",
                               gv_json_input_member_text(group, "pool"),
                               gv_json_input_member_text(group, "model")));
    }
}

static void judge_share(struct findings *findings, enum alarm_level level, const char *what,
                        double part, double requests)
{
    if (requests > 0 && part >= GV_ALARMS_FAILED_SHARE * requests) {
        add_alarm(findings, level, what,
                  json_sprintf("%.0f%% of requests %s", 100 * part / requests, what));
    }
}

/* Each model has an alarm of its own, since each has its own remedy. */
static bool warn_of_saturation(struct findings *findings, const json_t *groups)
{
    bool is_saturated = false;
    for (size_t i = 0; i < json_array_size(groups); i++) {
        const json_t *found = json_object_get(json_array_get(groups, i), "saturation");
        if (found != NULL) {
            is_saturated = true;
            json_object_set_new(findings->by_kind[WARNING], gv_json_input_member_text(found, "key"),
                                json_pack("{s:s, s:s, s:s, s:i}", "level", level_names[WARNING],
                                          "kind", "saturation", "text",
                                          gv_json_input_member_text(found, "text"), "count", 1));
        }
    }
    return is_saturated;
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
    for (size_t level = 0; level < LEVEL_COUNT; level++) {
        const char *kind;
        json_t *alarm;
        json_object_foreach(findings->by_kind[level], kind, alarm)
        {
            json_array_append(alarms, alarm);
        }
        json_decref(findings->by_kind[level]);
    }
    return alarms;
}

void gv_alarms_summarize(json_t *overview, const struct gv_figures *per_second)
{
    struct findings findings = {.by_kind = {json_object(), json_object(), json_object()}};
    const json_t *nodes = json_object_get(overview, "nodes");
    const json_t *groups = json_object_get(overview, "groups");
    const double *of = per_second->of;
    judge_share(&findings, WARNING, "fail with a 5xx status", of[GV_FIGURE_FAILED],
                of[GV_FIGURE_REQUESTS]);
    judge_share(&findings, NOTICE, "exceed a limit (429)", of[GV_FIGURE_LIMITED],
                of[GV_FIGURE_REQUESTS]);
    for (size_t i = 0; i < json_array_size(groups); i++) {
        judge_group(&findings, json_array_get(groups, i));
    }
    for (size_t i = 0; i < json_array_size(nodes); i++) {
        judge_node(&findings, json_array_get(nodes, i), json_array_get(nodes, 0));
    }
    if (findings.worker_count == 0) {
        add_alarm(&findings, CRITICAL, "worker",
                  json_string("There are no workers; add one with: vinectl workers add URL"));
    }
    bool is_degraded =
        json_object_size(findings.by_kind[CRITICAL]) + json_object_size(findings.by_kind[WARNING]) >
        0;
    const char *state = findings.ready_node_count == 0 ? "down"
                        : is_degraded                  ? "degraded"
                                                       : "healthy";
    json_object_set_new(overview, "state", json_string(state));
    /* After the state: probes that read it must not fail because the cluster is busy. */
    json_object_set_new(overview, "saturated", json_boolean(warn_of_saturation(&findings, groups)));
    json_object_set_new(overview, "summary", summary_of(&findings));
    json_object_set_new(overview, "alarms", take_alarms(&findings));
}
