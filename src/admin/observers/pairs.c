/*
 * pairs.c - prefill and decode workers that transfer no KV cache; see observers.h.
 *
 * Requests may well succeed then, so no other finding shows it. `vinectl doctor` tries a transfer.
 */
#include "admin/observers/observers.h"

#include "grapevine/engines/pd_protocol.h"

#include <stdio.h>

bool gv_findings_has_other_protocol(const struct gv_worker *worker, const char *name,
                                    char detail[GV_FINDINGS_PROTOCOL_BYTES])
{
    (void)snprintf(detail, GV_FINDINGS_PROTOCOL_BYTES, "it is %s, but the protocol is %s",
                   worker->runtime, name);
    return gv_pd_protocol_contradicts(name, worker);
}

/* A worker that has not listed its models yet may serve any. */
static bool is_served(const struct gv_registry_view *view, enum gv_pool pool, struct gv_slice model)
{
    for (uint32_t i = 0; i < view->count; i++) {
        if (view->workers[i].pool == pool && gv_worker_serves(&view->workers[i], model)) {
            return true;
        }
    }
    return false;
}

struct model {
    const char *protocol;
    /* The pool without a worker, if regular workers hide that; otherwise the model is reported as
     * down, and this is NULL. */
    const char *lacks;
};

static struct model describe_model(const struct gv_proxy_shared *shared,
                                   const struct gv_registry_view *view,
                                   const struct gv_worker *worker)
{
    struct gv_slice name = gv_slice_text(worker->models[0]);
    enum gv_pool other = worker->pool == GV_POOL_PREFILL ? GV_POOL_DECODE : GV_POOL_PREFILL;
    bool is_unused = !is_served(view, other, name) &&
                     gv_registry_find_listing(view, GV_POOL_REGULAR, name) != NULL;
    return (struct model){.protocol = gv_pd_protocol_of(shared->config, view, name).name,
                          .lacks = is_unused ? gv_pool_name(other) : nullptr};
}

void gv_findings_diagnose_pairs(const struct gv_proxy_shared *shared,
                                const struct gv_registry_view *view, gv_discovery_report_fn *report,
                                void *owner)
{
    /* Each model is described once, at the place of its first worker. */
    struct model *models = gv_mem_new(GV_MEM_GENERAL, (view->count + 1) * sizeof *models);
    json_t *places = json_object();
    for (uint32_t i = 0; models != nullptr && i < view->count; i++) {
        const struct gv_worker *worker = &view->workers[i];
        if (worker->pool == GV_POOL_REGULAR || worker->state != GV_WORKER_READY ||
            worker->model_count == 0) {
            continue;
        }
        char detail[GV_FINDINGS_PROTOCOL_BYTES];
        const json_t *place = json_object_get(places, worker->models[0]);
        if (place == nullptr) {
            models[i] = describe_model(shared, view, worker);
            json_object_set_new_nocheck(places, worker->models[0], json_integer(i));
        }
        const struct model *model = &models[place != nullptr ? json_integer_value(place) : i];
        if (model->lacks != nullptr) {
            (void)snprintf(detail, sizeof detail, "its model has regular workers, but no %s worker",
                           model->lacks);
            report(owner, GV_FINDING_NO_PARTNER, worker->url, detail);
        } else if (gv_findings_has_other_protocol(worker, model->protocol, detail)) {
            report(owner, GV_FINDING_OTHER_PROTOCOL, worker->url, detail);
        } else if (gv_engine_cache_told(gv_load_cache(shared->load, worker->index))
                       .lacks_transfers) {
            report(owner, GV_FINDING_NO_HANDOVER, worker->url,
                   "it has computed every prompt itself");
        }
    }
    json_decref(places);
    gv_mem_free(GV_MEM_GENERAL, models);
}
