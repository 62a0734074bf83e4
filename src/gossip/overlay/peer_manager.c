/*
 * peer_manager.c - see peer_manager.h.
 *
 * Between two nodes one session is enough. The node with the smaller name connects at once; the one
 * with the larger name only when no session has come from there for a moment.
 *
 * Two sessions may still cross. Then the node with the smaller name closes one of them, and it
 * alone decides, so that the two nodes never close one each. If both sessions are young, its own
 * outgoing one stays. Otherwise the younger one stays, because the older one may be half dead.
 */
#include "gossip/gossip_internal.h"

#define DIAL_PATIENCE_MS 300  /* the larger name waits so long for the smaller one */
#define CROSSING_MS      2000 /* two sessions that opened this close in time have crossed */

void gv_peer_manager_init(struct gv_gossip *gossip)
{
    gossip->peer_manager.dial_due_ms = gossip->now.now_ms;
}

/* ---- when to connect ---------------------------------------------------------------------------
 */

bool gv_peer_manager_wants(const struct gv_gossip *gossip, const struct gv_peer *peer)
{
    return peer != gossip->self && peer->member.gossip_addr.family != 0 && peer->session == NULL &&
           !(peer->manager.is_address_taken && peer->member.status >= GV_MEMBER_DEAD) &&
           (peer->manager.is_dialed_once || gv_neighbours_wants_session(gossip, peer));
}

/*
 * Thousands of records change while a large cluster starts. Only a change that makes an attempt due
 * earlier may cost a look at all members, so the earliest time is kept in dial_due_ms.
 */
void gv_peer_manager_reconsider(struct gv_gossip *gossip, const struct gv_peer *peer)
{
    bool dialing = peer->manager.dialing;
    uint64_t due_ms =
        dialing ? peer->manager.dialed_at_ms + GV_DIAL_TIMEOUT_MS : peer->manager.dial_at_ms;
    if (due_ms < gossip->peer_manager.dial_due_ms &&
        (dialing || gv_peer_manager_wants(gossip, peer))) {
        gossip->peer_manager.dial_due_ms = due_ms;
    }
}

void gv_peer_manager_reconsider_all(struct gv_gossip *gossip)
{
    gossip->peer_manager.dial_due_ms = gossip->now.now_ms;
}

void gv_peer_manager_plan(struct gv_gossip *gossip, struct gv_peer *peer, uint64_t at_ms)
{
    peer->manager.dial_at_ms = at_ms;
    gv_peer_manager_reconsider(gossip, peer);
}

void gv_peer_manager_dial_once(struct gv_gossip *gossip, struct gv_peer *peer)
{
    peer->manager.is_dialed_once = true;
    gv_peer_manager_plan(gossip, peer, gossip->now.now_ms);
}

void gv_peer_manager_on_disconnect(struct gv_gossip *gossip, struct gv_peer *peer)
{
    uint64_t now_ms = gossip->now.now_ms, reconnect_ms = gossip->options.reconnect_ms;
    bool has_smaller_name = strcmp(gossip->self->member.name, peer->member.name) < 0;
    bool is_repeated =
        peer->manager.redialed_at_ms != 0 && now_ms - peer->manager.redialed_at_ms < reconnect_ms;
    uint64_t wait_ms = has_smaller_name ? 0 : DIAL_PATIENCE_MS;
    if (is_repeated || peer->member.status >= GV_MEMBER_DEAD) {
        wait_ms = reconnect_ms; /* it may be closing every session at once */
    } else {
        peer->manager.redialed_at_ms = now_ms;
    }
    gv_peer_manager_plan(gossip, peer, now_ms + wait_ms);
}

uint64_t gv_peer_manager_reset_at_ms(const struct gv_peer *peer)
{
    return peer->manager.reset_at_ms;
}

uint64_t gv_peer_manager_failed_at_ms(const struct gv_peer *peer)
{
    return peer->manager.failed_at_ms;
}

/* ---- attempts ----------------------------------------------------------------------------------
 */

static void tick_peer(struct gv_gossip *gossip, struct gv_peer *peer)
{
    struct gv_peer_manager_peer *state = &peer->manager;
    uint64_t now_ms = gossip->now.now_ms;
    if (state->dialing && now_ms - state->dialed_at_ms >= GV_DIAL_TIMEOUT_MS) {
        state->dialing = false;
        state->failed_at_ms = now_ms;
    }
    if (!state->dialing && now_ms >= state->dial_at_ms && gv_peer_manager_wants(gossip, peer)) {
        state->dialing = true;
        state->dialed_at_ms = now_ms;
        state->is_dialed_once = false;
        state->dial_at_ms = gv_sessions_next_attempt(gossip);
        gv_wire_dial(gossip, &peer->member.gossip_addr, peer->member.name);
    }
}

void gv_peer_manager_tick(struct gv_gossip *gossip)
{
    if (gossip->leaving || gossip->stopped ||
        gossip->now.now_ms < gossip->peer_manager.dial_due_ms) {
        return;
    }
    gossip->peer_manager.dial_due_ms = GV_NEVER_MS;
    for (uint32_t i = 0; i < gv_members_count(gossip); i++) {
        tick_peer(gossip, gv_members_at(gossip, i));
        gv_peer_manager_reconsider(gossip, gv_members_at(gossip, i));
    }
}

uint64_t gv_peer_manager_wake_at(const struct gv_gossip *gossip)
{
    return gossip->peer_manager.dial_due_ms;
}

/* An attempt to reach `addr` has ended. `hello`: of the node that answered; NULL: none did. */
static void on_attempt_ended(struct gv_gossip *gossip, const struct gv_addr *addr,
                             const struct gv_gossip_hello *hello)
{
    gv_seed_list_on_attempt_ended(gossip, addr, hello);
    for (uint32_t i = 0; i < gv_members_count(gossip); i++) {
        struct gv_peer *peer = gv_members_at(gossip, i);
        if (peer->manager.dialing && gv_addr_equal(&peer->member.gossip_addr, addr)) {
            peer->manager.dialing = false;
            if (hello == NULL) {
                peer->manager.failed_at_ms = gossip->now.now_ms;
            }
            gv_peer_manager_reconsider(gossip, peer);
            if (peer->member.status == GV_MEMBER_SUSPECT) {
                gv_suspicion_set_deadline(gossip, peer);
            }
        }
    }
    gv_duplicates_on_attempt_ended(gossip, addr, hello);
}

/* Another node than `except` answers at `addr`. Members that are gone are not looked for there. */
static void note_address_taken(struct gv_gossip *gossip, const struct gv_addr *addr,
                               const char *except)
{
    for (uint32_t i = 0; i < gv_members_count(gossip); i++) {
        struct gv_peer *peer = gv_members_at(gossip, i);
        if (gv_addr_equal(&peer->member.gossip_addr, addr)) {
            peer->manager.is_address_taken = strcmp(peer->member.name, except) != 0;
        }
    }
}

void gv_peer_manager_trust_address(struct gv_peer *peer)
{
    peer->manager.is_address_taken = false;
}

/* Is it this node itself, or a member that is connected already? */
static bool is_needless(const struct gv_gossip *gossip, const struct gv_gossip_hello *hello)
{
    const struct gv_peer *peer = gv_members_find(gossip, hello->node);
    return peer != NULL && peer->member.boot_id == hello->boot_id &&
           gv_sessions_hears(gossip, peer);
}

enum gv_screening gv_gossip_screen(struct gv_gossip *gossip, const struct gv_gossip_hello *hello,
                                   struct gv_now now)
{
    gv_wire_begin(gossip, now);
    bool is_stranger = gv_strangers_check(gossip, hello);
    if (!is_stranger && !is_needless(gossip, hello)) {
        return GV_SCREENING_ADMIT;
    }
    note_address_taken(gossip, &hello->dialed, is_stranger ? "" : hello->node);
    on_attempt_ended(gossip, &hello->dialed, is_stranger ? NULL : hello);
    if (is_stranger) {
        gv_seed_list_on_stranger(gossip, &hello->dialed);
    }
    return is_stranger ? GV_SCREENING_STRANGER : GV_SCREENING_NEEDLESS;
}

/* ---- opened and closed -------------------------------------------------------------------------
 */

/* Close sessions with an earlier boot of the peer, and one of two that crossed. */
static void resolve_crossing(struct gv_gossip *gossip, struct gv_peer_session *opened)
{
    bool decides = strcmp(gossip->self->member.name, opened->peer->member.name) < 0;
    struct gv_peer_session *other = NULL;
    uint32_t others = 0;
    for (uint32_t i = gv_sessions_count(gossip); i-- > 0;) {
        struct gv_peer_session *session = gv_sessions_at(gossip, i);
        if (session->peer != opened->peer || session == opened) {
            continue;
        }
        others += 1;
        if (session->boot_id != opened->boot_id &&
            opened->boot_id == opened->peer->member.boot_id) {
            gv_sessions_close(gossip, session, "older start of the peer");
        } else if (others >= GV_SESSIONS_PER_MEMBER_MAX) {
            gv_sessions_close(gossip, session, "too many sessions with the peer");
        } else if (session->boot_id == opened->boot_id) {
            other = session;
        }
    }
    if (!decides || other == NULL) {
        return;
    }
    bool crossed = other->outgoing != opened->outgoing &&
                   opened->opened_at_ms - other->opened_at_ms <= CROSSING_MS;
    bool keeps_other = crossed && other->outgoing;
    gv_sessions_close(gossip, keeps_other ? opened : other, "crossed");
}

/* The peer's own record, from its HELLO. */
static void member_of(const struct gv_gossip_hello *hello, struct gv_member *member)
{
    *member = (struct gv_member){.boot_id = hello->boot_id,
                                 .incarnation = hello->incarnation,
                                 .status = hello->left ? GV_MEMBER_LEFT : GV_MEMBER_ALIVE,
                                 .gossip_addr = hello->gossip_addr,
                                 .ready = hello->ready};
    memcpy(member->name, hello->node, sizeof member->name);
    memcpy(member->http_url, hello->http_url, sizeof member->http_url);
    memcpy(member->version, hello->version, sizeof member->version);
    memcpy(member->identity, hello->identity, sizeof member->identity);
    memcpy(member->signature, hello->signature, sizeof member->signature);
}

/*
 * Is the name still used by another start with the same key? A holder whose process has ended is
 * suspect by now, or will be in a moment, since it is probed. One that has no session is taken to
 * have ended if the newcomer advertises its address.
 */
static bool is_holder_running(struct gv_gossip *gossip, struct gv_peer *holder,
                              const struct gv_member *member, const struct gv_addr *answered_at)
{
    const struct gv_addr *addr = &holder->member.gossip_addr;
    if (holder->member.status != GV_MEMBER_ALIVE || holder->member.boot_id == member->boot_id ||
        (answered_at != NULL && gv_addr_equal(answered_at, addr)) ||
        (holder->session == NULL && gv_addr_equal(&member->gossip_addr, addr))) {
        return false;
    }
    gv_detector_probe_now(gossip, holder);
    return true;
}

/* The shell has verified the peer's key. May that key use the name? Returns why not, or NULL. */
static const char *check_name(struct gv_gossip *gossip, struct gv_peer *holder,
                              const struct gv_member *member, const struct gv_addr *answered_at)
{
    if (!gv_member_auth_is_signed(gossip, member)) {
        gv_member_auth_reject(gossip, member->name);
        return "hello that its node did not sign";
    }
    if (holder == NULL) {
        return NULL;
    }
    if (gv_member_auth_has_same_key(gossip, holder, member)) {
        return is_holder_running(gossip, holder, member, answered_at) ? "name is in use" : NULL;
    }
    if (!gv_member_auth_may_take_over(gossip, holder, answered_at)) {
        gv_member_auth_reject_claim(gossip, holder, member);
        return "name belongs to another key";
    }
    gv_member_auth_take_over(gossip, holder);
    return NULL;
}

/* The member that sent the HELLO, with its record merged. NULL: no room for another one. */
static struct gv_peer *open_peer(struct gv_gossip *gossip, struct gv_peer *known,
                                 const struct gv_member *member)
{
    Mesh__Member record;
    Mesh__Address addr;
    struct gv_peer *peer = known;
    if (peer == NULL) {
        peer = gv_members_open(gossip, member->name);
        if (peer == NULL) {
            return NULL;
        }
        gv_members_write_status(gossip, peer, GV_MEMBER_LEFT); /* until its record is merged */
    }
    gv_codec_member_out(member, "", &addr, &record);
    gv_members_merge(gossip, &record);
    peer->manager.dialing = false;
    peer->member.last_contact_ms = gossip->now.now_ms;
    return peer->member.incarnation == 0 ? NULL : peer;
}

/* Tell a node whose name is another's where that one is. It will connect there, and stop when it
 * finds it running; else it would try this node again and again. */
static void send_holder(struct gv_gossip *gossip, uint64_t session_id, struct gv_peer *holder)
{
    struct gv_peer_session refused = {.id = session_id, .peer = holder};
    Mesh__Members members = MESH__MEMBERS__INIT;
    Mesh__Address addr;
    Mesh__Member record;
    Mesh__Member *records[] = {&record};
    gv_codec_member_out(&holder->member, "", &addr, &record);
    members.members = records;
    members.n_members = 1;
    gv_wire_send(gossip, &refused, &GV_MESSAGE(MEMBERS, members, &members));
}

void gv_gossip_opened(struct gv_gossip *gossip, uint64_t session_id, bool outgoing,
                      const struct gv_gossip_hello *hello, struct gv_now now)
{
    gv_wire_begin(gossip, now);
    if (outgoing) {
        bool is_dialed_known = hello->dialed.family != 0;
        on_attempt_ended(gossip, is_dialed_known ? &hello->dialed : &hello->gossip_addr, hello);
    }
    if (gossip->stopped) {
        gv_sessions_refuse(gossip, session_id, hello->node, "stopped");
        return;
    }
    if (strcmp(hello->node, gossip->self->member.name) == 0) {
        bool is_self = hello->boot_id == gossip->self->member.boot_id;
        gv_sessions_refuse(gossip, session_id, hello->node,
                           is_self ? "own address" : "two nodes of one name");
        if (!is_self) {
            gv_duplicates_meet(gossip, hello);
        }
        return;
    }
    if (!gv_members_is_incarnation_sane(gossip, hello->incarnation) || hello->incarnation == 0) {
        gossip->counters.malformed += 1;
        gv_sessions_refuse(gossip, session_id, hello->node, "incarnation far ahead of the clock");
        return;
    }
    struct gv_peer *peer = gv_members_find(gossip, hello->node);
    struct gv_member member;
    member_of(hello, &member);
    const char *refused = check_name(gossip, peer, &member, outgoing ? &hello->dialed : NULL);
    if (refused != NULL) {
        if (peer != NULL) {
            send_holder(gossip, session_id, peer);
        }
        gv_sessions_refuse(gossip, session_id, hello->node, refused);
        gv_peer_manager_tick(gossip);
        return;
    }
    uint64_t due_ms = gossip->peer_manager.dial_due_ms;
    peer = open_peer(gossip, peer, &member);
    if (peer == NULL) {
        gv_sessions_refuse(gossip, session_id, hello->node, "no room for another member");
        return;
    }
    struct gv_peer_session *session =
        gv_sessions_add(gossip, session_id, outgoing, peer, hello->boot_id);
    /* The record made an attempt at this peer due, which the session has made unnecessary. */
    gossip->peer_manager.dial_due_ms = due_ms;
    gv_peer_manager_reconsider(gossip, peer);
    if (session == NULL) {
        gv_sessions_refuse(gossip, session_id, hello->node, "out of memory");
        return;
    }
    session->features = hello->features & GV_FEATURES;
    peer->manager.reset_at_ms = 0;
    if (peer->member.status == GV_MEMBER_SUSPECT) {
        gv_suspicion_set_deadline(gossip, peer);
    }
    gossip->events->on_session_opened(gossip, session);
    resolve_crossing(gossip, session);
    gv_members_notify(gossip, peer);
}

void gv_gossip_closed(struct gv_gossip *gossip, uint64_t session_id, const struct gv_addr *addr,
                      bool reset, struct gv_now now)
{
    gv_wire_begin(gossip, now);
    gv_detector_watch_self(gossip);
    struct gv_peer_session *session = session_id == 0 ? NULL : gv_sessions_find(gossip, session_id);
    if (session == NULL) {
        if (addr != NULL) {
            on_attempt_ended(gossip, addr, NULL);
        }
        return;
    }
    struct gv_peer *peer = session->peer;
    bool is_present_boot = session->boot_id == peer->member.boot_id;
    gv_sessions_remove(gossip, session);
    if (!is_present_boot || peer->session != NULL || gossip->leaving || gossip->stopped) {
        return;
    }
    peer->manager.reset_at_ms = reset ? now.now_ms : peer->manager.reset_at_ms;
    if (peer->member.status == GV_MEMBER_SUSPECT) {
        gv_suspicion_set_deadline(gossip, peer);
    }
    bool is_suspicious = reset && gossip->detector_options.heeds_resets &&
                         now.now_ms >= gv_detector_muted_until_ms(gossip);
    if (is_suspicious && peer->member.status == GV_MEMBER_ALIVE) {
        gv_suspicion_reported(gossip, peer, gossip->self->member.name);
        gv_members_notify(gossip, peer);
    } else if (peer->member.status <= GV_MEMBER_SUSPECT) {
        gv_detector_probe_now(gossip, peer);
    }
    gv_peer_manager_tick(gossip);
}
