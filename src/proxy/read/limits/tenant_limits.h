/*
 * tenant_limits.h - enforces the limits of a tenant. Those on tokens, and those for single models
 * (routing/tenants/token_limit.h), depend on the body of a request. For them an estimate is
 * reserved in request->charge first, and corrected when the request finishes. One thread.
 */
#ifndef GV_PROXY_TENANT_LIMITS_H
#define GV_PROXY_TENANT_LIMITS_H

#include "proxy/request/request_internal.h"

#define GV_TENANT_LIMITS_DETAIL_BYTES 256

/** Count the request against the rate of its key's tenant (routing/tenants/rate_limit.h). false: it
 * is refused, and client->retry_after_s is set. */
bool gv_tenant_limits_admit_rate(struct gv_client *client);

/** The same for all limits on the requests of a tenant, for a call that the admin API passes on to
 * engines. `detail` explains a refusal. */
bool gv_tenant_limits_admit_call(struct gv_client *client,
                                 char detail[GV_TENANT_LIMITS_DETAIL_BYTES]);

/** Reserve the tokens that the request is expected to use; it must have its plan. Call this again
 * whenever the model may have changed, since other limits may then apply. Returns GV_PROBLEM_NONE,
 * or the error for the client, explained in request->detail. */
enum gv_problem gv_tenant_limits_reserve(struct gv_request *request);

/** The same for a model whose limits have admitted the request before it tried another one. */
enum gv_problem gv_tenant_limits_restore(struct gv_request *request);

/** The name of the tenant that owns the request's API key, or else the name in a trusted header
 * field. Empty: the request has no tenant. Borrowed. */
struct gv_slice gv_tenant_limits_tenant(const struct gv_request *request);

/** The same, as soon as the head of a request has been judged. */
struct gv_slice gv_tenant_limits_sender(const struct gv_client *client);

/** The model that a request is charged to, in limits and in the log. Borrowed from its plan. */
struct gv_slice gv_tenant_limits_model(const struct gv_request *request);

/** Append the x-ratelimit-* fields, and retry-after-ms after a refusal. Errors: those of `out`. */
GV_MUST_USE enum gv_err gv_tenant_limits_lines(const struct gv_request *request,
                                               struct gv_buf *out);

/** Must the engine's header field `name` be dropped, because gv_tenant_limits_lines() writes the
 * router's own x-ratelimit-* fields? */
bool gv_tenant_limits_replaces(const struct gv_request *request, struct gv_slice name);

/** Replace the reservation of a finished request by the tokens it used. Frees request->charge. */
void gv_tenant_limits_settle(struct gv_request *request, uint64_t prompt_tokens,
                             uint64_t output_tokens);

/** Take request->charge, which may be NULL, for a background response, which the engine generates
 * after the request has ended. The caller settles and frees the charge. */
struct gv_charge *gv_tenant_limits_take_charge(struct gv_request *request);

#endif
