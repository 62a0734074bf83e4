/*
 * reconciler.h - makes the worker records follow the lists of all live nodes.
 *
 * include/grapevine/gossip/worker_lists.h has the rules. Private to gossip.
 */
#ifndef GV_GOSSIP_RECONCILER_H
#define GV_GOSSIP_RECONCILER_H

#include "grapevine/base/map.h"
#include "grapevine/gossip/worker_lists.h"

struct gv_peer;

struct gv_reconciler {
    struct gv_map watches; /* owned: by URL, what was seen of each worker that needs a list */
    uint64_t due_at_ms;    /* of the next pass; 0: something has changed */
};

void gv_reconciler_init(struct gv_gossip *gossip);
void gv_reconciler_deinit(struct gv_gossip *gossip);

/** A list has come, changed or gone. */
void gv_reconciler_wake(struct gv_gossip *gossip);

/** This is the list of `peer` now, unless a newer one is known. The store is told of it. */
void gv_reconciler_note_list(struct gv_gossip *gossip, struct gv_peer *peer,
                             const struct gv_node_record *record);

/* The shared store calls the next three with records of any kind. */

/** The store has taken this record. */
void gv_reconciler_note_record(struct gv_gossip *gossip, const struct gv_shared_record *record);

/** A record has come from another node. false: it must not be merged, because it deletes a worker
 * that a live node lists. */
bool gv_reconciler_admits(struct gv_gossip *gossip, const struct gv_shared_record *record);

/**
 * The version for a record that this node writes under a new key: mostly the one that it has. That
 * of a worker from the list of a node that lacks the state of the cluster is provisional. It lets
 * health checks begin at once, and loses against any record that the cluster has.
 */
uint64_t gv_reconciler_first_version(const struct gv_gossip *gossip,
                                     const struct gv_shared_record *record);

#endif
