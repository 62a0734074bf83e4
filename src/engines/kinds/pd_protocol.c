/* pd_protocol.c - see pd_protocol.h. */
#include "grapevine/engines/pd_protocol.h"

#include "grapevine/api/pair.h"
#include "grapevine/engines/engine.h"
#include "grapevine/routing/placement/placement.h"

struct gv_pd_protocol gv_pd_protocol_of(const struct gv_config *config,
                                        const struct gv_registry_view *view, struct gv_slice model)
{
    const char *given = gv_config_pd_protocol(config, model);
    if (given != NULL) {
        return (struct gv_pd_protocol){.name = given, .is_given = true};
    }
    struct gv_pd_protocol found = {.name = gv_engine_sglang.pd_protocol, .is_assumed = true};
    for (uint32_t i = 0; i < view->count; i++) {
        const struct gv_worker *worker = &view->workers[i];
        if (worker->pool == GV_POOL_REGULAR || worker->runtime[0] == '\0' ||
            !gv_worker_serves(worker, model)) {
            continue;
        }
        const char *name = gv_engine_find(worker->runtime)->pd_protocol;
        found = (struct gv_pd_protocol){.name = name != NULL ? name : found.name};
        /* Workers that drain or are down may be of a kind that has been replaced. */
        if (name != NULL && worker->state == GV_WORKER_READY) {
            break;
        }
    }
    return found;
}

struct gv_pd_protocol gv_pd_protocol_of_worker(const struct gv_config *config,
                                               const struct gv_registry_view *view,
                                               const struct gv_worker *worker)
{
    return gv_pd_protocol_of(config, view,
                             gv_slice_text(worker->model_count > 0 ? worker->models[0] : ""));
}

bool gv_pd_protocol_needs_rank(const struct gv_config *config, const struct gv_worker *worker)
{
    const char *given = gv_config_pd_protocol(config, gv_slice_text(gv_worker_first_model(worker)));
    return gv_placement_needs_rank(worker->pool, given);
}

/* An engine that has shown no kind counts as "openai", and may be any behind a proxy. */
bool gv_pd_protocol_contradicts(const char *name, const struct gv_worker *worker)
{
    const struct gv_engine *engine = gv_engine_find(worker->runtime);
    if (engine->pd_protocol != NULL) {
        return gv_pair_is_sequential(engine->pd_protocol) != gv_pair_is_sequential(name);
    }
    return engine != &gv_engine_openai && engine != gv_engine_find("");
}
