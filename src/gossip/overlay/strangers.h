/*
 * strangers.h - is the node that answers at an address one of this cluster?
 *
 * An address proves nothing, since it passes from pod to pod. Neither does a name or the key ring,
 * which two clusters may share. So a node joins only those that its seeds lead to, and those that
 * it knows already. The side that has dialed decides, because only it knows why it did, and it does
 * so before the handshake ends, so that the other side learns nothing. Private to gossip.
 */
#ifndef GV_GOSSIP_STRANGERS_H
#define GV_GOSSIP_STRANGERS_H

#include "grapevine/gossip/engine.h"

/* Limit of clusters, in ms: How long the DNS name of a seed may lead to the node of another cluster
 * that has taken over an address. Beyond: The name is believed, and the two clusters merge. */
#define GV_STALE_NAME_MS 120000

/** Is the node that has answered at `hello->dialed` a stranger? */
bool gv_strangers_check(const struct gv_gossip *gossip, const struct gv_gossip_hello *hello);

#endif
