/*
 * departures.c - see departures.h.
 */
#include "mesh/sync/departures.h"

#include "grapevine/routing/workers/departed_models.h"
#include "mesh/mesh_internal.h"

#include <stdio.h>

#define PREFIX          "departed:"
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

bool gv_departures_receive(struct gv_mesh *mesh, const struct gv_gossip_worker *record)
{
    if (record->pool != GV_GOSSIP_OVERRIDE_POOL || !gv_slice_starts_with(record->url, PREFIX)) {
        return false;
    }
    enum gv_pool pool;
    struct gv_slice model;
    struct gv_slice key =
        gv_slice_of(record->url.data + strlen(PREFIX), record->url.len - strlen(PREFIX));
    if (gv_key_split(key, &pool, &model) == GV_OK) {
        gv_departed_models_apply_record(models_of(mesh), pool, model, !record->deleted);
    }
    return true;
}

/* A name that no record can hold stays unknown to later nodes. */
static bool write_record(struct gv_mesh *mesh, const char *url, bool is_deleted, struct gv_now now)
{
    struct gv_gossip_worker record = {.url = gv_slice_text(url),
                                      .deleted = is_deleted,
                                      .pool = GV_GOSSIP_OVERRIDE_POOL,
                                      .bootstrap_port = -1};
    return gv_gossip_put_worker(mesh->gossip, &record, now) == GV_OK;
}

/* Returns the number of records that stay. */
static uint32_t expire(struct gv_mesh *mesh, uint64_t keep_ms, struct gv_now now)
{
    char url[GV_WORKER_URL_MAX] = PREFIX;
    uint32_t count = 0;
    const struct gv_gossip_worker *record;
    while ((record = gv_gossip_next_worker(mesh->gossip, gv_slice_text(url))) != NULL &&
           gv_slice_starts_with(record->url, PREFIX)) {
        (void)gv_slice_copy_text(record->url, url, sizeof url);
        if (!record->deleted &&
            (now.wall_ms < record->version_ms + keep_ms || !write_record(mesh, url, true, now))) {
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
        char url[GV_WORKER_URL_MAX];
        (void)snprintf(url, sizeof url, PREFIX "%s::%s", gv_pool_name(pool), model);
        const struct gv_registry_view *view = gv_registry_acquire(mesh->options.registry);
        count += !is_named(view, pool, model) && write_record(mesh, url, false, now);
        gv_registry_release(mesh->options.registry, view);
    }
}
