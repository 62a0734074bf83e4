/* deadlines.c - see deadlines.h. */
#include "routing/admission/queue/deadlines.h"

#include "routing/admission/queue/queue_internal.h"
#include <math.h>

/* A request is starved after this many times the mean wait of its flow. Reordering does not change
 * that mean, so it is the wait that all would have in the order of arrival. The mean is too low
 * while a queue forms, so the request's target, or GV_QUEUE_PERIOD_MS if that is shorter, must have
 * passed as well. With a mean of 10 s, a request is starved after 30 s if that is its target, and
 * after 60 s if it has none. */
#define STARVED_WAITS 2.0

static struct gv_queued *request_at(struct gv_list *link)
{
    return GV_CONTAINER(link, struct gv_queued, deadline_link);
}

/* A request with the usual target belongs at the back, and one with a short target near the front.
 * So the search runs from both ends. */
void gv_deadlines_insert(struct gv_queued *request)
{
    if (request->target_ms == 0) {
        return;
    }
    gv_list_remove(&request->deadline_link);
    struct gv_list *timely = &request->flow->timely;
    uint64_t deadline_ms = gv_deadline_of(request);
    struct gv_list *front = timely->next;
    struct gv_list *back = timely->prev;
    while (back != timely && gv_deadline_of(request_at(back)) > deadline_ms) {
        back = gv_deadline_of(request_at(front)) > deadline_ms ? front->prev : back->prev;
        front = front->next;
    }
    gv_list_add(back->next, &request->deadline_link);
}

void gv_deadlines_remove(struct gv_queued *request, bool is_served, uint64_t wall_ms)
{
    struct gv_queue_flow *flow = request->flow;
    gv_list_remove(&request->deadline_link);
    if (is_served) {
        flow->waited_ms += (double)since(request->since_ms, wall_ms);
        flow->release_count += 1;
    }
}

static double mean_wait_ms(const struct gv_queue_flow *flow)
{
    return flow->release_count > 0 ? flow->waited_ms / flow->release_count : 0;
}

double gv_deadlines_usual_wait(const struct gv_queue_flow *flow, uint64_t wall_ms)
{
    return fmax(mean_wait_ms(flow),
                (double)since(head_of(flow)->since_ms, wall_ms) / STARVED_WAITS);
}

struct gv_queued *gv_deadlines_earliest(struct gv_queue_flow *flow, uint64_t wall_ms)
{
    for (struct gv_list *at; (at = gv_list_first(&flow->timely)) != NULL;) {
        struct gv_queued *request = request_at(at);
        /* The engines' backlog may have shrunk since the quote. So while the flow meets its target,
         * only a request that is surely late is given up. */
        uint32_t lead_ms =
            flow->is_unattainable ? request->quote.lead_ms : request->quote.prefill_ms;
        if (flow->queue->quote.is_rotating || wall_ms + lead_ms < gv_deadline_of(request)) {
            return request;
        }
        gv_list_remove(at);
        /* A request that misses its client's target may still meet the operator's. */
        if (request->target_ms < request->sender.target_ms) {
            request->target_ms = request->sender.target_ms;
            gv_deadlines_insert(request);
        }
    }
    return NULL;
}

struct gv_queued *gv_deadlines_next(struct gv_queue_flow *flow, uint64_t wall_ms,
                                    enum gv_lane *lane)
{
    struct gv_queued *oldest = head_of(flow);
    struct gv_queued *earliest = gv_deadlines_earliest(flow, wall_ms);
    uint32_t target_ms = oldest->target_ms;
    double patience_ms = target_ms > 0 ? fmin(target_ms, GV_QUEUE_PERIOD_MS) : GV_QUEUE_PERIOD_MS;
    double long_wait_ms = STARVED_WAITS * mean_wait_ms(flow);
    bool is_starved = (double)since(oldest->since_ms, wall_ms) > fmax(long_wait_ms, patience_ms);
    bool is_pressing = earliest != NULL && (double)since(wall_ms, gv_deadline_of(earliest)) <=
                                               fmax(long_wait_ms, GV_QUEUE_PERIOD_MS);
    *lane = is_starved ? GV_LANE_STARVED : is_pressing ? GV_LANE_TIMELY : GV_LANE_UNTIMED;
    return *lane == GV_LANE_TIMELY ? earliest : oldest;
}
