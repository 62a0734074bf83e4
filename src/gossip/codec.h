/*
 * codec.h - bytes to messages and back, with every limit checked. Private to gossip.
 *
 * A message that gv_codec_unpack() returns can be used without further checks: texts and lists are
 * within their limits, addresses have 4 or 16 bytes, and every index of an operation is inside the
 * dictionary of its message.
 */
#ifndef GV_GOSSIP_CODEC_H
#define GV_GOSSIP_CODEC_H

#include "grapevine/base/arena.h"
#include "grapevine/gossip/engine.h"

#include <mesh.pb-c.h>

/** A message with this body, from which it borrows: GV_MESSAGE(TREE, tree, &tree). */
#define GV_MESSAGE(KIND, field, body)                                                              \
    ((Mesh__Message){.base = PROTOBUF_C_MESSAGE_INIT(&mesh__message__descriptor),                  \
                     .body_case = MESH__MESSAGE__BODY_##KIND,                                      \
                     .field = (body)})

/**
 * Unpack and check one message. `*message` and all it points to live in `arena`.
 * Errors: GV_ETOOBIG over GV_GOSSIP_FRAME_MAX; GV_EPROTO malformed or over a limit.
 */
GV_MUST_USE enum gv_err gv_codec_unpack(struct gv_arena *arena, struct gv_slice bytes,
                                        Mesh__Message **message);

/** The same for a datagram. Errors: GV_ETOOBIG over GV_GOSSIP_PACKET_MAX; GV_EPROTO. */
GV_MUST_USE enum gv_err gv_codec_unpack_packet(struct gv_arena *arena, struct gv_slice bytes,
                                               Mesh__Packet **packet);

/** An address as a message, which borrows from `addr`; and back. */
void gv_codec_addr_out(const struct gv_addr *addr, Mesh__Address *message);
struct gv_addr gv_codec_addr_in(const Mesh__Address *message);

/** A member as a message, which borrows from the arguments. `addr`: room for its address. */
void gv_codec_member_out(const struct gv_member *member, const char *accuser, Mesh__Address *addr,
                         Mesh__Member *message);
/** The member of a checked message. Fields that do not travel are zero. */
void gv_codec_member_in(const Mesh__Member *message, struct gv_member *member);

/** A worker record as a message, with its texts in `arena`. NULL: out of memory. */
Mesh__Worker *gv_codec_worker_out(struct gv_arena *arena, const struct gv_gossip_worker *worker);
/** The record of a checked message, from which it borrows. */
void gv_codec_worker_in(const Mesh__Worker *message, struct gv_gossip_worker *worker);

#endif
