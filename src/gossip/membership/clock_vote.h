/* clock_vote.h - the state behind gossip/cluster_time.h. Private to gossip. */
#ifndef GV_GOSSIP_CLOCK_VOTE_H
#define GV_GOSSIP_CLOCK_VOTE_H

#include "gossip/codec.h"

struct gv_peer_session;

/* A node's clock, relative to the monotonic clock of this node. So it stays valid when the system
 * clock of this node is set. */
struct gv_clock_reading {
    uint64_t read_at_ms; /* 0: there is no reading */
    int64_t base_ms;     /* its system clock minus our monotonic clock */
    int64_t correction_ms;
    int64_t steady_since_ms; /* INT64_MIN: the node never follows another one */
};

struct gv_clock_vote {
    struct gv_clock_reading own; /* at the last vote */
    uint64_t trusted_from_ms;    /* earlier readings of peers do not count */
    Mesh__Clock message;
};

/** This node's clock for a message, borrowed until the next call. NULL: it has never voted. */
Mesh__Clock *gv_clock_vote_tell(struct gv_gossip *gossip);

/** The peer uses the time `wall_ms`; `clock` may be NULL. false: the numbers are no times, or may
 * have waited through a pause. */
bool gv_clock_vote_hear(const struct gv_gossip *gossip, struct gv_peer_session *session,
                        uint64_t wall_ms, const Mesh__Clock *clock);

/** Call it at each event, before the engine's time moves on to `now_ms`. After a pause of this
 * process, the messages that have waited for it tell times of the past, so they are not heard. */
void gv_clock_vote_notice_pause(struct gv_gossip *gossip, uint64_t now_ms);

#endif
