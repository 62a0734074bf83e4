/*
 * sleep_watch.c - notices between two health checks that an engine has fallen asleep. See
 * health_check.h.
 *
 * A sleeping engine passes its probes, and either accepts requests or refuses them as if it were
 * full, so no failure reveals it. It is therefore asked whether it sleeps: with each load poll,
 * after a refusal, and when requests have waited there for QUIET_MS without output. A yes only
 * triggers a health check, which decides. Other nodes check the worker when they receive the result
 * (mesh/sync/remote_state.c).
 */
#include "engines/health_check.h"

#define QUIET_MS   500u  /* also the minimum interval between two such requests */
#define TIMEOUT_MS 2000u /* an engine that takes longer is computing */

static void on_answer(void *owner, const struct gv_http_call_response *response)
{
    struct gv_health_check *check = owner;
    const struct gv_engine_question *question =
        gv_engine_sleep_question(gv_engine_find(check->info.runtime));
    struct gv_engine_info reported = {.sleep = GV_ENGINE_AWAKE};
    bool is_asleep = question != NULL && response->status == 200 &&
                     question->read(&reported, response->body) &&
                     reported.sleep == GV_ENGINE_ASLEEP;
    if (is_asleep ||
        (response->status == 503 && gv_engines_read_sign(response->body) == GV_SIGN_SCALING)) {
        gv_load_suspect(check->probe->shared->load, check->index);
    }
}

void gv_sleep_watch_ask(struct gv_health_check *check, const struct gv_worker *worker)
{
    struct gv_sleep_watch *watch = &check->sleep_watch;
    const char *path = gv_engine_find(check->info.runtime)->sleep_path;
    if (!check->info.has_sleep_path || path == NULL || watch->call != NULL) {
        return;
    }
    struct gv_http_call_request request =
        gv_health_check_get(check, worker, path, TIMEOUT_MS, on_answer);
    watch->asked_at_ms = gv_health_check_now_ms(check);
    /* A later tick or load poll asks again. */
    (void)gv_http_call_start(&check->probe->calls, check->endpoint, &request, &watch->call);
}

void gv_sleep_watch_tick(struct gv_health_check *check, const struct gv_worker *worker)
{
    const struct gv_activity *activity = check->probe->shared->activity;
    uint64_t now_ms = gv_health_check_now_ms(check);
    uint64_t since_ms = 0;
    if (!check->info.has_sleep_path || worker->state != GV_WORKER_READY) {
        return;
    }
    bool is_quiet =
        gv_activity_is_awaited(activity, worker->engine, now_ms, &since_ms) &&
        now_ms >= since_ms + QUIET_MS &&
        now_ms >= gv_activity_last(activity, GV_ACTIVITY_SERVED, worker->engine) + QUIET_MS;
    if ((is_quiet || gv_activity_is_full(activity, worker->index, now_ms)) &&
        now_ms >= check->sleep_watch.asked_at_ms + QUIET_MS &&
        check->probe->calls.count < GV_HEALTH_CHECK_ACTIVE_MAX && gv_ranks_leader(check) == check) {
        gv_sleep_watch_ask(check, worker);
    }
}
