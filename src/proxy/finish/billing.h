/*
 * billing.h - computes the tokens that a request has spent when it ends. They are the counts that
 * the engine has reported, or estimates where those are missing (spent.h has the rules). One
 * thread.
 */
#ifndef GV_PROXY_BILLING_H
#define GV_PROXY_BILLING_H

#include "grapevine/api/spent.h"
#include "proxy/request/request_internal.h"

/** Return the tokens to bill for a request that has ended with `outcome`. `leg` is the leg that was
 * to answer the client. Call this only once, because it may add to request->usage. */
struct gv_spent gv_billing_close(struct gv_request *request, const struct gv_leg *leg,
                                 enum gv_outcome outcome);

/** Guess the output tokens that `worker` has generated for a request of `size`, `ms` after it got
 * the request, from its measured speeds. The request may have waited in the engine all that time,
 * so this is only for limits. */
uint64_t gv_billing_estimate_output(const struct gv_load_table *load, uint32_t worker,
                                    const struct gv_request_size *size, uint64_t ms);

#endif
