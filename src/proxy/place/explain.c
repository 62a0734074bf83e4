/* explain.c - see explain.h. */
#include "grapevine/proxy/explain.h"

#include "grapevine/api/public_api.h"
#include "grapevine/api/stored.h"
#include "grapevine/base/mem.h"
#include "grapevine/net/loop.h"
#include "grapevine/proxy/plan_builder.h"
#include "grapevine/proxy/sender.h"
#include "proxy/pd/skip_limits.h"
#include "proxy/place/leg_ranks.h"
#include "proxy/place/queue/exemption.h"
#include "proxy/read/outlining.h"
#include "proxy/read/stored_response.h"
#include <stdio.h>

static enum gv_err explain_leg(struct gv_explain *explain, const struct gv_placement *placement,
                               struct gv_placement_query query)
{
    const struct gv_plan *plan = query.plan;
    uint32_t leg = query.leg;
    struct gv_explain_leg *result = &explain->legs[leg];
    struct gv_candidate *candidates =
        gv_mem_new(GV_MEM_GENERAL, GV_CANDIDATES_MAX * sizeof *candidates);
    if (candidates == NULL) {
        return GV_ENOMEM;
    }
    struct gv_reservation none = {
        .decision = {.candidates = candidates, .candidate_room = GV_CANDIDATES_MAX}};
    gv_random_bytes(&query.random, sizeof query.random);
    struct gv_pick pick = gv_placement_pick(placement, explain->view, &query, &none);
    result->pool = plan->legs[leg].pool;
    result->prompt_bytes = plan->text_bytes;
    result->panics = none.panics;
    result->decision = none.decision;
    result->passed_count =
        gv_placement_passed_over(placement, explain->view, &query, none.panics, result->passed);
    snprintf(result->key, sizeof result->key, "%s", plan->legs[leg].key);
    if (pick.result == GV_PICK_PLACED || pick.result == GV_PICK_HELD) {
        const struct gv_worker *worker =
            gv_registry_find_index(explain->view, gv_reservation_worker(&none));
        snprintf(result->worker, sizeof result->worker, "%s", worker->url);
        result->context_tokens = gv_placement_context_needed(placement, plan, worker);
    } else if (explain->problem == GV_PROBLEM_NONE || leg == 0) {
        explain->problem = gv_plan_problem(plan, pick.result);
        gv_placement_describe(placement, explain->view, &query, explain->detail);
    }
    return GV_OK;
}

/* Replace `*plan` by the plan of the model that the request would get now. Returns whether that is
 * another model. */
static bool pick_model(struct gv_explain *explain, struct gv_model_conditions conditions,
                       struct gv_model_plans *model_plans, struct gv_plan *plan)
{
    struct gv_fallback_choice choice = gv_model_plans_pick(model_plans, &conditions);
    bool is_other = choice.option != model_plans->current;
    gv_model_plans_use(model_plans, choice.option, plan);
    model_plans->reason = choice.reason;
    memcpy(explain->asked_model, model_plans->name, sizeof explain->asked_model);
    memcpy(explain->preferred_model, model_plans->options[0].model,
           sizeof explain->preferred_model);
    explain->is_fallback = gv_model_plans_is_fallback(model_plans);
    explain->fallback_reason = choice.reason;
    return is_other;
}

/* Errors: GV_EINVAL the request would be refused, and explain->problem says why; GV_ENOMEM. */
static enum gv_err make_plan(struct gv_explain *explain, struct gv_model_plans_input input,
                             struct gv_prompt_reader *reader, struct gv_plan *plan,
                             struct gv_model_plans **made)
{
    const struct gv_proxy_shared *shared = input.shared;
    struct gv_model_plans *model_plans = NULL;
    struct gv_buf text;
    struct gv_prompt prompt;
    struct gv_slice id;
    gv_buf_init(&text, GV_MEM_REQUEST, shared->config->max_payload_bytes * 2);
    enum gv_err err =
        gv_prompt_read(reader, input.api, input.body, &text, &prompt, &explain->problem);
    if (err == GV_OK) {
        input.prompt = &prompt;
        err = gv_model_plans_make(&input, plan, &model_plans, &explain->problem);
    }
    gv_buf_deinit(&text);
    if (err != GV_OK) {
        snprintf(explain->detail, sizeof explain->detail, "%s", gv_prompt_reader_detail(reader));
        return err;
    }
    explain->problem = gv_plan_check_pair(plan, &prompt, explain->detail);
    if (explain->problem != GV_PROBLEM_NONE) {
        gv_model_plans_free(model_plans);
        gv_plan_deinit(plan);
        return GV_EINVAL;
    }
    if (gv_stored_find(input.api, gv_slice_text(""), prompt.previous, &id) != NULL) {
        (void)gv_stored_response_bind(shared, explain->view, id, plan, model_plans);
    }
    *made = model_plans;
    return GV_OK;
}

/* Drop the prefill leg if a real request would skip it (skipping.h). The lack of a prefill worker
 * is then no error. */
static void skip_prefill(struct gv_explain *explain, const struct gv_proxy_shared *shared,
                         struct gv_plan *plan)
{
    const struct gv_explain_leg *decode = &explain->legs[1];
    if (gv_skipping_is_possible(plan, gv_skipping_of(shared, plan)) && decode->worker[0] != '\0' &&
        gv_skipping_apply(plan, gv_skipping_of(shared, plan), &decode->decision)) {
        gv_mem_free(GV_MEM_GENERAL, explain->legs[0].decision.candidates);
        explain->legs[0] = *decode;
        explain->leg_count = 1;
        explain->problem = GV_PROBLEM_NONE;
    }
    explain->skip = plan->skip;
}

/* Fill in the request's class and the figures of its queue in explain->wait, and set
 * query->queue_status. Returns false if the request is exempt from waiting. */
static bool describe_queue(struct gv_explain *explain, const struct gv_proxy_shared *shared,
                           struct gv_explain_headers headers, struct gv_placement_query *query)
{
    const char *key = query->plan->legs[0].key;
    struct gv_queued queued = {
        .sender = gv_sender_of(shared->config, headers.tenant, gv_terms_class(headers.priority)),
        .fingerprint = gv_plan_fingerprint(query->plan)};
    queued.sender.asked_ms = gv_sender_parse_target(headers.slo_ttft_ms);
    explain->wait.target_ms = gv_sender_target_ms(&queued.sender);
    explain->wait.priority = queued.sender.priority;
    if (gv_exemption_covers_all(shared) || query->plan->text_bytes == 0) {
        return false;
    }
    struct gv_queue_view view;
    (void)gv_queues_view(shared->queues, key, query->wall_ms, &view);
    for (uint32_t i = 0; i <= (uint32_t)queued.sender.priority; i++) {
        explain->wait.ahead_count += view.all[i];
    }
    explain->wait.longest_ms = view.longest_ms;
    explain->wait.expected_ms =
        gv_queues_expected_wait(shared->queues, key, &queued, query->wall_ms);
    if (gv_route_needs_slot(gv_route_of(GV_METHOD_POST, headers.path))) {
        query->queue_status = gv_queues_status(shared->queues, key, &queued, query->wall_ms);
    }
    return true;
}

/* Set explain->wait.reason by the rules of queueing.c. A request waits if a leg's worker has no
 * room, or if every leg without a worker has an engine that is paused or may be started. */
static void find_wait(struct gv_explain *explain, const struct gv_proxy_shared *shared,
                      const struct gv_plan *plan)
{
    bool has_no_worker =
        explain->problem == GV_PROBLEM_NO_AVAILABLE || explain->problem == GV_PROBLEM_NO_PAIR;
    bool awaits_worker = has_no_worker;
    for (uint32_t i = 0; i < explain->leg_count; i++) {
        const struct gv_explain_leg *leg = &explain->legs[i];
        enum gv_hold_reason reason = leg->decision.hold.reason;
        if (leg->worker[0] == '\0') {
            awaits_worker =
                awaits_worker && (gv_exemption_has_paused_engine(shared, explain->view, plan, i,
                                                                 gv_clock_us() / 1000) ||
                                  gv_exemption_start_wait_ms(shared, explain->view, plan) > 0);
        } else if (reason != GV_HOLD_NONE && explain->problem == GV_PROBLEM_NONE &&
                   explain->wait.reason == NULL) {
            explain->wait.reason = gv_hold_name(reason);
            explain->wait.meaning = gv_hold_meaning(reason);
        }
    }
    if (awaits_worker) {
        explain->problem = GV_PROBLEM_NONE;
        explain->wait.reason = GV_AWAITS_WORKER;
        explain->wait.meaning = GV_AWAITS_WORKER_MEANING;
    }
}

/* Explain the legs and the wait for the side that `plan` uses, which is conditions->query.plan. */
static enum gv_err explain_side(struct gv_explain *explain,
                                const struct gv_model_conditions *conditions,
                                struct gv_explain_headers headers, struct gv_plan *plan)
{
    struct gv_placement_query query = conditions->query;
    enum gv_err err = GV_OK;
    (void)gv_slice_copy_text(plan->model, explain->model, sizeof explain->model);
    bool may_wait = describe_queue(explain, conditions->shared, headers, &query);
    /* The order is that of legs.c, because the second worker has to suit the first. */
    bool is_decode_first = gv_skipping_is_possible(plan, gv_skipping_of(conditions->shared, plan));
    explain->leg_count = plan->leg_count;
    for (uint32_t i = 0; i < plan->leg_count && err == GV_OK; i++) {
        query.leg = is_decode_first ? 1 - i : i;
        err = explain_leg(explain, conditions->placement, query);
        query.partner =
            gv_registry_find(explain->view, gv_slice_text(explain->legs[query.leg].worker));
    }
    if (err == GV_OK) {
        skip_prefill(explain, conditions->shared, plan);
    }
    if (err == GV_OK && may_wait) {
        find_wait(explain, conditions->shared, plan);
    }
    return err;
}

static void forget_legs(struct gv_explain *explain)
{
    for (uint32_t i = 0; i < explain->leg_count; i++) {
        gv_mem_free(GV_MEM_GENERAL, explain->legs[i].decision.candidates);
    }
    explain->leg_count = 0;
}

/* The queue entry of a request that would be held; its reason is NONE if it would not. */
static struct gv_queued find_hold(const struct gv_explain *explain)
{
    struct gv_queued held = {.sender = {.weight = 1, .priority = explain->wait.priority}};
    for (uint32_t i = 0; i < explain->leg_count && held.reason == GV_HOLD_NONE; i++) {
        held.reason = explain->legs[i].decision.hold.reason;
    }
    return held;
}

static void begin_again(struct gv_explain *explain)
{
    forget_legs(explain);
    memset(explain->legs, 0, sizeof explain->legs);
    explain->wait = (struct gv_explain_wait){.reason = NULL};
}

/* As in placing.c, a request that would be held reviews its side. */
static enum gv_err explain_model(struct gv_explain *explain,
                                 const struct gv_model_conditions *conditions,
                                 struct gv_explain_headers headers, struct gv_plan *plan)
{
    explain->side_reason = GV_SIDE_NONE;
    if (plan->other == NULL) {
        return explain_side(explain, conditions, headers, plan);
    }
    struct gv_side_request request = {.placement = conditions->placement,
                                      .view = conditions->view,
                                      .query = conditions->query,
                                      .queues = conditions->shared->queues};
    struct gv_side_choice choice = gv_sides_locate(&request);
    if (choice.changes) {
        gv_plan_change_side(plan);
    }
    explain->side_reason = choice.reason;
    enum gv_err err = explain_side(explain, conditions, headers, plan);
    const struct gv_queued held = find_hold(explain);
    if (err != GV_OK || held.reason == GV_HOLD_NONE) {
        return err;
    }
    gv_skipping_undo(plan);
    request.held = &held;
    choice = gv_sides_review(&request);
    if (!choice.changes) {
        return GV_OK;
    }
    gv_plan_change_side(plan);
    begin_again(explain);
    explain->side_reason = choice.reason;
    return explain_side(explain, conditions, headers, plan);
}

/* As in placing.c, a request that would be held chooses its model again. */
static enum gv_err explain_rule(struct gv_explain *explain, struct gv_model_conditions conditions,
                                struct gv_explain_headers headers,
                                struct gv_model_plans *model_plans, struct gv_plan *plan)
{
    (void)pick_model(explain, conditions, model_plans, plan);
    for (;;) {
        enum gv_err err = explain_model(explain, &conditions, headers, plan);
        const struct gv_queued held = find_hold(explain);
        struct gv_model_conditions waiting = conditions;
        waiting.held = &held;
        gv_skipping_undo(plan);
        if (err != GV_OK || held.reason == GV_HOLD_NONE ||
            !pick_model(explain, waiting, model_plans, plan)) {
            return err;
        }
        begin_again(explain);
    }
}

static enum gv_err explain_plan(struct gv_explain *explain, const struct gv_proxy_shared *shared,
                                struct gv_prompt_reader *reader, enum gv_api api,
                                struct gv_slice body, struct gv_explain_headers headers)
{
    struct gv_plan plan;
    struct gv_model_plans_input input = {.shared = shared,
                                         .view = explain->view,
                                         .allowlist =
                                             gv_allowlist_of(shared->config, headers.tenant),
                                         .api = api,
                                         .body = body,
                                         .session = gv_model_plans_session(headers.routing_key)};
    const struct gv_slice none = gv_slice_of(NULL, 0);
    input.sender = gv_outlining_sender(shared, headers.tenant, none, none, headers.routing_key);
    struct gv_model_plans *model_plans = NULL;
    enum gv_err err = make_plan(explain, input, reader, &plan, &model_plans);
    if (err != GV_OK) {
        return err == GV_EINVAL ? GV_OK : err;
    }
    explain->session = plan.session;
    const struct gv_worker **eligible =
        gv_mem_resize(GV_MEM_REQUEST, NULL, GV_WORKERS_MAX * sizeof *eligible);
    struct gv_placement placement = gv_proxy_placement(shared, eligible);
    err = eligible == NULL ? GV_ENOMEM : GV_OK;
    const struct gv_head head = {.method = GV_METHOD_POST, .path = headers.path};
    struct gv_placement_query query = {.plan = &plan,
                                       .public_api = gv_public_api_of(&head),
                                       .routing_key = headers.routing_key,
                                       .target = headers.target,
                                       .now_ms = gv_clock_us() / 1000,
                                       .wall_ms = gv_clock_wall_ms(),
                                       .dry = true};
    if (gv_route_needs_slot(gv_route_of(GV_METHOD_POST, headers.path))) {
        bool is_tenant = headers.tenant.len > 0;
        query.ranks = gv_rank_terms_read(
            api, gv_rank_header_counts(shared->config, is_tenant) ? headers.rank : none,
            is_tenant ? none : body);
    }
    const struct gv_model_conditions conditions = {
        .shared = shared, .placement = &placement, .view = explain->view, .query = query};
    if (err == GV_OK) {
        err = model_plans != NULL ? explain_rule(explain, conditions, headers, model_plans, &plan)
                                  : explain_model(explain, &conditions, headers, &plan);
    }
    gv_model_plans_free(model_plans);
    gv_mem_free(GV_MEM_REQUEST, eligible);
    gv_plan_deinit(&plan);
    return err;
}

enum gv_err gv_explain_init(struct gv_explain *explain, const struct gv_proxy_shared *shared,
                            enum gv_api api, struct gv_slice body,
                            struct gv_explain_headers headers)
{
    struct gv_prompt_reader *reader;
    enum gv_err err = gv_prompt_reader_new(&reader);
    if (err != GV_OK) {
        return err;
    }
    memset(explain, 0, sizeof *explain);
    explain->wait.priority = GV_PRIORITY_DEFAULT;
    explain->registry = shared->registry;
    explain->view = gv_registry_acquire(shared->registry);
    err = explain_plan(explain, shared, reader, api, body, headers);
    gv_prompt_reader_free(reader);
    if (err != GV_OK) {
        gv_explain_deinit(explain);
    }
    return err;
}

void gv_explain_deinit(struct gv_explain *explain)
{
    forget_legs(explain);
    gv_registry_release(explain->registry, explain->view);
}
