/*
 * reconciler.h - makes the worker records follow the lists of all live nodes.
 *
 * include/grapevine/gossip/worker_lists.h has the rules. Private to gossip.
 */
#ifndef GV_GOSSIP_RECONCILER_H
#define GV_GOSSIP_RECONCILER_H

#include "grapevine/base/map.h"
#include "grapevine/gossip/worker_lists.h"

struct gv_reconciler {
    struct gv_map watches; /* owned: by URL, what was seen of each worker that needs a list */
    uint64_t due_at_ms;    /* of the next pass; 0: something has changed */
    uint64_t repeat_at_ms; /* when this node's list is published again; 0: no need */
    bool has_old_member;   /* at the last pass */
};

void gv_reconciler_init(struct gv_gossip *gossip);
void gv_reconciler_deinit(struct gv_gossip *gossip);

/** A list has come, changed or gone. */
void gv_reconciler_wake(struct gv_gossip *gossip);

/** The table has taken this record. */
void gv_reconciler_note_record(struct gv_gossip *gossip, const struct gv_gossip_worker *record);

/**
 * A deleted record has come from another node. false: it must not be merged, because a live node
 * lists the worker. `by_operator` is set if the writer is too old to say it.
 */
bool gv_reconciler_admits_deletion(struct gv_gossip *gossip, struct gv_gossip_worker *deleted);

#endif
