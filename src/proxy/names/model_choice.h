/*
 * model_choice.h - gives a request with a naming (model_plans.h) its model for the next attempt,
 * and writes the name of that model into its body.
 *
 * The name is replaced in request->body itself. So both legs of a pair, retries, continuations and
 * their probes have it without knowing of rules. An answer that has begun keeps its model.
 *
 * One thread.
 */
#ifndef GV_PROXY_MODEL_CHOICE_H
#define GV_PROXY_MODEL_CHOICE_H

#include "proxy/names/model_plans.h"
#include "proxy/request/request_internal.h"

/* A model and its adapter, with every byte escaped. */
#define GV_MODEL_CHOICE_NAME_BYTES_MAX (12u * GV_WORKER_MODEL_MAX)

/** Call this before each look for workers. It may replace request->plan, and take the request out
 * of its queue. Returns the error for the client, or GV_PROBLEM_NONE. */
enum gv_problem gv_model_choice_choose(struct gv_request *request);

/** Append the name that the client has asked for, as the content of a JSON string. Errors: as
 * gv_buf_append(). */
GV_MUST_USE enum gv_err gv_model_choice_append_asked(const struct gv_request *request,
                                                     struct gv_buf *out);

/** Give the request `plans`, which may be NULL, and free those that it had. */
static inline void gv_model_choice_set_plans(struct gv_request *request,
                                             struct gv_model_plans *plans)
{
    gv_model_plans_free(request->model_plans);
    request->model_plans = plans;
}

#endif
