/*
 * links.h - struct gv_link is one TCP session with one peer, struct gv_links has all of them.
 *
 * Shared by link.c (the life of one), links.c (the set, and the engine's effects on it) and
 * handshake_check.c. Private to mesh/. The mesh thread.
 */
#ifndef GV_MESH_LINKS_H
#define GV_MESH_LINKS_H

#include "grapevine/crypto/session.h"
#include "mesh/mesh_internal.h"
#include "mesh/transport/backoff.h"
#include "mesh/transport/link_failures.h"

#define GV_LINKS_MAX 4608 /* two for each member, and some that never authenticate */
/* Limit of clusters, in ms: The handshake between two nodes. Beyond: The connection is closed. */
#define GV_LINK_HANDSHAKE_MS 5000
#define GV_LINK_LINGER_MS    500                        /* to send what is left before a close */
#define GV_LINK_OUT_BYTES    ((size_t)64 * 1024 * 1024) /* sealed and not sent, for one peer */

enum gv_link_state {
    GV_LINK_CONNECTING = 0,
    GV_LINK_HANDSHAKE,
    GV_LINK_OPEN,
    GV_LINK_ENDED
};

struct gv_link {
    struct gv_list in_all;
    struct gv_links *links;            /* borrowed */
    struct gv_stream *stream;          /* owned until its on_closed */
    struct gv_sealed_session *session; /* owned; NULL while connecting */
    struct gv_buf out;                 /* owned; sealed and not yet handed to the stream */
    struct gv_addr addr;               /* the peer's end; what was dialed, when outgoing */
    struct gv_gossip_hello hello;
    enum gv_link_state state;
    bool outgoing;
    uint64_t id; /* the engine's number for it; never reused */
    uint64_t since_ms;
    size_t reported_queue_bytes; /* what the engine knows of its queue */
};

struct gv_links {
    struct gv_mesh *mesh; /* borrowed; not to be used once closing */
    struct gv_listener *listener;
    struct gv_list all;   /* struct gv_link */
    struct gv_map by_id;  /* OPEN links */
    struct gv_buf failed; /* struct gv_addr: connects that failed at once */
    struct gv_backoff backoff;
    struct gv_link_failures failures;
    uint64_t last_id;
    uint32_t count;           /* in `all` */
    uint32_t handshake_count; /* accepted and not authenticated yet */
    bool closing;
};

/* ---- link.c ---- */
extern const struct gv_stream_events gv_link_events;
extern const struct gv_stream_limits gv_link_limits;
/** Begin the handshake and send our first message. Errors: as gv_session_new(). */
GV_MUST_USE enum gv_err gv_link_begin(struct gv_link *link);
/** Set the state to ENDED, so that the engine's effects no longer find it; returns the old
 * state. */
enum gv_link_state gv_link_detach(struct gv_link *link);
/** Hand everything that is sealed to the stream. */
void gv_link_flush(struct gv_link *link);
/** Close the session from this side, after sending what is left. */
void gv_link_end(struct gv_link *link);
/** Keep why the link has failed. `advice`: see struct gv_link_failure. */
void gv_link_note_failure(const struct gv_link *link, const char *text, const char *advice);
/** Count a broken session or handshake, and log it, since the count raises an alarm. `reason` is
 * what the peer has said. */
void gv_link_count_broken(const struct gv_link *link, const char *why, struct gv_slice reason);

/* ---- links.c ---- */
/** Free the set when it is closing and its last link is gone; else do nothing. */
void gv_links_release(struct gv_links *links);

#endif
