/* context_sums.c - see context_sums.h. */
#include "grapevine/routing/estimation/context_sums.h"

#include "grapevine/routing/estimation/sampling.h"

#define UNITS_MAX 16384.0 /* 64 MiB; longer contexts count as this */
/* No engine loses half of its speed within fewer bytes of context. The steepest that was measured
 * does so within 32 KiB, so a larger slowdown can only come from a sample that has waited. */
#define HALVING_BYTES_MIN 16384.0
/* The least standard deviation of the contexts, as a share of their mean, that shows a slope. */
#define SPREAD_MIN 0.1

static uint64_t units_of(double bytes)
{
    return (uint64_t)fmin(round(bytes / GV_CONTEXT_UNIT_BYTES), UNITS_MAX);
}

void gv_context_note_prompt(struct gv_context_sums *sums, uint64_t bytes)
{
    uint64_t length = units_of((double)bytes);
    sums->of[GV_CONTEXT_LENGTH] += length;
    sums->of[GV_CONTEXT_LENGTH_SQUARED] += length * length;
}

void gv_context_note_response(struct gv_context_sums *sums, uint64_t tokens, uint64_t us,
                              uint32_t beside, double context_bytes)
{
    uint64_t requests = beside + UINT64_C(1), context = units_of(context_bytes);
    sums->of[GV_CONTEXT_BATCH_REQUESTS] += tokens * requests;
    sums->of[GV_CONTEXT_BATCH_REQUESTS_SQUARED] += tokens * requests * requests;
    sums->of[GV_CONTEXT_BATCH_REQUESTS_US] += us * requests;
    sums->of[GV_CONTEXT_BATCH_CONTEXT] += tokens * context;
    sums->of[GV_CONTEXT_BATCH_CONTEXT_SQUARED] += tokens * context * context;
    sums->of[GV_CONTEXT_BATCH_CONTEXT_US] += us * context;
    sums->of[GV_CONTEXT_BATCH_CONTEXT_REQUESTS] += tokens * context * requests;
}

void gv_context_note_prefill(struct gv_context_sums *sums, double context_bytes, double speed)
{
    uint64_t bytes = (uint64_t)(speed * 1000), us = 1000000, context = units_of(context_bytes);
    sums->of[GV_CONTEXT_PREFILL_BYTES] += bytes;
    sums->of[GV_CONTEXT_PREFILL_US] += us;
    sums->of[GV_CONTEXT_PREFILL_CONTEXT] += bytes * context;
    sums->of[GV_CONTEXT_PREFILL_CONTEXT_SQUARED] += bytes * context * context;
    sums->of[GV_CONTEXT_PREFILL_CONTEXT_US] += us * context;
}

/* The time for a byte is fitted to its context by least squares. A sample counts by its speed, so
 * one that has waited counts little. A slope counts only if the contexts differ, and if it makes
 * the longer ones clearly slower. */
static void fit_prefill(const double *sum, struct gv_service_time *service)
{
    double usual =
        fmin(sum[GV_CONTEXT_LENGTH_SQUARED] / fmax(sum[GV_CONTEXT_LENGTH], 1), UNITS_MAX);
    service->usual_bytes = gv_round_to_level(usual * GV_CONTEXT_UNIT_BYTES);
    double bytes = fmax(sum[GV_CONTEXT_PREFILL_BYTES], 1);
    double context = sum[GV_CONTEXT_PREFILL_CONTEXT] / bytes,
           us = sum[GV_CONTEXT_PREFILL_US] / bytes;
    double variance = sum[GV_CONTEXT_PREFILL_CONTEXT_SQUARED] / bytes - context * context;
    if (variance <= SPREAD_MIN * SPREAD_MIN * context * context) {
        return;
    }
    double slope = (sum[GV_CONTEXT_PREFILL_CONTEXT_US] / bytes - context * us) / variance;
    slope = fmin(slope, us / (context + HALVING_BYTES_MIN / GV_CONTEXT_UNIT_BYTES));
    double first_us = us - slope * context;
    if (slope * (context + 2 * sqrt(variance)) > (GV_NOISE_FACTOR - 1) * first_us) {
        service->slowdown = gv_round_to_level(slope / first_us / GV_CONTEXT_UNIT_BYTES);
        service->prefill_bytes_per_ms = gv_round_to_level(
            fmin(fmax(1000 / (first_us + slope * usual / 2), GV_PREFILL_LEAST), GV_PREFILL_MOST));
    }
}

/* What the batch size leaves unexplained is fitted by least squares to the excess of a batch: its
 * contexts, less those of as many mean requests. Even a request without a context keeps the usual
 * cost, or nothing would spread short ones over the workers. */
static void fit_decode(const double *sum, struct gv_service_time *service)
{
    if (sum[GV_CONTEXT_BATCH_REQUESTS] < GV_ENOUGH_TOKENS || sum[GV_CONTEXT_BATCH_CONTEXT] <= 0) {
        return;
    }
    double mean = sum[GV_CONTEXT_BATCH_CONTEXT] / sum[GV_CONTEXT_BATCH_REQUESTS];
    double excess_requests =
        sum[GV_CONTEXT_BATCH_CONTEXT_REQUESTS] - mean * sum[GV_CONTEXT_BATCH_REQUESTS_SQUARED];
    double excess_squared = sum[GV_CONTEXT_BATCH_CONTEXT_SQUARED] -
                            mean * (sum[GV_CONTEXT_BATCH_CONTEXT_REQUESTS] + excess_requests);
    double excess_ms =
        (sum[GV_CONTEXT_BATCH_CONTEXT_US] - mean * sum[GV_CONTEXT_BATCH_REQUESTS_US]) / 1000 -
        service->crowd_ms * excess_requests;
    /* A spread of less than one unit is only the rounding of equal contexts. */
    double slope = excess_squared > sum[GV_CONTEXT_BATCH_REQUESTS] ? excess_ms / excess_squared : 0;
    service->mean_context_bytes = gv_round_to_level(mean * GV_CONTEXT_UNIT_BYTES);
    double least_ms = gv_service_usual_crowd_ms(service);
    service->context_ms = fmin(gv_round_to_level(slope / GV_CONTEXT_UNIT_BYTES),
                               fmax(service->crowd_ms - least_ms, 0) / service->mean_context_bytes);
}

void gv_context_fit(const struct gv_context_sums *sums, struct gv_service_time *service)
{
    double sum[GV_CONTEXT_SUM_COUNT];
    for (int i = 0; i < GV_CONTEXT_SUM_COUNT; i++) {
        sum[i] = (double)sums->of[i];
    }
    fit_prefill(sum, service);
    fit_decode(sum, service);
}
