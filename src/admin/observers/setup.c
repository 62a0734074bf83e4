/* setup.c - the findings about how workers are found and connected; see observers.h. */
#include "admin/observers/observers.h"

struct collection {
    struct gv_report_memory *memory;
    struct gv_report_observation_list seen[GV_FINDING_COUNT];
};

static void collect(void *owner, enum gv_finding_id problem, const char *source, const char *why)
{
    struct collection *collection = owner;
    gv_observe(collection->memory, &collection->seen[problem], problem, source,
               gv_report_print(collection->memory, "(%s)", why));
}

static void add_collected(struct gv_findings *findings, const char *noun,
                          struct collection *collection)
{
    for (enum gv_finding_id id = 0; id < GV_FINDING_COUNT; id++) {
        gv_findings_add_observed(findings, id, noun, &collection->seen[id]);
        collection->seen[id].count = 0;
    }
}

void gv_findings_of_setup(struct gv_findings *findings, const struct gv_admin_parts *parts,
                          const struct gv_registry_view *view)
{
    struct collection collection = {.memory = findings->memory};
    gv_discovery_diagnose(parts->discovery, collect, &collection);
    add_collected(findings, "Source", &collection);
    gv_findings_diagnose_pairs(parts->shared, view, collect, &collection);
    gv_findings_diagnose_ports(parts->shared, view, collect, &collection);
    gv_findings_diagnose_ranks(parts->shared, view, collect, &collection);
    add_collected(findings, "Worker", &collection);
}
