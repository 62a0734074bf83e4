/* round_robin - each worker in turn. Each pool has an instance, and so a turn, of its own. */
#include "routing/policy/policy_internal.h"

static uint32_t choose(struct gv_policy *policy, const struct gv_policy_request *request,
                       const struct gv_policy_facts *facts, enum gv_rule *rule)
{
    (void)facts;
    *rule = GV_RULE_TURN;
    uint64_t step = request->dry ? 0 : 1; /* a dry run does not advance the turn */
    uint64_t turn = atomic_fetch_add_explicit(&policy->turn, step, memory_order_relaxed);
    return (uint32_t)(turn % request->eligible_count);
}

const struct gv_policy_row gv_policy_round_robin = {.name = "round_robin", .choose = choose};
