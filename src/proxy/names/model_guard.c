/* model_guard.c - see model_guard.h. */
#include "proxy/names/model_guard.h"

#include "grapevine/api/model_fields.h"
#include "grapevine/base/log.h"
#include "grapevine/proxy/access/model_access.h"
#include "grapevine/routing/workers/providers.h"
#include "proxy/names/model_plans.h"
#include "proxy/read/limits/tenant_limits.h"

struct guard {
    struct gv_request *request;
    const struct gv_registry_view *view;
    struct gv_allowlist list;
};

struct gv_allowlist gv_model_guard_list(const struct gv_request *request)
{
    return gv_allowlist_of(request->proxy->shared->config, gv_tenant_limits_tenant(request));
}

/* ---- the models of the plans ---- */

static bool allows_plan(const struct guard *guard, const struct gv_plan *plan)
{
    if (plan->provider != NULL) {
        return gv_allowlist_has_provider_model(&guard->list, gv_slice_text(plan->provider->name));
    }
    struct gv_slice name = plan->whole_name != NULL ? gv_slice_text(plan->whole_name) : plan->model;
    return name.len == 0 || gv_model_access_allows(&guard->list, guard->view, name);
}

/* Returns whether the request is left with an allowed model. */
static bool close_options(const struct guard *guard)
{
    struct gv_request *request = guard->request;
    struct gv_model_plans *plans = request->model_plans;
    uint32_t first_open = plans->count;
    bool is_reloaded = request->guard.checked_by != request->proxy->shared;
    for (uint32_t i = plans->count; i-- > 0;) {
        struct gv_planned_model *option = &plans->options[i];
        option->is_closed =
            !allows_plan(guard, i == plans->current ? &request->plan : &option->plan);
        if (is_reloaded) { /* the limit may have been raised */
            option->limited_until_ms = 0;
        }
        first_open = option->is_closed || option->choice.is_idle ? first_open : i;
    }
    if (!plans->options[plans->current].is_closed) {
        return true;
    }
    if (first_open == plans->count || plans->is_bound || request->retry.has_begun) {
        return false;
    }
    gv_model_plans_use(plans, first_open, &request->plan);
    plans->reason = first_open > 0 ? GV_FALLBACK_NO_WORKER : GV_FALLBACK_UNAVAILABLE;
    gv_queueing_follow_plan(request);
    return true;
}

/* ---- other fields that name a model ---- */

static bool allows_field(void *owner, struct gv_slice name, bool is_adapter)
{
    const struct guard *guard = owner;
    const struct gv_model_plans *plans = guard->request->model_plans;
    if (!is_adapter) {
        /* A client may repeat its alias, which means nothing to an engine that does not list it. */
        return gv_model_access_allows(&guard->list, guard->view, name) ||
               (plans != NULL && gv_slice_is(name, plans->name) &&
                !gv_model_access_is_served(guard->view, name));
    }
    struct gv_slice base = gv_tenant_limits_model(guard->request);
    char whole[2 * GV_WORKER_MODEL_MAX];
    if (gv_allowlist_matches(&guard->list, name, 0)) {
        return true;
    }
    if (base.len == 0 || base.len + 1 + name.len > sizeof whole) {
        return false;
    }
    memcpy(whole, base.data, base.len);
    whole[base.len] = ':';
    memcpy(whole + base.len + 1, name.data, name.len);
    return gv_allowlist_matches(&guard->list, gv_slice_of(whole, base.len + 1 + name.len),
                                base.len + 1);
}

/* This reads the body again, so it is done once for each version of the options. */
static bool allows_fields(struct guard *guard)
{
    struct gv_request *request = guard->request;
    struct gv_slice body = gv_buf_slice(&request->body);
    if (request->guard.checked_by == request->proxy->shared) {
        return true;
    }
    return gv_model_fields_check_form(&request->client->head, body, allows_field, guard) &&
           (!request->prompt.has_more_models || body.len == 0 ||
            gv_model_fields_check_json(body, allows_field, guard));
}

/* ---- requests whose model does not settle their workers ---- */

static enum gv_guarded_workers workers_for(const struct gv_request *request)
{
    const struct gv_client *client = request->client;
    const struct gv_plan *plan = &request->plan;
    bool names_model = plan->provider != NULL ||
                       (plan->model.len > 0 && !gv_slice_is(plan->model, GV_MODEL_UNKNOWN));
    if (client->asks_description || gv_model_fields_are_listed_at(client->head.path, names_model)) {
        return GV_GUARD_ALL_MODELS;
    }
    /* The owner of a stored response can read and cancel it, even after losing its model. */
    bool is_stored = plan->has_holder && !gv_route_needs_slot(request->route);
    return names_model || is_stored ? GV_GUARD_ANY_WORKER : GV_GUARD_FIRST_MODEL;
}

static bool allows_worker(const struct gv_request *request, const struct gv_allowlist *list,
                          const struct gv_worker *worker)
{
    return request->guard.workers == GV_GUARD_ALL_MODELS
               ? gv_model_access_allows_all(list, worker)
               : gv_model_access_allows_default(list, worker);
}

bool gv_model_guard_allows(const struct gv_request *request, const struct gv_worker *worker)
{
    if (request->guard.workers == GV_GUARD_ANY_WORKER || worker->provider != NULL) {
        return true;
    }
    struct gv_allowlist list = gv_model_guard_list(request);
    return allows_worker(request, &list, worker);
}

/* Is there a worker for the request, in whatever state, or may it wait for one? */
static bool has_worker(const struct guard *guard)
{
    const struct gv_request *request = guard->request;
    const struct gv_plan *plan = &request->plan;
    bool knows_models = false;
    for (uint32_t i = 0; i < guard->view->count; i++) {
        const struct gv_worker *worker = &guard->view->workers[i];
        if (gv_worker_serves(worker, plan->model) &&
            (!plan->has_holder || worker->engine == plan->holder) &&
            allows_worker(request, &guard->list, worker)) {
            return true;
        }
        knows_models = knows_models || worker->model_count > 0;
    }
    struct gv_slice awaited = gv_tenant_limits_model(request);
    return !knows_models && awaited.len > 0 && gv_allowlist_matches(&guard->list, awaited, 0);
}

bool gv_model_guard_check(struct gv_request *request)
{
    struct guard guard = {request, gv_proxy_view(request->proxy), gv_model_guard_list(request)};
    bool is_allowed =
        request->model_plans != NULL ? close_options(&guard) : allows_plan(&guard, &request->plan);
    request->guard.workers = GV_GUARD_ANY_WORKER;
    if (is_allowed && guard.list.restricts_engines) {
        request->guard.workers = workers_for(request);
        is_allowed = allows_fields(&guard) &&
                     (request->guard.workers == GV_GUARD_ANY_WORKER || has_worker(&guard));
    }
    request->guard.checked_by = request->proxy->shared;
    return is_allowed;
}

bool gv_model_guard_is_ambiguous(const struct gv_request *request)
{
    const struct gv_plan *plan = &request->plan;
    /* The model of an upload may follow in the part that has not arrived. */
    if (plan->model.len > 0 || !gv_api_get(request->client->api)->is_model_optional ||
        !gv_route_depends_on_model(request->route) || plan->has_holder || request->upload.is_open) {
        return false;
    }
    const struct gv_registry_view *view = gv_proxy_view(request->proxy);
    const char *model = NULL;
    for (uint32_t i = 0; i < view->count; i++) {
        const struct gv_worker *worker = &view->workers[i];
        if (worker->model_count == 0 || worker->state == GV_WORKER_DRAINING ||
            !gv_model_guard_allows(request, worker)) {
            continue;
        }
        if (model != NULL && strcmp(model, worker->models[0]) != 0) {
            return true;
        }
        model = worker->models[0];
    }
    return false;
}

void gv_model_guard_word_refusal(struct gv_request *request)
{
    struct gv_allowlist list = gv_model_guard_list(request);
    if (list.is_missing) {
        gv_request_set_detail(request, "your tenant has no list of models; an operator adds one "
                                       "with --tenant-models TENANT=MODEL");
    } else if (list.restricts_engines ||
               (request->proxy->shared->config->providers != NULL && !list.has_all_providers)) {
        gv_request_set_detail(request, GV_MODEL_ACCESS_DETAIL);
    }
}

bool gv_model_guard_may_send(const struct gv_request *request, const struct gv_endpoint *endpoint)
{
    if (endpoint->provider == NULL) {
        return true;
    }
    struct gv_allowlist list = gv_model_guard_list(request);
    if (gv_allowlist_has_provider_model(&list, gv_slice_text(endpoint->provider->name))) {
        return true;
    }
    /* Event: A request was routed to a provider that its caller may not use, and was stopped before
     * its first byte. This is a bug in Grapevine; please report it. */
    gv_log(GV_LOG_ERROR, "provider.request_stopped", GV_STR("model", endpoint->provider->name),
           GV_STR("tenant", request->queueing.tenant_name),
           GV_STR("request_id", request->client->request_id));
    return false;
}
