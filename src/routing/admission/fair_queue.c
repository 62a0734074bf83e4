/* fair_queue.c - see fair_queue.h. */
#include "routing/admission/fair_queue.h"

#include "grapevine/base/decay.h"
#include <math.h>
#include <string.h>

#define HOUR_MS          3600000.0
#define DEBT_SHARE       0.25    /* of the longest wait: the most credit that is spent in advance */
#define DUE_AHEAD_MAX_MS 600000u /* what another node says beyond this is not believed */

struct heard {
    struct gv_list link;
    uint64_t node;
    uint64_t at_ms;
    struct gv_queue_notice notice; /* with only the flows that are counted */
};

/* ---- the order ---- */

/* Of the first request of a flow at some node. */
struct rank {
    uint64_t flow;
    int64_t level; /* its class, less one for each period in which the flow was passed over */
    double service;
    uint64_t since_ms;
};

static uint64_t passed_since(const struct gv_queue_flow *flow)
{
    return later(head_of(flow)->since_ms, later(flow->released_ms, flow->remote_released_ms));
}

/*
 * No two nodes may each take the other's request for the better one. So a flow ages as the node of
 * the request says, and no node counts less service for it than that node does. `flow` is NULL if
 * the table has no room for it.
 */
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
    if (a->level != b->level) {
        return a->level < b->level;
    }
    return a->service != b->service ? a->service < b->service : a->since_ms < b->since_ms;
}

static bool is_clearly_before(const struct rank *a, const struct rank *b)
{
    if (a->level != b->level) {
        return a->level < b->level;
    }
    return a->flow == b->flow ? since(a->since_ms, b->since_ms) > GRAIN_MS
                              : a->service < b->service;
}

/* The notice with the best request, if that is clearly before `own`, which may be NULL. */
static const struct gv_queue_notice *find_ahead(const struct gv_fair_queue *queue,
                                                const struct rank *own, uint64_t wall_ms)
{
    const struct gv_queue_notice *ahead = NULL;
    struct rank best = {.flow = 0};
    GV_LIST_EACH(&queue->heard, at, following)
    {
        const struct gv_queue_notice *notice = &GV_CONTAINER(at, struct heard, link)->notice;
        if (!gv_notice_has_waiting(notice)) {
            continue;
        }
        struct rank rank =
            rank_of(gv_flows_find(&queue->flows, notice->first_flow), notice->first_flow,
                    notice->first_since_ms,
                    since(later(notice->first_since_ms, notice->first_passed_ms), wall_ms));
        if ((own == NULL || is_clearly_before(&rank, own)) &&
            (ahead == NULL || is_before(&rank, &best))) {
            ahead = notice;
            best = rank;
        }
    }
    return ahead;
}

/* Find the first request at this node, and wake it if it is new there or nobody is ahead of it any
 * more. */
static void find_first(struct gv_fair_queue *queue, uint64_t wall_ms)
{
    struct gv_queued *first = NULL;
    struct rank best = {.flow = 0};
    GV_LIST_EACH(&queue->backlog, at, following)
    {
        const struct gv_queue_flow *flow = GV_CONTAINER(at, struct gv_queue_flow, link);
        struct rank rank =
            rank_of(flow, flow->id, head_of(flow)->since_ms, since(passed_since(flow), wall_ms));
        if (first == NULL || is_before(&rank, &best)) {
            first = head_of(flow);
            best = rank;
        }
    }
    /* After a step back of the clock its age is not known, and every notice would seem older. */
    best.since_ms = best.since_ms > wall_ms + GRAIN_MS ? 0 : best.since_ms;
    bool was_behind = queue->is_behind;
    bool is_new = first != queue->first;
    queue->first = first;
    queue->ahead = find_ahead(queue, first != NULL ? &best : NULL, wall_ms);
    queue->is_behind = queue->ahead != NULL;
    queue->has_news = queue->has_news || is_new;
    if (first != NULL && (is_new || (was_behind && queue->ahead == NULL))) {
        first->on_first(first);
    }
}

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

/* The link before which a request belongs that has waited before. That is usually near the front.
 */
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
        request->flow->queue->has_news = true;
        find_first(request->flow->queue, wall_ms);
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
    bool is_back = request->since_ms > 0;
    request->flow = flow;
    request->since_ms = is_back ? request->since_ms : wall_ms;
    queue->waiting[request->sender.priority] += 1;
    queue->busy_ms = wall_ms;
    flow->waiting += 1;
    if (gv_list_is_empty(&flow->requests)) {
        gv_list_add(&queue->backlog, &flow->link);
    }
    gv_list_add(is_back ? find_old_place(flow, request->since_ms) : &flow->requests,
                &request->link);
    if (head_of(flow) == request) {
        find_first(queue, wall_ms);
    }
    return GV_OK;
}

void gv_fair_queue_charge(struct gv_fair_queue *queue, const struct gv_sender *sender,
                          uint64_t tokens)
{
    struct gv_queue_flow *flow = gv_flows_of(&queue->flows, sender);
    if (flow != NULL) {
        flow->service = fmin(flow->service + (double)tokens * SERVICE_UNIT / sender->weight,
                             (double)SERVICE_MAX);
        queue->has_service = true;
    }
    /* Until the next tick, the flow could otherwise take all the room that there is. */
    if (queue->first != NULL && queue->first->flow == flow) {
        find_first(queue, queue->busy_ms);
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
    GV_LIST_EACH(&queue->heard, at, following)
    {
        const struct gv_queue_notice *notice = &GV_CONTAINER(at, struct heard, link)->notice;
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

/* A node knows only the number of requests at the others. So it takes those of the request's own
 * class to have arrived evenly since the oldest one. */
uint64_t gv_fair_queue_expected_wait(const struct gv_fair_queue *queue, enum gv_priority priority,
                                     uint64_t since_ms, uint64_t wall_ms)
{
    struct gv_queue_view view;
    gv_fair_queue_view(queue, wall_ms, &view);
    double per_hour = releases_per_hour(queue);
    GV_LIST_EACH(&queue->heard, at, following)
    {
        per_hour += GV_CONTAINER(at, struct heard, link)->notice.releases_per_hour;
    }
    if (per_hour < HOUR_MS / GV_QUEUE_PERIOD_MS) {
        return view.longest_ms;
    }
    double newer = (double)since(since_ms, wall_ms) / (double)later(view.longest_ms, 1);
    double ahead = view.all[priority] * fmax(1 - newer, 0);
    for (uint32_t i = 0; i < (uint32_t)priority; i++) {
        ahead += view.all[i];
    }
    return (uint64_t)((ahead + 1) * HOUR_MS / per_hour);
}

static uint64_t debt_limit_ms(const struct gv_fair_queue *queue, uint64_t wall_ms)
{
    return earlier((uint64_t)(DEBT_SHARE * (double)gv_fair_queue_longest_wait(queue, wall_ms)),
                   DUE_AHEAD_MAX_MS);
}

/* Urgent requests do not wait for credit while the queue may run up debt. */
uint64_t gv_fair_queue_credit(const struct gv_fair_queue *queue, uint64_t wall_ms)
{
    bool may_borrow =
        is_urgent(queue->first) && queue->due_ms <= wall_ms + debt_limit_ms(queue, wall_ms);
    return may_borrow ? UINT64_MAX : since(queue->due_ms, wall_ms);
}

/* A request that has found room pays too. So nothing is swapped in while the queue moves fast
 * enough by itself, also if room comes in bursts. */
static void pay(struct gv_fair_queue *queue, const struct gv_hold *hold, uint64_t wall_ms)
{
    uint64_t latest_ms =
        wall_ms + (hold->is_forced ? DUE_AHEAD_MAX_MS : debt_limit_ms(queue, wall_ms));
    queue->due_ms = later(queue->due_ms, earlier(queue->due_ms + hold->cost_ms, latest_ms));
    queue->own_due_ms = queue->due_ms;
}

void gv_fair_queue_remove(struct gv_queued *request, const struct gv_hold *hold, uint64_t wall_ms)
{
    struct gv_queue_flow *flow = request->flow;
    struct gv_fair_queue *queue = flow->queue;
    gv_list_remove(&request->link);
    request->flow = NULL;
    flow->waiting -= 1;
    queue->waiting[request->sender.priority] -= 1;
    queue->busy_ms = wall_ms;
    if (gv_list_is_empty(&flow->requests)) {
        gv_list_remove(&flow->link);
    }
    if (hold != NULL) {
        flow->released_ms = wall_ms;
        queue->release_count += 1;
        pay(queue, hold, wall_ms);
    }
    if (request == queue->first) {
        find_first(queue, wall_ms);
    }
}

/* ---- notices ---- */

/* Add a flow. If the notice is full, it replaces the one with the least service but the first. */
static void tell_flow(struct gv_queue_notice *notice, const struct gv_queue_flow *flow)
{
    struct gv_notice_flow told = {flow->id, (uint64_t)flow->service, flow->released_ms};
    if (notice->flow_count < GV_NOTICE_FLOWS_MAX) {
        notice->flows[notice->flow_count++] = told;
        return;
    }
    struct gv_notice_flow *least = &notice->flows[1];
    for (uint32_t i = 2; i < GV_NOTICE_FLOWS_MAX; i++) {
        least = notice->flows[i].service < least->service ? &notice->flows[i] : least;
    }
    *least = least->service < told.service ? told : *least;
}

bool gv_fair_queue_make_notice(struct gv_fair_queue *queue, uint64_t wall_ms,
                               struct gv_queue_notice *notice)
{
    /* With one flow, its service decides nothing. */
    bool has_service = queue->has_service && queue->flows.by_id.count > 1;
    uint64_t interval_ms = has_service ? GRAIN_MS : GV_NOTICE_RENEW_MS;
    if (!queue->has_news &&
        (!gv_fair_queue_is_busy(queue) || apart(queue->told_ms, wall_ms) < interval_ms)) {
        return false;
    }
    queue->has_news = false;
    queue->has_service = false;
    queue->told_ms = wall_ms;
    *notice = (struct gv_queue_notice){.due_ms = queue->own_due_ms,
                                       .releases_per_hour = releases_per_hour(queue)};
    memcpy(notice->key, queue->key, sizeof notice->key);
    memcpy(notice->waiting, queue->waiting, sizeof notice->waiting);
    const struct gv_queue_flow *first = queue->first != NULL ? queue->first->flow : NULL;
    if (first != NULL) {
        /* Its service is always told. Otherwise two nodes could each take the other's request for
         * the better one. */
        tell_flow(notice, first);
        notice->first_flow = first->id;
        notice->first_since_ms = queue->first->since_ms;
        notice->first_passed_ms = passed_since(first);
        notice->oldest_since_ms = oldest_since(queue);
        notice->reason = queue->reason;
    }
    size_t cursor = 0;
    struct gv_slice id;
    void *value;
    while (gv_map_next(&queue->flows.by_id, &cursor, &id, &value)) {
        const struct gv_queue_flow *flow = value;
        if (flow != first && flow->service > 0) {
            tell_flow(notice, flow);
        }
    }
    return true;
}

static void count_notice(struct gv_fair_queue *queue, struct gv_queue_notice *notice,
                         uint64_t wall_ms)
{
    uint32_t counted = 0;
    for (uint32_t i = 0; i < notice->flow_count; i++) {
        struct gv_notice_flow told = notice->flows[i];
        struct gv_queue_flow *flow = gv_flows_open(&queue->flows, told.id);
        if (flow != NULL) {
            told.service = earlier(told.service, SERVICE_MAX);
            flow->remote_service += told.service;
            flow->remote_released_ms =
                later(flow->remote_released_ms, earlier(told.released_ms, wall_ms));
            flow->mentions += 1;
            notice->flows[counted++] = told;
        }
    }
    notice->flow_count = counted;
    queue->remote_waiting += gv_notice_has_waiting(notice);
}

static void discount_notice(struct gv_fair_queue *queue, const struct gv_queue_notice *notice)
{
    for (uint32_t i = 0; i < notice->flow_count; i++) {
        struct gv_queue_flow *flow = gv_flows_find(&queue->flows, notice->flows[i].id);
        flow->remote_service -= notice->flows[i].service;
        flow->mentions -= 1;
    }
    queue->remote_waiting -= gv_notice_has_waiting(notice);
}

static struct heard *find_heard(const struct gv_fair_queue *queue, uint64_t node)
{
    GV_LIST_EACH(&queue->heard, at, following)
    {
        if (GV_CONTAINER(at, struct heard, link)->node == node) {
            return GV_CONTAINER(at, struct heard, link);
        }
    }
    return NULL;
}

static void drop_heard(struct gv_fair_queue *queue, struct heard *heard)
{
    discount_notice(queue, &heard->notice);
    queue->ahead = queue->ahead != &heard->notice ? queue->ahead : NULL;
    queue->heard_count -= 1;
    gv_list_remove(&heard->link);
    gv_mem_free(GV_MEM_REQUEST, heard);
}

void gv_fair_queue_apply_notice(struct gv_fair_queue *queue, uint64_t node,
                                const struct gv_queue_notice *notice, uint64_t wall_ms)
{
    struct heard *heard = find_heard(queue, node);
    if (heard == NULL) {
        heard = queue->heard_count < GV_QUEUE_NODES_MAX ? gv_mem_new(GV_MEM_REQUEST, sizeof *heard)
                                                        : NULL;
        if (heard == NULL) {
            return;
        }
        heard->node = node;
        gv_list_add(&queue->heard, &heard->link);
        queue->heard_count += 1;
    }
    discount_notice(queue, &heard->notice);
    heard->notice = *notice;
    heard->at_ms = wall_ms;
    count_notice(queue, &heard->notice, wall_ms);
    if (notice->due_ms <= wall_ms + DUE_AHEAD_MAX_MS) {
        queue->due_ms = later(queue->due_ms, notice->due_ms);
    }
    find_first(queue, wall_ms);
}

void gv_fair_queue_forget(struct gv_fair_queue *queue, uint64_t node)
{
    struct heard *heard = find_heard(queue, node);
    if (heard != NULL) {
        drop_heard(queue, heard);
        find_first(queue, queue->busy_ms); /* while anybody waits, the time of the last tick */
    }
}

/* ---- the whole ---- */

struct gv_fair_queue *gv_fair_queue_new(const char *key, uint64_t wall_ms)
{
    struct gv_fair_queue *queue = gv_mem_new(GV_MEM_REQUEST, sizeof *queue);
    if (queue != NULL) {
        (void)gv_slice_copy_text(gv_slice_text(key), queue->key, sizeof queue->key);
        gv_flows_init(&queue->flows, queue);
        gv_list_init(&queue->backlog);
        gv_list_init(&queue->heard);
        queue->due_ms = wall_ms; /* also if a notice opens it: no credit is older than the queue */
        queue->busy_ms = wall_ms;
        queue->faded_ms = wall_ms;
    }
    return queue;
}

void gv_fair_queue_free(struct gv_fair_queue *queue)
{
    GV_ASSERT(queue->first == NULL);
    GV_LIST_EACH(&queue->heard, at, following)
    {
        gv_mem_free(GV_MEM_REQUEST, GV_CONTAINER(at, struct heard, link));
    }
    gv_flows_deinit(&queue->flows);
    gv_mem_free(GV_MEM_REQUEST, queue);
}

/* This visits every flow, so it is not done at every tick. */
static void fade(struct gv_fair_queue *queue, uint64_t wall_ms)
{
    if (apart(queue->faded_ms, wall_ms) < GV_NOTICE_RENEW_MS) {
        return;
    }
    double factor = gv_decay_by_time(queue->faded_ms, wall_ms, GV_QUEUE_PERIOD_MS);
    bool was_busy = gv_fair_queue_is_busy(queue) || queue->busy_ms > queue->faded_ms;
    queue->faded_ms = wall_ms;
    queue->release_count = gv_decay(queue->release_count, factor, 0);
    queue->release_span_ms =
        gv_decay(queue->release_span_ms, factor, was_busy * (1 - factor) * GV_QUEUE_PERIOD_MS);
    gv_flows_fade(&queue->flows, factor);
}

void gv_fair_queue_tick(struct gv_fair_queue *queue, uint64_t wall_ms)
{
    GV_LIST_EACH(&queue->heard, at, following)
    {
        struct heard *heard = GV_CONTAINER(at, struct heard, link);
        if (apart(heard->at_ms, wall_ms) >= GV_NOTICE_STALE_MS) {
            drop_heard(queue, heard);
        }
    }
    if (queue->due_ms > wall_ms + DUE_AHEAD_MAX_MS) { /* the clock has stepped back */
        queue->due_ms = wall_ms;
        queue->own_due_ms = wall_ms;
    }
    fade(queue, wall_ms);
    find_first(queue, wall_ms);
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
    GV_LIST_EACH(&queue->heard, at, following)
    {
        const struct gv_queue_notice *notice = &GV_CONTAINER(at, struct heard, link)->notice;
        for (int i = 0; i < GV_PRIORITY_COUNT; i++) {
            view->all[i] =
                (uint32_t)earlier((uint64_t)view->all[i] + notice->waiting[i], UINT32_MAX);
        }
    }
}
