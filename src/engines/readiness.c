/*
 * readiness.c - decides whether an engine that passes its health probe can serve requests. See
 * health_check.h.
 *
 * It cannot while it sleeps or scales, or while its list of models is empty. If /v1/models fails,
 * its models are unknown, and may have changed in a restart. So if there are other engines, the
 * worker stays not ready until the list arrives. Some engines never deliver it. After
 * LISTING_PATIENCE_MS they are used like engines without that path: for the models that no other
 * worker lists (routing/filter/filters.c).
 */
#include "engines/health_check.h"

#include "grapevine/base/log.h"
#include <stdio.h>

#define LISTING_PATIENCE_MS 10000u

/* Might the request succeed later? Not after 501, which like 404 means that the path is missing. */
static bool is_transient_failure(const struct gv_http_call_response *response)
{
    uint16_t status = response->status;
    return response->cause != GV_CAUSE_NONE || status == 408 || status == 429 ||
           (status >= 500 && status != 501);
}

void gv_readiness_read_listing(struct gv_health_check *check,
                               const struct gv_http_call_response *response)
{
    enum gv_sign sign =
        response->status == 503 ? gv_engines_read_sign(response->body) : GV_SIGN_NONE;
    if (sign == GV_SIGN_SCALING && check->sleep_watch.sign != sign) {
        gv_load_suspect(check->probe->shared->load, check->index); /* this may be only a poll */
    }
    check->sleep_watch.sign = sign;
    if (is_transient_failure(response)) {
        if (check->listing != GV_LISTING_FAILED) {
            check->listing_failed_since_ms = gv_health_check_now_ms(check);
        }
        check->listing = GV_LISTING_FAILED;
        return;
    }
    check->listing = GV_LISTING_NONE;
    gv_engine_info_clear_models(&check->info);
    if (response->status != 200) {
        return;
    }
    if (response->is_truncated) {
        check->too_long_path = GV_HEALTH_CHECK_MODELS_PATH;
        return;
    }
    check->runners.list_hash = gv_model_hash(response->body);
    gv_model_entries_read(&check->probe->models, response->body);
    if (gv_health_check_read(check, gv_engine_read_models, response->body)) {
        check->listing = check->info.model_count > 0 ? GV_LISTING_NAMED : GV_LISTING_EMPTY;
    }
    check->has_ever_listed = check->has_ever_listed || check->listing == GV_LISTING_NAMED;
}

static bool has_other_engine(const struct gv_registry_view *view, const struct gv_worker *worker)
{
    /* The ranks of an engine are adjacent in the view, so its two ends are enough to check. */
    return view->workers[0].engine != worker->engine ||
           view->workers[view->count - 1].engine != worker->engine;
}

/* Must the worker stay not ready because /v1/models has been failing for only a short time? */
static bool awaits_listing(const struct gv_health_check *check, const struct gv_worker *worker)
{
    bool has_models_from_elsewhere = !check->has_ever_listed && check->info.model_count > 0;
    return check->listing == GV_LISTING_FAILED && !has_models_from_elsewhere &&
           worker->state != GV_WORKER_READY && has_other_engine(check->probe->view, worker) &&
           gv_health_check_now_ms(check) < check->listing_failed_since_ms + LISTING_PATIENCE_MS;
}

const char *gv_readiness_find_obstacle(const struct gv_health_check *check,
                                       const struct gv_worker *worker)
{
    if (check->info.sleep == GV_ENGINE_ASLEEP) {
        return "asleep or paused: its engine computes nothing until /wake_up or /resume";
    }
    if (check->sleep_watch.sign == GV_SIGN_SCALING) {
        return "scaling: its engine is adding or removing ranks, and requests wait for that";
    }
    if (!check->learns_models) {
        return NULL;
    }
    /* Some engines serve requests although their list is always empty. */
    if (check->listing == GV_LISTING_EMPTY &&
        (check->has_ever_listed || gv_engine_find(check->info.runtime)->lists_all_models)) {
        return "its engine has no model: /v1/models is empty";
    }
    return awaits_listing(check, worker) ? "its models are not known: /v1/models fails" : NULL;
}

/* If the engine exceeds a limit of the router, describe that in `reason` and return true. */
static bool describe_excess(const struct gv_health_check *check, char reason[160])
{
    bool has_more_ranks = gv_engine_ranks_of(&check->info).numbers.count > GV_ENGINE_RANKS_MAX;
    if (check->too_long_path != NULL) {
        snprintf(reason, 160, "its response to %s is above %u MiB and is not read",
                 check->too_long_path, GV_HEALTH_CHECK_BODY_BYTES >> 20);
    } else if (has_more_ranks) {
        snprintf(reason, 160, "its engine has more than %d ranks, and chooses among them itself",
                 GV_ENGINE_RANKS_MAX);
    }
    return check->too_long_path != NULL || has_more_ranks;
}

void gv_readiness_describe_limit(struct gv_health_check *check, const struct gv_worker *worker,
                                 char reason[160])
{
    bool exceeds = describe_excess(check, reason);
    if (exceeds && !check->has_logged_limit) {
        /* Event: An engine's response to a health check is too large, or it has too many ranks. The
         * worker is used without these facts. */
        gv_log(GV_LOG_WARN, "worker.beyond_limit", GV_STR("worker", check->url),
               GV_STR("why", reason));
    }
    check->has_logged_limit = exceeds;
    if (check->ready_reason[0] != '\0') {
        snprintf(reason, 160, "%s", check->ready_reason);
    } else if (!exceeds && check->order_watch.limit > 0) {
        snprintf(reason, 160,
                 "its engine accepts %u requests at a time, and more wait in the nodes",
                 (unsigned)check->order_watch.limit);
    } else if (!exceeds) {
        snprintf(reason, 160, "%s",
                 worker->model_count > 0
                     ? ""
                     : "lists no models, so it gets only those that no other worker lists; name "
                       "its own with --model, or 'models' in POST /workers");
    }
}
