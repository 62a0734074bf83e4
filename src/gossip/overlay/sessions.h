/*
 * sessions.h - the open sessions, and which of them belongs to which member.
 *
 * Usually there is one session per peer. For a moment there may be several: two nodes connected to
 * each other at once, or the peer has restarted. Private to gossip.
 */
#ifndef GV_GOSSIP_SESSIONS_H
#define GV_GOSSIP_SESSIONS_H

#include "grapevine/gossip/engine.h"

struct gv_peer;
struct gv_peer_session;

struct gv_sessions {
    struct gv_peer_session **list; /* owned */
    uint64_t *ids; /* owned: the id of each, side by side, so that a search reads little memory */
    uint32_t count, room;
};

void gv_sessions_deinit(struct gv_gossip *gossip);

/** The session with this id, or NULL. */
struct gv_peer_session *gv_sessions_find(const struct gv_gossip *gossip, uint64_t id);

/** Is any session with `peer` open, of its present boot or an earlier one? */
bool gv_sessions_any_with(const struct gv_gossip *gossip, const struct gv_peer *peer);

/** Set peer->session to the newest session with its present boot; NULL when there is none. */
void gv_sessions_choose(struct gv_gossip *gossip, struct gv_peer *peer);

/** A session that has just opened; the caller reports it. NULL: out of memory. */
struct gv_peer_session *gv_sessions_add(struct gv_gossip *gossip, uint64_t id, bool outgoing,
                                        struct gv_peer *peer, uint64_t boot_id);

/** Forget a session that is gone. `session` is freed. */
void gv_sessions_remove(struct gv_gossip *gossip, struct gv_peer_session *session);

/** Have the shell close a session that was never added. `node`: who is at the other end. */
void gv_sessions_refuse(struct gv_gossip *gossip, uint64_t id, const char *node,
                        const char *reason);

/** Have the shell close a session, and forget it. `session` is freed. */
void gv_sessions_close(struct gv_gossip *gossip, struct gv_peer_session *session,
                       const char *reason);

/** Close every session with `peer`. */
void gv_sessions_close_all_with(struct gv_gossip *gossip, struct gv_peer *peer, const char *reason);

/** Has no message come for longer than two digest intervals? */
bool gv_sessions_is_silent(const struct gv_gossip *gossip, const struct gv_peer_session *session);

/** Is `peer` this node, or does it have a session that is not silent? */
bool gv_sessions_hears(const struct gv_gossip *gossip, const struct gv_peer *peer);

/** When an attempt to connect that begins now is to be repeated. */
uint64_t gv_sessions_next_attempt(struct gv_gossip *gossip);

#endif
