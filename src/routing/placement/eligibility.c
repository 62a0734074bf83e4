/* eligibility.c - see eligibility.h. */
#include "routing/placement/eligibility.h"

#include "grapevine/routing/departed_models.h"
#include "grapevine/routing/labels.h"
#include <stdio.h>

/* A view of thousands of workers does not fit into the caches near the core, so its memory is
 * prefetched: the first part of this many workers ahead, with as much of their URLs. */
#define FETCH_AHEAD     8u
#define FETCH_URL_BYTES 24u

#define RESPONSIVE_MS    1000u /* an engine that owes a response must have sent something since */
#define NAME_BYTES_SHOWN 128

static enum gv_pool pool_of(const struct gv_placement_query *query)
{
    return query->plan->legs[query->leg].pool;
}

static bool is_excluded(const struct gv_placement_query *query, const struct gv_worker *worker)
{
    for (uint32_t i = 0; i < query->excluded_count; i++) {
        if (query->excluded[i] == worker->index || query->excluded[i] == worker->engine) {
            return true;
        }
    }
    return false;
}

/* Is this worker worth an attempt in panic mode? */
static bool may_try(const struct gv_activity *activity, const struct gv_worker *worker,
                    uint64_t now_ms)
{
    uint64_t since_ms = 0;
    bool was_ready =
        worker->state == GV_WORKER_READY ||
        (worker->state == GV_WORKER_NOT_READY && gv_activity_was_ready(activity, worker->engine));
    if (!was_ready || gv_worker_is_unready(worker)) {
        return false;
    }
    if (!gv_activity_is_awaited(activity, worker->engine, now_ms, &since_ms)) {
        return true;
    }
    uint64_t heard_at_ms = gv_activity_heard_at(activity, worker->engine);
    uint64_t last_ms = heard_at_ms > since_ms ? heard_at_ms : since_ms;
    return now_ms <= last_ms + RESPONSIVE_MS;
}

static bool is_in_reach(const struct gv_placement_query *query, const struct gv_worker *worker)
{
    const struct gv_plan *plan = query->plan;
    return worker->pool == pool_of(query) &&
           (!plan->has_holder || worker->engine == plan->holder) &&
           worker->context_tokens >= plan->min_context_tokens;
}

/* May the worker get this request, if it serves the model? */
static inline bool is_available(const struct gv_eligibility *search, const struct gv_worker *worker)
{
    const struct gv_placement *placement = search->placement;
    const struct gv_placement_query *query = search->query;
    if (!is_in_reach(query, worker) ||
        (query->allows != NULL && !query->allows(query->owner, worker))) {
        return false;
    }
    if (search->panics) {
        return may_try(placement->activity, worker, query->now_ms);
    }
    return worker->state == GV_WORKER_READY &&
           gv_breakers_can_admit(placement->breakers, worker->index, query->now_ms);
}

bool gv_eligibility_is_targeted(const struct gv_eligibility *search)
{
    return search->query->target.len > 0 &&
           gv_policy_obeys_target(search->placement->policies[pool_of(search->query)]);
}

/* Neighbours mostly share one list of models, and then the last answer holds for all of them. */
uint32_t gv_eligibility_gather(const struct gv_eligibility *search)
{
    const struct gv_registry_view *view = search->view;
    const struct gv_placement_query *query = search->query;
    bool excludes = !gv_eligibility_is_targeted(search);
    uint32_t count = 0;
    const char *const *served = NULL; /* the last list with the model */
    for (uint32_t i = 0; i < view->count && count < GV_WORKERS_MAX; i++) {
        const struct gv_worker *worker = &view->workers[i];
        const struct gv_worker *later =
            i + FETCH_AHEAD < view->count ? worker + FETCH_AHEAD : worker;
        __builtin_prefetch(later);
        __builtin_prefetch(later->url + FETCH_URL_BYTES);
        if (!is_available(search, worker) || (excludes && is_excluded(query, worker))) {
            continue;
        }
        if (served == NULL || worker->models != served) {
            if (!gv_worker_serves(worker, query->plan->model)) {
                continue;
            }
            served = worker->models;
        }
        search->placement->eligible[count++] = worker;
    }
    return count;
}

static bool has_failed_in_pool(const struct gv_eligibility *search)
{
    for (uint32_t i = 0; i < search->view->count; i++) {
        const struct gv_worker *worker = &search->view->workers[i];
        if (worker->pool == pool_of(search->query) && is_excluded(search->query, worker)) {
            return true;
        }
    }
    return false;
}

bool gv_eligibility_has_another(const struct gv_eligibility *search)
{
    if (gv_eligibility_is_targeted(search)) {
        return !has_failed_in_pool(search);
    }
    for (uint32_t i = 0; i < search->view->count; i++) {
        const struct gv_worker *worker = &search->view->workers[i];
        if (!is_excluded(search->query, worker) && is_available(search, worker) &&
            gv_worker_serves(worker, search->query->plan->model)) {
            return true;
        }
    }
    return false;
}

bool gv_placement_has_another(const struct gv_placement *placement,
                              const struct gv_registry_view *view,
                              const struct gv_placement_query *query)
{
    struct gv_eligibility healthy = {placement, view, query, false};
    struct gv_eligibility unhealthy = {placement, view, query, true};
    return gv_eligibility_has_another(&healthy) ||
           (query->has_panicked && gv_eligibility_has_another(&unhealthy));
}

bool gv_placement_may_recover(const struct gv_placement *placement,
                              const struct gv_registry_view *view,
                              const struct gv_placement_query *query)
{
    if (gv_eligibility_is_targeted(&(struct gv_eligibility){placement, view, query, false})) {
        return false;
    }
    for (uint32_t i = 0; i < view->count; i++) {
        const struct gv_worker *worker = &view->workers[i];
        if (is_in_reach(query, worker) && gv_worker_serves(worker, query->plan->model) &&
            worker->state != GV_WORKER_DRAINING && worker->state != GV_WORKER_REFUSED &&
            !is_excluded(query, worker)) {
            return true;
        }
    }
    return false;
}

/* ---- why there is none ---- */

/* The workers of the pool of a query. */
struct census {
    uint32_t all;
    uint32_t serving;                       /* those that serve the model ... */
    uint32_t states[GV_WORKER_STATE_COUNT]; /* ... by their state */
    uint32_t unavailable;                   /* ... ready, but not eligible */
};

static struct census take_census(const struct gv_eligibility *search)
{
    struct census census = {.all = 0};
    for (uint32_t i = 0; i < search->view->count; i++) {
        const struct gv_worker *worker = &search->view->workers[i];
        if (worker->pool != pool_of(search->query)) {
            continue;
        }
        census.all += 1;
        if (gv_worker_serves(worker, search->query->plan->model)) {
            census.serving += 1;
            census.states[worker->state] += 1;
            census.unavailable += worker->state == GV_WORKER_READY && !is_available(search, worker);
        }
    }
    return census;
}

enum gv_pick_result gv_eligibility_why_none(const struct gv_eligibility *search)
{
    struct census census = take_census(search);
    struct gv_departed_models *departed = gv_registry_departed_models(search->placement->registry);
    bool is_unknown = census.all > 0 && census.serving == 0 &&
                      !gv_departed_models_has(departed, search->query->plan->model);
    return is_unknown ? GV_PICK_NO_MODEL : GV_PICK_NO_WORKER;
}

static int shown_bytes(struct gv_slice name)
{
    return name.len < NAME_BYTES_SHOWN ? (int)name.len : NAME_BYTES_SHOWN;
}

void gv_placement_describe(const struct gv_placement *placement,
                           const struct gv_registry_view *view,
                           const struct gv_placement_query *query,
                           char detail[GV_PLACEMENT_DETAIL_BYTES])
{
    const size_t room = GV_PLACEMENT_DETAIL_BYTES;
    struct census census = take_census(&(struct gv_eligibility){placement, view, query, false});
    struct gv_slice model = query->plan->model;
    snprintf(detail, room, "pool %s, model '%.*s': %u of %u workers", gv_pool_name(pool_of(query)),
             shown_bytes(model), model.len > 0 ? (const char *)model.data : "", census.serving,
             census.all);
    for (uint32_t i = 0; i < GV_WORKER_STATE_COUNT; i++) {
        size_t len = strlen(detail);
        if (census.states[i] > 0) {
            snprintf(detail + len, room - len, ", %u %s", census.states[i],
                     gv_worker_state_name((enum gv_worker_state)i));
        }
    }
    if (census.unavailable > 0) {
        size_t len = strlen(detail);
        snprintf(detail + len, room - len, " (%u with an open breaker)", census.unavailable);
    }
    if (query->target.len > 0) {
        size_t len = strlen(detail);
        snprintf(detail + len, room - len, "; asked for '%.*s'", shown_bytes(query->target),
                 (const char *)query->target.data);
    }
}
