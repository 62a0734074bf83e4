/* probe.c - see probe.h. Makes a health check (health_check.h) for each worker, looks at all of
 * them on every tick, and frees those whose worker is gone. */
#include "grapevine/engines/probe.h"

#include "engines/adapter_loading.h"
#include "engines/health_check.h"
#include "grapevine/base/log.h"
#include "grapevine/base/mem.h"
#include "grapevine/net/timer.h"
#include "grapevine/routing/estimation/measurements.h"
#include "grapevine/routing/workers/departed_models.h"
#include "grapevine/routing/workers/loopback.h"
#include <string.h>

#define TICK_MS     100u
#define REFILL_MS   20u  /* while workers wait for their turn, e.g. all of them after the start */
#define TRIM_SWEEPS 300u /* between two calls of gv_registry_trim() */

/* ---- one check ---- */

static void free_check(struct gv_health_check *check)
{
    check->probe->by_index[check->index] = NULL;
    gv_list_remove(&check->link);
    gv_http_call_cancel(check->call);
    gv_http_call_cancel(check->models_call);
    gv_http_call_cancel(check->runners.call);
    gv_http_call_cancel(check->slow.call);
    gv_http_call_cancel(check->sleep_watch.call);
    gv_http_call_cancel(check->order_watch.call);
    gv_http_call_cancel(check->load_poll.call);
    gv_http_call_cancel(check->silence_check.call);
    gv_http_call_cancel(check->outlier_check.canary);
    gv_adapter_loading_cancel(check);
    gv_rank_routing_end(check);
    gv_engine_info_clear_models(&check->info);
    gv_mem_free(GV_MEM_REGISTRY, check);
}

/* NULL: out of memory; the next tick tries again. */
static struct gv_health_check *add_check(struct gv_probe *probe, const struct gv_worker *worker)
{
    struct gv_health_check *check = gv_mem_new(GV_MEM_REGISTRY, sizeof *check);
    if (check == NULL) {
        return NULL;
    }
    check->probe = probe;
    check->outlier_check.check = check;
    check->ready_reason = "";
    check->index = worker->index;
    /* A drained worker is not checked, and engines are usually drained for a restart. */
    if (probe->had_check[worker->index]) {
        GV_EACH_WITH_RANKS(worker, at)
        {
            gv_measurements_reset(probe->shared->load, at->index);
        }
    }
    check->has_had_opinion = probe->had_check[worker->index];
    probe->had_check[worker->index] = true;
    gv_breakers_reset(probe->shared->breakers, worker->index);
    gv_pairings_reset(gv_breakers_pairings(probe->shared->breakers), worker->engine);
    if (worker->engine == worker->index) { /* the ranks of an engine share its activity */
        gv_activity_reset(probe->shared->activity, worker->index);
    }
    memcpy(check->url, worker->url, sizeof check->url);
    check->is_on_loopback = gv_host_is_loopback(gv_url_host(worker->url));
    check->learns_models = worker->model_count == 0;
    check->learns_runtime = worker->runtime[0] == '\0';
    gv_list_init(&check->link);
    gv_list_add(&probe->checks, &check->link);
    probe->by_index[check->index] = check;
    if (gv_endpoint_get(probe->endpoints, worker, &check->endpoint) != GV_OK) {
        check->endpoint = NULL;
        gv_health_check_set_state(check, GV_WORKER_REFUSED,
                                  "only http:// and https:// URLs are supported");
    }
    return check;
}

static void tick_check(struct gv_health_check *check, const struct gv_worker *worker,
                       const struct gv_registry_view *view)
{
    check->sweep = check->probe->sweep;
    if (check->endpoint != NULL && check->endpoint->is_local != worker->is_local) {
        /* The next tick tries again. */
        (void)gv_endpoint_get(check->probe->endpoints, worker, &check->endpoint);
    }
    gv_health_check_follow_registration(check, worker);
    gv_orders_tick(check, worker);
    gv_health_check_follow_veto(check, worker);
    gv_engine_info_follow_watermark(check);
    gv_rank_routing_tick(check);
    gv_health_check_tick(check);
    worker = gv_health_check_worker(check);
    if (worker != NULL) {
        gv_health_check_follow_digest(check, worker);
        gv_model_refresh_tick(check, worker);
        gv_shared_runners_tick(check, worker);
        gv_sleep_watch_tick(check, worker);
        gv_load_poll_tick(check, worker);
        gv_silence_check_tick(check, worker, view);
        gv_outlier_check_tick(check);
    }
}

/* ---- all checks ---- */

/* The number of calls in progress is limited. The first worker for which there was no room is the
 * first in the next sweep, so that engines that hang do not keep others from being probed. Returns
 * whether there was one. */
static bool tick_all(struct gv_probe *probe, const struct gv_registry_view *view)
{
    uint32_t first = view->count == 0 ? 0 : probe->first % view->count;
    bool is_full = false;
    for (uint32_t i = 0; i < view->count; i++) {
        uint32_t position = (first + i) % view->count;
        const struct gv_worker *worker = &view->workers[position];
        if (!is_full && probe->calls.count >= GV_HEALTH_CHECK_ACTIVE_MAX) {
            is_full = true;
            probe->first = position;
        }
        struct gv_health_check *check = probe->by_index[worker->index];
        if (worker->state == GV_WORKER_DRAINING ||
            (check != NULL && strcmp(check->url, worker->url) != 0)) {
            GV_EACH_WITH_RANKS(worker, at)
            {
                gv_outlier_set(probe->shared->load, at->index,
                               (struct gv_outlier){.slow_ratio = 0});
            }
            continue; /* its check is freed, so that it starts anew when it is needed again */
        }
        if (check == NULL) {
            check = add_check(probe, worker);
        }
        if (check != NULL) {
            tick_check(check, worker, view);
            gv_probe_release_former_views(probe);
        }
    }
    return is_full;
}

/* Calls have ended since there was no room, so the next workers get theirs. Unlike a tick, this
 * ends when the room is used up, and its cost does not grow with the fleet. */
static void on_refill(void *owner)
{
    struct gv_probe *probe = owner;
    const struct gv_registry_view *view = gv_registry_acquire(probe->shared->registry);
    for (uint32_t i = 0; i < view->count; i++) {
        if (probe->calls.count >= GV_HEALTH_CHECK_ACTIVE_MAX) {
            gv_timer_start(probe->refill, REFILL_MS, 0);
            break;
        }
        probe->first %= view->count;
        const struct gv_worker *worker = &view->workers[probe->first++];
        struct gv_health_check *check = probe->by_index[worker->index];
        if (check == NULL || worker->state == GV_WORKER_DRAINING ||
            strcmp(check->url, worker->url) != 0) {
            continue;
        }
        gv_health_check_tick(check);
        worker = gv_health_check_worker(check);
        if (worker != NULL) {
            gv_model_refresh_tick(check, worker);
            gv_sleep_watch_tick(check, worker);
            gv_load_poll_tick(check, worker);
        }
        gv_probe_release_former_views(probe);
    }
    gv_registry_release(probe->shared->registry, view);
}

static void on_tick(void *owner)
{
    struct gv_probe *probe = owner;
    struct gv_registry *registry = probe->shared->registry;
    uint64_t now_ms = gv_loop_now_ms(probe->loop);
    /* A reference of its own: checks replace probe->view when the registry has changed. */
    const struct gv_registry_view *view = gv_registry_acquire(registry);
    probe->sweep += 1;
    if (probe->events->get_turns != NULL) {
        probe->turns = probe->events->get_turns(probe->owner);
        probe->swept_wall_ms = gv_clock_wall_ms();
    }
    gv_departed_models_tick(gv_registry_departed_models(registry), now_ms,
                            probe->shared->config->model_memory_ms);
    gv_silence_checks_begin(probe, view, now_ms);
    gv_model_refresh_begin(probe, view, now_ms);
    gv_http_calls_expire(&probe->calls, now_ms); /* makes room for new calls */
    gv_http_calls_expire(&probe->slow_calls, now_ms);
    gv_http_calls_expire(&probe->silence_calls, now_ms);
    if (tick_all(probe, view)) {
        gv_timer_start(probe->refill, REFILL_MS, 0);
    }
    gv_model_refresh_end(probe);
    gv_adapter_loading_tick(probe, now_ms);
    GV_LIST_EACH(&probe->checks, at, following)
    {
        struct gv_health_check *check = GV_CONTAINER(at, struct gv_health_check, link);
        if (check->sweep != probe->sweep) {
            free_check(check);
        }
    }
    (void)gv_endpoints_sweep(probe->endpoints, view); /* the next tick goes on */
    gv_endpoints_shrink(probe->endpoints, view);
    gv_probe_release_former_views(probe);
    gv_registry_release(registry, view);
    if (probe->sweep % TRIM_SWEEPS == 0) {
        gv_registry_trim(registry);
    }
}

void gv_probe_wake(struct gv_probe *probe)
{
    gv_timer_start(probe->tick, 0, TICK_MS);
}

void gv_probe_follow_reload(struct gv_probe *probe, const struct gv_config *former)
{
    const struct gv_config *config = probe->shared->config;
    if (config->health_interval_ms == former->health_interval_ms &&
        strcmp(config->health_endpoint, former->health_endpoint) == 0 &&
        config->scaling_engine_requests == former->scaling_engine_requests) {
        return;
    }
    /* Unlike a time that is set here, a suspicion outlasts a check that is under way. */
    GV_LIST_EACH(&probe->checks, at, following)
    {
        gv_load_suspect(probe->shared->load, GV_CONTAINER(at, struct gv_health_check, link)->index);
    }
}

const char *gv_probe_model_entry(const struct gv_probe *probe, const char *model)
{
    return gv_model_entries_find(&probe->models, model);
}

/* ---- start and end ---- */

static void init_calls(struct gv_probe *probe, struct gv_http_calls *calls)
{
    gv_http_calls_init(calls);
    calls->before_done = gv_probe_release_former_views;
    calls->owner = probe;
}

enum gv_err gv_probe_open(struct gv_loop *loop, const struct gv_probe_shared *shared,
                          const struct gv_probe_events *events, void *owner, struct gv_probe **out)
{
    struct gv_probe *probe = gv_mem_new(GV_MEM_REGISTRY, sizeof *probe);
    if (probe == NULL) {
        return GV_ENOMEM;
    }
    probe->loop = loop;
    probe->shared = shared;
    probe->events = events;
    probe->owner = owner;
    gv_list_init(&probe->checks);
    init_calls(probe, &probe->calls);
    init_calls(probe, &probe->slow_calls);
    init_calls(probe, &probe->silence_calls);
    gv_former_views_init(&probe->former_views);
    gv_model_entries_init(&probe->models);
    gv_adapter_loading_init(&probe->adapters);
    probe->by_index =
        gv_mem_new(GV_MEM_REGISTRY, GV_WORKERS_MAX * sizeof(struct gv_health_check *));
    enum gv_err err = probe->by_index == NULL
                          ? GV_ENOMEM
                          : gv_endpoints_open(loop, shared->config, shared->worker_tls,
                                              shared->activity, &probe->endpoints);
    if (err != GV_OK) {
        gv_model_entries_deinit(&probe->models);
        gv_mem_free(GV_MEM_REGISTRY, probe->by_index);
        gv_mem_free(GV_MEM_REGISTRY, probe);
        return err;
    }
    err = gv_timer_open(loop, on_tick, probe, &probe->tick);
    err = err == GV_OK ? gv_timer_open(loop, on_refill, probe, &probe->refill) : err;
    probe->view = gv_registry_acquire(shared->registry);
    if (err != GV_OK) {
        gv_probe_close(probe);
        return err;
    }
    gv_timer_start(probe->tick, 0, TICK_MS);
    *out = probe;
    return GV_OK;
}

static void on_endpoints_closed(void *owner)
{
    struct gv_probe *probe = owner;
    gv_model_entries_deinit(&probe->models);
    gv_mem_free(GV_MEM_REGISTRY, probe->by_index);
    gv_mem_free(GV_MEM_REGISTRY, probe);
}

void gv_probe_close(struct gv_probe *probe)
{
    if (probe == NULL) {
        return;
    }
    gv_timer_close(probe->tick);
    gv_timer_close(probe->refill);
    GV_LIST_EACH(&probe->checks, at, following)
    {
        free_check(GV_CONTAINER(at, struct gv_health_check, link));
    }
    gv_adapter_loading_deinit(&probe->adapters);
    gv_former_views_deinit(&probe->former_views, probe->shared->registry);
    gv_registry_release(probe->shared->registry, probe->view);
    gv_endpoints_close(probe->endpoints, on_endpoints_closed, probe);
}
