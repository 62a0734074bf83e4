/* findings.c - see findings.h. */
#include "admin/verdict/findings.h"

#include <ctype.h>
#include <string.h>

json_t *gv_findings_sentence(const char *clause, const char *more)
{
    if (clause[0] == '\0') {
        return json_string(more);
    }
    return json_sprintf("%c%s%s%s%s", toupper((unsigned char)clause[0]), clause + 1,
                        clause[strlen(clause) - 1] == '.' ? "" : ".", more[0] != '\0' ? " " : "",
                        more);
}

void gv_findings_merge(json_t *findings, const struct gv_report_named_finding_list *reported)
{
    GV_EACH (named, *reported) {
        const struct gv_report_finding *finding = &named->finding;
        if (finding->title[0] != '\0' && json_object_get(findings, named->subject) == NULL &&
            json_object_size(findings) < GV_TALLY_MEMBERS_MAX) {
            gv_findings_add(findings,
                            (struct gv_finding){.severity = gv_severity_of(finding),
                                                .subject = json_string(named->subject),
                                                .title = json_string(finding->title),
                                                .evidence = json_string(finding->evidence),
                                                .culprit = json_string(finding->culprit),
                                                .remedy = json_string(finding->remedy)});
            /* A newer node may know more kinds. */
            json_object_set_new(json_object_get(findings, named->subject),
                                GV_REPORT_NAME(finding, kind), json_string(finding->kind));
        }
    }
}
