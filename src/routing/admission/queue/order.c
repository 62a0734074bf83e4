/* order.c - see order.h. */
#include "routing/admission/queue/order.h"

#include "routing/admission/queue/deadlines.h"
#include <math.h>

/* The sort key of a flow's next request at one node: by deferral, level, service and arrival. Lower
 * values go first. Within one flow, its lane and its deadline come before the arrival. */
struct rank {
    uint64_t flow;
    bool is_deferred;
    int64_t level; /* its class, less one for each period in which the flow was passed over */
    double service;
    uint64_t since_ms;
    enum gv_lane lane; /* UNKNOWN: the order is by arrival */
    uint64_t deadline_ms;
};

/* If two nodes each ranked the other's request first, both would wait forever. To rule that out, a
 * remote flow ages as its own node reports, and its service here includes all that its own node
 * reports. `flow` is NULL if the table has no room for it; it then ranks last in its level. */
static struct rank rank_of(const struct gv_queue_flow *flow, uint64_t id, uint64_t since_ms,
                           uint64_t passed_for_ms)
{
    return (struct rank){
        .flow = id,
        .level = (int64_t)(id & CLASS_MASK) - (int64_t)(passed_for_ms / GV_QUEUE_PERIOD_MS),
        .service = flow != NULL ? flow->service + (double)flow->remote_service : (double)INFINITY,
        .since_ms = since_ms};
}

static bool is_before(const struct rank *a, const struct rank *b)
{
    if (a->is_deferred != b->is_deferred) {
        return b->is_deferred;
    }
    if (a->level != b->level) {
        return a->level < b->level;
    }
    return a->service != b->service ? a->service < b->service : a->since_ms < b->since_ms;
}

/* Like is_before(), but between nodes: in a tie, or within GRAIN_MS, neither waits for the
 * other. */
static bool is_clearly_before(const struct rank *a, const struct rank *b)
{
    if (a->is_deferred != b->is_deferred || a->level != b->level) {
        return is_before(a, b);
    }
    if (a->flow != b->flow) {
        return a->service < b->service;
    }
    if (a->lane != b->lane) {
        return a->lane < b->lane;
    }
    return (a->lane == GV_LANE_TIMELY ? since(a->deadline_ms, b->deadline_ms)
                                      : since(a->since_ms, b->since_ms)) > GRAIN_MS;
}

/* The parts of the order that decide between nodes. An older node does not know them, and nodes
 * that follow different orders could wait for each other in a circle. */
struct rules {
    bool has_deadlines, has_deferral;
};

static struct rules common_rules(const struct gv_fair_queue *queue)
{
    bool has_timely = queue->first_lane == GV_LANE_TIMELY, has_lanes = true, has_deferral = true;
    GV_LIST_EACH(&queue->remote_notices, at, following)
    {
        const struct gv_queue_notice *notice =
            &GV_CONTAINER(at, struct remote_notice, link)->notice;
        if (gv_notice_has_waiting(notice)) {
            has_lanes &= notice->first_lane != GV_LANE_UNKNOWN;
            has_deferral &= notice->first_deferral != GV_DEFERRAL_UNKNOWN;
        }
        has_timely |= notice->first_lane == GV_LANE_TIMELY;
    }
    return (struct rules){has_lanes && has_timely, has_deferral};
}

/* Find the notice whose first request ranks best, among those that clearly rank before `own`. `own`
 * is NULL if no request waits here. Returns NULL if there is no such notice. */
static const struct gv_queue_notice *find_ahead(const struct gv_fair_queue *queue,
                                                const struct rank *own, struct rules rules,
                                                uint64_t wall_ms)
{
    const struct gv_queue_notice *ahead = NULL;
    struct rank best = {.flow = 0};
    GV_LIST_EACH(&queue->remote_notices, at, following)
    {
        const struct gv_queue_notice *notice =
            &GV_CONTAINER(at, struct remote_notice, link)->notice;
        if (!gv_notice_has_waiting(notice)) {
            continue;
        }
        struct rank rank =
            rank_of(gv_flows_find(&queue->flows, notice->first_flow), notice->first_flow,
                    notice->first_since_ms,
                    since(later(notice->first_since_ms, notice->first_passed_ms), wall_ms));
        rank.is_deferred = rules.has_deferral && notice->first_deferral == GV_DEFERRAL_YES;
        if (own != NULL && rules.has_deadlines) {
            rank.lane = notice->first_lane;
            rank.deadline_ms = notice->first_since_ms + notice->first_target_ms;
        }
        if ((own == NULL || is_clearly_before(&rank, own)) &&
            (ahead == NULL || is_before(&rank, &best))) {
            ahead = notice;
            best = rank;
        }
    }
    return ahead;
}

void gv_order_insert(struct gv_queued *request)
{
    struct gv_list *ready = &request->flow->ready;
    gv_list_remove(&request->ready_link);
    struct gv_list *at = ready->prev;
    if (request->quote.claim != GV_CLAIM_START) {
        /* A new request belongs at the back, and a retry usually at the front. */
        bool is_oldest = head_of(request->flow) == request;
        while (at != ready && !is_oldest &&
               GV_CONTAINER(at, struct gv_queued, ready_link)->since_ms > request->since_ms) {
            at = at->prev;
        }
        gv_list_add(is_oldest ? ready->next : at->next, &request->ready_link);
    }
}

static bool is_deferred(const struct gv_queued *request, uint64_t wall_ms)
{
    const struct gv_fair_queue *queue = request->flow->queue;
    const struct gv_quote *quote = &request->quote;
    return quote->claim == GV_CLAIM_START && !queue->has_target &&
           since(queue->due_ms, wall_ms) < quote->cost_ms &&
           gv_flows_spare_bytes(&queue->flows, &request->sender, quote->fleet_bytes) <
               quote->memory_bytes;
}

/* A deadline orders the starts of a flow, but puts none before a request that is not deferred. */
static struct gv_queued *next_of(struct gv_queue_flow *flow, uint64_t wall_ms, enum gv_lane *lane)
{
    struct gv_queued *next = gv_deadlines_next(flow, wall_ms, lane);
    if (!is_deferred(next, wall_ms)) {
        return next;
    }
    bool may_head_go = next != head_of(flow) && !is_deferred(head_of(flow), wall_ms);
    if (!may_head_go && gv_list_is_empty(&flow->ready)) {
        return next;
    }
    *lane = GV_LANE_UNTIMED;
    return may_head_go ? head_of(flow)
                       : GV_CONTAINER(flow->ready.next, struct gv_queued, ready_link);
}

void gv_order_find_first(struct gv_fair_queue *queue, uint64_t wall_ms)
{
    struct gv_queued *first = NULL;
    struct rank best = {.flow = 0};
    GV_LIST_EACH(&queue->backlog, at, following)
    {
        struct gv_queue_flow *flow = GV_CONTAINER(at, struct gv_queue_flow, link);
        enum gv_lane lane = GV_LANE_UNKNOWN;
        struct gv_queued *next = next_of(flow, wall_ms, &lane);
        struct rank rank =
            rank_of(flow, flow->id, next->since_ms, since(passed_over_since(next), wall_ms));
        rank.is_deferred = is_deferred(next, wall_ms);
        if (first == NULL || is_before(&rank, &best)) {
            first = next;
            best = rank;
            best.lane = lane;
            best.deadline_ms = gv_deadline_of(next);
        }
    }
    queue->must_publish |=
        best.lane != queue->first_lane || best.is_deferred != queue->is_first_deferred;
    queue->first_lane = best.lane;
    queue->is_first_deferred = best.is_deferred;
    struct rules rules = common_rules(queue);
    best.lane = rules.has_deadlines ? best.lane : GV_LANE_UNKNOWN;
    best.is_deferred &= rules.has_deferral;
    /* An arrival in the future means that the clock has stepped back. The request then counts as
     * the oldest, because otherwise all remote requests would overtake it. */
    if (best.since_ms > wall_ms + GRAIN_MS) {
        best.since_ms = best.deadline_ms = 0;
    }
    bool was_behind = queue->is_behind;
    bool is_new = first != queue->first;
    queue->first = first;
    queue->ahead = find_ahead(queue, first != NULL ? &best : NULL, rules, wall_ms);
    queue->is_behind = queue->ahead != NULL;
    queue->must_publish = queue->must_publish || is_new;
    if (first != NULL && (is_new || (was_behind && queue->ahead == NULL))) {
        first->on_first(first);
    }
}
