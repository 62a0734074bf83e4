/* queue_sync.c - see queue_sync.h. */
#include "mesh/sync/queue_sync.h"

#include "grapevine/base/map.h"
#include <math.h>

static_assert(GV_NOTICE_ITEMS_MAX == GV_NOTICE_FLOWS_MAX, "every flow of a notice travels");
static_assert(GV_NOTICE_ITEMS_MAX == GV_NOTICE_PLACES_MAX, "and every place");
static_assert(GV_NOTICE_LIFETIME_MS <= GV_NOTICE_STALE_MS, "none is stale when it arrives");
static_assert((int)MESH__HOLD_REASON__HOLD_TURN == (int)GV_HOLD_TURN, "reasons travel as they are");
static_assert((int)MESH__QUEUE__LANE__LANE_UNTIMED == (int)GV_LANE_UNTIMED, "and so do lanes");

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

static void send_places(const struct sending *sending, const struct gv_queue_notice *from)
{
    Mesh__KeptPlaces kept = MESH__KEPT_PLACES__INIT;
    Mesh__KeptPlaces__Place places[GV_NOTICE_ITEMS_MAX], *list[GV_NOTICE_ITEMS_MAX];
    for (uint32_t i = 0; i < from->place_count; i++) {
        mesh__kept_places__place__init(&places[i]);
        places[i].id = from->places[i].id;
        places[i].age_ms = age_of(from->places[i].since_ms, sending->now.wall_ms);
        list[i] = &places[i];
    }
    kept.places = list;
    kept.n_places = from->place_count;
    struct gv_node_record record = {.kind = GV_KIND_KEPT_PLACES, .kept_places = &kept};
    gv_gossip_put_own(sending->gossip, &record, sending->now);
}

static void send_notice(void *owner, const struct gv_queue_notice *from)
{
    const struct sending *sending = owner;
    uint64_t wall_ms = sending->now.wall_ms;
    Mesh__Queue queue = MESH__QUEUE__INIT;
    Mesh__Queue__Flow flows[GV_NOTICE_ITEMS_MAX], *list[GV_NOTICE_ITEMS_MAX];
    if (from->place_count > 0) {
        send_places(sending, from);
        return;
    }
    /* The notice may give another node the turn. That node must know by then what the last request
     * has taken, or it would take the same room. */
    gv_gossip_flush(sending->gossip, sending->now);
    queue.waiting_system = from->waiting[GV_PRIORITY_SYSTEM];
    queue.waiting_interactive = from->waiting[GV_PRIORITY_INTERACTIVE];
    queue.waiting_default = from->waiting[GV_PRIORITY_DEFAULT];
    queue.waiting_bulk = from->waiting[GV_PRIORITY_BULK];
    queue.first_flow = from->first_flow;
    queue.first_age_ms = age_of(from->first_since_ms, wall_ms);
    queue.first_passed_ms = age_of(from->first_passed_ms, wall_ms);
    queue.reason = (Mesh__HoldReason)from->reason;
    queue.oldest_age_ms = age_of(from->oldest_since_ms, wall_ms);
    queue.due_in_ms = offset_of(from->due_ms, wall_ms);
    queue.releases_per_hour = from->releases_per_hour;
    queue.first_lane = (Mesh__Queue__Lane)from->first_lane;
    queue.first_target_ms = from->first_target_ms;
    queue.first_deferral = (Mesh__Queue__Deferral)from->first_deferral;
    queue.begun_ms = from->begun_ms;
    queue.swap_share_ppm = (uint32_t)(from->pace.share * 1e6);
    queue.share_covers_all = from->pace.covers_all;
    queue.target_ms = from->outlook.target_ms;
    queue.attainable_ms = from->outlook.attainable_ms;
    queue.prefill_ms = from->outlook.prefill_ms;
    for (uint32_t i = 0; i < from->flow_count; i++) {
        mesh__queue__flow__init(&flows[i]);
        flows[i].id = from->flows[i].id;
        flows[i].service = from->flows[i].service;
        flows[i].release_age_ms = age_of(from->flows[i].released_ms, wall_ms);
        flows[i].bytes = from->flows[i].bytes;
        flows[i].weight_permille = (uint32_t)round(from->flows[i].weight * 1000);
        flows[i].held_bytes = from->flows[i].held_bytes;
        list[i] = &flows[i];
    }
    queue.flows = list;
    queue.n_flows = from->flow_count;
    struct gv_node_record record = {
        .kind = GV_KIND_QUEUE, .key = gv_slice_text(from->key), .queue = &queue};
    gv_gossip_put_own(sending->gossip, &record, sending->now);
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

static void read_queue(const Mesh__Queue *from, uint64_t wall_ms, struct gv_queue_notice *notice)
{
    uint32_t reason = (uint32_t)from->reason; /* a later version may know more */
    notice->waiting[GV_PRIORITY_SYSTEM] = from->waiting_system;
    notice->waiting[GV_PRIORITY_INTERACTIVE] = from->waiting_interactive;
    notice->waiting[GV_PRIORITY_DEFAULT] = from->waiting_default;
    notice->waiting[GV_PRIORITY_BULK] = from->waiting_bulk;
    notice->first_flow = from->first_flow;
    notice->first_since_ms = time_of(from->first_age_ms, wall_ms);
    notice->first_passed_ms = time_of(from->first_passed_ms, wall_ms);
    notice->oldest_since_ms = time_of(from->oldest_age_ms, wall_ms);
    notice->reason = reason < GV_HOLD_COUNT ? (enum gv_hold_reason)reason : GV_HOLD_TURN;
    notice->due_ms = time_at(from->due_in_ms, wall_ms);
    notice->releases_per_hour = from->releases_per_hour;
    uint32_t lane = (uint32_t)from->first_lane;
    notice->first_lane = lane < GV_LANE_COUNT ? (enum gv_lane)lane : GV_LANE_UNKNOWN;
    notice->first_target_ms = from->first_target_ms;
    uint32_t deferral = (uint32_t)from->first_deferral;
    notice->first_deferral =
        deferral < GV_DEFERRAL_COUNT ? (enum gv_first_deferral)deferral : GV_DEFERRAL_UNKNOWN;
    notice->begun_ms = from->begun_ms;
    notice->pace = (struct gv_pace){fmin(from->swap_share_ppm / 1e6, 1), from->share_covers_all};
    notice->outlook =
        (struct gv_target_outlook){from->target_ms, from->attainable_ms, from->prefill_ms};
    for (size_t i = 0; i < from->n_flows; i++) {
        const Mesh__Queue__Flow *flow = from->flows[i];
        notice->flows[notice->flow_count++] =
            (struct gv_notice_flow){flow->id,
                                    flow->service,
                                    time_of(flow->release_age_ms, wall_ms),
                                    flow->bytes,
                                    flow->weight_permille / 1000.0,
                                    flow->held_bytes};
    }
}

void gv_queue_sync_receive(struct gv_queues *queues, const char *node,
                           const struct gv_node_record *record, uint64_t wall_ms)
{
    static const uint64_t fixed[2] = {0, 0};
    uint64_t number = gv_siphash(fixed, gv_slice_text(node));
    struct gv_queue_notice notice = {.key = ""};
    if (record->is_withdrawn) {
        gv_queues_forget(queues, number);
    }
    if (record->packed.len == 0 ||
        !gv_slice_copy_text(record->key, notice.key, sizeof notice.key)) {
        return; /* the queues drop stale notices themselves */
    }
    if (record->kind == GV_KIND_QUEUE) {
        read_queue(record->queue, wall_ms, &notice);
    } else {
        for (size_t i = 0; i < record->kept_places->n_places; i++) {
            const Mesh__KeptPlaces__Place *place = record->kept_places->places[i];
            notice.places[notice.place_count++] =
                (struct gv_notice_place){place->id, time_of(place->age_ms, wall_ms)};
        }
    }
    gv_queues_apply_notice(queues, number, &notice, wall_ms);
}
