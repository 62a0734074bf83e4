/*
 * round_trip.c - see round_trip.h.
 */
#include "gossip/gossip_internal.h"

/* Limit of clusters, in ms: The round trip between two nodes that failure detection adapts to.
 * Beyond: It waits no longer, so at six times that, nodes suspect each other. */
#define RTT_MAX_MS 300
/* A probe lasts so many round trips: two for the direct ACK, two for a helper's own probe, one for
 * the way to the helper and back, and one to spare. */
#define PROBE_RTTS 6
#define LATE_MS    (UINT64_C(2) * RTT_MAX_MS) /* for which the ACK of a failed probe is awaited */

static uint64_t rtt_ms(const struct gv_peer *peer)
{
    uint64_t ms = peer->member.rtt_us / 1000;
    return ms < RTT_MAX_MS ? ms : RTT_MAX_MS;
}

uint64_t gv_round_trip_allowance_ms(const struct gv_gossip *gossip, const struct gv_peer *peer)
{
    uint64_t needed_ms = PROBE_RTTS * rtt_ms(peer);
    uint64_t interval_ms = gossip->detector_options.probe_interval_ms;
    return needed_ms > interval_ms ? needed_ms - interval_ms : 0;
}

void gv_round_trip_set_timeouts(const struct gv_gossip *gossip, struct gv_swim_probe *probe,
                                uint64_t factor)
{
    const struct gv_gossip_detector *options = &gossip->detector_options;
    uint64_t least_ms = options->probe_timeout_ms * factor;
    uint64_t direct_ms = 2 * rtt_ms(probe->peer);
    /* The first probe of a member must also leave time for an ACK from far away. */
    uint64_t allowance_ms = probe->peer->member.rtt_us == 0
                                ? RTT_MAX_MS
                                : gv_round_trip_allowance_ms(gossip, probe->peer);
    probe->indirect_at_ms = probe->sent_at_ms + (direct_ms > least_ms ? direct_ms : least_ms);
    probe->fails_at_ms = probe->sent_at_ms + options->probe_interval_ms * factor + allowance_ms;
}

/* The round trip is a moving average of eight. It begins anew when an ACK comes after its probe has
 * failed, or far earlier than expected, since the network path has changed then. */
static void note_rtt(const struct gv_gossip *gossip, const struct gv_swim_probe *probe,
                     const struct gv_peer_session *over, bool is_late)
{
    uint64_t sent_at_ms = over != NULL ? probe->session_at_ms : probe->sent_at_ms;
    uint64_t took_ms = gossip->now.now_ms - sent_at_ms;
    /* An ACK that is later than any round trip tells of a pause of the process. */
    if (sent_at_ms == 0 || took_ms > (is_late ? LATE_MS : (uint64_t)PROBE_RTTS * RTT_MAX_MS)) {
        return;
    }
    uint32_t sample_us = took_ms == 0 ? 500 : (uint32_t)took_ms * 1000; /* below the resolution */
    uint32_t *rtt_us = &probe->peer->member.rtt_us;
    bool has_changed = *rtt_us == 0 || is_late || PROBE_RTTS * sample_us < *rtt_us;
    *rtt_us = has_changed ? sample_us : (*rtt_us * 7 + sample_us) / 8;
}

void gv_round_trip_on_ack(const struct gv_gossip *gossip, const struct gv_swim_probe *probe,
                          const struct gv_peer_session *over)
{
    note_rtt(gossip, probe, over, false);
}

void gv_round_trip_on_failure(const struct gv_gossip *gossip, const struct gv_swim_probe *probe)
{
    struct gv_swim_probe *failed = &probe->peer->round_trip.failed;
    if (failed->peer == NULL || gossip->now.now_ms > failed->sent_at_ms + LATE_MS) {
        *failed = *probe;
    }
}

void gv_round_trip_on_late_ack(const struct gv_gossip *gossip, struct gv_peer *from,
                               const struct gv_peer_session *over, uint64_t number)
{
    struct gv_swim_probe *failed = &from->round_trip.failed;
    if (failed->peer != NULL && failed->number == number) {
        note_rtt(gossip, failed, over, true);
        failed->peer = NULL;
    }
}
