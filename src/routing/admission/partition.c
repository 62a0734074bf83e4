/* partition.c - see partition.h. */
#include "routing/admission/partition.h"

/* Has a node that this one cannot reach served the turn before this request? Then the prompt has a
 * response to a longer prompt than the session's last known turn. Nodes of old versions publish no
 * turns, so the tries must lack that prompt too. */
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
static void note_missed_turn(const struct gv_applicant *applicant, uint32_t now)
{
    uint32_t worker = applicant->facts->index[0];
    atomic_store(&gv_load_swap_state(applicant->swapper.load, worker)->split_until,
                 now + gv_working_set_bounds(&applicant->swapper, worker, 0).horizon_s);
}

uint32_t gv_partition_detect(struct gv_applicant *applicant)
{
    const struct gv_policy *policy = applicant->policy;
    const struct gv_policy_request *request = applicant->request;
    if (!applicant->queue->has_lost_node || !policy->row->seeks_cache || !policy->row->uses_trie ||
        applicant->facts->is_cacheless || request->opening == 0) {
        return 1;
    }
    uint32_t now = gv_tries_now(policy->tries, request->wall_ms);
    if (!request->dry && has_missed_turn(request, applicant->facts)) {
        note_missed_turn(applicant, now);
    }
    bool has_missed = false;
    bool thrashes = false;
    double session_excess = 0;
    double foreign_excess = 0;
    for (uint32_t i = 0; i < request->eligible_count; i++) {
        uint32_t worker = applicant->facts->index[i];
        struct gv_load_report report = {.at_ms = 0};
        (void)gv_load_heard(policy->load, worker, &report);
        has_missed |= atomic_load(&gv_load_swap_state(policy->load, worker)->split_until) >= now;
        thrashes |= gv_contention_of(policy->load, worker) > 1;
        session_excess +=
            2 * gv_mean_sessions_of(policy->load, worker) - gv_mean_load_of(policy->load, worker);
        foreign_excess +=
            report.foreign - GV_LOAD_FOREIGN_SHARE * ((double)report.running + report.waiting);
    }
    /* Missed turns count only if the sessions are more than half as many as the requests in flight.
     * Otherwise most requests belong to no session, and routing them by their shared prefixes is
     * worth more than agreeing with the other side. */
    bool turns_alternate = has_missed && session_excess > 0;
    /* If clients keep their side, no turn is missed. The evidence is then that more than
     * GV_LOAD_FOREIGN_SHARE of the engines' requests are unknown to this side. */
    applicant->is_partitioned =
        turns_alternate ||
        (applicant->queue->position != GV_POSITION_ALONE && thrashes && foreign_excess > 0);
    applicant->is_contended = applicant->is_partitioned && thrashes;
    return turns_alternate ? 1 : gv_partition_sides(applicant);
}

uint32_t gv_partition_pin(struct gv_applicant *applicant, bool *is_open)
{
    const struct gv_policy_request *request = applicant->request;
    if (!applicant->history.is_expected) {
        bool ran_elsewhere = !applicant->queue->is_suspended &&
                             request->asked_count > applicant->facts->depth[applicant->home] + 1;
        uint32_t hashed = gv_policy_heaviest(request, applicant->facts, request->opening, INFINITY);
        struct gv_working_set set = gv_applicant_working_set(applicant, hashed);
        applicant->history.blocks = hashed == applicant->home ? applicant->history.blocks : 0;
        applicant->is_member =
            (ran_elsewhere || (applicant->is_member && hashed == applicant->home)) &&
            set.blocks <= set.limit;
        applicant->home = hashed;
    }
    for (uint32_t i = 0; i < request->eligible_count; i++) {
        is_open[i] = i == applicant->home;
    }
    return applicant->home;
}
