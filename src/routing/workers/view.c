/* view.c - the searches in a view of the registry that include providers; see registry.h. */
#include "grapevine/routing/workers/registry.h"

const struct gv_worker *gv_registry_find_index(const struct gv_registry_view *view, uint32_t index)
{
    for (uint32_t i = 0; i < view->count; i++) {
        if (view->workers[i].index == index) {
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
