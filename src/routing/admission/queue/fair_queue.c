/* fair_queue.c - see fair_queue.h. */
#include "routing/admission/queue/fair_queue.h"

#include "grapevine/base/decay.h"
#include "routing/admission/queue/deadlines.h"
#include "routing/admission/queue/order.h"
#include "routing/admission/queue/pacing.h"
#include <math.h>
#include <string.h>

#define HOUR_MS 3600000.0
/* A queue's credit is the time since its `due_ms`, and each release moves that forward by its cost.
 * While `due_ms` is in the future, the queue is in debt. Requests that found room add debt only up
 * to this share of the longest wait. */
#define DEBT_SHARE        0.25
#define DUE_AHEAD_MAX_MS  600000u /* the largest debt; more can only come from a wrong clock */
#define STALL_SHARE       0.2     /* of the engines' time, for the swaps that end stalls */
#define STALL_BURST       2       /* such swaps that may exceed it */
#define QUOTE_SAMPLES     8u      /* the requests over which quotes are averaged */
#define SMALL_START_SHARE 0.4     /* see gv_fair_queue_small_bytes() */

double gv_fair_queue_length(const struct gv_fair_queue *queue)
{
    struct gv_queue_view view;
    double length = 0;
    gv_fair_queue_view(queue, 0, &view);
    for (int i = 0; i < GV_PRIORITY_COUNT; i++) {
        length += view.all[i];
    }
    return length;
}

enum gv_hold_reason gv_fair_queue_reason(const struct gv_fair_queue *queue)
{
    if (!gv_fair_queue_is_busy(queue)) {
        return GV_HOLD_NONE;
    }
    enum gv_hold_reason reason = queue->ahead != NULL ? queue->ahead->reason : queue->reason;
    return reason != GV_HOLD_NONE ? reason : GV_HOLD_TURN;
}

/* ---- requests ---- */

/* Find the link before which a request belongs that has waited since `since_ms`. The search starts
 * at the front, because a retry is usually among the oldest. */
static struct gv_list *find_old_place(struct gv_queue_flow *flow, uint64_t since_ms)
{
    struct gv_list *at = flow->requests.next;
    while (at != &flow->requests &&
           GV_CONTAINER(at, struct gv_queued, link)->since_ms <= since_ms) {
        at = at->next;
    }
    return at;
}

void gv_fair_queue_backdate(struct gv_queued *request, uint64_t since_ms, uint64_t wall_ms)
{
    if (since_ms == 0 || (request->since_ms > 0 && request->since_ms <= since_ms)) {
        return;
    }
    request->since_ms = since_ms;
    if (request->flow != NULL) {
        gv_list_remove(&request->link);
        gv_list_add(find_old_place(request->flow, since_ms), &request->link);
        gv_deadlines_insert(request);
        gv_order_insert(request);
        request->flow->queue->must_publish = true;
        gv_order_find_first(request->flow->queue, wall_ms);
    }
}

enum gv_err gv_fair_queue_add(struct gv_fair_queue *queue, struct gv_queued *request,
                              uint64_t wall_ms)
{
    struct gv_queue_flow *flow = gv_flows_of(&queue->flows, &request->sender);
    if (flow == NULL) {
        return GV_ENOMEM;
    }
    if (!gv_fair_queue_is_busy(queue)) { /* no credit is earned while nobody waits */
        queue->due_ms = later(queue->due_ms, wall_ms);
        queue->own_due_ms = queue->due_ms;
    }
    bool is_retry = request->since_ms > 0;
    request->flow = flow;
    request->target_ms = gv_sender_target_ms(&request->sender);
    request->since_ms = is_retry ? request->since_ms : wall_ms;
    queue->waiting[request->sender.priority] += 1;
    queue->busy_ms = wall_ms;
    flow->waiting += 1;
    flow->weight = request->sender.weight;
    if (gv_list_is_empty(&flow->requests)) {
        gv_list_add(&queue->backlog, &flow->link);
    }
    gv_list_add(is_retry ? find_old_place(flow, request->since_ms) : &flow->requests,
                &request->link);
    gv_deadlines_insert(request);
    gv_order_insert(request);
    if (flow->ready.next == &request->ready_link ||
        gv_deadlines_earliest(flow, wall_ms) == request) {
        gv_order_find_first(queue, wall_ms);
    }
    return GV_OK;
}

static uint64_t begun_ms_of(const struct gv_quote *quote)
{
    return quote->claim == GV_CLAIM_BEGUN ? (uint64_t)(quote->bytes / quote->bytes_per_ms) : 0;
}

static void replace_quote(struct gv_queued *request, const struct gv_quote *quote)
{
    struct gv_queue_flow *flow = request->flow;
    flow->bytes += (uint64_t)quote->bytes - request->quote.bytes;
    flow->queue->begun_ms += begun_ms_of(quote) - begun_ms_of(&request->quote);
    request->quote = *quote;
}

void gv_fair_queue_note_quote(struct gv_queued *request, const struct gv_quote *quote)
{
    struct gv_fair_queue *queue = request->flow->queue;
    if (request->quote.bytes == 0) {
        uint32_t count = queue->mean_lead_ms > 0 ? QUOTE_SAMPLES : 1;
        queue->mean_lead_ms = gv_decay_mean(queue->mean_lead_ms, quote->lead_ms, count);
        queue->mean_prefill_ms = gv_decay_mean(queue->mean_prefill_ms, quote->prefill_ms, count);
    }
    if (request->quote.bytes == 0 && quote->start_bytes > 0) {
        uint32_t count = queue->mean_inverse_start > 0 ? 2 * QUOTE_SAMPLES : 1;
        queue->mean_inverse_start =
            gv_decay_mean(queue->mean_inverse_start, 1.0 / quote->start_bytes, count);
    }
    bool has_changed = quote->claim != request->quote.claim;
    replace_quote(request, quote);
    queue->quote = *quote;
    if (has_changed) {
        gv_order_insert(request);
        gv_order_find_first(queue, queue->busy_ms);
    }
}

/* Whatever the sizes, at most a share s of them can be below s times their harmonic mean (Markov's
 * inequality). So most starts are never small, and none is if all are alike. If a fifth have 10,000
 * tokens and the others 100,000, that mean is 36,000, and up to 14,000 are small. */
double gv_fair_queue_small_bytes(const struct gv_fair_queue *queue)
{
    return queue->mean_inverse_start > 0 ? SMALL_START_SHARE / queue->mean_inverse_start : 0;
}

/* If each of the sessions that wait is swapped in after the same time, their prefill takes the
 * share `begun_ms` / that time. So to keep the share, the time grows with their number. One
 * prefill of a long session takes much of that share, so a few such swaps are allowed beyond it. */
bool gv_fair_queue_is_stalled(const struct gv_queued *request, uint64_t wall_ms)
{
    const struct gv_fair_queue *queue = request->flow->queue;
    uint64_t waited_ms = since(request->since_ms, wall_ms);
    double allowed_ms =
        (double)waited_ms * STALL_SHARE + STALL_BURST * (double)begun_ms_of(&request->quote);
    return request->quote.claim == GV_CLAIM_BEGUN &&
           waited_ms + request->quote.lead_ms >= GV_STALL_MS &&
           allowed_ms >= (double)(queue->begun_ms + queue->remote_begun_ms);
}

struct gv_pacing gv_fair_queue_pacing(const struct gv_fair_queue *queue)
{
    struct gv_pacing sum = queue->pacing;
    GV_LIST_EACH(&queue->remote_notices, at, following)
    {
        const struct gv_queue_notice *notice =
            &GV_CONTAINER(at, struct remote_notice, link)->notice;
        if (gv_notice_has_waiting(notice)) {
            gv_pacing_merge(&sum, (struct gv_pacing){notice->pace, notice->outlook});
        }
    }
    return sum;
}

void gv_fair_queue_charge(struct gv_fair_queue *queue, const struct gv_sender *sender,
                          uint64_t tokens, uint32_t held_bytes)
{
    struct gv_queue_flow *flow = gv_flows_of(&queue->flows, sender);
    if (flow != NULL) {
        flow->service = fmin(flow->service + (double)tokens * SERVICE_UNIT / sender->weight,
                             (double)SERVICE_MAX);
        flow->held_bytes = fmin(flow->held_bytes + held_bytes, (double)SERVICE_MAX);
        flow->weight = sender->weight;
        queue->has_service = true;
    }
    /* The charge may have cost the flow its lead. If that were noticed only at the next tick, the
     * flow could take all free room until then. */
    if (queue->first != NULL && queue->first->flow == flow) {
        gv_order_find_first(queue, queue->busy_ms);
    }
}

static bool is_urgent(const struct gv_queued *request)
{
    return request->sender.priority < GV_PRIORITY_DEFAULT;
}

static uint64_t oldest_since(const struct gv_fair_queue *queue)
{
    uint64_t oldest_ms = UINT64_MAX;
    GV_LIST_EACH(&queue->backlog, at, following)
    {
        oldest_ms =
            earlier(oldest_ms, head_of(GV_CONTAINER(at, struct gv_queue_flow, link))->since_ms);
    }
    return oldest_ms;
}

uint64_t gv_fair_queue_longest_wait(const struct gv_fair_queue *queue, uint64_t wall_ms)
{
    uint64_t oldest_ms = oldest_since(queue);
    GV_LIST_EACH(&queue->remote_notices, at, following)
    {
        const struct gv_queue_notice *notice =
            &GV_CONTAINER(at, struct remote_notice, link)->notice;
        if (gv_notice_has_waiting(notice)) {
            oldest_ms = earlier(oldest_ms, notice->oldest_since_ms);
        }
    }
    return since(oldest_ms, wall_ms);
}

static uint32_t releases_per_hour(const struct gv_fair_queue *queue)
{
    double span_ms = fmax(queue->release_span_ms, GV_NOTICE_RENEW_MS);
    return (uint32_t)fmin(round(queue->release_count * HOUR_MS / span_ms), UINT32_MAX);
}

/* The expected wait is (requests ahead + 1) / rate of releases. Notices have the number of waiting
 * requests, but not their arrival times, so those of the same class are assumed to have arrived at
 * even intervals since the oldest one.
 *
 * If 20 wait, the oldest for 40 s, a request that has waited 10 s has 20 x (1 - 10 / 40) = 15
 * ahead. At 1,800 releases an hour, it expects 16 x 2 = 32 s. */
struct gv_wait_estimate gv_fair_queue_estimate_wait(const struct gv_fair_queue *queue,
                                                    enum gv_priority priority, uint64_t since_ms,
                                                    uint64_t wall_ms)
{
    struct gv_queue_view view;
    gv_fair_queue_view(queue, wall_ms, &view);
    double per_hour = releases_per_hour(queue);
    GV_LIST_EACH(&queue->remote_notices, at, following)
    {
        per_hour += GV_CONTAINER(at, struct remote_notice, link)->notice.releases_per_hour;
    }
    double newer = (double)since(since_ms, wall_ms) / (double)later(view.longest_ms, 1);
    double ahead = view.all[priority] * fmax(1 - newer, 0);
    for (uint32_t i = 0; i < (uint32_t)priority; i++) {
        ahead += view.all[i];
    }
    /* A short observation cannot show a long gap between releases. So a forecast counts each
     * request ahead with at most the time for which requests have lately waited
     * (`release_span_ms`). That time decays while nobody waits, as when all requests go to a
     * fallback at once. The forecast then falls, until a request waits again and the rate is
     * measured anew. */
    uint64_t observed_ms = (uint64_t)(fmax(ahead, 1) * queue->release_span_ms);
    if (per_hour < HOUR_MS / GV_QUEUE_PERIOD_MS) {
        return (struct gv_wait_estimate){view.longest_ms, later(view.longest_ms, observed_ms)};
    }
    uint64_t wait_ms = (uint64_t)((ahead + 1) * HOUR_MS / per_hour);
    return (struct gv_wait_estimate){wait_ms, earlier(wait_ms, observed_ms)};
}

static uint64_t debt_limit_ms(const struct gv_fair_queue *queue, uint64_t wall_ms)
{
    return earlier((uint64_t)(DEBT_SHARE * (double)gv_fair_queue_longest_wait(queue, wall_ms)),
                   DUE_AHEAD_MAX_MS);
}

/* A request above the default class, or close to its deadline, has unlimited credit until the queue
 * reaches its limit of debt. Where starts are deferred, a class gets memory by its share instead.
 */
uint64_t gv_fair_queue_credit(const struct gv_fair_queue *queue, uint64_t wall_ms)
{
    bool may_borrow = queue->first->quote.claim == GV_CLAIM_TURN &&
                      (is_urgent(queue->first) || gv_pacing_is_due(queue, wall_ms)) &&
                      queue->due_ms <= wall_ms + debt_limit_ms(queue, wall_ms);
    return may_borrow ? UINT64_MAX : since(queue->due_ms, wall_ms);
}

/* Take the cost of a released request from the queue's credit. A request that found room pays too,
 * so that no session is swapped in by force while the queue moves fast enough by itself.
 *
 * Memory becomes free in bursts, so such requests may run up a debt, which prevents swaps in the
 * gap after a burst. Prefill time becomes free evenly, and gets no debt. With 1 s of credit, a cost
 * of 4 s would leave a debt of 3 s. If the longest wait is 8 s, that is cut to 0.25 x 8 = 2 s. */
static void spend_credit(struct gv_fair_queue *queue, const struct gv_hold *hold, uint64_t wall_ms)
{
    uint64_t debt_ms = queue->reason != GV_HOLD_PREFILL ? debt_limit_ms(queue, wall_ms) : 0;
    uint64_t latest_ms = wall_ms + (hold->is_forced ? DUE_AHEAD_MAX_MS : debt_ms);
    /* Credit is not saved up for several requests, as while only begun sessions wait. */
    uint64_t due_ms =
        later(queue->due_ms + hold->cost_ms, queue->quote.claim == GV_CLAIM_TURN ? 0 : wall_ms);
    queue->due_ms =
        hold->cost_ms > 0 ? later(queue->due_ms, earlier(due_ms, latest_ms)) : queue->due_ms;
    queue->own_due_ms = queue->due_ms;
}

void gv_fair_queue_remove(struct gv_queued *request, const struct gv_hold *hold, uint64_t wall_ms)
{
    struct gv_queue_flow *flow = request->flow;
    struct gv_fair_queue *queue = flow->queue;
    gv_list_remove(&request->link);
    gv_deadlines_remove(request, hold != NULL, wall_ms);
    gv_list_remove(&request->ready_link);
    replace_quote(request, &(struct gv_quote){.bytes = 0});
    request->flow = NULL;
    flow->waiting -= 1;
    queue->waiting[request->sender.priority] -= 1;
    queue->busy_ms = wall_ms;
    if (gv_list_is_empty(&flow->requests)) {
        gv_list_remove(&flow->link);
    }
    if (hold != NULL) {
        flow->released_ms = wall_ms;
        queue->released_ms = wall_ms;
        queue->is_partitioned = hold->is_partitioned;
        queue->release_count += 1;
        queue->has_released = true;
        spend_credit(queue, hold, wall_ms);
    }
    if (request == queue->first) {
        gv_order_find_first(queue, wall_ms);
    }
}

/* ---- notices ---- */

/* Add a flow to a notice. A full notice keeps the flows with the most service, and always flows[0],
 * which is that of the node's first request. */
static void add_flow_to_notice(struct gv_queue_notice *notice, const struct gv_queue_flow *flow)
{
    struct gv_notice_flow entry = {flow->id,          (uint64_t)flow->service,
                                   flow->released_ms, flow->bytes,
                                   flow->weight,      (uint64_t)flow->held_bytes};
    if (notice->flow_count < GV_NOTICE_FLOWS_MAX) {
        notice->flows[notice->flow_count++] = entry;
        return;
    }
    struct gv_notice_flow *least = &notice->flows[1];
    for (uint32_t i = 2; i < GV_NOTICE_FLOWS_MAX; i++) {
        least = notice->flows[i].service < least->service ? &notice->flows[i] : least;
    }
    *least = least->service < entry.service ? entry : *least;
}

bool gv_fair_queue_make_notice(struct gv_fair_queue *queue, uint64_t wall_ms,
                               struct gv_queue_notice *notice)
{
    /* New service is published early only if there are several flows, whose order it can change. */
    bool has_service = queue->has_service && queue->flows.by_id.count > 1;
    uint64_t interval_ms = has_service ? GRAIN_MS : GV_NOTICE_RENEW_MS;
    if (!queue->must_publish &&
        (!gv_fair_queue_is_busy(queue) || apart(queue->published_at_ms, wall_ms) < interval_ms)) {
        return false;
    }
    queue->must_publish = false;
    queue->has_service = false;
    queue->published_at_ms = wall_ms;
    *notice = (struct gv_queue_notice){.due_ms = queue->own_due_ms,
                                       .releases_per_hour = releases_per_hour(queue)};
    memcpy(notice->key, queue->key, sizeof notice->key);
    memcpy(notice->waiting, queue->waiting, sizeof notice->waiting);
    const struct gv_queue_flow *first = queue->first != NULL ? queue->first->flow : NULL;
    if (first != NULL) {
        /* The service of the first request's flow is always published. Otherwise two nodes could
         * each rank the other's request first. */
        add_flow_to_notice(notice, first);
        notice->first_flow = first->id;
        notice->first_since_ms = queue->first->since_ms;
        notice->first_passed_ms = passed_over_since(queue->first);
        notice->oldest_since_ms = oldest_since(queue);
        notice->reason = queue->reason;
        notice->first_lane = queue->first_lane;
        notice->first_target_ms = queue->first->target_ms;
        notice->first_deferral = queue->is_first_deferred ? GV_DEFERRAL_YES : GV_DEFERRAL_NO;
        notice->begun_ms = (uint32_t)earlier(queue->begun_ms, UINT32_MAX);
        notice->pace = queue->pacing.pace;
        notice->outlook = queue->pacing.outlook;
    }
    size_t cursor = 0;
    const struct gv_queue_flow *flow;
    while ((flow = gv_map_next_value(&queue->flows.by_id, &cursor)) != NULL) {
        if (flow != first && (flow->service > 0 || flow->bytes > 0)) {
            add_flow_to_notice(notice, flow);
        }
    }
    return true;
}

/* Add the service in another node's notice to the flows. discount_notice() takes it out again. */
static void count_notice(struct gv_fair_queue *queue, struct gv_queue_notice *notice,
                         uint64_t wall_ms)
{
    uint32_t counted = 0;
    for (uint32_t i = 0; i < notice->flow_count; i++) {
        struct gv_notice_flow entry = notice->flows[i];
        struct gv_queue_flow *flow = gv_flows_open(&queue->flows, entry.id);
        if (flow != NULL) {
            entry.service = earlier(entry.service, SERVICE_MAX);
            flow->remote_service += entry.service;
            flow->remote_released_ms =
                later(flow->remote_released_ms, earlier(entry.released_ms, wall_ms));
            entry.bytes = earlier(entry.bytes, SERVICE_MAX);
            flow->remote_bytes += entry.bytes;
            entry.held_bytes = earlier(entry.held_bytes, SERVICE_MAX);
            flow->remote_held_bytes += entry.held_bytes;
            flow->weight = flow->waiting == 0 && entry.weight > 0 ? entry.weight : flow->weight;
            flow->mentions += 1;
            notice->flows[counted++] = entry;
        }
    }
    notice->flow_count = counted;
    queue->remote_begun_ms += notice->begun_ms;
    queue->remote_waiting += gv_notice_has_waiting(notice);
}

static void discount_notice(struct gv_fair_queue *queue, const struct gv_queue_notice *notice)
{
    for (uint32_t i = 0; i < notice->flow_count; i++) {
        struct gv_queue_flow *flow = gv_flows_find(&queue->flows, notice->flows[i].id);
        flow->remote_service -= notice->flows[i].service;
        flow->remote_bytes -= notice->flows[i].bytes;
        flow->remote_held_bytes -= notice->flows[i].held_bytes;
        flow->mentions -= 1;
    }
    queue->remote_begun_ms -= notice->begun_ms;
    queue->remote_waiting -= gv_notice_has_waiting(notice);
}

static struct remote_notice *find_remote(const struct gv_fair_queue *queue, uint64_t node)
{
    GV_LIST_EACH(&queue->remote_notices, at, following)
    {
        if (GV_CONTAINER(at, struct remote_notice, link)->node == node) {
            return GV_CONTAINER(at, struct remote_notice, link);
        }
    }
    return NULL;
}

static void drop_remote(struct gv_fair_queue *queue, struct remote_notice *remote)
{
    discount_notice(queue, &remote->notice);
    queue->ahead = queue->ahead != &remote->notice ? queue->ahead : NULL;
    queue->remote_count -= 1;
    gv_list_remove(&remote->link);
    gv_mem_free(GV_MEM_REQUEST, remote);
}

void gv_fair_queue_apply_notice(struct gv_fair_queue *queue, uint64_t node,
                                const struct gv_queue_notice *notice, uint64_t wall_ms)
{
    struct remote_notice *remote = find_remote(queue, node);
    if (remote == NULL) {
        remote = queue->remote_count < GV_QUEUE_NODES_MAX
                     ? gv_mem_new(GV_MEM_REQUEST, sizeof *remote)
                     : NULL;
        if (remote == NULL) {
            return;
        }
        remote->node = node;
        gv_list_add(&queue->remote_notices, &remote->link);
        queue->remote_count += 1;
    }
    discount_notice(queue, &remote->notice);
    remote->notice = *notice;
    remote->at_ms = wall_ms;
    count_notice(queue, &remote->notice, wall_ms);
    if (notice->due_ms <= wall_ms + DUE_AHEAD_MAX_MS) {
        queue->due_ms = later(queue->due_ms, notice->due_ms);
    }
    gv_order_find_first(queue, wall_ms);
}

void gv_fair_queue_forget(struct gv_fair_queue *queue, uint64_t node)
{
    struct remote_notice *remote = find_remote(queue, node);
    if (remote != NULL) {
        drop_remote(queue, remote);
        /* While any request waits, `busy_ms` is the time of the last tick, and so nearly now. */
        gv_order_find_first(queue, queue->busy_ms);
    }
}

/* ---- creation, ticks and views ---- */

struct gv_fair_queue *gv_fair_queue_new(const char *key, uint64_t wall_ms)
{
    struct gv_fair_queue *queue = gv_mem_new(GV_MEM_REQUEST, sizeof *queue);
    if (queue != NULL) {
        (void)gv_slice_copy_text(gv_slice_text(key), queue->key, sizeof queue->key);
        gv_flows_init(&queue->flows, queue);
        gv_list_init(&queue->backlog);
        gv_list_init(&queue->remote_notices);
        queue->due_ms = wall_ms; /* a new queue has no credit, even if a notice has opened it */
        queue->busy_ms = wall_ms;
        queue->decayed_at_ms = wall_ms;
    }
    return queue;
}

void gv_fair_queue_free(struct gv_fair_queue *queue)
{
    GV_ASSERT(queue->first == NULL);
    GV_LIST_EACH(&queue->remote_notices, at, following)
    {
        gv_mem_free(GV_MEM_REQUEST, GV_CONTAINER(at, struct remote_notice, link));
    }
    gv_flows_deinit(&queue->flows);
    gv_mem_free(GV_MEM_REQUEST, queue);
}

/* Let service and the rate of releases decay, and plan the pace. That visits every flow, so it is
 * done only once in GV_NOTICE_RENEW_MS. */
static void decay(struct gv_fair_queue *queue, uint64_t wall_ms)
{
    if (apart(queue->decayed_at_ms, wall_ms) < GV_NOTICE_RENEW_MS) {
        return;
    }
    double factor = gv_decay_by_time(queue->decayed_at_ms, wall_ms, GV_QUEUE_PERIOD_MS);
    bool was_busy = gv_fair_queue_is_busy(queue) || queue->has_released;
    queue->has_released = false;
    queue->decayed_at_ms = wall_ms;
    queue->release_count = gv_decay(queue->release_count, factor, 0);
    queue->release_span_ms =
        gv_decay(queue->release_span_ms, factor, was_busy * (1 - factor) * GV_QUEUE_PERIOD_MS);
    gv_flows_decay(&queue->flows, factor);
    queue->pacing = gv_pacing_plan(queue, wall_ms);
    queue->has_target = gv_fair_queue_pacing(queue).outlook.target_ms > 0;
}

void gv_fair_queue_tick(struct gv_fair_queue *queue, uint64_t wall_ms)
{
    GV_LIST_EACH(&queue->remote_notices, at, following)
    {
        struct remote_notice *remote = GV_CONTAINER(at, struct remote_notice, link);
        if (apart(remote->at_ms, wall_ms) >= GV_NOTICE_STALE_MS) {
            drop_remote(queue, remote);
        }
    }
    if (queue->due_ms > wall_ms + DUE_AHEAD_MAX_MS) { /* the clock has stepped back */
        queue->due_ms = wall_ms;
        queue->own_due_ms = wall_ms;
    }
    decay(queue, wall_ms);
    gv_order_find_first(queue, wall_ms);
    queue->busy_ms = gv_fair_queue_is_busy(queue) ? wall_ms : earlier(queue->busy_ms, wall_ms);
}

void gv_fair_queue_view(const struct gv_fair_queue *queue, uint64_t wall_ms,
                        struct gv_queue_view *view)
{
    *view = (struct gv_queue_view){.own_longest_ms = since(oldest_since(queue), wall_ms),
                                   .longest_ms = gv_fair_queue_longest_wait(queue, wall_ms),
                                   .reason = gv_fair_queue_reason(queue)};
    memcpy(view->key, queue->key, sizeof view->key);
    memcpy(view->own, queue->waiting, sizeof view->own);
    memcpy(view->all, queue->waiting, sizeof view->all);
    GV_LIST_EACH(&queue->remote_notices, at, following)
    {
        const struct gv_queue_notice *notice =
            &GV_CONTAINER(at, struct remote_notice, link)->notice;
        for (int i = 0; i < GV_PRIORITY_COUNT; i++) {
            view->all[i] =
                (uint32_t)earlier((uint64_t)view->all[i] + notice->waiting[i], UINT32_MAX);
        }
    }
}
