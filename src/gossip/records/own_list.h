/*
 * own_list.h - the workers that this node lists, and when it publishes them.
 *
 * The published copy is a record of the node, like the list of any other member. Private to gossip.
 */
#ifndef GV_GOSSIP_OWN_LIST_H
#define GV_GOSSIP_OWN_LIST_H

#include "grapevine/base/map.h"
#include "grapevine/gossip/worker_lists.h"

struct gv_own_entry {
    uint32_t description;
    /* For the reconciler: */
    bool had_record;      /* when it looked last */
    uint64_t write_at_ms; /* a missing record is not written before */
};

struct gv_own_list {
    struct gv_map entries; /* owned: by URL */
    uint32_t silent_sources;
    uint64_t version;    /* of the last publication */
    bool is_due;         /* it is to be published */
    uint64_t free_at_ms; /* the earliest next publication */
};

void gv_own_list_init(struct gv_gossip *gossip);
void gv_own_list_deinit(struct gv_gossip *gossip);

/** Publish the list if that is due. */
void gv_own_list_flush(struct gv_gossip *gossip);

#endif
