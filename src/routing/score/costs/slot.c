/* slot - the wait for room in the batch. All slots free up within the time of one response. */
#include "routing/score/cost.h"

double gv_cost_slot(const struct gv_cost_job *job, const struct gv_offer *offer)
{
    double excess = offer->load + 1 + job->request->extra_sequences - offer->slots;
    return excess > 0 ? excess / offer->slots * gv_offer_usual_tokens(job, offer) *
                            gv_offer_token_ms(job, offer)
                      : 0;
}
