/*
 * cache_aware - the worker that holds the longest prefix, unless it is overloaded.
 *
 * The policy is deterministic: with the same tries, loads and eligible workers every node sends the
 * same prompt to the same worker. If two workers hold equally much, the less loaded one wins, then
 * rendezvous hashing decides (gv_policy_seed()).
 */
#include "routing/policy/policy_internal.h"

static uint32_t choose(struct gv_policy *policy, const struct gv_policy_request *request,
                       const struct gv_policy_facts *facts, enum gv_rule *rule)
{
    struct gv_best best = gv_best_of(request, gv_policy_seed(request, facts));
    uint64_t load_limit;
    bool uneven = gv_policy_is_uneven(policy, request, facts, &load_limit);
    for (uint32_t i = 0; i < request->eligible_count; i++) {
        if (gv_policy_has_room(facts, i, load_limit)) {
            gv_best_consider(&best, i, -(double)facts->depth[i], facts->load[i]);
        }
    }
    if (uneven) {
        *rule = GV_RULE_BALANCE;
        return best.candidate;
    }
    double enough_blocks = policy->cache_threshold * (double)request->count;
    if (request->count > 0 && (double)facts->depth[best.candidate] > enough_blocks) {
        *rule = GV_RULE_PREFIX;
        return best.candidate;
    }
    *rule = GV_RULE_MISS;
    return gv_policy_rendezvous(policy, request, facts, best.seed);
}

const struct gv_policy_row gv_policy_cache_aware = {
    .name = "cache_aware",
    .uses_prefix = true,
    .seeks_cache = true,
    .uses_trie = true,
    .uses_cache_threshold = true,
    .judges_balance = true,
    .sees_overloaded = true, /* it has a rule of its own for uneven loads */
    .choose = choose,
};
