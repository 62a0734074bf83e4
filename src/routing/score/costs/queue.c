/* queue - the wait for the prefills that are ahead at the worker. */
#include "routing/score/cost.h"

double gv_cost_queue(const struct gv_cost_job *job, const struct gv_offer *offer)
{
    (void)job;
    return GV_TTFT_WEIGHT * offer->queued_bytes / offer->service->prefill_bytes_per_ms;
}
