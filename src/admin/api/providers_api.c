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

static const struct gv_report_rejections *describe_rejections(struct gv_report_memory *memory,
                                                              const struct gv_provider_model *model,
                                                              uint64_t wall_ms)
{
    struct gv_provider_rejections rejections = gv_provider_rejections(model, wall_ms);
    const struct gv_provider_rejection *last = &rejections.last;
    if (rejections.rejected_count == 0) {
        return nullptr;
    }
    json_t *summary = gv_report_keep(memory, gv_providers_sum_up_rejections(model, &rejections));
    const struct gv_report_rejections described = {
        .count = rejections.rejected_count,
        .requests = rejections.request_count,
        .status = last->status,
        .code = gv_report_string(memory, last->code),
        .param = gv_report_string(memory, last->param),
        .age_secs = wall_ms > last->at_ms ? (double)(wall_ms - last->at_ms) / 1000 : 0,
        .summary = gv_or_empty(json_string_value(summary))};
    return GV_REPORT_COPY(memory, &described);
}

static struct gv_report_provider_model describe_model(struct gv_report_memory *memory,
                                                      const struct gv_proxy_shared *shared,
                                                      const struct gv_registry_view *view,
                                                      const struct gv_provider_model *model)
{
    uint64_t wall_ms = gv_clock_wall_ms();
    struct gv_provider_condition condition = gv_provider_condition(model, wall_ms);
    struct state state = state_of(shared, view, model, condition.pause);
    struct gv_load load = gv_load_get(shared->load, model->worker.index);
    uint64_t pause_ms = condition.pause != GV_PAUSE_NONE ? condition.resumes_at_ms - wall_ms : 0;
    return (struct gv_report_provider_model){
        .name = gv_report_string(memory, model->name),
        .remote_name = gv_report_string(memory, model->remote),
        .state = state.name,
        .advice = state.advice,
        .resumes_in_secs = (double)pause_ms / 1000,
        .expected_wait_secs =
            condition.reported_at_ms > 0
                ? gv_known_number((double)gv_provider_wait_ms(model, wall_ms) / 1000)
                : (struct gv_maybe_number){},
        .in_flight = (uint64_t)load.own_count + load.remote_count,
        .kind = gv_provider_kind_of_model(model->provider->dialect, model->remote),
        .rejections = describe_rejections(memory, model, wall_ms)};
}

/* The texts are copied, because they belong to the view. */
static struct gv_report_provider describe_provider(struct gv_report_memory *memory,
                                                   const struct gv_proxy_shared *shared,
                                                   const struct gv_registry_view *view,
                                                   const struct gv_provider *provider)
{
    struct gv_report_provider described = {
        .name = gv_report_string(memory, provider->name),
        .url = gv_report_string(memory, provider->url),
        .is_peer = provider->is_peer,
        .has_key = provider->key != nullptr,
        .proxy = provider->proxy != nullptr
                     ? gv_report_string(memory, provider->proxy->uri.authority)
                     : nullptr};
    for (uint32_t i = 0; i < view->providers->model_count; i++) {
        if (view->providers->models[i]->provider == provider) {
            struct gv_report_provider_model model =
                describe_model(memory, shared, view, view->providers->models[i]);
            GV_REPORT_APPEND(memory, &described.models, &model);
        }
    }
    return described;
}

struct gv_report_provider_list gv_providers_state(struct gv_report_memory *memory,
                                                  const struct gv_proxy_shared *shared)
{
    struct gv_report_provider_list list = {};
    const struct gv_registry_view *view = gv_registry_acquire(shared->registry);
    for (uint32_t i = 0; view->providers != NULL && i < view->providers->count; i++) {
        struct gv_report_provider provider =
            describe_provider(memory, shared, view, view->providers->list[i]);
        GV_REPORT_APPEND(memory, &list, &provider);
    }
    gv_registry_release(shared->registry, view);
    return list;
}

void gv_providers_api_get(const struct gv_admin_parts *parts,
                          const struct gv_admin_request *request, struct gv_response *response)
{
    (void)request;
    struct gv_report_memory memory;
    gv_report_memory_init(&memory);
    const struct gv_report_providers report = {gv_providers_state(&memory, parts->shared)};
    gv_response_json(response, 200, GV_REPORT_ENCODE(&memory, providers, &report));
    gv_report_memory_deinit(&memory);
}
