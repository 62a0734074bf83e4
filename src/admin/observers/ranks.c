/* ranks.c - data-parallel ranks that are frozen or lost, or that nodes cannot choose; see
 * observers.h. */
#include "admin/observers/observers.h"

#include "admin/api/rank_state.h"
#include "grapevine/routing/health/outlier.h"

#include <stdio.h>

void gv_findings_diagnose_ranks(const struct gv_proxy_shared *shared,
                                const struct gv_registry_view *view, gv_discovery_report_fn *report,
                                void *owner)
{
    for (uint32_t i = 0; i < view->count; i++) {
        const struct gv_worker *worker = &view->workers[i];
        char detail[32];
        if (worker->state != GV_WORKER_READY) {
            continue;
        }
        if (worker->rank_routing == GV_RANK_ROUTING_CLUSTER ||
            worker->rank_routing == GV_RANK_ROUTING_IGNORED ||
            worker->rank_routing == GV_RANK_ROUTING_LIMIT) {
            (void)snprintf(detail, sizeof detail, "%u ranks",
                           (unsigned)gv_rank_state_count(shared, worker));
            report(owner,
                   worker->rank_routing == GV_RANK_ROUTING_CLUSTER ? GV_FINDING_RANKS_VETOED
                   : worker->rank_routing == GV_RANK_ROUTING_LIMIT ? GV_FINDING_RANKS_BEYOND_LIMIT
                                                                   : GV_FINDING_RANKS_IGNORED,
                   worker->url, detail);
        }
        for (uint32_t rank = 0; rank < worker->rank_count; rank++) {
            struct gv_outlier outlier = gv_outlier_get(shared->load, worker->ranks[rank].index);
            if (outlier.is_ejected) {
                (void)snprintf(detail, sizeof detail, "rank %u",
                               (unsigned)worker->ranks[rank].rank);
                report(owner, outlier.is_lost ? GV_FINDING_RANK_LOST : GV_FINDING_RANK_FROZEN,
                       worker->url, detail);
            }
        }
    }
}
