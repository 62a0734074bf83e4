/* membership.c - the finding about a node without its cluster; see findings.h. */
#include "admin/verdict/findings.h"

#include "grapevine/mesh/view.h"

/* What differs, if a peer was reached but could not be joined; else NULL. */
static const char *find_difference(const struct gv_mesh_view *view)
{
    const struct gv_mesh_counters *counters = &view->mesh;
    return !view->alarms[GV_ALARM_PEERS_REFUSED] ? NULL
           : counters->refused_cluster > 0       ? "--cluster-id"
           : counters->refused_block > 0         ? "--block-bytes"
           : counters->refused_key > 0           ? "--mesh-keyring"
           : counters->refused_protocol > 0      ? "version of the mesh protocol"
                                                 : NULL;
}

void gv_findings_of_mesh(json_t *findings, const struct gv_config *config,
                         const struct gv_mesh_view *view)
{
    if (!view->alarms[GV_ALARM_ALONE]) {
        return;
    }
    const char *difference = find_difference(view);
    json_t *title = json_sprintf("Node %s is alone: it has not joined its cluster", view->node);
    json_t *seeds = json_object();
    for (size_t i = 0; i < config->seeds.count; i++) {
        gv_tally_count(seeds, config->seeds.items[i], 1);
    }
    gv_findings_add(
        findings,
        (struct gv_finding){
            .severity = GV_SEVERITY_WARNING,
            .id = GV_FINDING_ALONE,
            .subject = json_incref(title),
            .title = title,
            .evidence = json_sprintf(
                "%s%s. It serves requests, but shares no caches, loads or limits with other nodes.",
                difference != NULL ? "A peer has another " : "No node answers at its seeds",
                difference != NULL ? difference : ""),
            .culprit = config->seeds.count > 0
                           ? json_sprintf("Its --seeds are %s.", gv_tally_leaders(seeds, 0).text)
                           : json_string("Its seeds come from service discovery."),
            .remedy = difference != NULL
                          ? json_sprintf("Give all nodes the same %s; the log event mesh.refused "
                                         "has both values.",
                                         difference)
                          : json_string("Check that a seed is the --mesh-port of a running node, "
                                        "open for TCP and UDP. If this is the first node, start "
                                        "the others.")});
    json_decref(seeds);
}
