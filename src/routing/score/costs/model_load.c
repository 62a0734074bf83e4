/* model_load - the load of a LoRA adapter or model, which stops the engine, and the later loads of
 * what it displaces. So an adapter stays where it is until the other costs there outweigh these. */
#include "routing/score/cost.h"

/* An assumed time. It only sets how uneven the workers may get before an adapter spreads. */
#define LOAD_MS 200.0
/* A model that has been idle for this long is half as likely to return as one in use. */
#define RETURN_MS 30000.0
/* An evicted model that returns evicts another one, so it counts as this many loads. */
#define EVICTION_LOADS 4.0

static double return_chance(double idle_ms)
{
    return RETURN_MS / (RETURN_MS + idle_ms);
}

static double expected_loads(const struct gv_cost_job *job, const struct gv_residency *here)
{
    /* A second copy keeps a slot from other models. Where they lack one, the copy gets only the
     * requests that are too many for the main copy, and so ages out after a peak. */
    if (here->state == GV_RESIDENT_NOW || here->requests > 0) {
        return return_chance(job->evicted_age_ms) / 2 / (1 + here->requests);
    }
    double evictions = EVICTION_LOADS * return_chance(here->victim_age_ms);
    if (job->main_copy == NULL) { /* The first copy prefers the worker with the fewest models. */
        return evictions + 1 + here->loaded_count / (here->loaded_count + 1.0);
    }
    /* A model that has several requests at a time repays the load of another copy. */
    return evictions + (job->main_copy->requests == 0);
}

double gv_cost_model_load(const struct gv_cost_job *job, const struct gv_offer *offer)
{
    const struct gv_residency *here = offer->residency;
    if (here == NULL || here->state == GV_RESIDENT_ALWAYS || here == job->main_copy) {
        return 0;
    }
    double cost = expected_loads(job, here) * LOAD_MS * (GV_TTFT_WEIGHT + gv_offer_running(offer));
    return job->home != NULL ? gv_offer_share(offer, cost) : cost;
}
