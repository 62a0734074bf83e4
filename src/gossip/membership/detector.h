/*
 * detector.h - the failure detector: SWIM with the Lifeguard refinements.
 *
 *     probe: datagram --(no answer in time)--> over the session, and by 3 other nodes
 *                     --(no answer either)--> suspicion.h
 *
 * All parameters are in one struct (struct gv_gossip_detector in grapevine/gossip/engine.h), so
 * that the simulator can compare other settings under the same faults. Private to gossip.
 */
#ifndef GV_GOSSIP_DETECTOR_H
#define GV_GOSSIP_DETECTOR_H

#include "gossip/codec.h"

#define GV_PROBES_MAX 32

struct gv_peer;
struct gv_peer_session;

struct gv_swim_probe {
    struct gv_peer *peer; /* borrowed: the target; NULL: this slot is free */
    uint64_t number;
    uint64_t sent_at_ms, indirect_at_ms, fails_at_ms;
    uint64_t session_at_ms; /* when it was first sent over the session; 0: not */
    bool went_indirect;
    uint32_t nacks_wanted, nacks; /* helpers asked, and helpers that got no answer either */
    /* A probe on behalf of another node: */
    char asked_by[GV_NODE_NAME_MAX]; /* "" when it is our own */
    uint64_t asked_number;
};

struct gv_detector {
    struct gv_swim_probe probes[GV_PROBES_MAX];
    uint64_t last_number;    /* of the newest probe */
    uint64_t due_ms;         /* no probe has anything due before */
    uint64_t round_at_ms;    /* the next probe round */
    uint64_t round_count;    /* probe rounds so far */
    uint64_t lagged_at_ms;   /* the round_at_ms that was missed by a lag; 0 never */
    uint32_t *order;         /* owned: shuffled indexes of members */
    uint32_t order_count;    /* 0: to be shuffled again */
    uint32_t order_next;     /* the next in `order` to be probed */
    uint32_t health_score;   /* Lifeguard: 0 healthy, up to health_max; stretches our timeouts */
    uint64_t muted_until_ms; /* this node suspects nobody before */
    int64_t wall_offset_ms;  /* wall clock minus engine time; 0: no tick has come yet */
};

struct gv_detector_peer {
    uint64_t urgent_at_ms; /* of the last probe besides the regular rounds */
};

void gv_detector_init(struct gv_gossip *gossip);
void gv_detector_deinit(struct gv_gossip *gossip);

/** A packet from a known member. `over`: the session that brought it; NULL: a datagram. */
void gv_detector_on_packet(struct gv_gossip *gossip, struct gv_peer *from,
                           struct gv_peer_session *over, const Mesh__Packet *packet);

/**
 * Did this node stall, or did its wall clock jump? Then the silence of others proves nothing, and
 * it suspects nobody for a second. To be called first at every event.
 */
void gv_detector_watch_self(struct gv_gossip *gossip);

void gv_detector_tick(struct gv_gossip *gossip);
uint64_t gv_detector_wake_at(const struct gv_gossip *gossip);

/** Probe `peer` now, besides the regular rounds, at most every 100 ms. */
void gv_detector_probe_now(struct gv_gossip *gossip, struct gv_peer *peer);

/** When gv_detector_probe_now() last probed it; 0 never. */
uint64_t gv_detector_last_urgent_ms(const struct gv_peer *peer);

/** Another node suspected this one, wrongly: it may be slow, so its health score rises. */
void gv_detector_on_refutation(struct gv_gossip *gossip);

/** Lifeguard's local health score: 0 healthy, more when this node itself seems to be slow. */
uint32_t gv_detector_health_score(const struct gv_gossip *gossip);

/** This node suspects nobody before; in the past when it is not muted. */
uint64_t gv_detector_muted_until_ms(const struct gv_gossip *gossip);

/** A member was added or removed: the shuffled indexes are no longer valid. */
void gv_detector_reshuffle(struct gv_gossip *gossip);

/** Drop every probe of a member that is about to be removed. */
void gv_detector_forget(struct gv_gossip *gossip, const struct gv_peer *peer);

/** This node leaves: send its record to every member by datagram. */
void gv_detector_announce_leave(struct gv_gossip *gossip);

#endif
