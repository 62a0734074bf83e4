/* broken_answer.c - see broken_answer.h. */
#include "proxy/continuation/broken_answer.h"

#include "proxy/relay/leg_answer.h"
#include "proxy/retry/blast_radius.h"
#include "proxy/retry/exclusion.h"

bool gv_broken_answer_judge(struct gv_request *request, uint32_t i, struct gv_retry_event *event)
{
    struct gv_slice end;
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

/* Would no further engine help, because none of the model's workers, in whatever state, is of a
 * kind that can continue the answer? */
static bool is_unsupported(const struct gv_request *request)
{
    const struct gv_registry_view *view = gv_proxy_view(request->proxy);
    bool has_worker = false;
    for (uint32_t i = 0; i < view->count; i++) {
        const struct gv_worker *worker = &view->workers[i];
        if (gv_worker_serves(worker, request->plan.model)) {
            if (gv_continuation_allows(request, worker)) {
                return false;
            }
            has_worker = true;
        }
    }
    return has_worker;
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
        if (is_unsupported(request)) {
            event->may_recover = false;
            bool was_refused = continuation->pending_reason == GV_CUT_REFUSED;
            continuation->pending_reason = gv_continuation_obstacle(request);
            gv_cut_reason_note(&continuation->pending_reason,
                               was_refused ? GV_CUT_REFUSED : GV_CUT_UNSUPPORTED);
        } else if (gv_blast_radius_is_reached(request)) {
            continuation->pending_reason = GV_CUT_REPEATED;
        } else if (continuation->pending_reason != GV_CUT_REFUSED) {
            continuation->pending_reason = GV_CUT_NO_WORKER;
        }
    }
}

struct gv_retry_event gv_broken_answer_move(struct gv_request *request, uint32_t i,
                                            enum gv_cause cause, uint32_t but)
{
    struct gv_retry_event event = {.kind = GV_RETRY_MOVE, .leg = i, .cause = cause};
    struct gv_slice end;
    if (gv_retry_state(&request->retry) == GV_RETRY_RELAYING) {
        gv_exclusion_clear(request);
        event.can_continue =
            gv_continuation_is_possible(request) && !gv_continuation_is_complete(request, &end);
    } else { /* the client has no output of this worker, so the attempt can simply be repeated */
        event.can_continue = true;
    }
    /* A replay would keep the client waiting as long as the answer has taken so far, although a
     * worker that is being drained still streams. */
    if (cause == GV_CAUSE_DRAINED && event.can_continue &&
        gv_retry_state(&request->retry) == GV_RETRY_RELAYING &&
        gv_transcript_has_output(&request->continuation.transcript)) {
        request->continuation.resumption->methods &= ~GV_RESUME_BIT(GV_RESUME_REPLAY);
    }
    gv_broken_answer_find_worker(request, but, &event);
    return event;
}
