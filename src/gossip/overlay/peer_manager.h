/*
 * peer_manager.h - when to connect to which member, and which of two crossing sessions stays.
 *
 * Private to gossip.
 */
#ifndef GV_GOSSIP_PEER_MANAGER_H
#define GV_GOSSIP_PEER_MANAGER_H

#include "grapevine/gossip/engine.h"

struct gv_peer;

#define GV_DIAL_TIMEOUT_MS 10000 /* for an attempt that the shell never answers */

struct gv_peer_manager {
    uint64_t dial_due_ms; /* no attempt at a member begins or times out before */
};

struct gv_peer_manager_peer {
    uint64_t dial_at_ms;     /* next attempt to connect */
    uint64_t dialed_at_ms;   /* start of the present attempt */
    uint64_t failed_at_ms;   /* last failed attempt; 0 never */
    uint64_t redialed_at_ms; /* when it was last dialed at once because its session had ended */
    uint64_t reset_at_ms;    /* when its last session was reset; 0: not reset, or open again */
    bool dialing;
    bool is_dialed_once;   /* it shall be dialed once, though it is gone or no neighbour */
    bool is_address_taken; /* another node has answered at its address */
};

void gv_peer_manager_init(struct gv_gossip *gossip);

void gv_peer_manager_tick(struct gv_gossip *gossip);
uint64_t gv_peer_manager_wake_at(const struct gv_gossip *gossip);

/** Shall this node try to connect to `peer`, sooner or later? */
bool gv_peer_manager_wants(const struct gv_gossip *gossip, const struct gv_peer *peer);

/** The next attempt to connect to `peer`, if it is wanted then, is at `at_ms`. */
void gv_peer_manager_plan(struct gv_gossip *gossip, struct gv_peer *peer, uint64_t at_ms);

/** Something about `peer` has changed: its next attempt may have become due earlier. */
void gv_peer_manager_reconsider(struct gv_gossip *gossip, const struct gv_peer *peer);

/** The neighbours have changed: look at all members at the next tick. */
void gv_peer_manager_reconsider_all(struct gv_gossip *gossip);

/** Dial `peer` now, once, even if no session with it is wanted. */
void gv_peer_manager_dial_once(struct gv_gossip *gossip, struct gv_peer *peer);

/** The last session with the present boot of `peer` is gone: plan the next attempt. */
void gv_peer_manager_on_disconnect(struct gv_gossip *gossip, struct gv_peer *peer);

/** When the last session with `peer` was reset by the kernel; 0: not, or one is open again. */
uint64_t gv_peer_manager_reset_at_ms(const struct gv_peer *peer);

/** When the last attempt to connect to `peer` failed; 0 never. */
uint64_t gv_peer_manager_failed_at_ms(const struct gv_peer *peer);

/** There is new reason to look for `peer` at its address, whoever has answered there. */
void gv_peer_manager_trust_address(struct gv_peer *peer);

#endif
