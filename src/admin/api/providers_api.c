/* providers_api.c - see providers_api.h. */
#include "admin/api/providers_api.h"

#include "grapevine/api/provider_dialect.h"
#include "grapevine/http/http_proxy.h"
#include "grapevine/net/loop.h"

struct state {
    const char *name;
    const char *advice;
};

static struct state state_of(const struct gv_proxy_shared *shared,
                             const struct gv_registry_view *view,
                             const struct gv_provider_model *model, enum gv_provider_pause pause)
{
    static const char *const advice[GV_PAUSE_COUNT] = {
        [GV_PAUSE_NONE] = "",
        [GV_PAUSE_THROTTLED] = "the provider has asked for a pause; raise the rate limit there",
        [GV_PAUSE_NO_CREDIT] = "the account's credit is used up; add more or raise its budget",
        [GV_PAUSE_REFUSED] = ("the provider does not know the key or the model; check "
                              "--provider-api-key-file and --provider-model")};
    uint32_t index = model->worker.index;
    if (gv_registry_find_provider_model(view, gv_slice_text(model->name)) == NULL) {
        return (struct state){"shadowed", "an engine lists this name and gets its requests; choose "
                                          "another one in --provider-model"};
    }
    if (model->provider->is_peer && gv_activity_is_silent(shared->activity, index)) {
        return (struct state){"silent",
                              "the cluster does not respond; see provider.silent in the log"};
    }
    if (pause == GV_PAUSE_NONE &&
        !gv_breakers_can_admit(shared->breakers, index, gv_clock_us() / 1000)) {
        return (struct state){"failing",
                              "its circuit breaker is open; see exchange.leg_failed in the log"};
    }
    if (pause == GV_PAUSE_NONE &&
        gv_provider_condition(model, 0).wait_ms == GV_PROVIDER_PAUSE_MAX_MS) {
        return (struct state){"failing",
                              "the cluster has no ready engine for this model, or a queue time of "
                              "an hour; check the name in --provider-model"};
    }
    struct gv_provider_rejections rejections = gv_provider_rejections(model, gv_clock_wall_ms());
    if (pause == GV_PAUSE_NONE && gv_provider_rejects_most(&rejections)) {
        return (struct state){"rejecting", "the provider rejects most requests; `vinectl status` "
                                           "names the error"};
    }
    return (struct state){gv_provider_pause_name(pause), advice[pause]};
}

json_t *gv_providers_sum_up_rejections(const struct gv_provider_model *model,
                                       const struct gv_provider_rejections *rejections)
{
    const struct gv_provider_rejection *last = &rejections->last;
    return json_sprintf("provider %s has rejected %u of a node's last %u requests, the latest with "
                        "status %u%s%s%s%s",
                        model->provider->name, rejections->rejected_count,
                        rejections->request_count, last->status,
                        last->code[0] != '\0' ? ", code " : "", last->code,
                        last->param[0] != '\0' ? ", param " : "", last->param);
}

static json_t *describe_rejections(const struct gv_provider_model *model, uint64_t wall_ms)
{
    struct gv_provider_rejections rejections = gv_provider_rejections(model, wall_ms);
    const struct gv_provider_rejection *last = &rejections.last;
    if (rejections.rejected_count == 0) {
        return json_null();
    }
    return json_pack("{s:i, s:i, s:i, s:s, s:s, s:f, s:o}", "count", (int)rejections.rejected_count,
                     "requests", (int)rejections.request_count, "status", (int)last->status, "code",
                     last->code, "param", last->param, "age_secs",
                     wall_ms > last->at_ms ? (double)(wall_ms - last->at_ms) / 1000 : 0.0,
                     "summary", gv_providers_sum_up_rejections(model, &rejections));
}

static json_t *describe_model(const struct gv_proxy_shared *shared,
                              const struct gv_registry_view *view,
                              const struct gv_provider_model *model)
{
    uint64_t wall_ms = gv_clock_wall_ms();
    struct gv_provider_condition condition = gv_provider_condition(model, wall_ms);
    struct state state = state_of(shared, view, model, condition.pause);
    struct gv_load load = gv_load_get(shared->load, model->worker.index);
    uint64_t pause_ms = condition.pause != GV_PAUSE_NONE ? condition.resumes_at_ms - wall_ms : 0;
    json_t *wait = condition.reported_at_ms > 0
                       ? json_real((double)gv_provider_wait_ms(model, wall_ms) / 1000)
                       : json_null();
    return json_pack("{s:s, s:s, s:s, s:s, s:f, s:o, s:I, s:s, s:o}", "name", model->name,
                     "remote_name", model->remote, "state", state.name, "advice", state.advice,
                     "resumes_in_secs", (double)pause_ms / 1000, "expected_wait_secs", wait,
                     "in_flight", (json_int_t)load.own_count + (json_int_t)load.remote_count,
                     "kind", gv_provider_kind_of_model(model->provider->dialect, model->remote),
                     "rejections", describe_rejections(model, wall_ms));
}

static json_t *describe_provider(const struct gv_proxy_shared *shared,
                                 const struct gv_registry_view *view,
                                 const struct gv_provider *provider)
{
    json_t *models = json_array();
    for (uint32_t i = 0; i < view->providers->model_count; i++) {
        if (view->providers->models[i]->provider == provider) {
            json_array_append_new(models, describe_model(shared, view, view->providers->models[i]));
        }
    }
    return json_pack("{s:s, s:s, s:b, s:b, s:s?, s:o}", "name", provider->name, "url",
                     provider->url, "is_peer", provider->is_peer, "has_key", provider->key != NULL,
                     "proxy", provider->proxy != NULL ? provider->proxy->uri.authority : NULL,
                     "models", models);
}

json_t *gv_providers_state(const struct gv_proxy_shared *shared)
{
    json_t *list = json_array();
    const struct gv_registry_view *view = gv_registry_acquire(shared->registry);
    for (uint32_t i = 0; view->providers != NULL && i < view->providers->count; i++) {
        json_array_append_new(list, describe_provider(shared, view, view->providers->list[i]));
    }
    gv_registry_release(shared->registry, view);
    return json_pack("{s:o}", "providers", list);
}

void gv_providers_api_get(const struct gv_admin_parts *parts,
                          const struct gv_admin_request *request, struct gv_response *response)
{
    (void)request;
    gv_response_json(response, 200, gv_providers_state(parts->shared));
}
