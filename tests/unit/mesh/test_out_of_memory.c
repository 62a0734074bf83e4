/*
 * test_out_of_memory.c - whichever allocation fails, the mesh says so or goes on, and leaks
 * nothing. The test is the mesh thread.
 */
#include "grapevine/mesh/model_rules.h"
#include "grapevine/mesh/seeds.h"
#include "mesh/mesh_internal.h"
#include "support/keys.h"
#include "support/test_mesh.h"

#include <stdio.h>

#define WORKER "http://worker:1"

static struct gv_test_mesh_node node;

/* Ends what gv_mem_fail_nth() has begun. false: the allocation that was to fail has not come. */
static bool has_failed(uint64_t nth)
{
    bool is_pending = false;
    for (uint64_t i = 0; i < nth && !is_pending; i++) {
        void *memory = gv_mem_new(GV_MEM_GENERAL, 1);
        is_pending = memory == NULL;
        gv_mem_free(GV_MEM_GENERAL, memory);
    }
    return !is_pending;
}

static void a_mesh_opens_whole_or_not_at_all(void)
{
    static struct gv_test_mesh_node other;
    struct gv_keyring *ring = gv_test_ring(NULL);
    gv_log_set_level(GV_LOG_LEVEL_COUNT);
    gv_test_mesh_prepare(&node, "a");
    gv_test_mesh_open(&node, ring);
    gv_test_mesh_prepare(&other, "b");
    gv_test_mesh_add_seed(&other, &node);
    (void)snprintf(other.state_dir, sizeof other.state_dir, "%s", gv_test_folder());
    struct gv_mesh_options options = node.mesh->options;
    options.config = &other.config;
    options.node = other.name;
    size_t before = gv_mem_used(GV_MEM_GOSSIP);
    uint64_t refused_count = 0;
    for (uint64_t nth = 1, goes_on = 1; goes_on; nth++) {
        struct gv_mesh *mesh = NULL;
        struct gv_loop *loop = NULL;
        CU_ASSERT_EQUAL_FATAL(gv_loop_new("b", &loop), GV_OK);
        gv_mem_fail_nth(nth);
        enum gv_err err = gv_mesh_open(loop, &options, &mesh);
        goes_on = has_failed(nth);
        CU_ASSERT_EQUAL(err, mesh != NULL || !goes_on ? GV_OK : GV_ENOMEM);
        refused_count += err != GV_OK;
        if (mesh != NULL) {
            gv_mesh_leave(mesh, NULL, NULL);
            gv_loop_stop(loop);
            gv_loop_run(loop);
        }
        gv_mesh_close(mesh);
        gv_loop_free(loop);
        CU_ASSERT_EQUAL(gv_mem_used(GV_MEM_GOSSIP), before);
    }
    GV_ASSERT_THAT(refused_count, >, 20);
    gv_test_mesh_kill(&node);
    gv_keyring_free(ring);
}

/* Make each allocation of `work` fail in turn. It must then succeed when it is repeated. */
static void assert_recovers(bool (*work)(void))
{
    size_t before = gv_mem_used(GV_MEM_GOSSIP);
    gv_log_set_level(GV_LOG_LEVEL_COUNT);
    for (uint64_t nth = 1, goes_on = 1; goes_on; nth++) {
        gv_test_mesh_prepare(&node, "a");
        gv_test_mesh_open(&node, NULL);
        gv_mem_fail_nth(nth);
        bool is_done = work();
        goes_on = has_failed(nth);
        CU_ASSERT_TRUE(is_done || (goes_on && work()));
        gv_test_mesh_kill(&node);
        CU_ASSERT_EQUAL(gv_mem_used(GV_MEM_GOSSIP), before);
    }
}

static bool add_a_worker(void)
{
    struct gv_worker worker = gv_test_mesh_worker(WORKER);
    enum gv_err err = gv_mesh_put_worker(node.mesh, &worker);
    gv_commands_handle_all(node.mesh);
    CU_ASSERT_EQUAL(atomic_load(&node.mesh->commands.backlog.bytes), 0);
    return err == GV_OK && gv_test_mesh_has_worker(&node, WORKER);
}

static void a_worker_can_be_added_after_a_failure(void)
{
    assert_recovers(add_a_worker);
}

static bool list_a_worker(void)
{
    struct gv_worker worker = gv_test_mesh_worker(WORKER);
    uint64_t refused = node.mesh->counters.apply_refused;
    gv_listed_workers_put(node.mesh, &worker);
    bool is_listed = gv_listed_workers_find(node.mesh, WORKER) != NULL;
    CU_ASSERT_TRUE(is_listed || node.mesh->counters.apply_refused - refused);
    return is_listed;
}

static void a_worker_that_cannot_be_listed_is_counted(void)
{
    assert_recovers(list_a_worker);
}

static bool hear_reports(void)
{
    Mesh__Load load = MESH__LOAD__INIT;
    Mesh__Health health = MESH__HEALTH__INIT;
    Mesh__RateDemand demand = MESH__RATE_DEMAND__INIT;
    struct gv_mesh *mesh = node.mesh;
    load.requests = 1;
    health.since_ms = 1;
    demand.millirequests_per_second = 1;
    const struct gv_node_record records[] = {
        {.kind = GV_KIND_LOAD, .key = GV_SLICE(WORKER), .load = &load, .packed = GV_SLICE("x")},
        {.kind = GV_KIND_HEALTH, .key = GV_SLICE(WORKER), .health = &health},
        {.kind = GV_KIND_RATE_DEMAND, .key = GV_SLICE("acme"), .rate_demand = &demand}};
    mesh->counters.loads_dropped = 0;
    for (size_t i = 0; i < 3; i++) {
        mesh->store.node_changed(mesh, "b", &records[i]);
    }
    size_t kept = mesh->remote_state.loads.count + gv_mesh_opinions(mesh, NULL, 0) +
                  mesh->tenant_limit_sync.demands.count;
    CU_ASSERT_EQUAL(kept + mesh->counters.loads_dropped, 3);
    return kept == 3;
}

static void a_report_that_cannot_be_stored_is_counted(void)
{
    assert_recovers(hear_reports);
}

static bool set_rules(void)
{
    char *aliases[] = {gv_record_text("r=m")};
    struct gv_config config = {.model_aliases = {aliases, 1}};
    enum gv_err err = gv_mesh_set_option_rules(node.mesh, &config);
    const struct gv_registry_view *view = gv_registry_acquire(node.registry);
    CU_ASSERT_EQUAL(err, gv_names_count(view->names) == 1 ? GV_OK : GV_ENOMEM);
    gv_registry_release(node.registry, view);
    return err == GV_OK;
}

static void rules_come_into_force_or_their_reload_fails(void)
{
    assert_recovers(set_rules);
}

static bool read_state(void)
{
    struct gv_mesh_view view;
    struct gv_addr own = gv_mesh_addr(node.mesh);
    uint8_t digest[16];
    gv_mesh_set_seeds(node.mesh, &own, 1);
    gv_view_refresh(node.mesh);
    if (gv_mesh_view_get(node.mesh, &view) != GV_OK) {
        return false;
    }
    bool has_itself = view.member_count == 1 && strcmp(view.members[0].name, "a") == 0;
    gv_mesh_view_deinit(&view);
    return has_itself && gv_mesh_deep_digest(node.mesh, digest) == GV_OK;
}

static void the_view_can_be_read_after_a_failure(void)
{
    assert_recovers(read_state);
}

GV_SUITE("mesh/out_of_memory", GV_CASE(a_mesh_opens_whole_or_not_at_all),
         GV_CASE(a_worker_can_be_added_after_a_failure),
         GV_CASE(a_worker_that_cannot_be_listed_is_counted),
         GV_CASE(a_report_that_cannot_be_stored_is_counted),
         GV_CASE(rules_come_into_force_or_their_reload_fails),
         GV_CASE(the_view_can_be_read_after_a_failure))
