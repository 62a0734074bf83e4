/*
 * order.h - which request of a queue is first, at this node and in the cluster. queues.h explains
 * the order of flows, and deadlines.h that within one.
 *
 * A request that claims as a start is deferred: it goes behind all others, of any flow. That ends
 * when its flow is below its share of the memory, or the queue has the credit to swap it in.
 *
 * Private to routing. The caller holds the lock of the queues.
 */
#ifndef GV_ROUTING_ORDER_H
#define GV_ROUTING_ORDER_H

#include "routing/admission/queue/queue_internal.h"

/* Since when the request has waited while no node has released one of its flow. */
static inline uint64_t passed_over_since(const struct gv_queued *request)
{
    const struct gv_queue_flow *flow = request->flow;
    return later(request->since_ms, later(flow->released_ms, flow->remote_released_ms));
}

/** Sort a request in that has joined its flow, or whose `since_ms` or claim has changed. */
void gv_order_insert(struct gv_queued *request);

/** Update queue->first and queue->ahead. The first request is woken if it has just become first
 * here, or if no other node is ahead of it any more. */
void gv_order_find_first(struct gv_fair_queue *queue, uint64_t wall_ms);

#endif
