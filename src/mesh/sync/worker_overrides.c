/*
 * worker_overrides.c - what an operator has decided about a worker: it is drained, or it stays
 * removed although a configuration names it.
 *
 * The nodes that list a worker may write its record anew, so these decisions
 * cannot be part of it. Each is a record of its own in the same table, "drained:URL" or
 * "removed:URL", and holds until that record is deleted. Its pool does not exist, so nodes of
 * earlier versions pass it on without taking it for a worker.
 *
 * No node knows all configurations. So an override is a lease: nodes for which it has an effect
 * renew it, and any node deletes one that was not renewed.
 */
#include "mesh/mesh_internal.h"

#include <stdio.h>
#include <string.h>

#define RENEW_MS (GV_OVERRIDE_LEASE_MS / 7)

static const char *const prefixes[GV_OVERRIDE_COUNT] = {
    [GV_OVERRIDE_DRAINED] = "drained:",
    [GV_OVERRIDE_REMOVED] = "removed:",
};

/* false: the URL is too long. */
static bool make_key(enum gv_override kind, struct gv_slice url, char key[GV_WORKER_URL_MAX])
{
    return snprintf(key, GV_WORKER_URL_MAX, "%s%.*s", prefixes[kind], (int)url.len,
                    (const char *)url.data) < GV_WORKER_URL_MAX;
}

bool gv_overrides_parse(const struct gv_gossip_worker *record, enum gv_override *kind,
                        struct gv_slice *url)
{
    for (unsigned i = 0; record->pool == GV_GOSSIP_OVERRIDE_POOL && i < GV_OVERRIDE_COUNT; i++) {
        size_t len = strlen(prefixes[i]);
        if (gv_slice_starts_with(record->url, prefixes[i])) {
            *kind = (enum gv_override)i;
            *url = gv_slice_of(record->url.data + len, record->url.len - len);
            return true;
        }
    }
    return false;
}

static const struct gv_gossip_worker *find_override(const struct gv_mesh *mesh,
                                                    enum gv_override kind, struct gv_slice url)
{
    char key[GV_WORKER_URL_MAX];
    if (mesh->gossip == NULL || !make_key(kind, url, key)) {
        return NULL;
    }
    return gv_gossip_find_worker(mesh->gossip, gv_slice_text(key));
}

bool gv_overrides_has(const struct gv_mesh *mesh, enum gv_override kind, struct gv_slice url)
{
    const struct gv_gossip_worker *record = find_override(mesh, kind, url);
    return record != NULL && !record->deleted;
}

bool gv_overrides_is_removed(const struct gv_mesh *mesh, const char *url)
{
    return gv_overrides_has(mesh, GV_OVERRIDE_REMOVED, gv_slice_text(url)) ||
           gv_overrides_has(mesh, GV_OVERRIDE_REMOVED, gv_worker_engine_url(url));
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
static void write_override(struct gv_mesh *mesh, enum gv_override kind, struct gv_slice url,
                           bool is_set, struct gv_now now)
{
    char key[GV_WORKER_URL_MAX];
    enum gv_err err = GV_ETOOBIG;
    if (make_key(kind, url, key)) {
        struct gv_gossip_worker record = {.url = gv_slice_text(key),
                                          .deleted = !is_set,
                                          .pool = GV_GOSSIP_OVERRIDE_POOL,
                                          .bootstrap_port = -1};
        err = gv_gossip_put_worker(mesh->gossip, &record, now);
    }
    if (err != GV_OK) {
        mesh->counters.apply_refused += 1;
        /* Event: The drain or removal of a worker could not be recorded for the cluster. */
        gv_log(GV_LOG_ERROR, "worker.override_unwritten", GV_STR("override", key), GV_ERR(err));
    }
}

void gv_overrides_set(struct gv_mesh *mesh, enum gv_override kind, struct gv_slice url, bool is_set)
{
    if (gv_overrides_has(mesh, kind, url) != is_set) {
        write_override(mesh, kind, url, is_set, gv_mesh_now());
    }
}

void gv_overrides_order_drain(struct gv_mesh *mesh, const char *url, bool drains,
                              struct gv_now accepted)
{
    struct gv_slice key = gv_slice_text(url);
    const struct gv_gossip_worker *known = find_override(mesh, GV_OVERRIDE_DRAINED, key);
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
    write_override(mesh, GV_OVERRIDE_DRAINED, key, drains, stamp);
}

void gv_overrides_readmit(struct gv_mesh *mesh, const char *url)
{
    char ranks[GV_WORKER_URL_MAX + 16];
    (void)snprintf(ranks, sizeof ranks, "%s%s@", prefixes[GV_OVERRIDE_REMOVED], url);
    gv_overrides_set(mesh, GV_OVERRIDE_REMOVED, gv_slice_text(url), false);
    char after[GV_WORKER_URL_MAX];
    const struct gv_gossip_worker *record =
        gv_gossip_next_worker(mesh->gossip, gv_slice_text(ranks));
    while (record != NULL && gv_slice_starts_with(record->url, ranks)) {
        (void)gv_slice_copy_text(record->url, after, sizeof after);
        gv_overrides_set(mesh, GV_OVERRIDE_REMOVED,
                         gv_slice_text(after + strlen(prefixes[GV_OVERRIDE_REMOVED])), false);
        record = gv_gossip_next_worker(mesh->gossip, gv_slice_text(after));
    }
}

static bool has_effect(const struct gv_mesh *mesh, enum gv_override kind, const char *url)
{
    const struct gv_gossip_worker *worker = gv_gossip_find_worker(mesh->gossip, gv_slice_text(url));
    bool exists = worker != NULL && !worker->deleted;
    return kind == GV_OVERRIDE_DRAINED ? exists
                                       : !exists && gv_listed_workers_is_configured(mesh, url);
}

void gv_overrides_renew(struct gv_mesh *mesh, struct gv_now now, bool may_expire)
{
    for (unsigned i = 0; i < GV_OVERRIDE_COUNT; i++) {
        enum gv_override kind = (enum gv_override)i;
        char key[GV_WORKER_URL_MAX];
        const char *url = key + strlen(prefixes[kind]);
        const struct gv_gossip_worker *record =
            gv_gossip_next_worker(mesh->gossip, gv_slice_text(prefixes[kind]));
        while (record != NULL && gv_slice_starts_with(record->url, prefixes[kind])) {
            (void)gv_slice_copy_text(record->url, key, sizeof key);
            bool is_due = !record->deleted && now.wall_ms >= record->version_ms + RENEW_MS;
            bool is_over = may_expire && now.wall_ms >= record->version_ms + GV_OVERRIDE_LEASE_MS;
            if (is_due && has_effect(mesh, kind, url)) {
                write_override(mesh, kind, gv_slice_text(url), true, now);
            } else if (is_due && is_over) {
                write_override(mesh, kind, gv_slice_text(url), false, now);
            }
            record = gv_gossip_next_worker(mesh->gossip, gv_slice_text(key));
        }
    }
}
