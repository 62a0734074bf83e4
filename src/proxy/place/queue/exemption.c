/* exemption.c - see exemption.h. */
#include "proxy/place/queue/exemption.h"

#include "grapevine/routing/health/not_now.h"
#include "grapevine/routing/workers/departed_models.h"

bool gv_exemption_has_paused_engine(const struct gv_proxy_shared *shared,
                                    const struct gv_registry_view *view, const struct gv_plan *plan,
                                    uint32_t leg, uint64_t now_ms)
{
    for (uint32_t i = 0; i < view->count; i++) {
        const struct gv_worker *worker = &view->workers[i];
        bool is_paused = worker->state == GV_WORKER_NOT_READY
                             ? gv_activity_is_paused(shared->activity, worker->engine)
                             : worker->state == GV_WORKER_READY &&
                                   gv_not_now_is_away(shared->load, worker->index, now_ms);
        if (is_paused && worker->pool == plan->legs[leg].pool &&
            (!plan->has_holder || worker->engine == plan->holder) &&
            gv_worker_serves(worker, plan->model)) {
            return true;
        }
    }
    return false;
}

uint64_t gv_exemption_start_wait_ms(const struct gv_proxy_shared *shared,
                                    const struct gv_registry_view *view, const struct gv_plan *plan)
{
    /* A request for a stored response (has_holder) gains nothing from a newly started engine. */
    if (shared->config->worker_wait_ms == 0 || shared->queues == NULL || plan->has_holder) {
        return 0;
    }
    enum gv_pool pool;
    struct gv_slice model; /* from the key, which has the default model if the request names none */
    if (gv_key_split(gv_slice_text(plan->legs[0].key), &pool, &model) != GV_OK) {
        return 0;
    }
    bool is_known = gv_departed_models_has(gv_registry_departed_models(shared->registry), model);
    for (uint32_t i = 0; i < view->count && !is_known; i++) {
        is_known = view->workers[i].model_count > 0 && gv_worker_serves(&view->workers[i], model);
    }
    return is_known ? shared->config->worker_wait_ms : 0;
}
