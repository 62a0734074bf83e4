/*
 * power_of_two - the less loaded of two random workers (Mitzenmacher 2001); the first one if equal.
 */
#include "grapevine/base/assert.h"
#include "routing/policy/policy_internal.h"

static uint32_t choose(struct gv_policy *policy, const struct gv_policy_request *request,
                       const struct gv_policy_facts *facts, enum gv_rule *rule)
{
    (void)policy;
    GV_ASSERT(request->eligible_count >= 2);
    *rule = GV_RULE_CHANCE;
    uint32_t count = request->eligible_count;
    uint32_t first = (uint32_t)((request->random & UINT32_MAX) % count);
    uint32_t second = (uint32_t)((request->random >> 32) % (count - 1));
    if (second >= first) {
        second += 1; /* the two always differ */
    }
    return facts->load[second] < facts->load[first] ? second : first;
}

const struct gv_policy_row gv_policy_power_of_two = {.name = "power_of_two", .choose = choose};
