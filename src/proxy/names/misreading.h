/*
 * misreading.h - keeps a request away from engines that would take its model for another one.
 *
 * Some paths of SGLang ignore LoRA adapters, and would respond with the base model. So would other
 * engines, for an adapter that is named in SGLang's ways.
 *
 * vLLM gives a name that it does not list to its LoRA resolvers, which read it as a path. An odd
 * one (gv_engine_is_odd_path()) would load any adapter on the host, or one adapter under countless
 * names, to which its limits do not apply. Such a name goes only to engines that list it.
 *
 * One thread.
 */
#ifndef GV_PROXY_MISREADING_H
#define GV_PROXY_MISREADING_H

#include "proxy/request/request_internal.h"

/** Might gv_misreading_allows() refuse any worker? */
static inline bool gv_misreading_is_possible(const struct gv_request *request)
{
    return request->plan.names_odd_path || request->hides_odd_path ||
           request->plan.named_adapter != GV_NAMED_NO_ADAPTER;
}

bool gv_misreading_allows(const struct gv_request *request, const struct gv_worker *worker);

/** Call this before each try to place the request. If all workers of its model would misread it,
 * the error for the client is returned, and its detail is set. */
enum gv_problem gv_misreading_check(struct gv_request *request);

#endif
