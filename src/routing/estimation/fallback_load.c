/* fallback_load.c - the load at the fallbacks of a model, from which demand.c estimates what the
 * requests that have left the model would need at its own engines. */
#include "routing/estimation/demand_parts.h"

#include "grapevine/routing/estimation/worker_totals.h"
#include "grapevine/routing/names/names.h"
#include <string.h>

static bool stands_for(const char *name, const char *model)
{
    return gv_name_is_pattern(name) ? strncmp(name, model, strlen(name) - 1) == 0
                                    : strcmp(name, model) == 0;
}

static void add_once(struct gv_name_choices *found, struct gv_name_choice choice)
{
    for (uint32_t i = 0; i < found->count; i++) {
        if (strcmp(found->list[i].model, choice.model) == 0) {
            return;
        }
    }
    if (found->count < GV_NAMES_CHOICES_MAX) {
        found->list[found->count++] = choice;
    }
}

/* The fallbacks may be those of the model's own rule, or of an alias or split that leads to it. */
static void find_fallbacks(const struct gv_names *names, const char *model,
                           struct gv_name_choices *found)
{
    for (uint32_t rule = 0; rule < gv_names_count(names); rule++) {
        struct gv_name_choices choices = {.count = 0};
        if (gv_names_get(names, rule)->fallback_count > 0) {
            gv_names_reach(names, gv_names_get(names, rule), &choices);
        }
        bool is_reached = false;
        for (uint32_t i = 0; i < choices.count; i++) {
            if (stands_for(choices.list[i].model, model)) {
                is_reached = true;
            } else if (is_reached && choices.list[i].is_fallback) {
                add_once(found, choices.list[i]);
            }
        }
    }
}

/* A pair counts once, by its decode worker. */
static void add_worker(struct gv_fallback_load *sum, const struct gv_demand_sources *sources,
                       const struct gv_worker *worker, struct gv_slice model, uint32_t span_ms)
{
    char key[GV_KEY_MAX];
    if (worker->pool != GV_POOL_PREFILL && worker->model_count > 0 &&
        gv_worker_serves(worker, model) && gv_key_compose(worker->pool, model, key) == GV_OK) {
        struct gv_load load = gv_load_get(sources->load, worker->index);
        sum->requests += (double)load.own_count + load.remote_count;
        sum->kv_bytes += (double)(load.own_kv_bytes + load.remote_kv_bytes);
        sum->blocks += (double)gv_worker_total_blocks_within(sources->tries, key, worker, span_ms,
                                                             sources->wall_ms);
    }
}

struct gv_fallback_load gv_fallback_load_of(const struct gv_demand_sources *sources,
                                            const char *model, uint32_t span_ms)
{
    const struct gv_registry_view *view = gv_registry_acquire(sources->registry);
    struct gv_fallback_load sum = {.requests = 0};
    struct gv_name_choices fallbacks = {.count = 0};
    find_fallbacks(view->names, model, &fallbacks);
    for (uint32_t i = 0; i < fallbacks.count; i++) {
        struct gv_slice name = gv_slice_text(fallbacks.list[i].model);
        const struct gv_provider_model *provided = gv_registry_find_provider_model(view, name);
        if (provided != NULL) {
            add_worker(&sum, sources, &provided->worker, name, span_ms);
        }
        for (uint32_t j = 0; j < view->count; j++) {
            add_worker(&sum, sources, &view->workers[j], name, span_ms);
        }
    }
    gv_registry_release(sources->registry, view);
    return sum;
}
