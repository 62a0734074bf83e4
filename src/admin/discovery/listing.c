/*
 * listing.c - see listing.h.
 */
#include "admin/discovery/listing.h"

#include "grapevine/mesh/mesh.h"
#include "grapevine/routing/workers/loopback.h"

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
    if (worker == NULL || gv_mesh_is_removed(worker)) {
        worker = gv_registry_find_local(view, url);
    }
    return worker == NULL || gv_mesh_is_removed(worker) ? NULL : worker;
}

/* Shorten `url` to that of its engine if only that is a key. */
static bool find_key(const json_t *workers, char url[GV_WORKER_URL_MAX])
{
    if (json_object_get(workers, url) == NULL) {
        url[gv_worker_engine_url(url).len] = '\0';
    }
    return json_object_get(workers, url) != NULL;
}

bool gv_listing_find_key(const json_t *workers, const struct gv_worker *worker,
                         char url[GV_WORKER_URL_MAX])
{
    (void)gv_slice_copy_text(gv_slice_text(worker->url), url, GV_WORKER_URL_MAX);
    return find_key(workers, url) ||
           (worker->is_local && gv_worker_loopback_url(worker, url) && find_key(workers, url));
}

bool gv_listing_has(const json_t *workers, const struct gv_worker *worker)
{
    char url[GV_WORKER_URL_MAX];
    return gv_listing_find_key(workers, worker, url);
}
