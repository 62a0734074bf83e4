/*
 * tenant_limits.h - holds a request to the limits of its tenant that need its body: tokens, and
 * rules by model (token_limit.h). One thread.
 */
#ifndef GV_PROXY_TENANT_LIMITS_H
#define GV_PROXY_TENANT_LIMITS_H

#include "proxy/request/request_internal.h"

/** The request has its plan: reserve what it is expected to spend. Returns GV_PROBLEM_NONE, or the
 * error for the client, explained in request->detail. Call it again when the model may have
 * changed. */
enum gv_problem gv_tenant_limits_ask(struct gv_request *request);

/** The tenant of the request's key, or else of a trusted header; empty: none. Borrowed. */
struct gv_slice gv_tenant_limits_tenant(const struct gv_request *request);

/** The model that a request is charged to, in limits and in the log. Borrowed from its plan. */
struct gv_slice gv_tenant_limits_model(const struct gv_request *request);

/** Append the x-ratelimit-* fields, and retry-after-ms after a refusal. Errors: those of `out`. */
GV_MUST_USE enum gv_err gv_tenant_limits_lines(const struct gv_request *request,
                                               struct gv_buf *out);

/** Does gv_tenant_limits_lines() take the place of the engine's header field `name`? */
bool gv_tenant_limits_replaces(const struct gv_request *request, struct gv_slice name);

/** The request has finished, and has spent these tokens. Frees request->charge. */
void gv_tenant_limits_settle(struct gv_request *request, uint64_t prompt_tokens,
                             uint64_t output_tokens);

/** Take request->charge, which may be NULL, for work that outlives the request. The caller settles
 * and frees it. */
struct gv_charge *gv_tenant_limits_take_charge(struct gv_request *request);

#endif
