/*
 * wire.h - the way out: messages become the effects that send them.
 *
 * A message is packed once, however many sessions it goes to. Private to gossip.
 */
#ifndef GV_GOSSIP_WIRE_H
#define GV_GOSSIP_WIRE_H

#include "gossip/codec.h"
#include "gossip/outbox.h"
#include "grapevine/base/log.h"

struct gv_peer;
struct gv_peer_session;

struct gv_wire {
    struct gv_outbox outbox;
    bool has_sent; /* something was put out in this event */
};

struct gv_wire_session {
    size_t queued;     /* bytes that the shell had not sent yet at its last report */
    size_t unreported; /* bytes put out since, which the shell has not counted yet */
};

/* Is this session one of the receivers? */
typedef bool (*gv_session_filter)(const struct gv_gossip *gossip,
                                  const struct gv_peer_session *session);

void gv_wire_init(struct gv_gossip *gossip);
void gv_wire_deinit(struct gv_gossip *gossip);

/** An event begins: release the bytes of the last one if its effects were all taken. */
void gv_wire_begin(struct gv_gossip *gossip, struct gv_now now);

/** The shell has taken all effects, and reports from now on what it has queued of them. */
void gv_wire_reset_unreported(struct gv_gossip *gossip);

/** Was anything sent over a session in this event? */
bool gv_wire_has_sent(const struct gv_gossip *gossip);

/** Append an effect. When memory is out it is lost, and counted: digests find what is missing. */
void gv_wire_effect(struct gv_gossip *gossip, const struct gv_effect *effect);

/** The next effect, in order; false when none is left. */
bool gv_wire_next_effect(struct gv_gossip *gossip, struct gv_effect *effect);

/** Have the shell log `event` about `node`. */
void gv_wire_log(struct gv_gossip *gossip, enum gv_log_level level, const char *event,
                 const char *node);

/** Have the shell connect to `addr`, where `node` is expected; "" any node. */
void gv_wire_dial(struct gv_gossip *gossip, const struct gv_addr *addr, const char *node);

/** Send a message to one session. */
void gv_wire_send(struct gv_gossip *gossip, struct gv_peer_session *session,
                  Mesh__Message *message);

/**
 * The same for one of several sessions that get the same message: it is packed when `packed` is
 * still empty, and reused afterwards. false: out of memory, or over the limit; nothing was sent.
 */
GV_MUST_USE bool gv_wire_send_shared(struct gv_gossip *gossip, struct gv_peer_session *session,
                                     Mesh__Message *message, struct gv_slice *packed);

/** Send a copy of bytes that were packed elsewhere; `copy` is shared as above. */
GV_MUST_USE bool gv_wire_send_bytes(struct gv_gossip *gossip, struct gv_peer_session *session,
                                    struct gv_slice bytes, struct gv_slice *copy);

/** Send a message to every session but `except` that `filter` accepts; NULL: no exception. */
void gv_wire_broadcast(struct gv_gossip *gossip, Mesh__Message *message,
                       const struct gv_peer_session *except, gv_session_filter filter);

/** Send a packet as a datagram to the address that `to` advertises. */
void gv_wire_datagram(struct gv_gossip *gossip, const struct gv_peer *to,
                      const Mesh__Packet *packet);

/** Bytes on their way over this session. */
size_t gv_wire_backlog(const struct gv_peer_session *session);

/** The part of them that the shell has reported; and its next report. */
size_t gv_wire_queued(const struct gv_peer_session *session);
void gv_wire_set_queued(struct gv_peer_session *session, size_t bytes);

#endif
