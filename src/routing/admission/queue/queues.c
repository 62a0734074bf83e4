/* queues.c - see queues.h. The table of the keys that have a queue, and its lock. */
#include "grapevine/routing/admission/queues.h"

#include "grapevine/base/lock.h"
#include "routing/admission/queue/fair_queue.h"
#include "routing/admission/queue/kept_places.h"
#include <math.h>
#include <stdatomic.h>
#include <stdio.h>

#define PARKED_PREFIX   "parked::"
#define DIVERTED_PREFIX PARKED_PREFIX "diverted::"

/* The interval at which the first request tries again while it waits for a slot or a prefill. These
 * end at any moment, and the engine's capacity is unused until that is noticed. */
#define AGAIN_MS 5u

struct gv_queues {
    struct gv_mutex lock;
    struct gv_map by_key; /* struct gv_fair_queue, owned */
    struct gv_kept_places places;
    _Atomic uint32_t count; /* queues plus kept places; read without the lock, to skip it at 0 */
    _Atomic bool has_lost_node;
    uint64_t drain_from_ms, drain_until_ms; /* 0: the node does not drain */
};

/* ---- names ---- */

const char *gv_priority_name(enum gv_priority priority)
{
#define PRIORITY_NAME(name, text) text,
    static const char *const names[] = {GV_PRIORITY_LIST(PRIORITY_NAME)};
#undef PRIORITY_NAME
    GV_ASSERT(priority < GV_PRIORITY_COUNT);
    return names[priority];
}

uint64_t gv_queues_tenant(struct gv_slice name)
{
    static const uint64_t fixed[2] = {0, 0};
    return name.len > 0 ? gv_siphash(fixed, name) | UINT64_C(1) << 63 : 0;
}

void gv_queues_parked_key(const char *key, char parked[GV_KEY_MAX])
{
    (void)snprintf(parked, GV_KEY_MAX, PARKED_PREFIX "%.*s",
                   (int)(GV_KEY_MAX - sizeof PARKED_PREFIX), key);
}

void gv_queues_diverted_key(const char *key, char diverted[GV_KEY_MAX])
{
    (void)snprintf(diverted, GV_KEY_MAX, DIVERTED_PREFIX "%.*s",
                   (int)(GV_KEY_MAX - sizeof DIVERTED_PREFIX), key);
}

/* ---- the table ---- */

enum gv_err gv_queues_new(struct gv_queues **queues)
{
    struct gv_queues *made = gv_mem_new(GV_MEM_GENERAL, sizeof *made);
    if (made == NULL) {
        return GV_ENOMEM;
    }
    gv_mutex_init(&made->lock);
    gv_map_init(&made->by_key, GV_MEM_REQUEST, GV_QUEUES_MAX, NULL);
    gv_kept_places_init(&made->places);
    *queues = made;
    return GV_OK;
}

void gv_queues_free(struct gv_queues *queues)
{
    if (queues == NULL) {
        return;
    }
    size_t cursor = 0;
    for (struct gv_fair_queue *queue;
         (queue = gv_map_next_value(&queues->by_key, &cursor)) != NULL;) {
        gv_fair_queue_free(queue);
    }
    gv_map_deinit(&queues->by_key);
    gv_kept_places_deinit(&queues->places);
    gv_mutex_deinit(&queues->lock);
    gv_mem_free(GV_MEM_GENERAL, queues);
}

static bool has_any(const struct gv_queues *queues)
{
    return atomic_load_explicit(&queues->count, memory_order_relaxed) > 0;
}

static void update_count(struct gv_queues *queues)
{
    size_t count = queues->by_key.count + queues->places.by_id.count;
    atomic_store_explicit(&queues->count, (uint32_t)count, memory_order_relaxed);
}

static struct gv_fair_queue *find_queue(const struct gv_queues *queues, const char *key)
{
    return gv_map_find(&queues->by_key, gv_slice_text(key));
}

static enum gv_err open_queue(struct gv_queues *queues, const char *key, uint64_t wall_ms,
                              struct gv_fair_queue **queue)
{
    *queue = find_queue(queues, key);
    if (*queue != NULL) {
        return GV_OK;
    }
    struct gv_fair_queue *made = gv_fair_queue_new(key, wall_ms);
    if (made == NULL) {
        return GV_ENOMEM;
    }
    enum gv_err err = gv_map_put(&queues->by_key, gv_slice_text(made->key), made);
    if (err != GV_OK) {
        gv_fair_queue_free(made);
        return err;
    }
    update_count(queues);
    *queue = made;
    return GV_OK;
}

void gv_queues_set_lost_node(struct gv_queues *queues, bool has_lost_node)
{
    atomic_store_explicit(&queues->has_lost_node, has_lost_node, memory_order_relaxed);
}

void gv_queues_drain(struct gv_queues *queues, uint64_t wall_ms, uint64_t span_ms)
{
    gv_mutex_lock(&queues->lock);
    queues->drain_from_ms = wall_ms;
    queues->drain_until_ms = wall_ms + span_ms;
    gv_mutex_unlock(&queues->lock);
}

/* ---- a request ---- */

/* Must the first request of a draining node go now, so that the last one goes in time? The
 * remaining time is divided evenly: with 9 requests and 20 s left, one goes every 2 s. */
static bool must_go_for_drain(const struct gv_queues *queues, const struct gv_fair_queue *queue,
                              uint64_t wall_ms)
{
    uint64_t count = 0;
    for (int i = 0; i < GV_PRIORITY_COUNT; i++) {
        count += queue->waiting[i];
    }
    uint64_t from_ms = later(queues->drain_from_ms, queue->released_ms);
    return queues->drain_until_ms > 0 &&
           since(from_ms, wall_ms) * (count + 1) >= since(from_ms, queues->drain_until_ms);
}

/* Must this sender's requests wait in the router while all batches are full? An engine serves its
 * own queue in the order of arrival. So those wait here that may have to be overtaken: bulk
 * requests by higher classes, and a tenant's requests by those of other tenants. */
static bool yields_slots(const struct gv_sender *sender)
{
    return sender->priority == GV_PRIORITY_BULK ||
           (sender->priority == GV_PRIORITY_DEFAULT && sender->tenant != 0);
}

static bool has_diverted(struct gv_queues *queues, const char *key)
{
    char diverted[GV_KEY_MAX];
    gv_queues_diverted_key(key, diverted);
    return find_queue(queues, diverted) != NULL;
}

/* A start is deferred only while memory is short, and only placement finds out that this is over.
 * Until then, every newer request would pass it and spend the credit that it waits for. So unless
 * the queue waits for memory, this node's first request asks again. The others follow once some
 * quote has shown that memory suffices. */
static bool may_have_outdated_claim(const struct gv_fair_queue *queue,
                                    const struct gv_queued *request)
{
    return request->quote.claim == GV_CLAIM_START &&
           gv_fair_queue_reason(queue) != GV_HOLD_MEMORY &&
           (queue->first == request || !queue->quote.is_rotating);
}

struct gv_queue_status gv_queues_status(struct gv_queues *queues, const char *key,
                                        const struct gv_queued *request, uint64_t wall_ms)
{
    struct gv_queue_status status = {.position = GV_POSITION_ALONE,
                                     .is_urgent = request->sender.priority < GV_PRIORITY_DEFAULT,
                                     .is_outranked = request->sender.priority == GV_PRIORITY_BULK,
                                     .has_target = request->sender.target_ms > 0,
                                     .yields_slots = yields_slots(&request->sender)};
    status.has_lost_node = atomic_load_explicit(&queues->has_lost_node, memory_order_relaxed);
    if (!has_any(queues)) {
        return status;
    }
    gv_mutex_lock(&queues->lock);
    bool is_waiting = gv_queued_is_waiting(request);
    const struct gv_fair_queue *queue = is_waiting ? request->flow->queue : find_queue(queues, key);
    if (queue != NULL && gv_fair_queue_is_busy(queue)) {
        bool must_go = queue->first == request && must_go_for_drain(queues, queue, wall_ms);
        status.is_begun = request->quote.claim == GV_CLAIM_BEGUN;
        status.is_stalled = is_waiting && gv_fair_queue_is_stalled(request, wall_ms);
        bool is_first =
            must_go || status.is_stalled || (queue->first == request && queue->ahead == NULL);
        status.position = is_first ? GV_POSITION_FIRST : GV_POSITION_BEHIND;
        status.first_reason = gv_fair_queue_reason(queue);
        status.queues = queues;
        status.since_ms = request->since_ms;
        status.is_suspended = is_waiting && request->reason != GV_HOLD_SLOTS;
        status.credit_ms = must_go || status.is_stalled ? UINT64_MAX
                           : is_first                   ? gv_fair_queue_credit(queue, wall_ms)
                                                        : 0;
        /* A request that waits only for a slot may pass those that wait for something else. */
        bool may_pass = request->reason == GV_HOLD_SLOTS && status.first_reason != GV_HOLD_SLOTS;
        /* So may one that waits for a certain worker; see partition.h. */
        may_pass = may_pass || (status.has_lost_node && queue->is_partitioned);
        status.keeps_waiting =
            is_waiting && !is_first && !may_pass && !may_have_outdated_claim(queue, request);
        status.pace = status.keeps_waiting ? status.pace : gv_fair_queue_pacing(queue).pace;
        status.has_target |= queue->has_target;
        status.length =
            status.keeps_waiting ? 0 : (uint32_t)fmin(gv_fair_queue_length(queue), UINT32_MAX);
        status.has_slot_queue =
            status.first_reason == GV_HOLD_SLOTS || request->reason == GV_HOLD_SLOTS;
    }
    status.is_overflowing = queue != NULL && !status.keeps_waiting && has_diverted(queues, key);
    if (queue != NULL) {
        const struct gv_flows *flows = &queue->flows;
        status.small_bytes = gv_fair_queue_small_bytes(queue);
        status.has_urgent = gv_flows_tokens_above(flows, GV_PRIORITY_DEFAULT) > 0;
        status.higher_tokens =
            status.is_outranked ? gv_flows_tokens_above(flows, GV_PRIORITY_BULK) : 0;
        status.is_outranked = status.higher_tokens > 0;
        status.spare_bytes =
            gv_flows_spare_bytes(flows, &request->sender, queue->quote.fleet_bytes);
    }
    gv_mutex_unlock(&queues->lock);
    return status;
}

/* Since when an earlier try of the request has waited; 0: no place is kept for it. */
static uint64_t kept_since(const struct gv_queues *queues, const struct gv_queued *request)
{
    return request->fingerprint != 0
               ? gv_kept_places_since(&queues->places, gv_kept_places_id(request))
               : 0;
}

/* Store why the request waits. Returns the `again_ms` of gv_queues_hold(). */
static uint32_t note_hold(struct gv_queued *request, enum gv_hold_reason reason)
{
    struct gv_fair_queue *queue = request->flow->queue;
    request->reason = reason != GV_HOLD_NONE ? reason : request->reason;
    if (queue->first != request) {
        return 0;
    }
    if (reason != GV_HOLD_NONE && reason != GV_HOLD_TURN && reason != queue->reason) {
        queue->reason = reason;
        queue->must_publish = true;
    }
    /* The longer interval is enough for memory, which frees slowly, and behind another node's
     * request, where on_first reports the turn. */
    return reason == GV_HOLD_MEMORY || queue->ahead != NULL ? GRAIN_MS : AGAIN_MS;
}

enum gv_err gv_queues_hold(struct gv_queues *queues, const char *key, struct gv_queued *request,
                           enum gv_hold_reason reason, uint64_t wall_ms, uint32_t *again_ms)
{
    enum gv_err err = GV_OK;
    gv_mutex_lock(&queues->lock);
    /* The kept place is looked up on every call, because a retry may arrive before the notice from
     * the node that the client left. */
    gv_fair_queue_backdate(request, kept_since(queues, request), wall_ms);
    if (!gv_queued_is_waiting(request)) {
        struct gv_fair_queue *queue;
        err = open_queue(queues, key, wall_ms, &queue);
        err = err == GV_OK ? gv_fair_queue_add(queue, request, wall_ms) : err;
    }
    *again_ms = err == GV_OK ? note_hold(request, reason) : 0;
    gv_mutex_unlock(&queues->lock);
    return err;
}

void gv_queues_note_quote(struct gv_queues *queues, struct gv_queued *request,
                          const struct gv_quote *quote)
{
    if (gv_queued_is_waiting(request) && quote->bytes_per_ms > 0) {
        gv_mutex_lock(&queues->lock);
        gv_fair_queue_note_quote(request, quote);
        gv_mutex_unlock(&queues->lock);
    }
}

static void ignore_first(struct gv_queued *entry)
{
    (void)entry;
}

void gv_queues_count_diverted(struct gv_queues *queues, const char *key, struct gv_queued *entry,
                              uint64_t wall_ms)
{
    char diverted[GV_KEY_MAX];
    uint32_t again_ms = 0;
    gv_queues_diverted_key(key, diverted);
    *entry = (struct gv_queued){.sender = {.weight = 1, .priority = GV_PRIORITY_DEFAULT},
                                .on_first = ignore_first};
    enum gv_err err = gv_queues_hold(queues, diverted, entry, GV_HOLD_TURN, wall_ms, &again_ms);
    (void)err;
}

void gv_queues_release(struct gv_queues *queues, struct gv_queued *request,
                       const struct gv_hold *hold, uint64_t wall_ms)
{
    if (request->since_ms == 0 && !has_any(queues)) {
        return;
    }
    gv_mutex_lock(&queues->lock);
    if (gv_queued_is_waiting(request)) {
        gv_fair_queue_remove(request, hold, wall_ms);
    }
    /* A retry inherits the waiting time even if it goes at once, because its client may give up
     * again. Then a placed request uses its kept place up, and an unserved one leaves one. */
    uint64_t kept_ms = kept_since(queues, request);
    gv_fair_queue_backdate(request, kept_ms, wall_ms);
    if (hold != NULL ? kept_ms > 0 : request->since_ms > 0 && request->fingerprint != 0) {
        struct gv_notice_place change = {gv_kept_places_id(request),
                                         hold != NULL ? 0 : request->since_ms};
        gv_kept_places_note(&queues->places, change, true, wall_ms);
        update_count(queues);
    }
    gv_mutex_unlock(&queues->lock);
}

void gv_queues_leave(struct gv_queues *queues, struct gv_queued *request, uint64_t wall_ms)
{
    gv_queues_release(queues, request, NULL, wall_ms);
}

void gv_queues_charge_prompt(struct gv_queues *queues, const char *key,
                             const struct gv_sender *sender, uint64_t tokens, uint32_t held_bytes)
{
    if (!has_any(queues)) {
        return;
    }
    gv_mutex_lock(&queues->lock);
    struct gv_fair_queue *queue = find_queue(queues, key);
    if (queue != NULL) {
        gv_fair_queue_charge(queue, sender, tokens, held_bytes);
    }
    gv_mutex_unlock(&queues->lock);
}

void gv_queues_charge(struct gv_queues *queues, const char *key, const struct gv_sender *sender,
                      uint64_t tokens)
{
    gv_queues_charge_prompt(queues, key, sender, tokens, 0);
}

double gv_queues_share(struct gv_queues *queues, const char *key, const struct gv_worker *worker)
{
    double own = 1;
    double others = 0;
    size_t cursor = 0;
    gv_mutex_lock(&queues->lock);
    for (const struct gv_fair_queue *queue;
         (queue = gv_map_next_value(&queues->by_key, &cursor)) != NULL;) {
        enum gv_pool pool = GV_POOL_REGULAR;
        struct gv_slice model;
        if (strcmp(queue->key, key) == 0) {
            own = fmax(gv_fair_queue_length(queue), 1);
        } else if (gv_key_split(gv_slice_text(queue->key), &pool, &model) == GV_OK &&
                   pool == worker->pool && gv_worker_serves(worker, model)) {
            others += gv_fair_queue_length(queue);
        }
    }
    gv_mutex_unlock(&queues->lock);
    return own / (own + others);
}

/* ---- the other nodes ---- */

bool gv_queues_tick(struct gv_queues *queues, uint64_t wall_ms,
                    void (*publish)(void *owner, const struct gv_queue_notice *notice), void *owner)
{
    if (!has_any(queues)) {
        return false;
    }
    gv_mutex_lock(&queues->lock);
    size_t cursor = 0;
    struct gv_queue_notice notice;
    for (struct gv_fair_queue *queue;
         (queue = gv_map_next_value(&queues->by_key, &cursor)) != NULL;) {
        gv_fair_queue_tick(queue, wall_ms);
        if (publish != NULL && gv_fair_queue_make_notice(queue, wall_ms, &notice)) {
            publish(owner, &notice);
        }
        if (wall_ms - queue->busy_ms >= GV_QUEUE_PERIOD_MS) {
            gv_fair_queue_free(gv_map_take(&queues->by_key, gv_slice_text(queue->key)));
        }
    }
    gv_kept_places_expire(&queues->places, wall_ms);
    while (publish != NULL && gv_kept_places_make_notice(&queues->places, &notice)) {
        publish(owner, &notice);
    }
    update_count(queues);
    bool has_queue = queues->by_key.count > 0;
    gv_mutex_unlock(&queues->lock);
    return has_queue;
}

void gv_queues_apply_notice(struct gv_queues *queues, uint64_t node,
                            const struct gv_queue_notice *notice, uint64_t wall_ms)
{
    GV_ASSERT(notice->flow_count <= GV_NOTICE_FLOWS_MAX && notice->reason < GV_HOLD_COUNT);
    GV_ASSERT(notice->place_count <= GV_NOTICE_PLACES_MAX);
    gv_mutex_lock(&queues->lock);
    for (uint32_t i = 0; i < notice->place_count; i++) {
        gv_kept_places_note(&queues->places, notice->places[i], false, wall_ms);
    }
    update_count(queues);
    struct gv_fair_queue *queue = find_queue(queues, notice->key);
    if (queue != NULL || (gv_notice_has_waiting(notice) &&
                          open_queue(queues, notice->key, wall_ms, &queue) == GV_OK)) {
        gv_fair_queue_apply_notice(queue, node, notice, wall_ms);
    }
    gv_mutex_unlock(&queues->lock);
}

void gv_queues_forget(struct gv_queues *queues, uint64_t node)
{
    gv_mutex_lock(&queues->lock);
    size_t cursor = 0;
    for (struct gv_fair_queue *queue;
         (queue = gv_map_next_value(&queues->by_key, &cursor)) != NULL;) {
        gv_fair_queue_forget(queue, node);
    }
    gv_mutex_unlock(&queues->lock);
}

/* ---- views ---- */

bool gv_queues_view(struct gv_queues *queues, const char *key, uint64_t wall_ms,
                    struct gv_queue_view *view)
{
    *view = (struct gv_queue_view){.reason = GV_HOLD_NONE};
    (void)gv_slice_copy_text(gv_slice_text(key), view->key, sizeof view->key);
    gv_mutex_lock(&queues->lock);
    const struct gv_fair_queue *queue = find_queue(queues, key);
    if (queue != NULL) {
        gv_fair_queue_view(queue, wall_ms, view);
        view->outlook = gv_fair_queue_pacing(queue).outlook;
    }
    gv_mutex_unlock(&queues->lock);
    return queue != NULL;
}

static struct gv_wait_estimate estimate_wait(struct gv_queues *queues, const char *key,
                                             const struct gv_queued *request, uint64_t wall_ms)
{
    struct gv_wait_estimate estimate = {0, 0};
    if (!has_any(queues)) {
        return estimate;
    }
    gv_mutex_lock(&queues->lock);
    const struct gv_fair_queue *queue = find_queue(queues, key);
    uint64_t since_ms = request->since_ms > 0 ? request->since_ms : kept_since(queues, request);
    if (queue != NULL) {
        estimate = gv_fair_queue_estimate_wait(queue, request->sender.priority,
                                               since_ms > 0 ? since_ms : wall_ms, wall_ms);
    }
    gv_mutex_unlock(&queues->lock);
    return estimate;
}

uint64_t gv_queues_expected_wait(struct gv_queues *queues, const char *key,
                                 const struct gv_queued *request, uint64_t wall_ms)
{
    return estimate_wait(queues, key, request, wall_ms).expected_ms;
}

uint64_t gv_queues_forecast(struct gv_queues *queues, const char *key,
                            const struct gv_queued *request, uint64_t wall_ms)
{
    return estimate_wait(queues, key, request, wall_ms).forecast_ms;
}

uint32_t gv_queues_views(struct gv_queues *queues, uint64_t wall_ms, struct gv_queue_view *views,
                         uint32_t max_count)
{
    uint32_t count = 0;
    size_t cursor = 0;
    gv_mutex_lock(&queues->lock);
    for (const struct gv_fair_queue *queue;
         count < max_count && (queue = gv_map_next_value(&queues->by_key, &cursor)) != NULL;) {
        if (!gv_slice_starts_with(gv_slice_text(queue->key), PARKED_PREFIX)) {
            gv_fair_queue_view(queue, wall_ms, &views[count++]);
        }
    }
    gv_mutex_unlock(&queues->lock);
    return count;
}

uint32_t gv_queues_flows(struct gv_queues *queues, const char *key, uint64_t wall_ms,
                         struct gv_flow_view *views, uint32_t max_count)
{
    gv_mutex_lock(&queues->lock);
    const struct gv_fair_queue *queue = find_queue(queues, key);
    uint32_t count = queue != NULL ? gv_flows_view(&queue->backlog, wall_ms, views, max_count) : 0;
    gv_mutex_unlock(&queues->lock);
    return count;
}
