/*
 * eligibility.h - which workers may get a request? Asks the registry's view and the breakers, and
 * changes nothing.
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

/** Does the request name its worker, and does the policy honour that? */
bool gv_eligibility_is_targeted(const struct gv_eligibility *search);

/** Write the eligible workers to placement->eligible, in the order of the view, which is by URL.
 * Returns their number. Unless the request names its worker, three kinds are left out: those that
 * have failed it, those that refuse the KV cache of query->partner while others do not, and those
 * whose context seems too short while another's is longer. */
uint32_t gv_eligibility_gather(const struct gv_eligibility *search);

/** The same, but only those among which the policy chooses. */
uint32_t gv_eligibility_candidates(const struct gv_eligibility *search);

/** Would a pick find a worker that has not failed this request? */
bool gv_eligibility_has_another(const struct gv_eligibility *search);

/** Must the request go to a worker that was ejected for a stall? `healthy` has found no other. */
bool gv_eligibility_needs_stalled(const struct gv_eligibility *healthy);

/** Why no worker is eligible: GV_PICK_NO_MODEL or GV_PICK_NO_WORKER. */
enum gv_pick_result gv_eligibility_why_none(const struct gv_eligibility *search);

#endif
