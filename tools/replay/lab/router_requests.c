/*
 * router_requests.c - a router places a request and learns from its answer. See routers.h.
 */
#include "grapevine/routing/sessions/sessions.h"
#include "routers.h"

static void mark_load_changed(struct router_node *router, uint32_t engine)
{
    router->changed[engine] = true;
    router->any_changed = true;
    router->grapevine->idle_until_us = 0;
}

static struct routed *routed_of(struct grapevine *grapevine, uint32_t number)
{
    while (number >= grapevine->request_count) {
        void *items = grapevine->requests;
        struct routed *request = gv_mem_new(GV_MEM_GENERAL, sizeof *request);
        GV_ASSERT(request != NULL && grow_array(&items, &grapevine->request_capacity,
                                                grapevine->request_count + 1, sizeof(void *)));
        request->grapevine = grapevine;
        gv_list_init(&request->pending.link);
        grapevine->requests = items;
        grapevine->requests[grapevine->request_count++] = request;
    }
    return grapevine->requests[number];
}

/* Agents send no hint of their session, except to the policy that knows nothing else. */
static struct gv_slice routing_key_of(const struct grapevine *grapevine,
                                      const struct corpus_prompt *prompt)
{
    const struct lab_context *context = &grapevine->context;
    bool has_key = !context->corpus->grows || strcmp(context->contender->policy, "manual") == 0;
    return gv_slice_of(&prompt->session, has_key ? sizeof prompt->session : 0);
}

uint32_t routers_place(struct routed *routed, struct gv_queue_status queue_status)
{
    struct grapevine *grapevine = routed->grapevine;
    const struct lab_query *request = &routed->query;
    struct router_node *router = &grapevine->routers[request->router];
    const struct gv_placement *placement = &router->placement;
    const struct corpus_prompt *prompt = request->prompt;
    if (routed->first_hold.is_held) {
        gv_sessions_catch_up(gv_tries_sessions(placement->tries), &routed->plan);
    }
    struct gv_plan plan = routed->plan;
    struct gv_placement_query query = {.plan = &plan,
                                       .routing_key = routing_key_of(grapevine, prompt),
                                       .random = request->random,
                                       .now_ms = ms_of(request->now_us),
                                       .wall_ms =
                                           world_now(grapevine->world, request->router).wall_ms,
                                       .queue_status = queue_status,
                                       .excluded = &request->avoid,
                                       .excluded_count = request->avoid != LAB_NONE,
                                       .public_api = PUBLIC_API,
                                       .owner = &grapevine->truth};
    if (grapevine->context.options->knowledge == LAB_TRUTH && plan.legs[0].count > 0) {
        uint64_t asked = plan.legs[0].asked_count;
        /* As for the others, a request is a next turn if an engine has the prompt before it. */
        plan.answered_bytes = asked > 1 ? (asked - 1) * LAB_BLOCK_BYTES : 0;
        grapevine->truth.prompt = prompt;
        query.find_held = lab_truth_find_held;
    }
    struct gv_reservation *reservation = &routed->reservation;
    *reservation = (struct gv_reservation){.has_load = false}; /* its last router may have died */
    const struct gv_registry_view *view = gv_registry_acquire(placement->registry);
    struct gv_pick pick = gv_placement_pick(placement, view, &query, reservation);
    if (pick.result == GV_PICK_HELD) {
        gv_provenance_note_hold(placement, &query, &reservation->decision, &routed->first_hold);
    }
    uint32_t engine = pick.result == GV_PICK_PLACED ? pick.worker->index : LAB_NONE;
    if (engine != LAB_NONE) {
        const struct gv_provenance_query past = {.view = view,
                                                 .excluded = query.excluded,
                                                 .excluded_count = query.excluded_count,
                                                 .first_hold = routed->first_hold};
        routers_note_session(routed);
        gv_provenance_trace(placement, &plan, &past, reservation);
        gv_placement_record(placement, &plan, pick.worker, query.routing_key, reservation);
        mark_load_changed(router, engine);
    }
    if (engine != LAB_NONE && plan.provider == NULL) {
        lab_truth_add(&grapevine->truth, engine, prompt, &routed->pending);
    }
    gv_registry_release(placement->registry, view);
    return pick.result == GV_PICK_HELD ? LAB_HELD : engine;
}

uint32_t routers_choose(void *state, const struct lab_query *query, uint64_t *bytes)
{
    struct routed *routed = routed_of(state, query->number);
    routed->query = *query;
    routed->first_hold = (struct gv_first_hold){.is_held = false};
    routers_make_plan(routed);
    if (routed->grapevine->context.options->overflow.after_ms > 0) {
        routers_locate_session(routed);
    }
    uint32_t engine = routers_admit(routed);
    *bytes = routed->reservation.uncached_bytes;
    return engine;
}

void routers_drop_held(void *state, uint32_t number)
{
    struct grapevine *grapevine = state;
    routers_leave(routed_of(grapevine, number));
    grapevine->idle_until_us = 0;
}

void routers_on_first_token(void *state, const struct lab_progress *answer)
{
    struct grapevine *grapevine = state;
    struct router_node *router = &grapevine->routers[answer->router];
    struct routed *routed = routed_of(grapevine, answer->number);
    gv_list_remove(&routed->pending.link);
    if (!routed->plan.stream) {
        return;
    }
    gv_placement_first_output(&router->placement, &routed->reservation);
    if (answer->bytes > 0) {
        mark_load_changed(router, answer->engine);
    }
}

/* The first output of an answer in one piece is its end. */
static void learn(struct router_node *router, struct routed *routed, const struct lab_progress *end)
{
    enum lab_knowledge knowledge = router->grapevine->context.options->knowledge;
    uint64_t total_us = end->first_us + end->stream_us;
    struct gv_placement_answer answer = {.prompt_tokens = end->prompt_tokens,
                                         .has_cached =
                                             knowledge == LAB_ANSWERS || knowledge == LAB_EVENTS,
                                         .is_timed = true,
                                         .first_us = routed->plan.stream ? end->first_us : total_us,
                                         .total_us = total_us,
                                         .output_tokens = end->output_tokens};
    answer.cached_tokens = answer.has_cached ? end->cached_tokens : 0;
    if (end->attribution != NULL) {
        gv_attribute(&router->placement, &routed->plan, &routed->reservation, &answer,
                     end->attribution);
    }
    router->grapevine->emptied_count +=
        gv_placement_learn(&router->placement, &routed->plan, &routed->reservation, &answer) > 0;
}

/* Engines tell the usage at the end, so nothing is learnt from an answer that is cut off. As in the
 * proxy, an unstreamed prompt whose client has gone is taken to be computed. */
void routers_handle_end(void *state, const struct lab_progress *end)
{
    struct grapevine *grapevine = state;
    struct router_node *router = &grapevine->routers[end->router];
    struct routed *routed = routed_of(grapevine, end->number);
    struct gv_reservation *reservation = &routed->reservation;
    gv_list_remove(&routed->pending.link);
    bool is_whole = !end->is_broken && !end->is_given_up;
    bool is_computed =
        end->is_given_up ? !routed->plan.stream : is_whole || reservation->uncached_bytes == 0;
    enum gv_breaker_outcome cut = end->is_broken ? GV_BREAKER_FAILED : GV_BREAKER_NEUTRAL;
    if (is_whole && !routed->plan.stream) {
        gv_placement_first_output(&router->placement, reservation);
    }
    gv_placement_settle(&router->placement, &routed->plan, reservation, is_computed);
    (void)gv_placement_finish(&router->placement, reservation, is_whole ? GV_BREAKER_GOOD : cut,
                              ms_of(end->now_us));
    mark_load_changed(router, end->engine);
    if (routed->plan.provider != NULL) {
        gv_queues_leave(router->queues, &routed->diverted,
                        world_now(grapevine->world, end->router).wall_ms);
        return;
    }
    routers_charge_answer(routed, end->output_tokens);
    if (end->is_given_up) {
        routers_leave(routed);
    }
    if (is_whole) {
        learn(router, routed, end);
    }
}
