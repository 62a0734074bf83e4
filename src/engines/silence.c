/*
 * silence.c - finds engines that have stopped while requests wait there. See health_check.h, and
 * routing/health/silence.h for the rule.
 *
 * The engine is asked for its models: that costs it nothing, and it answers while it computes,
 * which the health endpoint of some engines does not. An answer of any status will do.
 */
#include "engines/health_check.h"

#include <stdio.h>

#define STALL_MS      1000u /* between two sweeps: this process has stood still */
#define WITNESSES_MAX 3u    /* other engines that are asked whether the network works */

/* An answer was noted when its first byte came (gv_endpoint_note_activity). */
static void on_answer(void *owner, const struct gv_http_call_response *response)
{
    struct gv_silence_check *check = &((struct gv_health_check *)owner)->silence_check;
    if (response->cause != GV_CAUSE_NONE) {
        gv_silence_miss(&check->silence, check->asked_at_ms);
    }
}

/* One request at a time, and none before the time of the last one is over. */
static void ask(struct gv_health_check *check, uint64_t now_ms)
{
    struct gv_probe *probe = check->probe;
    struct gv_silence_check *own = &check->silence_check;
    uint64_t timeout_ms = gv_silence_question_ms(probe->shared->config->worker_silence_ms);
    const struct gv_worker *worker = gv_health_check_worker(check);
    if (own->call != NULL || now_ms < own->asked_at_ms + timeout_ms || check->endpoint == NULL ||
        probe->silence_calls.count >= GV_HEALTH_CHECK_ACTIVE_MAX || worker == NULL) {
        return;
    }
    struct gv_http_call_request request =
        gv_health_check_get(check, worker, GV_HEALTH_CHECK_MODELS_PATH, timeout_ms, on_answer);
    own->asked_at_ms = now_ms;
    /* It is asked again when the time of this request is over. */
    (void)gv_http_call_start(&probe->silence_calls, check->endpoint, &request, &own->call);
}

/* No other engine was heard either. If one of these answers, the network of this node works. */
static void ask_witnesses(struct gv_health_check *check, const struct gv_registry_view *view,
                          uint64_t now_ms)
{
    struct gv_probe *probe = check->probe;
    uint32_t count = 0;
    for (uint32_t i = 0; i < view->count && count < WITNESSES_MAX; i++) {
        const struct gv_worker *worker = &view->workers[(probe->sweep + i) % view->count];
        struct gv_health_check *other = probe->by_index[worker->index];
        if (other != NULL && worker->state == GV_WORKER_READY && !worker->health.is_off &&
            worker->engine != check->endpoint->engine) {
            ask(other, now_ms);
            count += 1;
        }
    }
}

static void declare_silent(struct gv_health_check *check, uint64_t now_ms)
{
    const struct gv_silence *silence = &check->silence_check.silence;
    char reason[160];
    snprintf(reason, sizeof reason,
             "silent for %.1f s: requests wait there, and probes get no response",
             (double)(now_ms - silence->since_ms) / 1000);
    gv_ejection_eject_silent(check, reason);
    gv_activity_note(check->probe->shared->activity, GV_ACTIVITY_FOUND_SILENT,
                     check->endpoint->engine, now_ms);
}

void gv_silence_checks_begin(struct gv_probe *probe, const struct gv_registry_view *view,
                             uint64_t now_ms)
{
    const struct gv_activity *activity = probe->shared->activity;
    if (probe->swept_at_ms == 0 || now_ms > probe->swept_at_ms + STALL_MS) {
        probe->running_since_ms = now_ms;
    }
    probe->swept_at_ms = now_ms;
    probe->heard[0] = (struct gv_heard){.engine = UINT32_MAX};
    probe->heard[1] = probe->heard[0];
    for (uint32_t i = 0; i < view->count; i++) {
        struct gv_heard one = {.engine = view->workers[i].engine};
        one.at_ms = gv_activity_last(activity, GV_ACTIVITY_HEARD, one.engine);
        if (one.engine != probe->heard[0].engine && one.at_ms > probe->heard[0].at_ms) {
            probe->heard[1] = probe->heard[0];
            probe->heard[0] = one;
        } else if (one.engine != probe->heard[0].engine && one.at_ms > probe->heard[1].at_ms) {
            probe->heard[1] = one;
        }
    }
}

void gv_silence_check_tick(struct gv_health_check *check, const struct gv_worker *worker,
                           const struct gv_registry_view *view)
{
    struct gv_probe *probe = check->probe;
    const struct gv_activity *activity = probe->shared->activity;
    if (check->endpoint == NULL || worker->health.is_off || worker->state == GV_WORKER_DRAINING) {
        return;
    }
    uint64_t now_ms = gv_health_check_now_ms(check);
    uint32_t engine = check->endpoint->engine;
    struct gv_silence_facts facts = {.running_since_ms = probe->running_since_ms,
                                     .heard_at_ms =
                                         gv_activity_last(activity, GV_ACTIVITY_HEARD, engine)};
    facts.is_awaited = gv_activity_is_awaited(activity, engine, now_ms, &facts.awaited_since_ms) &&
                       !gv_activity_is_silent(activity, engine);
    facts.other_heard_at_ms = probe->heard[probe->heard[0].engine == engine ? 1 : 0].at_ms;
    struct gv_silence *silence = &check->silence_check.silence;
    enum gv_silence_step step =
        gv_silence_look(silence, &facts, probe->shared->config->worker_silence_ms, now_ms);
    if (step != GV_SILENCE_NONE && gv_ranks_leader(check) != check) {
        return;
    }
    switch (step) {
    case GV_SILENCE_NONE:
        return;
    case GV_SILENCE_ASK:
        ask(check, now_ms);
        if (facts.other_heard_at_ms <= silence->since_ms) {
            ask_witnesses(check, view, now_ms);
        }
        return;
    case GV_SILENCE_DECLARE:
        declare_silent(check, now_ms);
        return;
    }
}
