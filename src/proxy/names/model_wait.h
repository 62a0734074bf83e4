/*
 * model_wait.h - lets a request for a model that no worker lists wait for the engines' lists.
 *
 * An engine may have just loaded the model as a LoRA adapter. So such a request is refused only by
 * lists that were at most GV_ACTIVITY_MODELS_AGE_MS old when it arrived. Older ones can be renewed
 * at once (engines/model_refresh.c). A node that loads an adapter responds only after that time, so
 * every node then serves the adapter from its first request on.
 *
 * An engine may also be able to load the adapter now (engines/adapter_loading.h). The request then
 * waits for that attempt. One thread.
 */
#ifndef GV_PROXY_MODEL_WAIT_H
#define GV_PROXY_MODEL_WAIT_H

#include "proxy/request/request_internal.h"

/* Limit of models, in ms: How long a request for an unknown model waits until the engines have
 * listed their models again. Beyond: The older lists decide. */
#define GV_MODEL_WAIT_MS 2500u
/* Limit of models, in ms: How long a request waits for an engine to load its LoRA adapter. Beyond:
 * It is treated like a request for an unknown model, while the engine goes on loading. */
#define GV_ADAPTER_WAIT_MS 30000u

/** Must the request, which has a plan, begin or continue to wait? If so, it is woken later. A
 * request waits only once. */
bool gv_model_wait_continues(struct gv_request *request);

static inline bool gv_model_wait_is_running(const struct gv_request *request)
{
    return request->model_wait.is_running;
}

/** Call this when the request does not wait. Returns whether a wait has just ended with other lists
 * than those of the plan. The request must then be read once more. */
bool gv_model_wait_end(struct gv_request *request);

#endif
