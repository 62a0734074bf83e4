/*
 * eligibility.h - the step "filter": which workers may get a request? All answers follow from the
 * table in filters.c, and change nothing.
 */
#ifndef GV_ROUTING_ELIGIBILITY_H
#define GV_ROUTING_ELIGIBILITY_H

#include "grapevine/routing/placement/placement.h"

/* Which workers a search considers besides the healthy ones. */
enum gv_reach {
    GV_REACH_HEALTHY = 0,
    GV_REACH_STALLED,  /* those that were ejected for a stall */
    GV_REACH_UNHEALTHY /* those that panic mode tries */
};

/* One search for workers. All pointers are borrowed. */
struct gv_eligibility {
    const struct gv_placement *placement;
    const struct gv_registry_view *view;
    const struct gv_placement_query *query;
    enum gv_reach reach;
};

/* Counts of the workers in the pool of a query. All but the first count only workers that serve its
 * model. */
struct gv_worker_census {
    uint32_t all;
    uint32_t serving;                       /* in any state */
    uint32_t states[GV_WORKER_STATE_COUNT]; /* by state */
    uint32_t broken;                        /* ready, but the breaker admits nothing */
    uint32_t unfit;                         /* ready, but unsuitable for this request */
};

static inline enum gv_pool gv_eligibility_pool(const struct gv_eligibility *search)
{
    return search->query->plan->legs[search->query->leg].pool;
}

/** Does the request name its worker, and does the policy honour that? */
bool gv_eligibility_is_targeted(const struct gv_eligibility *search);

/** Write the eligible workers to placement->eligible, in the order of the view, which is by URL.
 * Returns their number. */
uint32_t gv_eligibility_gather(const struct gv_eligibility *search);

/** The same, but only those among which the policy chooses. With `takes_ranks` these are their
 * targets (targets.h), unless the request names its worker. */
uint32_t gv_eligibility_candidates(const struct gv_eligibility *search, bool takes_ranks);

/** Would a pick find a worker that has not failed this request? */
bool gv_eligibility_has_another(const struct gv_eligibility *search);

/** Must the request go to a worker that was ejected for a stall? `healthy` has found no other. */
bool gv_eligibility_needs_stalled(const struct gv_eligibility *healthy);

/** The worker of the plan's provider, if it speaks the request's API. The plan may be older than a
 * reload, so the worker is taken from the view. */
const struct gv_worker *gv_eligibility_find_provider(const struct gv_eligibility *search);

struct gv_worker_census gv_eligibility_census(const struct gv_eligibility *search);

/** Why no worker is eligible: GV_PICK_NO_MODEL or GV_PICK_NO_WORKER. */
enum gv_pick_result gv_eligibility_why_none(const struct gv_eligibility *search);

#endif
