/*
 * model_guard.h - keeps a request to the models that its caller may use
 * (proxy/access/model_access.h).
 *
 * There are three checks, each by the options that hold at its time:
 *
 *   1. model_plans.c makes plans only for allowed models.
 *   2. gv_model_guard_check() runs before every attempt, and whenever a waiting request is woken.
 *      It covers reloads, requests that name no model, and fields besides "model".
 *   3. gv_model_guard_may_send() runs where bytes are handed to a connection. It looks only at the
 *      destination and the caller, so no mistake in routing lets a prompt leave for a provider.
 *
 * One thread.
 */
#ifndef GV_PROXY_MODEL_GUARD_H
#define GV_PROXY_MODEL_GUARD_H

#include "grapevine/config/tenant_models.h"
#include "proxy/request/request_internal.h"

/** The list of the request's caller. It is valid until the function returns to the event loop. */
struct gv_allowlist gv_model_guard_list(const struct gv_request *request);

/** Move the request to another of its models if it has lost the current one. false: it must not
 * be placed at all. */
bool gv_model_guard_check(struct gv_request *request);

/** May `worker` get the request? Only a request with guard.workers set has to ask. */
bool gv_model_guard_allows(const struct gv_request *request, const struct gv_worker *worker);

/** Does the request name no model, although its response depends on it and its caller may use
 * several? Call this after gv_model_guard_check(). */
bool gv_model_guard_is_ambiguous(const struct gv_request *request);

/** The request is refused with GV_PROBLEM_NO_MODEL. If any model is hidden from its caller, word
 * the detail so that it does not tell a hidden model from an unknown one. */
void gv_model_guard_word_refusal(struct gv_request *request);

/** May the request be written to `endpoint`? A refusal is logged as a fault of the router. */
bool gv_model_guard_may_send(const struct gv_request *request, const struct gv_endpoint *endpoint);

#endif
