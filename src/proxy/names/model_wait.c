/* model_wait.c - see model_wait.h. */
#include "proxy/names/model_wait.h"

#include "grapevine/proxy/access/model_access.h"
#include "grapevine/routing/workers/wanted_models.h"
#include "proxy/names/model_guard.h"
#include "proxy/names/model_plans.h"
#include "proxy/place/waiting.h"

#define POLL_MS 20u

static bool lacks_model(const struct gv_plan *plan)
{
    return plan->lacks_side && plan->model.len > 0;
}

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
            is_stranded =
                worker->state != GV_WORKER_READY && !gv_slice_is(plan->model, worker->models[0]);
            if (!is_stranded) {
                break;
            }
        }
    }
    return is_stranded;
}

/* Report the request's model as one that engines may have to load. Returns the ticket to wait for,
 * or 0 if a worker has the model already. */
static uint64_t want_model(struct gv_request *request)
{
    const struct gv_proxy_shared *shared = request->proxy->shared;
    const struct gv_plan *plan = &request->plan;
    if (!gv_plan_may_load_adapters(shared) || plan->provider != NULL) {
        return 0;
    }
    bool is_passed = plan->model.len == 0 && plan->whole_name != NULL;
    const struct gv_registry_view *view = gv_proxy_view(request->proxy);
    struct gv_slice name = is_passed ? gv_slice_text(plan->whole_name) : plan->model;
    struct gv_allowlist list = gv_model_guard_list(request);
    if (name.len == 0 || !gv_model_access_allows(&list, view, name)) {
        return 0;
    }
    bool is_urgent = is_passed || lacks_model(plan) || is_stranded_adapter(plan, view);
    uint64_t ticket =
        gv_wanted_models_add(gv_activity_wanted_models(shared->activity), name, is_urgent);
    return is_urgent ? ticket : 0;
}

bool gv_model_wait_continues(struct gv_request *request)
{
    struct gv_model_wait *wait = &request->model_wait;
    if (wait->is_over || request->reading.problem != GV_PROBLEM_NONE) {
        return false;
    }
    uint64_t ticket = wait->is_running ? wait->ticket : want_model(request);
    bool has_other_model = request->model_plans != NULL && request->model_plans->count > 1;
    if (has_other_model || (ticket == 0 && !lacks_model(&request->plan))) {
        return false;
    }
    struct gv_activity *activity = request->proxy->shared->activity;
    uint64_t now_ms = gv_request_now_ms(request);
    if (!wait->is_running) {
        *wait = (struct gv_model_wait){.ticket = ticket, .began_at_ms = now_ms, .is_running = true};
    }
    uint64_t listed_at_ms = gv_activity_models_listed_at(activity);
    if (listed_at_ms > 0 && listed_at_ms + GV_ACTIVITY_MODELS_AGE_MS <= wait->began_at_ms &&
        now_ms < wait->began_at_ms + GV_MODEL_WAIT_MS) {
        gv_activity_miss_model(activity, now_ms);
    } else if (ticket == 0 || now_ms >= wait->began_at_ms + GV_ADAPTER_WAIT_MS ||
               !gv_wanted_models_is_pending(gv_activity_wanted_models(activity), ticket)) {
        return false;
    }
    gv_wait_until(request, now_ms + POLL_MS);
    return true;
}

bool gv_model_wait_end(struct gv_request *request)
{
    if (!request->model_wait.is_running) {
        return false;
    }
    request->model_wait = (struct gv_model_wait){.is_over = true};
    return request->plan.view_version != gv_proxy_view(request->proxy)->version;
}
