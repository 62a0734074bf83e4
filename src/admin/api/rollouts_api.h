/*
 * rollouts_api.h - ends rollouts in all nodes: aborts the requests that wait, and releases finished
 * sessions.
 *
 * The node that an operator asks makes the change itself, and passes it on to the others at a route
 * below /grapevine, where a node changes only its own state.
 */
#ifndef GV_ADMIN_ROLLOUTS_API_H
#define GV_ADMIN_ROLLOUTS_API_H

#include "admin/fan_out.h"

#define GV_ABORT_WAITING_PATH  "/grapevine/v1/queues/abort"
#define GV_FINISH_SESSION_PATH "/grapevine/v1/finish_session"

/* The engines that a call goes to. */
struct gv_engine_selection {
    const struct gv_registry_view *view;    /* a reference */
    const struct gv_worker *const *workers; /* borrowed: one worker of each engine */
    uint32_t count;
    const char *model; /* borrowed: the model by which they were chosen; may be NULL */
};

/** Is the call of `plan` an abort that concerns waiting requests? */
bool gv_rollouts_api_is_abort(const struct gv_fan_out_plan *plan);

/**
 * As gv_fan_out_new(), which gets the view of `engines`. If the call is an abort, all nodes first
 * abort the waiting requests that only these engines could serve. In the other order, those
 * requests would take the room that the engines make. `plan` has no state, and if it is an
 * abort neither notes nor a fan-out to follow.
 */
struct gv_fan_out *gv_rollouts_api_call_engines(const struct gv_admin_parts *parts,
                                                const struct gv_admin_request *request,
                                                struct gv_fan_out_plan plan,
                                                struct gv_engine_selection engines,
                                                struct gv_response *response);

/** For the `finish` of such a call: the nodes that have taken its abort, and those that have
 * failed. Both lists are absent if the call is no abort. */
struct gv_report_told_nodes gv_rollouts_api_told_nodes(struct gv_report_memory *memory,
                                                       const struct gv_fan_out *fan_out);

void gv_rollouts_api_abort_here(const struct gv_admin_parts *, const struct gv_admin_request *,
                                struct gv_response *);
struct gv_fan_out *gv_rollouts_api_finish_session(const struct gv_admin_parts *,
                                                  const struct gv_admin_request *,
                                                  struct gv_response *);
void gv_rollouts_api_finish_session_here(const struct gv_admin_parts *,
                                         const struct gv_admin_request *, struct gv_response *);

#endif
