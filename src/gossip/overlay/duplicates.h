/*
 * duplicates.h - two running nodes with one name: a cloned machine, or a mistake in the options.
 *
 * Other nodes keep the one that they know, and tell the newcomer where that is. The newcomer
 * connects there, and one of the two stops. Private to gossip.
 */
#ifndef GV_GOSSIP_DUPLICATES_H
#define GV_GOSSIP_DUPLICATES_H

#include "grapevine/gossip/engine.h"

/* The attempt to reach another node that uses our name. */
struct gv_duplicates {
    struct gv_addr addr;
    uint64_t incarnation; /* of its record */
    uint64_t dialed_at_ms;
    bool dialing;
};

/** This record has our name and another boot id: connect to it, so that the HELLO decides. */
void gv_duplicates_check(struct gv_gossip *gossip, const struct gv_member *record);

/** An attempt to reach `addr` has ended. `hello`: of the node that answered; NULL: none did. */
void gv_duplicates_on_attempt_ended(struct gv_gossip *gossip, const struct gv_addr *addr,
                                    const struct gv_gossip_hello *hello);

/** A session with another node of our name has opened. */
void gv_duplicates_meet(struct gv_gossip *gossip, const struct gv_gossip_hello *hello);

#endif
