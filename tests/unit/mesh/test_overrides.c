/*
 * test_overrides.c - the leases of drains and removals. The test is the mesh thread, and sets the
 * time.
 */
#include "mesh/mesh_internal.h"
#include "support/test_mesh.h"

static void override_ends_with_its_lease_unless_it_has_an_effect(void)
{
    static struct gv_test_mesh_node node;
    static const char *const needed[] = {"http://drained:1", "http://removed:1"};
    struct gv_slice orphan = gv_slice_text("http://orphan:1");
    gv_test_mesh_prepare(&node, "a");
    gv_test_mesh_start(&node);
    gv_loop_stop(node.loop);
    gv_loop_join(node.loop);
    struct gv_mesh *mesh = node.mesh;
    struct gv_now before = gv_mesh_now();
    for (enum gv_override kind = 0; kind < GV_OVERRIDE_COUNT; kind++) {
        struct gv_worker worker = gv_test_mesh_worker(needed[kind]);
        worker.source = GV_SOURCE_FLAG;
        gv_listed_workers_put(mesh, &worker);
        gv_listed_workers_publish(mesh, 0);
        gv_worker_actions_do(mesh, worker.url,
                             kind == GV_OVERRIDE_DRAINED ? GV_ACTION_DRAIN : GV_ACTION_REMOVE);
        gv_overrides_set(mesh, kind, orphan, true);
    }
    struct gv_now now = gv_mesh_now();
    uint64_t step_ms = GV_OVERRIDE_LEASE_MS - 1 - (now.wall_ms - before.wall_ms);
    for (int week = 1; week <= 3; week++) {
        now.now_ms += step_ms;
        now.wall_ms += step_ms;
        gv_overrides_renew(mesh, now, true);
        for (enum gv_override kind = 0; kind < GV_OVERRIDE_COUNT; kind++) {
            CU_ASSERT_TRUE(gv_overrides_has(mesh, kind, gv_slice_text(needed[kind])));
            CU_ASSERT_EQUAL(gv_overrides_has(mesh, kind, orphan), week == 1);
        }
        CU_ASSERT_EQUAL(
            gv_gossip_find_worker(mesh->gossip, gv_slice_text("removed:http://removed:1"))
                ->version_ms,
            now.wall_ms);
    }
    gv_mesh_close(mesh);
    gv_loop_free(node.loop);
    gv_load_free(node.load);
    gv_tries_free(node.tries);
    gv_registry_free(node.registry);
}

GV_SUITE("mesh/overrides", GV_CASE(override_ends_with_its_lease_unless_it_has_an_effect))
