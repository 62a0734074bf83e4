/*
 * lists.h - gives each simulated node a list of workers, calls the product's reconciler as the mesh
 * does, and checks its promises (gossip/worker_lists.h) while time passes:
 *
 *   - No node loses a worker that it lists itself, unless an operator deletes it or its ranks
 *     replace it.
 *   - A node has every worker that another one lists, once the two have been in touch for
 *     LISTS_STEADY_MS and the worker was listed for LISTS_SPREAD_MS.
 *   - A worker that was taken off the last list is gone everywhere after GV_RECONCILE_BACKUP_MS and
 *     LISTS_SPREAD_MS. After a fault it may take LISTS_STEADY_MS and the settle time longer.
 */
#ifndef VINESIM_LISTS_H
#define VINESIM_LISTS_H

#include "../world.h"

#define LISTS_STEADY_MS 10000 /* to notice a death, or to connect again and exchange the state */
#define LISTS_SPREAD_MS 1000

/* The configuration of a node. It lasts over restarts. */
struct lists_node {
    uint32_t descriptions[WORLD_WORKERS]; /* 0: not listed */
    uint32_t silent_sources;
    bool is_listless; /* it publishes no list */
};

/** Attach lists to a world, which owns them from here on. NULL: out of memory. */
struct lists *lists_new(struct world *world, uint64_t settle_ms);
void lists_free(struct lists *lists);

/** Node `i` has this configuration from its next turn on. */
struct lists_node *lists_of(struct lists *lists, uint32_t i);

/** Let time pass, in place of world_run(). */
void lists_run(struct lists *lists, uint64_t ms);

/** The record of a worker at node `i`, which is up; NULL: none, or deleted. */
const struct gv_shared_record *lists_record(const struct lists *lists, uint32_t i, uint32_t worker);

/** How often node `i` has lost a worker. */
uint32_t lists_losses(const struct lists *lists, uint32_t i);

/** The two nodes are out of touch at this moment. */
void lists_note_cut(struct lists *lists, uint32_t a, uint32_t b);

/** Node `i` has taken a record. */
void lists_receive_worker(struct lists *lists, uint32_t i, uint32_t worker,
                          const struct gv_shared_record *record);

/** Every node has exactly the listed workers, each with a description that no other outvotes. On
 * false, world_fail() has been called. */
bool lists_check_end(struct lists *lists);

#endif
