/* rank_sync.c - see rank_sync.h. */
#include "mesh/mesh_internal.h"
#include "mesh/sync/rank_workers.h"

/* A node that joins is a member a moment before its records arrive. */
#define RECORDS_LATE_MS 5000u
#define JOIN_PAUSE_MS   1000u /* between two searches for split workers */

static void set_node(struct gv_map *nodes, const char *node, bool is_member)
{
    if (is_member) {
        enum gv_err ignored = gv_map_put(nodes, gv_slice_text(node), nodes);
        (void)ignored; /* Without memory, this node neither routes to ranks nor joins them. */
    } else {
        (void)gv_map_take(nodes, gv_slice_text(node));
    }
}

static bool has_node(const struct gv_map *nodes, const char *node)
{
    return gv_map_find(nodes, gv_slice_text(node)) != NULL;
}

void gv_mesh_on_rank_routing(struct gv_mesh *mesh, const char *node,
                             const struct gv_node_record *record)
{
    const Mesh__RankRouting *value = record->rank_routing;
    set_node(&mesh->rank_sync.routing_nodes, node, value->is_on);
    set_node(&mesh->rank_sync.whole_nodes, node, value->is_on || value->keeps_engines_whole);
}

static void publish_options(struct gv_mesh *mesh, struct gv_now now)
{
    const struct gv_rank_sync *sync = &mesh->rank_sync;
    Mesh__RankRouting value = MESH__RANK_ROUTING__INIT;
    value.is_on = gv_config_routes_to_ranks(mesh->options.config);
    value.keeps_engines_whole = !mesh->options.config->dp_aware;
    if (value.is_on != has_node(&sync->routing_nodes, mesh->node) ||
        value.keeps_engines_whole != has_node(&sync->whole_nodes, mesh->node)) {
        struct gv_node_record record = {
            .kind = GV_KIND_RANK_ROUTING, .key = gv_slice_text(""), .rank_routing = &value};
        gv_gossip_put_own(mesh->gossip, &record, now);
        gv_mesh_on_rank_routing(mesh, mesh->node, &record);
    }
}

/* A member without an address is an observer, which routes nothing. */
static bool has_all_members(const struct gv_mesh *mesh, const struct gv_map *nodes)
{
    const struct gv_mesh_view *view = gv_view_last(mesh);
    for (uint32_t i = 0; i < view->member_count; i++) {
        const struct gv_member *member = &view->members[i];
        if (member->status <= GV_MEMBER_SUSPECT && member->gossip_addr.family != 0 &&
            !has_node(nodes, member->name)) {
            return false;
        }
    }
    return true;
}

void gv_rank_sync_follow(struct gv_mesh *mesh, struct gv_now now)
{
    struct gv_rank_sync *sync = &mesh->rank_sync;
    if (mesh->enabled) {
        publish_options(mesh, now);
    }
    if (now.now_ms >= sync->joins_at_ms && mesh->options.config != NULL &&
        !mesh->options.config->dp_aware &&
        (!mesh->enabled || (mesh->synced && has_all_members(mesh, &sync->whole_nodes)))) {
        sync->joins_at_ms = now.now_ms + JOIN_PAUSE_MS;
        gv_rank_workers_join(mesh);
    }
    bool is_lacking = mesh->enabled && !has_all_members(mesh, &sync->routing_nodes);
    if (!is_lacking || sync->lacking_since_ms == 0) {
        sync->lacking_since_ms = is_lacking ? now.now_ms : 0;
    }
    gv_mutex_lock(&sync->lock);
    sync->is_vetoed = is_lacking && now.now_ms >= sync->lacking_since_ms + RECORDS_LATE_MS;
    gv_mutex_unlock(&sync->lock);
}

bool gv_mesh_routes_to_ranks(struct gv_mesh *mesh)
{
    gv_mutex_lock(&mesh->rank_sync.lock);
    bool is_vetoed = mesh->rank_sync.is_vetoed;
    gv_mutex_unlock(&mesh->rank_sync.lock);
    return !is_vetoed;
}

void gv_rank_sync_init(struct gv_mesh *mesh)
{
    const uint64_t secret[2] = {mesh->boot_id, ~mesh->boot_id};
    gv_mutex_init(&mesh->rank_sync.lock);
    /* Gossip limits the number of members. */
    gv_map_init(&mesh->rank_sync.routing_nodes, GV_MEM_GOSSIP, SIZE_MAX, secret);
    gv_map_init(&mesh->rank_sync.whole_nodes, GV_MEM_GOSSIP, SIZE_MAX, secret);
}

void gv_rank_sync_deinit(struct gv_mesh *mesh)
{
    gv_mutex_deinit(&mesh->rank_sync.lock);
    gv_map_deinit(&mesh->rank_sync.routing_nodes);
    gv_map_deinit(&mesh->rank_sync.whole_nodes);
}
