/* model_slot - the wait until an adapter or model has no request left, and gives up its slot.
 * Engines let the requests of loaded adapters pass, so those prolong the wait of all others. */
#include "routing/score/cost.h"

double gv_cost_model_slot(const struct gv_cost_job *job, const struct gv_offer *offer)
{
    const struct gv_residency *here = offer->residency;
    if (here == NULL || here->state == GV_RESIDENT_ALWAYS || here->busy_count < here->slots) {
        return 0;
    }
    uint32_t responses = here->waiting_requests;
    if (here->state == GV_RESIDENT_LATER) {
        uint32_t models_ahead = here->busy_count - here->slots - (here->requests > 0);
        responses = here->blocking_requests + models_ahead;
    }
    return GV_TTFT_WEIGHT * responses / here->slots * gv_offer_usual_tokens(job, offer) *
           gv_offer_token_ms(job, offer);
}
