/* refusal.c - tells a client why no worker is eligible; see eligibility.h. */
#include "routing/filter/eligibility.h"

#include "grapevine/routing/workers/departed_models.h"
#include <stdio.h>

#define NAME_BYTES_SHOWN 128

enum gv_pick_result gv_eligibility_why_none(const struct gv_eligibility *search)
{
    if (search->query->plan->provider != NULL) {
        return gv_eligibility_find_provider(search) != NULL ? GV_PICK_NO_WORKER : GV_PICK_NO_MODEL;
    }
    struct gv_worker_census census = gv_eligibility_census(search);
    struct gv_departed_models *departed = gv_registry_departed_models(search->placement->registry);
    bool is_unknown = census.all > 0 && census.serving == 0 &&
                      !gv_departed_models_has(departed, search->query->plan->model);
    return is_unknown ? GV_PICK_NO_MODEL : GV_PICK_NO_WORKER;
}

static void describe_provider(const struct gv_eligibility *search,
                              char detail[GV_PLACEMENT_DETAIL_BYTES])
{
    static const char *const reasons[GV_PAUSE_COUNT] = {
        [GV_PAUSE_NONE] = "has failed lately; try again later",
        [GV_PAUSE_THROTTLED] = "has asked for a pause; try again later",
        [GV_PAUSE_NO_CREDIT] = "says that the credit is used up; tell the operator",
        [GV_PAUSE_REFUSED] =
            "refuses the router's key or does not know the model; tell the operator"};
    const struct gv_worker *worker = gv_eligibility_find_provider(search);
    snprintf(detail, GV_PLACEMENT_DETAIL_BYTES, "the provider of model '%s' %s",
             search->query->plan->provider->name,
             worker != NULL
                 ? reasons[gv_provider_condition(worker->provider, search->query->wall_ms).pause]
                 : "takes no request in this API, with a form or an unknown stored response, or "
                   "from another cluster");
}

static int shown_bytes(struct gv_slice name)
{
    return name.len < NAME_BYTES_SHOWN ? (int)name.len : NAME_BYTES_SHOWN;
}

/* Why the engine that has a stored response does not get the request. */
static void describe_holder(const struct gv_eligibility *search,
                            char detail[GV_PLACEMENT_DETAIL_BYTES])
{
    const struct gv_plan *plan = search->query->plan;
    const struct gv_worker *worker = NULL;
    for (uint32_t i = 0; i < search->view->count && worker == NULL; i++) {
        worker = search->view->workers[i].engine == plan->holder ? &search->view->workers[i] : NULL;
    }
    if (worker == NULL) {
        snprintf(detail, GV_PLACEMENT_DETAIL_BYTES,
                 "the worker that had the stored response is gone; send the whole conversation");
        return;
    }
    const char *why = "cannot take this request; send the whole conversation";
    if (!gv_worker_serves(worker, plan->model)) {
        why = "does not serve this model; send the whole conversation";
    } else if (gv_activity_is_paused(search->placement->activity, worker->engine)) {
        why = "is paused; try again later";
    } else if (worker->state == GV_WORKER_NOT_READY || worker->state == GV_WORKER_REFUSED) {
        why = "is not ready; try again later";
    } else if (!gv_breakers_can_admit(search->placement->breakers, worker->index,
                                      search->query->now_ms)) {
        why = "has an open breaker; try again later";
    }
    snprintf(detail, GV_PLACEMENT_DETAIL_BYTES, "only worker %s has the stored response, and it %s",
             worker->id, why);
}

void gv_placement_describe(const struct gv_placement *placement,
                           const struct gv_registry_view *view,
                           const struct gv_placement_query *query,
                           char detail[GV_PLACEMENT_DETAIL_BYTES])
{
    const size_t room = GV_PLACEMENT_DETAIL_BYTES;
    struct gv_eligibility search = {placement, view, query, GV_REACH_HEALTHY};
    if (query->plan->provider != NULL) {
        describe_provider(&search, detail);
        return;
    }
    if (query->plan->has_holder && query->target.len == 0) {
        describe_holder(&search, detail);
        return;
    }
    struct gv_worker_census census = gv_eligibility_census(&search);
    struct gv_slice model = query->plan->model;
    snprintf(detail, room, "pool %s, model '%.*s': %u of %u workers",
             gv_pool_name(gv_eligibility_pool(&search)), shown_bytes(model),
             model.len > 0 ? (const char *)model.data : "", census.serving, census.all);
    for (uint32_t i = 0; i < GV_WORKER_STATE_COUNT; i++) {
        size_t len = strlen(detail);
        if (census.states[i] > 0) {
            snprintf(detail + len, room - len, ", %u %s", census.states[i],
                     gv_worker_state_name((enum gv_worker_state)i));
        }
    }
    if (census.unfit > 0) {
        size_t len = strlen(detail);
        snprintf(detail + len, room - len, " (%u unfit for this request)", census.unfit);
    }
    if (census.broken > 0) {
        size_t len = strlen(detail);
        snprintf(detail + len, room - len, " (%u with an open breaker)", census.broken);
    }
    if (query->target.len > 0) {
        size_t len = strlen(detail);
        snprintf(detail + len, room - len, "; asked for '%.*s'", shown_bytes(query->target),
                 (const char *)query->target.data);
    }
}
