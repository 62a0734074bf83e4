/*
 * codec.h - bytes to messages and back, with every limit checked. Private to gossip.
 *
 * A message that gv_codec_unpack() returns can be used without further checks: texts and lists are
 * within their limits, addresses have 4 or 16 bytes, and every index of an operation is inside the
 * dictionary of its message. The values of records are still packed; records/kinds.h checks them.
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

/** Unpack a message of any type into `arena`, without checks. NULL: malformed, or too large. */
void *gv_codec_unpack_as(struct gv_arena *arena, const ProtobufCMessageDescriptor *type,
                         struct gv_slice bytes);

/** Can this be the name of a node? */
bool gv_codec_is_name(struct gv_slice name);

/** Bytes as a field of a message, which borrows them; and back. */
static inline ProtobufCBinaryData gv_codec_bytes_out(struct gv_slice bytes)
{
    return (ProtobufCBinaryData){bytes.len, (uint8_t *)(uintptr_t)bytes.data};
}

static inline struct gv_slice gv_codec_bytes_in(ProtobufCBinaryData bytes)
{
    return gv_slice_of(bytes.data, bytes.len);
}

/** An address as a message, which borrows from `addr`; and back. */
void gv_codec_addr_out(const struct gv_addr *addr, Mesh__Address *message);
struct gv_addr gv_codec_addr_in(const Mesh__Address *message);

/** A member as a message, which borrows from the arguments. `addr`: room for its address. */
void gv_codec_member_out(const struct gv_member *member, const char *accuser, Mesh__Address *addr,
                         Mesh__Member *message);
/** The member of a checked message. Fields that do not travel are zero. */
void gv_codec_member_in(const Mesh__Member *message, struct gv_member *member);

#endif
