/* billing.c - see billing.h. */
#include "proxy/finish/billing.h"

#include "proxy/place/leg_ranks.h"
#include "proxy/read/limits/prompt_estimate.h"
#include "proxy/relay/filters/token_counts.h"

uint64_t gv_billing_estimate_output(const struct gv_load_table *load, uint32_t worker,
                                    const struct gv_request_size *size, uint64_t ms)
{
    struct gv_service_time speed = gv_load_belief(load, worker).service;
    double decode_ms =
        (double)ms - gv_service_prefill_ms(&speed, (double)size->input.text_bytes, 0);
    uint64_t tokens =
        decode_ms > 0 && speed.token_ms > 0 ? (uint64_t)(decode_ms / speed.token_ms) : 0;
    return (size->max_tokens > 0 && tokens > size->max_tokens ? size->max_tokens : tokens) *
           size->answer_count;
}

/* Estimate the output tokens of an answer that is not streamed from the time since its request was
 * sent, because the engine sends nothing before the end. Returns 0 for other answers. */
static uint64_t unseen_tokens(const struct gv_request *request, const struct gv_leg *leg)
{
    if (request->plan.stream || request->route->work != GV_WORK_TEXT || leg->endpoint == NULL ||
        leg->upstream.sent_us == 0) {
        return 0;
    }
    return gv_billing_estimate_output(request->proxy->shared->load, leg->worker,
                                      &request->prompt.size,
                                      (gv_clock_us() - leg->upstream.sent_us) / 1000);
}

/* Has an engine done work for the request that should be billed? A status of 200 does not prove
 * that: the status is also sent with a keep-alive event, and an error may follow. */
static bool is_served(const struct gv_request *request, const struct gv_leg *leg,
                      enum gv_outcome outcome)
{
    const struct gv_leg *first = &request->legs[0];
    if (request->relay.started && request->relay.status / 100 != 2) {
        return false;
    }
    bool is_at_work =
        first->endpoint != NULL && first->upstream.sent_us > 0 && first->cause == GV_CAUSE_NONE;
    bool has_output = leg->reader.has_output || request->continuation.resumption != NULL;
    return outcome == GV_OUTCOME_OK || (request->relay.started && has_output) ||
           (outcome == GV_OUTCOME_CLIENT_GONE && is_at_work);
}

/* SGLang leaves a count of zero out, so an engine that has reported cached tokens in an API means 0
 * by their absence. That holds only for final counts: vLLM begins a Messages stream with the prompt
 * tokens, and tells their cached part at the end. */
static bool implies_no_hit(const struct gv_request *request, const struct gv_spent *spent)
{
    const struct gv_leg *first = &request->legs[0];
    return !spent->is_prompt_estimated && !spent->is_output_estimated &&
           request->continuation.count == 0 && first->endpoint != NULL &&
           gv_load_reports(request->proxy->shared->load, gv_leg_target(first), request->plan.kind,
                           false);
}

struct gv_spent gv_billing_close(struct gv_request *request, const struct gv_leg *leg,
                                 enum gv_outcome outcome)
{
    if (request->route->work == GV_WORK_NONE || !is_served(request, leg, outcome)) {
        return (struct gv_spent){.prompt_tokens = 0};
    }
    const struct gv_usage *usage = &request->usage;
    bool is_whole = outcome == GV_OUTCOME_OK;
    if (!is_whole) {
        gv_token_counts_add_held(request, leg);
    }
    struct gv_spending spending = {
        .api = request->client->api,
        .work = request->route->work,
        .answer_count = request->prompt.size.answer_count,
        .prompt_estimate =
            usage->found[GV_USAGE_PROMPT] && is_whole ? 0 : gv_prompt_estimate(request),
        .unseen_tokens = usage->found[GV_USAGE_OUTPUT] ? 0 : unseen_tokens(request, leg),
        .is_whole = is_whole,
        .is_continued = request->continuation.count > 0,
        .knows_prompt = request->continuation.knows_prompt,
    };
    struct gv_spent spent = gv_spent_of(usage, &spending);
    spent.is_output_estimated |= request->continuation.is_output_estimated;
    spent.has_cached = spent.has_cached || (is_whole && implies_no_hit(request, &spent));
    return spent;
}
