/* findings.c - what the findings about traffic share; see traffic.h. */
#include "grapevine/diagnosis/traffic.h"

#include <string.h>

const char *gv_findings_sentence(struct gv_report_memory *memory, const char *clause,
                                 const char *more)
{
    if (clause[0] == '\0') {
        return gv_report_string(memory, more);
    }
    bool is_lower = clause[0] >= 'a' && clause[0] <= 'z';
    return gv_report_print(memory, "%c%s%s%s%s", is_lower ? clause[0] - 'a' + 'A' : clause[0],
                           clause + 1, clause[strlen(clause) - 1] == '.' ? "" : ".",
                           more[0] != '\0' ? " " : "", more);
}

void gv_findings_merge(struct gv_findings *findings,
                       const struct gv_report_named_finding_list *reported)
{
    GV_EACH (named, *reported) {
        if (named->finding.title[0] != '\0' && findings->list.count < GV_TALLY_MEMBERS_MAX &&
            GV_REPORT_FIND(findings->list, subject, named->subject) == nullptr) {
            /* A newer node may know more levels. */
            struct gv_report_named_finding added = *named;
            added.finding.level = gv_severity_name(gv_severity_of(&named->finding));
            added.finding.text =
                added.finding.text[0] != '\0' ? added.finding.text : added.finding.title;
            added.finding.count = 1;
            GV_REPORT_APPEND(findings->memory, &findings->list, &added);
        }
    }
}
