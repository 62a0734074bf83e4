/* queueing.c - see queueing.h. */
#include "proxy/place/queue/queueing.h"

#include "grapevine/proxy/unserved.h"
#include "grapevine/routing/placement/skipping.h"
#include "proxy/names/model_plans.h"
#include "proxy/place/legs.h"
#include "proxy/place/queue/exemption.h"
#include "proxy/place/queue/shedding.h"
#include "proxy/place/waiting.h"
#include "proxy/read/body.h"
#include "proxy/read/limits/gate.h"
#include "proxy/read/limits/tenant_limits.h"
#include "proxy/relay/keep_alive.h"
#include "proxy/retry/exclusion.h"

static_assert(2 * GV_QUEUEING_RETRY_AFTER_MAX_S * 1000 <= GV_QUEUE_PLACE_MS,
              "a client that obeys Retry-After and adds its own pause still finds its place");

/* ---- the tenant of a request, and the service that is charged to it ---- */

/* The request has become the head of its queue. Called on any thread, under the queues' lock. */
static void on_first(struct gv_queued *queued)
{
    struct gv_request *request = GV_CONTAINER(queued, struct gv_request, queueing.queued);
    gv_wakeups_add(&request->proxy->wakeups, &request->queueing.wakeup);
}

/* Set the request's queue key, tenant and class, before it is first placed. Clients can put any
 * number of tenant names into header fields, so only tenants that the configuration names get a
 * metric series of their own. */
static void init_queueing(struct gv_request *request)
{
    struct gv_queueing *queueing = &request->queueing;
    const struct gv_config *config = request->proxy->shared->config;
    const struct gv_client *client = request->client;
    queueing->key = request->plan.legs[0].key;
    queueing->tenant = gv_tenant_limits_tenant(request);
    enum gv_priority asked = gv_sender_asked_class(config, &client->head);
    queueing->queued.sender = gv_sender_of(config, queueing->tenant, asked);
    queueing->queued.sender.asked_ms = gv_sender_asked_target(&client->head);
    if (client->tenant != NULL && client->tenant->is_named_by_peer && asked < GV_PRIORITY_COUNT) {
        queueing->queued.sender.priority = asked; /* the peer has limited it */
    }
    queueing->computes_nothing = !gv_route_needs_slot(request->route);
    queueing->queued.on_first = on_first;
    /* The queues keep the place of an unserved request under the fingerprint of its prompt. A
     * request that only counts the tokens of the same prompt must not use that place up. */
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

/* Count `tokens` as service to the request's tenant. Within a class, the queues prefer the tenant
 * that has had the least service for its weight. */
static void charge(struct gv_request *request, uint64_t tokens, uint32_t held_bytes)
{
    struct gv_queueing *queueing = &request->queueing;
    struct gv_queues *queues = request->proxy->shared->queues;
    if (queueing->computes_nothing) {
        return;
    }
    if (queues != NULL && tokens + held_bytes > 0) {
        gv_queues_charge_prompt(queues, queueing->key, &queueing->queued.sender, tokens,
                                held_bytes);
    }
    if (queueing->service != NULL) {
        gv_metric_add(queueing->service, tokens);
    }
}

/* Charge its memory, and the part of the prompt that is not cached. Leg 0 always computes the
 * prompt: it is the prefill leg of a pair, or else the only leg. */
static void charge_prompt(struct gv_request *request, const struct gv_hold *hold)
{
    const struct gv_decision *decision = &request->legs[0].reservation.decision;
    double bytes = (double)(request->plan.text_bytes - decision->held_bytes);
    double token_bytes =
        gv_load_belief(request->proxy->shared->load, decision->worker).bytes_per_token;
    charge(request, (uint64_t)(bytes / token_bytes), hold->held_bytes);
}

/* ---- the beginning and the end of a wait ---- */

static void ignore_first(struct gv_queued *queued)
{
    (void)queued;
}

/* Add the request to, or remove it from, a separate queue that exists only so that all nodes count
 * parked requests as demand. If adding fails, the request still waits, but is not counted. */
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
        uint64_t now_ms = gv_request_now_ms(request);
        queueing->parked_before_ms +=
            state != GV_QUEUEING_PARKED ? now_ms - queueing->parked_at_ms : 0;
        queueing->parked_at_ms = now_ms;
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
    const struct gv_config *config = request->proxy->shared->config;
    const struct gv_head *head = &request->client->head;
    queueing->began_us = gv_clock_us();
    queueing->limit = gv_sender_wait_limit(config, queueing->tenant, head);
    queueing->patience =
        gv_sender_patience(head, gv_keep_alive_is_on(request) ? config->sse_keepalive_ms : 0);
    gv_queue_metrics_begin(queueing->queued.sender.priority, queueing->reason);
}

/* `hold` is the admission decision with which the request was placed; NULL: it leaves unserved. */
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

static void end_wait(struct gv_request *request, enum gv_queue_exit end, const struct gv_hold *hold)
{
    struct gv_queueing *queueing = &request->queueing;
    /* Shedding adds a wakeup, so rule it out before leave_queue() removes pending wakeups. */
    gv_shedding_leave(request);
    leave_queue(request, hold);
    set_state(request, GV_QUEUEING_FREE);
    queueing->last_us = gv_clock_us() - queueing->began_us;
    queueing->waited_us += queueing->last_us;
    gv_retry_extend_deadline(&request->retry, queueing->last_us / 1000);
    gv_queue_metrics_end(&request->proxy->queue_metrics, queueing->queued.sender.priority, end,
                         queueing->last_us);
}

/* How much longer the request would have to wait, in whole seconds and at least 1. A parked request
 * has no queue to estimate from, so the time that it has waited so far is used. */
static uint64_t expected_wait_s(const struct gv_request *request)
{
    const struct gv_queueing *queueing = &request->queueing;
    uint64_t wait_ms = queueing->state == GV_QUEUEING_QUEUED
                           ? gv_queues_expected_wait(request->proxy->shared->queues, queueing->key,
                                                     &queueing->queued, gv_clock_wall_ms())
                           : (gv_clock_us() - queueing->began_us) / 1000;
    return wait_ms > 1000 ? (wait_ms + 500) / 1000 : 1;
}

/* A turn of a begun task goes before all starts, so it is left to its client's own timeout. The
 * retry after that takes its place within a second or so, whereas `Retry-After` could keep it away
 * for a minute. */
static bool is_start(const struct gv_request *request)
{
    return !request->plan.session.is_begun &&
           request->queueing.queued.quote.claim != GV_CLAIM_BEGUN;
}

static uint64_t left_of(const struct gv_wait_limit *limit, uint64_t used_us)
{
    uint64_t used_ms = used_us / 1000;
    return limit->ms == 0 ? UINT64_MAX : limit->ms > used_ms ? limit->ms - used_ms : 0;
}

/* Returns the limit that ends the wait first, and sets `*left_ms`. The client's timer also runs
 * while the request is not queued. A request may turn out to be no start while it waits. */
static struct gv_wait_limit nearest_limit(const struct gv_request *request, uint64_t *left_ms)
{
    const struct gv_queueing *queueing = &request->queueing;
    uint64_t now_us = gv_clock_us();
    uint64_t queue_ms =
        left_of(&queueing->limit, queueing->waited_us + now_us - queueing->began_us);
    uint64_t client_ms = is_start(request)
                             ? left_of(&queueing->patience, now_us - request->client->started_us)
                             : UINT64_MAX;
    *left_ms = client_ms < queue_ms ? client_ms : queue_ms;
    return client_ms < queue_ms ? queueing->patience : queueing->limit;
}

static enum gv_problem refuse(struct gv_request *request, struct gv_wait_limit limit)
{
    struct gv_queueing *queueing = &request->queueing;
    queueing->limit = limit;
    uint64_t wait_s = expected_wait_s(request);
    request->client->retry_after_s =
        wait_s < GV_QUEUEING_RETRY_AFTER_MAX_S ? (uint32_t)wait_s : GV_QUEUEING_RETRY_AFTER_MAX_S;
    gv_request_set_detail(
        request, "%.10g s by %s, waiting for '%s'; expect to wait %llu s more; try again in %u s",
        (double)queueing->limit.ms / 1000, queueing->limit.source, queueing->reason,
        (unsigned long long)wait_s, request->client->retry_after_s);
    end_wait(request, GV_QUEUE_EXIT_REFUSED, NULL);
    return GV_PROBLEM_WAIT_LIMIT;
}

static enum gv_problem shed(struct gv_request *request)
{
    gv_request_set_detail(request,
                          "queued requests fill --max-buffer-memory or --max-connections, and this "
                          "one was the last of them; expect to wait %llu s more",
                          (unsigned long long)expected_wait_s(request));
    end_wait(request, GV_QUEUE_EXIT_LIMIT, NULL);
    return GV_PROBLEM_OVERLOADED;
}

/* Begin or continue to wait in `state`, and arrange the next wakeup. `again_ms` is the delay that
 * gv_queues_hold() has asked for; 0: none. Returns an error if the request was shed or has reached
 * its wait limit. */
static enum gv_problem wait_or_refuse(struct gv_request *request, enum gv_queueing_state state,
                                      uint32_t again_ms)
{
    struct gv_queueing *queueing = &request->queueing;
    if (!gv_queueing_is_waiting(queueing)) {
        begin_wait(request);
    }
    set_state(request, state);
    if (!gv_shedding_may_wait(request)) {
        return shed(request);
    }
    uint64_t now_ms = gv_request_now_ms(request);
    uint64_t left_ms;
    struct gv_wait_limit limit = nearest_limit(request, &left_ms);
    if (left_ms == 0) {
        return refuse(request, limit);
    }
    queueing->tick_at_ms = now_ms + (left_ms < GV_QUEUEING_POLL_MS ? left_ms : GV_QUEUEING_POLL_MS);
    if (state == GV_QUEUEING_PARKED) {
        gv_wait_for_worker(request, queueing->tick_at_ms);
    } else if (again_ms > 0) {
        gv_wait_until(request, now_ms + again_ms);
    }
    gv_gate_lend_permit(request);
    return GV_PROBLEM_NONE;
}

/* ---- who may wait ---- */

/*
 * May a retry wait? See gv_retry_may_wait(). A provider that failed and a fallback that refused the
 * prompt as too long are exceptions: they say nothing about the model to which the request has
 * returned. Once a retry has been placed after readmit_workers(), it does not wait again.
 */
static bool may_retry_wait(const struct gv_request *request)
{
    const struct gv_retry *retry = &request->retry;
    bool has_returned =
        request->model_plans != NULL && request->model_plans->returned_attempt == retry->attempt;
    if (retry->has_begun || has_returned) {
        return !retry->has_begun;
    }
    return gv_retry_may_wait(retry) &&
           (!request->queueing.has_readmitted || gv_queueing_is_waiting(&request->queueing));
}

/* A request without input only asks about an engine or a stored response. It never waits, because
 * waiting counts as demand, and could make an autoscaler start an engine. */
static bool has_input(const struct gv_request *request)
{
    return request->plan.text_bytes > 0 || (request->body.len > 0 && !request->plan.has_holder);
}

bool gv_queueing_can_await_engine(struct gv_request *request)
{
    struct gv_proxy *proxy = request->proxy;
    const struct gv_queueing *queueing = &request->queueing;
    return has_input(request) && !proxy->draining && !request->retry.has_begun &&
           !queueing->has_readmitted && request->plan.provider == NULL &&
           gv_head_find(&request->client->head, "x-smg-target-worker").len == 0 &&
           queueing->parked_before_ms <
               gv_exemption_start_wait_ms(proxy->shared, gv_proxy_view(proxy), &request->plan);
}

static bool may_wait_again(const struct gv_request *request)
{
    const struct gv_proxy *proxy = request->proxy;
    return proxy->shared->queues != NULL && has_input(request) && !proxy->draining &&
           !request->queueing.has_readmitted &&
           gv_head_find(&request->client->head, "x-smg-target-worker").len == 0;
}

bool gv_queueing_can_await_room(const struct gv_request *request)
{
    return may_wait_again(request) && request->queueing.is_admitted && !request->plan.has_holder;
}

bool gv_queueing_can_await_return(const struct gv_request *request)
{
    return may_wait_again(request) && gv_exemption_awaits_paused(request->proxy->shared);
}

/* The reason why the request must not wait, whatever --admission says; GV_QUEUE_EXIT_ROOM if it may
 * wait. */
static enum gv_queue_exit find_exemption(const struct gv_request *request)
{
    const struct gv_proxy *proxy = request->proxy;
    if (proxy->shared->queues == NULL || !has_input(request) ||
        (request->retry.attempt > 0 && !may_retry_wait(request))) {
        return GV_QUEUE_EXIT_OFF;
    }
    return proxy->draining && gv_clock_us() >= proxy->queue_ends_at_us ? GV_QUEUE_EXIT_DRAINING
                                                                       : GV_QUEUE_EXIT_ROOM;
}

/* Let a waiting retry use the workers that failed it again, once health checks have had time to
 * mark them as down. A restarted worker may be the only one with room, and a retry that still
 * excluded it would block all requests behind it in the queue. */
static void readmit_workers(struct gv_request *request)
{
    struct gv_queueing *queueing = &request->queueing;
    gv_exclusion_remove_returned(request);
    if (request->failures.excluded_count > 0 &&
        gv_clock_us() - queueing->began_us >=
            request->proxy->shared->config->health_timeout_ms * 1000) {
        gv_exclusion_clear(request);
        queueing->has_readmitted = true;
    }
}

/*
 * Should the request be parked? That is so if a leg has no healthy worker, and the request has been
 * parked for less than one of these times:
 *
 * - --worker-wait-secs in all, if an engine may be started for the model. Also with admission off.
 * - Otherwise --queue-timeout-secs, if the request waits already, to outlast a short outage.
 * - --request-timeout-secs, if an engine will be back: the request could have waited that long
 * there.
 *
 * A waiting request does not try unhealthy workers (panic.h) meanwhile, since a failure would cost
 * it its place. Only new requests do, and they are parked if that fails.
 */
static bool should_park(struct gv_request *request)
{
    struct gv_proxy *proxy = request->proxy;
    const struct gv_queueing *queueing = &request->queueing;
    const struct gv_config *config = proxy->shared->config;
    const struct gv_registry_view *view = gv_proxy_view(proxy);
    uint64_t parked_ms = queueing->state == GV_QUEUEING_PARKED
                             ? gv_request_now_ms(request) - queueing->parked_at_ms
                             : 0;
    bool is_admission_off = !gv_exemption_awaits_paused(proxy->shared);
    uint64_t outage_ms = gv_exemption_start_wait_ms(proxy->shared, view, &request->plan);
    if (outage_ms == 0 && is_admission_off) {
        return false;
    }
    if (outage_ms > 0) {
        parked_ms += queueing->parked_before_ms;
    } else if (gv_queueing_is_waiting(queueing)) {
        outage_ms = config->queue_timeout_ms;
    }
    bool lacks_worker = false;
    gv_skipping_undo(&request->plan);
    for (uint32_t i = 0; i < request->plan.leg_count; i++) {
        struct gv_placement_query query = gv_legs_query(request, i);
        query.has_panicked = false;
        if (gv_placement_has_another(&proxy->placement, view, &query)) {
            continue;
        }
        lacks_worker = true;
        if (parked_ms >= outage_ms &&
            (is_admission_off || parked_ms >= config->request_timeout_ms ||
             !gv_exemption_has_paused_engine(proxy->shared, view, &request->plan, i,
                                             query.now_ms))) {
            return false;
        }
    }
    return lacks_worker;
}

/* ---- one try to place the request ---- */

/* Such requests must not all go to the first engine that starts, since more may follow. */
static bool has_awaited_engine(const struct gv_request *request)
{
    const struct gv_queueing *queueing = &request->queueing;
    return request->proxy->shared->config->worker_wait_ms > 0 &&
           (queueing->state == GV_QUEUEING_PARKED || queueing->parked_before_ms > 0);
}

static enum gv_problem park(struct gv_request *request)
{
    if (request->queueing.state == GV_QUEUEING_QUEUED) {
        leave_queue(request, NULL);
    }
    request->queueing.reason = GV_AWAITS_WORKER;
    return wait_or_refuse(request, GV_QUEUEING_PARKED, 0);
}

/* Join the queue or stay in it, and set `*problem` to the result of wait_or_refuse(). Returns false
 * if the request cannot be queued, because there are too many queues or memory is short. `hold` is
 * NULL if placement was skipped. */
static bool hold_in_queue(struct gv_request *request, const struct gv_queue_status *queue_status,
                          const struct gv_hold *hold, enum gv_problem *problem)
{
    struct gv_queueing *queueing = &request->queueing;
    enum gv_hold_reason reason = hold != NULL ? hold->reason : GV_HOLD_NONE;
    uint32_t again_ms = 0;
    if (queueing->queued.fingerprint == 0) { /* the routing policy needed no hash of the prompt */
        queueing->queued.fingerprint =
            gv_body_fingerprint(request->proxy->shared->secret, gv_buf_slice(&request->body));
    }
    if (gv_queues_hold(request->proxy->shared->queues, queueing->key, &queueing->queued, reason,
                       gv_clock_wall_ms(), &again_ms) != GV_OK) {
        return false;
    }
    if (hold != NULL) {
        gv_queues_note_quote(request->proxy->shared->queues, &queueing->queued, &hold->quote);
    }
    /* If the request only waits for its turn, report what the head of the queue waits for: that is
     * more useful to an operator. */
    reason = queueing->queued.reason;
    bool is_behind = reason == GV_HOLD_TURN && queue_status->first_reason != GV_HOLD_NONE;
    queueing->reason = gv_hold_name(is_behind ? queue_status->first_reason : reason);
    *problem = wait_or_refuse(request, GV_QUEUEING_QUEUED, again_ms);
    return true;
}

/* The request was placed, or has failed with `problem`, which is returned. Charge a placed request
 * for its prompt, and end the wait if there was one; `end` is the reason for the metrics. */
static enum gv_problem conclude_placement(struct gv_request *request, enum gv_problem problem,
                                          enum gv_queue_exit end, const struct gv_hold *hold)
{
    bool is_placed = problem == GV_PROBLEM_NONE;
    if (is_placed && !request->retry.has_begun) {
        /* Charge before leaving the queue, since the charge affects which request is next. */
        charge_prompt(request, hold);
    }
    if (gv_queueing_is_waiting(&request->queueing)) {
        if (end == GV_QUEUE_EXIT_ROOM && request->proxy->draining) {
            end = GV_QUEUE_EXIT_DRAINING;
        } else if (hold->is_forced) {
            end = GV_QUEUE_EXIT_FORCED;
        }
        end_wait(request, is_placed ? end : GV_QUEUE_EXIT_FAILED, is_placed ? hold : NULL);
    } else if (is_placed && request->proxy->shared->queues != NULL) {
        /* If this is a client's retry of a request that waited, use up the place kept for it. */
        gv_queues_release(request->proxy->shared->queues, &request->queueing.queued, hold,
                          gv_clock_wall_ms());
    }
    return problem;
}

void gv_queueing_note_unserved(struct gv_request *request, struct gv_slice model)
{
    if (!request->queueing.has_lacked_worker) {
        request->queueing.has_lacked_worker = true;
        gv_unserved_note(model);
    }
}

enum gv_problem gv_queueing_choose(struct gv_request *request)
{
    static const struct gv_queue_status exempt = {.position = GV_POSITION_EXEMPT};
    struct gv_queueing *queueing = &request->queueing;
    if (queueing->key == NULL) {
        init_queueing(request);
    }
    enum gv_queue_exit end = find_exemption(request);
    bool may_park = end == GV_QUEUE_EXIT_ROOM && !request->proxy->draining;
    /* Admission needs the size of a prompt. A request without one can be parked, but not queued. */
    bool has_prompt = request->plan.text_bytes > 0 && !request->upload.is_open;
    end = !has_prompt || gv_exemption_covers_all(request->proxy->shared) ? GV_QUEUE_EXIT_OFF : end;
    bool may_wait = end == GV_QUEUE_EXIT_ROOM && !queueing->computes_nothing;
    struct gv_queue_status queue_status =
        may_wait ? gv_queues_status(request->proxy->shared->queues, queueing->key,
                                    &queueing->queued, gv_clock_wall_ms())
                 : exempt;
    queue_status.yields_slots |= may_wait && has_awaited_engine(request) && !queue_status.is_urgent;
    enum gv_problem problem = GV_PROBLEM_NONE;
    if (gv_placement_keeps_waiting(&request->proxy->placement, &request->plan, &queue_status) &&
        hold_in_queue(request, &queue_status, NULL, &problem)) {
        return problem;
    }
    if (gv_queueing_is_waiting(queueing)) {
        readmit_workers(request);
        if (may_park && should_park(request)) {
            return park(request);
        }
        if (!gv_gate_reclaim_permit(request)) {
            return wait_or_refuse(request, queueing->state, 0);
        }
    }
    struct gv_hold hold;
    queueing->is_admitted = queue_status.position != GV_POSITION_EXEMPT;
    problem = gv_legs_choose(request, &queue_status, &hold);
    if (hold.reason != GV_HOLD_NONE) {
        if (hold_in_queue(request, &queue_status, &hold, &problem)) {
            return problem;
        }
        end = GV_QUEUE_EXIT_OFF; /* the request cannot be queued, so it is sent at once */
        queueing->is_admitted = false;
        problem = gv_legs_choose(request, &exempt, &hold);
    }
    bool has_no_worker = problem == GV_PROBLEM_NO_AVAILABLE || problem == GV_PROBLEM_NO_PAIR;
    if (has_no_worker) {
        gv_queueing_note_unserved(request, request->plan.model);
    }
    return has_no_worker && may_park && should_park(request)
               ? park(request)
               : conclude_placement(request, problem, end, &hold);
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
    if (queueing->state == GV_QUEUEING_PARKED) { /* count it as demand for the new model */
        publish_parked(request, false);
        publish_parked(request, true);
    }
}

void gv_queueing_cancel(struct gv_request *request)
{
    if (gv_queueing_is_waiting(&request->queueing)) {
        end_wait(request, GV_QUEUE_EXIT_ROOM, NULL);
    }
    (void)gv_gate_reclaim_permit(request); /* if none is free, it takes the next one */
    request->client->retry_after_s = 0;
}

void gv_queueing_finish(struct gv_request *request, bool is_unserved)
{
    const struct gv_usage *usage = &request->usage;
    if (gv_queueing_is_waiting(&request->queueing)) {
        bool is_aborted = request->aborting.is_aborted;
        end_wait(request, is_aborted ? GV_QUEUE_EXIT_ABORTED : GV_QUEUE_EXIT_GONE, NULL);
    } else if (request->queueing.key != NULL) {
        /* If the engine has reported no count, for example because the client left early, each
         * event of the stream counts as one token. */
        uint64_t pieces = request->plan.stream ? usage->piece_count : 0;
        uint64_t tokens = usage->found[GV_USAGE_OUTPUT] ? usage->tokens[GV_USAGE_OUTPUT] : pieces;
        charge(request, (tokens < UINT32_MAX ? tokens : UINT32_MAX) * GV_QUEUE_OUTPUT_WEIGHT, 0);
        if (is_unserved && request->queueing.queued.since_ms > 0) {
            leave_queue(request, NULL);
        }
    }
}

static void wake_request(struct gv_list *link)
{
    gv_wait_wake(GV_CONTAINER(link, struct gv_request, queueing.wakeup));
}

void gv_queueing_deliver_wakeups(struct gv_proxy *proxy)
{
    gv_wakeups_deliver(&proxy->wakeups, wake_request);
}
