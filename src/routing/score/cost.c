/* cost.c - see cost.h. */
#include "routing/score/cost.h"

#define COST_NAME(name)  #name,
#define COST_VALUE(name) gv_cost_##name(job, offer),

static const char *const names[GV_COSTS_MAX] = {GV_COST_LIST(COST_NAME)};

const char *gv_cost_name(uint32_t cost)
{
    return names[cost];
}

double gv_score(const struct gv_cost_job *job, const struct gv_offer *offer,
                struct gv_candidate *listed)
{
    const double costs[] = {GV_COST_LIST(COST_VALUE)};
    static_assert(sizeof costs <= sizeof listed->costs, "raise GV_COSTS_MAX");
    const uint32_t count = sizeof costs / sizeof costs[0];
    double sum = 0;
    for (uint32_t i = 0; i < count; i++) {
        sum += costs[i];
    }
    if (listed != NULL) {
        memcpy(listed->costs, costs, sizeof costs);
        listed->cost_count = count;
    }
    return sum;
}
