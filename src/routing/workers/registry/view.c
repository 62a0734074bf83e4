/* view.c - the searches in a view of the registry; see registry.h and view.h. */
#include "routing/workers/registry/view.h"

#include "grapevine/base/array.h"
#include <stdio.h>

static int compare_url(const void *item, const void *key)
{
    const char *there = ((const struct gv_worker *)item)->url;
    const struct gv_slice *url = key;
    int order = strncmp(there, (const char *)url->data, url->len);
    return order != 0 ? order : there[url->len] != '\0';
}

uint32_t gv_view_place_of(const struct gv_registry_view *view, struct gv_slice url, bool *found)
{
    return gv_array_search(view->workers, view->count, sizeof view->workers[0], compare_url, &url,
                           found);
}

/* The workers that are ranks of one engine ("url@3") are neighbours in the view. */
bool gv_view_uses(const struct gv_registry_view *view, const char *url, uint32_t index)
{
    bool found;
    uint32_t place = gv_view_place_of(view, gv_worker_engine_url(url), &found);
    if (found && gv_worker_find_rank(&view->workers[place], index) != NULL) {
        return true;
    }
    (void)gv_view_place_of(view, gv_slice_text(url), &found);
    if (found) {
        return true;
    }
    char rank[GV_WORKER_URL_MAX + 1];
    (void)snprintf(rank, sizeof rank, "%s@", url);
    place = gv_view_place_of(view, gv_slice_text(rank), &found);
    return place < view->count && gv_slice_is(gv_worker_engine_url(view->workers[place].url), url);
}

const struct gv_worker *gv_registry_find(const struct gv_registry_view *view,
                                         struct gv_slice url_or_id)
{
    bool found;
    uint32_t place = gv_view_place_of(view, url_or_id, &found);
    if (found) {
        return &view->workers[place];
    }
    for (uint32_t i = 0; i < view->count; i++) {
        if (gv_slice_is(url_or_id, view->workers[i].id)) {
            return &view->workers[i];
        }
    }
    return NULL;
}

const struct gv_worker *gv_registry_find_index(const struct gv_registry_view *view, uint32_t index)
{
    for (uint32_t i = 0; i < view->count; i++) {
        if (view->workers[i].index == index) {
            return &view->workers[i];
        }
    }
    for (uint32_t i = 0; view->has_ranks && i < view->count; i++) {
        if (gv_worker_find_rank(&view->workers[i], index) != NULL) {
            return &view->workers[i];
        }
    }
    for (uint32_t i = 0; i < gv_providers_model_count(view->providers); i++) {
        if (view->providers->models[i]->worker.index == index) {
            return &view->providers->models[i]->worker;
        }
    }
    return NULL;
}

const struct gv_worker *gv_registry_find_rank(const struct gv_registry_view *view, uint32_t index)
{
    const struct gv_worker *worker = gv_registry_find_index(view, index);
    return worker != NULL ? gv_worker_find_rank(worker, index) : NULL;
}

const struct gv_provider_model *gv_registry_find_provider_model(const struct gv_registry_view *view,
                                                                struct gv_slice name)
{
    const struct gv_provider_model *model = gv_providers_find_model(view->providers, name);
    for (uint32_t i = 0; model != NULL && i < view->count; i++) {
        if (view->workers[i].model_count > 0 && gv_worker_serves(&view->workers[i], name)) {
            return NULL;
        }
    }
    return model;
}
