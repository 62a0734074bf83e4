/*
 * ejection.c - takes stalled workers out of service, and reports their recovery. See
 * health_check.h, and routing/health/outlier.h for the terms.
 *
 * A silent worker is always ejected, since it would fail a probe. A frozen one is ejected while
 * others can serve its base model. Either remains the last resort for what these cannot serve, such
 * as its LoRA adapters or stored responses, until it is ready again or health checks find it down.
 */
#include "engines/health_check.h"

#include "grapevine/base/log.h"
#include "grapevine/routing/workers/labels.h"

/* Limit of workers, in ms: The time for which the health summary names an engine that has recovered
 * from a stall. Beyond: Only the log has it, as `worker.stalled`. */
#define STALL_SHOWN_MS 600000u

bool gv_ejection_shares_model(const struct gv_worker *worker, const struct gv_worker *other)
{
    return (other->model_count > 0) == (worker->model_count > 0) &&
           gv_worker_serves(other, gv_slice_text(gv_worker_first_model(worker)));
}

/* Can another worker or rank of its pool take the requests, or else the model's other side? One
 * that is suspect itself keeps a worker ejected, but is no reason to eject it. */
static bool has_substitute(const struct gv_health_check *check, const struct gv_worker *worker,
                           bool is_ejected)
{
    const struct gv_registry_view *view = check->probe->view;
    bool serves[GV_POOL_COUNT] = {false};
    for (uint32_t i = 0; i < view->count && !serves[worker->pool]; i++) {
        const struct gv_worker *other = &view->workers[i];
        const struct gv_health_check *its = check->probe->by_index[other->index];
        if (its != NULL && its != check && other->state == GV_WORKER_READY &&
            (is_ejected || !its->outlier_check.freeze.is_suspect) &&
            gv_ejection_shares_model(worker, other)) {
            serves[other->pool] = true;
        }
    }
    return serves[worker->pool] || serves[GV_POOL_REGULAR] ||
           (serves[GV_POOL_PREFILL] && serves[GV_POOL_DECODE]);
}

/* The mark comes before the state, so that no request finds the worker ejected without it. */
static void mark_silent(struct gv_health_check *check, const struct gv_health_check *leader,
                        const char *text)
{
    (void)text;
    struct gv_load_table *load = check->probe->shared->load;
    const struct gv_worker *worker = gv_health_check_worker(check);
    if (worker != NULL && worker->state == GV_WORKER_READY) {
        struct gv_outlier outlier = gv_outlier_get(load, check->index);
        outlier.is_last_resort = true;
        gv_outlier_set(load, check->index, outlier);
        if (check->stall.since_ms == 0) {
            check->stall.since_ms = leader->silence_check.silence.since_ms;
        }
    }
}

void gv_ejection_eject_silent(struct gv_health_check *check, const char *reason)
{
    gv_ranks_apply(check, mark_silent, NULL);
    gv_health_check_take_out(check, reason);
}

/* Would the worker, which is not ready, be out of service even without its stall? */
static bool is_down(const struct gv_health_check *check, const struct gv_worker *worker)
{
    return worker->state != GV_WORKER_NOT_READY || gv_worker_is_unready(worker) ||
           gv_activity_is_withheld(check->probe->shared->activity, worker->engine) ||
           (check->failure_count > 0 && check->down_at_ms != 0 &&
            gv_health_check_now_ms(check) >= check->down_at_ms);
}

/* An engine that has closed its port was restarted, and one that is withheld was paused. Neither
 * has recovered by itself. */
static void report_recovery(struct gv_health_check *check, const struct gv_worker *worker,
                            struct gv_outlier *outlier)
{
    const struct gv_activity *activity = check->probe->shared->activity;
    struct gv_stall_record *stall = &check->stall;
    uint64_t now_ms = gv_health_check_now_ms(check);
    if (stall->since_ms != 0 && (gv_activity_closed_since(activity, worker->engine) != 0 ||
                                 gv_activity_is_withheld(activity, worker->engine))) {
        stall->since_ms = 0;
    }
    bool serves = worker->state == GV_WORKER_READY && !outlier->is_frozen;
    if (serves && stall->since_ms != 0) {
        outlier->stalled_s = (uint32_t)((now_ms - stall->since_ms + 999) / 1000);
        *stall = (struct gv_stall_record){.ended_at_ms = now_ms};
        /* Event: An engine was frozen or silent for about `seconds`, as when it compiles a kernel
         * or the network to it fails, and has recovered. No action is needed. */
        gv_log(GV_LOG_INFO, "worker.stalled", GV_STR("worker", check->url),
               GV_UINT("seconds", outlier->stalled_s));
    } else if (!serves || now_ms >= stall->ended_at_ms + STALL_SHOWN_MS) {
        outlier->stalled_s = 0;
    }
}

struct gv_outlier gv_ejection_judge(struct gv_health_check *check, const struct gv_worker *worker)
{
    const struct gv_freeze *freeze = &check->outlier_check.freeze;
    struct gv_outlier outlier = gv_outlier_get(check->probe->shared->load, worker->index);
    if (freeze->is_frozen && !outlier.is_frozen) {
        check->stall.since_ms = freeze->since_ms;
    }
    outlier.is_frozen = freeze->is_frozen;
    outlier.is_ejected =
        outlier.is_lost || (freeze->is_frozen && has_substitute(check, worker, outlier.is_ejected));
    outlier.is_last_resort = worker->state == GV_WORKER_READY
                                 ? freeze->is_frozen
                                 : outlier.is_last_resort && !is_down(check, worker);
    report_recovery(check, worker, &outlier);
    return outlier;
}
