/*
 * health_state.c - from the results of health checks to the state of a worker. See health_check.h.
 *
 * A worker changes between READY and NOT_READY after a number of equal results in a row. What it
 * was registered with (struct gv_worker_health) goes before the options of this node.
 *
 * Service discovery and outlier detection can veto READY. The worker is still probed, so that a
 * restart of its engine is noticed, and so that it returns as soon as the veto ends. So can an
 * operator's order, which has its own watch (orders.c).
 */
#include "engines/health_check.h"

#include "grapevine/base/log.h"
#include "grapevine/routing/workers/labels.h"
#include <string.h>

#define RETRY_MS  1000u /* between probes of a worker that is not ready */
#define RISING_MS 50u   /* between successful probes of a worker that is about to be ready */

/* Why the worker must not be ready whatever its probes say (static), or NULL. */
static const char *find_veto(const struct gv_health_check *check, const struct gv_worker *worker)
{
    if (gv_worker_is_unready(worker)) {
        return "its pod is not ready: see kubectl describe pod";
    }
    if (check->order_watch.reason != NULL) {
        return check->order_watch.reason;
    }
    struct gv_outlier outlier = gv_outlier_get(check->probe->shared->load, worker->index);
    if (outlier.is_lost) {
        return "lost: its engine refuses requests for this data-parallel rank";
    }
    return outlier.is_ejected
               ? "frozen: its engine passes probes, but computes nothing; it may be compiling a "
                 "kernel"
               : NULL;
}

static uint64_t interval_ms(struct gv_health_check *check)
{
    const struct gv_worker *worker = gv_health_check_worker(check);
    return worker != NULL && worker->health.interval_ms > 0
               ? worker->health.interval_ms
               : check->probe->shared->config->health_interval_ms;
}

void gv_health_check_note_return(const struct gv_health_check *check)
{
    gv_activity_note(check->probe->shared->activity, GV_ACTIVITY_RETURNED, check->endpoint->engine,
                     gv_health_check_now_ms(check));
}

void gv_health_check_set_state(struct gv_health_check *check, enum gv_worker_state state,
                               const char *reason)
{
    struct gv_probe *probe = check->probe;
    const struct gv_worker *worker = gv_health_check_worker(check);
    const char *veto = worker != NULL && state == GV_WORKER_READY ? find_veto(check, worker) : NULL;
    if (veto != NULL) {
        state = GV_WORKER_NOT_READY;
        reason = veto;
    }
    if (worker == NULL || worker->state == GV_WORKER_DRAINING ||
        (worker->state == state && strcmp(worker->reason, reason) == 0)) {
        return;
    }
    bool has_changed = worker->state != state;
    if (has_changed && state == GV_WORKER_READY) { /* before the change wakes waiting requests */
        gv_health_check_note_return(check);
    }
    if (gv_registry_set_state(probe->shared->registry, gv_slice_text(check->url), state, reason,
                              gv_clock_wall_ms()) != GV_OK) {
        return;
    }
    check->was_ready =
        state == GV_WORKER_READY; /* it may be registered anew before the next tick */
    if (check->was_ready) {
        gv_activity_approve(probe->shared->activity, check->endpoint->engine);
    }
    worker = gv_health_check_worker(check);
    if (worker == NULL || !has_changed) {
        return;
    }
    /* Event: Health checks have changed the state of a worker. It is a warning unless the worker is
     * ready now. */
    gv_log(state == GV_WORKER_READY ? GV_LOG_INFO : GV_LOG_WARN, "worker.state",
           GV_STR("worker", check->url), GV_STR("state", gv_worker_state_name(state)),
           GV_STR("pool", gv_pool_name(worker->pool)), GV_STR("reason", reason));
    /* Every node checks a new worker anyway, so a few first opinions are enough. Otherwise each
     * node of a starting fleet would have to read one of every node about every engine. */
    if (check->has_had_opinion || gv_health_check_has_turn(check, worker, interval_ms(check))) {
        probe->events->on_opinion(probe->owner, worker);
    }
    check->has_had_opinion = true;
}

void gv_health_check_follow_digest(struct gv_health_check *check, const struct gv_worker *worker)
{
    struct gv_probe *probe = check->probe;
    if (!gv_turns_are_taken(probe->turns) || worker->state != GV_WORKER_READY ||
        check->digest_version == probe->view->version) {
        return;
    }
    check->digest_version = probe->view->version;
    uint32_t digest = gv_turns_digest(worker);
    if (digest != check->digest && check->digest != 0) {
        probe->events->on_digest(probe->owner, worker);
    }
    check->digest = digest;
}

/* ---- when the next probe is due ---- */

static uint64_t retry_ms(struct gv_health_check *check)
{
    uint64_t interval = interval_ms(check);
    return interval < RETRY_MS ? interval : RETRY_MS;
}

/* No other node may be able to reach an engine on this node's loopback interface. */
bool gv_health_check_has_turn(const struct gv_health_check *check, const struct gv_worker *worker,
                              uint64_t period_ms)
{
    const struct gv_probe *probe = check->probe;
    return gv_turns_is_own(probe->turns, worker->url, period_ms, probe->swept_wall_ms) ||
           worker->is_local || check->is_on_loopback;
}

bool gv_health_check_awaits_turn(struct gv_health_check *check, const struct gv_worker *worker)
{
    if (!gv_turns_are_taken(check->probe->turns) || worker == NULL ||
        worker->state == GV_WORKER_PENDING || check->due_at_ms == 0) {
        return false;
    }
    bool is_ready = worker->state == GV_WORKER_READY;
    bool is_changing = is_ready ? check->failure_count > 0 || check->busy_since_ms != 0
                                : check->success_count > 0 && find_veto(check, worker) == NULL;
    return !is_changing && !gv_health_check_has_turn(
                               check, worker, is_ready ? interval_ms(check) : retry_ms(check));
}

static void end_round(struct gv_health_check *check, uint64_t wait_ms)
{
    check->step = GV_HEALTH_CHECK_IDLE;
    check->due_at_ms = gv_health_check_now_ms(check) + wait_ms;
}

/* The probes of ready workers are spread over a tenth of the interval. */
static void end_round_ready(struct gv_health_check *check)
{
    uint64_t interval = interval_ms(check);
    uint64_t spread = interval / 10 + 1;
    end_round(check, interval - (uint64_t)check->index * 7919 % spread);
}

void gv_health_check_retry(struct gv_health_check *check)
{
    end_round(check, retry_ms(check));
}

/* ---- success ---- */

void gv_health_check_pass(struct gv_health_check *check)
{
    const struct gv_worker *worker = gv_health_check_worker(check);
    if (worker == NULL) {
        gv_health_check_retry(check);
        return;
    }
    char reason[160];
    gv_readiness_describe_limit(check, worker, reason);
    uint32_t threshold = worker->health.success_threshold > 0
                             ? worker->health.success_threshold
                             : check->probe->shared->config->health_success_threshold;
    if (worker->state != GV_WORKER_READY && check->success_count < threshold) {
        uint64_t wait_ms = retry_ms(check);
        end_round(check, wait_ms < RISING_MS ? wait_ms : RISING_MS);
        return;
    }
    bool was_ready = worker->state == GV_WORKER_READY;
    bool is_vetoed = find_veto(check, worker) != NULL;
    gv_health_check_set_state(check, GV_WORKER_READY, reason);
    if (is_vetoed) {
        gv_health_check_retry(check);
        return;
    }
    if (!was_ready) {
        check->was_ready = true; /* even if it was registered anew meanwhile: then it starts over */
    }
    end_round_ready(check);
}

/* ---- failure ---- */

/* An ejected worker is probed every second, so its probes time out up to one interval sooner than
 * they would without outlier detection. That must not shorten the stall that its requests survive.
 */
static void note_down(struct gv_health_check *check, enum gv_cause cause)
{
    uint64_t now_ms = gv_health_check_now_ms(check);
    if (cause != GV_CAUSE_TIMEOUT) {
        check->down_at_ms = now_ms;
    } else if (check->down_at_ms == 0) {
        check->down_at_ms = now_ms + interval_ms(check);
    }
}

static void fail(struct gv_health_check *check, const struct gv_health_check *leader,
                 const char *reason)
{
    const struct gv_worker *worker = gv_health_check_worker(check);
    uint32_t threshold = worker != NULL && worker->health.failure_threshold > 0
                             ? worker->health.failure_threshold
                             : check->probe->shared->config->health_failure_threshold;
    if (leader->failure_cause == GV_CAUSE_CONNECT) {
        check->was_refused = check->was_refused || check->is_described;
    }
    check->down_at_ms = check->failure_count > 0 ? check->down_at_ms : 0;
    check->success_count = 0;
    check->failure_count += 1;
    check->listing = GV_LISTING_NONE; /* restarts the time allowed for listing models */
    if (check->failure_count >= threshold) {
        note_down(check, leader->failure_cause);
        gv_activity_note_pause(check->probe->shared->activity, check->endpoint->engine, false);
        gv_health_check_set_state(check, GV_WORKER_NOT_READY, reason);
    }
    gv_health_check_retry(check);
}

void gv_health_check_fail(struct gv_health_check *check, const char *reason, enum gv_cause cause)
{
    /* A terminated vLLM exits only when its connections have closed, and a probe every second would
     * keep one open. A new connection also shows whether the engine still listens. */
    gv_connections_close_idle(check->endpoint);
    check->failure_cause = cause;
    gv_ranks_apply(check, fail, reason);
}

static void skip(struct gv_health_check *check, const struct gv_health_check *leader,
                 const char *text)
{
    (void)text;
    check->busy_since_ms = leader->busy_since_ms;
    gv_health_check_retry(check);
}

void gv_health_check_skip(struct gv_health_check *check)
{
    gv_ranks_apply(check, skip, NULL);
}

static void take_out(struct gv_health_check *check, const struct gv_health_check *leader,
                     const char *reason)
{
    (void)leader;
    check->success_count = 0;
    gv_health_check_set_state(check, GV_WORKER_NOT_READY, reason);
    uint64_t soon_ms = gv_health_check_now_ms(check) + retry_ms(check);
    check->due_at_ms = check->due_at_ms < soon_ms ? check->due_at_ms : soon_ms;
}

void gv_health_check_take_out(struct gv_health_check *check, const char *reason)
{
    gv_ranks_apply(check, take_out, reason);
}

void gv_health_check_follow_veto(struct gv_health_check *check, const struct gv_worker *worker)
{
    bool may_serve = worker->state == GV_WORKER_READY || worker->state == GV_WORKER_PENDING;
    const char *veto = may_serve ? find_veto(check, worker) : NULL;
    if (veto != NULL) {
        take_out(check, check, veto);
    }
}

void gv_health_check_withhold(struct gv_health_check *check, const char *reason)
{
    check->success_count = 0;
    gv_activity_withhold(check->probe->shared->activity, check->endpoint->engine);
    gv_activity_note_pause(check->probe->shared->activity, check->endpoint->engine,
                           check->info.sleep == GV_ENGINE_ASLEEP ||
                               check->sleep_watch.sign == GV_SIGN_SCALING);
    gv_health_check_set_state(check, GV_WORKER_NOT_READY, reason);
    gv_health_check_retry(check);
}

void gv_health_check_refuse(struct gv_health_check *check, const char *reason)
{
    check->is_described = false;
    check->success_count = 0;
    gv_health_check_set_state(check, GV_WORKER_REFUSED, reason);
    gv_health_check_retry(check);
}

/* A new registration also shows in the cleared runtime. The state alone is not enough, because the
 * worker may have been pending or not ready before. */
void gv_health_check_follow_registration(struct gv_health_check *check,
                                         const struct gv_worker *worker)
{
    bool has_lost_description = check->is_described && worker->runtime[0] == '\0';
    if (!has_lost_description && !(worker->state == GV_WORKER_PENDING && check->was_ready)) {
        return;
    }
    check->was_ready = false;
    check->is_described = false;
    check->learns_models = worker->model_count == 0;
    check->success_count = 0;
    check->failure_count = 0;
    check->due_at_ms = 0;
}
