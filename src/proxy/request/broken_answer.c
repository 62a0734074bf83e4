/* broken_answer.c - see broken_answer.h. */
#include "proxy/request/broken_answer.h"

bool gv_broken_answer_judge(struct gv_request *request, uint32_t i, struct gv_retry_event *event)
{
    struct gv_slice end;
    if (gv_retry_state(&request->retry) != GV_RETRY_RELAYING || i != request->retry.answer_leg) {
        return false;
    }
    request->failures.excluded_count =
        0; /* workers that failed before the last part may have recovered */
    request->continuation.doubt = GV_CUT_NONE;
    event->can_continue = gv_continuation_is_possible(request);
    if (!gv_continuation_is_complete(request, &end)) {
        return false;
    }
    gv_relay_body(request, end);
    return true;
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
    gv_legs_find_alternatives(request, but, event);
    if (request->retry.has_begun && !event->has_another) {
        struct gv_continuation *continuation = &request->continuation;
        bool has_kind = has_fit_kind(request);
        event->may_recover = event->may_recover && has_kind;
        if (!has_kind && gv_transcript_is_reasoning(&continuation->transcript)) {
            continuation->doubt = GV_CUT_REASONING;
        } else if (continuation->doubt != GV_CUT_REFUSED) {
            continuation->doubt = GV_CUT_NO_WORKER;
        }
    }
}

struct gv_retry_event gv_broken_answer_move(struct gv_request *request, enum gv_cause cause)
{
    uint32_t i = request->retry.answer_leg;
    struct gv_retry_event event = {.kind = GV_RETRY_MOVE, .leg = i, .cause = cause};
    request->failures.excluded_count = 0;
    (void)gv_transcript_read(&request->continuation.transcript); /* it decides which kinds can */
    gv_broken_answer_find_worker(request, request->legs[i].worker, &event);
    event.can_continue = event.has_another && gv_continuation_is_possible(request);
    return event;
}
