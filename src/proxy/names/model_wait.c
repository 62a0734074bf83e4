/* model_wait.c - see model_wait.h. */
#include "proxy/names/model_wait.h"

#include "proxy/names/model_plans.h"
#include "proxy/place/waiting.h"

#define POLL_MS 20u

/* A request with another model to go to does not wait. */
static bool lacks_model(const struct gv_request *request)
{
    return request->reading.problem == GV_PROBLEM_NONE && request->plan.lacks_side &&
           request->plan.model.len > 0 &&
           (request->model_plans == NULL || request->model_plans->count == 1);
}

bool gv_model_wait_continues(struct gv_request *request)
{
    struct gv_model_wait *wait = &request->model_wait;
    if (wait->is_over || !lacks_model(request)) {
        return false;
    }
    struct gv_activity *activity = request->proxy->shared->activity;
    uint64_t now_ms = gv_request_now_ms(request);
    if (!wait->is_running) {
        *wait = (struct gv_model_wait){.began_at_ms = now_ms, .is_running = true};
    }
    uint64_t listed_at_ms = gv_activity_models_listed_at(activity);
    if (listed_at_ms == 0 || listed_at_ms + GV_ACTIVITY_MODELS_AGE_MS > wait->began_at_ms ||
        now_ms >= wait->began_at_ms + GV_MODEL_WAIT_MS) {
        return false;
    }
    gv_activity_miss_model(activity, now_ms);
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
