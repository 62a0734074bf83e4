/*
 * replication.h - this node's operation log on its way to the others, and theirs on the way in.
 *
 * Every session remembers how far our log has gone over it (`sent`). A peer that is up to date gets
 * each new batch at once; one that is behind is fed from the log as its queue allows. Private to
 * gossip.
 */
#ifndef GV_GOSSIP_REPLICATION_H
#define GV_GOSSIP_REPLICATION_H

#include "gossip/replication/oplog.h"
#include "gossip/replication/vector.h"

struct gv_peer_session;

struct gv_replication {
    struct gv_oplog log;    /* of this node */
    uint64_t flushed;       /* sequence up to which it has been offered to all sessions */
    uint64_t flushed_at_ms; /* when the last batch left */
    bool has_backlog;       /* some session may be behind, or its queue too long */
};

struct gv_replication_session {
    uint64_t announced;              /* `flushed` when our State message was made */
    uint64_t sent;                   /* our log has gone over this session up to here */
    uint64_t range_next, range_last; /* range of our log that the peer requested; 0: none */
    uint64_t asked_at_ms;            /* when we last requested a range of the peer's log; 0 never */
};

/** Errors: GV_ENOMEM. */
GV_MUST_USE enum gv_err gv_replication_init(struct gv_gossip *gossip);
void gv_replication_deinit(struct gv_gossip *gossip);

/** Append an operation of this node to its log. Errors: GV_EINVAL not valid; GV_ENOMEM. */
GV_MUST_USE enum gv_err gv_replication_append(struct gv_gossip *gossip,
                                              const struct gv_gossip_operation *operation);

/** Drop the operations that were appended before `before_ms`. */
void gv_replication_expire(struct gv_gossip *gossip, uint64_t before_ms);

/** Send new operations to all: when the interval is over, enough have gathered, or `at_once`. */
void gv_replication_flush(struct gv_gossip *gossip, bool at_once);

/** The sequence up to which our log has been offered to all sessions. */
uint64_t gv_replication_flushed(const struct gv_gossip *gossip);

/** The newest sequence of our log. */
uint64_t gv_replication_last(const struct gv_gossip *gossip);

/** Some session may have become ready for more: feed the sessions at the end of this event. */
void gv_replication_wake(struct gv_gossip *gossip);

/** Feed every session that is behind. One whose queue grows without limit is closed. */
void gv_replication_feed_all(struct gv_gossip *gossip);

/** Feed one session that is behind, as far as its queue allows. */
void gv_replication_feed(struct gv_gossip *gossip, struct gv_peer_session *session);

uint64_t gv_replication_wake_at(const struct gv_gossip *gossip);

/** A State message is being made for this session; returns the end of our log for it. */
uint64_t gv_replication_announce(struct gv_gossip *gossip, struct gv_peer_session *session);

/** The peer's State message has its position in our log. */
void gv_replication_on_state(struct gv_gossip *gossip, struct gv_peer_session *session,
                             const Mesh__State *state);

/** How far our log has gone over this session. */
uint64_t gv_replication_sent(const struct gv_peer_session *session);

/** The topology changed: every session counts as up to date, and peers request what they lack. */
void gv_replication_skip_all(struct gv_gossip *gossip);

void gv_replication_on_batch(struct gv_gossip *gossip, struct gv_peer_session *session,
                             const Mesh__Batch *batch);

/** The peer requests a range of our log. */
void gv_replication_on_range_request(struct gv_gossip *gossip, struct gv_peer_session *session,
                                     const Mesh__RangeRequest *request);

/** Request a range of the peer's own log, at most once a second. */
void gv_replication_request_range(struct gv_gossip *gossip, struct gv_peer_session *session,
                                  uint64_t first, uint64_t last);

/**
 * Hand an operation of another node to the store, or refuse it for its stamp. `origin`: its log;
 * NULL when it came by snapshot, and then without a sequence.
 */
void gv_replication_apply(struct gv_gossip *gossip, struct gv_origin *origin, uint64_t sequence,
                          const struct gv_gossip_operation *operation);

#endif
