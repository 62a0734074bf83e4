/*
 * engine_queue.c - keeps requests away from engines that have reported a long queue.
 *
 * Such a worker gets the same mark as one whose KV cache is full, so every policy treats it alike.
 * If no other worker is left, the marks stay as they were: the least loaded one gets the request.
 */
#include "routing/policy/policy_internal.h"

#include "grapevine/base/assert.h"

static bool has_long_queue(const struct gv_policy *policy, const struct gv_policy_request *request,
                           uint32_t worker)
{
    struct gv_load_report report;
    return gv_load_heard(policy->load, worker, &report) &&
           request->now_ms <= report.at_ms + policy->options.report_stale_ms &&
           report.waiting >= policy->options.waiting_most;
}

bool gv_policy_mark_waiting(const struct gv_policy *policy, const struct gv_policy_request *request,
                            const struct gv_policy_facts *facts)
{
    uint32_t spared_count = 0;
    uint32_t count = request->eligible_count;
    if (policy->options.waiting_most == 0 || policy->options.report_stale_ms == 0) {
        return facts->any_full;
    }
    for (uint32_t i = 0; i < count; i++) {
        bool is_spared =
            facts->is_full[i] || has_long_queue(policy, request, request->eligible[i]->index);
        spared_count += is_spared ? 1 : 0;
    }
    if (spared_count == 0 || spared_count == count) {
        return facts->any_full;
    }
    for (uint32_t i = 0; i < count; i++) {
        facts->is_full[i] =
            facts->is_full[i] || has_long_queue(policy, request, request->eligible[i]->index);
    }
    return true;
}
