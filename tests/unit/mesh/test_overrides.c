/*
 * test_overrides.c - the order and the leases of drains and removals. The test is the mesh thread,
 * and sets the time.
 */
#include "mesh/mesh_internal.h"
#include "support/test_mesh.h"

#define WORKER "http://worker:1"

static struct gv_test_mesh_node node;

static struct gv_mesh *open_mesh(void)
{
    gv_test_mesh_prepare(&node, "a");
    gv_test_mesh_start(&node);
    gv_loop_stop(node.loop);
    gv_loop_join(node.loop);
    return node.mesh;
}

static void close_mesh(void)
{
    gv_mesh_close(node.mesh);
    gv_loop_free(node.loop);
    gv_load_free(node.load);
    gv_tries_free(node.tries);
    gv_registry_free(node.registry);
}

static void override_ends_with_its_lease_unless_it_has_an_effect(void)
{
    static const enum gv_record_kind kinds[] = {GV_KIND_DRAIN, GV_KIND_REMOVAL};
    static const char *const needed[] = {"http://drained:1", "http://removed:1"};
    struct gv_slice orphan = gv_slice_text("http://orphan:1");
    struct gv_mesh *mesh = open_mesh();
    struct gv_now before = gv_mesh_now();
    for (size_t i = 0; i < 2; i++) {
        enum gv_record_kind kind = kinds[i];
        struct gv_worker worker = gv_test_mesh_worker(needed[i]);
        worker.source = GV_SOURCE_FLAG;
        gv_listed_workers_put(mesh, &worker);
        gv_listed_workers_publish(mesh, 0);
        gv_worker_actions_do(mesh, worker.url,
                             kind == GV_KIND_DRAIN ? GV_ACTION_DRAIN : GV_ACTION_REMOVE,
                             gv_mesh_now());
        gv_overrides_set(mesh, kind, orphan, true);
    }
    struct gv_now now = gv_mesh_now();
    uint64_t step_ms = GV_OVERRIDE_LEASE_MS - 1 - (now.wall_ms - before.wall_ms);
    for (int week = 1; week <= 3; week++) {
        now.now_ms += step_ms;
        now.wall_ms += step_ms;
        gv_overrides_renew(mesh, now, true);
        for (size_t i = 0; i < 2; i++) {
            enum gv_record_kind kind = kinds[i];
            CU_ASSERT_TRUE(gv_overrides_has(mesh, kind, gv_slice_text(needed[i])));
            CU_ASSERT_EQUAL(gv_overrides_has(mesh, kind, orphan), week == 1);
        }
        CU_ASSERT_EQUAL(
            gv_gossip_find_shared(mesh->gossip, GV_KIND_REMOVAL, gv_slice_text(needed[1]))
                ->version_ms,
            now.wall_ms);
    }
    close_mesh();
}

static struct gv_mesh *open_mesh_with_worker(void)
{
    struct gv_mesh *mesh = open_mesh();
    struct gv_worker worker = gv_test_mesh_worker(WORKER);
    gv_worker_records_put(mesh, &worker);
    return mesh;
}

static struct gv_now await_later_time(void)
{
    struct gv_now before = gv_mesh_now();
    struct gv_now now = before;
    while (now.now_ms <= before.now_ms || now.wall_ms <= before.wall_ms) {
        now = gv_mesh_now();
    }
    return now;
}

static void hear_undrain(struct gv_mesh *mesh, struct gv_now written)
{
    struct gv_shared_record record = {.kind = GV_KIND_DRAIN,
                                      .key = GV_SLICE(WORKER),
                                      .deleted = true,
                                      .version_ms = written.wall_ms,
                                      .origin = gv_slice_text("b")};
    CU_ASSERT_EQUAL(gv_gossip_restore_shared(mesh->gossip, &record, written), GV_OK);
}

static void drain_that_is_recorded_late_loses_to_a_later_undrain(void)
{
    for (int is_recorded_first = 0; is_recorded_first <= 1; is_recorded_first++) {
        struct gv_mesh *mesh = open_mesh_with_worker();
        CU_ASSERT_EQUAL(gv_mesh_act_on_worker(mesh, WORKER, GV_ACTION_DRAIN), GV_OK);
        struct gv_now undrained = await_later_time();
        (void)await_later_time();
        if (is_recorded_first) {
            gv_commands_handle_all(mesh);
        }
        hear_undrain(mesh, undrained);
        gv_commands_handle_all(mesh);
        CU_ASSERT_FALSE(gv_overrides_has(mesh, GV_KIND_DRAIN, gv_slice_text(WORKER)));
        close_mesh();
    }
}

static void drain_wins_over_a_known_undrain_from_a_clock_that_is_ahead(void)
{
    struct gv_mesh *mesh = open_mesh_with_worker();
    struct gv_now ahead = gv_mesh_now();
    ahead.wall_ms += 30000;
    hear_undrain(mesh, ahead);
    CU_ASSERT_EQUAL(gv_mesh_act_on_worker(mesh, WORKER, GV_ACTION_DRAIN), GV_OK);
    gv_commands_handle_all(mesh);
    CU_ASSERT_TRUE(gv_overrides_has(mesh, GV_KIND_DRAIN, gv_slice_text(WORKER)));
    close_mesh();
}

GV_SUITE("mesh/overrides", GV_CASE(override_ends_with_its_lease_unless_it_has_an_effect),
         GV_CASE(drain_that_is_recorded_late_loses_to_a_later_undrain),
         GV_CASE(drain_wins_over_a_known_undrain_from_a_clock_that_is_ahead))
