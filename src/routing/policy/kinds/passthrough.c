/*
 * passthrough - always the first eligible worker, for a registry with one worker.
 *
 * With more workers the others stay idle. The caller logs a warning about that once.
 */
#include "routing/policy/policy_internal.h"

static uint32_t choose(struct gv_policy *policy, const struct gv_policy_request *request,
                       const struct gv_policy_facts *facts, enum gv_rule *rule)
{
    (void)policy;
    (void)request;
    (void)facts;
    *rule = GV_RULE_FIRST;
    return 0;
}

const struct gv_policy_row gv_policy_passthrough = {
    .name = "passthrough",
    .sees_overloaded = true, /* the first worker is chosen even then */
    .choose = choose,
};
