/*
 * metrics.c - the mesh as metrics: the families gv_mesh_*, copied ten times a second from the
 * counters of the engine and of mesh/.
 */
#include "grapevine/base/metric.h"
#include "mesh/mesh_internal.h"

/* One family for each counter: gv_mesh_<name>_total. */
#define COUNTER_FAMILY(field, text)                                                                \
    GV_METRIC(field##_counter, COUNTER, "gv_mesh_" #field "_total", (text),                        \
              .shown = GV_SHOWN_WITH_MESH, GV_METRIC_SLOTS(1));
GV_GOSSIP_COUNTER_LIST(COUNTER_FAMILY)
GV_MESH_COUNTER_LIST(COUNTER_FAMILY)

GV_METRIC(members_family, GAUGE, "gv_mesh_members", "nodes of the cluster by status",
          .labels = {"status"}, .shown = GV_SHOWN_WITH_MESH);
GV_METRIC(sessions_family, GAUGE, "gv_mesh_sessions", "sessions open now",
          .shown = GV_SHOWN_WITH_MESH, .remark = "A session is a TCP connection to another node.");
GV_METRIC(queue_family, GAUGE, "gv_mesh_queue_bytes",
          "bytes of all sessions that the kernel has not taken yet", .shown = GV_SHOWN_WITH_MESH);
GV_METRIC(synced_family, GAUGE, "gv_mesh_synced",
          "1 once this node has synchronised its state with the other nodes",
          .shown = GV_SHOWN_WITH_MESH);

static void set(const struct gv_metric_family *family, uint64_t value)
{
    gv_metric_set(gv_metric_get(family, NULL), (double)value);
}

static void set_counter(const struct gv_metric_family *family, uint64_t value)
{
    gv_metric_set(GV_CELL_AT(*family, 0, NULL), (double)value);
}

void gv_mesh_metrics_refresh(struct gv_mesh *mesh)
{
    const struct gv_mesh_view *now = gv_view_last(mesh);
#define SET_GOSSIP(field, text) set_counter(&field##_counter, now->gossip.field);
#define SET_OWN(field, text)    set_counter(&field##_counter, now->mesh.field);
    GV_GOSSIP_COUNTER_LIST(SET_GOSSIP)
    GV_MESH_COUNTER_LIST(SET_OWN)
    for (unsigned i = 0; i < GV_MEMBER_STATUS_COUNT; i++) {
        gv_metric_set(GV_CELL(members_family, gv_member_status_name((enum gv_member_status)i)),
                      now->status_count[i]);
    }
    set(&sessions_family, now->session_count);
    set(&queue_family, mesh->links == NULL ? 0 : gv_links_queued(mesh->links));
    set(&synced_family, now->synced ? 1 : 0);
}
