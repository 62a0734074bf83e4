/* view.c - the searches in a view of the registry; see registry.h and view.h. */
#include "routing/workers/registry/view.h"

#include "grapevine/base/array.h"

int gv_view_compare_url(const void *worker, const void *url)
{
    const char *there = ((const struct gv_worker *)worker)->url;
    const struct gv_slice *wanted = url;
    int order = strncmp(there, (const char *)wanted->data, wanted->len);
    return order != 0 ? order : there[wanted->len] != '\0';
}

const struct gv_worker *gv_registry_find(const struct gv_registry_view *view,
                                         struct gv_slice url_or_id)
{
    bool found;
    uint32_t place = gv_array_search(view->workers, view->count, sizeof view->workers[0],
                                     gv_view_compare_url, &url_or_id, &found);
    if (found) {
        return &view->workers[place];
    }
    /* No id has a colon. The URL of each new worker is looked for, which must not read all. */
    bool may_be_id = url_or_id.len > 0 && memchr(url_or_id.data, ':', url_or_id.len) == NULL;
    for (uint32_t i = 0; may_be_id && i < view->count; i++) {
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
