/*
 * wire.c - see wire.h.
 */
#include "gossip/gossip_internal.h"
#include "grapevine/base/assert.h"

void gv_wire_init(struct gv_gossip *gossip)
{
    gv_outbox_init(&gossip->wire.outbox);
}

void gv_wire_deinit(struct gv_gossip *gossip)
{
    gv_outbox_deinit(&gossip->wire.outbox);
}

void gv_wire_begin(struct gv_gossip *gossip, struct gv_now now)
{
    gv_clock_vote_notice_pause(gossip, now.now_ms);
    gossip->now = now;
    gv_outbox_begin(&gossip->wire.outbox);
}

void gv_wire_reset_unreported(struct gv_gossip *gossip)
{
    for (uint32_t i = 0; gossip->wire.has_sent && i < gv_sessions_count(gossip); i++) {
        gv_sessions_at(gossip, i)->wire.unreported = 0;
    }
    gossip->wire.has_sent = false;
}

bool gv_wire_has_sent(const struct gv_gossip *gossip)
{
    return gossip->wire.has_sent;
}

void gv_wire_effect(struct gv_gossip *gossip, const struct gv_effect *effect)
{
    if (!gv_outbox_add(&gossip->wire.outbox, effect)) {
        gossip->counters.queue_overflows += 1;
    }
}

bool gv_wire_next_effect(struct gv_gossip *gossip, struct gv_effect *effect)
{
    return gv_outbox_next(&gossip->wire.outbox, effect);
}

void gv_wire_log(struct gv_gossip *gossip, enum gv_log_level level, const char *event,
                 const char *node)
{
    struct gv_effect effect = {.kind = GV_EFFECT_LOG, .reason = event, .level = (uint8_t)level};
    (void)gv_slice_copy_text(gv_slice_text(node), effect.node, sizeof effect.node);
    gv_wire_effect(gossip, &effect);
}

size_t gv_wire_backlog(const struct gv_peer_session *session)
{
    return session->wire.queued + session->wire.unreported;
}

size_t gv_wire_queued(const struct gv_peer_session *session)
{
    return session->wire.queued;
}

void gv_wire_set_queued(struct gv_peer_session *session, size_t bytes)
{
    session->wire.queued = bytes;
}

/* ---- sessions ----------------------------------------------------------------------------------
 */

/* Into memory that lives as long as the effects of this event. */
static bool pack(struct gv_gossip *gossip, const ProtobufCMessage *message, struct gv_slice *bytes)
{
    size_t len = protobuf_c_message_get_packed_size(message);
    if (len > GV_GOSSIP_FRAME_MAX) {
        return false;
    }
    uint8_t *into = gv_outbox_bytes(&gossip->wire.outbox, len);
    if (into == NULL) {
        return false;
    }
    *bytes = gv_slice_of(into, protobuf_c_message_pack(message, into));
    return true;
}

static void put(struct gv_gossip *gossip, struct gv_peer_session *session, struct gv_slice bytes)
{
    struct gv_effect effect = {
        .kind = GV_EFFECT_SEND, .session = session->id, .bytes = bytes, .reason = ""};
    memcpy(effect.node, session->peer->member.name, sizeof effect.node);
    gv_wire_effect(gossip, &effect);
    session->wire.unreported += bytes.len;
    gossip->wire.has_sent = true;
    gossip->counters.bytes_sent += bytes.len;
}

void gv_wire_send(struct gv_gossip *gossip, struct gv_peer_session *session, Mesh__Message *message)
{
    struct gv_slice packed = {0};
    if (!gossip->stopped && !gv_wire_send_shared(gossip, session, message, &packed)) {
        gossip->counters.queue_overflows += 1;
    }
}

bool gv_wire_send_shared(struct gv_gossip *gossip, struct gv_peer_session *session,
                         Mesh__Message *message, struct gv_slice *packed)
{
    if (packed->data == NULL && !pack(gossip, &message->base, packed)) {
        return false;
    }
    put(gossip, session, *packed);
    return true;
}

bool gv_wire_send_bytes(struct gv_gossip *gossip, struct gv_peer_session *session,
                        struct gv_slice bytes, struct gv_slice *copy)
{
    if (copy->data == NULL) {
        uint8_t *into = gv_outbox_bytes(&gossip->wire.outbox, bytes.len);
        if (into == NULL) {
            return false;
        }
        *copy = gv_slice_of(memcpy(into, bytes.data, bytes.len), bytes.len);
    }
    put(gossip, session, *copy);
    return true;
}

void gv_wire_broadcast(struct gv_gossip *gossip, Mesh__Message *message,
                       const struct gv_peer_session *except, gv_session_filter filter)
{
    struct gv_slice packed = {0};
    for (uint32_t i = 0; i < gv_sessions_count(gossip) && !gossip->stopped; i++) {
        struct gv_peer_session *session = gv_sessions_at(gossip, i);
        if (session == except || (filter != NULL && !filter(gossip, session))) {
            continue;
        }
        if (!gv_wire_send_shared(gossip, session, message, &packed)) {
            gossip->counters.queue_overflows += 1;
            return;
        }
    }
}

/* ---- datagrams ---------------------------------------------------------------------------------
 */

void gv_wire_datagram(struct gv_gossip *gossip, const struct gv_peer *to,
                      const Mesh__Packet *packet)
{
    struct gv_effect effect = {.kind = GV_EFFECT_PACKET,
                               .addr = to->member.gossip_addr,
                               .reason = "",
                               .boot_id = to->member.boot_id};
    memcpy(effect.node, to->member.name, sizeof effect.node);
    if (pack(gossip, &packet->base, &effect.bytes)) {
        GV_ASSERT(effect.bytes.len <= GV_GOSSIP_PACKET_MAX);
        gossip->counters.packets_sent += 1;
        gossip->counters.packet_bytes_sent += effect.bytes.len;
        gv_wire_effect(gossip, &effect);
    }
}

void gv_wire_dial(struct gv_gossip *gossip, const struct gv_addr *addr, const char *node)
{
    struct gv_effect effect = {.kind = GV_EFFECT_CONNECT, .addr = *addr, .reason = ""};
    (void)gv_slice_copy_text(gv_slice_text(node), effect.node, sizeof effect.node);
    gv_wire_effect(gossip, &effect);
}
