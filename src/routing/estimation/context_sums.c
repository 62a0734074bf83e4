/* context_sums.c - see context_sums.h. */
#include "grapevine/routing/estimation/context_sums.h"

#include "grapevine/routing/estimation/sampling.h"

#define UNITS_MAX 16384.0 /* 64 MiB; longer contexts count as this */
/* No engine loses half of its speed within fewer bytes of context. The steepest that was measured
 * does so within 32 KiB, so a larger slowdown can only come from a sample that has waited. */
#define HALVING_BYTES_MIN 16384.0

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

/* The time for a byte is a line from the peak speed, at no context, through the long prefill. If
 * that had a mean context of 320,000 bytes and a fifth of the peak speed, the slowdown is (5 - 1) /
 * 320,000. */
static void fit_prefill(const double *sum, struct gv_service_time *service)
{
    if (sum[GV_CONTEXT_LONG_CONTEXT] <= 0 || sum[GV_CONTEXT_LENGTH] <= 0) {
        return;
    }
    double excess_bytes =
        sum[GV_CONTEXT_LONG_US] / 1000 * service->prefill_bytes_per_ms - sum[GV_CONTEXT_LONG_BYTES];
    double slowdown = excess_bytes / (sum[GV_CONTEXT_LONG_CONTEXT] * GV_CONTEXT_UNIT_BYTES);
    double usual = fmin(sum[GV_CONTEXT_LENGTH_SQUARED] / sum[GV_CONTEXT_LENGTH], UNITS_MAX);
    service->slowdown = gv_round_to_level(fmin(slowdown, 1 / HALVING_BYTES_MIN));
    service->usual_bytes = gv_round_to_level(usual * GV_CONTEXT_UNIT_BYTES);
    service->prefill_bytes_per_ms = gv_round_to_level(
        service->prefill_bytes_per_ms / (1 + service->slowdown * service->usual_bytes / 2));
}

/* What the batch size leaves unexplained is fitted by least squares to the excess of a batch: its
 * contexts, less those of as many mean requests. The context of a mean request cannot cost more
 * than all that this request adds. */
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
    service->context_ms = fmin(gv_round_to_level(slope / GV_CONTEXT_UNIT_BYTES),
                               service->crowd_ms / service->mean_context_bytes);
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
