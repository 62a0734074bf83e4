/* turn_logging.c - see turn_logging.h. */
#include "proxy/telemetry/sessions/turn_logging.h"

#include "grapevine/api/caller.h"
#include "grapevine/proxy/telemetry/turn_log.h"
#include "grapevine/routing/attribution/attribution.h"
#include "proxy/names/model_plans.h"
#include "proxy/place/leg_ranks.h"
#include "proxy/read/limits/gate.h"
#include "proxy/read/limits/prompt_estimate.h"
#include "proxy/read/limits/tenant_limits.h"

/* Engines can report any count. */
static uint32_t capped(uint64_t value)
{
    return value < UINT32_MAX ? (uint32_t)value : UINT32_MAX;
}

static uint32_t ms_between(uint64_t from_us, uint64_t to_us)
{
    return to_us > from_us ? capped((to_us - from_us) / 1000) : 0;
}

static enum gv_session_state state_in_flight(const struct gv_request *request)
{
    if (!gv_gate_is_open(request) || gv_queueing_is_waiting(&request->queueing)) {
        return GV_SESSION_QUEUED;
    }
    return request->plan.provider != NULL ? GV_SESSION_PROVIDER : GV_SESSION_RUNNING;
}

static void describe_waits(const struct gv_request *request, uint64_t now_us,
                           struct gv_turn_facts *turn)
{
    const struct gv_queueing *queueing = &request->queueing;
    uint64_t started_us = request->client->started_us;
    turn->noted_at_ms = now_us / 1000;
    turn->total_ms = ms_between(started_us, now_us);
    turn->ttft_ms = capped((request->relay.first_byte_us + 999) / 1000);
    turn->queue_reason = queueing->reason;
    turn->queue_ms = capped(queueing->waited_us / 1000);
    if (gv_queueing_is_waiting(queueing)) {
        turn->queue_ms += ms_between(queueing->began_us, now_us);
    }
    turn->is_at_limit = !gv_gate_is_open(request);
    if (request->proxy->shared->concurrency != NULL) {
        turn->limit_ms =
            ms_between(started_us, turn->is_at_limit ? now_us : request->gate.opened_us);
    }
}

/* Was `index` a rank of the leg's worker, before the node left the choice to the engine or the
 * engine lost that rank? */
static bool was_rank_of(const struct gv_request *request, uint32_t index, const struct gv_leg *leg)
{
    char url[GV_WORKER_URL_MAX];
    return gv_registry_url(request->proxy->shared->registry, index, url) &&
           gv_slice_is(gv_worker_engine_url(url), leg->endpoint->url);
}

static void describe_workers(const struct gv_request *request, struct gv_turn_facts *turn,
                             struct gv_slice *texts)
{
    const struct gv_plan *plan = &request->plan;
    const struct gv_leg *first = &request->legs[0];
    if (first->endpoint == NULL) {
        return;
    }
    bool is_pair = plan->leg_count == 2;
    texts[is_pair ? GV_TURN_PREFILL : GV_TURN_WORKER] = gv_slice_text(first->endpoint->url);
    if (is_pair && request->legs[GV_LEG_DECODE].endpoint != NULL) {
        texts[GV_TURN_WORKER] = gv_slice_text(request->legs[GV_LEG_DECODE].endpoint->url);
    }
    turn->load = gv_decision_worker_load(&first->reservation.decision);
    if (plan->session.turns == 0 || plan->session.worker == gv_leg_target(first)) {
        return;
    }
    const struct gv_worker *before =
        gv_registry_find_index(request->proxy->view, plan->session.worker);
    if (before != NULL && before->index == first->worker) {
        /* If the engine has chosen the rank of either turn, nothing is known of a move. */
        const struct gv_worker *rank = gv_worker_find_rank(before, plan->session.worker);
        if (rank != NULL && first->reservation.has_rank) {
            turn->from_rank = (uint16_t)rank->rank;
            turn->to_rank = (uint16_t)first->reservation.rank;
        }
        return;
    }
    if (before == NULL && was_rank_of(request, plan->session.worker, first)) {
        return;
    }
    /* Where one of two turns has skipped the prefill worker, their first legs differ without a
     * move. */
    turn->has_moved = before == NULL || before->pool == plan->legs[0].pool ||
                      before->pool == GV_POOL_REGULAR || plan->legs[0].pool == GV_POOL_REGULAR;
    if (turn->has_moved && before != NULL) {
        texts[GV_TURN_MOVED_FROM] = gv_slice_text(before->url);
    }
}

/* Add to `turn` what is known of a request at any time, and record it. */
static void note(struct gv_request *request, uint64_t now_us, struct gv_turn_facts *turn)
{
    const struct gv_client *client = request->client;
    struct gv_slice texts[GV_TURN_TEXT_COUNT] = {
        [GV_TURN_TENANT] = request->queueing.key != NULL
                               ? gv_slice_text(request->queueing.tenant_name)
                               : gv_tenant_limits_tenant(request),
        [GV_TURN_CLIENT] = gv_caller_kind(&client->head),
        [GV_TURN_MODEL] = gv_tenant_limits_model(request),
        [GV_TURN_REQUEST_ID] = gv_slice_text(client->request_id)};
    turn->session = request->plan.session.id;
    turn->number = request->plan.session.turns + 1;
    turn->continuation_count = request->continuation.count;
    if (request->retry.attempt > 0) {
        uint32_t stamp = request->legs[0].reservation.recorded.stamp; /* 0: the trie is unchanged */
        turn->sent_order = gv_turn_sent_order(turn->number, stamp > 0 ? stamp : UINT32_MAX);
    }
    if (request->retry.attempt > 1) {
        turn->retry_count = request->retry.attempt - 1;
        turn->retry_cause = gv_cause_name(request->retry.last_cause);
    }
    if (request->model_plans != NULL && gv_model_plans_is_fallback(request->model_plans)) {
        turn->fallback_reason = gv_fallback_reason_name(request->model_plans->reason);
    }
    if (turn->prompt_tokens == 0) {
        turn->prompt_tokens = capped(gv_prompt_estimate(request));
        turn->is_estimated = true;
    }
    describe_waits(request, now_us, turn);
    describe_workers(request, turn, texts);
    gv_turn_log_put(request->proxy->shared->turn_log, turn, texts, &request->turn_logging.open);
}

/* A plan that was dropped, to be made anew, has no legs. */
static bool has_session(const struct gv_request *request)
{
    return request->plan.session.id != 0 && request->plan.leg_count > 0 &&
           request->reading.problem == GV_PROBLEM_NONE;
}

void gv_turn_logging_tick(struct gv_request *request)
{
    struct gv_turn_logging *logging = &request->turn_logging;
    if (request->proxy->shared->turn_log == NULL || !has_session(request)) {
        return;
    }
    enum gv_session_state state = state_in_flight(request);
    uint32_t progress =
        request->retry.attempt << 3 | (uint32_t)(request->relay.first_byte_us > 0) << 2 | state;
    if (logging->session != request->plan.session.id || logging->progress != progress ||
        logging->queue_reason != request->queueing.reason) {
        logging->session = request->plan.session.id;
        logging->progress = progress;
        logging->queue_reason = request->queueing.reason;
        note(request, gv_clock_us(), &(struct gv_turn_facts){.state = state});
    }
}

static void describe_tokens(const struct gv_spent *spent, const struct gv_attribution *attribution,
                            struct gv_turn_facts *turn)
{
    uint64_t cached = attribution != NULL ? attribution->cached_tokens : spent->cached_tokens;
    turn->prompt_tokens = capped(spent->prompt_tokens);
    turn->output_tokens = capped(spent->output_tokens);
    turn->cached_tokens = cached < turn->prompt_tokens ? (uint32_t)cached : turn->prompt_tokens;
    turn->has_cached = attribution != NULL || spent->has_cached;
    turn->is_estimated =
        spent->is_prompt_estimated || (attribution != NULL && attribution->is_estimated);
    for (size_t i = 0; attribution != NULL && i < GV_PREFILL_CAUSE_COUNT; i++) {
        turn->computed_tokens[i] = (uint32_t)attribution->tokens[i];
    }
}

void gv_turn_logging_end(struct gv_request *request, const struct gv_access_record *record,
                         const struct gv_attribution *attribution)
{
    struct gv_turn_log *log = request->proxy->shared->turn_log;
    struct gv_logged_turn **open = &request->turn_logging.open;
    uint64_t now_us = request->client->started_us + record->total_us;
    if (log == NULL || !has_session(request)) {
        if (*open != NULL) { /* its plan was outdated, and was dropped */
            gv_turn_log_put(log, NULL, NULL, open);
        }
        return;
    }
    if (*open == NULL && request->plan.session.turns == 0 &&
        !gv_turn_log_wants_first(log, now_us / 1000)) {
        return;
    }
    bool is_at_provider = request->plan.provider != NULL && request->legs[0].endpoint != NULL;
    struct gv_turn_facts turn = {.state = is_at_provider ? GV_SESSION_PROVIDER : GV_SESSION_IDLE,
                                 .status = record->status,
                                 .outcome = gv_access_outcome_name(record)};
    describe_tokens(&record->spent, attribution, &turn);
    note(request, now_us, &turn);
}
