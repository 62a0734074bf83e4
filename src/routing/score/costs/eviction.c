/* eviction - the later wait for what the prompt evicts to be computed again. Younger entries cost
 * more, so all caches together evict in nearly the order of one large LRU cache. */
#include "routing/score/cost.h"

double gv_cost_eviction(const struct gv_cost_job *job, const struct gv_offer *offer)
{
    return GV_TTFT_WEIGHT * offer->eviction_risk * gv_offer_prefill_ms(job, offer);
}
