/* owner_index.c - see owner_index.h. */
#include "proxy/read/owners/owner_index.h"

#include "grapevine/api/stored.h"
#include "proxy/read/limits/tenant_limits.h"

#define WORKERS_AT_A_TIME 64u

static uint64_t block_of(const struct gv_request *request, struct gv_slice id)
{
    const struct gv_fingerprint_secret *secret = request->proxy->shared->secret;
    uint64_t block = 0;
    (void)gv_fingerprint_chain(secret, "owner", id, GV_STORED_ID_BYTES_MAX, &block, 1);
    return gv_fingerprint_extend(secret, "owner", block, gv_tenant_limits_tenant(request));
}

static void record(struct gv_request *request, uint64_t block, uint32_t worker)
{
    const struct gv_proxy_shared *shared = request->proxy->shared;
    struct gv_operation operation;
    if (gv_tries_record(shared->tries, GV_KEY_OWNERS, &block, 1, worker, gv_clock_wall_ms(),
                        &operation)) {
        shared->events->publish(shared->owner, &operation);
    }
}

void gv_owner_index_record(struct gv_request *request, struct gv_slice id)
{
    if (gv_tenant_limits_tenant(request).len > 0) {
        record(request, block_of(request, id), gv_request_answer_leg(request)->worker);
    }
}

/* The providers' models follow the engines. */
static const struct gv_worker *worker_at(const struct gv_registry_view *view, uint32_t place)
{
    return place < view->count ? &view->workers[place]
                               : &view->providers->models[place - view->count]->worker;
}

const struct gv_worker *gv_owner_index_find(struct gv_request *request, struct gv_slice id)
{
    if (id.len == 0 || id.len > GV_STORED_ID_BYTES_MAX ||
        gv_tenant_limits_tenant(request).len == 0) {
        return NULL;
    }
    const struct gv_registry_view *view = gv_proxy_view(request->proxy);
    uint32_t total = view->count + gv_providers_model_count(view->providers);
    uint64_t block = block_of(request, id);
    for (uint32_t from = 0; from < total; from += WORKERS_AT_A_TIME) {
        uint32_t indexes[WORKERS_AT_A_TIME];
        uint32_t depths[WORKERS_AT_A_TIME];
        uint32_t count = total - from < WORKERS_AT_A_TIME ? total - from : WORKERS_AT_A_TIME;
        for (uint32_t i = 0; i < count; i++) {
            indexes[i] = worker_at(view, from + i)->index;
        }
        gv_tries_match(request->proxy->shared->tries, GV_KEY_OWNERS, &block, 1, indexes, count,
                       depths);
        for (uint32_t i = 0; i < count; i++) {
            if (depths[i] > 0) {
                record(request, block, indexes[i]); /* what is in use is evicted last */
                return worker_at(view, from + i);
            }
        }
    }
    return NULL;
}
