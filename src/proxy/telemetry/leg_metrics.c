/* leg_metrics.c - see leg_metrics.h. */
#include "proxy/telemetry/leg_metrics.h"

static const char *url_of(const struct gv_leg *leg)
{
    return leg != NULL ? leg->endpoint->url : GV_WORKER_METRICS_OTHER;
}

/* Without a leg, it is the series for what belongs to no worker. */
static struct gv_worker_series *find_series(struct gv_request *request, const struct gv_leg *leg)
{
    struct gv_series_pair pair = {.index = leg != NULL ? leg->worker : UINT32_MAX,
                                  .url = url_of(leg),
                                  .key = leg != NULL ? request->plan.legs[leg - request->legs].key
                                                     : ""};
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

static enum gv_token_source source_of(bool is_estimated)
{
    return is_estimated ? GV_TOKENS_ESTIMATED : GV_TOKENS_REPORTED;
}

/* A prompt whose hits were neither reported nor predicted has no part in the hit rate. */
static void count_hits(const struct gv_request *request, const struct gv_leg *leg,
                       struct gv_worker_series *series, const struct gv_access_record *record)
{
    const struct gv_spent *spent = &record->spent;
    if (spent->has_cached) {
        gv_metric_add(series->cache_queries[GV_TOKENS_REPORTED], spent->prompt_tokens);
        gv_metric_add(series->cache_hits[GV_TOKENS_REPORTED], spent->cached_tokens);
        gv_worker_series_add_cached(series, url_of(leg), record->predicted_tokens,
                                    spent->cached_tokens);
    } else if (leg != NULL && leg->reservation.recorded.is_in_trie) {
        uint64_t hits = gv_placement_predicted(&request->proxy->placement, &request->plan,
                                               &leg->reservation, spent->prompt_tokens);
        gv_metric_add(series->cache_queries[GV_TOKENS_ESTIMATED], spent->prompt_tokens);
        gv_metric_add(series->cache_hits[GV_TOKENS_ESTIMATED],
                      hits < spent->prompt_tokens ? hits : spent->prompt_tokens);
    }
}

void gv_leg_metrics_count_tokens(struct gv_request *request, const struct gv_leg *leg,
                                 const struct gv_access_record *record)
{
    const struct gv_spent *spent = &record->spent;
    const struct gv_leg *first = &request->legs[0]; /* the only one, or prefill */
    if (record->status != 200 || spent->prompt_tokens + spent->output_tokens == 0) {
        return;
    }
    /* A stream that broke and could not resume ends at no worker, or at one that did not serve it.
     */
    if (first->endpoint == NULL || leg->endpoint == NULL || !leg->reader.has_output) {
        first = leg = NULL;
    }
    /* The last worker of a response that has moved did only a part of the work. */
    bool has_moved = request->continuation.count > 0;
    struct gv_worker_series *series = find_series(request, first);
    if (series != NULL) {
        gv_metric_add(series->input_tokens[source_of(spent->is_prompt_estimated || has_moved)],
                      spent->prompt_tokens);
        count_hits(request, first, series, record);
    }
    series = leg == first ? series : find_series(request, leg);
    if (series != NULL) {
        gv_metric_add(series->output_tokens[source_of(spent->is_output_estimated || has_moved)],
                      spent->output_tokens);
    }
}
