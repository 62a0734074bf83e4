/* scaling.c - see scaling.h. */
#include "admin/api/scaling.h"

#include "grapevine/config/routing.h"
#include "grapevine/net/timer.h"
#include "grapevine/proxy/unserved.h"
#include "grapevine/routing/names/names.h"
#include "grapevine/routing/workers/departed_models.h"

/* With very many workers and adapters, samples are rarer, so that they take a hundredth of the
 * thread's time. */
#define PAUSE_FACTOR 100u
#define PAUSE_MAX_MS 1500u

GV_METRIC(needed_family, GAUGE, "gv_model_engines_needed",
          "Autoscaling signal: engines that the demand of the whole cluster needs at the target "
          "utilization.",
          .labels = {"pool", "model"},
          .remark =
              "It is the largest part of `gv_model_demand_engines`, rounded up; 0 without "
              "demand. Take the `max` over nodes. See [autoscaling.md](../deploy/autoscaling.md).");
GV_METRIC(ready_family, GAUGE, "gv_model_engines_ready",
          "Engines with a ready worker; the data-parallel ranks of one count once.",
          .labels = {"pool", "model"});
GV_METRIC(parts_family, GAUGE, "gv_model_demand_engines",
          "Engines needed by each limit: requests, memory, working_set, prefill, ttft. The largest "
          "decides.",
          .labels = {"pool", "model", "part"});
GV_METRIC(seconds_family, COUNTER, "gv_model_demand_engine_seconds_total",
          "Engines that the whole cluster needed, not rounded, summed over time.",
          .labels = {"pool", "model"}, .is_fractional = true,
          .remark = "A burst between two scrapes stays in it. Take the `max` of its `rate` over "
                    "nodes, not the sum.");

/* ---- models that are known without a worker ---- */

/* A model is declared for the sides on which it has workers, and keeps these when the workers have
 * gone. Until it has had any, --pd-disaggregation tells its side. */
static void declare(const struct gv_proxy_shared *shared, const char *name)
{
    struct gv_departed_models *models = gv_registry_departed_models(shared->registry);
    const struct gv_registry_view *view = gv_registry_acquire(shared->registry);
    struct gv_slice model = gv_slice_text(name);
    bool is_regular = gv_registry_find_listing(view, GV_POOL_REGULAR, model) != NULL;
    bool is_paired = gv_registry_find_listing(view, GV_POOL_PREFILL, model) != NULL ||
                     gv_registry_find_listing(view, GV_POOL_DECODE, model) != NULL;
    gv_registry_release(shared->registry, view);
    if (!is_regular && !is_paired) {
        is_regular = gv_departed_models_is_declared(models, GV_POOL_REGULAR, model);
        is_paired = gv_departed_models_is_declared(models, GV_POOL_DECODE, model) ||
                    (!is_regular && shared->config->pd_disaggregation);
    }
    if (is_paired) {
        gv_departed_models_declare(models, GV_POOL_PREFILL, model);
        gv_departed_models_declare(models, GV_POOL_DECODE, model);
    }
    if (is_regular || !is_paired) {
        gv_departed_models_declare(models, GV_POOL_REGULAR, model);
    }
}

/* The models at which rules end. A name that has targets is none, unless it is its own target. */
static void declare_targets(const struct gv_proxy_shared *shared)
{
    const struct gv_registry_view *view = gv_registry_acquire(shared->registry);
    for (uint32_t i = 0; i < gv_names_count(view->names); i++) {
        struct gv_name_choices choices;
        gv_names_reach(view->names, gv_names_get(view->names, i), &choices);
        for (uint32_t at = 0; at < choices.count; at++) {
            if (!gv_name_is_pattern(choices.list[at].model)) {
                declare(shared, choices.list[at].model);
            }
        }
    }
    gv_registry_release(shared->registry, view);
}

/* A known model is not given to workers that list no models. So the targets of rules become known
 * only where the operator has asked for scaling from zero. */
static void declare_models(const struct gv_proxy_shared *shared)
{
    const struct gv_config *config = shared->config;
    for (size_t i = 0; i < config->known_models.count; i++) {
        declare(shared, config->known_models.items[i]);
    }
    if (config->worker_wait_ms > 0) {
        declare_targets(shared);
    }
    gv_departed_models_end_declarations(gv_registry_departed_models(shared->registry));
}

/* ---- samples ---- */

static void sample(void *owner)
{
    struct gv_scaling *scaling = owner;
    const struct gv_proxy_shared *shared = scaling->parts->shared;
    uint64_t began_us = gv_clock_us();
    const struct gv_demand_options options = gv_config_demand_options(shared->config);
    const struct gv_demand_sources sources = {.registry = shared->registry,
                                              .tries = shared->tries,
                                              .load = shared->load,
                                              .queues = shared->queues,
                                              .now_ms = began_us / 1000,
                                              .wall_ms = gv_clock_wall_ms()};
    declare_models(shared);
    gv_demand_sample(scaling->demand, &sources, &options);
    size_t cursor = 0;
    for (const struct gv_need *need; (need = gv_demand_next(scaling->demand, &cursor)) != NULL;) {
        (void)gv_metric_get(gv_unserved_family, (const char *const[]){need->model});
    }
    uint64_t pause_ms = (gv_clock_us() - began_us) * PAUSE_FACTOR / 1000;
    pause_ms = pause_ms < PAUSE_MAX_MS ? pause_ms : PAUSE_MAX_MS;
    /* All nodes sample at the same times of the wall clock. A timer may fire a little early. */
    pause_ms += GV_DEMAND_SAMPLE_MS / 10;
    pause_ms += GV_DEMAND_SAMPLE_MS - (gv_clock_wall_ms() + pause_ms) % GV_DEMAND_SAMPLE_MS;
    gv_timer_start(scaling->timer, pause_ms, 0);
}

enum gv_err gv_scaling_open(struct gv_scaling *scaling, struct gv_loop *loop,
                            const struct gv_admin_parts *parts)
{
    *scaling = (struct gv_scaling){.parts = parts, .demand = gv_demand_new()};
    enum gv_err err = scaling->demand != NULL ? GV_OK : GV_ENOMEM;
    if (err == GV_OK) {
        err = gv_timer_open(loop, sample, scaling, &scaling->timer);
    }
    if (err == GV_OK) {
        sample(scaling);
    }
    return err;
}

void gv_scaling_close(struct gv_scaling *scaling)
{
    if (scaling->timer != NULL) {
        gv_timer_close(scaling->timer);
    }
    gv_demand_free(scaling->demand);
    *scaling = (struct gv_scaling){.demand = NULL};
}

/* ---- metrics ---- */

/* For gv_metric_retain(), as the next one. */
static bool is_measured(const void *owner, const char *const *values)
{
    enum gv_pool pool;
    return gv_pool_parse(gv_slice_text(values[0]), &pool) &&
           gv_demand_find(owner, pool, gv_slice_text(values[1])) != NULL;
}

static bool is_measured_in_any_pool(const void *owner, const char *const *values)
{
    bool is = false;
    for (enum gv_pool pool = 0; pool < GV_POOL_COUNT && !is; pool++) {
        is = gv_demand_find(owner, pool, gv_slice_text(values[0])) != NULL;
    }
    return is;
}

void gv_scaling_copy_metrics(const struct gv_demand *demand)
{
    if (demand == NULL) {
        return;
    }
    gv_metric_retain(&needed_family, is_measured, demand);
    gv_metric_retain(&ready_family, is_measured, demand);
    gv_metric_retain(&parts_family, is_measured, demand);
    gv_metric_retain(&seconds_family, is_measured, demand);
    gv_metric_retain(gv_unserved_family, is_measured_in_any_pool, demand);
    size_t cursor = 0;
    for (const struct gv_need *need; (need = gv_demand_next(demand, &cursor)) != NULL;) {
        const char *values[] = {gv_pool_name(need->pool), need->model, NULL};
        gv_metric_set(gv_metric_get(&needed_family, values), need->engines);
        gv_metric_set(gv_metric_get(&ready_family, values), need->ready_engines);
        gv_metric_set(gv_metric_get(&seconds_family, values), need->engine_seconds);
        for (enum gv_demand_part part = 0; part < GV_DEMAND_PART_COUNT; part++) {
            values[2] = gv_demand_part_name(part);
            gv_metric_set(gv_metric_get(&parts_family, values), need->parts[part]);
        }
    }
}
