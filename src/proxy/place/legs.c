/* legs.c - see legs.h. */
#include "proxy/place/legs.h"

#include "grapevine/base/log.h"
#include "grapevine/engines/engine.h"
#include "grapevine/routing/health/not_now.h"
#include "grapevine/routing/placement/sides.h"
#include "grapevine/routing/sessions/sessions.h"
#include "proxy/attribution/prefill_causes.h"
#include "proxy/migration/stall.h"
#include "proxy/names/misreading.h"
#include "proxy/names/model_guard.h"
#include "proxy/names/model_plans.h"
#include "proxy/pd/handover.h"
#include "proxy/pd/late_side.h"
#include "proxy/pd/skip_limits.h"
#include "proxy/place/leg_ranks.h"
#include "proxy/place/provider_leg.h"
#include "proxy/place/queue/exemption.h"
#include "proxy/relay/abort_check.h"
#include "proxy/relay/leg_answer.h"
#include "proxy/retry/blast_radius.h"
#include "proxy/send/abort.h"
#include "proxy/send/pulling.h"
#include "proxy/send/sending.h"
#include "proxy/telemetry/leg_metrics.h"
#include "proxy/telemetry/trace.h"

/* ---- circuit breakers ---- */

static void log_turn(const char *url, struct gv_breaker_turn turn)
{
    if (turn.from == turn.to) {
        return;
    }
    /* Event: This node's circuit breaker of a worker has changed its state. While it is open, the
     * worker gets no requests. */
    gv_log(turn.to == GV_BREAKER_CLOSED ? GV_LOG_INFO : GV_LOG_WARN, "worker.breaker",
           GV_STR("worker", url), GV_STR("from", gv_breaker_state_name(turn.from)),
           GV_STR("to", gv_breaker_state_name(turn.to)));
}

void gv_leg_report(struct gv_request *request, struct gv_leg *leg, enum gv_breaker_outcome outcome)
{
    log_turn(leg->endpoint->url, gv_placement_report(&request->proxy->placement, &leg->reservation,
                                                     outcome, gv_request_now_ms(request)));
}

enum gv_breaker_outcome gv_leg_outcome(struct gv_verdict verdict)
{
    if (verdict.kind == GV_VERDICT_OUTPUT) {
        return GV_BREAKER_GOOD;
    }
    bool is_fault = verdict.kind == GV_VERDICT_FAILED || verdict.kind == GV_VERDICT_STOPPED;
    return is_fault && gv_retry_is_retryable(verdict.status) ? GV_BREAKER_FAILED
                                                             : GV_BREAKER_NEUTRAL;
}

void gv_leg_report_ranks(struct gv_request *request, const struct gv_leg *leg)
{
    const struct gv_registry_view *view = gv_proxy_view(request->proxy);
    const struct gv_worker *worker = gv_registry_find_index(view, leg->worker);
    if (worker == NULL || worker->engine == worker->index) {
        return;
    }
    for (uint32_t i = 0; i < view->count; i++) {
        const struct gv_worker *rank = &view->workers[i];
        if (rank->engine == worker->engine && rank->index != worker->index) {
            struct gv_breaker_turn turn = gv_breakers_note_host_failure(
                request->proxy->shared->breakers, rank->index, gv_request_now_ms(request));
            log_turn(rank->url, turn);
        }
    }
}

/* ---- release ---- */

/* Has the engine probably computed the prompt of this leg, which is ending? If not, the prompt is
 * withdrawn from the trie. Any output proves that it has. An answer that is not streamed shows
 * nothing before its end, so if such a leg is cancelled, the prompt is assumed to be computed: the
 * client is likely to retry, and should reach the same cache. */
static bool may_be_computed(const struct gv_request *request, const struct gv_leg *leg)
{
    if (request->plan.leg_count == 2 && request->legs[GV_LEG_DECODE].reader.has_output) {
        return true; /* covers the prefill leg, whose response may not have been read yet */
    }
    if (leg->head_at_ms > 0) {
        return leg->reader.has_output;
    }
    return !request->plan.stream && leg->upstream.sent_us > 0 && leg->cause == GV_CAUSE_NONE;
}

/* Unless the leg's outcome was reported before, the circuit breaker gets it here. If a response
 * head has arrived, its verdict decides. A leg that was cancelled earlier says nothing about the
 * worker; but a half-open breaker (TRIAL) needs an outcome, so there it counts as a failure. */
void gv_leg_release(struct gv_request *request, struct gv_leg *leg)
{
    bool is_unfinished =
        leg->upstream.phase == GV_UPSTREAM_WAITING || leg->upstream.phase == GV_UPSTREAM_ANSWERING;
    bool was_tried = leg->upstream.begun_us > 0 || leg->cause != GV_CAUSE_NONE;
    if (leg->reservation.has_load && was_tried) {
        gv_leg_metrics_count(request, leg);
        if (request->trace != NULL) {
            gv_trace_end_leg(request, leg);
        }
    }
    gv_placement_settle(&request->proxy->placement, &request->plan, &leg->reservation,
                        may_be_computed(request, leg));
    gv_upstream_cancel(&leg->upstream);
    gv_abort_check_cancel(leg);
    if (is_unfinished) {
        gv_abort_send(request->proxy, leg->endpoint, leg->worker, leg->rid);
    }
    enum gv_breaker_outcome outcome = GV_BREAKER_NEUTRAL;
    if (leg->head_at_ms > 0) {
        outcome = gv_leg_outcome(leg->reader.verdict);
    } else if (gv_breakers_state(request->proxy->shared->breakers, leg->worker) ==
               GV_BREAKER_TRIAL) {
        outcome = GV_BREAKER_FAILED;
    }
    log_turn(leg->endpoint->url, gv_placement_finish(&request->proxy->placement, &leg->reservation,
                                                     outcome, gv_request_now_ms(request)));
}

/* ---- which workers are left? ---- */

bool gv_legs_may_reuse_worker(const struct gv_request *request, uint32_t index)
{
    for (uint32_t i = 0; i < request->plan.leg_count; i++) {
        if (request->legs[i].worker == index && gv_leg_lacks_rank(request, &request->legs[i])) {
            return true;
        }
    }
    return gv_handover_may_reuse_worker(request, index) ||
           gv_continuation_may_reuse_worker(request, index);
}

static bool is_permitted(void *owner, const struct gv_worker *worker)
{
    return gv_model_guard_allows(owner, worker) && gv_misreading_allows(owner, worker) &&
           gv_blast_radius_allows(owner, worker) && gv_stall_allows_target(owner, worker);
}

/* May is_permitted() refuse any worker? Most requests save its calls. */
static bool is_restricted(const struct gv_request *request)
{
    return request->guard.workers != GV_GUARD_ANY_WORKER || gv_misreading_is_possible(request) ||
           gv_blast_radius_is_reached(request) || request->migration.cause != GV_CAUSE_NONE;
}

static bool can_continue(void *owner, const struct gv_worker *worker)
{
    return gv_continuation_allows(owner, worker) && is_permitted(owner, worker);
}

static bool has_room(void *owner, const struct gv_worker *worker)
{
    const struct gv_request *request = owner;
    return !gv_activity_is_full(request->proxy->shared->activity, worker->index,
                                gv_request_now_ms(request)) &&
           gv_not_now_has_room(request->proxy->shared->load, worker, 1,
                               gv_request_now_ms(request)) &&
           (request->retry.has_begun ? can_continue(owner, worker) : is_permitted(owner, worker));
}

static bool can_continue_without_replay(void *owner, const struct gv_worker *worker)
{
    return (gv_continuation_methods(owner, worker) & ~GV_RESUME_BIT(GV_RESUME_REPLAY)) != 0 &&
           can_continue(owner, worker);
}

/* A replay generates the broken answer again from its start, which is slow and may give other text.
 * So leave out workers that can continue only by replay, unless that leaves none. */
static void avoid_replay(const struct gv_request *request, struct gv_placement_query *query)
{
    struct gv_placement_query narrow = *query;
    narrow.allows = can_continue_without_replay;
    narrow.needs_progress = true;
    if (gv_placement_has_another(&request->proxy->placement, request->proxy->view, &narrow)) {
        *query = narrow;
    }
}

/* A full worker refuses at once, so its load is low and it would draw most requests. It is left
 * out, unless that leaves none. */
static void avoid_full(const struct gv_request *request, struct gv_placement_query *query)
{
    const struct gv_proxy *proxy = request->proxy;
    if (gv_activity_is_any_full(proxy->shared->activity, query->now_ms)) {
        struct gv_placement_query narrow = *query;
        narrow.allows = has_room;
        narrow.needs_progress = true;
        if (gv_placement_has_another(&proxy->placement, proxy->view, &narrow)) {
            *query = narrow;
        }
    }
}

struct gv_slice gv_legs_routing_key(const struct gv_request *request)
{
    return gv_sender_routing_key(request->proxy->shared->config, &request->client->head);
}

/* Identifies the client for policies that need it, when the request has no routing key. */
static struct gv_slice client_of(const struct gv_head *head)
{
    static const char *const names[] = {"authorization", "x-forwarded-for", "cookie"};
    struct gv_slice value = gv_slice_of(NULL, 0);
    for (size_t i = 0; i < sizeof names / sizeof names[0] && value.len == 0; i++) {
        value = gv_head_find(head, names[i]);
    }
    return value;
}

struct gv_placement_query gv_legs_query(struct gv_request *request, uint32_t leg)
{
    const struct gv_head *head = &request->client->head;
    return (struct gv_placement_query){
        .plan = &request->plan,
        .leg = leg,
        .routing_key = gv_legs_routing_key(request),
        .client = client_of(head),
        .target = gv_head_find(head, "x-smg-target-worker"),
        .random = gv_prng_next(&request->proxy->prng),
        .now_ms = gv_request_now_ms(request),
        .wall_ms = gv_clock_wall_ms(),
        .has_panicked = request->placing.has_panicked,
        .needs_progress = request->migration.cause != GV_CAUSE_NONE,
        .excluded = request->failures.excluded,
        .excluded_count = request->failures.excluded_count,
        .ranks = gv_rank_terms_of(request),
        .public_api = gv_provider_leg_api(request),
        .allows = request->retry.has_begun ? can_continue
                  : is_restricted(request) ? is_permitted
                                           : NULL,
        .owner = request,
    };
}

/* Is it safe to send the request twice? A request to an unknown path may have side effects. */
static bool is_repeatable(const struct gv_head *head)
{
    enum gv_api api;
    return head->method == GV_METHOD_GET || head->method == GV_METHOD_HEAD ||
           gv_api_find(head->path, &api);
}

/* May another worker get the request? Not when its body is no longer kept, nor when it may do
 * something that must not be done twice, and the last worker has received it, unless that one says
 * that it did nothing. */
static bool may_repeat(const struct gv_request *request)
{
    const struct gv_leg *leg = &request->legs[0];
    bool was_sent = leg->upstream.sent_us > 0 && leg->upstream.body_sent == leg->body.len;
    bool was_refused =
        leg->head_at_ms > 0 && (leg->answer.status == 503 || leg->answer.status == 429);
    return !request->upload.is_partial &&
           (!was_sent || was_refused || is_repeatable(&request->client->head));
}

uint32_t gv_legs_budget(struct gv_request *request)
{
    struct gv_proxy *proxy = request->proxy;
    gv_retry_budget_fill(&proxy->budget, gv_request_now_ms(request));
    return gv_retry_budget_left(&proxy->budget,
                                proxy->active_count > 0 ? proxy->active_count - 1 : 0);
}

/* Every leg needs a worker: has_another and may_recover hold for the whole attempt. */
void gv_legs_find_alternatives(struct gv_request *request, uint32_t but,
                               struct gv_retry_event *event)
{
    const struct gv_placement *placement = &request->proxy->placement;
    const struct gv_registry_view *view = gv_proxy_view(request->proxy);
    uint32_t excluded[GV_REQUEST_EXCLUDED_MAX + 1];
    for (uint32_t i = 0; i < request->failures.excluded_count; i++) {
        excluded[i] = request->failures.excluded[i];
    }
    but = gv_legs_may_reuse_worker(request, but) ? GV_LEGS_NO_WORKER : but;
    excluded[request->failures.excluded_count] = but;
    event->has_another = true;
    event->may_recover = may_repeat(request);
    bool may_change_model =
        event->may_recover && request->model_plans != NULL && !request->retry.has_begun;
    struct gv_placement_query query = {.plan = &request->plan};
    bool can_await_return = event->may_recover && !request->retry.has_begun &&
                            request->plan.provider == NULL && gv_queueing_can_await_return(request);
    for (uint32_t i = 0; i < request->plan.leg_count && event->may_recover; i++) {
        query = gv_legs_query(request, i);
        query.excluded = excluded;
        query.excluded_count =
            request->failures.excluded_count + (but == GV_LEGS_NO_WORKER ? 0 : 1);
        bool has_another = gv_placement_has_another(placement, view, &query);
        event->has_another = event->has_another && has_another;
        event->may_recover = has_another || gv_placement_may_recover(placement, view, &query);
        can_await_return =
            can_await_return &&
            (has_another || gv_exemption_has_paused_engine(request->proxy->shared, view,
                                                           &request->plan, i, query.now_ms));
    }
    event->has_another = event->has_another && event->may_recover;
    if (!event->has_another && may_repeat(request)) {
        gv_late_side_add(request);
        enum gv_side_state other = gv_sides_other_state(placement, view, query);
        event->has_another = other == GV_SIDE_READY;
        event->may_recover = event->may_recover || other != GV_SIDE_LACKING;
    }
    /* Another model may have a worker: a fallback, or another target of a split. */
    if (!event->has_another && may_change_model) {
        struct gv_model_conditions conditions = {
            .shared = request->proxy->shared, .placement = placement, .view = view, .query = query};
        event->has_another = gv_model_plans_has_other(request->model_plans, &conditions);
        event->may_recover = event->may_recover || event->has_another;
    }
    event->can_wait = !event->has_another && may_repeat(request) &&
                      (can_await_return || gv_queueing_can_await_engine(request));
    event->budget_spent = gv_legs_budget(request) == 0;
    event->jitter = gv_prng_unit(&request->proxy->prng);
}

uint32_t gv_leg_exclusion(const struct gv_request *request, const struct gv_leg *leg,
                          enum gv_cause cause)
{
    const struct gv_worker *worker =
        gv_registry_find_index(gv_proxy_view(request->proxy), leg->worker);
    bool is_engine = cause == GV_CAUSE_CONNECT || cause == GV_CAUSE_TLS || cause == GV_CAUSE_KEY;
    return is_engine && worker != NULL ? worker->engine : leg->worker;
}

/* ---- choosing ---- */

/* What the picks of one attempt share. */
struct choice {
    const struct gv_queue_status *queue_status;
    struct gv_hold *hold; /* from the leg that must wait, or else that with the highest cost_ms */
    const struct gv_worker *workers[GV_PLAN_LEGS_MAX];
};

/* Pick and reserve the worker of query->leg. proxy->view is not refreshed here, so that all legs of
 * an attempt see the same workers. */
static enum gv_problem pick_leg(struct gv_request *request, const struct gv_placement_query *query,
                                struct choice *choice)
{
    struct gv_proxy *proxy = request->proxy;
    struct gv_leg *leg = &request->legs[query->leg];
    struct gv_pick pick =
        gv_placement_pick(&proxy->placement, proxy->view, query, &leg->reservation);
    const struct gv_hold *hold = &leg->reservation.decision.hold;
    if (pick.result == GV_PICK_HELD || hold->cost_ms > choice->hold->cost_ms) {
        *choice->hold = *hold;
    }
    leg->endpoint = NULL;
    if (pick.result == GV_PICK_HELD) {
        gv_provenance_note_hold(&proxy->placement, query, &leg->reservation.decision,
                                &request->placing.first_hold);
        return gv_plan_problem(&request->plan, pick.result);
    }
    if (pick.result != GV_PICK_PLACED || leg->reservation.panics) {
        char detail[GV_PLACEMENT_DETAIL_BYTES];
        gv_placement_describe(&proxy->placement, proxy->view, query, detail);
        gv_request_set_detail(request, "%s", detail);
    }
    if (pick.begins_panic) {
        /* Event: Panic mode: no worker of a model is healthy, so a few requests a second are sent
         * to unhealthy ones. */
        gv_log(GV_LOG_WARN, "panic.begun", GV_STR("key", request->plan.legs[query->leg].key),
               GV_STR("why", request->detail),
               GV_UINT("tried_per_second", proxy->shared->config->panic_per_second));
    }
    request->placing.has_panicked = request->placing.has_panicked || leg->reservation.panics;
    if (pick.result != GV_PICK_PLACED) {
        enum gv_problem problem = gv_plan_problem(&request->plan, pick.result);
        return request->plan.provider != NULL ? gv_provider_leg_problem(request, problem) : problem;
    }
    log_turn(pick.worker->url, pick.turn);
    choice->workers[query->leg] = pick.worker;
    leg->worker = pick.worker->index;
    leg->omits_rank = request->placing.omits_ranks;
    leg->kind = gv_engine_find(pick.worker->runtime);
    gv_leg_forget_answer(leg);
    gv_sending_reset(leg);
    gv_leg_set_cause(leg, GV_CAUSE_NONE);
    enum gv_err err = gv_endpoint_get(proxy->endpoints, pick.worker, &leg->endpoint);
    return err == GV_OK       ? GV_PROBLEM_NONE
           : err == GV_ENOMEM ? GV_PROBLEM_OVERLOADED
                              : GV_PROBLEM_UPSTREAM_CONNECT;
}

/* Policy passthrough uses the first worker only. Say so once when there are others. */
static void warn_of_idle_workers(struct gv_proxy *proxy, enum gv_pool pool,
                                 const struct gv_decision *decision)
{
    if (decision->rule == GV_RULE_FIRST && !proxy->warned_of_idle_workers) {
        proxy->warned_of_idle_workers = true;
        /* Event: The policy `passthrough` sends everything to the first worker, although there are
         * several. */
        gv_log(GV_LOG_WARN, "passthrough.idle", GV_STR("pool", gv_pool_name(pool)),
               GV_UINT("eligible", decision->eligible_count),
               GV_STR("advice", "all requests go to the first worker; choose another --policy"));
    }
}

void gv_leg_on_success(struct gv_request *request, uint32_t i)
{
    struct gv_reservation *reservation = &request->legs[i].reservation;
    if (reservation->is_unrecorded) { /* saves most requests the search for their routing key */
        gv_placement_accepted(&request->proxy->placement, &request->plan,
                              gv_legs_routing_key(request), reservation);
    }
}

static enum gv_problem pick_for(struct gv_request *request, uint32_t i, struct choice *choice)
{
    struct gv_placement_query query = gv_legs_query(request, i);
    query.queue_status = *choice->queue_status;
    query.partner = choice->workers[1 - i];
    gv_handover_steer(request, &query);
    if (request->retry.has_begun) {
        avoid_replay(request, &query);
    }
    avoid_full(request, &query);
    return pick_leg(request, &query, choice);
}

/* Pick the workers of all legs. If prefill might be skipped, decode is picked first, because its
 * cache decides that (skipping.h). Only a first attempt skips prefill: a failed attempt may have
 * left trie entries for a prompt that the decode worker does not have. */
static enum gv_problem pick_legs(struct gv_request *request, struct choice *choice)
{
    const struct gv_plan *plan = &request->plan;
    const struct gv_proxy_shared *shared = request->proxy->shared;
    gv_skipping_undo(&request->plan);
    if (request->retry.attempt > 0 ||
        !gv_skipping_is_possible(plan, gv_skipping_of(shared, plan))) {
        enum gv_problem problem = pick_for(request, 0, choice);
        bool has_more = problem == GV_PROBLEM_NONE && plan->leg_count == 2;
        return has_more ? pick_for(request, GV_LEG_DECODE, choice) : problem;
    }
    enum gv_problem problem = pick_for(request, GV_LEG_DECODE, choice);
    if (problem != GV_PROBLEM_NONE) {
        return problem;
    }
    struct gv_leg decode = request->legs[GV_LEG_DECODE];
    if (!gv_skipping_apply(&request->plan, gv_skipping_of(shared, plan),
                           &decode.reservation.decision)) {
        return pick_for(request, GV_LEG_PREFILL, choice);
    }
    decode.reservation.leg = 0;
    request->legs[GV_LEG_DECODE] = request->legs[0];
    request->legs[0] = decode;
    choice->workers[0] = choice->workers[GV_LEG_DECODE];
    return GV_PROBLEM_NONE;
}

/* A decode worker of vLLM is sent the prompt only after prefill. Until then, another request must
 * not expect the prompt in that worker's cache, so only the routing key is recorded. */
static void record_leg(struct gv_request *request, uint32_t i, const struct gv_worker *worker)
{
    const struct gv_plan *plan = &request->plan;
    struct gv_plan reduced;
    if (i == GV_LEG_DECODE && gv_handover_is_sequential(request)) {
        reduced = *plan;
        reduced.records = false;
        plan = &reduced;
    } else if (request->route->work == GV_WORK_NONE) { /* it loads no adapter */
        reduced = *plan;
        reduced.loaded_model = 0;
        plan = &reduced;
    }
    gv_placement_record(&request->proxy->placement, plan, worker, gv_legs_routing_key(request),
                        &request->legs[i].reservation);
}

void gv_legs_record_decode(struct gv_request *request)
{
    struct gv_leg *leg = &request->legs[GV_LEG_DECODE];
    const struct gv_worker *worker = gv_registry_find_index(request->proxy->view, leg->worker);
    if (worker != NULL) {
        gv_placement_record(&request->proxy->placement, &request->plan, worker,
                            gv_slice_of(NULL, 0), &leg->reservation);
    }
}

enum gv_problem gv_legs_choose(struct gv_request *request,
                               const struct gv_queue_status *queue_status, struct gv_hold *hold)
{
    struct gv_proxy *proxy = request->proxy;
    const struct gv_plan *plan = &request->plan;
    struct choice choice = {.queue_status = queue_status, .hold = hold};
    *hold = (struct gv_hold){.reason = GV_HOLD_NONE};
    (void)gv_proxy_view(proxy); /* brings proxy->view up to date */
    if (request->placing.first_hold.is_held) {
        gv_sessions_catch_up(gv_tries_sessions(proxy->placement.tries), &request->plan);
    }
    enum gv_problem problem = pick_legs(request, &choice);
    if (problem == GV_PROBLEM_NONE) {
        gv_pulling_choose(request, &request->legs[0].reservation.decision);
    }
    enum gv_err err = problem == GV_PROBLEM_NONE ? gv_sending_write(request) : GV_OK;
    if (err != GV_OK) {
        problem = err == GV_ENOMEM ? GV_PROBLEM_OVERLOADED : GV_PROBLEM_BAD_FIELD;
    }
    for (uint32_t i = 0; i < plan->leg_count; i++) {
        struct gv_reservation *reservation = &request->legs[i].reservation;
        if (problem != GV_PROBLEM_NONE) { /* nothing was sent */
            (void)gv_placement_finish(&proxy->placement, reservation, GV_BREAKER_NEUTRAL,
                                      gv_request_now_ms(request));
            request->legs[i].endpoint =
                hold->reason == GV_HOLD_NONE ? request->legs[i].endpoint : NULL;
            continue;
        }
        if (i == 0) {
            gv_prefill_causes_trace(request, reservation);
        }
        record_leg(request, i, choice.workers[i]);
        gv_access_decision(plan->legs[i].pool, &reservation->decision);
        warn_of_idle_workers(proxy, plan->legs[i].pool, &reservation->decision);
    }
    return problem;
}
