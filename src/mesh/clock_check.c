/*
 * clock_check.c - compares the clock of this node with those of the members, once a second.
 *
 * Operations are stamped with wall-clock time, and a node refuses stamps that are too far ahead of
 * its own clock. So a wrong clock is logged, and its node uses the cluster's time instead. While
 * the clock of this node was ahead it made stamps that the others have refused; when it is right
 * again, these operations get new stamps, and anti-entropy brings them to the others.
 */
#include "grapevine/gossip/cluster_time.h"
#include "grapevine/net/wall_clock.h"
#include "mesh/mesh_internal.h"

#define INTERVAL_MS 1000

bool gv_member_clock_is_off(const struct gv_member *member)
{
    return member->knows_clock && member->status <= GV_MEMBER_SUSPECT &&
           (member->clock_offset_ms >= GV_CLOCK_OFF_MS ||
            member->clock_offset_ms <= -GV_CLOCK_OFF_MS);
}

/* Log whose clock differs from ours, once a minute for each member. */
static void warn_of_clocks(struct gv_mesh *mesh, bool is_right)
{
    const struct gv_mesh_view *view = gv_view_last(mesh);
    uint64_t wall_ms = gv_clock_system_ms();
    for (uint32_t i = 0; i < view->member_count; i++) {
        const struct gv_member *member = &view->members[i];
        bool is_concerned = gv_member_clock_is_off(member) || member->refused > 0;
        if (is_concerned && gv_mesh_may_log(mesh, "mesh.clocks_differ", member->name)) {
            /* Event: The clock of another node is off by half a minute or more, or its operations
             * were refused for their time. Synchronise the clocks; `most_agree_with_us` shows which
             * one is wrong. */
            gv_log(GV_LOG_WARN, "mesh.clocks_differ", GV_STR("member", member->name),
                   GV_INT("offset_ms", member->clock_offset_ms),
                   GV_UINT("its_wall_ms", wall_ms + (uint64_t)member->clock_offset_ms),
                   GV_UINT("our_wall_ms", wall_ms), GV_FLAG("most_agree_with_us", is_right),
                   GV_UINT("operations_missing", member->refused),
                   GV_UINT("refused_stamps", gv_gossip_counters(mesh->gossip)->refused_stamps));
        }
    }
}

void gv_clock_follow_cluster(struct gv_mesh *mesh)
{
    uint64_t max_ms = mesh->options.config->max_clock_correction_ms;
    int64_t base_us = 0;
    if (!mesh->enabled || max_ms == 0 || !gv_clock_read_base(&base_us)) {
        return;
    }
    uint64_t now_us = gv_clock_us();
    struct gv_now system = {.now_ms = now_us / 1000,
                            .wall_ms = (now_us + (uint64_t)base_us) / 1000};
    int64_t correction_ms = gv_gossip_vote_on_time(mesh->gossip, system, max_ms);
    gv_clock_set_base(base_us + correction_ms * 1000);
    if (correction_ms == mesh->clock_correction_ms) {
        return;
    }
    mesh->clock_correction_ms = correction_ms;
    (void)gv_tries_correct_clock(mesh->options.tries, gv_clock_wall_ms());
    /* Event: This node's clock differs from the cluster's, so the node adds `correction_ms` to it.
     * With 0 it uses its own clock again. Synchronise the clocks. */
    gv_log(GV_LOG_WARN, "mesh.clock_compensated", GV_INT("correction_ms", correction_ms));
}

void gv_clock_check(struct gv_mesh *mesh)
{
    uint64_t now_ms = gv_mesh_now().now_ms;
    if (now_ms - mesh->clock_checked_at_ms < INTERVAL_MS) {
        return;
    }
    mesh->clock_checked_at_ms = now_ms;
    bool is_right = gv_gossip_clock_is_right(mesh->gossip);
    warn_of_clocks(mesh, is_right && mesh->clock_correction_ms == 0);
    if (is_right && gv_tries_correct_clock(mesh->options.tries, gv_clock_wall_ms())) {
        /* Event: This node's clock was ahead and is right again. The times of its cached prefixes
         * were corrected. */
        gv_log(GV_LOG_WARN, "mesh.clock_corrected",
               GV_STR("meaning", "this clock was ahead; what it stamped is stamped now"));
        gv_gossip_compare(mesh->gossip, gv_mesh_now());
        gv_mesh_settle(mesh);
    }
}
