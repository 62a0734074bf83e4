/*
 * cache_aware - the worker that holds the longest prefix, unless it is overloaded.
 *
 * The policy is deterministic: with the same tries, loads and eligible workers every node sends the
 * same prompt to the same worker. If two workers hold equally much, the less loaded one wins, then
 * rendezvous hashing decides (gv_policy_seed()).
 */
#include "routing/policy/policy_internal.h"

/* Compare the workers at places `a` and `b`: a longer prefix, then a lower load. Above 0: `a` is
 * better; 0: they are equal. */
static int compare(const struct gv_policy_facts *facts, uint32_t a, uint32_t b)
{
    if (facts->depth[a] != facts->depth[b]) {
        return facts->depth[a] > facts->depth[b] ? 1 : -1;
    }
    return (facts->load[a] < facts->load[b]) - (facts->load[a] > facts->load[b]);
}

/* Find the best worker with room. Among equals the highest weight for `seed` wins. */
static uint32_t find_best(const struct gv_policy_request *request,
                          const struct gv_policy_facts *facts, uint64_t seed, uint64_t load_limit)
{
    uint32_t best = GV_POLICY_NONE;
    uint64_t best_weight = 0;
    for (uint32_t i = 0; i < request->eligible_count; i++) {
        if (!gv_policy_has_room(facts, i, load_limit)) {
            continue;
        }
        int order = best == GV_POLICY_NONE ? 1 : compare(facts, i, best);
        if (order < 0) {
            continue;
        }
        uint64_t weight = gv_policy_weight(request, i, seed);
        if (order > 0 || weight > best_weight) {
            best = i;
            best_weight = weight;
        }
    }
    return best;
}

static uint32_t choose(struct gv_policy *policy, const struct gv_policy_request *request,
                       const struct gv_policy_facts *facts, enum gv_rule *rule)
{
    uint64_t seed = gv_policy_seed(request, facts);
    uint64_t load_limit;
    bool uneven = gv_policy_is_uneven(policy, request, facts, &load_limit);
    uint32_t best = find_best(request, facts, seed, load_limit);
    if (uneven) {
        *rule = GV_RULE_BALANCE;
        return best;
    }
    double enough_blocks = gv_policy_cache_threshold(policy) * (double)request->count;
    if (request->count > 0 && (double)facts->depth[best] > enough_blocks) {
        *rule = GV_RULE_PREFIX;
        return best;
    }
    *rule = GV_RULE_MISS;
    return gv_policy_rendezvous(policy, request, facts, seed);
}

const struct gv_policy_row gv_policy_cache_aware = {
    .name = "cache_aware",
    .uses_prefix = true,
    .seeks_cache = true,
    .uses_trie = true,
    .sees_overloaded = true, /* it has a rule of its own for uneven loads */
    .choose = choose,
};
