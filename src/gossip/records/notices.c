/*
 * notices.c - see notices.h.
 */
#include "gossip/gossip_internal.h"
#include "grapevine/base/assert.h"

/* The clocks of two nodes drift, one may stand still for a while, and a path may become slower for
 * good. So the least lag that was seen counts as one millisecond more after so many. */
#define LAG_FORGOTTEN_MS 16

bool gv_gossip_may_send_notices(const struct gv_gossip *gossip, struct gv_now now)
{
    return !gossip->leaving && !gossip->stopped && gv_sessions_count(gossip) > 0 &&
           now.now_ms >= gossip->notices.sent_at_ms + gv_records_interval_ms(gossip);
}

void gv_gossip_send_notice(struct gv_gossip *gossip, const struct gv_gossip_notice *notice,
                           struct gv_now now)
{
    char key[GV_GOSSIP_KEY_MAX + 1];
    bool fits = gv_slice_copy_text(notice->key, key, sizeof key);
    GV_ASSERT(fits && notice->flow_count <= GV_GOSSIP_FLOWS_MAX &&
              notice->place_count <= GV_GOSSIP_PLACES_MAX);
    if (key[0] == '\0') {
        return; /* peers would close their sessions */
    }
    gv_wire_begin(gossip, now);
    /* The notice may give another node the turn. That node must know by then what the last request
     * has taken, or it would take the same room. */
    gv_replication_flush(gossip, true);
    gv_records_flush(gossip);
    struct gv_gossip_notice copy = *notice; /* protobuf-c has no const lists */
    Mesh__QueueNotice message = MESH__QUEUE_NOTICE__INIT;
    message.key = key;
    message.sent_ms = now.now_ms;
    message.waiting = copy.waiting;
    message.n_waiting = GV_GOSSIP_CLASSES;
    message.first_flow = copy.first_flow;
    message.first_age_ms = copy.first_age_ms;
    message.first_passed_ms = copy.first_passed_ms;
    message.oldest_age_ms = copy.oldest_age_ms;
    message.reason = copy.reason;
    message.due_in_ms = copy.due_in_ms;
    message.releases_per_hour = copy.releases_per_hour;
    message.flows = copy.flows;
    message.services = copy.services;
    message.release_ages_ms = copy.release_ages_ms;
    message.n_flows = copy.flow_count;
    message.n_services = copy.flow_count;
    message.n_release_ages_ms = copy.flow_count;
    message.places = copy.places;
    message.place_ages_ms = copy.place_ages_ms;
    message.n_places = copy.place_count;
    message.n_place_ages_ms = copy.place_count;
    Mesh__NodeState state = MESH__NODE_STATE__INIT;
    state.notice = &message;
    gv_records_broadcast(gossip, &state);
    gossip->notices.sent_at_ms = now.now_ms;
    gossip->counters.notices_sent += 1;
}

/* The monotonic clocks of two nodes differ by an unknown amount. So the delay of a notice is by how
 * much it lags more than the fastest one did. Such delays come from a full session, or from a
 * standstill of this node. */
static bool is_late(struct gv_notices_peer *notices, uint64_t sent_ms, uint64_t now_ms)
{
    GV_ASSERT(sent_ms <= GV_SEQUENCE_MAX);
    int64_t lag_ms = (int64_t)now_ms - (int64_t)sent_ms;
    int64_t usual_ms =
        notices->least_lag_ms + (int64_t)((now_ms - notices->least_at_ms) / LAG_FORGOTTEN_MS);
    if (notices->is_heard && lag_ms > usual_ms) {
        return lag_ms - usual_ms >= GV_GOSSIP_NOTICE_LATE_MS;
    }
    notices->is_heard = true;
    notices->least_lag_ms = lag_ms;
    notices->least_at_ms = now_ms;
    return false;
}

static void decode(const Mesh__QueueNotice *message, struct gv_gossip_notice *notice)
{
    GV_ASSERT(message->n_flows <= GV_GOSSIP_FLOWS_MAX && message->n_waiting == GV_GOSSIP_CLASSES);
    GV_ASSERT(message->n_places <= GV_GOSSIP_PLACES_MAX);
    *notice = (struct gv_gossip_notice){.key = gv_slice_text(message->key),
                                        .first_flow = message->first_flow,
                                        .first_age_ms = message->first_age_ms,
                                        .first_passed_ms = message->first_passed_ms,
                                        .oldest_age_ms = message->oldest_age_ms,
                                        .reason = message->reason,
                                        .due_in_ms = message->due_in_ms,
                                        .releases_per_hour = message->releases_per_hour,
                                        .flow_count = (uint32_t)message->n_flows,
                                        .place_count = (uint32_t)message->n_places};
    memcpy(notice->waiting, message->waiting, sizeof notice->waiting);
    for (size_t i = 0; i < message->n_flows; i++) {
        notice->flows[i] = message->flows[i];
        notice->services[i] = message->services[i];
        notice->release_ages_ms[i] = message->release_ages_ms[i];
    }
    for (size_t i = 0; i < message->n_places; i++) {
        notice->places[i] = message->places[i];
        notice->place_ages_ms[i] = message->place_ages_ms[i];
    }
}

void gv_notices_receive(struct gv_gossip *gossip, struct gv_peer *peer,
                        const Mesh__NodeState *state)
{
    struct gv_notices_peer *notices = &peer->notices;
    if (state->notice == NULL ||
        (notices->boot_id == peer->member.boot_id && state->sequence <= notices->sequence)) {
        return;
    }
    notices->boot_id = peer->member.boot_id;
    notices->sequence = state->sequence;
    if (is_late(notices, state->notice->sent_ms, gossip->now.now_ms)) {
        gossip->counters.notices_late += 1;
    } else if (gossip->store.notice_heard != NULL) {
        struct gv_gossip_notice notice;
        decode(state->notice, &notice);
        gossip->store.notice_heard(gossip->store.owner, peer->member.name, &notice);
    }
}

void gv_notices_withdraw(struct gv_gossip *gossip, struct gv_peer *peer)
{
    if (peer->notices.is_heard && gossip->store.notice_heard != NULL) {
        gossip->store.notice_heard(gossip->store.owner, peer->member.name, NULL);
    }
    /* The sequence stays: a node that was taken for dead goes on counting. */
    peer->notices.is_heard = false;
    peer->notices.least_lag_ms = 0;
    peer->notices.least_at_ms = 0;
}
