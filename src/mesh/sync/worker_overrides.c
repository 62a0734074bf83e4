/*
 * worker_overrides.c - what an operator has decided about a worker: it is drained, or it stays
 * removed although a configuration names it.
 *
 * The nodes that list a worker may write its record anew, so these decisions
 * cannot be part of it. Each is a record of its own, a Drain or a Removal, and holds until that
 * record is deleted.
 *
 * No node knows all configurations. So an override is a lease: nodes for which it has an effect
 * renew it, and any node deletes one that was not renewed.
 */
#include "mesh/mesh_internal.h"

#include <stdio.h>
#include <string.h>

#define RENEW_MS (GV_OVERRIDE_LEASE_MS / 7)

static const struct gv_shared_record *find_override(const struct gv_mesh *mesh,
                                                    enum gv_record_kind kind, struct gv_slice url)
{
    return mesh->gossip != NULL ? gv_gossip_find_shared(mesh->gossip, kind, url) : NULL;
}

void gv_mesh_on_drain(struct gv_mesh *mesh, const struct gv_shared_record *record)
{
    gv_saved_workers_touch(mesh);
    if (!gv_slice_is(record->origin, mesh->node)) {
        mesh->drain_heard_at_ms = gv_mesh_now().now_ms;
    }
    if (gv_worker_records_add_again(mesh, record->key)) {
        /* Event worker.undrained: The drain of a worker was lifted, and it gets requests again.
         * Event worker.drained: An operator has drained a worker: it finishes its requests and gets
         * no new ones. */
        gv_log(GV_LOG_INFO, record->deleted ? "worker.undrained" : "worker.drained",
               GV_BYTES("worker", record->key), GV_BYTES("origin", record->origin));
    }
}

void gv_mesh_on_removal(struct gv_mesh *mesh, const struct gv_shared_record *record)
{
    (void)record;
    gv_saved_workers_touch(mesh);
    mesh->listed_workers.has_new_removal = true;
}

bool gv_overrides_has(const struct gv_mesh *mesh, enum gv_record_kind kind, struct gv_slice url)
{
    const struct gv_shared_record *record = find_override(mesh, kind, url);
    return record != NULL && !record->deleted;
}

bool gv_overrides_is_removed(const struct gv_mesh *mesh, const char *url)
{
    return gv_overrides_has(mesh, GV_KIND_REMOVAL, gv_slice_text(url)) ||
           gv_overrides_has(mesh, GV_KIND_REMOVAL, gv_worker_engine_url(url));
}

bool gv_overrides_keeps_out(const struct gv_mesh *mesh, const char *url)
{
    bool is_removed = gv_overrides_is_removed(mesh, url);
    if (is_removed) {
        /* Event: This node lists a worker that an operator has removed. `vinectl workers add`
         * brings it back. */
        gv_log(GV_LOG_WARN, "worker.stays_removed", GV_STR("worker", url),
               GV_STR("advice", "an operator has removed it: take it out of the configuration, or "
                                "bring it back with `vinectl workers add`"));
    }
    return is_removed;
}

/* `url` may point into a record of the table. */
static void write_override(struct gv_mesh *mesh, enum gv_record_kind kind, struct gv_slice url,
                           bool is_set, struct gv_now now)
{
    struct gv_shared_record record = {.kind = kind, .key = url, .deleted = !is_set};
    enum gv_err err = gv_gossip_put_shared(mesh->gossip, &record, now);
    if (err != GV_OK) {
        char key[GV_WORKER_URL_MAX + sizeof "drained:"];
        (void)snprintf(key, sizeof key, "%s:%.*s", kind == GV_KIND_DRAIN ? "drained" : "removed",
                       (int)url.len, (const char *)url.data);
        mesh->counters.apply_refused += 1;
        /* Event: The drain or removal of a worker could not be recorded for the cluster. */
        gv_log(GV_LOG_ERROR, "worker.override_unwritten", GV_STR("override", key), GV_ERR(err));
    }
}

void gv_overrides_set(struct gv_mesh *mesh, enum gv_record_kind kind, struct gv_slice url,
                      bool is_set)
{
    if (gv_overrides_has(mesh, kind, url) != is_set) {
        write_override(mesh, kind, url, is_set, gv_mesh_now());
    }
}

void gv_overrides_order_drain(struct gv_mesh *mesh, const char *url, bool drains,
                              struct gv_now accepted)
{
    struct gv_slice key = gv_slice_text(url);
    const struct gv_shared_record *known = find_override(mesh, GV_KIND_DRAIN, key);
    /* A record that was here before the order is older, even if its writer's clock is ahead. */
    if (known != NULL && known->version_ms > accepted.wall_ms &&
        !gv_slice_is(known->origin, mesh->node) && mesh->drain_heard_at_ms > accepted.now_ms) {
        return;
    }
    if (!drains && known != NULL && !known->deleted) {
        /* No health check would have noticed a restart of its engine. */
        gv_worker_records_forget(mesh, url);
    }
    struct gv_now stamp = gv_mesh_now();
    stamp.wall_ms = accepted.wall_ms;
    write_override(mesh, GV_KIND_DRAIN, key, drains, stamp);
}

void gv_overrides_readmit(struct gv_mesh *mesh, const char *url)
{
    char ranks[GV_WORKER_URL_MAX + 1], at[GV_WORKER_URL_MAX + 1];
    const struct gv_shared_record *record;
    (void)snprintf(ranks, sizeof ranks, "%s@", url);
    memcpy(at, ranks, sizeof at);
    gv_overrides_set(mesh, GV_KIND_REMOVAL, gv_slice_text(url), false);
    while ((record = gv_gossip_next_shared(mesh->gossip, GV_KIND_REMOVAL, gv_slice_text(at))) !=
               NULL &&
           gv_slice_starts_with(record->key, ranks)) {
        (void)gv_slice_copy_text(record->key, at, sizeof at);
        gv_overrides_set(mesh, GV_KIND_REMOVAL, gv_slice_text(at), false);
    }
}

static bool has_effect(const struct gv_mesh *mesh, enum gv_record_kind kind, const char *url)
{
    const struct gv_shared_record *worker = gv_gossip_find_worker(mesh->gossip, gv_slice_text(url));
    bool exists = worker != NULL && !worker->deleted;
    return kind == GV_KIND_DRAIN ? exists : !exists && gv_listed_workers_is_configured(mesh, url);
}

static void renew(struct gv_mesh *mesh, enum gv_record_kind kind, struct gv_now now,
                  bool may_expire)
{
    char url[GV_WORKER_URL_MAX] = "";
    const struct gv_shared_record *record;
    while ((record = gv_gossip_next_shared(mesh->gossip, kind, gv_slice_text(url))) != NULL) {
        (void)gv_slice_copy_text(record->key, url, sizeof url);
        bool is_due = !record->deleted && now.wall_ms >= record->version_ms + RENEW_MS;
        bool is_over = may_expire && now.wall_ms >= record->version_ms + GV_OVERRIDE_LEASE_MS;
        if (is_due && has_effect(mesh, kind, url)) {
            write_override(mesh, kind, gv_slice_text(url), true, now);
        } else if (is_due && is_over) {
            write_override(mesh, kind, gv_slice_text(url), false, now);
        }
    }
}

void gv_overrides_renew(struct gv_mesh *mesh, struct gv_now now, bool may_expire)
{
    renew(mesh, GV_KIND_DRAIN, now, may_expire);
    renew(mesh, GV_KIND_REMOVAL, now, may_expire);
}
