/*
 * round_trip.h - the round trip to each member, and the timeouts that follow from it.
 *
 * All timeouts are those of a LAN until a measured round trip asks for longer ones. Private to
 * gossip.
 */
#ifndef GV_GOSSIP_ROUND_TRIP_H
#define GV_GOSSIP_ROUND_TRIP_H

#include "gossip/membership/detector.h"

struct gv_round_trip_peer {
    struct gv_swim_probe failed; /* a recent probe, whose ACK may still come */
};

/** By how much the round trip to `peer` lengthens the timeouts; 0 on a LAN. */
uint64_t gv_round_trip_allowance_ms(const struct gv_gossip *gossip, const struct gv_peer *peer);

/** Set when a new probe goes indirect, and when it fails. `factor` stretches the times of a LAN. */
void gv_round_trip_set_timeouts(const struct gv_gossip *gossip, struct gv_swim_probe *probe,
                                uint64_t factor);

/** The target itself has acknowledged the probe. `over`: by this session; NULL: by datagram. */
void gv_round_trip_on_ack(const struct gv_gossip *gossip, const struct gv_swim_probe *probe,
                          const struct gv_peer_session *over);

void gv_round_trip_on_failure(const struct gv_gossip *gossip, const struct gv_swim_probe *probe);

/** Any ACK has come, which may be that of a probe that has failed. */
void gv_round_trip_on_late_ack(const struct gv_gossip *gossip, struct gv_peer *from,
                               const struct gv_peer_session *over, uint64_t number);

#endif
