/*
 * queue_state.h - who waits for room at a worker, for how long and for what; as a report and as
 * metrics.
 *
 * Counts and times are those of the whole cluster, which the notices of the other nodes bring.
 * Tenants are known by name only at the node where their requests wait. Service thread.
 */
#ifndef GV_ADMIN_QUEUE_STATE_H
#define GV_ADMIN_QUEUE_STATE_H

#include "admin/admin_internal.h"

/* Limit of monitoring: Pairs of tenant and class that are shown of one queue. Beyond: Those with
 * the most requests are shown. */
#define GV_QUEUE_STATE_FLOWS_MAX 16u

/** The state of admission control, with the queues in which requests wait. */
struct gv_report_admission gv_queue_state_report(struct gv_report_memory *memory,
                                                 const struct gv_proxy_shared *shared);

/** Replace the tenants of each queue by those of `sums`, the merged reports of all nodes: by class,
 * then the most requests first. */
void gv_queue_state_take_tenants(struct gv_report_memory *memory,
                                 struct gv_report_admission *admission,
                                 const struct gv_report_admission *sums);

/** Of a worker or a rank. Its figures are unknown while the size of the cache is. */
struct gv_report_working_set gv_queue_state_working_set(const struct gv_proxy_shared *shared,
                                                        const struct gv_worker *worker);

/** GET /grapevine/v1/queues. */
void gv_queue_state_get(const struct gv_admin_parts *parts, const struct gv_admin_request *request,
                        struct gv_response *response);

/** Before a scrape, and after the gauges of tries and workers that are gone were dropped. */
void gv_queue_state_copy_metrics(const struct gv_proxy_shared *shared);

#endif
