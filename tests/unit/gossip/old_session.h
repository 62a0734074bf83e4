/*
 * old_session.h - for the tests of gossip/legacy: `here` has a session with node x, which speaks
 * typed records, and one with a node of an old release.
 */
#ifndef GV_TESTS_UNIT_GOSSIP_OLD_SESSION_H
#define GV_TESTS_UNIT_GOSSIP_OLD_SESSION_H

#include "fixture.h"
#include "support/old_node.h"

#define TYPED 1 /* the sessions */
#define OLD   2

static inline void begin_mixed(void)
{
    begin();
    join("x", TYPED, NULL);
    join("old", OLD, "0.4.0");
}

static inline enum gv_err deliver_old(const Legacy__Message *message)
{
    return gv_gossip_message(here, OLD, gv_codec_bytes_in(gv_peer_value(message)), now);
}

#define OLD_MESSAGE(KIND, field, body)                                                             \
    ((Legacy__Message){.base = PROTOBUF_C_MESSAGE_INIT(&legacy__message__descriptor),              \
                       .body_case = LEGACY__MESSAGE__BODY_##KIND,                                  \
                       .field = (body)})

/* The next message with records to the old node, until the next event. Empty: there is none. */
static inline struct gv_slice sent_to_old(void)
{
    struct gv_effect effect;
    while (gv_gossip_next_effect(here, &effect)) {
        if (effect.kind == GV_EFFECT_SEND && effect.session == OLD) {
            unsigned body = effect.bytes.data[0] >> 3;
            CU_ASSERT(gv_old_node_accepts(effect.bytes));
            if (body == LEGACY__MESSAGE__BODY_WORKERS || body == LEGACY__MESSAGE__BODY_SETTINGS ||
                body == LEGACY__MESSAGE__BODY_NODE_STATE) {
                return effect.bytes;
            }
        }
    }
    return gv_slice_of(NULL, 0);
}

/* What the old node is sent for a message, until the next call. Empty: nothing. */
static inline struct gv_slice to_old(const Mesh__Message *message)
{
    struct gv_slice old = {.len = 0};
    CU_ASSERT(gv_legacy_send(here, gv_sessions_find(here, OLD),
                             gv_codec_bytes_in(gv_peer_value(message)), &old));
    if (old.len != 0) {
        CU_ASSERT(gv_old_node_accepts(old));
    }
    return old;
}

/* What `here` reads in a message of the old node, until the next call or event. */
static inline Mesh__Message *from_old(struct gv_slice bytes)
{
    Mesh__Message *message = NULL;
    gv_arena_reset(&here->unpacked);
    CU_ASSERT_EQUAL_FATAL(gv_legacy_receive(here, gv_sessions_find(here, OLD), &bytes), GV_OK);
    CU_ASSERT_EQUAL_FATAL(gv_codec_unpack(&here->unpacked, bytes, &message), GV_OK);
    return message;
}

#endif
