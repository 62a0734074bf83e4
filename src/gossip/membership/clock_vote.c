/* clock_vote.c - see gossip/cluster_time.h. */
#include "gossip/gossip_internal.h"
#include "grapevine/gossip/cluster_time.h"

#include <stdlib.h>

/* A correction begins at twice this difference and ends below it, so that it does not flap. */
#define CLOSE_MS    (GV_CLOCKS_AGREE_MS / 2)
#define TIME_MAX_MS (INT64_C(1) << 56) /* no sum of a few such times overflows */

Mesh__Clock *gv_clock_vote_tell(struct gv_gossip *gossip)
{
    struct gv_clock_vote *vote = &gossip->clock_vote;
    if (vote->own.read_at_ms == 0) {
        return NULL;
    }
    mesh__clock__init(&vote->message);
    vote->message.wall_ms = gossip->now.wall_ms;
    vote->message.correction_ms = vote->own.correction_ms;
    vote->message.steady_ms = gossip->now.now_ms - (uint64_t)vote->own.steady_since_ms;
    return &vote->message;
}

void gv_clock_vote_notice_pause(struct gv_gossip *gossip, uint64_t now_ms)
{
    if (gossip->now.now_ms != 0 && now_ms >= gossip->now.now_ms + CLOSE_MS) {
        gossip->clock_vote.trusted_from_ms = now_ms + gossip->options.digest_interval_ms;
    }
}

bool gv_clock_vote_hear(const struct gv_gossip *gossip, struct gv_peer_session *session,
                        uint64_t wall_ms, const Mesh__Clock *clock)
{
    int64_t now_ms = (int64_t)gossip->now.now_ms;
    int64_t correction_ms = clock != NULL ? clock->correction_ms : 0;
    if (gossip->now.now_ms <= gossip->clock_vote.trusted_from_ms) {
        return false;
    }
    if (wall_ms == 0 || wall_ms > TIME_MAX_MS || correction_ms > TIME_MAX_MS ||
        correction_ms < -TIME_MAX_MS || (clock != NULL && clock->steady_ms > TIME_MAX_MS)) {
        return false;
    }
    session->clock = (struct gv_clock_reading){
        .read_at_ms = gossip->now.now_ms,
        .base_ms = (int64_t)wall_ms - correction_ms - now_ms,
        .correction_ms = correction_ms,
        .steady_since_ms = clock != NULL ? now_ms - (int64_t)clock->steady_ms : INT64_MIN};
    return true;
}

/* Voter 0 is this node, and the others are its sessions. NULL: that one has no vote. */
static const struct gv_clock_reading *find_voter(const struct gv_gossip *gossip, uint32_t number)
{
    if (number == 0) {
        return &gossip->clock_vote.own;
    }
    const struct gv_peer_session *session = gv_sessions_at(gossip, number - 1);
    bool counts = session->peer->session == session &&
                  session->clock.read_at_ms > gossip->clock_vote.trusted_from_ms;
    return counts ? &session->clock : NULL;
}

static bool has_majority(const struct gv_gossip *gossip, const struct gv_clock_reading *candidate)
{
    uint32_t voter_count = 0;
    uint32_t close_count = 0;
    for (uint32_t i = 0; i <= gv_sessions_count(gossip); i++) {
        const struct gv_clock_reading *voter = find_voter(gossip, i);
        voter_count += voter != NULL;
        close_count += voter != NULL && llabs(voter->base_ms - candidate->base_ms) < CLOSE_MS;
    }
    return close_count > 1 && 2 * close_count > voter_count;
}

/* The cluster's time minus our monotonic clock. */
static int64_t elect(const struct gv_gossip *gossip)
{
    const struct gv_clock_reading *steadiest = &gossip->clock_vote.own;
    for (uint32_t i = 0; i <= gv_sessions_count(gossip); i++) {
        const struct gv_clock_reading *voter = find_voter(gossip, i);
        if (voter == NULL) {
            continue;
        }
        if (has_majority(gossip, voter)) {
            return voter->base_ms;
        }
        steadiest = voter->steady_since_ms < steadiest->steady_since_ms ? voter : steadiest;
    }
    return steadiest->base_ms + steadiest->correction_ms;
}

int64_t gv_gossip_vote_on_time(struct gv_gossip *gossip, struct gv_now system, uint64_t max_ms)
{
    struct gv_clock_reading *own = &gossip->clock_vote.own;
    int64_t base_ms = (int64_t)(system.wall_ms - system.now_ms);
    if (own->read_at_ms == 0 || llabs(base_ms - own->base_ms) >= CLOSE_MS) {
        own->steady_since_ms = (int64_t)system.now_ms;
        own->correction_ms = 0;
    }
    own->read_at_ms = system.now_ms;
    own->base_ms = base_ms;
    int64_t offset_ms = elect(gossip) - base_ms;
    if (llabs(offset_ms) < CLOSE_MS || (uint64_t)llabs(offset_ms) > max_ms) {
        own->correction_ms = 0;
    } else if (llabs(offset_ms - own->correction_ms) >= GV_CLOCKS_AGREE_MS) {
        own->correction_ms = offset_ms;
    }
    return own->correction_ms;
}
