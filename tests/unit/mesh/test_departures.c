/*
 * test_departures.c - the records of models that have lost their last worker. The test is the mesh
 * thread, and sets the time.
 */
#include "grapevine/routing/workers/departed_models.h"
#include "mesh/mesh_internal.h"
#include "mesh/sync/departures.h"
#include "support/test_mesh.h"

#include <stdio.h>

#define KEEP_MS 60000

static uint32_t count_records(const struct gv_mesh *mesh)
{
    uint32_t count = 0;
    const struct gv_shared_record *at;
    for (struct gv_slice key = GV_SLICE("");
         (at = gv_gossip_next_shared(mesh->gossip, GV_KIND_DEPARTED_MODEL, key)) != NULL;
         key = at->key) {
        count += !at->deleted;
    }
    return count;
}

/* The number of records once all that is due at `now` was done. */
static uint32_t publish(struct gv_mesh *mesh, struct gv_now now)
{
    for (int i = 0; i < 100; i++) {
        gv_departures_publish(mesh, now);
    }
    return count_records(mesh);
}

static void departures_are_published_up_to_their_limit_and_for_their_time(void)
{
    static struct gv_test_mesh_node node;
    gv_test_mesh_prepare(&node, "a");
    node.config.model_memory_ms = KEEP_MS;
    gv_test_mesh_start(&node);
    gv_loop_stop(node.loop);
    gv_loop_join(node.loop);
    struct gv_departed_models *models = gv_registry_departed_models(node.registry);
    struct gv_now now = gv_mesh_now();
    struct gv_worker worker = gv_test_mesh_worker("http://serves-m:1");
    gv_worker_records_put(node.mesh, &worker);
    gv_departed_models_add(models, GV_POOL_REGULAR, gv_slice_text("m"));
    CU_ASSERT_EQUAL(publish(node.mesh, now), 0);
    for (uint32_t i = 0; i <= GV_DEPARTURES_MAX; i++) {
        char model[32];
        (void)snprintf(model, sizeof model, "model-%u", i);
        gv_departed_models_add(models, GV_POOL_DECODE, gv_slice_text(model));
    }
    CU_ASSERT_EQUAL(publish(node.mesh, now), GV_DEPARTURES_MAX);
    now.wall_ms += KEEP_MS - 1;
    CU_ASSERT_EQUAL(publish(node.mesh, now), GV_DEPARTURES_MAX);
    now.wall_ms += 1;
    CU_ASSERT_EQUAL(publish(node.mesh, now), 1); /* the one that had no room */
    gv_mesh_close(node.mesh);
    gv_loop_free(node.loop);
    gv_load_free(node.load);
    gv_tries_free(node.tries);
    gv_registry_free(node.registry);
}

GV_SUITE("mesh/departures", GV_CASE(departures_are_published_up_to_their_limit_and_for_their_time))
