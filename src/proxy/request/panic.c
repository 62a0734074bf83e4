/* panic.c - see panic.h. */
#include "proxy/request/panic.h"

#include "grapevine/base/log.h"
#include "grapevine/routing/labels.h"
#include "grapevine/routing/panic.h"

#define RESPONSIVE_MS 1000u /* an engine that owes a response must have sent something since */

/* Is this unhealthy worker worth an attempt? */
static bool may_try(void *owner, const struct gv_worker *worker)
{
    const struct gv_request *request = owner;
    const struct gv_proxy *proxy = request->proxy;
    const struct gv_activity *activity = proxy->shared->activity;
    uint64_t since_ms = 0;
    if (!gv_continuation_allows(request, worker) || gv_worker_is_unready(worker)) {
        return false;
    }
    if (worker->state != GV_WORKER_READY && !gv_activity_was_ready(activity, worker->engine)) {
        return false;
    }
    uint64_t now_ms = gv_loop_now_ms(proxy->loop);
    if (!gv_activity_is_awaited(activity, worker->engine, now_ms, &since_ms)) {
        return true;
    }
    uint64_t heard_at_ms = gv_activity_heard_at(activity, worker->engine);
    uint64_t last_ms = heard_at_ms > since_ms ? heard_at_ms : since_ms;
    return now_ms <= last_ms + RESPONSIVE_MS;
}

/* The same question, with unhealthy workers among the candidates. */
static struct gv_dispatch_question widen(const struct gv_dispatch_question *question)
{
    struct gv_dispatch_question wide = *question;
    wide.panics = true;
    wide.allows = may_try;
    return wide;
}

bool gv_panic_has_another(const struct gv_request *request, const struct gv_registry_view *view,
                          const struct gv_dispatch_question *question)
{
    struct gv_dispatch_question wide = widen(question);
    return request->panics && gv_dispatch_has_another(request->proxy->shared, view, &wide);
}

enum gv_problem gv_panic_decide(struct gv_request *request, uint32_t i,
                                const struct gv_registry_view *view,
                                struct gv_dispatch_question *question, enum gv_problem problem)
{
    const struct gv_proxy_shared *shared = request->proxy->shared;
    struct gv_dispatch_question wide = widen(question);
    bool is_new = false;
    if ((problem != GV_PROBLEM_NO_AVAILABLE && problem != GV_PROBLEM_NO_PAIR) ||
        shared->config->panic_per_second == 0 || !gv_dispatch_has_another(shared, view, &wide)) {
        return problem;
    }
    bool may = gv_panic_admit(shared->panic, gv_loop_now_ms(request->proxy->loop), &is_new);
    if (is_new) {
        gv_log(GV_LOG_WARN, "panic.begun", GV_STR("key", request->plan.legs[i].key),
               GV_STR("why", request->detail),
               GV_UINT("tried_per_second", shared->config->panic_per_second));
    }
    if (!may) {
        return problem;
    }
    request->panics = true;
    request->legs[i].panics = true;
    return gv_dispatch_decide(shared, view, &wide, &request->legs[i].decision);
}

bool gv_panic_is_in_vain(const struct gv_request *request, const struct gv_leg *leg,
                         uint64_t now_ms)
{
    const struct gv_proxy_shared *shared = request->proxy->shared;
    uint64_t limit_ms = shared->config->worker_silence_ms;
    return leg->panics && limit_ms > 0 && leg->upstream.phase == GV_UPSTREAM_WAITING &&
           now_ms >= leg->upstream.since_ms + limit_ms &&
           gv_activity_heard_at(shared->activity, leg->endpoint->engine) <= leg->upstream.since_ms;
}

enum gv_problem gv_panic_problem(const struct gv_request *request, enum gv_problem problem)
{
    bool is_upstream =
        problem == GV_PROBLEM_UPSTREAM_CONNECT || problem == GV_PROBLEM_UPSTREAM_CLOSED ||
        problem == GV_PROBLEM_UPSTREAM_TIMEOUT || problem == GV_PROBLEM_PREFILL_FAILED;
    if (!request->panics || !is_upstream) {
        return problem;
    }
    return request->plan.leg_count == 2 ? GV_PROBLEM_NO_PAIR : GV_PROBLEM_NO_AVAILABLE;
}
