/* queue_sync.c - see queue_sync.h. */
#include "mesh/sync/queue_sync.h"

#include "grapevine/base/assert.h"
#include "grapevine/base/map.h"

#include <string.h>

_Static_assert(GV_GOSSIP_CLASSES == GV_PRIORITY_COUNT, "the same classes, in order");
_Static_assert(GV_GOSSIP_FLOWS_MAX == GV_NOTICE_FLOWS_MAX, "every flow of a notice travels");
_Static_assert(GV_GOSSIP_PLACES_MAX == GV_NOTICE_PLACES_MAX, "and every place");
_Static_assert(GV_GOSSIP_NOTICE_LATE_MS <= GV_NOTICE_STALE_MS, "none is stale when it arrives");

/* Something that has never happened has the time 0, and the greatest age. */
static uint32_t age_of(uint64_t then_ms, uint64_t wall_ms)
{
    uint64_t age_ms = wall_ms > then_ms ? wall_ms - then_ms : 0;
    return then_ms > 0 && age_ms < UINT32_MAX ? (uint32_t)age_ms : UINT32_MAX;
}

static uint64_t time_of(uint32_t age_ms, uint64_t wall_ms)
{
    return age_ms < UINT32_MAX && age_ms < wall_ms ? wall_ms - age_ms : 0;
}

/* The same for a time that may also lie ahead. */
static int32_t offset_of(uint64_t at_ms, uint64_t wall_ms)
{
    if (at_ms > wall_ms) {
        return at_ms - wall_ms < INT32_MAX ? (int32_t)(at_ms - wall_ms) : INT32_MAX;
    }
    return at_ms > 0 && wall_ms - at_ms < INT32_MAX ? -(int32_t)(wall_ms - at_ms) : -INT32_MAX;
}

static uint64_t time_at(int32_t offset_ms, uint64_t wall_ms)
{
    if (offset_ms >= 0) {
        return wall_ms + (uint64_t)offset_ms;
    }
    return offset_ms > -INT32_MAX ? time_of((uint32_t)-offset_ms, wall_ms) : 0;
}

struct sending {
    struct gv_gossip *gossip; /* borrowed */
    struct gv_now now;
};

static void send_notice(void *owner, const struct gv_queue_notice *from)
{
    const struct sending *sending = owner;
    uint64_t wall_ms = sending->now.wall_ms;
    struct gv_gossip_notice notice = {.key = gv_slice_text(from->key),
                                      .first_flow = from->first_flow,
                                      .first_age_ms = age_of(from->first_since_ms, wall_ms),
                                      .first_passed_ms = age_of(from->first_passed_ms, wall_ms),
                                      .oldest_age_ms = age_of(from->oldest_since_ms, wall_ms),
                                      .reason = from->reason,
                                      .due_in_ms = offset_of(from->due_ms, wall_ms),
                                      .releases_per_hour = from->releases_per_hour,
                                      .flow_count = from->flow_count,
                                      .place_count = from->place_count};
    memcpy(notice.waiting, from->waiting, sizeof notice.waiting);
    for (uint32_t i = 0; i < from->flow_count; i++) {
        notice.flows[i] = from->flows[i].id;
        notice.services[i] = from->flows[i].service;
        notice.release_ages_ms[i] = age_of(from->flows[i].released_ms, wall_ms);
    }
    for (uint32_t i = 0; i < from->place_count; i++) {
        notice.places[i] = from->places[i].id;
        notice.place_ages_ms[i] = age_of(from->places[i].since_ms, wall_ms);
    }
    gv_gossip_send_notice(sending->gossip, &notice, sending->now);
}

bool gv_queue_sync_tick(struct gv_queues *queues, struct gv_gossip *gossip, struct gv_now now)
{
    /* The queues keep their news until they may be sent, so only the latest ones travel. */
    struct sending sending = {gossip, now};
    bool has_queue =
        gv_queues_tick(queues, now.wall_ms,
                       gv_gossip_may_send_notices(gossip, now) ? send_notice : NULL, &sending);
    gv_queues_set_lost_node(queues, gv_gossip_has_lost_member(gossip));
    return has_queue;
}

void gv_queue_sync_receive(struct gv_queues *queues, const char *node,
                           const struct gv_gossip_notice *from, uint64_t wall_ms)
{
    static const uint64_t fixed[2] = {0, 0};
    uint64_t number = gv_siphash(fixed, gv_slice_text(node));
    if (from == NULL) {
        gv_queues_forget(queues, number);
        return;
    }
    GV_ASSERT(from->flow_count <= GV_NOTICE_FLOWS_MAX && from->place_count <= GV_NOTICE_PLACES_MAX);
    struct gv_queue_notice notice = {
        .first_flow = from->first_flow,
        .first_since_ms = time_of(from->first_age_ms, wall_ms),
        .first_passed_ms = time_of(from->first_passed_ms, wall_ms),
        .oldest_since_ms = time_of(from->oldest_age_ms, wall_ms),
        /* A later version may know more reasons. */
        .reason = from->reason < GV_HOLD_COUNT ? (enum gv_hold_reason)from->reason : GV_HOLD_TURN,
        .due_ms = time_at(from->due_in_ms, wall_ms),
        .releases_per_hour = from->releases_per_hour,
        .flow_count = from->flow_count,
        .place_count = from->place_count};
    memcpy(notice.waiting, from->waiting, sizeof notice.waiting);
    for (uint32_t i = 0; i < from->flow_count; i++) {
        notice.flows[i] = (struct gv_notice_flow){from->flows[i], from->services[i],
                                                  time_of(from->release_ages_ms[i], wall_ms)};
    }
    for (uint32_t i = 0; i < from->place_count; i++) {
        notice.places[i] =
            (struct gv_notice_place){from->places[i], time_of(from->place_ages_ms[i], wall_ms)};
    }
    if (gv_slice_copy_text(from->key, notice.key, sizeof notice.key)) {
        gv_queues_apply_notice(queues, number, &notice, wall_ms);
    }
}
