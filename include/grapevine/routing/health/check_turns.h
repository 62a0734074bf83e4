/*
 * check_turns.h - the nodes of a large cluster take turns at asking an engine. Pure.
 *
 * Time is cut into periods, each as long as the interval of what is asked. In each period
 * GV_TURNS_NODES nodes may ask, and in the next period the nodes behind them. So an engine sees no
 * more routine requests from a cluster of any size than from one of that many nodes.
 *
 * Nodes need no messages for this: they have the same members and the same time. Where they differ,
 * as in a partition, each side takes all turns itself. The turn of a node that is stuck, or cannot
 * reach the engine, is shared with others and ends with the period.
 *
 * A node that finds a change publishes it, and the others then check at once
 * (mesh/sync/remote_state.c). Each node still routes by its own results alone.
 */
#ifndef GV_ROUTING_CHECK_TURNS_H
#define GV_ROUTING_CHECK_TURNS_H

#include "grapevine/routing/workers/worker.h"

/* Limit of clusters: Nodes that check the health of an engine, or poll its load, in one interval.
 * Beyond: The nodes take turns, and all check when one has found a change. */
#define GV_TURNS_NODES 8u

/* This node among the live ones, in an order that all agree on. */
struct gv_turns {
    uint32_t place; /* below `count` */
    uint32_t count; /* 0: unknown, which is as if this node were alone */
};

static inline bool gv_turns_are_taken(struct gv_turns turns)
{
    return turns.count > GV_TURNS_NODES;
}

/** May this node now ask the engine of `url` what is asked every `period_ms`? */
bool gv_turns_is_own(struct gv_turns turns, const char *url, uint64_t period_ms, uint64_t wall_ms);

/** A hash, not 0, of what checks have learned about the worker's engine. Nodes that differ in it
 * have checked at different times. All releases must compute the same one. */
uint32_t gv_turns_digest(const struct gv_worker *worker);

#endif
