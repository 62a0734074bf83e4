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
#include "grapevine/base/assert.h"
#include "grapevine/base/mem.h"

#define DIAL_TIMEOUT_MS  10000 /* for an attempt that the shell never answers */
#define DIAL_PATIENCE_MS 300   /* the larger name waits so long for the smaller one */
#define CROSSING_MS      2000  /* two sessions that opened this close in time have crossed */
#define SEEDS_MAX        256
#define SEED_QUICK_TRIES 3

void gv_peer_manager_init(struct gv_gossip *gossip)
{
    gossip->peer_manager.dial_due_ms = gossip->now.now_ms;
    gossip->peer_manager.seeds_due_ms = GV_NEVER_MS;
}

void gv_peer_manager_deinit(struct gv_gossip *gossip)
{
    gv_mem_free(GV_MEM_GOSSIP, gossip->peer_manager.seeds);
}

/* ---- when to connect ---------------------------------------------------------------------------
 */

bool gv_peer_manager_wants(const struct gv_gossip *gossip, const struct gv_peer *peer)
{
    return peer != gossip->self && peer->member.gossip_addr.family != 0 && peer->session == NULL &&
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
        dialing ? peer->manager.dialed_at_ms + DIAL_TIMEOUT_MS : peer->manager.dial_at_ms;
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

static void dial(struct gv_gossip *gossip, const struct gv_addr *addr, const char *node)
{
    struct gv_effect effect = {.kind = GV_EFFECT_CONNECT, .addr = *addr, .reason = ""};
    (void)gv_slice_copy_text(gv_slice_text(node), effect.node, sizeof effect.node);
    gv_wire_effect(gossip, &effect);
}

/* Between 3/4 and 5/4 of the interval, so that the nodes of a cluster do not dial in step. */
static uint64_t next_attempt(struct gv_gossip *gossip)
{
    uint64_t span_ms = gossip->options.reconnect_ms;
    return gossip->now.now_ms + span_ms * 3 / 4 + gv_prng_below(&gossip->prng, span_ms / 2 + 1);
}

/* Nodes of a cluster often start together, so the first attempts at a seed follow quickly. */
static uint64_t next_seed_attempt(struct gv_gossip *gossip, struct gv_seed *seed)
{
    if (seed->tries == SEED_QUICK_TRIES) {
        return next_attempt(gossip);
    }
    uint64_t wait_ms = gossip->options.reconnect_ms >> (SEED_QUICK_TRIES - seed->tries);
    seed->tries += 1;
    return gossip->now.now_ms + wait_ms + gv_prng_below(&gossip->prng, wait_ms / 4 + 1);
}

/* Not when the node that answered there last, or a member with that address, is connected. */
static bool wants_seed(const struct gv_gossip *gossip, const struct gv_seed *seed)
{
    if (seed->is_self) {
        return false;
    }
    const struct gv_peer *answered = gv_members_find(gossip, seed->node);
    if (answered != NULL && answered->session != NULL) {
        return false;
    }
    for (uint32_t i = 0; i < gv_members_count(gossip); i++) {
        const struct gv_peer *peer = gv_members_at(gossip, i);
        if (peer == gossip->self || !gv_addr_equal(&peer->member.gossip_addr, &seed->addr)) {
            continue;
        }
        bool is_reachable = gv_neighbours_is_relaying(gossip) && gv_sessions_count(gossip) > 0 &&
                            peer->member.status <= GV_MEMBER_SUSPECT;
        if (peer->session != NULL || peer->manager.dialing || is_reachable) {
            return false;
        }
    }
    return true;
}

static void tick_seed(struct gv_gossip *gossip, struct gv_seed *seed)
{
    uint64_t now_ms = gossip->now.now_ms;
    if (seed->dialing && now_ms - seed->dialed_at_ms >= DIAL_TIMEOUT_MS) {
        seed->dialing = false;
        seed->was_tried = true;
    }
    if (!seed->dialing && now_ms >= seed->dial_at_ms) {
        seed->dial_at_ms = next_seed_attempt(gossip, seed);
        if (wants_seed(gossip, seed)) {
            seed->dialing = true;
            seed->dialed_at_ms = now_ms;
            dial(gossip, &seed->addr, "");
        }
    }
}

static void reconsider_seed(struct gv_gossip *gossip, const struct gv_seed *seed)
{
    uint64_t due_ms = seed->dialing ? seed->dialed_at_ms + DIAL_TIMEOUT_MS : seed->dial_at_ms;
    if (due_ms < gossip->peer_manager.seeds_due_ms && !seed->is_self) {
        gossip->peer_manager.seeds_due_ms = due_ms;
    }
}

static void tick_peer(struct gv_gossip *gossip, struct gv_peer *peer)
{
    struct gv_peer_manager_peer *state = &peer->manager;
    uint64_t now_ms = gossip->now.now_ms;
    if (state->dialing && now_ms - state->dialed_at_ms >= DIAL_TIMEOUT_MS) {
        state->dialing = false;
        state->failed_at_ms = now_ms;
    }
    if (!state->dialing && now_ms >= state->dial_at_ms && gv_peer_manager_wants(gossip, peer)) {
        state->dialing = true;
        state->dialed_at_ms = now_ms;
        state->is_dialed_once = false;
        state->dial_at_ms = next_attempt(gossip);
        dial(gossip, &peer->member.gossip_addr, peer->member.name);
    }
}

static void tick_peers(struct gv_gossip *gossip)
{
    gossip->peer_manager.dial_due_ms = GV_NEVER_MS;
    for (uint32_t i = 0; i < gv_members_count(gossip); i++) {
        tick_peer(gossip, gv_members_at(gossip, i));
        gv_peer_manager_reconsider(gossip, gv_members_at(gossip, i));
    }
}

static void tick_seeds(struct gv_gossip *gossip)
{
    gossip->peer_manager.seeds_due_ms = GV_NEVER_MS;
    for (uint32_t i = 0; i < gossip->peer_manager.seed_count; i++) {
        tick_seed(gossip, &gossip->peer_manager.seeds[i]);
        reconsider_seed(gossip, &gossip->peer_manager.seeds[i]);
    }
}

void gv_peer_manager_tick(struct gv_gossip *gossip)
{
    if (gossip->leaving || gossip->stopped) {
        return;
    }
    if (gossip->now.now_ms >= gossip->peer_manager.dial_due_ms) {
        tick_peers(gossip);
    }
    if (gossip->now.now_ms >= gossip->peer_manager.seeds_due_ms) {
        tick_seeds(gossip);
    }
}

uint64_t gv_peer_manager_wake_at(const struct gv_gossip *gossip)
{
    uint64_t dial_ms = gossip->peer_manager.dial_due_ms;
    uint64_t seeds_ms = gossip->peer_manager.seeds_due_ms;
    return dial_ms < seeds_ms ? dial_ms : seeds_ms;
}

/* An attempt to reach `addr` has ended. `node`: who answered; "" nobody. */
static void on_attempt_ended(struct gv_gossip *gossip, const struct gv_addr *addr, const char *node)
{
    struct gv_peer_manager *manager = &gossip->peer_manager;
    for (uint32_t i = 0; i < manager->seed_count; i++) {
        struct gv_seed *seed = &manager->seeds[i];
        if (gv_addr_equal(&seed->addr, addr)) {
            seed->dialing = false;
            seed->was_tried = true;
            (void)gv_slice_copy_text(gv_slice_text(node), seed->node, sizeof seed->node);
            reconsider_seed(gossip, seed);
        }
    }
    for (uint32_t i = 0; i < gv_members_count(gossip); i++) {
        struct gv_peer *peer = gv_members_at(gossip, i);
        if (peer->manager.dialing && gv_addr_equal(&peer->member.gossip_addr, addr)) {
            peer->manager.dialing = false;
            if (node[0] == '\0') {
                peer->manager.failed_at_ms = gossip->now.now_ms;
            }
            gv_peer_manager_reconsider(gossip, peer);
            if (peer->member.status == GV_MEMBER_SUSPECT) {
                gv_suspicion_set_deadline(gossip, peer);
            }
        }
    }
    if (manager->duplicate.dialing && gv_addr_equal(&manager->duplicate.addr, addr)) {
        manager->duplicate.dialing = false;
        if (strcmp(node, gossip->self->member.name) != 0 &&
            manager->duplicate_incarnation >= gossip->self->member.incarnation) {
            /* Nobody there uses our name: the record was of an earlier start of this node. */
            gv_members_refute(gossip, manager->duplicate_incarnation);
        }
    }
}

/* ---- seeds -------------------------------------------------------------------------------------
 */

void gv_gossip_seeds(struct gv_gossip *gossip, const struct gv_addr *addrs, size_t count,
                     struct gv_now now)
{
    struct gv_peer_manager *manager = &gossip->peer_manager;
    gv_wire_begin(gossip, now);
    if (count > SEEDS_MAX) {
        count = SEEDS_MAX;
    }
    struct gv_seed *seeds = gv_mem_new(GV_MEM_GOSSIP, (count + 1) * sizeof *seeds);
    if (seeds == NULL) {
        return;
    }
    for (size_t i = 0; i < count; i++) {
        seeds[i] = (struct gv_seed){.addr = addrs[i], .dial_at_ms = now.now_ms};
        if (gv_addr_equal(&addrs[i], &gossip->self->member.gossip_addr)) {
            seeds[i].is_self = true;
        }
        for (uint32_t old = 0; old < manager->seed_count; old++) {
            if (gv_addr_equal(&manager->seeds[old].addr, &addrs[i])) {
                seeds[i] = manager->seeds[old];
            }
        }
    }
    gv_mem_free(GV_MEM_GOSSIP, manager->seeds);
    manager->seeds = seeds;
    manager->seed_count = (uint32_t)count;
    manager->has_seed_list = true;
    manager->seeds_due_ms = now.now_ms;
    gv_peer_manager_tick(gossip);
}

bool gv_peer_manager_has_no_seeds(const struct gv_gossip *gossip)
{
    const struct gv_peer_manager *manager = &gossip->peer_manager;
    if (gossip->options.expects_seeds && !manager->has_seed_list) {
        return false;
    }
    for (uint32_t i = 0; i < manager->seed_count; i++) {
        if (!manager->seeds[i].is_self) {
            return false;
        }
    }
    return true;
}

bool gv_gossip_is_alone(const struct gv_gossip *gossip)
{
    return gv_members_count(gossip) == 1 && !gv_peer_manager_has_no_seeds(gossip);
}

bool gv_peer_manager_has_tried_seeds(const struct gv_gossip *gossip)
{
    for (uint32_t i = 0; i < gossip->peer_manager.seed_count; i++) {
        const struct gv_seed *seed = &gossip->peer_manager.seeds[i];
        if (!seed->is_self && !seed->was_tried) {
            return false;
        }
    }
    return true;
}

/* ---- two nodes with one name -------------------------------------------------------------------
 */

void gv_peer_manager_check_duplicate(struct gv_gossip *gossip, const struct gv_member *duplicate)
{
    struct gv_seed *present = &gossip->peer_manager.duplicate;
    if (present->dialing && gossip->now.now_ms - present->dialed_at_ms < DIAL_TIMEOUT_MS) {
        return;
    }
    *present = (struct gv_seed){
        .addr = duplicate->gossip_addr, .dialing = true, .dialed_at_ms = gossip->now.now_ms};
    gossip->peer_manager.duplicate_incarnation = duplicate->incarnation;
    dial(gossip, &duplicate->gossip_addr, duplicate->name);
}

/*
 * Must this node stop, because another one has its name? With one key (a restart, or a copied state
 * directory) the older start stops. With two keys nobody can stop a node that already has the state
 * of the mesh, and a newcomer gives way to a node that was there before.
 */
static bool must_stop(const struct gv_gossip *gossip, const struct gv_gossip_hello *hello)
{
    const struct gv_member *self = &gossip->self->member;
    bool is_peer_younger = hello->incarnation != self->incarnation
                               ? hello->incarnation > self->incarnation
                               : hello->boot_id > self->boot_id;
    if (memcmp(hello->identity, self->identity, sizeof self->identity) == 0) {
        return is_peer_younger;
    }
    return !gossip->synced && !is_peer_younger;
}

/* A node with our own name answered: this very node, or a duplicate. */
static void on_own_name(struct gv_gossip *gossip, uint64_t session, bool outgoing,
                        const struct gv_gossip_hello *hello)
{
    const struct gv_member *self = &gossip->self->member;
    if (hello->boot_id == self->boot_id) {
        for (uint32_t i = 0; outgoing && i < gossip->peer_manager.seed_count; i++) {
            struct gv_seed *seed = &gossip->peer_manager.seeds[i];
            if (gv_addr_equal(&seed->addr, &hello->dialed)) {
                seed->is_self = true;
            }
        }
        gv_sessions_refuse(gossip, session, hello->node, "own address");
        return;
    }
    gv_sessions_refuse(gossip, session, hello->node, "two nodes of one name");
    if (must_stop(gossip, hello)) {
        struct gv_effect effect = {
            .kind = GV_EFFECT_CONFLICT, .addr = hello->gossip_addr, .reason = "node.conflict"};
        memcpy(effect.node, self->name, sizeof effect.node);
        gv_wire_effect(gossip, &effect);
        gossip->stopped = true;
    }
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

/* The shell has verified the peer's key. May that key use the name? Returns why not, or NULL. */
static const char *check_name(struct gv_gossip *gossip, struct gv_peer *holder,
                              const struct gv_member *member, const struct gv_addr *answered_at)
{
    if (!gv_member_auth_is_signed(gossip, member)) {
        gv_member_auth_reject(gossip, member->name, NULL);
        return "hello that its node did not sign";
    }
    if (holder == NULL || gv_member_auth_has_same_key(gossip, holder, member)) {
        return NULL;
    }
    if (!gv_member_auth_may_take_over(gossip, holder, answered_at)) {
        gv_member_auth_reject(gossip, member->name, holder);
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
        on_attempt_ended(gossip, is_dialed_known ? &hello->dialed : &hello->gossip_addr,
                         hello->node);
    }
    if (gossip->stopped) {
        gv_sessions_refuse(gossip, session_id, hello->node, "stopped");
        return;
    }
    if (strcmp(hello->node, gossip->self->member.name) == 0) {
        on_own_name(gossip, session_id, outgoing, hello);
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
    session->features = hello->features & GV_FEATURES & ~gossip->options.features_off;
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
            on_attempt_ended(gossip, addr, "");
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
