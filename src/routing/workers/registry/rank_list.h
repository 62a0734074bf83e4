/*
 * rank_list.h - the `ranks` of a worker in the registry: an immutable array, which all snapshots
 * share until the worker changes.
 *
 * Each rank is a whole copy of its worker, so that policies, costs and estimates need not know the
 * difference. The copies borrow the worker's models.
 *
 * Private to routing. Not thread-safe: the registry's lock guards the reference counts.
 */
#ifndef GV_ROUTING_RANK_LIST_H
#define GV_ROUTING_RANK_LIST_H

#include "routing/workers/registry/worker_indexes.h"

/** Replace the ranks of `worker`, which hold one reference, by `count` new ones that are as the
 * worker is now. After an error it has none. Errors: as gv_worker_indexes_get(). */
GV_MUST_USE enum gv_err gv_rank_list_renew(struct gv_worker *worker, uint32_t count,
                                           struct gv_worker_indexes *indexes);

/** Take or give back one reference to the ranks of `worker`, if it has any. */
void gv_rank_list_take(const struct gv_worker *worker);
void gv_rank_list_give(const struct gv_worker *worker);

#endif
