/* legs.c - see legs.h. */
#include "proxy/request/legs.h"
#include "proxy/request/routing_key.h"

#include "grapevine/api/pair.h"

#include "proxy/request/abort.h"
#include "proxy/request/forwarded_head.h"
#include "proxy/request/panic.h"
#include "proxy/request/request_body.h"
#include "proxy/request/upload.h"
#include "proxy/telemetry/leg_metrics.h"
#include "proxy/telemetry/trace.h"

#include "grapevine/base/assert.h"
#include "grapevine/base/log.h"

#define DECISIONS_MAX 8u /* for one leg, when other loops take the trial requests of breakers */

static const struct gv_worker *find_worker(const struct gv_registry_view *view, uint32_t index)
{
    for (uint32_t i = 0; i < view->count; i++) {
        if (view->workers[i].index == index) {
            return &view->workers[i];
        }
    }
    return NULL;
}

/* ---- circuit breakers ---- */

static void log_turn(const char *url, struct gv_breaker_turn turn)
{
    if (turn.from == turn.to) {
        return;
    }
    gv_log(turn.to == GV_BREAKER_CLOSED ? GV_LOG_INFO : GV_LOG_WARN, "worker.breaker",
           GV_STR("worker", url), GV_STR("from", gv_breaker_state_name(turn.from)),
           GV_STR("to", gv_breaker_state_name(turn.to)));
}

void gv_leg_report(struct gv_request *request, struct gv_leg *leg, enum gv_breaker_outcome outcome)
{
    if (leg->admitted) {
        leg->admitted = false;
        log_turn(leg->endpoint->url,
                 gv_breakers_report(request->proxy->shared->breakers, leg->worker, leg->epoch,
                                    outcome, gv_request_now_ms(request)));
    }
}

/* Ask the breaker of the chosen worker. It may refuse although the worker was eligible: of a worker
 * on trial it admits one request of all loops. In panic mode a refusal only means that the outcome
 * is not reported. */
static bool admit(struct gv_request *request, struct gv_leg *leg)
{
    struct gv_breaker_turn turn;
    struct gv_breakers *breakers = request->proxy->shared->breakers;
    uint64_t now_ms = gv_request_now_ms(request);
    enum gv_err err =
        leg->panics ? gv_breakers_admit_early(breakers, leg->worker, now_ms, &leg->epoch, &turn)
                    : gv_breakers_admit(breakers, leg->worker, now_ms, &leg->epoch, &turn);
    leg->admitted = err == GV_OK;
    log_turn(leg->endpoint->url, turn);
    return leg->admitted || leg->panics;
}

enum gv_breaker_outcome gv_leg_outcome(uint16_t status)
{
    if (status < 400) {
        return GV_BREAKER_GOOD;
    }
    return status >= 500 && gv_retry_is_retryable(status) ? GV_BREAKER_FAILED : GV_BREAKER_NEUTRAL;
}

void gv_leg_report_ranks(struct gv_request *request, const struct gv_leg *leg)
{
    const struct gv_registry_view *view = gv_proxy_view(request->proxy);
    const struct gv_worker *worker = find_worker(view, leg->worker);
    if (worker == NULL || worker->engine == worker->index) {
        return;
    }
    for (uint32_t i = 0; i < view->count; i++) {
        const struct gv_worker *rank = &view->workers[i];
        if (rank->engine == worker->engine && rank->index != worker->index) {
            struct gv_breaker_turn turn = gv_breakers_hear_failure(
                request->proxy->shared->breakers, rank->index, gv_request_now_ms(request));
            log_turn(rank->url, turn);
        }
    }
}

/* ---- progress and release ---- */

void gv_leg_first_byte(struct gv_request *request, struct gv_leg *leg)
{
    if (leg->has_load && leg->first_byte_us == 0) {
        leg->first_byte_us = gv_clock_us() - leg->upstream.sent_us;
    }
    if (leg->has_load && leg->uncached_bytes > 0) {
        gv_load_first_byte(request->proxy->shared->load, leg->worker, leg->uncached_bytes);
        leg->uncached_bytes = 0;
    }
}

/*
 * What the breaker is told, unless the leg was reported before: with a response head, its status. A
 * leg that was cancelled without one says nothing about the worker; but a breaker on trial needs an
 * outcome, and a trial request without a response has failed.
 */
void gv_leg_release(struct gv_request *request, struct gv_leg *leg)
{
    bool is_unfinished =
        leg->upstream.phase == GV_UPSTREAM_WAITING || leg->upstream.phase == GV_UPSTREAM_ANSWERING;
    bool was_tried = leg->upstream.begun_us > 0 || leg->cause != GV_CAUSE_NONE;
    if (leg->has_load && was_tried) {
        gv_leg_metrics_count(request, leg);
        if (request->trace != NULL) {
            gv_trace_end_leg(request, leg);
        }
    }
    gv_upstream_cancel(&leg->upstream);
    if (is_unfinished) {
        gv_abort_send(request->proxy, leg->endpoint, leg->worker, leg->rid);
    }
    if (leg->has_head) {
        gv_leg_report(request, leg, gv_leg_outcome(leg->answer.status));
    } else {
        bool on_trial =
            gv_breakers_state(request->proxy->shared->breakers, leg->worker) == GV_BREAKER_TRIAL;
        gv_leg_report(request, leg, on_trial ? GV_BREAKER_FAILED : GV_BREAKER_NEUTRAL);
    }
    if (leg->has_load) {
        leg->has_load = false;
        gv_load_give(request->proxy->shared->load, leg->worker, leg->uncached_bytes);
    }
}

/* ---- which workers are left? ---- */

static bool allows(void *owner, const struct gv_worker *worker)
{
    const struct gv_request *request = owner;
    const struct gv_proxy *proxy = request->proxy;
    return gv_continuation_allows(request, worker) &&
           gv_breakers_can_admit(proxy->shared->breakers, worker->index,
                                 gv_loop_now_ms(proxy->loop));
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

static struct gv_dispatch_question question_of(struct gv_request *request, uint32_t leg)
{
    const struct gv_head *head = &request->client->head;
    return (struct gv_dispatch_question){
        .plan = &request->plan,
        .leg = leg,
        .routing_key = gv_routing_key_of(request->proxy->shared->config, head),
        .client = client_of(head),
        .target = gv_head_find(head, "x-smg-target-worker"),
        .random = gv_prng_next(&request->proxy->prng),
        .now_ms = gv_request_now_ms(request),
        .wall_ms = gv_clock_wall_ms(),
        .excluded = request->excluded,
        .excluded_count = request->excluded_count,
        .allows = allows,
        .owner = request,
        .eligible = request->proxy->eligible,
    };
}

/* May another worker get the request? Not when its body is no longer kept, nor when it may do
 * something that must not be done twice, and the last worker has received it, unless that one says
 * that it did nothing. */
static bool may_repeat(const struct gv_request *request)
{
    const struct gv_leg *leg = &request->legs[0];
    bool was_sent = leg->upstream.sent_us > 0 && leg->upstream.body_sent == leg->body.len;
    bool was_refused = leg->has_head && (leg->answer.status == 503 || leg->answer.status == 429);
    return !request->upload.is_partial && (request->plan.is_repeatable || !was_sent || was_refused);
}

/* Every leg needs a worker: has_another and may_recover hold for the whole attempt. */
void gv_legs_find_alternatives(struct gv_request *request, uint32_t but,
                               struct gv_retry_event *event)
{
    gv_budget_fill(&request->proxy->budget, gv_request_now_ms(request));
    const struct gv_proxy_shared *shared = request->proxy->shared;
    const struct gv_registry_view *view = gv_proxy_view(request->proxy);
    uint32_t excluded[GV_REQUEST_EXCLUDED_MAX + 1];
    for (uint32_t i = 0; i < request->excluded_count; i++) {
        excluded[i] = request->excluded[i];
    }
    excluded[request->excluded_count] = but;
    event->has_another = true;
    event->may_recover = may_repeat(request);
    for (uint32_t i = 0; i < request->plan.leg_count && event->may_recover; i++) {
        struct gv_dispatch_question question = question_of(request, i);
        question.excluded = excluded;
        question.excluded_count = request->excluded_count + (but == GV_LEGS_NO_WORKER ? 0 : 1);
        bool has_another = gv_dispatch_has_another(shared, view, &question) ||
                           gv_panic_has_another(request, view, &question);
        event->has_another = event->has_another && has_another;
        event->may_recover = has_another || gv_dispatch_may_recover(shared, view, &question);
    }
    event->has_another = event->has_another && event->may_recover;
    event->budget_spent = gv_budget_left(&request->proxy->budget) == 0 ||
                          request->excluded_count == GV_REQUEST_EXCLUDED_MAX;
    event->jitter = gv_prng_unit(&request->proxy->prng);
}

uint32_t gv_leg_exclusion(const struct gv_request *request, const struct gv_leg *leg,
                          enum gv_cause cause)
{
    const struct gv_worker *worker = find_worker(gv_proxy_view(request->proxy), leg->worker);
    bool is_engine = cause == GV_CAUSE_CONNECT || cause == GV_CAUSE_TLS;
    return is_engine && worker != NULL ? worker->engine : leg->worker;
}

void gv_legs_exclude(struct gv_request *request, uint32_t index)
{
    for (uint32_t i = 0; i < request->excluded_count; i++) {
        if (request->excluded[i] == index) {
            return;
        }
    }
    if (request->excluded == NULL) { /* without memory, a worker may be tried twice */
        request->excluded = gv_mem_new(GV_MEM_REQUEST, GV_REQUEST_EXCLUDED_MAX * sizeof index);
    }
    if (request->excluded != NULL && request->excluded_count < GV_REQUEST_EXCLUDED_MAX) {
        request->excluded[request->excluded_count++] = index;
    }
}

void gv_legs_readmit(struct gv_request *request, uint32_t index)
{
    for (uint32_t i = 0; i < request->excluded_count; i++) {
        if (request->excluded[i] == index) {
            request->excluded[i] = request->excluded[--request->excluded_count];
            return;
        }
    }
}

/* ---- choosing ---- */

bool gv_legs_are_sequential(const struct gv_request *request)
{
    return request->plan.leg_count == 2 &&
           gv_pair_is_sequential(request->proxy->shared->config->pd_protocol);
}

static enum gv_problem decide_leg(struct gv_request *request, uint32_t i)
{
    struct gv_proxy *proxy = request->proxy;
    struct gv_leg *leg = &request->legs[i];
    const struct gv_registry_view *view = proxy->view; /* the same for all legs */
    struct gv_dispatch_question question = question_of(request, i);
    leg->decision = (struct gv_decision){.policy = ""};
    leg->endpoint = NULL;
    leg->panics = false;
    enum gv_problem problem = gv_dispatch_decide(proxy->shared, view, &question, &leg->decision);
    if (problem != GV_PROBLEM_NONE) {
        char detail[GV_DISPATCH_DETAIL_BYTES];
        gv_dispatch_detail(view, &question, detail);
        gv_request_set_detail(request, "%s", detail);
        problem = gv_panic_decide(request, i, view, &question, problem);
    }
    if (problem != GV_PROBLEM_NONE) {
        return problem;
    }
    const struct gv_worker *worker = find_worker(view, leg->decision.worker);
    GV_ASSERT(worker != NULL); /* chosen from this view */
    enum gv_err err = gv_endpoint_get(proxy->endpoints, worker, &leg->endpoint);
    if (err != GV_OK) {
        return err == GV_ENOMEM ? GV_PROBLEM_OVERLOADED : GV_PROBLEM_UPSTREAM_CONNECT;
    }
    leg->worker = leg->decision.worker;
    leg->has_head = false;
    return GV_PROBLEM_NONE;
}

/* When the breaker refuses the chosen worker, that worker is not eligible any more: decide again.
 */
static enum gv_problem choose_leg(struct gv_request *request, uint32_t i)
{
    for (uint32_t count = 0; count < DECISIONS_MAX; count++) {
        enum gv_problem problem = decide_leg(request, i);
        if (problem != GV_PROBLEM_NONE || admit(request, &request->legs[i])) {
            return problem;
        }
    }
    return request->plan.leg_count == 2 ? GV_PROBLEM_NO_PAIR : GV_PROBLEM_NO_AVAILABLE;
}

enum gv_err gv_legs_write(struct gv_request *request)
{
    uint32_t count = request->plan.leg_count;
    const struct gv_worker *workers[GV_RETRY_LEGS_MAX] = {NULL};
    for (uint32_t i = 0; i < count; i++) {
        workers[i] = find_worker(request->proxy->view, request->legs[i].worker);
        if (workers[i] == NULL) {
            return GV_ECLOSED;
        }
    }
    bool is_sequential = gv_legs_are_sequential(request);
    gv_forwarded_head_begin(request);
    enum gv_err err = gv_request_body_make(request, workers, is_sequential);
    for (uint32_t i = 0; i < (is_sequential ? 1 : count) && err == GV_OK; i++) {
        err = gv_forwarded_head_write(request, &request->legs[i], workers[i]);
    }
    return err;
}

static enum gv_problem choose(struct gv_request *request)
{
    (void)gv_proxy_view(request->proxy); /* brings proxy->view up to date */
    for (uint32_t i = 0; i < request->plan.leg_count; i++) {
        enum gv_problem problem = choose_leg(request, i);
        if (problem != GV_PROBLEM_NONE) {
            return problem;
        }
    }
    enum gv_err err = gv_legs_write(request);
    if (err != GV_OK) {
        return err == GV_ENOMEM ? GV_PROBLEM_OVERLOADED : GV_PROBLEM_BAD_FIELD;
    }
    return GV_PROBLEM_NONE;
}

/* ---- recording a decision ---- */

/* Policy passthrough uses the first worker only. Say so once when there are others. */
static void warn_of_idle_workers(struct gv_proxy *proxy, enum gv_pool pool,
                                 const struct gv_decision *decision)
{
    if (decision->rule == GV_RULE_FIRST && !proxy->warned_of_idle_workers) {
        proxy->warned_of_idle_workers = true;
        gv_log(GV_LOG_WARN, "passthrough.idle", GV_STR("pool", gv_pool_name(pool)),
               GV_UINT("eligible", decision->eligible_count),
               GV_STR("advice", "all requests go to the first worker; choose another --policy"));
    }
}

/* Record in the trie of `key`, here and on all other nodes, that the worker has these blocks. */
static void record(const struct gv_proxy_shared *shared, const struct gv_leg *leg, const char *key,
                   const uint64_t *chain, uint32_t count)
{
    struct gv_operation operation;
    if (gv_tries_record(shared->tries, key, chain, count, leg->worker, leg->sent_wall_ms,
                        &operation)) {
        shared->events->publish(shared->owner, &operation);
    }
}

/* Does a worker list the model, or has one answered a request for it? Some engines list none and
 * accept any name, or reject it only in the response: an invented name must not take up a trie. */
static bool is_model_known(struct gv_proxy *proxy, const char *key, uint32_t index)
{
    if (gv_tries_has_key(proxy->shared->tries, key)) {
        return true;
    }
    const struct gv_worker *worker = find_worker(gv_proxy_view(proxy), index);
    return worker != NULL && worker->model_count > 0;
}

static void record_decision(struct gv_request *request, uint32_t i)
{
    const struct gv_proxy_shared *shared = request->proxy->shared;
    const struct gv_plan_leg *planned = &request->plan.legs[i];
    const struct gv_leg *leg = &request->legs[i];
    uint64_t entry = 0;
    if (gv_dispatch_key_entry(shared, planned->pool,
                              gv_routing_key_of(shared->config, &request->client->head),
                              leg->sent_wall_ms, &entry)) {
        record(shared, leg, planned->key, &entry, 1);
    }
    if (request->plan.records && planned->count > 0 &&
        gv_policy_uses_trie(shared->policies[planned->pool])) {
        record(shared, leg, planned->key, planned->chain, planned->count);
    }
}

/* Count the load of a leg that is about to be sent, and record its decision. */
static void commit(struct gv_request *request, uint32_t i)
{
    struct gv_proxy *proxy = request->proxy;
    const struct gv_proxy_shared *shared = proxy->shared;
    const struct gv_plan_leg *planned = &request->plan.legs[i];
    struct gv_leg *leg = &request->legs[i];
    struct gv_load load = gv_load_get(shared->load, leg->worker);
    leg->is_checkable = load.own_bytes + load.remote_bytes == 0;
    leg->sent_wall_ms = gv_clock_wall_ms();
    leg->first_byte_us = 0;
    leg->upstream.begun_us = 0;
    leg->upstream.sent_us = 0;
    leg->cause = GV_CAUSE_NONE;
    leg->uncached_bytes = gv_dispatch_uncached_bytes(&request->plan, i, &leg->decision);
    gv_load_take(shared->load, leg->worker, leg->uncached_bytes);
    leg->has_load = true;
    gv_access_decision(&proxy->access, planned->pool, &leg->decision);
    warn_of_idle_workers(proxy, planned->pool, &leg->decision);
    /* An entry that may itself be among the queued prompts says nothing about the cache. */
    leg->has_recall = request->plan.records && planned->count > 0 &&
                      gv_tries_recall(shared->tries, planned->key, planned->chain, planned->count,
                                      leg->worker, &leg->recall) &&
                      leg->recall.newer * shared->config->block_bytes >= leg->decision.queued_bytes;
    leg->is_unrecorded = !is_model_known(proxy, planned->key, leg->worker);
    if (!leg->is_unrecorded) {
        record_decision(request, i);
    }
}

void gv_leg_on_success(struct gv_request *request, uint32_t i)
{
    if (request->legs[i].is_unrecorded) {
        request->legs[i].is_unrecorded = false;
        record_decision(request, i);
    }
}

enum gv_problem gv_legs_choose(struct gv_request *request)
{
    enum gv_problem problem = choose(request);
    for (uint32_t i = 0; i < request->plan.leg_count; i++) {
        if (problem == GV_PROBLEM_NONE) {
            commit(request, i);
        } else {
            gv_leg_report(request, &request->legs[i], GV_BREAKER_NEUTRAL); /* nothing was sent */
        }
    }
    return problem;
}

/* ---- sending ---- */

static struct gv_upstream_limits limits_of(const struct gv_request *request, uint32_t i)
{
    const struct gv_config *config = request->proxy->shared->config;
    uint64_t leg_ms = 0; /* the first-byte timeout of this leg; 0: the common one */
    if (request->plan.leg_count == 2) {
        leg_ms = i == GV_LEG_PREFILL ? config->prefill_first_byte_ms : config->decode_first_byte_ms;
    }
    return (struct gv_upstream_limits){
        .connect_ms = config->connect_timeout_ms,
        .first_byte_ms = leg_ms > 0 ? leg_ms : config->first_byte_timeout_ms,
        .idle_ms = config->stream_idle_timeout_ms,
    };
}

static bool start_leg(struct gv_request *request, uint32_t i,
                      const struct gv_upstream_events *events)
{
    struct gv_leg *leg = &request->legs[i];
    struct gv_upstream_request sent = {
        .head = gv_buf_slice(&leg->head),
        .body = leg->body,
        .head_only = request->client->head.method == GV_METHOD_HEAD,
        .is_open = request->upload.is_open,
        .on_drained = gv_upload_drained,
    };
    enum gv_err err = gv_upstream_start(&leg->upstream, leg->endpoint, sent, limits_of(request, i),
                                        events, request, i);
    if (err == GV_EFULL || err == GV_ENOMEM) {
        gv_leg_report(request, leg, GV_BREAKER_NEUTRAL); /* the router lacks resources */
    } else if (err != GV_OK) {
        leg->cause = GV_CAUSE_CONNECT;
    }
    return err == GV_OK;
}

bool gv_legs_start(struct gv_request *request, const struct gv_upstream_events *events,
                   uint32_t *broken)
{
    uint32_t count = gv_legs_are_sequential(request) ? 1 : request->plan.leg_count;
    for (uint32_t i = 0; i < count; i++) {
        if (!start_leg(request, i, events)) {
            *broken = i;
            return false;
        }
    }
    return true;
}

bool gv_legs_start_decode(struct gv_request *request, struct gv_slice answer,
                          const struct gv_upstream_events *events)
{
    struct gv_leg *leg = &request->legs[GV_LEG_DECODE];
    const struct gv_worker *worker = find_worker(gv_proxy_view(request->proxy), leg->worker);
    if (worker == NULL) {
        return false; /* removed from the registry while prefill was computing */
    }
    enum gv_err err = gv_request_body_make_decode(request, answer);
    if (err == GV_OK) {
        err = gv_forwarded_head_write(request, leg, worker);
    }
    return err == GV_OK && start_leg(request, GV_LEG_DECODE, events);
}
