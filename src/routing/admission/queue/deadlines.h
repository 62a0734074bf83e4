/*
 * deadlines.h - the order of the requests within a flow.
 *
 * Requests with a TTFT target go first, by earliest deadline, and the others by arrival. Under
 * overload that alone would make all requests late, since each waits behind others that are late
 * already. So one that cannot meet its target any more counts as having none. Nobody starves,
 * because a request that has waited far longer than the others goes before all. A deadline that is
 * further away than such a wait does not count yet: the order of arrival will meet it.
 *
 * While sessions rotate, late requests keep their place. Most turns then belong to members, which
 * are on time without waiting. A session that has just been suspended would overtake the late
 * requests and return at once, so the suspension would free no memory.
 *
 * Private to routing. The caller holds the lock of the queues.
 */
#ifndef GV_ROUTING_DEADLINES_H
#define GV_ROUTING_DEADLINES_H

#include "routing/admission/queue/flows.h"

/** When the first token of a request with a target is due. */
static inline uint64_t gv_deadline_of(const struct gv_queued *request)
{
    return request->since_ms + request->target_ms;
}

/** Sort a request in that has joined its flow, or whose `since_ms` has changed. */
void gv_deadlines_insert(struct gv_queued *request);

/** The request is about to leave its flow. */
void gv_deadlines_remove(struct gv_queued *request, bool is_served, uint64_t wall_ms);

/** The wait that the requests of a flow would have in the order of arrival. It must have any. */
double gv_deadlines_usual_wait(const struct gv_queue_flow *flow, uint64_t wall_ms);

/** The timely request with the earliest deadline; NULL: the flow has none. */
struct gv_queued *gv_deadlines_earliest(struct gv_queue_flow *flow, uint64_t wall_ms);

/** The next request of a flow that has any, and its lane. */
struct gv_queued *gv_deadlines_next(struct gv_queue_flow *flow, uint64_t wall_ms,
                                    enum gv_lane *lane);

#endif
