/* rank_sync.c - see rank_sync.h. */
#include "mesh/mesh_internal.h"

/* A node that joins is a member a moment before its records arrive. */
#define JOIN_MS 5000u

static void set_node(struct gv_rank_sync *sync, const char *node, bool is_on)
{
    if (is_on) {
        enum gv_err ignored = gv_map_put(&sync->nodes, gv_slice_text(node), sync);
        (void)ignored; /* Without memory, this node leaves the choice of ranks to engines. */
    } else {
        (void)gv_map_take(&sync->nodes, gv_slice_text(node));
    }
}

void gv_mesh_on_rank_routing(struct gv_mesh *mesh, const char *node,
                             const struct gv_node_record *record)
{
    set_node(&mesh->rank_sync, node, record->rank_routing->is_on);
}

static bool has_record(const struct gv_rank_sync *sync, const char *node)
{
    return gv_map_find(&sync->nodes, gv_slice_text(node)) != NULL;
}

void gv_rank_sync_follow(struct gv_mesh *mesh, struct gv_now now)
{
    struct gv_rank_sync *sync = &mesh->rank_sync;
    if (gv_config_routes_to_ranks(mesh->options.config) && !has_record(sync, mesh->node)) {
        Mesh__RankRouting value = MESH__RANK_ROUTING__INIT;
        value.is_on = true;
        struct gv_node_record record = {
            .kind = GV_KIND_RANK_ROUTING, .key = gv_slice_text(""), .rank_routing = &value};
        gv_gossip_put_own(mesh->gossip, &record, now);
        set_node(sync, mesh->node, true);
    }
    const struct gv_mesh_view *view = gv_view_last(mesh);
    bool is_lacking = false;
    for (uint32_t i = 0; i < view->member_count && !is_lacking; i++) {
        const struct gv_member *member = &view->members[i];
        is_lacking = member->status <= GV_MEMBER_SUSPECT && member->gossip_addr.family != 0 &&
                     !has_record(sync, member->name);
    }
    if (!is_lacking || sync->lacking_since_ms == 0) {
        sync->lacking_since_ms = is_lacking ? now.now_ms : 0;
    }
    gv_mutex_lock(&sync->lock);
    sync->is_vetoed = is_lacking && now.now_ms >= sync->lacking_since_ms + JOIN_MS;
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
    gv_map_init(&mesh->rank_sync.nodes, GV_MEM_GOSSIP, SIZE_MAX, secret);
}

void gv_rank_sync_deinit(struct gv_mesh *mesh)
{
    gv_mutex_deinit(&mesh->rank_sync.lock);
    gv_map_deinit(&mesh->rank_sync.nodes);
}
