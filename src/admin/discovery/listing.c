/*
 * listing.c - see listing.h.
 */
#include "admin/discovery/listing.h"

#include "grapevine/mesh/mesh.h"

#include <stdio.h>
#include <stdlib.h>

static int compare_prefix(const void *prefix, const void *worker)
{
    return strncmp(prefix, ((const struct gv_worker *)worker)->url, strlen(prefix));
}

const struct gv_worker *gv_listing_find(const struct gv_registry_view *view, const char *url)
{
    const struct gv_worker *worker = gv_registry_find(view, gv_slice_text(url));
    if ((worker == NULL || gv_mesh_is_removed(worker)) && view->count > 0) {
        char ranks[GV_WORKER_URL_MAX + 1];
        (void)snprintf(ranks, sizeof ranks, "%s@", url);
        worker = bsearch(ranks, view->workers, view->count, sizeof *worker, compare_prefix);
    }
    return worker == NULL || gv_mesh_is_removed(worker) ? NULL : worker;
}

bool gv_listing_has(const json_t *workers, const struct gv_worker *worker)
{
    struct gv_slice engine = gv_worker_engine_url(worker->url);
    return json_object_get(workers, worker->url) != NULL ||
           json_object_getn(workers, (const char *)engine.data, engine.len) != NULL;
}
