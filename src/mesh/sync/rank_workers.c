/* rank_workers.c - see rank_workers.h. */
#include "mesh/sync/rank_workers.h"

#include "mesh/mesh_internal.h"

#include <stdio.h>

static bool exists(const struct gv_mesh *mesh, const char *url)
{
    const struct gv_shared_record *record = gv_gossip_find_worker(mesh->gossip, gv_slice_text(url));
    return record != nullptr && !record->deleted;
}

static bool is_split(const struct gv_mesh *mesh, const char *url)
{
    const struct gv_shared_record *record = gv_gossip_find_worker(mesh->gossip, gv_slice_text(url));
    if (record == nullptr || record->deleted || gv_worker_url_rank(url) < 0) {
        return false;
    }
    const struct gv_worker *listed = gv_listed_workers_find(mesh, url);
    return record->worker->is_split ||
           (!record->worker->by_operator && listed != nullptr && strcmp(listed->url, url) != 0);
}

/* Step `url` from "" through the split workers of `engine`. false: there are no more. */
static bool next_split(const struct gv_mesh *mesh, const char *engine,
                       char url[static GV_WORKER_URL_MAX])
{
    while (gv_worker_records_next(mesh, engine, url) != nullptr) {
        if (is_split(mesh, url)) {
            return true;
        }
    }
    return false;
}

/* The deletion is marked like an operator's, because the nodes that list the engine would refute
 * any other. */
static void delete_others(struct gv_mesh *mesh, const char *engine, struct gv_rank_numbers kept)
{
    char url[GV_WORKER_URL_MAX] = "";
    while (next_split(mesh, engine, url)) {
        if (!gv_rank_numbers_have(kept, (uint32_t)gv_worker_url_rank(url))) {
            gv_worker_records_delete(mesh, url, GV_DELETION_BY_OPERATOR);
        }
    }
}

void gv_rank_workers_split(struct gv_mesh *mesh, const char *url, struct gv_rank_numbers ranks)
{
    char engine[GV_WORKER_URL_MAX];
    (void)gv_slice_copy_text(gv_worker_engine_url(url), engine, sizeof engine);
    bool is_whole = gv_worker_url_rank(url) < 0;
    if (is_whole ? !exists(mesh, url) : !is_split(mesh, url)) {
        return;
    }
    bool is_complete = true;
    for (uint32_t rank = ranks.first; rank < ranks.first + ranks.count && is_complete; rank++) {
        char name[GV_WORKER_URL_MAX];
        int len = snprintf(name, sizeof name, "%s@%u", engine, (unsigned)rank);
        /* The record of the whole engine may describe it anew. */
        bool is_due = (is_whole || !exists(mesh, name)) && !gv_overrides_is_removed(mesh, name);
        is_complete = len > 0 && (size_t)len < sizeof name &&
                      (!is_due || gv_worker_records_copy(mesh, url, name, true));
    }
    if (!is_complete) {
        /* Event: A worker could not be replaced by one for each of its data-parallel ranks, because
         * the cluster has no room for them, or its URL none for a rank. */
        gv_log(GV_LOG_WARN, "worker.unranked", GV_STR("worker", engine));
        return;
    }
    delete_others(mesh, engine, ranks);
    if (is_whole) {
        gv_worker_records_delete(mesh, engine, GV_DELETION_PLAIN);
    }
}

static bool is_ready(const struct gv_registry_view *view, const char *url)
{
    const struct gv_worker *worker = gv_registry_find(view, gv_slice_text(url));
    return worker != nullptr && worker->state == GV_WORKER_READY;
}

/* The ranks keep serving until the engine's own worker is ready. One worker cannot have a drain of
 * single ranks, so an engine stays split until that has ended. */
static void join(struct gv_mesh *mesh, const struct gv_registry_view *view, const char *engine)
{
    char url[GV_WORKER_URL_MAX] = "";
    char first[GV_WORKER_URL_MAX] = "";
    bool has_ready_rank = false;
    while (next_split(mesh, engine, url)) {
        if (gv_overrides_has(mesh, GV_KIND_DRAIN, gv_slice_text(url))) {
            return;
        }
        has_ready_rank = has_ready_rank || is_ready(view, url);
        if (first[0] == '\0') {
            memcpy(first, url, sizeof first);
        }
    }
    if (first[0] == '\0') {
        return;
    }
    if (!exists(mesh, engine)) {
        /* Event: No node has --dp-aware any more, so the data-parallel ranks of an engine become
         * one worker again. */
        gv_log(GV_LOG_INFO, "worker.ranks_joined", GV_STR("worker", engine));
        (void)gv_worker_records_copy(mesh, first, engine, false); /* or else the next call does */
    } else if (!has_ready_rank || is_ready(view, engine)) {
        delete_others(mesh, engine, (struct gv_rank_numbers){.count = 0});
    }
}

void gv_rank_workers_join(struct gv_mesh *mesh)
{
    const struct gv_registry_view *view = gv_registry_acquire(mesh->options.registry);
    for (uint32_t i = 0; i < view->count; i++) {
        const struct gv_worker *worker = &view->workers[i];
        bool is_first_rank =
            worker->engine != worker->index &&
            (i == 0 || worker[-1].engine != worker->engine || worker[-1].index == worker->engine);
        if (is_first_rank) {
            char engine[GV_WORKER_URL_MAX];
            (void)gv_slice_copy_text(gv_worker_engine_url(worker->url), engine, sizeof engine);
            join(mesh, view, engine);
        }
    }
    gv_registry_release(mesh->options.registry, view);
}
