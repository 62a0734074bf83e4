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
static const char *whole_text(struct gv_report_memory *memory, const struct gv_finding *finding)
{
    const char *culprit = gv_or_empty(finding->culprit);
    if (gv_text_is(finding->evidence, "")) {
        return finding->title;
    }
    return gv_report_print(memory, "%s. %s %s%s%s", finding->title, finding->evidence, culprit,
                           culprit[0] != '\0' ? " " : "", gv_or_empty(finding->remedy));
}

void gv_findings_add(struct gv_findings *findings, struct gv_finding finding)
{
    const char *subject = finding.subject != nullptr ? finding.subject : finding.title;
    struct gv_report_named_finding *present = GV_REPORT_FIND(findings->list, subject, subject);
    if (present != nullptr) {
        present->finding.count += 1;
        return;
    }
    const struct gv_report_named_finding added = {subject,
                                                  {.level = gv_severity_name(finding.severity),
                                                   .kind = gv_catalogue[finding.id].kind,
                                                   .title = finding.title,
                                                   .evidence = finding.evidence,
                                                   .culprit = finding.culprit,
                                                   .remedy = finding.remedy,
                                                   .count = 1,
                                                   .text = whole_text(findings->memory, &finding),
                                                   .since_ms = finding.since_ms}};
    GV_REPORT_APPEND(findings->memory, &findings->list, &added);
}

static bool is_more_severe(const void *first, const void *second)
{
    return gv_severity_of(first) < gv_severity_of(second);
}

void gv_findings_insert(struct gv_report_memory *memory, struct gv_report_finding_list *list,
                        const struct gv_report_finding *finding)
{
    GV_REPORT_INSERT(memory, list, finding, is_more_severe, SIZE_MAX);
}

struct gv_report_finding_list gv_findings_by_severity(const struct gv_findings *findings)
{
    struct gv_report_finding_list list = {};
    GV_EACH (named, findings->list) {
        gv_findings_insert(findings->memory, &list, &named->finding);
    }
    return list;
}

struct gv_report_observation gv_observation(struct gv_report_memory *memory, enum gv_finding_id id,
                                            const char *subject, const char *detail)
{
    const struct gv_wording *row = &gv_catalogue[id];
    return (struct gv_report_observation){.level = row->impact == GV_IMPACT_NOTE      ? "note"
                                                   : row->impact == GV_IMPACT_UNTRIED ? "untried"
                                                                                      : "finding",
                                          .check = row->check,
                                          .problem = gv_report_print(memory, "%s.", row->title),
                                          .lost = row->consequence,
                                          .remedy = row->remedy,
                                          .flag = row->option[0] != '\0' ? row->option : nullptr,
                                          .subject = gv_report_string(memory, subject),
                                          .detail = gv_report_string(memory, detail)};
}

void gv_observe(struct gv_report_memory *memory, struct gv_report_observation_list *list,
                enum gv_finding_id id, const char *subject, const char *detail)
{
    const struct gv_report_observation seen = gv_observation(memory, id, subject, detail);
    GV_REPORT_APPEND(memory, list, &seen);
}

void gv_findings_add_observed(struct gv_findings *findings, enum gv_finding_id id, const char *noun,
                              const struct gv_report_observation_list *seen)
{
    struct gv_report_memory *memory = findings->memory;
    const struct gv_wording *row = &gv_catalogue[id];
    struct gv_report_line_list places = {};
    GV_EACH (one, *seen) {
        GV_REPORT_APPEND(memory, &findings->observations, one);
        gv_report_add_line(memory, &places,
                           gv_report_print(memory, "%s%s%s", one->subject,
                                           one->detail[0] != '\0' ? " " : "", one->detail));
    }
    if (seen->count == 0) {
        return;
    }
    const char *flag = seen->items[0].flag;
    const char *hint =
        strcmp(row->kind, "engine_flag") == 0 ? " `vinectl doctor` checks all flags." : "";
    struct gv_finding finding = {
        .severity = gv_catalogue_severity(id),
        .id = id,
        .subject = flag != nullptr ? gv_report_print(memory, "%s (%s)", row->title, flag) : nullptr,
        .title = row->title,
        .evidence = row->consequence,
        .culprit = gv_report_print(memory, "%s%s %s.", noun, places.count > 1 ? "s" : "",
                                   gv_report_join(memory, &places, SHOWN_MAX)),
        .remedy = gv_report_print(memory, "%s%s", seen->items[0].remedy, hint)};
    gv_findings_add(findings, finding);
}
