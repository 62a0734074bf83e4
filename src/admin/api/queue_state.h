/*
 * queue_state.h - who waits for room at a worker, for how long and for what; as JSON and as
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

/** The answer of GET /grapevine/v1/queues, with the queues in which requests wait. A new
 * reference, or NULL. */
json_t *gv_queue_state_json(const struct gv_proxy_shared *shared);

/** Add the working set of a worker and its horizon to its object, if its size is known. */
void gv_queue_state_add_worker(json_t *json, const struct gv_proxy_shared *shared,
                               const struct gv_worker *worker);

/** The working set of a worker as a share of its cache; 0 if that size is not known. */
double gv_queue_state_working_share(const struct gv_proxy_shared *shared,
                                    const struct gv_worker *worker);

/** GET /grapevine/v1/queues. */
void gv_queue_state_get(const struct gv_admin_parts *parts, const struct gv_admin_request *request,
                        struct gv_response *response);

/** Before a scrape, and after the gauges of tries and workers that are gone were dropped. */
void gv_queue_state_copy_metrics(const struct gv_proxy_shared *shared);

#endif
