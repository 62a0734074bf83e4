/* missing_adapter.c - see missing_adapter.h. */
#include "proxy/names/adapters/missing_adapter.h"

#include "grapevine/engines/engine.h"
#include "grapevine/proxy/plan_builder.h"

/* Is the model an adapter whose workers in one of the plan's pools all drain or are down? */
static bool is_stranded_adapter(const struct gv_plan *plan, const struct gv_registry_view *view)
{
    bool is_stranded = false;
    for (uint32_t leg = 0; leg < plan->leg_count && !is_stranded; leg++) {
        for (uint32_t i = 0; i < view->count; i++) {
            const struct gv_worker *worker = &view->workers[i];
            if (worker->pool != plan->legs[leg].pool || worker->model_count == 0 ||
                !gv_worker_serves(worker, plan->model)) {
                continue;
            }
            is_stranded = worker->state != GV_WORKER_READY &&
                          !gv_slice_is(plan->model, worker->models[0]) &&
                          gv_engine_find(worker->runtime)->resolves_adapters;
            if (!is_stranded) {
                break;
            }
        }
    }
    return is_stranded;
}

struct gv_slice gv_missing_adapter_find_name(const struct gv_request *request)
{
    const struct gv_plan *plan = &request->plan;
    if (!gv_plan_may_load_adapters(request->proxy->shared) || plan->provider != NULL ||
        plan->names_odd_path) {
        return gv_slice_of(NULL, 0);
    }
    return plan->model;
}

bool gv_missing_adapter_needs_load(const struct gv_request *request)
{
    const struct gv_plan *plan = &request->plan;
    return gv_missing_adapter_find_name(request).len > 0 &&
           (gv_plan_lacks_model(plan) || is_stranded_adapter(plan, gv_proxy_view(request->proxy)));
}
