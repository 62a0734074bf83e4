/*
 * consistent_hashing - the worker that a header of the request determines.
 *
 * The first of these that the request has decides:
 *
 *   X-SMG-Target-Worker  names the worker by id, by URL, or by its place among the eligible workers
 *                        (0 is the first by URL). If that worker is not eligible, the request is
 *                        refused.
 *   X-SMG-Routing-Key    is hashed by rendezvous hashing with bounded loads: when a worker leaves,
 *                        only its keys move, evenly to all others, and they return with it. If a
 *                        busy key fills its worker, the next worker in the key's order takes over.
 *   the client           is hashed in the same way (gv_policy_request.client).
 *
 * Without any of them the choice is random.
 */
#include "routing/policy/policy_internal.h"

static uint32_t find_target(const struct gv_policy_request *request)
{
    for (uint32_t i = 0; i < request->eligible_count; i++) {
        const struct gv_worker *worker = request->eligible[i];
        if (gv_slice_is(request->target, worker->id) || gv_slice_is(request->target, worker->url)) {
            return i;
        }
    }
    uint64_t place;
    if (gv_slice_to_u64(request->target, &place) && place < request->eligible_count) {
        return (uint32_t)place;
    }
    return GV_POLICY_NONE;
}

static uint32_t choose(struct gv_policy *policy, const struct gv_policy_request *request,
                       const struct gv_policy_facts *facts, enum gv_rule *rule)
{
    if (request->target.len > 0) {
        *rule = GV_RULE_TARGET;
        return find_target(request);
    }
    uint64_t seed = request->random;
    *rule = GV_RULE_CHANCE;
    if (request->routing_key != 0) {
        seed = request->routing_key;
        *rule = GV_RULE_STICKY;
    } else if (request->client != 0) {
        seed = request->client;
        *rule = GV_RULE_HASH;
    }
    return gv_policy_rendezvous(policy, request, facts, seed);
}

const struct gv_policy_row gv_policy_consistent_hashing = {
    .name = "consistent_hashing",
    .uses_prefix = true, /* not for the choice, but to predict cached tokens */
    .uses_trie = true,
    .obeys_target = true,
    /* In an idle fleet a single request is above any multiple of the mean load, though an engine
     * computes a few about as fast as one. */
    .key_load_limit_min = 3,
    .choose = choose,
};
