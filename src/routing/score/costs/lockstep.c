/* lockstep - the delay of the sequences at an engine's other ranks. Those of a mixture-of-experts
 * model step together, so they wait for a prefill, except while one of them has a prefill too. */
#include "routing/score/cost.h"

/* The ranks of a dense model do not step together, and nothing tells which kind an engine has.
 * A larger weight gains more where they do, but costs throughput where they do not. */
#define LOCKSTEP_WEIGHT 0.1

double gv_cost_lockstep(const struct gv_cost_job *job, const struct gv_offer *offer)
{
    if (offer->sibling_running == 0) {
        return 0;
    }
    double overlap_ms = fmax(offer->sibling_queued_bytes - offer->queued_bytes, 0) /
                        offer->service->prefill_bytes_per_ms;
    return LOCKSTEP_WEIGHT * offer->sibling_running *
           fmax(gv_offer_prefill_ms(job, offer) - overlap_ms, 0);
}
