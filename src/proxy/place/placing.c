/* placing.c - see placing.h. */
#include "proxy/place/placing.h"

#include "proxy/names/model_choice.h"

/* Choose the model and its workers, or make the request wait. Only a request that admission holds
 * may overflow, so one that has just joined a queue chooses its model again. By then its history
 * has left the working set, and it has a place to which it can come back. */
static enum gv_problem choose_by_rule(struct gv_request *request)
{
    const struct gv_queueing *queueing = &request->queueing;
    enum gv_problem problem = gv_model_choice_update(request);
    for (bool may_move = true; may_move && problem == GV_PROBLEM_NONE;) {
        bool was_queued = queueing->state == GV_QUEUEING_QUEUED;
        problem = gv_queueing_choose(request);
        if (problem != GV_PROBLEM_NONE || was_queued || queueing->state != GV_QUEUEING_QUEUED) {
            break;
        }
        problem = gv_model_choice_update(request);
        may_move = queueing->state != GV_QUEUEING_QUEUED;
    }
    return problem;
}

enum gv_phase_result gv_placing_try(struct gv_request *request, struct gv_retry_event *failure)
{
    bool is_first = request->placing.decided_us == 0;
    /* No worker lists the model, but an engine may have just loaded it: have the lists renewed. */
    if (is_first && request->plan.is_unlisted) {
        gv_activity_miss_model(request->proxy->shared->activity, gv_request_now_ms(request));
    }
    enum gv_problem problem =
        request->model_plans != NULL ? choose_by_rule(request) : gv_queueing_choose(request);
    if (is_first) {
        request->placing.decided_us = gv_clock_us();
    }
    if (problem == GV_PROBLEM_NONE) {
        return gv_queueing_is_waiting(&request->queueing) ? GV_PHASE_WAITING : GV_PHASE_DONE;
    }
    /* After NOT_PICKED, the client may get the error of an earlier attempt. REFUSED makes sure that
     * it gets the error of an exceeded limit. */
    bool is_final = problem == GV_PROBLEM_WAIT_LIMIT || problem == GV_PROBLEM_TENANT_LIMIT;
    *failure = (struct gv_retry_event){.kind = is_final ? GV_RETRY_REFUSED : GV_RETRY_NOT_PICKED,
                                       .problem = problem};
    return GV_PHASE_FAILED;
}
