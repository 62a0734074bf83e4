/*
 * worker_actions.c - what an operator asks of a worker, as changes to its record and its overrides.
 */
#include "grapevine/routing/workers/labels.h"
#include "mesh/mesh_internal.h"

static bool is_from_flags(const struct gv_shared_record *record)
{
    struct gv_worker worker;
    (void)gv_slice_copy_text(gv_slice_text(record->worker->labels), worker.labels,
                             sizeof worker.labels);
    return !record->deleted && !record->worker->by_operator && !gv_worker_is_discovered(&worker);
}

/* Delete the worker, or all ranks of the engine. The override goes first, so that no node takes the
 * worker for one that it has to add again. */
static void remove_with_ranks(struct gv_mesh *mesh, const char *url)
{
    char at[GV_WORKER_URL_MAX] = "";
    const struct gv_shared_record *record;
    bool is_configured = gv_listed_workers_is_configured(mesh, url);
    while ((record = gv_worker_records_next(mesh, url, at)) != NULL) {
        /* A rank would return when its engine is next split. */
        is_configured |=
            is_from_flags(record) || (record->worker->is_split && strcmp(at, url) == 0);
    }
    if (is_configured) {
        gv_overrides_set(mesh, GV_KIND_REMOVAL, gv_slice_text(url), true);
    }
    at[0] = '\0';
    while (gv_worker_records_next(mesh, url, at) != NULL) {
        gv_worker_records_delete(mesh, at, GV_DELETION_BY_OPERATOR);
    }
    struct gv_slice engine = gv_worker_engine_url(url);
    if (is_configured && gv_gossip_find_engine(mesh->gossip, engine) == NULL) {
        gv_overrides_set(mesh, GV_KIND_REMOVAL, engine, true); /* that was its last rank */
    }
}

void gv_worker_actions_do(struct gv_mesh *mesh, const char *url, enum gv_worker_action action,
                          struct gv_now accepted)
{
    const struct gv_shared_record *record = gv_gossip_find_worker(mesh->gossip, gv_slice_text(url));
    switch (action) {
    case GV_ACTION_DRAIN:
        gv_overrides_order_drain(mesh, url, record != NULL && !record->deleted, accepted);
        break;
    case GV_ACTION_UNDRAIN:
        gv_overrides_order_drain(mesh, url, false, accepted);
        break;
    case GV_ACTION_REMOVE:
        remove_with_ranks(mesh, url);
        break;
    case GV_ACTION_READMIT:
        gv_overrides_readmit(mesh, url);
        gv_loopback_workers_readmit(mesh, url);
        break;
    }
}

void gv_worker_actions_enforce_removal(struct gv_mesh *mesh, const char *url)
{
    char at[GV_WORKER_URL_MAX] = "";
    const struct gv_shared_record *record;
    while ((record = gv_worker_records_next(mesh, url, at)) != NULL) {
        if (!record->deleted && gv_overrides_is_removed(mesh, at) && is_from_flags(record)) {
            gv_worker_records_delete(mesh, at, GV_DELETION_BY_OPERATOR);
        }
    }
}
