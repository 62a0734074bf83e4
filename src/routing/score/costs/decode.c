/* decode - the time to generate the request's sequences, and the delay of the running ones by the
 * larger batch. These have half of their tokens left on average. */
#include "routing/score/cost.h"

double gv_cost_decode(const struct gv_cost_job *job, const struct gv_offer *offer)
{
    double own_ms =
        gv_policy_answer_tokens(job->request, offer->service) * gv_offer_token_ms(job, offer);
    double crowd_ms = gv_service_crowd_ms(offer->service, (double)job->request->prompt_bytes);
    double delay_ms = gv_offer_running(offer) * crowd_ms * gv_offer_usual_tokens(job, offer) / 2;
    return (own_ms + delay_ms) * (1 + job->request->extra_sequences);
}
