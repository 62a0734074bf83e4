/*
 * departures.c - see departures.h.
 */
#include "mesh/sync/departures.h"

#include "grapevine/routing/workers/departed_models.h"
#include "mesh/mesh_internal.h"

#include <stdio.h>

#define MODELS_PER_CALL 64 /* each is compared with the models of all workers */

static struct gv_departed_models *models_of(const struct gv_mesh *mesh)
{
    return gv_registry_departed_models(mesh->options.registry);
}

void gv_departures_open(struct gv_mesh *mesh)
{
    gv_departed_models_tick(models_of(mesh), gv_mesh_now().now_ms,
                            mesh->options.config->model_memory_ms);
}

void gv_mesh_on_departed_model(struct gv_mesh *mesh, const struct gv_shared_record *record)
{
    enum gv_pool pool;
    struct gv_slice model;
    if (gv_key_split(record->key, &pool, &model) == GV_OK) {
        gv_departed_models_apply_record(models_of(mesh), pool, model, !record->deleted);
    }
}

/* A name that no record can hold stays unknown to later nodes. */
static bool write_record(struct gv_mesh *mesh, const char *key, bool is_deleted, struct gv_now now)
{
    struct gv_shared_record record = {
        .kind = GV_KIND_DEPARTED_MODEL, .key = gv_slice_text(key), .deleted = is_deleted};
    return gv_gossip_put_shared(mesh->gossip, &record, now) == GV_OK;
}

/* Returns the number of records that stay. */
static uint32_t expire(struct gv_mesh *mesh, uint64_t keep_ms, struct gv_now now)
{
    char key[GV_RECORD_KEY_MAX + 1] = "";
    uint32_t count = 0;
    const struct gv_shared_record *record;
    while ((record = gv_gossip_next_shared(mesh->gossip, GV_KIND_DEPARTED_MODEL,
                                           gv_slice_text(key))) != NULL) {
        (void)gv_slice_copy_text(record->key, key, sizeof key);
        if (!record->deleted &&
            (now.wall_ms < record->version_ms + keep_ms || !write_record(mesh, key, true, now))) {
            count += 1;
        }
    }
    return count;
}

static bool is_named(const struct gv_registry_view *view, enum gv_pool pool, const char *model)
{
    for (const struct gv_worker *at = view->workers; at < view->workers + view->count; at++) {
        if (at->pool == pool && at->model_count > 0 && gv_worker_serves(at, gv_slice_text(model))) {
            return true;
        }
    }
    return false;
}

void gv_departures_publish(struct gv_mesh *mesh, struct gv_now now)
{
    uint64_t keep_ms = gv_departed_models_keep_ms(models_of(mesh));
    if (keep_ms == 0) {
        return; /* this node takes no part, and leaves the records to those that do */
    }
    uint32_t count = expire(mesh, keep_ms, now);
    enum gv_pool pool;
    char model[GV_WORKER_MODEL_MAX];
    for (uint32_t i = 0; i < MODELS_PER_CALL && count < GV_DEPARTURES_MAX &&
                         gv_departed_models_take_new(models_of(mesh), &pool, model);
         i++) {
        char key[GV_RECORD_KEY_MAX + 1];
        (void)snprintf(key, sizeof key, "%s::%s", gv_pool_name(pool), model);
        const struct gv_registry_view *view = gv_registry_acquire(mesh->options.registry);
        count += !is_named(view, pool, model) && write_record(mesh, key, false, now);
        gv_registry_release(mesh->options.registry, view);
    }
}
