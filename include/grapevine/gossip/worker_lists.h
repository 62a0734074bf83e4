/*
 * worker_lists.h - a worker from flags, a file or discovery is in the cluster while a live node
 * lists it.
 *
 * Every node publishes the list of workers that its own sources name. The list is a node
 * record, so only that node changes it, and it vanishes with the node. Each node compares all
 * lists with the worker records, and corrects the records by these rules:
 *
 *   1. A node writes the record of a worker that it lists and the cluster lacks. After an
 *      operator's deletion it waits for `settle_ms`.
 *   2. Where nodes describe a worker differently, a description with more votes than that of the
 *      record replaces it. So a change on one node of three changes nothing.
 *   3. A worker that the last node has taken off its list is removed at once. One whose nodes have
 *      gone is an orphan, and is removed after `settle_ms`, so that it outlasts their restart.
 *   4. The deletion of a worker that a live node lists is refuted, as a suspicion is in SWIM,
 *      unless an operator made it. It comes from a node that was cut off.
 *
 * A member whose list is missing has only just joined, or is behind a faulty link, and may list
 * anything. It votes for the record as it is, and rule 3 waits for it.
 *
 * A list names engines; the ranks of an engine ("url@3") count as listed with it. Records that an
 * operator wrote are left alone. An engine that never publishes a list applies none of the rules.
 */
#ifndef GV_GOSSIP_WORKER_LISTS_H
#define GV_GOSSIP_WORKER_LISTS_H

#include "grapevine/gossip/records.h"

/* Limit of workers: Workers that one node lists, from its options and discovery. Beyond: Further
 * ones are left out; the log has `worker.not_listed`. */
#define GV_WORKER_LIST_MAX     16384
#define GV_RECONCILE_EVERY_MS  100  /* the longest pause between calls of the reconciler */
#define GV_RECONCILE_BACKUP_MS 2000 /* other nodes do what the chosen one has not, within this */

/**
 * Add a worker to this node's list, or replace its description: a hash, not 0, of what the node
 * would write into its record. Errors: GV_EFULL GV_WORKER_LIST_MAX; GV_ETOOBIG; GV_ENOMEM.
 */
GV_MUST_USE enum gv_err gv_gossip_list_worker(struct gv_gossip *gossip, struct gv_slice url,
                                              uint32_t description);
void gv_gossip_unlist_worker(struct gv_gossip *gossip, struct gv_slice url);

/**
 * Let the next gv_gossip_reconcile() publish the list as it is now. `silent_sources` has a bit for
 * each source that does not answer. The list of such a node may lack workers, and its vote counts
 * half; the bits themselves mean nothing here.
 */
void gv_gossip_publish_list(struct gv_gossip *gossip, uint32_t silent_sources);

/* How the reconciler changes records. Both functions call gv_gossip_put_shared(); if they do not,
 * they are called again later. */
struct gv_reconciler_actions {
    void *owner; /* borrowed; first argument of each function */
    uint64_t settle_ms;

    /** Write the record of a worker of this node's list, with its description as `listed_as`. */
    void (*write)(void *owner, const char *url);

    /** Delete a record. `silent_sources` are those of all live nodes together. */
    void (*remove)(void *owner, const char *url, bool is_orphan, uint32_t silent_sources);
};

/** Publish the list if that is due, and apply the rules. Not from inside another call of the
 * engine. Cheap when nothing has changed. */
void gv_gossip_reconcile(struct gv_gossip *gossip, const struct gv_reconciler_actions *actions,
                         struct gv_now now);

/** gv_gossip_find_shared() and gv_gossip_next_shared() for workers. */
static inline const struct gv_shared_record *gv_gossip_find_worker(const struct gv_gossip *gossip,
                                                                   struct gv_slice url)
{
    return gv_gossip_find_shared(gossip, GV_KIND_WORKER, url);
}

static inline const struct gv_shared_record *gv_gossip_next_worker(const struct gv_gossip *gossip,
                                                                   struct gv_slice url)
{
    return gv_gossip_next_shared(gossip, GV_KIND_WORKER, url);
}

/** The record, deleted or not, of the rank of `engine` that follows `after`, the URL of another; of
 * the first if `after` is empty or `engine`. NULL: there is no further one. */
const struct gv_shared_record *gv_gossip_next_rank(const struct gv_gossip *gossip,
                                                   struct gv_slice engine, struct gv_slice after);

/** The record of the worker, or else that of its first rank; NULL: all are missing or deleted. */
const struct gv_shared_record *gv_gossip_find_engine(const struct gv_gossip *gossip,
                                                     struct gv_slice url);

/** Is `node` alive, and does it list the worker or is its list missing? */
bool gv_gossip_may_list(const struct gv_gossip *gossip, const char *node, struct gv_slice url);

/* What stands for a worker in a list: hashes of its URL and of its engine's, which may be equal. */
struct gv_worker_list_key {
    uint64_t worker, engine;
};
struct gv_worker_list_key gv_worker_list_key(struct gv_slice url);

/** The index of the worker, or else of its engine, in the sorted `hashes`; -1: neither is there. */
int32_t gv_worker_list_search(const uint64_t *hashes, uint32_t count,
                              struct gv_worker_list_key key);

#endif
