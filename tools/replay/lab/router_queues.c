/*
 * router_queues.c - requests that wait in a router, as grapevine/routing/admission/queues.h
 * describes it for the proxy. The gossip engines carry the notices of the queues. See routers.h.
 */
#include "routers.h"

static struct gv_queues *queues_of(const struct routed *request)
{
    return request->grapevine->routers[request->query.router].queues;
}

static uint64_t wall_ms_of(const struct grapevine *grapevine, uint32_t router)
{
    return world_now(grapevine->world, router).wall_ms;
}

/* An earlier look replaces a later one, whose timer is ignored then. */
static void look_after(struct routed *request, uint64_t ms)
{
    struct grapevine *grapevine = request->grapevine;
    uint64_t at_us = grapevine->world->now_us + ms * 1000;
    if (at_us < request->look_at_us) {
        request->look_at_us = at_us;
        *queue_push(&grapevine->timers, at_us) =
            (struct world_event){.node = request->query.number, .number = at_us};
    }
}

static void on_first(struct gv_queued *queued)
{
    look_after(GV_CONTAINER(queued, struct routed, queued), 0);
}

/* Place the request, or let it wait. Returns as routers_choose(). */
static uint32_t look(struct routed *request)
{
    struct gv_queues *queues = queues_of(request);
    struct gv_queued *queued = &request->queued;
    const struct gv_hold *hold = &request->hold;
    uint64_t wall_ms = wall_ms_of(request->grapevine, request->query.router);
    struct gv_queue_status queue_status =
        gv_queues_status(queues, key_of(request), queued, wall_ms);
    bool keeps_waiting =
        gv_placement_keeps_waiting(&request->grapevine->routers[request->query.router].placement,
                                   &request->plan, &queue_status);
    uint32_t engine = keeps_waiting ? LAB_HELD : routers_place(request, queue_status);
    uint32_t again_ms;
    request->look_at_us = LAB_NEVER;
    request->grapevine->idle_until_us = 0;
    if (engine == LAB_HELD) {
        enum gv_hold_reason reason = keeps_waiting ? GV_HOLD_NONE : hold->reason;
        request->first_reason = gv_queued_is_waiting(queued) ? request->first_reason : reason;
        if (gv_queues_hold(queues, key_of(request), queued, reason, wall_ms, &again_ms) == GV_OK) {
            if (!keeps_waiting) {
                gv_queues_note_quote(queues, queued, &hold->quote);
            }
            look_after(request, routers_look_interval_ms(request->grapevine, again_ms));
            return routers_overflow(request) ? LAB_AT_PROVIDER : LAB_HELD;
        }
        engine = routers_place(request, (struct gv_queue_status){.position = GV_POSITION_EXEMPT});
    }
    if (engine == LAB_NONE) {
        gv_queues_leave(queues, queued, wall_ms);
    } else {
        gv_queues_charge_prompt(queues, key_of(request), &queued->sender,
                                missing_bytes_of(request) / BYTES_PER_TOKEN, hold->held_bytes);
        gv_queues_release(queues, queued, hold, wall_ms);
    }
    return engine;
}

static struct gv_sender sender_of(const struct lab_agents *agents, const struct lab_query *query)
{
    bool is_interactive = query->is_chat && agents->chats_are_interactive;
    struct gv_sender sender = {
        .weight = 1, .priority = is_interactive ? GV_PRIORITY_INTERACTIVE : GV_PRIORITY_DEFAULT};
    if (agents->tenant_count > 0) {
        const char name = (char)('a' + query->tenant);
        sender.tenant = gv_queues_tenant(gv_slice_of(&name, 1));
        sender.weight = agents->tenants[query->tenant].weight;
        int32_t offset = is_interactive ? 0 : agents->tenants[query->tenant].class_offset;
        sender.priority = (enum gv_priority)((int32_t)sender.priority + offset);
    }
    return sender;
}

uint32_t routers_admit(struct routed *request)
{
    const struct lab_context *context = &request->grapevine->context;
    request->queued =
        (struct gv_queued){.sender = sender_of(&context->options->agents, &request->query),
                           .on_first = on_first,
                           .fingerprint = gv_plan_fingerprint(&request->plan)};
    struct lab_targets targets = lab_targets_of(context->options->targets, request->query.tenant,
                                                request->query.prompt->session);
    request->queued.sender.target_ms = (uint32_t)(targets.set_s * 1000);
    request->queued.sender.asked_ms = (uint32_t)(targets.asked_s * 1000);
    if (routers_overflow(request)) {
        return LAB_AT_PROVIDER;
    }
    if (!context->contender->has_admission || request->query.avoid != LAB_NONE) {
        return routers_place(request, (struct gv_queue_status){.position = GV_POSITION_EXEMPT});
    }
    return look(request);
}

void routers_charge_answer(const struct routed *request, uint32_t output_tokens)
{
    gv_queues_charge(queues_of(request), key_of(request), &request->queued.sender,
                     (uint64_t)GV_QUEUE_OUTPUT_WEIGHT * output_tokens);
}

void routers_leave(struct routed *request)
{
    gv_queues_leave(queues_of(request), &request->queued,
                    wall_ms_of(request->grapevine, request->query.router));
}

bool routers_take_released(void *state, uint64_t now_us, struct lab_release *release)
{
    struct grapevine *grapevine = state;
    struct world_event timer;
    uint64_t at_us;
    while (queue_pop(&grapevine->timers, grapevine->start_us + now_us, &at_us, &timer)) {
        struct routed *request = grapevine->requests[timer.node];
        if (!gv_queued_is_waiting(&request->queued) || request->look_at_us != at_us) {
            continue;
        }
        request->query.now_us = now_us;
        uint32_t engine = look(request);
        if (engine != LAB_HELD) {
            *release = (struct lab_release){.number = timer.node,
                                            .engine = engine,
                                            .bytes = missing_bytes_of(request),
                                            .reason = request->first_reason};
            return true;
        }
    }
    return false;
}
