/*
 * router_overflow.c - a router chooses between the engines and the provider, with
 * grapevine/routing/names/fallback.h as the proxy does. See routers.h.
 */
#include "routers.h"

#define PROVIDED "cloud"

bool routers_add_provider(struct router_node *router)
{
    const struct lab_context *context = &router->grapevine->context;
    const struct gv_name_rule rule = {.name = MODEL,
                                      .fallback_count = 1,
                                      .fallback_wait_ms = context->options->overflow.after_ms,
                                      .fallbacks = {PROVIDED}};
    const struct gv_slice name = gv_slice_text(PROVIDED);
    struct gv_registry *registry = router->placement.registry;
    struct gv_names *names = NULL;
    router->providers = gv_providers_new();
    struct gv_provider *provider = router->providers != NULL
                                       ? gv_providers_add(router->providers, PROVIDED, "http://p")
                                       : NULL;
    if (provider == NULL ||
        gv_providers_add_model(router->providers, provider, name, name) == NULL) {
        return false;
    }
    provider->apis = PUBLIC_API;
    return gv_registry_set_providers(registry, router->providers) == GV_OK &&
           router->providers->models[0]->worker.index == context->engine_count &&
           gv_names_new(&rule, 1, &names) == GV_OK &&
           gv_registry_set_names(registry, names) == GV_OK;
}

static struct router_node *router_of(const struct routed *routed)
{
    return &routed->grapevine->routers[routed->query.router];
}

static uint64_t wall_ms_of(const struct routed *routed)
{
    return world_now(routed->grapevine->world, routed->query.router).wall_ms;
}

/* The caller releases the view. */
static struct gv_fallback_request describe(const struct routed *routed)
{
    const struct router_node *router = router_of(routed);
    bool is_held = gv_queued_is_waiting(&routed->queued);
    return (struct gv_fallback_request){
        .placement = &router->placement,
        .view = gv_registry_acquire(router->placement.registry),
        .queues = router->queues,
        .query = {.plan = &routed->plan,
                  .now_ms = ms_of(routed->query.now_us),
                  .wall_ms = wall_ms_of(routed),
                  .public_api = PUBLIC_API},
        .options = routed->options,
        .count = 2,
        .current = routed->choice,
        .session = routed->session,
        .held = is_held ? &routed->queued : NULL,
        .waited_ms = is_held ? wall_ms_of(routed) - routed->queued.since_ms : 0};
}

void routers_locate_session(struct routed *routed)
{
    static char key[] = POOL PROVIDED;
    const struct lab_overflow *overflow = &routed->grapevine->context.options->overflow;
    struct gv_planned_model *away = &routed->options[1];
    routed->options[0] = (struct gv_planned_model){.plan = routed->plan};
    routed->session = (struct gv_fallback_session){.option = 0};
    *away = routed->options[0];
    away->choice = (struct gv_name_choice){.wait_ms = overflow->after_ms, .is_fallback = true};
    away->plan.model = gv_slice_text(PROVIDED);
    away->plan.provider = router_of(routed)->providers->models[0];
    away->plan.legs[0].key = key;
    routed->options[0].plan.has_fallback = true;
    routed->choice = (struct gv_fallback_choice){.option = 0};
    struct gv_fallback_request request = describe(routed);
    routed->choice = gv_fallback_locate(&request, overflow->stay_ms);
    routed->session = request.session;
    routed->plan = routed->options[routed->choice.option].plan;
    gv_registry_release(request.placement->registry, request.view);
}

bool routers_overflow(struct routed *routed)
{
    struct router_node *router = router_of(routed);
    if (router->providers == NULL) {
        return false;
    }
    struct gv_fallback_request request = describe(routed);
    routed->choice = gv_fallback_pick(&request);
    routed->options[routed->choice.option].plan.session = routed->plan.session;
    routed->plan = routed->options[routed->choice.option].plan;
    gv_registry_release(request.placement->registry, request.view);
    if (routed->choice.option == 0) {
        return false;
    }
    routers_leave(routed);
    GV_ASSERT(routers_place(routed, (struct gv_queue_status){.position = GV_POSITION_EXEMPT}) ==
              routed->plan.provider->worker.index);
    gv_queues_release(router->queues, &routed->queued, &routed->reservation.decision.hold,
                      wall_ms_of(routed));
    gv_queues_count_diverted(router->queues, key_of(routed), &routed->diverted, wall_ms_of(routed));
    return true;
}
