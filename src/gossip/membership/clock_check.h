/*
 * clock_check.h - which node's clock is wrong, and what was refused because of it.
 *
 * An operation that is stamped too far ahead of this node's clock is refused, but its position in
 * the log counts as passed. The origin is marked until the live sets are known to be equal again.
 * Private to gossip.
 */
#ifndef GV_GOSSIP_CLOCK_CHECK_H
#define GV_GOSSIP_CLOCK_CHECK_H

#include "gossip/codec.h"

#define GV_CLOCKS_AGREE_MS 30000 /* clocks this close agree; stamps are refused from 60 s */

struct gv_origin;
struct gv_peer_session;

struct gv_clock_check {
    uint64_t compared_at_ms; /* when live sets were last compared to clear a mark */
    uint32_t compared_count; /* how often in a row, up to a limit */
    bool is_own_log_forged;  /* another node holds more of our log than we ever published */
};

struct gv_clock_check_peer {
    int64_t sample_ms;     /* the last measured offset of its system clock */
    int64_t correction_ms; /* that the peer adds to its system clock */
};

/** Measure the peer's clock by its digest, if that has a time. */
void gv_clock_check_note_clock(struct gv_gossip *gossip, struct gv_peer_session *session,
                               const Mesh__Digest *digest);

/** Is a stamp too far ahead of this node's clock to be accepted? */
bool gv_clock_check_is_ahead(const struct gv_gossip *gossip, uint32_t stamp);

/** An operation was refused for its stamp. `origin`: its log; NULL when it came by snapshot. */
void gv_clock_check_note_refused(struct gv_gossip *gossip, struct gv_origin *origin);

/** Entries of a snapshot or repair were refused: the peer has entries that this node lacks. */
void gv_clock_check_note_refused_entries(struct gv_gossip *gossip,
                                         const struct gv_peer_session *session);

/** Another node holds more of our log than we published, so positions prove nothing about it. */
void gv_clock_check_note_forged_log(struct gv_gossip *gossip);

/** The live set of the peer equals ours. `marks`: the peer's own marks; 0: it lacks nothing. */
void gv_clock_check_sets_agree(struct gv_gossip *gossip, const struct gv_peer_session *session,
                               uint64_t marks);

/** A hash over the marked logs; 0: nothing was refused, or all of it has been repaired. */
uint64_t gv_clock_check_marks(const struct gv_gossip *gossip);

/** Shall live sets be compared now, because a marked node has a right clock again or is gone? */
bool gv_clock_check_is_comparison_due(struct gv_gossip *gossip);

/** Shall this node, which has marks, compare now with a peer that has none and a right clock? */
bool gv_clock_check_can_clear_marks(struct gv_gossip *gossip, const struct gv_peer_session *session,
                                    const Mesh__Digest *digest);

/**
 * The version that a record should have after this node's clock was set back by `back_ms`. It
 * differs from `version_ms` only when everybody would refuse that one as too far ahead.
 */
uint64_t gv_clock_check_redate(const struct gv_gossip *gossip, uint64_t version_ms,
                               uint64_t back_ms);

#endif
