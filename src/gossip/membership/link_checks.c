/*
 * link_checks.c - see link_checks.h.
 *
 * Checks count rounds instead of time, so that a pause of this process is not blamed on the
 * network. Healthy links take turns, so that the cost does not grow with the cluster.
 */
#include "gossip/gossip_internal.h"

#define ROUND_MS     1000
#define FAILS_AFTER  5    /* rounds */
#define UDP_FRESH_MS 3000 /* in a small cluster the detector's own probes come more often */
#define LARGE_EVERY  15   /* rounds; about a tenth of an idle node's traffic */
#define LARGE_BYTES  9216 /* fills a jumbo frame */
#define CHECK_NUMBER 0    /* no probe of the failure detector has it */

static void ping(struct gv_gossip *gossip, struct gv_peer *peer, struct gv_peer_session *over)
{
    static uint8_t zeros[LARGE_BYTES];
    Mesh__Packet packet = MESH__PACKET__INIT;
    Mesh__Member self;
    Mesh__Address addr;
    gv_members_encode(gossip->self, &addr, &self);
    packet.kind = MESH__PACKET_KIND__PING;
    packet.number = CHECK_NUMBER;
    packet.target = peer->member.name;
    packet.self = &self;
    if (over != NULL) {
        packet.padding = (ProtobufCBinaryData){.len = sizeof zeros, .data = zeros};
        peer->link_checks.large_at_ms = gossip->now.now_ms;
        gv_wire_send(gossip, over, &GV_MESSAGE(PACKET, packet, &packet));
    } else {
        peer->link_checks.udp_misses += 1; /* until the ACK comes */
        gv_wire_datagram(gossip, peer, &packet);
    }
}

static bool have_all_passed(const struct gv_link_health *health)
{
    return health->results[GV_LINK_TCP] == GV_LINK_OK &&
           health->results[GV_LINK_UDP] == GV_LINK_OK &&
           health->results[GV_LINK_LARGE] == GV_LINK_OK;
}

static void set_result(struct gv_gossip *gossip, struct gv_peer *peer, enum gv_link_check check,
                       enum gv_link_result result)
{
    static const char *const events[GV_LINK_CHECK_COUNT] = {"link.tcp_failing", "link.udp_failing",
                                                            "link.large_failing"};
    struct gv_link_health *health = &peer->member.link;
    bool was_failing = health->results[check] == GV_LINK_FAILING;
    health->results[check] = result;
    if (result == GV_LINK_FAILING && !was_failing) {
        /* Event link.tcp_failing (warn): Another node is alive, but no connection to it works. Open
         * the mesh port for TCP; `vinectl reachability` shows the last error.
         * Event link.udp_failing (warn): Another node is alive, but does not respond to datagrams.
         * Open the mesh port for UDP, and check the addresses that the two nodes advertise.
         * Event link.large_failing (warn): Connections to another node open, but stall at the first
         * large message. The MTU of a host is larger than that of the path between them. */
        gv_wire_log(gossip, GV_LOG_WARN, events[check], peer->member.name);
        peer->link_checks.has_failed = true;
    } else if (peer->link_checks.has_failed && have_all_passed(health)) {
        peer->link_checks.has_failed = false;
        /* Event: Everything passes between this node and another one again. */
        gv_wire_log(gossip, GV_LOG_INFO, "link.recovered", peer->member.name);
    }
}

void gv_link_checks_forget(struct gv_peer *peer)
{
    peer->link_checks = (struct gv_link_checks_peer){0};
    peer->member.link = (struct gv_link_health){0};
}

void gv_link_checks_on_session(struct gv_gossip *gossip, struct gv_peer_session *session)
{
    ping(gossip, session->peer, session);
}

void gv_link_checks_on_packet(struct gv_gossip *gossip, struct gv_peer *from,
                              struct gv_peer_session *over, const Mesh__Packet *packet)
{
    if (packet->kind != MESH__PACKET_KIND__ACK) {
        return;
    }
    if (over == NULL) { /* it responds to a datagram of this node, so both directions work */
        from->link_checks.udp_at_ms = gossip->now.now_ms;
        from->link_checks.udp_misses = 0;
        set_result(gossip, from, GV_LINK_UDP, GV_LINK_OK);
    } else if (packet->number == CHECK_NUMBER) {
        over->link_checks.has_passed_large = true;
        from->link_checks.unheard_count = 0;
        set_result(gossip, from, GV_LINK_TCP, GV_LINK_OK);
        set_result(gossip, from, GV_LINK_LARGE, GV_LINK_OK);
    }
}

/*
 * A session that has stalled is closed, and the next one tells why. If that opens, small messages
 * pass. If it then goes silent before its large PING is acknowledged, large ones do not.
 * That holds until one is acknowledged. Such a path may also stall a handshake, so TCP then gets
 * the time for a second attempt.
 */
static void check_session(struct gv_gossip *gossip, struct gv_peer *peer)
{
    uint32_t *unheard_count = &peer->link_checks.unheard_count;
    bool is_heard = gv_sessions_hears(gossip, peer);
    bool has_stalled =
        !is_heard && peer->session != NULL && !peer->session->link_checks.has_passed_large;
    *unheard_count = is_heard || has_stalled ? 0 : *unheard_count + 1;
    if (has_stalled) {
        set_result(gossip, peer, GV_LINK_LARGE, GV_LINK_FAILING);
    }
    bool loses_large = peer->member.link.results[GV_LINK_LARGE] == GV_LINK_FAILING;
    if (*unheard_count == 0) {
        set_result(gossip, peer, GV_LINK_TCP, GV_LINK_OK);
    } else if (*unheard_count >= (loses_large ? 2 * FAILS_AFTER : FAILS_AFTER)) {
        set_result(gossip, peer, GV_LINK_TCP, GV_LINK_FAILING);
        set_result(gossip, peer, GV_LINK_LARGE, loses_large ? GV_LINK_FAILING : GV_LINK_UNKNOWN);
    }
}

/* A link that is in doubt is tried in every round. Returns whether this one was. */
static bool check_datagrams(struct gv_gossip *gossip, struct gv_peer *peer)
{
    const struct gv_link_checks_peer *state = &peer->link_checks;
    if (state->udp_misses >= FAILS_AFTER) {
        set_result(gossip, peer, GV_LINK_UDP, GV_LINK_FAILING);
    }
    bool is_in_doubt = state->udp_misses > 0 || state->udp_at_ms == 0;
    if (is_in_doubt) {
        ping(gossip, peer, NULL);
    }
    return is_in_doubt;
}

static bool is_needed(const struct gv_gossip *gossip, const struct gv_peer *peer)
{
    return peer != gossip->self && peer->member.status <= GV_MEMBER_SUSPECT &&
           peer->member.gossip_addr.family != 0 &&
           (peer->session != NULL || gv_neighbours_wants_session(gossip, peer));
}

static void check_all(struct gv_gossip *gossip)
{
    struct gv_peer *udp_turn = NULL;
    struct gv_peer *large_turn = NULL;
    for (uint32_t i = 0; i < gv_members_count(gossip); i++) {
        struct gv_peer *peer = gv_members_at(gossip, i);
        const struct gv_link_checks_peer *state = &peer->link_checks;
        if (!is_needed(gossip, peer)) {
            gv_link_checks_forget(peer);
            continue;
        }
        check_session(gossip, peer);
        if (!check_datagrams(gossip, peer) &&
            (udp_turn == NULL || state->udp_at_ms < udp_turn->link_checks.udp_at_ms)) {
            udp_turn = peer;
        }
        if (gv_sessions_hears(gossip, peer) &&
            (large_turn == NULL || state->large_at_ms < large_turn->link_checks.large_at_ms)) {
            large_turn = peer;
        }
    }
    if (udp_turn != NULL && gossip->now.now_ms >= udp_turn->link_checks.udp_at_ms + UDP_FRESH_MS) {
        ping(gossip, udp_turn, NULL);
    }
    if (large_turn != NULL && gossip->link_checks.round_count % LARGE_EVERY == 0) {
        ping(gossip, large_turn, large_turn->session);
    }
}

void gv_link_checks_tick(struct gv_gossip *gossip)
{
    struct gv_link_checks *checks = &gossip->link_checks;
    uint64_t now_ms = gossip->now.now_ms;
    if (gossip->leaving || gossip->stopped || now_ms < checks->round_at_ms ||
        now_ms < gv_detector_muted_until_ms(gossip)) {
        return;
    }
    checks->round_at_ms = now_ms + ROUND_MS;
    checks->round_count += 1;
    check_all(gossip);
}
