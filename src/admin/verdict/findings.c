/* findings.c - see findings.h. */
#include "admin/verdict/findings.h"

#include <ctype.h>
#include <string.h>

const char *gv_severity_name(enum gv_severity severity)
{
    static const char *const names[GV_SEVERITY_COUNT] = {"critical", "warning", "notice"};
    return names[severity];
}

enum gv_severity gv_severity_of(const json_t *finding)
{
    enum gv_severity severity = GV_SEVERITY_CRITICAL;
    while (severity < GV_SEVERITY_NOTICE &&
           strcmp(gv_severity_name(severity), gv_json_input_member_text(finding, "level")) != 0) {
        severity++;
    }
    return severity;
}

json_t *gv_findings_sentence(const char *clause, const char *more)
{
    if (clause[0] == '\0') {
        return json_string(more);
    }
    return json_sprintf("%c%s%s%s%s", toupper((unsigned char)clause[0]), clause + 1,
                        clause[strlen(clause) - 1] == '.' ? "" : ".", more[0] != '\0' ? " " : "",
                        more);
}

/* All in one line, for events and for readers that know only "text". */
static json_t *whole_text(const json_t *json)
{
    const char *title = gv_json_input_member_text(json, "title");
    const char *evidence = gv_json_input_member_text(json, "evidence");
    const char *culprit = gv_json_input_member_text(json, "culprit");
    if (evidence[0] == '\0') {
        return json_string(title);
    }
    return json_sprintf("%s. %s %s%s%s", title, evidence, culprit, culprit[0] != '\0' ? " " : "",
                        gv_json_input_member_text(json, "remedy"));
}

void gv_findings_add(json_t *findings, struct gv_finding finding)
{
    const char *subject = json_string_value(finding.subject);
    json_t *present = json_object_get(findings, subject);
    json_t *json = json_pack("{s:s, s:s, s:o, s:o*, s:o*, s:o*, s:i}", "level",
                             gv_severity_name(finding.severity), "kind", finding.kind, "title",
                             finding.title, "evidence", finding.evidence, "culprit",
                             finding.culprit, "remedy", finding.remedy, "count", 1);
    if (present != NULL) {
        gv_tally_count(present, "count", 1);
    } else {
        json_object_set_new(json, "text", whole_text(json));
        json_object_set(findings, subject, json);
    }
    json_decref(json);
    json_decref(finding.subject);
}

static json_t *copy_text(const json_t *json, const char *name)
{
    json_t *text = json_object_get(json, name);
    return json_is_string(text) ? json_incref(text) : NULL;
}

void gv_findings_merge(json_t *findings, json_t *reported)
{
    const char *subject;
    json_t *json;
    json_object_foreach(reported, subject, json)
    {
        if (json_object_get(findings, subject) == NULL &&
            json_object_size(findings) < GV_TALLY_MEMBERS_MAX) {
            gv_findings_add(findings,
                            (struct gv_finding){.severity = gv_severity_of(json),
                                                .kind = gv_json_input_member_text(json, "kind"),
                                                .subject = json_string(subject),
                                                .title = copy_text(json, "title"),
                                                .evidence = copy_text(json, "evidence"),
                                                .culprit = copy_text(json, "culprit"),
                                                .remedy = copy_text(json, "remedy")});
        }
    }
}
