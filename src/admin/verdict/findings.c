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
            gv_findings_add(findings, (struct gv_finding){.severity = gv_severity_of(json),
                                                          .subject = json_string(subject),
                                                          .title = copy_text(json, "title"),
                                                          .evidence = copy_text(json, "evidence"),
                                                          .culprit = copy_text(json, "culprit"),
                                                          .remedy = copy_text(json, "remedy")});
            /* A newer node may know more kinds. */
            json_object_set_new(json_object_get(findings, subject), "kind",
                                json_string(gv_json_text(json, "kind")));
        }
    }
}
