/* prompt_estimate.c - see prompt_estimate.h. */
#include "proxy/request/prompt_estimate.h"

#include <math.h>

/* Bytes per token are learnt for a model, and can be read at any of its workers. */
static double bytes_per_token(const struct gv_request *request)
{
    const struct gv_load_table *load = request->proxy->shared->load;
    if (request->legs[0].endpoint != NULL) {
        return gv_load_bytes_per_token(load, request->legs[0].worker);
    }
    const struct gv_registry_view *view = gv_proxy_view(request->proxy);
    struct gv_slice model = request->plan.model;
    for (uint32_t i = 0; i < view->count; i++) {
        const struct gv_worker *worker = &view->workers[i];
        if (worker->state == GV_WORKER_READY &&
            (model.len == 0 || gv_worker_serves(worker, model))) {
            return gv_load_bytes_per_token(load, worker->index);
        }
    }
    return GV_LOAD_BYTES_PER_TOKEN;
}

uint64_t gv_prompt_estimate(const struct gv_request *request)
{
    return (uint64_t)ceil((double)request->plan.text_bytes / bytes_per_token(request));
}
