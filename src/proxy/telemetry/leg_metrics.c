/* leg_metrics.c - see leg_metrics.h. */
#include "proxy/telemetry/leg_metrics.h"

static struct gv_worker_series *find_series(struct gv_request *request, const struct gv_leg *leg)
{
    struct gv_series_pair pair = {.index = leg->worker,
                                  .url = leg->endpoint->url,
                                  .key = request->plan.legs[leg - request->legs].key};
    return gv_series_cache_find(&request->proxy->series, gv_proxy_view(request->proxy), pair);
}

enum gv_attempt_outcome gv_leg_metrics_outcome(const struct gv_leg *leg)
{
    struct gv_verdict verdict = leg->reader.verdict;
    if (verdict.status >= 400) {
        return verdict.status < 500 ? GV_ATTEMPT_REJECTED : GV_ATTEMPT_ERROR;
    }
    if (leg->cause != GV_CAUSE_NONE) {
        return leg->cause == GV_CAUSE_DRAINED ? GV_ATTEMPT_CANCELLED : GV_ATTEMPT_ERROR;
    }
    bool is_complete = verdict.kind == GV_VERDICT_OUTPUT && leg->upstream.phase == GV_UPSTREAM_OFF;
    return is_complete ? GV_ATTEMPT_OK : GV_ATTEMPT_CANCELLED;
}

void gv_leg_metrics_count(struct gv_request *request, const struct gv_leg *leg)
{
    struct gv_worker_series *series = find_series(request, leg);
    if (series == NULL) {
        return;
    }
    enum gv_attempt_outcome outcome = gv_leg_metrics_outcome(leg);
    gv_metric_add(series->requests[outcome], 1);
    /* Errors come quickly, and would make a failing worker look fast. */
    if (leg->first_byte_us > 0) {
        gv_metric_observe(series->first_token, (double)leg->first_byte_us / 1e6);
    }
    if (outcome == GV_ATTEMPT_OK) {
        gv_metric_observe(series->duration, (double)(gv_clock_us() - leg->upstream.sent_us) / 1e6);
    }
}

void gv_leg_metrics_count_times(struct gv_request *request, const struct gv_leg *leg,
                                const struct gv_access_record *record)
{
    bool has_token = record->first_byte_us > 0 && record->status < 400;
    struct gv_worker_series *series =
        leg->endpoint != NULL && has_token ? find_series(request, leg) : NULL;
    if (series == NULL) {
        return;
    }
    double between_us = gv_access_between_tokens_us(record);
    gv_metric_observe(series->model_first_token, (double)record->first_byte_us / 1e6);
    if (between_us > 0) {
        gv_metric_observe(series->model_between_tokens, between_us / 1e6);
    }
}

static void count_input(const struct gv_request *request, struct gv_worker_series *series,
                        uint64_t predicted)
{
    const struct gv_usage *usage = &request->usage;
    const struct gv_leg *leg = &request->legs[0]; /* the only one, or prefill */
    if (usage->found[GV_USAGE_PROMPT]) {
        gv_metric_add(series->input_tokens[GV_TOKENS_REPORTED], usage->tokens[GV_USAGE_PROMPT]);
    } else {
        struct gv_load_belief belief = gv_load_belief(request->proxy->shared->load, leg->worker);
        gv_metric_add(series->input_tokens[GV_TOKENS_ESTIMATED],
                      (uint64_t)((double)request->plan.text_bytes / belief.bytes_per_token));
    }
    if (usage->found[GV_USAGE_CACHED]) {
        gv_worker_series_add_cached(series, leg->endpoint->url, predicted,
                                    usage->tokens[GV_USAGE_CACHED]);
    }
}

/* A stream has no counts unless the client asks for them. Engines send about one chunk a token. */
static void count_output(const struct gv_request *request, struct gv_worker_series *series)
{
    const struct gv_usage *usage = &request->usage;
    if (usage->found[GV_USAGE_OUTPUT]) {
        gv_metric_add(series->output_tokens[GV_TOKENS_REPORTED], usage->tokens[GV_USAGE_OUTPUT]);
    } else if (request->plan.stream) {
        gv_metric_add(series->output_tokens[GV_TOKENS_ESTIMATED], usage->piece_count);
    }
}

void gv_leg_metrics_count_tokens(struct gv_request *request, uint64_t predicted)
{
    struct gv_worker_series *series = find_series(request, &request->legs[0]);
    if (series != NULL) {
        count_input(request, series, predicted);
    }
    if (request->plan.leg_count == 2) {
        series = find_series(request, &request->legs[GV_LEG_DECODE]);
    }
    if (series != NULL) {
        count_output(request, series);
    }
}
