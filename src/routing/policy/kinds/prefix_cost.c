/* prefix_cost - the worker with the lowest sum of costs (score/cost.h). The default policy. */
#include "routing/score/scoring.h"

static uint32_t choose(struct gv_policy *policy, const struct gv_policy_request *request,
                       const struct gv_policy_facts *facts, enum gv_rule *rule)
{
    struct gv_scoring scoring = gv_scoring_survey(policy, request, facts);
    uint32_t best = gv_scoring_pick(&scoring);
    uint32_t target = gv_scoring_move(&scoring, best);
    *rule = target != best ? GV_RULE_MOVE : facts->any_full ? GV_RULE_BALANCE : GV_RULE_COST;
    return target;
}

const struct gv_policy_row gv_policy_prefix_cost = {
    .name = "prefix_cost",
    .uses_prefix = true,
    .seeks_cache = true,
    .uses_trie = true,
    .uses_residency = true,
    .sees_overloaded = true, /* load is part of the score; only full workers are left out */
    .choose = choose,
};
