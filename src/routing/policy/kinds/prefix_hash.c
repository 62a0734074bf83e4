/*
 * prefix_hash - rendezvous hashing of the prompt's leading blocks, with bounded loads.
 *
 * The policy keeps no state and shares none: nodes agree if they see the same workers, and a
 * conversation stays where its first blocks were hashed to. It does not know what a worker still
 * holds, and prompts that only differ after the hashed blocks all go to the same worker.
 */
#include "routing/policy/policy_internal.h"

static uint32_t choose(struct gv_policy *policy, const struct gv_policy_request *request,
                       const struct gv_policy_facts *facts, enum gv_rule *rule)
{
    uint64_t seed = request->random;
    *rule = GV_RULE_CHANCE;
    if (request->count > 0) {
        uint32_t blocks = policy->options.hash_blocks > 1 ? policy->options.hash_blocks : 1;
        blocks = blocks < request->count ? blocks : request->count;
        seed = request->chain[blocks - 1]; /* a fingerprint covers all blocks before it, too */
        *rule = GV_RULE_HASH;
    }
    return gv_policy_rendezvous(policy, request, facts, seed);
}

const struct gv_policy_row gv_policy_prefix_hash = {
    .name = "prefix_hash",
    .uses_prefix = true,
    .seeks_cache = true,
    .choose = choose,
};
