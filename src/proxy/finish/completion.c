/* completion.c - see completion.h. */
#include "proxy/finish/completion.h"

#include "grapevine/base/log.h"
#include "grapevine/proxy/recent.h"
#include "grapevine/proxy/usage_totals.h"
#include "proxy/attribution/prefill_causes.h"
#include "proxy/client/client_address.h"
#include "proxy/finish/background.h"
#include "proxy/finish/billing.h"
#include "proxy/finish/ttft_reading.h"
#include "proxy/names/fallback_metrics.h"
#include "proxy/names/model_plans.h"
#include "proxy/place/leg_ranks.h"
#include "proxy/read/limits/gate.h"
#include "proxy/read/limits/provider_limits.h"
#include "proxy/read/limits/tenant_limits.h"
#include "proxy/relay/filters/token_counts.h"
#include "proxy/telemetry/leg_metrics.h"
#include "proxy/telemetry/trace.h"

static uint64_t reported(const struct gv_usage *usage, enum gv_usage_name name)
{
    return usage->found[name] ? usage->tokens[name] : 0;
}

uint64_t gv_completion_predicted(const struct gv_request *request, const struct gv_leg *leg)
{
    return gv_placement_predicted(&request->proxy->placement, &request->plan, &leg->reservation,
                                  reported(&request->usage, GV_USAGE_PROMPT));
}

/* Pass the token counts and times of the answer to placement, which estimates from them the cache
 * and the speed of the worker of `leg`. A response that was paused for a slow client says nothing
 * about how fast the engine generates. */
static void learn(struct gv_request *request, const struct gv_leg *leg,
                  const struct gv_access_record *record)
{
    const struct gv_usage *usage = &request->usage;
    uint64_t now_us = request->client->started_us + record->total_us;
    uint64_t pieces = request->plan.stream ? usage->piece_count + leg->reader.tokens.further : 0;
    uint64_t output = usage->found[GV_USAGE_OUTPUT] ? usage->tokens[GV_USAGE_OUTPUT] : pieces;
    /* Placement takes prompt tokens without cached ones for a miss, but a stream may have ended
     * between the two counts. */
    bool has_counts = usage->found[GV_USAGE_CACHED] ||
                      (record->outcome == GV_OUTCOME_OK && !record->spent.is_output_estimated);
    struct gv_placement_answer answer = {
        .prompt_tokens = has_counts ? reported(usage, GV_USAGE_PROMPT) : 0,
        .cached_tokens = reported(usage, GV_USAGE_CACHED),
        .has_cached = usage->found[GV_USAGE_CACHED],
        .is_timed = leg->upstream.sent_us > 0 && record->outcome == GV_OUTCOME_OK,
        .first_us = leg->first_byte_us,
        .total_us = now_us - leg->upstream.sent_us,
        .output_tokens = leg->upstream.was_paused ? 0 : output,
    };
    uint32_t lost_count =
        gv_placement_learn(&request->proxy->placement, &request->plan, &leg->reservation, &answer);
    if (lost_count > 0) {
        /* Event: Responses show that an engine has lost its KV cache, so its cached prefixes are
         * forgotten. */
        gv_log(GV_LOG_WARN, "worker.emptied", GV_STR("worker", leg->endpoint->url),
               GV_UINT("prompts", lost_count),
               GV_STR("advice", "its cache was emptied, or it restarted unseen; what it held is "
                                "forgotten"));
    }
}

/* ---- the access log ---- */

static uint16_t status_of(const struct gv_request *request)
{
    if (request->relay.started) {
        return request->relay.status;
    }
    return request->problem != GV_PROBLEM_NONE ? gv_problem_status(request->problem) : 499;
}

static uint64_t between(uint64_t from_us, uint64_t to_us)
{
    return from_us > 0 && to_us > from_us ? to_us - from_us : 0;
}

static struct gv_access_delays delays_of(const struct gv_request *request)
{
    uint64_t received_us = request->client->started_us;
    const struct gv_leg *first = &request->legs[0];
    bool sent = first->endpoint != NULL && first->upstream.sent_us > 0;
    return (struct gv_access_delays){
        .wait_us = between(received_us,
                           gv_gate_is_open(request) ? request->gate.opened_us : gv_clock_us()),
        .decide_us = between(request->gate.opened_us, request->placing.decided_us),
        .connect_us = sent ? between(first->upstream.begun_us, first->upstream.sent_us) : 0,
        .total_us = sent ? between(received_us, first->upstream.sent_us) : 0,
        .is_whole = sent && request->retry.attempt == 1,
    };
}

/* The number of output tokens from which the time between tokens is computed. It is 0 for a stream
 * that was continued, because the move to another worker would distort that time. */
static uint64_t streamed_tokens(const struct gv_request *request)
{
    const struct gv_usage *usage = &request->usage;
    if (!request->plan.stream || request->continuation.count > 0) {
        return 0;
    }
    return usage->found[GV_USAGE_OUTPUT] ? usage->tokens[GV_USAGE_OUTPUT] : usage->piece_count;
}

/* Add the request to the totals of usage and attainment. The name of a model that no worker serves
 * is left out, because a client could otherwise fill the table with invented names. */
static void add_to_totals(const struct gv_request *request, const struct gv_access_record *record)
{
    bool is_made_up = request->plan.is_unlisted && request->plan.model.len > 0;
    bool is_served = (record->key != NULL && record->key[0] != '\0') || !is_made_up;
    const struct gv_usage_totals_request ended = {
        .tenant = gv_slice_text(record->tenant),
        .model = is_served ? record->model : gv_slice_text(""),
        .key = gv_slice_text(record->api_key),
        .spent = record->spent,
        .is_limited =
            record->outcome == GV_OUTCOME_PROBLEM && record->problem == GV_PROBLEM_TENANT_LIMIT};
    uint32_t series_max = request->proxy->shared->config->tenant_metrics_max;
    gv_usage_totals_add(&ended, series_max, gv_loop_now_ms(request->proxy->loop));
    gv_attainment_add(&record->ttft, ended.tenant,
                      ended.model.len > 0 ? ended.model : gv_slice_text(GV_MODEL_UNKNOWN),
                      series_max);
}

/* The name of the request's tenant. If the request was refused before queueing recorded its tenant,
 * the name is looked up now and copied to `named`. */
static const char *tenant_of(const struct gv_request *request, char named[GV_TENANT_NAME_MAX])
{
    if (request->queueing.tenant.len > 0) {
        return request->queueing.tenant_name;
    }
    (void)gv_slice_copy_text(gv_tenant_limits_tenant(request), named, GV_TENANT_NAME_MAX);
    return named;
}

static void add_names(struct gv_access_record *record, const struct gv_model_plans *model_plans)
{
    if (model_plans != NULL) {
        record->asked_model = model_plans->name;
        record->model_rule = model_plans->rule;
        record->chosen_model = model_plans->options[model_plans->current].model;
        record->fallback_reason = gv_fallback_reason_name(model_plans->reason);
        record->is_fallback = gv_model_plans_is_fallback(model_plans);
    }
}

static void log_and_count(struct gv_request *request, const struct gv_leg *leg,
                          struct gv_access_record *record)
{
    char recomputed[GV_RECOMPUTED_TEXT_BYTES];
    struct gv_attribution attribution;
    bool has_causes = gv_prefill_causes_count(request, record, &attribution, recomputed);
    record->recomputed = recomputed;
    record->ttft = gv_ttft_reading_of(request, leg, record);
    gv_access_write(record);
    record->recomputed = NULL;
    gv_turn_logging_end(request, record, has_causes ? &attribution : NULL);
    gv_fallback_metrics_count(request->model_plans, &record->spent);
    gv_leg_metrics_count_times(request, leg, record);
    add_to_totals(request, record);
}

void gv_completion_record(struct gv_request *request, enum gv_outcome outcome)
{
    struct gv_client *client = request->client;
    const struct gv_usage *usage = &request->usage;
    bool is_pair = request->plan.leg_count == 2;
    const struct gv_leg *leg = &request->legs[is_pair ? GV_LEG_DECODE : 0];
    const struct gv_leg *prompt_leg = &request->legs[GV_LEG_PREFILL]; /* or the only leg */
    const struct gv_queueing *queueing = &request->queueing;
    const char *waited_key = queueing->reason != NULL ? queueing->key : "";
    char named[GV_TENANT_NAME_MAX];
    gv_token_counts_drop_hidden_cached(request, leg);
    struct gv_access_record record = {
        .api = (uint32_t)client->api,
        .method = client->head.method_text,
        .path = client->head.path,
        .status = status_of(request),
        .outcome = outcome,
        .problem = request->problem,
        .expects_aborts = request->proxy->shared->config->enable_rl,
        .worker = leg->endpoint != NULL ? leg->endpoint->url : "",
        .prefill = is_pair && prompt_leg->endpoint != NULL ? prompt_leg->endpoint->url : "",
        .decision = leg->endpoint != NULL ? &leg->reservation.decision : NULL,
        .prefill_decision =
            is_pair && prompt_leg->endpoint != NULL ? &prompt_leg->reservation.decision : NULL,
        .rank = leg->endpoint != NULL ? gv_leg_rank(leg) : -1,
        .prefill_rank = prompt_leg->endpoint != NULL ? gv_leg_rank(prompt_leg) : -1,
        .skip = leg->endpoint != NULL ? request->plan.skip : GV_SKIP_NONE,
        .key = leg->endpoint != NULL ? request->plan.legs[leg - request->legs].key : waited_key,
        .predicted_tokens =
            prompt_leg->endpoint != NULL ? gv_completion_predicted(request, prompt_leg) : 0,
        .has_cached = usage->found[GV_USAGE_CACHED],
        .cached_tokens = usage->tokens[GV_USAGE_CACHED],
        .spent = gv_billing_close(request, leg, outcome),
        .model = request->reading.problem == GV_PROBLEM_NONE ? gv_tenant_limits_model(request)
                                                             : gv_slice_of(NULL, 0),
        .delays = delays_of(request),
        .priority =
            queueing->key != NULL ? gv_priority_name(queueing->queued.sender.priority) : NULL,
        .queue_reason = queueing->reason,
        .queue_us = queueing->waited_us,
        .streamed_tokens = streamed_tokens(request),
        .first_byte_us = request->relay.first_byte_us,
        .total_us = gv_clock_us() - client->started_us,
        .body_bytes = request->relay.body_bytes,
        .retry_count = request->retry.attempt > 0 ? request->retry.attempt - 1 : 0,
        .request_id = client->request_id,
        .session = request->plan.session.id,
        .tenant = tenant_of(request, named),
        .api_key = gv_request_head_key_name(client),
        .client = gv_client_address(client),
        .protocol = gv_client_protocol(client),
    };
    add_names(&record, request->model_plans);
    gv_provider_limits_settle(request, record.spent);
    gv_leg_metrics_count_tokens(request, leg, &record);
    if (gv_background_follow(request, leg, &record)) {
        record.spent = (struct gv_spent){.prompt_tokens = 0};
    }
    log_and_count(request, leg, &record);
    gv_tenant_limits_settle(request, record.spent.prompt_tokens,
                            record.spent.output_tokens + record.spent.guessed_tokens);
    if (!gv_gate_is_open(request)) {
        return;
    }
    gv_recent_add(request->proxy->shared->recent, &record, gv_loop_now_ms(request->proxy->loop));
    if (request->trace != NULL) {
        gv_trace_end(request, &record);
    }
    /* The counts of an answer that moved are not those of its last worker. */
    if (leg->endpoint != NULL && prompt_leg->endpoint != NULL && record.status == 200 &&
        leg->reader.has_output && request->continuation.count == 0) {
        for (uint32_t i = 0; i < request->plan.leg_count; i++) {
            learn(request, &request->legs[i], &record);
        }
    }
}
