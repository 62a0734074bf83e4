/*
 * members.c - see members.h.
 */
#include "gossip/gossip_internal.h"
#include "gossip/membership/member.h"
#include "grapevine/base/array.h"
#include "grapevine/base/assert.h"
#include "grapevine/base/mem.h"

/* ---- the table ---------------------------------------------------------------------------------
 */

void gv_members_init(struct gv_gossip *gossip)
{
    uint32_t member_max = gossip->options.member_max;
    gv_map_init(&gossip->members.by_name, GV_MEM_GOSSIP, member_max, NULL);
    gv_map_init(&gossip->members.by_boot, GV_MEM_GOSSIP, member_max, NULL);
}

void gv_members_deinit(struct gv_gossip *gossip)
{
    struct gv_members *members = &gossip->members;
    for (uint32_t i = 0; i < members->count; i++) {
        gossip->events->on_removed(gossip, members->list[i]);
        gv_mem_free(GV_MEM_GOSSIP, members->list[i]);
    }
    gv_mem_free(GV_MEM_GOSSIP, members->list);
    gv_map_deinit(&members->by_boot);
    gv_map_deinit(&members->by_name);
}

static int compare_name(const void *item, const void *name)
{
    return strcmp((*(const struct gv_peer *const *)item)->member.name, name);
}

uint32_t gv_members_index_of(const struct gv_gossip *gossip, const char *name)
{
    bool found;
    const struct gv_members *members = &gossip->members;
    return gv_array_search(members->list, members->count, sizeof(void *), compare_name, name,
                           &found);
}

struct gv_peer *gv_members_find_boot(const struct gv_gossip *gossip, uint64_t boot_id)
{
    return gv_map_find(&gossip->members.by_boot, gv_slice_of(&boot_id, sizeof boot_id));
}

/* The table is full: remove the member that has been gone longest, but not the one that sent the
 * present message. false: nobody is gone. */
static bool make_room(struct gv_gossip *gossip)
{
    struct gv_peer *oldest = NULL;
    for (uint32_t i = 0; i < gossip->members.count; i++) {
        struct gv_peer *peer = gossip->members.list[i];
        bool is_removable = peer->member.status >= GV_MEMBER_DEAD && peer != gossip->self &&
                            peer->member.last_contact_ms != gossip->now.now_ms &&
                            !gv_sessions_any_with(gossip, peer);
        if (is_removable && (oldest == NULL || peer->status_at_ms < oldest->status_at_ms)) {
            oldest = peer;
        }
    }
    if (oldest != NULL) {
        gv_members_remove(gossip, oldest);
    }
    return oldest != NULL;
}

/* `by` is 1, or UINT32_MAX to subtract one. */
static void count(struct gv_member_counts *counts, enum gv_member_status status, uint32_t by)
{
    counts->active += status <= GV_MEMBER_SUSPECT ? by : 0;
    counts->suspect += status == GV_MEMBER_SUSPECT ? by : 0;
    counts->gone += status == GV_MEMBER_DEAD || status == GV_MEMBER_LEFT ? by : 0;
}

struct gv_member_counts gv_members_counts(const struct gv_gossip *gossip)
{
    return gossip->members.counts;
}

uint32_t gv_gossip_active(const struct gv_gossip *gossip)
{
    return gossip->members.counts.active;
}

static bool grow(struct gv_members *members)
{
    uint32_t room = members->room == 0 ? 16 : members->room * 2;
    struct gv_peer **grown = gv_mem_resize(GV_MEM_GOSSIP, members->list, room * sizeof *grown);
    if (grown == NULL) {
        return false;
    }
    members->list = grown;
    members->room = room;
    return true;
}

/* A member of that name that is in by_name, but not in the list yet. NULL: out of memory. */
static struct gv_peer *make_peer(struct gv_gossip *gossip, const char *name)
{
    static const uint64_t secret[2] = {0x72696e67, 0x73};
    struct gv_peer *peer = gv_mem_new(GV_MEM_GOSSIP, sizeof *peer);
    if (peer == NULL) {
        return NULL;
    }
    (void)gv_slice_copy_text(gv_slice_text(name), peer->member.name, sizeof peer->member.name);
    if (gv_map_put(&gossip->members.by_name, gv_slice_text(name), peer) != GV_OK) {
        gv_mem_free(GV_MEM_GOSSIP, peer);
        return NULL;
    }
    peer->hash = gv_siphash(secret, gv_slice_text(peer->member.name));
    return peer;
}

struct gv_peer *gv_members_open(struct gv_gossip *gossip, const char *name)
{
    struct gv_members *members = &gossip->members;
    struct gv_peer *peer = gv_members_find(gossip, name);
    if (peer != NULL) {
        return peer;
    }
    if ((members->count >= gossip->options.member_max && !make_room(gossip)) ||
        (members->count == members->room && !grow(members))) {
        return NULL;
    }
    peer = make_peer(gossip, name);
    if (peer == NULL) {
        return NULL;
    }
    uint32_t at = gv_members_index_of(gossip, name);
    gv_array_insert(members->list, &members->count, sizeof(void *), at, &peer);
    count(&members->counts, peer->member.status, 1);
    gv_detector_reshuffle(gossip);
    gv_members_invalidate(gossip);
    return peer;
}

void gv_members_remove(struct gv_gossip *gossip, struct gv_peer *peer)
{
    struct gv_members *members = &gossip->members;
    uint32_t at = gv_members_index_of(gossip, peer->member.name);
    GV_ASSERT(at < members->count && members->list[at] == peer && peer != gossip->self);
    gv_detector_forget(gossip, peer);
    gv_array_remove(members->list, &members->count, sizeof(void *), at);
    count(&members->counts, peer->member.status, UINT32_MAX);
    gv_detector_reshuffle(gossip);
    gv_members_set_boot(gossip, peer, 0);
    (void)gv_map_take(&members->by_name, gv_slice_text(peer->member.name));
    gv_dissemination_forget(gossip, peer);
    gv_members_invalidate(gossip);
    gossip->events->on_removed(gossip, peer);
    gv_mem_free(GV_MEM_GOSSIP, peer);
}

void gv_members_sweep(struct gv_gossip *gossip)
{
    uint64_t now_ms = gossip->now.now_ms;
    uint64_t forget_ms = (uint64_t)gossip->options.forget_after_s * 1000;
    for (uint32_t i = gossip->members.count; i-- > 0;) {
        struct gv_peer *peer = gossip->members.list[i];
        if (peer->member.status >= GV_MEMBER_DEAD && peer != gossip->self &&
            now_ms - peer->status_at_ms > forget_ms && !gv_sessions_any_with(gossip, peer)) {
            gv_members_remove(gossip, peer);
        }
    }
}

/* ---- changes of one member ---------------------------------------------------------------------
 */

void gv_members_encode(const struct gv_peer *peer, Mesh__Address *addr, Mesh__Member *record)
{
    gv_codec_member_out(&peer->member, gv_suspicion_accuser(peer), addr, record);
}

bool gv_members_is_incarnation_sane(const struct gv_gossip *gossip, uint64_t incarnation)
{
    return incarnation <= gossip->now.wall_ms + GV_INCARNATION_AHEAD_MAX_MS;
}

void gv_members_invalidate(struct gv_gossip *gossip)
{
    gv_dissemination_invalidate(gossip);
    gossip->events->on_members_changed(gossip);
}

static void index_boot(struct gv_gossip *gossip, struct gv_peer *peer)
{
    uint64_t boot_id = peer->member.boot_id;
    struct gv_slice key = gv_slice_of(&boot_id, sizeof boot_id);
    if (gv_map_find(&gossip->members.by_boot, key) != NULL) {
        gossip->members.has_shared_boots = true;
        gossip->counters.forged += 1;
        gv_wire_log(gossip, GV_LOG_WARN, "mesh.forged", peer->member.name);
    } else if (gv_map_put(&gossip->members.by_boot, key, peer) != GV_OK) {
        gossip->counters.queue_overflows += 1; /* announcements of its log are not understood */
    }
}

void gv_members_set_boot(struct gv_gossip *gossip, struct gv_peer *peer, uint64_t boot_id)
{
    struct gv_members *members = &gossip->members;
    uint64_t old_boot_id = peer->member.boot_id;
    struct gv_slice old_key = gv_slice_of(&old_boot_id, sizeof old_boot_id);
    if (old_boot_id == boot_id) {
        return;
    }
    bool was_indexed = gv_map_find(&members->by_boot, old_key) == peer;
    if (was_indexed) {
        (void)gv_map_take(&members->by_boot, old_key);
    }
    peer->member.boot_id = boot_id;
    if (boot_id != 0) {
        index_boot(gossip, peer);
    }
    /* Another member may have claimed the old boot id: it is found under it from now on. */
    for (uint32_t i = 0; was_indexed && members->has_shared_boots && i < members->count; i++) {
        if (members->list[i]->member.boot_id == old_boot_id) {
            index_boot(gossip, members->list[i]);
            return;
        }
    }
}

void gv_members_notify(struct gv_gossip *gossip, struct gv_peer *peer)
{
    const struct gv_origin *origin =
        gv_vector_find(&gossip->vector, peer->member.name, peer->member.boot_id);
    peer->member.connected = peer != gossip->self && peer->session != NULL;
    peer->member.applied = origin == NULL ? 0 : origin->applied;
    if (gossip->store.member_changed != NULL) {
        gossip->store.member_changed(gossip->store.owner, &peer->member);
    }
}

static void log_status(struct gv_gossip *gossip, const struct gv_peer *peer)
{
    static const char *const events[] = {"member.alive", "member.suspect", "member.dead",
                                         "member.left"};
    static const enum gv_log_level levels[] = {GV_LOG_INFO, GV_LOG_WARN, GV_LOG_WARN, GV_LOG_INFO};
    static_assert(sizeof events / sizeof events[0] == GV_MEMBER_STATUS_COUNT &&
                      sizeof levels / sizeof levels[0] == GV_MEMBER_STATUS_COUNT,
                  "one per status");
    /* Event member.alive (info): A node has joined the cluster, or responds again.
     * Event member.suspect (warn): A node does not respond to probes. It is declared dead unless it
     * responds soon.
     * Event member.dead (warn): A node is declared dead: it has crashed, or cannot be reached.
     * Event member.left (info): A node has left the cluster gracefully. */
    gv_wire_log(gossip, levels[peer->member.status], events[peer->member.status],
                peer->member.name);
}

void gv_members_write_status(struct gv_gossip *gossip, struct gv_peer *peer,
                             enum gv_member_status status)
{
    count(&gossip->members.counts, peer->member.status, UINT32_MAX);
    count(&gossip->members.counts, status, 1);
    peer->member.status = status;
}

void gv_members_set_status(struct gv_gossip *gossip, struct gv_peer *peer,
                           enum gv_member_status status)
{
    if (peer->member.status == status) {
        return;
    }
    if (status == GV_MEMBER_DEAD && peer->member.status <= GV_MEMBER_SUSPECT) {
        gossip->counters.deaths += 1;
    }
    gv_members_write_status(gossip, peer, status);
    gv_members_invalidate(gossip);
    peer->status_at_ms = gossip->now.now_ms;
    log_status(gossip, peer);
    if (status == GV_MEMBER_DEAD || status == GV_MEMBER_LEFT) {
        gossip->events->on_gone(gossip, peer);
    }
    if (status == GV_MEMBER_DEAD) {
        gv_sessions_close_all_with(gossip, peer, "member dead");
        gv_peer_manager_plan(gossip, peer, gossip->now.now_ms + gossip->options.reconnect_ms);
    }
    if (status == GV_MEMBER_ALIVE) {
        gv_suspicion_clear(peer);
        gossip->events->on_alive(gossip, peer);
    }
}

/* The time until the sweep begins anew, so that the tombstone outlasts the plain record on nodes
 * that have not heard of it. */
static void make_tombstone(struct gv_gossip *gossip, struct gv_peer *peer)
{
    peer->member.is_forgotten = true;
    peer->status_at_ms = gossip->now.now_ms;
    /* Event: A node that was dead or had left is forgotten, as by `vinectl nodes forget`. */
    gv_wire_log(gossip, GV_LOG_INFO, "member.forgotten", peer->member.name);
}

enum gv_err gv_members_forget(struct gv_gossip *gossip, const char *name)
{
    struct gv_peer *peer = gv_members_find(gossip, name);
    if (peer == NULL || peer->member.is_forgotten) {
        return GV_ENOTFOUND;
    }
    if (peer->member.status < GV_MEMBER_DEAD || peer == gossip->self) {
        return GV_EREFUSED;
    }
    make_tombstone(gossip, peer);
    gv_dissemination_send(gossip, peer);
    gv_members_notify(gossip, peer);
    return GV_OK;
}

/* ---- records from other nodes ------------------------------------------------------------------
 */

void gv_members_refute(struct gv_gossip *gossip, uint64_t above)
{
    struct gv_member *self = &gossip->self->member;
    self->incarnation = (above > self->incarnation ? above : self->incarnation) + 1;
    gv_members_invalidate(gossip);
    gv_member_auth_sign_self(gossip);
    gossip->events->on_refuted(gossip);
    gv_dissemination_send(gossip, gossip->self);
}

void gv_members_redate_self(struct gv_gossip *gossip)
{
    /* While it has sessions, others have accepted the incarnation, and it is the clock that has
     * gone wrong. */
    if (gv_sessions_count(gossip) == 0 && !gossip->leaving &&
        !gv_members_is_incarnation_sane(gossip, gossip->self->member.incarnation)) {
        gossip->options.incarnation = gossip->now.wall_ms;
        gossip->self->member.incarnation = gossip->now.wall_ms;
        gv_members_refute(gossip, 0);
    }
}

/* A record of this node: refute it, or find out which other node uses our name. */
static void merge_self(struct gv_gossip *gossip, const struct gv_member *record)
{
    const struct gv_member *self = &gossip->self->member;
    bool is_other_start = record->boot_id != self->boot_id;
    bool is_running = record->status <= GV_MEMBER_SUSPECT && record->gossip_addr.family != 0;
    bool is_older = record->incarnation < self->incarnation;
    if (is_other_start && record->status != GV_MEMBER_LEFT) {
        gossip->events->on_name_held(gossip);
    }
    /* An older record matters too, if it may be of the node that this one must give way to. */
    bool may_own_name =
        is_other_start && is_running &&
        (!gossip->synced || memcmp(record->identity, self->identity, sizeof self->identity) == 0);
    if (gossip->leaving || (is_older && !may_own_name)) {
        return;
    }
    if (!is_other_start) {
        if (record->status != GV_MEMBER_ALIVE || record->incarnation > self->incarnation) {
            gossip->counters.refutations += 1;
            if (record->status == GV_MEMBER_SUSPECT) {
                gv_detector_on_refutation(gossip);
            }
            gv_members_refute(gossip, record->incarnation);
        }
        return;
    }
    if (!gv_member_auth_is_signed(gossip, record)) {
        gv_member_auth_reject(gossip, record->name);
        return;
    }
    if (is_running && (is_older || !gv_addr_equal(&record->gossip_addr, &self->gossip_addr))) {
        gv_duplicates_check(gossip, record);
    } else {
        gv_members_refute(gossip, record->incarnation); /* of an earlier start of this node */
    }
}

/* Take over everything but the status. */
static void copy_record(struct gv_gossip *gossip, struct gv_peer *peer,
                        const struct gv_member *record)
{
    struct gv_member *member = &peer->member;
    bool has_restarted = member->boot_id != record->boot_id;
    gv_members_invalidate(gossip);
    if (has_restarted) {
        gossip->events->on_gone(gossip, peer);
        member->rtt_us = 0;
    }
    gv_members_set_boot(gossip, peer, record->boot_id);
    gv_sessions_choose(gossip, peer);
    if (has_restarted && peer->session != NULL) {
        gossip->events->on_restarted(gossip, peer);
    }
    member->incarnation = record->incarnation;
    member->gossip_addr = record->gossip_addr;
    memcpy(member->http_url, record->http_url, sizeof member->http_url);
    memcpy(member->version, record->version, sizeof member->version);
    member->ready = record->ready;
    member->is_forgotten = false;
    memcpy(member->identity, record->identity, sizeof member->identity);
    memcpy(member->signature, record->signature, sizeof member->signature);
    if (record->status <= GV_MEMBER_SUSPECT) {
        gv_peer_manager_trust_address(peer);
    }
    if (has_restarted) {
        gv_peer_manager_plan(gossip, peer, gossip->now.now_ms);
    } else {
        gv_peer_manager_reconsider(gossip, peer);
    }
}

/*
 * Another node declares the member dead. While our own session with it is open and its deadline
 * here is still to come, that is no more than a suspicion.
 */
static bool is_death_doubtful(const struct gv_gossip *gossip, const struct gv_peer *peer,
                              enum gv_member_status old_status, bool is_same_boot)
{
    bool has_time = old_status == GV_MEMBER_ALIVE ||
                    (old_status == GV_MEMBER_SUSPECT && gv_suspicion_is_pending(gossip, peer));
    return gossip->detector_options.checks_deaths && is_same_boot && has_time &&
           peer->session != NULL;
}

/* The record replaces what is known of the member. */
static void adopt_record(struct gv_gossip *gossip, struct gv_peer *peer,
                         const struct gv_member *record, const char *accuser)
{
    bool is_new = peer->member.incarnation == 0;
    bool is_same_boot = !is_new && peer->member.boot_id == record->boot_id;
    enum gv_member_status old_status = is_new ? GV_MEMBER_LEFT : peer->member.status;
    copy_record(gossip, peer, record);
    gv_dissemination_forward(gossip, peer);
    switch (record->status) {
    case GV_MEMBER_ALIVE:
        gv_members_write_status(gossip, peer, old_status);
        gv_members_set_status(gossip, peer, GV_MEMBER_ALIVE);
        if (old_status != GV_MEMBER_SUSPECT) {
            gv_peer_manager_plan(gossip, peer, gossip->now.now_ms);
        }
        break;
    case GV_MEMBER_SUSPECT:
        /* A suspicion of an older incarnation ends with it. */
        gv_members_write_status(gossip, peer, GV_MEMBER_ALIVE);
        gv_suspicion_reported(gossip, peer, accuser);
        break;
    case GV_MEMBER_DEAD:
        if (is_death_doubtful(gossip, peer, old_status, is_same_boot)) {
            gv_suspicion_reported(gossip, peer, accuser);
        } else {
            gv_members_set_status(gossip, peer, GV_MEMBER_DEAD);
        }
        break;
    case GV_MEMBER_LEFT:
        gv_members_set_status(gossip, peer, GV_MEMBER_LEFT);
        break;
    case GV_MEMBER_STATUS_COUNT:
        break;
    }
    if (record->is_forgotten && peer->member.status >= GV_MEMBER_DEAD) {
        make_tombstone(gossip, peer);
    }
    gossip->events->on_adopted(gossip, peer);
    gv_members_notify(gossip, peer);
}

/*
 * Does the record only say that the very incarnation that is known is suspect or dead? Such a
 * record needs no signature, and nothing but its status is used.
 */
static bool is_accusation(const struct gv_member *known, struct gv_member *record)
{
    bool is_same = known->boot_id == record->boot_id && known->incarnation == record->incarnation &&
                   known->status != GV_MEMBER_LEFT;
    if (!is_same || (record->status != GV_MEMBER_SUSPECT && record->status != GV_MEMBER_DEAD)) {
        return false;
    }
    enum gv_member_status status = record->status;
    bool is_forgotten = record->is_forgotten;
    *record = *known;
    record->status = status;
    record->is_forgotten = is_forgotten;
    return true;
}

/* May the record replace what is known of `peer`? If a new key may have the name, it gets it here.
 */
static bool check_record(struct gv_gossip *gossip, struct gv_peer *peer, struct gv_member *record)
{
    if (is_accusation(&peer->member, record)) {
        return true;
    }
    bool has_same_key = gv_member_auth_has_same_key(gossip, peer, record);
    if (!gv_member_auth_is_signed(gossip, record)) {
        gv_member_auth_reject(gossip, record->name);
        return false;
    }
    if (!has_same_key && !gv_member_auth_may_take_over(gossip, peer, NULL)) {
        gv_member_auth_reject_claim(gossip, peer, record);
        return false;
    }
    if (!has_same_key) {
        gv_member_auth_take_over(gossip, peer);
    }
    return true;
}

/* A member that is gone may return with a lower incarnation: if its clock was far ahead, or if it
 * has lost its key and its last incarnation with its disk. */
static bool begins_anew(const struct gv_gossip *gossip, const struct gv_peer *peer,
                        const struct gv_member *record)
{
    if (peer->member.status < GV_MEMBER_DEAD) {
        return false;
    }
    return !gv_members_is_incarnation_sane(gossip, peer->member.incarnation) ||
           (record->status == GV_MEMBER_ALIVE &&
            !gv_member_auth_has_same_key(gossip, peer, record) &&
            gv_member_auth_may_take_over(gossip, peer, NULL));
}

/* A member that is unknown here. */
static void merge_new(struct gv_gossip *gossip, const struct gv_member *record, const char *accuser)
{
    if (!gv_member_auth_is_signed(gossip, record)) {
        gv_member_auth_reject(gossip, record->name);
        return;
    }
    struct gv_peer *peer = gv_members_open(gossip, record->name);
    if (peer == NULL) {
        gossip->counters.records_refused += 1;
        return;
    }
    gv_members_write_status(gossip, peer, GV_MEMBER_STATUS_COUNT); /* so that any is a change */
    adopt_record(gossip, peer, record, accuser);
}

void gv_members_merge(struct gv_gossip *gossip, const Mesh__Member *message)
{
    struct gv_member record;
    gv_codec_member_in(message, &record);
    if (!gv_members_is_incarnation_sane(gossip, record.incarnation) || record.incarnation == 0) {
        gossip->counters.malformed += 1;
        return;
    }
    if (strcmp(record.name, gossip->self->member.name) == 0) {
        merge_self(gossip, &record);
        return;
    }
    /* A node of 0.7.0 admits older ones, and tells of them. */
    if (gv_member_is_too_old(&record)) {
        if (gossip->store.member_refused != NULL) {
            gossip->store.member_refused(gossip->store.owner, &record);
        }
        return;
    }
    struct gv_peer *peer = gv_members_find(gossip, record.name);
    if (peer == NULL) {
        merge_new(gossip, &record, message->accuser);
    } else if (gv_member_supersedes(&record, &peer->member) || begins_anew(gossip, peer, &record)) {
        if (check_record(gossip, peer, &record)) {
            adopt_record(gossip, peer, &record, message->accuser);
        }
    } else if (record.status == GV_MEMBER_SUSPECT && peer->member.status == GV_MEMBER_SUSPECT &&
               record.incarnation == peer->member.incarnation) {
        gv_suspicion_reported(gossip, peer, message->accuser); /* one more accuser */
    }
}
