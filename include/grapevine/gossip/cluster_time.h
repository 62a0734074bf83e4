/*
 * cluster_time.h - the time that a node uses when its system clock is wrong.
 *
 * Stamps, windows and versions are wall-clock times, so nodes must agree on the time. As in NTP's
 * selection of truechimers, a node follows the system clocks of the majority, among itself and the
 * peers that it has sessions with. Without a majority, as between two nodes, it follows the node
 * whose system clock has run for the longest without being set. A node without peers keeps its
 * correction until its system clock is set.
 *
 * Differences below half a minute are left to the hybrid clock of the tries. Pure; on the thread of
 * the engine.
 */
#ifndef GV_GOSSIP_CLUSTER_TIME_H
#define GV_GOSSIP_CLUSTER_TIME_H

#include "grapevine/gossip/engine.h"

/** Return the milliseconds that this node must add to its system clock, which reads `system`, for
 * all later events. That is 0 if it would exceed `max_ms`. Call it several times a second. It has
 * no effects to carry out. */
int64_t gv_gossip_vote_on_time(struct gv_gossip *gossip, struct gv_now system, uint64_t max_ms);

#endif
