/*
 * order.h - which request of a queue is first, at this node and in the cluster. queues.h explains
 * the order of flows, and deadlines.h that within one.
 *
 * Private to routing. The caller holds the lock of the queues.
 */
#ifndef GV_ROUTING_ORDER_H
#define GV_ROUTING_ORDER_H

#include "routing/admission/queue/queue_internal.h"

/* Since when the flow has had a waiting request here, and no release at any node. */
static inline uint64_t passed_over_since(const struct gv_queue_flow *flow)
{
    return later(head_of(flow)->since_ms, later(flow->released_ms, flow->remote_released_ms));
}

/** Update queue->first and queue->ahead. The first request is woken if it has just become first
 * here, or if no other node is ahead of it any more. */
void gv_order_find_first(struct gv_fair_queue *queue, uint64_t wall_ms);

#endif
