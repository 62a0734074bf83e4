/* exemption.c - see exemption.h. */
#include "proxy/queue/exemption.h"

#include "grapevine/base/mem.h"

bool gv_exemption_is_near_limit(const struct gv_proxy_shared *shared, uint64_t budget_bytes)
{
    uint64_t connections = atomic_load_explicit(shared->connection_count, memory_order_relaxed);
    return (uint64_t)gv_mem_used(GV_MEM_BUFFER) * 100 > budget_bytes * GV_EXEMPTION_PERCENT ||
           connections * 100 > (uint64_t)shared->config->max_connections * GV_EXEMPTION_PERCENT;
}

bool gv_exemption_has_paused(const struct gv_proxy_shared *shared,
                             const struct gv_registry_view *view, const struct gv_plan *plan,
                             uint32_t leg)
{
    for (uint32_t i = 0; i < view->count; i++) {
        const struct gv_worker *worker = &view->workers[i];
        if (worker->state == GV_WORKER_NOT_READY && worker->pool == plan->legs[leg].pool &&
            gv_activity_is_paused(shared->activity, worker->engine) &&
            (!plan->has_holder || worker->engine == plan->holder) &&
            gv_worker_serves(worker, plan->model)) {
            return true;
        }
    }
    return false;
}
