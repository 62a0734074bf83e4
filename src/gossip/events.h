/*
 * events.h - what membership and sessions report to the components above them.
 *
 * Those components depend on members and sessions, not the other way round. engine.c hands each
 * event on to the ones that it concerns. An event is handled before the change that caused it goes
 * on, since the member or the session may be freed next. Private to gossip.
 */
#ifndef GV_GOSSIP_EVENTS_H
#define GV_GOSSIP_EVENTS_H

#include <stdint.h>

struct gv_gossip;
struct gv_peer;
struct gv_peer_session;

struct gv_membership_events {
    /** A member came, went, or has another record. */
    void (*on_members_changed)(struct gv_gossip *gossip);
    /** The member is alive, after any other status. */
    void (*on_alive)(struct gv_gossip *gossip, struct gv_peer *peer);
    /** The process that the member was has ended: it is dead, has left, or was replaced. */
    void (*on_gone)(struct gv_gossip *gossip, struct gv_peer *peer);
    /** The member has restarted, and its session was open before that became known. */
    void (*on_restarted)(struct gv_gossip *gossip, struct gv_peer *peer);
    /** The member is about to be freed. */
    void (*on_removed)(struct gv_gossip *gossip, struct gv_peer *peer);
    /** This node has raised its incarnation. */
    void (*on_refuted)(struct gv_gossip *gossip);
    /** Another node's record of the member has replaced ours. */
    void (*on_adopted)(struct gv_gossip *gossip, const struct gv_peer *peer);
    /** The cluster has another start of a node under this node's name. */
    void (*on_name_held)(struct gv_gossip *gossip);
    /** A probe of the member has failed. Is that to be expected, and do others reach it? */
    bool (*is_watched_by_others)(const struct gv_gossip *gossip, const struct gv_peer *peer);
    /** A member that should have a session with `target`, another for each `number`. NULL: all
     * have. */
    struct gv_peer *(*find_neighbour)(const struct gv_gossip *gossip, const struct gv_peer *target,
                                      uint32_t number);

    void (*on_session_opened)(struct gv_gossip *gossip, struct gv_peer_session *session);
    /** The session is out of the table, and about to be freed. */
    void (*on_session_closed)(struct gv_gossip *gossip, struct gv_peer_session *session);
    /** The member has no session any more. */
    void (*on_disconnected)(struct gv_gossip *gossip, struct gv_peer *peer);

    /** This node's wall clock was set by `jump_ms`; mostly 0. */
    void (*on_clock_jumped)(struct gv_gossip *gossip, int64_t jump_ms);
};

#endif
