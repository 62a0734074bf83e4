/* scoring.h - one decision by costs: survey the candidates, pick one, and consider a move. */
#ifndef GV_ROUTING_SCORING_H
#define GV_ROUTING_SCORING_H

#include "routing/score/cost.h"

struct gv_scoring {
    struct gv_cost_job job;
    const struct gv_policy_facts *facts;
    double idle_sharers, busy_sharers; /* of a copy of the longest prefix, at such a candidate */
    uint32_t tried_store; /* the number of a store that is priced as if it worked; 0: none */
};

struct gv_scoring gv_scoring_survey(const struct gv_policy *policy,
                                    const struct gv_policy_request *request,
                                    const struct gv_policy_facts *facts);

/** The present state of a candidate, without the risk of evictions. */
struct gv_offer gv_scoring_offer(const struct gv_scoring *scoring, uint32_t candidate);

/** The candidate that is best for this request alone, among those that are not full. */
uint32_t gv_scoring_pick(const struct gv_scoring *scoring);

/** The candidate to which the session should move from the picked one; `home` if it stays. */
uint32_t gv_scoring_move(const struct gv_scoring *scoring, uint32_t home);

#endif
