/*
 * notices.h - what nodes tell each other about the requests that wait at them.
 *
 * A notice travels alone in a message of its node's state, so nodes of all versions number and
 * forward it like a load. Unlike a load it is not stored: a node that joins, or that has missed
 * one, waits for the next. So a notice reaches the store once, soon after it was made, or never.
 * Private to gossip.
 */
#ifndef GV_GOSSIP_NOTICES_H
#define GV_GOSSIP_NOTICES_H

#include "gossip/codec.h"

struct gv_peer;

struct gv_notices {
    uint64_t sent_at_ms;
};

struct gv_notices_peer {
    uint64_t boot_id, sequence; /* of the newest message that had a notice */
    bool is_heard;              /* one has come since the node was last gone; else the next are 0 */
    int64_t least_lag_ms;       /* this node's time of arrival minus the other's time of sending */
    uint64_t least_at_ms;       /* when that was measured */
};

/** Hand the notice of a message of `peer` to the store, unless it is repeated, overtaken or late.
 */
void gv_notices_receive(struct gv_gossip *gossip, struct gv_peer *peer,
                        const Mesh__NodeState *state);

/** The node is gone, or has restarted: tell the store that its notices no longer hold. */
void gv_notices_withdraw(struct gv_gossip *gossip, struct gv_peer *peer);

#endif
