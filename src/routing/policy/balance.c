/* balance.c - what policies share to spread requests: rendezvous hashing with bounded loads, and
 * the thresholds of balance. See policy_internal.h. */
#include "grapevine/base/assert.h"
#include "grapevine/routing/fingerprint.h"
#include "routing/policy/policy_internal.h"

void gv_best_consider(struct gv_best *best, uint32_t candidate, double measure, uint32_t load)
{
    double lead = measure != best->measure ? best->measure - measure : (double)best->load - load;
    lead = best->candidate == GV_POLICY_NONE ? 1 : lead;
    if (lead < 0) {
        return;
    }
    const char *url = best->request->eligible[candidate]->url;
    uint64_t weight = gv_fingerprint_rendezvous(best->seed, gv_slice_text(url));
    if (lead > 0 || weight > best->weight) {
        *best = (struct gv_best){best->request, candidate, load, measure, best->seed, weight};
    }
}

uint64_t gv_policy_seed(const struct gv_policy_request *request,
                        const struct gv_policy_facts *facts)
{
    if (request->count == 0) {
        return request->random;
    }
    uint32_t first_new = 0;
    for (uint32_t i = 0; i < request->eligible_count; i++) {
        uint32_t depth = facts->depth[i];
        first_new = depth > first_new ? depth : first_new;
    }
    return request->chain[first_new < request->count ? first_new : request->count - 1];
}

bool gv_policy_is_uneven(const struct gv_policy *policy, const struct gv_policy_request *request,
                         const struct gv_policy_facts *facts, uint64_t *load_limit)
{
    uint32_t max_gap = atomic_load_explicit(&policy->balance_abs_threshold, memory_order_relaxed);
    double max_ratio = atomic_load_explicit(&policy->balance_rel_threshold, memory_order_relaxed);
    uint32_t lowest = UINT32_MAX;
    uint32_t highest = 0;
    for (uint32_t i = 0; i < request->eligible_count; i++) {
        uint32_t load = facts->load[i];
        if (!facts->is_full[i]) {
            lowest = load < lowest ? load : lowest;
            highest = load > highest ? load : highest;
        }
    }
    GV_ASSERT(lowest <= highest);
    bool uneven = highest - lowest > max_gap && (double)highest > max_ratio * (double)lowest;
    *load_limit = uneven ? (uint64_t)lowest + max_gap : highest;
    return uneven || facts->any_full;
}

double gv_policy_load_limit(const struct gv_policy *policy, const struct gv_policy_request *request,
                            const struct gv_policy_facts *facts)
{
    uint32_t lowest = UINT32_MAX;
    uint64_t sum = 0;
    for (uint32_t i = 0; i < request->eligible_count; i++) {
        uint32_t load = facts->load[i];
        lowest = load < lowest ? load : lowest;
        sum += load;
    }
    double limit = gv_policy_load_bound(policy) * (double)sum / (double)request->eligible_count;
    return limit > (double)lowest ? limit : (double)lowest; /* whatever the rounding */
}

uint32_t gv_policy_rendezvous(const struct gv_policy *policy,
                              const struct gv_policy_request *request,
                              const struct gv_policy_facts *facts, uint64_t seed)
{
    double limit = gv_policy_load_limit(policy, request, facts);
    if (request->routing_key != 0 && limit < policy->row->key_load_limit_min) {
        limit = policy->row->key_load_limit_min;
    }
    return gv_policy_heaviest(request, facts, seed, limit);
}

uint32_t gv_policy_heaviest(const struct gv_policy_request *request,
                            const struct gv_policy_facts *facts, uint64_t seed, double limit)
{
    struct gv_best best = gv_best_of(request, seed);
    for (uint32_t i = 0; i < request->eligible_count; i++) {
        if (facts->load[i] <= limit) {
            gv_best_consider(&best, i, 0, 0);
        }
    }
    GV_ASSERT(best.candidate != GV_POLICY_NONE);
    return best.candidate;
}
