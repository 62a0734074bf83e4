/* deferral.c - see deferral.h. */
#include "proxy/place/deferral.h"

#include "grapevine/base/metric.h"
#include "grapevine/engines/engine.h"
#include "grapevine/routing/health/not_now.h"
#include "proxy/place/leg_ranks.h"
#include "proxy/place/legs.h"

GV_METRIC(
    deferrals, COUNTER, "gv_worker_deferrals_total",
    "Attempts that an engine has refused for now, after which the request was placed again "
    "or queued, by reason.",
    .labels = {"reason"}, .shown = GV_SHOWN_ONCE_USED,
    .remark = "`reason` is `full` (it is at its queue limit), `busy`, `paused` or `scaling`.");

static const char *const names[] = {[GV_SIGN_FULL] = "full",
                                    [GV_SIGN_BUSY] = "busy",
                                    [GV_SIGN_PAUSED] = "paused",
                                    [GV_SIGN_SCALING] = "scaling"};

/* A 429 may be meant for one client, and Retry-After names a time, which retries obey. */
static enum gv_sign sign_of(const struct gv_leg *leg)
{
    const struct gv_answer_reader *reader = &leg->reader;
    if (reader->verdict.kind != GV_VERDICT_REFUSED || reader->verdict.status == 429 ||
        reader->has_retry_after || leg->endpoint->provider != nullptr || leg->reservation.panics) {
        return GV_SIGN_NONE;
    }
    return reader->sign != GV_SIGN_NONE ? reader->sign : GV_SIGN_BUSY;
}

static bool has_waited_for(const struct gv_request *request, uint64_t limit_ms)
{
    return request->queueing.waited_us / 1000 >= limit_ms;
}

/* The request waits as long as it could have at the engine, if the cluster's own requests fill
 * that. Otherwise nothing shows that there will ever be room. */
static bool defer_for_room(struct gv_request *request, const struct gv_leg *leg, enum gv_sign sign)
{
    const struct gv_proxy_shared *shared = request->proxy->shared;
    uint32_t worker = leg->kind->has_rank_queues ? gv_leg_target(leg) : leg->worker;
    uint64_t own = 1 + (uint64_t)request->plan.extra_sequences;
    uint64_t all = gv_load_sequences(gv_load_get(shared->load, worker));
    uint64_t others = all - (leg->reservation.has_load && all >= own ? own : 0);
    /* A request with more sequences than the engine has now may be too large for it at any time. */
    bool may_never_fit = own > 1 && own > others;
    if (may_never_fit || !gv_queueing_can_await_room(request) ||
        has_waited_for(request, others > 0 ? shared->config->request_timeout_ms
                                           : shared->config->queue_timeout_ms)) {
        return false;
    }
    gv_not_now_refuse(shared->load, worker, (uint32_t)(others + own - 1), sign == GV_SIGN_BUSY,
                      gv_request_now_ms(request));
    return true;
}

static bool defer_for_engine(struct gv_request *request, const struct gv_leg *leg)
{
    const struct gv_proxy_shared *shared = request->proxy->shared;
    gv_load_suspect(shared->load, leg->worker);
    if (!gv_queueing_can_await_return(request) ||
        has_waited_for(request, shared->config->request_timeout_ms)) {
        return false;
    }
    gv_not_now_set_away(shared->load, leg->worker, gv_request_now_ms(request));
    return true;
}

void gv_deferral_judge(struct gv_request *request, struct gv_retry_event *head)
{
    const struct gv_leg *leg = &request->legs[head->leg];
    enum gv_sign sign = sign_of(leg);
    if (sign == GV_SIGN_NONE || head->kind != GV_RETRY_HEAD ||
        !gv_retry_may_defer(&request->retry) || request->upload.is_open ||
        request->upload.is_partial) {
        return;
    }
    head->is_deferred = sign == GV_SIGN_FULL || sign == GV_SIGN_BUSY
                            ? defer_for_room(request, leg, sign)
                            : defer_for_engine(request, leg);
    if (!head->is_deferred) {
        return;
    }
    gv_metric_add(GV_CELL(deferrals, names[sign]), 1);
    /* The other leg of a pair is cancelled, which says nothing about its worker either. */
    for (uint32_t i = 0; i < request->retry.leg_count; i++) {
        gv_leg_report(request, &request->legs[i], GV_BREAKER_NEUTRAL);
    }
}
