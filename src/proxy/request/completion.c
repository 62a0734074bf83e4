/*
 * completion.c - see completion.h.
 *
 * The number of cached tokens that engines report is compared with the prediction of the trie
 * (routing/cache_accuracy.h). The metrics include every response. Blocks that are still being
 * computed are predicted, but not cached yet. So conclusions about a worker's cache are drawn only
 * from entries that are older than the prompts that were queued there.
 */
#include "proxy/request/completion.h"

#include "grapevine/base/log.h"
#include "grapevine/proxy/recent.h"
#include "proxy/request/legs.h"
#include "proxy/telemetry/leg_metrics.h"
#include "proxy/telemetry/trace.h"

uint64_t gv_completion_predicted(const struct gv_request *request, const struct gv_leg *leg)
{
    const struct gv_usage *usage = &request->usage;
    const struct gv_proxy_shared *shared = request->proxy->shared;
    double bytes = (double)leg->decision.held_bytes;
    if (!usage->found[GV_USAGE_PROMPT] || request->plan.text_bytes == 0) {
        return (uint64_t)(bytes / gv_load_belief(shared->load, leg->worker).bytes_per_token);
    }
    uint64_t tokens = (uint64_t)(bytes * (double)usage->tokens[GV_USAGE_PROMPT] /
                                 (double)request->plan.text_bytes);
    /* Engines cache whole blocks. A match that ends with a block of the trie is rounded already. */
    uint32_t block_tokens =
        gv_engine_cache_told(gv_load_cache(shared->load, leg->worker)).block_tokens;
    bool is_rounded = leg->decision.held_bytes % shared->config->block_bytes == 0;
    return is_rounded || block_tokens == 0 ? tokens : tokens - tokens % block_tokens;
}

/* ---- the load table ---- */

/* The token counts that an engine reported for one prompt. */
struct counts {
    const struct gv_leg *leg; /* that computed the prompt */
    uint64_t prompt_tokens;
    uint64_t predicted;
    uint64_t cached;
    bool has_cached;
};

/* Engines that report no cached tokens for prompts they had a moment ago have lost their cache:
 * remove what the tries hold of this worker, on all nodes. */
static void check_for_lost_cache(struct gv_request *request, const struct counts *counts)
{
    const struct gv_proxy_shared *shared = request->proxy->shared;
    const struct gv_leg *leg = counts->leg;
    const struct gv_plan_leg *planned = &request->plan.legs[leg - request->legs];
    struct gv_watch_seen seen = {
        .prompt = planned->count > 0 ? planned->chain[planned->count - 1] : 0,
        .prompt_tokens = counts->prompt_tokens,
        .predicted = counts->predicted,
        .reported = counts->cached,
        .now_ms = gv_clock_us() / 1000,
        .sent_wall_ms = leg->sent_wall_ms,
    };
    uint64_t since_ms;
    if (!gv_watch_note(gv_load_watch(shared->load, leg->worker), &seen, &since_ms)) {
        return;
    }
    struct gv_operation operation;
    gv_tries_forget(shared->tries, "*", leg->worker, GV_WATERMARK_RESTARTED, since_ms, &operation);
    shared->events->publish(shared->owner, &operation);
    gv_log(GV_LOG_WARN, "worker.emptied", GV_STR("worker", leg->endpoint->url),
           GV_UINT("prompts", GV_WATCH_FLUSHED),
           GV_STR("advice", "its cache was emptied, or it restarted unseen; what it held is "
                            "forgotten"));
}

/* Engines cache whole blocks, and always compute the last one. */
#define UNCACHED_TOKENS 32

/* Record how much the engine still had of the part that it was given longest ago. */
static void note_recall(const struct gv_request *request, const struct counts *counts)
{
    const struct gv_proxy_shared *shared = request->proxy->shared;
    const struct gv_tries_recall *recall = &counts->leg->recall;
    double block_tokens = (double)shared->config->block_bytes * (double)counts->prompt_tokens /
                          (double)request->plan.text_bytes;
    double from = recall->from * block_tokens;
    double upto = recall->upto * block_tokens;
    upto = upto < (double)counts->prompt_tokens ? upto : (double)counts->prompt_tokens;
    double cached = counts->cached > 0 ? (double)counts->cached + UNCACHED_TOKENS : 0;
    double found = cached >= upto ? 1 : cached > from ? (cached - from) / (upto - from) : 0;
    gv_engine_cache_note(gv_load_cache(shared->load, counts->leg->worker), recall->newer,
                         recall->upto - recall->from, found);
}

/* Bytes of the prompt that were cached: as the engine reported, or else as the trie predicted. */
static uint64_t cached_bytes(const struct gv_request *request, const struct gv_leg *leg)
{
    const struct gv_usage *usage = &request->usage;
    uint64_t prompt_tokens = usage->tokens[GV_USAGE_PROMPT];
    uint64_t cached_tokens = usage->tokens[GV_USAGE_CACHED];
    bool is_told = usage->found[GV_USAGE_PROMPT] && usage->found[GV_USAGE_CACHED] &&
                   prompt_tokens > 0 && cached_tokens <= prompt_tokens;
    return is_told ? request->plan.text_bytes * cached_tokens / prompt_tokens
                   : leg->decision.held_bytes;
}

/* A prompt begins in the nearest tier, so what was not cached is missing from the farthest. */
static void divide_by_tier(struct gv_load_served *served, const struct gv_decision *decision,
                           uint64_t cached)
{
    for (int i = 0; i < GV_TIER_COUNT; i++) {
        served->tier_bytes[i] = decision->tier_bytes[i] < cached ? decision->tier_bytes[i] : cached;
        cached -= served->tier_bytes[i];
    }
}

/*
 * Update the service times of the workers. Prefill shows how fast an engine computes a prompt,
 * decode (if it streams) how fast it generates tokens. A response that was paused for a slow client
 * says nothing about the engine.
 */
static void update_service_times(struct gv_request *request)
{
    const struct gv_usage *usage = &request->usage;
    const struct gv_plan *plan = &request->plan;
    bool is_pair = plan->leg_count == 2;
    if (!plan->records || plan->batch_size > 0 || strcmp(request->outcome, "ok") != 0) {
        return;
    }
    uint64_t tokens = plan->stream ? usage->piece_count : 0;
    tokens = usage->found[GV_USAGE_OUTPUT] ? usage->tokens[GV_USAGE_OUTPUT] : tokens;
    for (uint32_t i = 0; i < plan->leg_count; i++) {
        const struct gv_leg *leg = &request->legs[i];
        bool computes = i == 0; /* the only one, or prefill */
        bool answers = i + 1 == plan->leg_count && !leg->upstream.was_paused;
        if (leg->endpoint == NULL || leg->upstream.sent_us == 0 || (!computes && !plan->stream)) {
            continue;
        }
        struct gv_load_served served = {
            .load = leg->decision.load,
            .queued_bytes = leg->decision.queued_bytes,
            .missing_bytes = computes ? plan->text_bytes - cached_bytes(request, leg) : 0,
            .is_stream = is_pair || plan->stream,
            .first_us = leg->first_byte_us,
            .total_us = gv_clock_us() - leg->upstream.sent_us,
            .tokens = answers ? tokens : 0,
        };
        if (computes) {
            divide_by_tier(&served, &leg->decision, plan->text_bytes - served.missing_bytes);
        }
        gv_load_note_served(request->proxy->shared->load, leg->worker, &served);
    }
}

static void update_predictions(struct gv_request *request, const struct gv_leg *leg)
{
    const struct gv_proxy_shared *shared = request->proxy->shared;
    const struct gv_usage *usage = &request->usage;
    const struct gv_plan *plan = &request->plan;
    if (!usage->found[GV_USAGE_PROMPT] || usage->tokens[GV_USAGE_PROMPT] == 0 || !plan->records ||
        plan->batch_size > 0 || plan->text_bytes == 0) {
        return;
    }
    uint64_t prompt_tokens = usage->tokens[GV_USAGE_PROMPT];
    struct counts counts = {
        .leg = leg,
        .prompt_tokens = prompt_tokens,
        .predicted = gv_completion_predicted(request, leg),
        .cached = usage->found[GV_USAGE_CACHED] ? usage->tokens[GV_USAGE_CACHED] : 0,
        .has_cached = gv_load_reports(shared->load, leg->worker, (uint32_t)plan->api,
                                      usage->found[GV_USAGE_CACHED]),
    };
    gv_load_note_prompt(shared->load, leg->worker, plan->text_bytes, prompt_tokens);
    if (counts.has_cached && leg->has_recall) {
        note_recall(request, &counts);
    }
    if (counts.has_cached && leg->is_checkable && counts.predicted > 0) {
        gv_load_note_prediction(shared->load, leg->worker, counts.predicted, counts.cached);
        check_for_lost_cache(request, &counts);
    }
}

/* ---- the access log ---- */

static uint16_t status_of(const struct gv_request *request)
{
    if (request->sent_buffered) {
        return request->buffered.answer.status;
    }
    if (request->continuation.state == GV_CONTINUATION_RESUMING) {
        return 200; /* the head of a later attempt is not the client's */
    }
    if (request->relay.started) {
        return request->legs[request->retry.answer_leg].answer.status;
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
        .wait_us = between(received_us, request->admitted_us),
        .decide_us = between(request->admitted_us, request->decided_us),
        .connect_us = sent ? between(first->upstream.begun_us, first->upstream.sent_us) : 0,
        .total_us = sent ? between(received_us, first->upstream.sent_us) : 0,
        .is_whole = sent && request->retry.attempt == 1,
    };
}

void gv_completion_record(struct gv_request *request)
{
    struct gv_client *client = request->client;
    const struct gv_usage *usage = &request->usage;
    bool is_pair = request->plan.leg_count == 2;
    const struct gv_leg *leg = &request->legs[is_pair ? GV_LEG_DECODE : 0];
    const struct gv_leg *prompt_leg = &request->legs[is_pair ? GV_LEG_PREFILL : 0];
    uint32_t attempts = request->retry.attempt;
    struct gv_access_record record = {
        .api = (uint32_t)client->api,
        .method = client->head.method_text,
        .path = client->head.path,
        .status = status_of(request),
        .outcome = request->outcome,
        .worker = leg->endpoint != NULL ? leg->endpoint->url : "",
        .prefill = is_pair && prompt_leg->endpoint != NULL ? prompt_leg->endpoint->url : "",
        .decision = leg->endpoint != NULL ? &leg->decision : NULL,
        .prefill_decision = is_pair && prompt_leg->endpoint != NULL ? &prompt_leg->decision : NULL,
        .key = leg->endpoint != NULL ? request->plan.legs[leg - request->legs].key : "",
        .predicted_tokens =
            prompt_leg->endpoint != NULL ? gv_completion_predicted(request, prompt_leg) : 0,
        .has_cached = usage->found[GV_USAGE_CACHED],
        .cached_tokens = usage->tokens[GV_USAGE_CACHED],
        .delays = delays_of(request),
        .first_byte_us = request->first_byte_us,
        .total_us = gv_clock_us() - client->started_us,
        .body_bytes = request->relay.body_bytes,
        .retry_count = attempts > 0 ? attempts - 1 : 0,
        .request_id = client->request_id,
        .tenant = gv_request_head_tenant(client),
        .client = gv_stream_peer(client->stream),
        .protocol = gv_client_protocol(client),
    };
    gv_access_write(&request->proxy->access, &record);
    gv_recent_add(request->proxy->shared->recent, &record, gv_loop_now_ms(request->proxy->loop));
    if (request->trace != NULL) {
        gv_trace_end(request, &record);
    }
    if (leg->endpoint == NULL || prompt_leg->endpoint == NULL) {
        return;
    }
    /* The counts of an answer that moved are not those of its last worker. */
    if (record.status == 200 && request->continuation.count == 0) {
        gv_leg_metrics_count_tokens(request, record.predicted_tokens);
        update_predictions(request, prompt_leg);
        update_service_times(request);
    }
}
