/*
 * sessions.c - see sessions.h.
 */
#include "gossip/gossip_internal.h"
#include "grapevine/base/mem.h"

void gv_sessions_deinit(struct gv_gossip *gossip)
{
    struct gv_sessions *sessions = &gossip->sessions;
    for (uint32_t i = 0; i < sessions->count; i++) {
        gv_mem_free(GV_MEM_GOSSIP, sessions->list[i]);
    }
    gv_mem_free(GV_MEM_GOSSIP, sessions->list);
    gv_mem_free(GV_MEM_GOSSIP, sessions->ids);
}

struct gv_peer_session *gv_sessions_find(const struct gv_gossip *gossip, uint64_t id)
{
    for (uint32_t i = 0; i < gossip->sessions.count; i++) {
        if (gossip->sessions.ids[i] == id) {
            return gossip->sessions.list[i];
        }
    }
    return NULL;
}

bool gv_sessions_any_with(const struct gv_gossip *gossip, const struct gv_peer *peer)
{
    for (uint32_t i = 0; i < gossip->sessions.count; i++) {
        if (gossip->sessions.list[i]->peer == peer) {
            return true;
        }
    }
    return false;
}

void gv_sessions_choose(struct gv_gossip *gossip, struct gv_peer *peer)
{
    peer->session = NULL;
    for (uint32_t i = 0; i < gossip->sessions.count; i++) {
        struct gv_peer_session *session = gossip->sessions.list[i];
        if (session->peer == peer && session->boot_id == peer->member.boot_id) {
            peer->session = session;
        }
    }
}

/* Room for one more. */
static bool reserve(struct gv_sessions *sessions)
{
    if (sessions->count < sessions->room) {
        return true;
    }
    uint32_t room = sessions->room == 0 ? 16 : sessions->room * 2;
    struct gv_peer_session **list =
        gv_mem_resize(GV_MEM_GOSSIP, sessions->list, room * sizeof *list);
    if (list == NULL) {
        return false;
    }
    sessions->list = list;
    uint64_t *ids = gv_mem_resize(GV_MEM_GOSSIP, sessions->ids, room * sizeof *ids);
    if (ids == NULL) {
        return false;
    }
    sessions->ids = ids;
    sessions->room = room;
    return true;
}

struct gv_peer_session *gv_sessions_add(struct gv_gossip *gossip, uint64_t id, bool outgoing,
                                        struct gv_peer *peer, uint64_t boot_id)
{
    struct gv_sessions *sessions = &gossip->sessions;
    struct gv_peer_session *session =
        reserve(sessions) ? gv_mem_new(GV_MEM_GOSSIP, sizeof *session) : NULL;
    if (session == NULL) {
        return NULL;
    }
    session->id = id;
    session->peer = peer;
    session->boot_id = boot_id;
    session->outgoing = outgoing;
    session->opened_at_ms = gossip->now.now_ms;
    session->heard_at_ms = gossip->now.now_ms;
    sessions->ids[sessions->count] = id;
    sessions->list[sessions->count++] = session;
    gv_sessions_choose(gossip, peer);
    return session;
}

static void take_out(struct gv_sessions *sessions, const struct gv_peer_session *session)
{
    for (uint32_t i = 0; i < sessions->count; i++) {
        if (sessions->list[i] == session) {
            uint32_t after = sessions->count - i - 1;
            memmove(sessions->list + i, sessions->list + i + 1,
                    after * sizeof(struct gv_peer_session *));
            memmove(sessions->ids + i, sessions->ids + i + 1, after * sizeof(uint64_t));
            sessions->count -= 1;
            return;
        }
    }
}

void gv_sessions_remove(struct gv_gossip *gossip, struct gv_peer_session *session)
{
    struct gv_peer *peer = session->peer;
    take_out(&gossip->sessions, session);
    gossip->events->on_session_closed(gossip, session);
    gv_sessions_choose(gossip, peer);
    gv_mem_free(GV_MEM_GOSSIP, session);
    if (peer->session == NULL) {
        gossip->events->on_disconnected(gossip, peer);
    }
}

void gv_sessions_refuse(struct gv_gossip *gossip, uint64_t id, const char *node, const char *reason)
{
    struct gv_effect effect = {.kind = GV_EFFECT_CLOSE, .session = id, .reason = reason};
    (void)gv_slice_copy_text(gv_slice_text(node), effect.node, sizeof effect.node);
    gv_wire_effect(gossip, &effect);
}

void gv_sessions_close(struct gv_gossip *gossip, struct gv_peer_session *session,
                       const char *reason)
{
    gv_sessions_refuse(gossip, session->id, session->peer->member.name, reason);
    gv_sessions_remove(gossip, session);
}

void gv_sessions_close_all_with(struct gv_gossip *gossip, struct gv_peer *peer, const char *reason)
{
    for (uint32_t i = gossip->sessions.count; i-- > 0;) {
        /* Closing one may close others, by what it changes about their peers. */
        if (i < gossip->sessions.count && gossip->sessions.list[i]->peer == peer) {
            gv_sessions_close(gossip, gossip->sessions.list[i], reason);
        }
    }
}

bool gv_sessions_is_silent(const struct gv_gossip *gossip, const struct gv_peer_session *session)
{
    uint64_t patience_ms = 5 * (uint64_t)gossip->options.digest_interval_ms / 2;
    return gossip->now.now_ms >= session->heard_at_ms + patience_ms;
}

bool gv_sessions_hears(const struct gv_gossip *gossip, const struct gv_peer *peer)
{
    return peer == gossip->self ||
           (peer->session != NULL && !gv_sessions_is_silent(gossip, peer->session));
}

/* Between 3/4 and 5/4 of the interval, so that the nodes of a cluster do not dial in step. */
uint64_t gv_sessions_next_attempt(struct gv_gossip *gossip)
{
    uint64_t span_ms = gossip->options.reconnect_ms;
    return gossip->now.now_ms + span_ms * 3 / 4 + gv_prng_below(&gossip->prng, span_ms / 2 + 1);
}
