/* reading.c - see reading.h. */
#include "proxy/read/reading.h"

#include "proxy/finish/background.h"
#include "proxy/names/model_wait.h"
#include "proxy/pd/side_choice.h"
#include "proxy/read/limits/gate.h"
#include "proxy/read/limits/tenant_limits.h"
#include "proxy/read/owners/ownership.h"
#include "proxy/read/planning.h"

static enum gv_phase_result refuse(enum gv_problem problem, struct gv_retry_event *failure)
{
    *failure = (struct gv_retry_event){.kind = GV_RETRY_NOT_PICKED, .problem = problem};
    return GV_PHASE_FAILED;
}

/* May the tenant send the request as it is planned? Asking again for the same plan costs nothing.
 */
static enum gv_phase_result admit(struct gv_request *request, struct gv_retry_event *failure)
{
    if (request->reading.problem != GV_PROBLEM_NONE) {
        return refuse(request->reading.problem, failure);
    }
    enum gv_phase_result result = gv_ownership_check(request);
    if (result != GV_PHASE_DONE) {
        return result == GV_PHASE_FAILED ? refuse(GV_PROBLEM_NOT_STORED, failure) : result;
    }
    if (!gv_background_has_room(request)) {
        gv_request_set_detail(request, "too many responses are running in the background");
        return refuse(GV_PROBLEM_OVERLOADED, failure);
    }
    /* At the limit of a provider's model, model_choice.c looks for another model. */
    bool has_choice = request->plan.provider != NULL && request->model_plans != NULL;
    enum gv_problem problem = has_choice ? GV_PROBLEM_NONE : gv_tenant_limits_reserve(request);
    return problem == GV_PROBLEM_NONE ? GV_PHASE_DONE : refuse(problem, failure);
}

enum gv_phase_result gv_reading_start(struct gv_request *request, struct gv_retry_event *failure)
{
    enum gv_problem problem = gv_gate_ask(request);
    if (problem != GV_PROBLEM_NONE) {
        return refuse(problem, failure);
    }
    gv_planning_start(request);
    return gv_reading_resume(request, failure);
}

enum gv_phase_result gv_reading_wake(struct gv_request *request, struct gv_retry_event *failure)
{
    enum gv_problem problem = gv_gate_ask(request);
    return problem == GV_PROBLEM_NONE ? gv_reading_resume(request, failure)
                                      : refuse(problem, failure);
}

enum gv_phase_result gv_reading_resume(struct gv_request *request, struct gv_retry_event *failure)
{
    if (!gv_gate_is_open(request) || gv_planning_is_running(request)) {
        return GV_PHASE_WAITING;
    }
    if (gv_planning_is_outdated(request)) {
        gv_planning_start(request);
        if (gv_planning_is_running(request)) {
            return GV_PHASE_WAITING;
        }
    }
    /* The wait for a model can make engines load it, so the limits come first. */
    enum gv_phase_result result = admit(request, failure);
    if (result != GV_PHASE_DONE) {
        return result;
    }
    if (gv_model_wait_continues(request)) {
        return GV_PHASE_WAITING;
    }
    if (!gv_model_wait_end(request)) {
        return GV_PHASE_DONE;
    }
    if (request->handover != NULL && gv_side_choice_leave_pair(request) != GV_OK) {
        return refuse(GV_PROBLEM_OVERLOADED, failure);
    }
    gv_planning_drop(request);
    gv_planning_start(request);
    if (gv_planning_is_running(request)) {
        return GV_PHASE_WAITING;
    }
    return admit(request, failure);
}
