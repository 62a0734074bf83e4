/* membership.c - the findings about a node that lacks its cluster, or a part; see observers.h. */
#include "admin/observers/observers.h"

#include "admin/api/link_state.h"

static const char OTHER_RELEASE[] = "version of the mesh protocol";

/* What differs, if a peer was reached but could not be joined; else NULL. */
static const char *find_difference(const struct gv_mesh_view *view)
{
    const struct gv_mesh_counters *counters = &view->mesh;
    return !view->alarms[GV_ALARM_PEERS_REFUSED] ? NULL
           : counters->refused_cluster > 0       ? "--cluster-id"
           : counters->refused_block > 0         ? "--block-bytes"
           : counters->refused_key > 0           ? "--mesh-keyring"
           : counters->refused_clock > 0         ? "time on the clock"
           : counters->refused_protocol > 0      ? OTHER_RELEASE
                                                 : NULL;
}

static const char *describe_cause(struct gv_report_memory *memory, const char *difference,
                                  const struct gv_link_failure *error)
{
    static const char loss[] =
        "It serves requests, but shares no caches, loads or limits with other nodes.";
    char addr[GV_ADDR_TEXT_BYTES];
    if (difference != NULL) {
        return gv_report_print(memory, "A peer has another %s. %s", difference, loss);
    }
    return error != NULL ? gv_report_print(memory, "No node responds at its seeds (%s: %s). %s",
                                           gv_addr_format(&error->addr, addr), error->text, loss)
                         : gv_report_print(memory, "No node responds at its seeds. %s", loss);
}

static const char *advise(struct gv_report_memory *memory, const struct gv_mesh_view *view,
                          const char *difference, const struct gv_link_failure *error)
{
    if (difference == OTHER_RELEASE) {
        return "Upgrade older nodes to " GV_OLDEST_PEER " first; the log event "
               "mesh.refused names them.";
    }
    if (difference != NULL) {
        return gv_report_print(memory,
                               "Give all nodes the same %s; the log event mesh.refused has both "
                               "values. %s",
                               difference,
                               view->mesh.refused_clock > 0 ? "No restart is needed."
                                                            : "Then restart this node.");
    }
    if (view->bound.family == 4 &&
        (view->advertised.family == 6 || (error != NULL && error->addr.family == 6))) {
        return "Its seeds are IPv6 addresses, but it listens only on IPv4. Restart all "
               "nodes with --host ::.";
    }
    return "Check that a seed is the --mesh-port of a running node, open for TCP and "
           "UDP. If this is the first node, start the others.";
}

void gv_findings_of_mesh(struct gv_findings *findings, const struct gv_config *config,
                         const struct gv_mesh_view *view)
{
    if (!view->alarms[GV_ALARM_ALONE]) {
        return;
    }
    const char *difference = find_difference(view);
    const struct gv_link_failure *error = gv_link_state_join_failure(view);
    const char *title = gv_report_print(
        findings->memory, "Node %s is alone: it has not joined its cluster", view->node);
    struct gv_report_named_count_list seeds = {};
    for (size_t i = 0; i < config->seeds.count; i++) {
        gv_tally_count(findings->memory, &seeds, config->seeds.items[i], 1);
    }
    gv_findings_add(
        findings,
        (struct gv_finding){.severity = GV_SEVERITY_WARNING,
                            .id = GV_FINDING_ALONE,
                            .title = title,
                            .evidence = describe_cause(findings->memory, difference, error),
                            .culprit =
                                config->seeds.count > 0
                                    ? gv_report_print(findings->memory, "Its --seeds are %s.",
                                                      gv_tally_leaders(findings->memory, &seeds, 0))
                                    : "Its seeds come from service discovery.",
                            .remedy = advise(findings->memory, view, difference, error)});
}

static bool has_foreign_load(const struct gv_proxy_shared *shared, uint64_t now_ms)
{
    const struct gv_registry_view *view = gv_registry_acquire(shared->registry);
    uint64_t stale_ms = shared->config->load_monitor_interval_ms * GV_LOAD_STALE_INTERVALS;
    double foreign = 0;
    double all = 0;
    for (uint32_t i = 0; i < view->count; i++) {
        struct gv_load_report report;
        if (gv_load_heard(shared->load, view->workers[i].index, &report) &&
            now_ms < report.at_ms + stale_ms) {
            foreign += report.foreign;
            all += (double)report.running + report.waiting;
        }
    }
    gv_registry_release(shared->registry, view);
    /* A single request may be a probe, however idle the engines are. */
    return foreign > 1 && foreign > GV_LOAD_FOREIGN_SHARE * all;
}

void gv_findings_of_partition(struct gv_findings *findings, const struct gv_proxy_shared *shared,
                              const struct gv_mesh_view *view, uint64_t now_ms)
{
    struct gv_report_observation_list seen = {};
    for (uint32_t i = 0; i < view->member_count; i++) {
        const struct gv_member *member = &view->members[i];
        if (member->status == GV_MEMBER_DEAD && !member->is_forgotten) {
            gv_observe(findings->memory, &seen, GV_FINDING_LIKELY_PARTITION, member->name, "");
        }
    }
    if (seen.count > 0 && has_foreign_load(shared, now_ms)) {
        gv_findings_add_observed(findings, GV_FINDING_LIKELY_PARTITION, "Node", &seen);
    }
}
