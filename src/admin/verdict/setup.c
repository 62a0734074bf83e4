/* setup.c - the findings about how workers are found and connected; see findings.h. */
#include "admin/verdict/findings.h"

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

static void add_collected(json_t *findings, const char *noun, json_t *seen[GV_FINDING_COUNT])
{
    for (enum gv_finding_id id = 0; id < GV_FINDING_COUNT; id++) {
        gv_findings_add_observed(findings, id, noun, seen[id]);
        json_decref(seen[id]);
        seen[id] = NULL;
    }
}

void gv_findings_of_setup(json_t *findings, const struct gv_admin_parts *parts,
                          const struct gv_registry_view *view)
{
    json_t *seen[GV_FINDING_COUNT] = {NULL};
    gv_discovery_diagnose(parts->discovery, collect, seen);
    add_collected(findings, "Source", seen);
    gv_findings_diagnose_pairs(parts->shared, view, collect, seen);
    gv_findings_diagnose_ports(parts->shared, view, collect, seen);
    gv_findings_diagnose_ranks(parts->shared, view, collect, seen);
    add_collected(findings, "Worker", seen);
}
