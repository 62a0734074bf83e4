/* queueing.c - see queueing.h. */
#include "proxy/place/queue/queueing.h"

#include "grapevine/proxy/tenants.h"
#include "grapevine/proxy/unserved.h"
#include "proxy/names/model_plans.h"
#include "proxy/pd/skipping.h"
#include "proxy/place/legs.h"
#include "proxy/place/queue/exemption.h"
#include "proxy/place/queue/shedding.h"
#include "proxy/place/waiting.h"
#include "proxy/read/body.h"
#include "proxy/read/limits/gate.h"
#include "proxy/read/limits/tenant_limits.h"
#include "proxy/retry/exclusion.h"

_Static_assert(2 * GV_QUEUEING_RETRY_AFTER_MAX_S * 1000 <= GV_QUEUE_PLACE_MS,
               "a client that obeys Retry-After and adds its own pause still finds its place");

/* ---- whose request it is, and its service ---- */

/* Any thread, under the lock of the queues. */
static void on_first(struct gv_queued *queued)
{
    struct gv_request *request = GV_CONTAINER(queued, struct gv_request, queueing.queued);
    gv_wakeups_add(&request->proxy->wakeups, &request->queueing.wakeup);
}

/* Names from header fields could be endless, so a tenant has a series only if the options name it.
 */
static void identify(struct gv_request *request)
{
    struct gv_queueing *queueing = &request->queueing;
    const struct gv_config *config = request->proxy->shared->config;
    const struct gv_client *client = request->client;
    queueing->key = request->plan.legs[0].key;
    queueing->tenant = gv_tenant_limits_tenant(request);
    queueing->queued.sender =
        gv_sender_of(config, queueing->tenant, gv_sender_asked_class(config, &client->head));
    queueing->computes_nothing = !gv_route_needs_slot(request->route);
    queueing->queued.on_first = on_first;
    /* Counting the tokens of a prompt must not use up the place of that prompt. */
    queueing->queued.fingerprint =
        queueing->computes_nothing ? 0 : gv_plan_fingerprint(&request->plan);
    gv_list_init(&queueing->wakeup);
    if (queueing->tenant.len > 0) {
        (void)gv_slice_copy_text(queueing->tenant, queueing->tenant_name,
                                 sizeof queueing->tenant_name);
        queueing->queued.tenant_name = queueing->tenant_name;
        bool is_named = client->tenant != NULL || gv_terms_find(config, queueing->tenant) != NULL;
        queueing->service = gv_queue_metrics_service(is_named ? queueing->tenant_name : NULL,
                                                     config->tenant_metrics_max);
    }
}

static void charge(struct gv_request *request, uint64_t tokens)
{
    struct gv_queueing *queueing = &request->queueing;
    struct gv_queues *queues = request->proxy->shared->queues;
    if (queueing->computes_nothing) {
        return;
    }
    if (queues != NULL && tokens > 0) {
        gv_queues_charge(queues, queueing->key, &queueing->queued.sender, tokens);
    }
    if (queueing->service != NULL) {
        gv_metric_add(queueing->service, tokens);
    }
}

/* The first leg is the one that computes the prompt, also where prefill is skipped. */
static void charge_prompt(struct gv_request *request)
{
    const struct gv_decision *decision = &request->legs[0].reservation.decision;
    double bytes = (double)(request->plan.text_bytes - decision->held_bytes);
    if (bytes > 0) {
        struct gv_load_table *load = request->proxy->shared->load;
        charge(request, (uint64_t)(bytes / gv_load_bytes_per_token(load, decision->worker)));
    }
}

/* ---- the beginning and the end of a wait ---- */

static void ignore_first(struct gv_queued *queued)
{
    (void)queued;
}

/* All nodes count parked requests as demand. One that finds no place there waits all the same. */
static void publish_parked(struct gv_request *request, bool is_parked)
{
    struct gv_queueing *queueing = &request->queueing;
    struct gv_queues *queues = request->proxy->shared->queues;
    if (!is_parked) {
        gv_queues_leave(queues, &queueing->parked, gv_clock_wall_ms());
        return;
    }
    char key[GV_KEY_MAX];
    uint32_t again_ms;
    gv_queues_parked_key(queueing->key, key);
    queueing->parked = (struct gv_queued){.sender = {.weight = 1, .priority = GV_PRIORITY_DEFAULT},
                                          .on_first = ignore_first};
    enum gv_err err =
        gv_queues_hold(queues, key, &queueing->parked, GV_HOLD_TURN, gv_clock_wall_ms(), &again_ms);
    (void)err;
}

static void set_state(struct gv_request *request, enum gv_queueing_state state)
{
    struct gv_queueing *queueing = &request->queueing;
    if ((queueing->state == GV_QUEUEING_PARKED) != (state == GV_QUEUEING_PARKED)) {
        queueing->parked_at_ms = gv_request_now_ms(request);
        gv_queue_metrics_park(&request->proxy->queue_metrics, state == GV_QUEUEING_PARKED);
        publish_parked(request, state == GV_QUEUEING_PARKED);
    }
    if (state != GV_QUEUEING_PARKED) {
        gv_wait_end(request);
    }
    queueing->state = state;
}

static void begin_wait(struct gv_request *request)
{
    struct gv_queueing *queueing = &request->queueing;
    queueing->began_us = gv_clock_us();
    queueing->limit = gv_sender_wait_limit(request->proxy->shared->config, queueing->tenant,
                                           &request->client->head);
    gv_queue_metrics_begin(queueing->queued.sender.priority, queueing->reason);
}

/* `hold` is the verdict with which it was placed; NULL: it was not. */
static void leave_queue(struct gv_request *request, const struct gv_hold *hold)
{
    struct gv_queueing *queueing = &request->queueing;
    struct gv_queues *queues = request->proxy->shared->queues;
    if (hold != NULL) {
        gv_queues_release(queues, &queueing->queued, hold, gv_clock_wall_ms());
    } else {
        gv_queues_leave(queues, &queueing->queued, gv_clock_wall_ms());
    }
    gv_wakeups_remove(&request->proxy->wakeups, &queueing->wakeup);
}

static void end_wait(struct gv_request *request, enum gv_wait_end end, const struct gv_hold *hold)
{
    struct gv_queueing *queueing = &request->queueing;
    gv_shedding_leave(request); /* first, since until then it may be woken */
    leave_queue(request, hold);
    set_state(request, GV_QUEUEING_FREE);
    queueing->last_us = gv_clock_us() - queueing->began_us;
    queueing->waited_us += queueing->last_us;
    gv_retry_extend_deadline(&request->retry, queueing->last_us / 1000);
    gv_queue_metrics_end(&request->proxy->queue_metrics, queueing->queued.sender.priority, end,
                         queueing->last_us);
}

/* In whole seconds. A request that waits for a worker is in no queue, and all that is known is how
 * long it has waited itself. */
static uint64_t expected_wait_s(const struct gv_request *request)
{
    const struct gv_queueing *queueing = &request->queueing;
    uint64_t wait_ms = queueing->state == GV_QUEUEING_QUEUED
                           ? gv_queues_expected_wait(request->proxy->shared->queues, queueing->key,
                                                     &queueing->queued, gv_clock_wall_ms())
                           : (gv_clock_us() - queueing->began_us) / 1000;
    return wait_ms > 1000 ? (wait_ms + 500) / 1000 : 1;
}

static enum gv_problem refuse(struct gv_request *request)
{
    struct gv_queueing *queueing = &request->queueing;
    uint64_t wait_s = expected_wait_s(request);
    request->client->retry_after_s =
        wait_s < GV_QUEUEING_RETRY_AFTER_MAX_S ? (uint32_t)wait_s : GV_QUEUEING_RETRY_AFTER_MAX_S;
    gv_request_set_detail(
        request, "%.10g s by %s, waiting for '%s'; expect to wait %llu s more; try again in %u s",
        (double)queueing->limit.ms / 1000, queueing->limit.source, queueing->reason,
        (unsigned long long)wait_s, request->client->retry_after_s);
    end_wait(request, GV_WAIT_END_REFUSED, NULL);
    return GV_PROBLEM_WAIT_LIMIT;
}

static enum gv_problem shed(struct gv_request *request)
{
    gv_request_set_detail(request,
                          "waiting requests fill --max-buffer-memory or --max-connections, and "
                          "this one was the last of them; expect to wait %llu s more",
                          (unsigned long long)expected_wait_s(request));
    end_wait(request, GV_WAIT_END_LIMIT, NULL);
    return GV_PROBLEM_OVERLOADED;
}

/* The request waits, or goes on doing so, unless it is shed or its time is up. `again_ms` as of
 * gv_queues_hold().
 */
static enum gv_problem wait_on(struct gv_request *request, enum gv_queueing_state state,
                               uint32_t again_ms)
{
    struct gv_queueing *queueing = &request->queueing;
    if (!gv_queueing_is_waiting(queueing)) {
        begin_wait(request);
    }
    set_state(request, state);
    if (!gv_shedding_stay(request)) {
        return shed(request);
    }
    uint64_t now_ms = gv_request_now_ms(request);
    uint64_t pause_ms = GV_QUEUEING_LOOK_MS;
    if (queueing->limit.ms > 0) {
        uint64_t waited_ms = (queueing->waited_us + gv_clock_us() - queueing->began_us) / 1000;
        if (waited_ms >= queueing->limit.ms) {
            return refuse(request);
        }
        uint64_t left_ms = queueing->limit.ms - waited_ms;
        pause_ms = left_ms < pause_ms ? left_ms : pause_ms;
    }
    queueing->tick_at_ms = now_ms + pause_ms;
    if (state == GV_QUEUEING_PARKED) {
        gv_wait_for_worker(request, queueing->tick_at_ms);
    } else if (again_ms > 0) {
        gv_wait_until(request, now_ms + again_ms);
    }
    gv_gate_lend_permit(request);
    return GV_PROBLEM_NONE;
}

/* ---- who may wait ---- */

/* A worker that refuses or fails a request looks as if it had room, and no wait would change that.
 * And a retry that waits may come back to the lost worker, so it needs an attempt to spare. The
 * refusal of a fallback whose context is too short says nothing of the model that it stood in for.
 */
static bool may_wait_again(const struct gv_request *request)
{
    const struct gv_retry *retry = &request->retry;
    bool has_returned =
        request->model_plans != NULL && request->model_plans->returned_attempt == retry->attempt;
    return !retry->has_begun && (has_returned || !gv_retry_is_charged(retry, retry->last_cause)) &&
           retry->attempt + 2 <= retry->limits.max_attempts &&
           retry->crash_count + 2 <= GV_RETRY_CRASHES_MAX &&
           (!request->queueing.has_readmitted || gv_queueing_is_waiting(&request->queueing));
}

/* Why the request must go now, whatever --admission says; ROOM: it may wait. One without a body
 * only asks about an engine or what that has stored, and must not have an engine started. */
static enum gv_wait_end find_exemption(const struct gv_request *request)
{
    const struct gv_proxy *proxy = request->proxy;
    const struct gv_plan *plan = &request->plan;
    bool has_input = plan->text_bytes > 0 || (request->body.len > 0 && !plan->has_holder);
    if (proxy->shared->queues == NULL || !has_input ||
        (request->retry.attempt > 0 && !may_wait_again(request))) {
        return GV_WAIT_END_OFF;
    }
    return proxy->draining ? GV_WAIT_END_DRAINING : GV_WAIT_END_ROOM;
}

/* A retry avoids the worker that it has lost only until a health check can have judged that. After
 * a restart it may be the only one with room, and the retry would hold up all behind it. */
static void readmit_workers(struct gv_request *request)
{
    struct gv_queueing *queueing = &request->queueing;
    if (request->failures.excluded_count > 0 &&
        gv_clock_us() - queueing->began_us >=
            request->proxy->shared->config->health_timeout_ms * 1000) {
        gv_exclusion_clear(request);
        queueing->has_readmitted = true;
    }
}

/* Is a leg without a healthy worker, and is it worth waiting for one? A request that waits already
 * outlasts a short outage. For a paused engine any request waits as long as it could have there.
 * For an engine that may be started it waits for --worker-wait-secs, also without admission.
 * Meanwhile only new requests try unhealthy workers (panic.h), since they have no place to lose. */
static bool awaits_worker(struct gv_request *request)
{
    struct gv_proxy *proxy = request->proxy;
    const struct gv_queueing *queueing = &request->queueing;
    const struct gv_config *config = proxy->shared->config;
    const struct gv_registry_view *view = gv_proxy_view(proxy);
    uint64_t parked_ms = queueing->state == GV_QUEUEING_PARKED
                             ? gv_request_now_ms(request) - queueing->parked_at_ms
                             : 0;
    bool is_off = gv_exemption_is_off(proxy->shared);
    uint64_t outage_ms = gv_exemption_start_wait_ms(proxy->shared, view, &request->plan);
    if (outage_ms == 0 && is_off) {
        return false;
    }
    if (outage_ms == 0 && gv_queueing_is_waiting(queueing)) {
        outage_ms = config->queue_timeout_ms;
    }
    bool lacks = false;
    gv_skipping_undo(&request->plan);
    for (uint32_t i = 0; i < request->plan.leg_count; i++) {
        struct gv_placement_query query = gv_legs_query(request, i);
        query.has_panicked = false;
        if (gv_placement_has_another(&proxy->placement, view, &query)) {
            continue;
        }
        lacks = true;
        if (parked_ms >= outage_ms &&
            (is_off || parked_ms >= config->request_timeout_ms ||
             !gv_exemption_has_paused(proxy->shared, view, &request->plan, i))) {
            return false;
        }
    }
    return lacks;
}

/* ---- one look ---- */

static enum gv_problem park(struct gv_request *request)
{
    if (request->queueing.state == GV_QUEUEING_QUEUED) {
        leave_queue(request, NULL);
    }
    request->queueing.reason = GV_AWAITS_WORKER;
    return wait_on(request, GV_QUEUEING_PARKED, 0);
}

/* Join the queue, or stay in it. false: there is none for this request. */
static bool hold_in_queue(struct gv_request *request, const struct gv_queue_status *queue_status,
                          enum gv_hold_reason reason, enum gv_problem *problem)
{
    struct gv_queueing *queueing = &request->queueing;
    uint32_t again_ms = 0;
    if (queueing->queued.fingerprint == 0) { /* its policy has not hashed the prompt */
        queueing->queued.fingerprint =
            gv_body_fingerprint(request->proxy->shared->secret, gv_buf_slice(&request->body));
    }
    if (gv_queues_hold(request->proxy->shared->queues, queueing->key, &queueing->queued, reason,
                       gv_clock_wall_ms(), &again_ms) != GV_OK) {
        return false;
    }
    /* What the first waits for tells an operator more than that this one is behind it. */
    reason = queueing->queued.reason;
    bool is_behind = reason == GV_HOLD_TURN && queue_status->first_reason != GV_HOLD_NONE;
    queueing->reason = gv_hold_name(is_behind ? queue_status->first_reason : reason);
    *problem = wait_on(request, GV_QUEUEING_QUEUED, again_ms);
    return true;
}

/* The request has asked for workers with this result, and does not wait. */
static enum gv_problem go(struct gv_request *request, enum gv_problem problem, enum gv_wait_end end,
                          const struct gv_hold *hold)
{
    bool is_placed = problem == GV_PROBLEM_NONE;
    if (is_placed && !request->retry.has_begun) {
        charge_prompt(request); /* before the next one is found, whom it may change */
    }
    if (gv_queueing_is_waiting(&request->queueing)) {
        end = hold->is_forced ? GV_WAIT_END_FORCED : end;
        end_wait(request, is_placed ? end : GV_WAIT_END_FAILED, is_placed ? hold : NULL);
    } else if (is_placed && request->proxy->shared->queues != NULL) {
        /* It may be the retry of one that has waited. */
        gv_queues_release(request->proxy->shared->queues, &request->queueing.queued, hold,
                          gv_clock_wall_ms());
    }
    return problem;
}

void gv_queueing_note_unserved(struct gv_request *request)
{
    if (!request->queueing.has_lacked_worker) {
        request->queueing.has_lacked_worker = true;
        gv_unserved_note(request->plan.model);
    }
}

enum gv_problem gv_queueing_choose(struct gv_request *request)
{
    static const struct gv_queue_status exempt = {.position = GV_POSITION_EXEMPT};
    struct gv_queueing *queueing = &request->queueing;
    if (queueing->key == NULL) {
        identify(request);
    }
    enum gv_wait_end end = find_exemption(request);
    bool may_park = end == GV_WAIT_END_ROOM;
    /* Room is measured in prompts, so other requests wait only for a worker. */
    bool has_prompt = request->plan.text_bytes > 0 && !request->upload.is_open;
    end = !has_prompt || gv_exemption_is_off(request->proxy->shared) ? GV_WAIT_END_OFF : end;
    bool may_wait = end == GV_WAIT_END_ROOM && !queueing->computes_nothing;
    struct gv_queue_status queue_status =
        may_wait ? gv_queues_status(request->proxy->shared->queues, queueing->key,
                                    &queueing->queued, gv_clock_wall_ms())
                 : exempt;
    end = may_wait && queue_status.position == GV_POSITION_EXEMPT ? GV_WAIT_END_OFF : end;
    enum gv_problem problem = GV_PROBLEM_NONE;
    if (queue_status.keeps_waiting &&
        hold_in_queue(request, &queue_status, GV_HOLD_NONE, &problem)) {
        return problem;
    }
    if (gv_queueing_is_waiting(queueing)) {
        readmit_workers(request);
        if (may_park && awaits_worker(request)) {
            return park(request);
        }
        if (!gv_gate_reclaim_permit(request)) {
            return wait_on(request, queueing->state, 0);
        }
    }
    struct gv_hold hold;
    problem = gv_legs_choose(request, &queue_status, &hold);
    if (hold.reason != GV_HOLD_NONE) {
        if (hold_in_queue(request, &queue_status, hold.reason, &problem)) {
            return problem;
        }
        end = GV_WAIT_END_OFF; /* there is no queue for it */
        problem = gv_legs_choose(request, &exempt, &hold);
    }
    bool has_none = problem == GV_PROBLEM_NO_AVAILABLE || problem == GV_PROBLEM_NO_PAIR;
    if (has_none) {
        gv_queueing_note_unserved(request);
    }
    return has_none && may_park && awaits_worker(request) ? park(request)
                                                          : go(request, problem, end, &hold);
}

void gv_queueing_follow_plan(struct gv_request *request)
{
    struct gv_queueing *queueing = &request->queueing;
    if (queueing->state == GV_QUEUEING_QUEUED) {
        leave_queue(request, NULL);
        set_state(request, GV_QUEUEING_PARKED);
    }
    if (queueing->key != NULL) {
        queueing->key = request->plan.legs[0].key;
    }
    queueing->has_lacked_worker = false;
    if (queueing->state == GV_QUEUEING_PARKED) { /* it is demand for the new model now */
        publish_parked(request, false);
        publish_parked(request, true);
    }
}

void gv_queueing_finish(struct gv_request *request, bool is_unserved)
{
    const struct gv_usage *usage = &request->usage;
    if (gv_queueing_is_waiting(&request->queueing)) {
        end_wait(request, GV_WAIT_END_GONE, NULL);
    } else if (request->queueing.key != NULL) {
        /* Without a count from the engine, as when the client has left, an event is one token. */
        uint64_t pieces = request->plan.stream ? usage->piece_count : 0;
        uint64_t tokens = usage->found[GV_USAGE_OUTPUT] ? usage->tokens[GV_USAGE_OUTPUT] : pieces;
        charge(request, (tokens < UINT32_MAX ? tokens : UINT32_MAX) * GV_QUEUE_OUTPUT_WEIGHT);
        if (is_unserved && request->queueing.queued.since_ms > 0) {
            leave_queue(request, NULL);
        }
    }
}

static void wake_first(struct gv_list *link)
{
    gv_wait_wake(GV_CONTAINER(link, struct gv_request, queueing.wakeup));
}

void gv_queueing_wake_firsts(struct gv_proxy *proxy)
{
    gv_wakeups_deliver(&proxy->wakeups, wake_first);
}
