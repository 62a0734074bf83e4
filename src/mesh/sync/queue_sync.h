/*
 * queue_sync.h - between the queues of a node (routing/admission/queues.h) and its gossip engine.
 *
 * Times travel as ages, and are dated anew by the receiver's clock. So the order of requests does
 * not depend on how well the clocks of the nodes agree. The time on the way makes the requests of
 * the other node look younger, which lets two nodes go at once, and never makes both wait.
 *
 * Pure, so the simulators run it too. On the thread of the engine.
 */
#ifndef GV_MESH_QUEUE_SYNC_H
#define GV_MESH_QUEUE_SYNC_H

#include "grapevine/gossip/records.h"
#include "grapevine/routing/admission/queues.h"

/**
 * Let time pass for the queues, and send the notices that are due. The caller carries out the
 * engine's effects. true: a key has a queue, so call again within GV_MESH_BUSY_MS.
 */
bool gv_queue_sync_tick(struct gv_queues *queues, struct gv_gossip *gossip, struct gv_now now);

/** Apply a Queue or KeptPlaces record of another node. */
void gv_queue_sync_receive(struct gv_queues *queues, const char *node,
                           const struct gv_node_record *record, uint64_t wall_ms);

#endif
