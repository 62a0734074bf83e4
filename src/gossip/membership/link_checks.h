/*
 * link_checks.h - finds out what passes between this node and each member that it should be
 * connected to: TCP, UDP, and large messages.
 *
 * The failure detector is content with any way to a member, and detours hide a missing link. These
 * checks decide nothing. They fill `struct gv_link_health`, so that an operator learns what to
 * mend. They use plain PINGs, which every release answers. Private to gossip.
 */
#ifndef GV_GOSSIP_LINK_CHECKS_H
#define GV_GOSSIP_LINK_CHECKS_H

#include "gossip/codec.h"

struct gv_peer;
struct gv_peer_session;

struct gv_link_checks {
    uint64_t round_at_ms;
    uint64_t round_count;
};

struct gv_link_checks_peer {
    uint64_t udp_at_ms;     /* its last ACK by datagram; 0: none */
    uint64_t large_at_ms;   /* when it was last sent a large PING */
    uint32_t udp_misses;    /* rounds in a row whose datagram got no ACK */
    uint32_t unheard_count; /* rounds in a row in which no session brought anything */
    bool has_failed;        /* a check has, and not all have passed since */
};

struct gv_link_checks_session {
    bool has_passed_large;
};

/** Check once a second. It needs no timer, since the failure detector ticks more often. */
void gv_link_checks_tick(struct gv_gossip *gossip);

void gv_link_checks_on_session(struct gv_gossip *gossip, struct gv_peer_session *session);

/** As gv_detector_on_packet(). */
void gv_link_checks_on_packet(struct gv_gossip *gossip, struct gv_peer *from,
                              struct gv_peer_session *over, const Mesh__Packet *packet);

/** The member is gone or has restarted, so what was measured no longer holds. */
void gv_link_checks_forget(struct gv_peer *peer);

#endif
