/*
 * detector.c - see detector.h.
 *
 * Das, Gupta, Motivala: SWIM (2002); Dadgar, Phillips, Currey: Lifeguard (2018).
 *
 * In every interval each node probes its successor in the order of names, so every member is probed
 * within one interval. Besides, it probes a random member every few intervals, in case a node and
 * its predecessor died together.
 *
 * Every packet has the sender's own record and the sender's opinion of the receiver. So a node that
 * is wrongly suspected learns it, and refutes it, within one round trip. A node that notices that
 * it is slow itself suspects nobody for a second.
 */
#include "gossip/gossip_internal.h"
#include "grapevine/base/mem.h"

#define HELPERS_MAX       8
#define MUTE_MS           1000 /* after a lag or a jump of the clock */
#define LAG_MS            100  /* a tick this late is a lag */
#define URGENT_SPACING_MS 100

const struct gv_gossip_detector gv_gossip_detector_default = {.probe_interval_ms = 160,
                                                              .probe_timeout_ms = 50,
                                                              .suspicion_ms = 750,
                                                              .silence_ms = 2130,
                                                              .grows_from = 16,
                                                              .helpers = 3,
                                                              .random_every = 6,
                                                              .confirmations = 2,
                                                              .patience = 2,
                                                              .health_max = 7,
                                                              .asks_successor = true,
                                                              .asks_by_session = true,
                                                              .heeds_resets = true,
                                                              .counts_silence = true,
                                                              .tells_opinion = true,
                                                              .mutes = true,
                                                              .confirms_mass_failures = true,
                                                              .checks_deaths = true};

void gv_detector_init(struct gv_gossip *gossip)
{
    gossip->detector.round_at_ms = gossip->now.now_ms;
    gossip->detector.due_ms = GV_NEVER_MS;
}

void gv_detector_deinit(struct gv_gossip *gossip)
{
    gv_mem_free(GV_MEM_GOSSIP, gossip->detector.order);
}

uint32_t gv_detector_health_score(const struct gv_gossip *gossip)
{
    return gossip->detector.health_score;
}

static void raise_health_score(struct gv_gossip *gossip)
{
    if (gossip->detector.health_score < gossip->detector_options.health_max) {
        gossip->detector.health_score += 1;
    }
}

void gv_detector_on_refutation(struct gv_gossip *gossip)
{
    raise_health_score(gossip);
}

uint64_t gv_detector_muted_until_ms(const struct gv_gossip *gossip)
{
    return gossip->detector.muted_until_ms;
}

uint64_t gv_detector_last_urgent_ms(const struct gv_peer *peer)
{
    return peer->detector.urgent_at_ms;
}

void gv_detector_reshuffle(struct gv_gossip *gossip)
{
    gossip->detector.order_count = 0;
}

void gv_detector_forget(struct gv_gossip *gossip, const struct gv_peer *peer)
{
    for (uint32_t i = 0; i < GV_PROBES_MAX; i++) {
        if (gossip->detector.probes[i].peer == peer) {
            gossip->detector.probes[i].peer = NULL;
        }
    }
}

/* ---- packets out -------------------------------------------------------------------------------
 */

/* Add our record, our opinion of the receiver and piggybacked records, and send the packet: as a
 * datagram, or over a session if `over` is not NULL. */
static void send_packet(struct gv_gossip *gossip, struct gv_peer *to, Mesh__Packet *packet,
                        struct gv_peer_session *over)
{
    struct gv_piggyback piggyback;
    Mesh__Member self;
    Mesh__Address addr;
    if (gossip->stopped) {
        return;
    }
    gv_members_encode(gossip->self, &addr, &self);
    packet->self = &self;
    if (gossip->detector_options.tells_opinion) {
        packet->opinion = (Mesh__Status)to->member.status;
        packet->opinion_incarnation = to->member.incarnation;
    }
    if (over != NULL) {
        gv_wire_send(gossip, over, &GV_MESSAGE(PACKET, packet, packet));
    } else if (to->member.gossip_addr.family != 0) {
        gv_dissemination_piggyback(gossip, to, packet, &piggyback);
        gv_wire_datagram(gossip, to, packet);
    }
    packet->self = NULL; /* these were borrowed from this call */
    packet->news = NULL;
    packet->n_news = 0;
}

/* A packet about `target`, in a datagram. */
static void send_about(struct gv_gossip *gossip, struct gv_peer *to, Mesh__PacketKind kind,
                       uint64_t number, struct gv_peer *target)
{
    Mesh__Packet packet = MESH__PACKET__INIT;
    packet.kind = kind;
    packet.number = number;
    packet.target = target->member.name;
    send_packet(gossip, to, &packet, NULL);
}

static void send_ping(struct gv_gossip *gossip, struct gv_peer *peer, uint64_t number,
                      struct gv_peer_session *over)
{
    Mesh__Packet packet = MESH__PACKET__INIT;
    packet.kind = MESH__PACKET_KIND__PING;
    packet.number = number;
    packet.target = peer->member.name;
    send_packet(gossip, peer, &packet, over);
}

/* Tell the node that asked for this probe how it went. */
static void report_to_asker(struct gv_gossip *gossip, const struct gv_swim_probe *probe,
                            Mesh__PacketKind kind)
{
    struct gv_peer *asker = gv_members_find(gossip, probe->asked_by);
    if (asker != NULL) {
        send_about(gossip, asker, kind, probe->asked_number, probe->peer);
    }
}

void gv_detector_announce_leave(struct gv_gossip *gossip)
{
    for (uint32_t i = 0; i < gv_members_count(gossip); i++) {
        struct gv_peer *peer = gv_members_at(gossip, i);
        if (peer != gossip->self && peer->member.status <= GV_MEMBER_SUSPECT) {
            send_ping(gossip, peer, ++gossip->detector.last_number, NULL);
        }
    }
}

/* ---- probes ------------------------------------------------------------------------------------
 */

static bool is_for_us(const struct gv_swim_probe *probe)
{
    return probe->asked_by[0] == '\0';
}

static void note_due(struct gv_gossip *gossip, const struct gv_swim_probe *probe)
{
    uint64_t due_ms = probe->went_indirect || probe->fails_at_ms < probe->indirect_at_ms
                          ? probe->fails_at_ms
                          : probe->indirect_at_ms;
    gossip->detector.due_ms = due_ms < gossip->detector.due_ms ? due_ms : gossip->detector.due_ms;
}

static struct gv_swim_probe *find_free_probe(struct gv_gossip *gossip)
{
    for (uint32_t i = 0; i < GV_PROBES_MAX; i++) {
        if (gossip->detector.probes[i].peer == NULL) {
            return &gossip->detector.probes[i];
        }
    }
    return NULL;
}

/* NULL: too many probes are under way. */
static struct gv_swim_probe *start_probe(struct gv_gossip *gossip, struct gv_peer *peer)
{
    struct gv_detector *detector = &gossip->detector;
    struct gv_swim_probe *probe = find_free_probe(gossip);
    if (probe == NULL) {
        return NULL;
    }
    *probe = (struct gv_swim_probe){
        .peer = peer, .number = ++detector->last_number, .sent_at_ms = gossip->now.now_ms};
    gv_round_trip_set_timeouts(gossip, probe, 1 + detector->health_score);
    note_due(gossip, probe);
    gossip->counters.probes_sent += 1;
    send_ping(gossip, peer, probe->number, NULL);
    return probe;
}

static void ask_by_session(struct gv_gossip *gossip, struct gv_swim_probe *probe)
{
    struct gv_peer *peer = probe->peer;
    if (peer->session != NULL && gossip->detector_options.asks_by_session) {
        probe->session_at_ms =
            probe->session_at_ms != 0 ? probe->session_at_ms : gossip->now.now_ms;
        send_ping(gossip, peer, probe->number, peer->session);
    }
}

void gv_detector_probe_now(struct gv_gossip *gossip, struct gv_peer *peer)
{
    if (gossip->now.now_ms < peer->detector.urgent_at_ms + URGENT_SPACING_MS || gossip->leaving) {
        return;
    }
    peer->detector.urgent_at_ms = gossip->now.now_ms;
    struct gv_swim_probe *probe = start_probe(gossip, peer);
    if (probe != NULL) {
        ask_by_session(gossip, probe);
    }
}

static bool can_help(const struct gv_gossip *gossip, const struct gv_peer *peer,
                     const struct gv_peer *target)
{
    return peer != gossip->self && peer != target && peer->member.status == GV_MEMBER_ALIVE &&
           peer->member.gossip_addr.family != 0;
}

/* No answer in time: probe over the session, and have other nodes probe the target. */
static void go_indirect(struct gv_gossip *gossip, struct gv_swim_probe *probe)
{
    struct gv_peer *target = probe->peer;
    probe->went_indirect = true;
    ask_by_session(gossip, probe);
    if (!is_for_us(probe)) {
        report_to_asker(gossip, probe, MESH__PACKET_KIND__NACK);
        return;
    }
    uint32_t count = gv_members_count(gossip);
    uint32_t start = (uint32_t)gv_prng_below(&gossip->prng, count);
    uint32_t helpers = gossip->detector_options.helpers;
    helpers = helpers < HELPERS_MAX ? helpers : HELPERS_MAX;
    for (uint32_t i = 0; i < count && probe->nacks_wanted < helpers; i++) {
        /* If datagrams do not reach the target, only a helper with a session does. */
        struct gv_peer *helper =
            i < helpers ? gossip->events->find_neighbour(gossip, target, start + i) : NULL;
        helper = helper != NULL ? helper : gv_members_at(gossip, (start + i) % count);
        if (can_help(gossip, helper, target)) {
            send_about(gossip, helper, MESH__PACKET_KIND__PING_REQ, probe->number, target);
            probe->nacks_wanted += 1;
        }
    }
}

static void on_probe_failed(struct gv_gossip *gossip, struct gv_swim_probe *probe)
{
    struct gv_peer *peer = probe->peer;
    gv_round_trip_on_failure(gossip, probe);
    probe->peer = NULL;
    if (!is_for_us(probe)) {
        return;
    }
    gossip->counters.probes_failed += 1;
    if (gossip->events->is_watched_by_others(gossip, peer)) {
        return;
    }
    bool heard_no_helper = probe->nacks_wanted > 0 && probe->nacks == 0;
    if (heard_no_helper && peer->member.status == GV_MEMBER_ALIVE) {
        raise_health_score(gossip); /* it may be this node that is cut off */
    }
    if (gossip->now.now_ms < gossip->detector.muted_until_ms ||
        peer->member.status > GV_MEMBER_SUSPECT) {
        return;
    }
    gv_suspicion_raise(gossip, peer, gossip->self->member.name, probe->sent_at_ms);
    gv_members_notify(gossip, peer);
}

static void tick_probes(struct gv_gossip *gossip)
{
    uint64_t now_ms = gossip->now.now_ms;
    if (now_ms < gossip->detector.due_ms) {
        return;
    }
    gossip->detector.due_ms = GV_NEVER_MS; /* note_due() lowers it again */
    for (uint32_t i = 0; i < GV_PROBES_MAX; i++) {
        struct gv_swim_probe *probe = &gossip->detector.probes[i];
        if (probe->peer != NULL && !probe->went_indirect && now_ms >= probe->indirect_at_ms) {
            go_indirect(gossip, probe);
        }
        if (probe->peer != NULL && now_ms >= probe->fails_at_ms) {
            on_probe_failed(gossip, probe);
        }
        if (probe->peer != NULL) {
            note_due(gossip, probe);
        }
    }
}

/* ---- rounds ------------------------------------------------------------------------------------
 */

static void shuffle(struct gv_gossip *gossip)
{
    struct gv_detector *detector = &gossip->detector;
    uint32_t count = gv_members_count(gossip);
    uint32_t *order = gv_mem_resize(GV_MEM_GOSSIP, detector->order, (count + 1) * sizeof *order);
    if (order == NULL) {
        return;
    }
    detector->order = order;
    for (uint32_t i = 0; i < count; i++) {
        uint32_t at = (uint32_t)gv_prng_below(&gossip->prng, i + 1);
        order[i] = order[at];
        order[at] = i;
    }
    detector->order_count = count;
    detector->order_next = 0;
}

/* The next active member in random order, or NULL. */
static struct gv_peer *next_random(struct gv_gossip *gossip)
{
    struct gv_detector *detector = &gossip->detector;
    for (uint32_t tries = 0; tries < gv_members_count(gossip); tries++) {
        if (detector->order_next >= detector->order_count) {
            shuffle(gossip);
        }
        if (detector->order_next >= detector->order_count) {
            return NULL;
        }
        struct gv_peer *peer = gv_members_at(gossip, detector->order[detector->order_next++]);
        if (peer != gossip->self && peer->member.status <= GV_MEMBER_SUSPECT) {
            return peer;
        }
    }
    return NULL;
}

/* The next member by name; and if that one is suspect, also the next one that is not. */
static void probe_successors(struct gv_gossip *gossip)
{
    uint32_t count = gv_members_count(gossip);
    uint32_t own_index = gv_members_index_of(gossip, gossip->self->member.name);
    bool is_first = true;
    for (uint32_t i = 1; i < count; i++) {
        struct gv_peer *peer = gv_members_at(gossip, (own_index + i) % count);
        if (peer->member.status > GV_MEMBER_SUSPECT) {
            continue;
        }
        bool is_suspect = peer->member.status == GV_MEMBER_SUSPECT;
        if (is_first || !is_suspect) {
            (void)start_probe(gossip, peer);
        }
        if (!is_suspect) {
            return;
        }
        is_first = false;
    }
}

static void probe_round(struct gv_gossip *gossip)
{
    if (gossip->detector_options.asks_successor) {
        probe_successors(gossip);
    }
    gossip->detector.round_count += 1;
    bool is_random_due = gossip->detector.round_count % gossip->detector_options.random_every == 0;
    struct gv_peer *peer = is_random_due ? next_random(gossip) : NULL;
    if (peer != NULL) {
        (void)start_probe(gossip, peer);
    }
}

/* ---- this node itself --------------------------------------------------------------------------
 */

static void mute(struct gv_gossip *gossip, enum gv_log_level level)
{
    struct gv_detector *detector = &gossip->detector;
    detector->muted_until_ms = gossip->now.now_ms + MUTE_MS;
    for (uint32_t i = 0; i < GV_PROBES_MAX; i++) {
        detector->probes[i].peer = NULL;
    }
    gv_suspicion_postpone(gossip, detector->muted_until_ms);
    /* Event detector.muted (info or warn): This node was delayed or its clock has jumped, so it
     * suspects no other node for a second. It is a warning after a jump, or a delay of more than a
     * second: look for a lack of CPU. */
    gv_wire_log(gossip, level, "detector.muted", gossip->self->member.name);
}

void gv_detector_watch_self(struct gv_gossip *gossip)
{
    struct gv_detector *detector = &gossip->detector;
    if (detector->wall_offset_ms == 0 || gossip->leaving || gossip->stopped) {
        return;
    }
    int64_t offset_ms = (int64_t)gossip->now.wall_ms - (int64_t)gossip->now.now_ms;
    int64_t jump_ms = offset_ms - detector->wall_offset_ms;
    detector->wall_offset_ms = offset_ms;
    gossip->events->on_clock_jumped(gossip, jump_ms);
    bool has_lagged = gossip->now.now_ms > detector->round_at_ms + LAG_MS &&
                      detector->lagged_at_ms != detector->round_at_ms;
    if (has_lagged) {
        detector->lagged_at_ms = detector->round_at_ms; /* several events may precede the tick */
    }
    bool has_jumped = jump_ms > MUTE_MS || jump_ms < -MUTE_MS;
    if (gossip->detector_options.mutes && (has_lagged || has_jumped)) {
        /* Short lags are usual on a busy host, and muting makes them harmless. */
        bool has_stalled = gossip->now.now_ms > detector->round_at_ms + MUTE_MS;
        mute(gossip, has_stalled || has_jumped ? GV_LOG_WARN : GV_LOG_INFO);
    }
}

void gv_detector_tick(struct gv_gossip *gossip)
{
    struct gv_detector *detector = &gossip->detector;
    if (gossip->leaving || gossip->stopped) {
        return;
    }
    if (detector->wall_offset_ms == 0) {
        detector->wall_offset_ms = (int64_t)gossip->now.wall_ms - (int64_t)gossip->now.now_ms;
        detector->lagged_at_ms = detector->round_at_ms; /* the time of the start is no lag */
    }
    gv_detector_watch_self(gossip);
    tick_probes(gossip);
    gv_suspicion_tick(gossip);
    if (gossip->now.now_ms >= detector->round_at_ms) {
        detector->round_at_ms = gossip->now.now_ms + gossip->detector_options.probe_interval_ms;
        probe_round(gossip);
    }
}

uint64_t gv_detector_wake_at(const struct gv_gossip *gossip)
{
    const struct gv_detector *detector = &gossip->detector;
    return detector->round_at_ms < detector->due_ms ? detector->round_at_ms : detector->due_ms;
}

/* ---- packets in --------------------------------------------------------------------------------
 */

static void answer(struct gv_gossip *gossip, struct gv_peer *to, struct gv_peer_session *over,
                   const Mesh__Packet *ping)
{
    Mesh__Packet packet = MESH__PACKET__INIT;
    packet.kind = MESH__PACKET_KIND__ACK;
    packet.number = ping->number;
    packet.target = gossip->self->member.name;
    send_packet(gossip, to, &packet, over);
}

/* One at a time for each asker and target, and at most half of all probes: the rest is our own. */
static bool can_probe_for(const struct gv_gossip *gossip, const struct gv_peer *asker,
                          const struct gv_peer *target)
{
    uint32_t for_others = 0;
    for (uint32_t i = 0; i < GV_PROBES_MAX; i++) {
        const struct gv_swim_probe *probe = &gossip->detector.probes[i];
        if (probe->peer == NULL || is_for_us(probe)) {
            continue;
        }
        if (probe->peer == target && strcmp(probe->asked_by, asker->member.name) == 0) {
            return false;
        }
        for_others += 1;
    }
    return for_others < GV_PROBES_MAX / 2;
}

static void on_ping_request(struct gv_gossip *gossip, struct gv_peer *asker,
                            const Mesh__Packet *request)
{
    struct gv_peer *target = gv_members_find(gossip, request->target);
    if (target == NULL || target == gossip->self || target == asker ||
        !can_probe_for(gossip, asker, target)) {
        return;
    }
    struct gv_swim_probe *probe = start_probe(gossip, target);
    if (probe != NULL) {
        memcpy(probe->asked_by, asker->member.name, sizeof probe->asked_by);
        probe->asked_number = request->number;
    }
}

static struct gv_swim_probe *find_probe(struct gv_gossip *gossip, uint64_t number)
{
    for (uint32_t i = 0; i < GV_PROBES_MAX; i++) {
        struct gv_swim_probe *probe = &gossip->detector.probes[i];
        if (probe->peer != NULL && probe->number == number) {
            return probe;
        }
    }
    return NULL;
}

static void on_ack(struct gv_gossip *gossip, struct gv_peer *from,
                   const struct gv_peer_session *over, const Mesh__Packet *ack)
{
    gv_round_trip_on_late_ack(gossip, from, over, ack->number);
    struct gv_swim_probe *probe = find_probe(gossip, ack->number);
    if (probe == NULL || strcmp(ack->target, probe->peer->member.name) != 0) {
        return;
    }
    if (probe->peer == from) {
        gv_round_trip_on_ack(gossip, probe, over);
    }
    if (!is_for_us(probe)) {
        report_to_asker(gossip, probe, MESH__PACKET_KIND__ACK);
    } else if (gossip->detector.health_score > 0) {
        gossip->detector.health_score -= 1;
    }
    probe->peer = NULL;
}

/* The sender suspects us, or takes us for dead: merge that as a record about us. */
static void merge_opinion(struct gv_gossip *gossip, const Mesh__Packet *packet)
{
    if (packet->opinion == MESH__STATUS__ALIVE || packet->opinion_incarnation == 0) {
        return;
    }
    Mesh__Member record;
    Mesh__Address addr;
    gv_codec_member_out(&gossip->self->member, packet->self->node, &addr, &record);
    record.status = packet->opinion;
    record.incarnation = packet->opinion_incarnation;
    gv_members_merge(gossip, &record);
}

void gv_detector_on_packet(struct gv_gossip *gossip, struct gv_peer *from,
                           struct gv_peer_session *over, const Mesh__Packet *packet)
{
    if (strcmp(packet->self->node, from->member.name) != 0 || from == gossip->self) {
        gossip->counters.malformed += 1;
        return;
    }
    from->member.last_contact_ms = gossip->now.now_ms;
    gv_members_merge(gossip, packet->self);
    merge_opinion(gossip, packet);
    for (size_t i = 0; i < packet->n_news; i++) {
        gv_members_merge(gossip, packet->news[i]);
    }
    if (gossip->leaving) {
        return;
    }
    switch (packet->kind) {
    case MESH__PACKET_KIND__PING:
        answer(gossip, from, over, packet);
        break;
    case MESH__PACKET_KIND__ACK:
        on_ack(gossip, from, over, packet);
        break;
    case MESH__PACKET_KIND__PING_REQ:
        on_ping_request(gossip, from, packet);
        break;
    case MESH__PACKET_KIND__NACK: {
        struct gv_swim_probe *probe = find_probe(gossip, packet->number);
        if (probe != NULL) {
            probe->nacks += 1;
        }
        break;
    }
    case _MESH__PACKET_KIND_IS_INT_SIZE:
        break;
    }
}
