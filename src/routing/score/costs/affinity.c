/* affinity - the surcharge for a second copy of a prefix that only this request would use. Away
 * from a session's worker its whole history counts, so a copy that it left behind does not draw it
 * back, and a shared store does not make it hop and fill several caches. */
#include "routing/score/cost.h"

double gv_cost_affinity(const struct gv_cost_job *job, const struct gv_offer *offer)
{
    if (job->only_decodes || offer->sharers > 0) {
        return 0;
    }
    bool is_away = job->home != NULL && job->home != offer->worker;
    double had = is_away ? 0 : offer->saved_bytes + offer->store_bytes;
    return GV_RECOMPUTE_WEIGHT * gv_service_prefill_ms(offer->service, job->known_bytes - had, had);
}
