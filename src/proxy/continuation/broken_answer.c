/* broken_answer.c - see broken_answer.h. */
#include "proxy/continuation/broken_answer.h"

#include "proxy/relay/leg_answer.h"
#include "proxy/retry/exclusion.h"

bool gv_broken_answer_judge(struct gv_request *request, uint32_t i, struct gv_retry_event *event)
{
    struct gv_slice end;
    if (request->continuation.resumption != NULL && i == request->retry.answer_leg) {
        request->continuation.resumption->is_leaving = false;
    }
    if (gv_retry_state(&request->retry) != GV_RETRY_RELAYING || i != request->retry.answer_leg) {
        return false;
    }
    struct gv_slice kept = gv_filters_break(&request->filters);
    if (kept.len > 0) {
        gv_relay_body(request, kept);
    }
    /* The answer has made progress since the excluded workers failed, so they may have
     * recovered. */
    gv_exclusion_clear(request);
    request->continuation.pending_reason = GV_CUT_NONE;
    event->can_continue = gv_continuation_is_possible(request);
    if (!gv_continuation_is_complete(request, &end)) {
        return false;
    }
    gv_relay_body(request, end);
    gv_leg_dismiss_error(&request->legs[i]);
    return true;
}

bool gv_broken_answer_is_complete(struct gv_request *request)
{
    struct gv_slice end;
    /* This call parses the transcript and the client's request, which the next call needs. */
    (void)gv_continuation_is_possible(request);
    return gv_continuation_is_complete(request, &end);
}

/* Is there a worker of a kind that can continue the answer, in whatever state? */
static bool has_fit_kind(const struct gv_request *request)
{
    const struct gv_registry_view *view = gv_proxy_view(request->proxy);
    for (uint32_t i = 0; i < view->count; i++) {
        if (gv_continuation_allows(request, &view->workers[i])) {
            return true;
        }
    }
    return false;
}

void gv_broken_answer_find_worker(struct gv_request *request, uint32_t but,
                                  struct gv_retry_event *event)
{
    if (request->continuation.pending_reason == GV_CUT_REFUSED) {
        (void)gv_continuation_fall_back(request);
    }
    gv_legs_find_alternatives(request, but, event);
    if (request->retry.has_begun && !event->has_another) {
        struct gv_continuation *continuation = &request->continuation;
        bool has_kind = has_fit_kind(request);
        event->may_recover = event->may_recover && has_kind;
        if (!has_kind && gv_continuation_obstacle(request) != GV_CUT_NONE) {
            continuation->pending_reason = gv_continuation_obstacle(request);
        } else if (continuation->pending_reason != GV_CUT_REFUSED) {
            continuation->pending_reason = GV_CUT_NO_WORKER;
        }
    }
}

struct gv_retry_event gv_broken_answer_move(struct gv_request *request, enum gv_cause cause)
{
    uint32_t i = request->retry.answer_leg;
    uint32_t but = request->legs[i].worker;
    struct gv_retry_event event = {.kind = GV_RETRY_MOVE, .leg = i, .cause = cause};
    struct gv_slice end;
    if (gv_retry_state(&request->retry) == GV_RETRY_RELAYING) {
        gv_exclusion_clear(request);
        event.can_continue =
            gv_continuation_is_possible(request) && !gv_continuation_is_complete(request, &end);
    } else { /* the client has no output of this worker, so the attempt can simply be repeated */
        event.can_continue = true;
    }
    if (event.can_continue && request->retry.has_begun) {
        request->continuation.resumption->is_leaving =
            cause == GV_CAUSE_DRAINED || cause == GV_CAUSE_TIMEOUT;
    }
    gv_broken_answer_find_worker(request, but, &event);
    return event;
}
