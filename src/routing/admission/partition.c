/* partition.c - see partition.h. */
#include "routing/admission/partition.h"

#include "grapevine/routing/admission/admission.h"

/* Has a node that this one cannot reach served the turn before this request? Old nodes publish no
 * turns, so the tries must lack it too. */
static bool has_missed_turn(const struct gv_policy_request *request,
                            const struct gv_policy_facts *facts)
{
    const struct gv_session *session = &request->session;
    bool is_missed = session->turns > 0 && session->link == GV_LINK_EXTENDS &&
                     session->blocks < UINT16_MAX && request->asked_count > session->blocks + 1U;
    for (uint32_t i = 0; is_missed && i < request->eligible_count; i++) {
        is_missed = request->asked_count > facts->depth[i] + 1;
    }
    return is_missed;
}

/* Remember a missed turn for one horizon, because first turns cannot show the partition. The first
 * worker's state stands for its pool. */
static void note_missed_turn(const struct gv_policy *policy,
                             const struct gv_policy_request *request,
                             const struct gv_policy_facts *facts)
{
    const struct gv_swapper swapper = {policy->tries, policy->load, policy->options.block_bytes};
    struct gv_working_set bounds =
        gv_working_set_bounds(&swapper, facts->index[0], request->wall_ms);
    atomic_store_explicit(&gv_load_swap_state(policy->load, facts->index[0])->split_until,
                          gv_tries_now(policy->tries, request->wall_ms) + bounds.horizon_s,
                          memory_order_relaxed);
}

/* If most requests belong to no session, their shared prefixes are worth more than an agreement. */
bool gv_partition_turns_alternate(const struct gv_policy *policy,
                                  const struct gv_policy_request *request,
                                  const struct gv_policy_facts *facts)
{
    uint32_t now = gv_tries_now(policy->tries, request->wall_ms);
    bool has_missed = false;
    double sessions = 0;
    double requests = 0;
    for (uint32_t i = 0; i < request->eligible_count; i++) {
        const struct gv_swap_state *state = gv_load_swap_state(policy->load, facts->index[i]);
        has_missed =
            has_missed || atomic_load_explicit(&state->split_until, memory_order_relaxed) >= now;
        sessions += gv_mean_sessions_of(policy->load, facts->index[i]);
        requests += gv_mean_load_of(policy->load, facts->index[i]);
    }
    return has_missed && 2 * sessions > requests;
}

static bool has_foreign_load(const struct gv_policy *policy,
                             const struct gv_policy_request *request,
                             const struct gv_policy_facts *facts)
{
    double foreign = 0;
    double all = 0;
    for (uint32_t i = 0; i < request->eligible_count; i++) {
        struct gv_load_report report;
        if (gv_load_heard(policy->load, facts->index[i], &report)) {
            foreign += report.foreign;
            all += (double)report.running + report.waiting;
        }
    }
    return foreign > GV_LOAD_FOREIGN_SHARE * all;
}

bool gv_partition_is_contended(const struct gv_policy *policy,
                               const struct gv_policy_request *request,
                               const struct gv_policy_facts *facts)
{
    for (uint32_t i = 0; i < request->eligible_count; i++) {
        if (gv_contention_of(policy->load, facts->index[i]) > 1) {
            return true;
        }
    }
    return false;
}

bool gv_partition_applies(const struct gv_policy *policy, const struct gv_policy_request *request,
                          const struct gv_policy_facts *facts)
{
    if (!request->queue_status.has_lost_node || !policy->row->seeks_cache ||
        !policy->row->uses_trie || facts->is_cacheless || request->opening == 0) {
        return false;
    }
    if (!request->dry && has_missed_turn(request, facts)) {
        note_missed_turn(policy, request, facts);
    }
    return gv_partition_turns_alternate(policy, request, facts) ||
           (request->queue_status.position != GV_POSITION_ALONE &&
            gv_partition_is_contended(policy, request, facts) &&
            has_foreign_load(policy, request, facts));
}
