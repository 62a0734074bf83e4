/* prefill - the time to compute the uncached part of the prompt. It delays this request, the
 * running sequences, and as many future ones as an average worker has. */
#include "routing/score/cost.h"

double gv_cost_prefill(const struct gv_cost_job *job, const struct gv_offer *offer)
{
    return gv_offer_prefill_ms(job, offer) * (1 + gv_offer_running(offer) + job->mean_load);
}
