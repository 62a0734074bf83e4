/*
 * billing.h - what a request has spent when it ends: the counts of its answer, or estimates where
 * those are missing (spent.h has the rules). One thread.
 */
#ifndef GV_PROXY_BILLING_H
#define GV_PROXY_BILLING_H

#include "grapevine/api/spent.h"
#include "proxy/request/request_internal.h"

/** The request has ended with `outcome`, and `leg` has its answer. Call it once. */
struct gv_spent gv_billing_close(struct gv_request *request, const struct gv_leg *leg,
                                 enum gv_outcome outcome);

/** The tokens that `worker` generates for a request of `size` in `ms` from its arrival, at the
 * speed that was learnt of it. */
uint64_t gv_billing_tokens_in(const struct gv_load_table *load, uint32_t worker,
                              const struct gv_request_size *size, uint64_t ms);

#endif
