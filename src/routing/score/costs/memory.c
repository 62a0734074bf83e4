/* memory - the wait for KV memory, as far as it exceeds that for a slot. What the request then
 * evicts was in use a moment ago, so all of that is expected to be computed again. */
#include "routing/score/cost.h"

double gv_cost_memory(const struct gv_cost_job *job, const struct gv_offer *offer)
{
    if (offer->memory_bytes == 0 || offer->kv_bytes == 0 || offer->load == 0) {
        return 0;
    }
    uint64_t bytes =
        job->request->prompt_bytes + gv_policy_added_bytes(job->request, offer->service);
    double excess = offer->kv_bytes + (double)bytes - offer->saved_bytes - offer->memory_bytes;
    if (excess <= 0) {
        return 0;
    }
    double must_end = ceil(fmin(excess / offer->kv_bytes, 1) * offer->load);
    double wait_ms = must_end / gv_offer_running(offer) * gv_offer_usual_tokens(job, offer) *
                     gv_offer_token_ms(job, offer);
    return fmax(wait_ms - gv_cost_slot(job, offer), 0) + gv_cost_prefill(job, offer) +
           GV_RECOMPUTE_WEIGHT * gv_offer_prefill_ms(job, offer);
}
