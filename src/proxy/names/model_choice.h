/*
 * model_choice.h - chooses the model for the next attempt of a request whose model name has a rule
 * (model_plans.h), and writes the name of that model into the body.
 *
 * The name is replaced in request->body itself, so the code for pairs, retries and continuations
 * needs to know nothing of rules. Once the answer has begun, the model no longer changes.
 *
 * One thread.
 */
#ifndef GV_PROXY_MODEL_CHOICE_H
#define GV_PROXY_MODEL_CHOICE_H

#include "proxy/names/model_plans.h"
#include "proxy/request/request_internal.h"

/* Room for the names of a model and an adapter, if every byte needs a JSON escape of six bytes. */
#define GV_MODEL_CHOICE_NAME_BYTES_MAX (12u * GV_WORKER_MODEL_MAX)

/** Choose the model, and adapt the body and the tenant's reservation to it. Call this before each
 * try to place a request that has model_plans. A change of model replaces request->plan, and takes
 * the request out of its queue. Returns the error for the client, or GV_PROBLEM_NONE. */
enum gv_problem gv_model_choice_update(struct gv_request *request);

/** Append the name that the client has asked for, as the content of a JSON string. Errors: as
 * gv_buf_append(). */
GV_MUST_USE enum gv_err gv_model_choice_append_client_name(const struct gv_request *request,
                                                           struct gv_buf *out);

/** Give the request `plans`, which may be NULL, and free those that it had. */
static inline void gv_model_choice_set_plans(struct gv_request *request,
                                             struct gv_model_plans *plans)
{
    gv_model_plans_free(request->model_plans);
    request->model_plans = plans;
}

/** The error of `leg` has been judged. If it shows that the request belongs to another model, note
 * that for gv_model_choice_update(), and return true: a provider has rejected the request, or an
 * engine cannot read the reasoning that a provider has encrypted. */
bool gv_model_choice_take_error(struct gv_request *request, const struct gv_leg *leg);

/* The members of struct gv_model_plans that belong to one attempt and its body. */
struct gv_model_choice {
    uint32_t current;
    enum gv_fallback_reason reason;
    size_t name_at, name_bytes;
    const char *written;
};

struct gv_model_choice gv_model_choice_get(const struct gv_model_plans *plans);

/** Go back to an earlier `choice`, with the tenant's reservation. The caller restores the body. */
void gv_model_choice_restore(struct gv_request *request, struct gv_model_choice choice);

#endif
