/*
 * router_requests.c - a router places a request and learns from its answer. See routers.h.
 */
#include "grapevine/routing/placement/pulls.h"
#include "grapevine/routing/placement/skipping.h"
#include "grapevine/routing/sessions/sessions.h"
#include "routers.h"

static void mark_load_changed(struct router_node *router, const struct gv_reservation *reservation)
{
    router->changed[reservation->decision.worker] = true;
    router->changed[gv_reservation_worker(reservation)] = true;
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

static struct gv_reservation *reservation_of(struct routed *routed, uint32_t leg)
{
    return leg == 0 ? &routed->reservation : &routed->decode;
}

static bool is_sequential(const struct routed *routed)
{
    return routed->grapevine->context.options->pairs.dispatch == LAB_SEQUENTIAL;
}

/* What the picks of one attempt share. */
struct attempt {
    struct routed *routed;
    struct router_node *router;
    const struct gv_registry_view *view;
    struct gv_placement_query query;
};

static enum gv_pick_result pick_leg(const struct attempt *attempt, uint32_t leg)
{
    struct routed *routed = attempt->routed;
    const struct gv_placement *placement = &attempt->router->placement;
    struct gv_reservation *reservation = reservation_of(routed, leg);
    struct gv_placement_query query = attempt->query;
    query.leg = leg;
    if (leg > 0) {
        struct gv_prng prng;
        gv_prng_init(&prng, query.random);
        query.random = gv_prng_next(&prng);
    }
    struct gv_pick pick = gv_placement_pick(placement, attempt->view, &query, reservation);
    const struct gv_hold *hold = &reservation->decision.hold;
    if (pick.result == GV_PICK_HELD || hold->cost_ms >= routed->hold.cost_ms) {
        routed->hold = *hold;
    }
    if (pick.result == GV_PICK_HELD) {
        gv_provenance_note_hold(placement, &query, &reservation->decision, &routed->first_hold);
    }
    return pick.result;
}

/* If prefill might be skipped, decode is picked first, because its cache decides that. */
static enum gv_pick_result pick_legs(const struct attempt *attempt)
{
    struct routed *routed = attempt->routed;
    uint32_t skip_tokens = routed->grapevine->context.options->pairs.skip_tokens;
    const struct gv_skipping skipping = {.load = attempt->router->placement.load,
                                         .block_bytes = LAB_BLOCK_BYTES,
                                         .most_tokens = is_sequential(routed) ? skip_tokens : 0};
    bool may_skip =
        routed->query.avoid == LAB_NONE && gv_skipping_is_possible(&routed->plan, skipping);
    enum gv_pick_result result = pick_leg(attempt, may_skip ? 1 : 0);
    if (result != GV_PICK_PLACED || routed->plan.leg_count == 1) {
        return result;
    }
    if (!may_skip || !gv_skipping_apply(&routed->plan, skipping, &routed->decode.decision)) {
        return pick_leg(attempt, may_skip ? 0 : 1);
    }
    routed->reservation = routed->decode;
    routed->reservation.leg = 0;
    return GV_PICK_PLACED;
}

static uint32_t choose_pull_source(const struct attempt *attempt)
{
    const struct gv_placement *placement = &attempt->router->placement;
    struct gv_decision *decision = &attempt->routed->reservation.decision;
    if (gv_store_of(placement->load, decision->worker).kind != GV_STORE_PEERS) {
        return LAB_NONE;
    }
    struct gv_kv_pull pull = gv_pulls_choose(placement, attempt->view, &attempt->query, decision);
    return gv_kv_pull_has_source(pull) ? pull.source : LAB_NONE;
}

uint32_t routers_pull_source(void *state, uint32_t number)
{
    return routed_of(state, number)->pull_source;
}

/* With sequential dispatch, the decode worker has the prompt only after prefill. */
static void record_legs(const struct attempt *attempt)
{
    struct routed *routed = attempt->routed;
    const struct gv_placement *placement = &attempt->router->placement;
    struct gv_plan plan = *attempt->query.plan;
    const struct gv_provenance_query past = {.view = attempt->view,
                                             .excluded = attempt->query.excluded,
                                             .excluded_count = attempt->query.excluded_count,
                                             .first_hold = routed->first_hold};
    routers_note_session(routed);
    gv_provenance_trace(placement, &plan, &past, &routed->reservation);
    for (uint32_t leg = 0; leg < plan.leg_count; leg++) {
        struct gv_reservation *reservation = reservation_of(routed, leg);
        uint32_t engine = gv_reservation_worker(reservation);
        plan.records = plan.records && (leg == 0 || !is_sequential(routed));
        gv_placement_record(placement, &plan, gv_registry_find_index(attempt->view, engine),
                            attempt->query.routing_key, reservation);
        mark_load_changed(attempt->router, reservation);
    }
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
    struct gv_plan true_plan;
    struct gv_placement_query query = {.plan = &routed->plan,
                                       .routing_key = routing_key_of(grapevine, prompt),
                                       .random = request->random,
                                       .now_ms = ms_of(request->now_us),
                                       .wall_ms =
                                           world_now(grapevine->world, request->router).wall_ms,
                                       .queue_status = queue_status,
                                       .excluded = &request->avoid,
                                       .excluded_count = request->avoid != LAB_NONE,
                                       .ranks = {.api = RANK_API},
                                       .public_api = PUBLIC_API,
                                       .owner = &grapevine->truth};
    if (grapevine->context.options->knowledge == LAB_TRUTH && routed->plan.legs[0].count > 0) {
        uint64_t asked = routed->plan.legs[0].asked_count;
        /* As for the others, a request is a next turn if an engine has the prompt before it. */
        true_plan = routed->plan;
        true_plan.answered_bytes = asked > 1 ? (asked - 1) * LAB_BLOCK_BYTES : 0;
        grapevine->truth.prompt = prompt;
        query.plan = &true_plan;
        query.find_held = lab_truth_find_held;
    }
    /* The request's last router may have died. */
    routed->reservation = routed->decode = (struct gv_reservation){.has_load = false};
    routed->hold = (struct gv_hold){.reason = GV_HOLD_NONE};
    const struct attempt attempt = {routed, router, gv_registry_acquire(placement->registry),
                                    query};
    enum gv_pick_result result = pick_legs(&attempt);
    if (result == GV_PICK_PLACED) {
        routed->pull_source = choose_pull_source(&attempt);
        record_legs(&attempt);
    }
    gv_registry_release(placement->registry, attempt.view);
    if (result != GV_PICK_PLACED) {
        (void)gv_placement_finish(placement, &routed->reservation, GV_BREAKER_NEUTRAL,
                                  query.now_ms);
        (void)gv_placement_finish(placement, &routed->decode, GV_BREAKER_NEUTRAL, query.now_ms);
        return result == GV_PICK_HELD ? LAB_HELD : LAB_NONE;
    }
    const struct gv_reservation *last = reservation_of(routed, routed->plan.leg_count - 1);
    if (routed->plan.provider == NULL) {
        lab_truth_add(&grapevine->truth, last->decision.worker, prompt, &routed->pending);
    }
    return gv_reservation_worker(last);
}

/* Both legs have the same fingerprints here, so the session that the first has found stands. */
static void add_decode_leg(struct routed *routed)
{
    struct gv_plan *plan = &routed->plan;
    plan->leg_count = 2;
    plan->legs[0].pool = GV_POOL_PREFILL;
    plan->legs[1] = plan->legs[0];
    plan->legs[1].pool = GV_POOL_DECODE;
    plan->legs[1].key = routed->grapevine->decode_keys[routed->query.adapter];
}

uint32_t routers_choose(void *state, const struct lab_query *query, uint64_t *bytes)
{
    struct routed *routed = routed_of(state, query->number);
    routed->query = *query;
    routed->first_hold = (struct gv_first_hold){.is_held = false};
    routers_make_plan(routed);
    if (routed->grapevine->context.options->pairs.prefill_engines > 0) {
        add_decode_leg(routed);
    }
    if (routed->grapevine->context.options->overflow.after_ms > 0) {
        routers_locate_session(routed);
    }
    uint32_t engine = routers_admit(routed);
    *bytes = missing_bytes_of(routed);
    return engine;
}

uint32_t routers_prefill_engine(void *state, uint32_t number)
{
    const struct routed *routed = routed_of(state, number);
    return routed->plan.leg_count == 2 ? gv_reservation_worker(&routed->reservation) : LAB_NONE;
}

uint32_t routers_named_rank(void *state, uint32_t number, bool is_prefill)
{
    struct routed *routed = routed_of(state, number);
    const struct gv_reservation *reservation =
        reservation_of(routed, is_prefill ? 0 : routed->plan.leg_count - 1);
    return reservation->has_rank ? reservation->rank + 1 : 0;
}

/* Harmless when repeated. */
static void end_prefill(struct routed *routed, bool is_computed, enum gv_breaker_outcome outcome,
                        uint64_t now_us)
{
    struct router_node *router = &routed->grapevine->routers[routed->query.router];
    if (routed->reservation.has_load) {
        gv_placement_settle(&router->placement, &routed->plan, &routed->reservation, is_computed);
        (void)gv_placement_finish(&router->placement, &routed->reservation, outcome, ms_of(now_us));
        mark_load_changed(router, &routed->reservation);
    }
}

void routers_on_prefilled(void *state, uint32_t number, uint64_t now_us)
{
    struct routed *routed = routed_of(state, number);
    struct router_node *router = &routed->grapevine->routers[routed->query.router];
    const struct gv_placement *placement = &router->placement;
    routed->prefilled_us = now_us - routed->query.now_us;
    gv_placement_first_output(placement, &routed->reservation);
    end_prefill(routed, true, GV_BREAKER_GOOD, now_us);
    if (is_sequential(routed)) {
        uint32_t engine = gv_reservation_worker(&routed->decode);
        const struct gv_registry_view *view = gv_registry_acquire(placement->registry);
        gv_placement_record(placement, &routed->plan, gv_registry_find_index(view, engine),
                            gv_slice_of(NULL, 0), &routed->decode);
        gv_registry_release(placement->registry, view);
        mark_load_changed(router, &routed->decode);
    }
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
    struct gv_reservation *reservation = reservation_of(routed, routed->plan.leg_count - 1);
    gv_placement_first_output(&router->placement, reservation);
    if (answer->bytes > 0) {
        mark_load_changed(router, reservation);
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
    if (routed->plan.leg_count == 2) {
        (void)gv_placement_learn(&router->placement, &routed->plan, &routed->decode, &answer);
        answer.first_us = routed->prefilled_us;
        answer.total_us = end->now_us - routed->query.now_us;
    }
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
    struct gv_reservation *reservation = reservation_of(routed, routed->plan.leg_count - 1);
    gv_list_remove(&routed->pending.link);
    bool is_whole = !end->is_broken && !end->is_given_up;
    bool is_computed =
        end->is_given_up ? !routed->plan.stream : is_whole || reservation->uncached_bytes == 0;
    enum gv_breaker_outcome cut = end->is_broken ? GV_BREAKER_FAILED : GV_BREAKER_NEUTRAL;
    if (routed->plan.leg_count == 2) {
        end_prefill(routed, is_computed, GV_BREAKER_NEUTRAL, end->now_us);
    }
    if (is_whole && !routed->plan.stream) {
        gv_placement_first_output(&router->placement, reservation);
    }
    gv_placement_settle(&router->placement, &routed->plan, reservation, is_computed);
    (void)gv_placement_finish(&router->placement, reservation, is_whole ? GV_BREAKER_GOOD : cut,
                              ms_of(end->now_us));
    mark_load_changed(router, reservation);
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
