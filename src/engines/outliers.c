/*
 * outliers.c - compares each worker's recent progress with its own counters and its peers, and
 * ejects it while it is frozen. See health_check.h, and routing/health/outlier.h for the rules.
 *
 * A peer is a ready worker of another engine, with the same pool and model.
 */
#include "engines/health_check.h"

#include "grapevine/base/log.h"
#include "grapevine/routing/estimation/batch_limit.h"
#include "grapevine/routing/estimation/sampling.h"

/* The check of the worker `distance` places behind `worker` in the view; NULL: that is no peer. */
static const struct gv_outlier_check *find_peer(const struct gv_health_check *check,
                                                const struct gv_worker *worker, uint32_t distance)
{
    const struct gv_registry_view *view = check->probe->view;
    const struct gv_worker *other = &view->workers[(check->place + distance) % view->count];
    const struct gv_health_check *peer = check->probe->by_index[other->index];
    bool is_peer = peer != NULL && other->state == GV_WORKER_READY && other->pool == worker->pool &&
                   other->engine != worker->engine && gv_ejection_shares_model(worker, other);
    return is_peer ? &peer->outlier_check : NULL;
}

/* ---- frozen workers ---- */

/* How long the queued prompts may keep the engine in one step, which holds at most one context. */
static uint64_t prefill_ms(const struct gv_probe_shared *shared, const struct gv_worker *worker,
                           uint64_t queued_bytes)
{
    if (queued_bytes == 0) {
        return 0;
    }
    struct gv_load_belief estimate = gv_load_belief(shared->load, worker->index);
    double bytes = (double)queued_bytes;
    if (worker->context_tokens > 0) {
        bytes = fmin(bytes, worker->context_tokens * estimate.bytes_per_token);
    }
    return (uint64_t)fmin(GV_NOISE_FACTOR * gv_service_prefill_ms(&estimate.service, bytes, 0),
                          (double)shared->config->worker_busy_ms);
}

/* A worker that is out of service for another reason, such as a pause, owes no progress. Nor is the
 * time counted in which this process itself was stopped. */
static bool is_watched(const struct gv_outlier_check *own, const struct gv_worker *worker)
{
    const struct gv_health_check *check = own->check;
    const struct gv_probe_shared *shared = check->probe->shared;
    const struct gv_freeze *freeze = &own->freeze;
    if (shared->config->worker_freeze_ms == 0 || worker->health.is_off ||
        gv_engine_find(worker->runtime)->canaries == NULL) {
        return false;
    }
    if (freeze->is_frozen) {
        return !gv_activity_is_withheld(shared->activity, worker->engine);
    }
    return worker->state == GV_WORKER_READY &&
           (freeze->since_ms == 0 || freeze->since_ms >= check->probe->running_since_ms);
}

/* A worker of a pair runs nothing while its KV cache is full of prompts that await their transfer,
 * and the canary queues behind the others. Only a running scheduler counts it as waiting, so that
 * is progress here. A regular worker has no partner to wait for. */
static uint32_t counters_of(const struct gv_worker *worker, const struct gv_load_report *report)
{
    bool may_be_blocked = worker->pool != GV_POOL_REGULAR && report->running == 0;
    return may_be_blocked && report->progress != 0 ? (report->progress ^ report->waiting << 1) | 1
                                                   : report->progress;
}

/* `worker` may also be a rank. */
static void watch_progress(struct gv_outlier_check *own, const struct gv_worker *worker,
                           const struct gv_load_report *report, uint64_t now_ms)
{
    struct gv_health_check *check = own->check;
    const struct gv_probe_shared *shared = check->probe->shared;
    uint64_t limit_ms = shared->config->worker_freeze_ms;
    struct gv_load load = gv_load_get(shared->load, worker->index);
    struct gv_freeze_facts facts = {
        .has_requests = load.own_count > 0 || load.remote_count > 0,
        .has_output = gv_outlier_take_tokens(shared->load, worker->index) || own->has_canary_passed,
        .counters = counters_of(worker, report),
        .polled_at_ms = report->at_ms,
        .prefill_ms = prefill_ms(shared, worker, load.own_bytes + load.remote_bytes)};
    own->has_canary_passed = false;
    if (!facts.has_requests && own->freeze.since_ms == 0) {
        return;
    }
    if (is_watched(own, worker)) {
        gv_freeze_step(&own->freeze, &facts, limit_ms, now_ms);
    } else {
        own->freeze = (struct gv_freeze){.since_ms = 0};
    }
    if (own->freeze.is_suspect) {
        gv_canary_send(own, worker);
    } else {
        gv_http_call_cancel(own->canary);
    }
    /* A response saves the extra poll, but not that of another rank. It is no proof of progress,
     * since the HTTP server of a frozen engine still sends errors and keep-alives. */
    bool seems_busy =
        !own->freeze.is_suspect &&
        now_ms < gv_activity_last(shared->activity, GV_ACTIVITY_SERVED, worker->index) +
                     limit_ms / GV_FREEZE_POLLS;
    uint64_t poll_at_ms = gv_freeze_poll_at_ms(&own->freeze, limit_ms);
    if (now_ms >= poll_at_ms && report->at_ms > 0 && !seems_busy) {
        gv_load_poll_hurry(check, poll_at_ms, limit_ms / GV_FREEZE_POLLS);
    }
}

/* A frozen rank is ejected while its engine computes at others. Where all ranks have stopped, as
 * those of a mixture-of-experts model do together, the worker as a whole is frozen instead. */
static void watch_rank(struct gv_outlier_check *own, const struct gv_worker *rank, uint64_t now_ms)
{
    struct gv_load_table *load = own->check->probe->shared->load;
    struct gv_load_report report = {.at_ms = 0};
    (void)gv_load_heard(load, rank->index, &report);
    watch_progress(own, rank, &report, now_ms);
    const struct gv_freeze *engine = &own->check->outlier_check.freeze;
    struct gv_outlier before = gv_outlier_get(load, rank->index);
    if (engine->is_frozen && !before.is_frozen) {
        own->freeze = (struct gv_freeze){.since_ms = 0}; /* it may be the last to show progress */
    }
    bool is_out = own->freeze.is_frozen && (before.is_frozen || !engine->is_suspect);
    if (is_out != before.is_frozen) {
        gv_outlier_set(load, rank->index,
                       (struct gv_outlier){.is_frozen = is_out,
                                           .is_lost = before.is_lost,
                                           .is_ejected = is_out || before.is_lost});
        /* Event: One data-parallel rank of an engine computes nothing, and the others get its
         * requests, or (`on` is false) that has ended. */
        gv_log(is_out ? GV_LOG_WARN : GV_LOG_INFO, "worker.rank_frozen",
               GV_STR("worker", own->check->url), GV_UINT("rank", rank->rank),
               GV_FLAG("on", is_out));
    }
}

/* ---- slow workers ---- */

static struct gv_speed_facts speed_facts(struct gv_load_table *table,
                                         const struct gv_worker *worker,
                                         const struct gv_load_report *report, double slow_ratio)
{
    struct gv_cache_told cache = gv_engine_cache_told(gv_load_cache(table, worker->index));
    struct gv_load load = gv_load_get(table, worker->index);
    struct gv_load_belief estimate = gv_load_belief(table, worker->index);
    uint32_t requests = load.own_count + load.remote_count;
    uint64_t watched_bytes = load.own_watched_bytes + load.remote_watched_bytes;
    /* The estimator lowers the speed of a worker that is marked, which must not excuse it. */
    double bytes_per_ms = gv_service_peak_speed(&estimate.service) * fmax(slow_ratio, 1);
    struct gv_speed_facts facts = {
        .requests = requests,
        .batch_limit = gv_batch_limit_of(table, worker->index).requests,
        .has_prompts = watched_bytes > 0,
        .has_unstreamed = load.own_bytes + load.remote_bytes > watched_bytes,
        .generates = worker->pool != GV_POOL_PREFILL,
        .has_hidden_waits = cache.farthest != GV_TIER_DEVICE || cache.rank_count > 1,
        .context_tokens = (double)(load.own_kv_bytes + load.remote_kv_bytes) / fmax(requests, 1) /
                          estimate.bytes_per_token,
        .tokens_per_ms = bytes_per_ms / estimate.bytes_per_token,
        .report = *report};
    facts.report.foreign = gv_load_reported_surplus(load, report);
    gv_outlier_get_responses(table, worker->index, &facts.responses);
    return facts;
}

static void watch_speed(struct gv_health_check *check, const struct gv_worker *worker,
                        const struct gv_load_report *report, uint64_t now_ms)
{
    struct gv_load_table *table = check->probe->shared->load;
    struct gv_speed *speed = &check->outlier_check.speed;
    if (worker->state != GV_WORKER_READY) {
        *speed = (struct gv_speed){.slow_ratio = 0}; /* it may return repaired */
        return;
    }
    struct gv_speed_facts facts = speed_facts(table, worker, report, speed->slow_ratio);
    bool is_behind = speed->slow_ratio > 0 || speed->doubted_since_ms > 0;
    if (is_behind && facts.requests > 0 && report->at_ms > 0) {
        gv_load_poll_hurry(check, report->at_ms + GV_SPEED_POLL_MS, GV_SPEED_POLL_MS);
    }
    if (!gv_speed_step(speed, &facts, now_ms) &&
        now_ms < check->outlier_check.judged_at_ms + GV_SPEED_POLL_MS) {
        return;
    }
    check->outlier_check.judged_at_ms = now_ms;
    const struct gv_speed *peers[GV_SPEED_PEERS_MAX] = {NULL};
    uint32_t count = 0;
    uint32_t end = gv_speed_is_known(speed, now_ms) ? check->probe->view->count : 0;
    for (uint32_t i = 1; i < end && count < GV_SPEED_PEERS_MAX; i++) {
        const struct gv_outlier_check *peer = find_peer(check, worker, i);
        if (peer != NULL && peer->speed.slow_ratio <= 0 &&
            gv_speed_is_known(&peer->speed, now_ms)) {
            peers[count++] = &peer->speed;
        }
    }
    bool is_avoided = facts.requests == 0 && gv_load_belief(table, worker->index).slowness > 1;
    gv_speed_judge(speed, peers, count, is_avoided, now_ms);
}

/* ---- the conclusion ---- */

static void log_change(const char *url, struct gv_outlier before, struct gv_outlier after)
{
    if (after.is_frozen != before.is_frozen) {
        /* Event: An engine passes probes but computes nothing, or (`on` is false) that has ended.
         * It is not `ejected` if no other worker can take its requests. */
        gv_log(after.is_frozen ? GV_LOG_WARN : GV_LOG_INFO, "worker.frozen", GV_STR("worker", url),
               GV_FLAG("on", after.is_frozen), GV_FLAG("ejected", after.is_ejected));
    }
    if ((after.slow_ratio > 0) != (before.slow_ratio > 0)) {
        /* Event: A worker has become slower than the others of its model and gets fewer requests,
         * or (`on` is false) has recovered. `percent` is its time per token in relation to
         * theirs. */
        gv_log(GV_LOG_INFO, "worker.slow", GV_STR("worker", url),
               GV_FLAG("on", after.slow_ratio > 0),
               GV_UINT("percent", (uint64_t)(fmax(after.slow_ratio, 1) * 100)));
    }
}

void gv_outlier_check_tick(struct gv_health_check *check)
{
    const struct gv_worker *worker = gv_health_check_worker(check);
    if (worker == NULL || check->endpoint == NULL) {
        return;
    }
    struct gv_load_table *load = check->probe->shared->load;
    const struct gv_outlier_check *own = &check->outlier_check;
    uint64_t now_ms = gv_health_check_now_ms(check);
    struct gv_load_report report = {.at_ms = 0};
    (void)gv_load_heard(load, worker->index, &report);
    watch_progress(&check->outlier_check, worker, &report, now_ms);
    for (uint32_t i = 0; i < worker->rank_count && i < check->ranks.outlier_count; i++) {
        watch_rank(&check->ranks.outliers[i], &worker->ranks[i], now_ms);
        gv_rank_probe_tick(&check->ranks.outliers[i].probe, check, &worker->ranks[i]);
    }
    gv_rank_probe_tick(&check->outlier_check.probe, check, worker);
    gv_rank_probe_beyond(check);
    watch_speed(check, worker, &report, now_ms);
    struct gv_outlier before = gv_outlier_get(load, worker->index);
    struct gv_outlier after = gv_ejection_judge(check, worker);
    after.slow_ratio = own->speed.slow_ratio;
    gv_outlier_set(load, worker->index, after);
    log_change(check->url, before, after);
    if (after.is_ejected) {
        gv_health_check_follow_veto(check, worker);
    }
}
