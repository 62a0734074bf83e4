/* pacing.c - see pacing.h. */
#include "routing/admission/queue/pacing.h"

#include "grapevine/base/decay.h"
#include "routing/admission/queue/deadlines.h"

/* The pace aims at this share of the allowed wait, and a request that has used this share of its
 * target may borrow credit. The rest is a margin for errors. */
#define PLANNED_SHARE 0.95
/* A session that is swapped in waits for its own prefill, and about one more. The pace does not use
 * the measured time instead, because that would feed back: a backlog in the engines would raise the
 * pace, which would raise the backlog. */
#define LEAD_PREFILLS 2.0
/* Saturated engines have uneven backlogs, so a target must be attainable with this many times the
 * mean time from release to first token. Otherwise a fleet could thrash for a target that half of
 * its requests miss. */
#define LEAD_TAIL_FACTOR 1.5
/* A target that was given up is pursued again when it exceeds the lowest TTFT by this factor. The
 * load varies by less, and each futile attempt costs throughput. */
#define RESUME_FACTOR 1.5
/* The lowest TTFT is averaged over this share of the target. */
#define AVERAGING_SHARE 0.25

/* The attainable TTFT as a multiple of the operator's target; -1: there is no such target. */
static double attainable_ratio(struct gv_target_outlook outlook)
{
    return outlook.target_ms > 0 ? (double)outlook.attainable_ms / outlook.target_ms : -1;
}

void gv_pacing_merge(struct gv_pacing *sum, struct gv_pacing other)
{
    sum->pace.share = fmax(sum->pace.share, other.pace.share);
    sum->pace.covers_all = sum->pace.covers_all && other.pace.covers_all;
    if (attainable_ratio(other.outlook) > attainable_ratio(sum->outlook)) {
        sum->outlook = other.outlook;
    }
}

/* Sum the weights of the flows that wait at any node, in each class and those above it. */
static void sum_weights(const struct gv_flows *flows, double weights[GV_PRIORITY_COUNT])
{
    size_t cursor = 0;
    for (const struct gv_queue_flow *flow;
         (flow = gv_map_next_value(&flows->by_id, &cursor)) != NULL;) {
        for (uint64_t i = flow->id & CLASS_MASK; i < GV_PRIORITY_COUNT; i++) {
            weights[i] += flow->bytes + flow->remote_bytes > 0 ? flow->weight : 0;
        }
    }
}

/* Decide whether the flow's target can be met, if requests wait for at least `wait_ms`. Returns the
 * lowest target in ms for which the answer would be yes.
 *
 * With 30 s of prefill ahead at a share of 0.9, a mean prefill of 2 s and a mean lead of 3 s, the
 * lowest TTFT is 33.3 + max(2 x 2, 1.5 x 3) = 37.8 s. A target of 30 s is then given up, until the
 * lowest TTFT has fallen to 30 / 1.5 = 20 s. */
static double judge_target(struct gv_queue_flow *flow, uint32_t target_ms, double wait_ms)
{
    const struct gv_fair_queue *queue = flow->queue;
    double ttft_ms = wait_ms + fmax(LEAD_PREFILLS * queue->mean_prefill_ms,
                                    LEAD_TAIL_FACTOR * queue->mean_lead_ms);
    uint32_t samples = (uint32_t)(AVERAGING_SHARE * target_ms / GV_NOTICE_RENEW_MS) + 1;
    flow->lowest_ttft_ms =
        gv_decay_mean(flow->lowest_ttft_ms, ttft_ms, flow->lowest_ttft_ms > 0 ? samples : 1);
    double attainable_ms = flow->lowest_ttft_ms * (flow->is_unattainable ? RESUME_FACTOR : 1);
    flow->is_unattainable = attainable_ms > target_ms;
    return attainable_ms;
}

/* The flow gets its weight's part of the releases, so a weight of 1 among `weights` of 4 makes its
 * own prefill take four times as long. It is paced for the operator's target, or else for that of
 * the client with the earliest deadline. */
static struct gv_pacing plan_flow(struct gv_queue_flow *flow, double weights, uint64_t wall_ms)
{
    const struct gv_quote *quote = &flow->queue->quote;
    const struct gv_queued *earliest = gv_deadlines_earliest(flow, wall_ms);
    /* After a reload, the newest request has the current target. */
    uint32_t operator_ms =
        GV_CONTAINER(flow->requests.prev, struct gv_queued, link)->sender.target_ms;
    uint32_t target_ms =
        operator_ms == 0 && earliest != NULL ? earliest->sender.asked_ms : operator_ms;
    struct gv_pacing pacing = {.pace.share = 0};
    if (target_ms == 0 || quote->bytes_per_ms <= 0) {
        return pacing;
    }
    double ahead_ms =
        (double)(flow->bytes + flow->remote_bytes) / quote->bytes_per_ms * weights / flow->weight;
    double most_share = operator_ms > 0 ? quote->target_share : quote->asked_share;
    double prefill_ms = flow->queue->mean_prefill_ms;
    double attainable_ms = judge_target(
        flow, target_ms,
        quote->is_rotating ? ahead_ms / most_share : gv_deadlines_usual_wait(flow, wall_ms));
    pacing.outlook = (struct gv_target_outlook){
        operator_ms, (uint32_t)fmin(ceil(attainable_ms), UINT32_MAX), (uint32_t)prefill_ms};
    if (quote->is_rotating && !flow->is_unattainable) {
        double wait_ms = fmax(PLANNED_SHARE * (target_ms - LEAD_PREFILLS * prefill_ms), 1);
        pacing.pace = (struct gv_pace){fmin(ahead_ms / wait_ms, most_share), operator_ms > 0};
    }
    return pacing;
}

struct gv_pacing gv_pacing_plan(struct gv_fair_queue *queue, uint64_t wall_ms)
{
    struct gv_pacing sum = {.pace.covers_all = true};
    double weights[GV_PRIORITY_COUNT] = {0};
    sum_weights(&queue->flows, weights);
    GV_LIST_EACH(&queue->backlog, at, following)
    {
        struct gv_queue_flow *flow = GV_CONTAINER(at, struct gv_queue_flow, link);
        gv_pacing_merge(&sum, plan_flow(flow, weights[flow->id & CLASS_MASK], wall_ms));
    }
    return sum;
}

bool gv_pacing_is_due(const struct gv_fair_queue *queue, uint64_t wall_ms)
{
    const struct gv_queued *first = queue->first;
    return queue->first_lane == GV_LANE_TIMELY && queue->quote.is_rotating &&
           wall_ms < gv_deadline_of(first) &&
           (double)since(first->since_ms, wall_ms) + first->quote.lead_ms >=
               PLANNED_SHARE * first->target_ms;
}
