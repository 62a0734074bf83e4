/* discovery_problems.c - the findings about service discovery; see findings.h. */
#include "admin/verdict/findings.h"

#include "grapevine/admin/discovery.h"

/* `owner` has an array of observations, or NULL, for each problem of the catalogue. */
static void collect(void *owner, enum gv_finding_id problem, const char *source, const char *why)
{
    json_t **seen = (json_t **)owner + problem;
    json_t *detail = json_sprintf("(%s)", why);
    const char *text = detail != NULL ? json_string_value(detail) : "";
    *seen = *seen != NULL ? *seen : json_array();
    json_array_append_new(*seen, gv_observation_new(problem, source, text));
    json_decref(detail);
}

void gv_findings_of_discovery(json_t *findings, const struct gv_discovery *discovery)
{
    json_t *seen[GV_FINDING_COUNT] = {NULL};
    gv_discovery_diagnose(discovery, collect, seen);
    for (enum gv_finding_id id = 0; id < GV_FINDING_COUNT; id++) {
        gv_findings_add_observed(findings, id, "Source", seen[id]);
        json_decref(seen[id]);
    }
}
