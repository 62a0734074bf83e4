/* partition.c - see partition.h. */
#include "routing/admission/partition.h"

#include "grapevine/routing/admission/admission.h"

/* A lost node has probably just died if the cluster knows all but this share of the requests that
 * the engines report. Probes and cancelled requests are unknown too. */
#define FOREIGN_SHARE 0.125

bool gv_partition_applies(const struct gv_policy *policy, const struct gv_policy_request *request,
                          const struct gv_policy_facts *facts)
{
    if (!request->queue_status.has_lost_node || !policy->row->seeks_cache || facts->is_cacheless ||
        request->opening == 0) {
        return false;
    }
    double foreign = 0;
    double all = 0;
    bool any_contended = false;
    for (uint32_t i = 0; i < request->eligible_count; i++) {
        struct gv_load_report report;
        if (gv_load_heard(policy->load, facts->index[i], &report)) {
            foreign += report.foreign;
            all += (double)report.running + report.waiting;
        }
        any_contended = any_contended || gv_contention_of(policy->load, facts->index[i]) > 1;
    }
    return any_contended && foreign > FOREIGN_SHARE * all;
}

uint32_t gv_partition_place(const struct gv_policy_request *request)
{
    uint32_t best = 0;
    uint64_t best_weight = 0;
    for (uint32_t i = 0; i < request->eligible_count; i++) {
        uint64_t weight = gv_policy_weight(request, i, request->opening);
        if (weight > best_weight) {
            best = i;
            best_weight = weight;
        }
    }
    return best;
}
