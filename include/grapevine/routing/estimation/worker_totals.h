/*
 * worker_totals.h - the figures of a whole worker, where they are kept by data-parallel rank.
 *
 * A worker with `ranks` (worker.h) has prefixes at each of them, and at its own index those of the
 * requests whose rank the engine has chosen. For any other worker, and for a rank, these functions
 * return what its index has.
 *
 * Pure. Any thread.
 */
#ifndef GV_ROUTING_WORKER_TOTALS_H
#define GV_ROUTING_WORKER_TOTALS_H

#include "grapevine/routing/estimation/batch_limit.h"
#include "grapevine/routing/estimation/stores.h"

struct gv_tries;

/** The sums of gv_tries_worker_blocks() and of gv_tries_blocks_within(). */
uint64_t gv_worker_total_blocks(struct gv_tries *tries, const char *key,
                                const struct gv_worker *worker);
uint64_t gv_worker_total_blocks_within(struct gv_tries *tries, const char *key,
                                       const struct gv_worker *worker, uint32_t span_ms,
                                       uint64_t wall_ms);

/** The ranks of an engine have one limit, so all count with that of the best known ones. */
struct gv_batch_limit gv_worker_total_batch_limit(const struct gv_load_table *load,
                                                  const struct gv_worker *worker);

/** The index that has the worker's store. All its ranks are in the same one, but only they can pull
 * from peers. */
static inline uint32_t gv_worker_store_index(const struct gv_worker *worker)
{
    return gv_worker_first_target(worker)->index;
}

#endif
