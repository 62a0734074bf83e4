/* placing.c - see placing.h. */
#include "proxy/place/placing.h"

#include "proxy/names/model_choice.h"

enum gv_phase_result gv_placing_try(struct gv_request *request, struct gv_retry_event *failure)
{
    bool is_first = request->placing.decided_us == 0;
    /* No worker lists the model, but an engine may have just loaded it: have the lists renewed. */
    if (is_first && request->plan.is_unlisted) {
        gv_activity_miss_model(request->proxy->shared->activity, gv_request_now_ms(request));
    }
    enum gv_problem problem =
        request->model_plans != NULL ? gv_model_choice_update(request) : GV_PROBLEM_NONE;
    problem = problem == GV_PROBLEM_NONE ? gv_queueing_choose(request) : problem;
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
