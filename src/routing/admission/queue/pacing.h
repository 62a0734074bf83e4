/*
 * pacing.h - how fast sessions must take turns so that the waiting ones meet their TTFT targets.
 *
 * A request waits while the engines prefill all that is ahead of it, in the swap share of their
 * time (admission.h). So a flow needs
 *
 *      share = prefill time ahead / (target - time from a release to the first token)
 *
 * and the queue takes the largest of these. For example, 30 sessions of 2 s each wait for two
 * workers, so 30 s of prefill are ahead. With a target of 60 s, 4 s from a release to the first
 * token and a margin of 5 %, the share is 30 / (0.95 x 56) = 0.56.
 *
 * A flow that needs more than the largest allowed share asks for none: faster swaps would cost
 * throughput, and its requests would still be late.
 *
 * Private to routing. The caller holds the lock of the queues.
 */
#ifndef GV_ROUTING_PACING_H
#define GV_ROUTING_PACING_H

#include "routing/admission/queue/queue_internal.h"

/** Plan for the flows that wait at this node. Call it every GV_NOTICE_RENEW_MS. */
struct gv_pacing gv_pacing_plan(struct gv_fair_queue *queue, uint64_t wall_ms);

/** Add the needs of further flows, as those of another node. */
void gv_pacing_merge(struct gv_pacing *sum, struct gv_pacing other);

/** Must the first request of the queue go now to meet its target? */
bool gv_pacing_is_due(const struct gv_fair_queue *queue, uint64_t wall_ms);

#endif
