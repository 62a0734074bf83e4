/*
 * own_records.h - when the changes to this node's records are sent.
 *
 * Its table in the node store has each value as it was last sent, which is what all other nodes
 * have, and beside it the change that waits. Private to gossip.
 */
#ifndef GV_GOSSIP_OWN_RECORDS_H
#define GV_GOSSIP_OWN_RECORDS_H

#include "grapevine/base/arena.h"
#include "grapevine/gossip/records.h"

struct gv_own_records {
    struct gv_arena value;     /* the one that is being written */
    bool has_major, has_minor; /* changes may wait */
    bool sends_minor;          /* the messages that are being made have those too */
    uint64_t sent_at_ms;       /* of the last message */
    uint64_t minor_at_ms;      /* the earliest next one with minor changes */
    uint64_t notice_at_ms;     /* when the last notice was written */
};

void gv_own_records_init(struct gv_gossip *gossip);
void gv_own_records_deinit(struct gv_gossip *gossip);
void gv_own_records_tick(struct gv_gossip *gossip);
uint64_t gv_own_records_wake_at(const struct gv_gossip *gossip);

/** Other nodes may lack records: send all again. A deletion counts as new then, so that it is kept
 * until it can arrive. */
void gv_own_records_repeat(struct gv_gossip *gossip);

#endif
