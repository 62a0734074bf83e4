/* attempt.c - see attempt.h. */
#include "proxy/request/attempt.h"

#include "grapevine/routing/placement/skipping.h"
#include "proxy/pd/blame.h"
#include "proxy/pd/handover.h"
#include "proxy/read/body.h"
#include "proxy/read/limits/provider_limits.h"
#include "proxy/read/stored_response.h"
#include "proxy/relay/leg_answer.h"
#include "proxy/retry/leg_failure.h"
#include "proxy/send/sending.h"
#include "proxy/telemetry/trace.h"

#define SWAP(type, a, b)                                                                           \
    do {                                                                                           \
        type former = (a);                                                                         \
        (a) = (b);                                                                                 \
        (b) = former;                                                                              \
    } while (0)

/* Exchange the owned members of `other` with those of the request. */
static void exchange(struct gv_request *request, struct gv_attempt *other)
{
    SWAP(struct gv_leg *, request->legs, other->legs);
    SWAP(uint32_t, request->leg_room, other->leg_room);
    SWAP(struct gv_provider_charge *, request->provider_charge, other->provider_charge);
    SWAP(struct gv_buf, request->body, other->body);
    SWAP(struct gv_attempt_ids, request->ids, other->ids);
    SWAP(struct gv_usage_option, request->usage_option, other->usage_option);
    SWAP(struct gv_handover *, request->handover, other->handover);
    SWAP(struct gv_filters, request->filters, other->filters);
    SWAP(struct gv_usage, request->usage, other->usage);
    SWAP(struct gv_trace *, request->trace, other->trace);
    SWAP(struct gv_continuation, request->continuation, other->continuation);
    struct gv_resumption *resumption = request->continuation.resumption;
    GV_ASSERT(resumption == other->continuation.resumption);
    if (resumption != NULL) {
        SWAP(struct gv_resumed_stream, resumption->stream, other->stream);
        SWAP(struct gv_resume_plan, resumption->plan, other->resume_plan);
        SWAP(unsigned, resumption->other_methods, other->other_methods);
    }
}

void gv_attempt_release(struct gv_request *request)
{
    for (uint32_t i = 0; i < request->leg_room; i++) {
        if (request->legs[i].endpoint != NULL) {
            gv_leg_release(request, &request->legs[i]);
        }
    }
    gv_sending_free_bodies(request, request->leg_room);
    for (uint32_t i = 0; i < request->leg_room; i++) {
        gv_leg_forget_answer(&request->legs[i]);
        if (request->legs[i].dropped != NULL) {
            gv_mem_free(GV_MEM_REQUEST, request->legs[i].dropped);
            request->legs[i].dropped = NULL;
        }
    }
    gv_mem_free(GV_MEM_REQUEST, request->trace);
    request->trace = NULL;
    gv_filters_reset(&request->filters);
}

/* Free all that exchange() moves. To lose against another attempt is no failure of a worker. */
static void free_current(struct gv_request *request)
{
    gv_blame_end_attempt(request);
    gv_provider_limits_settle(request, (struct gv_spent){.prompt_tokens = 0});
    for (uint32_t i = 0; i < request->leg_room; i++) {
        if (request->legs[i].endpoint != NULL) {
            gv_leg_report(request, &request->legs[i], GV_BREAKER_NEUTRAL);
        }
    }
    gv_attempt_release(request);
    for (uint32_t i = 0; i < request->leg_room; i++) {
        gv_buf_deinit(&request->legs[i].head);
    }
    gv_mem_free(GV_MEM_REQUEST, request->legs);
    gv_body_free(request);
    gv_buf_deinit(&request->usage_option.options);
    gv_handover_free(request);
    gv_transcript_deinit(&request->continuation.transcript);
    if (request->continuation.resumption != NULL) {
        gv_resumed_stream_deinit(&request->continuation.resumption->stream);
    }
}

/* Make the state with which the next attempt begins. After a failure, it can only be freed. */
static bool copy_current(const struct gv_request *request, struct gv_attempt *copy)
{
    *copy = (struct gv_attempt){
        .legs = gv_request_new_legs(GV_PLAN_LEGS_MAX),
        .body = request->body,
        .usage_option = request->usage_option,
        .handover = request->handover != NULL ? gv_handover_copy(request->handover) : NULL,
        .usage = request->usage,
        .trace = request->trace != NULL ? gv_trace_copy(request->trace) : NULL,
        .continuation = request->continuation,
        .prompt = request->prompt,
        .plan = request->plan,
        .stored = request->stored};
    copy->leg_room = copy->legs != NULL ? GV_PLAN_LEGS_MAX : 0;
    if (request->model_plans != NULL) {
        copy->model_choice = gv_model_choice_get(request->model_plans);
    }
    bool has_body = gv_buf_unshare(&copy->body);
    bool has_options = gv_buf_unshare(&copy->usage_option.options);
    return gv_transcript_unshare(&copy->continuation.transcript) && has_body && has_options &&
           copy->legs != NULL && (copy->handover != NULL) == (request->handover != NULL);
}

bool gv_attempt_set_aside(struct gv_request *request, struct gv_attempt *aside)
{
    /* The plan's model name and prompt.previous may point into the body. */
    if (gv_plan_own_model(&request->plan) != GV_OK) {
        return false;
    }
    if (!copy_current(request, aside)) {
        gv_attempt_discard(request, aside, 0, GV_CAUSE_NONE);
        return false;
    }
    exchange(request, aside);
    struct gv_slice *previous = &request->prompt.previous;
    if (previous->len > 0 && !request->retry.has_begun) {
        previous->data =
            gv_buf_slice(&request->body).data + (previous->data - gv_buf_slice(&aside->body).data);
    }
    return true;
}

/* The newer attempt may have changed the model, or the side of the model. */
static void restore_plan(struct gv_request *request, const struct gv_attempt *aside)
{
    struct gv_plan *plan = &request->plan;
    gv_skipping_undo(plan);
    if (request->model_plans != NULL) {
        gv_model_choice_restore(request, aside->model_choice);
    }
    if ((plan->legs[0].pool == GV_POOL_REGULAR) != (aside->plan.legs[0].pool == GV_POOL_REGULAR)) {
        gv_plan_change_side(plan);
    }
    if (aside->plan.other == NULL) { /* the old body is not prepared for a side that came later */
        gv_plan_drop_other_side(plan);
        plan->view_version = aside->plan.view_version;
    }
    gv_queueing_follow_plan(request);
    if (aside->plan.skip == GV_SKIP_HELD) {
        gv_skipping_force(plan);
    }
}

void gv_attempt_restore(struct gv_request *request, struct gv_attempt *aside)
{
    if (request->continuation.resumption != NULL) {
        gv_resumption_end_inquiry(request->continuation.resumption);
        request->continuation.resumption->may_reuse_worker = false;
    }
    gv_queueing_cancel(request);
    free_current(request);
    exchange(request, aside);
    request->prompt = aside->prompt;
    restore_plan(request, aside);
    request->stored.has_own_id = aside->stored.has_own_id;
    if (aside->stored.record.stamp > 0 &&
        aside->stored.record.target != request->stored.record.target) {
        gv_stored_response_set_record(request, aside->stored.record);
    }
}

/* The functions that end an attempt work on the request, so `aside` is swapped in for them. */
void gv_attempt_discard(struct gv_request *request, struct gv_attempt *aside, uint32_t i,
                        enum gv_cause cause)
{
    const struct gv_plan plan = request->plan;
    request->plan = aside->plan;
    exchange(request, aside);
    if (cause != GV_CAUSE_NONE) {
        gv_leg_failure_note_replaced(request, i, cause);
    }
    free_current(request);
    exchange(request, aside);
    request->plan = plan;
}
