/*
 * provider_limits.h - enforces the limits on the tokens of a provider, for a minute
 * (routing/tenants/token_limit.h) and for a day (daily_tokens.h).
 *
 * A tenant pays once for a request, but a provider bills every attempt that it has accepted. So
 * tokens are reserved for one attempt, and a request that waits holds none. One thread.
 */
#ifndef GV_PROXY_PROVIDER_LIMITS_H
#define GV_PROXY_PROVIDER_LIMITS_H

#include "grapevine/api/spent.h"
#include "proxy/request/request_internal.h"

/** Reserve tokens for the next attempt if the plan leads to a provider, in place of any that
 * were reserved for it before.
 * Returns GV_PROBLEM_NONE, or the error for the client, explained in request->detail. After
 * GV_PROBLEM_PROVIDER_LIMIT, `*wait_ms` is the time after which to ask again. */
enum gv_problem gv_provider_limits_reserve(struct gv_request *request, uint64_t *wait_ms);

/** The attempt is not made: give its reservation back, if there is one. */
void gv_provider_limits_withdraw(struct gv_request *request);

/** The attempt has ended: replace its reservation, if there is one, by `spent`. If that is empty,
 * the prompt still counts unless the provider never got it or has answered with an error status. */
void gv_provider_limits_settle(struct gv_request *request, struct gv_spent spent);

#endif
