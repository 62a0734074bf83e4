/*
 * orders.c - keeps a worker out of service while its engine is halted by a call that an operator
 * has made through any node (routing/health/not_now.h). See health_check.h.
 *
 * Such an engine gets no health probes, which would time out, or make it compute without its
 * memory. The call that ends the halt may bypass the nodes, so they watch for its end:
 *
 * - A kind with a `sleep_path` reports it. Its health checks go on, and they decide.
 * - Otherwise a paused or updating engine is asked for one token, which it computes when it
 *   resumes.
 * - An engine without its memory is only asked for its models, to notice if it exits. That order
 *   lapses after --request-timeout-secs.
 */
#include "engines/health_check.h"

#include "grapevine/api/sample.h"

#define ASK_MS     1000u  /* from an order to the first question, and between two of them */
#define TIMEOUT_MS 30000u /* of a question; the next one follows */

static struct gv_order order_of(const struct gv_health_check *check)
{
    return gv_not_now_order(check->probe->shared->load, check->index);
}

static bool lacks_memory(struct gv_order order)
{
    return (order.halts & (GV_HALT_NO_WEIGHTS | GV_HALT_NO_CACHE)) != 0;
}

/* A new worker is first described by a health check, so that requests for its models can wait. */
static const char *find_reason(const struct gv_health_check *check)
{
    struct gv_order order = order_of(check);
    if (order.halts == 0 || !check->is_described || check->info.has_sleep_path) {
        return nullptr;
    }
    if (lacks_memory(order)) {
        return "asleep: its engine has released its memory, and requests wait until it takes it "
               "back";
    }
    return (order.halts & GV_HALT_UPDATING) != 0
               ? "updating: its engine is loading weights, and requests wait for that"
               : "paused: its engine was paused through a node, and requests wait until it resumes";
}

static void on_answer(void *owner, const struct gv_http_call_response *response)
{
    struct gv_health_check *check = owner;
    struct gv_order_watch *watch = &check->order_watch;
    bool is_gone = response->cause == GV_CAUSE_CONNECT;
    bool computes =
        !lacks_memory(watch->order) && response->cause == GV_CAUSE_NONE && response->status != 503;
    watch->ask_at_ms = gv_health_check_now_ms(check) + ASK_MS;
    watch->was_ready = watch->was_ready && !is_gone;
    if (is_gone || computes) {
        gv_not_now_end_order(check->probe->shared->load, check->index, watch->order);
    }
}

static void ask(struct gv_health_check *check, const struct gv_worker *worker)
{
    static const struct gv_fixed_sample models = {GV_HEALTH_CHECK_MODELS_PATH, nullptr};
    struct gv_order_watch *watch = &check->order_watch;
    const struct gv_canary_call canary = {
        .sample = lacks_memory(watch->order) ? &models : &gv_sample_completion,
        .rank = -1,
        .timeout_ms = TIMEOUT_MS,
        .on_done = on_answer,
        .owner = check};
    watch->ask_at_ms = gv_health_check_now_ms(check) + ASK_MS;
    (void)gv_canary_start(check, worker, &canary, &watch->call); /* a later tick asks again */
}

/* Other nodes learn of orders and queue limits with this node's opinion of the worker. */
static void publish(struct gv_health_check *check)
{
    const struct gv_worker *worker = gv_health_check_worker(check);
    if (worker != nullptr) {
        check->probe->events->on_opinion(check->probe->owner, worker);
    }
}

static void begin_order(struct gv_health_check *check, struct gv_order order)
{
    struct gv_order_watch *watch = &check->order_watch;
    gv_http_call_cancel(watch->call);
    watch->order = order;
    watch->seen_at_ms = gv_health_check_now_ms(check);
    watch->ask_at_ms = watch->seen_at_ms + ASK_MS;
    if (check->info.has_sleep_path) {
        gv_load_suspect(check->probe->shared->load, check->index);
    }
}

static void hold(struct gv_health_check *check, const struct gv_worker *worker, const char *reason)
{
    struct gv_order_watch *watch = &check->order_watch;
    const struct gv_probe_shared *shared = check->probe->shared;
    uint64_t now_ms = gv_health_check_now_ms(check);
    watch->was_ready =
        watch->reason != nullptr ? watch->was_ready : worker->state == GV_WORKER_READY;
    watch->reason = reason;
    if (lacks_memory(watch->order) &&
        now_ms >= watch->seen_at_ms + shared->config->request_timeout_ms) {
        watch->was_ready = false;
        gv_not_now_end_order(shared->load, check->index, watch->order);
    } else if (watch->call == nullptr && now_ms >= watch->ask_at_ms &&
               gv_ranks_leader(check) == check) {
        ask(check, worker);
    }
    gv_activity_withhold(shared->activity, worker->engine);
    gv_activity_note_pause(shared->activity, worker->engine, true);
    gv_health_check_set_state(check, GV_WORKER_NOT_READY, reason);
}

/* A worker that only the order kept out returns at once. So all engines of an update return
 * together, and the first does not get all waiting requests. */
static void release(struct gv_health_check *check, const struct gv_worker *worker)
{
    struct gv_order_watch *watch = &check->order_watch;
    watch->reason = nullptr;
    if (watch->was_ready) {
        char reason[160];
        gv_readiness_describe_limit(check, worker, reason);
        check->failure_count = 0;
        gv_health_check_set_state(check, GV_WORKER_READY, reason);
    } else {
        gv_load_suspect(check->probe->shared->load, check->index);
    }
}

/* The reason of a ready worker names its queue limit. Returns whether others must be sent it. */
static bool follow_limit(struct gv_health_check *check, const struct gv_worker *worker)
{
    struct gv_order_watch *watch = &check->order_watch;
    const struct gv_load_table *load = check->probe->shared->load;
    uint64_t now_ms = gv_health_check_now_ms(check);
    uint32_t limit = gv_not_now_limit(load, check->index, now_ms);
    uint32_t shown = gv_not_now_shown_limit(load, check->index, now_ms);
    bool is_news = shown != 0 && shown != watch->shown_limit;
    watch->shown_limit = shown;
    if (limit != watch->limit && worker->state == GV_WORKER_READY) {
        char reason[160];
        watch->limit = limit;
        gv_readiness_describe_limit(check, worker, reason);
        gv_health_check_set_state(check, GV_WORKER_READY, reason);
    }
    return is_news;
}

void gv_orders_tick(struct gv_health_check *check, const struct gv_worker *worker)
{
    struct gv_order_watch *watch = &check->order_watch;
    struct gv_load_table *load = check->probe->shared->load;
    struct gv_health_check *leader = gv_ranks_leader(check);
    gv_not_now_merge_order(load, check->index, order_of(leader));
    struct gv_order order = order_of(check);
    bool is_news = order.at_ms != watch->order.at_ms || order.halts != watch->order.halts;
    if (is_news) {
        begin_order(check, order);
    }
    const char *reason = find_reason(check);
    if (reason != nullptr) {
        hold(check, worker, reason);
    } else if (watch->reason != nullptr) {
        release(check, worker);
    } else {
        is_news = follow_limit(check, worker) || is_news;
    }
    if (order.halts != 0 && check->info.has_sleep_path && check->info.sleep == GV_ENGINE_AWAKE &&
        check->step == GV_HEALTH_CHECK_IDLE && check->probed_at_ms > watch->seen_at_ms) {
        gv_not_now_end_order(load, check->index, order);
    }
    if (is_news) {
        publish(check);
    }
}
