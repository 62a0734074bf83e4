/* catalogue.c - see catalogue.h. */
#include "grapevine/diagnosis/catalogue.h"

#define SHOWN_MAX 4 /* subjects of a finding */

const struct gv_wording gv_catalogue[GV_FINDING_COUNT] = {
#define X(id, impact, ...) {GV_IMPACT_##impact, __VA_ARGS__},
#include "grapevine/diagnosis/catalogue.def"
#undef X
};

enum gv_severity gv_catalogue_severity(enum gv_finding_id id)
{
    enum gv_impact impact = gv_catalogue[id].impact;
    return impact == GV_IMPACT_OUTAGE    ? GV_SEVERITY_CRITICAL
           : impact <= GV_IMPACT_WARNING ? GV_SEVERITY_WARNING
                                         : GV_SEVERITY_NOTICE;
}

const char *gv_severity_name(enum gv_severity severity)
{
    static const char *const names[GV_SEVERITY_COUNT] = {"critical", "warning", "notice"};
    return names[severity];
}

enum gv_severity gv_severity_named(const char *level)
{
    enum gv_severity severity = GV_SEVERITY_CRITICAL;
    while (severity < GV_SEVERITY_NOTICE && strcmp(gv_severity_name(severity), level) != 0) {
        severity++;
    }
    return severity;
}

/* All in one line, for events. */
static json_t *whole_text(const struct gv_report_finding *finding)
{
    const char *culprit = gv_or_empty(finding->culprit);
    if (gv_or_empty(finding->evidence)[0] == '\0') {
        return json_string(finding->title);
    }
    return json_sprintf("%s. %s %s%s%s", finding->title, finding->evidence, culprit,
                        culprit[0] != '\0' ? " " : "", gv_or_empty(finding->remedy));
}

void gv_findings_add(json_t *findings, struct gv_finding finding)
{
    const char *subject = json_string_value(finding.subject);
    json_t *present = json_object_get(findings, subject);
    struct gv_report_finding added = {.level = gv_severity_name(finding.severity),
                                      .kind = gv_catalogue[finding.id].kind,
                                      .title = json_string_value(finding.title),
                                      .evidence = json_string_value(finding.evidence),
                                      .culprit = json_string_value(finding.culprit),
                                      .remedy = json_string_value(finding.remedy),
                                      .count = 1,
                                      .since_ms = finding.since_ms};
    if (present != NULL) {
        json_t *count = json_object_get(present, GV_REPORT_NAME(finding, count));
        json_integer_set(count, json_integer_value(count) + 1);
    } else if (added.title != nullptr) {
        json_t *text = whole_text(&added);
        added.text = json_string_value(text);
        json_object_set_new(findings, subject, GV_REPORT_ENCODE(nullptr, finding, &added));
        json_decref(text);
    }
    json_t *moved[] = {finding.subject, finding.title, finding.evidence, finding.culprit,
                       finding.remedy};
    for (size_t i = 0; i < sizeof moved / sizeof moved[0]; i++) {
        json_decref(moved[i]);
    }
}

struct gv_report_named_finding_list gv_findings_report(struct gv_report_memory *memory,
                                                       json_t *findings)
{
    json_t *json = json_pack("{s:O?}", GV_REPORT_NAME(part, findings), findings);
    return GV_REPORT_DECODE(memory, part, gv_report_keep(memory, json)).findings;
}

/* One name that is not UTF-8 must not make an observation disappear. */
static json_t *string_of(const char *text)
{
    json_t *json = json_string(text);
    return json != NULL ? json : json_string("(not UTF-8)");
}

json_t *gv_observation_new(enum gv_finding_id id, const char *subject, const char *detail)
{
    const struct gv_wording *row = &gv_catalogue[id];
    const char *level = row->impact == GV_IMPACT_NOTE      ? "note"
                        : row->impact == GV_IMPACT_UNTRIED ? "untried"
                                                           : "finding";
    return json_pack("{s:s, s:s, s:s+, s:s, s:s, s:s?, s:o, s:o}", "level", level, "check",
                     row->check, "problem", row->title, ".", "lost", row->consequence, "remedy",
                     row->remedy, "flag", row->option[0] != '\0' ? row->option : NULL, "subject",
                     string_of(subject), "detail", string_of(detail));
}

void gv_findings_add_observed(json_t *findings, enum gv_finding_id id, const char *noun,
                              const json_t *observations)
{
    const struct gv_wording *row = &gv_catalogue[id];
    const json_t *first = json_array_get(observations, 0);
    if (first == NULL) {
        return;
    }
    json_t *places = json_array();
    for (size_t i = 0; i < json_array_size(observations); i++) {
        const json_t *seen = json_array_get(observations, i);
        const char *detail = gv_json_text(seen, "detail");
        json_array_append_new(places, json_sprintf("%s%s%s", gv_json_text(seen, "subject"),
                                                   detail[0] != '\0' ? " " : "", detail));
    }
    const char *flag = gv_json_text(first, "flag");
    const char *hint =
        strcmp(row->kind, "engine_flag") == 0 ? " `vinectl doctor` checks all flags." : "";
    struct gv_finding finding = {
        .severity = gv_catalogue_severity(id),
        .id = id,
        .subject =
            flag[0] != '\0' ? json_sprintf("%s (%s)", row->title, flag) : json_string(row->title),
        .title = json_string(row->title),
        .evidence = json_string(row->consequence),
        .culprit = json_sprintf("%s%s %s.", noun, json_array_size(places) > 1 ? "s" : "",
                                gv_json_join(places, SHOWN_MAX).text),
        .remedy = json_sprintf("%s%s", gv_json_text(first, "remedy"), hint)};
    gv_findings_add(findings, finding);
    json_decref(places);
}
